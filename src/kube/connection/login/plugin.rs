//! Runs the credential plugin in a kubeconfig user's `exec` section.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::credential::Credential;
use crate::error::{ErrorKind, Failure};
use crate::kube::connection::Settings;
use crate::kube::kubeconfig::CredentialPlugin;
use crate::system::process::{CommandRunner, CommandSpec, Program};
use crate::text::printable::one_line;
use crate::ui::progress;

/// Leaves time to find a phone and enter a code.
const LOGIN_LIMIT: Duration = Duration::from_secs(300);

pub(super) fn log_in(
    plugin: &CredentialPlugin,
    runner: &CommandRunner,
    settings: &Settings,
) -> Result<Credential, Failure> {
    let is_interactive = settings.is_interactive && plugin.interactive_mode != "Never";
    if plugin.interactive_mode == "Always" && !is_interactive {
        return Err(failure(plugin, "needs a terminal"));
    }

    let mut request = json!({
        "apiVersion": plugin.api_version,
        "kind": "ExecCredential",
        "spec": {"interactive": is_interactive},
    });
    if plugin.provide_cluster_info {
        request["spec"]["cluster"] = plugin.cluster.clone();
    }
    let request = request.to_string();
    let mut variables: Vec<(&str, &str)> =
        plugin.env.iter().map(|it| (it.name.as_str(), it.value.as_str())).collect();
    variables.push(("KUBERNETES_EXEC_INFO", &request));

    let limit = match settings.timeout {
        Some(timeout) if !is_interactive => timeout,
        _ => LOGIN_LIMIT,
    };
    let call =
        CommandSpec::new(Program::Named(plugin.command.clone()), &plugin.args).with_timeout(limit);
    let reply =
        progress::hide_while(|| runner.run_with_terminal(&call, &variables, is_interactive));

    if runner.is_interrupted() && !reply.as_ref().is_ok_and(|reply| reply.code == Some(0)) {
        return Err(Failure::new(ErrorKind::Interrupted, "interrupted"));
    }
    match reply {
        Ok(reply) if reply.timed_out => Err(failure(plugin, "timed out")),
        Ok(reply) if !reply.success() => Err(failure(plugin, "failed")),
        Ok(reply) => {
            parse(&reply.stdout).ok_or_else(|| failure(plugin, "printed no valid credential"))
        }
        Err(error) => {
            let mut failure = failure(plugin, &format!("didn't start: {error}"));
            let hint = match plugin.install_hint.trim() {
                "" => "install it, or correct `exec.command` in your kubeconfig",
                own => own,
            };
            failure.hints = vec![one_line(hint).into()];
            Err(failure)
        }
    }
}

fn failure(plugin: &CredentialPlugin, problem: &str) -> Failure {
    let command = one_line(&plugin.command);
    Credential::unavailable(&format!("the credential plugin `{command}` {problem}"))
}

fn parse(output: &str) -> Option<Credential> {
    #[derive(Deserialize)]
    struct ExecCredential {
        status: Map<String, Value>,
    }

    // client-go accepts YAML too.
    let ExecCredential { mut status } =
        serde_json::from_str(output).ok().or_else(|| serde_yaml::from_str(output).ok())?;
    if !status.contains_key("token") && !status.contains_key("clientKeyData") {
        return None;
    }

    let expiry = status.remove("expirationTimestamp").and_then(|time| time.as_str()?.parse().ok());
    Some(Credential::new(status, expiry))
}
