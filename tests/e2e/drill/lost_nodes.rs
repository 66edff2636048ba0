//! Faults that nobody repairs. The namespace's admin has to get clients served anyway, with every
//! message that a surviving broker has.

use serde_json::{Value, json};

use super::advice::shell;
use super::ledger::Loss;
use super::release::Release;
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, UUTILS};
use crate::harness::family::Family;
use crate::harness::findings::until_first;
use crate::harness::messages::MESSAGES;
use crate::harness::nodes::{SilentNode, StrandedVolumes};
use crate::harness::outage::{BOOT, Removed, assert_no_trace, eval, halt, is_held, ready};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::terminal::at_terminal_until;
use crate::harness::world::{NAME, World};
use crate::hints;

const AUTO: [&str; 6] = ["recover", NAME, "--strategy", "auto", "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    let test = |name: &str, setup: Setup, body: fn(&mut Release)| {
        let name = format!("lost for good: {name}");
        Test::new(name.clone(), move || body(&mut Release::install(setup, &name)))
    };
    let builtin = |tag, brokers| Setup::builtin(Helm::Four, tag, brokers);
    let stable = Setup::family(Family::Stable, Helm::Three, 2);
    let bitnami = Setup::family(Family::Bitnami, Helm::Four, 3);

    let tests = [
        test("two of three in the wizard, Khepri", builtin(KHEPRI, 3), with_the_wizard),
        test("a paused survivor, Mnesia", builtin(MNESIA, 3), paused_survivor),
        test("a survivor behind ordered pods, bitnami", bitnami, restarted_survivor),
        test("ordered pods, uutils", bitnami.with_tag(UUTILS), restarted_survivor),
        test("three of five, Khepri", builtin(KHEPRI, 5), three_of_five).alone(),
        test("three of five, Mnesia", builtin(MNESIA, 5), three_of_five).alone(),
        test("silent nodes", builtin(KHEPRI, 3), silent_nodes).alone(),
        test("the newer of two, stable", stable, newer_of_two),
        test("the only broker", builtin(KHEPRI, 1), only_broker),
        stable.test("lost for good: a peer that may still join, stable", peer_joins_later),
    ];
    tests.into_iter().map(|test| test.long().on_test_cluster("ipv4")).collect()
}

fn with_the_wizard(release: &mut Release) {
    let world = &release.world;
    declare_unreplicated(world, "mq-1");

    let volumes = StrandedVolumes::of(world, &[1, 2]);
    let traffic = release.ledger.start_traffic();
    halt(world, &["mq-1", "mq-2"]);
    until_first(world, "NODE-LOST");

    let answers = [("I don't know, but continue", "jj\r"), ("Type the release name", "mq\r")];
    let result = at_terminal_until(3, world, &["recover", NAME], &answers);
    assert!(result.contains("mq is serving clients, but not with all brokers"), "{result}");
    assert!(result.contains("4 queues came back empty"), "{result}");
    drop(traffic);

    audit_without(release, &["mq-1", "mq-2"], true);
    assert_unreplicated_are_back(world, "mq-0");

    volumes.bring_back(world);
    assert_held_back(world, &["mq-1", "mq-2"]);
    let claims = world.namespace.claim_ids();
    restore_redundancy(release);
    assert_eq!(world.namespace.claim_ids(), claims, "the old data is only set aside");
}

fn paused_survivor(release: &mut Release) {
    let world = &release.world;
    declare_unreplicated(world, "mq-0");
    release.ledger.write_through("mq-1");

    StrandedVolumes::of(world, &[0, 2]);
    halt(world, &["mq-0", "mq-2"]);
    world.namespace.until("mq-1 pauses", BOOT, |it| !ready(&it.object("pod", "mq-1")));

    let report = until_first(world, "NODE-LOST");
    let command = give_up(world);
    assert_eq!(report["findings"][0]["alternatives"][0]["steps"][0]["command"], command);
    assert_unreplicated_are_back(world, "mq-1");

    // The survivor is now a cluster of its own, so it needs no help to restart.
    restart(world, &["mq-1"]);
    audit_without(release, &["mq-0", "mq-2"], false);
    close_an_open_fence(world);
    restore_redundancy(release);
}

fn close_an_open_fence(world: &World) {
    let is_open = || world.mqctl(&["doctor", NAME]).stdout.contains("is open on mq-1");
    assert!(!is_open());

    let open =
        "[erlang:set_cookie(N, erlang:get_cookie()) || N <- persistent_term:get(mqctl_fenced)].";
    eval(world, "mq-1", open);
    assert!(is_open());

    world.mqctl(&["recover", NAME, "--strategy", "auto", "--yes"]).expect(3);
    assert!(!is_open());
}

/// Kubernetes doesn't even create the survivor's pod, and the chart has no start gate.
fn restarted_survivor(release: &mut Release) {
    let world = &release.world;
    release.ledger.write_through("mq-1");

    let volumes = StrandedVolumes::of(world, &[0, 2]);
    halt(world, &world.brokers());
    until_first(world, "NODE-LOST");

    give_up(world);
    audit_without(release, &["mq-0", "mq-2"], false);

    volumes.bring_back(world);
    assert_held_back(world, &["mq-0", "mq-2"]);
    restore_redundancy(release);
}

