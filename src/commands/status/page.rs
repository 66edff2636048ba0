//! The page that `status` prints.

use std::collections::BTreeSet;

use super::history;
use super::report::{Phase, StatusReport};
use crate::chart::profile_hint;
use crate::context::Context;
use crate::diagnosis::forecast::drift::{Difference, DriftKind};
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::live::credentials::outdated::Outdated;
use crate::live::failed_read;
use crate::live::journal::Outcome;
use crate::live::state::{PodState, external_service};
use crate::rabbitmq::{self, BrokerStatus};
use crate::text::numbers::format_rate;
use crate::text::plurals::count;
use crate::text::printable::one_line;
use crate::text::{Style, Subcommand, Text, mqctl, text};
use crate::ui::output::{format_age, format_bytes};
use crate::ui::page::{Page, Table};

/// The indentation of everything below the first line.
const INDENT: usize = 2;
/// A longer error would widen the column for every row. `-o json` and `doctor` show it in full.
const MAX_POD_STATE_WIDTH: usize = 70;

/// A heading and its text. The heading is empty if the text continues the fact above.
type Fact = [Text; 2];

fn fact(heading: impl Into<Text>, text: impl Into<Text>) -> Fact {
    [heading.into(), text.into()]
}

impl StatusReport<'_> {
    pub(super) fn page(&self, context: &Context) -> Page {
        let phase = self.phase();
        let mut body = Page::new();

        if let Some(chart) = self.state.foreign_chart(&self.release.profile) {
            body.line(format!("The release uses chart `{chart}`, which doesn't match the profile"));
            body.hint(profile_hint(chart));
        }

        if phase == Phase::NotInstalled {
            body.append(self.leftovers());
        } else if phase != Phase::OtherChart {
            body.blank();
            body.table(self.brokers());
            body.blank();
            if let Some(placement) = self.placement() {
                body.table(placement);
                body.blank();
            }
            body.table(self.facts());
            if !self.failed.is_empty() {
                body.blank();
            }
        }
        body.append(failed_read::page(&self.failed));

        if context.globals.verbose > 0 {
            body.blank();
            body.append(history::page(&self.state, context.now().as_second()));
        }

        // For a stopped or deleted release, the page already suggests a command.
        let has_next_command = matches!(phase, Phase::Stopped | Phase::NotInstalled);
        let has_failed_revision = self.state.release.get().is_some_and(HelmRelease::failed);
        if (self.verdict != HealthVerdict::Healthy || has_failed_revision) && !has_next_command {
            body.labeled(Style::Label, "Next:", mqctl!["doctor", self.release.profile.name]);
        }

        let mut page = Page::from(self.headline());
        page.append(body.indent(INDENT));
        page
    }

    fn headline(&self) -> Text {
        let mut verdict = self.verdict.text();
        if self.verdict == HealthVerdict::Unhealthy {
            verdict.push(format!(": {}", self.phase()));
        }
        text![self.release.target.headline(), "     ", verdict, "     ", self.about()]
    }

    /// Describes the chart, version and revision.
    fn about(&self) -> String {
        let profile = &self.release.profile;

        // An interrupted upgrade leaves two versions running.
        let versions: BTreeSet<&str> =
            self.running().filter_map(|broker| broker.version.as_deref()).collect();
        let version = if versions.is_empty() {
            profile.image.tag.clone()
        } else {
            Vec::from_iter(versions).join(" and ")
        };

        // If any broker still uses Mnesia, so does the cluster.
        let store = match self.running().max_by_key(|broker| broker.khepri != Some(true)) {
            Some(broker) => format!(" ({})", broker.store()),
            None => String::new(),
        };

        let revision = match self.state.release.get() {
            Some(release) => format!("revision {}, {}", release.revision, release.status),
            None if !self.state.release.is_missing() => "revision unknown".to_owned(),
            None if profile.discovered.is_some() || self.state.stateful_set.is_some() => {
                "without Helm".to_owned()
            }
            None => "no release".to_owned(),
        };
        format!("{} · RabbitMQ {version}{store} · {revision}", profile.chart_title())
    }

    /// Lists what a deleted release left behind, and suggests the next command.
    fn leftovers(&self) -> Page {
        let names = &self.release.names;
        let mut page = Page::new();

        let claims: Vec<&str> =
            self.state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
        if !claims.is_empty() {
            page.line(format!("Retained volumes: {}", claims.join(", ")));
        }
        if self.state.secret.is_some() {
            page.line(format!("Retained Secret: {}", names.secret));
        }
        if self.external_service().is_some() {
            page.line(format!("Retained Service: {}", names.external_service));
        }
        if let Some(holder) = self.lease_holder() {
            page.line(format!("Locked {holder}"));
        }

        let install = mqctl!["install", self.release.profile.name];
        let is_deployed = self.state.release.get().is_some_and(HelmRelease::deployed);
        if let Some(unfinished) = self.unfinished() {
            page.line(unfinished.text());
        } else if self.state.is_uninstalled_during_hold() {
            let refusal = self.state.given_up_refusal(&self.release.profile);
            page.line(refusal.message);
            page.lines(refusal.hints.into_iter().map(|hint| text!["Next: ", hint]));
        } else if is_deployed && !self.state.pods.is_empty() {
            page.line("The pods are running without their StatefulSet");
            page.labeled(Style::Label, "Next:", install);
        } else {
            page.lines(
                self.correction
                    .iter()
                    .map(|correction| text!["To correct the profile: ", correction]),
            );
            page.line(text!["To install it: ", install]);
        }
        page
    }

    fn brokers(&self) -> Table {
        let is_scaled_to_zero =
            self.state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0);
        let headings = ["broker", "state", "up", "memory", "disk free", "leaders"];

        let mut rows = vec![headings.map(str::to_owned).to_vec()];
        for (name, answer) in self.release.names.pods.iter().zip(&self.answers) {
            let state = match self.pod_state(name) {
                PodState::Missing if is_scaled_to_zero => "stopped".to_owned(),
                _ if self.state.awaits_replacements()
                    && self.state.journal.given_up.contains(name) =>
                {
                    "given up and held back".to_owned()
                }
                // The usual prefix would push the image name out of the column.
                PodState::ImagePullFailed(message) => shortened(&message),
                state => shortened(&state.to_string()),
            };

            let mut row = vec![name.clone(), state];
            if let Ok(broker) = answer {
                row.extend(measurements(broker).map(or_dash));
            }
            rows.push(row);
        }
        Table::new(rows)
    }

    /// Where the brokers are running, and whether their nodes can be drained. `None` if no pod is
    /// scheduled.
    fn placement(&self) -> Option<Table> {
        let pods = &self.release.names.pods;
        let mut rows = vec![["broker", "node", "zone", "safe to stop"].map(str::to_owned)];

        for pod in pods {
            let Some(node) = self.node_of(pod) else { continue };
            let safety = self.stop_safety(pod);
            let mut answer = safety.to_string();

            let mut neighbors = pods.clone();
            neighbors.retain(|other| other != pod && self.node_of(other) == Some(node));
            if safety.is_safe() == Some(true) && !neighbors.is_empty() {
                answer += &format!("; shares its node with {}", neighbors.join(", "));
            }

            let zone = self.zone_of(pod).unwrap_or("-");
            rows.push([pod.clone(), one_line(node), one_line(zone), answer]);
        }
        (rows.len() > 1).then(|| Table::new(rows))
    }

    fn facts(&self) -> Table {
        let mut facts = vec![
            fact("queues", or_dash(self.queues.describe())),
            fact("messages", or_dash(self.messages())),
        ];
        if let Some(largest) = self.queues.describe_largest() {
            facts.push(fact("largest", largest));
        }
        if let Some(activity) = self.activity() {
            let connections = count(activity.connections, "connection");
            let [incoming, outgoing] = [activity.published, activity.delivered].map(format_rate);
            facts.push(fact(
                "clients",
                format!("{connections}   in {incoming}/s   out {outgoing}/s"),
            ));
        }
        facts.push(fact("credentials", self.credentials()));
        let are_brokers_up = self.running().count() >= self.answers.len().max(1);
        facts.push(fact(
            "last backup",
            self.last_backup.text(&self.release.profile, are_brokers_up),
        ));
        facts.extend(self.stop_facts());
        facts.extend(self.exposure_facts());

        if let Some(holder) = self.lease_holder() {
            facts.push(fact("locked", holder));
        }
        if let Some(unfinished) = self.state.unfinished(&self.release.profile) {
            facts.push(fact("unfinished", unfinished.text()));
        }
        facts.extend(self.drift_facts());
        if let Some(unusable) = self.records.unusable.first() {
            let object = &self.objects_with_removed_apis()[0];
            let problem = format!("Helm can't use it because this cluster doesn't serve {object}");
            facts.push(fact("record", text![problem, ": ", unusable.fix(&self.release.target)]));
        }

        // The broker table already shows which ones aren't ready.
        for problem in self.problems.iter().filter(|problem| problem.code != ErrorCode::NotReady) {
            facts.push(fact(Style::Bad.text("problem"), &problem.title));

            // Only the brokers know of this one, so no row above has its commands.
            let is_in_journal = self.state.unfinished(&self.release.profile).is_some();
            if problem.code == ErrorCode::Unfinished && !is_in_journal {
                facts.push(fact("", text![Style::Label.text("fix:"), " ", &problem.fix]));
            }
        }

        if let Some(missing) = &self.queues.missing_copies {
            facts.push(fact("warning", &missing.message));
            facts.extend(missing.details.iter().map(|line| fact("", line)));
            facts.push(fact("", text![Style::Label.text("fix:"), " ", self.add_members_command()]));
        }
        Table::new(facts)
    }

    fn stop_facts(&self) -> Vec<Fact> {
        let profile = &self.release.profile;
        let Some(scaled) = &self.scaled_to_zero else { return Vec::new() };
        vec![
            fact("brokers", scaled.to_string()),
            fact("to start", self.state.start_command(profile)),
        ]
    }

    /// Describes how external clients connect, or says that the requested Service does not exist
    /// yet.
    fn exposure_facts(&self) -> Vec<Fact> {
        let profile = &self.release.profile;
        let mut facts = Vec::new();

        if let Some(service) = self.external_service() {
            facts.push(fact("exposed", external_service::describe(service, &self.state.nodes)));
        } else if let Some(owner) = &self.state.external_owner {
            let name = &self.release.names.external_service;
            facts.push(fact("exposed", format!("no; Service {name} belongs to {owner}")));
        } else if profile.expose.is_some() {
            facts.push(fact("exposed", text!["not yet; run ", mqctl!["expose", profile.name]]));
        }

        for service in &self.state.open_services {
            let address = external_service::describe(service, &self.state.nodes);
            let name = &service.metadata.name;
            facts.push(fact("exposed", format!("{address}, through the chart's Service {name}")));
        }
        facts
    }

    fn drift_facts(&self) -> Vec<Fact> {
        let mut facts = Vec::new();
        for difference in &self.drift {
            // A missing external Service gets its own row.
            if difference.kind == DriftKind::Exposure && self.external_service().is_none() {
                continue;
            }
            let heading = if facts.is_empty() { "drift" } else { "" };
            facts.push(fact(heading, difference.text()));
        }

        // After a rollback, the profile may still have the change that failed.
        let mut history = self.state.journal.history.iter();
        let last_deploy =
            history.rfind(|it| it.ran(Subcommand::Install) || it.ran(Subcommand::Upgrade));
        if last_deploy.is_some_and(|entry| entry.outcome == Some(Outcome::Failed))
            && self.drift.iter().any(Difference::is_fixed_by_upgrade)
        {
            let show = mqctl!["status", self.release.profile.name, "-v"];
            facts.push(fact(
                "warning",
                text!["the last change failed; before you retry, see ", show],
            ));
        }
        facts
    }

    fn messages(&self) -> Option<String> {
        let ready = self.sum(|broker| broker.ready)?;
        let unacked = self.sum(|broker| broker.unacked)?;
        let delayed = self.sum(|broker| broker.delayed).unwrap_or(0);

        let mut counted =
            format!("{}   ready {ready}   unacked {unacked}", ready + unacked + delayed);
        if delayed > 0 {
            counted += &format!("   delayed {delayed}");
        }

        Some(match self.uncounted_queues() {
            0 => counted,
            queues => format!("at least {counted}   ({} not counted)", count(queues, "queue")),
        })
    }

    fn credentials(&self) -> Text {
        let profile = &self.release.profile;
        if let Some(outdated) = Outdated::find(profile, self.secrets, &self.state) {
            return text![outdated.problem, "; ", outdated.hint];
        }

        let external_backends = self.running().find_map(BrokerStatus::external_login);
        match (self.credentials_agree(), external_backends) {
            (agree, None) if profile.discovered.is_some() => {
                let user = one_line(&profile.credentials.username);
                Text::from(match agree {
                    Some(true) if self.running().any(BrokerStatus::proves_login) => {
                        format!("`{user}` can log in with the password from the pod configuration")
                    }
                    Some(false) => {
                        "the brokers' credentials don't match the pod configuration".to_owned()
                    }
                    _ => "no login was tested".to_owned(),
                })
            }
            (Some(false), _) => {
                text!["mismatch; run ", mqctl!["credentials", "show", profile.name]]
            }
            (_, Some(backends)) => rabbitmq::not_tested(&backends).into(),
            (Some(true), None) if self.running().next().is_none() => {
                "profile and Secret match; not compared with the brokers".into()
            }
            (Some(true), None) => "profile, Secret and brokers match".into(),
            (None, None) => "not compared with the brokers".into(),
        }
    }

    fn lease_holder(&self) -> Option<String> {
        let lease = self.state.lease.as_ref()?;
        Some(if lease.is_expired {
            format!("by {lease}; the lock has expired, so the next command will take it over")
        } else {
            format!("by {lease}")
        })
    }
}

/// The columns `up`, `memory`, `disk free` and `leaders`.
fn measurements(broker: &BrokerStatus) -> [Option<String>; 4] {
    let memory = broker.memory.zip(broker.memory_limit);
    [
        broker.uptime.map(format_age),
        memory.map(|(used, limit)| format!("{} of {}", format_bytes(used), format_bytes(limit))),
        broker.disk_free.map(format_bytes),
        broker.leaders.map(|leaders| leaders.to_string()),
    ]
}

fn or_dash(value: Option<String>) -> String {
    value.unwrap_or_else(|| "-".to_owned())
}

fn shortened(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    if line.chars().count() <= MAX_POD_STATE_WIDTH && line == text {
        return line.to_owned();
    }
    line.chars().take(MAX_POD_STATE_WIDTH - 1).chain(['…']).collect()
}
