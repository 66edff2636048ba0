//! Builds Helm commands and parses their output. Functions that return a `CommandSpec` don't run
//! anything; their comments describe what the command does.
//!
//! Helm 3.13 through 4.x accept the same arguments for all of this, and version differences are
//! confined to this module. Helm 4 has no `list --all`, so each state is listed explicitly.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::{Kind, ObjectName};
use crate::kube::op::{Effect, Needs, Op};
use crate::kube::target::{Origin, Target};
use crate::system::process::{CommandOutput, CommandSpec, Program, Retry, StdinPart};
use crate::text::{Command, text};

pub mod hooks;
pub mod manifest_diff;
pub mod privileges;
pub mod record;
pub mod record_secrets;
pub(crate) mod record_size;
pub mod removed_apis;
pub(crate) mod review;
pub(crate) mod value_flags;

/// The Helm versions that can deploy a release.
pub(crate) const SUPPORTED: &str = "3.13 or later (except 4.0.0)";

const ANY_STATE: [&str; 6] =
    ["--deployed", "--failed", "--pending", "--uninstalling", "--uninstalled", "--superseded"];

/// The operator normalizes RabbitmqCluster fields, such as `1024Mi` to `1Gi`, so server-side apply
/// would reject every upgrade as a conflict.
const CLIENT_SIDE: &str = "--server-side=false";

/// Helm would download a schema for each object, only to learn that the API server does the
/// validating. On a remote cluster, that takes half of its time.
const NO_SCHEMAS: &str = "--disable-openapi-validation";

/// What Bitnami charts print when they can't find the existing passwords.
const PASSWORDS: &str = "PASSWORDS ERROR";

/// What Helm prints when it refuses to import an existing object.
const OWNERSHIP: &str = "invalid ownership metadata";

/// The chart arguments for a Helm command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChartSource {
    /// A local path or a chart reference.
    pub reference: String,
    /// Set only for remote charts.
    pub version: Option<String>,
}

impl ChartSource {
    fn args(&self) -> Vec<&str> {
        match &self.version {
            Some(version) => vec![&self.reference, "--version", version],
            None => vec![&self.reference],
        }
    }
}

/// A release as `helm list -o json` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct HelmRelease {
    #[serde(default)]
    pub name: String,
    pub revision: String,
    pub status: String,
    pub chart: String,
    pub updated: String,
    /// Why the revision failed. Only its record has this, and it may quote the chart's objects.
    #[serde(skip)]
    pub reason: Option<String>,
}

impl HelmRelease {
    /// Returns whether the last operation is unfinished, because Helm is either still running or
    /// was interrupted.
    pub fn pending(&self) -> bool {
        self.status.starts_with("pending-") || self.status == "uninstalling"
    }

    /// Whether Helm was interrupted with no revision to roll back to.
    pub(crate) fn needs_uninstall(&self) -> bool {
        matches!(self.status.as_str(), "pending-install" | "uninstalling")
    }

    /// Returns whether an upgrade or rollback is unfinished. If so, the pods may be a mix of the
    /// previous and the next revision.
    pub fn is_interrupted_upgrade(&self) -> bool {
        matches!(self.status.as_str(), "pending-upgrade" | "pending-rollback")
    }

    /// Returns when the last operation started, or `None` if the timestamp can't be parsed.
    pub fn started_at(&self) -> Option<Timestamp> {
        // Go formats times as `2026-11-22 08:57:17.15775346 +0000 UTC`. Drop the trailing zone
        // name.
        let words: Vec<&str> = self.updated.splitn(4, ' ').take(3).collect();
        Timestamp::strptime("%Y-%m-%d %H:%M:%S%.f %z", words.join(" ")).ok()
    }

    pub fn deployed(&self) -> bool {
        self.status == "deployed"
    }

    pub(crate) fn failed(&self) -> bool {
        self.status == "failed"
    }
}

