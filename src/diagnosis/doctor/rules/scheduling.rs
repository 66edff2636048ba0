//! Rules for pods that Kubernetes does not create or schedule, and for their volumes.

use std::collections::BTreeSet;
use std::slice;

use super::missing_objects;
use crate::chart::refusal;
use crate::diagnosis::catalog::Origin;
use crate::diagnosis::doctor::fixes::{self, known_message};
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix, Risk};
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::strategy::Strategy;
use crate::diagnosis::outage::strategy::next_step::{NextStep, last_resort};
use crate::error::code::ErrorCode;
use crate::live::state::{PodState, VolumeNode};
use crate::text::mqctl;

/// A pod should be scheduled within this many seconds. It normally takes only a few, even if a
/// volume has to be created first.
const SCHEDULING: i64 = 30;

const FOLLOW_POLICY: &str = "change the pod fields listed in the message";

/// Symptom: the StatefulSet exists, but its pods do not.
/// Cause: a quota or policy rejects them. The only sign of that is an event on the StatefulSet.
/// Source: Kubernetes documentation, Resource Quotas; Pod Security Admission.
pub(super) fn admission(snapshot: &Snapshot) -> Option<Finding> {
    let rejected = snapshot.brokers_where(|broker| {
        matches!(broker.pod.state, PodState::Rejected(_))
            && !missing_objects::explains(snapshot, broker)
    });
    let first = rejected.first()?;
    let message = first.pod.state.to_string();

    let remedy = known_message::find(Origin::Admission, slice::from_ref(&message), snapshot, first);
    let fix = if let Some(remedy) = remedy {
        remedy.fix
    } else if let Some(advice) = refusal::values_to_change(&message, snapshot.profile.keys()) {
        let what = if snapshot.profile.discovered.is_some() { FOLLOW_POLICY } else { &advice };
        fixes::by_hand(snapshot, what, None)
    } else {
        Fix::manual("ask an administrator for a larger quota or an exception")
    };

    let pods = names(&rejected);
    let title = format!("Kubernetes rejected {}", pods.join(", "));
    Some(Finding::error(ErrorCode::Admission, title).subjects(pods).evidence(message).fix(fix))
}

/// Symptom: pods stay `Pending` with `unbound immediate PersistentVolumeClaims`.
/// Cause: the claim has no StorageClass, or its StorageClass does not exist or has no provisioner.
/// A StorageClass that waits for the first pod before it creates a volume is not the cause.
/// Source: Kubernetes documentation, Persistent Volumes, "Binding".
pub(super) fn volume_pending(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let claim = broker.claim.as_ref()?;
    if !has_no_volume(snapshot, broker) {
        return None;
    }

    let name = &claim.metadata.name;
    let class = match claim.spec.storage_class_name.as_str() {
        "" => "none",
        class => class,
    };
    let remedy =
        known_message::find(Origin::Claim, broker.claim_warning.as_slice(), snapshot, broker);
    let causes = remedy.as_ref().map(|it| it.possible_causes.clone()).unwrap_or_default();
    let fix = remedy.map(|remedy| remedy.fix).or_else(|| use_existing_class(snapshot, broker));
    let fix = fix.unwrap_or_else(|| {
        let next = match snapshot.profile.unmanaged() {
            Some(_) => "the claim needs a working StorageClass or a matching PersistentVolume",
            None => "then set `storage: {class: …}` in the profile",
        };
        Fix::inspect(snapshot.kubectl(&["get", "storageclasses"])).note(next)
    });
    let risk = if claim.spec.volume_name.is_empty() {
        Risk::of_actions().caution("the claim never had a volume")
    } else {
        Risk::loss("the claim used to have a volume, so do not delete it")
    };

    let finding =
        Finding::error(ErrorCode::PvcPending, format!("{} cannot get a volume", broker.name()))
            .subjects([name, broker.name()])
            .evidence(format!("{name}: {}, StorageClass {class}", claim.status.phase))
            .evidence_lines(&broker.claim_warning)
            .possible_causes(causes)
            .evidence_lines(scheduler_message(broker))
            .fix(fix)
            .with_risk(risk);
    Some(finding)
}

