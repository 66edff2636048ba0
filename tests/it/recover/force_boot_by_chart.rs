//! Force boots using a chart value or a modified container command.

use insta::assert_snapshot;
use serde_json::{Value, json};
use stand_in::Call;

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::charts::external_release;
use crate::fixtures::outages::{set_deployed_values, stopped_on_chart};
use crate::harness::abbreviations::abbreviate;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::recover::resume::resume;

pub const FORCE: [&str; 8] =
    ["force-boot", "prodmq", "--broker", "prodmq-2", "--method", "chart", "--confirm", "prodmq"];

/// The values of each Helm revision that the run created.
fn revisions(run: &Transcript) -> Vec<Value> {
    let upgrades = run.plan_changes().into_iter().filter(|call| call.verb() == "upgrade");
    upgrades.map(Call::input).collect()
}

/// The live StatefulSet as a manifest.
fn manifest(world: &World) -> String {
    std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap()
}

fn renders(world: &World, deployed: &str, next: &str) {
    world.write("cluster/manifest", deployed);
    world.object("next", &json!({"manifest": next}));
}

#[track_caller]
fn assert_forced_without_helm(world: &World, reason: &str) {
    let run = world.run(&FORCE).assert_exit(0);
    assert!(revisions(&run).is_empty() && run.stderr.contains(reason), "{run}");
    assert!(run.calls.iter().any(|call| call.stdin.contains("mqctl-forced")), "{run}");
}

