//! Findings based on running brokers' logs and on node events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use super::applications::blame;
use super::exchanges;
use crate::diagnosis::catalog::discarded::{self, Discarded};
use crate::diagnosis::catalog::search;
use crate::diagnosis::catalog::{self, ComputedFix, Match, Origin};
use crate::diagnosis::doctor::fixes::known_message;
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::client_log::is_ongoing;
use crate::diagnosis::doctor::snapshot::client_log::{RECENT, is_recent};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{ClientEffect, Fix};
use crate::diagnosis::finding::{Finding, Severity, duration};
use crate::diagnosis::lookup::NameKind;
use crate::error::code::ErrorCode;
use crate::live::applications::Applications;
use crate::rabbitmq::log::digest::{covers, readable};
use crate::rabbitmq::log::events;
use crate::rabbitmq::log::stamp;
use crate::rabbitmq::log::trusted::{self, LoggedProblem};
use crate::rabbitmq::traffic::ClientId;
use crate::system::pattern::pattern;
use crate::system::timestamp::Timestamp;
use crate::text::mqctl;
use crate::text::plurals::count;

/// How often a client has to cause a message that can be harmless before it counts as failing.
const REPEATED: usize = 3;
/// The same, for a client that retries so quickly that the log only covers a second or two.
const FLOOD: usize = 30;

/// The name of a queue, a user or a client, which may be different each time.
static QUOTED: LazyLock<Regex> = LazyLock::new(|| pattern(r#"'[^']*'|<<"[^"]*">>"#));

/// Something that a running broker logged.
struct Occurrence<'a> {
    broker: &'a BrokerSnapshot,
    problem: LoggedProblem,
}

/// The occurrences of one catalog message, and its latest match.
struct Group<'a> {
    found: Match,
    occurrences: Vec<Occurrence<'a>>,
}

/// Adds a finding for each recent message, unless a rule has already reported the same event.
pub(super) fn add(snapshot: &Snapshot, findings: &mut Vec<(Layer, Finding)>) {
    let mut groups = losses_at_startup(snapshot);
    let mut unknown = Vec::new();
    for broker in snapshot.running() {
        add_states(snapshot, broker, findings);

        for problem in trusted::logged_problems(&broker.untrusted_logs.current) {
            if !is_recent(&problem.stamp, snapshot.now) {
                continue;
            }
            match catalog::find_at_start(&origins(&problem), &problem.text) {
                Some(found) => add_to_group(&mut groups, found, Occurrence { broker, problem }),
                None if problem.is_about_client => unknown.push(Occurrence { broker, problem }),
                None => {}
            }
        }
    }

    let from_rules = findings.len();
    for group in &groups {
        let message = group.found.message;
        let explains = |finding: &Finding| {
            (finding.code == message.code && !finding.forecast)
                || (message.explained_by.contains(&finding.code)
                    && finding.severity > Severity::Info)
        };
        let mut explaining: Vec<&mut Finding> =
            findings[..from_rules].iter_mut().map(|(_, it)| it).filter(|it| explains(it)).collect();
        if !explaining.is_empty() && confirm(snapshot, group, &mut explaining) {
            continue;
        }

        // RabbitMQ logs some events twice, such as a consumer timeout.
        let new = finding(snapshot, group);
        let mut from_log = findings[from_rules..].iter_mut().map(|(_, it)| it);
        match from_log.find(|it| it.code == ErrorCode::ClientRefused && it.fix == new.fix) {
            Some(first) => first.absorb(new),
            None if message.origin == Origin::Client => findings.push((Layer::Access, new)),
            None => findings.push((Layer::Broker, new)),
        }
    }
    add_unknown_refusals(snapshot, unknown, findings);
}

