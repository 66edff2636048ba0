//! mqctl's own objects must not look like something that Argo CD or Flux deployed.

use serde_json::{Value, json};

use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::outages::ordered_deadlock;
use crate::harness::world::{PROFILE, World};

fn new_labels() -> Value {
    json!({"app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq"})
}

fn read(world: &World, file: &str) -> Value {
    serde_json::from_str(&read_file(world, &format!("cluster/{file}"))).unwrap()
}

#[test]
fn a_backup_job_has_the_labels_of_mqctl() {
    let world = World::installed();
    let backup =
        "{repository: 's3:example.com/b', schedule: '0 2 * * *', secret: restic, image: 'mqctl:1'}";
    world.profile("prodmq", &format!("{PROFILE}backup: {backup}\n"));
    let run = world.run(&UPGRADE).assert_exit(0);

    let mut applied = run.plan_changes().into_iter().map(|call| call.input()["items"][3].clone());
    let cron_job = applied.find(|object| object["kind"] == "CronJob").unwrap();
    assert_eq!(cron_job["metadata"]["labels"], new_labels());

    let pod = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["metadata"]["labels"];
    assert_eq!([&pod["mqctl/release"], &pod["mqctl/backup"]], ["prodmq"; 2]);
}

#[test]
fn a_helper_pod_copies_no_tracking_labels() {
    let world = ordered_deadlock();
    let mut set = read(&world, "statefulset.prodmq");
    set["spec"]["template"]["metadata"]["labels"] = json!({
        "app.kubernetes.io/instance": "prodmq",
        "argocd.argoproj.io/instance": "prodmq",
        "helm.toolkit.fluxcd.io/name": "prodmq",
        "team": "shop",
    });
    world.object("statefulset.prodmq", &set);

    let run = world.run(&["recover", "prodmq", "--evidence-only", "--yes"]);
    let changes = run.plan_changes();
    let helpers = changes.iter().find(|call| call.stdin.contains("mqctl/reader"));
    let manifest = &helpers.unwrap_or_else(|| panic!("{run}")).stdin;

    assert!(manifest.contains(r#""team":"shop""#), "{manifest}");
    for tracking in [r#"/instance":"prodmq""#, "argocd", "fluxcd"] {
        assert!(!manifest.contains(tracking), "{manifest}");
    }
}
