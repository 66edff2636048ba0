//! `mqctl export NAME profile` prints the resolved profile without using a cluster or secrets.

use insta::assert_snapshot;

use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const EXPORT: [&str; 3] = ["export", "prodmq", "profile"];

#[test]
fn fills_in_defaults_and_names_sources_without_reading_them() {
    let world = World::with_secrets();
    let sources = "{password: {env: PASSWORD}, erlangCookie: {command: [no-such-program]}}";
    world.profile("prodmq", &format!("{PROFILE}replicas: 5\ncredentials: {sources}\n"));

    let run = world.run_with(("PASSWORD", objects::PASSWORD), &EXPORT).assert_exit(0);
    assert!(run.calls.is_empty() && run.wrote.is_empty(), "{run}");
    assert_snapshot!(run.stdout, @r"
    chart: builtin
    credentials:
      erlangCookie:
        command:
        - no-such-program
      password:
        env: PASSWORD
      username: user
    format: 1
    image:
      repository: rabbitmq
      tag: 4.3.8-management
    namespace: rabbitmq
    protected: false
    release: prodmq
    replicas: 5
    storage:
      size: 8Gi
    timeouts:
      boot: 10m
      install: 10m
      reconnect: 1m
    ");
}

#[test]
fn result_is_an_equivalent_profile() {
    for settings in [
        "",
        "chart: operator\nversion: 4.2.1\n",
        "plugins: [rabbitmq_mqtt]\nconfiguration: |\n  heartbeat = 30\nexpose: {type: NodePort}\n",
        "chart: {ref: bitnami/rabbitmq, version: 16.0.16}\nimage: {repository: a/b, tag: 4.1.3}\n",
    ] {
        let world = World::new();
        world.profile("prodmq", &format!("{PROFILE}{settings}"));
        let resolved = world.run(&EXPORT).assert_exit(0).stdout;

        world.profile("prodmq", &resolved);
        assert_eq!(world.run(&EXPORT).assert_exit(0).stdout, resolved);
    }
}

#[test]
fn exports_profiles_named_chart_and_schema() {
    let world = World::new();
    for name in ["chart", "schema"] {
        world.profile(name, PROFILE);

        let run = world.run(&["export", name, "profile"]).assert_exit(0);
        assert!(
            run.stdout.contains(&format!("release: {name}\n")) && run.wrote.is_empty(),
            "{run}"
        );
    }
    assert!(world.run(&["export", "schema"]).assert_exit(0).stdout.contains("$schema"));
}

#[test]
fn rejects_incomplete_arguments() {
    for (args, reason) in [
        (&["prodmq"][..], "no format given; use one of: values, manifests, profile"),
        (&["prodmq", "argocd"], "unknown format `argocd`"),
        (&["chart"], "hint: mqctl export chart charts/rabbitmq"),
        (&["prodmq", "values", "--operator"], "only applies to `export chart`"),
    ] {
        let run = World::new().run(&[&["export"], args].concat()).assert_exit(64);
        assert!(run.stderr.contains(reason), "{run}");
    }
}
