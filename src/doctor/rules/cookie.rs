//! Rules for the Erlang cookie. Brokers with different cookies cannot connect to each other.

use std::sync::LazyLock;

use crate::doctor::failure;
use crate::doctor::finding::Finding;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::recovery::last_run;
use crate::tools::pattern::{LogPattern, log_pattern};
use crate::tools::rabbitmq::pod_of;
use crate::tools::secret::Fingerprint;
use crate::tools::timestamp::Timestamp;

static REJECTED: LazyLock<LogPattern> = LazyLock::new(|| {
    log_pattern(
        r"Connection attempt from (disallowed )?node '?(?<node>[^' ]+)'?( rejected\. Invalid challenge reply| \*\*)",
    )
});
static UNREADABLE: LazyLock<LogPattern> = LazyLock::new(|| {
    log_pattern(
        r"Cookie file (?<path>\S+) must be accessible by owner only|Error when reading (?<read>\S+\.erlang\.cookie): \w+|Failed to create cookie file '[^']+': \w+|Too short cookie string|contents do not match RABBITMQ_ERLANG_COOKIE",
    )
});

/// Returns each Erlang cookie that a broker runs with or has on its volume, with its pods. The right cookie comes
/// first: the one that mqctl stores, or else the cookie of most brokers.
fn pods_by_cookie(snapshot: &Snapshot) -> Vec<(String, Vec<&str>)> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for broker in &snapshot.brokers {
        let Some(cookie) = broker.cookie() else { continue };
        match groups.iter_mut().find(|(known, _)| *known == cookie) {
            Some((_, pods)) => pods.push(broker.name()),
            None => groups.push((cookie, vec![broker.name()])),
        }
    }
    let is_stored = |cookie: &str| snapshot.cookies.iter().any(|(_, stored)| stored.is(cookie));
    groups.sort_by_key(|(cookie, pods)| std::cmp::Reverse((is_stored(cookie), pods.len())));
    groups
}

/// Symptom: the log contains `rejected. Invalid challenge reply`, and a broker waits although all others form a
/// cluster.
/// Cause: the broker has another Erlang cookie.
/// Source: RabbitMQ documentation, Clustering Guide, "How Nodes Authenticate to Each Other".
pub(super) fn mismatch(snapshot: &Snapshot) -> Option<Finding> {
    let groups = pods_by_cookie(snapshot);
    let [(right, _), wrong @ ..] = &groups[..] else { return rejected_peer(snapshot) };
    let pods: Vec<&str> = wrong.iter().flat_map(|(_, pods)| pods.iter().copied()).collect();
    if pods.is_empty() {
        return rejected_peer(snapshot);
    }
    let rejected = snapshot.brokers.iter().find_map(|broker| {
        let peer = pod_of(&REJECTED.captures(&broker.log)?["node"]);
        Some(format!("log of {}: connection attempt from {peer} rejected", broker.name()))
    });
    let is_in_secret = snapshot.cookies.iter().any(|(place, stored)| *place == "mqctl's Secret" && stored.is(right));
    let fix = if is_in_secret {
        snapshot.kubectl(&["delete", "pod", pods[0]])
    } else {
        format!("mqctl credentials adopt {}", snapshot.profile.name)
    };
    Some(
        wrong_cookie(&pods)
            .evidence_lines(groups.iter().map(|(cookie, pods)| format!("{cookie}: {}", pods.join(", "))))
            .evidence_lines(rejected)
            .fix(fix),
    )
}

fn wrong_cookie(pods: &[&str]) -> Finding {
    let title = format!("{} cannot connect to the other brokers: different Erlang cookie", pods.join(", "));
    Finding::error(ErrorCode::Cookie, title)
        .subjects(pods.iter().copied())
        .risk("none; do not delete a volume for this")
}

