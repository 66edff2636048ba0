//! Builds kubectl commands and reads their output. A function that returns a `CommandSpec` runs nothing: its comment
//! says what the command does.

use std::time::Duration;

use serde_json::{Value, json};

use super::process::{CommandOutput, CommandSpec, Program, StdinPart};
use crate::tools::target::Target;
use annotations::{BOOTED_TAG, MIGRATION, Migration};
use stop_note::{STOPPED, StopNote};

pub use errors::{container_error, from_error_line, from_output, last_error_line, outcome_of};
pub use permissions::Permission;
pub use version::{VersionInfo, Versions, version, versions};

pub mod annotations;
mod errors;
pub mod helm_records;
pub mod helper_pod;
pub(crate) mod kubeconfig;
pub mod lease;
pub mod lease_object;
pub mod objects;
pub mod operator;
pub mod permissions;
pub mod rebuild_note;
pub mod recovery;
pub mod restart;
pub mod stop_note;
mod version;

fn call(target: &Target, args: &[&str]) -> CommandSpec {
    call_without_namespace(target, &[&["--namespace", &target.namespace], args].concat())
}

fn call_without_namespace(target: &Target, args: &[&str]) -> CommandSpec {
    let mut all: Vec<String> = Vec::new();
    if let Some(file) = &target.kubeconfig {
        all.extend(["--kubeconfig".to_owned(), file.display().to_string()]);
    }
    if let Some(context) = &target.context {
        all.extend(["--context".to_owned(), context.clone()]);
    }
    all.extend(args.iter().map(|&a| a.to_owned()));
    CommandSpec::new(Program::Kubectl, all)
}

/// Reads objects of any kinds by their names, such as `pod/q-0`. This needs only the permission to `get` them.
pub fn get(target: &Target, names: &[String]) -> CommandSpec {
    let mut args = vec!["get", "--ignore-not-found", "--output", "json"];
    args.extend(names.iter().map(String::as_str));
    call(target, &args)
}

/// Reads the StatefulSet of the release, including which program has changed which of its fields.
pub fn get_with_managers(target: &Target) -> CommandSpec {
    let set = format!("statefulset/{}", target.stateful_set);
    call(target, &["get", "--ignore-not-found", "--show-managed-fields", "--output", "json", &set])
}

/// Reads all objects of these kinds that have the label of the release. If the pods do not have this label, the command
/// reads the whole namespace, and the callers select objects by name.
pub fn list(target: &Target, kinds: &str) -> CommandSpec {
    if target.labels_pods() {
        call(target, &["get", kinds, "--selector", &target.selector(), "--output", "json"])
    } else {
        list_all(target, kinds)
    }
}

/// Reads all objects of one kind, or of several kinds separated by commas.
pub fn list_all(target: &Target, kind: &str) -> CommandSpec {
    call(target, &["get", kind, "--output", "json"])
}

/// Reads the Secrets of the namespace, except for Helm's records, which are large.
pub fn list_secrets(target: &Target) -> CommandSpec {
    call(target, &["get", "secrets", "--field-selector", "type!=helm.sh/release.v1", "--output", "json"])
}

/// Reads all objects of one kind in all namespaces.
pub fn list_everywhere(target: &Target, kind: &str) -> CommandSpec {
    call(target, &["get", kind, "--all-namespaces", "--output", "json"])
}

/// Prints the answer of the API server for this path as it is.
pub fn get_raw(target: &Target, path: &str) -> CommandSpec {
    call(target, &["get", "--raw", path])
}

/// Returns the objects in the output of kubectl. `get` prints a List, a single object or nothing; `create` prints one
/// object after the other.
pub fn items(reply: &CommandOutput) -> Vec<Value> {
    let documents = serde_json::Deserializer::from_str(&reply.stdout).into_iter::<Value>();
    documents.map_while(Result::ok).flat_map(members).collect()
}

/// Returns whether the JSON output is complete. Empty output counts as complete.
pub fn is_whole(reply: &CommandOutput) -> bool {
    serde_json::Deserializer::from_str(&reply.stdout).into_iter::<Value>().all(|document| document.is_ok())
}

/// Returns whether the output of `list` or `list_all` is usable. Both print a List even if it has no items.
pub fn is_whole_list(reply: &CommandOutput) -> bool {
    reply.success() && !reply.stdout.trim().is_empty() && is_whole(reply)
}

