//! The rule for brokers that refuse the profile's password.

use std::sync::LazyLock;

use super::cluster::is_empty_broker;
use crate::doctor::finding::Finding;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::error::code::ErrorCode;
use crate::tools::pattern::{LogPattern, log_pattern};

static DENIED: LazyLock<LogPattern> = LazyLock::new(|| {
    log_pattern(
        r"(HTTP access denied|PLAIN login refused|AMQPLAIN login refused): user '(?<user>[^']+)' - invalid credentials",
    )
});

/// Symptom: logins fail with `invalid credentials`, 401 or `ACCESS_REFUSED`.
/// Cause: a broker reads the password only at its first boot, and stores it on its volume. The password in the profile
/// or in the Secret was changed later.
/// Source: RabbitMQ documentation, Access Control, "Default Virtual Host and User".
pub(super) fn password(snapshot: &Snapshot) -> Option<Finding> {
    let refuses = |broker: &&BrokerSnapshot| {
        // A broker that lost its users refuses every login.
        let has_users = !broker.evidence.runs_without_metadata() && !is_empty_broker(snapshot, broker);
        has_users && broker.probe.answer.as_ref().is_some_and(|answer| answer.login == Some(false))
    };
    let brokers: Vec<&BrokerSnapshot> = snapshot.running().filter(refuses).collect();
    if brokers.is_empty() {
        return None;
    }
    let pods = names(&brokers);
    let log_line = snapshot.running().find_map(|broker| {
        let user = &DENIED.captures(&broker.untrusted_logs[0])?["user"];
        Some(format!("log of {}: user {user} was refused", broker.name()))
    });
    Some(
        Finding::error(ErrorCode::CredPvc, "the brokers refuse the profile's password")
            .evidence(format!("refused by {}", pods.join(", ")))
            .evidence_lines(log_line)
            .fix(&snapshot.password_fix)
            .risk("none; never delete the volumes to change the password")
            .subjects(pods),
    )
}
