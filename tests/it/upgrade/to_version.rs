//! `mqctl upgrade --to`: a single plan that covers every version and updates the profile.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::versions::{flags_and_tags, on_mnesia};
use super::{brokers_say, refused};
use crate::fixtures::releases::DEPLOYED_MANIFEST;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

/// The version-dependent fields of a real broker's response.
const RECORDED: &str = include_str!("../../scenarios/upgrade/3.10.8.json");

/// A release whose brokers respond like RabbitMQ 3.10.8, but report this version.
fn running(version: &str) -> World {
    let tag = format!("{version}-management");
    let world = on_mnesia(&tag, &tag);
    brokers_say(
        &world,
        &serde_json::from_str::<Value>(&RECORDED.replace("3.10.8", version)).unwrap(),
    );
    world.profile("prodmq", &format!("{PROFILE}version: {version} # ours\n"));
    world
}

fn upgrade(world: &World, to: &str, more: &[&str]) -> Transcript {
    world.run(&[&["upgrade", "prodmq", "--yes", "--to", to], more].concat())
}

/// Returns the lines that the test added to the profile.
fn version_line(world: &World) -> String {
    std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap().replace(PROFILE, "")
}

fn steps(run: &Transcript) -> String {
    flags_and_tags(run).replace("-management", "")
}

/// Like [`running`], but the manifests show the image change, so the brokers restart.
pub(super) fn with_next_image(version: &str, next_version: &str) -> World {
    let manifest = |version| {
        DEPLOYED_MANIFEST.replace(
            "resources: {limits",
            &format!("image: 'rabbitmq:{version}-management', resources: {{limits"),
        )
    };

    let world = running(version);
    world.write("cluster/manifest", &manifest(version));
    world.object("next", &json!({"manifest": manifest(next_version)}));
    world
}

#[test]
fn writes_the_version_to_a_profile_that_inherits_everything() {
    for (inherited, written) in [
        ("version: 4.2.9", "version: 4.3.8"),
        ("image: {tag: 4.2.9-management}", "image: {tag: 4.3.8-management}"),
    ] {
        let world = running("4.2.9");
        let base = format!("{PROFILE}{inherited}\n");
        world.profile("_base", &base);
        world.profile("prodmq", "extends: _base.yaml\n");

        let run = upgrade(&world, "4.3.8", &[]);
        assert_eq!(version_line(&world), format!("{written}\nextends: _base.yaml\n"), "{run}");
        assert_eq!(std::fs::read_to_string(world.path("work/profiles/_base.yaml")).unwrap(), base);
    }
}

