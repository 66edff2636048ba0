//! Backups, restores and volume moves, each checked against the ledger.

mod applications;
mod bad_days;
mod changes;
mod delays;
mod failures;
mod isolation;
pub(crate) mod object_store;
mod old_release;
pub(super) mod survivors;
mod volumes;

use serde_json::json;

use super::advice::shell;
use super::ledger::Loss;
use super::release::Release;
use crate::harness::environment::{BITNAMI_IMAGE, BUSYBOX, Helm, KHEPRI, MNESIA, OLD, UUTILS};
use crate::harness::family::Family;
use crate::harness::outage::{assert_no_trace, eval};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::shown::Page;

const CREATE: [&str; 4] = ["backup", "create", NAME, "--yes"];
const VERIFY: [&str; 4] = ["backup", "verify", NAME, "--yes"];
const RESTORE: [&str; 6] = ["backup", "restore", NAME, "--yes", "--confirm", NAME];

pub(crate) fn tests() -> Vec<Test> {
    let builtin = |tag, brokers| Setup::builtin(Helm::Four, tag, brokers);
    let operator = |brokers| Setup::operator(Helm::Four, MNESIA, brokers);
    let bitnami = Setup::family(Family::Bitnami, Helm::Three, 3).with_tag(BITNAMI_IMAGE);
    let cloud_pirates = Setup::family(Family::CloudPirates, Helm::Four, 3);
    let ledger = |name: &str, setup| {
        test(&format!("ledger, {name}"), setup, |release| assert_eq!(round_trip(release), [""; 0]))
    };

    vec![
        ledger("3 on Khepri", builtin(KHEPRI, 3)),
        ledger("operator", operator(3)).long(),
        test("ledger, chart bitnami", bitnami, verified_round_trip).long(),
        test("ledger, BusyBox", builtin(BUSYBOX, 1), verified_round_trip).long(),
        test("ledger, uutils", builtin(UUTILS, 1), verified_round_trip).long(),
        ledger("helper pods", cloud_pirates).long(),
        test("two rounds on 3.10", builtin(OLD, 3), two_rounds).long(),
        test("delays, 1 on Khepri", builtin(KHEPRI, 1), delays::one_broker).long(),
        test("delays, across 3 on Mnesia", builtin(MNESIA, 3), delays::across_brokers).long(),
        test("delays, rolling on Khepri", builtin(KHEPRI, 3), delays::rolling).long(),
        test("a rehearsal", builtin(KHEPRI, 1), applications::rehearsal).long(),
        test("the page, with full node names", builtin(KHEPRI, 1).with_full_names(), page).long(),
        builtin(KHEPRI, 1).test("streams advertise the full name", advertised_host).long(),
        test("a survivor's backup, Khepri", builtin(KHEPRI, 3), survivors::elsewhere)
            .long()
            .on_test_cluster("ipv4"),
        test("a survivor's backup, Mnesia", builtin(MNESIA, 3), survivors::verified)
            .long()
            .on_test_cluster("ipv4"),
        test("a survivor's backup, helper pods", cloud_pirates, survivors::in_place)
            .long()
            .on_test_cluster("ipv4"),
        test("bad input", builtin(KHEPRI, 1), failures::bad_input).long(),
        test("a wiped volume", builtin(KHEPRI, 1), bad_days::wiped_volume).long(),
        test("the Secret of a schedule", builtin(KHEPRI, 1), bad_days::secret_of_schedule).long(),
        test("mqctl disappears", builtin(KHEPRI, 3), delays::mqctl_disappears).long(),
        test("a bad connection", builtin(BUSYBOX, 1), failures::bad_connection).long(),
        test("kills", builtin(KHEPRI, 1), failures::kills).long(),
        test("pods that can't start", builtin(KHEPRI, 1), old_release::pods_that_cannot_start)
            .long(),
        test("old volumes are kept", builtin(KHEPRI, 1), old_release::keeps_old_volumes).long(),
        test("abandon after kills", builtin(KHEPRI, 1), old_release::abandon_after_kills).long(),
        test(
            "abandon after missing messages, operator",
            operator(1),
            old_release::abandon_after_missing_messages,
        )
        .long(),
        test("verify is isolated", builtin(KHEPRI, 3), isolation::traps).long(),
        test("schedule and S3", builtin(KHEPRI, 1), object_store::schedule_and_second_cluster)
            .long()
            .on_test_cluster("ipv4"),
        test("other volumes", builtin(KHEPRI, 3), volumes::smaller).long(),
        test("other volumes, uutils", builtin(UUTILS, 1), volumes::only_smaller).long(),
        test("other volumes, operator", operator(1), volumes::refused).long(),
        test("other class", builtin(MNESIA, 1), volumes::other_class)
            .long()
            .alone()
            .on_test_cluster("ipv4"),
    ]
}

