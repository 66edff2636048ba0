//! Runs the documented migration from a Makefile to mqctl against a fake helm and kubectl, and
//! compares the output with the page.

use std::os::unix::fs::symlink;
use std::time::Duration;

use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::fixtures::brokers::{doctor_probe, with_pod_prefix};
use crate::fixtures::charts::{CHARTS, encode_helm_record, external_release, helm_record};
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::migrations::prepare_migration;
use crate::fixtures::network::LOAD_BALANCER_IP;
use crate::fixtures::outages::{WAITING_VM, mnesia_probe};
use crate::fixtures::plain_helm::{Family, installed_by_helm, stable};
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::world::World;
use crate::program;
use crate::shown::{CONTEXT, HOME, Page, Stop};

const MINE: &str = "prodmq-mqctl-credentials";
const WAITING: &str = "2026-11-22 08:57:48.000000+00:00 [info] <0.1.0> Waiting for Mnesia tables for 30000 ms, 9 retries left";

/// Returns the rendered chart with the probe that mqctl sets.
fn rendered(nodes: usize) -> String {
    let rendered: Value = serde_json::from_str(include_str!("../rendered/stable.json")).unwrap();
    let manifest = rendered["manifest"]
        .as_str()
        .unwrap()
        .replace("initialDelaySeconds: 120", "initialDelaySeconds: 600");
    manifest.replace("replicas: 3", &format!("replicas: {nodes}"))
}

/// Returns the objects that the Makefile installs, with the chart's own Secret and probe.
fn by_hand() -> String {
    let manifest = rendered(2)
        .replace(MINE, "prodmq")
        .replace("initialDelaySeconds: 600", "initialDelaySeconds: 120");
    format!("---\napiVersion: v1\nkind: Secret\nmetadata:\n  name: prodmq\n{manifest}")
}

/// Adapts the text to RabbitMQ 4.0 with Mnesia and this number of brokers.
fn of(nodes: usize, text: &str) -> String {
    let text = text.replace("4.3.8", "4.0.5").replace("\"khepri\":true", "\"khepri\":false");
    let count = |text: String, key: &str| {
        text.replace(&format!("\"{key}\":3"), &format!("\"{key}\":{nodes}"))
    };
    let text = ["replicas", "readyReplicas", "updatedReplicas"].into_iter().fold(text, count);
    let third = "rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local";
    if nodes == 3 {
        text
    } else {
        text.replace(&format!(",\"{third}\""), "").replace(&format!(",'{third}'"), "")
    }
}

/// Returns the chart's current StatefulSet.
fn set(family: &Family, policy: &str) -> Value {
    let mut set = family.stateful_set(MINE);
    set["spec"] = objects::stateful_set_in(&rendered(3))["spec"].take();
    set["spec"]["podManagementPolicy"] = policy.into();
    set["metadata"]["generation"] = 2.into();
    set["status"] = json!({"observedGeneration": 2, "updatedReplicas": 3, "readyReplicas": 3});
    set
}

/// Sets this number of running brokers, now or with the next revision.
fn nodes(world: &World, dir: &str, count: usize) {
    for pod in &PODS[..count] {
        world.write(
            &format!("{dir}/pod.{pod}"),
            &of(count, &objects::pod(pod, &objects::running(true)).to_string()),
        );
        world.write(
            &format!("{dir}/answer.{pod}"),
            &of(count, &objects::broker_status(pod).to_string()),
        );
        let claim = format!("data-{pod}");
        world.object(&format!("persistentvolumeclaim.{claim}"), &objects::claim(&claim));
    }
}

/// The release that the Makefile installed, and the objects for the first upgrade.
fn world(family: &Family) -> World {
    let world = installed_by_helm(family);
    for dir in ["cluster", "chart"] {
        ["pod.prodmq-2", "answer.prodmq-2"]
            .iter()
            .for_each(|file| world.remove(&format!("{dir}/{file}")));
        nodes(&world, dir, 2);
    }
    for file in [
        "cluster/persistentvolumeclaim.data-prodmq-2",
        "chart/persistentvolumeclaim.data-prodmq-2",
        "work/charts",
    ] {
        world.remove(file);
    }
    std::fs::create_dir(world.path("work/charts")).unwrap();
    symlink(format!("{CHARTS}/stable-like"), world.path("work/charts/rabbitmq")).unwrap();
    world.write("shown.values", "replicas: 1\n");
    symlink(program::mqctl(), world.path("bin/mqctl")).unwrap();
    std::fs::remove_dir(world.path("work/profiles")).unwrap();
    let live = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    world.write("cluster/statefulset.prodmq", &of(2, &live));
    world.write("chart/statefulset.prodmq", &of(2, &set(family, "OrderedReady").to_string()));
    world.chart("release", &{
        let mut release = external_release(family.version);
        release["revision"] = "REVISION".into();
        release
    });
    world.write("cluster/manifest", &by_hand());
    world.use_stateful_set_of(&by_hand());
    world.object("next", &json!({"manifest": rendered(2)}));
    // `init` first renders the release with its own values.
    world.respond(
        "helm upgrade * --dry-run=server*",
        0,
        &json!({"manifest": by_hand()}).to_string(),
        "",
    );
    world.write("balancer", LOAD_BALANCER_IP);
    world
}

