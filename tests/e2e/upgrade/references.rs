//! Pods that refer to nonexistent objects.

use serde_json::json;

use crate::drill::advice::{Advised, shell};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::findings::until_first;
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("missing objects", missing_secret).long()]
}

fn missing_secret(world: &mut World) {
    world.link_mqctl();
    world.install();
    let pods = world.namespace.pods();

    let source = json!({"secretKeyRef": {"name": "ldap", "key": "token"}});
    world.set_field("/values/extraEnv", json!([{"name": "TOKEN", "valueFrom": source}]));
    let plan = world.mqctl(&["plan", NAME]).expect(78).stderr;
    assert!(plan.contains("refers to Secret `ldap`, which does not exist"), "{plan}");

    // The first hint creates the Secret from a file, and the second adds another key to it.
    std::fs::write(world.work().join("FILE"), "content").unwrap();
    follow_refusal(world, "variable `TOKEN`");
    let source = json!({"secretKeyRef": {"name": "ldap", "key": "other"}});
    world.set_field("/values/extraEnv", json!([{"name": "TOKEN", "valueFrom": source}]));
    follow_refusal(world, "has no key `other`");
    assert_eq!(world.namespace.pods(), pods, "a refused upgrade leaves the pod alone");
    world.mqctl(&UPGRADE).expect(0);

    // Now the Secret disappears behind mqctl's back, and the pod is evicted.
    world.namespace.kubectl(&["delete", "secret", "ldap"]);
    world.namespace.kubectl(&["delete", "pod", world.pod(0)]);
    let report = until_first(world, "MISSING-OBJECT");
    world.mqctl(&UPGRADE).expect(78);

    Advised::default().follow(world, &report["findings"][0]);
    world.namespace.until("the broker is ready", BOOT, |namespace| {
        ready(&namespace.object("pod", world.pod(0)))
    });
    world.assert_healthy();
}

#[track_caller]
fn follow_refusal(world: &World, words: &str) {
    let refused = world.mqctl(&UPGRADE).expect(78).assert_stderr(&[words]);
    let mut hints = hints::pasteable(&refused.stderr);
    let command = hints.find(|hint| hint.starts_with("kubectl ")).expect("a command");
    World::run(&mut shell(world, command)).expect(0);
}
