//! Boots a trial broker with the next revision's pod, before that pod replaces a running one.
//!
//! Only evidence against the change stops a deploy. Any other outcome is a warning.

use anyhow::Result;

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Step, StepId, Task, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::profile::Profile;
use crate::text::printable::one_line;
use crate::ui::{output, progress};
pub(crate) use comparison::compare_with_running;
use manifests::Revision;
use verdict::BootVerdict;

mod comparison;
mod explain;
mod isolation;
mod job;
mod manifests;
mod skipped_files;
mod verdict;

/// Returns `None` unless the built-in chart is about to replace the pods of a working release.
pub(crate) fn step(change: &ReleaseChange<'_>, issues_certificate: bool) -> Option<Step> {
    let step = Step::changes(Verb::TEST, "the change", "on a trial broker")
        .id(StepId::TRIAL)
        .done("A trial broker started with the change")
        .action(prepare(change, issues_certificate)?);
    Some(step)
}

/// Finds out whether new settings can be applied ahead of a new version. If not, the run skips the
/// steps with the id `skips`. Returns `None` if there's no trial, or unless the change has both.
pub(crate) fn on_current_version(
    change: &ReleaseChange<'_>,
    issues_certificate: bool,
    skips: StepId,
) -> Option<Step> {
    let Trial { revisions, current, .. } = prepare(change, issues_certificate)?;
    let (next, current) = (revisions.first()?, current?);

    // A plugin that only the new version has must count as a failure here.
    let mut revision = next.with_image(current.image());
    revision.is_intermediate = false;

    // The live StatefulSet is full of defaults, so only Helm's record can be compared.
    let deployed = Revision::new(change.release, &change.preview()?.deployed);
    let has_same_settings = deployed.is_some_and(|it| {
        it.spec().json == revision.spec().json && it.trial_files() == revision.trial_files()
    });
    if has_same_settings || next.image() == current.image() {
        return None;
    }

    let step = Step::changes(Verb::TEST, "the new settings", "on the current version")
        .id(StepId::TRIAL)
        .done("The new settings also work on the current version")
        .action(SettingsTrial { revision, current, skips });
    Some(step)
}

fn prepare(change: &ReleaseChange<'_>, issues_certificate: bool) -> Option<Trial> {
    let profile = &change.release.profile;
    let is_builtin = profile.uses_embedded_chart() && !profile.uses_operator();
    if !is_builtin || !change.restarts() || is_repair(change) {
        return None;
    }

    let preview = change.preview()?;
    let mut next = Revision::new(change.release, &preview.rendered)?;
    next.certificate_names = issues_certificate.then(|| profile.generated_names());

    // Every version on an upgrade path is tried up front, because there's no way back later.
    let mut revisions = vec![next.clone()];
    for image in change.later.iter().map(|later| &later.profile.image) {
        revisions.push(next.with_image(&format!("{}:{}", image.repository, image.tag)));
    }
    for revision in &mut revisions[..change.later.len()] {
        revision.is_intermediate = true;
    }

    // Helm's record can be forged and nobody reviews it, so it must not decide what a pod runs.
    let files = preview.deployed.iter().filter(|it| Kind::of(it) == Some(Kind::ConfigMap)).cloned();
    let running: Vec<_> = files.chain(change.state.manifest()).collect();
    let current = Revision::new(change.release, &running);

    Some(Trial { profile: profile.clone(), revisions, current })
}

/// Whether clients may be waiting for this change.
fn is_repair(change: &ReleaseChange<'_>) -> bool {
    let has_alarm = change.statuses().any(|status| status.alarms.iter().flatten().next().is_some());
    let is_silent = change.statuses().next().is_none();
    change.state.is_outage() || has_alarm || is_silent
}

#[derive(Debug)]
struct Trial {
    profile: Profile,
    revisions: Vec<Revision>,
    /// What the brokers are running now.
    current: Option<Revision>,
}

