//! A chart that doesn't restart pods when a ConfigMap or Secret changes.

use serde_json::{Value, json};

use crate::fixtures::brokers::extend_broker_status;
use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::commands::UPGRADE;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const HIGHEST_FIRST: [&str; 3] = ["pod/prodmq-2", "pod/prodmq-1", "pod/prodmq-0"];

fn stateful_set() -> Value {
    let mut set = objects::stateful_set(3, "");
    let token =
        json!({"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "extra", "key": "used"}}});
    let broker = json!({
        "name": "rabbitmq", "env": [token], "envFrom": [{"configMapRef": {"name": "variables"}}],
        "volumeMounts": [{"name": "data", "mountPath": "/opt/bitnami/rabbitmq/var/lib/rabbitmq"}],
    });
    let volumes = json!([{"name": "config", "configMap": {"name": "prodmq-config"}}]);
    set["spec"]["template"] = json!({"spec": {"containers": [broker], "volumes": volumes}});
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    set
}

fn manifest() -> String {
    let objects = [
        json!({"kind": "ConfigMap", "metadata": {"name": "prodmq-config"}, "data": {"rabbitmq.conf": "conf-1"}}),
        json!({"kind": "ConfigMap", "metadata": {"name": "variables", "labels": {"a": "label-1"}}, "data": {"A": "env-1"}}),
        json!({"kind": "ConfigMap", "metadata": {"name": "dashboard"}, "data": {"page": "page-1"}}),
        json!({"kind": "Secret", "metadata": {"name": "extra"}, "data": {"used": "used-1", "spare": "spare-1"}}),
        stateful_set(),
    ];
    objects.map(|object| format!("---\n{object}\n")).concat()
}

/// An installed release of such a chart. The next revision changes the value that begins with this
/// prefix.
fn changing(prefix: &str) -> World {
    let world = World::installed();
    use_external_chart(&world, "stable", "");
    world.object("release", &external_release("6.18.2"));
    world.chart("release", &external_release("6.18.2"));
    world.object("statefulset.prodmq", &stateful_set());
    world.chart("statefulset.prodmq", &stateful_set());

    let mut secret = objects::secret(objects::COOKIE, objects::PASSWORD);
    secret["data"]["rabbitmq-password"] = secret["data"]["password"].clone();
    secret["data"]["rabbitmq-erlang-cookie"] = secret["data"]["erlang-cookie"].clone();
    world.object("secret.prodmq-mqctl-credentials", &secret);

    let extra = json!({"kind": "Secret", "metadata": {"name": "extra"}, "data": {"used": ""}});
    world.object("secret.extra", &extra);
    for name in ["variables", "prodmq-config"] {
        world.object(&format!("configmap.{name}"), &objects::named("ConfigMap", name));
    }

    world.write("cluster/manifest", &manifest());
    world.object(
        "next",
        &json!({"manifest": manifest().replace(&format!("{prefix}-1"), &format!("{prefix}-2"))}),
    );
    keep_pods(&world, &PODS);
    world
}

/// Gives these pods the uids from before the change. Only a deletion gives them new ones.
fn keep_pods(world: &World, pods: &[&str]) {
    for name in pods {
        let mut pod = objects::pod(name, &objects::running(true));
        pod["metadata"]["uid"] = format!("old-{name}").into();
        world.object(&format!("pod.{name}"), &pod);
        world.chart(&format!("pod.{name}"), &pod);
    }
}

fn deploy_next(world: &World) {
    let next: Value =
        serde_json::from_slice(&std::fs::read(world.path("cluster/next")).unwrap()).unwrap();
    world.write("cluster/manifest", next["manifest"].as_str().unwrap());
}

fn deleted_pods(run: &Transcript) -> Vec<&str> {
    let deletions = run.plan_changes().into_iter().filter(|call| call.verb() == "delete");
    deletions.map(|call| call.args.last().unwrap().as_str()).collect()
}

#[test]
fn restarts_each_broker_for_a_changed_config_map() {
    let world = changing("conf");
    let plan = world.run(&["plan", "prodmq", "-v"]).assert_exit(0);
    for words in [
        "Restarts   3 brokers",
        "the chart doesn't restart pods for changes to ConfigMap/prodmq-config",
        "Save the definitions",
    ] {
        assert!(plan.stdout.contains(words), "{words}: {plan}");
    }

    let run = world.run(&UPGRADE).assert_exit(0);
    assert_eq!(deleted_pods(&run), HIGHEST_FIRST);

    deploy_next(&world);
    world.run(&UPGRADE).assert_exit(0).assert_unchanged();
}

#[test]
fn restarts_only_for_content_that_the_pods_read() {
    for (word, restarts) in [("env", 3), ("used", 3), ("spare", 0), ("label", 0), ("page", 0)] {
        let run = changing(word).run(&UPGRADE).assert_exit(0);
        assert_eq!(deleted_pods(&run).len(), restarts, "{word}: {run}");
    }
}

#[test]
fn next_upgrade_restarts_the_brokers_that_an_interruption_has_left() {
    for (killed_after, left) in
        [("helm upgrade * --timeout *", 3), ("kubectl * delete * pod/prodmq-2", 2)]
    {
        let world = changing("conf");
        world.run_killed("kill/after", killed_after, &UPGRADE);
        deploy_next(&world);
        keep_pods(&world, &PODS[..left]);

        let status = world.run(&["status", "prodmq"]);
        let pods = PODS[..left].join(", ");
        let drift =
            format!("the configuration has changed since {pods} started: mqctl upgrade prodmq");
        assert!(status.stdout.contains(&drift), "{status}");

        let run = world.run(&UPGRADE).assert_exit(0);
        assert_eq!(deleted_pods(&run), HIGHEST_FIRST[3 - left..], "{run}");
        world.run(&UPGRADE).assert_exit(0).assert_unchanged();
    }
}

#[test]
fn restarts_no_broker_while_a_queue_waits_for_another_member() {
    let brokers = PODS.map(|pod| format!("rabbit@{pod}"));
    let run_with = |members: &[String], online: &[String]| {
        let queue = json!({
            "vhost": "/", "name": "orders", "type": "quorum", "leader": brokers[2],
            "members": members, "online": online, "joining": [],
        });
        let cluster = json!({"brokers": brokers, "running": brokers, "silent": [], "stoppedVhosts": [], "queues": [queue]});
        let world = changing("conf");
        world.respond("*exec --stdin prodmq-2 *queues:list", 0, &format!("mqctl {cluster}"), "");
        world.run(&["upgrade", "prodmq", "--yes", "--timeout", "1s"])
    };

    let run = run_with(&brokers, &brokers[1..]).assert_exit(75);
    assert!(
        deleted_pods(&run).is_empty() && run.stderr.contains("no majority without `prodmq-2`"),
        "{run}"
    );

    // A queue with one member never has a majority without its broker.
    assert_eq!(deleted_pods(&run_with(&brokers[2..], &brokers[2..]).assert_exit(0)), HIGHEST_FIRST);
}

/// The setting was deployed with plain Helm, so no restart is recorded.
#[test]
fn restarts_brokers_that_lack_a_setting_of_a_later_revision() {
    let world = changing("nothing");
    let mut later = external_release("6.18.2");
    later["updated"] = "2026-11-23 08:00:00 +0000 UTC".into();
    world.object("release", &later);
    extend_broker_status(
        &world,
        &json!({"differingSettings": [{"key": "channel_max", "found": "2047"}]}),
    );

    // The fake brokers keep giving the same response.
    let run = world.run(&UPGRADE).assert_exit(78);
    assert_eq!(deleted_pods(&run), HIGHEST_FIRST, "{run}");
}

#[test]
fn restart_of_a_broker_without_a_volume_needs_the_name_of_the_release() {
    let world = changing("conf");
    let without_claims = |text: String| {
        text.replace(r#""volumeClaimTemplates":[{"metadata":{"name":"data"}}]"#, r#""a":1"#)
    };
    world.write("cluster/statefulset.prodmq", &without_claims(stateful_set().to_string()));
    world.write("cluster/manifest", &without_claims(manifest()));
    world.object(
        "next",
        &json!({"manifest": without_claims(manifest().replace("conf-1", "conf-2"))}),
    );

    world.run(&UPGRADE).assert_exit(64).assert_unchanged();
}
