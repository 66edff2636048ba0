//! Builds kubectl commands and parses their output. Functions that return a `CommandSpec` don't run
//! anything; their comments describe what the command does.

use std::fmt::Display;
use std::time::Duration;

use serde_json::{Value, json};

use super::annotations::BOOTED_TAG;
use super::objects::{Kind, ObjectName, subject_of};
use super::op::{Effect, Op};
use super::read::Query;
use super::target::{INSTANCE, MANAGED_BY, Target};
use crate::system::process::{CommandOutput, CommandSpec, Retry, StdinPart};

pub(crate) use super::cause::{error_lines, missing_permission};
pub use super::version::{VersionInfo, Versions, version, versions};
pub(crate) use command::{call, call_without_namespace};
pub use stderr::{container_error, from_output, kind_of, last_error_line};
pub(crate) use stderr::{errors, is_node_unreachable, is_pod_restarting, require_exec};

pub(super) mod command;
pub(super) mod stderr;

/// The only container of a helper pod.
pub const HELPER_CONTAINER: &str = "reader";

/// The label on helper pods that read or write volumes. It differs from the brokers' labels so that
/// Services never route clients to these pods.
pub const VOLUME_READER_LABEL: &str = "mqctl/reader";

/// The annotation that tells a pod's preStop hook that all brokers are being stopped.
const STOPPING: &str = "mqctl/stopping";

/// Takes over a manifest's fields from other field managers. Client-side apply would copy a whole
/// Secret into an annotation.
const FORCED_APPLY: [&str; 3] = ["apply", "--server-side", "--force-conflicts"];

// Reading objects

/// Reads objects of any kind by name, such as `pod/q-0`. Only requires the `get` permission.
pub fn get(target: &Target, names: &[String]) -> Query {
    Query::new(target, names.to_vec())
}

pub(crate) fn get_secrets(target: &Target, names: impl IntoIterator<Item = impl Display>) -> Query {
    Query::new(target, names.into_iter().map(|name| format!("secret/{name}")).collect())
}

/// Reads all objects of these kinds that have the release label. If the pods don't carry that
/// label, this reads the whole namespace and callers filter by name.
pub fn list(target: &Target, kinds: &str) -> Query {
    let all = list_all(target, kinds);
    if target.labels_pods() { all.with_labels(&target.selector()) } else { all }
}

/// Reads all objects of one kind, or of several kinds separated by commas.
pub fn list_all(target: &Target, kinds: &str) -> Query {
    Query::new(target, kinds.split(',').map(str::to_owned).collect())
}

/// Reads the namespace's Secrets, except for Helm release records, which are large.
pub fn list_secrets(target: &Target) -> Query {
    list_all(target, "secrets").with_fields("type!=helm.sh/release.v1")
}

/// Reads the nodes where `key`, either a label or `metadata.name`, has this value.
pub fn list_nodes(target: &Target, key: &str, value: &str) -> Query {
    let (nodes, selector) = (list_all(target, "nodes"), format!("{key}={value}"));
    if key == "metadata.name" { nodes.with_fields(&selector) } else { nodes.with_labels(&selector) }
}

/// Reads the node's heartbeat Lease.
pub fn get_node_lease(target: &Target, node: &str) -> Query {
    get(target, &[format!("lease/{node}")]).in_namespace(Some("kube-node-lease"))
}

/// Reads all node events, which Kubernetes stores in the `default` namespace.
pub fn list_node_events(target: &Target) -> Query {
    list_all(target, "events").with_fields("involvedObject.kind=Node").in_namespace(Some("default"))
}

/// Returns the objects in kubectl's output, which is a List or a stream of objects.
pub fn items(reply: &CommandOutput) -> Vec<Value> {
    let documents = serde_json::Deserializer::from_str(&reply.stdout).into_iter::<Value>();
    documents.map_while(Result::ok).flat_map(objects_in).collect()
}

/// Returns the items if the document is a List, otherwise the object itself.
pub(crate) fn objects_in(document: Value) -> Vec<Value> {
    let Value::Object(mut fields) = document else { return Vec::new() };
    match fields.remove("items") {
        Some(Value::Array(items)) => items,
        Some(_) => Vec::new(),
        None => vec![Value::Object(fields)],
    }
}

// Creating and applying objects

