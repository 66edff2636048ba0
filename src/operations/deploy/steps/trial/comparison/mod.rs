//! Compares a trial broker from the built-in chart with the brokers that another chart is running.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::manifests::Revision;
use super::verdict::BootVerdict;
use super::{explain, job, rejection};
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Impact, Step, StepId, Task, Verb};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::operations::deploy::omission::{Omission, Omissions};
use crate::profile::{Profile, Release};
use crate::rabbitmq::broker::{Answer, Call};
use crate::rabbitmq::effective::{self, EffectiveSetup};
use crate::rabbitmq::plugins;
use crate::text::printable::one_line;

mod differences;
mod settings;
#[cfg(test)]
mod tests;

/// The step adds what it finds to the report's [`Omissions`], and fails if the new brokers couldn't
/// take over.
pub(crate) fn compare_with_running(live: &Live, new: &Release, rendered: &[Value]) -> Result<Step> {
    let comparison = Comparison {
        profile: new.profile.clone(),
        revision: Revision::new(new, rendered).context("the new chart has no StatefulSet")?,
        pods: live.expected_pods(live.names()),
    };

    let step = Step::new(Impact::Additive, Verb::TEST, "the built-in chart", "on a trial broker")
        .id(StepId::TRIAL)
        .done("Compared a trial broker with the running brokers")
        .action(comparison);
    Ok(step)
}

#[derive(Debug)]
struct Comparison {
    profile: Profile,
    revision: Revision,
    pods: Vec<String>,
}

impl Task for Comparison {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        job::ops(target)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let call = effective::read()?;
        let new = self.ask_trial_broker(run, &call)?;
        let mut omissions = self.compare(run, &call, new.as_ref().ok())?;

        if let Err(reason) = new {
            run.done_message = Some("Skipped the trial broker".to_owned());
            let what = "the new image, plugins and settings, for lack of a trial broker";
            omissions.insert(self.not_checked(run, what, &reason));
        }

        // Brokers supply the names of plugins, listeners and settings.
        let printable = omissions.into_iter().map(|it| Omission { text: one_line(&it.text), ..it });
        run.report.output::<Omissions>().0.extend(printable);
        Ok(())
    }
}

impl Comparison {
    /// # Errors
    /// The trial has shown that the new brokers wouldn't start.
    fn ask_trial_broker(
        &self,
        run: &Execution<'_>,
        call: &Call<EffectiveSetup>,
    ) -> Result<Answer<EffectiveSetup>> {
        let mut answer = Err("it didn't respond".to_owned());
        let verdict = job::boot_and_inspect(run, &self.revision, |pod| {
            answer = call.ask(&run.context.tools, &run.plan.target, pod)?;
            Ok(())
        })?;

        let reasons = match verdict {
            BootVerdict::Works { .. } => return Ok(answer),
            BootVerdict::Unknown(reason) => return Ok(Err(reason)),
            BootVerdict::Fails(reasons) => reasons,
            // Even if the rules are the same as before, no broker would return from the full stop.
            BootVerdict::NoMatchingNode(reason) => {
                vec![format!("no node matches its scheduling rules: {reason}")]
            }
        };
        Err(rejection(run, &self.profile, &self.revision, "the built-in chart", &reasons).into())
    }

    /// Asks every broker, because each has its own load, and may have been reconfigured by hand.
    fn compare(
        &self,
        run: &Execution<'_>,
        call: &Call<EffectiveSetup>,
        new: Option<&EffectiveSetup>,
    ) -> Result<BTreeSet<Omission>> {
        let answers =
            call.ask_each(&run.context.tools, &run.plan.target, &self.pods, run.secrets)?;

        let mut omissions = BTreeSet::new();
        for (pod, answer) in answers {
            match (answer, new) {
                (Ok(old), Some(new)) => {
                    differences::require_compatible(&old, new, &self.profile.path)?;
                    omissions.extend(differences::between(&old, new));
                }
                // Without a trial broker, the chart's list of plugins is all there is to go by.
                (Ok(old), None) => {
                    let listed = self.revision.plugins();
                    let is_enabled = |name: &str| listed.iter().any(|it| plugins::starts(it, name));
                    differences::require_plugins(&old, is_enabled, &self.profile.path)?;
                }
                (Err(reason), _) => {
                    let what = format!("the version, plugins and settings of {pod}");
                    omissions.insert(self.not_checked(run, &what, &reason));
                }
            }
        }
        Ok(omissions)
    }

    fn not_checked(&self, run: &Execution<'_>, what: &str, reason: &str) -> Omission {
        let reason = explain::redact(run, &self.revision, reason);
        Omission::risky(format!("not checked: {what} ({reason})"))
    }
}
