//! A complete release cycle with a chart of each family: install, messages, an upgrade that restarts all pods, a new
//! password, a new Erlang cookie, delete, install. Then all messages are consumed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use crate::amqp::Kind;
use crate::dialects::test;
use crate::environment::Helm;
use crate::family::Family;
use crate::killed::{kill_after, with_messages};
use crate::recover::{AUTO, PODS, drain, ready};
use crate::rotate::accepted;
use crate::runner::Test;
use crate::running::{Running, polled};
use crate::taken_over;
use crate::world::{NAME, World};

const PASSWORD: [&str; 5] = ["credentials", "rotate", NAME, "--yes", "-v"];
const COOKIE: [&str; 6] = ["credentials", "rotate", NAME, "--cookie", "--yes", "-v"];
/// Longer than a pod stays ready after its probe begins to fail.
const PROBED: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_secs(2);

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test("whole life", Helm::Three, Family::Stable, life).long(),
        test("whole life", Helm::Four, Family::Bitnami, life).long(),
        test("8: whole life", Helm::Three, Family::Bitnami8, life).long(),
        test("whole life", Helm::Four, Family::CloudPirates, life).long(),
        test("whole life", Helm::Three, Family::Groundhog2k, life).long(),
        test("whole life", Helm::Three, Family::Custom, life).long(),
        test("killed: rotation of the password", Helm::Four, Family::Stable, |world, family| {
            killed(world, family, &["mq-1 restarted", "have the new password"]);
        })
        .long(),
        test("killed: rotation of the password", Helm::Three, Family::Bitnami, |world, family| {
            killed(world, family, &["stored in the Secret", "have the new password", "mq.secrets.yaml rewritten"]);
        })
        .long(),
        test("outage during a rotation", Helm::Four, Family::Stable, outage_during_rotation).long(),
    ]
}

/// The pods come back with the new password, which their probes use, while the volumes have the old one.
fn outage_during_rotation(world: &mut World, _: Family) {
    with_messages(world);
    kill_after(world, &PASSWORD, "stored in the Secret");
    taken_over::stop(world, 3);
    world.mqctl(&AUTO).expect(0).assert_stderr(&["a rotation of the password is unfinished"]);
    world.mqctl(&PASSWORD).expect(0);
    drain(world, world.credentials().agree().password(), &Kind::BOTH);
}

/// What a new password does to the pods.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pods {
    /// The probes use a variable with the password.
    Restart,
    Stay,
}

fn pods(family: Family) -> Pods {
    if family.restarts_for_a_password() { Pods::Restart } else { Pods::Stay }
}

fn life(world: &mut World, family: Family) {
    let first = with_messages(world);
    world.assert_healthy();
    world.mqctl(&["doctor", NAME]).expect(0);
    let set = world.namespace.object("statefulset", NAME);
    let policy = if family.line().is_some() { "OrderedReady" } else { "Parallel" };
    assert_eq!(set["spec"]["podManagementPolicy"], policy, "{set:#}");
    let again = world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert!(again.stdout.contains("nothing to change"), "{}", again.summary());
    upgraded(world, family);

    let second = rotated(world, family, &first);
    new_cookie(world, family);

    world.delete();
    world.install();
    world.assert_healthy();
    assert_eq!(world.credentials().agree().password(), second);
    drain(world, &second, &Kind::BOTH);
}

/// Adds a variable, which restarts all pods one by one.
fn upgraded(world: &mut World, family: Family) {
    let before = world.namespace.pods();
    let pointer = family.variables();
    let mut variables = world.profile.pointer(pointer).expect("those of the suite").clone();
    match variables.as_array_mut() {
        Some(list) => list.push(json!({"name": "ROUND", "value": "2"})),
        None => variables["ROUND"] = json!("2"),
    }
    world.set_field(pointer, variables);
    world.mqctl(&["upgrade", NAME, "--yes", "-v"]).expect(0);
    assert_all_anew(&before, &world.namespace.pods());
    world.assert_healthy();
}

#[track_caller]
fn assert_all_anew(before: &[(String, String, u64)], after: &[(String, String, u64)]) {
    assert_eq!(before.len(), after.len(), "{before:?} {after:?}");
    for (old, new) in before.iter().zip(after) {
        assert!(old.0 == new.0 && old.1 != new.1, "{} was not made anew: {before:?} {after:?}", old.0);
    }
}

