//! The `mqctl doctor` rules. Each is a pure function from the snapshot to its findings.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::diagnosis::doctor::fixes::{refused, risk, rollback, without_profile};
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Finding;
use crate::error::code::ErrorCode;
use crate::rabbitmq::traffic::{ClientId, QueueTraffic};
use Rule::{Application, Broker, Forecast, Queue, Release, Several, Verdict};
use applications::{backlog, connections, consumers, delays, links, losses, old_passwords};

pub(super) use applications::old_passwords::explains as is_explained_by_rotation;
pub(crate) use downgrade::put_image_back;

mod access;
mod alarms;
mod applications;
mod backup;
mod blank_volume;
mod boot;
mod certificate;
mod client_path;
mod cluster;
mod cookie;
mod declared;
mod deletion;
mod deprecated;
mod disk;
mod dns;
mod downgrade;
mod drain;
mod exchanges;
mod exposure;
mod force_boot;
mod helm;
mod image;
mod journal;
mod lint;
mod logged;
mod memory;
mod misread;
pub(crate) mod missing_objects;
mod node_name;
mod not_ready;
mod operator;
mod probes;
mod queues;
mod rejected;
mod release;
mod replaced;
mod scheduling;
mod serving;
mod unused_data;
mod variables;

/// A rule, classified by what it examines.
pub enum Rule {
    /// Examines one broker. The finding is about its pod, unless the rule sets other subjects.
    Broker(fn(&Snapshot, &BrokerSnapshot) -> Option<Finding>),
    /// Examines the whole release.
    Release(fn(&Snapshot) -> Option<Finding>),
    /// Examines the whole release, and may find several problems.
    Several(fn(&Snapshot) -> Vec<Finding>),
    /// Examines one queue, unless the profile ignores it.
    Queue(fn(&Snapshot, &QueueTraffic) -> Option<Finding>),
    /// Examines the clients that have the same workload and user.
    Application(fn(&Snapshot, &[&ClientId]) -> Option<Finding>),
    /// Predicts problems with these codes from a running release's objects. Each lint rule cites
    /// its own source.
    Forecast(&'static [ErrorCode]),
    /// Passes through the `health` problems with these codes, which `status` also shows. The other
    /// `health` problems have dedicated rules that find the root cause.
    Verdict(&'static [ErrorCode]),
}

/// Every rule with its layer.
pub const RULES: &[(Layer, Rule)] = &[
    (Layer::Helm, Release(helm::pending)),
    (Layer::Helm, Release(helm::failed)),
    (Layer::Helm, Release(helm::record_api)),
    (Layer::Helm, Release(helm::other_chart)),
    (Layer::Helm, Release(helm::other_owner)),
    (Layer::Helm, Release(helm::locked)),
    (Layer::Release, Verdict(&[ErrorCode::Journal, ErrorCode::GivenUp])),
    (Layer::Release, Release(journal::recreation)),
    (Layer::Release, Release(journal::unfinished)),
    (Layer::Release, Release(journal::interrupted_recovery)),
    (Layer::Release, Release(operator::not_reconciled)),
    (Layer::Release, Release(release::not_installed)),
    (Layer::Release, Release(release::namespace)),
    (Layer::Release, Release(release::scaled_down)),
    (Layer::Release, Release(release::even_number)),
    (Layer::Release, Release(release::old_template)),
    (Layer::Release, Several(misread::files)),
    (Layer::Admission, Release(missing_objects::referenced)),
    (Layer::Admission, Release(scheduling::admission)),
    (Layer::Scheduling, Verdict(&[ErrorCode::NodeLost])),
    (Layer::Scheduling, Broker(scheduling::volume_pending)),
    (Layer::Scheduling, Release(scheduling::volumes_on_lost_nodes)),
    (Layer::Scheduling, Release(scheduling::unschedulable)),
    (Layer::Scheduling, Release(scheduling::ephemeral)),
    (Layer::Scheduling, Several(logged::node_events)),
    (Layer::Image, Several(image::pull_failed)),
    (Layer::Image, Release(image::withdrawn)),
    (Layer::Image, Release(image::frozen)),
    (Layer::Start, Release(certificate::unusable)),
    (Layer::Start, Release(downgrade::newer_data)),
    (Layer::Start, Release(blank_volume::members)),
    (Layer::Start, Release(cookie::mismatch)),
    (Layer::Start, Broker(cookie::unusable_file)),
    (Layer::Start, Release(cookie::file_changed)),
    (Layer::Start, Release(variables::unexpanded)),
    (Layer::Start, Broker(probes::start_hook)),
    (Layer::Start, Release(dns::no_headless_service)),
    (Layer::Start, Release(dns::wrong_domain)),
    (Layer::Start, Release(declared::hosts::unresolved)),
    (Layer::Start, Broker(rejected::upgrade_lock)),
    (Layer::Start, Broker(deprecated::denied_at_start)),
    (Layer::Start, Broker(rejected::feature_flag)),
    (Layer::Start, Release(rejected::interrupted_migration)),
    (Layer::Boot, Verdict(&[ErrorCode::AppStopped])),
    (Layer::Boot, Broker(disk::full)),
    (Layer::Boot, Broker(disk::unwritable)),
    (Layer::Boot, Broker(serving::frozen)),
    (Layer::Boot, Broker(boot::inconsistent)),
    (Layer::Boot, Broker(cluster::empty_broker)),
    (Layer::Boot, Release(boot::mnesia)),
    (Layer::Boot, Release(boot::khepri_leader)),
    (Layer::Boot, Several(force_boot::enabled)),
    (Layer::Boot, Release(operator::startup_probe)),
    (Layer::Boot, Release(declared::listeners::behind_probes)),
    (Layer::Boot, Broker(probes::kill)),
    (
        Layer::Boot,
        Forecast(&[
            ErrorCode::StaleStart,
            ErrorCode::BootMnesia,
            ErrorCode::KhepriLeader,
            ErrorCode::Dns,
            ErrorCode::ProbeKill,
        ]),
    ),
    (Layer::Cluster, Verdict(&[ErrorCode::Partition, ErrorCode::Frozen])),
    (Layer::Cluster, Verdict(&[ErrorCode::Maintenance, ErrorCode::MetadataStore])),
    (Layer::Cluster, Release(cluster::metadata_lost)),
    (Layer::Cluster, Release(cluster::split)),
    (Layer::Cluster, Release(blank_volume::unguarded)),
    (Layer::Broker, Verdict(&[ErrorCode::Listener, ErrorCode::Loopback])),
    (Layer::Broker, Release(node_name::changing)),
    (Layer::Broker, Verdict(&[ErrorCode::DamagedData, ErrorCode::OtherData])),
    (Layer::Broker, Several(unused_data::databases)),
    (Layer::Broker, Release(unused_data::quorum_queues)),
    (Layer::Broker, Verdict(&[ErrorCode::StreamCoordinator])),
    (Layer::Broker, Several(alarms::raised)),
    (Layer::Broker, Several(memory::shortage)),
    (Layer::Broker, Several(queues::queues)),
    (Layer::Broker, Broker(replaced::volume)),
    (Layer::Broker, Release(replaced::all_volumes)),
    (Layer::Broker, Forecast(&[ErrorCode::Mem])),
    (Layer::Access, Verdict(&[ErrorCode::NoEndpoints])),
    (Layer::Access, Release(declared::services::deleted)),
    (Layer::Access, Release(declared::users::missing)),
    (Layer::Access, Several(declared::plugins::not_running)),
    (Layer::Access, Several(declared::listeners::behind_services)),
    (Layer::Access, Several(client_path::services::obstacles)),
    (Layer::Access, Several(client_path::services::without_pods)),
    (Layer::Access, Release(client_path::services::unserved_plugins)),
    (Layer::Access, Release(client_path::services::bypassed_proxy)),
    (Layer::Access, Several(client_path::policies::blocking)),
    (Layer::Access, Several(client_path::ingresses::misrouted)),
    (Layer::Access, Release(client_path::streams::redirect)),
    (Layer::Access, Release(access::password)),
    (Layer::Access, Several(access::weak_passwords)),
    (Layer::Access, Several(misread::marked_passwords)),
    (Layer::Access, Several(exposure::plaintext)),
    (Layer::Access, Several(access::application_passwords)),
    (Layer::Access, Release(serving::closed_vhosts)),
    (Layer::Access, Several(exchanges::missing_type)),
    (Layer::Access, Broker(probes::readiness)),
    (Layer::Access, Several(deprecated::denied_to_clients)),
    (Layer::Access, Several(certificate::refused_by_clients)),
    (Layer::Access, Forecast(&[ErrorCode::DistOpen])),
    (Layer::Applications, Queue(consumers::unacknowledged)),
    (Layer::Applications, Queue(consumers::redelivery)),
    (Layer::Applications, Several(links::stopped)),
    (Layer::Applications, Queue(backlog::no_consumer)),
    (Layer::Applications, Queue(backlog::slow_consumers)),
    (Layer::Applications, Queue(backlog::dead_letters)),
    (Layer::Applications, Queue(delays::at_most_once)),
    (Layer::Applications, Queue(losses::length_limit)),
    (Layer::Applications, Release(losses::delivery_limit)),
    (Layer::Applications, Several(losses::unroutable)),
    (Layer::Applications, Several(losses::without_culprit)),
    (Layer::Applications, Application(connections::leak)),
    (Layer::Applications, Application(connections::churn)),
    (Layer::Applications, Release(connections::earlier_churn)),
    (Layer::Applications, Application(connections::refused_logins)),
    (Layer::Applications, Several(old_passwords::still_held)),
    (Layer::Deletion, Broker(drain::blocked_eviction)),
    (Layer::Deletion, Broker(drain::waiting_hook)),
    (Layer::Deletion, Broker(deletion::stuck_pod)),
    (Layer::Deletion, Broker(deletion::deleted_claim)),
    (Layer::Deletion, Release(operator::owned_claims)),
    (Layer::Deletion, Release(journal::unfinished_wait)),
    (Layer::Deletion, Release(journal::open_migration)),
    (Layer::Deletion, Release(backup::missing)),
    (Layer::Deletion, Forecast(&[ErrorCode::Grace, ErrorCode::Retention, ErrorCode::NodeName])),
];

/// All findings, with the fixes that are safe to offer and their risks.
pub fn findings(snapshot: &Snapshot) -> Vec<(Layer, Finding)> {
    let mut findings = run_rules(snapshot);
    for (_, finding) in &mut findings {
        rollback::withhold_unsafe(snapshot, &mut finding.fix);
        risk::assess(snapshot, finding);
    }
    merge_shared_fixes(findings)
}

/// Whether a rule finds an error or a failing client.
pub(super) fn is_anything_failing(snapshot: &Snapshot) -> bool {
    snapshot.running().next().is_some()
        && run_rules(snapshot).iter().any(|(_, finding)| finding.is_failing_now())
}

/// The Helm revisions that need a review before [`findings`] can offer them.
pub(super) fn proposed_rollbacks(snapshot: &Snapshot) -> BTreeSet<u32> {
    // With a profile, fixes go through mqctl, whose plans include the review.
    if snapshot.profile.discovered.is_none() || !snapshot.cluster.release.is_present() {
        return BTreeSet::new();
    }
    run_rules(snapshot).iter().flat_map(|(_, finding)| rollback::proposed(&finding.fix)).collect()
}

/// Runs all rules, then adds findings for broker problems that no rule explains.
fn run_rules(snapshot: &Snapshot) -> Vec<(Layer, Finding)> {
    let mut findings = Vec::new();
    for (layer, rule) in RULES {
        findings.extend(rule.apply(snapshot).into_iter().map(|finding| (*layer, finding)));
    }

    // These passes run after the rules, because they only add what's still unexplained.
    let unexplained = not_ready::unexplained(snapshot, &findings);
    for finding in unexplained {
        // Peers wait for a broker with a damaged file, so the file is the root cause.
        let layer = if finding.code == ErrorCode::DamagedData { Layer::Start } else { Layer::Boot };
        findings.push((layer, finding));
    }
    logged::add(snapshot, &mut findings);
    if !findings.iter().any(|(_, finding)| finding.is_failing_now()) {
        let absent = client_path::absent_clients::never_connected(snapshot);
        findings.extend(absent.map(|finding| (Layer::Access, finding)));
    }

    // Finally, adapt the fixes to the user's setup.
    scheduling::offer_recovery(snapshot, &mut findings);
    backup::offer_restore(snapshot, &mut findings);
    for (_, finding) in &mut findings {
        without_profile::adapt(snapshot, finding);
        rollback::offer_way_back(snapshot, finding);
        refused::defer(snapshot, finding);
    }
    findings
}

/// Merges findings that have the same code and are fixed by the same pod change, so that the user
/// only applies it once.
fn merge_shared_fixes(mut findings: Vec<(Layer, Finding)>) -> Vec<(Layer, Finding)> {
    findings.sort_by_key(|(_, finding)| (Reverse(finding.severity), finding.forecast));

    let mut merged: Vec<(Layer, Finding)> = Vec::new();
    for (layer, finding) in findings {
        let changes_pods = finding.fix.replaces_all_pods();
        let first = merged.iter_mut().find(|(_, first)| {
            changes_pods && first.code == finding.code && first.fix == finding.fix
        });

        match first {
            Some((_, first)) => first.absorb(finding),
            None => merged.push((layer, finding)),
        }
    }
    merged
}

impl Rule {
    fn apply(&self, snapshot: &Snapshot) -> Vec<Finding> {
        match self {
            Broker(rule) => snapshot
                .brokers
                .iter()
                .filter_map(|broker| Some(rule(snapshot, broker)?.about(broker.name())))
                .collect(),
            Release(rule) => rule(snapshot).into_iter().collect(),
            Several(rule) => rule(snapshot),
            Queue(rule) => applications::of_queues(snapshot, *rule),
            Application(rule) => connections::of_applications(snapshot, *rule),
            Forecast(codes) => lint::forecasts(snapshot, codes),
            Verdict(codes) => serving::problems(snapshot, codes),
        }
    }
}