/// Creates objects one by one and prints the ones it created. Existing objects are left unchanged.
pub fn create(target: &Target, kind: Kind, manifest: Vec<StdinPart>) -> Op {
    Op::on_objects(create_any(target, manifest), &["create"], &[kind])
}

/// Like [`create`], for objects that never appear in a plan.
pub(crate) fn create_any(target: &Target, manifest: Vec<StdinPart>) -> CommandSpec {
    call(target, &["create", "--validate=false", "--filename", "-", "--output", "json"])
        .with_stdin(manifest)
}

/// Creates or updates mqctl's own objects with server-side apply. The manifest may contain secrets,
/// so it's passed on stdin. This also overwrites fields set by `create` or another program, so
/// `objects` must list everything in the manifest.
pub fn apply(target: &Target, objects: &[ObjectName], manifest: Vec<StdinPart>) -> Op {
    let kinds: Vec<Kind> = objects.iter().map(|object| object.kind).collect();
    Op::on_objects(apply_as("mqctl", target, manifest), &["create", "patch"], &kinds)
        .affecting(target, objects)
}

/// Creates the release's namespace. This requires a cluster-wide permission, which mqctl checks
/// separately.
pub fn create_namespace(target: &Target) -> Op {
    let manifest = vec![StdinPart::Text(namespace(target).to_string())];
    Op::unchecked(apply_as("mqctl", target, manifest))
}

/// The manifest of the target's namespace.
pub fn namespace(target: &Target) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": target.namespace}})
}

/// Applies a manifest as the given field manager. This is no substitute for a patch: kubectl
/// removes any field that a client-side `kubectl apply` has set and the manifest omits.
pub(crate) fn apply_as(manager: &str, target: &Target, manifest: Vec<StdinPart>) -> CommandSpec {
    let flags = ["--field-manager", manager, "--filename", "-", "--output", "name"];
    call(target, &[&FORCED_APPLY[..], &flags].concat()).with_stdin(manifest)
}

/// Hands every field in these objects to `manager`, so that its next apply doesn't hit a conflict.
/// `manifest` is a single object or a List, as JSON.
pub fn reclaim_fields(manager: &str, target: &Target, manifest: String) -> Op {
    let objects = objects_in(serde_json::from_str(&manifest).unwrap_or_default());
    let kinds: Vec<Kind> = objects.iter().filter_map(Kind::of).collect();

    let args = [&FORCED_APPLY[..], &["--field-manager", manager, "--filename", "-"]].concat();
    let apply = call(target, &args).with_stdin(vec![StdinPart::Text(manifest)]);
    Op::on_objects(apply, &["create", "patch"], &kinds)
}

/// Applies a merge patch to an object's metadata in Helm's name, which restarts nothing.
pub(crate) fn hand_to_helm(target: &Target, object: &Value, metadata: &Value) -> Op {
    let (subject, patch) = (subject_of(object), json!({"metadata": metadata}).to_string());
    let args = ["patch", &subject, "--field-manager", "helm", "--type", "merge", "--patch", &patch];
    let kinds = Vec::from_iter(Kind::of(object));
    Op::on_objects(call(target, &args), &["patch"], &kinds).with_effect(Effect::Isolated)
}

// Changing fields

/// Replaces a Service's ports. Any that remain keep their node ports.
pub fn set_ports(target: &Target, service: &str, ports: &Value) -> Op {
    patch_service(target, service, &json!({"spec": {"ports": ports}}))
        .affecting(target, &[Kind::Service.named(service)])
}

pub(crate) fn patch_service(target: &Target, service: &str, patch: &Value) -> Op {
    let patch = patch.to_string();
    let mut args = vec!["patch", "service", service, "--field-manager", "mqctl"];
    args.extend(["--type", "merge", "--patch", &patch]);
    patching(Kind::Service, call(target, &args))
}

/// Requests larger volumes.
pub fn resize_claims(target: &Target, claims: &[&str], size: &str) -> Op {
    patch_claims(target, claims, &["--patch", &resize_patch(size).to_string()])
}

pub(crate) fn resize_patch(size: &str) -> Value {
    json!({"spec": {"resources": {"requests": {"storage": size}}}})
}

pub(super) fn patch_claims(target: &Target, claims: &[&str], flags: &[&str]) -> Op {
    let args = [&["patch", "persistentvolumeclaim"], claims, flags].concat();
    patching(Kind::PersistentVolumeClaim, call(target, &args))
}

