//! The kubectl subcommands that read and write objects.

use serde_json::{Value, json};

use crate::cluster::{Cluster, Object};
use crate::proxy::singular;
use crate::{Call, Reply, broker, lease, logs, trial};

const VERSION: &str =
    r#"{"clientVersion":{"gitVersion":"v1.34.0"},"serverVersion":{"gitVersion":"v1.34.1"}}"#;

pub(crate) fn answer(cluster: &Cluster, call: &Call) -> Option<Reply> {
    if call.is_trial() {
        return trial::answer(cluster, call);
    }

    let either = |result: Result<Reply, Reply>| result.unwrap_or_else(|failure| failure);

    Some(match &call.words()[..] {
        ["version", ..] => Reply::success(VERSION),
        ["get", "controllerrevisions", ..] => revisions(cluster),
        ["get", "endpointslices", "--selector", selector, ..] => endpoints(cluster, selector),
        ["get", words @ ..] => get(cluster, call, words),
        ["logs", ..] => logs::answer(cluster, call),
        ["exec", ..] => broker::answer(cluster, call)?,

        ["apply", ..] if call.is_dry_run() => {
            let kind = call.input()["kind"].as_str()?.to_owned();
            let is_forced = call.has("--force-conflicts=true");
            let error = cluster.text(&format!("dry-run.{kind}"));
            let error = error.filter(|error| !(is_forced && error.contains("Apply failed with ")));
            error.map(Reply::failure).unwrap_or_default()
        }
        _ if call.is_dry_run() => Reply::default(),

        ["patch", "lease", name, ..] => either(lease::renew(cluster, name, call)),
        ["delete", "--raw", path, ..] => either(lease::delete(cluster, path, call)),
        ["replace", ..] => either(lease::replace(cluster, Object::all_in(call.input()).remove(0))),
        ["create", ..] => create(cluster, call),
        ["apply", ..] => apply(cluster, call),
        ["annotate", words @ ..] => annotate(cluster, words),
        ["patch", object, "--field-manager", "helm", ..] => patch_metadata(cluster, call, object),
        ["patch", object, ..] if object.contains(".io/") => {
            patch_custom_resource(cluster, call, object)
        }
        ["patch", kind, names @ ..] => patch(cluster, call, kind, names),
        ["scale", _, set, _, replicas, ..] => scale(cluster, set, replicas.parse().unwrap()),

        ["delete", words @ ..] => delete(cluster, words),
        ["label", kinds, "--selector", selector, edits @ ..] => {
            label_selected(cluster, kinds, selector, edits)
        }
        ["label", object, labels @ ..] => label(cluster, object, labels),
        ["uncordon", node] => clear_node_field(cluster, node, "unschedulable"),
        ["taint", "node", node, taint] if taint.ends_with('-') => {
            clear_node_field(cluster, node, "taints")
        }
        ["wait", ..] => Reply::default(),
        _ => return None,
    })
}

/// Saves each StatefulSet's pod template before a call can change it, as the controller does.
pub(crate) fn keep_revisions(cluster: &Cluster) {
    for set in cluster.files("statefulset.").iter().filter_map(|file| cluster.object(file)) {
        let revision = json!({
            "kind": "ControllerRevision",
            "metadata": {"name": format!("{}-5d8f7c", set.metadata.name)},
            "data": {"spec": {"template": set.spec["template"]}},
        });
        cluster.append_to_world("revisions", &format!("{revision}\n"));
    }
}