/// One revision of a release, as `helm history -o json` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Revision {
    pub revision: u64,
    pub status: String,
    /// The chart name and version, such as `rabbitmq-16.0.16`.
    pub chart: String,
}

/// Builds a command for the release's namespace. `args` starts with the subcommand.
fn call(target: &Target, args: &[&str]) -> CommandSpec {
    let mut command = call_without_cluster(args);
    command.remote = Some(target.remote(Retry::Freely));
    command.args.extend(["--namespace".to_owned(), target.namespace.clone()]);
    if let Some(context) = &target.context {
        command.args.extend(["--kube-context".to_owned(), context.clone()]);
    }
    if let Some(file) = &target.kubeconfig {
        command.args.extend(["--kubeconfig".to_owned(), file.display().to_string()]);
    }
    command
}

fn call_without_cluster(args: &[&str]) -> CommandSpec {
    let subcommand = args.first().map(|&word| word.to_owned());
    CommandSpec { subcommand, ..CommandSpec::new(Program::Helm, args.iter().copied()) }
}

/// Prints part of a chart: `chart` for its Chart.yaml, `values` for its default values. Doesn't
/// need a cluster.
pub fn show(part: &str, chart: &ChartSource) -> CommandSpec {
    let mut args = vec!["show", part];
    args.extend(chart.args());
    call_without_cluster(&args).with_timeout(Duration::from_secs(60))
}

/// Downloads a remote chart and unpacks it into `dir/NAME`.
pub(crate) fn pull(chart: &ChartSource, dir: &Path) -> CommandSpec {
    let dir = dir.display().to_string();
    let mut args = vec!["pull"];
    args.extend(chart.args());
    args.extend(["--untar", "--untardir", &dir]);
    call_without_cluster(&args).with_timeout(Duration::from_secs(60))
}

/// Lists all versions of the matching charts in Helm's cached repository indexes.
pub(crate) fn search_versions(reference: &str) -> CommandSpec {
    call_without_cluster(&["search", "repo", reference, "--versions", "--output", "json"])
}

/// Reads the release, regardless of its state.
pub fn list(target: &Target) -> CommandSpec {
    // The filter is a regex. Release names from profiles have no special characters, but others may
    // contain dots.
    let filter = format!("^{}$", target.release.replace('.', r"\."));
    let args = [&["list", "--filter", &filter, "--output", "json"], &ANY_STATE[..]].concat();

    let known_output = (target.origin == Origin::Objects).then_some("[]");
    CommandSpec { known_output, ..call(target, &args) }
}

/// Reads all releases in the namespace, regardless of state.
pub fn list_all(target: &Target) -> CommandSpec {
    call(target, &[&["list", "--output", "json"], &ANY_STATE[..]].concat())
}

/// Returns the release, or `None` if it does not exist.
///
/// # Errors
/// `helm` is Helm 2, the cluster is unreachable, a permission is missing, or the output is not
/// JSON.
pub fn read_list(reply: &CommandOutput) -> Result<Option<HelmRelease>> {
    Ok(read_list_of_all(reply)?.into_iter().next())
}

/// Returns all releases in the output of `list_all`.
///
/// # Errors
/// Same as `read_list`.
pub fn read_list_of_all(reply: &CommandOutput) -> Result<Vec<HelmRelease>> {
    if !reply.success() && reply.stderr.contains("unknown flag: --filter") {
        let text = "`helm` is Helm 2, but mqctl requires Helm 3.13 or later";
        let convert = Command::new(["helm", "2to3", "convert", "RELEASE"]);
        let hint = text!["install Helm 3 or 4, then convert the release: ", convert];
        return Err(Failure::new(ErrorKind::Unreachable, text).hint(hint).into());
    }
    parse_json("helm list", reply)
}