/// The user names the survivor that is behind, and that can't boot alone.
fn three_of_five(release: &mut Release) {
    let world = &release.world;
    let grow = "[rabbit_quorum_queue:grow(N, <<\".*\">>, <<\".*\">>, all, voter) || N <- [node() | nodes()]].";
    eval(world, "mq-0", grow);
    StrandedVolumes::of(world, &[0, 2, 4]);

    let set = Removed::new(world, NAME);
    halt(world, &["mq-1"]);
    for _ in 0..3 {
        release.ledger.write_through("mq-3");
    }
    halt(world, &["mq-0", "mq-2", "mq-4"]);
    set.restore(world, "Parallel");
    until_first(world, "NODE-LOST");

    world.mqctl(&["force-boot", NAME, "--broker", "1", "--confirm", NAME]).expect(3);
    restart(world, &["mq-1", "mq-3"]);
    audit_without(release, &["mq-0", "mq-2", "mq-4"], false);
    restore_redundancy(release);
}

/// The pods still exist, and their kubelets would restart them.
fn silent_nodes(release: &mut Release) {
    let world = &release.world;
    release.ledger.write_through("mq-0");

    let lost = ["mq-1", "mq-2"];
    let nodes = lost.map(|pod| SilentNode::of(world, pod));
    world.namespace.kubectl(&[
        "wait",
        "pod/mq-1",
        "pod/mq-2",
        "--for=condition=Ready=false",
        "--timeout=3m",
    ]);

    give_up(world);
    audit_without(release, &lost, false);

    drop(nodes);
    assert_held_back(world, &lost);
    restore_redundancy(release);
}

fn newer_of_two(release: &mut Release) {
    let world = &release.world;
    let mirror = r#"rabbitmqctl set_policy mirrored '^classic' '{"ha-mode": "all"}'"#;
    world.namespace.shell("mq-0", mirror);
    release.ledger.write_through("mq-0");
    leave_room_for_the_older(world);

    give_up(world);
    assert_eq!(release.ledger.avoiding(&["mq-1"]).audit(&Loss::default()), [""; 0]);

    lift_quota(world);
    assert_held_back(world, &["mq-1"]);
    restore_redundancy(release);
}

/// No queue needs a majority, so there's no reason to give up on the peer.
fn peer_joins_later(world: &mut World) {
    world.link_mqctl();
    world.install();
    let password = world.credentials().password().to_owned();
    let first = |world: &World| Broker::of(&world.namespace, "mq-0", &password);
    for queue in ["one", "two"] {
        first(world).fill(queue, Kind::Classic, MESSAGES, None);
    }
    leave_room_for_the_older(world);

    let refusal = world.mqctl(&AUTO).expect(78).assert_stderr(&["quota"]);
    let without_room = run_last_hint(world, &refusal).assert_stderr(&["without a safety copy"]);
    let forced = run_last_hint(world, &without_room).expect(3);
    assert!(forced.stdout.contains("mq-1: Kubernetes can't start its pod"), "{}", forced.summary());
    run_last_hint(world, &without_room).expect(3).assert_stderr(&["already being served"]);
    first(world).fill("three", Kind::Classic, MESSAGES, None);
    assert_no_trace(world);

    lift_quota(world);
    world.namespace.until("mq-1 has joined", BOOT, |it| ready(&it.object("pod", "mq-1")));

    // The test recreated the StatefulSet with kubectl, which counts as somebody else's change.
    world.mqctl(&["install", NAME, "--confirm", NAME]).expect(0);
    for queue in ["one", "two", "three"] {
        assert_eq!(first(world).empty(queue), messages(Kind::Classic, MESSAGES));
    }
}

