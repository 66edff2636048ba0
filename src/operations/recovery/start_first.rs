//! Starts the first brokers of a recovery: a waiting broker is released, or a setting that is
//! removed later makes it load its own copy of the metadata.

use std::path::Path;

use serde_json::{Value, json};

use super::Recovery;
use crate::diagnosis::strategy::Strategy;
use crate::engine::{Condition, Impact, Step};
use crate::error::Failure;
use crate::helm;
use crate::kube::{kubectl, recovery};
use crate::live::state::pod::FORCE_BOOT_MARKER;
use crate::operations::brokers::{roll, statefulset};
use crate::profile::Profile;
use crate::rabbitmq::membership;

const ENTRY_POINT: &str = include_str!("entry_point.sh");

/// How a broker is made to load its own copy of the metadata instead of waiting for its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ForceBootMethod {
    /// By a command in the broker while it waits.
    #[default]
    Live,
    /// By a file on its volume, which the next start reads and removes.
    File,
    /// By a command that the StatefulSet runs before the server.
    StatefulSet,
    /// By a value of the chart, in a new revision of the release.
    Chart,
}

impl ForceBootMethod {
    /// Returns how many brokers may restart when the force boot is switched off. A revision of the
    /// chart also applies the rest of the profile, which can change every pod.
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
            Strategy::KhepriStandalone => self.boot_standalone(),
            Strategy::ForceBoot => match self.input.force_boot_method {
                ForceBootMethod::Live => self.release_waiting_broker(Impact::Destructive),
                ForceBootMethod::File => self.force_by_file(),
                ForceBootMethod::StatefulSet => self.force_by_statefulset()?,
                ForceBootMethod::Chart => self.force_by_chart_value(),
            },
            Strategy::NewestFirst | Strategy::Forget | Strategy::Replace | Strategy::Repair => {
                self.release_waiting_broker(Impact::Modifying)
            }
        };
        Ok(vec![start, self.first_ready()])
    }

    /// Only for strategies that start some brokers before the others.
    pub(super) fn first_pod(&self) -> &str {
        &self.details.first[0]
    }

    fn first_ready(&self) -> Step {
        let first = &self.details.first;
        Step::reads(format!("clients are served by {}", first.join(", ")), "")
            .wait(Condition::Ready(first.clone()))
    }

    /// Returns the step that releases a waiting broker. It first waits until all of the first
    /// brokers wait, because an earlier release would race with those that are still starting.
    fn release_waiting_broker(&self, impact: Impact) -> Step {
        let pod = self.first_pod();
        let detail = "without a restart, when it waits for its peers: it loads its own copy";
        Step::new(impact, format!("release {pod}"), detail)
            .wait(Condition::WaitingForPeers(self.details.first.clone()))
            .run(membership::force_load().op(self.target, pod))
            .done(format!("{pod} released"))
    }

    /// Returns the step that lets one Khepri member continue alone. The command is repeated until
    /// it succeeds: if it comes too early, it fails and does no harm.
    pub(super) fn boot_standalone(&self) -> Step {
        let pod = self.first_pod();
        let detail = "rabbitmqctl force_standalone_khepri_boot, repeated until it succeeds";
        Step::destroys(format!("{pod} goes on alone"), detail)
            .repeat(recovery::boot_standalone(self.target, pod))
    }

    /// Returns the step that writes the file `force_load` and restarts the container. If the
    /// container keeps crashing, mqctl tries until the file is written.
    fn force_by_file(&self) -> Step {
        let pod = self.first_pod();
        let broker = self.evidence.name_of(pod);

        let detail = "restarts its container, which uses the file once";
        Step::destroys(format!("file force_load in {pod}"), detail)
            .wait(Condition::WaitingForPeers(vec![pod.to_owned()]))
            .repeat(recovery::create_force_load_file(
                self.target,
                pod,
                &self.names.data_dir,
                &broker,
            ))
            .try_run(recovery::restart_container(self.target, pod))
            .done(format!("force_load written in {pod}, container restarted"))
    }

    fn force_by_statefulset(&self) -> Result<Step, Failure> {
        let pod = self.first_pod();
        let set = &self.names.stateful_set;

        let detail = format!("writes the file force_load before the next start of {pod}, once");
        let mut step = Step::destroys(format!("StatefulSet {set}"), detail);
        if self.desired.pointer("/spec/updateStrategy/rollingUpdate").is_some() {
            step = step.run(recovery::update_on_delete(self.target, set));
        }
        let step = statefulset::apply(self.state, step, &self.statefulset_with_force_boot()?);
        Ok(roll::delete_stuck_pods(self.state, step, &[pod.to_owned()])
            .done(format!("{pod} starts with a force boot")))
    }

    /// Returns the StatefulSet with a command that forces the boot of one pod. The update strategy
    /// `OnDelete` keeps the other pods as they are.
    fn statefulset_with_force_boot(&self) -> Result<Value, Failure> {
        let pod = self.first_pod();
        let write_file =
            recovery::force_load_script(&self.names.data_dir, &self.evidence.name_of(pod));
        let script = format!(
            "if [ \"$(hostname)\" = {pod} ] && ! [ -e {FORCE_BOOT_MARKER} ]; then \
             {write_file}touch {FORCE_BOOT_MARKER}; fi\n"
        );

        let mut set = self.without_held_pods()?;
        set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});

        let name = self.names.container.as_str();
        if let Some(Value::Array(containers)) = set.pointer_mut("/spec/template/spec/containers")
            && let Some(broker) = containers.iter_mut().find(|container| container["name"] == name)
        {
            broker["command"] = Value::Array(command_with_script(&script, broker));
            if let Value::Object(fields) = broker {
                fields.remove("args");
            }
        }
        Ok(set)
    }

    /// Returns the step that switches the chart's force boot on. The revision only has the replicas
    /// that are not held back, because Helm would start the others too.
    fn force_by_chart_value(&self) -> Step {
        let pod = self.first_pod();
        let start = self.ordinal(pod).unwrap_or(0);

        let detail = format!("switches the chart's force boot on, for {pod}");
        let step = Step::destroys("helm upgrade", detail).run(recovery::own_ordinals_field(
            self.target,
            &self.names.stateful_set,
            start,
        ));
        let step = self.add_revision(step, self.details.first.len(), true);
        roll::delete_stuck_pods(self.state, step, &[pod.to_owned()])
            .done(format!("{pod} starts with the chart's force boot"))
    }

    /// Adds a Helm upgrade that switches the chart's force boot on or off. Charts without such a
    /// value never get here.
    pub(super) fn add_revision(&self, step: Step, replicas: usize, is_forced: bool) -> Step {
        let profile = self.profile;
        let Some(values) = profile.force_boot_values(replicas, is_forced) else { return step };

        let chart = profile.chart_source(Path::new(""));
        let stdin = Profile::values_for_stdin(&values);
        roll::by_controller(self.state, step).run(helm::upgrade_install(
            self.target,
            &chart,
            stdin,
            profile.timeouts.install,
        ))
    }

    /// Returns the step that deletes Helm's record of an interrupted revision, because Helm creates
    /// no new revision after it. A rollback would start pods that are held back.
    pub(super) fn delete_failed_revision(&self) -> Option<Step> {
        let release =
            self.state.release.get().filter(|release| release.is_interrupted_upgrade())?;
        let revision = &release.revision;

        let detail = format!("of the interrupted revision {revision}; no other object is changed");
        let step = Step::changes("delete Helm's record", detail)
            .run(
                kubectl::delete(self.target, &[helm::record_name(self.target, revision)])
                    .or_of_chart(),
            )
            .done(format!("Helm's record of revision {revision} deleted"));
        Some(step)
    }
}

/// Returns a container command that runs the script first. The arguments after the script are the
/// shell's `$0` and the chart's own command.
fn command_with_script(script: &str, broker: &Value) -> Vec<Value> {
    let command = broker["command"].as_array().cloned().unwrap_or_default();
    let args = broker["args"].as_array().cloned().unwrap_or_default();

    let start = if command.is_empty() { ENTRY_POINT } else { "exec \"$@\"" };
    let shell = vec![json!("sh"), json!("-c"), json!(format!("{script}{start}")), json!("sh")];
    [shell, command, args].concat()
}
