//! Runs the pipeline examples in a shell, like their runners.

use std::os::unix::fs::symlink;
use std::process::Command;

use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::world::{PROFILE, World};
use crate::program;
use crate::scripts::{EXAMPLES, script};

/// Returns a shell in the folder of a runner, without a terminal.
fn runner(world: &World, name: &str) -> Command {
    let mut shell = world.shell(&script(name), &[]);
    shell.env("CI", "true").env("RABBITMQ_PASSWORD", PASSWORD).env("RABBITMQ_COOKIE", COOKIE);
    shell.env("RUNNER_TEMP", world.path("home")).env("GITHUB_ENV", world.path("home/env"));
    shell.env("KUBECONFIG_TEXT", "apiVersion: v1\nkind: Config\ncurrent-context: test\n");
    shell
}

#[test]
fn pipeline_examples_install_once() {
    for name in EXAMPLES {
        let world = World::new();
        symlink(program::mqctl(), world.path("bin/mqctl")).unwrap();
        let credentials = "credentials: {password: {env: RABBITMQ_PASSWORD}, erlangCookie: {env: RABBITMQ_COOKIE}}\n";
        world.profile("prodmq", &format!("{PROFILE}{credentials}"));
        let first = world.transcribe(&[name], &mut runner(&world, name)).assert_exit(0);
        assert_eq!(first.changing_verbs(), ["create", "upgrade", "annotate"], "{name}: {first}");
        assert!(first.stdout.contains("healthy"), "{name}: {first}");
        assert!(!format!("{}{}", first.stdout, first.stderr).contains(PASSWORD), "{name}: {first}");
        let again = world.transcribe(&[name], &mut runner(&world, name)).assert_exit(0);
        assert_eq!(again.changing_verbs(), [""; 0], "{name}: {again}");
    }
}
