//! `mqctl doctor` reports no problem in unusual but healthy situations.

use std::time::{Duration, Instant};

use lapin::options::{BasicConsumeOptions, BasicPublishOptions, BasicQosOptions};
use lapin::types::FieldTable;
use lapin::{BasicProperties, Channel, Consumer};
use serde_json::json;

use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{Helm, MNESIA, OLD, image};
use crate::harness::family::Family;
use crate::harness::findings::{DOCTOR, codes, problems};
use crate::harness::messages::MESSAGES;
use crate::harness::namespace::Namespace;
use crate::harness::outage::eval;
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::INSTALL;

/// Enough time for a rolling restart of three brokers.
const LIMIT: Duration = Duration::from_secs(420);

pub(super) fn tests() -> Vec<Test> {
    vec![
        test(
            "no false alarm: clients and other workloads",
            Helm::Four,
            MNESIA,
            1,
            clients_and_neighbours,
        ),
        test(
            "no false alarm: first start and restarts, 3.10",
            Helm::Three,
            OLD,
            3,
            first_boot_and_restarts,
        ),
        test("no false alarm: slow DNS", Helm::Four, MNESIA, 1, slow_dns),
    ]
}

fn test(
    name: &'static str,
    helm: Helm,
    tag: &'static str,
    nodes: u32,
    body: fn(&mut World, &mut Alarms),
) -> Test {
    let body = move || {
        let (mut world, mut alarms) = (World::new(name, helm, tag, nodes), Alarms::default());
        body(&mut world, &mut alarms);
        println!("       {} doctor runs, {} alarms", alarms.looks, alarms.told.len());
        assert!(alarms.told.is_empty(), "false alarms:\n{}", alarms.told.join("\n"));
    };
    Test::new(name, body).long()
}

/// False alarms from every situation. They're reported together at the end, because each situation
/// is slow to run.
#[derive(Default)]
struct Alarms {
    looks: usize,
    told: Vec<String>,
}

impl Alarms {
    fn look(&mut self, world: &World, situation: &str) {
        self.look_at(world, NAME, situation);
    }

    fn look_at(&mut self, world: &World, name: &str, situation: &str) {
        let ran = world.mqctl(&["doctor", name, "-o", "json"]);
        let found = ran.json();
        self.looks += 1;
        // A restarting broker makes the release briefly unhealthy, but isn't a finding.
        if !codes(&found).is_empty() {
            self.told.push(format!(
                "{situation}: exit {:?}, {:?}: {found:#}",
                ran.code,
                codes(&found)
            ));
        }
    }

    /// Runs `doctor` until `over` returns true, then once more.
    #[track_caller]
    fn look_while(&mut self, world: &World, situation: &str, mut over: impl FnMut() -> bool) {
        let (begun, before) = (Instant::now(), self.looks);
        while !over() {
            assert!(begun.elapsed() < LIMIT, "{situation}: timed out");
            self.look(world, situation);
            // Each check takes CPU time away from the booting brokers.
            std::thread::sleep(Duration::from_secs(5));
        }
        assert!(self.looks > before, "{situation}: it was over before doctor ran");
        self.look(world, &format!("{situation}, and over"));
    }
}

/// Returns whether these pods were recreated and all pods are ready.
fn anew(namespace: &Namespace, before: &[(String, String, u64)], pods: &[&str]) -> bool {
    let seen = namespace.list("pods");
    let made_anew = |name: &&str| {
        let old = before.iter().find(|(pod, ..)| pod == name);
        let new = seen.iter().find(|pod| pod["metadata"]["name"] == **name);
        old.zip(new).is_some_and(|((_, uid, _), new)| new["metadata"]["uid"] != *uid.as_str())
    };
    seen.len() == before.len() && seen.iter().all(ready) && pods.iter().all(made_anew)
}

fn clients_and_neighbours(world: &mut World, alarms: &mut Alarms) {
    world.install();
    alarms.look(world, "just installed");
    let password = world.credentials().agree().password().to_owned();
    clients(world, alarms, &Broker::of(&world.namespace, "mq-0", &password));

    let rabbitmqctl = |args: &str| world.namespace.shell("mq-0", &format!("rabbitmqctl -q {args}"));
    rabbitmqctl("set_policy limits '^e2e' '{\"max-length\":100000}'");
    alarms.look(world, "a policy");
    rabbitmqctl("add_user colleague a-colleague-s-password");
    rabbitmqctl("set_permissions colleague '.*' '.*' '.*'");
    alarms.look(world, "a user added by hand");
    neighbours(world, alarms);
    foreign_changes(world, alarms);
}

/// Queues, consumers, and an alarm that was raised and cleared.
fn clients(world: &World, alarms: &mut Alarms, broker: &Broker) {
    for kind in Kind::BOTH {
        broker.publish(kind, MESSAGES);
    }
    let stream = "rabbit_amqqueue:declare(rabbit_misc:r(<<\"/\">>, queue, <<\"e2e.stream\">>), true, false, \
        [{<<\"x-queue-type\">>, longstr, <<\"stream\">>}], none, <<\"e2e\">>).";
    eval(world, "mq-0", stream);
    alarms.look(world, "queues of each type, with messages");
    broker.session(async |channel| {
        let consumer = takes_and_stops(channel).await?;
        alarms.look(world, "a consumer that has stopped acknowledging");
        drop(consumer);
        Ok(())
    });
    alarms.look(world, "a consumer that is gone");
    broker.drain(Kind::Classic);
    alarms.look(world, "a queue without messages");
    broker.session(async |channel| {
        is_blocked_for_a_while(world, channel).await?;
        world.mqctl(&["doctor", NAME, "--wait", "--timeout", "2m"]).expect(0);
        alarms.look(world, "an alarm cleared, and a connection that is no longer blocked");
        Ok(())
    });
}

