//! Differences between the brokers and the profile: the first user, `guest`, feature flags, versions, and the profile's
//! definitions. Except for the versions, the brokers of a cluster share all of this, so one answer is enough. Pure.

use std::collections::BTreeSet;

use super::{Difference, DriftInput, DriftKind, Remedy};
use crate::chart::version::Version;
use crate::profile::definitions::DefinitionsDiff;
use crate::tools::rabbitmq::users::owner_tag;
use crate::tools::rabbitmq::{BrokerStatus, BrokerUser};

pub(super) fn differences(input: &DriftInput<'_>) -> Vec<Difference> {
    let running: Vec<(&str, &BrokerStatus)> =
        input.answers.iter().filter(|(_, answer)| answer.running == Some(true)).copied().collect();
    let mut found = Vec::from_iter(versions(input, &running));
    // Feature flags of a newer version cannot be enabled before all brokers run it.
    if found.is_empty() {
        found.extend(other_version(input, &running));
        found.extend(feature_flags(input, &running));
    }
    if let Some((pod, users)) = running.iter().find_map(|(pod, answer)| Some((*pod, answer.users.as_deref()?))) {
        found.extend(first_user(input, pod, users));
        found.extend(guest(input, pod, users));
        found.extend(application_users(input, users));
    }
    found.extend(definitions(input, &running));
    found
}

/// Reports brokers with different versions, as an interrupted upgrade leaves them.
fn versions(input: &DriftInput<'_>, running: &[(&str, &BrokerStatus)]) -> Option<Difference> {
    let mut versions = BTreeSet::new();
    let mut pods = Vec::new();
    for (pod, answer) in running {
        let Some(version) = answer.version.as_deref() else { continue };
        versions.insert(version);
        pods.push(format!("{pod} {version}"));
    }
    if versions.len() < 2 {
        return None;
    }
    let message = format!("the brokers run different versions ({})", pods.join(", "));
    let subject = format!("StatefulSet/{}", input.release.target.stateful_set);
    let remedy = Remedy::Command(format!("mqctl upgrade {}", input.release.profile.name));
    let found = versions.into_iter().collect::<Vec<_>>().join(", ");
    Some(
        Difference::new(DriftKind::Versions, subject, message, remedy).between(&input.release.profile.image.tag, found),
    )
}

/// Reports that the brokers run another version than the image tag names. A chart may replace the tag by a digest, and
/// an image may contain any version.
fn other_version(input: &DriftInput<'_>, running: &[(&str, &BrokerStatus)]) -> Option<Difference> {
    // During a rollout, the brokers that run may all be old ones.
    input.state.stateful_set.as_ref().filter(|set| set.settled)?;
    let profile = &input.release.profile;
    let version = running.iter().find_map(|(_, answer)| answer.version.as_deref())?;

    let desired = profile.image.tag.split(['-', '@']).next().filter(|desired| Version::parse(desired).is_some())?;
    // The tag `4.3` stands for every patch release of that series.
    if desired.split('.').zip(version.split(['.', '-', '+'])).all(|(desired, found)| desired == found) {
        return None;
    }

    let message = format!("the brokers run RabbitMQ {version}, the profile wants {desired}");
    let subject = format!("StatefulSet/{}", input.release.target.stateful_set);
    let remedy = Remedy::Profile(profile.line_for_tag(&profile.image.tag.replacen(desired, version, 1)));
    Some(Difference::new(DriftKind::Versions, subject, message, remedy).between(desired, version))
}

fn feature_flags(input: &DriftInput<'_>, running: &[(&str, &BrokerStatus)]) -> Option<Difference> {
    let off: BTreeSet<&str> =
        running.iter().filter_map(|(_, answer)| answer.flags_off.as_ref()).flatten().map(String::as_str).collect();
    if off.is_empty() {
        return None;
    }
    let off = off.into_iter().collect::<Vec<_>>().join(", ");
    let message = format!("stable feature flags are disabled ({off}), and the next version requires them");
    let remedy = Remedy::Command(format!("mqctl upgrade {} --enable-feature-flags", input.release.profile.name));
    Some(Difference::new(DriftKind::FeatureFlags, "featureFlags", message, remedy).between("all stable ones", off))
}

