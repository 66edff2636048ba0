//! Starts the first brokers in a recovery, either by releasing a waiting broker or with a temporary
//! setting that makes it load its own copy of the metadata.

use serde_json::{Value, json};

use super::Recovery;
use crate::diagnosis::outage::evidence::BrokerEvidence;
use crate::diagnosis::outage::strategy::Strategy;
use crate::engine::{Condition, Danger, Impact, Step, Verb};
use crate::error::Failure;
use crate::helm;
use crate::kube::kubectl;
use crate::live::recovery;
use crate::live::state::pod::FORCE_BOOT_MARKER;
use crate::operations::brokers::{guards, statefulset, stuck_pods};
use crate::operations::raw_objects::{container_mut, pause_rollout};
use crate::rabbitmq::membership;

const ENTRY_POINT: &str = include_str!("entry_point.sh");

/// How to make a broker load its own copy of the metadata instead of waiting for its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ForceBootMethod {
    /// Tell the waiting broker to continue, without a restart
    #[default]
    Live,
    /// Write a file to the volume and restart the container
    File,
    /// Add a command to the StatefulSet for one start
    #[value(name = "statefulset")]
    StatefulSet,
    /// Use the chart's force boot value; may restart all brokers an extra time
    Chart,
}

impl ForceBootMethod {
    /// How many brokers may restart when force boot is turned off. The chart's value is part of
    /// the pod template, so it can change every pod.
    pub(crate) fn restarts(self, brokers: u32) -> u32 {
        match self {
            Self::Live | Self::File => 0,
            Self::StatefulSet => 1,
            Self::Chart => brokers,
        }
    }
}

