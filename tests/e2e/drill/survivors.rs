//! Changing and restarting the survivors while the brokers that were given up stay held back.

use serde_json::{Value, json};

use super::ledger::Loss;
use super::lost_nodes::{assert_held_back, give_up, restore_redundancy};
use super::release::Release;
use crate::harness::environment::{Helm, MNESIA};
use crate::harness::findings::{DOCTOR, problems, until_first};
use crate::harness::nodes::StrandedVolumes;
use crate::harness::outage::{BOOT, eval, halt};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];

pub(super) fn test() -> Test {
    let name = "two survivors get a setting and more disk, Mnesia";
    let body = || two_of_four(&mut Release::install(Setup::builtin(Helm::Three, MNESIA, 4), name));
    Test::new(name.to_owned(), body).long().alone().on_test_cluster("ipv4")
}

/// A held pod comes before, and another between, the survivors.
fn two_of_four(release: &mut Release) {
    const LOST: [&str; 2] = ["mq-0", "mq-2"];
    let Release { world, ledger, .. } = release;
    let grow = "[rabbit_quorum_queue:grow(N, <<\".*\">>, <<\".*\">>, all, voter) || N <- [node() | nodes()]].";
    eval(world, "mq-0", grow);
    ledger.write_through("mq-1");

    let volumes = StrandedVolumes::of(world, &[0, 2]);
    halt(world, &LOST);
    until_first(world, "NODE-LOST");
    give_up(world);
    let survivors = ledger.avoiding(&LOST);
    survivors.write_through("mq-3");

    // The trial broker lets this through, so it has to be rolled back.
    world.set_field("/configuration", json!("disk_free_limit.absolute = 900GB"));
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&["the survivors are ready again"]);

    world.set_field("/configuration", json!("heartbeat = 33"));
    world.add_fields(json!({"storage": {"size": "9Gi"}}).as_object().expect("fields").clone());
    world.mqctl(&UPGRADE).expect(0);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);

    let loss = Loss { classic_queues_of: LOST.map(str::to_owned).into(), ..Loss::default() };
    assert_eq!(survivors.audit(&loss), [""; 0]);
    volumes.bring_back(world);
    assert_held_back(world, &LOST);

    restore_redundancy(release);
    let world = &release.world;
    for pod in world.brokers() {
        assert_eq!(eval(world, pod, "application:get_env(rabbit, heartbeat).").trim(), "{ok,33}");
        let claim = world.namespace.object("pvc", &format!("data-{pod}"));
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "9Gi");
    }
}

/// Raises a memory alarm on the survivor, and pastes `doctor`'s fix.
pub(super) fn cure_memory_alarm(release: &mut Release, pod: &str) {
    let Release { world, advised, .. } = release;
    let before = memory_limit(world, pod);
    let fill = "Free = vm_memory_monitor:get_memory_limit() - vm_memory_monitor:get_process_memory(), \
                persistent_term:put(ballast, binary:copy(<<1>>, Free + 50000000)).";
    eval(world, pod, fill);

    let find_alarm = |world: &World| {
        let report = world.mqctl(&DOCTOR).json();
        problems(&report).into_iter().find(|finding| finding["code"] == "MEM").cloned()
    };
    world.namespace.until("doctor reports the alarm", BOOT, |_| find_alarm(world).is_some());
    let alarm = find_alarm(world).expect("the alarm");
    advised.follow(world, &alarm);

    let transcript = advised.transcript();
    assert!(!transcript.contains("error:"), "{transcript}");
    assert_ne!(memory_limit(world, pod), before, "{transcript}");
    assert_eq!(find_alarm(world), None);
}

pub(super) fn memory_limit(world: &World, pod: &str) -> Value {
    world.namespace.object("pod", pod)["spec"]["containers"][0]["resources"]["limits"]["memory"]
        .take()
}
