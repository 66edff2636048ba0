//! Full shutdowns in different orders, with queues and users changed between the stops. Whether the
//! brokers come back unaided or wait for `recover`, nothing may be lost.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::advice::shell;
use super::ledger::Loss;
use super::release::Release;
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::harness::family::Family;
use crate::harness::findings::{DOCTOR, codes, until_first};
use crate::harness::messages::MESSAGES;
use crate::harness::nodes::{cut_off, heal};
use crate::harness::outage::{
    AUTO, BOOT, PODS, Removed, assert_no_trace, crash, deadlock, eval, halt, ready,
};
use crate::harness::runner::Test;
use crate::harness::running::{Running, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

/// Pod 0 stops, and the others later crash together.
const FIRST_IS_STALE: &[&[&str]] = &[&["mq-0"], &["mq-1", "mq-2"]];

pub(super) fn tests() -> Vec<Test> {
    let test = |name: &str, setup: Setup, body: fn(&mut Cluster)| {
        let name = format!("start order: {name}");
        setup.if_possible(Test::new(name.clone(), move || body(&mut Cluster::new(setup, &name))))
    };
    let builtin = |tag, brokers| Setup::builtin(Helm::Four, tag, brokers);
    let bitnami = |brokers| Setup::family(Family::Bitnami, Helm::Four, brokers);

    let tests = [
        test("the gate on 4.0", builtin(MNESIA, 3), three_behind_the_gate),
        test("the gate on 3.10", builtin(OLD, 3), three_behind_the_gate),
        test("a paused peer and a partition", builtin(MNESIA, 3), minorities)
            .on_test_cluster("ipv4"),
        test("five brokers", builtin(MNESIA, 5), five_behind_the_gate).alone(),
        test("Khepri", builtin(KHEPRI, 3), |cluster| cluster.comes_back_unaided(FIRST_IS_STALE)),
        test("a queue that most brokers forgot", builtin(KHEPRI, 3), forgotten_queue),
        test("two brokers, bitnami", bitnami(2), two_in_parallel),
        test("policies, stable", Setup::family(Family::Stable, Helm::Three, 3), policies),
        // The brokers have to boot before the delayed kubectl call times out.
        test("a boot gets ahead of recover, bitnami", bitnami(3), lost_race).alone(),
        test("stop and start, bitnami", bitnami(4), ordered_restarts).alone(),
    ];
    tests.into_iter().map(Test::long).collect()
}

fn three_behind_the_gate(cluster: &mut Cluster) {
    cluster.comes_back_unaided(&[&PODS]);
    cluster.comes_back_unaided(&[&["mq-0"], &["mq-1"], &["mq-2"]]);

    // Only the containers restart, so no init container gets a say.
    let set = Removed::new(cluster.world(), NAME);
    cluster.stop(&["mq-0"]);
    cluster.change_through("mq-2");
    crash(cluster.world(), &["mq-1", "mq-2"]);
    set.restore(cluster.world(), "Parallel");
    cluster.waits_for_recover();
}

fn five_behind_the_gate(cluster: &mut Cluster) {
    cluster.comes_back_unaided(&[&["mq-3"], &["mq-1"], &["mq-0", "mq-2", "mq-4"]]);

    cluster.shut_down(&[&["mq-3"], &["mq-0"], &["mq-1", "mq-2", "mq-4"]]);
    cluster.waits_for_recover();
    cluster.restarts_with("stop", "start");
}

fn minorities(cluster: &mut Cluster) {
    // While pod 0 is away, a restart of mq-1 pauses mq-2 until mq-1 is back.
    let set = Removed::new(cluster.world(), NAME);
    cluster.stop(&["mq-0"]);
    cluster.change_through("mq-2");
    crash(cluster.world(), &["mq-1"]);
    cluster.world().namespace.until("mq-1 is back", BOOT, |namespace| {
        let pod = namespace.object("pod", "mq-1");
        ready(&pod) && pod["status"]["containerStatuses"][0]["lastState"]["terminated"].is_object()
    });
    set.restore(cluster.world(), "Parallel");
    cluster.audit();

    // Cut off, pod 0 believes that it outlived the others, so it boots from its stale copy.
    cut_off(cluster.world(), "mq-0");
    cluster.world().namespace.until("each side has lost the other", BOOT, |namespace| {
        let stopped = |pod| eval(cluster.world(), pod, "mnesia_recover:get_mnesia_downs().");
        !ready(&namespace.object("pod", "mq-0"))
            && ["mq-1", "mq-2"].into_iter().all(|pod| stopped(pod).contains("mq-0"))
    });
    cluster.change_through("mq-2");
    halt(cluster.world(), &["mq-1", "mq-2"]);
    heal(cluster.world());
    cluster.stop(&["mq-0"]);

    until_first(cluster.world(), "BOOT-MNESIA");
    let refusal = cluster.world().mqctl(&AUTO).expect(78);
    refusal.assert_stderr(&["a network partition separated", "mqctl force-boot mq --broker mq-1"]);
    cluster.world().mqctl(&["force-boot", NAME, "--broker", "mq-1", "--confirm", NAME]).expect(0);
    cluster.audit();
}

/// Ra saves the name of a new quorum queue up to a second late, so a power failure can leave its
/// files without one. RabbitMQ then starts the queue empty, which mqctl can only report.
fn forgotten_queue(cluster: &mut Cluster) {
    let world = cluster.world();
    for pod in ["mq-1", "mq-2"] {
        eval(world, pod, "ok = dets:delete(ra_directory_reverse, '%2F_quorum').");
    }
    deadlock(world, &[&PODS]);

    let loss = "a quorum queue started empty";
    world.mqctl(&AUTO).expect(0).assert_stderr(&[loss, "mqctl doctor mq"]);
    let report = world.mqctl(&["doctor", NAME]);
    assert!(report.stdout.contains(loss), "{}", report.summary());
}

fn two_in_parallel(cluster: &mut Cluster) {
    assert_eq!(cluster.policy(), "Parallel");
    cluster.comes_back_unaided(&[&["mq-0"], &["mq-1"]]);
    cluster.comes_back_unaided(&[&["mq-0", "mq-1"]]);

    let world = &mut cluster.release.world;
    world.set_field("/replicas", 3.into());
    let plan = world.mqctl(&["plan", NAME]).everything();
    world.set_field("/replicas", 2.into());
    assert!(plan.contains("podManagementPolicy: OrderedReady"), "{plan}");
}

fn policies(cluster: &mut Cluster) {
    assert_eq!(cluster.policy(), "OrderedReady");

    // The user opts for parallel startup, and then takes the advice to go back.
    let Release { world, advised, .. } = &mut cluster.release;
    world.set_field("/values/podManagementPolicy", "Parallel".into());
    world.mqctl(&["upgrade", NAME, "--recreate-statefulset", "--yes"]).expect(0);

    let report = world.mqctl(&DOCTOR).json();
    let mut findings = report["findings"].as_array().into_iter().flatten();
    let risk = findings.find(|it| it["code"] == "STALE-START").expect("a forecast");
    advised.follow(world, risk);
    assert!(!codes(&world.mqctl(&DOCTOR).json()).contains(&"STALE-START".to_owned()));

    cluster.shut_down(FIRST_IS_STALE);
    cluster.waits_for_recover();
    assert_eq!(cluster.policy(), "OrderedReady");
    cluster.world().mqctl(&["plan", NAME]).expect(0);
    cluster.restarts_with("delete", "install");
}

/// The brokers start together after `recover` has read the evidence, but before it holds pod 0.
fn lost_race(cluster: &mut Cluster) {
    cluster.shut_down(FIRST_IS_STALE);
    let world = cluster.world();

    let dir = world.work().join("slow");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("kubectl"), include_str!("slow-kubectl.sh")).unwrap();
    fs::set_permissions(dir.join("kubectl"), fs::Permissions::from_mode(0o755)).unwrap();

    world.namespace.until("mq-0 waits", BOOT, |it| it.log("mq-0").contains("Waiting for Mnesia"));
    let command = format!("PATH={}:$PATH mqctl {}", dir.display(), AUTO.join(" "));
    let recover = Running::start(&mut shell(world, &command));
    let waiting = dir.join("kubectl.waiting");
    assert!(becomes(BOOT, || waiting.exists()), "{}", recover.stderr());

    Removed::new(world, NAME).restore(world, "Parallel");
    world.namespace.until("all have mq-0's tables", BOOT, |namespace| {
        PODS.iter().all(|pod| namespace.log(pod).contains("synced tables from a peer"))
    });
    fs::remove_file(waiting).unwrap();

    recover.wait(BOOT).expect(3).assert_stderr(&["loaded the older metadata of `mq-0`"]);
    world.mqctl(&AUTO).expect(0);
    assert_eq!(cluster.policy(), "OrderedReady");
}

