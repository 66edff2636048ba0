//! Differences between the brokers and the profile: the first user, `guest`, feature flags,
//! versions, and the profile's definitions. Except for the versions, the brokers of a cluster share
//! all of this, so one answer is enough.

use std::collections::BTreeSet;

use super::{Difference, DriftInput, DriftKind, Remedy};
use crate::chart::version::Version;
use crate::definitions::DefinitionsDiff;
use crate::rabbitmq::users::owner_tag;
use crate::rabbitmq::{BrokerStatus, BrokerUser};
use crate::text::mqctl;

const ADMINISTRATOR: &str = "administrator";
const GUEST: &str = "guest";
const NO_SUCH_USER: &str = "no such user";

/// The name of a pod, and the answer of its broker.
type Answer<'a> = (&'a str, &'a BrokerStatus);

pub(super) fn differences(input: &DriftInput<'_>) -> Vec<Difference> {
    let running: Vec<Answer<'_>> =
        input.answers.iter().filter(|(_, answer)| answer.running == Some(true)).copied().collect();
    let mut differences = Vec::new();

    // Feature flags of a newer version cannot be enabled before all brokers run it.
    if let Some(mixed) = mixed_versions(input, &running) {
        differences.push(mixed);
    } else {
        differences.extend(other_version(input, &running));
        differences.extend(feature_flags(input, &running));
    }

    let users = running.iter().find_map(|(pod, answer)| Some((*pod, answer.users.as_deref()?)));
    if let Some((pod, users)) = users {
        differences.extend(first_user(input, pod, users));
        differences.extend(guest(input, pod, users));
        differences.extend(missing_users(input, users));
        differences.extend(removed_users(input, users));
    }

    differences.extend(definitions(input, &running));
    differences
}

/// Reports brokers with different versions, as an interrupted upgrade leaves them.
fn mixed_versions(input: &DriftInput<'_>, running: &[Answer<'_>]) -> Option<Difference> {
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

    let difference = Difference::new(
        DriftKind::Versions,
        input.stateful_set_subject(),
        format!("the brokers run different versions ({})", pods.join(", ")),
        Remedy::upgrade_command(input.profile()),
    );
    Some(difference.between(&input.profile().image.tag, Vec::from_iter(versions).join(", ")))
}

/// Reports that the brokers run another version than the image tag names. A chart may replace the
/// tag by a digest, and an image may contain any version.
fn other_version(input: &DriftInput<'_>, running: &[Answer<'_>]) -> Option<Difference> {
    // During a rollout, the brokers that run may all be old ones.
    if !input.state.stateful_set.as_ref()?.settled {
        return None;
    }

    let tag = &input.profile().image.tag;
    let desired = tag.split(['-', '@']).next().filter(|text| Version::parse(text).is_some())?;
    let actual = running.iter().find_map(|(_, answer)| answer.version.as_deref())?;

    // The tag `4.3` stands for every patch release of that series.
    let mut numbers = desired.split('.').zip(actual.split(['.', '-', '+']));
    if numbers.all(|(desired, actual)| desired == actual) {
        return None;
    }

    let difference = Difference::new(
        DriftKind::Versions,
        input.stateful_set_subject(),
        format!("the brokers run RabbitMQ {actual}, the profile wants {desired}"),
        Remedy::Profile(input.profile().line_for_tag(&tag.replacen(desired, actual, 1))),
    );
    Some(difference.between(desired, actual))
}

fn feature_flags(input: &DriftInput<'_>, running: &[Answer<'_>]) -> Option<Difference> {
    let disabled: BTreeSet<&str> = running
        .iter()
        .filter_map(|(_, answer)| answer.flags_off.as_ref())
        .flatten()
        .map(String::as_str)
        .collect();
    if disabled.is_empty() {
        return None;
    }

    let flags = Vec::from_iter(disabled).join(", ");
    let difference = Difference::new(
        DriftKind::FeatureFlags,
        "featureFlags",
        format!("stable feature flags are disabled ({flags}), and the next version requires them"),
        Remedy::Command(mqctl!["upgrade", input.profile().name, "--enable-feature-flags"].into()),
    );
    Some(difference.between("all stable ones", flags))
}

