//! The page that `status` prints. Pure.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::last_backup::LastBackup;
use super::queues::{MissingCopies, Queues};
use crate::chart::profile_hint;
use crate::cluster::external_service::{self, ExternalAddress};
use crate::cluster::helm_records::HelmRecords;
use crate::cluster::{ClusterState, Pod, PodState, ScaledToZero};
use crate::credentials::outdated::Outdated;
use crate::error::code::ErrorCode;
use crate::plan::drift::{self, Difference, DriftKind};
use crate::profile::Release;
use crate::terminal::output::{format_age, format_bytes, table};
use crate::terminal::printable;
use crate::tools::helm::HelmRelease;
use crate::tools::kubectl::objects::{Service, VolumeClaim};
use crate::tools::rabbitmq::{self, BrokerStatus, alarm};
use crate::tools::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::tools::verdict::{self, FailedRead, Verdict};

/// The state of the release, as Kubernetes and its brokers report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Running,
    /// Some brokers serve clients, or all do but something is wrong.
    Degraded,
    Starting,
    /// Scaled to zero on purpose.
    Stopped,
    Down,
    NotInstalled,
    /// Another chart has installed the release, and its objects have other names.
    OtherChart,
}

impl State {
    fn word(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Degraded => "degraded",
            Self::Starting => "starting",
            Self::Stopped => "stopped",
            Self::Down => "down",
            Self::NotInstalled => "not installed",
            Self::OtherChart => "other chart",
        }
    }
}

/// The input of the page. The answers are in the order of the pods' names.
pub(crate) struct Page<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: ClusterState,
    pub(crate) records: HelmRecords,
    pub(crate) answers: Vec<Result<BrokerStatus, String>>,
    pub(crate) queues: Queues,
    pub(crate) secrets: &'a SecretStore,
    pub(crate) drift: Vec<Difference>,
    /// Who stopped the cluster by scaling it to zero.
    pub(crate) scaled_to_zero: Option<ScaledToZero>,
    /// Reads without a usable answer.
    pub(crate) failed: Vec<FailedRead>,
    pub(crate) last_backup: LastBackup,
}