/// The arguments that update some keys in a Secret and keep the rest. The patch is passed on stdin
/// to keep it out of the argument list.
pub(crate) fn patch_secret_args(secret: &str) -> [&str; 7] {
    ["patch", "secret", secret, "--type", "merge", "--patch-file", "/dev/stdin"]
}

/// Updates keys in a Secret.
pub fn patch_secret(target: &Target, secret: &str, patch: StdinPart) -> Op {
    let args = patch_secret_args(secret);
    patching_secret(target, secret, call(target, &args).with_stdin(vec![patch]))
}

/// Applies a merge patch that may contain secrets. The caller has to check who owns the object.
pub(crate) fn merge(target: &Target, object: &ObjectName, patch: &Value) -> Op {
    let subject = object.to_string();
    let mut args = vec!["patch"];
    args.extend(subject.splitn(2, '/'));
    args.extend(["--type", "merge", "--patch-file", "/dev/stdin"]);

    let patch = StdinPart::hidden("merge patch", patch.to_string());
    patching(object.kind, call(target, &args).with_stdin(vec![patch]))
}

fn patching_secret(target: &Target, secret: &str, command: CommandSpec) -> Op {
    patching(Kind::Secret, command).affecting(target, &[Kind::Secret.named(secret)])
}

/// Wraps a `kubectl patch`, `annotate` or `label` command. All three require the same permission.
pub(crate) fn patching(kind: Kind, command: CommandSpec) -> Op {
    Op::on_objects(command, &["patch"], &[kind])
}

/// Replaces an earlier version's labels on mqctl's own objects. Server-side apply wouldn't drop a
/// label that `create` has set. kubectl goes on if one of the kinds is forbidden.
pub(crate) fn replace_old_labels(target: &Target) -> CommandSpec {
    // Secrets come last. As long as one has the old labels, the next run tries again.
    let kinds = "configmaps,services,cronjobs,serviceaccounts,roles,rolebindings,secrets";
    let selector = format!("{MANAGED_BY}=mqctl,{INSTANCE}={}", target.release);

    let mut edits =
        vec![target.own_selector(), format!("{INSTANCE}-"), format!("{}-", target.label)];
    edits.dedup();

    let mut command = call(target, &["label", kinds, "--selector", &selector, "--overwrite"]);
    command.args.extend(edits);
    command.with_retry(Retry::UnlessSent).with_timeout(Duration::from_secs(20))
}

// Annotations

/// Tells every pod's preStop hook that all brokers are being stopped, so that none of them waits
/// for a quorum.
pub fn announce_full_stop(target: &Target) -> Op {
    annotate_pods(target, &["--overwrite", &format!("{STOPPING}=true")])
}

/// Withdraws [`announce_full_stop`], so that the preStop hooks wait for a quorum again.
pub fn withdraw_full_stop(target: &Target) -> Op {
    annotate_pods(target, &[&format!("{STOPPING}-")])
}

pub(crate) fn annotate_pods(target: &Target, change: &[&str]) -> Op {
    let selector = target.pod_selector();
    let args = [&["annotate", "pods", "--selector", &selector], change].concat();
    patching(Kind::Pod, call(target, &args))
}

/// Each annotation is `KEY=VALUE`.
pub(crate) fn annotate_claims(target: &Target, claims: &[&str], annotations: &[&str]) -> Op {
    let args = [&["annotate", "persistentvolumeclaim"], claims, &["--overwrite"], annotations];
    patching(Kind::PersistentVolumeClaim, call(target, &args.concat()))
}

/// Records on mqctl's Secret which image tag has booted on the volumes.
pub fn record_boot(target: &Target, secret: &str, tag: &str) -> Op {
    annotate_secret(target, secret, BOOTED_TAG, tag)
}

/// `edit` is `KEY=VALUE`, or `KEY-` to remove it. mqctl can't review the permissions for an
/// arbitrary `resource`.
pub(crate) fn annotate_any(target: &Target, resource: &str, name: &str, edit: &str) -> Op {
    Op::unchecked(call(target, &["annotate", resource, name, "--overwrite", edit]))
}

pub fn annotate_secret(target: &Target, secret: &str, key: &str, value: &str) -> Op {
    let args = ["annotate", "secret", secret, "--overwrite", &format!("{key}={value}")];
    patching_secret(target, secret, call(target, &args))
}

