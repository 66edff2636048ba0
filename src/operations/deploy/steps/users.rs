//! Creates, updates and deletes application users. None of these steps involves Helm or restarts a
//! pod.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;

use super::definitions::on_permission_change;
use crate::chart::ResourceNames;
use crate::definitions::harm::OnPermissionChange;
use crate::diagnosis::forecast::drift::DriftKind;
use crate::engine::execution::{CONTINUE, Execution};
use crate::engine::{Danger, Impact, Step, Task, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::credentials::users::UserState;
use crate::operations::credentials::user_passwords;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::request::ChangeRequest;
use crate::profile::Profile;
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::broker::Call;
use crate::rabbitmq::connections::{ClientFilter, may_restrict};
use crate::rabbitmq::users::{
    self, ApplicationUser, ExistingUser, Passwords, UserReport, VhostPermission,
};
use crate::text::Text;
use crate::text::plurals::count;

/// The steps that store the generated passwords, and then write the users.
pub(crate) fn write(change: &ReleaseChange<'_>) -> Result<Vec<Step>, Failure> {
    let ChangeRequest { release, state, .. } = *change.request;
    let Some(UserState { passwords: Some(passwords), generated, report }) = change.users else {
        return Ok(Vec::new());
    };

    let mut steps = user_passwords::store(release, state, generated);
    let Profile { users, credentials, .. } = &release.profile;
    let running = change.statuses().find_map(|status| status.version.as_deref());
    let broker = on_permission_change(change.request, running);
    let report = report.as_ref().ok();
    steps.extend(write_changed(users, passwords, &credentials.username, report, broker)?);
    Ok(steps)
}

/// The existing users whose password this change replaces.
pub(crate) fn with_new_password<'a>(change: &ReleaseChange<'a>) -> Vec<&'a str> {
    let report = change.request.users.and_then(|users| users.report.as_ref().ok());
    let existing = report.into_iter().flat_map(|report| &report.existing);
    existing.filter(|user| !user.login).map(|user| user.name.as_str()).collect()
}

/// The step for users that are missing or out of date. It covers all users if no broker responded.
///
/// # Errors
/// The broker reports a problem with one of the users.
pub(crate) fn write_changed(
    desired: &[ApplicationUser],
    passwords: &Arc<Passwords>,
    administrator: &str,
    report: Option<&UserReport>,
    broker: OnPermissionChange,
) -> Result<Option<Step>, Failure> {
    let target = &passwords.target;
    if let Some(problem) = report.and_then(|report| report.problem.as_ref()) {
        let failure = Failure::before_changes(ErrorKind::Mismatch, problem.message());
        return Err(failure.hint(problem.hint(target)));
    }

    let mut effects =
        report.map_or_else(Vec::new, |report| new_vhosts(desired, administrator, report));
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

    let restrictions: Vec<String> = match report {
        Some(report) => {
            changed.iter().flat_map(|user| restrictions_in_use(user, report, broker)).collect()
        }
        None => Vec::new(),
    };
    let (impact, detail) = if restrictions.is_empty() {
        (Impact::Modifying, "no restart needed")
    } else {
        (Impact::Destructive(Danger::LocksClientsOut), "may lock clients out")
    };
    effects.extend(restrictions);

    let names: Vec<&str> = changed.iter().map(|user| user.name.as_str()).collect();
    let step = Step::new(impact, Verb::CONFIGURE, count(names.len(), "user"), detail)
        .effects(effects)
        .action(WriteUsers(users::write(&changed, passwords, administrator)))
        .done(format!("Configured {}: {}", count(names.len(), "user"), names.join(", ")));
    Ok(Some(step))
}

/// Writes the application users, and fails if the broker reports a problem.
#[derive(Debug)]
struct WriteUsers(Call<UserReport>);

