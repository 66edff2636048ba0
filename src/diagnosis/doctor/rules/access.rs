//! Rules for rejected and weak passwords.

use super::cluster::is_empty_broker;
use super::declared::users;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes::password;
use crate::diagnosis::doctor::fixes::{definitions, git};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::ClientEffect;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::users::{ApplicationUser, GUEST};
use crate::text::plurals::named;
use crate::text::printable::one_line;
use crate::text::{Command, mqctl};

/// Any further users are only named.
const MAX_WEAK_USERS: usize = 5;

pub(super) const LOCKS_OUT: &str = "clients that use the current password will be locked out";

/// Symptom: logins fail with `invalid credentials`, 401 or `ACCESS_REFUSED`.
/// Cause: a broker reads the password only on first boot and stores it on its volume. The password
/// in the profile or Secret changed after that.
/// Source: RabbitMQ documentation, Access Control, "Default Virtual Host and User".
pub(super) fn password(snapshot: &Snapshot) -> Option<Finding> {
    let pods = names(&snapshot.brokers_where(|broker| refuses_password(snapshot, broker)));
    if pods.is_empty() || users::explains_refusal(snapshot, &snapshot.profile.credentials.username)
    {
        return None;
    }

    if let Some(finding) = password_from_definitions(snapshot) {
        return Some(finding);
    }
    if snapshot.profile.unmanaged().is_some() {
        return default_user_password(snapshot);
    }

    let log_line = snapshot.running().find_map(|broker| {
        let user = &Name::WrongPassword.pattern().captures(&broker.untrusted_logs.current)?["user"];
        Some(format!("{} log: user {user} was refused", broker.name()))
    });
    let finding = Finding::error(ErrorCode::CredPvc, "the brokers reject the profile's password")
        .evidence(format!("rejected by {}", pods.join(", ")))
        .evidence_lines(log_line)
        .subjects(pods)
        .fix(password::regain_access(snapshot))
        .caution("never delete the volumes to change the password");
    Some(finding)
}

/// An import at boot overwrites the password, so a new one wouldn't last.
fn password_from_definitions(snapshot: &Snapshot) -> Option<Finding> {
    let user = &snapshot.profile.credentials.username;
    if user == GUEST {
        return None;
    }

    let file = snapshot.definitions_with_user(user)?;
    let has_password = file.users[user];

    let name = one_line(user);
    let title = if has_password {
        format!("the definitions give `{name}` another password than the pods have, on every boot")
    } else {
        format!("the definitions give `{name}` an empty password on every boot, so it can't log in")
    };
    let fails_probe = snapshot.running().any(BrokerSnapshot::refuses_probe_login);
    let mut finding = Finding::error(ErrorCode::CredPvc, title)
        .warning_if(snapshot.profile.unmanaged().is_some() && !fails_probe)
        .subjects(snapshot.running().map(BrokerSnapshot::name))
        .evidence(format!("the brokers import {file}, which overwrites any `change_password`"))
        .fix(definitions::set_password(snapshot, file, user));
    if has_password {
        return Some(finding.risk(LOCKS_OUT));
    }

    // If there's no other user, the brokers refuse everyone.
    let mut accounts = snapshot.in_service().filter_map(|(_, status)| status.accounts.as_ref());
    if accounts.any(|accounts| accounts.count == 1) {
        finding.mark_failing(ClientEffect::Refused, []);
    }
    Some(finding)
}

/// Symptom: an application gets `ACCESS_REFUSED` with the password in its Secret.
/// Cause: the Secret changed, or a restore brought back an older password.
/// Source: RabbitMQ documentation, Access Control, "Troubleshooting Authentication".
pub(super) fn application_passwords(snapshot: &Snapshot) -> Vec<Finding> {
    let finding = |(user, secret): (&String, &String)| {
        Finding::error(ErrorCode::LoginRefused, format!("`{}` cannot log in", one_line(user)))
            .evidence(format!("the brokers reject the password in Secret {}", one_line(secret)))
            .fix(Fix::operation(mqctl!["upgrade", snapshot.profile.name]))
            .risk("clients that use a different password for this user will be locked out")
    };
    snapshot.refused_users.iter().map(finding).collect()
}

