//! From plain Helm to mqctl without editing a file: by converting the command, or by taking over the
//! release.

use serde_json::{Value, json};

use super::plain_helm::{self, COOKIE, PASSWORD, assert_hidden};
use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::MESSAGES;
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World, merge};
use crate::shown::Page;

pub(super) fn tests() -> Vec<Test> {
    let flags =
        |name, helm| Setup::family(Family::Bitnami, helm, 1).test(name, same_values_as_helm);
    let makefile = Setup::family(Family::Stable, Helm::Three, 2);

    let mut tests = vec![
        flags("init reads flags like Helm 3", Helm::Three),
        flags("init reads flags like Helm 4", Helm::Four),
        makefile.test("the Makefile's command: stable", makefile_command).long(),
    ];
    for family in [Family::Stable, Family::Bitnami, Family::CloudPirates, Family::Groundhog2k] {
        let name = format!("takeover with default values: {}", family.word());
        let setup = Setup::family(family, Helm::Four, 1);
        tests.push(setup.test(&name, move |world| default_values(world, family)).long());
    }
    tests
}

/// Compares the profile with the values that Helm itself reports for the same flags.
fn same_values_as_helm(world: &mut World) {
    let first = "demo:\n  base: &base {yes: no, mode: 0755}\n  copy: {<<: *base, kept: 1}\n  \
                 list: [{a: 1}, {b: 2}]\n  gone: 1\n  order: first\n";
    let second = "demo: {gone: null, order: second, copy: {added: 2}}\n";
    for (file, text) in [("first.yaml", first), ("second.yaml", second)] {
        // `init` refuses a file that has nothing for the chart.
        let text = format!("{text}replicaCount: 1\n");
        std::fs::write(world.work().join(file), text).expect("the values");
    }

    let flags = r"--set-string demo.last=1 --set demo.last=2 -f first.yaml,second.yaml
        --set demo.list[1].c=a\,b==,demo.x\.y=007,demo.on=TRUE,demo.items={1,two}
        --set demo.items[2]=null,demo.empty= --set-string demo.text=true
        --set global.security.allowInsecureImages=true";
    let flags: Vec<&str> = flags.split_whitespace().collect();
    let chart = Family::Bitnami.chart(world);

    let dry_run = ["install", NAME, &chart, "--dry-run", "--output", "json"];
    let release = world.helm(&[&dry_run[..], &flags].concat()).expect(0).json();

    // From a file, this number would be rendered with an exponent.
    let large = ["--set", "ulimitNofiles=1048576"];
    let init = ["init", "converted", "--chart", &chart, "--yes"];
    let mut without_cluster = world.mqctl_command(&[&init[..], &flags, &large].concat());
    World::run(without_cluster.env("KUBECONFIG", "/nonexistent")).expect(0);

    let text = std::fs::read_to_string(world.work().join("profiles/converted.yaml"));
    let profile: Value = serde_yaml::from_str(&text.expect("the profile")).expect("YAML");
    assert_eq!(profile["values"]["demo"], release["config"]["demo"]);
    assert_eq!(profile["values"]["ulimitNofiles"], "1048576");
    assert_eq!((&profile["namespace"], &profile["replicas"]), (&json!("default"), &json!(1)));
}

/// Runs the commands that open the guide.
fn makefile_command(world: &mut World) {
    write_minimal_values(world, Family::Stable);
    let chart = format!("{} -f values.json", Family::Stable.chart(world));
    let classes = world.namespace.list("storageclasses");
    let class = classes.iter().find(|class| class.to_string().contains("is-default-class"));
    let class = class.and_then(|class| class["metadata"]["name"].as_str()).expect("a class");

    let page = Page::read("docs/from-a-makefile.md");
    let script = page.blocks("sh").next().expect("the conversion");
    let script = script
        .replace("--namespace rabbitmq", &format!("--namespace {}", world.namespace.0))
        .replace("stable/rabbitmq", &chart)
        .replace("rook-ceph-block", class);

    world.link_mqctl();
    let mut shell = world.command("sh");
    shell.args(["-ec", &script]);
    shell.envs([("MQCTL_YES", "true"), ("COOKIE", COOKIE), ("PASSWORD", PASSWORD)]);
    let output = World::run(&mut shell).expect(0).everything();
    println!("{output}");
    assert_hidden(&output);

    let pod = "prodmq-rabbitmq-1";
    Broker::of(&world.namespace, pod, PASSWORD).publish(Kind::Quorum, MESSAGES);
    let cookie = world.namespace.shell(pod, "rabbitmqctl eval 'erlang:get_cookie().'");
    assert!(cookie.contains(COOKIE));
    world.mqctl(&["plan", "prodmq", "--detailed-exitcode"]).expect(0);
}

fn default_values(world: &mut World, family: Family) {
    write_minimal_values(world, family);
    let chart = family.chart(world);
    world.helm(&["install", NAME, &chart, "--create-namespace", "-f", "values.json"]).expect(0);
    world.namespace.until("the broker is ready", 2 * BOOT, |it| it.list("pods").iter().any(ready));
    world.namespace.shell("mq-rabbitmq-0", "rabbitmqctl add_vhost shop");

    plain_helm::take_over(world);
    let install = || World::run(world.mqctl_command(&["install", NAME, "--yes"]).env("CI", "1"));

    // This chart has no volumes by default, so replacing the pod would lose the data.
    if family == Family::Groundhog2k {
        install().expect(78).assert_stderr(&["mqctl rebuild mq"]);
        world.mqctl(&["rebuild", NAME, "--confirm", NAME]).expect(0);
    }
    println!("{}", install().expect(0).everything());

    assert!(world.namespace.shell("mq-rabbitmq-0", "rabbitmqctl list_vhosts").contains("shop"));
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

/// Writes only the values without which the chart can't run on the test cluster.
fn write_minimal_values(world: &World, family: Family) {
    let (repository, tag) = family.image(family.tag());
    let mut values = json!({"image": plain_helm::image_values(&repository, &tag)});
    merge(&mut values, family.for_test_nodes());
    if family == Family::Groundhog2k {
        // Its broker doesn't boot without a cookie.
        values["authentication"] = json!({"erlangCookie": {"value": COOKIE}});
    }
    if family == Family::Bitnami {
        values["global"] = json!({"security": {"allowInsecureImages": true}});
    }
    std::fs::write(world.work().join("values.json"), values.to_string()).expect("the values");
}
