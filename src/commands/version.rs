//! `mqctl version`

use serde_json::json;

use crate::chart::{BUILTIN_VERSION, EmbeddedChart};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::terminal::output;
use crate::tools::process::{CommandOutput, Program};
use crate::tools::secret::SecretStore;
use crate::tools::{helm, kubectl};

pub(crate) fn run(context: &Context) -> ExitCode {
    let replies = context.tools.run_all(&[helm::version(), kubectl::version()], &SecretStore::default());
    let [helm, kubectl] = [0, 1].map(|n| replies.get(n).and_then(|r| r.as_ref().ok()).filter(|r| r.success()));
    let helm = helm.map(|r| r.stdout.trim().to_owned());
    let kubectl = kubectl.and_then(client_version);
    let own = env!("CARGO_PKG_VERSION");
    let chart = format!("{BUILTIN_VERSION} ({})", EmbeddedChart::Builtin.digest());
    if context.json() {
        let versions = json!({"mqctl": own, "chart": BUILTIN_VERSION, "chartDigest": EmbeddedChart::Builtin.digest(), "helm": helm, "kubectl": kubectl});
        output::print_result(&output::to_json_text(
            &json!({"apiVersion": "mqctl/v1", "kind": "Version", "versions": versions}),
        ));
        return ExitCode::Success;
    }
    let missing = |program: &Program| match context.tools.require_installed(program) {
        Ok(()) => "no answer".to_owned(),
        Err(_) => "not on PATH".to_owned(),
    };
    let row = |what: &str, version: String| vec![what.to_owned(), version];
    let rows = [
        row("mqctl", own.to_owned()),
        row("chart", chart),
        row("helm", helm.unwrap_or_else(|| missing(&Program::Helm))),
        row("kubectl", kubectl.unwrap_or_else(|| missing(&Program::Kubectl))),
    ];
    output::print_result(&output::table(&rows).join("\n"));
    ExitCode::Success
}

fn client_version(reply: &CommandOutput) -> Option<String> {
    let versions: kubectl::Versions = serde_json::from_str(&reply.stdout).ok()?;
    Some(versions.client_version?.git_version)
}
