//! `mqctl version`

use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use crate::chart::{BUILTIN_VERSION, EmbeddedChart};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::helm;
use crate::kube::{kubectl, version};
use crate::live::journal;
use crate::system::process::{CommandOutput, Program};
use crate::ui::output;
use crate::ui::page::Table;

/// Print the versions of mqctl, its built-in chart, helm and kubectl
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  mqctl version -o json     print the versions as JSON")]
pub struct VersionArgs {}

/// The result of `version`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Version")]
pub(crate) struct VersionDocument {
    versions: Versions,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Versions {
    mqctl: &'static str,
    /// The built-in chart.
    chart: &'static str,
    chart_digest: String,
    /// The newest format of the journal that this version reads.
    journal_format: u64,
    helm: Option<String>,
    kubectl: Option<String>,
}

pub(crate) fn run(context: &Context) -> ExitCode {
    let calls = [helm::version(), version::version()];
    let replies = context.tools.run_all(&calls);
    let mut replies = replies.into_iter().map(|reply| reply.ok().filter(CommandOutput::success));
    let helm = replies.next().flatten().map(|reply| reply.stdout.trim().to_owned());
    let kubectl = replies.next().flatten().and_then(|reply| client_version(&reply));

    let mqctl = env!("CARGO_PKG_VERSION");
    let chart_digest = EmbeddedChart::Builtin.digest();
    if context.json() {
        let versions = Versions {
            mqctl,
            chart: BUILTIN_VERSION,
            chart_digest,
            journal_format: journal::FORMAT,
            helm,
            kubectl,
        };
        output::print_json(VersionDocument { versions });
    } else {
        let chart = format!("{BUILTIN_VERSION} ({chart_digest})");
        let helm = helm.as_deref().unwrap_or_else(|| why_unknown(context, &Program::Helm));
        let kubectl = kubectl.as_deref().unwrap_or_else(|| why_unknown(context, &Program::Kubectl));
        output::print_result(Table::new([
            ["mqctl", mqctl],
            ["chart", chart.as_str()],
            ["helm", helm],
            ["kubectl", kubectl],
        ]));
    }
    ExitCode::Success
}

fn why_unknown(context: &Context, program: &Program) -> &'static str {
    if context.tools.require_installed(program).is_ok() { "no response" } else { "not on PATH" }
}

fn client_version(reply: &CommandOutput) -> Option<String> {
    let versions: kubectl::Versions = serde_json::from_str(&reply.stdout).ok()?;
    Some(versions.client_version?.git_version)
}
