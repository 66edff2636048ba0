//! `mqctl recover --evidence-only` after real outages names the broker that stopped last, or reports that it is
//! unknown.

use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::amqp::{Broker, Kind, messages};
use crate::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::killed::{MESSAGES, with_messages};
use crate::runner::Test;
use crate::world::{NAME, World};

const RECOVER: [&str; 6] = ["recover", NAME, "--evidence-only", "--yes", "-o", "json"];
const BOOT: Duration = Duration::from_secs(180);

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test("evidence: killed one by one", MNESIA, one_after_the_other).long(),
        test("evidence: killed at the same time, 3.10", OLD, in_the_same_moment).long(),
        test("evidence: stopped by delete, one volume lost", MNESIA, stopped_by_delete).long(),
        test("evidence: a client forges log lines, 3.10", OLD, forged_log_lines).long(),
        test("evidence: Khepri, all stopped, volumes lost", KHEPRI, khepri).long(),
    ]
}

fn test(name: &'static str, tag: &'static str, body: fn(&World)) -> Test {
    Test::new(name, move || body(&World::new(name, Helm::Four, tag, 3)))
}

/// Returns the evidence, and checks that no helper pod and no secret is left behind.
#[track_caller]
fn evidence(world: &World) -> Value {
    let secrets = world.credentials();
    let before = world.namespace.pods();
    let ran = world.mqctl(&RECOVER).expect(0);
    assert_eq!(world.namespace.pods(), before, "it starts and stops nothing: {}", ran.summary());
    let kept = world.namespace.object("configmap", "mq-mqctl-evidence");
    for text in [ran.everything(), kept.to_string()] {
        assert!(!text.contains(secrets.password()), "the password was shown or kept");
    }
    ran.json()
}

/// Makes new pods wait at the start gate, so that their volumes do not change.
pub(crate) fn hold(world: &World) {
    let pods = format!("--from-literal=pods={}\n", world.pods().join("\n"));
    world.namespace.kubectl(&["create", "configmap", "mq-hold", &pods]);
}

/// Opens the gate of all pods and waits for a healthy cluster.
pub(crate) fn release(world: &World) {
    for n in 0..3 {
        let pod = format!("mq-{n}");
        world.namespace.kubectl(&["exec", &pod, "--container", "start-gate", "--", "touch", "/tmp/go"]);
    }
    // Last: a gate that sees its line gone opens by itself, and there is no container to ask.
    world.namespace.kubectl(&["delete", "configmap", "mq-hold"]);
    world.namespace.until("all pods are ready", BOOT, |namespace| {
        let ready = |pod: &Value| pod.pointer("/status/containerStatuses/0/ready") == Some(&json!(true));
        namespace.list("pods").iter().filter(|pod| ready(pod)).count() == 3
    });
}

/// Kills the Erlang VMs of these brokers at once, like a power failure. The new pods wait at the start gate.
pub(crate) fn cut(world: &World, nodes: &[u32]) {
    let pods: Vec<String> = nodes.iter().map(|n| world.pod(*n).to_owned()).collect();
    halt(world, &pods);
    world.namespace.until("the pods are held", BOOT, |namespace| {
        let held = |pod: &Value| pod.pointer("/status/initContainerStatuses/0/state/running").is_some();
        pods.iter().all(|pod| held(&namespace.object("pod", pod)))
    });
}

/// Kills the Erlang VMs and deletes the pods before their containers restart.
pub(crate) fn halt(world: &World, pods: &[String]) {
    // One of them tells all, and each stands still before it ends: on a busy machine none lives to see another go.
    let halt = format!(
        "Cut = fun(After) -> fun() -> timer:sleep(After), \
           erts_debug:set_internal_state(available_internal_state, true), erts_debug:set_internal_state(block, 4000), \
           erlang:halt(137, [{{flush, false}}]) end end, \
         [spawn(Node, Cut(if Node =:= node() -> 1000; true -> 0 end)) \
         || Node <- [node() | nodes()], Pod <- {pods:?}, lists:prefix(\"rabbit@\" ++ Pod ++ \".\", atom_to_list(Node))], \
         timer:sleep(infinity)."
    );
    let mut exec: Command = world.namespace.command(&["exec", &pods[0], "--"]);
    exec.args(["timeout", "-k", "2", "30", "rabbitmqctl", "-q", "eval", &halt]);
    // The CLI ends with the node that it asked; what it says of that is of no interest.
    exec.stdout(Stdio::null()).stderr(Stdio::null()).status().expect("kubectl starts");
    let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
    world.namespace.kubectl(&[&["delete", "pods", "--force", "--grace-period", "0"], &pods[..]].concat());
}

/// Checks that the cluster is healthy and has all messages.
#[track_caller]
fn assert_nothing_lost(world: &World, password: &str) {
    world.assert_healthy();
    let broker = Broker::of(&world.namespace, "mq-0", password);
    for kind in Kind::BOTH {
        assert_eq!(broker.drain(kind), messages(kind, MESSAGES), "{kind:?}");
    }
}

