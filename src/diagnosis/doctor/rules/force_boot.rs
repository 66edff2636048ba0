//! The rule for a force boot that was left enabled, either by a file on the broker's volume or by a
//! pod setting.

use crate::chart::ChartRef;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::forecast::lint::{ChartSetting, forces_boot};
use crate::diagnosis::outage::evidence::broker_reading::{BrokerReading, MetadataStore};
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::stamp::Stamp;
use crate::text::mqctl;

/// Symptom: after a full shutdown, each broker loads its own copy of the metadata.
/// Cause: force boot is still enabled by a file on the volume, a chart value, or the command left
/// by an interrupted `mqctl force-boot`. The value either sets an environment variable (bitnami) or
/// runs a command before the server (stable).
/// Source: RabbitMQ documentation, rabbitmqctl, `force_boot`; bitnami/charts issue 16081.
pub(super) fn enabled(snapshot: &Snapshot) -> Vec<Finding> {
    let by_file = snapshot.brokers.iter().filter_map(|broker| by_file(snapshot, broker));
    by_file.chain(by_setting(snapshot)).collect()
}

fn by_file(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reading = reading_with_file(broker)?;
    let path = format!("{}/{}/force_load", snapshot.names.data_dir, reading.node);

    let fix = if snapshot.cluster.journal.recovery.is_some() {
        Fix::operation(mqctl!["recover", snapshot.profile.name])
    } else {
        Fix::in_place(snapshot.target.exec(broker.name(), &["rm", &path]))
    };
    Some(still_enabled(&[broker]).evidence(path).fix(fix))
}

fn by_setting(snapshot: &Snapshot) -> Option<Finding> {
    // An unknown chart's command may only run `force_boot` conditionally.
    let is_conditional = snapshot.profile.chart == ChartRef::Unknown;
    let is_in_template = |broker: &BrokerSnapshot| {
        snapshot
            .template_container()
            .is_some_and(|container| forces_boot(container, broker.name(), is_conditional))
    };
    let brokers = snapshot.brokers_where(|broker| {
        let is_forced = is_in_template(broker)
            || forces_boot(&broker.container, broker.name(), is_conditional)
            || is_forced_by_script(&broker.logs.current);
        is_forced && reading_with_file(broker).is_none()
    });

    let place =
        if is_in_template(brokers.first()?) { "the StatefulSet" } else { "the pod or the image" };
    let finding = still_enabled(&brokers).evidence(format!("it's set in {place}"));

    Some(match &snapshot.cluster.journal.recovery {
        Some(recovery) => finding
            .evidence(format!("a recovery ({}) was interrupted", recovery.strategy.word()))
            .fix(Fix::operation(mqctl!["recover", snapshot.profile.name])),
        None => finding.fix(fixes::apply(snapshot, &[Change::Chart(ChartSetting::NoForceBoot, 0)])),
    })
}

/// Returns the broker's reading if its volume contains the `force_load` file.
fn reading_with_file(broker: &BrokerSnapshot) -> Option<&BrokerReading> {
    broker.evidence.reading.as_ref().filter(|reading| reading.force_load)
}

/// This message comes from an image or chart startup script, so it has no broker timestamp.
fn is_forced_by_script(log: &str) -> bool {
    log.lines().any(|line| {
        Name::ForcedBoot.pattern().is_match(line) && Stamp::find(line.as_bytes()).is_none()
    })
}

fn still_enabled(brokers: &[&BrokerSnapshot]) -> Finding {
    let pods = names(brokers);
    let enabled = format!("force boot is still enabled for {}", pods.join(", "));
    let has_khepri =
        brokers.iter().all(|broker| broker.evidence.store() == Some(MetadataStore::Khepri));

    let finding = if has_khepri {
        let title = format!("{enabled}, but has no effect on Khepri");
        Finding::info(ErrorCode::ForcebootOn, title)
    } else {
        let title =
            format!("{enabled}, so the next start will ignore newer metadata on the other brokers");
        Finding::warning(ErrorCode::ForcebootOn, title)
    };
    finding
        .subjects(pods)
        .caution("if it stays enabled, newer queues, users and settings can be lost")
}
