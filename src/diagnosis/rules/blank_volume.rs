//! Rules for a broker that has lost its volume while the cluster still counts it as a member.

use crate::chart::ChartRef;
use crate::diagnosis::finding::{Finding, pods_do};
use crate::diagnosis::lint::blank_member_risk;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::strategy::{Strategy, evaluate_all, recommended};
use crate::error::code::ErrorCode;
use crate::text::mqctl;

/// Symptom: the init container `peer-check` fails, or each start of one broker does.
/// Cause: the broker's volume is new, and the cluster has not forgotten the broker.
/// Source: rabbitmq-server pull request 16422; seen with 4.2.5 and 4.3.6.
pub(super) fn members(snapshot: &Snapshot) -> Option<Finding> {
    // A broker's own evidence calls it separate only if its log shows the failed join.
    let blank = snapshot
        .brokers_where(|broker| broker.pod.is_blank_member() || broker.evidence.is_separate_broker);
    let pods = names(&blank);
    if pods.is_empty() {
        return None;
    }

    let title = format!(
        "{} a blank volume, and can't start until the cluster has forgotten the old one",
        pods_do(&pods, "has", "have")
    );
    let finding = Finding::error(ErrorCode::BlankVolume, title)
        .subjects(pods.clone())
        .evidence_lines(blank.iter().filter_map(|broker| claim_creation(broker)))
        .evidence(if blank[0].pod.is_blank_member() {
            "the chart holds a blank member back, because its start can harm the others"
        } else {
            "it has never booted from this volume, and times out while it enables feature flags"
        });

    let name = &snapshot.profile.name;
    let options = evaluate_all(&snapshot.evidence, None);
    Some(match recommended(&options) {
        Some(best) if best.strategy == Strategy::Replace => finding
            .fix(mqctl!["recover", name, "--strategy", "replace", "--broker", pods[0]])
            .risk(&best.risk),
        Some(best) => finding.fix(mqctl!["recover", name]).risk(&best.risk),
        None => finding
            .fix(mqctl!["recover", name])
            .risk(format!("the classic queues of {} are lost", pods.join(", "))),
    })
}

fn claim_creation(broker: &BrokerSnapshot) -> Option<String> {
    let metadata = &broker.claim.as_ref()?.metadata;
    Some(format!("claim {} was created at {}", metadata.name, metadata.creation_timestamp))
}

/// Predicts that a lost volume harms the other brokers of a chart that isn't ours. Unlike the image
/// tag that the lint rule reads, the brokers know their version and whether they use Khepri.
pub(super) fn unguarded(snapshot: &Snapshot) -> Option<Finding> {
    let is_builtin = snapshot.profile.chart == ChartRef::Builtin;
    if is_builtin || snapshot.brokers.len() < 2 || !snapshot.all_brokers_run() {
        return None;
    }

    let pod = snapshot.cluster.pod_spec()?;
    let (message, fix) = snapshot.running().find_map(|broker| {
        let status = broker.probe.answer.as_ref().filter(|status| status.khepri == Some(true))?;
        blank_member_risk(pod, status.version.as_deref()?)
    })?;
    Some(Finding::forecast(ErrorCode::BlankVolume, message).fix(fix))
}