/// Logs in as a user that does not exist, so that the broker writes its name into the log. The message stands once
/// within a line, once on a line of its own, and once after a carriage return.
fn forge(world: &World, pod: &str, message: &str) {
    for user in [message.to_owned(), format!("\n{message}\n"), format!("\r\n{message}\r\n")] {
        let encoded: Vec<String> = user.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let stranger = Broker::of(&world.namespace, pod, "wrong").with_user(&encoded.concat());
        assert!(stranger.try_session(async |_| Ok(())).is_err(), "the login is refused");
    }

    world.namespace.until("the log has the forged lines", BOOT, |namespace| {
        let log = namespace.kubectl(&["logs", pod, "--container", "rabbitmq"]);
        let forged: Vec<&str> = log.lines().filter(|line| line.contains(message)).collect();
        assert!(forged.iter().all(|line| line.contains("[error] <")), "RabbitMQ stamps each line: {forged:#?}");
        forged.len() >= 3
    });
}

/// A client without an account claims in the log of the oldest broker that it has outlived the others.
fn forged_log_lines(world: &World) {
    world.install();
    forge(world, "mq-0", "Forcing node to start...");
    forge(world, "mq-0", "Deprecated features: `ram_node_type`: this feature is not permitted anymore.");
    let findings = world.mqctl(&["doctor", NAME, "-o", "json"]).json()["findings"].to_string();

    for peer in ["mq-1", "mq-2"] {
        forge(world, "mq-0", &format!("rabbit on node 'rabbit@{peer}' down"));
    }
    // The containers go on, so that their logs are kept.
    for pod in world.pods() {
        world.namespace.shell(pod, "rabbitmqctl -q stop_app");
    }

    let found = world.mqctl(&RECOVER).expect(0).json();
    let verdict = (&found["evidence"]["winner"], &found["evidence"]["confidence"]);
    let has_forged_finding = findings.contains("FORCEBOOT-ON") || findings.contains("ram_node_type");
    assert_eq!((verdict, has_forged_finding), ((&json!("mq-2"), &json!("certain")), false), "{findings}\n{found:#}");
}

/// Stops the brokers in another order than that of their names.
fn one_after_the_other(world: &World) {
    let password = with_messages(world);
    hold(world);
    for node in [2, 0, 1] {
        cut(world, &[node]);
    }
    let found = evidence(world);
    let verdict = &found["evidence"];
    assert_eq!((&verdict["winner"], &verdict["confidence"]), (&json!("mq-1"), &json!("certain")), "{found:#}");
    assert_eq!(verdict["runnerUp"], "mq-0", "{found:#}");
    assert_eq!(found["helperPods"], json!([]), "held pods are asked themselves");
    let again = evidence(world);
    assert_eq!(again["nodes"][0]["origin"], "kept", "{again:#}");
    assert_eq!(&again["evidence"], verdict);
    release(world);
    let healthy = evidence(world);
    assert_eq!((&healthy["healthy"], &healthy["evidence"]["kind"]), (&json!(true), &json!("running")), "{healthy:#}");
    assert_nothing_lost(world, &password);
}

fn in_the_same_moment(world: &World) {
    let password = with_messages(world);
    hold(world);
    cut(world, &[0, 1, 2]);
    let found = evidence(world);
    assert_eq!(found["evidence"]["confidence"], "tie", "{found:#}");
    assert!(found["evidence"]["newest"].as_array().is_some_and(|newest| newest.len() >= 2), "{found:#}");
    let page = world.mqctl(&["recover", NAME, "--evidence-only"]).expect(0);
    assert!(page.stdout.contains("a tie"), "{}", page.summary());
    release(world);
    assert_nothing_lost(world, &password);
}

/// `delete` stops the highest ordinal first and leaves no pod, so mqctl reads the volumes through helper pods.
fn stopped_by_delete(world: &World) {
    let password = with_messages(world);
    world.delete();
    let found = evidence(world);
    let verdict = &found["evidence"];
    assert_eq!((&verdict["winner"], &verdict["confidence"]), (&json!("mq-0"), &json!("certain")), "{found:#}");
    assert_eq!(found["helperPods"].as_array().map(Vec::len), Some(3), "{found:#}");
    assert_eq!(verdict["togetherIsSafe"], true, "{found:#}");
    world.install();
    assert_nothing_lost(world, &password);

    // The next stop takes the place of the one that is kept, where somebody agrees; then the winner's volume is lost.
    world.delete();
    let page = world.mqctl(&["recover", NAME, "--evidence-only"]).expect(3).stdout;
    assert!(page.contains("pass --yes"), "{page}");
    world.mqctl(&RECOVER).expect(0);
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", "data-mq-0"]);
    let found = evidence(world);
    let verdict = &found["evidence"];
    assert_eq!(found["nodes"][0]["reading"]["store"], "blank", "{found:#}");
    assert_eq!((&verdict["winner"], &verdict["confidence"]), (&json!("mq-1"), &json!("likely")), "{found:#}");
}

fn khepri(world: &World) {
    with_messages(world);
    world.delete();
    let found = evidence(world);
    let verdict = &found["evidence"];
    assert_eq!((&verdict["kind"], &verdict["majority"]), (&json!("khepri"), &json!(true)), "{found:#}");
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", "data-mq-2"]);
    assert_eq!(evidence(world)["evidence"]["majority"], true);
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", "data-mq-1"]);
    let found = evidence(world);
    let verdict = &found["evidence"];
    assert_eq!((&verdict["majority"], &verdict["winner"]), (&json!(false), &json!("mq-0")), "{found:#}");
}
