//! A plain Helm release was imported but not yet upgraded, and its brokers are down. The pods still
//! use the chart's Secret.

use serde_json::json;

use crate::fixtures::assertions::assert_not_leaked;
use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::stopped_on_chart;
use crate::fixtures::plain_helm::stable;
use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::recover::force_boot_by_chart::FORCE;

const MINE: &str = "prodmq-mqctl-credentials";

/// All brokers are waiting. Their template uses the Secret `prodmq`, which isn't in the chart's
/// next revision.
fn taken_over() -> World {
    let world = stopped_on_chart("stable");
    let refer = |file: &str, secret: &str| {
        let mut set: serde_json::Value = serde_json::from_str(&read_file(&world, file)).unwrap();
        set["spec"]["template"]["spec"]["containers"][0]["env"] =
            stable().template(secret).pointer("/spec/containers/0/env").unwrap().clone();
        world.write(file, &set.to_string());
    };
    refer("cluster/statefulset.prodmq", "prodmq");
    refer("chart/statefulset.prodmq", MINE);
    let metadata =
        json!({"name": "prodmq", "annotations": {"meta.helm.sh/release-name": "prodmq"}});
    world.object("secret.prodmq", &json!({"kind": "Secret", "metadata": metadata}));
    world.write("cluster/manifest", &stable().manifest("prodmq"));
    world.write("cluster/next", &json!({"manifest": stable().manifest(MINE)}).to_string());
    world
}

fn place(run: &Transcript, words: &str) -> usize {
    let calls = run.plan_changes();
    calls
        .iter()
        .position(|call| call.to_string().contains(words))
        .unwrap_or_else(|| panic!("{words}: {run}"))
}

#[test]
fn force_boot_by_chart_keeps_the_secret_of_the_pods() {
    let world = taken_over();
    let run = world.run(&FORCE).assert_exit(0);
    assert!(!run.changing_verbs().contains(&"upgrade"), "{run}");
    assert!(world.path("cluster/secret.prodmq").exists(), "{run}");
}

#[test]
fn recover_restores_a_missing_secret_before_pods_start() {
    let world = taken_over();
    world.remove("cluster/secret.prodmq");
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(run.stderr.contains("Restored Secret prodmq"), "{run}");
    assert!(place(&run, "Secret") < place(&run, "--cascade=orphan"), "{run}");
    let restored = read_file(&world, "cluster/secret.prodmq");
    assert!(restored.contains("rabbitmq-erlang-cookie"), "{restored}");
    assert_eq!(world.journal()["replacedSecrets"][0], "prodmq", "{run}");
    [PASSWORD, COOKIE].iter().for_each(|secret| assert_not_leaked(secret, &run));
}

#[test]
fn recover_reports_a_missing_secret_with_unknown_content() {
    let world = taken_over();
    let set =
        read_file(&world, "cluster/statefulset.prodmq").replace("rabbitmq-password", "tls.key");
    world.write("cluster/statefulset.prodmq", &set);
    world.remove("cluster/secret.prodmq");
    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    assert_eq!(run.plan_changes().len(), 1, "only the evidence is kept: {run}");
    assert!(run.stderr.contains("pods need Secret `prodmq`, but it does not exist"), "{run}");
}
