//! What `mqctl recover` prints and rejects. It only saves the evidence.

use insta::assert_snapshot;

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::charts::use_external_chart;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{all_brokers_waiting, erase_volume, ordered_deadlock};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::world::World;

#[test]
fn rejects_strategies_that_contradict_the_evidence() {
    for strategy in ["together", "forget", "khepri-standalone", "force-boot", "repair"] {
        let world = all_brokers_waiting();
        let run = world
            .run(&["recover", "prodmq", "--strategy", strategy, "--confirm", "prodmq"])
            .assert_exit(78);
        assert_eq!(
            run.changing_verbs(),
            ["apply"],
            "the evidence is kept, and nothing else done: {run}"
        );
        assert!(
            run.stderr.contains(&format!("error: cannot use the `{strategy}` strategy: ")),
            "{run}"
        );
    }
}

#[test]
fn suggests_a_purge_if_no_strategy_is_possible() {
    let world = all_brokers_waiting();
    PODS.iter().for_each(|pod| erase_volume(&world, pod));
    let told = |args: &[&str]| {
        let run = world.run(args).assert_exit(78);
        run.stderr
            .lines()
            .skip_while(|line| !line.starts_with("error: "))
            .collect::<Vec<_>>()
            .join("\n")
    };
    let forced = ["force-boot", "prodmq", "--broker", "prodmq-2", "--confirm", "prodmq"];
    assert_snapshot!([told(&RECOVER_AUTO), told(&forced)].join("\n"), @"
    error: no recovery strategy is possible: no volume contains data, so there is nothing to recover; nothing was changed
    hint: mqctl rebuild prodmq
          # last resort: loses all messages, and imports the last saved definitions
    error: cannot use the `force-boot` strategy: no volume contains data, so there is nothing to recover; nothing was changed
    hint: mqctl rebuild prodmq
          # last resort: loses all messages, and imports the last saved definitions
    ");
}

#[test]
fn suggests_no_purge_if_a_volume_is_unread() {
    let world = all_brokers_waiting();
    PODS[1..].iter().for_each(|pod| erase_volume(&world, pod));
    world.respond("*exec*prodmq-0*", 1, "", "error: unable to upgrade connection");
    world.respond(
        "*create --*<*-mqctl-reader-*",
        1,
        "",
        "Error from server (Forbidden): pods is forbidden",
    );
    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    assert!(run.stderr.contains("none of the readable volumes contain data"), "{run}");
    assert!(!run.stderr.contains("--purge") && !run.stderr.contains("mqctl rebuild"), "{run}");
}

#[test]
fn lists_strategies_without_a_terminal() {
    let run = all_brokers_waiting().run(&["recover", "prodmq"]).assert_exit(64);
    assert_eq!(run.changing_verbs(), ["apply"], "the evidence is kept: {run}");
    assert_snapshot!(abbreviate(&recovery_summary(&run)), @r#"
    (the strategies if prodmq-1 and prodmq-2 tie)

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    error: `--strategy` is required when running non-interactively; no broker was started or stopped
    hint: mqctl recover prodmq --strategy auto --yes
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    "#);
}

#[test]
fn dry_run_changes_nothing() {
    let run = all_brokers_waiting().run(&["recover", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout, @r"
    test / rabbitmq / prodmq     Recovery: start the newest broker first

      ~  Hold back prodmq-0  at the start gate (ConfigMap prodmq-hold)
      ~  Unblock prodmq-1    loads its own metadata instead of waiting for its peers; no restart
      ·  Wait for 3 brokers  up to 10m
    ");
}

#[test]
fn plan_note_and_dialog_contain_no_secrets() {
    let world = all_brokers_waiting();
    let script =
        world.run(&["recover", "prodmq", "--strategy", "auto", "--dry-run", "-v"]).assert_exit(0);
    let run = world.run(&[&RECOVER_AUTO[..], &["-vv"]].concat()).assert_exit(0);
    for text in [script.to_string(), run.stdout.clone(), run.stderr.clone()] {
        for canary in [COOKIE, PASSWORD, &objects::base64(COOKIE), &objects::base64(PASSWORD)] {
            assert!(!text.contains(canary), "{text}");
        }
    }
}

#[test]
fn names_missing_permissions() {
    let world = all_brokers_waiting();
    let denied = r#"{"spec":{"resourceAttributes":{"verb":"delete","resource":"statefulsets"}},"status":{"allowed":false}}"#;
    world.respond("*create*SelfSubjectAccessReview*", 0, denied, "");
    let run = world.run(&RECOVER_AUTO).assert_exit(77);
    run.assert_unchanged();
    assert!(run.stderr.contains("delete statefulsets"), "{run}");
}

/// Only `install` can create it, and it starts all brokers together.
#[test]
fn rejects_a_release_without_a_statefulset() {
    let without_set = |world: World| {
        world.remove("cluster/statefulset.prodmq");
        PODS.iter()
            .for_each(|pod| drop(std::fs::remove_file(world.path(&format!("cluster/pod.{pod}")))));
        let run = world.run(&RECOVER_AUTO).assert_exit(78);
        run.stderr
            .lines()
            .skip_while(|line| !line.starts_with("error: "))
            .collect::<Vec<_>>()
            .join("\n")
    };
    assert_snapshot!(without_set(ordered_deadlock()), @"
    error: StatefulSet `prodmq` does not exist, and mqctl has no saved copy; nothing was changed
    hint: mqctl install prodmq
          # creates it and starts all brokers together
    ");
    let other = all_brokers_waiting();
    use_external_chart(&other, "bitnami", "");
    assert_snapshot!(without_set(other), @"
    error: StatefulSet `prodmq` does not exist, and mqctl has no saved copy; installing would start all brokers together, which is unsafe: it would load prodmq-0's copy and lose queues and users created after it stopped; nothing was changed
    hint: values: {podManagementPolicy: OrderedReady}   # set this in the profile so that only prodmq-0 starts
    hint: mqctl install prodmq --timeout 1m
          once that times out, run
          mqctl recover prodmq
    ");
}
