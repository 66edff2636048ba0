//! Builds a snapshot from the first responses. `collect` adds what takes further calls.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{BrokerSnapshot, CookieSource, Snapshot, client_log};
use crate::diagnosis::health::{ExpectedHealth, Health};
use crate::diagnosis::outage::evidence::Evidence;
use crate::diagnosis::outage::evidence::probe_script::{ProbeResult, TRAFFIC};
use crate::diagnosis::outage::evidence::read_brokers::{self, PodOutput};
use crate::diagnosis::outage::evidence::saved_readings::SavedReadings;
use crate::kube::objects::{self, Kind};
use crate::live::applications::Applications;
use crate::live::client_path::ClientPath;
use crate::live::state::ClusterState;
use crate::live::state::helm_records::HelmRecords;
use crate::profile::{Profile, Release};
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::system::timestamp::Timestamp;

/// The responses from Helm, kubectl and the brokers that a snapshot is built from.
pub struct SnapshotInput {
    pub state: ClusterState,
    /// The objects that `state` was read from.
    pub objects: Vec<Value>,
    pub outputs: PodOutput,
    pub now: Timestamp,
}

impl Snapshot {
    /// `local` contains the secrets from the profile's sources.
    pub fn new(input: SnapshotInput, release: &Release, local: &SecretStore) -> Self {
        let Release { profile, target, names } = release;
        let SnapshotInput { state: mut cluster, objects, outputs, now } = input;

        let pods = read_brokers::all_pods(names, &cluster);
        let readings = read_brokers::parse_outputs(names, pods, &outputs);
        let saved = cluster
            .evidence
            .get()
            .map(SavedReadings::read)
            .filter(|saved| read_brokers::is_current_outage(saved, &readings))
            .unwrap_or_default();

        let mut failed_reads = outputs.failed;
        let mut brokers = Vec::new();
        for (mut reading, output) in readings.into_iter().zip(&outputs.probes) {
            reading.add_cluster_state(now, &cluster);
            reading.attach_last_run();

            // In a crash loop, the container may exit at any moment. A serving broker has no such
            // excuse.
            let output = output.as_ref().filter(|it| reading.runs() || !it.missed_container());

            let mut probe = ProbeResult::default();
            if let Some(output) = output {
                probe = ProbeResult::read(&output.text);
                failed_reads.extend(output.failed_read(&reading.pod, true));
                failed_reads.extend(output.unavailable_facts(&reading.pod));
            }
            brokers.push(BrokerSnapshot::new(reading, probe, names, &cluster, &saved));
        }

        let answers: Vec<_> =
            brokers.iter().filter_map(|broker| Some((broker.name(), broker.status()?))).collect();
        cluster.drop_spent_record(&answers);
        let expected = &ExpectedHealth::of(release);
        let problems =
            Health { expected, target, names, state: &cluster, answers, secrets: local }.problems();

        let has_marked_password = cluster
            .secret
            .iter()
            .chain([local])
            .any(|secrets| secrets.get(SecretKind::Password).is_some_and(Secret::has_mark));

        let workload = if profile.is_deployment() { Kind::Deployment } else { Kind::StatefulSet };
        let services = objects.iter().filter(|object| Kind::of(object) == Some(Kind::Service));
        let evidence = brokers.iter().map(|broker| broker.evidence.clone()).collect();
        Self {
            target: target.clone(),
            raw_set: find_object(&objects, workload, &names.stateful_set)
                .cloned()
                .unwrap_or_default(),
            headless: find_object(&objects, Kind::Service, names.headless_service())
                .and_then(|service| objects::read(service).ok()),
            services: services.cloned().collect(),
            evidence: Evidence::assess(now, evidence),
            applications: applications(&brokers, now),
            records: HelmRecords::default(),
            evictions: Vec::new(),
            missing_references: Vec::new(),
            refused_users: BTreeMap::new(),
            password_changes: Vec::new(),
            old_passwords: Vec::new(),
            client_path: ClientPath::default(),
            boot_definitions: Vec::new(),
            last_change: None,
            manual_edits: None,
            rollback_reviews: BTreeMap::new(),
            correction: None,
            local_password: fingerprint(Some(local), SecretKind::Password),
            marked_users: Vec::from_iter(
                has_marked_password.then(|| profile.credentials.username.clone()),
            ),
            misread_definitions: Vec::new(),
            cookies: stored_cookies(profile, &cluster, local),
            profile: profile.clone(),
            names: names.clone(),
            cluster,
            brokers,
            problems,
            failed_reads,
            now,
        }
    }
}

fn applications(brokers: &[BrokerSnapshot], now: Timestamp) -> Applications {
    let answers = brokers
        .iter()
        .filter_map(|broker| Some((broker.name().to_owned(), broker.probe.traffic.clone()?)));
    let mut applications = Applications::new(TRAFFIC.window, &answers.collect());

    let logs =
        brokers.iter().filter(|broker| broker.runs()).map(|broker| &broker.untrusted_logs.current);
    let refused = logs.flat_map(|log| client_log::refused_logins(log, now));
    applications.traffic.add_logged_refusals(refused.collect());
    applications
}

fn find_object<'a>(objects: &'a [Value], kind: Kind, name: &str) -> Option<&'a Value> {
    objects.iter().find(|object| Kind::of(object) == Some(kind) && objects::name(object) == name)
}

fn stored_cookies(
    profile: &Profile,
    cluster: &ClusterState,
    local: &SecretStore,
) -> Vec<(CookieSource, Fingerprint)> {
    if profile.unmanaged().is_some() {
        return Vec::new();
    }

    let mut cookies = Vec::new();
    for (place, secrets) in
        [(CookieSource::Secret, cluster.secret.as_ref()), (CookieSource::Profile, Some(local))]
    {
        if let Some(cookie) = fingerprint(secrets, SecretKind::ErlangCookie) {
            cookies.push((place, cookie));
        }
    }
    cookies
}

fn fingerprint(secrets: Option<&SecretStore>, kind: SecretKind) -> Option<Fingerprint> {
    secrets?.get(kind).map(Secret::fingerprint)
}
