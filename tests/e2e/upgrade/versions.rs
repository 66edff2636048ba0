//! Upgrades across several versions of RabbitMQ.

use std::time::Duration;

use serde_json::Value;

use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD, VIA_4_2, add_images};
use crate::harness::kills::kill_after;
use crate::harness::messages::with_messages;
use crate::harness::outage::ready;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::assert_back;

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("from 3.10: mirrored queues and a missing image", from_3_10).long(),
        Setup::builtin(Helm::Four, MNESIA, 1)
            .test("4.0 to 4.3 with one command", two_versions)
            .needs_version("4.2.5"),
        Test::new("3.12 to 4.3, killed", four_versions).long().needs_version("4.2.5"),
    ]
}

fn from_3_10() {
    let world = World::new("upgrade: from 3.10", Helm::Four, OLD, 1);
    let password = with_messages(&world);
    let mirror = r#"rabbitmqctl set_policy copies . '{"ha-mode": "all", "max-length": 99999}'"#;
    world.namespace.shell("mq-0", mirror);
    let plan = ["upgrade", NAME, "--to", "4.3", "--dry-run"];
    let refused = world.mqctl(&plan).expect(78);
    let refused = refused.assert_stderr(&["these policies mirror: `copies`"]);

    // The suggested command ends the mirroring, and keeps the rest of the policy.
    let (_, hint) = refused.stderr.lines().find_map(|line| line.split_once(" -- ")).unwrap();
    let words = shell_words::split(hint).unwrap();
    let mut ctl = vec!["ctl", NAME, "--confirm", NAME, "--"];
    ctl.extend(words.iter().map(String::as_str));
    world.mqctl(&ctl).expect(0);
    assert!(world.namespace.shell("mq-0", "rabbitmqctl list_policies").contains("max-length"));

    let planned = world.mqctl(&plan).expect(0);
    for version in ["3.11.28", "3.12.14", "3.13.7", "4.2.9", "4.3.8"] {
        assert!(planned.stdout.contains(&format!("{version}-management")), "{}", planned.summary());
    }
    assert_eq!(tag_in_profile(&world), OLD);

    let stopped = world.mqctl(&[
        "upgrade",
        NAME,
        "--to",
        KHEPRI,
        "--via",
        "3.11.99-missing",
        "--yes",
        "--timeout",
        "2m",
    ]);
    assert!(
        stopped.code != Some(0) && !stopped.stderr.contains("Enabled the 3.11 feature flags"),
        "{}",
        stopped.summary()
    );

    // The trial broker finds out before the release or the profile changes.
    stopped.assert_stderr(&["3.11.99-missing", "nothing was changed"]);
    assert_eq!(tag_in_profile(&world), OLD);
    assert_back(&world, &password);
}

fn tag_in_profile(world: &World) -> Value {
    let text = std::fs::read_to_string(world.work().join("profiles/mq.yaml")).expect("the profile");
    serde_json::from_str::<Value>(&text).expect("the profile is still JSON")["image"]["tag"].take()
}

/// A killed upgrade makes `status` exit with 4, even though the brokers are running.
#[track_caller]
fn assert_status(world: &World, exit_code: i32, version_and_store: &str) {
    let status = world.mqctl(&["status", NAME]).expect(exit_code);
    assert!(
        status.stdout.contains(&format!("RabbitMQ {version_and_store}")),
        "{}",
        status.summary()
    );
}

/// Each run is killed one step later than the previous one, including while the brokers are on
/// mixed versions.
fn four_versions() {
    add_images(&["3.12.13", "3.13.7"]);
    let mut world = World::new("upgrade: 3.12 to 4.3", Helm::Four, "3.12.13-management", 3);
    // With other tests running, each of these brokers takes 100 s to restart.
    world.set_field("/timeouts/boot", "10m".into());
    let password = with_messages(&world);
    let upgrade = ["upgrade", NAME, "--to", KHEPRI, VIA_4_2, "--yes", "--enable-feature-flags"];
    kill_after(&world, &upgrade, "Updated profiles/mq.yaml");
    assert_eq!(tag_in_profile(&world), KHEPRI);
    world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&["nothing was changed"]);
    kill_after(&world, &upgrade, "Upgraded the Helm release");
    kill_after(&world, &upgrade, "Enabled the 3.13 feature flags");
    assert_status(&world, 4, "3.13.7 (Mnesia)");
    kill_in_rollout(&world, &upgrade, "4.2.5-management");
    kill_after(&world, &upgrade, "Enabled the 4.2 feature flags");
    assert_status(&world, 4, "4.2.5 (Khepri)");
    world.mqctl(&upgrade).expect(0);
    assert_status(&world, 0, "4.3.6 (Khepri)");
    let again = world.mqctl(&upgrade).expect(0);
    assert!(again.stdout.contains("nothing to change"), "{}", again.summary());
    assert_back(&world, &password);
}

/// Kills mqctl when the first broker is ready with this image, and the last one still has the old
/// image.
fn kill_in_rollout(world: &World, args: &[&str], tag: &str) {
    let has_tag = |pod: &Value| {
        pod["spec"]["containers"][0]["image"].as_str().is_some_and(|one| one.ends_with(tag))
    };
    let run = world.start(args);
    world.namespace.until("mq-2 has the new version", Duration::from_secs(400), |namespace| {
        let pod = namespace.object("pod", "mq-2");
        has_tag(&pod) && ready(&pod)
    });
    run.signal("KILL");
    assert_eq!(run.wait(Duration::from_secs(20)).signal, Some(9));
    assert!(!has_tag(&world.namespace.object("pod", "mq-0")));
}

fn two_versions(world: &mut World) {
    let password = with_messages(world);

    world.set_field("/image/tag", KHEPRI.into());
    world.mqctl(&["upgrade", NAME, VIA_4_2, "--yes", "--enable-feature-flags"]).expect(0);
    assert_status(world, 0, "4.3.6 (Khepri)");
    assert_back(world, &password);
}
