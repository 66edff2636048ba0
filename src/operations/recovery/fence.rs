//! Keeps the brokers that were given up away from the survivors.
//!
//! Kubernetes can't stop a broker on a node that is only cut off. When the network returns, that
//! broker would reconnect, and overwrite what the survivors have confirmed since. So the survivors
//! reject its name until the process is known to be gone.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;

use super::Recovery;
use crate::context::Context;
use crate::diagnosis::outage::strategy::Strategy;
use crate::engine::{Guard, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::node::Node;
use crate::kube::target::Target;
use crate::live::journal::recovery::CutOffBroker;
use crate::live::recovery;
use crate::live::state::{BrokerPod, PodState, VolumeNode};
use crate::rabbitmq::membership;
use crate::system::dns_names::is_dns_name;
use crate::system::timestamp::Timestamp;
use crate::system::units::format_duration;
use crate::text::{Command, Text, mqctl};
use crate::ui::output;
use crate::ui::prompt::{self, Interactivity};

impl Recovery<'_> {
    /// Only writes the file, because a survivor's Erlang VM may not be up yet. Every call that
    /// changes the membership applies it first.
    pub(super) fn store_fence(&self) -> Step {
        let (file, code) = (self.names.fence_file(), self.split().fence_code());
        let store = |step: Step, pod: &String| {
            step.repeat(recovery::store_fence(self.target, pod, &file, &self.details.lost, &code))
        };

        let step = Step::changes(Verb::WRITE, "the fence", "to the survivors' volumes").internal();
        self.details.first.iter().fold(step, store)
    }

    pub(super) fn close_fence(&self) -> Step {
        let detail = format!("against {}", self.details.lost.join(", "));
        Step::changes(Verb::CLOSE, "the fence", detail)
            .run(self.split().close_fence().op(self.target, self.first_pod()))
    }

    /// The file goes first, so that a restart in between can't close the fence again.
    pub(super) fn lift_fence(&self) -> Step {
        let lift = |step: Step, pod: &String| {
            step.repeat(recovery::delete_fence(self.target, pod, &self.names.fence_file()))
                .repeat(self.split().lift_fence().op(self.target, pod))
        };

        let step = Step::changes(Verb::OPEN, "the fence", "so that the new brokers can join");
        self.details.first.iter().fold(step, lift)
    }

    /// Warns about the survivors whose pods give mqctl no way into their next start.
    pub(super) fn fence_warning(&self) -> Option<Text> {
        let forgets = |pod: &&String| self.fresh_reading(pod).is_some_and(|it| it.forgets_fence);
        let pods: Vec<&str> = self.details.first.iter().filter(forgets).map(|it| &**it).collect();

        let warning = format!(
            "with this chart, the fence opens if the container restarts in {}; `mqctl doctor` \
             reports that, and `mqctl recover` closes it again",
            pods.join(" or ")
        );
        (!pods.is_empty()).then(|| warning.into())
    }

    /// The lost brokers that were last seen on an unreachable node.
    pub(super) fn cut_off_brokers(&self) -> Vec<CutOffBroker> {
        let mut brokers = Vec::new();
        for pod in &self.details.lost {
            // An earlier run has deleted the pod that showed where the broker was.
            let broker = match self.input.in_progress.filter(|it| it.details.lost.contains(pod)) {
                Some(earlier)
                    if matches!(earlier.strategy, Strategy::GiveUp | Strategy::Replace) =>
                {
                    earlier.cut_off.iter().find(|broker| broker.pod == *pod).cloned()
                }
                _ => self.last_seen(pod),
            };
            brokers.extend(broker);
        }

        for broker in &mut brokers {
            broker.is_gone |= self.input.is_powered_off;
        }
        brokers
    }

    fn last_seen(&self, name: &str) -> Option<CutOffBroker> {
        self.absence_of(name)?;
        let pod = &self.input.readings.iter().find(|it| it.pod.name == name)?.pod;

        let (node, address) = match (&pod.state, &pod.volume_node) {
            (PodState::NodeLost, _) => (pod.node.clone(), address_of(pod)),
            // A quota or a policy has nothing to do with a node.
            (PodState::Rejected(_), _) if self.state.journal.given_up.is_empty() => return None,

            // The pod that ran the broker may have been deleted by force, which stops nothing. Its
            // successor can be anywhere, so only a local volume shows where that was.
            (_, VolumeNode::Lost(node)) => (Some(node.clone()).filter(|it| is_dns_name(it)), None),
            _ => (None, None),
        };
        Some(CutOffBroker { pod: name.to_owned(), node, address, is_gone: false })
    }

    /// Makes the step refuse to run while a broker that it replaces may still be running. The old
    /// and the new broker would have the same name, so nothing could tell them apart.
    pub(super) fn once_old_brokers_are_gone(&self, mut step: Step) -> Step {
        // An address may have gone to one of the survivors since.
        let mut brokers = self.cut_off_brokers();
        let running = self.state.pods.iter().filter(|pod| pod.is_running());
        let in_use: Vec<IpAddr> = running.filter_map(address_of).collect();
        for broker in &mut brokers {
            broker.address.take_if(|address| in_use.contains(address));
        }

        let mut replace = mqctl!["recover", self.profile.name, "--strategy", "replace"];
        if self.state.journal.given_up.is_empty() {
            replace = replace.args(["--broker", &self.details.lost[0]]);
        }
        step.guards.push(Arc::new(OldBrokersGone {
            target: self.target.clone(),
            survivor: self.earliest_pod().to_owned(),
            brokers,
            pods: self.state.pods.clone(),
            grace_period: self.pod_spec().termination_grace_period_seconds.unwrap_or(30),
            replace,
        }));
        step
    }
}