fn revisions(cluster: &Cluster) -> Reply {
    let revisions = cluster.in_world("revisions").unwrap_or_default();
    Reply::success(format!(r#"{{"items":[{}]}}"#, revisions.trim_end().replace('\n', ",")))
}

/// Test pods have no labels, so a Service leads to those that are named after its release.
fn endpoints(cluster: &Cluster, selector: &str) -> Reply {
    let name = selector.rsplit('=').next().unwrap();
    let service = cluster.json(&format!("service.{name}")).unwrap_or_default();
    let release = service["spec"]["selector"]["app.kubernetes.io/instance"].as_str();

    let pods = pods_of(cluster, "cluster", release.unwrap_or_default()).into_iter();
    let endpoints: Value =
        pods.map(|(_, file)| json!({"targetRef": {"name": file["pod.".len()..]}})).collect();
    Reply::success(json!({"items": [{"endpoints": endpoints}]}).to_string())
}

/// Gets an object by name, or all objects of a kind, as a List.
fn get(cluster: &Cluster, call: &Call, words: &[&str]) -> Reply {
    let files = if let ["--ignore-not-found", .., object] = words {
        vec![object.replacen('/', ".", 1)]
    } else {
        let mut files = cluster.files(&format!("{}.", singular(words[0])));
        files.retain(|file| is_selected(call, file));
        files
    };

    let items: Vec<String> = files.iter().filter_map(|file| cluster.text(file)).collect();
    Reply::success(format!(r#"{{"items":[{}]}}"#, items.join(",")))
}

/// Test objects have no labels, so a migration's two releases are told apart by name.
fn is_selected(call: &Call, file: &str) -> bool {
    if call.fits("*mqctl/old-volume-of=*") {
        return file.contains("-old-");
    }

    if call.fits("*status in (pending-*") {
        return false;
    }

    let is_of_new_release = file.contains("prodmq-next");
    if call.fits("*=prodmq-next *") {
        is_of_new_release
    } else {
        !(call.fits("*=prodmq *") && is_of_new_release)
    }
}

/// Prints each object that it creates. Every permission is granted.
fn create(cluster: &Cluster, call: &Call) -> Reply {
    let mut reply = Reply::default();
    for mut object in Object::all_in(call.input()) {
        if cluster.has(&object.file()) {
            let resource = if object.kind == "Lease" {
                "leases.coordination.k8s.io"
            } else {
                &format!("{}s", object.kind)
            };
            reply.code = 1;
            reply.stderr += &format!(
                "Error from server (AlreadyExists): error when creating \"STDIN\": {} \"{}\" already exists\n",
                resource.to_lowercase(),
                object.metadata.name
            );
            continue;
        }

        match object.kind.as_str() {
            "SelfSubjectAccessReview" => object.status = json!({"allowed": true}),
            "Secret" if object.metadata.labels.get("owner").is_some_and(|it| it == "helm") => {
                crate::helm::learn_of_record(cluster, &object);
            }
            "Pod" if object.spec["subdomain"].is_string() => cluster.start_all_brokers(),
            "Pod" => run_helper_pod(cluster, object.clone()),
            "Lease" | "ConfigMap" => {
                object.metadata.resource_version = Some("1".to_owned());
                object.metadata.uid = Some("u1".to_owned());
                cluster.store(&object);
            }
            _ => cluster.store(&object),
        }
        reply.stdout += &format!("{}\n", object.json());
    }
    reply
}

fn apply(cluster: &Cluster, call: &Call) -> Reply {
    let manager = call.value_of("--field-manager").unwrap_or_default();
    for mut object in Object::all_in(call.input()) {
        if manager == "helm" {
            cluster.remove(&format!("dry-run.{}", object.kind));
        }

        match (manager, object.kind.as_str()) {
            ("helm" | "argocd-controller" | "kustomize-controller", "StatefulSet") => {
                start_stateful_set(cluster, object);
            }
            ("helm", _) => take_over_for_helm(cluster, &object),
            (_, "Pod") => run_helper_pod(cluster, object),
            (_, "Service") if object.spec["clusterIP"] != "None" => expose(cluster, object),
            (_, "Secret") => apply_secret(cluster, object),
            (_, "Job") => {
                object.metadata.uid = Some("u1".to_owned());
                cluster.store(&object);
            }
            (_, "ConfigMap" | "Namespace" | "Service") => cluster.store(&object),
            _ => {}
        }
    }
    Reply::default()
}

fn start_stateful_set(cluster: &Cluster, mut set: Object) {
    set.status = json!({"observedGeneration": 1, "updatedReplicas": 3, "readyReplicas": 0});
    cluster.store(&set);
    if set.spec["replicas"] != 0 {
        cluster.start_all_brokers();
    }
}

/// Adds Helm's ownership metadata to an object.
fn take_over_for_helm(cluster: &Cluster, applied: &Object) {
    cluster.change(&applied.file(), |object| {
        object.metadata.labels.extend(applied.metadata.labels.clone());
        object.metadata.annotations.extend(applied.metadata.annotations.clone());
    });
}

fn run_helper_pod(cluster: &Cluster, mut pod: Object) {
    let ordinal = pod.metadata.name.rsplit('-').next().unwrap();
    let command = pod.spec["containers"][0]["command"].as_array().into_iter().flatten();
    for script in command.filter_map(Value::as_str) {
        broker::write_feature_flags(cluster, &format!("prodmq-{ordinal}"), script);
    }

    // A restore's trial pod has no claim, and only has to start.
    let is_trial = pod.spec["volumes"][0]["emptyDir"].is_object();
    let state = if is_trial { json!({"running": {}}) } else { json!({"terminated": {}}) };

    // No node can pull an image that starts with a line of the `missing-images` file.
    let missing = cluster.text("missing-images").unwrap_or_default();
    let failed_pull = json!({"waiting": {"reason": "ErrImagePull", "message": "not found"}});
    let statuses = pod.spec["containers"].as_array().into_iter().flatten().map(|container| {
        let image = container["image"].as_str().unwrap_or_default();
        let is_missing = missing.lines().any(|prefix| image.starts_with(prefix));
        let state = if is_missing { &failed_pull } else { &state };
        json!({"name": container["name"], "state": state})
    });

    // The pod itself keeps running, as it does with an injected sidecar.
    pod.status = json!({"phase": "Running", "containerStatuses": statuses.collect::<Vec<_>>()});
    if let Some(status) = cluster.json(&format!("helper-status.{ordinal}")) {
        pod.status = status;
    }
    cluster.store(&pod);
}

/// The Service gets its address from the `balancer` file and its port from `nodeport`, if the test
/// wrote them.
fn expose(cluster: &Cluster, mut service: Object) {
    if let Some(address) = cluster.in_world("balancer") {
        service.status = json!({"loadBalancer": {"ingress": [{"ip": address.trim()}]}});
    }
    if let Some(number) = cluster.in_world("nodeport") {
        for port in service.spec["ports"].as_array_mut().unwrap() {
            port["nodePort"] = number.trim().parse::<u16>().unwrap().into();
        }
    }
    cluster.store(&service);
}

/// Anything that `kubectl annotate` wrote belongs to another field manager, so it's preserved.
fn apply_secret(cluster: &Cluster, mut secret: Object) {
    const ANNOTATED: [&str; 4] =
        ["mqctl/booted-tag", "mqctl/protected", "mqctl/password-copies", "mqctl/bindings"];

    let existing = cluster.object(&secret.file()).unwrap_or_default().metadata.annotations;
    for (key, value) in existing.into_iter().filter(|(key, _)| ANNOTATED.contains(&key.as_str())) {
        secret.metadata.annotations.entry(key).or_insert(value);
    }
    cluster.store(&secret);
}

fn annotate(cluster: &Cluster, words: &[&str]) -> Reply {
    let (files, changes) = match words {
        ["pods", "--selector", _, changes @ ..] => (cluster.files("pod."), changes),
        [kind, name, changes @ ..] => (vec![format!("{kind}.{name}")], changes),
        _ => (Vec::new(), words),
    };

    for file in files {
        let exists = cluster.change(&file, |object| {
            let annotations = &mut object.metadata.annotations;
            for change in changes.iter().filter(|word| !word.starts_with('-')) {
                match change.split_once('=') {
                    Some((key, value)) => annotations.insert(key.to_owned(), value.to_owned()),
                    None => annotations.remove(change.trim_end_matches('-')),
                };
            }
        });
        if !exists && file.starts_with("statefulset.") {
            return Reply::failure(format!(
                "Error from server (NotFound): statefulsets.apps \"{}\" not found",
                words[1]
            ));
        }
    }
    Reply::default()
}

fn label(cluster: &Cluster, object: &str, labels: &[&str]) -> Reply {
    // Tests set the operator's paused state themselves.
    if !object.starts_with("rabbitmqclusters") {
        cluster.change(&object.replacen('/', ".", 1), |object| {
            for (key, value) in labels.iter().filter_map(|label| label.split_once('=')) {
                object.metadata.labels.insert(key.to_owned(), value.to_owned());
            }
        });
    }
    Reply::default()
}

fn clear_node_field(cluster: &Cluster, node: &str, field: &str) -> Reply {
    cluster.change(&format!("node.{node}"), |node| node.spec[field] = Value::Null);
    Reply::default()
}

/// Suspends or resumes an Argo CD or Flux object, such as `applications.argoproj.io/shop`.
fn patch_custom_resource(cluster: &Cluster, call: &Call, object: &str) -> Reply {
    let file = object.replace('/', ".");
    let patch: Value = serde_json::from_str(call.value_of("--patch").unwrap()).unwrap();

    let mut object = cluster.json(&file).unwrap();
    for (key, value) in patch["metadata"]["annotations"].as_object().into_iter().flatten() {
        object["metadata"]["annotations"][key] = value.clone();
    }
    if let Some(suspend) = patch["spec"].get("suspend") {
        object["spec"]["suspend"] = suspend.clone();
    }
    cluster.write(&file, &object.to_string());
    Reply::default()
}

fn patch_metadata(cluster: &Cluster, call: &Call, object: &str) -> Reply {
    let patch: Value = serde_json::from_str(call.value_of("--patch").unwrap()).unwrap();
    cluster.change_json(&object.replace('/', "."), |object| {
        object["metadata"]["managedFields"] = patch["metadata"]["managedFields"].clone();
        for section in ["labels", "annotations"] {
            let entries = patch["metadata"][section].as_object().unwrap();
            for (key, value) in entries {
                object["metadata"][section][key] = value.clone();
            }
            object["metadata"][section].as_object_mut().unwrap().retain(|_, it| !it.is_null());
        }
    });
    Reply::default()
}

fn label_selected(cluster: &Cluster, kinds: &str, selector: &str, edits: &[&str]) -> Reply {
    let wanted: Vec<_> = selector.split(',').filter_map(|label| label.split_once('=')).collect();

    for file in kinds.split(',').flat_map(|kind| cluster.files(&format!("{}.", singular(kind)))) {
        let Some(mut object) = cluster.object(&file) else { continue };
        let labels = &mut object.metadata.labels;
        if !wanted.iter().all(|(key, value)| labels.get(*key).is_some_and(|it| it == value)) {
            continue;
        }

        for edit in edits.iter().filter(|word| !word.starts_with('-')) {
            match edit.split_once('=') {
                Some((key, value)) => labels.insert(key.to_owned(), value.to_owned()),
                None => labels.remove(edit.trim_end_matches('-')),
            };
        }

        // This makes a later write fail if it's based on an earlier read.
        if let Some(version) = &mut object.metadata.resource_version {
            version.push('0');
        }
        cluster.store(&object);
    }
    Reply::default()
}

fn patch(cluster: &Cluster, call: &Call, kind: &str, names: &[&str]) -> Reply {
    let patch: Value = serde_json::from_str(call.value_of("--patch").unwrap_or("null")).unwrap();
    let input: Value = serde_json::from_str(&call.stdin).unwrap_or_default();
    for name in names.iter().take_while(|word| !word.starts_with('-')) {
        if let Some(record) = input["metadata"]["annotations"]["mqctl/profile"].as_str() {
            cluster.change(&format!("{kind}.{name}"), |object| {
                object.metadata.annotations.insert("mqctl/profile".to_owned(), record.to_owned());
            });
        }
        for (key, value) in input["data"].as_object().into_iter().flatten() {
            cluster.change(&format!("{kind}.{name}"), |object| {
                match value.as_str() {
                    Some(value) => object.data.insert(key.clone(), value.to_owned()),
                    None => object.data.remove(key),
                };
            });
        }
        if kind == "service" && name.ends_with("-external") {
            cluster.change_json(&format!("service.{name}"), |service| {
                merge_at(service, &patch, "/metadata/labels");
                merge_at(service, &patch, "/spec/selector");
            });
        }
        for field in ["publishNotReadyAddresses", "resources"] {
            if let Some(value) = patch["spec"].get(field) {
                cluster
                    .change(&format!("{kind}.{name}"), |object| object.spec[field] = value.clone());
            }
        }
    }
    Reply::default()
}

/// Applies one mapping of a merge patch.
fn merge_at(object: &mut Value, patch: &Value, pointer: &str) {
    if let Some(Value::Object(entries)) = patch.pointer(pointer)
        && let Some(Value::Object(map)) = object.pointer_mut(pointer)
    {
        map.extend(entries.clone());
        map.retain(|_, value| !value.is_null());
    }
}

/// The ordinal and file of each of a StatefulSet's pods, in the `cluster` or `chart` directory.
pub(crate) fn pods_of(cluster: &Cluster, dir: &str, set: &str) -> Vec<(usize, String)> {
    let prefix = format!("pod.{set}-");
    let files = cluster.files_in(dir, &prefix).into_iter();
    files.filter_map(|file| Some((file[prefix.len()..].parse().ok()?, file))).collect()
}

fn scale(cluster: &Cluster, name: &str, replicas: usize) -> Reply {
    let file = format!("statefulset.{name}");
    if cluster.object(&file).is_some_and(|set| set.spec.get("ordinals").is_some()) {
        cluster.start_all_brokers();
        return Reply::default();
    }

    for (_, pod) in
        pods_of(cluster, "cluster", name).iter().filter(|(ordinal, _)| *ordinal >= replicas)
    {
        cluster.remove(pod);
    }
    for (ordinal, pod) in pods_of(cluster, "chart", name) {
        if ordinal < replicas && !cluster.has(&pod) {
            cluster.create_pod(&pod);
        }
    }
    cluster.change(&file, |set| set.spec["replicas"] = replicas.into());
    Reply::default()
}

fn delete(cluster: &Cluster, words: &[&str]) -> Reply {
    for (kind, name) in words.iter().filter_map(|word| word.split_once('/')) {
        let file = format!("{kind}.{name}");
        let is_shut_down = cluster.files("statefulset.").is_empty()
            && cluster.text(&file).is_some_and(|object| object.contains("mqctl/stopping"));
        let is_scaled_away = kind == "pod" && !cluster.has(&file) && is_surplus(cluster, name);
        if cluster.has(&file) {
            cluster.append_to_world("deleted", &format!("{file}\n"));
        }
        cluster.remove(&file);
        match kind {
            "pod" if is_shut_down || is_scaled_away => {}
            "configmap" if name.ends_with("-hold") => cluster.start_all_brokers(),
            "pod" if !name.contains("-mqctl-reader-") => replace_pod(cluster, name),
            _ => {}
        }

        // Whatever has this name now is a new object.
        let uid = format!("successor-{}", std::process::id());
        cluster.change(&file, |successor| successor.metadata.uid = Some(uid));
    }
    Reply::default()
}

/// Whether a StatefulSet that still has replicas has been scaled down past this pod.
fn is_surplus(cluster: &Cluster, pod: &str) -> bool {
    let Some((name, ordinal)) = pod.rsplit_once('-') else { return false };
    let Some(set) = cluster.object(&format!("statefulset.{name}")) else { return false };

    let replicas = set.spec["replicas"].as_u64();
    set.spec.get("ordinals").is_none() && replicas > Some(0) && ordinal.parse().ok() >= replicas
}

/// The StatefulSet recreates the pod unless it's scaled down. A broker that isn't running doesn't
/// respond to the probe.
fn replace_pod(cluster: &Cluster, pod: &str) {
    let mut sets =
        cluster.files("statefulset.").into_iter().filter_map(|file| cluster.object(&file));
    if !sets.any(|set| set.spec["replicas"] == 0 && set.spec.get("ordinals").is_none()) {
        cluster.create_pod(&format!("pod.{pod}"));
    } else if let Some(probe) = cluster.text(&format!("probe.{pod}")) {
        let silent = probe.split_inclusive('\n').filter(|line| !line.starts_with("mqctl {"));
        cluster.write(&format!("probe.{pod}"), &silent.collect::<String>());
    }
}