impl Page<'_> {
    pub(crate) fn verdict(&self) -> Verdict {
        Verdict::new(self.state() != State::Running, &self.failed)
    }

    fn state(&self) -> State {
        if self.state.stateful_set.is_none() {
            if self.foreign_chart().is_some() { State::OtherChart } else { State::NotInstalled }
        } else if self.running().next().is_some() || self.ready() > 0 {
            if self.is_faulty() { State::Degraded } else { State::Running }
        } else if self.scaled_to_zero.is_some() {
            State::Stopped
        } else if self.state.pods.iter().any(Pod::is_running) {
            State::Starting
        } else {
            State::Down
        }
    }

    fn foreign_chart(&self) -> Option<&str> {
        self.state.foreign_chart(&self.release.profile)
    }

    /// Returns whether at least one fault is certain. A broker that did not answer is not a fault.
    fn is_faulty(&self) -> bool {
        let size = self.answers.len();
        let is_alone = |a: &BrokerStatus| a.up.as_ref().is_some_and(|up| up.len() != size);
        let has_alarm = |a: &BrokerStatus| a.alarms.as_ref().is_some_and(|alarms| !alarms.is_empty());
        self.ready() < size
            || self.answers.iter().flatten().any(|a| a.running == Some(false))
            || self.running().any(|a| is_alone(a) || has_alarm(a))
            || self.queues.has_fault()
            || self.state.rebuild().is_some()
            || self.credentials_agree() == Some(false)
    }

    fn running(&self) -> impl Iterator<Item = &BrokerStatus> {
        self.answers.iter().flatten().filter(|a| a.running == Some(true))
    }

    fn ready(&self) -> usize {
        self.state.ready().count()
    }

    /// Returns whether the profile, the Secret and the brokers have the same secrets, and the brokers accept the login.
    /// Returns `None` if nothing could be compared.
    fn credentials_agree(&self) -> Option<bool> {
        let mut results: Vec<bool> = Vec::new();
        for kind in SecretKind::BOTH {
            let in_cluster = self.state.secret.as_ref().and_then(|secret| secret.get(kind));
            if let Some((ours, theirs)) = self.secrets.get(kind).zip(in_cluster) {
                results.push(ours.fingerprint() == theirs.fingerprint());
            }
        }
        let is_cookie_known = !self.release.profile.is_kept_by_broker(SecretKind::ErlangCookie);
        let cookie = self.secrets.get(SecretKind::ErlangCookie).filter(|_| is_cookie_known).map(Secret::fingerprint);
        for answer in self.running() {
            let running = answer.cookie.as_deref().and_then(Fingerprint::from_hex);
            results.extend(cookie.as_ref().zip(running).map(|(ours, theirs)| *ours == theirs));
            results.extend(answer.login);
        }
        (!results.is_empty()).then(|| !results.contains(&false))
    }

    /// Returns `None` if no broker reported a number, which does not mean zero.
    fn sum(&self, count: impl Fn(&BrokerStatus) -> Option<u64>) -> Option<u64> {
        self.running().filter_map(count).reduce(|all, one| all + one)
    }

    pub(crate) fn to_text(&self) -> String {
        let summary = match self.verdict() {
            Verdict::Unhealthy => format!("unhealthy: {}", self.state().word()),
            verdict => verdict.word().to_owned(),
        };
        let mut lines = vec![format!("{}     {summary}     {}", self.release.target.headline(), self.about())];
        if let Some(chart) = self.foreign_chart() {
            lines.push(format!("the release has chart `{chart}`, which is not the profile's"));
            lines.push(format!("hint: {}", profile_hint(chart)));
        }
        if self.state() == State::NotInstalled {
            lines.extend(self.leftovers());
        } else if self.state() != State::OtherChart {
            for section in [self.brokers(), self.facts()] {
                lines.push(String::new());
                lines.extend(table(&section));
            }
            lines.extend((!self.failed.is_empty()).then(String::new));
        }
        lines.extend(verdict::lines(&self.failed));
        // The page of a stopped or deleted release names its next command already.
        if self.verdict() != Verdict::Healthy && !matches!(self.state(), State::Stopped | State::NotInstalled) {
            lines.push(format!("next: mqctl doctor {}", self.release.profile.name));
        }
        // Everything below the first line is indented, but empty lines stay empty.
        printable::page(lines).replace('\n', "\n  ").replace("\n  \n", "\n\n")
    }

    /// Describes chart, version and revision. An interrupted upgrade leaves two versions. If one broker uses Mnesia,
    /// the cluster does.
    fn about(&self) -> String {
        let versions: BTreeSet<&str> = self.running().filter_map(|a| a.version.as_deref()).collect();
        let versions: Vec<&str> = versions.into_iter().collect();
        let version = if versions.is_empty() { self.release.profile.image.tag.clone() } else { versions.join(" and ") };
        let store = self.running().max_by_key(|a| a.khepri != Some(true));
        let store = store.map_or_else(String::new, |a| format!(" ({})", a.store()));
        let revision = match &self.state.release {
            Some(release) => format!("revision {}, {}", release.revision, release.status),
            None => "no release".to_owned(),
        };
        format!("{} · RabbitMQ {version}{store} · {revision}", self.release.profile.chart_title())
    }

    /// Lists what a deleted release has left, and suggests the next command.
    fn leftovers(&self) -> Vec<String> {
        let (names, name) = (&self.release.names, &self.release.profile.name);
        let mut lines = Vec::new();
        let claims: Vec<&str> = self.state.claims.iter().map(|c| c.metadata.name.as_str()).collect();
        if !claims.is_empty() {
            lines.push(format!("kept volumes: {}", claims.join(", ")));
        }
        if self.state.secret.is_some() {
            lines.push(format!("kept Secret: {}", names.secret));
        }
        if self.external().is_some() {
            lines.push(format!("kept Service: {}", names.external_service));
        }
        lines.extend(self.locked().map(|holder| format!("locked: {holder}")));
        // An interrupted upgrade may have deleted the StatefulSet to recreate it.
        let is_deployed = self.state.release.as_ref().is_some_and(HelmRelease::deployed);
        lines.push(match self.recovery() {
            Some(recovery) => format!("recovery: {recovery}"),
            None if is_deployed && !self.state.pods.is_empty() => {
                format!("the pods run without their StatefulSet: mqctl install {name}")
            }
            None => format!("install it: mqctl install {name}"),
        });
        lines
    }

    /// Returns mqctl's own Service for external clients.
    fn external(&self) -> Option<&Service> {
        self.state.external.as_ref().filter(|service| service.is_managed_by_mqctl())
    }

    /// Describes how external clients connect, or says that the requested Service does not exist yet.
    fn exposed(&self) -> Option<String> {
        match self.external() {
            Some(service) => Some(external_service::describe(service, &self.state.nodes)),
            None if self.release.profile.expose.is_some() => {
                Some(format!("not yet: mqctl expose {}", self.release.profile.name))
            }
            None => None,
        }
    }

    /// Describes the mqctl process that holds the Lease.
    fn locked(&self) -> Option<String> {
        let lease = self.state.lease.as_ref()?;
        let dead = if lease.is_expired { "; this process has ended, so the next command continues" } else { "" };
        Some(format!("by {lease}{dead}"))
    }

    /// Describes an interrupted recovery or rebuild, whose changes are still in place.
    fn recovery(&self) -> Option<String> {
        if self.state.rebuild().is_some() {
            return Some(format!("a rebuild was interrupted: mqctl rebuild {}", self.release.profile.name));
        }
        Some(format!("{} was interrupted: mqctl recover {}", self.state.recovery()?, self.release.profile.name))
    }

    /// Returns the objects in Helm's release records whose API the cluster does not serve.
    fn outdated(&self) -> Vec<String> {
        let all = self.records.unusable.iter().flat_map(|record| &record.removed);
        all.map(|one| format!("{} of {}", one.object, one.api)).collect()
    }

    fn pod(&self, name: &str) -> Option<&Pod> {
        self.state.pods.iter().find(|p| p.name == name)
    }

    fn pod_state(&self, name: &str) -> PodState {
        self.pod(name).map_or(PodState::Missing, |pod| pod.state.clone())
    }

    fn brokers(&self) -> Vec<Vec<String>> {
        let is_scaled_to_zero = self.state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0);
        let mut rows = vec![["broker", "state", "up", "memory", "disk free", "leaders"].map(str::to_owned).to_vec()];
        for (name, answer) in self.release.names.pods.iter().cloned().zip(&self.answers) {
            let state = match self.pod_state(&name) {
                PodState::Missing if is_scaled_to_zero => "stopped".to_owned(),
                state => shortened(&state.to_string()),
            };
            let mut row = vec![name, state];
            if let Ok(answer) = answer {
                let memory = answer.memory.zip(answer.memory_limit);
                let memory = memory.map(|(used, limit)| format!("{} of {}", format_bytes(used), format_bytes(limit)));
                let disk = answer.disk_free.map(format_bytes);
                let leaders = answer.leaders.map(|count| count.to_string());
                row.extend([answer.uptime.map(format_age), memory, disk, leaders].map(or_dash));
            }
            rows.push(row);
        }
        rows
    }

    fn facts(&self) -> Vec<Vec<String>> {
        let name = &self.release.profile.name;
        let mut facts = vec![
            ("queues", or_dash(self.queues.describe())),
            ("messages", or_dash(self.messages())),
            ("credentials", self.credentials()),
            ("last backup", self.last_backup.to_text(name)),
        ];
        facts.splice(2..2, self.queues.describe_largest().map(|text| ("largest", text)));
        if let Some(scaled) = &self.scaled_to_zero {
            facts.extend([
                ("brokers", scaled.to_string()),
                ("start them", self.state.start_command(&self.release.profile)),
            ]);
        } else if let Some(stopped) = self.state.stateful_set.as_ref().and_then(|set| set.stopped.as_ref()) {
            facts.push(("brokers", format!("{stopped}, but only in part: mqctl stop {name}, or mqctl start {name}")));
        }
        facts.extend(self.exposed().map(|text| ("exposed", text)));
        for service in &self.state.open_services {
            let address = external_service::describe(service, &self.state.nodes);
            facts.push(("exposed", format!("{address}, by the chart's Service {}", service.metadata.name)));
        }
        facts.extend(self.locked().map(|text| ("locked", text)));
        facts.extend(self.recovery().map(|text| ("recovery", text)));
        // A missing Service for external clients has its own row.
        let is_shown = |one: &&Difference| one.kind != DriftKind::Exposure || self.external().is_some();
        let headings = std::iter::once("drift").chain(std::iter::repeat(""));
        facts.extend(headings.zip(self.drift.iter().filter(is_shown).map(ToString::to_string)));
        if let Some(object) = self.outdated().first() {
            let fix = format!("mqctl upgrade {name} --repair-record");
            facts.push(("record", format!("Helm cannot use it, because this cluster does not serve {object}: {fix}")));
        }
        // Each broker reports the alarms of the whole cluster.
        let alarms: BTreeSet<&String> = self.running().filter_map(|a| a.alarms.as_ref()).flatten().collect();
        facts.extend(alarms.into_iter().map(|term| ("alarm", alarm::describe(term))));
        if let Some(missing) = &self.queues.missing_copies {
            facts.push(("warning", missing.message.clone()));
            facts.extend(missing.details.iter().map(|line| ("", line.clone())));
            facts.push(("", format!("fix: {}", self.add_members())));
        }
        facts.into_iter().map(|(heading, text)| vec![heading.to_owned(), text]).collect()
    }

    fn add_members(&self) -> String {
        format!("mqctl recover {}", self.release.profile.name)
    }

    fn warnings_json(&self) -> Value {
        let to_json = |MissingCopies { message, details }: &MissingCopies| json!({"code": ErrorCode::QqMembers.to_string(), "message": message, "evidence": details, "fix": self.add_members()});
        self.queues.missing_copies.iter().map(to_json).collect()
    }

    /// Returns how many queues have not reported their messages: their leader is changing, or their broker is down.
    fn uncounted(&self) -> u64 {
        let countable = self.running().filter_map(|a| a.countable).max().unwrap_or(0);
        countable.saturating_sub(self.sum(|a| a.counted).unwrap_or(countable))
    }

    fn messages(&self) -> Option<String> {
        let (ready, unacked) = self.sum(|a| a.ready).zip(self.sum(|a| a.unacked))?;
        let all = format!("{}   ready {ready}   unacked {unacked}", ready + unacked);
        Some(match self.uncounted() {
            0 => all,
            1 => format!("at least {all}   (not counted: 1 queue)"),
            queues => format!("at least {all}   (not counted: {queues} queues)"),
        })
    }

    fn credentials(&self) -> String {
        if let Some(Outdated { problem, hint }) = Outdated::find(&self.release.profile, self.secrets, &self.state) {
            return format!("{problem}; {hint}");
        }
        let external = self.running().find_map(BrokerStatus::external_login);
        match (self.credentials_agree(), external) {
            (Some(false), _) => format!("they differ: mqctl credentials verify {}", self.release.profile.name),
            (_, Some(backends)) => rabbitmq::not_tested(&backends),
            (Some(true), None) if self.running().next().is_none() => {
                "profile and Secret agree; no broker answered".to_owned()
            }
            (Some(true), None) => "profile, Secret and broker agree".to_owned(),
            (None, None) => "not compared: no broker answered".to_owned(),
        }
    }

    pub(crate) fn to_json(&self) -> Value {
        let volume = |claim: &VolumeClaim| {
            let (name, phase) = (&claim.metadata.name, &claim.status.phase);
            json!({"name": name, "size": claim.size(), "phase": phase})
        };
        let names = &self.release.names.pods;
        let nodes = names.iter().zip(&self.answers).map(|(name, answer)| self.node_json(name, answer));
        let release = self.state.release.as_ref();
        let lease = self.state.lease.as_ref();
        let count = |messages: fn(&BrokerStatus) -> Option<u64>| self.sum(messages).filter(|_| self.uncounted() == 0);
        json!({
            "apiVersion": "mqctl/v1", "kind": "Status", "target": &self.release.target, "verdict": self.verdict().word(),
            "state": self.state().word(), "failedReads": self.failed,
            "release": release.map(|r| json!({"revision": r.revision, "status": r.status, "chart": r.chart})),
            "nodes": nodes.collect::<Vec<_>>(),
            "scaledToZero": self.scaled_to_zero.as_ref().map(ScaledToZero::to_json),
            "exposed": self.external().map(|service| self.exposed_json(service)),
            "exposedByChart": self.state.open_services.iter().map(|service| self.exposed_json(service)).collect::<Value>(),
            "lockedBy": lease.map(|l| json!({"holder": l.holder, "since": l.acquired, "dead": l.is_expired})),
            "recovery": self.state.recovery(),
            "rebuildInterrupted": self.state.rebuild().is_some(), "lastBackup": self.last_backup.to_json(),
            "outdatedRecord": self.outdated(),
            "drift": drift::to_json(&self.drift), "warnings": self.warnings_json(),
            "queues": self.queues.total, "queueStates": self.queues.states, "largestQueues": self.queues.largest,
            "messages": {"ready": count(|a| a.ready), "unacked": count(|a| a.unacked)},
            "credentialsAgree": self.credentials_agree(),
            "volumes": self.state.claims.iter().map(volume).collect::<Vec<_>>(),
        })
    }

    fn exposed_json(&self, service: &Service) -> Value {
        let mut json = match ExternalAddress::from_service(service, &self.state.nodes) {
            Some(way) => way.to_json(&self.release.profile.credentials.username),
            None => json!({"type": service.service_type(), "addresses": [], "ports": [], "connections": []}),
        };
        json["sourceRanges"] = json!(service.spec.load_balancer_source_ranges);
        json
    }

    fn node_json(&self, name: &str, answer: &Result<BrokerStatus, String>) -> Value {
        json!({
            "pod": name, "state": self.pod_state(name).to_string(), "restarts": self.pod(name).map(|pod| pod.restarts),
            "broker": answer.as_ref().ok(), "message": answer.as_ref().err(),
        })
    }
}

fn or_dash(value: Option<String>) -> String {
    value.unwrap_or_else(|| "-".to_owned())
}

/// Shortens a long error, which would widen the column for all rows. `-o json` and `doctor` show the whole text.
fn shortened(text: &str) -> String {
    const WIDTH: usize = 70;
    let line = text.lines().next().unwrap_or_default();
    if line.chars().count() <= WIDTH && line == text {
        return line.to_owned();
    }
    line.chars().take(WIDTH - 1).chain(['…']).collect()
}
