//! One journey for each family: plain Helm, the take-over, an upgrade, a new password, a new Erlang
//! cookie, delete, install. All messages exist at its end.

use std::collections::BTreeMap;
use std::time::Duration;

use super::plain_helm::{self, PASSWORD, assert_hidden};
use crate::harness::amqp::Broker;
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::kills::STEP;
use crate::harness::messages::drain;
use crate::harness::outage::{BOOT, PODS, ready};
use crate::harness::runner::Test;
use crate::harness::running::{Running, polled};
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

/// Longer than a pod stays ready after its probe begins to fail.
const PROBED: Duration = Duration::from_secs(60);

pub(super) fn tests() -> Vec<Test> {
    let test = |name: &str, family, helm, brokers| {
        Setup::family(family, helm, brokers)
            .test(&format!("journey: {name}"), move |world| journey(world, family))
    };
    // The drill has clusters of the other families.
    vec![
        test("stable", Family::Stable, Helm::Four, 3).long(),
        test("bitnami", Family::Bitnami, Helm::Four, 1),
        test("version 8 of Bitnami", Family::Bitnami8, Helm::Three, 1).long(),
        test("groundhog2k", Family::Groundhog2k, Helm::Three, 1).long(),
        test("custom", Family::Custom, Helm::Three, 1).long(),
    ]
}

fn journey(world: &mut World, family: Family) {
    plain_helm::install(world, family, &plain_helm::values(world, family));
    take_over(world, family);
    first_upgrade(world, family);
    let password = rotate_password(world, family);
    rotate_cookie(world, family);

    world.delete();
    assert_eq!(world.releases(), [], "Helm has no release");
    world.install();
    assert_eq!(world.credentials().agree().password(), password);
    drain(world, &password);
}

fn take_over(world: &World, family: Family) {
    let pods = world.namespace.pods();
    if family == Family::Custom {
        // mqctl cannot write the profile for an unknown chart. The suite has described the chart in
        // its own.
        plain_helm::init(world, "other")
            .expect(78)
            .assert_stderr(&["dialect: custom", "mqctl credentials adopt other"]);
        assert_hidden(
            &world.mqctl(&["credentials", "adopt", NAME, "--yes", "-vv"]).expect(0).everything(),
        );
    } else {
        plain_helm::take_over(world);
        let again = plain_helm::init(world, NAME).expect(0);
        assert!(again.stdout.contains("nothing to write"), "{}", again.summary());
    }
    assert_eq!(world.credentials().agree().password(), PASSWORD);

    let plan = world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(2);
    for words in first_plan(family) {
        assert!(plan.stdout.contains(words), "{words}: {}", plan.summary());
    }
    assert_hidden(&plan.everything());
    assert_eq!(world.namespace.pods(), pods, "no pod was changed");
}

/// Returns what the first plan explains: the changes, and why the pods restart.
fn first_plan(family: Family) -> &'static [&'static str] {
    match family {
        Family::Stable | Family::Bitnami | Family::Bitnami8 => {
            &["keep Secret mq", "the pods restart to read", "delete Secret mq"]
        }
        Family::CloudPirates => &["secretKeyRef.name: mq -> mq-mqctl-credentials"],
        // The old ones stand there in clear.
        Family::Groundhog2k => &[
            "data.rabbitmq.conf: - default_pass = (masked)",
            "env[ERLANG_COOKIE].value: - (masked)",
            "env[ERLANG_COOKIE].valueFrom",
            "startupProbe.failureThreshold: 75",
        ],
        Family::Custom => {
            &["keep Secret mq-login", "the pods restart to read", "delete Secret mq-login"]
        }
    }
}