fn losses_at_startup(snapshot: &Snapshot) -> Vec<Group<'_>> {
    let started_recently =
        snapshot.running().filter(|broker| broker.running_for(snapshot) < discarded::REPORTED_FOR);
    let reports = started_recently
        .flat_map(|broker| discarded::reports(broker.name(), &broker.untrusted_logs.current));

    let mut groups = Vec::new();
    for loss in discarded::losses(reports.collect(), snapshot.brokers.len()) {
        let Discarded { pod, found, problem } = loss;
        let Some(broker) = snapshot.running().find(|it| it.name() == pod) else { continue };
        add_to_group(&mut groups, found, Occurrence { broker, problem });
    }
    groups
}

fn add_to_group<'a>(groups: &mut Vec<Group<'a>>, found: Match, occurrence: Occurrence<'a>) {
    match groups.iter_mut().find(|group| std::ptr::eq(group.found.message, found.message)) {
        Some(group) => {
            group.found = found;
            group.occurrences.push(occurrence);
        }
        None => groups.push(Group { found, occurrences: vec![occurrence] }),
    }
}

/// The kinds of message that this problem may be.
fn origins(problem: &LoggedProblem) -> Vec<Origin> {
    let mut origins = Vec::new();
    origins.extend((problem.is_refusal || problem.is_about_client).then_some(Origin::Client));
    origins.extend((!problem.is_refusal).then_some(Origin::Broker));
    origins
}

/// A message about a state, such as a virtual host being down, only adds to an existing finding,
/// because the log doesn't say when that state ends.
fn add_states(snapshot: &Snapshot, broker: &BrokerSnapshot, findings: &mut [(Layer, Finding)]) {
    let errors = events::errors(&broker.untrusted_logs.current);
    for found in errors.into_iter().filter_map(|error| catalog::find(&[Origin::State], &[error])) {
        if let Some((_, finding)) =
            findings.iter_mut().find(|(_, it)| it.code == found.message.code)
        {
            add_cause(snapshot, broker, &found, finding);
        }
    }
}

fn add_cause(snapshot: &Snapshot, broker: &BrokerSnapshot, found: &Match, finding: &mut Finding) {
    let cause = format!("log: {}", found.cause());
    if finding.evidence.iter().any(|line| line.ends_with(&cause)) {
        return;
    }

    finding.evidence.push(format!("{} {cause}", broker.name()));
    if found.message.computed.is_some() {
        finding.fix = known_message::fix(found, snapshot, broker);
    }
}

/// Tells the findings that explain a message which clients they are failing. Returns whether that
/// accounts for all of those clients.
fn confirm(snapshot: &Snapshot, group: &Group<'_>, findings: &mut [&mut Finding]) -> bool {
    let Group { found, occurrences } = group;
    if found.message.computed == Some(ComputedFix::OwnUser) {
        add_cause(snapshot, occurrences[0].broker, found, findings[0]);
    }

    // Anyone can get refused, which must not put an unrelated finding and its fix first.
    let default_user = format!("user '{}'", snapshot.profile.credentials.username);
    let is_default_user = occurrences.iter().any(|it| it.problem.text.contains(&default_user));
    let applies_to_anyone = |finding: &&mut Finding| match finding.code {
        _ if finding.is_error() => true,
        ErrorCode::CredPvc | ErrorCode::MissingUser => is_default_user,
        ErrorCode::Leak => false,
        _ => true,
    };

    let Some(effect) = group.effect() else { return true };
    let mut is_complete = true;
    for application in failing_applications(snapshot, occurrences, group.threshold()) {
        let is_about = |finding: &&mut Finding| application.iter().any(|it| finding.is_about(it));
        match findings.iter().position(is_about).or(findings.iter().position(applies_to_anyone)) {
            Some(index) => findings[index].mark_failing(effect, application),
            None => is_complete = false,
        }
    }
    is_complete
}

