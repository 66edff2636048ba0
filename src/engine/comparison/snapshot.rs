//! Reads a release's volumes and the contents of its brokers. A failed read never stops a plan; it
//! just leaves less to compare.

use std::collections::BTreeSet;

use crate::context::Context;
use crate::engine::Plan;
use crate::kube::api::Api;
use crate::kube::objects::Resource;
use crate::kube::objects::pod::{Pod, Volume};
use crate::kube::read::Objects;
use crate::live::state::{PodState, VolumeClaim};
use crate::rabbitmq::broker::Answer;
use crate::rabbitmq::contents::{self, Contents};
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec};

/// A release's data at one point in time.
pub(super) struct DataSnapshot {
    /// The brokers' volume claims, or why they couldn't be read.
    pub(super) claims: Result<Vec<VolumeClaim>, String>,
    pub(super) brokers: Brokers,
    /// Whether there are broker pods, and all of them are ready.
    pub(super) is_ready: bool,
    /// Whether a broker has restarted inside its current pod.
    pub(super) has_restarts: bool,
    /// Whether the brokers have no storage that outlives their pods.
    pub(super) is_ephemeral: bool,
}

pub(super) enum Brokers {
    Answered(Contents),
    /// No broker is running.
    Down,
    /// A broker appears to be running, but couldn't be queried for this reason.
    Unreadable(String),
}

impl DataSnapshot {
    /// `earlier` holds the snapshots that this one will be compared with.
    pub(super) fn take(context: &Context, plan: &Plan, earlier: &[&Self]) -> Self {
        let Plan { target, names, .. } = plan;

        // The profile may specify fewer brokers than the release has, so list the claims and pods
        // instead of getting them by name.
        let api = context.tools.api(target);
        let list = || {
            parallel::both(
                || api.list::<VolumeClaim>(),
                || api.select::<Pod>(&target.broker_selector),
            )
        };

        // A broker that the plan leaves running can be asked before the pods are known.
        let first_ready = plan.running_pods.iter().find(|(_, state)| *state == PodState::Ready);
        let steady = first_ready.filter(|_| !plan.stops_running_broker());
        let (early, (listed_claims, listed_pods)) =
            parallel::both(|| steady.map(|(pod, _)| (pod, ask(context, plan, pod))), list);

        let seen = earlier.iter().flat_map(|it| it.claims()).map(|it| it.metadata.name.clone());
        let known = match earlier {
            [] => names.claims.clone(),
            _ => Vec::from_iter(seen.collect::<BTreeSet<_>>()),
        };
        let mut claims = list_or_get(api, listed_claims, &known);
        let mut pods = list_or_get(api, listed_pods, &names.pods);

        if let Ok(pods) = &mut pods {
            pods.retain(|pod| names.is_broker_pod(&pod.metadata.name));
        }
        if let Ok(claims) = &mut claims {
            let volumes = || pods.iter().flatten().flat_map(|pod| &pod.spec.volumes);
            claims.retain(|claim| {
                let name = &claim.metadata.name;
                known.contains(name)
                    || names.is_broker_volume(name, names.claim_template())
                    || volumes().any(|volume| volume.claim() == Some(name))
            });
        }

        let was_ephemeral = earlier.iter().any(|earlier| earlier.is_ephemeral);
        let brokers = match &pods {
            // The data went with the pods, and it doesn't take a broker to confirm that.
            Ok(pods) if pods.is_empty() && was_ephemeral => Brokers::Answered(Contents::default()),
            Ok(pods) => ask_brokers(context, plan, pods, early),
            Err(reason) => Brokers::Unreadable(reason.clone()),
        };

        let pods = pods.unwrap_or_default();
        let volumes: Vec<&Volume> = pods.iter().flat_map(|pod| &pod.spec.volumes).collect();
        let mut containers = pods.iter().filter_map(|pod| pod.status.container(&target.container));
        Self {
            has_restarts: containers.any(|container| container.restart_count > 0),
            claims,
            brokers,
            is_ready: !pods.is_empty() && pods.iter().all(|pod| is_ready(plan, pod)),
            is_ephemeral: !volumes.is_empty() && volumes.into_iter().all(Volume::is_temporary),
        }
    }

