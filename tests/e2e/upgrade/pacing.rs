//! Rollouts that stop halfway, and changes that mix settings with something final.

use serde_json::json;

use crate::drill::ledger::{Ledger, Loss};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::kills::kill_after;
use crate::harness::messages::{drain, with_messages};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const BLOCKS_CLIENTS: &str = "proxy_protocol = true";

pub(super) fn tests() -> Vec<Test> {
    let builtin = |helm, brokers| Setup::builtin(helm, KHEPRI, brokers);
    vec![
        builtin(Helm::Four, 3).test("pacing: a canceled job", canceled_job).long(),
        builtin(Helm::Three, 3).test("pacing: the last broker fails", last_broker_fails).long(),
        builtin(Helm::Four, 2).test("pacing: mixed changes", mixed_changes).long(),
        Setup::builtin(Helm::Three, "4.2.5-management", 1)
            .test("pacing: settings before a version step", settings_before_version)
            .long(),
    ]
}

fn canceled_job(world: &mut World) {
    world.install();
    let ledger = Ledger::open(world);
    let traffic = ledger.start_traffic();
    world.set_field("/configuration", json!("heartbeat = 31"));

    kill_after(world, &UPGRADE, "mq-2 stopping");
    until_heartbeat(world, "mq-2", 31);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    until_heartbeat(world, "mq-0", 60);
    for command in ["status", "doctor"] {
        let report = world.mqctl(&[command, NAME]).stdout;
        assert!(report.contains("is paused with 2 brokers to go"), "{report}");
    }

    println!("{}", world.mqctl(&["abandon", NAME, "--yes"]).expect(0).everything());
    until_heartbeat(world, "mq-2", 60);
    assert_nothing_is_paused(world);

    kill_after(world, &["upgrade", NAME, "--yes", "--timeout", "9m"], "mq-1 stopping");
    let status = world.mqctl(&["status", NAME]).stdout;
    assert!(status.contains("mqctl upgrade mq --timeout 540s"), "{status}");
    let resumed = world.mqctl(&["upgrade", NAME, "--timeout", "540s", "--yes"]).expect(0);
    println!("{status}{}", resumed.everything());
    assert!(!resumed.stderr.contains("Restarted mq-2"), "{}", resumed.summary());
    until_heartbeat(world, "mq-0", 31);
    assert_nothing_is_paused(world);

    drop(traffic);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

fn last_broker_fails(world: &mut World) {
    let password = with_messages(world);

    // The volume of mq-0 can't leave its node.
    let node = &world.namespace.object("pod", "mq-0")["spec"]["nodeName"];
    let rule = json!({"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [node]});
    let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]});
    let affinity =
        json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}});
    world.set_field("/values/affinity", affinity);

    let log = is_rolled_back(world, &UPGRADE);
    let (_, way_back) = log.split_once("Rolled back to revision 1").unwrap();
    let position = |words| way_back.find(words).expect(words);
    assert!(position("mq-0 ready") < position("Restarted mq-1"), "{log}");
    drain(world, &password);
}

fn mixed_changes(world: &mut World) {
    let password = with_messages(world);
    let confirmed = ["upgrade", NAME, "--confirm", NAME];

    world.set_field("/configuration", json!(BLOCKS_CLIENTS));
    world.set_field("/replicas", json!(1));
    is_rolled_back(world, &confirmed);
    assert_eq!(world.namespace.object("statefulset", "mq")["spec"]["replicas"], 2);
    drain(world, &password);

    world.set_field("/configuration", json!("heartbeat = 31"));
    println!("{}", world.mqctl(&confirmed).expect(0).stderr);

    world.set_field("/configuration", json!(BLOCKS_CLIENTS));
    world.set_field("/storage/size", json!("20Gi"));
    is_rolled_back(world, &UPGRADE);
    let claim = world.namespace.object("pvc", &world.claim(0));
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "20Gi");

    world.set_field("/configuration", json!("heartbeat = 32"));
    println!("{}", world.mqctl(&UPGRADE).expect(0).stderr);
    assert_nothing_is_paused(world);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

fn settings_before_version(world: &mut World) {
    let password = with_messages(world);
    let upgrade = ["upgrade", NAME, "--to", KHEPRI, "--yes"];

    world.set_field("/configuration", json!(BLOCKS_CLIENTS));
    is_rolled_back(world, &upgrade);
    assert_eq!(world.namespace.shell("mq-0", "rabbitmqctl version").trim(), "4.2.5");

    // Only RabbitMQ 4.3 knows this key.
    world.set_field("/configuration", json!("quorum_queue.wal_max_size_bytes = 30000000"));
    let ran = world.mqctl(&upgrade).expect(0).assert_stderr(&["need the new version"]);
    println!("{}", ran.stderr);
    drain(world, &password);
}

/// Returns the log.
#[track_caller]
fn is_rolled_back(world: &World, args: &[&str]) -> String {
    let ran = world.mqctl(args).expect(78).assert_stderr(&["all brokers are ready again"]);
    println!("{}", ran.stderr);
    assert_nothing_is_paused(world);
    ran.stderr
}

#[track_caller]
pub(super) fn assert_nothing_is_paused(world: &World) {
    let set = world.namespace.object("statefulset", "mq");
    assert_eq!(set["spec"]["updateStrategy"], json!({"type": "RollingUpdate"}));

    let config_maps = world.namespace.names("configmaps");
    assert!(!config_maps.iter().any(|name| name.contains("-mqctl-config-")), "{config_maps:?}");
}

#[track_caller]
pub(super) fn until_heartbeat(world: &World, pod: &str, seconds: u32) {
    let query = "true = rabbit:is_running(), application:get_env(rabbit, heartbeat).";
    world.namespace.until(&format!("{pod} has a heartbeat of {seconds} s"), BOOT, |namespace| {
        let ran =
            World::run(&mut namespace.command(&["exec", pod, "--", "rabbitmqctl", "eval", query]));
        ran.stdout.trim() == format!("{{ok,{seconds}}}")
    });
}
