//! Tries the new pods next to the running ones. This is a plan of its own, so that the user sees
//! the results before agreeing to the switch.

use anyhow::Result;

use super::way_back::OldRevision;
use super::{Switch, probe};
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Impact, Plan, Step, Task, Verb};
use crate::error::code::ErrorCode;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::refusals::refusal;
use crate::live::state::BrokerPod;
use crate::operations::brokers::login;
use crate::operations::deploy::omission::{Omission, Omissions};
use crate::operations::deploy::steps::trial;
use crate::operations::profile_file::switch_draft;

/// The plan's output is [`Omissions`].
pub(crate) fn plan(switch: &Switch<'_>, old: &OldRevision) -> Result<Plan> {
    let Switch { live, new, next, .. } = *switch;

    let probe = TryOnNodes {
        pods: live.pods.clone(),
        new_set: next.stateful_set_manifest(new).clone(),
        old: old.clone(),
    };

    // Errors have to point to the file that has the new settings.
    let mut draft = new.clone();
    draft.profile.path = switch_draft::path(&new.profile);

    let steps = vec![
        trial::compare_with_running(live, &draft, next.objects())?,
        // A problem that's already there would make the new brokers look bad.
        login::log_in(live.release()),
        Step::new(Impact::Additive, Verb::CHECK, "the volumes and images", "on each broker's node")
            .action(probe),
    ];

    Ok(Plan {
        summary: "Try the built-in chart while the brokers keep running".to_owned(),
        only_reads_data: true,
        live_risks: Vec::new(),
        ..Plan::new("migrate", new, live, steps)
    })
}

#[derive(Debug)]
struct TryOnNodes {
    pods: Vec<BrokerPod>,
    new_set: serde_json::Value,
    old: OldRevision,
}

impl Task for TryOnNodes {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        probe::ops(target, names)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let data_dir = Some(run.plan.names.data_dir.as_str());
        let doubt = match probe::obstacle(run, &self.pods, &self.new_set, data_dir) {
            Ok(Some(obstacle)) => {
                let message = format!("the new pods wouldn't work: {obstacle}");
                return Err(refusal(ErrorCode::NotReady, &message).into());
            }
            Ok(None) => {
                let obstacle = self.old.try_images(run, &self.pods).err();
                obstacle.map(|reason| format!("there may be no way back, because {reason:#}"))
            }
            Err(error) => {
                run.done_message = Some("Skipped the check of the volumes and images".to_owned());
                Some(format!("the volumes and images weren't checked: {error:#}"))
            }
        };

        run.context.stop_if_interrupted()?;
        run.report.output::<Omissions>().0.extend(doubt.map(Omission::risky));
        Ok(())
    }
}