fn only_broker(release: &mut Release) {
    let Release { world, ledger, .. } = release;
    world.set_field("/backup", json!({"repository": "../backups"}));
    ledger.write_through("mq-0");

    // Once its broker is back, a killed backup no longer blocks the pipeline.
    let create = ["backup", "create", NAME, "--yes"];
    let mut killed = world.start(&create);
    killed.wait_for_stderr("Stopped 1 broker", BOOT);
    killed.signal("KILL");
    killed.wait(BOOT);
    world.mqctl(&["install", NAME, "--yes"]).expect(78);
    world
        .namespace
        .until("the watchdog acts", BOOT, |_| world.mqctl(&["status", NAME]).code == Some(0));
    world.install();
    assert_eq!(world.journal()["operation"], Value::Null);

    world.mqctl(&create).expect(0);
    StrandedVolumes::of(world, &[0]);
    halt(world, &["mq-0"]);
    until_first(world, "NODE-LOST");

    let refusal = world.mqctl(&AUTO).expect(78).assert_stderr(&["mqctl backup restore"]);

    // A namespace's admin can't set the old volume aside, so giving it up takes its own consent.
    let forbidden = run_last_hint(world, &refusal).assert_stderr(&["mqctl delete mq --purge"]);
    run_last_hint(world, &forbidden).expect(0);
    run_last_hint(world, &refusal).expect(0);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

fn leave_room_for_the_older(world: &World) {
    let namespace = &world.namespace;
    let set = Removed::new(world, NAME);
    namespace.shell("mq-0", "rabbitmqctl stop_app");
    namespace.kubectl(&["delete", "pods", "mq-0", "mq-1", "--grace-period", "10"]);

    namespace.limit("pods=1");
    set.restore(world, "Parallel");
    namespace.until("mq-0 waits", BOOT, |it| it.log("mq-0").contains("Waiting for Mnesia tables"));
}

/// The annotation ends the controller's back-off.
fn lift_quota(world: &World) {
    world.namespace.kubectl(&["delete", "resourcequota", "limit"]);
    world.namespace.kubectl(&["annotate", "pod", "mq-0", "quota=lifted"]);
}

pub(super) fn restart(world: &World, pods: &[&str]) {
    halt(world, pods);
    world.namespace.until("the survivors are back", BOOT, |namespace| {
        pods.iter().all(|pod| ready(&namespace.object("pod", pod)))
    });
}

/// Declares a quorum queue and a stream whose only members are on this broker, and binds them.
fn declare_unreplicated(world: &World, pod: &str) {
    let code = r#"
        [begin
             Name = {resource, <<"/">>, queue, <<"lone-", Type/binary>>},
             Arguments = [{<<"x-queue-type">>, longstr, Type}, {Size, long, 1},
                          {<<"x-queue-leader-locator">>, longstr, <<"client-local">>}],
             {new, _} = rabbit_amqqueue:declare(Name, true, false, Arguments, none, <<>>),
             ok = rabbit_binding:add({binding, {resource, <<"/">>, exchange, <<"amq.fanout">>}, <<>>, Name, []}, <<>>)
         end || {Type, Size} <- [{<<"quorum">>, <<"x-quorum-initial-group-size">>}, {<<"stream">>, <<"x-initial-cluster-size">>}]]."#;
    eval(world, pod, code);
}

/// The ledger can't tell, because it declares its classic queues again.
fn assert_unreplicated_are_back(world: &World, pod: &str) {
    let list = "rabbitmqctl -q list_bindings source_name destination_name";
    let bindings = world.namespace.shell(pod, list);
    for binding in ["amq.fanout\tlone-quorum", "amq.fanout\tlone-stream", "ledger\tclassic.mq-2"] {
        assert!(bindings.contains(binding), "{bindings}");
    }
}

pub(super) fn run_last_hint(world: &World, failed: &RunResult) -> RunResult {
    World::run(&mut shell(world, last_hint(failed)))
}

fn last_hint(failed: &RunResult) -> &str {
    hints::pasteable(&failed.stderr).last().unwrap_or_else(|| panic!("{}", failed.summary()))
}

/// Runs the command that `--strategy auto` suggests instead of deciding, and returns it.
pub(super) fn give_up(world: &World) -> String {
    let claims = world.namespace.claim_ids();
    let refusal = world.mqctl(&AUTO).expect(78).assert_stderr(&["mqctl force-boot mq --broker"]);

    // A pipeline may repeat the command.
    for _ in 0..2 {
        let forced = run_last_hint(world, &refusal).expect(3);
        assert!(!forced.stderr.contains("data is missing"), "{}", forced.summary());
    }
    assert_eq!(world.namespace.claim_ids(), claims);
    last_hint(&refusal).to_owned()
}

fn audit_without(release: &Release, lost: &[&'static str], may_lack_newest: bool) {
    let classic_queues_of = lost.iter().map(|pod| (*pod).to_owned()).collect();
    let allowed = Loss { classic_queues_of, newest: may_lack_newest, ..Loss::default() };
    assert_eq!(release.ledger.avoiding(lost).audit(&allowed), [""; 0]);
    release.ledger.avoiding(lost).write_through(lost[0]);
}

/// Neither time nor a command lets the old members start.
pub(super) fn assert_held_back(world: &World, pods: &[&str]) {
    let are_held = || pods.iter().all(|pod| is_held(&world.namespace.object("pod", pod)));
    world.namespace.until("the old members are at the gate", BOOT, |_| are_held());

    for command in ["stop", "delete", "abandon"] {
        world.mqctl(&[command, NAME, "--confirm", NAME]).expect(78).assert_stderr(&["given up"]);
    }
    until_first(world, "GIVEN-UP");
    let status = world.mqctl(&["status", NAME]).stdout;
    assert!(
        status.contains("given up and held back") && !status.contains("one cluster"),
        "{status}"
    );
    assert!(are_held());
}

pub(super) fn restore_redundancy(release: &Release) {
    let Release { world, ledger, .. } = release;
    let replace = ["recover", NAME, "--strategy", "replace", "--powered-off"];
    world.mqctl(&[&replace[..], &["--yes"]].concat()).expect(64);
    world.mqctl(&[&replace[..], &["--confirm", NAME]].concat()).expect(0);

    world.assert_healthy();
    assert_no_trace(world);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
}
