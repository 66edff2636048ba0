//! `mqctl inspect` shows the options of any chart, without a cluster.

use serde_json::json;

use crate::harness::world::{PROFILE, World};

const BUILTIN: &str = include_str!("../../../src/chart/builtin/values.yaml");
const OTHER: &str = "## The first user\nbroker: {user: user}\n";

/// Returns the Helm command that printed the values.
#[track_caller]
fn helm_call(world: &World, args: &[&str]) -> String {
    world.write("shown.values", OTHER);
    let run = world.run(&[&["inspect"], args].concat()).assert_exit(0);

    assert_eq!((run.stdout.as_str(), run.calls.len()), (OTHER, 1), "{run}");
    run.calls[0].args.join(" ")
}

#[test]
fn shows_the_built_in_chart_without_helm_or_a_profile() {
    let world = World::new();
    world.remove("bin/helm");
    world.remove("bin/kubectl");
    assert_eq!(world.run(&["inspect", "prodmq"]).assert_exit(0).stdout, BUILTIN);

    world.remove("work/profiles/prodmq.yaml");
    assert_eq!(world.run(&["inspect"]).assert_exit(0).stdout, BUILTIN);

    let shown = world.run(&["inspect", "--chart", "operator", "-o", "json"]).assert_exit(0).json();
    assert_eq!((&shown["chart"], &shown["valuesYaml"]), (&json!("operator"), &json!(BUILTIN)));
}

#[test]
fn shows_the_chart_of_a_profile() {
    let world = World::new();
    let image = "image: {repository: rabbitmq, tag: 4.3.8-management}";
    let chart = "chart: {ref: bitnami/rabbitmq, version: 15.0.1}";
    world.profile("prodmq", &format!("{PROFILE}{chart}\n{image}\n"));
    assert_eq!(helm_call(&world, &["prodmq"]), "show values bitnami/rabbitmq --version 15.0.1");

    world.run(&["export", "chart", "profiles/mq"]).assert_exit(0);
    world.profile("prodmq", &format!("{PROFILE}chart: {{ref: ./mq}}\n"));
    assert_eq!(helm_call(&world, &["prodmq"]), "show values profiles/mq");
}

#[test]
fn shows_a_chart_of_any_family() {
    let world = World::new();
    world.run(&["export", "chart", "charts/mq"]).assert_exit(0);

    for (args, shown) in [
        (&["--chart", "acme/mq"][..], "acme/mq"),
        (&["--chart", "acme/mq", "--chart-version", "1.2.3"], "acme/mq --version 1.2.3"),
        (&["--chart", "stable/rabbitmq"], "stable/rabbitmq --version 6.18.2"),
        (&["--chart", "charts/mq"], "./charts/mq"),
    ] {
        assert_eq!(helm_call(&world, args), format!("show values {shown}"));
    }
}

#[test]
fn explains_why_it_cannot_read_a_chart() {
    let world = World::new();
    std::fs::create_dir(world.path("work/mq")).unwrap();
    world.write("work/mq/Chart.yaml", "name: mq\nversion: 1.0.0\n");
    std::os::unix::fs::symlink(world.path("home/kubeconfig"), world.path("work/mq/values.yaml"))
        .unwrap();

    for (args, code, reason) in [
        (&["--chart", "acme/mq"][..], 69, "helm repo add acme"),
        (&["--chart", "./missing"], 64, "no chart found"),
        (&["--chart", "./mq"], 64, "is a link that leaves the chart"),
        (&["prodmq", "--chart", "builtin"], 64, "cannot be used with"),
        (&["prodmp"], 65, "did you mean `prodmq`?"),
    ] {
        let run = world.run(&[&["inspect"], args].concat()).assert_exit(code);
        assert!(run.stderr.contains(reason), "{run}");
    }
}
