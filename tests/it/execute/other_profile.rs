//! A release belongs to one profile, and any other has to confirm with the release name.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::read_file;
use crate::fixtures::outages::all_brokers_waiting;
use crate::fixtures::plain_helm::{IMPORT_STABLE, installed_by_helm, stable};
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS, base64};
use crate::harness::world::{PROFILE, World};

const MISMATCH: &str = "release `prodmq` belongs to profile `prodmq`, not `dev`";

fn add_dev_profile(world: &World, fields: &str) {
    world.profile("dev", &format!("{PROFILE}release: prodmq\n{fields}"));
}

fn production() -> World {
    let world = World::with_secrets();
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    add_dev_profile(&world, "");
    world
}

#[test]
fn a_renamed_profile_confirms_once() {
    let world = production();
    let plan = world.run(&["plan", "dev"]).assert_exit(0);
    assert!(plan.stdout.contains(MISMATCH), "{plan}");

    let refused = world.run(&["upgrade", "dev", "--yes"]).assert_exit(64);
    refused.assert_unchanged();
    assert_snapshot!(refused.stderr, @r"
    test / rabbitmq / prodmq     Upgrade

      +  release   prodmq

      ~  Switch to profile `dev`  the release will no longer belong to `prodmq`

    warning: release `prodmq` belongs to profile `prodmq`, not `dev`; is `test` the right kube context?

    error: release `prodmq` belongs to profile `prodmq`, not `dev`; nothing was changed
    hint: check that you're using the right kube context:
          kubectl config get-contexts
    hint: if you renamed the profile, confirm with --confirm prodmq
    see: mqctl explain CONTEXT
    ");

    world.run(&["upgrade", "dev", "--confirm", "dev"]).assert_exit(64).assert_unchanged();
    world.run(&["upgrade", "dev", "--confirm", "prodmq"]).assert_exit(0);
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(64).assert_unchanged();
    world.run(&["stop", "dev", "--yes"]).assert_exit(0);
}

#[test]
fn a_destructive_plan_is_refused_with_the_name_of_the_owner() {
    let run = production().run(&["delete", "dev", "--purge", "--yes"]).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains(&format!("error: {MISMATCH}")), "{run}");
}

#[test]
fn any_profile_may_save_the_evidence_of_an_outage() {
    let world = all_brokers_waiting();
    world.record("profile", &json!("production"));

    let run = world.run(&["recover", "prodmq", "--evidence-only"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply"], "{run}");
}

#[test]
fn the_release_keeps_its_profile_until_a_purge() {
    let world = production();
    world.run(&["delete", "dev", "--confirm", "prodmq"]).assert_exit(0);
    world.run(&["install", "dev", "--yes"]).assert_exit(64).assert_unchanged();

    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    world.run(&["install", "dev", "--yes"]).assert_exit(0);
}

#[test]
fn a_takeover_records_the_profile_before_any_upgrade() {
    let world = installed_by_helm(&stable());
    world.run(&IMPORT_STABLE).assert_exit(0);
    assert_eq!(world.journal()["profile"], "prodmq");
}

#[test]
fn a_command_without_a_profile_is_not_affected() {
    let world = installed_by_helm(&stable());
    world.record("profile", &json!("production"));

    world.run(&["stop", "rabbitmq/prodmq", "--yes"]).assert_exit(0);
    assert_eq!(world.journal()["profile"], "production");
}

#[test]
fn without_a_journal_the_applied_profile_may_imply_the_name() {
    for (fields, exit_code) in [("", 64), ("release: prodmq\n", 0)] {
        let world = World::installed();
        let mut secret = objects::secret(COOKIE, PASSWORD);
        let applied = base64(&format!("{PROFILE}{fields}"));
        secret["metadata"]["annotations"]["mqctl/profile"] = applied.into();
        world.object("secret.prodmq-mqctl-credentials", &secret);
        add_dev_profile(&world, "");

        world.run(&["stop", "dev", "--yes"]).assert_exit(exit_code);
    }
}

#[test]
fn other_credentials_point_to_the_context_instead_of_a_rotation() {
    let world = production();
    add_dev_profile(&world, "credentials: {password: {env: DEV_PASSWORD}}\n");

    let run = world.run_with(("DEV_PASSWORD", "the-password-for-dev"), &["plan", "dev"]);
    assert_snapshot!(run.assert_exit(78).stderr, @"
    error: the password is not what `prodmq` was installed with; nothing was changed
                                    cookie      password
      dev.yaml                      -           set
      Secret in the cluster         e79a…46     another     <- differs
      release `prodmq` belongs to profile `prodmq`, not `dev`
    hint: check that you're using the right kube context:
          kubectl config get-contexts
    hint: use the cluster's credentials:
          mqctl credentials adopt dev
    see: mqctl explain CRED-MISMATCH
    ");
}

#[test]
fn any_other_mismatch_points_to_the_context_too() {
    let world = production();
    add_dev_profile(&world, "credentials: {username: developer}\n");

    let run = world.run(&["plan", "dev"]).assert_exit(78);
    assert!(run.stderr.contains(MISMATCH), "{run}");
    assert!(run.stderr.contains("kubectl config get-contexts"), "{run}");
}

#[test]
fn doctor_points_to_the_context_if_the_password_is_rejected() {
    let world = with_doctor_probes(production());
    for file in PODS.map(|pod| format!("cluster/probe.{pod}")) {
        world
            .write(&file, &read_file(&world, &file).replace(r#""login":true"#, r#""login":false"#));
    }
    add_dev_profile(&world, "credentials: {password: {env: DEV_PASSWORD}}\n");

    let run = world.run_with(("DEV_PASSWORD", "the-password-for-dev"), &["doctor", "dev"]);
    assert!(run.stdout.contains("fix:   kubectl config get-contexts"), "{run}");
    assert!(!run.stdout.contains("credentials adopt"), "{run}");
}