/// Parses a command's JSON output. Parse errors never quote the output, which may contain secrets.
pub(crate) fn parse_json<T: DeserializeOwned>(command: &str, reply: &CommandOutput) -> Result<T> {
    if !reply.success() {
        return Err(kubectl::from_output(command, reply).into());
    }
    Ok(serde_json::from_str(&reply.stdout).map_err(|_| invalid_json(command))?)
}

fn invalid_json(command: &str) -> Failure {
    Failure::new(ErrorKind::Failed, format!("`{command}` returned invalid JSON"))
}

/// Reads a release's revisions. The latest may have failed while an earlier one is still deployed.
pub fn history(target: &Target) -> CommandSpec {
    call(target, &["history", &target.release, "--output", "json"])
}

/// Returns the revisions, oldest first.
///
/// # Errors
/// Helm fails, or its output is not JSON.
pub fn read_history(reply: &CommandOutput) -> Result<Vec<Revision>> {
    parse_json("helm history", reply)
}

/// The newest revision that worked. A failed rollback leaves none marked as deployed.
pub(crate) fn last_success(history: &[Revision]) -> Option<&Revision> {
    let newest = |status: &str| history.iter().rfind(|revision| revision.status == status);
    newest("deployed").or_else(|| newest("superseded"))
}

/// Reads a revision's user-supplied values, plus the chart defaults if `all` is set. Without
/// `--revision`, Helm would read the latest revision even if it failed.
pub fn values(target: &Target, revision: u64, all: bool) -> CommandSpec {
    let revision = revision.to_string();
    let mut args =
        vec!["get", "values", &target.release, "--revision", &revision, "--output", "json"];
    if all {
        args.push("--all");
    }
    call(target, &args)
}

/// Returns the values in the output of `values`. `null` means that there are none.
///
/// # Errors
/// Helm fails, or its output is not JSON.
pub fn read_values(reply: &CommandOutput) -> Result<Map<String, Value>> {
    let values: Option<Map<String, Value>> = parse_json("helm get values", reply)?;
    Ok(values.unwrap_or_default())
}

/// Installs or upgrades the release. The values come from `Profile::values_for_stdin` and are
/// passed on stdin to keep secrets out of argument lists and files.
///
/// `limit` is the timeout for Helm's own requests; Helm doesn't wait for pods. The process gets an
/// extra 20 seconds.
pub(crate) fn upgrade_install(
    target: &Target,
    chart: &ChartSource,
    values: Vec<StdinPart>,
    limit: Duration,
) -> Op {
    let timeout = format!("{}s", limit.as_secs());
    let mut args = vec!["upgrade", "--install", &target.release];
    args.extend(chart.args());
    args.extend([NO_SCHEMAS, "--values", "-", "--history-max", "10", "--timeout", &timeout]);
    if target.has_operator {
        args.push(CLIENT_SIDE);
    }

    let effect = Effect::Deploys { release: target.release.clone() };
    let upgrade = call(target, &args).with_stdin(values).with_retry(Retry::ByCaller);
    Op::new(upgrade, Needs::AllObjectsOfChart, effect).with_timeout(limit + Duration::from_secs(20))
}

/// Returns a Helm 3 equivalent to retry with, if that's why the command was rejected.
pub fn for_helm_3(refused: &CommandSpec, reply: &CommandOutput) -> Option<CommandSpec> {
    let mut command = refused.clone();

    // Helm 3 never uses server-side apply, so it doesn't have this flag.
    if reply.stderr.contains("unknown flag: --server-side") {
        command.args.retain(|arg| arg != CLIENT_SIDE);
    }

    // Helm 3.13 can't upgrade a release that was uninstalled with its history kept.
    // Source: helm/helm#11553.
    if reply.stderr.contains("has no deployed releases")
        && let Some(limit) = command.args.iter().position(|arg| arg == "--history-max")
    {
        command.args.drain(limit..limit + 2);
        command.args.splice(..2, ["install", "--replace"].map(str::to_owned));
    }
    (command != *refused).then_some(command)
}

