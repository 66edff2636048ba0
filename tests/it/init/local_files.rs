//! What files on this machine can and can't make mqctl do with secrets.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::fixtures::git::in_git_repository;
use crate::fixtures::releases::before_init;
use crate::harness::objects::PASSWORD;
use crate::harness::world::{PROFILE, World};

const INIT: [&str; 3] = ["init", "prodmq", "--yes"];

fn in_repository() -> World {
    let world = in_git_repository(before_init());
    fs::create_dir_all(world.path("work/profiles")).unwrap();
    world
}

#[test]
fn writes_nothing_if_it_cannot_store_the_credentials() {
    let world = in_repository();
    world.write("work/shared", "");
    symlink("../shared", world.path("work/profiles/.gitignore")).unwrap();

    let run = world.run_with(("RABBITMQ_PASSWORD", PASSWORD), &INIT).assert_exit(65);
    run.assert_unchanged();

    world.remove("work/profiles/.gitignore");
    world.run_with(("RABBITMQ_PASSWORD", PASSWORD), &INIT).assert_exit(0);
}

#[test]
fn asks_git_whether_the_secrets_file_is_ignored() {
    let world = in_repository();
    world.write("work/profiles/.gitignore", "*.secrets.yaml\n!prodmq.secrets.yaml\n");

    let run = world.run(&INIT).assert_exit(0);
    assert!(run.stderr.contains("Git doesn't ignore `profiles/prodmq.secrets.yaml`"), "{run}");

    assert!(world.shell(run.hint_with("echo"), &[]).status().unwrap().success());
    assert!(!world.run(&INIT).assert_exit(0).stderr.contains("Git doesn't ignore"));
}

#[test]
fn refuses_a_chart_with_a_link_that_leaves_it() {
    let world = World::with_secrets();
    world.run(&["export", "chart", "profiles/chart"]).assert_exit(0);
    world.profile("prodmq", &format!("{PROFILE}chart: {{ref: ./chart}}\n"));

    symlink("../values.yaml", world.path("work/profiles/chart/files/inside")).unwrap();
    world.run(&["plan", "prodmq"]).assert_exit(0);

    symlink("../../prodmq.secrets.yaml", world.path("work/profiles/chart/files/outside")).unwrap();
    let run = world.run(&["plan", "prodmq"]).assert_exit(65);
    assert!(run.stderr.contains("files/outside` is a link that leaves the chart"), "{run}");
    assert!(run.calls.is_empty(), "{run}");
}

#[test]
fn children_get_their_logins_but_not_the_brokers() {
    let world = World::installed();
    let source = "credentials: {password: {env: MQ_PASSWORD}}\n";
    world.profile("prodmq", &format!("{PROFILE}{source}"));
    world.remove("bin/helm");
    world.write(
        "bin/helm",
        &format!("#!/bin/sh\nexport >>{}\nexit 1\n", world.path("seen").display()),
    );
    assert!(
        Command::new("chmod").arg("+x").arg(world.path("bin/helm")).status().unwrap().success()
    );

    for command in ["plan", "delete", "export"] {
        let mut mqctl = world.command(&[command, "prodmq"]);
        mqctl.args((command == "export").then_some("manifests"));
        mqctl
            .envs(["MQ_PASSWORD", "RABBITMQ_PASSWORD", "RABBITMQ_COOKIE"].map(|it| (it, PASSWORD)));
        mqctl.env("AWS_SECRET_ACCESS_KEY", "for-the-login").output().unwrap();
    }

    let seen = fs::read_to_string(world.path("seen")).unwrap();
    assert!(seen.contains("for-the-login") && !seen.contains(PASSWORD), "{seen}");
}
