//! Works out what `install`, `plan` and `upgrade` must do to apply the profile's definitions.

use anyhow::{Result, anyhow};

use super::read_back::Omissions;
use super::record_profile::record_boot;
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::definitions::conflict::Conflict;
use crate::definitions::harm::{OnPermissionChange, PermissionChanges};
use crate::definitions::{
    CheckedDefinitions, DefinitionsDiff, DefinitionsFile, Import, OtherPasswords,
};
use crate::engine::execution::Execution;
use crate::engine::run::run_action;
use crate::engine::{Step, Task, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::refusals::require_ready_pod;
use crate::operations::definitions::compare::{Broker, compare, fetch_cut_offs, fetch_pruning};
use crate::operations::definitions::prune::Pruning;
use crate::operations::definitions::tasks::{compare_definitions, import_op, verify_definitions};
use crate::operations::definitions::{backup, conflicts, kept_passwords, profile_file};
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::request::ChangeRequest;
use crate::profile::Profile;
use crate::text::mqctl;

#[derive(Default)]
pub(crate) struct PendingDefinitions {
    /// All definitions before the first boot. After that, only the missing or changed ones.
    pub(crate) import: Option<Import>,
    /// Replaces `import` if no broker could export its definitions.
    pub(crate) late_import: Option<Step>,
    /// Entries that differ in a way that no import can change.
    pub(crate) conflicts: Vec<Conflict>,
    /// The users whose password differs from the file's, and stays as it is.
    pub(crate) kept_passwords: Vec<String>,
    pub(crate) pruning: Pruning,
    pub(crate) warnings: Vec<String>,
}

impl PendingDefinitions {
    /// # Errors
    /// The file is invalid, or `--prune` isn't possible. Without `--prune`, unresponsive brokers
    /// only postpone the comparison, because the upgrade may repair them.
    pub(crate) fn fetch(context: &Context, request: &ChangeRequest<'_>) -> Result<Self> {
        let profile = request.final_profile();
        let target = &request.release.target;
        let prunes = request.opt_ins.prune;
        if profile.definitions.is_none() && !prunes {
            return Ok(Self::default());
        }

        let other_passwords = if request.opt_ins.brings_back {
            OtherPasswords::Restore
        } else {
            kept_passwords::choose(context, target)
        };
        let file = DefinitionsFile::new(profile_file(profile)?, profile);
        let mut checked = DefinitionsFile { other_passwords, ..file }.examine(profile)?;
        if request.opt_ins.brings_back {
            checked.accept_as_before();
        } else if request.state.is_outage() && !prunes {
            checked.accept_ignored_lists();
        }
        if request.state.secret_annotations.booted.is_none() {
            return Self::first_import(context, request, checked);
        }
        if prunes {
            require_ready_pod(profile, request.state)?;
        }

        let export = match request.state.ready().next() {
            Some(pod) => backup::fetch(context, target, pod).map(|exported| (pod, exported)),
            None => Err(anyhow!("no broker is ready")),
        };
        let (pod, exported) = match export {
            Ok(export) => export,
            Err(error) if prunes || context.interrupted() => return Err(error),
            Err(error) => {
                let warning =
                    format!("could not compare `definitions` with the brokers: {error:#}");
                let late_import = Some(LateImport::step(profile, checked.unseen()));
                return Ok(Self { late_import, warnings: vec![warning], ..Self::default() });
            }
        };

        checked.accept_existing(&exported);
        if let Some(failure) = checked.failure().filter(|_| prunes) {
            return Err(failure.into());
        }

        let broker = after_rollout(request, pod, exported.version());
        let mut diff = compare(context, broker, &checked.content, &exported)?;
        let surplus = if prunes { checked.content.surplus(&exported, profile) } else { Vec::new() };
        let pruning = fetch_pruning(context, broker, surplus, &checked.content, &exported)?;
        let conflicts = take_conflicts(request, &mut diff);
        let warnings = diff.warnings();
        Ok(Self {
            kept_passwords: diff.kept_passwords.clone(),
            import: checked.import_only(diff)?,
            late_import: None,
            conflicts,
            pruning,
            warnings,
        })
    }

    /// Imports the whole file. The brokers may already have messages and clients, if mqctl took
    /// over the release or the volumes come from an earlier installation.
    fn first_import(
        context: &Context,
        request: &ChangeRequest<'_>,
        mut checked: CheckedDefinitions,
    ) -> Result<Self> {
        let state = request.state;
        let target = &request.release.target;
        let exported = state.ready().next().map(|pod| (pod, backup::fetch(context, target, pod)));
        context.stop_if_interrupted()?;

        let (mut kept_passwords, mut conflicts) = (Vec::new(), Vec::new());
        let (import, warnings) = match exported {
            Some((pod, Ok(exported))) => {
                checked.accept_existing(&exported);

                // The whole file goes in, including the permissions that the diff would keep.
                let changes = PermissionChanges::of(&checked.content, Some(&exported));
                let broker = after_rollout(request, pod, exported.version());

                let mut diff = DefinitionsDiff::for_restore(&checked.content, &exported);
                diff.cut_offs.extend(fetch_cut_offs(context, broker, &changes)?);
                kept_passwords.append(&mut diff.kept_passwords);
                conflicts = take_conflicts(request, &mut diff);
                (Import { harm: diff.harm(), ..checked.import()? }, diff.risk_warnings())
            }
            Some((pod, Err(_))) => {
                let changes = PermissionChanges::of(&checked.content, None);
                let broker = after_rollout(request, pod, None);
                let cut_offs = fetch_cut_offs(context, broker, &changes)?;
                (checked.unseen().import_into_unknown(cut_offs)?, Vec::new())
            }
            // The volumes are new, or belong to a first install that was interrupted before it
            // booted.
            None if !state.has_existing_data() || state.release.is_present() => {
                (checked.unseen().import()?, Vec::new())
            }
            None => (checked.unseen().import_into_unknown(Vec::new())?, Vec::new()),
        };
        Ok(Self { import: Some(import), conflicts, kept_passwords, warnings, ..Self::default() })
    }
}

/// A restore brings back what was there, so a difference from the file is only worth a warning.
fn take_conflicts(request: &ChangeRequest<'_>, diff: &mut DefinitionsDiff) -> Vec<Conflict> {
    if request.opt_ins.brings_back { Vec::new() } else { std::mem::take(&mut diff.conflicts) }
}

fn after_rollout<'a>(
    request: &ChangeRequest<'a>,
    pod: &'a str,
    running: Option<&str>,
) -> Broker<'a> {
    let on_permission_change = on_permission_change(request, running);
    Broker { target: &request.release.target, pod, on_permission_change }
}