impl Group<'_> {
    fn effect(&self) -> Option<ClientEffect> {
        let message = self.found.message;
        message.client_effect(message.origin == Origin::Client)
    }

    /// How often a client has to cause the message before it counts as failing.
    fn threshold(&self) -> usize {
        match (self.found.message.minor, self.effect()) {
            (false, _) => 1,
            // It takes minutes to miss heartbeats.
            (true, Some(ClientEffect::Disconnected)) => 2,
            (true, _) => REPEATED,
        }
    }
}

/// The workloads that are still running into the problem. `None` stands for clients that aren't
/// known pods.
fn failing_applications(
    snapshot: &Snapshot,
    occurrences: &[Occurrence<'_>],
    threshold: usize,
) -> Vec<Option<String>> {
    let Applications { addresses, traffic, .. } = &snapshot.applications;

    let mut times: BTreeMap<Option<String>, Vec<Timestamp>> = BTreeMap::new();
    for Occurrence { problem, .. } in occurrences {
        let address = problem.address.as_deref().unwrap_or_default();

        // A working application may use a passive declaration to ask whether something exists.
        let may_be_check =
            threshold > 1 && problem.operation.as_ref().is_some_and(|it| it.ends_with(".declare"));
        let mut own = traffic.clients.iter().filter(|(id, _)| id.address == address);
        if may_be_check && own.any(|(_, client)| client.connections > client.idle_connections) {
            continue;
        }

        let application = addresses.pod(address).map(|_| addresses.application(address));
        times.entry(application).or_default().extend(stamp::time(&problem.stamp));
    }

    // A connection pool fails several times in one second, so that only counts once.
    times.retain(|_, times| {
        let seconds: BTreeSet<Timestamp> = times.iter().copied().collect();
        (seconds.len() >= threshold || times.len() >= FLOOD) && is_ongoing(&seconds, snapshot.now)
    });
    times.into_keys().collect()
}

fn finding(snapshot: &Snapshot, group: &Group<'_>) -> Finding {
    let Group { found, occurrences } = group;
    let message = found.message;
    let broker = occurrences[occurrences.len() - 1].broker;

    let new = if message.minor { Finding::info } else { Finding::warning };
    let mut finding =
        with_evidence(snapshot, new(message.code, found.cause()), &found.line, occurrences)
            .possible_causes(&message.possible_causes)
            .fix(known_message::fix(found, snapshot, broker))
            .with_risk(message.risk.clone());

    if let Some(effect) = group.effect() {
        for application in failing_applications(snapshot, occurrences, group.threshold()) {
            finding.mark_failing(effect, application);
        }
    }
    with_lookup(snapshot, broker, found, finding)
}

/// If the message is about a name that the broker didn't know, says which ones it does know.
fn with_lookup(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    found: &Match,
    finding: Finding,
) -> Finding {
    let (vhost, kind) = (found.group("vhost"), found.group("type"));
    let lookup = broker
        .look_up(NameKind::VirtualHost, vhost)
        .or_else(|| broker.look_up(NameKind::ExchangeType, kind));

    match lookup {
        Some(lookup) if lookup.exists() => Finding { possible_causes: Vec::new(), ..finding }
            .evidence(format!("{lookup} now"))
            .fix(Fix::manual("restart the application, unless it retries on its own")),
        _ => {
            let finding = finding.evidence_lines(lookup.map(|it| it.to_string()));
            exchanges::with_plugin(snapshot, broker, kind, finding)
        }
    }
}

/// Quotes the latest occurrence, and says how often it happened and to whom.
fn with_evidence(
    snapshot: &Snapshot,
    finding: Finding,
    quote: &str,
    occurrences: &[Occurrence<'_>],
) -> Finding {
    let Occurrence { broker, problem } = &occurrences[occurrences.len() - 1];

    let mut frequency = count(occurrences.len(), "time");
    if finding.code != ErrorCode::DataLost {
        frequency += &format!(" in the last {} minutes", RECENT / 60);
    }
    if let Some(user) = &problem.user {
        frequency += &format!(", most recently by user `{user}`");
    }

    let mut pods: Vec<&str> = occurrences.iter().map(|it| it.broker.name()).collect();
    pods.dedup();
    let mut clients = Vec::new();
    for Occurrence { problem, .. } in occurrences {
        let user = problem.user.clone().unwrap_or_default();
        clients.extend(problem.address.clone().map(|address| ClientId { address, user }));
    }

    finding
        .subjects(pods)
        .evidence(format!("{} log: {}", broker.name(), readable(quote)))
        .evidence(frequency)
        .evidence_lines(blame(snapshot, "client:", clients.iter().collect()))
}

/// A release that keeps turning clients away isn't just healthy, even if the reason is in no
/// catalog. A client may have written that reason, so it's only quoted and guessed at.
fn add_unknown_refusals(
    snapshot: &Snapshot,
    mut occurrences: Vec<Occurrence<'_>>,
    findings: &mut Vec<(Layer, Finding)>,
) {
    /// Each guess searches the whole catalog.
    const MAX_KINDS: usize = 3;

    // An outage causes all sorts of refusals, which end with it.
    let outage_end = snapshot.brokers.iter().filter_map(|it| it.pod.ready_since()).max();
    occurrences.retain(|it| stamp::time(&it.problem.stamp) >= outage_end);

    let kind = |it: &Occurrence<'_>| QUOTED.replace_all(&it.problem.text, "").into_owned();
    for _ in 0..MAX_KINDS {
        let Some(latest) = occurrences.last().map(kind) else { return };
        let alike: Vec<_> = occurrences.extract_if(.., |it| covers(&kind(it), &latest)).collect();
        let applications = failing_applications(snapshot, &alike, REPEATED);
        if applications.is_empty() {
            continue;
        }

        let quote = &alike[alike.len() - 1].problem.message;
        let guess = search::guess(&[quote]);
        let effect =
            guess.as_ref().map_or(Some(ClientEffect::Refused), |it| it.message.client_effect(true));
        let Some(effect) = effect else { continue };

        // A guess may not promote advice, because that would put its fix first.
        let code = guess.as_ref().map(|guess| guess.message.code);
        let explaining = findings.iter().position(|(_, finding)| {
            Some(finding.code) == code
                && (finding.is_error() || finding.code == ErrorCode::Deprecated)
        });
        let index = explaining.unwrap_or_else(|| {
            let finding =
                Finding::warning(ErrorCode::ClientRefused, "the brokers keep turning clients away");
            let logs = mqctl!["logs", snapshot.profile.name, "--tail", "100"];
            let finding = with_evidence(snapshot, finding, quote, &alike)
                .evidence_lines(guess.as_ref().map(Match::as_guess))
                .fix(Fix::inspect(logs));
            findings.push((Layer::Access, finding));
            findings.len() - 1
        });

        for application in applications {
            findings[index].1.mark_failing(effect, application);
        }
    }
}

/// One finding for each known message in the recent events of a broker's node.
pub(super) fn node_events(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for event in snapshot.cluster.known_events().iter().filter(|event| event.is_about_node()) {
        let node = &event.involved_object.name;
        let brokers = snapshot.brokers_where(|broker| broker.pod.node.as_ref() == Some(node));
        let (Some(broker), Some(age)) = (brokers.first(), snapshot.age(event.time())) else {
            continue;
        };
        let Some(found) = catalog::find(&[Origin::Node], &[event.one_line_message()]) else {
            continue;
        };

        let pods = names(&brokers);
        let title = format!("node {node} (hosting {}) {}", pods.join(", "), found.cause());
        if age < RECENT && findings.iter().all(|known| known.title != title) {
            let finding = Finding::warning(found.message.code, title)
                .subjects(pods)
                .evidence(format!("Kubernetes, {} ago: {}", duration(age), found.line))
                .fix(known_message::fix(&found, snapshot, broker))
                .with_risk(found.message.risk.clone());
            findings.push(finding);
        }
    }
    findings
}
