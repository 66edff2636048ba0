//! Rules for the Erlang cookie. Brokers with different cookies cannot connect to each other.

use std::cmp::Reverse;

use serde_json::json;

use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes::{self, COOKIE_FILE, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, CookieSource, Snapshot, boot_failure};
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::events;
use crate::rabbitmq::log::stamp;
use crate::rabbitmq::pod_of;
use crate::system::secret::Fingerprint;
use crate::system::timestamp::Timestamp;
use crate::text::mqctl;

/// Symptom: the log contains `rejected. Invalid challenge reply`, and one broker keeps waiting
/// while the others form a cluster.
/// Cause: the broker has a different Erlang cookie.
/// Source: RabbitMQ documentation, Clustering Guide, "How Nodes Authenticate to Each Other".
pub(super) fn mismatch(snapshot: &Snapshot) -> Option<Finding> {
    let groups = pods_by_cookie(snapshot);
    if groups.len() < 2 {
        return rejected_peer(snapshot);
    }
    let (right_cookie, _) = &groups[0];
    let pods: Vec<&str> = groups[1..].iter().flat_map(|(_, pods)| pods.iter().copied()).collect();

    let cookies = groups.iter().map(|(cookie, pods)| format!("{cookie}: {}", pods.join(", ")));
    let rejection = snapshot.brokers.iter().find_map(|broker| {
        let peer = pod_of(&Name::CookieRejected.pattern().captures(&broker.logs.current)?["node"]);
        Some(format!("{} log: connection attempt from {peer} rejected", broker.name()))
    });

    let is_in_secret = snapshot
        .cookies
        .iter()
        .any(|(place, stored)| *place == CookieSource::Secret && stored.is(right_cookie));
    let fix = if is_in_secret {
        Fix::delete_pods(&snapshot.target, &[], &[pods[0]])
    } else {
        Fix::operation(mqctl!["credentials", "adopt", snapshot.profile.name])
    };

    Some(wrong_cookie(&pods).evidence_lines(cookies).evidence_lines(rejection).fix(fix))
}

/// Groups the pods by the Erlang cookie that they're using or have on their volume. The correct
/// cookie comes first: the one that mqctl stores or, failing that, the most common one.
fn pods_by_cookie(snapshot: &Snapshot) -> Vec<(String, Vec<&str>)> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for broker in &snapshot.brokers {
        let Some(cookie) = broker.cookie() else { continue };
        match groups.iter_mut().find(|(known, _)| *known == cookie) {
            Some((_, pods)) => pods.push(broker.name()),
            None => groups.push((cookie, vec![broker.name()])),
        }
    }

    groups.sort_by_key(|(cookie, pods)| {
        let is_stored = snapshot.cookies.iter().any(|(_, stored)| stored.is(cookie));
        Reverse((is_stored, pods.len()))
    });
    groups
}

fn wrong_cookie(pods: &[&str]) -> Finding {
    let title =
        format!("{} cannot connect to the other brokers: Erlang cookie mismatch", pods.join(", "));
    Finding::error(ErrorCode::Cookie, title)
        .subjects(pods.iter().copied())
        .caution("do not delete a volume to fix this")
}

/// When a cookie can't be read, infers a mismatch from a rejected connection in a broker's log.
fn rejected_peer(snapshot: &Snapshot) -> Option<Finding> {
    if snapshot.all_brokers_running() {
        return None;
    }

    for broker in &snapshot.brokers {
        for line in broker.logs.current.lines().rev() {
            let Some(wrong) = broker_with_wrong_cookie(snapshot, broker, line) else { continue };

            let finding = wrong_cookie(&[wrong.name()])
                .evidence(format!("{} log: {}", broker.name(), events::without_stamp(line)))
                .fix(Fix::inspect(mqctl!["credentials", "show", snapshot.profile.name]));
            return Some(finding);
        }
    }
    None
}

/// If this log line reports a rejected connection, returns the broker with the wrong cookie,
/// meaning whichever of the two isn't running. Rejected CLI commands say nothing about the brokers.
fn broker_with_wrong_cookie<'a>(
    snapshot: &'a Snapshot,
    broker: &'a BrokerSnapshot,
    line: &str,
) -> Option<&'a BrokerSnapshot> {
    let caller = Name::CookieRejected.pattern().captures(line)?.name("node")?.as_str();
    let pod = pod_of(caller);
    let peer = snapshot.brokers.iter().find(|peer| peer.name() == pod && pod != broker.name())?;
    let are_both_read = broker.cookie().is_some() && peer.cookie().is_some();
    let is_fenced_off = snapshot.cluster.journal.given_up.contains(&pod);
    if caller.starts_with("rabbitmqcli") || are_both_read || is_fenced_off {
        return None;
    }
    let wrong = [peer, broker].into_iter().find(|broker| !broker.runs())?;
    // Ignore lines from before the last start, because the pod may have picked up a different
    // cookie since.
    let started = wrong.pod.started.as_deref().and_then(Timestamp::read);
    (stamp::time(line) >= started).then_some(wrong)
}

