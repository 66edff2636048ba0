//! What `mqctl recover` prints and rejects. It only saves the evidence.

use insta::assert_snapshot;

use crate::charts::external::speak;
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::world::World;
use crate::recover::{AUTO, blank, deadlock, story, trap};

#[test]
fn rejects_strategies_that_contradict_the_evidence() {
    for strategy in ["together", "forget", "khepri-standalone", "force-boot", "repair"] {
        let world = trap();
        let run = world.run(&["recover", "prodmq", "--strategy", strategy, "--confirm", "prodmq"]).assert_exit(78);
        assert_eq!(run.changing_verbs(), ["apply"], "the evidence is kept, and nothing else done: {run}");
        assert!(run.stderr.contains(&format!("error: {strategy} is refused: ")), "{run}");
    }
}

#[test]
fn suggests_a_purge_if_no_strategy_is_possible() {
    let world = trap();
    PODS.iter().for_each(|pod| blank(&world, pod));
    let told = |args: &[&str]| {
        let run = world.run(args).assert_exit(78);
        run.stderr.lines().skip_while(|line| !line.starts_with("error: ")).collect::<Vec<_>>().join("\n")
    };
    let forced = ["force-boot", "prodmq", "--node", "prodmq-2", "--confirm", "prodmq"];
    assert_snapshot!([told(&AUTO), told(&forced)].join("\n"), @"
    error: no recovery strategy is possible: no volume contains data: there is nothing to recover; nothing was changed
    hint: mqctl recover prodmq --evidence-only   # show the evidence
    hint: mqctl rebuild prodmq   # the last resort: loses all messages; imports the last backup
    error: force-boot is refused: no volume contains data: there is nothing to recover; nothing was changed
    hint: mqctl rebuild prodmq   # the last resort: loses all messages; imports the last backup
    ");
}

#[test]
fn suggests_no_purge_if_a_volume_is_unread() {
    let world = trap();
    PODS[1..].iter().for_each(|pod| blank(&world, pod));
    world.respond("*exec*prodmq-0*", 1, "", "error: unable to upgrade connection");
    world.respond("*create*", 1, "", "Error from server (Forbidden): pods is forbidden");
    let run = world.run(&AUTO).assert_exit(78);
    assert!(run.stderr.contains("no volume that could be read contains data"), "{run}");
    assert!(!run.stderr.contains("--purge"), "{run}");
}

#[test]
fn lists_strategies_without_a_terminal() {
    let run = trap().run(&["recover", "prodmq"]).assert_exit(64);
    assert_eq!(run.changing_verbs(), ["apply"], "the evidence is kept: {run}");
    assert_snapshot!(abbreviate(&story(&run)), @r#"
    (the strategies if prodmq-1 and prodmq-2 tie)

       0.0s evidence saved in ConfigMap prodmq-mqctl-evidence
    error: no strategy given, and mqctl runs non-interactively; no broker was started or stopped
    hint: mqctl recover prodmq --strategy auto --yes
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    "#);
}

#[test]
fn dry_run_changes_nothing() {
    let run = trap().run(&["recover", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout, @"
    test / rabbitmq / prodmq     recover (newest-first)

      1  changes   ConfigMap prodmq-mqctl-evidence           saves the progress and the final StatefulSet
      2  changes   hold back prodmq-0                        at the start gate, by ConfigMap prodmq-hold
      3  changes   release prodmq-1                          without a restart, when it waits for its peers: it loads its own copy
      4  waits     clients are served by prodmq-1, prodmq-2
      5  changes   open the start gate                       ConfigMap prodmq-hold is deleted
      6  waits     3 brokers ready                           up to 10m
      7  reads     login as user                             asks each broker for members, alarms and cookie
      8  reads     a leader for every queue                  asks every queue
      9  changes   delete the saved progress
    ");
}

#[test]
fn prints_the_plan_as_a_script() {
    let run = trap().run(&["recover", "prodmq", "--strategy", "auto", "--as-script"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply"], "the evidence is kept: {run}");
    assert_snapshot!(abbreviate(&run.stdout), @r#"
    #!/bin/sh
    # test/rabbitmq/prodmq: recover (newest-first)
    # Fits the present state of the cluster only: run it soon, and stop if a command fails.
    set -eu

    # 1. changes ConfigMap prodmq-mqctl-evidence: saves the progress and the final StatefulSet
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name <<'END'
    {"apiVersion":"v1","data":{"recovery.json":"{\"strategy\":\"newest-first\",\"way\":{\"first\":[\"prodmq-1\",\"prodmq-2\"],\"lost\":[],\"strangers\":[]},\"statefulSet\":{\"apiVersion\":\"apps/v1\",\"kind\":\"StatefulSet\",\"metadata\":{\"annotations\":{\"mqctl/values\":\"d\"},\"name\":\"prodmq\"},\"spec\":{\"podManagementPolicy\":\"Parallel\",\"replicas\":3,\"template\":{\"spec\":{\"containers\":[{\"image\":\"rabbitmq:4.0.5-management\",\"name\":\"rabbitmq\"}],\"initContainers\":[{\"name\":\"start-gate\"}]}},\"updateStrategy\":{\"type\":\"RollingUpdate\"}}},\"byChart\":false,\"copies\":false}"},"kind":"ConfigMap","metadata":{"labels":{"app.kubernetes.io/instance":"prodmq","app.kubernetes.io/managed-by":"mqctl"},"name":"prodmq-mqctl-evidence"}}
    END
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=newest-first' || true   # may fail

    # 2. changes hold back prodmq-0: at the start gate, by ConfigMap prodmq-hold
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name <<'END'
    {"apiVersion":"v1","data":{"pods":"prodmq-0\n"},"kind":"ConfigMap","metadata":{"labels":{"app.kubernetes.io/instance":"prodmq","app.kubernetes.io/managed-by":"mqctl"},"name":"prodmq-hold"}}
    END
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=true' --timeout 10m pod/prodmq-0

    # 3. changes release prodmq-1: without a restart, when it waits for its peers: it loads its own copy
    until kubectl TARGET logs prodmq-1 --container rabbitmq --tail 400 | grep -qE 'Waiting for Mnesia tables|startup complete'; do sleep 1; done
    until kubectl TARGET logs prodmq-2 --container rabbitmq --tail 400 | grep -qE 'Waiting for Mnesia tables|startup complete'; do sleep 1; done
    kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- timeout -k 2 25 rabbitmqctl eval <<'END'
    case rabbit:is_running() of true -> runs; false -> case catch rabbit_khepri:is_enabled() of true -> exit(khepri); _ -> ok = rabbit_table:force_load() end end.
    END

    # 4. waits clients are served by prodmq-1, prodmq-2
    until kubectl TARGET get pod/prodmq-1 pod/prodmq-2 >/dev/null 2>&1; do sleep 1; done
    kubectl TARGET wait --for=condition=Ready pod/prodmq-1 pod/prodmq-2 --timeout=600s

    # 5. changes open the start gate: ConfigMap prodmq-hold is deleted
    kubectl TARGET delete --ignore-not-found '--wait=true' --timeout 2m configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go || true   # may fail

    # 6. waits 3 brokers ready: up to 10m
    until kubectl TARGET get pod/prodmq-0 pod/prodmq-1 pod/prodmq-2 >/dev/null 2>&1; do sleep 1; done
    kubectl TARGET wait --for=condition=Ready pod/prodmq-0 pod/prodmq-1 pod/prodmq-2 --timeout=600s

    # 7. reads login as user: asks each broker for members, alarms and cookie
    kubectl TARGET exec prodmq-0 --container rabbitmq -- timeout -k 2 60 rabbitmqctl cluster_status
    kubectl TARGET exec prodmq-1 --container rabbitmq -- timeout -k 2 60 rabbitmqctl cluster_status
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmqctl cluster_status

    # 8. reads a leader for every queue: asks every queue
    kubectl TARGET exec prodmq-1 --container rabbitmq -- timeout -k 2 60 rabbitmqctl list_queues name state leader messages

    # 9. changes delete the saved progress
    kubectl TARGET annotate statefulset prodmq --overwrite mqctl/recovery-
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name <<'END'
    {"apiVersion":"v1","kind":"ConfigMap","metadata":{"labels":{"app.kubernetes.io/instance":"prodmq","app.kubernetes.io/managed-by":"mqctl"},"name":"prodmq-mqctl-evidence"}}
    END
    "#);
}

#[test]
fn script_note_and_dialog_contain_no_secrets() {
    let world = trap();
    let script = world.run(&["recover", "prodmq", "--strategy", "auto", "--as-script"]).assert_exit(0);
    let run = world.run(&[&AUTO[..], &["-vv"]].concat()).assert_exit(0);
    for text in [script.to_string(), run.stdout.clone(), run.stderr.clone()] {
        for canary in [COOKIE, PASSWORD, &objects::base64(COOKIE), &objects::base64(PASSWORD)] {
            assert!(!text.contains(canary), "{text}");
        }
    }
}

#[test]
fn names_missing_permissions() {
    let world = trap();
    let denied =
        r#"{"spec":{"resourceAttributes":{"verb":"delete","resource":"statefulsets"}},"status":{"allowed":false}}"#;
    world.respond("*create*SelfSubjectAccessReview*", 0, denied, "");
    let run = world.run(&AUTO).assert_exit(77);
    run.assert_unchanged();
    assert!(run.stderr.contains("delete statefulsets"), "{run}");
}

/// Only `install` can create it, and it starts all brokers together.
#[test]
fn rejects_a_release_without_a_statefulset() {
    let without_set = |world: World| {
        world.remove("cluster/statefulset.prodmq");
        PODS.iter().for_each(|pod| drop(std::fs::remove_file(world.path(&format!("cluster/pod.{pod}")))));
        let run = world.run(&AUTO).assert_exit(78);
        run.stderr.lines().skip_while(|line| !line.starts_with("error: ")).collect::<Vec<_>>().join("\n")
    };
    assert_snapshot!(without_set(deadlock()), @"
    error: StatefulSet `prodmq` does not exist, and mqctl has no saved copy; nothing was changed
    hint: mqctl install prodmq   # creates it and starts all brokers together
    ");
    assert_snapshot!(without_set(trap()), @r"
    error: StatefulSet `prodmq` does not exist, and mqctl has no saved copy, and an installation loads the copy of prodmq-0: queues and users declared after it stopped would be lost; nothing was changed
    hint: printf '%s\n' prodmq-0 prodmq-1 prodmq-2 | kubectl --context test --namespace rabbitmq create configmap prodmq-hold --from-file=pods=/dev/stdin   # holds all brokers back
    hint: mqctl install prodmq --timeout 1m; mqctl recover prodmq   # starts the newest first
    ");
    let other = trap();
    speak(&other, "bitnami", "");
    assert_snapshot!(without_set(other), @"
    error: StatefulSet `prodmq` does not exist, and mqctl has no saved copy, and an installation loads the copy of prodmq-0: queues and users declared after it stopped would be lost; nothing was changed
    hint: values: {podManagementPolicy: OrderedReady}   # in the profile: then only prodmq-0 starts
    hint: mqctl install prodmq --timeout 1m; mqctl recover prodmq
    ");
}
