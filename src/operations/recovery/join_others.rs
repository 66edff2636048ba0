//! The second half of a recovery: the cluster forgets lost members, force boot is turned off, and
//! the remaining brokers join the ones that are serving clients.

use anyhow::Result;

use super::Recovery;
use super::start_first::ForceBootMethod;
use crate::chart::ResourceNames;
use crate::diagnosis::outage::strategy::{self, Strategy};
use crate::engine::execution::Execution;
use crate::engine::{Condition, Danger, Loss, Step, Task, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::recovery;
use crate::live::state::PodState;
use crate::operations::brokers::statefulset;
use crate::rabbitmq::membership::{self, Placement};

impl Recovery<'_> {
    pub(super) fn start_others(&self) -> Result<Vec<Step>, Failure> {
        // While the others are still held back.
        let mut steps = Vec::new();
        if self.input.strategy == Strategy::ForceBoot {
            steps.push(self.remove_force_load(self.first_pod()));
        }
        if self.input.strategy == Strategy::Forget && !self.majority_lost() {
            steps.extend(self.still_lost().iter().map(|pod| self.forget(pod)));
        }

        // The others join. Any survivor may have a queue's best copy.
        steps.extend(self.start_brokers_with_data()?);
        steps.extend(self.must_shrink().then(|| self.take_over_queues()));
        if !self.has_gate() && self.state.pods_held_back {
            steps.push(self.open_gate().internal());
        }
        steps.push(if self.has_gate() {
            self.open_gate().internal()
        } else {
            self.restore_ordinals()
        });
        steps.extend(self.admit_other_side());
        if self.uses_force_boot() {
            steps.extend(self.remove_force_boot());
        }
        if self.input.strategy == Strategy::Forget {
            steps.extend(self.details.lost.iter().map(|pod| self.join(pod)));
        }
        steps.push(self.all_ready());

        // Replicate the messages back to the lost members.
        steps.extend(self.details.lost.iter().map(|pod| self.grow_quorum_queues(pod)));
        steps.extend(self.grow_streams());
        Ok(steps)
    }

    /// After a partition, the gate keeps a broker from joining a minority on the other side. A
    /// force boot is the user's decision that it should.
    fn admit_other_side(&self) -> Vec<Step> {
        if self.input.strategy != Strategy::ForceBoot || !self.pod_spec().prevents_stale_start() {
            return Vec::new();
        }

        let admit = |pod: String| {
            let pods = [pod.clone()];
            let step = Step::changes(Verb::START, pod, "even if it has newer metadata")
                .wait(Condition::WaitingForPeers(pods.to_vec()))
                .unless_absent(&pods)
                .internal();
            self.pass_gate(step, &pods)
        };
        self.held_pods().into_iter().map(admit).collect()
    }

    /// Starts brokers that have data before blank ones. In RabbitMQ 3.10, a broker that encounters
    /// a blank member while booting exits with an error saying that the cluster disagrees.
    fn start_brokers_with_data(&self) -> Result<Vec<Step>, Failure> {
        let lost = &self.details.lost;
        let mut blank = lost.clone();
        blank.retain(|pod| !strategy::has_rejoined(self.evidence, pod));

        let ready = self.pods_where(|pod| pod.state == PodState::Ready);
        let mut with_data = self.held_pods();
        with_data.retain(|pod| {
            !lost.contains(pod) && !ready.contains(pod) && self.absence_of(pod).is_none()
        });

        if !self.has_gate() && !with_data.is_empty() && self.must_shrink() {
            let message = format!(
                "this chart cannot start {} ahead of the blank brokers",
                with_data.join(", ")
            );
            return Err(Failure::before_changes(ErrorKind::Mismatch, message));
        }
        if !self.has_gate() || blank.is_empty() || with_data.is_empty() {
            return Ok(Vec::new());
        }

        let names = with_data.join(", ");
        let detail = "before the brokers that have no data";
        let start = Step::changes(Verb::START, &names, detail).run(self.close_start_gate(&blank));
        let start = self.release_pods(start, &with_data);
        let wait = Step::reads(Verb::WAIT_FOR, format!("{names} to serve clients"), "")
            .unless_absent(&with_data)
            .wait(Condition::Ready(with_data))
            .done(format!("Clients can also connect to {names}"));
        Ok(vec![start, wait])
    }

    /// A forgotten broker may form its own cluster. Since RabbitMQ 4.1, peer discovery lets a blank
    /// first pod do that. In 3.10, a peer can start a stream member on it while it boots, and it
    /// then skips peer discovery because its directory isn't empty.
    pub(super) fn join(&self, pod: &str) -> Step {
        let peer = self.evidence.name_of(self.serving_pod());
        Step::changes(Verb::JOIN, format!("{pod} to the cluster"), "if it started on its own")
            .wait(Condition::Booted(vec![pod.to_owned()]))
            .repeat(membership::join(&peer).op(self.target, pod))
            .unless_absent(&[pod])
            .done(format!("{pod} joined the cluster"))
    }

    /// A pod that is serving clients now, or will be after the first half of the recovery.
    fn serving_pod(&self) -> &str {
        let serving = self.details.first.iter().find(|pod| self.serves_clients(pod));
        serving.map_or(self.earliest_pod(), String::as_str)
    }

    fn forget(&self, pod: &str) -> Step {
        let through = self.serving_pod();
        let broker = self.evidence.name_of(pod);
        Step::destroys(
            Danger::DeletesData,
            Verb::FORGET,
            pod,
            "deletes its classic queues and lets it rejoin",
        )
        .loses([Loss::Broker(pod.to_owned())])
        .repeat(membership::forget_lost(&broker).op(self.target, through))
    }

    /// Whether at least half of the brokers are lost. If so, quorum queues and streams have no
    /// leader to remove the lost members.
    fn majority_lost(&self) -> bool {
        match self.input.strategy {
            Strategy::KhepriStandalone => true,
            Strategy::Forget => self.details.lost.len() * 2 >= self.names.pods.len(),
            _ => false,
        }
    }

    /// Whether queues have to continue from their surviving members. They mustn't if lost members
    /// rejoined during an interrupted run, because those may have confirmed newer messages.
    fn must_shrink(&self) -> bool {
        let has_rejoined = |pod: &String| strategy::has_rejoined(self.evidence, pod);
        self.majority_lost() && !(self.is_resumed() && self.details.lost.iter().any(has_rejoined))
    }

    fn grow_quorum_queues(&self, pod: &str) -> Step {
        let broker = self.evidence.name_of(pod);
        Step::changes(Verb::ADD, format!("{pod} back to quorum queues"), "")
            .run(recovery::grow_queues(self.target, self.serving_pod(), &broker))
            .unless_absent(&[pod])
    }

    /// Adds members back to the shrunken streams, and verifies that the streams kept their
    /// messages.
    fn grow_streams(&self) -> Vec<Step> {
        if !self.majority_lost() {
            return Vec::new();
        }

        let pod = self.first_pod();
        let place =
            membership::place_members(self.state.size(), Placement::QueuesWithTooFewMembers)
                .op(self.target, pod);
        let detail = "one at a time, waiting for each to catch up";
        let grow = Step::changes(Verb::ADD, "stream members", detail).repeat(place);
        vec![grow.unless_absent(&self.names.pods), self.verify_streams()]
    }

    pub(super) fn verify_streams(&self) -> Step {
        // An earlier run may have recorded the lengths on any of the survivors.
        let mut pods = self.details.first.clone();
        pods.retain(|pod| self.absence_of(pod).is_none());

        Step::reads(
            Verb::CHECK,
            "the streams",
            "none may be shorter than before the blank brokers joined",
        )
        .action(VerifyStreams { pods })
    }

    /// Removes a `force_load` file left by an interrupted run. It wasn't meant for the broker's
    /// next start.
    pub(super) fn remove_leftover_force_load(&self) -> Option<Step> {
        let earlier =
            self.input.in_progress.filter(|earlier| earlier.strategy == Strategy::ForceBoot)?;
        let forced = earlier.details.first.first()?;

        let runs = self.state.pods.iter().any(|pod| pod.name == *forced && pod.is_running());
        runs.then(|| self.remove_force_load(forced))
    }

    /// Booting normally removes the `force_load` file, but the broker may have come up some other
    /// way. The file would then cause damage on a later start.
    fn remove_force_load(&self, pod: &str) -> Step {
        let broker = self.evidence.name_of(pod);
        let remove = recovery::remove_force_load(self.target, pod, &self.names.data_dir, &broker);
        Step::changes(Verb::DELETE, format!("the force_load file in {pod}"), "if it's still there")
            .repeat(remove)
            .done(format!("No force_load file is left in {pod}"))
    }

    /// Whether this run or an earlier one forces a boot through the StatefulSet or a chart value.
    pub(super) fn uses_force_boot(&self) -> bool {
        let is_requested = self.input.strategy == Strategy::ForceBoot
            && self.input.force_boot_method == ForceBootMethod::StatefulSet;
        is_requested || self.has_earlier_run_changed("/spec/template") || self.uses_chart_value()
    }

    /// Whether the chart's force boot value is on or will be, and Helm can safely switch it off.
    pub(super) fn uses_chart_value(&self) -> bool {
        self.input.chart.is_some()
    }

    /// Whichever run finishes a recovery needs these steps, even if it uses a different strategy
    /// than the run that turned force boot on.
    pub(super) fn disable_chart_force_boot(&self) -> Vec<Step> {
        if !self.uses_chart_value() {
            return Vec::new();
        }
        vec![self.switch_chart_value_off(), self.all_ready()]
    }

    /// Afterward, the Helm release matches its StatefulSet again.
    fn switch_chart_value_off(&self) -> Step {
        let detail = "runs helm upgrade; all brokers may restart, one at a time";
        let step = Step::changes(Verb::DISABLE, "force boot in the chart", detail);
        self.add_revision(step, None)
    }

    fn remove_force_boot(&self) -> Vec<Step> {
        let wait =
            Step::reads(Verb::WAIT_FOR, "all pods", "before restarting the force-booted broker")
                .done("All pods are ready")
                .wait(Condition::Ready(self.names.pods.clone()));

        let object = format!("StatefulSet {}", self.names.stateful_set);
        let restore =
            Step::changes(Verb::REVERT, object, "turns force boot off; that pod restarts once");
        let restore = statefulset::apply(self.state, restore, &self.desired);

        vec![wait, restore]
    }
}

#[derive(Debug)]
struct VerifyStreams {
    pods: Vec<String>,
}

impl Task for VerifyStreams {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        self.pods.iter().map(|pod| membership::verify_streams().op(target, pod)).collect()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let call = membership::verify_streams();
        let mut is_verified = false;
        for pod in &self.pods {
            let reply = run.require(&call.on(&run.plan.target, pod))?;
            is_verified |= call.read(&reply) == Ok(true);
        }

        let result = if is_verified {
            "No stream is shorter than before the new brokers joined"
        } else {
            "Could not check the streams for lost messages: their earlier lengths are unknown"
        };
        run.done_message = Some(result.to_owned());
        Ok(())
    }
}
