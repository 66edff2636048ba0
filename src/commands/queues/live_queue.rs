//! Looks up the queues that `peek`, `move` and `purge` work on.

use anyhow::Result;

use super::selection::select;
use crate::context::Context;
use crate::engine::lease;
use crate::error::{ErrorKind, Failure};
use crate::live::observe::permissions::IMPORT_PERMISSIONS;
use crate::live::observe::{StateQuery, require_permissions};
use crate::live::refusals::require_ready_pod;
use crate::live::state::PodState;
use crate::live::{Live, discovery};
use crate::profile::Release;
use crate::rabbitmq::messages::{self, Depth, QueueFacts, QueueSearch};
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::queues::QueueType;
use crate::text::mqctl;

/// A classic or quorum queue that is responding.
pub(super) struct LiveQueue {
    pub(super) name: QueueName,
    pub(super) facts: QueueFacts,
    pub(super) depth: Depth,
    /// The leader's pod. Working there avoids sending messages across the network.
    pub(super) pod: String,
}

pub(super) struct Candidates<'a> {
    live: &'a Live,
    asked_pod: &'a str,
    search: QueueSearch,
}

impl<'a> Candidates<'a> {
    /// Fetches every queue with one of these names.
    pub(super) fn fetch(context: &Context, live: &'a Live, names: &[&str]) -> Result<Self> {
        let Release { profile, target, .. } = live.release();
        require_permissions(live, target)?;

        // With some charts' probes, no pod is ready during the very alarm that a purge would clear.
        let running = live.pods.iter().find(|pod| matches!(pod.state, PodState::Booting(_)));
        let pod = require_ready_pod(profile, live).or_else(|error| running.ok_or(error))?;

        let search = messages::find_queues(names).require(
            &context.tools,
            target,
            &pod.name,
            "find the queue",
        )?;
        Ok(Self { live, asked_pod: &pod.name, search })
    }

    pub(super) fn select(&self, name: &str, vhost: Option<&str>) -> Result<LiveQueue, Failure> {
        let QueueSearch { queues, names } = &self.search;
        let names = names.iter().map(|(vhost, name)| (vhost.as_str(), name.as_str()));
        let name = select(names, name, vhost)?;

        let silent = || {
            Failure::new(ErrorKind::Unreachable, format!("queue {name} is not responding"))
                .hint(mqctl!["doctor", self.live.release().profile.name])
        };
        let facts = queues.iter().find(|queue| queue.id == name);
        let facts = facts.ok_or_else(silent)?.clone();
        if !matches!(facts.kind, QueueType::Classic | QueueType::Quorum) {
            let kind = if facts.kind == QueueType::Stream {
                "a stream"
            } else {
                "a special type of queue"
            };
            let message = format!("{name} is {kind}; only classic and quorum queues are supported");
            return Err(Failure::new(ErrorKind::Usage, message));
        }
        let depth = facts.depth.ok_or_else(silent)?;

        let pod = facts.leader.as_deref().map(pod_of);
        let pod = pod.filter(|leader| self.live.pods.iter().any(|pod| pod.name == *leader));
        Ok(LiveQueue { name, facts, depth, pod: pod.unwrap_or_else(|| self.asked_pod.to_owned()) })
    }
}

/// Reads the release once no other mqctl process is changing it.
pub(super) fn observe_to_change(context: &Context, name: Option<&str>) -> Result<Live> {
    let release = discovery::load(context, name)?;
    context.require_tools_for(&release.target)?;
    lease::observe_when_free(context, &StateQuery::new(&release, &IMPORT_PERMISSIONS))
}
