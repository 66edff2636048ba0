//! Creates, changes and deletes the users of applications. No step involves Helm or restarts a pod. Pure.

use std::collections::BTreeSet;

use super::drift::DriftKind;
use super::release_change::ReleaseChange;
use super::{Impact, Step, count};
use crate::cluster::users::UserState;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::Action;
use crate::tools::rabbitmq::connections::{ClientFilter, may_restrict};
use crate::tools::rabbitmq::users::{self, ApplicationUser, ExistingUser, UserReport, VhostPermission};

/// Returns the step for the users that are missing or different. It covers all users if no broker has answered.
///
/// # Errors
/// The broker reports that it cannot have one of the users.
pub(super) fn write(change: &ReleaseChange<'_>) -> Result<Option<Step>, Failure> {
    let Some(UserState { passwords: Some(passwords), report }) = &change.state.users else { return Ok(None) };
    let (desired, target) = (&change.release.profile.users, &change.release.target);
    let report = report.as_ref().ok();
    if let Some(problem) = report.and_then(|report| report.problem.as_ref()) {
        return Err(Failure::before_changes(ExitCode::Mismatch, problem.message()).hint(problem.hint(target)));
    }
    let mut effects = report.map_or_else(Vec::new, |report| new_vhosts(desired, report));
    let mut changed = Vec::new();
    for user in desired {
        let lines = describe_user(user, report, &users::owner_tag(target));
        if !lines.is_empty() {
            changed.push(user.clone());
            effects.extend(lines);
        }
    }
    if changed.is_empty() {
        return Ok(None);
    }

    let restrictions: Vec<String> = changed.iter().flat_map(|user| restrictions_in_use(user, report)).collect();
    let impact = if restrictions.is_empty() { Impact::Modifying } else { Impact::Destructive };
    effects.extend(restrictions);

    let names: Vec<&str> = changed.iter().map(|user| user.name.as_str()).collect();
    let step = Step::new(impact, format!("write {}", count(names.len(), "user")), "needs no restart").effects(effects);
    Ok(Some(
        step.action(Action::WriteUsers(users::write(&changed, passwords)))
            .done(format!("users written: {}", names.join(", "))),
    ))
}

/// Returns the step for the users that mqctl has created and that the profile no longer lists.
pub(super) fn delete(change: &ReleaseChange<'_>) -> Option<Step> {
    let removed = change.drift.iter().filter(|one| one.kind == DriftKind::RemovedUser);
    let names: Vec<&str> = removed.filter_map(|one| one.found.as_deref()).collect();
    if names.is_empty() {
        return None;
    }
    let list = names.join(", ");
    let detail = format!("{list}: no longer in `users`; closes their connections, keeps durable queues");
    let step = Step::destroys(format!("delete {}", count(names.len(), "user")), detail);
    Some(step.run(users::delete(&change.release.target, &names)).done(format!("users deleted: {list}")))
}

pub(super) fn warning(change: &ReleaseChange<'_>) -> Option<String> {
    let Some(state) = &change.state.users else {
        let reason = change.answers().next()?.1.as_ref().err()?;
        let is_unknown = change.answers().all(|(_, answer)| answer.is_err());
        return is_unknown.then(|| format!("no broker answered, so the plan may lack changes of users: {reason}"));
    };
    if let Err(reason) = &state.report {
        if state.passwords.is_none() {
            return Some(format!("{reason}; the plan repairs the brokers and leaves all users as they are"));
        }
        return Some(format!("`users` was not compared with the brokers: {reason}"));
    }
    let backends = change.answers().find_map(|(_, answer)| answer.as_ref().ok()?.external_login())?;
    Some(format!("`users` cannot log in: the brokers use only other authentication backends ({backends})"))
}

fn new_vhosts(desired: &[ApplicationUser], report: &UserReport) -> Vec<String> {
    let vhosts = desired.iter().flat_map(|user| &user.permissions).map(|permission| &permission.vhost);
    let missing = vhosts.filter(|vhost| !report.vhosts.contains(vhost));
    Vec::from_iter(missing.map(|vhost| format!("+ virtual host `{vhost}`")).collect::<BTreeSet<_>>())
}

