//! Somebody has run Helm by hand: a hotfix, or an upgrade that failed.

use serde_json::{Value, json};

use crate::fixtures::charts::{encode_helm_record, helm_record};
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, healthy_release, installed_with};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const CONFIRM: [&str; 4] = ["upgrade", "prodmq", "--confirm", "prodmq"];
const SERVICE: &str = "---\nkind: Service\nmetadata: {name: extra}\nspec: {type: NodePort}\n";

/// Adds a second revision to a release that mqctl installed.
fn after_helm(status: &str, manifest: &str) -> World {
    let world = installed_with("");
    world.object("release", &objects::release(status, "2"));
    world.write("cluster/manifest.1", DEPLOYED_MANIFEST);
    world.write("cluster/manifest", manifest);
    world
}

/// `--reuse-values` keeps the digest that the StatefulSet had before.
fn with_hotfix() -> World {
    let world = after_helm("deployed", &DEPLOYED_MANIFEST.replace("= 60", "= 50"));
    world.object("values.2", &json!({"configuration": "heartbeat = 50"}));
    world
}

fn runs_helm(run: &Transcript) -> bool {
    run.changing_verbs().contains(&"upgrade")
}

#[test]
fn a_pipeline_does_not_undo_a_hotfix() {
    let world = with_hotfix();
    let plan = world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
    for words in [
        "- heartbeat = 50",
        "Will undo revision 2, in which somebody used Helm to change configuration",
        "get values prodmq --revision 2",
    ] {
        assert!(plan.stdout.contains(words), "{words}: {plan}");
    }

    world.run(&UPGRADE).assert_exit(64).assert_unchanged();
    assert!(runs_helm(&world.run(&CONFIRM).assert_exit(0)));
    assert_eq!(world.journal()["ownRevision"], 3);
    assert!(!runs_helm(&world.run(&UPGRADE).assert_exit(0)));
}

#[test]
fn a_hotfix_that_is_in_the_profile_needs_no_release_name() {
    let world = with_hotfix();
    world.profile("prodmq", &format!("{PROFILE}configuration: |\n  heartbeat = 50\n"));
    let next = DEPLOYED_MANIFEST.replace("= 60", "= 50").replace("512Mi", "1Gi");
    world.object("next", &json!({"manifest": next}));

    assert!(runs_helm(&world.run(&UPGRADE).assert_exit(0)));
}

#[test]
fn a_hotfix_that_the_profile_once_had_can_change_again() {
    let world = with_hotfix();
    world.write("cluster/manifest", DEPLOYED_MANIFEST);
    assert!(!runs_helm(&world.run(&UPGRADE).assert_exit(0)));

    world.object("next", &json!({"manifest": DEPLOYED_MANIFEST.replace("= 60", "= 40")}));
    assert!(runs_helm(&world.run(&UPGRADE).assert_exit(0)));
}

#[test]
fn a_rollback_to_a_hotfix_does_not_make_it_ours() {
    let world = with_hotfix();
    world.object("release", &objects::release("pending-upgrade", "4"));

    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.changing_verbs().contains(&"rollback"), "{run}");
    assert_eq!(world.journal()["ownRevision"], 1);
}

#[test]
fn reviews_an_older_record_that_helm_may_start_from() {
    let world = installed_with("");
    let forged = format!("{DEPLOYED_MANIFEST}---\nkind: ClusterRole\nmetadata: {{name: victim}}\n");
    world.write("cluster/manifest.7", &forged);
    world.object("secret.sh.helm.release.v1.prodmq.v7", &helm_record(7, &forged, "deployed"));
    world.object("next", &json!({"manifest": DEPLOYED_MANIFEST.replace("= 60", "= 40")}));

    let run = world.run(&UPGRADE).assert_exit(64);
    assert!(run.stderr.contains("ClusterRole/victim"), "{run}");
}

#[test]
fn a_pipeline_does_not_delete_a_claim_that_helm_created() {
    let world = installed_with("");
    let claim = "---\nkind: PersistentVolumeClaim\nmetadata: {name: extra}\n";
    world.write("cluster/manifest", &format!("{DEPLOYED_MANIFEST}{claim}"));

    let run = world.run(&UPGRADE).assert_exit(64);
    assert!(run.stderr.contains("PersistentVolumeClaim/extra and the data on it"), "{run}");
}

#[test]
fn a_hotfix_counts_even_if_no_value_shows_it() {
    let edited_template = with_hotfix();
    edited_template.remove("cluster/values.2");
    let pruned_history = with_hotfix();
    pruned_history.respond("helm get * --revision 1 *", 1, "", "Error: release: not found");

    for world in [edited_template, pruned_history] {
        let run = world.run(&UPGRADE).assert_exit(64);
        assert!(run.stderr.contains("Will undo revision 2"), "{run}");
    }
}