/// In a cluster, the container of an old pod restarts meanwhile, although its Secret has left the
/// release.
fn first_upgrade(world: &World, family: Family) {
    let before = world.namespace.pods();
    // mqctl cannot tell what else the Secret of an unknown chart holds, so its removal needs the
    // name.
    let consent = if family == Family::Custom { "--confirm=mq" } else { "--yes" };
    let run = world.start(&["upgrade", NAME, consent, "-v"]);
    if let [_, .., last] = &before[..] {
        world
            .namespace
            .until("the last pod is replaced", BOOT, |namespace| !namespace.pods().contains(last));
        // The command ends with the container.
        world
            .namespace
            .command(&["exec", "mq-0", "--", "sh", "-c", "kill 1"])
            .output()
            .expect("kubectl starts");
    }
    assert_hidden(&run.wait(STEP).expect(0).everything());

    assert_all_replaced(&before, &world.namespace.pods());
    let own_secret =
        world.namespace.object("secret", if family == Family::Custom { "mq-login" } else { NAME });
    // The chart of CloudPirates tells Helm to keep its Secret.
    assert_eq!(own_secret.is_null(), family != Family::CloudPirates, "{own_secret:#}");
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    world.mqctl(&["doctor", NAME]).expect(0);
}

#[track_caller]
fn assert_all_replaced(before: &[(String, String, u64)], after: &[(String, String, u64)]) {
    assert_eq!(before.len(), after.len(), "{before:?} {after:?}");
    for (old, new) in before.iter().zip(after) {
        assert!(
            old.0 == new.0 && old.1 != new.1,
            "{} was not replaced: {before:?} {after:?}",
            old.0
        );
    }
}

/// Checks that no probe fails afterwards, and returns the new password.
fn rotate_password(world: &World, family: Family) -> String {
    let before = world.namespace.pods();
    let watched = Watched::start(world);
    let rotated = world.mqctl(&["credentials", "rotate", NAME, "--yes"]).expect(0);

    let is_unready = polled(PROBED, Duration::from_secs(5), &mut || {
        !world.namespace.list("pods").iter().all(ready)
    });
    assert!(!is_unready, "a probe has failed: {:?}", world.namespace.pods());
    watched.assert_one_at_a_time();

    let after = world.namespace.pods();
    if family.restarts_for_a_password() {
        assert_all_replaced(&before, &after);
        assert!(
            after.iter().all(|(_, _, restarts)| *restarts == 0),
            "a probe has killed a container: {after:?}"
        );
        rotated.assert_stderr(&["restarted"]);
    } else {
        assert_eq!(after, before, "no pod was changed");
    }

    let password = world.credentials().agree().password().to_owned();
    let can_log_in = |password| {
        Broker::of(&world.namespace, "mq-0", password).try_session(async |_| Ok(())).is_ok()
    };
    assert_eq!([can_log_in(PASSWORD), can_log_in(&password)], [false, true]);
    password
}

fn rotate_cookie(world: &World, family: Family) {
    let before = world.credentials();
    let rotated = world.mqctl(&["credentials", "rotate", NAME, "--cookie", "--yes"]);
    if family == Family::Groundhog2k {
        rotated.expect(64).assert_stderr(&[
            "write the Erlang cookie to a volume only once",
            "nothing was changed",
        ]);
        return;
    }

    rotated.expect(0);
    assert_ne!(world.credentials().agree(), before);
    world.mqctl(&["credentials", "show", NAME]).expect(0);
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
        Self(Running::start(
            &mut world.namespace.command(&["get", "pods", "--watch", "--output", LINE]),
        ))
    }

    /// Checks that at most one of three brokers is down at any time, and that at least one serves
    /// clients.
    #[track_caller]
    fn assert_one_at_a_time(self) {
        self.0.signal("TERM");
        let seen = self.0.wait(Duration::from_secs(20)).stdout;
        let mut now: BTreeMap<&str, [bool; 2]> = BTreeMap::new();
        for line in seen.lines() {
            let fields: Vec<&str> = line.split('|').collect();
            let [name, _, ends, ready, runs] = fields[..] else { panic!("{line}") };
            now.insert(name, [!runs.is_empty() && ends.is_empty(), ready == "true"]);
            if now.len() == PODS.len() {
                let count = |what: usize| now.values().filter(|pod| pod[what]).count();
                assert!(count(0) + 1 >= PODS.len() && count(1) > 0, "at `{line}` in\n{seen}");
            }
        }
    }
}
