//! A release whose objects the admission policies in `mutations.yaml` edit.

use std::process::Command;

use serde_json::{Value, json};

use crate::harness::environment::{Helm, MNESIA};
use crate::harness::messages::{drain, with_messages};
use crate::harness::namespace::Namespace;
use crate::harness::outage::{AUTO, BOOT};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("injected sidecars and rewritten objects", edited).long().on_test_cluster("ipv4"),
    ]
}

fn edited() {
    // Helm 3 patches objects and Helm 4 applies them, so they manage fields differently.
    for (name, helm) in [("mutated-3", Helm::Three), ("mutated-4", Helm::Four)] {
        let mut world = World::new(name, helm, MNESIA, 1);
        let _policies = Policies::apply(&world.namespace);
        world.set_field("/expose", json!({"type": "NodePort", "ports": ["amqp"]}));
        let password = with_messages(&world);

        assert_no_drift(&world);
        repair_manual_edits(&world);
        assert_no_drift(&world);
        if matches!(helm, Helm::Four) {
            recover_with_a_helper_pod(&world);
        }
        drain(&world, &password);
    }
}

fn drift(world: &World) -> Vec<Value> {
    let status = world.mqctl(&["status", NAME, "-o", "json"]).json();
    status["drift"].as_array().expect("a list").iter().map(|it| it["kind"].clone()).collect()
}

fn assert_no_drift(world: &World) {
    let containers = &world.namespace.object("pod", "mq-0")["spec"]["containers"];
    assert_eq!(containers[1]["image"], format!("library/rabbitmq:{MNESIA}"));
    assert_eq!(
        world.namespace.object("service", "mq-external")["spec"]["selector"]["team"],
        "shop"
    );

    assert_eq!(drift(world), Vec::<Value>::new());
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);

    // Each revision has its own Secret.
    let secrets = world.namespace.names("secrets");
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert_eq!(world.namespace.names("secrets"), secrets);
}

fn repair_manual_edits(world: &World) {
    let namespace = &world.namespace;
    let image = format!("rabbitmq=docker.io/library/rabbitmq:{MNESIA}");
    namespace.kubectl(&["set", "image", "statefulset/mq", &image]);
    namespace.patch("service/mq-external", &json!({"spec": {"selector": {"by": "hand"}}}));
    namespace.kubectl(&["rollout", "status", "statefulset/mq", "--timeout", "5m"]);

    assert_eq!(drift(world), ["image", "expose"]);
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
}

fn recover_with_a_helper_pod(world: &World) {
    let namespace = &world.namespace;
    let damage = "truncate -s 0 /var/lib/rabbitmq/mnesia/*-feature_flags";
    namespace.kubectl(&["exec", "mq-0", "--container", "rabbitmq", "--", "sh", "-c", damage]);
    namespace.kubectl(&["delete", "pod", "mq-0"]);
    namespace.until("the broker crashes", BOOT, |namespace| {
        let pods = namespace.list("pods");
        pods.iter().any(|pod| pod["status"].to_string().contains("CrashLoopBackOff"))
    });

    let recovered = world.mqctl(&[&AUTO[..], &["--timeout", "3m"]].concat()).expect(0);
    recovered.assert_stderr(&["mq-mqctl-reader-0"]);
}

/// The policies apply until this value is dropped.
struct Policies(tempfile::NamedTempFile);

impl Policies {
    fn apply(namespace: &Namespace) -> Self {
        let policies = Self(tempfile::NamedTempFile::new().expect("a file"));
        let text = include_str!("mutations.yaml").replace("NAMESPACE", &namespace.0);
        std::fs::write(&policies.0, text).expect("the policies");
        namespace.kubectl(&["apply", "--filename", &policies.0.path().display().to_string()]);

        namespace.until("sidecars are injected", BOOT, |namespace| {
            let args = ["run", "trial", "--image", "none", "--dry-run=server", "--output", "yaml"];
            let pod = namespace.command(&args).output().expect("kubectl runs").stdout;
            String::from_utf8_lossy(&pod).contains("name: classic")
        });
        policies
    }
}

impl Drop for Policies {
    fn drop(&mut self) {
        let args = ["delete", "--selector", "e2e/cluster-wide", "--filename"];
        Command::new("kubectl").args(args).arg(self.0.path()).output().ok();
    }
}
