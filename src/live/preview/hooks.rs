//! Has the API server try the Helm hooks that a deploy runs. Helm deletes a hook's old object and
//! creates a new one, so only a dry run of a creation says whether that will work.

use anyhow::Result;
use serde_json::Value;

use super::admission::changes_rules;
use super::validation::{Validation, Validator};
use crate::kube::api::{ApiError, Checked, Denier, DryRun, Problem, Tried};
use crate::kube::objects;
use crate::kube::objects::kind::api_version_of;
use crate::system::parallel;

/// `others` are the chart's remaining objects, which a hook may depend on.
///
/// # Errors
/// Helm fails, or the user pressed Ctrl-C.
pub(crate) fn validate(
    validator: &Validator<'_>,
    hooks: &[Value],
    others: &[Value],
) -> Result<Validation> {
    let mut validation = Validation::default();
    let (hooks, unreadable): (Vec<Value>, Vec<Value>) =
        hooks.iter().cloned().partition(|hook| api_version_of(hook).is_some());
    for hook in &unreadable {
        validation.add_unchecked(hook, "mqctl can't read this hook");
    }
    if hooks.is_empty() {
        return Ok(validation);
    }

    let api = validator.tools.api(validator.target);
    let (created, applied) = parallel::both(
        || api.dry_run(DryRun::Create, &hooks),
        || api.dry_run(DryRun::Apply { is_forced: true }, &hooks),
    );
    validator.tools.stop_if_interrupted()?;

    let all = [&hooks, others].concat();
    for ((hook, created), applied) in hooks.iter().zip(created).zip(applied) {
        let tried = if is_schema_error(&applied) && validator.uses_server_side_apply()? {
            applied
        } else {
            created
        };
        if let Checked::Rejected(error) = &tried.checked {
            // The API server checks the name last.
            if matches!(error, ApiError::AlreadyExists(_)) {
                continue;
            }
            if let Some(reason) = excuse(validator, error, &all) {
                validation.add_unchecked(hook, reason);
                continue;
            }
        }
        validator.judge(hook, tried, &all, &mut validation)?;
    }
    Ok(validation)
}

/// A creation overlooks these errors. Any other error of an apply may come from the old object.
fn is_schema_error(applied: &Tried) -> bool {
    let Checked::Rejected(error) = &applied.checked else { return false };
    error.has(Problem::Undeclared) || error.has(Problem::Duplicated)
}

/// Why the error may be gone by the time that Helm runs the hook, if so.
fn excuse(validator: &Validator<'_>, error: &ApiError, all: &[Value]) -> Option<&'static str> {
    let has_account = all.iter().any(|it| objects::kind(it) == "ServiceAccount");
    match error {
        ApiError::NoNamespace(_) if !validator.is_upgrade => {
            Some("its namespace doesn't exist yet")
        }
        ApiError::NoSuchKind(_) if !validator.is_upgrade => {
            Some("the chart may have yet to create the CRD")
        }
        ApiError::Denied { by: Denier::NoAccount, .. } if has_account => {
            Some("the chart has yet to create the service account")
        }
        ApiError::Denied { by: Denier::FullQuota, .. } => {
            Some("the quota is full, but the hook may replace an earlier one")
        }
        ApiError::Denied { .. } if changes_rules(all) => {
            Some("a rule denies the hook now, but the chart may change that rule")
        }
        _ => None,
    }
}
