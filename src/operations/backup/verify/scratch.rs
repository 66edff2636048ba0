//! The scratch namespace that a backup boots in. No chart is involved.

use std::time::Duration;

use serde_json::{Value, json};

use crate::engine::helper_pod::{self, HelperPod};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::operations::backup::manifest::{Manifest, SCRATCH_DIR};
use crate::operations::backup::volumes::MAX_COPY_SECONDS;
use crate::operations::raw_objects::overwrite;
use crate::profile::Release;
use crate::rabbitmq::backup::BrokerCopy;
use crate::system::digest;
use crate::system::process::Retry;
use crate::system::process::StdinPart;

/// mqctl only deletes namespaces with this label. Its value is the namespace name.
const LABEL: &str = "mqctl/scratch";

/// The name is deterministic, so that the next run finds anything a killed run left behind.
pub(crate) fn target(live: &Target) -> Target {
    let digest = digest::sha256_prefix([live.namespace.as_bytes()], 6);
    Target {
        namespace: format!("{:.40}-verify-{digest}", live.release),
        container: helper_pod::CONTAINER.to_owned(),
        has_operator: false,
        ..live.clone()
    }
}

pub(super) fn delete(target: &Target) -> Op {
    let selector = format!("--selector={LABEL}={}", target.namespace);
    let delete = kubectl::call_without_namespace(
        target,
        &["delete", "namespaces", &selector, "--wait=false"],
    );
    let objects = vec![format!("namespace/{}", target.namespace)];
    let wait = Some(Duration::from_secs(600));
    Op::unchecked(delete.with_retry(Retry::UnlessDeleted { objects, wait }))
}

/// Fails if the namespace already exists.
pub(super) fn create_namespace(target: &Target) -> Op {
    let mut namespace = kubectl::namespace(target);
    let mut labels = target.own_labels();
    labels[LABEL] = target.namespace.as_str().into();
    namespace["metadata"]["labels"] = labels;
    let create = kubectl::call(target, &["create", "--filename", "-"]);
    Op::unchecked(create.with_stdin(vec![StdinPart::Text(namespace.to_string())]))
}

/// Fails until Kubernetes has given the new namespace its service account.
pub(super) fn create_pods(release: &Release, manifest: &Manifest, pull_secrets: Vec<Value>) -> Op {
    let among_copies = json!([{"podSelector": {}}]);
    let mut objects = pull_secrets;
    objects.push(json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "isolate", "labels": release.target.own_labels()},
        "spec": {
            "podSelector": {},
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [{"from": among_copies}],
            "egress": [{"to": among_copies}],
        },
    }));
    for copy in &manifest.copies {
        objects.extend([claim(release, copy), pod(release, manifest, copy)]);
    }

    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    // The plan just created the namespace, so nothing in it can belong to anyone else.
    kubectl::apply(&release.target, &[], vec![StdinPart::hidden("objects", list.to_string())])
}

fn claim(release: &Release, copy: &BrokerCopy) -> Value {
    let size = format!("{}Gi", copy.needed_bytes().div_ceil(1 << 30));
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": copy.pod, "labels": release.target.own_labels()},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": release.profile.storage.class,
            "resources": {"requests": {"storage": size}},
        },
    })
}

fn pod(release: &Release, manifest: &Manifest, copy: &BrokerCopy) -> Value {
    let mut pod = HelperPod {
        name: &copy.pod,
        target: &release.target,
        claim: &copy.pod,
        machine: None,
        volume: &manifest.mount,
        broker: "",
        set: &Value::Null,
        image: &manifest.image,
        user: manifest.user,
        script: include_str!("boot.sh").to_owned(),
        writes: true,
        seconds: MAX_COPY_SECONDS,
    }
    .manifest();
    helper_pod::add_volume(&mut pod, SCRATCH_DIR, &json!({"name": "scratch", "emptyDir": {}}));

    let pull_secrets = manifest.pull_secrets.iter().map(|name| json!({"name": name}));
    let settings = json!({
        // With cluster DNS, the old node names would resolve to the live brokers.
        "dnsPolicy": "None",
        "dnsConfig": {"nameservers": ["127.0.0.1"]},
        "imagePullSecrets": pull_secrets.collect::<Value>(),
    });
    let spec = &mut pod["spec"];
    overwrite(spec, &settings);

    let variables = [
        ("HOME", SCRATCH_DIR),
        ("ERL_INETRC", "/tmp/erl_inetrc"),
        ("RABBITMQ_NODENAME", &copy.node),
        ("RABBITMQ_USE_LONGNAME", &copy.node.contains('.').to_string()),
        ("RABBITMQ_MNESIA_DIR", &copy.dir),
        ("RABBITMQ_FEATURE_FLAGS_FILE", &copy.flags_file),
    ];
    let env = variables.map(|(name, value)| json!({"name": name, "value": value}));
    overwrite(&mut spec["containers"][0], &json!({"env": env, "resources": manifest.resources()}));
    pod
}