/// In neither case can pod 0 count on booting alone.
fn ordered_restarts(cluster: &mut Cluster) {
    assert_eq!(cluster.policy(), "OrderedReady");
    let pause = "rpc:multicall(application, set_env, [rabbit, cluster_partition_handling, pause_minority]).";
    eval(cluster.world(), "mq-0", pause);
    cluster.restarts_with("stop", "start");

    eval(cluster.world(), "mq-0", "ok = rabbit_feature_flags:enable(khepri_db).");
    cluster.restarts_with("stop", "start");
    assert_eq!(cluster.policy(), "OrderedReady");

    cluster.restarts_with("delete", "install");
    assert_eq!(cluster.policy(), "Parallel");
}

struct Cluster {
    release: Release,
    password: String,
    /// Each change creates the queue and user `late-N`, and deletes the previous user.
    changes: u32,
    audited_changes: u32,
}

impl Cluster {
    fn new(setup: Setup, name: &str) -> Self {
        let release = Release::install(setup, name);
        let password = release.world.credentials().password().to_owned();

        let mut cluster = Self { release, password, changes: 0, audited_changes: 0 };
        cluster.change_through("mq-0");
        cluster
    }

    fn world(&self) -> &World {
        &self.release.world
    }

    fn policy(&self) -> String {
        let set = self.world().namespace.object("statefulset", NAME);
        set["spec"]["podManagementPolicy"].as_str().expect("a policy").to_owned()
    }

