//! Rules for node drains that hang.

use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Finding, Fix, duration};
use crate::diagnosis::health::stop_safety::StopSafety;
use crate::error::code::ErrorCode;
use crate::kube::objects::disruption_budget::DisruptionBudget;
use crate::live::nodes::Eviction;
use crate::live::state::PodState;
use crate::text::mqctl;

/// A hook with nothing to wait for finishes within this many seconds.
const USUAL_HOOK: i64 = 20;

/// Symptom: `kubectl drain` repeats "Cannot evict pod as it would violate the pod's disruption
/// budget".
/// Cause: another broker isn't ready, the budget never allows an eviction, or several overlap.
/// Source: Kubernetes documentation, API-initiated Eviction.
pub(super) fn blocked_eviction(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let Eviction { pod, node, budgets } =
        snapshot.evictions.iter().find(|eviction| eviction.pod == broker.name())?;
    let title = |cause: String| format!("node {node} can't be drained: {cause}");

    let budget = match budgets.as_slice() {
        [] => return None,
        [budget] => budget,
        _ => {
            let names: Vec<&str> = budgets.iter().map(DisruptionBudget::name).collect();
            let cause = format!("Kubernetes won't evict {pod} while several budgets select it");
            let delete = snapshot.kubectl(&["delete", "poddisruptionbudget", "NAME"]);
            let finding = Finding::warning(ErrorCode::PdbDrain, title(cause))
                .evidence(format!("PodDisruptionBudgets: {}", names.join(", ")))
                .fix(Fix::in_place(delete).placeholder("NAME", "all but one of them"))
                .risk("other pods under those budgets lose their protection from eviction");
            return Some(finding);
        }
    };

    // Different rules govern the eviction of unready pods.
    let status = budget.status;
    if status.disruptions_allowed > 0 || broker.pod.state != PodState::Ready {
        return None;
    }

    let name = budget.name();
    let cause = format!("the PodDisruptionBudget {name} doesn't allow evicting {pod}");
    let finding = Finding::warning(ErrorCode::PdbDrain, title(cause)).evidence(format!(
        "it requires {} of {} pods to stay ready, and {} are ready now",
        status.desired_healthy, status.expected_pods, status.current_healthy
    ));

    if status.desired_healthy >= status.expected_pods {
        const ONE_AT_A_TIME: &str = r#"{"spec":{"maxUnavailable":1,"minAvailable":null}}"#;
        let patch = snapshot
            .kubectl(&["patch", "poddisruptionbudget", name, "--type", "merge", "--patch"])
            .args([ONE_AT_A_TIME]);
        let finding = finding
            .fix(Fix::in_place(patch).note("change it in the chart's values too"))
            .risk(stop_cost(&stop_safety(snapshot, pod), pod));
        return Some(finding);
    }

    let unready = snapshot.brokers_where(|other| other.pod.state != PodState::Ready);
    let finding = finding
        .evidence_lines(unready.iter().map(|other| format!("{}: {}", other.name(), other.state())))
        .fix(wait(snapshot, "the drain will continue once the other brokers are ready"))
        .caution(format!(
            "if you delete {pod} instead, {}",
            stop_cost(&stop_safety(snapshot, pod), pod)
        ));
    Some(finding)
}

/// Symptom: a pod stays `Terminating` with its broker still running, which holds up a drain.
/// Cause: its preStop hook waits until no queue needs the broker for its majority.
/// Source: Kubernetes documentation, Container Lifecycle Hooks; rabbitmq/cluster-operator#1519.
pub(super) fn waiting_hook(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let metadata = &broker.pod.object.metadata;
    broker.container.lifecycle.pre_stop.as_ref()?;

    // The timestamp is the end of the grace period.
    let left = -snapshot.age(metadata.deletion_timestamp.as_ref()?)?;
    let waited = metadata.deletion_grace_period_seconds?.saturating_sub(left);
    if waited < USUAL_HOOK || left <= 0 || !broker.runs() {
        return None;
    }

    let pod = broker.name();
    let safety = stop_safety(snapshot, pod);
    let title = format!("{pod} isn't stopping because its preStop hook is waiting");
    let finding = Finding::warning(ErrorCode::PreStop, title)
        .evidence(format!("safe to stop: {safety}"))
        .evidence(format!(
            "it has been waiting for {}, and Kubernetes will kill it in {}",
            duration(waited),
            duration(left)
        ));

    // Unlike a forced deletion, this lets the broker write out its data.
    let stop = snapshot.target.exec(pod, &["rabbitmqctl", "stop"]);
    let cost = stop_cost(&safety, pod);
    Some(match safety {
        StopSafety::ClusterNeedsIt | StopSafety::QueuesNeedIt { may_recover: true, .. } => finding
            .fix(wait(snapshot, "it will stop once the missing members are back"))
            .caution(format!("you can end the wait with `{stop}`, but then {cost}")),
        _ => finding.fix(Fix::in_place(stop)).risk(cost),
    })
}

fn wait(snapshot: &Snapshot, remark: &str) -> Fix {
    Fix::inspect(mqctl!["doctor", snapshot.profile.name, "--wait"]).note(remark)
}

fn stop_safety(snapshot: &Snapshot, pod: &str) -> StopSafety {
    let uses_khepri = snapshot.statuses().any(|answer| answer.khepri == Some(true));
    StopSafety::of(pod, snapshot.impaired_queues(), uses_khepri)
}

fn stop_cost(safety: &StopSafety, pod: &str) -> String {
    match (safety, safety.reason()) {
        (StopSafety::OnlyBroker, _) => format!("clients can't connect until {pod} is back"),
        (_, Some(reason)) => format!("{reason} until {pod} is back"),
        (StopSafety::Unknown, None) => format!("queues may be unavailable until {pod} is back"),
        (_, None) => format!("clients connected to {pod} have to reconnect"),
    }
}
