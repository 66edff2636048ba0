//! `mqctl credentials verify NAME`

use anyhow::Result;
use clap::Args;
use serde_json::json;

use super::copies::{self, PasswordCopy};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::release::credentials::{self, broker_check, compare};
use crate::release::observe::{StateQuery, fetch_state};
use crate::release::state::COPIES_ANNOTATION;
use crate::system::secret::SecretKind;
use crate::text::{mqctl, text};
use crate::ui::output;

/// Check that profile, Secret and brokers use the same credentials
///
/// Compares the profile, the Secret in the cluster and every running broker. mqctl checks the
/// Erlang cookie of a broker by its hash, and the password by a login.
///
/// Exit code 0 means that all credentials match, 78 that some differ, and 69 that a broker did not
/// answer.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  mqctl credentials verify prodmq     show which credentials differ")]
pub struct VerifyArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &VerifyArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    context.require_tools()?;
    let local = credentials::local(context, profile)?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]))?;

    let user = &profile.credentials.username;
    let answers = broker_check::ask(context, target, user, state.running(), &local.secrets)?;

    let mut views = vec![compare::local(&local, profile)];
    views.extend(state.secret.as_ref().map(compare::cluster));
    for (pod, answer) in &answers {
        match answer {
            Ok(answer) => views.extend(compare::pod(pod, answer)),
            Err(error) => {
                output::print_warning(format!("{pod} runs but did not answer: {error}"));
                views.push(compare::unreachable(pod));
            }
        }
    }

    let password = state.secret.as_ref().unwrap_or(&local.secrets).get(SecretKind::Password);
    let outdated = match password {
        Some(password) => copies::outdated(&context.tools, &release, &state, password)?,
        None => Vec::new(),
    };
    views.extend(outdated.iter().map(|copy| compare::outdated_copy(&copy.id())));

    // `None` if nothing differs, but a broker did not answer.
    let agree = if !compare::mismatches(&views).is_empty() {
        Some(false)
    } else if answers.iter().all(|(_, answer)| answer.is_ok()) {
        Some(true)
    } else {
        None
    };

    if context.json() {
        output::print_json(&json!({
            "apiVersion": "mqctl/v1",
            "kind": "CredentialsProof",
            "target": target,
            "agree": agree,
            "witnesses": compare::to_json(&views),
        }));
    } else {
        output::print_result(compare::table(&views));
    }

    report_outdated(&release, &outdated);
    credentials::warn_if_outdated(profile, &local.secrets, &state);
    if views.len() == 1 {
        let install = mqctl!["install", profile.name];
        output::print_status(text!["no Secret and no broker to compare with: ", install]);
    }

    Ok(match agree {
        Some(true) => ExitCode::Success,
        Some(false) => ExitCode::Mismatch,
        None => ExitCode::Unreachable,
    })
}

fn report_outdated(release: &Release, outdated: &[PasswordCopy]) {
    if outdated.is_empty() {
        return;
    }

    for copy in outdated {
        let PasswordCopy { secret, key, .. } = copy;
        output::print_warning(format!(
            "Secret `{secret}` has an old password in `{key}`: applications that read it cannot \
             log in"
        ));
        if copy.is_plain() {
            output::print_hint(copy.update_command(release));
        }
    }

    let removal = format!("{COPIES_ANNOTATION}-");
    let forget = release.target.kubectl(&["annotate", "secret", &release.names.secret, &removal]);
    output::print_hint(forget.comment("if no application of this release reads them"));
}