#[test]
fn shows_all_steps_from_3_10_as_one_plan() {
    let world = with_next_image("3.10.8", "3.11.28");
    let run = upgrade(&world, "4.3", &["--dry-run"]).assert_exit(0);
    assert_snapshot!(run.stdout, @r"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Test the change                        on a trial broker
      ~  Update profiles/prodmq.yaml            version: 4.3.8
      ·  Save the definitions                   to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Write Secret prodmq-mqctl-credentials  records the image tag 3.11.28-management; cookie and password unchanged
      ~  Upgrade the Helm release               1 object changed
           ~ StatefulSet/prodmq
               spec.template.spec.containers[rabbitmq].image: rabbitmq:3.10.8-management -> rabbitmq:3.11.28-management
      ~  Roll out the change                    prodmq-2, prodmq-1, prodmq-0: each must serve as well as before
      ~  Enable the 3.11 feature flags          all stable flags; can't be undone
      ~  Upgrade to 3.12.14-management          restarts 3 brokers
      ~  Enable the 3.12 feature flags          all stable flags; can't be undone
      ~  Upgrade to 3.13.7-management           restarts 3 brokers
      ~  Enable the 3.13 feature flags          all stable flags; can't be undone
      ~  Upgrade to 4.2.9-management            restarts 3 brokers
      ~  Enable the 4.2 feature flags           all stable flags; can't be undone
           The metadata will move from Mnesia to Khepri, and can't be moved back
           If a broker stops during the move, you may need a backup
      ~  Upgrade to 4.3.8-management            restarts 3 brokers

      Restarts   3 brokers, one at a time, in 5 rounds
      Clients    None are connected
      Messages   No queue holds transient messages right now
      Rollback   None, because RabbitMQ can't be downgraded

      Path: 3.10.8 → 3.11.28-management → 3.12.14-management → 3.13.7-management → 4.2.9-management → 4.3.8-management
      Or, to reach 4.3 without 5 upgrades, move the messages to a second release:
          mqctl migrate prodmq --chart builtin --image-tag 4.3.8-management

      No application is known to break.
      Not checked
        applications that are idle and have left no queue behind
        occasional messages over 16 MiB among smaller ones
        clients that count retries by republishing the `x-death` header
        advanced.config, the HTTP API, and the content of AMQP 1.0 frames

    warning: RabbitMQ does not support downgrades, so these volumes cannot go back to 3.10.8-management
    warning: this can't be undone without a backup, so create one first:
             mqctl backup create prodmq --repository backups
    ");
    assert_eq!(
        (run.changing_verbs(), version_line(&world).as_str()),
        (vec![], "version: 3.10.8 # ours\n")
    );
    let plan = upgrade(&world, "4.3", &["--dry-run", "-o", "json"]).assert_exit(0).json();
    assert_eq!([&plan["kind"], &plan["steps"][1]["detail"]], ["Plan", "version: 4.3.8"]);
}

#[test]
fn takes_all_steps_and_writes_the_profile() {
    for (from, to, expected, written) in [
        (
            "3.10.8",
            "4.3",
            "all 3.11.28 all 3.12.14 all 3.13.7 all 4.2.9 settle keep all khepri_db keep 4.3.8",
            "4.3.8",
        ),
        ("3.8.19", "3.9", "all 3.9.29", "3.9.29"),
        ("3.11.28", "4.0", "all 3.12.14 all 3.13.7 all 4.0.9", "4.0.9"),
        ("3.13.7", "4.1.3", "all 4.1.3", "4.1.3"),
    ] {
        let world = running(from);
        brokers_say(&world, &json!({"version": from, "flagsOff": ["a_flag"], "khepri": false}));
        assert_eq!(steps(&upgrade(&world, to, &[]).assert_exit(0)), expected);
        assert_eq!(version_line(&world), format!("version: {written} # ours\n"));
    }
}

#[test]
fn stops_at_the_first_failed_step_and_resumes_there() {
    let world = running("3.10.8");
    world.respond("kubectl * enable_feature_flag all*", 70, "", "Error: timeout");
    assert_eq!(steps(&upgrade(&world, "4.3.1", &[]).assert_exit(1)), "3.11.28 all");
    let profile = version_line(&world);
    assert_eq!(profile, "version: 4.3.1 # ours\n");
    let world = running("3.11.28");
    world.profile("prodmq", &format!("{PROFILE}{profile}"));
    refused(&world.run(&["install", "prodmq", "--yes"]), 78);
    assert_eq!(
        steps(&upgrade(&world, "4.3", &[]).assert_exit(0)),
        "3.12.14 all 3.13.7 all 4.2.9 settle keep all khepri_db keep 4.3.1"
    );
}

#[test]
fn refuses_impossible_versions_without_writing_the_profile() {
    let world = running("3.11.5");
    for malformed in ["4.2.9.1", "04.2"] {
        assert!(
            refused(&upgrade(&world, malformed, &[]), 64).contains("is not a RabbitMQ version")
        );
    }
    let mut all = vec![
        refused(&upgrade(&world, "latest", &[]), 64),
        refused(&upgrade(&world, "3.11.28-alpine", &[]), 65),
    ];
    all.extend(["3.10", "4.9", "4.3"].map(|to| refused(&upgrade(&world, to, &[]), 78)));
    all.push(refused(&upgrade(&running("3.10.8"), "3.12", &["--via", "3.11.2"]), 78));
    all.push(
        refused(&world.run(&["upgrade", "prodmq", "--to", "3.11.28"]), 64)
            .lines()
            .filter(|line| line.starts_with("error"))
            .collect(),
    );
    assert_snapshot!(all.join("\n"), @"
    $ mqctl upgrade prodmq --yes --to latest   [exit 64]
    error: `latest` is not a RabbitMQ version (expected something like 4.2); nothing was changed

    $ mqctl upgrade prodmq --yes --to 3.11.28-alpine   [exit 65]
    error: cannot write the image tag `3.11.28-alpine` to `profiles/prodmq.yaml`; nothing was changed
    hint: replace `version` with image: {tag: 3.11.28-alpine}   # in the profile; then try again

    $ mqctl upgrade prodmq --yes --to 3.10   [exit 78]
    error: `--to`: cannot go from 3.11 to 3.10: RabbitMQ does not support downgrades to an older series; nothing was changed
    see: mqctl explain VERSION-STEP

    $ mqctl upgrade prodmq --yes --to 4.9   [exit 78]
    error: `--to`: cannot go from 3.11 to 4.9: mqctl knows the upgrade paths from 3.8 to 4.4; beyond that, upgrade one minor version at a time; nothing was changed
    see: mqctl explain VERSION-STEP

    $ mqctl upgrade prodmq --yes --to 4.3   [exit 78]
    error: `version`: cannot go from 3.11.5-management to 4.3.8-management: upgrading past 3.11 requires 3.11.18 or later, not 3.11.5; nothing was changed
    hint: mqctl upgrade prodmq --to 3.11.28
          # run this first
    see: mqctl explain VERSION-STEP

    $ mqctl upgrade prodmq --yes --to 3.12 --via 3.11.2   [exit 78]
    error: `version`: cannot go from 3.10.8-management to 3.12.14-management: upgrading past 3.11 requires 3.11.18 or later, not 3.11.2; nothing was changed
    hint: mqctl upgrade prodmq --to 3.11.28
          # run this first
    see: mqctl explain VERSION-STEP

    error: `upgrade` needs confirmation, but mqctl is not running interactively; nothing was changed
    ");
    assert_eq!(version_line(&world), "version: 3.11.5 # ours\n");
}

#[test]
fn needs_whole_tags_for_other_images() {
    let world = on_mnesia("4.0.5-ours", "4.0.5-ours");
    brokers_say(&world, &json!({"version": "4.0.5", "khepri": false, "flagsOff": []}));
    for to in ["4.3", "4.3.8"] {
        assert!(refused(&upgrade(&world, to, &[]), 78).contains("--to TAG"));
    }
    let run = upgrade(&world, "4.3.8-ours", &["--via", "4.2.1-ours"]).assert_exit(0);
    assert_eq!(steps(&run), "4.2.1-ours settle keep all khepri_db keep 4.3.8-ours");
    assert_eq!(version_line(&world), "image: {tag: 4.3.8-ours}\n");
}

#[test]
fn plan_shows_the_steps_of_enable_feature_flags() {
    let world = on_mnesia("4.0.5", "4.3.8");
    refused(&world.run(&["plan", "prodmq"]), 78);
    let plan = world.run(&["plan", "prodmq", "--enable-feature-flags"]).assert_exit(0);
    let dry_run =
        world.run(&["upgrade", "prodmq", "--enable-feature-flags", "--dry-run"]).assert_exit(0);
    let titles =
        |run: &Transcript| run.stdout.lines().filter(|line| line.contains("~  Enable ")).count();
    assert_eq!([titles(&plan), titles(&dry_run)], [3, 3], "{plan}");
}

#[test]
fn warns_that_rabbitmq_3_can_drop_messages_of_streams() {
    let warns = |version: &str, has_streams: bool| {
        let world = with_next_image(version, "4.2.9");
        let mut answer: Value = serde_json::from_str(&RECORDED.replace("3.10.8", version)).unwrap();
        answer["hasStreams"] = json!(has_streams);
        brokers_say(&world, &answer);

        let run = upgrade(&world, "4.2", &["--dry-run"]).assert_exit(0);
        run.output().contains("can drop confirmed messages")
    };
    assert!(warns("3.13.7", true));
    assert!(!warns("3.13.7", false) && !warns("4.0.5", true));
}

#[test]
fn a_new_default_does_not_upgrade_an_existing_release() {
    for version in ["4.3.1", "4.2.1"] {
        let world = running(version);
        world.profile("prodmq", PROFILE);

        for command in ["plan", "status"] {
            let run = world.run(&[command, "prodmq"]);
            assert!(run.stdout.contains(&format!("RabbitMQ {version}")), "{run}");
            assert!(!run.stdout.contains("the profile specifies 4.3.8"), "{run}");
        }

        upgrade(&world, "4.3.8", &[]).assert_exit(0);
        assert!(version_line(&world).contains("version: 4.3.8\n"));
    }
}

#[test]
fn upgrades_past_the_tested_versions_with_a_warning() {
    for (from, to, expected, warning) in [
        ("4.3.8", "4.4", "all 4.4.1", "hasn't been tested with RabbitMQ 4.4"),
        ("4.4.1", "4.5.0", "all 4.5.0", "this version of mqctl"),
    ] {
        let world = running(from);
        brokers_say(&world, &json!({"version": from, "khepri": true, "flagsOff": ["new"]}));

        let run = upgrade(&world, to, &[]).assert_exit(0);
        assert_eq!(steps(&run), expected);
        assert_eq!(run.output().matches(warning).count(), 1, "{run}");
    }
}
