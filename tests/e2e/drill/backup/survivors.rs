//! Backs up what is left after giving up on brokers, and restores it as a whole cluster.

use serde_json::json;

use super::{CREATE, RESTORE, VERIFY, mqctl};
use crate::drill::ledger::Loss;
use crate::drill::lost_nodes::give_up;
use crate::drill::release::Release;
use crate::harness::findings::until_first;
use crate::harness::namespace::Namespace;
use crate::harness::nodes::StrandedVolumes;
use crate::harness::outage::{BOOT, assert_no_trace, eval, halt, ready};
use crate::harness::world::{NAME, World};

/// The survivor isn't the first pod, which is the one that would form a new cluster.
const LOST: [&str; 2] = ["mq-0", "mq-2"];
const REPOSITORY: [&str; 2] = ["--repository", "backups"];

pub(super) fn elsewhere(release: &mut Release) {
    lose_two(release, !release.world.is_on_khepri());
    back_up_and_restore_elsewhere(release, &LOST);
}

pub(super) fn verified(release: &mut Release) {
    elsewhere(release);
    release.world.become_cluster_admin();
    mqctl(&release.world, &VERIFY, &REPOSITORY).expect(0);
}

/// The chart has no start gate of its own, and its node names tie the data to the namespace.
pub(super) fn in_place(release: &mut Release) {
    let Release { world, ledger, .. } = &*release;
    lose_two(release, false);
    back_up(world, &LOST);

    // An old broker may still be running, and nothing could tell it from its successor.
    let id = newest_backup(world);
    let restore = [&REPOSITORY[..], &[&id]].concat();
    mqctl(world, &RESTORE, &restore).expect(78).assert_stderr(&["mqctl recover"]);
    let replace = ["recover", NAME, "--strategy", "replace", "--powered-off", "--confirm", NAME];
    world.mqctl(&replace).expect(0);

    // The restore must undo this.
    world.namespace.shell("mq-1", "rabbitmqctl delete_queue quorum");
    mqctl(world, &RESTORE, &restore).expect(0);
    world.assert_healthy();
    assert_no_trace(world);
    assert_eq!(ledger.audit(&loss(&LOST)), [""; 0]);
}

/// Checks that a copy of the release has every message that the survivors have confirmed. The
/// release must use portable node names. It stays as it is, and so does its ledger.
pub(in crate::drill) fn back_up_and_restore_elsewhere(release: &Release, lost: &[&str]) {
    let Release { world, ledger, .. } = release;
    back_up(world, lost);

    // This creates a namespace.
    world.become_cluster_admin();
    let copy = Namespace::new("survivors");
    let on_copy = |command: &[&str]| mqctl(world, command, &["-n", &copy.0]);
    on_copy(&[&RESTORE[..], &REPOSITORY, &[&newest_backup(world)]].concat()).expect(0);
    on_copy(&["status", NAME]).expect(0);
    world.become_ordinary_user();

    let members = copy.shell("mq-0", "rabbitmq-queues quorum_status quorum");
    assert!(world.brokers().iter().all(|pod| members.contains(pod)), "{members}");
    assert_eq!(ledger.copied_to(&copy.0).audit(&loss(lost)), [""; 0]);
}

fn lose_two(release: &Release, survivor_pauses: bool) {
    let Release { world, ledger, .. } = release;
    ledger.write_through("mq-1");

    StrandedVolumes::of(world, &[0, 2]);
    halt(world, &LOST);
    if survivor_pauses {
        world.namespace.until("mq-1 pauses", BOOT, |it| !ready(&it.object("pod", "mq-1")));
    }
    until_first(world, "NODE-LOST");
    give_up(world);

    for _ in 0..3 {
        ledger.avoiding(&LOST).write_through("mq-1");
    }
}

fn back_up(world: &World, lost: &[&str]) {
    let created = mqctl(world, &CREATE, &[&REPOSITORY[..], &["-o", "json"]].concat()).expect(0);
    assert_eq!(created.json()["backup"]["givenUp"], json!(lost));
    assert!(!created.stderr.contains("needs attention"), "{}", created.summary());

    let count_fenced = "length([N || N <- persistent_term:get(mqctl_fenced), \
                        auth:get_cookie(N) =/= erlang:get_cookie()]).";
    for pod in world.brokers().into_iter().filter(|pod| !lost.contains(pod)) {
        assert_eq!(eval(world, pod, count_fenced).trim(), lost.len().to_string());
    }
    assert!(world.mqctl(&["status", NAME]).stdout.contains("given up and held back"));
}

fn newest_backup(world: &World) -> String {
    let list = mqctl(world, &["backup", "list", NAME, "-o", "json"], &REPOSITORY).expect(0).json();
    list["backups"][0]["id"].as_str().expect("a backup").to_owned()
}

fn loss(lost: &[&str]) -> Loss {
    Loss { classic_queues_of: lost.iter().map(|&pod| pod.to_owned()).collect(), ..Loss::default() }
}
