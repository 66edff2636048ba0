//! Rotating the password for charts whose probes log in must never leave all pods unready.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::{external_chart_profile, external_release, use_external_chart};
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];
const SOURCE: &str = "work/profiles/password.txt";
const NEW_PASSWORD: &str = "AnotherPasswordOf32LettersOrSo00";
const LOGIN: &str =
    "curl -f --user user:$RABBITMQ_PASSWORD 127.0.0.1:15672/api/health/checks/alarms";

fn probe(command: &str) -> Value {
    json!({"exec": {"command": ["/bin/bash", "-ec", command]}})
}

fn probed_by(command: &str) -> Value {
    let mut set = stateful_set_with_policy("OrderedReady", false);
    set["spec"]["template"]["spec"]["containers"][0]["livenessProbe"] = probe(command);
    set["status"]["readyReplicas"] = 3.into();
    set
}

/// A running release whose probes log in.
fn running(chart: &str, version: &str, more: &str) -> World {
    let world = World::installed();
    use_external_chart(&world, chart, more);
    world.object("release", &external_release(version));
    world.object("statefulset.prodmq", &probed_by(LOGIN));
    world
}

#[test]
fn refuses_a_new_password_until_an_upgrade_replaces_the_probes() {
    let world = running("bitnami", "16.0.16", "");
    let run = world.run(&ROTATE).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the probes of `prodmq` may log in with the password, so changing it would make every pod unready; nothing was changed
    hint: (1) replace the probes:
          mqctl upgrade prodmq
          (2) run the same command again
    hint: mqctl delete prodmq && mqctl credentials rotate prodmq && mqctl install prodmq
          # changes it with downtime, keeping the volumes
    ");

    // A pod that the rollout hasn't reached yet still has the old probe.
    world.object("statefulset.prodmq", &probed_by("rabbitmq-diagnostics -q ping"));
    let mut old = objects::pod("prodmq-0", &objects::running(true));
    old["spec"]["containers"][0]["readinessProbe"] = probe(LOGIN);
    world.object("pod.prodmq-0", &old);
    world.run(&ROTATE).assert_exit(78).assert_unchanged();

    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(true)));
    world.run(&ROTATE).assert_exit(0);
}

#[test]
fn does_not_suggest_an_upgrade_that_keeps_the_probes() {
    let tuned = running("bitnami", "16.0.16", ", readinessProbe: {periodSeconds: 5}");
    for world in [tuned, running("stable", "6.18.2", "")] {
        let run = world.run(&ROTATE).assert_exit(78);
        assert!(!run.stderr.contains("mqctl upgrade"), "{run}");
    }
}

#[test]
fn recognizes_probes_that_do_not_log_in() {
    let world = running("groundhog2k", "2.3.6", "");
    for (command, code) in [
        ("rabbitmq-diagnostics -q check_running", 0),
        ("grep -qs beam.smp /proc/[0-9]*/comm", 0),
        ("rabbitmqctl authenticate_user user $WORD", 78),
        ("rabbitmqctl status && curl -u user:$(< $RABBITMQ_PASSWORD_FILE) localhost:15672", 78),
        ("/scripts/alive", 78),
    ] {
        world.object("statefulset.prodmq", &probed_by(command));
        world.run(&["credentials", "rotate", "prodmq", "--dry-run"]).assert_exit(code);
    }

    let mut disabled = probed_by("");
    disabled["spec"]["template"]["spec"]["containers"][0]["livenessProbe"] =
        json!({"exec": {"command": ["true"]}});
    world.object("statefulset.prodmq", &disabled);
    world.run(&["credentials", "rotate", "prodmq", "--dry-run"]).assert_exit(0);
}

#[test]
fn adopt_refuses_a_new_password_too() {
    let world = running("stable", "6.18.2", "");
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), "unknown", PASSWORD));

    let run = world.run(&["credentials", "adopt", "prodmq", "--new-password", "--yes"]);

    let run = run.assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: mqctl delete prodmq && "), "{run}");
}

#[test]
fn changes_the_password_during_a_downtime() {
    let world = running("stable", "6.18.2", "");
    let refusal = world.run(&ROTATE).assert_exit(78);

    let mut last = String::new();
    for command in refusal.hint().split(" && ") {
        let args: Vec<&str> = command.split(' ').skip(1).chain(["--yes"]).collect();
        last = world.run(&args).assert_exit(0).stderr;
    }

    // No pod becomes ready until its broker has the password, so that must come first.
    let at = |words: &str| last.find(words).unwrap_or_else(|| panic!("no {words}: {last}"));
    assert!(at("Changed the password") < at("brokers are ready"), "{last}");
    let read = |path: &str| std::fs::read_to_string(world.path(path)).unwrap();
    let secret = read("cluster/secret.prodmq-mqctl-credentials");
    assert!(!secret.contains(&objects::base64(PASSWORD)) && !secret.contains("next-"), "{secret}");
    assert!(!read(SECRETS_FILE).contains(PASSWORD));
    world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
}