/// Replaces a nonexistent StorageClass with the cluster's default, or with its first if there's no
/// default.
fn use_existing_class(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Fix> {
    let claim = broker.claim.as_ref()?;
    let classes = snapshot.cluster.storage_classes.as_ref()?;
    if !claim.spec.volume_name.is_empty() || classes.contains(&claim.spec.storage_class_name) {
        return None;
    }
    fixes::storage_class::change(snapshot, classes.first()?)
}

/// Symptom: a pod stays `Pending` with a message about the node affinity of its volume.
/// Cause: the volume is local to a node that was deleted or isn't responding.
/// Source: Kubernetes documentation, Volumes, "local".
pub(super) fn volumes_on_lost_nodes(snapshot: &Snapshot) -> Option<Finding> {
    let brokers =
        snapshot.brokers_where(|broker| broker.evidence.absence == Some(Absence::StrandedVolume));
    let first = brokers.first()?;
    let pods = names(&brokers);

    let title = match (&pods[..], &first.pod.volume_node) {
        ([pod], VolumeNode::Lost(node)) => format!("{pod}'s volume is on node {node}, which is"),
        ([pod], _) => format!("{pod}'s volume is on a node that is"),
        _ => format!("the volumes of {} are on nodes that are", pods.join(", ")),
    };
    let nodes = if pods.len() == 1 { "node" } else { "nodes" };
    let finding = Finding::error(ErrorCode::NodeLost, format!("{title} gone or unreachable"))
        .subjects(pods)
        .evidence_lines(scheduler_message(first));

    let name = &snapshot.profile.name;
    Some(match next_step(snapshot) {
        NextStep::Decide(option) if option.strategy == Strategy::Replace => finding
            .fix(Fix::operation(option.command(name)).note("if the node isn't coming back"))
            .risk(format!(
                "classic queues on {} will be lost, along with their messages",
                first.name()
            )),
        _ => finding
            .fix(
                Fix::manual(format!("bring the {nodes} back"))
                    .then(Fix::inspect(mqctl!["doctor", name, "--wait"])),
            )
            .risk("queues that need those volumes stay down until then; do not delete the claims"),
    })
}

/// Adds the step that `recover` would take to the first finding about an absent broker, in case its
/// own fix is impossible.
pub(super) fn offer_recovery(snapshot: &Snapshot, findings: &mut [(Layer, Finding)]) {
    let has_majority = 2 * snapshot.running().count() > snapshot.brokers.len();
    let absent = snapshot.evidence.pods_where(|node| {
        let is_outage =
            |why: Absence| why.is_node_lost() || (why == Absence::Blocked && !has_majority);
        node.absence.is_some_and(is_outage) && !node.is_blank()
    });
    let Some((_, finding)) = findings.iter_mut().find(|(layer, finding)| {
        matches!(layer, Layer::Admission | Layer::Scheduling)
            && finding.is_error()
            && absent.iter().any(|pod| finding.is_about(pod))
    }) else {
        return;
    };

    let name = &snapshot.profile.name;
    let fix = finding.fix.clone();
    finding.fix = match next_step(snapshot) {
        NextStep::Recover(_) | NextStep::ReadVolumes => {
            fix.or(
                Fix::operation(mqctl!["recover", name]).note("starts the other brokers, if it can")
            )
        }
        NextStep::Decide(option) if option.strategy != Strategy::Replace => {
            let note = format!("if you can't wait for {}", absent.join(", "));
            let wizard =
                Fix::operation(mqctl!["recover", name]).note("compares both ways, and asks");
            fix.or_risking(Fix::operation(option.command(name)).note(note), option.risk).or(wizard)
        }
        // New volumes only help if the old ones are the obstacle.
        NextStep::FixCause
            if finding.code == ErrorCode::NodeLost
                && !snapshot.evidence.may_have_usable_data()
                && snapshot.cluster.journal.given_up.is_empty() =>
        {
            let (command, loss) = last_resort(name, &snapshot.cluster);
            fix.or_risking(Fix::operation(command).note("only if the data is gone for good"), loss)
        }
        NextStep::Decide(_) | NextStep::FixCause => fix,
    };
}

fn next_step(snapshot: &Snapshot) -> NextStep {
    NextStep::of(&snapshot.evidence, &snapshot.strategies(), true, |_| true)
}

/// Symptom: pods stay `Pending`.
/// Cause: no node fits because of its memory, CPU, taints or cordon, or because it cannot attach
/// the volume.
/// Source: Kubernetes documentation, Debug Pods, "My pod stays pending".
pub(super) fn unschedulable(snapshot: &Snapshot) -> Option<Finding> {
    let brokers = snapshot.brokers_where(|broker| {
        scheduler_message(broker).is_some()
            && (should_be_scheduled(snapshot, broker) || cordoned_node(broker).is_some())
            && !has_no_volume(snapshot, broker)
            && !broker.pod.has_lost_its_node()
            && !missing_objects::explains(snapshot, broker)
    });
    let message = scheduler_message(brokers.first()?)?;
    let pods = names(&brokers);

    let remedy = brokers.iter().find_map(|broker| {
        let messages = slice::from_ref(scheduler_message(broker)?);
        known_message::find(Origin::Scheduler, messages, snapshot, broker)
    });
    let (fix, causes) = match (uncordon(snapshot, &brokers), remedy) {
        (Some(fix), _) => (fix, Vec::new()),
        (None, Some(remedy)) => (remedy.fix, remedy.possible_causes),
        (None, None) => (Fix::inspect(snapshot.kubectl(&["describe", "pod", pods[0]])), Vec::new()),
    };

    let title = format!("no node can run {}", pods.join(", "));
    let finding = Finding::error(ErrorCode::Unschedulable, title)
        .subjects(pods)
        .evidence(message)
        .possible_causes(causes)
        .fix(fix)
        .caution("the volumes and their data are kept");
    Some(finding)
}

/// Whatever the scheduler says about the other nodes, only these can take the pods.
fn uncordon(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<Fix> {
    let nodes: BTreeSet<&str> = brokers.iter().copied().filter_map(cordoned_node).collect();
    let note = match nodes.len() {
        0 => return None,
        1 => "the volume is local to this node",
        _ => "the volumes are local to these nodes",
    };
    Some(Fix::in_place(snapshot.kubectl(&["uncordon"]).args(nodes)).note(note))
}

/// The node that holds the broker's local volume, if it's cordoned.
fn cordoned_node(broker: &BrokerSnapshot) -> Option<&str> {
    match &broker.pod.volume_node {
        VolumeNode::Ready { name, is_cordoned: true } => Some(name),
        _ => None,
    }
}

/// Symptom: all data is gone after a restart.
/// Cause: the data is in an `emptyDir`, which Kubernetes deletes with its pod.
/// Source: Kubernetes documentation, Volumes, "emptyDir".
pub(super) fn ephemeral(snapshot: &Snapshot) -> Option<Finding> {
    let spec = snapshot.cluster.stateful_set_spec()?;
    let has_own_volume = spec
        .template
        .spec
        .has_persistent_volume(&snapshot.names.container, &snapshot.names.data_dir);
    if spec.template.spec.containers.is_empty()
        || !spec.volume_claim_templates.is_empty()
        || has_own_volume
    {
        return None;
    }

    let migrate = snapshot.profile.side_by_side();
    let title = "the brokers store their data in their pods, so deleting a pod deletes its data";
    let finding = Finding::warning(ErrorCode::Ephemeral, title)
        .evidence(format!("{} is not on a persistent volume", snapshot.names.data_dir))
        .fix(Fix::operation(migrate).note("moves the messages to brokers with volumes"))
        .caution("until this is fixed, a broker loses its messages whenever its pod is replaced");
    Some(finding)
}

fn has_no_volume(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let Some(claim) = &broker.claim else { return false };

    let waits_for_claim = should_be_scheduled(snapshot, broker)
        && scheduler_message(broker)
            .is_some_and(|message| message.to_lowercase().contains("persistentvolumeclaim"));
    claim.status.phase == "Lost" || (claim.status.phase == "Pending" && waits_for_claim)
}

/// The scheduler's reason for not placing the pod.
fn scheduler_message(broker: &BrokerSnapshot) -> Option<&String> {
    match &broker.pod.state {
        PodState::Unschedulable(message) => Some(message),
        _ => None,
    }
}

fn should_be_scheduled(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    broker.pod_age(snapshot).is_none_or(|age| age > SCHEDULING)
}