fn members(document: Value) -> Vec<Value> {
    match document {
        Value::Object(mut map) if map.contains_key("items") => match map.remove("items") {
            Some(Value::Array(items)) => items,
            _ => Vec::new(),
        },
        Value::Object(map) => vec![Value::Object(map)],
        _ => Vec::new(),
    }
}

/// Creates objects one by one and prints those that it created. Existing objects stay unchanged.
pub fn create(target: &Target, manifest: Vec<StdinPart>) -> CommandSpec {
    call(target, &["create", "--validate=false", "--filename", "-", "--output", "json"]).with_stdin(manifest)
}

/// Creates or updates mqctl's own objects with server-side apply. The manifest may contain secrets, so it is passed on
/// standard input. The command also overwrites fields that `create` or another program has set.
pub fn apply(target: &Target, manifest: Vec<StdinPart>) -> CommandSpec {
    // Server-side: client-side apply would copy a whole Secret into an annotation.
    let args = ["apply", "--server-side", "--force-conflicts", "--field-manager", "mqctl"];
    call(target, &[&args[..], &["--filename", "-", "--output", "name"]].concat()).with_stdin(manifest)
}

/// Checks whether the API server would accept these objects from Helm. It changes nothing.
///
/// The API server reports only the first of two problems: fields that other programs manage, unless `forced` is set,
/// and then invalid fields.
pub fn dry_run_apply(target: &Target, objects: Vec<StdinPart>, forced: bool) -> CommandSpec {
    let force = format!("--force-conflicts={forced}");
    let args = ["apply", "--server-side", "--dry-run=server", &force, "--field-manager", "helm", "--filename", "-"];
    call(target, &args).with_stdin(objects)
}

/// Prints the name of each object that the API server would accept in place of the existing one. It changes nothing.
pub fn dry_run_replace(target: &Target, objects: &str) -> CommandSpec {
    call(target, &["replace", "--dry-run=server", "--filename", "-", "--output", "name"])
        .with_stdin(vec![StdinPart::Text(objects.to_owned())])
}

/// Makes Helm the manager of every field in these objects, so that the next `helm upgrade` meets no conflict.
pub fn reclaim_fields(target: &Target, objects: Vec<StdinPart>) -> CommandSpec {
    let args = ["apply", "--server-side", "--force-conflicts", "--field-manager", "helm", "--filename", "-"];
    call(target, &args).with_stdin(objects)
}

/// Returns the manifest of the target's namespace.
pub fn namespace(target: &Target) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": target.namespace}})
}

/// Replaces all ports of a Service. Ports that stay keep their node ports.
pub fn set_ports(target: &Target, service: &str, ports: &Value) -> CommandSpec {
    let patch = json!({"spec": {"ports": ports}}).to_string();
    call(target, &["patch", "service", service, "--field-manager", "mqctl", "--type", "merge", "--patch", &patch])
}

/// Runs a program in a broker's container, and passes it this input. The program must limit its own time.
pub(crate) fn exec_with_input(target: &Target, pod: &str, words: &[&str], input: Vec<StdinPart>) -> CommandSpec {
    let args = ["exec", "--stdin", pod, "--container", &target.container, "--"];
    call(target, &[&args, words].concat()).with_stdin(input)
}

/// Runs a program in a broker's container. `timeout` ends it there, because a CLI that hangs outlives kubectl, and a
/// few of them have caused brokers to be OOM-killed.
pub fn exec(target: &Target, pod: &str, words: &[&str]) -> CommandSpec {
    exec_within(target, pod, words, Duration::from_secs(60))
}

fn exec_within(target: &Target, pod: &str, words: &[&str], limit: Duration) -> CommandSpec {
    let seconds = limit.as_secs().to_string();
    let args = ["exec", pod, "--container", &target.container, "--", "timeout", "-k", "2", &seconds];
    call(target, &[&args, words].concat()).with_timeout(limit + Duration::from_secs(10))
}

/// Enables a feature flag in the whole cluster, or `all` stable ones. A flag that migrates data can take minutes.
pub fn enable_feature_flag(target: &Target, flag: &str, limit: Duration) -> CommandSpec {
    exec_within(
        target,
        &format!("{}-0", target.stateful_set),
        &["rabbitmqctl", "-q", "enable_feature_flag", flag],
        limit,
    )
}