fn first_user(input: &DriftInput<'_>, pod: &str, users: &[BrokerUser]) -> Option<Difference> {
    // An external authentication backend decides who is an administrator.
    if input.answers.iter().any(|(_, answer)| answer.external_login().is_some()) {
        return None;
    }

    let ctl = mqctl!["ctl", input.profile().name, "--broker", pod, "--"];
    let name = input.profile().credentials.username.as_str();
    let subject = format!("user/{name}");

    let Some(user) = users.iter().find(|user| user.name == name) else {
        let add_user = ctl.args(["add_user", name]);
        let message = format!("the brokers have no user `{name}`");
        let remedy = Remedy::Command(add_user.comment("asks for its password"));
        let difference = Difference::new(DriftKind::User, subject, message, remedy);
        return Some(difference.between(ADMINISTRATOR, NO_SUCH_USER));
    };
    if user.tags.iter().any(|tag| tag == ADMINISTRATOR) {
        return None;
    }

    let set_tags = ctl.args(["set_user_tags", name, ADMINISTRATOR]);
    let message = format!("user `{name}` is not an administrator");
    let difference =
        Difference::new(DriftKind::User, subject, message, Remedy::Command(set_tags.into()));
    Some(difference.between(ADMINISTRATOR, user.tags.join(", ")))
}

/// Reports the user `guest`. Its password is well known, and the built-in chart lets it log in from
/// everywhere.
fn guest(input: &DriftInput<'_>, pod: &str, users: &[BrokerUser]) -> Option<Difference> {
    let is_wanted =
        input.profile().credentials.username == GUEST || is_in_definitions(input, GUEST);
    if is_wanted || !users.iter().any(|user| user.name == GUEST) {
        return None;
    }

    let delete_user =
        mqctl!["ctl", input.profile().name, "--broker", pod, "--", "delete_user", GUEST];
    let difference = Difference::new(
        DriftKind::Guest,
        "user/guest",
        "the brokers have the user `guest` with its well-known password",
        Remedy::Command(delete_user.into()),
    );
    Some(difference.between(NO_SUCH_USER, GUEST))
}

/// Reports entries that were added to `users`.
fn missing_users(input: &DriftInput<'_>, existing: &[BrokerUser]) -> Vec<Difference> {
    let mut differences = Vec::new();
    for name in input.profile().users.iter().map(|user| &user.name) {
        if !existing.iter().any(|user| user.name == *name) {
            differences.push(Difference::new(
                DriftKind::MissingUser,
                format!("user/{name}"),
                format!("mqctl has not created `{name}` of `users`"),
                Remedy::upgrade_command(input.profile()),
            ));
        }
    }
    differences
}

/// Reports entries that were removed from `users`. A user that has moved to the definitions file
/// stays.
fn removed_users(input: &DriftInput<'_>, existing: &[BrokerUser]) -> Vec<Difference> {
    let profile = input.profile();
    let owner = owner_tag(&input.release.target);

    let mut differences = Vec::new();
    for BrokerUser { name, tags } in existing {
        let is_desired = *name == profile.credentials.username
            || profile.users.iter().any(|user| user.name == *name)
            || is_in_definitions(input, name);
        if tags.contains(&owner) && !is_desired {
            let difference = Difference::new(
                DriftKind::RemovedUser,
                format!("user/{name}"),
                format!("user `{name}` is no longer in `users`, but can still log in"),
                Remedy::upgrade_command(profile),
            );
            differences.push(difference.between(NO_SUCH_USER, name));
        }
    }
    differences
}

fn is_in_definitions(input: &DriftInput<'_>, user: &str) -> bool {
    input.definitions.as_ref().is_some_and(|definitions| definitions.has_user(user))
}

/// Reports definitions that the brokers lack, or have with other values. The fix is an upgrade,
/// which imports them all: a command for a single one would fail if its virtual host is missing
/// too.
fn definitions(input: &DriftInput<'_>, running: &[Answer<'_>]) -> Vec<Difference> {
    let existing = running.iter().find_map(|(_, answer)| answer.defined.as_ref());
    let (Some(desired), Some(existing)) = (&input.definitions, existing) else {
        return Vec::new();
    };

    let [missing, changed] = DefinitionsDiff::for_restore(desired, &existing.into()).summaries();
    let messages = [
        missing.map(|names| format!("the brokers lack {names} of `definitions`")),
        changed
            .map(|names| format!("the brokers have {names} with other values than `definitions`")),
    ];

    let remedy = Remedy::upgrade_command(input.profile());
    messages
        .into_iter()
        .flatten()
        .map(|message| {
            Difference::new(DriftKind::Definitions, "definitions", message, remedy.clone())
        })
        .collect()
}
