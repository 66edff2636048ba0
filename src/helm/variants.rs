//! Turns a finished Helm command into a variant of itself. These functions rely on the order of the
//! arguments in `commands.rs`.

use super::commands::CLIENT_SIDE;
use super::stderr::HelmError;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};

/// Returns a Helm 3 equivalent to retry with, if that's why the command was rejected.
pub fn for_helm_3(refused: &CommandSpec, reply: &CommandOutput) -> Option<CommandSpec> {
    let mut command = refused.clone();
    let error = HelmError::of(reply)?;

    if error == HelmError::NoServerSideFlag {
        command.args.retain(|arg| arg != CLIENT_SIDE);
    }

    // Helm 3.13 can't upgrade a release that was uninstalled with its history kept.
    // Source: helm/helm#11553.
    if error == HelmError::NoDeployedRevision
        && let Some(limit) = command.args.iter().position(|arg| arg == "--history-max")
    {
        command.args.drain(limit..limit + 2);
        command.args.splice(..2, ["install", "--replace"].map(str::to_owned));
    }
    (command != *refused).then_some(command)
}

/// Lets the chart in a `dry_run` command look up objects in the cluster.
pub fn with_server_lookup(mut render: CommandSpec) -> CommandSpec {
    for arg in render.args.iter_mut().filter(|arg| *arg == "--dry-run") {
        "--dry-run=server".clone_into(arg);
    }
    render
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