/// Returns a line for each virtual host in which connected clients of the user may lose access.
fn restrictions_in_use(user: &ApplicationUser, report: Option<&UserReport>) -> Vec<String> {
    let Some(report) = report else { return Vec::new() };
    let existing = report.existing.iter().filter(|other| other.name == user.name);

    let mut lines = Vec::new();
    for old in existing.flat_map(|existing| &existing.permissions) {
        let is_restricted = user.permissions.iter().find(|new| new.vhost == old.vhost).is_none_or(|new| {
            may_restrict(&old.configure, &new.configure)
                || may_restrict(&old.write, &new.write)
                || may_restrict(&old.read, &new.read)
        });
        let clients = ClientFilter { user: Some(user.name.clone()), vhost: Some(old.vhost.clone()) };
        if is_restricted && let Some(usage) = report.connections.describe_use(&clients) {
            lines.push(format!("! user `{}` may lose access in `{}`, and {usage}", user.name, old.vhost));
        }
    }
    lines
}

/// Returns the lines of the plan for one user. There are none if the brokers have it as desired.
fn describe_user(user: &ApplicationUser, report: Option<&UserReport>, owner: &str) -> Vec<String> {
    let existing = report.and_then(|report| report.existing.iter().find(|other| other.name == user.name));
    let name = &user.name;
    let mut lines = Vec::new();
    if let Some(existing) = existing {
        if !existing.login {
            lines.push(format!("~ user `{name}`: password from Secret {}; the old one stops working", user.secret));
        }
        lines.extend(describe_tags(user, existing, owner));
    } else {
        let sign = if report.is_some() { '+' } else { '?' };
        let tags = if user.tags.is_empty() { String::new() } else { format!(", tags [{}]", user.tags.join(", ")) };
        lines.push(format!("{sign} user `{name}`: password from Secret {}{tags}", user.secret));
    }
    lines.extend(describe_permissions(user, existing.map_or(&[], |existing| &existing.permissions)));

    // A new password hands over all that the user may do, so the plan shows the unchanged rest too.
    if let Some(existing) = existing.filter(|_| !lines.is_empty()) {
        if !user.tags.is_empty() && describe_tags(user, existing, owner).is_none() {
            lines.push(format!("= user `{name}`: tags [{}]", user.tags.join(", ")));
        }
        let kept = user.permissions.iter().filter(|permission| existing.permissions.contains(permission));
        lines.extend(kept.map(|one| format!("= user `{name}` in `{}`: {}", one.vhost, patterns(one))));
    }
    lines
}

fn patterns(permission: &VhostPermission) -> String {
    format!("configure '{}', write '{}', read '{}'", permission.configure, permission.write, permission.read)
}

fn describe_tags(user: &ApplicationUser, existing: &ExistingUser, owner: &str) -> Option<String> {
    let old: BTreeSet<&str> = existing.tags.iter().map(String::as_str).filter(|tag| *tag != owner).collect();
    let new: BTreeSet<&str> = user.tags.iter().map(String::as_str).collect();
    if old == new {
        return None;
    }
    let [old, new] = [old, new].map(|tags| Vec::from_iter(tags).join(", "));
    Some(format!("~ user `{}`: tags [{old}] -> [{new}]", user.name))
}

fn describe_permissions(user: &ApplicationUser, existing: &[VhostPermission]) -> Vec<String> {
    let subject = |one: &VhostPermission| format!("user `{}` in `{}`", user.name, one.vhost);
    let mut lines = Vec::new();
    for new in &user.permissions {
        match existing.iter().find(|old| old.vhost == new.vhost) {
            None => lines.push(format!("+ {}: {}", subject(new), patterns(new))),
            Some(old) if old != new => {
                lines.push(format!("~ {}: {} -> {}", subject(new), patterns(old), patterns(new)));
            }
            Some(_) => {}
        }
    }
    for old in existing {
        if !user.permissions.iter().any(|new| new.vhost == old.vhost) {
            lines.push(format!("- {}: {}", subject(old), patterns(old)));
        }
    }
    lines
}