pub fn remove_annotation(target: &Target, secret: &str, key: &str) -> Op {
    patching_secret(
        target,
        secret,
        call(target, &["annotate", "secret", secret, &format!("{key}-")]),
    )
}

// Deleting objects

/// How long an object other than a broker's pod may take to disappear.
pub(crate) const DELETION_LIMIT: Duration = Duration::from_secs(120);

/// Deletes objects and waits until they are gone. Missing objects are ignored.
///
/// # Panics
/// An object is a pod or a StatefulSet. Only the operations may delete those.
#[expect(clippy::disallowed_methods, reason = "none of these objects runs a broker")]
pub fn delete(target: &Target, objects: &[ObjectName]) -> Op {
    let runs_brokers = |object: &ObjectName| matches!(object.kind, Kind::Pod | Kind::StatefulSet);
    assert!(!objects.iter().any(runs_brokers), "only an operation may delete brokers");

    // Skip the owner check for broker PVCs. Kubernetes creates them, and only their names tie them
    // to the StatefulSet.
    let mut with_owner = objects.to_vec();
    with_owner.retain(|object| object.kind != Kind::PersistentVolumeClaim);
    delete_any(target, objects, &[], Some(DELETION_LIMIT)).affecting(target, &with_owner)
}

/// Like [`delete`], without its checks. See [`Retry::UnlessDeleted`] for `wait`.
pub(crate) fn delete_any(
    target: &Target,
    objects: &[ObjectName],
    flags: &[&str],
    wait: Option<Duration>,
) -> Op {
    let names: Vec<String> = objects.iter().map(ToString::to_string).collect();
    let kinds: Vec<Kind> = objects.iter().map(|object| object.kind).collect();

    // mqctl does the waiting, because kubectl's watch wouldn't survive an outage.
    let mut args = [&["delete", "--ignore-not-found"], flags, &["--wait=false"]].concat();
    args.extend(names.iter().map(String::as_str));
    let delete = call(target, &args).with_retry(Retry::UnlessDeleted { objects: names, wait });
    Op::on_objects(delete, &["delete"], &kinds)
}

// Programs and ports in pods

/// Runs a program in a broker container. It's wrapped in `timeout` because a hung CLI outlives
/// kubectl, and a few of those have been enough to get brokers OOM-killed.
pub fn exec(target: &Target, pod: &str, words: &[&str]) -> Op {
    exec_within(target, pod, words, Duration::from_secs(60))
}

/// Enables a feature flag, or `all` stable ones, across the cluster. A flag that migrates data can
/// take minutes.
pub fn enable_feature_flag(target: &Target, flag: &str, limit: Duration) -> Op {
    let words = ["rabbitmqctl", "-q", "enable_feature_flag", flag];
    exec_within(target, &target.first_pod(), &words, limit)
}

fn exec_within(target: &Target, pod: &str, words: &[&str], limit: Duration) -> Op {
    let seconds = limit.as_secs().to_string();
    let mut args = vec!["exec", pod, "--container", &target.container, "--"];
    args.extend(["timeout", "-k", "2", &seconds]);
    args.extend(words);
    Op::in_pod(call(target, &args)).with_timeout(limit + Duration::from_secs(10))
}

/// Runs `true` to check whether the pod's node responds.
pub(crate) fn exec_nothing(target: &Target, pod: &str) -> CommandSpec {
    call(target, &["exec", pod, "--container", &target.container, "--", "true"])
        .with_retry(Retry::Freely)
}

/// Runs a shell script in a container, wrapped in `timeout` as in [`exec`].
pub fn exec_script(
    target: &Target,
    pod: &str,
    container: &str,
    script: Vec<StdinPart>,
) -> CommandSpec {
    let mut args = vec!["exec", "--stdin", pod, "--container", container, "--"];
    args.extend(["timeout", "-k", "2", "50", "sh", "-s"]);
    call(target, &args).with_stdin(script).with_timeout(Duration::from_secs(60))
}

/// Runs a program in a broker container with `input` on stdin. The program must enforce its own
/// timeout.
pub(crate) fn exec_with_input(
    target: &Target,
    pod: &str,
    words: &[&str],
    input: Vec<StdinPart>,
) -> CommandSpec {
    let mut args = vec!["exec", "--stdin", pod, "--container", &target.container, "--"];
    args.extend(words);
    call(target, &args).with_stdin(input)
}

