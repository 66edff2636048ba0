//! Asks the user to confirm a plan, depending on its impact.

use anyhow::Result;

use super::{Impact, Plan};
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::annotations::PROTECTED;
use crate::kube::{kubeconfig, kubectl};
use crate::live::state::ProfileMismatch;
use crate::text::{Command, Text, text};
use crate::ui::prompt::{self, Interactivity};

/// How a plan was confirmed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consent {
    /// With a flag, or no confirmation was needed.
    Immediate,
    /// At a prompt, which may have been open for hours.
    Prompted,
}

/// Asks the user for the confirmation that the plan's impact requires.
///
/// # Errors
/// Fails if confirmation is required but mqctl can't prompt (exit 64), or if the user declines
/// (exit 1). Nothing was changed in either case.
pub(crate) fn require_consent(context: &Context, plan: &Plan) -> Result<Consent> {
    let confirm = context.globals.confirm.as_deref();

    if let Some(mismatch) = plan.other_profile()
        && changes_release(plan)
    {
        // `--confirm` wouldn't be a way forward if the release's protection applies.
        let is_protected = plan.protected && plan.impact().is_destructive();
        let can_confirm = confirm.is_some() || context.interactivity == Interactivity::Interactive;
        if !can_confirm && !is_protected {
            return Err(other_profile_refusal(plan, mismatch).into());
        }
        return confirm_by_name(context.interactivity, plan, confirm, "this uses another profile");
    }

    // `--confirm RELEASE` implies `--yes`, because what's left of an interrupted plan may no longer
    // be destructive.
    let may_modify = context.globals.yes || confirm == Some(plan.target.release.as_str());

    let needs_name = plan.steps.iter().find_map(|step| step.needs_release_name);
    if let Some(reason) = needs_name
        && !plan.impact().is_destructive()
    {
        return confirm_by_name(context.interactivity, plan, confirm, reason);
    }

    match plan.impact() {
        Impact::ReadOnly | Impact::Additive => Ok(Consent::Immediate),
        Impact::Modifying if may_modify => Ok(Consent::Immediate),
        Impact::Modifying => confirm_changes(context.interactivity, plan),
        Impact::Destructive(danger) => {
            confirm_by_name(context.interactivity, plan, confirm, danger.reason())
        }
    }
}

/// Without a Lease, a plan may only be writing local files or saving evidence.
fn changes_release(plan: &Plan) -> bool {
    plan.lease_request().is_some()
        || (plan.impact() > Impact::Additive && plan.ops().next().is_some())
}

fn other_profile_refusal(plan: &Plan, mismatch: &ProfileMismatch) -> Failure {
    let release = &plan.target.release;
    Failure::before_changes(ErrorKind::Usage, mismatch.to_string())
        .hint(kubeconfig::check_context_hint())
        .hint(format!("if you renamed the profile, confirm with --confirm {release}"))
        .code(ErrorCode::Context)
}

fn confirm_changes(interactivity: Interactivity, plan: &Plan) -> Result<Consent> {
    if interactivity == Interactivity::NonInteractive {
        return Err(missing_consent(
            format!(
                "`{}` needs confirmation, but mqctl is not running interactively",
                plan.command
            ),
            "review the plan with --dry-run, then confirm with --yes",
        ));
    }

    if !prompt::confirm("Continue? [y/N]")? {
        return Err(Failure::new(ErrorKind::Declined, "nothing was changed").into());
    }
    Ok(Consent::Prompted)
}

/// Requires the release name. If the plan is destructive and the release is protected, `--confirm`
/// isn't enough, and the user must type the name in a terminal.
fn confirm_by_name(
    interactivity: Interactivity,
    plan: &Plan,
    confirm: Option<&str>,
    reason: &str,
) -> Result<Consent> {
    let release = &plan.target.release;
    let is_protected = plan.protected && plan.impact().is_destructive();

    if let Some(name) = confirm {
        if name != release {
            return Err(missing_consent(
                format!("`--confirm {name}` does not match the release name"),
                Command::mqctl(plan.command.split(' ')).unquoted("…").args(["--confirm", release]),
            ));
        }
        if !is_protected {
            return Ok(Consent::Immediate);
        }
    }

    if interactivity == Interactivity::Interactive {
        return ask_for_name(release);
    }

    if is_protected {
        let unprotect = kubectl::remove_annotation(&plan.target, &plan.names.secret, PROTECTED);
        return Err(missing_consent(
            format!("`{release}` is protected: to run this plan, type its name in a terminal"),
            text![
                "to lift the protection, remove any `protected: true` from the profile, then run: ",
                unprotect.command()
            ],
        ));
    }

    let message =
        format!("{reason} and needs confirmation, but mqctl is not running interactively");
    let failure = Failure::before_changes(ErrorKind::Usage, message)
        .hint(format!("review the plan with --dry-run, then confirm with --confirm {release}"))
        .code(ErrorCode::Consent);
    Err(match &plan.prediction {
        Some(prediction) => prediction.explain(failure, &plan.stop_terms.to_quorum).into(),
        None => failure.into(),
    })
}

fn ask_for_name(release: &str) -> Result<Consent> {
    if prompt::text("Type the release name to continue")? != *release {
        let text = "that does not match the release name";
        return Err(Failure::before_changes(ErrorKind::Declined, text).into());
    }
    Ok(Consent::Prompted)
}

fn missing_consent(message: impl Into<String>, hint: impl Into<Text>) -> anyhow::Error {
    Failure::before_changes(ErrorKind::Usage, message).hint(hint).code(ErrorCode::Consent).into()
}
