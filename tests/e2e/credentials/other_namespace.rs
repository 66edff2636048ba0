//! A copy of a running release in another namespace, from the same profile.

use std::fs;

use serde_json::Value;

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::namespace::Namespace;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("a copy in another namespace", copy).long()]
}

fn copy(world: &mut World) {
    world.become_cluster_admin();
    world.install();
    let file = fs::read(world.secrets_file()).expect("a secrets file");

    let copy = Namespace::new("copy");
    let in_copy = |args: &[&str]| world.mqctl(&[args, &["--namespace", &copy.0]].concat());
    in_copy(&["install", NAME, "--yes"]).expect(64).assert_stderr(&["will share"]);
    assert!(!copy.exists());
    in_copy(&["install", NAME, "--confirm", NAME]).expect(0);

    in_copy(&["credentials", "rotate", NAME, "--yes"]).expect(0);
    let rotated = credentials(&copy);
    assert_ne!(rotated, credentials(&world.namespace));
    assert_eq!(fs::read(world.secrets_file()).expect("a secrets file"), file);
    world.assert_healthy();

    copy.kubectl(&["delete", "namespace", &copy.0]);
    in_copy(&["install", NAME, "--confirm", NAME]).expect(0);
    assert_eq!(credentials(&copy), rotated);
}

fn credentials(namespace: &Namespace) -> Value {
    namespace.object("secret", "mq-mqctl-credentials")["data"].take()
}