    fn change_through(&mut self, pod: &str) {
        let [old, new] = [self.changes, self.changes + 1].map(|number| format!("late-{number}"));
        self.changes += 1;

        let namespace = &self.world().namespace;
        namespace.shell(
            pod,
            &format!("rabbitmqctl delete_user {old}; rabbitmqctl add_user {new} unused"),
        );
        let broker = Broker::of(namespace, pod, &self.password);
        broker.fill(&new, Kind::Classic, MESSAGES, None);

        // One of two brokers is no majority for the ledger's quorum queues and stream.
        if namespace.pods().len() > 1 {
            self.release.ledger.write_through(pod);
        }
    }

    /// A single broker shuts down cleanly, and a group crashes.
    fn stop(&self, pods: &[&str]) {
        let [pod] = pods else { return halt(self.world(), pods) };

        let namespace = &self.world().namespace;
        let notice = json!({"metadata": {"annotations": {"mqctl/stopping": "true"}}});
        namespace.patch(&format!("pod/{pod}"), &notice);
        namespace.kubectl(&["delete", "pod", pod, "--grace-period", "30"]);
    }

    /// Stops these groups in turn, and then lets Kubernetes start the pods again.
    fn shut_down(&mut self, groups: &[&[&str]]) {
        let policy = self.policy();
        let set = Removed::new(self.world(), NAME);

        let size = self.world().brokers().len();
        let mut running = size;
        for pods in groups {
            // In a cluster of three or more, a minority pauses.
            if 2 * running > size || size == 2 {
                self.change_through(pods[0]);
            }
            self.stop(pods);
            running -= pods.len();
        }
        set.restore(self.world(), &policy);
    }

    fn comes_back_unaided(&mut self, groups: &[&[&str]]) {
        self.shut_down(groups);
        self.audit();
    }

    fn waits_for_recover(&mut self) {
        let Release { world, advised, .. } = &mut self.release;
        let mut finding = json!(null);
        world.namespace.until("doctor reports the wait", BOOT, |_| {
            finding = until_first(world, "BOOT-MNESIA")["findings"][0].take();
            finding["forecast"] != true
        });

        advised.follow(world, &finding);
        assert!(
            advised.transcript().contains("first, then the others"),
            "{}",
            advised.transcript()
        );
        assert_no_trace(world);
        self.audit();
    }

    fn restarts_with(&mut self, down: &str, up: &str) {
        self.change_through("mq-1");
        self.world().mqctl(&[down, NAME, "--confirm", NAME]).expect(0);
        self.world().mqctl(&[up, NAME, "--yes"]).expect(0);
        self.audit();
    }

    fn audit(&mut self) {
        let world = &self.release.world;
        world.namespace.until("all brokers are back", BOOT, |namespace| {
            world.brokers().iter().all(|pod| ready(&namespace.object("pod", pod)))
                && world.mqctl(&["status", NAME]).code == Some(0)
        });

        let users = world.namespace.shell("mq-0", "rabbitmqctl -q list_users");
        let late: Vec<&str> =
            users.split_whitespace().filter(|it| it.starts_with("late-")).collect();
        assert_eq!(late, [format!("late-{}", self.changes)]);

        let broker = Broker::of(&world.namespace, "mq-0", &self.password);
        for number in self.audited_changes + 1..=self.changes {
            assert_eq!(broker.empty(&format!("late-{number}")), messages(Kind::Classic, MESSAGES));
        }
        self.audited_changes = self.changes;

        assert_eq!(self.release.ledger.audit(&Loss::default()), [""; 0]);
    }
}
