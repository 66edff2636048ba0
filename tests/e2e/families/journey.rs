//! One journey per family: plain Helm, takeover, upgrade, new password, new Erlang cookie, delete
//! and install. No messages are lost.

use std::time::Duration;

use super::plain_helm::{self, PASSWORD, assert_hidden};
use crate::harness::amqp::Broker;
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::kills::STEP;
use crate::harness::messages::drain;
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::running::polled;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

/// Longer than a pod stays ready after its probe begins to fail.
const PROBED: Duration = Duration::from_secs(60);

pub(super) fn tests() -> Vec<Test> {
    let test = |name: &str, family, helm, brokers| {
        Setup::family(family, helm, brokers)
            .test(&format!("journey: {name}"), move |world| journey(world, family))
    };
    // The drill covers clusters for the other families.
    vec![
        test("stable", Family::Stable, Helm::Four, 3).long(),
        test("bitnami", Family::Bitnami, Helm::Four, 1).long(),
        test("version 8 of Bitnami", Family::Bitnami8, Helm::Three, 1).long(),
        test("groundhog2k", Family::Groundhog2k, Helm::Three, 1).long(),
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
    plain_helm::take_over(world);
    let again = plain_helm::init(world, NAME).expect(0);
    assert!(again.stdout.contains("nothing to write"), "{}", again.summary());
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
            &["Keep Secret mq", "The pods will restart to read"]
        }
        Family::CloudPirates => &["secretKeyRef.name: mq -> mq-mqctl-credentials"],
        // The old manifest has the secrets in plain text.
        Family::Groundhog2k => &[
            "data.rabbitmq.conf: - default_pass = (masked)",
            "env[ERLANG_COOKIE].value: - (masked)",
            "env[ERLANG_COOKIE].valueFrom",
            "startupProbe.failureThreshold: 75",
        ],
    }
}

/// With multiple brokers, an old pod's container restarts partway through, after its Secret has
/// been removed from the release.
fn first_upgrade(world: &World, family: Family) {
    let before = world.namespace.pods();
    let run = world.start(&["upgrade", NAME, "--yes", "-v"]);
    if let [_, .., last] = &before[..] {
        world
            .namespace
            .until("the last pod is replaced", BOOT, |namespace| !namespace.pods().contains(last));
        // The command dies with the container.
        world
            .namespace
            .command(&["exec", "mq-0", "--", "sh", "-c", "kill 1"])
            .output()
            .expect("kubectl starts");
    }
    assert_hidden(&run.wait(STEP).expect(0).everything());

    assert_all_replaced(&before, &world.namespace.pods());
    // The groundhog2k chart has no such Secret.
    assert_eq!(world.namespace.object("secret", NAME).is_null(), family == Family::Groundhog2k);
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
    let rotate = ["credentials", "rotate", NAME, "--yes"];
    if family == Family::Stable {
        // Its probes log in, and no value can replace them.
        world.mqctl(&rotate).expect(78);
        world.delete();
        world.mqctl(&rotate).expect(0);
        world.install();
    } else {
        world.mqctl(&rotate).expect(0);
        assert_eq!(world.namespace.pods(), before, "no pod was changed");
    }

    let is_unready = polled(PROBED, Duration::from_secs(5), &mut || {
        !world.namespace.list("pods").iter().all(ready)
    });
    assert!(!is_unready, "a probe has failed: {:?}", world.namespace.pods());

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
            "only write the Erlang cookie to a volume once",
            "nothing was changed",
        ]);
        return;
    }

    rotated.expect(0);
    assert_ne!(world.credentials().agree(), before);
    world.mqctl(&["credentials", "show", NAME]).expect(0);
}
