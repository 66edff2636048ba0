//! `mqctl delete`: the stop order, what stays, and what `--purge` deletes.

use insta::assert_snapshot;

use crate::fixtures::charts::with_helm_record;
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects;
use crate::harness::world::{SECRETS_FILE, World};

#[test]
fn stops_brokers_in_order_and_keeps_the_data() {
    let world = World::installed();
    let run = world.run(&["delete", "prodmq", "--yes"]);
    assert_snapshot!(abbreviate(&run), @r"
    $ mqctl delete prodmq --yes   [exit 0]
    stdout | Kept volumes data-prodmq-0, data-prodmq-1, data-prodmq-2, Secret prodmq-mqctl-credentials and the profile.
    stdout | To reinstall with the existing data: mqctl install prodmq
    stdout | To delete all data: mqctl delete prodmq --purge
    stderr | test / rabbitmq / prodmq     Delete the release, but keep its volumes, Secret and profile
    stderr | 
    stderr |   ~  Stop prodmq-2
    stderr |   ~  Stop prodmq-1
    stderr |   ~  Stop prodmq-0               last, so that it has the newest metadata
    stderr |   -  Uninstall the Helm release  deletes the StatefulSet, Services and ConfigMap
    stderr | 
    stderr |   Downtime   All queues are unavailable while the brokers are stopped
    stderr |   Clients    None are connected
    stderr |   Messages   No message loss is expected
    stderr | 
    stderr |    0.0s Stopped prodmq-2
    stderr |    0.0s Stopped prodmq-1
    stderr |    0.0s Stopped prodmq-0
    stderr |    0.0s Uninstalled the Helm release
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. reads helm status prodmq --output json HELM_TARGET
    3. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_clients:list
    4. CHANGES kubectl TARGET create '--validate=false' --filename - --output json
      < (the Lease)
    5. CHANGES kubectl TARGET annotate pods --selector 'app.kubernetes.io/instance=prodmq' --overwrite 'mqctl/stopping=true'
    6. CHANGES kubectl TARGET scale statefulset prodmq --replicas 2
    7. CHANGES kubectl TARGET scale statefulset prodmq --replicas 1
    8. CHANGES kubectl TARGET scale statefulset prodmq --replicas 0
    9. reads helm status prodmq --output json HELM_TARGET
    10. CHANGES helm uninstall prodmq --timeout 3m HELM_TARGET
    11. CHANGES kubectl TARGET delete --raw /apis/coordination.k8s.io/v1/namespaces/rabbitmq/leases/prodmq-mqctl --filename -
      < (only if the Lease is unchanged)
    ");
    let left = world.files_below("cluster");
    for kept in [
        "secret.prodmq-mqctl-credentials",
        "persistentvolumeclaim.data-prodmq-0",
        "persistentvolumeclaim.data-prodmq-2",
    ] {
        assert!(left.contains_key(&format!("cluster/{kept}")), "{kept} is gone");
    }
    assert!(world.path(SECRETS_FILE).is_file());
}

#[test]
fn purge_deletes_volumes_and_secret() {
    let world = World::installed();
    let run = world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert_eq!(
        run.changing_verbs(),
        ["annotate", "scale", "scale", "scale", "uninstall", "delete", "delete"]
    );
    assert_snapshot!(run.output(), @r"
    $ mqctl delete prodmq --purge --confirm prodmq   [exit 0]
    Purged. The rest is kept for a later reinstall or restore. To delete it too:
      kubectl --context test --namespace rabbitmq delete --ignore-not-found configmap/prodmq-mqctl-journal
      # includes the history
      rm -f ~/home/.local/state/mqctl/prodmq/test_rabbitmq_*.json
      # saved definitions, with password hashes
    test / rabbitmq / prodmq     Delete the release, Secret and volumes

      ·  Save the definitions                    to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0                           last, so that it has the newest metadata
      -  Uninstall the Helm release              deletes the StatefulSet, Services and ConfigMap
      !  Delete 3 volumes (24Gi)                 DESTRUCTIVE: including all messages, queues, users and definitions
      !  Delete Secret prodmq-mqctl-credentials  DESTRUCTIVE: contains the Erlang cookie and password

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Keeps      the namespace, the history, the profile and its files

       0.0s Saved the definitions to ~/home/.local/state/mqctl/prodmq/DATE.json
       0.0s Stopped prodmq-2
       0.0s Stopped prodmq-1
       0.0s Stopped prodmq-0
       0.0s Uninstalled the Helm release
       0.0s Deleted 3 volumes (24Gi)
       0.0s Deleted Secret prodmq-mqctl-credentials
    ");
    let is_backup = |file: &String| file.contains("/state/mqctl/prodmq/");
    assert!(world.path(SECRETS_FILE).is_file() && run.wrote.iter().all(is_backup), "{run}");
}

#[test]
fn dry_run_lists_what_a_purge_deletes() {
    let run = World::installed().run(&["delete", "prodmq", "--purge", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl delete prodmq --purge --dry-run   [exit 0]
    test / rabbitmq / prodmq     Delete the release, Secret and volumes

      ·  Save the definitions                    to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0                           last, so that it has the newest metadata
      -  Uninstall the Helm release              deletes the StatefulSet, Services and ConfigMap
      !  Delete 3 volumes (24Gi)                 DESTRUCTIVE: including all messages, queues, users and definitions
      !  Delete Secret prodmq-mqctl-credentials  DESTRUCTIVE: contains the Erlang cookie and password

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Keeps      the namespace, the history, the profile and its files
    ");
}

#[test]
fn reports_that_there_is_nothing_to_delete() {
    let world = World::with_secrets();
    let run = world.run(&["delete", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl delete prodmq   [exit 0]
    test / rabbitmq / prodmq     nothing to delete
    ");
    world.object("persistentvolumeclaim.data-prodmq-0", &objects::claim("data-prodmq-0"));
    let run = world.run(&["delete", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl delete prodmq   [exit 0]
    test / rabbitmq / prodmq     nothing to delete without --purge (1 volume kept)
    ");
}

#[test]
fn install_restores_a_deleted_release_without_the_secrets_file() {
    let world = World::installed();
    let secret = world.files_below("cluster").remove("cluster/secret.prodmq-mqctl-credentials");
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.remove(SECRETS_FILE);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["upgrade", "exec"]);
    assert_eq!(
        world.files_below("cluster").remove("cluster/secret.prodmq-mqctl-credentials"),
        secret
    );
}

#[test]
fn a_failed_step_stops_the_delete() {
    let world = World::installed();
    world.respond(
        "kubectl * --replicas 1",
        1,
        "",
        "Error from server: etcdserver: request timed out",
    );
    let run = world.run(&["delete", "prodmq", "--yes", "-o", "json"]).assert_exit(75);
    assert!(run.plan_changes().last().unwrap().fits("* --replicas 1"), "{run}");
    let mut report = run.json();
    report["done"].as_array_mut().unwrap().iter_mut().for_each(|step| step["seconds"] = 0.into());
    assert_snapshot!(serde_json::to_string_pretty(&report).unwrap(), @r#"
    {
      "apiVersion": "mqctl/v1",
      "command": "delete",
      "comparison": {
        "inconclusive": [],
        "lostAsPlanned": [],
        "messages": 1204,
        "missing": [],
        "queues": 37,
        "volumes": 3,
        "warnings": []
      },
      "done": [
        {
          "seconds": 0,
          "title": "Announced the shutdown"
        },
        {
          "seconds": 0,
          "title": "Stopped prodmq-2"
        }
      ],
      "exitCode": 75,
      "failed": {
        "code": null,
        "message": "could not stop prodmq-1: `kubectl scale`: etcdserver: request timed out",
        "title": "Stop prodmq-1"
      },
      "kind": "Report",
      "notReached": [
        "Stop prodmq-0",
        "Uninstall the Helm release"
      ],
      "outcome": "TimedOut",
      "target": {
        "context": "test",
        "namespace": "rabbitmq",
        "release": "prodmq"
      }
    }
    "#);
}

#[test]
fn continues_if_the_stop_annotation_fails() {
    let world = World::installed();
    world.respond("kubectl * annotate *", 1, "", "error: pods is forbidden");
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn refuses_to_delete_volumes_that_should_be_kept() {
    for event in ["whenScaled", "whenDeleted"] {
        let world = World::installed();
        let mut set = objects::stateful_set(3, &world.digest());
        set["spec"]["persistentVolumeClaimRetentionPolicy"] =
            serde_json::json!({ event: "Delete" });
        world.object("statefulset.prodmq", &set);
        let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(78);
        run.assert_unchanged();
        assert!(
            run.stderr.contains(&format!("`{event}: Delete`"))
                && run.stderr.contains("patch statefulset"),
            "{run}"
        );
    }
}

/// External charts' hooks each spend their whole grace period waiting for a quorum that's already
/// lost.
#[test]
fn shortens_the_grace_period_if_a_hook_waits_for_a_quorum() {
    for (hook, ends) in [("/scripts/shutdown.sh", 3), ("/mqctl/scripts/pre-stop.sh", 0)] {
        let world = World::installed();
        let mut set = objects::stateful_set(3, &world.digest());
        let hook = serde_json::json!({"preStop": {"exec": {"command": ["sh", hook]}}});
        let mount = serde_json::json!({"name": "data", "mountPath": "/var/lib/rabbitmq"});
        set["spec"]["template"]["spec"]["containers"] =
            serde_json::json!([{"name": "rabbitmq", "lifecycle": hook, "volumeMounts": [mount]}]);
        set["spec"]["volumeClaimTemplates"] = serde_json::json!([{"metadata": {"name": "data"}}]);
        world.object("statefulset.prodmq", &set);
        world.respond("kubectl * delete * --wait=false pod/*", 0, "", "");
        world.respond(
            "kubectl * exec * rabbitmqctl stop",
            137,
            "",
            "command terminated with exit code 137",
        );
        let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
        let stops =
            run.calls.iter().filter(|call| call.to_string().ends_with(" rabbitmqctl stop")).count();
        assert_eq!(stops, ends, "{run}");
    }
}

#[test]
fn the_next_installation_cannot_start_only_some_of_the_brokers() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);

    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\nreplicas: 1\n");
    let refused = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    refused.assert_unchanged();

    let line = refused.hint();
    world.profile("prodmq", &format!("format: 1\nnamespace: rabbitmq\n{line}\n"));
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let secret =
        std::fs::read_to_string(world.path("cluster/secret.prodmq-mqctl-credentials")).unwrap();
    assert!(!secret.contains("deleted-brokers"), "scaling later would make the number wrong");
}

#[test]
fn an_unreadable_secret_in_the_manifest_needs_the_release_name() {
    let world = with_helm_record("---\nkind: Secret\na: b: c\n", "deployed");

    let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(64);
    run.assert_unchanged();
    assert!(run.output().contains("Helm may delete a Secret"), "{run}");

    world.run(&["delete", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
}