impl Task for Trial {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        job::ops(target)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        for revision in &self.revisions {
            let obstacle = match job::boot(run, revision)? {
                BootVerdict::Works { .. } => continue,
                BootVerdict::NoMatchingNode(reason) if self.changes_placement(revision) => {
                    let reasons = [format!("no node matches its scheduling rules: {reason}")];
                    return Err(self.rejection(run, revision, &reasons).into());
                }
                BootVerdict::NoMatchingNode(reason) | BootVerdict::Unknown(reason) => reason,
                BootVerdict::Fails(_) if self.fails_without_change(run)? => {
                    "it also fails with the current settings".to_owned()
                }
                BootVerdict::Fails(reasons) => {
                    return Err(self.rejection(run, revision, &reasons).into());
                }
            };

            let obstacle = one_line(&explain::redact(run, revision, &obstacle));
            progress::without_bars(|| {
                output::print_warning(format!("continuing without a trial broker: {obstacle}"));
            });
            run.done_message = Some("Skipped the trial broker".to_owned());
            break;
        }
        Ok(())
    }
}

impl Trial {
    fn changes_placement(&self, next: &Revision) -> bool {
        self.current.as_ref().is_some_and(|current| current.placement() != next.placement())
    }

    /// A trial pod isn't quite a broker pod. If the difference matters on some cluster, that must
    /// not block every change there.
    fn fails_without_change(&self, run: &Execution<'_>) -> Result<bool> {
        let Some(current) = &self.current else { return Ok(false) };

        run.progress.message("The trial broker failed; checking that the change is the cause");
        Ok(matches!(job::boot(run, current)?, BootVerdict::Fails(_)))
    }

    fn rejection(&self, run: &Execution<'_>, revision: &Revision, reasons: &[String]) -> Failure {
        let subject = match self.revisions.len() {
            1 => "the new settings".to_owned(),
            _ => format!("`{}`", revision.image()),
        };
        rejection(run, &self.profile, revision, &subject, reasons)
    }
}

fn rejection(
    run: &Execution<'_>,
    profile: &Profile,
    revision: &Revision,
    subject: &str,
    reasons: &[String],
) -> Failure {
    let mut lines = vec![format!("a trial broker failed with {subject}")];

    let places = explain::profile_lines(profile, run.plan, reasons);
    let quotes = explain::redact(run, revision, &reasons.join("\n"));
    for line in places.iter().map(String::as_str).chain(quotes.lines()) {
        lines.push(format!("  {}", one_line(line)));
    }

    let is_temporary = reasons.iter().any(|reason| is_registry_outage(reason));
    let kind = if is_temporary { ErrorKind::TimedOut } else { ErrorKind::InvalidProfile };
    Failure::before_changes(kind, lines.join("\n"))
}

#[derive(Debug)]
struct SettingsTrial {
    /// The next revision, with the current image.
    revision: Revision,
    current: Revision,
    skips: StepId,
}

impl Task for SettingsTrial {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        job::ops(target)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let needs_new_version = match job::boot(run, &self.revision)? {
            BootVerdict::Works { .. } => return Ok(()),
            // The settings only lose their way back if they're really the cause.
            BootVerdict::Fails(_) => {
                !matches!(job::boot(run, &self.current)?, BootVerdict::Fails(_))
            }
            BootVerdict::NoMatchingNode(_) | BootVerdict::Unknown(_) => false,
        };

        let result = if needs_new_version {
            run.report.skipped.push(self.skips);
            "The new settings need the new version, and will be applied with it"
        } else {
            "Skipped the trial on the current version"
        };
        run.done_message = Some(result.to_owned());
        Ok(())
    }
}

/// The real brokers couldn't pull the image either, but a later run may. The kubelet only
/// passes on the registry's error as text.
fn is_registry_outage(reason: &str) -> bool {
    let signs = ["timeout", "toomanyrequests", "Too Many Requests", "Service Unavailable"];
    reason.contains("ImagePull") && signs.iter().any(|sign| reason.contains(sign))
}
