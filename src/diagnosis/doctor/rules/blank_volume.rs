//! Rules for a broker that has lost its volume while the cluster still counts it as a member.

use super::replaced;
use crate::chart::ChartRef;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::diagnosis::forecast::lint::blank_member_risk;
use crate::diagnosis::outage::strategy::{Strategy, recommended};
use crate::error::code::ErrorCode;
use crate::text::mqctl;

/// Symptom: the `peer-check` init container fails, or one broker fails on every start.
/// Cause: the broker's volume is new, and the cluster has not forgotten the broker.
/// Source: rabbitmq-server pull request 16422; seen with 4.2.5 and 4.3.6.
pub(super) fn members(snapshot: &Snapshot) -> Option<Finding> {
    let blank = snapshot.brokers_where(|broker| is_blank_member(snapshot, broker));
    let pods = names(&blank);
    if pods.is_empty() {
        return None;
    }

    let title = format!(
        "{} a blank volume and can't start until the cluster forgets the old one",
        pods_do(&pods, "has", "have")
    );
    let finding = Finding::error(ErrorCode::BlankVolume, title)
        .subjects(pods.clone())
        .evidence_lines(blank.iter().filter_map(|broker| claim_creation(broker)))
        .evidence(if blank[0].pod.is_blank_member() {
            "the chart holds back a blank member, because starting it can harm the others"
        } else {
            "it has never booted from this volume, and fails each time it tries to join"
        });

    let name = &snapshot.profile.name;
    let options = snapshot.strategies();

    // Only `recover` can read the volume of a crashed broker, so it may know a better strategy.
    let is_known = blank.iter().all(|broker| broker.evidence.is_blank());
    let best = if is_known { recommended(&options) } else { None };
    Some(match best {
        Some(best) if best.strategy == Strategy::Replace => finding
            .fix(Fix::operation(mqctl![
                "recover",
                name,
                "--strategy",
                "replace",
                "--broker",
                pods[0]
            ]))
            .risk(&best.risk),
        Some(best) => finding.fix(Fix::operation(mqctl!["recover", name])).risk(&best.risk),
        None => finding
            .fix(Fix::operation(mqctl!["recover", name]))
            .risk(format!("the classic queues on {} are lost", pods.join(", "))),
    })
}

pub(super) fn is_blank_member(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let has_failed_on_new_volume = || {
        broker.evidence.reading.is_none()
            && broker.has_logged(Name::UpgradeLock)
            && replaced::replacement_evidence(snapshot, broker).is_some()
    };

    // The evidence only marks a broker as separate if its log shows the failed join.
    broker.pod.is_blank_member() || broker.evidence.is_separate_broker || has_failed_on_new_volume()
}

fn claim_creation(broker: &BrokerSnapshot) -> Option<String> {
    let metadata = &broker.claim.as_ref()?.metadata;
    Some(format!("claim {} was created at {}", metadata.name, metadata.creation_timestamp))
}

/// Predicts that, with a third-party chart, a lost volume will harm the other brokers. The lint
/// rule only has the image tag to go on, whereas the brokers know their version and whether they
/// use Khepri.
pub(super) fn unguarded(snapshot: &Snapshot) -> Option<Finding> {
    let is_builtin = snapshot.profile.chart == ChartRef::Builtin;
    if is_builtin || snapshot.brokers.len() < 2 || !snapshot.all_brokers_running() {
        return None;
    }

    let pod = snapshot.cluster.pod_spec()?;
    let (message, fix) = snapshot.running().find_map(|broker| {
        let status = broker.status().filter(|status| status.khepri == Some(true))?;
        blank_member_risk(pod, status.version.as_deref()?)
    })?;
    Some(Finding::forecast(ErrorCode::BlankVolume, message).fix(fix))
}
