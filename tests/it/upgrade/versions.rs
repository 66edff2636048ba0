//! RabbitMQ version changes.

use insta::assert_snapshot;
use serde_json::json;

use super::{broker_says, brokers_say, from_to, refused};
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const WITH_FLAGS: [&str; 4] = ["upgrade", "prodmq", "--yes", "--enable-feature-flags"];

#[test]
fn rejects_unsupported_version_steps() {
    let mnesia = json!({"version": "4.0.5", "khepri": false, "flagsOff": []});
    assert_snapshot!(refused(&from_to("4.0.5-management", "4.3.8-management", &mnesia).run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `image.tag`: cannot go from 4.0.5-management to 4.3.8-management: this cluster stores its metadata in Mnesia, and 4.3 would lose it while every pod stays Ready; nothing was changed
    hint: mqctl upgrade prodmq --enable-feature-flags
          # plans all necessary steps
    see: mqctl explain VERSION-STEP
    ");
    let khepri = json!({"version": "4.0.5", "khepri": true, "flagsOff": []});
    assert_snapshot!(refused(&from_to("4.0.5-management", "4.3.8-management", &khepri).run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `image.tag`: cannot go from 4.0.5-management to 4.3.8-management: this upgrade takes several steps: 4.2, then 4.3; nothing was changed
    hint: mqctl upgrade prodmq --enable-feature-flags
          # plans all necessary steps
    see: mqctl explain VERSION-STEP
    ");
    let flags = json!({"version": "4.0.5", "khepri": false, "flagsOff": ["rabbitmq_4.0.0"]});
    assert_snapshot!(refused(&from_to("4.0.5", "4.2.1", &flags).run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `image.tag`: cannot go from 4.0.5 to 4.2.1: stable feature flags are not enabled: rabbitmq_4.0.0; nothing was changed
    hint: mqctl upgrade prodmq --enable-feature-flags
          # plans all necessary steps
    see: mqctl explain VERSION-STEP
    ");
    assert_snapshot!(refused(&from_to("4.0.5", "3.13.7", &khepri).run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `image.tag`: cannot go from 4.0.5 to 3.13.7: RabbitMQ does not support downgrades to an older series; nothing was changed
    hint: image: {tag: 4.0.5}   # in the profile
    see: mqctl explain VERSION-STEP
    ");
    assert!(
        refused(&from_to("4.0.5", "latest", &khepri).run(&UPGRADE), 78)
            .contains("mqctl cannot tell the RabbitMQ version")
    );
}

#[test]
fn hint_names_version_if_the_profile_has_it() {
    for (from, hint) in [
        ("4.0.5-management", "version: 4.0.5"),
        ("4.0.5", "replace `version` with image: {tag: 4.0.5}"),
    ] {
        let world =
            from_to(from, "3.13.7", &json!({"version": "4.0.5", "khepri": false, "flagsOff": []}));
        world.profile("prodmq", &format!("{PROFILE}version: 3.13.7\n"));
        let text = refused(&world.run(&UPGRADE), 78);
        assert!(text.contains(&format!("hint: {hint}   #")), "{text}");
    }
}

/// An upgrade from 4.0 was interrupted after the pod with the highest ordinal had started with 4.1.
fn half_way(wished: &str) -> World {
    let world = from_to(
        "4.0.5-management",
        wished,
        &json!({"version": "4.0.5", "khepri": false, "flagsOff": []}),
    );
    let secret =
        std::fs::read_to_string(world.path("cluster/secret.prodmq-mqctl-credentials")).unwrap();
    let intended = secret.replace(r#"image-tag":"4.0.5"#, r#"image-tag":"4.1.2"#);
    world.write("cluster/secret.prodmq-mqctl-credentials", &intended);
    broker_says(
        &world,
        "prodmq-2",
        &json!({"version": "4.1.2", "khepri": false, "flagsOff": ["rabbitmq_4.1.0"]}),
    );
    world
}

#[test]
fn rejects_a_downgrade_after_a_partial_upgrade() {
    let world = half_way("4.0.5-management");
    assert_snapshot!(refused(&world.run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `image.tag`: cannot go to 4.0.5-management while `prodmq-0` is running 4.0.5, `prodmq-1` is running 4.0.5, `prodmq-2` is running 4.1.2: RabbitMQ does not support downgrades to an older series; nothing was changed
    hint: image: {tag: 4.1.2-management}   # in the profile
    see: mqctl explain VERSION-STEP
    ");
    for verb in ["install", "plan"] {
        assert!(
            refused(&world.run(&[verb, "prodmq"]), 78).contains("`prodmq-2` is running 4.1.2"),
            "{verb}"
        );
    }
    // Even if Helm itself was interrupted, what counts is the version that the brokers are running.
    world.object("release", &objects::release("pending-upgrade", "2"));
    assert!(refused(&world.run(&UPGRADE), 78).contains("does not support downgrades"));
    let page = half_way("4.1.2-management").run(&["status", "prodmq"]).assert_exit(0).stdout;
    assert!(page.contains("RabbitMQ 4.0.5 and 4.1.2 (Mnesia)"), "{page}");
    // The newer pod never booted, so its volume is as the older version left it.
    let world = half_way("4.0.5-management");
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::without_image()));
    assert_eq!(world.run(&UPGRADE).assert_exit(0).changing_verbs()[..2], ["apply", "upgrade"]);
}

#[test]
fn completes_a_partial_upgrade_before_the_next() {
    for status in ["deployed", "pending-upgrade"] {
        let world = half_way("4.1.2-management");
        world.object("release", &objects::release(status, "2"));
        let run = world.run(&UPGRADE).assert_exit(0);
        assert!(run.changing_verbs().contains(&"upgrade"), "{status}: {run}");
    }
    assert_snapshot!(refused(&half_way("4.3.8-management").run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `image.tag`: cannot go to 4.3.8-management while `prodmq-0` is running 4.0.5, `prodmq-1` is running 4.0.5, `prodmq-2` is running 4.1.2: this cluster stores its metadata in Mnesia, and 4.3 would lose it while every pod stays Ready; nothing was changed
    hint: mqctl upgrade prodmq --enable-feature-flags
          # plans all necessary steps
    see: mqctl explain VERSION-STEP
    ");
    let world = half_way("4.3.8-management");
    brokers_say(&world, &json!({"version": "4.2.1", "khepri": true, "flagsOff": []}));
    broker_says(&world, "prodmq-1", &json!({"version": "4.2.1", "khepri": false}));
    assert!(refused(&world.run(&UPGRADE), 78).contains("stores its metadata in Mnesia"));
}

#[test]
fn waits_for_an_interrupted_rollout_unless_a_pod_is_stuck() {
    let world = half_way("4.3.8-management");
    let mut set = objects::stateful_set(2, "another");
    set["status"]["updatedReplicas"] = 1.into();
    world.object("statefulset.prodmq", &set);
    world.remove("cluster/pod.prodmq-1");
    let upgrade = |flag| world.run(&[&WITH_FLAGS[..], &[flag]].concat());
    assert!(upgrade("--dry-run").assert_exit(0).stdout.contains("rollout of 4.1.2-management"));
    assert_eq!(upgrade("--timeout=1s").assert_exit(75).changing_verbs(), [""; 0]);
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::without_image()));
    refused(&upgrade("--dry-run"), 78);
}

#[test]
fn accepts_a_supported_version_step() {
    let ready = json!({"version": "4.2.1", "khepri": true, "flagsOff": []});
    let run = from_to("4.2.1", "4.3.8", &ready).run(&UPGRADE).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply", "upgrade", "annotate"], "{run}");
}

#[test]
fn install_plans_the_same_steps_as_upgrade() {
    for world in [wanting_more_memory(), on_mnesia("4.0.5", "4.3.8")] {
        let [install, upgrade] = ["install", "upgrade"].map(|command| {
            let args = [command, "prodmq", "--dry-run", "--enable-feature-flags"];
            world.run(&args).assert_exit(0).stdout
        });
        assert_eq!(install, upgrade);
    }
}

#[test]
fn a_reinstall_cannot_change_the_series() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.profile("prodmq", &format!("{PROFILE}version: 4.4.1\n"));

    let error = refused(&world.run(&["install", "prodmq", "--yes", "--enable-feature-flags"]), 78);
    assert!(error.contains("were written by 4.3.8"), "{error}");
}

pub(super) fn on_mnesia(version: &str, to: &str) -> World {
    let answer = json!({"version": version, "khepri": false, "flagsOff": ["stream_filtering"]});
    let world = from_to(version, to, &answer);
    for name in objects::PODS {
        let mut pod = objects::pod(name, &objects::running(true));
        pod["spec"]["containers"] =
            json!([{"name": "rabbitmq", "image": format!("rabbitmq:{version}")}]);
        world.object(&format!("pod.{name}"), &pod);
    }
    world
}

/// Returns the enabled feature flags and the image tags that Helm got, in order.
pub(super) fn flags_and_tags(run: &Transcript) -> String {
    let mut words = Vec::new();
    for call in run.plan_changes() {
        match call.verb() {
            "exec" => words.extend(call.args.last().unwrap().rsplit(':').next()),
            "upgrade" => words
                .push(call.stdin.split_once(r#""tag":""#).unwrap().1.split('"').next().unwrap()),
            _ => {}
        }
    }
    words.join(" ")
}

#[test]
fn enables_flags_before_each_version() {
    for (from, to, expected) in [
        ("4.2.1", "4.3.8", "settle keep all khepri_db keep 4.3.8 all"),
        (
            "4.0.5",
            "4.3.8-alpine",
            "all 4.2.9-alpine settle keep all khepri_db keep 4.3.8-alpine all",
        ),
        (
            "3.10.8",
            "4.3.8",
            "all 3.11.28 all 3.12.14 all 3.13.7 all 4.2.9 settle keep all khepri_db keep 4.3.8 all",
        ),
    ] {
        assert_eq!(flags_and_tags(&on_mnesia(from, to).run(&WITH_FLAGS).assert_exit(0)), expected);
    }
}

#[test]
fn stays_on_4_2_if_khepri_cannot_be_enabled() {
    let world = on_mnesia("4.0.5", "4.3.8");
    world.respond("kubectl * enable_feature_flag khepri_db*", 70, "", "Error: migration failed");
    assert_eq!(
        flags_and_tags(&world.run(&WITH_FLAGS).assert_exit(1)),
        "all 4.2.9 settle keep all khepri_db"
    );
}

#[test]
fn needs_intermediate_tags_for_other_images() {
    let world = on_mnesia("4.0.5", "4.3.8-ours");
    assert!(
        refused(&world.run(&WITH_FLAGS), 78).contains("--via TAG with a tag that starts with 4.2")
    );
    let via = |tag| world.run(&[&WITH_FLAGS[..], &["--via", tag]].concat());
    for tag in ["4.1.3", "4.3.0", "latest"] {
        refused(&via(tag), 64);
    }
    assert_eq!(
        flags_and_tags(&via("4.2.1-ours").assert_exit(0)),
        "all 4.2.1-ours settle keep all khepri_db keep 4.3.8-ours all"
    );
}

#[test]
fn checks_the_version_of_the_pods_if_the_secret_is_missing() {
    let world = on_mnesia("4.0.5", "4.3.8");
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    world.object(
        "runs-with",
        &objects::broker_credentials(Some(objects::COOKIE), objects::PASSWORD, objects::PASSWORD),
    );
    for verb in ["install", "upgrade"] {
        let text = refused(&world.run(&[verb, "prodmq", "--yes"]), 78);
        assert!(text.contains("VERSION-STEP"), "{text}");
    }
}

#[test]
fn never_rolls_an_interrupted_version_step_back() {
    let world = half_way("4.1.2-management");
    world.object("release", &objects::release("pending-upgrade", "2"));
    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(
        !run.changing_verbs().contains(&"rollback") && run.stderr.contains("Saved the definitions"),
        "{run}"
    );
}

#[test]
fn rejects_a_version_step_if_policies_or_queues_are_unknown() {
    for (from, to) in [("3.13.7", "4.0.5"), ("4.2.1", "4.3.8")] {
        let world = from_to(from, to, &json!({"version": from, "khepri": false, "flagsOff": []}));
        world.refuse("kubectl * exec *prodmq-1 *mqctl_traffic:sample*", "out of memory");
        world.object("traffic.prodmq-0", &json!({"members": ["rabbit@prodmq-1"]}));

        let text = refused(&world.run(&WITH_FLAGS), 78);
        assert!(text.contains("not all brokers reported their queues"), "{text}");
    }
}

#[test]
fn offers_all_version_steps_at_a_terminal() {
    let world = on_mnesia("4.0.5", "4.3.8");
    world.object("next", &json!({"manifest": DEPLOYED_MANIFEST.replace("512Mi", "1Gi")}));
    let mut session = at_terminal(&world, &["upgrade", "prodmq"]);
    let page =
        session.exp_string("Continue?").unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        page.contains("Enable the 4.2 feature flags")
            && page.contains("Upgrade to 4.3.8 restarts 3 brokers"),
        "{page}"
    );
    session.send_line("n").unwrap();
    assert_eq!(read_until_exit(session).1, 1);
    assert_eq!(world.calls().iter().filter(|call| !call.is_read()).count(), 0);
}

#[test]
fn says_what_to_do_about_a_version_that_is_too_old() {
    let world = World::installed();
    for name in objects::PODS {
        let pod = objects::pod(name, &objects::running(true)).to_string();
        world.write(
            &format!("cluster/pod.{name}"),
            &pod.replace(mqctl::profile::Image::TAG, "3.8.2"),
        );
    }
    for command in ["status", "doctor", "recover", "plan"] {
        let run = world.run(&[command, "prodmq"]).assert_exit(78);
        assert!(run.stderr.contains("first upgrade the image to 3.8.34"), "{run}");
    }

    let empty = World::with_secrets();
    empty.profile("prodmq", &format!("{PROFILE}version: 3.8.2\n"));
    let error = refused(&empty.run(&["install", "prodmq", "--yes"]), 78);
    assert!(error.contains("needs RabbitMQ 3.8.19 or later"), "{error}");
}