/// Finds a wrong cookie that could not be read, by the log of a broker that rejected a connection.
fn rejected_peer(snapshot: &Snapshot) -> Option<Finding> {
    snapshot.brokers.iter().find_map(|broker| {
        let (line, wrong) = broker.log.lines().rev().find_map(|line| {
            let wrong = broker_with_wrong_cookie(snapshot, broker, line)?;
            Some((line, wrong))
        })?;
        let evidence = format!("log of {}: {}", broker.name(), failure::text(line));
        let fix = format!("mqctl credentials verify {}", snapshot.profile.name);
        Some(wrong_cookie(&[wrong.name()]).evidence(evidence).fix(fix))
    })
}

/// Returns the broker with the wrong cookie if this line of the broker's log reports a rejected connection: the one of
/// the two that does not run. Rejected CLI commands say nothing about the brokers.
fn broker_with_wrong_cookie<'a>(
    snapshot: &'a Snapshot,
    broker: &'a BrokerSnapshot,
    line: &str,
) -> Option<&'a BrokerSnapshot> {
    let found = REJECTED.captures(line)?;
    let node = found.name("node")?.as_str();
    let pod = pod_of(node);
    let peer = snapshot.brokers.iter().find(|peer| peer.name() == pod && pod != broker.name())?;
    if node.starts_with("rabbitmqcli") || (broker.cookie().is_some() && peer.cookie().is_some()) {
        return None;
    }
    let wrong = [peer, broker].into_iter().find(|broker| !broker.runs())?;
    // Ignore lines from before the last start, because the pod may have read another cookie since.
    let started = wrong.pod.started.as_deref().and_then(Timestamp::read);
    (last_run::time(line) >= started).then_some(wrong)
}

/// Symptom: a broker stops at once with `must be accessible by owner only` or `eacces`.
/// Cause: the cookie file has the wrong mode or owner, for example after a change of the volume's group; or the cookie
/// is empty.
/// Source: docker-library/rabbitmq issues 318, 571.
pub(super) fn unusable_file(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let evidence = match (failure::event_of_stopped_broker(broker, &UNREADABLE), &broker.probe.cookie_mode) {
        (Some(event), _) => format!("log: {event}"),
        (None, Some(mode)) if !mode.ends_with("00") => {
            format!("the cookie file has mode {mode}; Erlang accepts 400 and 600")
        }
        _ => return None,
    };
    let (pod, when) = (broker.name(), if broker.runs() { " at its next start" } else { "" });
    Some(
        Finding::error(ErrorCode::Cookie, format!("{pod} cannot use its cookie file{when}"))
            .warning_if(broker.runs())
            .evidence(evidence)
            .fix(snapshot.kubectl(&["delete", "pod", pod]))
            .risk("none; the start writes the file again"),
    )
}

/// Symptom: none yet.
/// Cause: a broker will read another cookie at its next start than the one that it runs with, so that every restart
/// removes one broker from the cluster.
/// Source: bitnami/charts templates, which recreate a lost Secret with another cookie.
pub(super) fn file_changed(snapshot: &Snapshot) -> Option<Finding> {
    let groups = pods_by_cookie(snapshot);
    let [(running, _)] = &groups[..] else { return None };
    snapshot.running().next()?;
    let file = |broker: &BrokerSnapshot| {
        let cookie = broker.probe.answer.as_ref()?.cookie_file.as_deref().and_then(Fingerprint::from_hex)?;
        Some((format!("the cookie file of {}", broker.name()), cookie))
    };
    let stored = snapshot.cookies.iter().map(|(place, cookie)| ((*place).to_owned(), cookie.clone()));
    let all = stored.chain(snapshot.running().filter_map(file));
    let (places, evidence): (Vec<String>, Vec<String>) = all
        .filter(|(_, cookie)| !cookie.is(running))
        .map(|(place, cookie)| (place.clone(), format!("{}: {place}", cookie.long())))
        .unzip();
    if places.is_empty() {
        return None;
    }
    let title = format!(
        "the brokers run with another Erlang cookie than the one in {}: the next restart splits the cluster",
        places.join(", ")
    );
    Some(
        Finding::warning(ErrorCode::Cookie, title)
            .evidence(format!("{running}: all running brokers"))
            .evidence_lines(evidence)
            .fix(format!("mqctl credentials adopt {}", snapshot.profile.name))
            .risk("none: the running brokers do not change"),
    )
}
