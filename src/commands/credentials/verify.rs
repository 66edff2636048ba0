//! `mqctl credentials verify NAME`

use anyhow::Result;
use serde_json::json;

use crate::cli::credentials::Verify;
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::context::Context;
use crate::credentials::compare;
use crate::credentials::{self, broker_check};
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::terminal::{command_name, output};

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