fn first_user(input: &DriftInput<'_>, pod: &str, users: &[BrokerUser]) -> Option<Difference> {
    const TAG: &str = "administrator";
    let name = input.release.profile.credentials.username.as_str();
    // An external authentication backend decides who is an administrator.
    if input.answers.iter().any(|(_, answer)| answer.external_login().is_some()) {
        return None;
    }
    let (message, remedy, found) = match users.iter().find(|user| user.name == name) {
        None => {
            let command = input.release.target.exec_interactive(pod, &["rabbitmqctl", "add_user", name]);
            let remedy = format!("{command}   # asks for its password");
            (format!("the brokers have no user `{name}`"), remedy, "no such user".to_owned())
        }
        Some(user) if user.tags.iter().any(|tag| tag == TAG) => return None,
        Some(user) => {
            let remedy = input.release.target.exec(pod, &["rabbitmqctl", "set_user_tags", name, TAG]);
            (format!("user `{name}` is not an administrator"), remedy, user.tags.join(", "))
        }
    };
    let subject = format!("user/{name}");
    Some(Difference::new(DriftKind::User, subject, message, Remedy::Command(remedy)).between(TAG, found))
}

/// Reports the user `guest`. Its password is well known, and the built-in chart lets it log in from everywhere.
fn guest(input: &DriftInput<'_>, pod: &str, users: &[BrokerUser]) -> Option<Difference> {
    const GUEST: &str = "guest";
    let is_defined = input.definitions.as_ref().is_some_and(|content| content.has_user(GUEST));
    if is_defined || !users.iter().any(|user| user.name == GUEST) {
        return None;
    }
    let message = "the brokers have the user `guest` with its well-known password";
    let remedy = Remedy::Command(input.release.target.exec(pod, &["rabbitmqctl", "delete_user", GUEST]));
    Some(Difference::new(DriftKind::Guest, "user/guest", message, remedy).between("no such user", GUEST))
}

/// Reports entries that were added to `users` or removed from it. A user that has moved to the definitions file stays.
fn application_users(input: &DriftInput<'_>, existing: &[BrokerUser]) -> Vec<Difference> {
    let (profile, owner) = (&input.release.profile, owner_tag(&input.release.target));
    let difference = |kind, name: &str, message: String| {
        let remedy = Remedy::Command(format!("mqctl upgrade {}", profile.name));
        Difference::new(kind, format!("user/{name}"), message, remedy)
    };
    let mut found = Vec::new();
    for name in profile.users.iter().map(|user| &user.name) {
        if !existing.iter().any(|user| user.name == *name) {
            found.push(difference(DriftKind::MissingUser, name, format!("mqctl has not created `{name}` of `users`")));
        }
    }
    for BrokerUser { name, tags } in existing {
        let is_desired = *name == profile.credentials.username
            || profile.users.iter().any(|user| user.name == *name)
            || input.definitions.as_ref().is_some_and(|content| content.has_user(name));
        if tags.contains(&owner) && !is_desired {
            let message = format!("user `{name}` is no longer in `users`, but can still log in");
            found.push(difference(DriftKind::RemovedUser, name, message).between("no such user", name));
        }
    }
    found
}

/// Reports definitions that the brokers lack, or have with other values. The fix is an upgrade, which imports them all:
/// a command for a single one would fail if its virtual host is missing too.
fn definitions(input: &DriftInput<'_>, running: &[(&str, &BrokerStatus)]) -> Vec<Difference> {
    let existing = running.iter().find_map(|(_, answer)| answer.defined.as_ref());
    let Some((content, existing)) = input.definitions.as_ref().zip(existing) else { return Vec::new() };
    let [missing, other] = DefinitionsDiff::for_restore(content, &existing.into()).summaries();
    let missing = missing.map(|names| format!("the brokers lack {names} of `definitions`"));
    let other = other.map(|names| format!("the brokers have {names} with other values than `definitions`"));
    let to_difference = |message| {
        let remedy = Remedy::Command(format!("mqctl upgrade {}", input.release.profile.name));
        Difference::new(DriftKind::Definitions, "definitions", message, remedy)
    };
    missing.into_iter().chain(other).map(to_difference).collect()
}
