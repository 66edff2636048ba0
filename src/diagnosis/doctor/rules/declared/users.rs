//! Compares the configured user with the brokers' users and permissions.

use crate::diagnosis::doctor::rules::cluster::is_empty_broker;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Finding, Severity};
use crate::diagnosis::health;
use crate::rabbitmq::setup::Accounts;
use crate::rabbitmq::users::GUEST;

/// Symptom: logins fail even with the password from the Secret.
/// Cause: the user was never created, was deleted, or has no permissions.
/// Source: RabbitMQ documentation, Definitions, "Definition Import at Node Boot Time".
pub(crate) fn missing(snapshot: &Snapshot) -> Option<Finding> {
    let (broker, accounts) = accounts(snapshot)?;
    let user = &accounts.declared;
    // A new cluster may put off importing definitions until all members have joined.
    if snapshot.not_running().any(|peer| peer.is_young(snapshot)) {
        return None;
    }

    let (profile, status) = (&snapshot.profile, broker.status()?);
    let has_profile = profile.discovered.is_none();
    let mut finding = health::missing_user(&profile.name, has_profile, broker.name(), status)?;

    // The name is only a guess if it's `guest`, so the probe may well use another.
    let fails_probe = user.name != GUEST && broker.refuses_probe_login();
    let mut clients = snapshot.applications.traffic.clients.iter();
    let is_in_use = clients.any(|(id, client)| id.user == user.name && client.refused_logins > 0);

    let mut lead_with = |title: &str| {
        let difference = std::mem::replace(&mut finding.title, title.to_owned());
        finding.evidence.insert(0, difference);
    };
    if accounts.count == 0 {
        lead_with("RabbitMQ has no users, so nobody can log in");
    } else if !user.exists && (fails_probe || profile.unmanaged().is_none()) {
        return Some(finding);
    } else if accounts.nobody_has_permissions {
        lead_with("no user has any permissions, so no client can connect");
    } else if user.name == GUEST {
        // People are supposed to remove this user.
        return None;
    } else if is_in_use {
        finding = finding.warning_if(true).evidence("clients are trying to log in as this user");
    } else {
        finding.severity = Severity::Info;
    }
    Some(finding)
}

/// Whether [`missing`] explains why this user is refused, so that no password gets the blame.
pub(crate) fn explains_refusal(snapshot: &Snapshot, username: &str) -> bool {
    let is_absent = accounts(snapshot).is_some_and(|(_, Accounts { count, declared, .. })| {
        *count == 0 || (declared.name == username && !declared.exists)
    });
    is_absent && missing(snapshot).is_some()
}

/// Users are cluster-wide. Other rules cover a broker that has lost all its metadata.
fn accounts(snapshot: &Snapshot) -> Option<(&BrokerSnapshot, &Accounts)> {
    snapshot
        .in_service()
        .filter(|(broker, _)| !broker.evidence.runs_without_metadata())
        .filter(|(broker, _)| !is_empty_broker(snapshot, broker))
        .find_map(|(broker, status)| Some((broker, status.accounts.as_ref()?)))
}
