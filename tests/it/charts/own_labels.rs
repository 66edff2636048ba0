//! mqctl's own objects must not look like something that Argo CD or Flux deployed.

use serde_json::{Value, json};

use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::outages::ordered_deadlock;
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const SECRET: &str = "secret.prodmq-mqctl-credentials";
const JOURNAL: &str = "configmap.prodmq-mqctl-journal";
const ROLE: &str = "role.prodmq-backup";

const RESTART: [&str; 3] = ["restart", "prodmq", "--yes"];
const WITHOUT_CHART: [&str; 4] = ["install", "prodmq", "--without-chart", "--yes"];

fn old_labels(release: &str) -> Value {
    json!({"app.kubernetes.io/managed-by": "mqctl", "app.kubernetes.io/instance": release})
}

fn new_labels() -> Value {
    json!({"app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq"})
}

fn read(world: &World, file: &str) -> Value {
    serde_json::from_str(&read_file(world, &format!("cluster/{file}"))).unwrap()
}

fn labels(world: &World, file: &str) -> Value {
    read(world, file)["metadata"]["labels"].take()
}

fn add(world: &World, file: &str, mut object: Value, labels: Value) {
    object["metadata"]["labels"] = labels;
    world.object(file, &object);
}

fn of_earlier_version(world: World) -> World {
    add(&world, SECRET, read(&world, SECRET), old_labels("prodmq"));
    add(&world, JOURNAL, objects::journal(&json!({})), old_labels("prodmq"));
    add(&world, ROLE, objects::named("Role", "prodmq-backup"), old_labels("prodmq"));
    world
}

#[test]
fn the_next_change_replaces_old_labels_first_and_only_once() {
    let world = of_earlier_version(World::installed());
    let others = [
        ("of-chart", json!({"app.kubernetes.io/instance": "prodmq"})),
        ("of-other-release", old_labels("other")),
    ];
    for (name, labels) in others.clone() {
        add(&world, &format!("configmap.{name}"), objects::named("ConfigMap", name), labels);
    }

    let run = world.run(&RESTART).assert_exit(0);
    assert_eq!(run.changing_verbs()[0], "label", "{run}");
    for file in [SECRET, JOURNAL, ROLE] {
        assert_eq!(labels(&world, file), new_labels(), "{file}");
    }
    for (name, before) in others {
        assert_eq!(labels(&world, &format!("configmap.{name}")), before);
    }

    let again = world.run(&RESTART).assert_exit(0);
    assert!(!again.changing_verbs().contains(&"label"), "{again}");
}

#[test]
fn old_labels_are_not_a_change() {
    let world = of_earlier_version(World::installed());
    world.run(&UPGRADE).assert_exit(0).assert_unchanged();
    world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0).assert_unchanged();
    world.run(&[&WITHOUT_CHART[..], &["--dry-run"]].concat()).assert_exit(0).assert_unchanged();
}

#[test]
fn installing_without_the_chart_replaces_old_labels_even_with_nothing_to_change() {
    let before_chart = World::new();
    before_chart.run(&WITHOUT_CHART).assert_exit(0);

    for world in [before_chart, World::installed()].map(of_earlier_version) {
        let run = world.run(&WITHOUT_CHART).assert_exit(0);
        assert_eq!(run.changing_verbs(), ["label"], "{run}");
        assert_eq!(labels(&world, SECRET), new_labels());
    }
}

#[test]
fn a_recovery_works_if_it_may_not_replace_old_labels() {
    let world = of_earlier_version(ordered_deadlock());
    world.respond(
        "kubectl * label *",
        1,
        "",
        "Error from server (Forbidden): secrets is forbidden",
    );

    let run = world.run(&["recover", "prodmq", "--strategy", "auto", "--yes"]).assert_exit(0);
    assert!(run.changing_verbs().contains(&"label"), "{run}");
    assert!(!run.stderr.contains("forbidden"), "{run}");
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
