//! The dry run of the pod that replaces a broker's.

use insta::assert_snapshot;
use serde_json::json;

use super::rollback::{change_leading_to, out_of_memory};
use crate::fixtures::admission::{OVER_LIMIT, by_policy, deny_pods};
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::wanting_brokers;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::objects::PODS;
use crate::harness::world::World;

const NEW_POD: &str = r#"*"memory":"1Gi"*"#;
const RESTART: [&str; 3] = ["restart", "prodmq", "--yes"];
const CONFIRMED: [&str; 6] = ["upgrade", "prodmq", "--confirm", "prodmq", "--timeout", "30s"];

fn denying(pattern: &str, error: &str) -> World {
    let world = wanting_more_memory();
    deny_pods(&world, &[(pattern, error)]);
    world
}

fn store_policy(world: &World, expression: &str) {
    let spec = json!({"validations": [{"expression": expression}]});
    let policy =
        json!({"kind": "ValidatingAdmissionPolicy", "metadata": {"name": "house"}, "spec": spec});
    world.object("validatingadmissionpolicy.house", &policy);
}

#[test]
fn a_denied_pod_refuses_the_change_and_its_plan() {
    let world = denying(NEW_POD, OVER_LIMIT);
    let run = world.run(&CONFIRMED).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @r#"
    error: the API server would deny the brokers' new pods: pods "prodmq-0" is forbidden: maximum memory usage per Container is 768Mi, but limit is 1Gi; nothing was changed
    hint: change `resources` in the profile, or ask an administrator to allow these pods
    hint: correct the profile, then run the same command again
    see: mqctl explain ADMISSION
    "#);

    world.run(&["plan", "prodmq"]).assert_exit(78);
    world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(78);

    world.object("next", &json!({"manifest": DEPLOYED_MANIFEST.replace("512Mi", "768Mi")}));
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn a_rule_that_is_newer_than_the_pods_refuses_a_restart() {
    let world = denying("*", &by_policy("every pod needs the label `team`"));
    let run = world.run(&RESTART).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("change `values.podLabels` in the profile"), "{run}");
    assert!(run.stderr.contains("hint: mqctl upgrade prodmq"), "{run}");
}

#[test]
fn quotes_all_lines_of_a_denial() {
    let error = "Warning: would violate PodSecurity\nError from server: error when creating \
                 \"STDIN\": admission webhook \"kyverno\" denied the request: \n\nno-big-pods:\n  too big";
    let run = denying(NEW_POD, error).run(&UPGRADE).assert_exit(78);
    assert!(run.stderr.contains("denied the request: no-big-pods: too big;"), "{run}");
}

#[test]
fn an_answer_that_says_nothing_about_the_pod_is_only_a_warning() {
    let for_controllers = by_policy("only controllers may create pods");
    for error in [
        "Error from server (BadRequest): admission webhook \"old\" does not support dry run",
        "Error from server (Forbidden): pods is forbidden: User \"ci\" cannot create resource \"pods\"",
        "Error from server (Forbidden): pods \"prodmq-0\" is forbidden: unable to validate against \
         any security context constraint",
        "Error from server (Timeout): request did not complete within the allowed duration",
        &for_controllers,
    ] {
        let run = denying("*", error).run(&UPGRADE).assert_exit(0);
        assert!(run.stderr.contains("couldn't check that the new pods will be admitted"), "{run}");
    }

    let world = denying("*", &by_policy("this label is reserved"));
    store_policy(&world, "request.userInfo.username.startsWith('system:')");
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn an_unexplained_denial_of_the_running_pods_needs_the_release_name() {
    let world = denying("*", &by_policy("see the wiki"));
    let run = world.run(&RESTART).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains("a stopped broker may not come back"), "{run}");
    world.run(&["restart", "prodmq", "--confirm", "prodmq"]).assert_exit(0);

    // It's no longer in doubt once the policy is known to ignore who asks.
    store_policy(&world, "false");
    world.run(&["restart", "prodmq", "--confirm", "prodmq"]).assert_exit(78).assert_unchanged();
}

#[test]
fn a_denial_that_the_real_pod_might_escape_needs_the_release_name() {
    let with_exemption = denying(NEW_POD, &by_policy("too big"));
    store_policy(&with_exemption, "request.userInfo.username != 'break-glass'");
    let webhook_is_down = denying(
        "*",
        "Error from server (InternalError): Internal error occurred: failed calling webhook \
         \"pods.example\": service \"gone\" not found",
    );

    for world in [with_exemption, webhook_is_down] {
        let run = world.run(&UPGRADE).assert_exit(64);
        assert!(run.stderr.contains("a stopped broker may not come back"), "{run}");
    }
}

#[test]
fn a_quota_only_has_to_cover_the_increase() {
    let with_quota = |hard: &str| {
        let full =
            "Error from server (Forbidden): pods \"prodmq-0\" is forbidden: exceeded quota: team";
        let world = denying("*", full);
        for pod in PODS {
            edit_object(&world, &format!("pod.{pod}"), |pod| {
                pod["spec"]["containers"][0]["resources"] = json!({"limits": {"memory": "512Mi"}});
            });
        }

        let status = json!({
            "hard": {"limits.memory": hard, "pods": "3"},
            "used": {"limits.memory": "1536Mi", "pods": "3"},
        });
        let quota =
            json!({"kind": "ResourceQuota", "metadata": {"name": "team"}, "status": status});
        world.object("resourcequota.team", &quota);
        world
    };

    let run = with_quota("3Gi").run(&UPGRADE).assert_exit(0);
    assert!(!run.stderr.contains("admitted"), "{run}");

    // The first two brokers would fit.
    let run = with_quota("2560Mi").run(&UPGRADE).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("`limits.memory` must be at least 3"), "{run}");
}

#[test]
fn a_change_away_from_a_denied_pod_has_no_way_back() {
    let world = change_leading_to(&out_of_memory(3));
    deny_pods(&world, &[(&format!("!{NEW_POD}"), &by_policy("needs 1Gi of memory"))]);

    let run = world.run(&UPGRADE).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains("there is no way back"), "{run}");
    assert!(!run.stderr.contains("Automatic"), "{run}");

    world.write("crash-loop", "");
    let run = world.run(&CONFIRMED).assert_exit(78);
    assert!(run.stderr.contains("didn't roll back, because the API server would deny"), "{run}");

    // The user may still insist.
    world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn a_service_account_that_helm_has_yet_to_create_is_no_denial() {
    let next = DEPLOYED_MANIFEST
        .replace("      containers:", "      serviceAccountName: new\n      containers:");
    let world =
        with_next_manifest(&format!("{next}---\nkind: ServiceAccount\nmetadata: {{name: new}}\n"));
    let missing = "pods \"prodmq-0\" is forbidden: error looking up service account rabbitmq/new";
    deny_pods(&world, &[(r#"*"serviceAccountName":"new"*"#, missing)]);

    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.calls.iter().any(stand_in::Call::is_pod_dry_run), "{run}");
}

#[test]
fn nothing_is_asked_unless_a_working_broker_is_replaced() {
    for command in [["stop", "--yes"], ["delete", "--yes"], ["upgrade", "--dry-run"]] {
        let world = wanting_brokers(2);
        deny_pods(&world, &[("*", OVER_LIMIT)]);
        world.run(&[&command[..], &["prodmq"]].concat()).assert_exit(0);
    }
}