const RECORD: &str = "secret.sh.helm.release.v1.prodmq.v2";

fn store_record(world: &World, family: &Family) {
    let content = json!({
        "name": "prodmq",
        "version": 2,
        "info": {"status": "deployed"},
        "chart": {"metadata": {"name": "rabbitmq", "version": family.version}},
    });
    let mut record = helm_record(2, "", "deployed");
    record["data"]["release"] = encode_helm_record(&content.to_string()).into();
    world.object(RECORD, &record);
}

/// Applies the changes that happen before a command.
fn meanwhile(world: &World, family: &Family, stop: &Stop, first: bool) {
    // The stand-in's Helm keeps no records, but `status` reads one.
    std::fs::remove_file(world.path(&format!("cluster/{RECORD}"))).ok();

    match stop.command.as_str() {
        "mqctl status prodmq" => {
            world.write("cluster/manifest", &rendered(2));
            store_record(world, family);
        }
        command if command.starts_with("mqctl recover") && first => stopped(world),
        "mqctl doctor prodmq" => {
            for pod in &PODS[..2] {
                world.write(&format!("cluster/probe.{pod}"), &of(2, &doctor_probe(pod, true)));
                world.write(
                    &format!("cluster/log.{pod}"),
                    &format!("[pod/{pod}/rabbitmq] Server startup complete\n"),
                );
            }
        }
        "mqctl upgrade prodmq --yes" if !first => {
            nodes(world, "chart", 3);
            world.write(
                "chart/statefulset.prodmq",
                &of(3, &set(family, "OrderedReady").to_string()),
            );
            world.object("next", &json!({"manifest": rendered(3)}));
        }
        "mqctl migrate prodmq --chart builtin --as prodmq-next --dry-run" => {
            // The built-in chart renders by itself.
            world.remove("cluster/next");
            prepare_migration(world);
        }
        "mqctl plan prodmq --detailed-exitcode" => world.write("cluster/manifest", &rendered(3)),
        "mqctl migrate prodmq --retire --yes" => restore_services(world),
        _ => {}
    }
}

/// Gives the Services the selectors that the chart declares.
fn restore_services(world: &World) {
    let manifest = rendered(3);
    let objects = serde_yaml::Deserializer::from_str(&manifest).flat_map(Value::deserialize);
    for service in objects.filter(|object| object["kind"] == "Service") {
        let name = service["metadata"]["name"].as_str().unwrap();
        world.object(&format!("service.{name}"), &service);
    }
}

/// `prodmq-1` saw `prodmq-0` stop. Then `prodmq-0` was started first, and is now waiting.
fn stopped(world: &World) {
    world.remove("cluster/pod.prodmq-1");
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));
    world.write(
        "cluster/statefulset.prodmq",
        &of(2, &stateful_set_with_policy("OrderedReady", false).to_string()),
    );
    world.use_stateful_set_of(&rendered(2));
    let headless = json!({"kind": "Service", "metadata": {"name": "prodmq-headless"}, "spec": {"clusterIP": "None"}});
    world.object("service.prodmq-headless", &headless);
    world.write("cluster/log.prodmq-0", &with_pod_prefix("prodmq-0", WAITING));
    world.write(
        "cluster/probe.prodmq-0",
        &of(2, &mnesia_probe("prodmq-0", &PODS[..2], &[], WAITING_VM)),
    );
    let gone = [("prodmq-0", 1_795_337_600)];
    world
        .write("cluster/probe.prodmq-1", &of(2, &mnesia_probe("prodmq-1", &PODS[1..2], &gone, "")));
}

#[test]
fn documented_commands_print_the_documented_output() {
    let mut family = stable();
    (family.given["replicas"], family.given["image"]["tag"]) =
        (2.into(), "4.0.5-management".into());
    let world = world(&family);
    let mut seen_before: Vec<String> = Vec::new();
    for stop in Page::makefile_guide().stops() {
        let verb: String = stop.command.split(' ').take(2).collect::<Vec<_>>().join(" ");
        meanwhile(&world, &family, &stop, !seen_before.contains(&verb));
        seen_before.push(verb);
        // The stand-in reads stdin until EOF.
        let command = if stop.command.starts_with("kubectl") {
            format!("{} </dev/null", stop.command)
        } else {
            stop.command.clone()
        };
        let mut shell = world.shell(&command, &[]);
        shell.env("PATH", format!("{}:/usr/bin:/bin", world.path("bin").display()));
        let (seen, code) = stop.at_terminal(shell, Duration::from_secs(60));
        assert_eq!(code != 0, stop.is_refused(), "`{}` ended with {code}: {seen}", stop.command);
        assert!(
            ![COOKIE, PASSWORD].iter().any(|secret| seen.contains(secret)),
            "`{}`: {seen}",
            stop.command
        );
        let seen = seen.replace("test / rabbitmq", &format!("{CONTEXT} / rabbitmq"));
        let seen = seen.replace("--context test ", &format!("--context {CONTEXT} "));
        stop.assert_shown(&seen.replace(&*world.path("home").to_string_lossy(), HOME));
    }
}
