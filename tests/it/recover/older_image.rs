//! Somebody put an older image in the StatefulSet during an outage, and no pod has it yet.

use serde_json::json;

use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::{FORCE_BOOT, RECOVER_AUTO};
use crate::fixtures::outages::{ordered_deadlock, unmanaged_deadlock};
use crate::fixtures::releases::with_flux;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const FLAG: &str = "'rabbitmq_4.0.0'";

/// The volumes have this feature `flag`, and `prodmq-0` still has the image with this `tag`.
fn with_pending_image(world: World, flag: &str, tag: &str) -> World {
    for pod in PODS {
        let file = format!("cluster/probe.{pod}");
        let probe = std::fs::read_to_string(world.path(&file)).unwrap();
        world.write(&file, &probe.replace("[quorum_queue,", &format!("[{flag},")));
    }

    let mut pod = objects::pod("prodmq-0", &objects::running(false));
    pod["spec"]["containers"][0]["image"] = json!(format!("rabbitmq:{tag}"));
    world.object("pod.prodmq-0", &pod);

    edit_object(&world, "statefulset.prodmq", |set| {
        let containers = set["spec"]["template"]["spec"]["containers"].as_array_mut().unwrap();
        containers.last_mut().unwrap()["image"] = json!("rabbitmq:3.10.8");
    });
    world
}

/// Checks that the fix has these words in both commands, and that neither points to the other.
#[track_caller]
fn assert_both_name(world: &World, words: &[&str]) {
    let refusal = world.run(&RECOVER_AUTO).assert_exit(78);
    let report = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    let first = &report["findings"][0];
    assert_eq!(first["code"], "VERSION-STEP", "{report:#}");

    for text in [refusal.stderr.clone(), first.to_string()] {
        assert!(words.iter().all(|word| text.contains(word)), "{text}");
        assert!(text.contains("would get RabbitMQ 3.10") && !text.contains("delete pod"), "{text}");
    }
    assert!(!refusal.stderr.contains("mqctl doctor"), "{refusal}");

    let findings = report["findings"].as_array().unwrap();
    let mut first_steps = findings.iter().map(|finding| &finding["steps"][0]["command"]);
    assert!(first_steps.all(|command| command != "mqctl recover prodmq"), "{report:#}");
}

#[test]
fn recover_and_doctor_say_which_image_to_put_in_the_profile() {
    for (flag, tag) in [(FLAG, "4.0.5"), ("message_containers", "3.13.7")] {
        let world = with_pending_image(ordered_deadlock(), flag, tag);
        assert_both_name(&world, &[tag, "profile", "mqctl upgrade prodmq"]);
    }
}

#[test]
fn without_a_profile_they_name_the_object_or_its_git_source() {
    let world = with_pending_image(unmanaged_deadlock(), FLAG, "4.0.5");
    assert_both_name(&world, &["rabbitmq:4.0.5", "statefulset"]);

    let world = with_flux(world, &json!({}), &json!({}));
    assert_both_name(&world, &["4.0.5", "in the Git source of"]);
}

#[test]
fn naming_a_strategy_does_not_start_the_older_image() {
    let world = with_pending_image(ordered_deadlock(), FLAG, "4.0.5");
    let together = ["recover", "prodmq", "--strategy", "together", "--yes"];
    for command in [&together[..], &FORCE_BOOT] {
        let run = world.run(command).assert_exit(78);
        assert!(run.stderr.contains("4.0.5") && !run.stderr.contains("Recreate"), "{run}");
    }
}