fn address_of(pod: &BrokerPod) -> Option<IpAddr> {
    pod.object.status.ip.as_deref()?.parse().ok()
}

/// Such as `node-b and node-c`, or `the node of mq-1` if any is unknown. `None` without brokers.
pub(crate) fn nodes_of<'a>(brokers: impl IntoIterator<Item = &'a CutOffBroker>) -> Option<String> {
    let (pods, nodes): (Vec<&str>, BTreeSet<Option<&str>>) =
        brokers.into_iter().map(|it| (it.pod.as_str(), it.node.as_deref())).unzip();

    match (&pods[..], nodes.into_iter().collect::<Option<Vec<&str>>>()) {
        ([], _) => None,
        (_, Some(nodes)) => Some(nodes.join(" and ")),
        ([pod], None) => Some(format!("the node of {pod}")),
        (_, None) => Some(format!("the nodes of {}", pods.join(" and "))),
    }
}

#[derive(Debug)]
struct OldBrokersGone {
    target: Target,
    /// The pod that looks for them on the network.
    survivor: String,
    brokers: Vec<CutOffBroker>,
    /// The current pods, which may have taken their places.
    pods: Vec<BrokerPod>,
    /// How many seconds a kubelet gives a broker to stop.
    grace_period: u64,
    /// The command that needs this.
    replace: Command,
}

impl Guard for OldBrokersGone {
    fn check(&self, context: &Context) -> Result<Vec<Text>> {
        self.require_silence(context)?;

        let mut unknown = self.brokers.clone();
        unknown.retain(|broker| !broker.is_gone && !self.has_stopped(context, broker));
        let Some(nodes) = nodes_of(&unknown) else { return Ok(Vec::new()) };

        let doubt = format!(
            "mqctl can't tell whether an old broker is still running on {nodes}; if one is, it \
             could reconnect under its replacement's name and overwrite newer messages"
        );
        if context.globals.dry_run {
            return Ok(vec![doubt.into()]);
        }

        if context.interactivity == Interactivity::Interactive {
            output::print_warning(doubt.clone());
            if prompt::confirm(&format!("Is the power off on {nodes}? [y/N]"))? {
                return Ok(Vec::new());
            }
        }

        let mut failure = refusal(doubt);
        if unknown.iter().all(|broker| broker.node.is_some()) {
            let wait = format_duration(Duration::from_secs(self.grace_period));
            failure = failure.hint(format!("wait until the nodes have been back for {wait}"));
        }
        let state_it = self.replace.clone().args(["--powered-off"]);
        Err(failure
            .hint(state_it.comment("once the machines are off, or have been restarted"))
            .into())
    }
}

impl OldBrokersGone {
    /// What a survivor can see outranks Kubernetes and the user.
    fn require_silence(&self, context: &Context) -> Result<()> {
        let addresses: Vec<IpAddr> = self.brokers.iter().filter_map(|it| it.address).collect();
        if addresses.is_empty() {
            return Ok(());
        }

        let answering = membership::answering(&addresses).require(
            &context.tools,
            &self.target,
            &self.survivor,
            "could not look for the old brokers",
        )?;
        let answers =
            |broker: &&CutOffBroker| broker.address.is_some_and(|it| answering.contains(&it));
        let Some(broker @ CutOffBroker { pod, address: Some(address), .. }) =
            self.brokers.iter().find(answers)
        else {
            return Ok(());
        };

        let node = nodes_of([broker]).unwrap_or_default();
        Err(refusal(format!("a broker still answers at {address}, the old address of `{pod}`"))
            .hint(format!("power off {node}, or wait until its kubelet has stopped that broker"))
            .hint("if another pod has that address by now, recreate that pod")
            .into())
    }

    /// A Node that was deleted or can't be read proves nothing.
    fn has_stopped(&self, context: &Context, broker: &CutOffBroker) -> bool {
        let Some(name) = &broker.node else { return false };
        let node = context.tools.api(&self.target).get::<Node>(name).visible().unwrap_or_default();

        // A namespace's admin can't read Nodes, but can see the next pod start on the same one.
        let successor = self.pods.iter().find(|it| it.name == broker.pod && it.node == broker.node);
        let back_since = node.ready_since().or(successor.and_then(BrokerPod::held_since));

        // The old broker still gets its grace period, and only its address can show it ending early.
        let has_had_time = |since: Timestamp| {
            let seconds = context.now().as_second() - since.0;
            broker.address.is_some()
                || u64::try_from(seconds).is_ok_and(|it| it > self.grace_period)
        };
        node.is_out_of_service() || back_since.is_some_and(has_had_time)
    }
}

fn refusal(message: String) -> Failure {
    Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::GivenUp)
}