/// Symptom: a broker exits immediately with `must be accessible by owner only` or `eacces`.
/// Cause: the cookie file is empty or has the wrong mode or owner, for example because the volume's
/// group changed.
/// Source: docker-library/rabbitmq issues 318, 571.
pub(super) fn unusable_file(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let evidence =
        if let Some(event) = boot_failure::stopped_broker_event(broker, Name::CookieUnusable) {
            format!("log: {event}")
        } else {
            let mode = broker.probe.cookie_mode.as_ref().filter(|mode| !mode.ends_with("00"))?;
            format!("the cookie file has mode {mode}, but Erlang requires 400 or 600")
        };

    let pod = broker.name();
    let title = if broker.runs() {
        format!("{pod} won't be able to use its cookie file after a restart")
    } else {
        format!("{pod} cannot use its cookie file")
    };
    let is_empty = evidence.contains("Too short");
    let finding =
        Finding::error(ErrorCode::Cookie, title).warning_if(broker.runs()).evidence(evidence);

    // Only our own chart is known to rewrite the file for each new pod.
    let new_pod = Fix::delete_pods(&snapshot.target, &[], &[pod]);
    Some(if snapshot.profile.unmanaged().is_none() && snapshot.profile.uses_embedded_chart() {
        finding.fix(new_pod).caution("the file is rewritten on startup")
    } else if is_empty {
        finding
            .possible_causes(["no cookie is configured", "an empty file was left on the volume"])
            .fix(fixes::empty_cookie::replace(snapshot, broker))
    } else {
        let retry = new_pod.note("only helps if the pod sets the file's owner and mode on startup");
        finding.fix(protect_cookie(snapshot, broker).unwrap_or(retry))
    })
}

/// With `fsGroup`, Kubernetes makes every file on a volume group-readable each time it's mounted.
/// Charts undo that in an init container, so this fix adds one. Returns `None` if the pod template
/// already has init containers.
///
/// Source: Kubernetes documentation, Configure a Security Context.
fn protect_cookie(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Fix> {
    let has_init_container =
        snapshot.cluster.pod_spec().is_some_and(|template| !template.init_containers.is_empty());
    if has_init_container || snapshot.profile.unmanaged().is_none() {
        return None;
    }
    let mount = broker.container.volume_mounts.iter().find(|mount| mount.contains(COOKIE_FILE))?;

    let chmod = json!({
        "name": "protect-cookie",
        "image": broker.container.image,
        "command": ["sh", "-c", format!("chmod -f 400 {COOKIE_FILE} || true")],
        "volumeMounts": [mount.manifest()],
    });
    let pod = json!({
        "securityContext": {"fsGroupChangePolicy": "OnRootMismatch"},
        "initContainers": [chmod],
    });
    Some(fixes::apply(snapshot, &[Change::Pod(pod)]))
}

/// Symptom: none yet.
/// Cause: the cookie that a broker will read on its next start differs from the one it's using, so
/// each restart drops a broker from the cluster.
/// Source: bitnami/charts templates, which recreate a lost Secret with a new cookie.
pub(super) fn file_changed(snapshot: &Snapshot) -> Option<Finding> {
    let groups = pods_by_cookie(snapshot);
    let [(in_use, _)] = &groups[..] else { return None };

    let mut others: Vec<(String, Fingerprint)> = Vec::new();
    for (place, cookie) in &snapshot.cookies {
        others.push((place.to_string(), cookie.clone()));
    }
    for broker in snapshot.running() {
        let file = broker.status().and_then(|answer| answer.cookie_file.as_deref());
        if let Some(cookie) = file.and_then(Fingerprint::from_hex) {
            others.push((format!("the cookie file on {}", broker.name()), cookie));
        }
    }
    others.retain(|(_, cookie)| !cookie.is(in_use));
    if others.is_empty() || snapshot.running().next().is_none() {
        return None;
    }

    let places: Vec<&str> = others.iter().map(|(place, _)| place.as_str()).collect();
    let title = format!(
        "the brokers' Erlang cookie differs from the one in {}, so the next restart will \
         split the cluster",
        places.join(", ")
    );
    let finding = Finding::warning(ErrorCode::Cookie, title)
        .evidence(format!("{in_use}: all running brokers"))
        .evidence_lines(others.iter().map(|(place, cookie)| format!("{}: {place}", cookie.long())))
        .fix(Fix::operation(mqctl!["credentials", "adopt", snapshot.profile.name]))
        .caution("the running brokers aren't affected");
    Some(finding)
}
