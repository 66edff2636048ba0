//! Rules for applications that haven't caught up with a new password.

use super::first_few;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix, duration};
use crate::error::code::ErrorCode;
use crate::live::applications::Startup;
use crate::live::credentials::old_passwords::Holder;
use crate::rabbitmq::traffic::ClientId;
use crate::system::timestamp::Timestamp;

/// For this many seconds, a new password explains a refusal even if the client started later. It
/// may have its own copy of the old one.
const RECENT: i64 = 24 * 3600;

/// Symptom: none, until a broker restarts and an application can't log in again.
/// Cause: RabbitMQ only checks a password when a client connects.
/// Source: Kubernetes documentation, Distribute Credentials Securely Using Secrets.
pub(crate) fn still_held(snapshot: &Snapshot) -> Vec<Finding> {
    // `refused_logins` reports those that it has already happened to.
    let is_refused = |holder: &&Holder| {
        let mut refused = snapshot.applications.traffic.clients.iter();
        !holder.is_connected
            && refused
                .any(|(id, client)| client.refused_logins > 0 && is_client(snapshot, holder, id))
    };

    let finding = |holder: &Holder| {
        let application = &holder.application;
        let finding = if holder.secret.is_some() {
            let title = format!("{application} will be locked out when it reconnects");
            Finding::warning(ErrorCode::OldPassword, title)
        } else {
            Finding::info(
                ErrorCode::OldPassword,
                format!("{application} may still have an old password"),
            )
        };
        finding
            .about(application)
            .evidence(format!("it {}", holder.describe()))
            .evidence(when(snapshot, &holder.user, holder.changed))
            .fix(fix(snapshot, Some(holder)))
    };
    first_few(snapshot.old_passwords.iter().filter(|it| !is_refused(it)).map(finding).collect())
}

/// The evidence and the fix, if mqctl's change of password is why this client is refused.
pub(crate) fn explain_refusal(
    snapshot: &Snapshot,
    client: &ClientId,
) -> Option<(Vec<String>, Fix)> {
    let change = snapshot.password_changes.iter().find(|change| change.user == client.user)?;
    let holder = snapshot.old_passwords.iter().find(|holder| is_client(snapshot, holder, client));

    let addresses = &snapshot.applications.addresses;
    let startup = addresses.pod(&client.address).and_then(|pod| addresses.startup(pod));
    let is_older = matches!(startup, Some(Startup::Started(start)) if start <= change.time);
    if holder.is_none() && !is_older && snapshot.now.0 - change.time.0 > RECENT {
        return None;
    }

    let mut evidence = vec![when(snapshot, &change.user, change.time)];
    evidence.extend(holder.map(|holder| format!("the application {}", holder.describe())));
    Some((evidence, fix(snapshot, holder)))
}

/// Whether this finding is about refused logins that a change of password explains.
pub(crate) fn explains(snapshot: &Snapshot, finding: &Finding) -> bool {
    let applications = &snapshot.applications;
    finding.code == ErrorCode::LoginRefused
        && applications.traffic.clients.iter().any(|(id, client)| {
            client.refused_logins > 0
                && finding.is_about(&applications.addresses.application(&id.address))
                && explain_refusal(snapshot, id).is_some()
        })
}

fn is_client(snapshot: &Snapshot, holder: &Holder, client: &ClientId) -> bool {
    holder.user == client.user
        && holder.application == snapshot.applications.addresses.application(&client.address)
}

fn when(snapshot: &Snapshot, user: &str, changed: Timestamp) -> String {
    format!("mqctl rotated the password for `{user}` {} ago", duration(snapshot.now.0 - changed.0))
}

fn fix(snapshot: &Snapshot, holder: Option<&Holder>) -> Fix {
    let restart = holder.and_then(|holder| holder.restart(&snapshot.target));
    match (holder.is_some_and(|holder| holder.secret.is_some()), restart) {
        (true, Some(restart)) => Fix::in_place(restart),
        (true, None) => Fix::manual("restart the application"),
        (false, _) => Fix::manual("give the application the new password, and restart it"),
    }
}
