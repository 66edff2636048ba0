//! When a StatefulSet's names differ from what the chart renders, mqctl must not look for volumes
//! under the wrong name.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::use_external_chart;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::outages::ordered_deadlock;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

fn set(change: impl Fn(&mut Value)) -> Value {
    let mut set = stateful_set_with_policy("OrderedReady", false);
    set["spec"]["serviceName"] = "prodmq-headless".into();
    set["spec"]["volumeClaimTemplates"] =
        json!([{"metadata": {"name": "logs"}}, {"metadata": {"name": "data"}}]);
    change(&mut set);
    set
}

/// A deadlocked cluster whose volume names aren't what the profile expects.
fn deadlocked(change: impl Fn(&mut Value)) -> World {
    let world = ordered_deadlock();
    use_external_chart(&world, "stable", "");
    world.object("statefulset.prodmq", &set(change));
    world
}

fn named_otherwise(set: &mut Value) {
    set["spec"]["volumeClaimTemplates"][1]["metadata"]["name"] = "mq-data".into();
}

#[test]
fn rejects_a_wrong_volume_claim_template() {
    for verb in [&["recover", "prodmq", "--strategy", "auto", "--yes"][..], &["doctor", "prodmq"]] {
        let run = deadlocked(named_otherwise).run(verb).assert_exit(65);
        run.assert_unchanged();
        let words = "profiles/prodmq.yaml: this chart's claimTemplate is `data`, but StatefulSet \
             `prodmq` uses logs or mq-data; nothing was changed\nhint: set `chart.ref` and \
             `chart.version` to the chart that created it";
        assert!(run.stderr.contains(words), "{run}");
    }
    deadlocked(|_| ()).run(&["recover", "prodmq"]).assert_exit(64);
}

#[test]
fn rejects_a_wrong_container_or_headless_service() {
    let said = |change: &dyn Fn(&mut Value)| {
        deadlocked(change).run(&["recover", "prodmq"]).assert_exit(65).stderr
    };
    assert_snapshot!(said(&|set| set["spec"]["template"]["spec"]["containers"][0]["name"] = "broker".into()), @"
    error: profiles/prodmq.yaml: this chart's container is `rabbitmq`, but StatefulSet `prodmq` uses broker; nothing was changed
    hint: set `chart.ref` and `chart.version` to the chart that created it
    ");
    assert_snapshot!(said(&|set| set["spec"]["serviceName"] = "prodmq-nodes".into()), @"
    error: profiles/prodmq.yaml: this chart's headlessService is `prodmq-headless`, but StatefulSet `prodmq` uses prodmq-nodes; nothing was changed
    hint: set `chart.ref` and `chart.version` to the chart that created it
    ");
}

/// mqctl uses this label to find the release's objects.
#[test]
fn rejects_a_wrong_release_label() {
    let labelled = |label: &str| {
        let labels = json!({"app": "mq", label: "prodmq"});
        deadlocked(move |set| set["spec"]["template"]["metadata"] = json!({"labels": labels}))
    };
    let said = labelled("helm").run(&["recover", "prodmq"]).assert_exit(65).stderr;
    assert!(
        said.contains(
            "this chart's releaseLabel is `release`, but StatefulSet `prodmq` uses helm;"
        ),
        "{said}"
    );
    let run = deadlocked(|set| {
        set["spec"]["selector"] = json!({"matchLabels": {"app": "mq", "helm": "prodmq"}});
    });
    assert!(
        run.run(&["recover", "prodmq"]).assert_exit(65).stderr.contains("uses helm;"),
        "claims have those of the selector"
    );
    labelled("release").run(&["recover", "prodmq"]).assert_exit(64);
}

#[test]
fn rejects_a_statefulset_of_another_chart_family() {
    let world = ordered_deadlock();
    world.object("statefulset.prodmq", &set(named_otherwise));
    assert_snapshot!(world.run(&["recover", "prodmq"]).assert_exit(65).stderr, @"
    error: profiles/prodmq.yaml: this chart's claimTemplate is `data`, but StatefulSet `prodmq` uses logs or mq-data; nothing was changed
    hint: set `chart.ref` and `chart.version` to the chart that created it
    ");
}

#[test]
fn checks_the_rendered_chart_before_the_first_install() {
    let world = World::with_secrets();
    use_external_chart(&world, "stable", "");
    let render = |change: fn(&mut Value)| {
        let mut set = set(change);
        set["metadata"]["namespace"] = "rabbitmq".into();
        world.write("cluster/next", &json!({"manifest": set.to_string()}).to_string());
    };
    render(named_otherwise);
    for verb in ["install", "plan"] {
        let run = world.run(&[verb, "prodmq"]).assert_exit(65);
        run.assert_unchanged();
        assert!(run.stderr.contains("this chart's claimTemplate is `data`"), "{run}");
    }
    render(|_| ());
    world.run(&["plan", "prodmq"]).assert_exit(0);
}

/// A chart may install a database whose objects also carry the release label.
#[test]
fn leaves_a_bundled_database_unchanged() {
    let world = World::installed();
    let mut database = stateful_set_with_policy("OrderedReady", false);
    database["metadata"]["name"] = "prodmq-db".into();
    database["spec"]["replicas"] = 1.into();
    world.object("statefulset.prodmq-db", &database);
    world.object("pod.prodmq-db-0", &objects::pod("prodmq-db-0", &objects::running(true)));
    let others = ["data-prodmq-db-0", "data-db-prodmq-0"];
    for name in others {
        let claim = json!({"kind": "PersistentVolumeClaim", "metadata": {"name": name}, "status": {"phase": "Bound"}});
        world.object(&format!("persistentvolumeclaim.{name}"), &claim);
    }
    let logs = json!({"kind": "PersistentVolumeClaim", "metadata": {"name": "logs-prodmq-0"}, "status": {"phase": "Bound"}});
    world.object("persistentvolumeclaim.logs-prodmq-0", &logs);
    world.object("statefulset.prodmq", &set(|_| ()));
    let run = world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    let touched = run.plan_changes().iter().any(|call| call.to_string().contains("prodmq-db"));
    assert!(!touched && run.stderr.contains(PODS[2]), "{run}");
    assert!(
        others
            .iter()
            .all(|name| world.path(&format!("cluster/persistentvolumeclaim.{name}")).exists()),
        "{run}"
    );
    assert!(
        !world.path("cluster/persistentvolumeclaim.logs-prodmq-0").exists(),
        "a volume of the broker's own pod"
    );
}
