//! `mqctl credentials verify NAME`

use anyhow::Result;
use serde_json::json;

use crate::cli::credentials::Verify;
use crate::cluster::COPIES_ANNOTATION;
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::context::Context;
use crate::credentials::compare;
use crate::credentials::copies::{self, PasswordCopy};
use crate::credentials::{self, broker_check};
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::terminal::{command_name, output};
use crate::tools::secret::SecretKind;

pub(crate) fn run(args: &Verify, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    context.require_tools()?;
    let found = credentials::local(context, profile)?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]))?;
    let user = &profile.credentials.username;
    let answers = broker_check::ask(context, target, user, state.running(), &found.secrets)?;

    let mut views = vec![compare::local(&found, profile)];
    views.extend(state.secret.as_ref().map(compare::cluster));
    for (pod, answer) in &answers {
        match answer {
            Ok(answer) => views.extend(compare::pod(pod, answer)),
            Err(error) => {
                output::print_status(&format!("warning: {pod} runs but did not answer: {error}"));
                views.push(compare::unreachable(pod));
            }
        }
    }

    let password = state.secret.as_ref().unwrap_or(&found.secrets).get(SecretKind::Password);
    let outdated = password.map(|password| copies::outdated(&context.tools, &release, &state, password));
    let outdated = outdated.transpose()?.unwrap_or_default();
    views.extend(outdated.iter().map(compare::outdated_copy));

    let agree = match compare::mismatches(&views).is_empty() {
        true if answers.iter().any(|(_, answer)| answer.is_err()) => None,
        agree => Some(agree),
    };
    output::print_result(&if context.json() {
        output::to_json_text(&json!({
            "apiVersion": "mqctl/v1", "kind": "CredentialsProof", "target": target, "agree": agree,
            "witnesses": compare::to_json(&views),
        }))
    } else {
        compare::table(&views)
    });
    report_outdated(&release, &outdated);
    credentials::warn_if_outdated(profile, &found.secrets, &state);
    if views.len() == 1 {
        let hint = format!("no Secret and no broker to compare with: mqctl install {}", profile.name);
        output::print_status(&command_name::localize(&hint));
    }
    Ok(match agree {
        Some(true) => ExitCode::Success,
        Some(false) => ExitCode::Mismatch,
        None => ExitCode::Unreachable,
    })
}

fn report_outdated(release: &Release, outdated: &[PasswordCopy]) {
    for copy in outdated {
        let PasswordCopy { secret, key, .. } = copy;
        output::print_status(&format!(
            "warning: Secret `{secret}` has an old password in `{key}`: applications that read it cannot log in"
        ));
        if copy.is_plain() {
            output::print_status(&format!("hint: {}", copy.update_command(release)));
        }
    }
    if !outdated.is_empty() {
        let forget =
            release.target.kubectl(&["annotate", "secret", &release.names.secret, &format!("{COPIES_ANNOTATION}-")]);
        output::print_status(&format!("hint: {forget}   # if no application of this release reads them"));
    }
}
