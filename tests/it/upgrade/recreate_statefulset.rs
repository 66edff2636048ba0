//! Recreates a StatefulSet while its pods keep running.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::deadlock_on_chart;
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, wanting_larger_volumes, wanting_more_memory, with_next_manifest,
};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const RECREATE: [&str; 4] = ["upgrade", "prodmq", "--recreate-statefulset", "--yes"];

/// An external chart whose pods should be created in parallel from now on.
fn at_once() -> World {
    let world = World::installed();
    use_external_chart(&world, "bitnami", ", podManagementPolicy: Parallel");
    world.object("release", &external_release("16.0.16"));
    let manifest = |policy: &str| {
        format!(
            "---\nkind: StatefulSet\nmetadata:\n  name: prodmq\nspec:\n  podManagementPolicy: {policy}\n  replicas: 3\n"
        )
    };
    world.write("cluster/manifest", &manifest("OrderedReady"));
    world.write("cluster/next", &json!({"manifest": manifest("Parallel")}).to_string());
    let mut set = objects::stateful_set(3, "");
    set["spec"]["podManagementPolicy"] = "OrderedReady".into();
    world.object("statefulset.prodmq", &set);
    world
}

#[track_caller]
fn refused(run: &Transcript) -> String {
    assert_eq!(run.code, Some(78), "{run}");
    run.assert_unchanged();
    run.stderr.clone()
}

