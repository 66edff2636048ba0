//! `kubectl scale` removes a broker's pod, but not its membership, its queues or its volume. Only
//! the remaining brokers can tell such a member from a broker that has left the cluster.

use anyhow::Result;

use super::state::BrokerPod;
use super::{Live, MAX_BROKERS};
use crate::chart::ResourceNames;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::profile::Profile;
use crate::rabbitmq::{BrokerStatus, StatusQuery, pod_of};
use crate::system::secret::SecretStore;

/// The number of replicas that it takes to include every member, if `names` has too few pods.
pub(crate) fn size_with_all_members<'a>(
    target: &Target,
    names: &ResourceNames,
    members: impl Iterator<Item = &'a String>,
) -> Option<u32> {
    let pods = members.map(|member| pod_of(member)).filter(|pod| {
        names.is_broker_pod(pod) && !names.pods.contains(pod) && !target.given_up.contains(pod)
    });
    let ordinals = pods.filter_map(|pod| u32::try_from(BrokerPod::missing(&pod).ordinal()?).ok());
    Some(ordinals.filter(|ordinal| *ordinal < MAX_BROKERS).max()? + 1)
}

/// Like [`size_with_all_members`], but only asks a broker if the objects suggest that there are
/// more members than replicas.
pub(super) fn fetch_size(tools: &Tools, live: &Live, desired: &Profile) -> Result<Option<u32>> {
    let size = live.size();
    let is_size_of_set = live.stateful_set.as_ref().is_some_and(|set| set.replicas == size);
    let was_larger = live.deployed_size() > Some(size) || live.claims.len() > size as usize;
    if !is_size_of_set || !was_larger || live.journal.recovery.is_some() {
        return Ok(None);
    }

    // A broker that has left still lists itself until its pod is gone.
    let remaining = live.running().filter(|pod| live.names().pods.iter().any(|it| it == pod));
    let secrets = SecretStore::default();
    let call = StatusQuery::default().call("", &secrets);
    let answers = call.ask_each(tools, live.target(), remaining, &secrets)?;
    let answers: Vec<BrokerStatus> = answers.into_iter().filter_map(|(_, it)| it.ok()).collect();

    let booted = answers.iter().filter(|answer| answer.running == Some(true));
    let mut members = booted.flat_map(|answer| answer.members.iter().flatten()).peekable();
    if members.peek().is_none() {
        // A broker that mqctl deployed, and that the profile still asks for, is unlikely to have left.
        let deployed = live.deployed_size().map(|deployed| deployed.min(desired.replicas));
        return Ok(deployed.filter(|deployed| *deployed > size));
    }
    Ok(size_with_all_members(live.target(), live.names(), members))
}
