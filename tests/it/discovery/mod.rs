//! Commands on a release that has no profile.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::cluster::{add_workload, edit_object};
use crate::fixtures::outages::{one_pod_without_image, unmanaged_deadlock};
use crate::fixtures::releases::{unmanaged_release, without_mqctl};
use crate::harness::objects::{self, PASSWORD};
use crate::harness::world::{PROFILE, World};

mod fixes;
mod gitops;
mod login;

#[test]
fn takes_the_only_release_and_writes_no_file() {
    let world = unmanaged_release();
    for image in ["example/rabbitmq-exporter:1", "rabbitmqoperator/cluster-operator:2", "redis:8"] {
        add_workload(&world, "shop", &image[..5], &json!({"name": "main", "image": image}));
    }

    let before = world.files();
    for command in ["doctor", "status", "logs"] {
        let run = world.run(&[command, "-vv"]).assert_exit(0);
        run.assert_unchanged();
        assert!(run.stderr.contains("Using the only release, rabbitmq/prodmq"), "{run}");
        assert!(!run.output().contains(PASSWORD), "{run}");
    }
    assert_eq!(world.files(), before);

    // An empty variable in a script must not stop a cluster.
    let run = world.run(&["stop", "--yes"]).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains("the same command with `rabbitmq/prodmq`"), "{run}");
}

#[test]
fn lists_several_releases_and_diagnoses_all() {
    let world = unmanaged_release();
    add_workload(&world, "shop", "bus", &json!({"name": "main", "image": "rabbitmq:4.0.5"}));
    assert_snapshot!(world.run(&["doctor"]).output(), @"
    $ mqctl doctor   [exit 64]
    error: found more than one release:
      rabbitmq/prodmq
      shop/bus
    hint: run the same command with one of these as the release name
    hint: mqctl doctor -A
          # checks all of them
    ");

    let report = world.run(&["doctor", "-A", "-o", "json"]).assert_exit(4).json();
    assert_eq!(report["releases"][0]["verdict"], "healthy", "{report:#}");
    assert_eq!(report["releases"][1]["verdict"], "unhealthy", "{report:#}");
}

#[test]
fn an_ambiguous_name_leaves_the_choice_to_the_user() {
    let world = unmanaged_release();
    add_workload(&world, "shop", "bus", &json!({"name": "main", "image": "rabbitmq:4.0.5"}));
    edit_object(&world, "statefulset.bus", |set| {
        set["metadata"]["annotations"] = json!({"meta.helm.sh/release-name": "prodmq"});
    });

    let run = world.run(&["stop", "prodmq", "--dry-run"]).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains("\n  rabbitmq/prodmq\n  shop/prodmq\n"), "{run}");
    assert!(run.stderr.contains("the same command with `-n rabbitmq` or `-n shop`"), "{run}");
    // A pasted command without --dry-run would really stop the release.
    assert!(!run.stderr.contains("mqctl stop"), "{run}");
}

#[test]
fn a_mistyped_name_leads_to_the_release() {
    let world = unmanaged_release();
    assert_snapshot!(world.run(&["doctor", "prodqm"]).output(), @"
    $ mqctl doctor prodqm   [exit 65]
    error: no profile named `prodqm`; looked for profiles/prodqm.yaml, ~/home/.config/mqctl/profiles/prodqm.yaml
    no release with that name in kube context `test`
    existing releases: rabbitmq/prodmq
    hint: mqctl doctor prodmq -n rabbitmq
    ");
    world.run(&["doctor", "prodmq", "-n", "rabbitmq"]).assert_exit(0);
}

#[test]
fn a_mistyped_profile_is_corrected_instead_of_installed() {
    let world = World::new();
    let broker = json!({"name": "main", "image": "rabbitmq:4.0.5"});
    add_workload(&world, "rabbitmq", "orders", &broker);
    world.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
    world.profile("prodmq", &format!("{PROFILE}release: ordres\n"));

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    assert_eq!(report["findings"][0]["steps"], json!([{"profile": {"release": "orders"}}]));
    assert!(report.to_string().contains("or: mqctl install prodmq"), "{report:#}");
    for command in ["status", "connect"] {
        let output = world.run(&[command, "prodmq"]).output();
        assert!(output.contains("release: orders   # if you meant rabbitmq/orders"), "{output}");
    }
}

#[test]
fn no_fix_needs_a_profile() {
    let world = without_mqctl(one_pod_without_image());
    let report = world.run(&["doctor", "-o", "json"]).assert_exit(4).json();
    assert_snapshot!(report["findings"][0]["fix"].as_str().unwrap(), @"kubectl --context test --namespace rabbitmq edit statefulset/prodmq && kubectl --context test --namespace rabbitmq delete pod --ignore-not-found --wait=false prodmq-2   # in the editor, correct the image name and tag; make the same change in its manifests");
}

#[test]
fn finds_the_release_while_a_recovery_has_deleted_its_statefulset() {
    let world = unmanaged_deadlock();
    let recover = ["recover", "--strategy", "auto", "--yes"];
    world.run_killed("kill/after", "kubectl * delete * --cascade=orphan *", &recover);
    assert!(!world.path("cluster/statefulset.prodmq").exists());

    let run = world.run(&recover).assert_exit(0);
    assert!(run.stderr.contains("Restored ordered startup"), "{run}");
}

#[test]
fn counts_the_volumes_of_a_cluster_that_was_scaled_down_in_an_outage() {
    let world = unmanaged_deadlock();
    edit_object(&world, "statefulset.prodmq", |set| set["spec"]["replicas"] = json!(1));
    let report = world.run(&["doctor", "-o", "json"]).assert_exit(4).json();
    assert_eq!(report["nodes"].as_array().unwrap().len(), 3, "{report:#}");
}

#[test]
fn a_volume_that_a_scale_down_has_left_is_no_broker() {
    let world = unmanaged_deadlock();
    world.object("persistentvolumeclaim.data-prodmq-4", &objects::claim("data-prodmq-4"));
    let report = world.run(&["doctor", "-o", "json"]).assert_exit(4).json();
    assert_eq!(report["nodes"].as_array().unwrap().len(), 3, "{report:#}");
}

#[test]
fn does_not_delete_pods_whose_address_is_the_node_name() {
    let world = unmanaged_release();
    edit_object(&world, "statefulset.prodmq", |set| {
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
        set["spec"]["template"]["spec"]["containers"][1]["env"] = json!([
            {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "RABBITMQ_NODENAME", "value": "rabbit@$(IP)"},
        ]);
    });

    assert!(world.run(&["doctor"]).stdout.contains("NODE-NAME"));
    for command in ["stop", "restart"] {
        let run = world.run(&[command, "prodmq", "--yes"]).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains("mqctl explain NODE-NAME"), "{run}");
    }
}