#[test]
fn suggests_recreating_the_statefulset() {
    for verb in ["upgrade", "install", "plan"] {
        let words = refused(&at_once().run(&[verb, "prodmq"]));
        assert!(words.contains("mqctl upgrade prodmq --recreate-statefulset"), "{verb}: {words}");
    }
    assert_snapshot!(refused(&at_once().run(&["upgrade", "prodmq", "--yes"])), @"
    error: StatefulSet `prodmq`: cannot change spec.podManagementPolicy from OrderedReady to Parallel, because the field is immutable; nothing was changed
    hint: mqctl upgrade prodmq --recreate-statefulset
          # keeps pods and volumes
    hint: or restore the old value in the profile
    see: mqctl explain IMMUTABLE
    ");
}

#[test]
fn brokers_without_volumes_get_a_way_to_add_them() {
    let world = with_next_manifest(DEPLOYED_MANIFEST);
    let (without_claims, _) = DEPLOYED_MANIFEST.split_once("  volumeClaimTemplates").unwrap();
    world.write("cluster/manifest", without_claims);

    let mut set = objects::stateful_set(3, "");
    set["spec"]["template"]["spec"] = json!({
        "containers": [{
            "name": "rabbitmq",
            "image": "rabbitmq:4.3.8-management",
            "volumeMounts": [{"name": "data", "mountPath": "/var/lib/rabbitmq"}],
        }],
        "volumes": [{"name": "data", "emptyDir": {}}],
    });
    world.object("statefulset.prodmq", &set);

    let error = refused(&world.run(&RECREATE));
    assert!(error.contains("would lose it if an upgrade added volumes"), "{error}");
    assert!(error.contains("hint: mqctl rebuild prodmq"), "{error}");
}

#[test]
fn no_broker_is_removed_while_the_statefulset_is_missing() {
    let world = wanting_larger_volumes();
    world.run_killed("kill/after", "kubectl * delete * --cascade=orphan *", &RECREATE);
    world.profile("prodmq", &format!("{PROFILE}replicas: 1\nstorage: {{size: 16Gi}}\n"));

    let error = refused(&world.run(&RECREATE));
    assert!(error.contains("hint: replicas: 3"), "{error}");
}

#[test]
fn install_records_the_same_operation_as_upgrade() {
    let world = at_once();
    let install = ["install", "prodmq", "--recreate-statefulset", "--yes"];
    world.run_killed("kill/after", "kubectl * delete * --cascade=orphan *", &install);

    let journal = world.journal().to_string();
    assert!(journal.contains("recreate-stateful-set"), "{journal}");
}

#[test]
fn adds_brokers_without_scaling_the_deleted_statefulset() {
    let world = wanting_larger_volumes();
    let mut set = objects::stateful_set(3, "");
    set["spec"]["replicas"] = 1.into();
    world.object("statefulset.prodmq", &set);

    let plan = world.run(&["upgrade", "prodmq", "--dry-run", "-o", "json"]).assert_exit(0).stdout;
    assert!(plan.contains("--cascade=orphan") && !plan.contains("scale statefulset"), "{plan}");
}

#[test]
fn larger_volumes_need_no_flag() {
    let plan = wanting_larger_volumes().run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(plan.contains("Expand 3 volumes"), "{plan}");
}

#[test]
fn plan_explains_the_effect_of_each_immutable_field() {
    let plan = |world: World| {
        world.run(&["upgrade", "prodmq", "--recreate-statefulset", "--dry-run"]).assert_exit(0)
    };
    let policy = plan(at_once());
    policy.assert_unchanged();
    assert_snapshot!(policy.stdout, @r"
    test / rabbitmq / prodmq     Upgrade: bitnami rabbitmq-16.0.16 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      -  Delete StatefulSet prodmq  Helm will recreate it; pods and volumes are kept
           podManagementPolicy: takes effect the next time all pods start, and doesn't restart any now
      ~  Upgrade the Helm release   1 object changed
           ~ StatefulSet/prodmq
               spec.podManagementPolicy: OrderedReady -> Parallel
           customLivenessProbe                          the default probe logs in, so it kills the brokers after a password change
           customReadinessProbe                         the default probe logs in, so all pods become unready after a password change
           resources.limits.ephemeral-storage: 2Gi      the default preset limits a broker to 384Mi of memory and throttles its CPU
           resources.limits.memory: 1Gi
           resources.requests.cpu: 250m
           resources.requests.ephemeral-storage: 50Mi
           resources.requests.memory: 1Gi
    ");
    let size = plan(wanting_larger_volumes());
    size.assert_unchanged();
    assert_snapshot!(size.stdout, @"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 16Gi each

      ~  Expand 3 volumes           8Gi -> 16Gi: data-prodmq-0, data-prodmq-1, data-prodmq-2; clients are not affected
      -  Delete StatefulSet prodmq  Helm will recreate it; pods and volumes are kept
           storage: also applies to new volume claims
      ~  Upgrade the Helm release   1 object changed
           ~ StatefulSet/prodmq
               spec.volumeClaimTemplates[data].spec.resources.requests.storage: 8Gi -> 16Gi
    ");
}

/// Returns the commands with a summary of their input.
fn calls(run: &Transcript) -> String {
    let call = |call: &&stand_in::Call| {
        let words: Vec<&String> =
            call.args.iter().skip(4).filter(|arg| !arg.contains("timeout")).collect();
        format!("{} {}", call.program, shell_words::join(words))
    };
    run.plan_changes().iter().map(call).collect::<Vec<_>>().join("\n")
}

#[test]
fn expands_volumes_before_recreating_the_statefulset() {
    let world = wanting_larger_volumes();
    let pods = || PODS.map(|pod| std::fs::read(world.path(&format!("cluster/pod.{pod}"))).unwrap());
    let before = pods();
    let run = world.run(&RECREATE).assert_exit(0);
    assert_snapshot!(abbreviate(&run.stderr), @r"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 16Gi each

      ~  Expand 3 volumes           8Gi -> 16Gi: data-prodmq-0, data-prodmq-1, data-prodmq-2; clients are not affected
      -  Delete StatefulSet prodmq  Helm will recreate it; pods and volumes are kept
           storage: also applies to new volume claims
      ~  Upgrade the Helm release   1 object changed
           ~ StatefulSet/prodmq
               spec.volumeClaimTemplates[data].spec.resources.requests.storage: 8Gi -> 16Gi

       0.0s Requested 16Gi for data-prodmq-0, data-prodmq-1, data-prodmq-2
       0.0s Deleted StatefulSet prodmq, but kept its pods
       0.0s Upgraded the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
    ");
    let verbs = run.changing_verbs();
    assert_eq!(verbs, ["patch", "delete", "upgrade"], "{run}");
    assert_snapshot!(calls(&run), @r#"
    kubectl patch persistentvolumeclaim data-prodmq-0 data-prodmq-1 data-prodmq-2 --patch '{"spec":{"resources":{"requests":{"storage":"16Gi"}}}}'
    kubectl delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    helm --disable-openapi-validation --values - --history-max 10 600s --namespace rabbitmq --kube-context test
    "#);
    assert_eq!(pods(), before, "no pod was changed");
    assert!(run.journal_calls.iter().any(|call| call.stdin.contains("savedStatefulSet")));
    assert_eq!(world.journal()["savedStatefulSet"], Value::Null);
    let claim =
        std::fs::read_to_string(world.path("cluster/persistentvolumeclaim.data-prodmq-2")).unwrap();
    assert!(claim.contains("\"storage\":\"16Gi\""), "{claim}");
    world.write("cluster/manifest", &DEPLOYED_MANIFEST.replace("8Gi", "16Gi"));
    world.run(&RECREATE).assert_exit(0).assert_unchanged();
}

#[test]
fn skips_claims_that_are_large_enough() {
    let world = wanting_larger_volumes();
    for pod in ["prodmq-0", "prodmq-2"] {
        let mut claim = objects::claim(&format!("data-{pod}"));
        claim["spec"]["resources"]["requests"]["storage"] = "16Gi".into();
        world.object(&format!("persistentvolumeclaim.data-{pod}"), &claim);
    }
    let run = world.run(&RECREATE).assert_exit(0);
    let patch = run.plan_changes()[0].clone();
    assert!(patch.args.contains(&"data-prodmq-1".to_owned()), "{run}");
    assert!(!patch.args.contains(&"data-prodmq-0".to_owned()), "{run}");
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    World::after_each_kill(wanting_larger_volumes, &RECREATE, |world| {
        let run = world.run(&RECREATE).assert_exit(0);
        assert!(world.path("cluster/statefulset.prodmq").exists(), "{run}");
        for pod in PODS {
            let file = format!("cluster/persistentvolumeclaim.data-{pod}");
            let claim = std::fs::read_to_string(world.path(&file)).unwrap();
            assert!(claim.contains("16Gi"), "{claim}");
        }
    });
}

/// The StatefulSet is deleted and its manifest saved. Helm has begun the upgrade but not completed
/// it.
fn cut_short() -> World {
    let world = wanting_larger_volumes();
    world.write("kill/after", "kubectl * delete * --cascade=orphan *\n");
    world.run_with_children(&RECREATE).assert_exit(128 + 9);
    world
}

#[test]
fn clears_an_interrupted_helm_upgrade() {
    let world = cut_short();
    world.object("release", &objects::release("pending-upgrade", "2"));
    let run = world.run(&RECREATE).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["delete", "upgrade"], "{run}");
    assert!(
        run.plan_changes()[0].args.contains(&"secret/sh.helm.release.v1.prodmq.v2".to_owned()),
        "{run}"
    );
    let world = cut_short();
    world.object("release", &objects::release("pending-upgrade", "2"));
    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["delete", "apply"], "{run}");
}

#[test]
fn install_completes_an_interrupted_recreation() {
    let page = cut_short().run(&["status", "prodmq"]).assert_exit(4).stdout;
    assert!(page.contains("finish it: mqctl upgrade prodmq --recreate-statefulset"), "{page}");
    let run = cut_short().run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.changing_verbs().contains(&"upgrade"), "{run}");
}

/// All brokers have stopped, and the StatefulSet does not exist.
fn stopped_without_set(kept: bool) -> World {
    let world = deadlock_on_chart("bitnami", "");
    let mut set: Value =
        serde_json::from_slice(&std::fs::read(world.path("cluster/statefulset.prodmq")).unwrap())
            .unwrap();
    set.as_object_mut().unwrap().remove("status");
    world.remove("cluster/statefulset.prodmq");
    if kept {
        let revision = json!({"metadata": {"name": "prodmq-1a2b"}, "data": {"spec": set["spec"]}});
        world.write("revisions", &format!("{revision}\n"));
        world.record("savedStatefulSet", &set);
    }
    world
}

#[test]
fn recovery_restores_the_saved_statefulset() {
    let run = stopped_without_set(false).run(&RECOVER_AUTO).assert_exit(78);
    assert!(run.stderr.contains("has no saved copy"), "{run}");
    let run = stopped_without_set(true).run(&RECOVER_AUTO).assert_exit(0);
    let made = run
        .plan_changes()
        .iter()
        .any(|call| call.verb() == "apply" && call.stdin.contains("\"kind\":\"StatefulSet\""));
    assert!(made, "{run}");
}

#[test]
fn rejects_impossible_volume_changes_with_alternatives() {
    let smaller = with_next_manifest(&DEPLOYED_MANIFEST.replace("8Gi", "4Gi"));
    smaller.profile("prodmq", &format!("{PROFILE}storage: {{size: 4Gi}}\n"));
    assert_snapshot!(refused(&smaller.run(&["install", "prodmq", "--yes"])), @"
    error: volumes data-prodmq-0, data-prodmq-1, data-prodmq-2 are 8Gi, but the profile specifies 4Gi and volumes cannot shrink; nothing was changed
    hint: storage: {size: 8Gi}   # in the profile
    see: mqctl explain VOLUMES
    ");
    let fixed = wanting_larger_volumes();
    let words = "Error from server (Forbidden): persistentvolumeclaims \"data-prodmq-0\" is forbidden: only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize";
    fixed.respond("kubectl * patch persistentvolumeclaim * --dry-run=server", 1, "", words);
    assert_snapshot!(refused(&fixed.run(&RECREATE)), @"
    error: `storage.size`: cannot expand `data-prodmq-0`: its StorageClass `standard` does not set `allowVolumeExpansion`; nothing was changed
    hint: restore the old `storage` in the profile
    hint: or also set a different `storage.class`, and the upgrade will copy the data
    see: mqctl explain VOLUMES
    ");
}

#[test]
fn rejects_changes_of_pod_or_volume_names() {
    for new in [
        DEPLOYED_MANIFEST.replace("replicas: 3", "replicas: 3\n  serviceName: other"),
        DEPLOYED_MANIFEST.replace("metadata: {name: data}", "metadata: {name: other}"),
        DEPLOYED_MANIFEST.split("  volumeClaimTemplates").next().unwrap().to_owned(),
    ] {
        let words = refused(&with_next_manifest(&new).run(&RECREATE));
        assert!(
            words.contains("a recreated StatefulSet would not find its pods and data"),
            "{words}"
        );
    }
}

#[test]
fn takes_ownership_of_fields_except_in_the_statefulset() {
    let world = wanting_larger_volumes();
    let mut set = objects::stateful_set(3, "");
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    world.object("statefulset.prodmq", &set);
    world.write(
        "cluster/dry-run.ConfigMap",
        "error: Apply failed with 1 conflict: conflict with \"kubectl-patch\" using v1: .data.x\n",
    );
    let run = world.run(&[&RECREATE[..], &["--confirm", "prodmq"]].concat()).assert_exit(0);
    let taken: Value = serde_json::from_str(&run.plan_changes()[0].stdin).unwrap();
    let kinds: Vec<&Value> =
        taken["items"].as_array().unwrap().iter().map(|object| &object["kind"]).collect();
    assert_eq!(kinds, ["ConfigMap", "PodDisruptionBudget"], "{run}");
    let tried =
        run.calls.iter().filter(|call| call.args.contains(&"--force-conflicts=true".to_owned()));
    assert_eq!(tried.filter(|call| call.input()["kind"] == "StatefulSet").count(), 1, "{run}");
}

#[test]
fn checks_permissions_only_if_the_plan_needs_them() {
    let denied = r#"{"spec":{"resourceAttributes":{"verb":"delete","resource":"statefulsets"}},"status":{"allowed":false}}"#;
    let world = wanting_larger_volumes();
    world.respond("kubectl * create * <*SelfSubjectAccessReview*", 0, denied, "");
    let run = world.run(&RECREATE).assert_exit(77);
    run.assert_unchanged();
    assert!(run.stderr.contains("delete statefulsets"), "{run}");
    let world = wanting_more_memory();
    world.respond("kubectl * create * <*SelfSubjectAccessReview*", 0, denied, "");
    world.run(&RECREATE).assert_exit(0);
}

#[test]
fn checks_permissions_before_it_enlarges_volumes() {
    let run = wanting_larger_volumes().run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    let mut reviews =
        run.calls.iter().filter(|call| call.stdin.contains("SelfSubjectAccessReview"));
    let permission = r#""resource":"persistentvolumeclaims","subresource":"","verb":"patch""#;
    assert!(reviews.any(|call| call.stdin.contains(permission)), "{run}");
}

#[test]
fn offers_recreation_at_a_terminal() {
    let world = at_once();
    let mut session = at_terminal(&world, &["upgrade", "prodmq"]);
    let page = session.exp_string("Continue?").unwrap();
    assert!(page.contains("Helm will recreate it; pods and volumes are kept"), "{page}");
    session.send_line("n").unwrap();
    assert_eq!(read_until_exit(session).1, 1);
    assert_eq!(world.calls().iter().filter(|call| !call.is_read()).count(), 0);
}
