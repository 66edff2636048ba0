//! The second half of a recovery: the cluster forgets lost members, the force boot is switched off, and all other
//! brokers join those that serve clients. Pure.

use super::Recovery;
use super::start_first::ForceBootMethod;
use crate::cluster::PodState;
use crate::plan::{Condition, Step};
use crate::recovery::strategy::{self, Strategy};
use crate::tools::kubectl::recovery;
use crate::tools::rabbitmq::membership::{self, Placement};

impl Recovery<'_> {
    pub(super) fn start_others(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        match self.input.strategy {
            Strategy::Forget => steps.extend(self.still_lost().iter().map(|pod| self.forget(pod))),
            Strategy::ForceBoot => steps.push(self.remove_force_load(&self.input.way.first[0])),
            Strategy::Together | Strategy::NewestFirst | Strategy::KhepriStandalone | Strategy::Repair => {}
        }
        steps.extend(self.shrink());
        steps.extend(self.start_brokers_with_data());
        steps.push(if self.has_gate() { self.open_gate() } else { self.restore_ordinals() });
        if self.uses_force_boot() {
            steps.extend([self.each_ready(), self.remove_force_boot()]);
            steps.extend(self.uses_chart_value().then(|| self.value_off()));
        }
        steps.push(self.all_ready());
        steps.extend(self.input.way.lost.iter().map(|pod| self.grow(pod)));
        steps.extend(self.grow_streams());
        steps
    }

    /// Returns the steps that start brokers with data before blank ones. In RabbitMQ 3.10, a broker that meets a blank
    /// member during its boot exits, with the message that the cluster disagrees.
    fn start_brokers_with_data(&self) -> Vec<Step> {
        let way = &self.input.way;
        let blank = |pod: &&String| !strategy::has_rejoined(self.input.evidence, pod);
        let blank: Vec<String> = way.lost.iter().filter(blank).cloned().collect();
        let ready = self.pods_where(|pod| pod.state == PodState::Ready);
        let with_data: Vec<String> =
            self.held().into_iter().filter(|pod| !way.lost.contains(pod) && !ready.contains(pod)).collect();
        if !self.has_gate() || blank.is_empty() || with_data.is_empty() {
            return Vec::new();
        }
        let title = with_data.join(", ");
        let step = Step::changes(format!("start {title}"), "through the start gate, before the blank ones")
            .run(self.close_start_gate(&blank));
        let ready =
            Step::reads(format!("clients are served by {title} too"), "").wait(Condition::Ready(with_data.clone()));
        vec![self.release_pods(step, &with_data).done(format!("{title} started")), ready]
    }

    /// Returns the pod of a broker that serves clients.
    fn serving_pod(&self) -> &str {
        let runs = |pod: &&String| self.serves_clients(pod);
        self.input.way.first.iter().find(runs).unwrap_or(&self.input.way.first[0])
    }

    fn forget(&self, pod: &str) -> Step {
        let (target, through, node) = (self.target, self.serving_pod(), self.input.evidence.name_of(pod));
        Step::destroys(format!("forget {pod}"), "deletes its classic queues; then it can rejoin")
            .try_run(recovery::forget(target, through, &node))
            .wait(Condition::Succeeds(membership::require_forgotten(target, through, &node)))
            .done(format!("{pod} forgotten"))
    }

    /// Returns whether the recovery goes on without half of the brokers or more. Quorum queues and streams then have no
    /// leader that could remove the lost members.
    fn majority_lost(&self) -> bool {
        match self.input.strategy {
            Strategy::KhepriStandalone => true,
            Strategy::Forget => self.input.way.lost.len() * 2 >= self.names.pods.len(),
            _ => false,
        }
    }

    /// Returns the steps that shrink quorum queues and streams to the member that is left. There are none if an
    /// interrupted run has let lost members join again: they may have confirmed messages that this member lacks.
    fn shrink(&self) -> Vec<Step> {
        let input = self.input;
        let has_rejoined = |lost: &String| strategy::has_rejoined(input.evidence, lost);
        if !self.majority_lost() || (input.noted.is_some() && input.way.lost.iter().any(has_rejoined)) {
            return Vec::new();
        }

        // RabbitMQ 3.10 has no such call and needs none. The check of the queues at the end shows whether it worked.
        let pod = &input.way.first[0];
        let queues =
            Step::destroys("shrink quorum queues", format!("to their member on {pod}, the only one with data"))
                .try_run(membership::shrink_quorum_queues(self.target, pod))
                .done("quorum queues shrunk");

        let lost: Vec<String> = input.way.lost.iter().map(|pod| input.evidence.name_of(pod)).collect();
        let streams = Step::destroys("shrink streams", format!("they keep the messages that {pod} has"))
            .notes(vec![format!("streams with members only on {} come back empty", input.way.lost.join(", "))])
            .wait(Condition::Succeeds(membership::shrink_streams(self.target, pod, &lost)))
            .done("streams shrunk");
        vec![queues, streams]
    }

    /// Returns the steps that give the shrunk streams their members again, and read back that they have their messages.
    fn grow_streams(&self) -> Vec<Step> {
        if !self.majority_lost() {
            return Vec::new();
        }

        let pod = &self.input.way.first[0];
        let place = membership::place_members(self.target, pod, self.replicas(), Placement::QueuesWithTooFewMembers);
        let grow = Step::changes("add stream members", "one at a time, each after the one before has all messages")
            .wait(Condition::Succeeds(place))
            .done("streams have their members again");
        let verify = Step::reads("no stream is shorter", "than before the blank brokers joined")
            .run(membership::verify_streams(self.target, pod))
            .done("streams have kept their messages");
        vec![grow, verify]
    }

    /// Returns the step that removes a `force_load` file of an interrupted run. The next start of that broker is not
    /// the one that the file was meant for.
    pub(super) fn remove_leftover_force_load(&self) -> Option<Step> {
        let noted = self.input.noted.filter(|noted| noted.strategy == Strategy::ForceBoot)?;
        let pod = noted.way.first.first()?;
        let runs = self.input.state.pods.iter().any(|known| known.name == *pod && known.is_running());
        runs.then(|| self.remove_force_load(pod))
    }

    /// Returns the step that removes the `force_load` file. A boot removes it, but the broker may have come up in
    /// another way. The file would then do harm at a later start.
    fn remove_force_load(&self, pod: &str) -> Step {
        let node = self.input.evidence.name_of(pod);
        let remove = recovery::remove_force_load(self.target, pod, &self.names.data_dir, &node);
        Step::changes(format!("delete file force_load in {pod}"), "in case no start has used it")
            .wait(Condition::Succeeds(remove))
            .done(format!("no force_load left in {pod}"))
    }

    /// Returns whether this run or an earlier one forces a boot by the StatefulSet or by a value of the chart.
    pub(super) fn uses_force_boot(&self) -> bool {
        let template = "/spec/template";
        let live = self.input.state.stateful_set.as_ref().map(|set| set.manifest.pointer(template));
        let changed = self.input.noted.is_some() && live.is_some_and(|live| live != self.desired.pointer(template));
        changed
            || self.uses_chart_value()
            || (self.input.strategy == Strategy::ForceBoot && self.input.via == ForceBootMethod::StatefulSet)
    }

    /// Returns whether the chart's value for a force boot is on, or will be.
    pub(super) fn uses_chart_value(&self) -> bool {
        self.input.via == ForceBootMethod::Chart || self.input.noted.is_some_and(|noted| noted.by_chart)
    }

    /// Adds the steps that switch the chart's force boot off. A run that finishes a recovery needs them even if it uses
    /// another strategy than the run that switched it on.
    pub(super) fn disable_chart_force_boot(&self, mut steps: Vec<Step>) -> Vec<Step> {
        if self.uses_chart_value() {
            steps.extend([self.value_off(), self.all_ready()]);
        }
        steps
    }

    /// Returns the step that switches the chart's force boot off. The release then matches its StatefulSet again.
    fn value_off(&self) -> Step {
        let step = Step::changes("helm upgrade", "switches the chart's force boot off");
        self.revision(step, self.names.pods.len(), false).done("the chart's force boot is off")
    }

    fn each_ready(&self) -> Step {
        Step::reads("all pods ready", "before the broker with the force boot restarts")
            .wait(Condition::Ready(self.names.pods.clone()))
    }

    fn remove_force_boot(&self) -> Step {
        let title = format!("StatefulSet {}", self.names.stateful_set);
        Step::changes(&title, "removes the force boot; its pod restarts once")
            .run(self.apply(&self.desired))
            .done(format!("{title} is as it was"))
    }

    fn grow(&self, pod: &str) -> Step {
        Step::changes(format!("quorum queues on {pod}"), "adds it as a member again")
            .run(recovery::grow_queues(self.target, self.serving_pod(), &self.input.evidence.name_of(pod)))
            .done(format!("quorum queues have {pod} again"))
    }
}