/// Starts a consumer, which lives as long as the return value.
async fn takes_and_stops(channel: &Channel) -> lapin::Result<Consumer> {
    channel.basic_qos(5, BasicQosOptions::default()).await?;
    let (options, arguments) = (BasicConsumeOptions::default(), FieldTable::default());
    channel.basic_consume("e2e.quorum".into(), "stopped".into(), options, arguments).await
}

/// Publishes during an alarm, because that's the only time a broker blocks a connection.
async fn is_blocked_for_a_while(world: &World, channel: &Channel) -> lapin::Result<()> {
    eval(world, "mq-0", "vm_memory_monitor:set_vm_memory_high_watermark(0.000001).");
    let mut states = String::new();
    for _ in 0..20 {
        let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
        drop(
            channel
                .basic_publish("".into(), "e2e.classic".into(), options, b"late", properties)
                .await?,
        );
        tokio::time::sleep(Duration::from_secs(1)).await;
        states = world.namespace.shell("mq-0", "rabbitmqctl -q list_connections state");
        if states.contains("blocked") {
            eval(world, "mq-0", "vm_memory_monitor:set_vm_memory_high_watermark(0.6).");
            return Ok(());
        }
    }
    panic!("no connection is blocked: {states}");
}

/// Other workloads in the same namespace.
fn neighbours(world: &World, alarms: &mut Alarms) {
    let container = json!({
        "name": "toolbox", "image": format!("{}:{MNESIA}", image()), "command": ["sleep", "infinity"],
        "resources": {"limits": {"memory": "64Mi"}},
    });
    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [container]});
    world.namespace.apply(&[
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "toolbox"}, "spec": spec}),
    ]);
    world
        .namespace
        .until("the toolbox runs", BOOT, |namespace| ready(&namespace.object("pod", "toolbox")));
    alarms.look(world, "a maintenance pod");

    let mut profile = world.profile.clone();
    profile["replicas"] = json!(1);
    std::fs::write(world.work().join("profiles/other.yaml"), profile.to_string())
        .expect("another profile");
    world.mqctl(&["install", "other", "--yes"]).expect(0);
    alarms.look(world, "another release beside it");
    alarms.look_at(world, "other", "this release beside another");
}

fn foreign_changes(world: &World, alarms: &mut Alarms) {
    for object in ["persistentvolumeclaim/data-mq-0", "pod/mq-0", "statefulset/mq", "service/mq"] {
        world.namespace.kubectl(&["label", object, "team=blue"]);
    }
    alarms.look(world, "labels added by hand");
    let larger = json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}}).to_string();
    world.namespace.kubectl(&["patch", "persistentvolumeclaim", "data-mq-0", "--patch", &larger]);
    alarms.look(world, "a volume claim that was grown");
}

fn first_boot_and_restarts(world: &mut World, alarms: &mut Alarms) {
    let mut install = world.start(&INSTALL);
    install.wait_for_stderr("Installed the Helm release", BOOT);
    alarms.look_while(world, "the first boot", || install.status().is_some());
    install.wait(BOOT).expect(0);
    let password = world.credentials().agree().password().to_owned();
    let broker = Broker::of(&world.namespace, "mq-0", &password);
    for kind in Kind::BOTH {
        broker.publish(kind, MESSAGES);
    }

    let before = world.namespace.pods();
    world.namespace.kubectl(&["rollout", "restart", "statefulset/mq"]);
    alarms
        .look_while(world, "a rolling restart", || anew(&world.namespace, &before, &world.pods()));
}

/// This chart sets `cluster_formation.k8s.host`. Only the broker's own pod has a slow resolver.
fn slow_dns(world: &mut World, alarms: &mut Alarms) {
    Family::Groundhog2k.set_chart(world);
    world.install();

    // The first name server never answers, so the resolver waits before it asks the cluster's.
    let resolver = world.namespace.shell("mq-0", "cat /etc/resolv.conf");
    let values = |key: &str| -> Vec<&str> {
        let line = resolver.lines().find_map(|line| line.strip_prefix(key));
        line.expect("a resolver setting").split_whitespace().collect()
    };
    let servers = ["192.0.2.53", values("nameserver")[0]];
    let options = json!([{"name": "ndots", "value": "5"}, {"name": "timeout", "value": "1"}]);
    let config = json!({"nameservers": servers, "searches": values("search"), "options": options});
    let spec = json!({"dnsPolicy": "None", "dnsConfig": config});

    let before = world.namespace.pods();
    world.namespace.patch("statefulset/mq", &json!({"spec": {"template": {"spec": spec}}}));
    world.namespace.until("the pod is replaced", BOOT, |it| anew(it, &before, &["mq-0"]));

    // The runs overlap, which keeps the node busy.
    let mut reports = Vec::new();
    for _ in 0..10 {
        let runs = [(); 5].map(|()| world.start(&DOCTOR));
        reports.extend(runs.map(|run| run.wait(BOOT).json()));
    }

    alarms.looks = reports.len();
    for report in reports {
        let is_unchecked = report["notReached"].to_string().contains("container start");
        if !problems(&report).is_empty() || report["verdict"] == "unhealthy" || !is_unchecked {
            alarms.told.push(format!("slow DNS: {report:#}"));
        }
    }
}