/// Renders what `upgrade_install` would send, using the cluster's versions, and prints the release
/// as JSON.
pub fn dry_run(target: &Target, chart: &ChartSource, values: Vec<StdinPart>) -> CommandSpec {
    let mut args = vec!["upgrade", "--install", &target.release];
    args.extend(chart.args());
    args.extend([NO_SCHEMAS, "--values", "-", "--dry-run", "--output", "json"]);
    call(target, &args).with_stdin(values)
}

/// Returns whether the chart failed to find its Secret. Charts that look it up, such as
/// bitnami/rabbitmq 15.0.3 and later, can't do so in a client-side dry run.
pub fn needs_server_lookup(reply: &CommandOutput) -> bool {
    !reply.success() && reply.stderr.contains(PASSWORDS)
}

/// Lets the chart in a `dry_run` command look up objects in the cluster.
pub fn with_server_lookup(mut render: CommandSpec) -> CommandSpec {
    for arg in render.args.iter_mut().filter(|arg| *arg == "--dry-run") {
        "--dry-run=server".clone_into(arg);
    }
    render
}

/// Returns whether Helm refused to import existing objects that don't belong to the release.
pub fn is_about_ownership(error: &anyhow::Error) -> bool {
    format!("{error:#}").contains(OWNERSHIP)
}

/// Returns the manifest in the output of `dry_run`.
///
/// # Errors
/// The chart rejects the values, or Helm fails for another reason.
pub fn read_rendered(reply: &CommandOutput) -> Result<String> {
    if !reply.success() {
        return Err(rendering_failure(reply).into());
    }

    let release = parse_release(reply).ok_or_else(|| invalid_json("helm upgrade --dry-run"))?;
    Ok(release["manifest"].as_str().unwrap_or_default().to_owned())
}

/// Parses the release printed by a dry run or `helm status`.
fn parse_release(reply: &CommandOutput) -> Option<Value> {
    // Helm may print notes before the JSON, such as the digest of a chart that it pulled.
    let start = reply.stdout.find('{')?;
    serde_json::from_str(&reply.stdout[start..]).ok()
}

/// The error for a failed dry run, if mqctl can describe it without quoting the chart.
pub(crate) fn failure_without_chart_text(reply: &CommandOutput) -> Option<Failure> {
    if reply.timed_out || reply.stderr.contains(PASSWORDS) {
        return Some(rendering_failure(reply));
    }

    let message = format!("one of the chart's objects already exists and has {OWNERSHIP}");
    reply.stderr.contains(OWNERSHIP).then(|| Failure::before_changes(ErrorKind::Mismatch, message))
}

fn rendering_failure(reply: &CommandOutput) -> Failure {
    if reply.stderr.contains(PASSWORDS) {
        let text = "the chart could not find the password and Erlang cookie in its Secret \
             (PASSWORDS ERROR)";
        return Failure::before_changes(ErrorKind::Mismatch, text).code(ErrorCode::HelmPasswords);
    }

    if let Some(rest) = reply.stderr.split("no matches for kind ").nth(1)
        && let Some(kind) = rest.lines().next()
        && !reply.stderr.contains("current release manifest")
    {
        let text = format!("the cluster has no matches for kind {kind}, which the chart creates");
        let hint = "disable that object in `values`, or install its CRD if it's a custom resource";
        return Failure::before_changes(ErrorKind::InvalidProfile, text).hint(hint);
    }

    Failure { unchanged: true, ..chart_failure("helm upgrade --dry-run", reply) }
}

/// When rendering fails with no recognized cause, assume that the chart rejected the values.
fn chart_failure(command: &str, reply: &CommandOutput) -> Failure {
    let mut failure = kubectl::from_output(command, reply);
    if failure.kind == ErrorKind::Failed {
        failure.kind = ErrorKind::InvalidProfile;
    }

    // An unsupported Helm renders for a Kubernetes version that's much older than the cluster's.
    if reply.stderr.contains("chart requires kubeVersion") {
        return failure.hint(format!("if your cluster is newer than that, use Helm {SUPPORTED}"));
    }
    failure
}