/// Symptom: none, until someone tries the password.
/// Cause: a user has a password from a tutorial.
/// Source: RabbitMQ documentation, Production Deployment Guidelines, "Users".
pub(super) fn weak_passwords(snapshot: &Snapshot) -> Vec<Finding> {
    let Some((broker, users)) = snapshot.open_users() else { return Vec::new() };
    let service = snapshot.cluster.open_services.first().or(snapshot.cluster.external.as_ref());
    let who = if service.is_some() { "anyone outside the cluster" } else { "anyone" };
    let exposure =
        service.map(|it| format!("Service {} is a {}", it.metadata.name, it.service_type()));

    let (listed, others) = users.split_at(users.len().min(MAX_WEAK_USERS));
    let mut findings = Vec::new();
    for user in listed {
        let title = format!("{who} can guess the password for `{}`", one_line(user));
        let finding = Finding::warning(ErrorCode::WeakPassword, title)
            .evidence("it's the username or a well-known default")
            .evidence_lines(exposure.clone())
            .fix(new_password(snapshot, broker, user))
            .risk(LOCKS_OUT);
        findings.push(finding);
    }
    if let Some(last) = findings.pop() {
        let others: Vec<String> =
            others.iter().map(|user| format!("`{}`", one_line(user))).collect();
        let more = (!others.is_empty()).then(|| format!("the same goes for {}", named(&others)));
        findings.push(last.evidence_lines(more));
    }
    findings
}

/// How to give a user another password, so that it lasts.
pub(super) fn new_password(snapshot: &Snapshot, broker: &BrokerSnapshot, user: &str) -> Fix {
    let profile = &snapshot.profile;
    if let Some(file) = snapshot.definitions_with_user(user) {
        return definitions::set_password(snapshot, file, user);
    }

    let rotate = mqctl!["credentials", "rotate", profile.name];
    match profile.users.iter().find(|managed| managed.name == user).map(ApplicationUser::secret) {
        Some(Some(secret)) => Fix::manual(format!("put a new password into Secret {secret}"))
            .then(Fix::operation(mqctl!["upgrade", profile.name])),
        Some(None) => Fix::operation(rotate.args(["--user", user])),
        None if user == profile.credentials.username && profile.discovered.is_none() => {
            match &profile.credentials.password {
                Some(source) => Fix::manual(format!("put a new password into {source}"))
                    .then(Fix::operation(rotate)),
                None => Fix::operation(rotate),
            }
        }
        None => Fix::operation(change_password(snapshot, broker, user))
            .note("prompts for a new password"),
    }
}

fn change_password(snapshot: &Snapshot, broker: &BrokerSnapshot, user: &str) -> Command {
    let ctl = mqctl!["ctl", snapshot.profile.name, "--broker", broker.name(), "--"];
    ctl.args(["change_password", "--", user])
}

/// In a release that mqctl doesn't manage, clients may have their own users, and the default user
/// may have been deleted.
fn default_user_password(snapshot: &Snapshot) -> Option<Finding> {
    let user = &snapshot.profile.credentials.username;
    let broker = snapshot.running().find(|broker| {
        let users = broker.status().and_then(|answer| answer.users.as_ref());
        users.is_some_and(|users| users.iter().any(|known| known.name == *user))
    })?;

    let title = format!("the brokers reject the pods' password for `{}`", one_line(user));
    let change = change_password(snapshot, broker, user);
    let fails_probe = broker.refuses_probe_login();

    let mut causes = [
        "it changed after the first boot, which is the only time that a broker reads it",
        "it ends with a line break, as it does after `echo PASSWORD | base64`",
    ];
    let fix = if let Some(pin) = git::pin_credentials(snapshot, change.clone()) {
        causes[1] =
            "Argo CD generates a new one each time it renders the chart, unless the values set it";
        pin
    } else {
        Fix::operation(change)
            .note("prompts for the password")
            .or(Fix::manual("correct the Secret"))
    };

    let finding = Finding::error(ErrorCode::CredPvc, title)
        .warning_if(!fails_probe)
        .possible_causes(causes)
        .evidence_lines(fails_probe.then_some("the probes are failing because they log in with it"))
        .fix(fix)
        .risk(LOCKS_OUT);
    // People are supposed to change the password for `guest`.
    (user != GUEST).then_some(finding)
}

pub(super) fn refuses_password(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let is_refused = broker.status().is_some_and(|answer| answer.login == Some(false));
    // A broker that lost its users refuses every login.
    let has_users = !broker.evidence.runs_without_metadata() && !is_empty_broker(snapshot, broker);
    broker.runs() && is_refused && has_users
}

/// Whether one of the rules about users already says why this one can't log in.
pub(super) fn explains_refusal(snapshot: &Snapshot, user: &str) -> bool {
    let is_default_user = user == snapshot.profile.credentials.username;
    users::explains_refusal(snapshot, user) || (is_default_user && password(snapshot).is_some())
}
