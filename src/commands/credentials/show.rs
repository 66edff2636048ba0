//! `mqctl credentials show NAME`

use std::io::IsTerminal as _;

use anyhow::Result;
use serde_json::{Value, json};

use super::certificate::Certificates;
use crate::cli::credentials::Show;
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::context::Context;
use crate::credentials::{self, ResolvedCredentials};
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::profile::{Profile, Release};
use crate::terminal::{command_name, output};
use crate::tools::secret::{SecretKind, SecretStore};
use crate::tools::target::Target;

/// mqctl's own Secret, if the cluster has it.
type ClusterSecret = Result<Option<SecretStore>>;

pub(crate) fn run(args: &Show, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    if args.reveal && !args.force {
        require_terminal()?;
    }
    context.require_tools()?;
    let found = credentials::local(context, profile)?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]));
    let certificates = state.as_ref().ok().and_then(|state| Certificates::from_state(&release, state));
    if let Ok(state) = &state {
        credentials::warn_if_outdated(profile, &found.secrets, state);
    }
    let cluster = state.map(|state| state.secret);
    let print = if args.reveal { output::print_verbatim } else { output::try_print_result };
    print(&if context.json() {
        let mut page = to_json(&found, &cluster, target, args.reveal);
        if let Some(certificates) = certificates {
            page["tls"] = certificates.to_json();
        }
        output::to_json_text(&page)
    } else {
        let mut tables = vec![to_text(&found, &cluster, profile, args.reveal)];
        tables.extend(certificates.as_ref().map(Certificates::to_text));
        tables.join("\n\n")
    });
    match cluster {
        Err(error) => {
            output::print_status(&format!("warning: {}", output::render(&error).trim_start_matches("error: ")));
            return Ok(error::outcome_of(&error));
        }
        Ok(None) if !found.to_generate().is_empty() => {
            let hint = format!("mqctl install {} generates the missing credentials", profile.name);
            output::print_status(&command_name::localize(&hint));
        }
        Ok(_) => {}
    }
    Ok(ExitCode::Success)
}

/// Keeps `--reveal` from writing secrets into a log or a file by accident.
pub(crate) fn require_terminal() -> Result<()> {
    if std::io::stdout().is_terminal() {
        return Ok(());
    }
    let text = "stdout is not a terminal, so no secret is printed";
    Err(Failure::new(ExitCode::Usage, text).hint("print it anyway: add --force").into())
}

fn to_text(found: &ResolvedCredentials, cluster: &ClusterSecret, profile: &Profile, reveal: bool) -> String {
    let cell = |secrets: Option<&SecretStore>, name| match secrets.and_then(|secrets| secrets.get(name)) {
        None => "-".to_owned(),
        Some(secret) if reveal => secret.reveal().to_owned(),
        Some(secret) => secret.fingerprint().short(),
    };
    let row = |title: &str, secrets: Option<&SecretStore>| {
        vec![title.to_owned(), cell(secrets, SecretKind::ErlangCookie), cell(secrets, SecretKind::Password)]
    };
    let in_cluster = "Secret in the cluster";
    let rows = [
        vec![format!("user {}", profile.credentials.username), "Erlang cookie".to_owned(), "password".to_owned()],
        row("profile and secrets file", Some(&found.secrets)),
        match cluster {
            Ok(secret) => row(in_cluster, secret.as_ref()),
            Err(_) => [in_cluster, "unknown", "unknown"].map(str::to_owned).to_vec(),
        },
    ];
    output::table(&rows).join("\n")
}

fn to_json(found: &ResolvedCredentials, cluster: &ClusterSecret, target: &Target, reveal: bool) -> Value {
    let secret = |secrets: Option<&SecretStore>, name| match secrets.and_then(|secrets| secrets.get(name)) {
        Some(secret) if reveal => json!({"fingerprint": secret.fingerprint().long(), "value": secret.reveal()}),
        Some(secret) => json!({"fingerprint": secret.fingerprint().long()}),
        None => Value::Null,
    };
    let both = |secrets: Option<&SecretStore>| {
        let (cookie, password) = (secret(secrets, SecretKind::ErlangCookie), secret(secrets, SecretKind::Password));
        json!({"erlangCookie": cookie, "password": password})
    };
    let mut page = json!({
        "apiVersion": "mqctl/v1", "kind": "Credentials", "target": target, "profile": both(Some(&found.secrets)),
    });
    match cluster {
        Ok(secret) => page["cluster"] = both(secret.as_ref()),
        Err(error) => page["error"] = format!("{error:#}").into(),
    }
    page
}