impl Task for WriteUsers {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.0.op(target, &target.first_pod())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let reply = run.run(&self.0.on(target, &target.first_pod()))?;
        let report = self
            .0
            .read(&reply)
            .map_err(|reason| Failure::new(kubectl::kind_of(&reply), reason).hint(CONTINUE))?;

        match report.problem {
            None => Ok(()),
            Some(problem) => Err(Failure::new(ErrorKind::Mismatch, problem.message())
                .hint(problem.hint(target))
                .into()),
        }
    }
}

/// The step for users that mqctl created but the profile no longer lists.
pub(crate) fn delete(change: &ReleaseChange<'_>) -> Option<Step> {
    let names: Vec<&str> = change
        .drift
        .iter()
        .filter(|difference| difference.kind == DriftKind::RemovedUser)
        .filter_map(|difference| difference.actual.as_deref())
        .collect();
    if names.is_empty() {
        return None;
    }

    let list = names.join(", ");
    let detail =
        format!("{list}: no longer in `users`; closes their connections but keeps durable queues");
    let target = &change.release.target;
    let step =
        Step::destroys(Danger::DeletesUsers, Verb::DELETE, count(names.len(), "user"), detail)
            .run(users::delete(target, &names).op(target, &target.first_pod()))
            .done(format!("Deleted {}: {list}", count(names.len(), "user")));
    Some(step)
}

pub(crate) fn warning(change: &ReleaseChange<'_>) -> Option<Text> {
    let warning = match change.users {
        None if change.statuses().next().is_some() => return None,
        None => {
            let reason =
                change.next.answers.iter().find_map(|(_, answer)| answer.as_ref().err())?;
            format!("no broker responded, so the plan may be missing user changes: {reason}")
        }
        Some(UserState { report: Err(reason), passwords: None, .. }) => {
            format!("{reason}; the plan will repair the brokers and leave all users unchanged")
        }
        Some(UserState { report: Err(reason), .. }) => {
            format!("could not compare `users` with the brokers: {reason}")
        }
        Some(UserState { report: Ok(_), .. }) => {
            let backends = change.statuses().find_map(BrokerStatus::external_login)?;
            format!(
                "`users` cannot log in: the brokers only use other authentication backends \
                 ({backends})"
            )
        }
    };
    Some(warning.into())
}

/// Whether the user exists with the tags and permissions that the profile specifies.
pub(crate) fn has_desired_access(
    user: &ApplicationUser,
    report: &UserReport,
    target: &Target,
) -> bool {
    report.existing.iter().any(|existing| {
        existing.name == user.name
            && describe_tags(user, existing, &users::owner_tag(target)).is_none()
            && describe_permissions(user, &existing.permissions).is_empty()
    })
}

fn new_vhosts(
    desired: &[ApplicationUser],
    administrator: &str,
    report: &UserReport,
) -> Vec<String> {
    let lines: BTreeSet<String> = desired
        .iter()
        .flat_map(|user| &user.permissions)
        .map(|permission| &permission.vhost)
        .filter(|vhost| !report.vhosts.contains(vhost))
        .map(|vhost| format!("+ virtual host `{vhost}`, with full access for `{administrator}`"))
        .collect();
    lines.into_iter().collect()
}

/// One line per virtual host in which the user's connected clients may lose access.
fn restrictions_in_use(
    user: &ApplicationUser,
    report: &UserReport,
    broker: OnPermissionChange,
) -> Vec<String> {
    let name = &user.name;
    let existing = report.existing.iter().filter(|other| other.name == *name);

    let mut lines = Vec::new();
    for old in existing.flat_map(|existing| &existing.permissions) {
        let new = user.permissions.iter().find(|new| new.vhost == old.vhost);
        let is_restricted = new.is_none_or(|new| {
            may_restrict(&old.configure, &new.configure)
                || may_restrict(&old.write, &new.write)
                || may_restrict(&old.read, &new.read)
        });

        let clients = ClientFilter { user: Some(name.clone()), vhost: Some(old.vhost.clone()) };
        if is_restricted && let Some(usage) = report.connections.describe_use(&clients) {
            let mut line =
                format!("! user `{name}` may lose access in `{}`, and {usage}", old.vhost);

            // Unlike an import, mqctl's own call only closes connections by deleting a permission.
            if let (None, Some(outcome)) = (new, broker.outcome()) {
                line.push_str(&format!("; {outcome}"));
            }
            lines.push(line);
        }
    }
    lines
}

