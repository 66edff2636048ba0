//! Starts the first brokers of a recovery: a waiting broker is released, or a setting that is removed later makes it
//! load its own copy of the metadata. Pure.

use std::path::Path;

use serde_json::{Value, json};

use super::Recovery;
use crate::error::Failure;
use crate::plan::{Condition, Impact, Step};
use crate::recovery::strategy::Strategy;
use crate::tools::helm;
use crate::tools::kubectl::{self, recovery};
use crate::tools::rabbitmq::broker::Function;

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

/// The file that says that this pod has already forced a boot. In the built-in chart `/tmp` is a volume, so a container
/// that restarts in the same pod is not forced again. With other charts it is, until the force boot is switched off.
pub(crate) const FORCE_BOOT_MARKER: &str = "/tmp/mqctl-forced";

const ENTRY_POINT: &str = include_str!("entry_point.sh");

impl Recovery<'_> {
    pub(super) fn start_first(&self) -> Result<Vec<Step>, Failure> {
        let switch = match (self.input.strategy, self.input.via) {
            // A majority of Khepri members boots by itself.
            (Strategy::Together, _) => return Ok(vec![self.first_ready()]),
            (Strategy::KhepriStandalone, _) => self.boot_standalone(),
            (Strategy::ForceBoot, ForceBootMethod::File) => self.by_file(),
            (Strategy::ForceBoot, ForceBootMethod::StatefulSet) => self.by_stateful_set()?,
            (Strategy::ForceBoot, ForceBootMethod::Chart) => self.by_value(),
            (Strategy::ForceBoot, ForceBootMethod::Live) => self.release_waiting_broker(Impact::Destructive),
            _ => self.release_waiting_broker(Impact::Modifying),
        };
        Ok(vec![switch, self.first_ready()])
    }

    fn first_pod(&self) -> &str {
        &self.input.way.first[0]
    }

    fn first_ready(&self) -> Step {
        let first = &self.input.way.first;
        Step::reads(format!("clients are served by {}", first.join(", ")), "").wait(Condition::Ready(first.clone()))
    }

    /// Returns the step that releases a waiting broker. It first waits until all of the first brokers wait, because an
    /// earlier release would race with those that are still starting.
    fn release_waiting_broker(&self, impact: Impact) -> Step {
        let (pod, first) = (self.first_pod(), &self.input.way.first);
        let detail = "without a restart, when it waits for its peers: it loads its own copy";
        Step::new(impact, format!("release {pod}"), detail)
            .wait(Condition::WaitingForPeers(first.clone()))
            .run(Function::ForceLoad.without_input().on(self.target, pod))
            .done(format!("{pod} released"))
    }

    /// Returns the step that writes the file `force_load` and restarts the container. If the container keeps crashing,
    /// mqctl tries until the file is written.
    fn by_file(&self) -> Step {
        let (pod, target) = (self.first_pod(), self.target);
        let write =
            recovery::create_force_load_file(target, pod, &self.names.data_dir, &self.input.evidence.name_of(pod));
        Step::destroys(format!("file force_load in {pod}"), "restarts its container, which uses the file once")
            .wait(Condition::WaitingForPeers(vec![pod.to_owned()]))
            .wait(Condition::Succeeds(write))
            .try_run(recovery::restart_container(target, pod))
            .done(format!("force_load written in {pod}, container restarted"))
    }

    fn by_stateful_set(&self) -> Result<Step, Failure> {
        let (pod, target) = (self.first_pod(), self.target);
        let title = format!("StatefulSet {}", self.names.stateful_set);
        let detail = format!("writes the file force_load before the next start of {pod}, once");
        let mut step = Step::destroys(title, detail);
        if self.desired.pointer("/spec/updateStrategy/rollingUpdate").is_some() {
            step = step.run(recovery::update_on_delete(target, &self.names.stateful_set));
        }
        let step = step
            .run(self.apply(&self.forced()?))
            .run(recovery::delete_pods_and_wait(target, &[pod.to_owned()]))
            .done(format!("{pod} starts with a force boot"));
        Ok(step)
    }

    /// Returns the StatefulSet with a command that forces the boot of one pod. The update strategy `OnDelete` keeps the
    /// other pods as they are.
    fn forced(&self) -> Result<Value, Failure> {
        let force = format!(
            "if [ \"$(hostname)\" = {} ] && ! [ -e {FORCE_BOOT_MARKER} ]; then {}touch {FORCE_BOOT_MARKER}; fi\n",
            self.first_pod(),
            recovery::force_load_script(&self.names.data_dir, &self.input.evidence.name_of(self.first_pod()))
        );
        let mut set = self.without_held()?;
        set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        let containers = set.pointer_mut("/spec/template/spec/containers").and_then(Value::as_array_mut);
        let mut brokers =
            containers.into_iter().flatten().filter(|container| container["name"] == self.names.container.as_str());
        if let Some(broker) = brokers.next() {
            broker["command"] = Value::Array(command_with_script(&force, broker));
            broker.as_object_mut().and_then(|container| container.remove("args"));
        }
        Ok(set)
    }

    /// Returns the step that deletes Helm's record of an interrupted revision, because Helm creates no new revision
    /// after it. A rollback would start pods that are held back.
    pub(super) fn delete_failed_revision(&self) -> Option<Step> {
        let release = self.input.state.release.as_ref().filter(|release| release.is_interrupted_upgrade())?;
        let record = helm::record_name(self.target, &release.revision);
        let detail = format!("of the interrupted revision {}; no other object is changed", release.revision);
        Some(
            Step::changes("delete Helm's record", detail)
                .run(kubectl::delete(self.target, &[record]))
                .done(format!("Helm's record of revision {} deleted", release.revision)),
        )
    }

    /// Returns the step that switches the chart's force boot on. The revision only has the replicas that are not held
    /// back, because Helm would start the others too.
    fn by_value(&self) -> Step {
        let (pod, target, set) = (self.first_pod(), self.target, &self.names.stateful_set);
        let start = self.ordinal(pod).unwrap_or(0);
        let step = Step::destroys("helm upgrade", format!("switches the chart's force boot on, for {pod}"))
            .run(recovery::own_ordinals_field(target, set, start));
        self.revision(step, self.input.way.first.len(), true)
            .run(recovery::delete_pods_and_wait(target, &[pod.to_owned()]))
            .done(format!("{pod} starts with the chart's force boot"))
    }

    /// Adds a Helm upgrade that switches the chart's force boot on or off. Charts without such a value never get here.
    pub(super) fn revision(&self, step: Step, replicas: usize, forced: bool) -> Step {
        let profile = &self.input.release.profile;
        let Some(values) = profile.force_boot_values(replicas, forced) else { return step };
        let (chart, stdin) = (profile.chart_source(Path::new("")), profile.values_for_stdin(&values));
        step.run(helm::upgrade_install(self.target, &chart, stdin, profile.timeouts.install))
    }

    /// Returns the step that lets one Khepri member continue alone. The command is repeated until it succeeds: if it
    /// comes too early, it fails and does no harm.
    fn boot_standalone(&self) -> Step {
        let pod = self.first_pod();
        Step::destroys(
            format!("{pod} goes on alone"),
            "rabbitmqctl force_standalone_khepri_boot, repeated until it succeeds",
        )
        .wait(Condition::Succeeds(recovery::boot_standalone(self.target, pod)))
        .done(format!("{pod} goes on alone"))
    }
}

/// Returns a container command that runs the script first. The arguments after the script are the shell's `$0` and the
/// chart's own command.
fn command_with_script(script: &str, broker: &Value) -> Vec<Value> {
    let words = |key: &str| broker[key].as_array().cloned().unwrap_or_default();
    let (command, args) = (words("command"), words("args"));
    let start = if command.is_empty() { ENTRY_POINT } else { "exec \"$@\"" };
    [vec![json!("sh"), json!("-c"), json!(format!("{script}{start}")), json!("sh")], command, args].concat()
}