/// Forwards a free port on 127.0.0.1 to a port on the pod.
pub fn port_forward(target: &Target, pod: &str, port: u16) -> CommandSpec {
    let pod = format!("pod/{pod}");
    call(target, &["port-forward", "--address", "127.0.0.1", &pod, &format!(":{port}")])
}

/// Reads the local port from a line such as `Forwarding from 127.0.0.1:40123 -> 5672`.
pub fn forwarded_port(line: &str) -> Option<u16> {
    line.strip_prefix("Forwarding from 127.0.0.1:")?.split(' ').next()?.parse().ok()
}

// Logs

/// Reads everything that the target's container, or its predecessor, printed in this pod.
pub(crate) fn logs(target: &Target, pod: &str, is_previous: bool) -> CommandSpec {
    let mut command = call(target, &["logs", pod, "--container", &target.container]);
    command.args.extend(is_previous.then(|| "--previous".to_owned()));
    command
}

/// Returns the errors in the output of [`reader_logs`]. With `--ignore-errors`, kubectl mixes
/// per-pod errors into the log lines and exits 0.
pub(crate) fn log_errors(output: &str) -> impl Iterator<Item = &str> {
    output.lines().filter(|line| line.starts_with("error: "))
}

/// Reads the output of the helper pods that read volumes. Each line begins with
/// `[pod/NAME/reader]` and a space.
pub fn reader_logs(target: &Target) -> CommandSpec {
    let selector = format!("{VOLUME_READER_LABEL}={}", target.release);
    let mut args = vec!["logs", "--selector", &selector, "--container", HELPER_CONTAINER];
    args.extend(["--prefix", "--ignore-errors", "--tail", "-1"]);
    call(target, &args)
}

/// Extracts one container's lines from the output of [`reader_logs`], without their prefixes.
pub fn container_lines(logs: &str, pod: &str, container: &str) -> String {
    let prefix = format!("[pod/{pod}/{container}] ");
    let lines: Vec<&str> = logs.lines().filter_map(|line| line.strip_prefix(&prefix)).collect();
    lines.join("\n")
}

/// Which pod's log to read, and how much of it.
pub struct LogQuery<'a> {
    pub target: &'a Target,
    pub pod: &'a str,
    pub follow: bool,
    pub previous: bool,
    pub since: Option<Duration>,
    pub tail: Option<u32>,
}

/// Reads one broker's log with kubelet timestamps. After an interruption, it resumes at `resume_at`
/// (RFC 3339) and ignores `since` and `tail`.
pub fn log(query: &LogQuery<'_>, resume_at: Option<&str>) -> CommandSpec {
    let target = query.target;
    let mut command =
        call(target, &["logs", query.pod, "--container", &target.container, "--timestamps"]);
    if query.follow {
        command.args.push("--follow".to_owned());
    }
    if query.previous {
        command.args.push("--previous".to_owned());
    }

    if let Some(time) = resume_at {
        command.args.push(format!("--since-time={time}"));
        return command;
    }

    if let Some(since) = query.since {
        command.args.push(format!("--since={}s", since.as_secs()));
    }
    if let Some(lines) = query.tail {
        command.args.push(format!("--tail={lines}"));
    }
    command
}

#[cfg(test)]
pub(crate) mod tests {
    use zeroize::Zeroizing;

    use super::*;

    pub(crate) fn reply(code: i32, stdout: &str, stderr: &str) -> CommandOutput {
        CommandOutput {
            code: Some(code),
            stdout: Zeroizing::new(stdout.to_owned()),
            stderr: stderr.to_owned(),
            timed_out: false,
        }
    }

    #[test]
    fn names_a_command_by_its_subcommand() {
        let target = Target { namespace: "get".to_owned(), ..Target::default() };
        assert_eq!(list_all(&target, "pods").command().name(), "kubectl get");
    }

    #[test]
    fn reads_items_of_a_list_an_object_and_no_output() {
        assert_eq!(items(&reply(0, r#"{"items":[{"kind":"Pod"},{"kind":"Pod"}]}"#, "")).len(), 2);
        assert_eq!(items(&reply(0, r#"{"kind":"Pod"}"#, "")).len(), 1);
        assert_eq!(
            items(&reply(0, "{\"kind\":\"Pod\"}\n{\"kind\":\"Pod\"}\n", "")).len(),
            2,
            "`create` prints a stream of objects"
        );
        assert_eq!(items(&reply(0, "", "")).len(), 0);
    }
}
