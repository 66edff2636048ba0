//! The additional steps for a change of a running release: a backup of the definitions, fields that Helm takes back
//! from others, and feature flags. Pure.

use std::path::PathBuf;

use super::{Action, Step, distribution, object_changes, reconfigure, upgrade_path};
use crate::plan::release_change::{Operation, ReleaseChange};
use crate::profile::Profile;
use crate::tools::process::StdinPart;
use crate::tools::target::Target;
use crate::tools::{kubectl, rabbitmq};

pub(super) fn before_helm(change: &ReleaseChange<'_>) -> Vec<Step> {
    let mut steps: Vec<Step> = back_up(change).into_iter().chain(upgrade_path::prepare_first_step(change)).collect();
    steps.extend(distribution::shut_down(change));
    steps.extend(reset_fields(change));
    steps
}

/// Returns the step that saves the definitions (users, queues, policies) as JSON on this computer. They are enough to
/// rebuild the cluster, but without its messages.
fn back_up(change: &ReleaseChange<'_>) -> Option<Step> {
    let restarts = change.restarts() || !reconfigure::outdated_pods(change, true).is_empty();
    if change.verb == Operation::Install || !restarts || distribution::tolerates_missing_brokers(change) {
        return None;
    }
    Some(backup_step(&change.release.target, change.state.ready().next()?, change.next?.backup.clone()))
}

pub(crate) fn backup_step(target: &Target, pod: &str, file: PathBuf) -> Step {
    let call = rabbitmq::definitions::export(target, pod);
    let detail = format!("to {}; messages are not included", file.display());
    let done = format!("definitions saved to {}", file.display());
    let step = Step::reads("save the definitions", detail).done(done);
    step.action(Action::RunAndSave { call, file })
}

/// Returns the step that replaces the profile's file with this text. `line` describes what is different.
pub(crate) fn write_profile(profile: &Profile, line: String, text: String) -> Step {
    let title = profile.path.display().to_string();
    let step = Step::changes(&title, line).done(format!("{title} written"));
    step.action(Action::WriteFile { path: profile.path.clone(), text })
}

/// Returns the step that makes Helm the manager of fields that others have changed. Otherwise Helm 4 stops at these
/// fields, and marks the release as failed.
fn reset_fields(change: &ReleaseChange<'_>) -> Option<Step> {
    let preview = change.preview().filter(|p| !p.foreign.is_empty())?;
    let title = format!("reset {}", super::count(preview.foreign.len(), "field"));
    let call = kubectl::reclaim_fields(&change.release.target, vec![StdinPart::Text(preview.objects.clone())]);
    let step = Step::changes(title, "changed outside Helm; the profile's values are restored");
    Some(step.notes(object_changes::foreign(&preview.foreign)).run(call).done("fields reset"))
}

/// Returns the step that enables all stable feature flags. It follows a change, which may bring flags of a new version.
/// Without a change, it is needed if a broker reports flags that are not enabled.
pub(super) fn enable_feature_flags(change: &ReleaseChange<'_>, is_changed: bool) -> Option<Step> {
    let mut disabled = change.answers().filter_map(|(_, answer)| answer.as_ref().ok()?.flags_off.as_ref());
    if !change.verb.enables_flags() || !(is_changed || disabled.any(|flags| !flags.is_empty())) {
        return None;
    }
    let call = kubectl::enable_feature_flag(&change.release.target, "all", change.timeout);
    let step = Step::changes("enable feature flags", "all stable ones; prevents a later downgrade");
    Some(step.run(call).done("stable feature flags enabled"))
}