#[test]
fn each_rotation_during_a_downtime_makes_another_password() {
    let world = running("stable", "6.18.2", "");
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    let rotate = || {
        world.run(&ROTATE).assert_exit(0);
        std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap()
    };

    assert_ne!(rotate(), rotate());

    let install = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(install.stderr.contains("Changed the password"), "{install}");
    world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
}

#[test]
fn says_to_put_the_old_password_back_before_the_upgrade() {
    let world = running("bitnami", "16.0.16", "");
    let file = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    world.write(SECRETS_FILE, &file.replace(PASSWORD, NEW_PASSWORD));

    let run = world.run(&ROTATE).assert_exit(78);

    assert!(run.stderr.contains("hint: (1) put the old password back"), "{run}");
}

/// The password comes from a file that mqctl can't write.
fn with_source(chart: &str, version: &str) -> World {
    let world = running(chart, version, "");
    let source = "credentials: {password: {file: password.txt}}\n";
    world.profile("prodmq", &(external_chart_profile(chart, "") + source));
    world.write(SOURCE, PASSWORD);
    world
}

#[test]
fn the_first_refusal_lists_all_the_steps() {
    let world = with_source("bitnami", "16.0.16");
    assert_snapshot!(world.run(&ROTATE).assert_exit(78).stderr, @"
    error: the probes of `prodmq` may log in with the password, so changing it would make every pod unready; nothing was changed
    hint: (1) replace the probes:
          mqctl upgrade prodmq
          (2) put the new password in profiles/password.txt; (3) run the same command again
    hint: or, with downtime: (1) stop the brokers, keeping their volumes:
          mqctl delete prodmq
          (2) put the new password in profiles/password.txt; (3) start them with it:
          mqctl credentials rotate prodmq && mqctl install prodmq
    ");

    // The probes fail if the source is changed too early.
    world.write(SOURCE, NEW_PASSWORD);
    for pod in objects::PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
    }
    assert_snapshot!(world.run(&ROTATE).assert_exit(78).stderr, @"
    error: the probes of `prodmq` may log in with the password, so changing it would make every pod unready; nothing was changed
    hint: (1) put the old password back in profiles/password.txt for now; to see it:
          mqctl credentials show prodmq --reveal
          (2) replace the probes:
          mqctl upgrade prodmq
          (3) put the new password in profiles/password.txt; (4) run the same command again
    hint: mqctl delete prodmq && mqctl credentials rotate prodmq && mqctl install prodmq
          # changes it with downtime, keeping the volumes
    ");
}

#[test]
fn the_source_is_changed_during_the_downtime() {
    let world = with_source("stable", "6.18.2");
    assert_snapshot!(world.run(&ROTATE).assert_exit(78).stderr, @"
    error: the probes of `prodmq` may log in with the password, so changing it would make every pod unready; nothing was changed
    hint: (1) stop the brokers, keeping their volumes:
          mqctl delete prodmq
          (2) put the new password in profiles/password.txt; (3) start them with it:
          mqctl credentials rotate prodmq && mqctl install prodmq
    ");

    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.run(&ROTATE).assert_exit(78).assert_unchanged();
    world.write(SOURCE, NEW_PASSWORD);
    world.run(&ROTATE).assert_exit(0);
    let install = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(install.stderr.contains("Changed the password"), "{install}");
}

#[test]
fn a_stopped_release_is_started_first() {
    let world = with_source("bitnami", "16.0.16");
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    let run = world.run(&ROTATE).assert_exit(78);
    for step in ["(1) start the brokers", "(2) replace the probes", "(3) put the new password"] {
        assert!(run.stderr.contains(step), "{run}");
    }
}

#[test]
fn adopt_mentions_the_downtime_before_the_profile_is_edited() {
    let world = with_source("stable", "6.18.2");
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), "unknown", PASSWORD));

    let run = world.run(&["credentials", "adopt", "prodmq", "--new-password"]).assert_exit(78);
    assert!(run.stderr.contains("from the profile, then run:\n      mqctl delete prodmq"), "{run}");
}

#[test]
fn refuses_a_new_password_that_the_next_start_would_undo() {
    let world = running("groundhog2k", "2.3.6", "");
    let mut set = probed_by("rabbitmq-diagnostics -q ping");
    let hook = probe("rabbitmqctl change_password user $OLD");
    set["spec"]["template"]["spec"] =
        json!({"containers": [{"name": "rabbitmq", "lifecycle": {"postStart": hook}}]});
    world.object("statefulset.prodmq", &set);

    let run = world.run(&ROTATE).assert_exit(78);

    run.assert_unchanged();
    assert!(run.stderr.contains("would restore the old one"), "{run}");
}