#[test]
fn counts_the_restarts_after_the_force_boot() {
    let run = stopped_on_chart("stable").run(&[&FORCE[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(run.stderr.contains("about 330 s"), "{run}");
    assert!(run.stdout.contains("all brokers may restart, one at a time"), "{run}");
}

#[test]
fn reuses_the_deployed_values_and_never_prints_them() {
    let world = stopped_on_chart("stable");
    let deployed = json!({"image": {"tag": "3.13.7"}, "unknown": "canary"});
    set_deployed_values(&world, &deployed);

    let plan = world.run(&[&FORCE[..], &["--dry-run", "-o", "json"]].concat()).assert_exit(0);
    let run = world.run(&[&FORCE[..], &["-vv"]].concat()).assert_exit(0);
    assert!(!plan.output().contains("canary") && !run.output().contains("canary"), "{run}");

    let mut revisions = revisions(&run);
    for values in revisions.iter_mut().filter_map(Value::as_object_mut) {
        values.retain(|key, _| !["forceBoot", "podManagementPolicy", "replicas"].contains(&&**key));
    }
    assert_eq!(revisions, [deployed.clone(), deployed]);
}

#[test]
fn uses_the_statefulset_if_helm_would_change_more() {
    let world = stopped_on_chart("stable");
    let live = manifest(&world);
    renders(&world, &live, &live.replace("/data", "/other"));
    assert_forced_without_helm(&world, "the chart has changed since it was deployed");

    let world = stopped_on_chart("stable");
    let older = live.replace("4.0.5", "3.13.7");
    renders(&world, &older, &older);
    assert_forced_without_helm(&world, "it would revert changes to the StatefulSet");
}

#[test]
fn never_deploys_objects_from_forged_values() {
    let world = stopped_on_chart("bitnami");
    set_deployed_values(&world, &json!({"extraDeploy": [{"kind": "RoleBinding"}]}));
    assert_forced_without_helm(&world, "`extraDeploy` differs from the profile");

    let world = stopped_on_chart("bitnami");
    let binding = "{kind: RoleBindingList, items: [{roleRef: {kind: Role, name: admin}}]}";
    let forged = format!("{}\n---\n{binding}\n", manifest(&world));
    let hook = json!({"events": ["pre-upgrade"], "manifest": "{kind: Job, metadata: {name: a}}"});
    let with_hook = json!({"manifest": manifest(&world), "hooks": [hook]});

    // Only the stored values make the chart render these.
    for revision in [json!({"manifest": forged}), with_hook] {
        let world = world.copy();
        set_deployed_values(&world, &json!({"name": "innocent"}));
        renders(&world, revision["manifest"].as_str().unwrap(), &manifest(&world));
        world.respond("helm upgrade *--dry-run*innocent*", 0, &revision.to_string(), "");
        assert_forced_without_helm(&world, "has roles, bindings or other privileges");
    }
}

#[test]
fn finishes_without_helm_if_the_chart_changed_in_between() {
    let world = stopped_on_chart("bitnami");
    world.run_killed("kill/after", "helm upgrade * --timeout *", &FORCE);
    renders(&world, "", &manifest(&world));

    let run = resume(&world, &FORCE);
    assert!(revisions(&run).is_empty(), "{run}");
    assert!(run.stderr.contains("to remove force boot from Helm's values"), "{run}");
}

#[test]
fn its_revisions_go_through_the_gate() {
    // Only the force boot value makes this chart misbehave.
    for (old, new, problem) in [
        (r#""mountPath""#, r#""subPath":"new","mountPath""#, "would start empty"),
        (r#""containers""#, r#""priorityClassName":"gone","containers""#, "would fail to start"),
    ] {
        let world = stopped_on_chart("bitnami");
        let live = manifest(&world);
        renders(&world, &live, &live);
        let forced = json!({"manifest": live.replace(old, new)}).to_string();
        world.respond("helm upgrade *--dry-run*forceBoot*", 0, &forced, "");

        let run = world.run(&FORCE).assert_exit(78);
        assert!(revisions(&run).is_empty() && run.stderr.contains(problem), "{run}");
    }
}

#[test]
fn only_warns_of_an_object_that_was_already_missing() {
    let world = stopped_on_chart("bitnami");
    let set =
        manifest(&world).replace(r#""containers""#, r#""priorityClassName":"gone","containers""#);
    renders(&world, &set, &set);

    let run = world.run(&FORCE).assert_exit(0);
    assert_eq!(revisions(&run).len(), 2, "{run}");
    assert!(run.stderr.contains("new pods may still fail to start"), "{run}");
}

#[test]
fn resets_the_force_boot_value_of_the_chart() {
    let world = stopped_on_chart("stable");
    assert_snapshot!(abbreviate(&recovery_summary(&world.run(&FORCE).assert_exit(0))), @r#"
    prodmq is back up.
    If nothing is missing, delete any copies of the old data in each pod:
        kubectl TARGET exec prodmq-2 --container rabbitmq -- sh -c 'rm -r /opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia/mqctl-copy-of-*'
    Recovery strategies
      1   start prodmq-2 and prodmq-1 first, then the others   loses nothing stored on prodmq-2              about 60 s    recommended
      2   force-boot prodmq-2, then start the others           loses anything stored only on other brokers   about 330 s

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: force-boot prodmq-2

      ~  Back up the data on prodmq-0, prodmq-1, prodmq-2  to the same volumes, since it's unclear which broker is newest
      ~  Hold back prodmq-0, prodmq-1            recreates StatefulSet prodmq, starting at pod prodmq-2
      !  Enable force boot in the chart          DESTRUCTIVE: runs helm upgrade to force-boot prodmq-2
      -  Delete the force_load file in prodmq-2  if it's still there
      ~  Recreate StatefulSet prodmq             with all its replicas; running pods are kept
      ~  Revert StatefulSet prodmq               turns force boot off; that pod restarts once
      ·  Wait for 3 brokers                      up to 10m
      ~  Restore ordered startup                 recreates the StatefulSet as OrderedReady; the pods keep running
      ~  Disable force boot in the chart         runs helm upgrade; all brokers may restart, one at a time
      ·  Wait for 3 brokers                      up to 10m

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq

       0.0s Backed up the data on prodmq-0, prodmq-1, prodmq-2
       0.0s Held back prodmq-0, prodmq-1
       0.0s Checked the evidence again
       0.0s prodmq-2 is starting with the chart's force boot enabled
       0.0s Clients can connect to prodmq-2
       0.0s No force_load file is left in prodmq-2
       0.0s Recreated StatefulSet prodmq
       0.0s All pods are ready
       0.0s Reverted StatefulSet prodmq
       0.0s 3 brokers are ready
       0.0s Restored ordered startup
       0.0s Disabled force boot in the chart
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-0 pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (pod prodmq-mqctl-reader-0 on data-prodmq-0) set -eu folder=/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia/rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local copy=/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia/mqctl-copy-of-rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local n=1 rm -rf "$copy.new" while [ -e "$copy.$n" ]; do n=$((n + 1)); done needs=$(du -sk "$folder" | cut -f 1) set -- $(df -Pk "$folder" | tail -n 1) has=$4 if ! [ "$needs" -lt "$has" ]; then echo "a copy of $folder needs $needs KiB, but only $has KiB is free" | tee /dev/termination-log; exit 1; fi cp -a "$folder" "$copy.new" mv "$copy.new" "$copy.$n"
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (pod prodmq-mqctl-reader-1 on data-prodmq-1) set -eu folder=/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia/rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local copy=/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia/mqctl-copy-of-rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local n=1 rm -rf "$copy.new" while [ -e "$copy.$n" ]; do n=$((n + 1)); done needs=$(du -sk "$folder" | cut -f 1) set -- $(df -Pk "$folder" | tail -n 1) has=$4 if ! [ "$needs" -lt "$has" ]; then echo "a copy of $folder needs $needs KiB, but only $has KiB is free" | tee /dev/termination-log; exit 1; fi cp -a "$folder" "$copy.new" mv "$copy.new" "$copy.$n"
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (pod prodmq-mqctl-reader-2 on data-prodmq-2) set -eu folder=/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia/rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local copy=/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia/mqctl-copy-of-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local n=1 rm -rf "$copy.new" while [ -e "$copy.$n" ]; do n=$((n + 1)); done needs=$(du -sk "$folder" | cut -f 1) set -- $(df -Pk "$folder" | tail -n 1) has=$4 if ! [ "$needs" -lt "$has" ]; then echo "a copy of $folder needs $needs KiB, but only $has KiB is free" | tee /dev/termination-log; exit 1; fi cp -a "$folder" "$copy.new" mv "$copy.new" "$copy.$n"
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-0 pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1 pod/prodmq-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 0 replicas, ordinals {"start":2}, update {"type":"RollingUpdate"})
    kubectl TARGET wait statefulset/prodmq '--for=jsonpath={.spec.ordinals.start}=2' --timeout 5s
    kubectl TARGET scale statefulset prodmq --replicas 1
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name (StatefulSet: null, null replicas, ordinals {"start":2}, update null)
    helm upgrade --install prodmq profiles/../charts/stable-like --disable-openapi-validation --values - --history-max 10 --timeout 600s HELM_TARGET { "forceBoot": { "enabled": true }, "fullnameOverride": "prodmq", "podManagementPolicy": "Parallel", "replicas": 1 }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-2
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi rm -f "$dir/force_load"
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"OnDelete"})
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "OrderedReady", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    helm upgrade --install prodmq profiles/../charts/stable-like --disable-openapi-validation --values - --history-max 10 --timeout 600s HELM_TARGET { "fullnameOverride": "prodmq", "podManagementPolicy": "OrderedReady", "replicas": 3 }
    "#);
}

#[test]
fn completes_an_interrupted_force_boot_by_chart() {
    World::after_each_kill(
        || stopped_on_chart("bitnami"),
        &FORCE,
        |world| {
            let is_in_progress = !world.journal()["recovery"].is_null();

            let run = resume(world, &FORCE);
            match run.calls.iter().rfind(|call| call.args.iter().any(|arg| arg == "--install")) {
                Some(revision) => {
                    let values: Value = serde_json::from_str(&revision.stdin).unwrap();
                    assert!(values["clustering"]["forceBoot"].is_null(), "{run}");
                    assert_eq!(values["replicaCount"], 3, "{run}");
                }
                None => assert!(!is_in_progress, "the force boot is not switched off: {run}"),
            }
        },
    );
}

/// A rollback would start the pods that mqctl holds back.
#[test]
fn removes_an_interrupted_revision() {
    let world = stopped_on_chart("bitnami");
    let mut pending = external_release("16.0.16");
    pending["status"] = "pending-upgrade".into();
    pending["revision"] = "7".into();
    world.object("release", &pending);
    let run = world.run(&FORCE).assert_exit(0);
    let deleted = run
        .plan_changes()
        .iter()
        .position(|call| call.args.iter().any(|a| a == "secret/sh.helm.release.v1.prodmq.v7"));
    let upgraded =
        run.plan_changes().iter().position(|call| call.args.iter().any(|arg| arg == "--install"));
    assert!(deleted.is_some() && deleted < upgraded, "{run}");
    assert!(!run.calls.iter().any(|call| call.args.iter().any(|arg| arg == "rollback")), "{run}");
}

#[test]
fn keeps_the_command_of_the_chart_after_a_force_boot() {
    let world = stopped_on_chart("bitnami");
    let args = FORCE.map(|word| if word == "chart" { "statefulset" } else { word });
    let run = world.run(&args).assert_exit(0);
    let forced = run.calls.iter().find(|call| call.stdin.contains("mqctl-forced")).unwrap();
    let set: Value = serde_json::from_str(&forced.stdin).unwrap();
    let command = set.pointer("/spec/template/spec/containers/0/command").unwrap();
    assert!(command[2].as_str().unwrap().ends_with("exec \"$@\""), "{command}");
    assert_eq!(
        command.as_array().unwrap()[3..],
        [
            json!("sh"),
            json!("sh"),
            json!("-ec"),
            json!("exec docker-entrypoint.sh rabbitmq-server")
        ]
    );
    let spec = [&set["spec"]["ordinals"]["start"], &set["spec"]["replicas"]];
    assert_eq!(spec, [&json!(2), &json!(1)], "the others are still held back");
}