/// Forwards a free port of 127.0.0.1 to a port of the pod.
pub fn port_forward(target: &Target, pod: &str, port: u16) -> CommandSpec {
    call(target, &["port-forward", "--address", "127.0.0.1", &format!("pod/{pod}"), &format!(":{port}")])
}

/// Reads the local port from a line such as `Forwarding from 127.0.0.1:40123 -> 5672`.
pub fn forwarded_port(line: &str) -> Option<u16> {
    line.strip_prefix("Forwarding from 127.0.0.1:")?.split(' ').next()?.parse().ok()
}

/// Runs a shell script in a container. `timeout` ends it there if it hangs, as in [`exec`].
pub fn exec_script(target: &Target, pod: &str, container: &str, script: Vec<StdinPart>) -> CommandSpec {
    let args = ["exec", "--stdin", pod, "--container", container, "--", "timeout", "-k", "2", "50", "sh", "-s"];
    call(target, &args).with_stdin(script).with_timeout(Duration::from_secs(60))
}

/// Reads the last lines that each broker's container logged before its last restart. Containers that never restarted
/// have none.
pub fn previous_logs(target: &Target, lines: Option<u32>) -> CommandSpec {
    let mut call = logs(target, lines);
    call.args.push("--previous".to_owned());
    call
}

/// Reads the output of the helper pods that read volumes. Each line begins with `[pod/NAME/reader] `.
pub fn reader_logs(target: &Target) -> CommandSpec {
    let selector = format!("{VOLUME_READER_LABEL}={}", target.release);
    call(target, &["logs", "--selector", &selector, "--prefix", "--ignore-errors", "--tail", "-1"])
}

/// The label of helper pods that read or write volumes. It differs from the brokers' labels, because no Service may
/// send clients to these pods.
pub const VOLUME_READER_LABEL: &str = "mqctl/reader";

/// Reads the last lines of every broker's log, or all lines if `lines` is `None`. One kubectl process reads all pods,
/// and each line begins with `[pod/NAME/CONTAINER] `.
///
/// The command selects the brokers' pods only. If it also selected a pod without such a container, for example that of
/// a Job, kubectl would print no line of any pod.
pub fn logs(target: &Target, lines: Option<u32>) -> CommandSpec {
    let tail = lines.map_or_else(|| "-1".to_owned(), |lines| lines.to_string());
    let args = [
        "logs",
        "--selector",
        &target.broker_selector,
        "--container",
        &target.container,
        "--prefix",
        "--ignore-errors",
        "--tail",
        &tail,
    ];
    call(target, &args)
}

/// Reads every broker's log since this time (RFC 3339). Without a time, it reads all lines since the container started.
pub fn logs_since(target: &Target, time: Option<&str>) -> CommandSpec {
    let mut call = logs(target, None);
    call.args.extend(time.map(|time| format!("--since-time={time}")));
    call
}

/// The pod whose log is read, and which of its lines.
pub struct LogQuery<'a> {
    pub target: &'a Target,
    pub pod: &'a str,
    pub follow: bool,
    pub previous: bool,
    pub since: Option<Duration>,
    pub tail: Option<u32>,
}

/// Reads the log of one broker with the kubelet's timestamps. After an interruption, it continues at `resume_at`
/// (RFC 3339) and ignores `since` and `tail`.
pub fn log(query: &LogQuery<'_>, resume_at: Option<&str>) -> CommandSpec {
    let mut args: Vec<String> =
        ["logs", query.pod, "--container", &query.target.container, "--timestamps"].map(str::to_owned).to_vec();
    args.extend(query.follow.then(|| "--follow".to_owned()));
    args.extend(query.previous.then(|| "--previous".to_owned()));
    if let Some(time) = resume_at {
        args.push(format!("--since-time={time}"));
    } else {
        args.extend(query.since.map(|since| format!("--since={}s", since.as_secs())));
        args.extend(query.tail.map(|lines| format!("--tail={lines}")));
    }
    call(query.target, &args.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Returns the lines of one container from the output of `logs`, without their prefixes.
pub fn container_lines(logs: &str, pod: &str, container: &str) -> String {
    let prefix = format!("[pod/{pod}/{container}] ");
    let lines: Vec<&str> = logs.lines().filter_map(|line| line.strip_prefix(&prefix)).collect();
    lines.join("\n")
}

/// Requests larger volumes. If `dry_run` is set, the API server only checks whether they may grow.
pub fn resize_claims(target: &Target, claims: &[&str], size: &str, dry_run: bool) -> CommandSpec {
    let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}}).to_string();
    let rest: &[&str] = if dry_run { &["--patch", &patch, "--dry-run=server"] } else { &["--patch", &patch] };
    call(target, &[&["patch", "persistentvolumeclaim"][..], claims, rest].concat())
}