impl Recovery<'_> {
    pub(super) fn start_first(&self) -> Result<Vec<Step>, Failure> {
        let start = match self.input.strategy {
            // A majority of Khepri members boots by itself.
            Strategy::Together => return Ok(vec![self.first_ready()]),
            Strategy::Forget if self.is_on_khepri() => return Ok(vec![self.first_ready()]),
            Strategy::KhepriStandalone | Strategy::GiveUp => self.boot_survivors(),
            Strategy::ForceBoot => match self.input.force_boot_method {
                ForceBootMethod::Live => {
                    self.release_waiting_broker(Impact::Destructive(Danger::MayLoseData))
                }
                ForceBootMethod::File => self.force_by_file(),
                ForceBootMethod::StatefulSet => self.force_by_statefulset()?,
                ForceBootMethod::Chart => self.force_by_chart_value(),
            },
            Strategy::NewestFirst | Strategy::Forget | Strategy::Replace | Strategy::Repair => {
                self.release_waiting_broker(Impact::Modifying)
            }
        };
        if self.needs_khepri_votes() {
            return Ok(vec![self.load_before_peers(start.impact)]);
        }
        Ok(vec![start, self.first_ready()])
    }

    /// Only for strategies that start some brokers before the others.
    pub(super) fn first_pod(&self) -> &str {
        &self.details.first[0]
    }

    pub(super) fn first_ready(&self) -> Step {
        let first = &self.details.first;
        Step::reads(Verb::WAIT_FOR, format!("{} to serve clients", first.join(", ")), "")
            .wait(Condition::Ready(first.clone()))
            .done(format!("Clients can connect to {}", first.join(", ")))
    }

    /// Releases a waiting broker, but only once all of the first brokers are waiting. Doing it
    /// earlier would race with the ones that are still starting.
    fn release_waiting_broker(&self, impact: Impact) -> Step {
        let pod = self.first_pod();
        let detail = "loads its own metadata instead of waiting for its peers; no restart";
        let step = Step::new(impact, Verb::UNBLOCK, pod, detail)
            .wait(Condition::WaitingForPeers(self.details.first.clone()));
        self.pass_gate(step, &[pod.to_owned()]).run(membership::force_load().op(self.target, pod))
    }

    /// Whether the first broker can't serve clients until the others have started.
    pub(super) fn needs_khepri_votes(&self) -> bool {
        matches!(self.input.strategy, Strategy::NewestFirst | Strategy::ForceBoot)
            && self.input.force_boot_method == ForceBootMethod::Live
            && self.evidence.nodes.iter().any(BrokerEvidence::waits_for_unused_khepri)
    }

    fn load_before_peers(&self, impact: Impact) -> Step {
        let pod = self.first_pod();
        let detail =
            "loads its own metadata; after an interrupted move to Khepri, it can't boot alone";
        Step::new(impact, Verb::UNBLOCK, pod, detail)
            .wait(Condition::LoadingMetadata(self.details.first.clone()))
            .repeat(recovery::pass_start_gate(self.target, pod))
            .repeat(membership::load_mnesia().op(self.target, pod))
    }

    /// Writes the `force_load` file and restarts the container. If the container keeps crashing,
    /// mqctl retries until the file is written.
    fn force_by_file(&self) -> Step {
        let pod = self.first_pod();
        let broker = self.evidence.name_of(pod);

        let detail = "writes a one-time force_load file and restarts the container";
        Step::destroys(Danger::MayLoseData, Verb::FORCE_BOOT, pod, detail)
            .wait(Condition::WaitingForPeers(vec![pod.to_owned()]))
            .repeat(recovery::create_force_load_file(
                self.target,
                pod,
                &self.names.data_dir,
                &broker,
            ))
            .try_run(recovery::restart_container(self.target, pod, &self.names.data_dir, &broker))
            .done(format!("Wrote force_load in {pod} and restarted its container"))
    }

    fn force_by_statefulset(&self) -> Result<Step, Failure> {
        let pod = self.first_pod();
        let set = &self.names.stateful_set;

        let detail = format!("changes StatefulSet {set} to write a one-time force_load file");
        let mut step = Step::destroys(Danger::MayLoseData, Verb::FORCE_BOOT, pod, detail);
        if self.desired.pointer("/spec/updateStrategy/rollingUpdate").is_some() {
            step = step.run(recovery::update_on_delete(self.target, set));
        }
        let step = statefulset::apply(self.state, step, &self.statefulset_with_force_boot()?);
        Ok(stuck_pods::delete(self.state, step, &[pod.to_owned()])
            .done(format!("{pod} is starting with force boot enabled")))
    }

    /// Returns the StatefulSet with a command that force-boots one pod. The `OnDelete` update
    /// strategy leaves the other pods alone.
    fn statefulset_with_force_boot(&self) -> Result<Value, Failure> {
        let pod = self.first_pod();
        let write_file =
            recovery::force_load_script(&self.names.data_dir, &self.evidence.name_of(pod));
        let script = format!(
            "if [ \"$(hostname)\" = {pod} ] && ! [ -e {FORCE_BOOT_MARKER} ]; then \
             {write_file}touch {FORCE_BOOT_MARKER}; fi\n"
        );

        let mut set = self.without_held_pods()?;
        pause_rollout(&mut set);

        if let Some(broker) = container_mut(&mut set, &self.names.container) {
            broker["command"] = Value::Array(command_with_script(&script, broker));
        }
        Ok(set)
    }

    /// Turns on force boot in the chart. The revision leaves out the replicas that are held back,
    /// because Helm would otherwise start them too.
    fn force_by_chart_value(&self) -> Step {
        let pod = self.first_pod();
        let start = self.ordinal(pod).unwrap_or(0);

        let detail = format!("runs helm upgrade to force-boot {pod}");
        let step =
            Step::destroys(Danger::MayLoseData, Verb::ENABLE, "force boot in the chart", detail)
                .run(recovery::own_ordinals_field(self.target, &self.names.stateful_set, start));
        let step = self.add_revision(step, Some(self.details.first.len()));
        stuck_pods::delete(self.state, step, &[pod.to_owned()])
            .done(format!("{pod} is starting with the chart's force boot enabled"))
    }

    /// Adds a Helm upgrade that forces this many brokers to boot, or switches force boot off. Charts
    /// without such a value never get here.
    pub(super) fn add_revision(&self, step: Step, forced: Option<usize>) -> Step {
        let chart = self.input.chart;
        match chart.and_then(|chart| chart.revision(self.state, &self.final_spec, forced)) {
            Some(revision) => guards::announce_lost_data(self.state, step).deploy(revision),
            None => step,
        }
    }

    /// Deletes the record of an interrupted revision, which blocks Helm from creating new ones. A
    /// rollback isn't an option, because it would start pods that are held back.
    pub(super) fn delete_failed_revision(&self) -> Option<Step> {
        let release =
            self.state.release.get().filter(|release| release.is_interrupted_upgrade())?;
        let revision = &release.revision;

        let detail = format!("revision {revision} was interrupted; no other objects change");
        let step = Step::changes(Verb::DELETE, "the pending Helm revision", detail)
            .run(
                kubectl::delete(self.target, &[helm::record_name(self.target, revision)])
                    .or_of_chart(),
            )
            .done(format!("Deleted Helm's record of revision {revision}"));
        Some(step)
    }
}

/// Returns a container command that runs the script first. The arguments after the script are the
/// shell's `$0` and the chart's own command. Kubernetes appends the container's `args`, which have to
/// stay where they are: an apply can't remove a field that another manager owns.
fn command_with_script(script: &str, broker: &Value) -> Vec<Value> {
    let command = broker["command"].as_array().cloned().unwrap_or_default();

    let start = if command.is_empty() { ENTRY_POINT } else { "exec \"$@\"" };
    let shell = vec![json!("sh"), json!("-c"), json!(format!("{script}{start}")), json!("sh")];
    [shell, command].concat()
}