/// Reads the latest revision's manifest, which is what an uninstall or a rollback removes. To learn
/// what's deployed, ask `Deployed`.
pub fn manifest(target: &Target) -> CommandSpec {
    call(target, &["get", "manifest", &target.release])
}

/// Reads the release metadata as JSON.
pub fn metadata(target: &Target) -> CommandSpec {
    call(target, &["get", "metadata", &target.release, "--output", "json"])
}

/// Reads the manifest of one revision.
pub fn manifest_of(target: &Target, revision: u64) -> CommandSpec {
    call(target, &["get", "manifest", &target.release, "--revision", &revision.to_string()])
}

/// Returns the manifest as Helm stores it.
///
/// # Errors
/// Helm fails.
pub fn read_manifest(reply: &CommandOutput) -> Result<String> {
    if !reply.success() {
        return Err(kubectl::from_output("helm get manifest", reply).into());
    }
    Ok(reply.stdout.to_string())
}

/// Treats a missing release as an empty manifest.
///
/// # Errors
/// Helm fails for any other reason. The unread manifest could contain anything.
pub(crate) fn read_optional_manifest(reply: &CommandOutput) -> Result<String> {
    if !reply.success() && reply.stderr.contains("not found") {
        return Ok(String::new());
    }
    read_manifest(reply)
}

/// Wraps values as input that `-v` won't print, since they may contain secrets.
pub(crate) fn hidden_values(values: &Map<String, Value>) -> Vec<StdinPart> {
    vec![StdinPart::hidden("release values", Value::Object(values.clone()).to_string())]
}

/// Renders the chart without contacting a cluster.
pub fn template(target: &Target, chart: &ChartSource, values: Vec<StdinPart>) -> CommandSpec {
    let mut args = vec!["template", &target.release];
    args.extend(chart.args());
    args.extend(["--values", "-"]);
    CommandSpec { remote: None, ..call(target, &args).with_stdin(values) }
}

/// Replaces the secrets in a command's values with their names. A chart can encode a secret in ways
/// that defeat masking, so mqctl only prints text rendered from these placeholders.
pub fn with_placeholders(render: &CommandSpec) -> CommandSpec {
    let without_secret = |part: &StdinPart| match part {
        StdinPart::JsonWithReferences(json) => StdinPart::Text(json.clone()),
        other => other.clone(),
    };
    render.clone().with_stdin(render.stdin.0.iter().map(without_secret).collect())
}

/// Turns a `dry_run` command into one that prints the manifest without contacting the cluster.
pub fn as_template(mut dry_run: CommandSpec) -> CommandSpec {
    if let Some(flag) = dry_run.args.iter().position(|arg| arg.starts_with("--dry-run")) {
        // Also drop the `--output json` that follows it.
        dry_run.args.drain(flag..flag + 3);
    }
    dry_run.args.splice(..2, ["template".to_owned()]);
    dry_run.args.push("--no-hooks".to_owned());
    CommandSpec { subcommand: Some("template".to_owned()), remote: None, ..dry_run }
}

/// Makes a `template` command render for `OpenShift`, where charts don't set user IDs.
pub fn for_openshift(mut render: CommandSpec) -> CommandSpec {
    render.args.extend(["--api-versions", "security.openshift.io/v1"].map(str::to_owned));
    render
}

/// Makes a `template` command include the objects that charts leave out unless the cluster has the
/// matching add-on.
pub(crate) fn with_optional_apis(mut render: CommandSpec) -> CommandSpec {
    const APIS: [&str; 6] = [
        "cert-manager.io/v1",
        "gateway.networking.k8s.io/v1",
        "monitoring.coreos.com/v1",
        "monitoring.coreos.com/v1/PodMonitor",
        "monitoring.coreos.com/v1/PrometheusRule",
        "monitoring.coreos.com/v1/ServiceMonitor",
    ];

    for api in APIS {
        render.args.extend(["--api-versions", api].map(str::to_owned));
    }
    render
}