fn test(name: &str, setup: Setup, body: fn(&mut Release)) -> Test {
    setup.if_possible(Test::new(name, move || {
        let mut release = Release::install(setup, "backup");
        use_folder(&mut release.world);

        // Restores and moves patch PersistentVolumes, and `verify` creates a namespace.
        release.world.become_cluster_admin();
        body(&mut release);
    }))
}

fn use_folder(world: &mut World) {
    world.set_field("/backup", json!({"repository": "../backups", "keep": 2}));
}

fn mqctl(world: &World, command: &[&str], flags: &[&str]) -> RunResult {
    world.mqctl(&[command, flags].concat())
}

/// Makes a backup while clients publish and queues change, and restores it over the release.
/// Returns the broken promises.
pub(super) fn round_trip(release: &mut Release) -> Vec<String> {
    use_folder(&mut release.world);
    let Release { world, ledger, .. } = &*release;
    for pod in world.brokers() {
        ledger.write_through(pod);
    }

    world.become_ordinary_user();
    let traffic = ledger.start_traffic();
    let has_changes = changes::back_up_meanwhile(world);
    drop(traffic);
    assert_no_trace(world);
    // The restore must undo this.
    world.namespace.shell(world.pod(0), "rabbitmqctl delete_queue quorum");

    // Only the restore needs more rights, to set the old PersistentVolumes aside.
    world.become_cluster_admin();
    mqctl(world, &RESTORE, &[&last_backup(world)]).expect(0);
    world.become_ordinary_user();

    world.assert_healthy();
    assert_no_trace(world);
    if has_changes {
        changes::assert_restored(world);
    }
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    ledger.audit(&Loss { later_messages: true, ..Loss::default() })
}

fn verified_round_trip(release: &mut Release) {
    assert_eq!(round_trip(release), [""; 0]);

    release.world.become_cluster_admin();
    release.world.mqctl(&VERIFY).expect(0);
}

/// The second round reuses the names of queues that were deleted during the first backup. RabbitMQ
/// 3.10 won't start a member on a broker that still has the name registered.
fn two_rounds(release: &mut Release) {
    for _ in 0..2 {
        assert_eq!(round_trip(release), [""; 0]);
    }
}

/// In the soak test, a fault may have lost data, in which case `restore` needs an explicit backup.
fn last_backup(world: &World) -> String {
    let list = world.mqctl(&["backup", "list", NAME, "-o", "json"]).expect(0).json();
    list["backups"][0]["id"].as_str().expect("a backup").to_owned()
}

/// Uses full node names that the profile doesn't mention, as after switching charts in place.
fn page(release: &mut Release) {
    let Release { world, ledger, .. } = release;
    world.profile["values"].as_object_mut().unwrap().remove("nodeNames");
    use_folder(world);
    let pods = world.namespace.pods();
    world.install();
    assert_eq!(world.namespace.pods(), pods);
    ledger.write_through("mq-0");

    for command in Page::read("docs/backup-restore.md").blocks("sh").flat_map(str::lines) {
        World::run(&mut shell(world, &command.replace("prodmq", NAME))).expect(0);
    }
    mqctl(world, &RESTORE, &["-n", "elsewhere"])
        .expect(78)
        .assert_stderr(&["only run in namespace"]);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

/// A client in another namespace could not resolve the host of a portable node name.
fn advertised_host(world: &mut World) {
    world.set_field("/plugins", json!(["rabbitmq_stream"]));
    world.install();

    let host = eval(world, "mq-0", "rabbit_stream:host().");
    assert!(host.contains(&format!("mq-0.mq-headless.{}.svc.", world.namespace.0)), "{host}");
}