/// The plan's lines for one user. Empty if the user is up to date.
fn describe_user(user: &ApplicationUser, report: Option<&UserReport>, owner: &str) -> Vec<String> {
    let Some(report) = report else { return describe_new_user(user, '?') };

    match report.existing.iter().find(|other| other.name == user.name) {
        Some(existing) => describe_changed_user(user, existing, owner),
        None => describe_new_user(user, '+'),
    }
}

fn describe_new_user(user: &ApplicationUser, sign: char) -> Vec<String> {
    let mut line = format!("{sign} user `{}`: {}", user.name, user.password);
    if !user.tags.is_empty() {
        line += &format!(", tags [{}]", user.tags.join(", "));
    }

    let mut lines = vec![line];
    lines.extend(describe_permissions(user, &[]));
    lines
}

fn describe_changed_user(
    user: &ApplicationUser,
    existing: &ExistingUser,
    owner: &str,
) -> Vec<String> {
    let name = &user.name;
    let tag_change = describe_tags(user, existing, owner);
    let keeps_tags = tag_change.is_none() && !user.tags.is_empty();

    let mut lines = Vec::new();
    if !existing.login {
        lines.push(format!("~ user `{name}`: {}; the old one will stop working", user.password));
    }
    lines.extend(tag_change);
    lines.extend(describe_permissions(user, &existing.permissions));
    if lines.is_empty() {
        return lines;
    }

    // A new password grants everything that the user can do, so also show the access that isn't
    // changing.
    if keeps_tags {
        lines.push(format!("= user `{name}`: tags [{}]", user.tags.join(", ")));
    }
    for kept in user.permissions.iter().filter(|new| existing.permissions.contains(new)) {
        lines.push(format!("= {}", describe_permission(user, kept)));
    }
    lines
}

/// `owner` is the tag that mqctl marks its users with. The profile doesn't list it.
fn describe_tags(user: &ApplicationUser, existing: &ExistingUser, owner: &str) -> Option<String> {
    let old: BTreeSet<&str> =
        existing.tags.iter().map(String::as_str).filter(|tag| *tag != owner).collect();
    let new: BTreeSet<&str> = user.tags.iter().map(String::as_str).collect();
    if old == new {
        return None;
    }

    let old = Vec::from_iter(old).join(", ");
    let new = Vec::from_iter(new).join(", ");
    Some(format!("~ user `{}`: tags [{old}] -> [{new}]", user.name))
}

fn describe_permissions(user: &ApplicationUser, existing: &[VhostPermission]) -> Vec<String> {
    let mut lines = Vec::new();
    for new in &user.permissions {
        match existing.iter().find(|old| old.vhost == new.vhost) {
            None => lines.push(format!("+ {}", describe_permission(user, new))),
            Some(old) if old != new => {
                lines.push(format!("~ {} -> {}", describe_permission(user, old), patterns(new)));
            }
            Some(_) => {}
        }
    }

    for old in existing {
        if user.permissions.iter().all(|new| new.vhost != old.vhost) {
            lines.push(format!("- {}", describe_permission(user, old)));
        }
    }
    lines
}

fn describe_permission(user: &ApplicationUser, permission: &VhostPermission) -> String {
    format!("user `{}` in `{}`: {}", user.name, permission.vhost, patterns(permission))
}

fn patterns(permission: &VhostPermission) -> String {
    let VhostPermission { configure, write, read, .. } = permission;
    format!("configure '{configure}', write '{write}', read '{read}'")
}