/// Makes a `template` command render for this Kubernetes version.
pub fn for_kubernetes(mut render: CommandSpec, version: &str) -> CommandSpec {
    render.args.extend(["--kube-version", version].map(str::to_owned));
    render
}

/// Returns the objects in the output of `template`.
///
/// # Errors
/// The chart rejects the values, or Helm fails for another reason.
pub fn read_template(reply: &CommandOutput) -> Result<&str, Failure> {
    if !reply.success() {
        return Err(chart_failure("helm template", reply));
    }
    Ok(&reply.stdout)
}

/// Uninstalls the release. The volumes and mqctl's Secret are kept, because they aren't part of it.
pub fn uninstall(target: &Target) -> Op {
    uninstall_with(target, &[])
}

/// Like [`uninstall`], but [`rollback`] can undo it.
pub fn uninstall_keeping_history(target: &Target) -> Op {
    uninstall_with(target, &["--keep-history"])
}

fn uninstall_with(target: &Target, flags: &[&str]) -> Op {
    let args = [&["uninstall", &target.release], flags].concat();
    change_release(target, &args, Effect::Uninstalls { release: target.release.clone() })
        .stopping_from(target, 0)
}

/// Rolls the release back to `revision`, or to the previous one by default.
pub fn rollback(target: &Target, revision: Option<u64>) -> Op {
    let number = revision.map(|revision| revision.to_string());
    let mut args = vec!["rollback", &target.release];
    args.extend(number.as_deref());
    change_release(target, &args, Effect::RollsBack { release: target.release.clone(), revision })
}

fn change_release(target: &Target, args: &[&str], effect: Effect) -> Op {
    let args = [args, &["--timeout", "3m"]].concat();
    Op::new(call(target, &args).with_retry(Retry::ByCaller), Needs::AllObjectsOfChart, effect)
        .with_timeout(Duration::from_secs(200))
}

/// Returns the Secret where Helm stores a revision.
pub fn record_name(target: &Target, revision: &str) -> ObjectName {
    Kind::Secret.named(&format!("sh.helm.release.v1.{}.v{revision}", target.release))
}

/// Prints the Helm version, such as `v3.22.0` or `v4.3.1`.
pub fn version() -> CommandSpec {
    call_without_cluster(&["version", "--short"])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn reads_a_release_from_the_list() {
        let answer = r#"[{"name":"q","namespace":"n","revision":"4",
            "updated":"2026-11-22 08:57:17.15775346 +0000 UTC","status":"deployed",
            "chart":"mqctl-rabbitmq-1.1.0","app_version":"4.3"}]"#;
        let release = read_list(&reply(0, answer, "")).unwrap().unwrap();
        assert_eq!(
            (release.revision.as_str(), release.deployed(), release.pending()),
            ("4", true, false)
        );
        assert_eq!(read_list(&reply(0, "[]", "")).unwrap(), None);
    }

    #[test]
    fn reads_missing_values_and_never_quotes_them() {
        assert_eq!(read_values(&reply(0, "null\n", "")).unwrap(), Map::new());
        let error = read_values(&reply(0, r#""canary""#, "")).unwrap_err();
        assert!(!format!("{error:#}").contains("canary"), "{error:#}");
    }

    #[test]
    fn escapes_dots_in_the_filter() {
        let target = Target { release: "my-mq.v2".to_owned(), ..Target::default() };
        assert_eq!(list(&target).args[2], r"^my-mq\.v2$");
    }

    #[test]
    fn detects_helm_2() {
        let error = read_list(&reply(1, "", "Error: unknown flag: --filter")).unwrap_err();
        assert!(error.to_string().contains("Helm 2"), "{error}");
    }
}
