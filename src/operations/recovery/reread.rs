//! Rereads the evidence once the older brokers are held back. Until then, they may have booted
//! together, in which case the plan's promise no longer holds.

use anyhow::Result;

use super::Recovery;
use crate::diagnosis::outage::evidence::broker_reading::BrokerReading;
use crate::diagnosis::outage::evidence::probe_script::script;
use crate::diagnosis::outage::evidence::{BrokerEvidence, Conclusion};
use crate::engine::execution::Execution;
use crate::engine::{Condition, Step, Task, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::system::process::StdinPart;
use crate::text::mqctl;

impl Recovery<'_> {
    /// `None` if such a boot would have been harmless, or if an earlier run may have caused it.
    pub(super) fn reread_evidence(&self) -> Option<Step> {
        let Conclusion::Mnesia(order) = &self.evidence.conclusion else { return None };
        let first = &self.details.first;
        let is_harmless = order.newest_boots_alone || first.contains(&order.lowest);
        if is_harmless || self.is_resumed() {
            return None;
        }

        let task = RereadEvidence {
            newest: first.iter().filter_map(|pod| self.evidence.node(pod)).cloned().collect(),
            stale: order.lowest.clone(),
        };

        // Two of the methods have to work even if the log never shows that a broker is waiting.
        let is_readable = if self.uses_force_boot() {
            Condition::Started(first.clone())
        } else if self.needs_khepri_votes() {
            Condition::LoadingMetadata(first.clone())
        } else {
            Condition::WaitingForPeers(first.clone())
        };
        let step = Step::reads(Verb::CHECK, "the evidence again", "now that it can't change")
            .wait(is_readable)
            .action(task);
        Some(step)
    }
}

#[derive(Debug)]
struct RereadEvidence {
    /// The brokers that start first, as the plan saw them.
    newest: Vec<BrokerEvidence>,
    /// The pod whose copy wins if all brokers boot together.
    stale: String,
}

impl Task for RereadEvidence {
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let plan = run.plan;
        let mut has_loaded = false;

        for before in &self.newest {
            let pod = &before.pod;
            let script = vec![StdinPart::Text(script(pod, &plan.names))];
            let call = kubectl::exec_script(&plan.target, pod, &plan.target.container, script);
            let Ok(now) = BrokerReading::parse(&run.run(&call)?.stdout) else {
                run.done_message = Some(format!("Could not reread the evidence on {pod}"));
                continue;
            };

            // The stale copy only wins once every broker has met it.
            if self.has_stayed_away(before, &now) {
                return Ok(());
            }
            has_loaded |= has_loaded_tables(before, &now);
        }

        if has_loaded { Err(self.loss(plan.profile_name()).into()) } else { Ok(()) }
    }
}

impl RereadEvidence {
    /// Whether the last thing this broker saw of the stale one is still its original stop.
    fn has_stayed_away(&self, before: &BrokerEvidence, now: &BrokerReading) -> bool {
        let latest = now.last_event_of(&self.stale);
        now.saw_stop(&self.stale)
            && before.reading.as_ref().is_some_and(|it| it.last_event_of(&self.stale) == latest)
    }

    fn loss(&self, name: &str) -> Failure {
        let stale = &self.stale;
        let message = format!(
            "the brokers loaded the older metadata of `{stale}` before mqctl could hold it back; \
             queues created after it stopped are lost with their messages, and changes to users \
             and policies are undone"
        );
        let recover = mqctl!["recover", name, "--strategy", "auto"];
        Failure::new(ErrorKind::PartialFailure, message)
            .hint(recover.comment("starts the brokers with the data that is left"))
            .code(ErrorCode::StaleStart)
    }
}

/// Whether the broker got past its wait, either since the plan was made or just before.
fn has_loaded_tables(before: &BrokerEvidence, now: &BrokerReading) -> bool {
    let loaded = now.tables_loaded();
    let has_changed = before.reading.as_ref().is_some_and(|it| loaded > it.tables_loaded());
    has_changed || before.started.is_some_and(|started| loaded > Some(started))
}
