//! Builds Helm commands. Nothing runs here; each comment describes what the command does.

use std::path::Path;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::kube::op::{Effect, Needs, Op};
use crate::kube::target::{Origin, Target};
use crate::system::process::{CommandSpec, Program, Retry, StdinPart};

/// The Helm versions that can deploy a release.
pub(crate) const SUPPORTED: &str = "3.13 or later (except 4.0.0)";

const ANY_STATE: [&str; 6] =
    ["--deployed", "--failed", "--pending", "--uninstalling", "--uninstalled", "--superseded"];

/// The operator normalizes RabbitmqCluster fields, such as `1024Mi` to `1Gi`, so server-side apply
/// would reject every upgrade as a conflict.
pub(super) const CLIENT_SIDE: &str = "--server-side=false";

/// Helm would download a schema for each object, only to learn that the API server does the
/// validating. On a remote cluster, that takes half of its time.
const NO_SCHEMAS: &str = "--disable-openapi-validation";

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

/// Builds a command for the release's namespace. `args` starts with the subcommand.
pub(super) fn call(target: &Target, args: &[&str]) -> CommandSpec {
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

pub(super) fn call_without_cluster(args: &[&str]) -> CommandSpec {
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
    // The default is 256. Despite Helm's help, 0 means no limit.
    // Source: helm, pkg/action/list.go.
    call(target, &[&["list", "--max", "0", "--output", "json"], &ANY_STATE[..]].concat())
}

/// Reads a release's revisions. The latest may have failed while an earlier one is still deployed.
pub fn history(target: &Target) -> CommandSpec {
    call(target, &["history", &target.release, "--output", "json"])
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

/// Renders what `upgrade_install` would send, using the cluster's versions, and prints the release
/// as JSON.
pub fn dry_run(target: &Target, chart: &ChartSource, values: Vec<StdinPart>) -> CommandSpec {
    let mut args = vec!["upgrade", "--install", &target.release];
    args.extend(chart.args());
    args.extend([NO_SCHEMAS, "--values", "-", "--dry-run", "--output", "json"]);
    call(target, &args).with_stdin(values)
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

/// Prints the Helm version, such as `v3.22.0` or `v4.3.1`.
pub fn version() -> CommandSpec {
    call_without_cluster(&["version", "--short"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_dots_in_the_filter() {
        let target = Target { release: "my-mq.v2".to_owned(), ..Target::default() };
        assert_eq!(list(&target).args[2], r"^my-mq\.v2$");
    }

    #[test]
    fn lists_more_than_256_releases() {
        assert_eq!(list_all(&Target::default()).args[..3], ["list", "--max", "0"]);
    }
}
