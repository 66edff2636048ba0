//! `mqctl migrate --chart builtin` switches a release of the Bitnami or stable chart in place.

mod afterward;
mod house_rules;
mod identity;
mod killed;
mod leave_bitnami;
pub(crate) mod shop;

use std::fs;

use serde_json::{Value, json};

use self::identity::Identity;
use crate::drill::ledger::{Ledger, Loss};
use crate::families::plain_helm::{self, assert_hidden};
use crate::harness::environment::{BITNAMI_IMAGE, Helm, UUTILS};
use crate::harness::family::Family;
use crate::harness::findings::{DOCTOR, problems};
use crate::harness::nodes::signal_broker;
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::running::{RunResult, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World, merge};

pub(crate) const SWITCH: [&str; 7] =
    ["migrate", NAME, "--chart", "builtin", "--yes", "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    let bitnami = |helm, brokers| Setup::family(Family::Bitnami, helm, brokers);
    // The core suite doesn't build this image.
    let with_own_image = |helm, brokers| bitnami(helm, brokers).with_tag(BITNAMI_IMAGE);

    vec![
        bitnami(Helm::Four, 1).test("switch in place", |world| one_broker(world)),
        bitnami(Helm::Four, 1)
            .with_tag(UUTILS)
            .test("switch in place, uutils", |world| one_broker(world))
            .long(),
        with_own_image(Helm::Four, 3)
            .test("leave Bitnami", |world| leave_bitnami::follow_the_page(world))
            .long()
            .needs_version("4.2.5"),
        Setup::family(Family::Stable, Helm::Three, 2)
            .test("switch the stable chart", |world| mirrored_pair(world))
            .long(),
        Setup::family(Family::Stable, Helm::Three, 3)
            .test("switch back after a hard stop", |world| back_after_a_hard_stop(world))
            .long(),
        with_own_image(Helm::Four, 1).test("switch, killed", |world| killed::run(world)).long(),
        with_own_image(Helm::Three, 1).test("ordinary after a switch", afterward::run).long(),
        with_own_image(Helm::Four, 1).test("house rules for pods", house_rules::run).long(),
    ]
}

fn one_broker(world: &World) {
    let service = json!({"type": "NodePort", "annotations": {"example.com/team": "shop"}});
    install(world, Family::Bitnami, json!({"service": service}));
    let ledger = Ledger::open(world);

    fail_and_then_switch(world, &ledger, "mq-0");
}

fn mirrored_pair(world: &World) {
    install(world, Family::Stable, json!({}));
    let policy = r#"'{"ha-mode": "all", "ha-sync-mode": "automatic"}'"#;
    world.namespace.shell("mq-0", &format!("rabbitmqctl set_policy ha-all ^classic {policy}"));
    let ledger = Ledger::open(world);

    // The other broker does boot on the new chart, so the old one gets back files that it wrote.
    fail_and_then_switch(world, &ledger, "mq-1");

    world.namespace.until("both classic queues have a mirror", BOOT, |namespace| {
        let mirrors = namespace.shell("mq-0", "rabbitmqctl list_queues synchronised_slave_pids");
        mirrors.matches("rabbit@").count() == 2
    });
}