    pub(super) fn claims(&self) -> &[VolumeClaim] {
        self.claims.as_deref().unwrap_or_default()
    }

    pub(super) fn is_down(&self) -> bool {
        matches!(self.brokers, Brokers::Down)
    }

    /// The number of brokers whose queues were counted.
    pub(super) fn responding_brokers(&self) -> usize {
        self.contents().map_or(0, |contents| contents.pods.len())
    }

    pub(super) fn contents(&self) -> Option<&Contents> {
        match &self.brokers {
            Brokers::Answered(contents) => Some(contents),
            Brokers::Down | Brokers::Unreadable(_) => None,
        }
    }
}

/// Returns the listed objects. A user who isn't allowed to list them may still be able to get them
/// by name.
fn list_or_get<T: Resource>(
    api: Api<'_>,
    list: Objects<T>,
    names: &[String],
) -> Result<Vec<T>, String> {
    list.require().or_else(|_| api.get_all(names).require()).map_err(|failure| failure.message)
}

fn ask(context: &Context, plan: &Plan, pod: &str) -> Answer<Contents> {
    let call = contents::query();
    run(context, &call.on(&plan.target, pod)).and_then(|reply| call.read(&reply))
}

/// Queries the brokers in turn until one speaks for the majority. A broker that started with a
/// blank volume may form its own cluster, and knows nothing about the others' data. `early`
/// is a pod's response, if one was asked already.
fn ask_brokers(
    context: &Context,
    plan: &Plan,
    pods: &[Pod],
    mut early: Option<(&String, Answer<Contents>)>,
) -> Brokers {
    let mut running: Vec<&Pod> = pods.iter().filter(|pod| is_running(plan, pod)).collect();
    running.sort_by_key(|pod| !is_ready(plan, pod));

    let mut largest: Option<Contents> = None;
    let mut refusal = None;
    for pod in &running {
        let name = &pod.metadata.name;
        if largest.as_ref().is_some_and(|largest| largest.pods.contains(name)) {
            continue;
        }

        let known = early.take_if(|(pod, _)| *pod == name).map(|(_, answer)| answer);

        // A call to such a pod would only end at its time limit, in the middle of an outage.
        let lost = pod.status.is_node_lost().then(|| Err(PodState::NodeLost.to_string()));
        match known.or(lost).unwrap_or_else(|| ask(context, plan, name)) {
            Ok(contents) if 2 * contents.pods.len() > running.len() => {
                return Brokers::Answered(contents);
            }
            Ok(contents) => {
                let so_far = largest.take().filter(|other| other.pods.len() >= contents.pods.len());
                largest = so_far.or(Some(contents));
            }
            Err(reason) if is_ready(plan, pod) => refusal = Some(format!("`{name}`: {reason}")),
            // A broker that is still booting isn't expected to respond.
            Err(_) => {}
        }
    }

    match (largest, refusal) {
        (Some(contents), _) => Brokers::Answered(contents),
        (None, Some(reason)) => Brokers::Unreadable(reason),
        (None, None) => Brokers::Down,
    }
}

fn run(context: &Context, call: &CommandSpec) -> Result<CommandOutput, String> {
    context.tools.run(call).map_err(|error| format!("{error:#}"))
}

fn is_running(plan: &Plan, pod: &Pod) -> bool {
    let container = pod.status.container(&plan.names.container);
    pod.metadata.deletion_timestamp.is_none()
        && container.is_some_and(|container| container.state.running.is_some())
}

fn is_ready(plan: &Plan, pod: &Pod) -> bool {
    let container = pod.status.container(&plan.names.container);
    is_running(plan, pod) && container.is_some_and(|container| container.ready)
}