/// Checks that no probe fails for too long, and that at most one broker is down.
pub(crate) fn rotated(world: &World, family: Family, old: &str) -> String {
    let before = world.namespace.pods();
    let watch = Watched::start(world);
    let said = world.mqctl(&PASSWORD).expect(0);
    stay_ready(world);
    let after = world.namespace.pods();
    watch.assert_one_at_a_time(pods(family));
    match pods(family) {
        Pods::Restart => {
            assert_all_anew(&before, &after);
            assert!(after.iter().all(|(_, _, restarts)| *restarts == 0), "no probe killed a container: {after:?}");
            assert!(said.everything().contains("because their probes log in"), "{}", said.summary());
        }
        Pods::Stay => assert_eq!(after, before, "no pod was changed"),
    }
    let new = world.credentials().agree().password().to_owned();
    assert_ne!(new, old);
    assert_eq!([accepted(world, old), accepted(world, &new)], ["false", "true"]);
    settled(world);
    new
}

fn size(world: &World) -> usize {
    usize::try_from(world.profile["replicas"].as_u64().expect("the suite says how many")).expect("a few")
}

#[track_caller]
fn stay_ready(world: &World) {
    let fell = |pods: Vec<serde_json::Value>| pods.len() != size(world) || !pods.iter().all(ready);
    let unready = polled(PROBED, LOOK, &mut || fell(world.namespace.list("pods")));
    assert!(!unready, "a pod's probe failed: {:?}", world.namespace.pods());
}

fn settled(world: &World) {
    world.assert_healthy();
    world.mqctl(&["credentials", "verify", NAME]).expect(0);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

fn new_cookie(world: &World, family: Family) {
    if family == Family::Groundhog2k {
        world
            .mqctl(&COOKIE)
            .expect(64)
            .assert_stderr(&["write the Erlang cookie to a volume only once", "nothing was changed"]);
        return;
    }
    let before = world.credentials().agree();
    world.mqctl(&COOKIE).expect(0);
    let after = world.credentials().agree();
    assert!(after != before && after.password() == before.password());
    settled(world);
}

/// Kills each run one step later than the previous one, and completes it with the same command. Then stops all brokers
/// after a kill.
fn killed(world: &mut World, family: Family, steps: &[&str]) {
    let mut last = with_messages(world);
    for words in steps {
        let watch = (size(world) > 1).then(|| Watched::start(world));
        kill_after(world, &PASSWORD, words);
        world.mqctl(&PASSWORD).expect(0);
        settled(world);
        if let Some(watch) = watch {
            watch.assert_one_at_a_time(pods(family));
        }
        let now = world.credentials().agree().password().to_owned();
        assert_ne!(now, last, "{words}");
        last = now;
    }
    stay_ready(world);
    kill_after(world, &PASSWORD, steps[1]);
    world.delete();
    world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&["finish it: mqctl credentials rotate mq"]);
    let told = world.mqctl(&PASSWORD).expect(0);
    assert!(told.stdout.contains("the brokers get it when they start: mqctl install mq"), "{}", told.summary());
    world.install();
    settled(world);
    let now = world.credentials().agree().password().to_owned();
    assert_ne!(now, last);
    drain(world, &now, &Kind::BOTH);
}

/// The state of each pod after every change.
struct Watched(Running);

/// Name, UID, deletion timestamp, ready, running.
const LINE: &str = concat!(
    "jsonpath={.metadata.name}|{.metadata.uid}|{.metadata.deletionTimestamp}|",
    r#"{.status.containerStatuses[0].ready}|{.status.containerStatuses[0].state.running.startedAt}{"\n"}"#
);

impl Watched {
    fn start(world: &World) -> Self {
        Self(Running::start(&mut world.namespace.command(&["get", "pods", "--watch", "--output", LINE])))
    }

    /// Checks that at most one broker is down at any time, and that at least one serves clients.
    #[track_caller]
    fn assert_one_at_a_time(self, pods: Pods) {
        self.0.signal("TERM");
        let seen = self.0.wait(Duration::from_secs(20)).stdout;
        let mut now: BTreeMap<&str, [bool; 2]> = BTreeMap::new();
        let mut least = PODS.len();
        for line in seen.lines() {
            let fields: Vec<&str> = line.split('|').collect();
            let [name, _, ends, ready, runs] = fields[..] else { panic!("{line}") };
            now.insert(name, [!runs.is_empty() && ends.is_empty(), ready == "true"]);
            if now.len() == PODS.len() {
                let count = |what: usize| now.values().filter(|pod| pod[what]).count();
                assert!(count(0) + 1 >= PODS.len() && count(1) > 0, "at `{line}` in\n{seen}");
                least = least.min(count(1));
            }
        }
        assert!(pods == Pods::Restart || least == PODS.len(), "a pod was not ready in\n{seen}");
    }
}