#[test]
fn a_pipeline_does_not_run_only_to_undo_a_kubectl_edit() {
    let world = installed_with("");
    let conflict =
        r#"error: Apply failed with 1 conflict: conflict with "kubectl-edit" using v1: .data.x"#;
    world.write("cluster/dry-run.ConfigMap", conflict);

    world.run(&UPGRADE).assert_exit(64).assert_unchanged();
    assert!(runs_helm(&world.run(&CONFIRM).assert_exit(0)));
}

#[test]
fn another_change_undoes_no_kubectl_edit_either() {
    for (manager, exit_code) in [("kubectl-edit", 64), ("kubectl-rollout", 0), ("reloader", 0)] {
        let world = installed_with("");
        world.object("next", &json!({"manifest": DEPLOYED_MANIFEST.replace("512Mi", "1Gi")}));
        let conflict = format!(
            r#"error: Apply failed with 1 conflict: conflict with "{manager}" using v1: .data.x"#
        );
        world.write("cluster/dry-run.ConfigMap", &conflict);
        world.run(&UPGRADE).assert_exit(exit_code);
    }
}

#[test]
fn a_failed_revision_counts_only_where_it_was_applied() {
    // The API server accepted the ConfigMap and the new Service, but not the larger volumes.
    let failed = DEPLOYED_MANIFEST.replace("= 60", "= 50").replace("8Gi", "16Gi") + SERVICE;
    let world = after_helm("failed", &failed);
    world.use_stateful_set_of(DEPLOYED_MANIFEST);
    let live: Vec<Value> =
        failed.split("---\n").skip(1).map(|text| serde_yaml::from_str(text).unwrap()).collect();
    world.object("configmap.prodmq-config", &live[0]);
    world.object("service.extra", &live[3]);
    for (number, manifest, status) in [(1, DEPLOYED_MANIFEST, "deployed"), (2, &failed, "failed")] {
        let record = helm_record(number, manifest, status);
        world.object(&format!("secret.sh.helm.release.v1.prodmq.v{number}"), &record);
    }

    let plan = world.run(&["plan", "prodmq", "-o", "json"]).assert_exit(0).json();
    let changes = plan["objects"].as_array().unwrap().iter();
    let changes: Vec<&Value> = changes.map(|change| &change["object"]).collect();
    assert_eq!(changes, ["ConfigMap/prodmq-config", "Service/extra"]);

    // Helm would otherwise start from revision 1, and leave that Service behind.
    let run = world.run(&UPGRADE).assert_exit(0);
    let calls: Vec<String> = run.plan_changes().iter().map(|call| call.line()).collect();
    let position = |words: &str| calls.iter().position(|call| call.contains(words)).unwrap();
    assert!(position("prodmq.v2") < position("prodmq.v1"), "{run}");
    assert!(position("prodmq.v1") < position("upgrade --install"), "{run}");
}

#[test]
fn a_hotfix_that_only_timed_out_is_still_a_hotfix() {
    let hotfix = DEPLOYED_MANIFEST.replace("= 60", "= 50");
    let world = after_helm("failed", &hotfix);
    let config: Value = serde_yaml::from_str(hotfix.split("---\n").nth(1).unwrap()).unwrap();
    world.object("configmap.prodmq-config", &config);
    world.object("values.2", &json!({"configuration": "heartbeat = 50"}));

    let run = world.run(&UPGRADE).assert_exit(64);
    assert!(run.stderr.contains("Will undo revision 2"), "{run}");

    let restart = world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(restart.stdout.contains("Helm revision 2 failed"), "{restart}");
}

#[test]
fn volumes_grow_after_helm_has_failed_to_grow_them() {
    let larger = DEPLOYED_MANIFEST.replace("8Gi", "16Gi");
    let world = after_helm("failed", &larger);
    world.use_stateful_set_of(DEPLOYED_MANIFEST);
    world.profile("prodmq", &format!("{PROFILE}storage: {{size: 16Gi}}\n"));
    world.object("next", &json!({"manifest": larger}));

    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(plan.stdout.contains("Delete StatefulSet prodmq"), "{plan}");
}

#[test]
fn doctor_shows_a_failed_revision_without_the_value_that_it_quotes() {
    let world = healthy_release();
    let reason = r#"Upgrade failed: cannot patch "x": patch: Invalid value: "canary""#;
    let release = json!({"name": "prodmq", "info": {"status": "failed", "description": reason}});
    let file = "secret.sh.helm.release.v1.prodmq.v2";
    world.object(file, &helm_record(2, "", "failed"));
    edit_object(&world, file, |record| {
        record["data"]["release"] = encode_helm_record(&release.to_string()).into();
    });

    let run = world.run(&["doctor", "prodmq"]);
    for words in ["Helm revision 2 failed", "cannot patch", "mqctl upgrade prodmq"] {
        assert!(run.stdout.contains(words), "{words}: {run}");
    }
    assert!(!run.stdout.contains("canary"), "{run}");
}
