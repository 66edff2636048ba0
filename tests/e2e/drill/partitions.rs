//! Giving up on brokers that are only cut off. They keep running, and the network returns before
//! their kubelets do.

use std::time::Duration;

use super::backup::survivors::back_up_and_restore_elsewhere;
use super::ledger::Loss;
use super::lost_nodes::{assert_held_back, give_up};
use super::release::Release;
use super::survivors::{cure_memory_alarm, memory_limit};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::family::Family;
use crate::harness::findings::{problems, until_first};
use crate::harness::nodes::{SilentNode, address_of, cut_off, heal};
use crate::harness::outage::{BOOT, assert_no_trace, crash, eval, halt, ready};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const LOST: [&str; 2] = ["mq-1", "mq-2"];
const REPLACE: [&str; 6] = ["recover", NAME, "--strategy", "replace", "--confirm", NAME];

/// Without a fence, the old brokers reconnect within 8 seconds.
const KUBELET_DELAY: Duration = Duration::from_secs(30);

pub(super) fn tests() -> Vec<Test> {
    let setups = [
        ("Khepri", Setup::builtin(Helm::Four, KHEPRI, 3), with_own_gate as fn(&mut Release)),
        ("Mnesia", Setup::builtin(Helm::Four, MNESIA, 3), with_own_gate),
        ("bitnami", Setup::family(Family::Bitnami, Helm::Four, 3), with_added_gate),
    ];
    let test = |(name, setup, body): (&str, Setup, fn(&mut Release))| {
        let name = format!("only cut off: {name}");
        let test = Test::new(name.clone(), move || body(&mut Release::install(setup, &name)));
        test.long().alone().on_test_cluster("ipv4")
    };
    setups.map(test).into()
}

/// The survivor must not be on a node that gets silenced.
pub(super) fn is_possible(world: &World) -> bool {
    let node_of = |pod: &str| world.namespace.object("pod", pod)["spec"]["nodeName"].take();
    LOST.iter().all(|pod| node_of(pod) != node_of("mq-0"))
}

fn with_own_gate(release: &mut Release) {
    old_brokers_return(release, |release| {
        operate_survivor(release);
        back_up_and_restore_elsewhere(release, &LOST);
    });

    // The new brokers have the change too.
    let world = &release.world;
    assert_eq!(memory_limit(world, "mq-2"), memory_limit(world, "mq-0"));
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

fn with_added_gate(release: &mut Release) {
    old_brokers_return(release, |release| {
        let refusal = release.world.mqctl(&["upgrade", NAME, "--yes"]).expect(78);
        refusal.assert_stderr(&["no start gate"]);
        operate_survivor(release);
    });
}

fn operate_survivor(release: &mut Release) {
    cure_memory_alarm(release, "mq-0");
    assert_serves_alone(release);

    // The new pod must not come from the template that the held pods still have.
    let world = &release.world;
    let raised = memory_limit(world, "mq-0");
    world.mqctl(&["restart", NAME, "--yes"]).expect(0);
    assert_eq!(memory_limit(world, "mq-0"), raised);
    assert_serves_alone(release);
}

/// `meanwhile` runs when the network is back, and the old brokers are still running.
pub(super) fn old_brokers_return(release: &mut Release, meanwhile: fn(&mut Release)) {
    let Release { world, ledger, .. } = &*release;
    let survivor = ledger.avoiding(&LOST);
    ledger.write_through("mq-0");

    let old_address = address_of(world, "mq-1");
    let nodes = LOST.map(|pod| SilentNode::still_running(world, pod));
    let partition = Partition::around(world, "mq-0");
    let is_not_ready = "--for=condition=Ready=false";
    world.namespace.kubectl(&["wait", "pod/mq-1", "pod/mq-2", is_not_ready, "--timeout=3m"]);

    // On Mnesia, the survivor may pause itself, and a command that spans that has to be repeated.
    if !world.is_on_khepri() {
        let is_alone = || eval(world, "mq-0", "nodes().").trim() == "[]";
        world.namespace.until("mq-0 notices the partition", BOOT, |_| is_alone());
        std::thread::sleep(Duration::from_secs(10));
    }

    // From here on, there are two clusters, and both confirm messages.
    give_up(world);
    for _ in 0..3 {
        survivor.write_through("mq-0");
    }
    ledger.write_to_another_cluster(&old_address);

    drop(partition);
    std::thread::sleep(KUBELET_DELAY);
    assert_serves_alone(release);
    assert!(world.namespace.log("mq-0").contains("rejected"), "no old broker tried to connect");

    // The fence outlasts both a container and a pod.
    for stop in [crash, halt] {
        restart_survivor(world, stop);
        assert_serves_alone(release);
    }

    meanwhile(release);
    assert_serves_alone(release);

    let Release { world, ledger, .. } = &*release;
    let report = until_first(world, "GIVEN-UP");
    assert!(problems(&report).iter().all(|it| it["code"] != "COOKIE"), "{report:#}");
    let wrong_claim = [&REPLACE[..], &["--powered-off"]].concat();
    world.mqctl(&wrong_claim).expect(78).assert_stderr(&["still answers at"]);

    drop(nodes);
    assert_held_back(world, &LOST);
    let loss = Loss { classic_queues_of: LOST.map(str::to_owned).into(), ..Loss::default() };
    assert_eq!(survivor.audit(&loss), [""; 0]);

    // The pods are back on their old nodes, so nobody has to say that those are off. An old broker
    // may still be shutting down, though.
    let dry_run = [&REPLACE[..], &["--dry-run"]].concat();
    world
        .namespace
        .until("the old brokers have stopped", BOOT, |_| world.mqctl(&dry_run).code == Some(0));
    let replaced = world.mqctl(&REPLACE).expect(0);
    assert!(replaced.stdout.contains("mq-1 kept writing"), "{}", replaced.summary());
    world.assert_healthy();
    assert_no_trace(world);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);

    // A fence that was left on the volume would close again now.
    restart_survivor(world, halt);
    world.assert_healthy();
}

fn assert_serves_alone(Release { world, ledger, .. }: &Release) {
    ledger.avoiding(&LOST).write_through("mq-0");
    assert_eq!(eval(world, "mq-0", "nodes().").trim(), "[]", "an old broker is back");
}

fn restart_survivor(world: &World, stop: fn(&World, &[&str])) {
    let container = || {
        let pod = world.namespace.object("pod", "mq-0");
        (pod["status"]["containerStatuses"][0]["containerID"].clone(), ready(&pod))
    };
    let (old, _) = container();

    stop(world, &["mq-0"]);
    world.namespace.until("mq-0 is back", BOOT, |_| {
        let (id, is_ready) = container();
        is_ready && id != old
    });
}

/// Heals when it's dropped, even after a failure, because later pods may get the same addresses.
struct Partition<'a>(&'a World);

impl<'a> Partition<'a> {
    fn around(world: &'a World, pod: &str) -> Self {
        cut_off(world, pod);
        Self(world)
    }
}

impl Drop for Partition<'_> {
    fn drop(&mut self) {
        heal(self.0);
    }
}