pub fn scale(target: &Target, replicas: u32) -> CommandSpec {
    call(target, &["scale", "statefulset", &target.stateful_set, "--replicas", &replicas.to_string()])
}

/// Tells the preStop hook of every pod that all brokers are being stopped, so that no hook waits for a quorum.
pub fn announce_full_stop(target: &Target) -> CommandSpec {
    call(target, &["annotate", "pods", "--selector", &target.pod_selector(), "--overwrite", "mqctl/stopping=true"])
}

/// Records on mqctl's Secret which image tag has booted on the volumes.
pub fn note_boot(target: &Target, secret: &str, tag: &str) -> CommandSpec {
    annotate_secret(target, secret, BOOTED_TAG, tag)
}

/// Records on the StatefulSet to which cluster its messages are migrated.
pub fn mark_migration(target: &Target, migration: &Migration) -> CommandSpec {
    let note = format!("{MIGRATION}={}", migration.note());
    call(target, &["annotate", "statefulset", &target.stateful_set, "--overwrite", &note])
}

/// Records on the StatefulSet who stopped it, or removes that record.
pub fn note_stop(target: &Target, note: Option<&StopNote>) -> CommandSpec {
    let note = note.map_or_else(|| format!("{STOPPED}-"), |note| format!("{STOPPED}={}", note.to_annotation()));
    call(target, &["annotate", "statefulset", &target.stateful_set, "--overwrite", &note])
}

/// Sets an annotation on a Secret.
pub fn annotate_secret(target: &Target, secret: &str, key: &str, value: &str) -> CommandSpec {
    call(target, &["annotate", "secret", secret, "--overwrite", &format!("{key}={value}")])
}

/// Changes some keys of a Secret. The patch is passed on standard input.
pub fn patch_secret(target: &Target, secret: &str, patch: StdinPart) -> CommandSpec {
    call(target, &["patch", "secret", secret, "--type", "merge", "--patch-file", "/dev/stdin"]).with_stdin(vec![patch])
}

/// Removes an annotation from a Secret.
pub fn remove_annotation(target: &Target, secret: &str, key: &str) -> CommandSpec {
    call(target, &["annotate", "secret", secret, &format!("{key}-")])
}

/// Withdraws `announce_full_stop`, so that the preStop hooks wait for a quorum again.
pub fn withdraw_full_stop(target: &Target) -> CommandSpec {
    call(target, &["annotate", "pods", "--selector", &target.pod_selector(), "mqctl/stopping-"])
}

/// Starts to delete a pod with its own grace period, and does not wait until it is gone.
pub fn begin_delete(target: &Target, pod: &str) -> CommandSpec {
    call(target, &["delete", "--ignore-not-found", "--wait=false", &format!("pod/{pod}")])
}

/// Deletes objects named as `kind/name` and waits until they are gone. Missing objects are no error.
pub fn delete(target: &Target, names: &[String]) -> CommandSpec {
    let mut args = vec!["delete", "--ignore-not-found", "--wait=true", "--timeout", "2m"];
    args.extend(names.iter().map(String::as_str));
    call(target, &args).with_timeout(Duration::from_secs(150))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use zeroize::Zeroizing;

    pub(crate) fn reply(code: i32, stdout: &str, stderr: &str) -> CommandOutput {
        CommandOutput {
            code: Some(code),
            stdout: Zeroizing::new(stdout.to_owned()),
            stderr: stderr.to_owned(),
            timed_out: false,
        }
    }

    #[test]
    fn reads_items_of_a_list_an_object_and_no_output() {
        assert_eq!(items(&reply(0, r#"{"items":[{"kind":"Pod"},{"kind":"Pod"}]}"#, "")).len(), 2);
        assert_eq!(items(&reply(0, r#"{"kind":"Pod"}"#, "")).len(), 1);
        assert_eq!(items(&reply(0, "{\"kind\":\"Pod\"}\n{\"kind\":\"Pod\"}\n", "")).len(), 2, "as `create` prints");
        assert_eq!(items(&reply(0, "", "")).len(), 0);
    }
}