/// The old brokers are killed before the first one has seen the others stop, so it won't boot alone.
fn back_after_a_hard_stop(world: &World) {
    install(world, Family::Stable, json!({}));
    let old_profile = plain_helm::take_over(world);
    let ledger = Ledger::open(world);
    drop(ledger.start_traffic());

    mqctl(world, &["migrate", NAME, "--chart", "builtin"]).expect(64);
    let draft = failing_in("mq-0", &profile_file(world, "mq.yaml.draft"));
    fs::write(world.work().join("profiles/mq.yaml.draft"), draft).unwrap();

    let run = world.start(&SWITCH);
    let until_stopping = |pod: &str| {
        let grace =
            || world.namespace.object("pod", pod)["metadata"]["deletionGracePeriodSeconds"].clone();
        assert!(becomes(BOOT, || grace() == 60), "{}", run.stderr());
    };
    until_stopping("mq-2");
    run.signal("STOP");
    for pod in ["mq-1", "mq-0"] {
        signal_broker(world, pod, "STOP");
    }
    run.signal("CONT");

    for pod in ["mq-1", "mq-0"] {
        until_stopping(pod);
        world.namespace.kubectl(&["delete", "pod", pod, "--now", "--wait=false"]);
    }

    let ran = run.wait(3 * BOOT);
    println!("{}", ran.stderr);
    ran.expect(78).assert_stderr(&["mqctl rolled the change back, and all"]);
    assert_on_old_chart(world, &old_profile);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

fn fail_and_then_switch(world: &World, ledger: &Ledger, failing_pod: &str) {
    let old_profile = plain_helm::take_over(world);
    let identity = Identity::of(world);

    let pods = world.namespace.pods();
    mqctl(world, &["migrate", NAME, "--chart", "builtin"]).expect(64);
    let remaining = world.namespace.pods();
    assert!(pods.iter().all(|pod| remaining.contains(pod)), "a broker restarted without consent");

    let draft = world.work().join("profiles/mq.yaml.draft");
    fs::write(&draft, failing_in(failing_pod, &profile_file(world, "mq.yaml.draft"))).unwrap();
    without_loss(ledger, || {
        mqctl(world, &SWITCH).expect(78).assert_stderr(&["mqctl rolled the change back"]);
    });
    assert_on_old_chart(world, &old_profile);
    identity.assert_kept(world);

    fs::remove_file(draft).expect("the user's edit outlives the failure");
    without_loss(ledger, || {
        mqctl(world, &SWITCH).expect(0);
    });
    assert_switched(world);
    identity.assert_kept(world);
    assert_eq!(profile_file(world, "mq.yaml.before-migrate"), old_profile);
}

/// Adds a fault that the trial broker can't find, because its pod has another name.
fn failing_in(pod: &str, draft: &str) -> String {
    let script = format!("test $(cat /proc/sys/kernel/hostname) != {pod}");
    let mut profile: Value = serde_yaml::from_str(draft).expect("the draft is YAML");
    profile["values"]["initContainers"] =
        json!([{"name": "fault", "command": ["sh", "-c", script]}]);
    serde_yaml::to_string(&profile).unwrap()
}

/// Installs the old chart with plain Helm and a quick readiness probe.
pub(crate) fn install(world: &World, family: Family, more_values: Value) {
    let image = |field| world.profile["image"][field].as_str().expect("an image");
    let mut values = plain_helm::values(world, family);
    values["image"] = plain_helm::image_values(image("repository"), image("tag"));

    // Bitnami's image boots once, without logging, only to set the password. Neither the next pod
    // nor the test may take that for the real start.
    let successes = if world.brokers().len() == 1 { 1 } else { 4 };
    let probe =
        json!({"initialDelaySeconds": 5, "periodSeconds": 3, "successThreshold": successes});
    merge(&mut values["readinessProbe"], probe);
    merge(&mut values, more_values);

    plain_helm::install_empty(world, family, &values);
    until_booted(world);
}

fn until_booted(world: &World) {
    world.namespace.until("the brokers have booted", BOOT, |namespace| {
        world.brokers().iter().all(|pod| namespace.log(pod).contains("Server startup complete"))
            && namespace.object("statefulset", NAME)["status"]["readyReplicas"]
                == world.profile["replicas"]
    });
}

/// Runs mqctl, prints its output, and checks that for secrets.
#[track_caller]
fn mqctl(world: &World, args: &[&str]) -> RunResult {
    let ran = world.mqctl(args);
    println!("$ mqctl {}\n{}{}", args.join(" "), ran.stderr, ran.stdout);
    assert_hidden(&ran.everything());
    ran
}

/// Publishes before and during `change`, and then consumes every confirmed message.
#[track_caller]
fn without_loss(ledger: &Ledger, change: impl FnOnce()) {
    let traffic = ledger.start_traffic();
    change();
    drop(traffic);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

#[track_caller]
fn profile_file(world: &World, name: &str) -> String {
    fs::read_to_string(world.work().join("profiles").join(name)).expect(name)
}

fn runs_builtin_chart(world: &World) -> bool {
    let pod = world.namespace.object("pod", "mq-0");
    let mut containers = pod["spec"]["initContainers"].as_array().into_iter().flatten();
    containers.any(|container| container["name"] == "start-gate")
}

#[track_caller]
fn assert_on_old_chart(world: &World, old_profile: &str) {
    assert!(!runs_builtin_chart(world));
    assert_eq!(profile_file(world, "mq.yaml"), old_profile);
    world.assert_healthy();
}

#[track_caller]
fn assert_switched(world: &World) {
    let profile = profile_file(world, "mq.yaml");
    println!("--- profiles/mq.yaml\n{profile}");
    assert_hidden(&profile);
    assert!(runs_builtin_chart(world));

    world.assert_healthy();
    mqctl(world, &["plan", NAME, "--detailed-exitcode"]).expect(0);
    let report = world.mqctl(&DOCTOR).json();
    let is_about_size = |finding: &Value| finding["code"] == "TWO-NODES";
    assert!(problems(&report).into_iter().all(is_about_size), "{report:#}");
}
