//! Kubernetes or Helm keeps a healthy broker from running.

use serde_json::{Value, json};

use super::{Fault, ON_KHEPRI, ONE_BROKER};
use crate::drill::release::Release;
use crate::harness::kills::kill_after;
use crate::harness::world::{NAME, World};

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault::new("Helm was killed long ago", ONE_BROKER, pending_release, "HELM-PENDING"),
        Fault {
            repair: Some(|release| {
                change_all_pods(release, &json!({"dnsPolicy": "ClusterFirst", "dnsConfig": null}));
            }),
            evidence: &[" cannot resolve mq-", "cluster DNS isn't working in the pod"],
            ..Fault::new("the name server is down, Khepri", ON_KHEPRI, no_name_server, "DNS")
        },
        Fault {
            repair: Some(|release| set_liveness_probe(release, &Value::Null)),
            ..Fault::new(
                "a probe kills the starting broker",
                ONE_BROKER,
                impatient_probe,
                "PROBE-KILL",
            )
        },
        Fault {
            evidence: &["the password rotation", "mqctl abandon"],
            ..Fault::new("mqctl is killed in a rotation", ONE_BROKER, killed_rotation, "UNFINISHED")
        },
        Fault {
            evidence: &["names end in corp.test"],
            ..Fault::new(
                "the profile has another cluster domain",
                ONE_BROKER.with_full_names(),
                other_domain,
                "DNS",
            )
        },
        Fault {
            repair: Some(|release| change_pod(release, &json!({"nodeSelector": null}))),
            ..Fault::new("no node takes the pod", ONE_BROKER, no_node, "UNSCHEDULABLE")
        },
        Fault {
            says: &[" uncordoned"],
            needs_whole_cluster: true,
            ..Fault::new("the node of the volume is drained", ONE_BROKER, drain, "UNSCHEDULABLE")
        },
    ]
}

/// Changes the pod template and replaces the last pod. A StatefulSet never replaces a pod that
/// isn't ready.
fn change_pod(release: &mut Release, spec: &Value) {
    let world = &release.world;
    let patch = json!({"spec": {"template": {"spec": spec}}}).to_string();
    world.namespace.kubectl(&["patch", "statefulset", NAME, "--patch", &patch]);
    world.namespace.kubectl(&[
        "delete",
        "pod",
        world.brokers().last().expect("a broker"),
        "--ignore-not-found",
    ]);
}

/// Kills all brokers within a second, skipping their preStop hooks.
fn change_all_pods(release: &Release, spec: &Value) {
    let namespace = &release.world.namespace;
    let patch = json!({"spec": {"template": {"spec": spec}}}).to_string();
    namespace.kubectl(&["patch", "statefulset", NAME, "--patch", &patch]);
    namespace.kubectl(&["delete", "pods", "--all", "--grace-period", "1"]);
}

/// If only one broker were affected, it would still become ready, because the others connect to it.
fn no_name_server(release: &mut Release) {
    let spec = json!({"dnsPolicy": "None", "dnsConfig": {"nameservers": ["127.0.0.1"]}});
    change_all_pods(release, &spec);
}

/// Only full node names contain the domain. mqctl refuses to rename running brokers, so they go down
/// first.
fn other_domain(release: &mut Release) {
    release.world.delete();
    release.world.set_field("/values/clusterDomain", json!("corp.test"));
    let ran = release.world.mqctl(&["install", NAME, "--yes", "--timeout", "20s"]);
    assert!(
        ran.code != Some(0) && ran.stderr.contains("Installed the Helm release"),
        "{}",
        ran.summary()
    );
}

fn no_node(release: &mut Release) {
    change_pod(release, &json!({"nodeSelector": {"disk": "none"}}));
}

fn drain(release: &mut Release) {
    let namespace = &release.world.namespace;
    let pod = namespace.object("pod", "mq-0");
    namespace.kubectl(&["cordon", pod["spec"]["nodeName"].as_str().expect("the pod runs")]);
    namespace.kubectl(&["delete", "pod", "mq-0"]);
}

fn set_liveness_probe(release: &mut Release, probe: &Value) {
    change_pod(release, &json!({"containers": [{"name": "rabbitmq", "livenessProbe": probe}]}));
}

fn impatient_probe(release: &mut Release) {
    let probe = json!({"exec": {"command": ["false"]}, "initialDelaySeconds": 2, "periodSeconds": 1, "failureThreshold": 1});
    set_liveness_probe(release, &probe);
}

fn killed_rotation(release: &mut Release) {
    kill_after(&release.world, &["credentials", "rotate", NAME, "--yes"], "Stored the new");
}

/// Rewrites Helm's latest record to show an upgrade that started years ago.
fn pending_release(release: &mut Release) {
    release.world.set_field("/values/service", json!({"annotations": {"drill": "upgraded"}}));
    release.world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);

    let world = &release.world;
    let secret = format!("secret/sh.helm.release.v1.mq.v{}", world.releases()[0].1);
    let rewrite = r#"kubectl --namespace "$0" get "$1" --output 'jsonpath={.data.release}' | base64 -d | base64 -d | gunzip |
        sed -e 's/"status":"deployed"/"status":"pending-upgrade"/' -e 's/"last_deployed":"20../"last_deployed":"2020/' |
        gzip | base64 -w0"#;
    let record =
        World::run(world.admin_command("sh").args(["-c", rewrite, &world.namespace.0, &secret]))
            .expect(0)
            .stdout;

    let patch = json!({"stringData": {"release": record}, "metadata": {"labels": {"status": "pending-upgrade"}}});
    world.namespace.patch(&secret, &patch);
}
