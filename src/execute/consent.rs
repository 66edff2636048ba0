//! Asks the user to confirm a plan, depending on its impact.

use anyhow::Result;

use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::{Impact, Plan};
use crate::terminal::prompt::{self, Interactivity};
use crate::tools::kubectl::{self, annotations::PROTECTED};

/// How a plan got its consent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consent {
    /// By a flag, or the plan needs none.
    Immediate,
    /// By an answer, which may have taken hours.
    Prompted,
}

/// Asks the user for the confirmation that the plan's impact requires.
///
/// # Errors
/// The required confirmation is missing and mqctl runs non-interactively (exit 64), or the user declines (exit 1).
/// Nothing was changed.
pub(crate) fn require_consent(context: &Context, plan: &Plan) -> Result<Consent> {
    let confirm = context.globals.confirm.as_deref();
    match plan.impact() {
        Impact::ReadOnly | Impact::Additive => Ok(Consent::Immediate),
        // `--confirm RELEASE` includes changes that delete nothing: the rest of an interrupted plan may delete no more
        // data.
        Impact::Modifying if context.globals.yes || confirm == Some(plan.target.release.as_str()) => {
            Ok(Consent::Immediate)
        }
        Impact::Modifying => confirm_changes(context.interactivity, plan),
        Impact::Destructive => confirm_by_name(context.interactivity, plan, confirm),
    }
}

fn confirm_changes(interactivity: Interactivity, plan: &Plan) -> Result<Consent> {
    if interactivity == Interactivity::NonInteractive {
        let text = format!("{} needs confirmation, but mqctl runs non-interactively", plan.verb);
        return Err(Failure::before_changes(ExitCode::Usage, text)
            .hint("check the plan with --dry-run, then confirm with --yes")
            .code(ErrorCode::Consent)
            .into());
    }
    if prompt::agrees("Continue? [y/N]")? {
        return Ok(Consent::Prompted);
    }
    Err(Failure::new(ExitCode::Failed, "nothing was changed").into())
}

/// Requires the release's name for a plan that deletes data. If the release is protected, the user must type the name
/// at a terminal, and `--confirm` is not enough.
fn confirm_by_name(interactivity: Interactivity, plan: &Plan, confirm: Option<&str>) -> Result<Consent> {
    let release = &plan.target.release;
    let refuse = |text: String, hint: String| {
        Err(Failure::before_changes(ExitCode::Usage, text).hint(hint).code(ErrorCode::Consent).into())
    };
    match confirm {
        Some(name) if name != release => refuse(
            format!("`--confirm {name}` is not the name of the release"),
            format!("mqctl {} … --confirm {release}", plan.verb),
        ),
        Some(_) if !plan.protected => Ok(Consent::Immediate),
        _ if interactivity == Interactivity::Interactive => read_release_name(release),
        _ if plan.protected => refuse(
            format!("`{release}` is protected: to delete its data, type its name at a terminal"),
            format!(
                "or lift the protection: remove `protected: true` from the profile if it is there, then: {}",
                kubectl::remove_annotation(&plan.target, &plan.names.secret, PROTECTED)
            ),
        ),
        _ => refuse(
            "this deletes data and needs confirmation, but mqctl runs non-interactively".to_owned(),
            format!("check the plan with --dry-run, then confirm with --confirm {release}"),
        ),
    }
}

fn read_release_name(release: &str) -> Result<Consent> {
    if prompt::text("Type the name of the release to continue")? == *release {
        return Ok(Consent::Prompted);
    }
    Err(Failure::before_changes(ExitCode::Failed, "that is not the name of the release").into())
}
