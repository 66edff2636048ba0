//! `mqctl upgrade` and its plan: comparisons, early errors and step order.

mod admission;
mod client_access;
mod compatibility;
mod dry_runs;
mod helm_records;
mod hooks;
mod imported_release;
mod khepri_migration;
mod leave_bitnami;
mod old_mounts;
mod other_revisions;
mod pacing;
mod pending;
mod pod_management_policy;
mod read_back;
mod reconfigure;
mod recreate_statefulset;
mod references;
mod removals;
mod rollback;
mod same_data;
mod scheduling;
mod to_version;
mod trial;
mod unreadable;
mod versions;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, wanting_more_memory, with_edited_profile, with_next_manifest,
};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

#[test]
fn plan_explains_changes_of_objects_and_pods() {
    let run = wanting_more_memory().run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
    run.assert_unchanged();
    assert_snapshot!(run.stdout, @r"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Test the change           on a trial broker
      ~  Upgrade the Helm release  2 objects changed
           ~ ConfigMap/prodmq-config
               data.90-configuration.conf: - heartbeat = 60
               data.90-configuration.conf: - auth_ldap.dn_lookup_bind.password = (masked)
               data.90-configuration.conf: + heartbeat = 30
               data.90-configuration.conf: + auth_ldap.dn_lookup_bind.password = (masked)
           ~ StatefulSet/prodmq
               spec.template.spec.containers[rabbitmq].resources.limits.memory: 512Mi -> 1Gi
      ~  Roll out the change       prodmq-2, prodmq-1, prodmq-0: each must serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No message loss is expected
      Rollback   Automatic if a broker fails, or serves worse than before
    ");
}

#[test]
fn a_failed_export_only_stops_a_change_that_cannot_be_undone() {
    let too_large = "stopped to protect the broker: the request needed more than 16Mi of memory";
    let world = wanting_more_memory();
    world.refuse("*definitions:export", too_large);
    brokers_say(&world, &json!({"flagsOff": ["new_flag"]}));

    let run = world.run(&[&UPGRADE[..], &["--enable-feature-flags"]].concat());
    assert!(!run.changing_verbs().contains(&"upgrade"), "{run}");
    assert!(run.stderr.contains("hint: first raise the brokers' memory limit"), "{run}");

    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(run.changing_verbs().contains(&"upgrade"), "{run}");
    assert!(run.stderr.contains("warning: continuing without saving the definitions"), "{run}");
    assert!(!run.stderr.contains("Saved the definitions"), "{run}");
}

#[test]
fn saves_definitions_before_running_helm() {
    let world = wanting_more_memory();
    let run = world.run(&UPGRADE).assert_exit(0);
    assert_snapshot!(abbreviate(&run.stderr), @r"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Test the change           on a trial broker
      ~  Upgrade the Helm release  2 objects changed
           ~ ConfigMap/prodmq-config
               data.90-configuration.conf: - heartbeat = 60
               data.90-configuration.conf: - auth_ldap.dn_lookup_bind.password = (masked)
               data.90-configuration.conf: + heartbeat = 30
               data.90-configuration.conf: + auth_ldap.dn_lookup_bind.password = (masked)
           ~ StatefulSet/prodmq
               spec.template.spec.containers[rabbitmq].resources.limits.memory: 512Mi -> 1Gi
      ~  Roll out the change       prodmq-2, prodmq-1, prodmq-0: each must serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No message loss is expected
      Rollback   Automatic if a broker fails, or serves worse than before

       0.0s A trial broker started with the change
       0.0s Saved the definitions to ~/home/.local/state/mqctl/prodmq/DATE.json
       0.0s Upgraded the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
    ");
    let saved = run.wrote.iter().find(|file| file.contains(".local/state/mqctl/prodmq/")).unwrap();
    assert!(saved.ends_with("Z.json (600)"), "{saved}");
    world.run(&UPGRADE).assert_exit(0).assert_unchanged();
}

#[test]
fn enables_feature_flags_last_and_only_on_request() {
    let run = wanting_more_memory()
        .run(&["upgrade", "prodmq", "--yes", "--enable-feature-flags"])
        .assert_exit(0);
    assert_eq!(run.changing_verbs(), ["patch", "upgrade", "patch", "exec"], "{run}");
    assert!(
        run.plan_changes()
            .last()
            .unwrap()
            .args
            .ends_with(&["enable_feature_flag".into(), "all".into()]),
        "{run}"
    );
    // With no other changes, there's only something to do if a flag is disabled.
    let world = World::installed();
    brokers_say(&world, &json!({"flagsOff": []}));
    world.run(&["upgrade", "prodmq", "--enable-feature-flags"]).assert_exit(0).assert_unchanged();
    brokers_say(&world, &json!({"flagsOff": ["khepri_db"]}));
    let run = world.run(&["upgrade", "prodmq", "--yes", "--enable-feature-flags"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["exec"], "{run}");
}

#[test]
fn reverts_changes_of_other_programs() {
    let world = wanting_more_memory();
    world.write(
        "cluster/dry-run.StatefulSet",
        "error: Apply failed with 1 conflict: conflict with \"kubectl-patch\" using apps/v1: .spec.replicas\n",
    );
    assert_snapshot!(world.run(&["plan", "prodmq"]).assert_exit(0).stdout.lines().skip(2).take(5).collect::<Vec<_>>().join("\n"), @r"
    ~  Test the change           on a trial broker
    ~  Reset 1 field             reverts changes made outside Helm
         .spec.replicas  (changed by kubectl-patch)
    ~  Upgrade the Helm release  2 objects changed
         ~ ConfigMap/prodmq-config
    ");
    let run = world.run(&UPGRADE).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["patch", "apply", "upgrade", "patch"], "{run}");
    assert!(run.plan_changes()[1].args.contains(&"--force-conflicts".to_owned()), "{run}");
    let list: Value = serde_json::from_str(&run.plan_changes()[1].stdin).unwrap();
    let owner = &list["items"][1]["metadata"]["annotations"]["meta.helm.sh/release-name"];
    assert_eq!(owner, "prodmq", "without helm's marks the objects would lose them");
}

/// No broker is ready, and no boot was recorded. The ages are in hours.
fn without_recorded_boot(secret_age: i64, volume_age: i64) -> World {
    let ago =
        |hours| (jiff::Timestamp::now() - jiff::SignedDuration::from_hours(hours)).to_string();

    let world = wanting_more_memory();
    let mut secret = objects::secret(objects::COOKIE, objects::PASSWORD);
    secret["metadata"]["annotations"].as_object_mut().unwrap().remove("mqctl/booted-tag");
    secret["metadata"]["creationTimestamp"] = ago(secret_age).into();
    world.object("secret.prodmq-mqctl-credentials", &secret);
    world.object("statefulset.prodmq", &objects::stateful_set(0, "of other values"));

    for pod in PODS {
        let mut claim = objects::claim(&format!("data-{pod}"));
        claim["metadata"]["creationTimestamp"] = ago(volume_age).into();
        world.object(&format!("persistentvolumeclaim.data-{pod}"), &claim);
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
    }
    brokers_say(&world, &json!({"running": false, "ready": 0, "unacked": 0}));
    world
}

#[test]
fn repairs_a_first_install_that_never_became_ready() {
    let install = ["install", "prodmq", "--dry-run"];
    let plan = without_recorded_boot(2, 1).run(&install).assert_exit(0);
    assert!(plan.stdout.contains("Recreate 3 stuck pods"), "{plan}");

    // Volumes that are older than mqctl's Secret were taken over with their data, and an old
    // installation may have come up after mqctl stopped waiting.
    for world in [without_recorded_boot(1, 2), without_recorded_boot(100, 99)] {
        assert!(refused(&world.run(&install), 78).contains("NOT-WHOLE"));
    }
}

#[test]
fn only_suggests_purging_new_volumes() {
    for (secret_age, volume_age, is_new) in [(2, 1, true), (1, 2, false), (100, 99, false)] {
        let world = without_recorded_boot(secret_age, volume_age);
        world.profile("prodmq", &format!("{PROFILE}image: {{tag: 4.2.1}}\n"));

        let error = refused(&world.run(&["install", "prodmq", "--yes"]), 78);
        assert!(error.contains("were written by"), "{error}");
        assert_eq!(error.contains("--purge"), is_new, "{error}");
    }
}

#[track_caller]
fn refused(run: &Transcript, code: i32) -> String {
    assert_eq!(run.code, Some(code), "{run}");
    run.assert_unchanged();
    run.output()
}

#[test]
fn rejects_immutable_changes_before_running_helm() {
    let storage = with_next_manifest(
        &DEPLOYED_MANIFEST
            .replace("{name: data}, spec: {", "{name: data}, spec: {volumeMode: Block, "),
    );
    for verb in ["upgrade", "install"] {
        assert!(
            refused(&storage.run(&[verb, "prodmq", "--yes"]), 78)
                .contains("spec.volumeClaimTemplates")
        );
    }
    assert_snapshot!(refused(&storage.run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: StatefulSet `prodmq`: cannot change spec.volumeClaimTemplates[data].spec.volumeMode from nothing to Block, because the field is immutable; nothing was changed
    hint: mqctl upgrade prodmq --recreate-statefulset
          # keeps pods and volumes
    hint: or restore the old value in the profile
    see: mqctl explain IMMUTABLE
    ");
    let invalid = wanting_more_memory();
    invalid.write("cluster/dry-run.StatefulSet", "StatefulSet.apps \"prodmq\" is invalid: spec.template.spec.containers[0].resources.requests: Invalid value: \"2Gi\": must be less than or equal to memory limit of 1Gi\n");
    assert_snapshot!(refused(&invalid.run(&UPGRADE), 65), @r#"
    $ mqctl upgrade prodmq --yes   [exit 65]
    error: the API server rejected an object: StatefulSet.apps "prodmq" is invalid: spec.template.spec.containers[0].resources.requests: Invalid value: "2Gi": must be less than or equal to memory limit of 1Gi; nothing was changed
    hint: correct the entry in the profile's `values` that the chart puts there
    "#);
}

/// A policy chooses its own HTTP status, and with it the wording.
#[test]
fn refuses_a_change_that_a_policy_forbids() {
    let world = wanting_more_memory();
    let denial = "configmaps \"prodmq-config\" is forbidden: ValidatingAdmissionPolicy 'frozen' with binding 'frozen' denied request: no changes this week";
    world.write("cluster/dry-run.ConfigMap", denial);

    let error = refused(&world.run(&UPGRADE), 65);
    assert!(error.contains(&format!("rejected an object: {denial}")), "{error}");
}

/// mqctl can't even ask about this object, which must not count as the API server's approval.
#[test]
fn rejects_a_name_that_cannot_be_part_of_a_path() {
    let world = with_next_manifest(&DEPLOYED_MANIFEST.replace("prodmq-config", "-config"));
    assert_snapshot!(refused(&world.run(&UPGRADE), 65), @"
    $ mqctl upgrade prodmq --yes   [exit 65]
    error: the API server rejected an object: ConfigMap is invalid: `-config` is not a valid name; nothing was changed
    hint: correct the entry in the profile's `values` that the chart puts there
    ");
}

/// On a slow link, each new process spends three round trips on connecting.
#[test]
fn starts_no_process_for_dry_runs_or_bookkeeping() {
    let world = with_edited_profile("", "values: {podLabels: {a: b}}\n");
    let run = world.run(&UPGRADE).assert_exit(0);

    let calls = || run.calls.iter().chain(&run.journal_calls);
    let patterns = [
        "kubectl * apply * --dry-run=server *",
        r#"kubectl * create * < *"kind":"Lease"*"#,
        "kubectl * replace * < *journal.json*",
        "kubectl * patch secret * < *mqctl/profile*",
    ];
    for pattern in patterns {
        let matching: Vec<_> = calls().filter(|call| call.fits(pattern)).collect();
        let uses_proxy = !matching.is_empty() && matching.iter().all(|call| call.is_request);
        assert!(uses_proxy, "{pattern}: {run}");
    }
}

#[test]
fn replaces_a_field_unless_helm_would_keep_the_old_one() {
    for (can_replace, metadata, code) in
        [(true, "{}", 0), (true, r#"{"applyMethod":"ssa"}"#, 78), (false, "{}", 65), (true, "", 1)]
    {
        let world = wanting_more_memory();
        world.write("cluster/dry-run.StatefulSet", "StatefulSet.apps \"prodmq\" is invalid: spec.template.spec.initContainers[0].env[0].valueFrom: Invalid value: \"\": may not be specified when `value` is not empty\n");
        if !can_replace {
            world.respond("kubectl * replace --dry-run*", 1, "", "error: out of order");
        }
        world.respond("helm get metadata *", 0, metadata, "");
        let run = world.run(&UPGRADE).assert_exit(code);
        assert_eq!(run.stderr.contains("--recreate-statefulset"), code == 78, "{run}");
    }
}

#[test]
fn quotes_the_chart_if_it_does_not_render() {
    let world = wanting_more_memory();
    world.respond(
        "helm upgrade *--dry-run*",
        1,
        "",
        "Error: values don't meet the specifications of the schema(s)\n- at '/podLabels': got string, want object",
    );
    assert_snapshot!(refused(&world.run(&UPGRADE), 65), @"
    $ mqctl upgrade prodmq --yes   [exit 65]
    error: `helm upgrade --dry-run`: - at '/podLabels': got string, want object; nothing was changed
    ");
}

/// Changes every broker's response.
fn brokers_say(world: &World, change: &Value) {
    PODS.iter().for_each(|pod| broker_says(world, pod, change));
}

fn broker_says(world: &World, pod: &str, change: &Value) {
    let mut answer = objects::broker_status(pod);
    answer.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    world.object(&format!("answer.{pod}"), &answer);
}

/// A release that's running one image while its profile specifies another.
fn from_to(from: &str, to: &str, said: &Value) -> World {
    let world = with_next_manifest(DEPLOYED_MANIFEST);
    let secret = objects::secret(objects::COOKIE, objects::PASSWORD).to_string();
    world.write(
        "cluster/secret.prodmq-mqctl-credentials",
        &secret.replace(mqctl::profile::Image::TAG, from),
    );
    world.profile("prodmq", &format!("{PROFILE}image: {{tag: {to}}}\n"));
    brokers_say(&world, said);
    world
}

#[test]
fn new_image_tag_keeps_the_credentials() {
    let ready = json!({"version": "4.3.8", "khepri": true, "flagsOff": []});
    let world = from_to("4.3.8-management", "4.3.9-management", &ready);
    let detail = |world: &World| {
        let run = world.run(&["plan", "prodmq"]).assert_exit(0);
        let step = run
            .stdout
            .lines()
            .find_map(|line| Some(line.split_once("Secret prodmq-mqctl-credentials  ")?.1));
        step.unwrap_or_else(|| panic!("{run}")).trim().to_owned()
    };
    assert_eq!(
        detail(&world),
        "records the image tag 4.3.9-management; cookie and password unchanged"
    );
    let secret =
        std::fs::read_to_string(world.path("cluster/secret.prodmq-mqctl-credentials")).unwrap();
    world.write(
        "cluster/secret.prodmq-mqctl-credentials",
        &secret.replace("\"password\":", "\"lost\":"),
    );
    world.object(
        "runs-with",
        &objects::broker_credentials(None, objects::PASSWORD, objects::PASSWORD),
    );
    assert_eq!(detail(&world), "password from prodmq.secrets.yaml");
}

#[test]
fn a_missing_function_blocks_an_upgrade_unless_its_fact_is_informational() {
    let upgrade_without = |fact: &str| {
        let world = wanting_more_memory();
        let reason = "this RabbitMQ version lacks the internal function `rabbit:gone/0`";
        brokers_say(&world, &json!({"unavailable": {fact: reason}}));
        world.run(&["upgrade", "prodmq", "--dry-run"])
    };
    upgrade_without("memory").assert_exit(0);

    let run = upgrade_without("maintenanceMode");
    assert_ne!(run.code, Some(0), "{run}");
    assert!(run.stderr.contains("rabbit:gone/0") && !run.stderr.contains("respond"), "{run}");
}

#[test]
fn does_not_restart_an_incomplete_cluster() {
    let world = wanting_more_memory();
    brokers_say(&world, &json!({"up": ["rabbit@a", "rabbit@b"]}));
    assert_snapshot!(refused(&world.run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `prodmq-0` sees 2 of 3 members, so the brokers don't form one cluster; a rolling upgrade needs all brokers to be healthy; nothing was changed
    hint: mqctl status prodmq
    see: mqctl explain NOT-WHOLE
    ");
    // A version change requires a response from every broker.
    let silent = from_to("4.2.1", "4.3.8", &json!({"version": "4.2.1", "khepri": true}));
    silent.remove("cluster/answer.prodmq-1");
    assert!(refused(&silent.run(&UPGRADE), 78).contains("not all brokers are responding"));
}

#[test]
fn a_rerun_fails_while_an_alarm_blocks_publishers() {
    let world = wanting_more_memory();
    world.run(&UPGRADE).assert_exit(0);
    brokers_say(&world, &json!({"alarms": ["{resource_limit,disk,rabbit@prodmq-0}"]}));

    world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(0);
    let run = world.run(&["upgrade", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(1);
    assert!(run.stderr.contains("publishers are blocked"), "{run}");
}

#[test]
fn an_alarm_prevents_only_a_version_step() {
    let world = wanting_more_memory();
    brokers_say(&world, &json!({"alarms": ["memory"]}));
    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(run.stderr.contains("warning: memory") && run.stderr.contains("is healthy"), "{run}");

    let alarmed = json!({"version": "4.2.1", "khepri": true, "flagsOff": [], "alarms": ["memory"]});
    let world = wanting_more_memory();
    let secret = objects::secret(objects::COOKIE, objects::PASSWORD).to_string();
    let secret = secret.replace(mqctl::profile::Image::TAG, "4.2.1");
    world.write("cluster/secret.prodmq-mqctl-credentials", &secret);
    world.profile("prodmq", &format!("{PROFILE}version: 4.3.8\n"));
    brokers_say(&world, &alarmed);
    let run = world.run(&UPGRADE);
    assert!(refused(&run, 78).contains("memory; a rolling upgrade needs"), "{run}");
}

#[test]
fn rejects_an_upgrade_of_a_missing_release() {
    assert_snapshot!(refused(&World::with_secrets().run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: release `prodmq` not found in namespace `rabbitmq`; nothing was changed
    hint: mqctl install prodmq
    ");
}

#[test]
fn estimates_restarts_from_previous_startup_times() {
    let world = wanting_more_memory();
    for pod in PODS {
        let mut status = objects::running(true);
        status["conditions"] = json!([{"type": "Ready", "status": "True", "lastTransitionTime": "2026-11-22T08:58:45Z"}]);
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &status));
    }
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        run.stdout.contains("about 5 minutes"),
        "each takes 10 s to stop and 85 s to boot: {run}"
    );
}