/// Definitions and users change after the rollout, so a new image takes precedence over the version
/// that the brokers are `running` now.
pub(super) fn on_permission_change(
    request: &ChangeRequest<'_>,
    running: Option<&str>,
) -> OnPermissionChange {
    let tag = &request.release.profile.image.tag;
    let keeps_image =
        request.opt_ins.without_chart || request.state.pods.iter().all(|pod| pod.has_tag(tag));
    OnPermissionChange::of(running.filter(|_| keeps_image).or(Some(tag)))
}

/// The import runs once all brokers are ready, so that quorum queues get a member on each. The boot
/// is only recorded afterward, so an interrupted run imports again next time, which is harmless.
pub(crate) fn import_step(change: &ReleaseChange<'_>, import: &Import, prunes: bool) -> Step {
    let target = &change.release.target;
    let pod = format!("{}-0", target.stateful_set);

    let mut done = format!("Imported and verified definitions: {}", import.summary);
    if let Some(left_out) = import.left_out.summary() {
        done.push_str(&format!("; {left_out}"));
    }

    let file = &import.definitions;
    let mut step = import
        .step(target, &pod, prunes)
        .action(verify_definitions(file.clone(), pod.clone()))
        .done(done);
    if import.diff.is_some() {
        return step;
    }

    if change.state.has_existing_data() && file.other_passwords == OtherPasswords::Keep {
        step = step.action(kept_passwords::find_afterward(file.clone(), pod));
    }
    step.action(record_boot(change))
}

/// Compares the definitions once the brokers are up, and imports what's missing or different. Fails
/// if that could harm messages or clients, because the user hasn't confirmed those effects.
#[derive(Debug)]
struct LateImport {
    profile: Profile,
    file: DefinitionsFile,
}

impl LateImport {
    fn step(profile: &Profile, mut checked: CheckedDefinitions) -> Step {
        let file = checked.definitions.clone();
        let name = file.file.file_name().unwrap_or_default().to_string_lossy();
        let detail = format!("{name}: whatever is missing or different once the brokers are up");

        // Any of the file's users may turn out to be new. An invalid file mustn't block a repair,
        // so it only fails the step itself.
        checked.accept_as_before();
        let access = checked.import().map(|import| import.access).unwrap_or_default();
        Step::changes(Verb::IMPORT, "definitions", detail)
            .effects(access)
            .action(Self { profile: profile.clone(), file })
            .done("No definitions needed importing")
    }
}

impl Task for LateImport {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![import_op(target, &target.first_pod(), &self.file)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let pod = target.first_pod();

        let exported = backup::fetch(run.context, target, &pod)?;
        let mut checked = self.file.clone().examine(&self.profile)?;
        checked.accept_existing(&exported);
        checked.accept_ignored_lists();
        if self.file.other_passwords == OtherPasswords::Restore {
            checked.accept_as_before();
        }
        let broker = Broker::exporter(target, &pod, &exported);
        let diff = compare(run.context, broker, &checked.content, &exported)?;
        drop(exported);
        run.report.output::<Omissions>().conflicts = diff.conflicts();
        kept_passwords::report(run, &diff.kept_passwords);
        if self.file.other_passwords != OtherPasswords::Restore {
            conflicts::report(run, diff.conflicts.clone());
        }

        let Some(import) = checked.import_only(diff)? else { return Ok(()) };
        let weak = import.weak_passwords.first().cloned();
        if let Some(harm) = import.harm.map(|harm| harm.to_string()).or(weak) {
            let message = format!("the brokers are up, but the import needs confirmation: {harm}");
            let hint = mqctl!["plan", self.profile.name].comment("review it, then upgrade again");
            return Err(Failure::new(ErrorKind::Mismatch, message).hint(hint).into());
        }

        run_action(run, &compare_definitions(import.definitions, pod))?;
        run.done_message = Some(format!("Imported and verified definitions: {}", import.summary));
        Ok(())
    }
}
