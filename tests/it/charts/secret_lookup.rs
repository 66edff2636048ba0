//! `PASSWORDS ERROR` from a chart that looks up its Secret. mqctl renders it again with access to
//! the cluster.

use insta::assert_snapshot;

use crate::fixtures::charts::{external_release, rendered_revision, use_external_chart};
use crate::harness::world::World;

const ERROR: &str = "Error: UPGRADE FAILED: execution error at (rabbitmq/templates/secrets.yaml:18:20): \nPASSWORDS ERROR: You must provide your current passwords when upgrading the release.\n    'auth.password' must not be empty, please add '--set auth.password=$RABBITMQ_PASSWORD' to the command.";

/// A chart that finds no Secret in a dry run without cluster access.
fn looks_up() -> World {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    world.respond("helm upgrade * --dry-run --output json *", 1, "", ERROR);
    world
}

#[test]
fn renders_again_with_cluster_access_if_needed() {
    let run = looks_up().run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    run.assert_unchanged();
    assert!(run.stdout.contains("nothing to change"), "{run}");
    let looked = |arg: &String| arg == "--dry-run=server";
    assert_eq!(
        run.calls
            .iter()
            .filter(|call| call.program == "helm" && call.args.iter().any(looked))
            .count(),
        1,
        "{run}"
    );
}

#[test]
fn reports_a_secret_without_the_expected_passwords() {
    let world = looks_up();
    world.respond("helm upgrade * --dry-run=server *", 1, "", ERROR);
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the chart could not find the password and Erlang cookie in its Secret (PASSWORDS ERROR); nothing was changed
    hint: mqctl credentials adopt prodmq
          # restores the Secret from the brokers
    see: mqctl explain HELM-PASSWORDS
    ");
}

#[test]
fn rejects_helm_versions_without_server_dry_run() {
    let world = looks_up();
    world.respond("helm version *", 0, "v3.12.3", "");
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(69);
    run.assert_unchanged();
    assert!(run.stderr.contains("mqctl needs 3.13 or later"), "{run}");
}

/// mqctl renders the chart twice to find values that the chart generates.
#[test]
fn uses_server_dry_run_for_each_rendering() {
    let world = looks_up();
    world.object("next", &rendered_revision("bitnami"));
    let run = world.run(&["upgrade", "prodmq", "--dry-run"]);
    assert!(
        run.calls
            .iter()
            .filter(|call| call.args.iter().any(|arg| arg == "--dry-run=server"))
            .count()
            > 1,
        "{run}"
    );
}
