//! Drift between the brokers and the profile in the first user, `guest`, feature flags, versions
//! and definitions. All but the versions are cluster-wide, so one broker's response is enough.

use std::collections::BTreeSet;

use super::{Difference, DriftInput, DriftKind, Remedy};
use crate::chart::version::Version;
use crate::definitions::DefinitionsDiff;
use crate::rabbitmq::users::{GUEST, owner_tag};
use crate::rabbitmq::{BrokerStatus, BrokerUser};
use crate::text::mqctl;

const ADMINISTRATOR: &str = "administrator";
const NO_SUCH_USER: &str = "no such user";

/// A pod name and its broker's response.
type Answer<'a> = (&'a str, &'a BrokerStatus);

pub(super) fn differences(input: &DriftInput<'_>) -> Vec<Difference> {
    let running: Vec<Answer<'_>> =
        input.answers.iter().filter(|(_, answer)| answer.running == Some(true)).copied().collect();
    let mut differences = Vec::new();

    // A newer version's feature flags can't be enabled until all brokers are running it.
    if let Some(mixed) = mixed_versions(input, &running) {
        differences.push(mixed);
    } else {
        differences.extend(version_mismatch(input, &running));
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

/// Reports mixed versions, such as after an interrupted upgrade.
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
        format!("the brokers are running different versions ({})", pods.join(", ")),
        Remedy::upgrade_command(input.profile()),
    );
    Some(difference.between(&input.profile().image.tag, Vec::from_iter(versions).join(", ")))
}

/// Reports a running version that doesn't match the image tag. A chart may replace the tag with a
/// digest, and an image may contain any version.
fn version_mismatch(input: &DriftInput<'_>, running: &[Answer<'_>]) -> Option<Difference> {
    // During a rollout, the running brokers may all be old ones.
    if !input.state.stateful_set.as_ref()?.settled {
        return None;
    }

    let tag = &input.profile().image.tag;
    let desired = tag.split(['-', '@']).next().filter(|text| Version::parse(text).is_some())?;
    let actual = running.iter().find_map(|(_, answer)| answer.version.as_deref())?;

    // The tag `4.3` matches any patch release in that series.
    let mut numbers = desired.split('.').zip(actual.split(['.', '-', '+']));
    if numbers.all(|(desired, actual)| desired == actual) {
        return None;
    }

    let difference = Difference::new(
        DriftKind::Versions,
        input.stateful_set_subject(),
        format!("the brokers are running RabbitMQ {actual}, but the profile specifies {desired}"),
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
        format!("stable feature flags are disabled ({flags}), but the next version requires them"),
        Remedy::Command(mqctl!["upgrade", input.profile().name, "--enable-feature-flags"].into()),
    );
    Some(difference.between("all stable flags", flags))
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
        let doctor = mqctl!["doctor", input.profile().name];
        let message = format!("user `{name}` doesn't exist on the brokers");
        let remedy = Remedy::Command(doctor.comment("prints the commands that create it"));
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

/// Reports the `guest` user. Its password is well known, and the built-in chart lets it log in from
/// anywhere.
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
        "the default user `guest` exists, and its password is well known",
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
                format!("user `{name}` is listed in `users`, but hasn't been created"),
                Remedy::upgrade_command(input.profile()),
            ));
        }
    }
    differences
}

/// Reports entries that were removed from `users`, unless they moved to the definitions file.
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

/// Reports definitions that are missing or different on the brokers. The fix is an upgrade, which
/// imports them all. A command for a single definition would fail if its virtual host were missing
/// too.
fn definitions(input: &DriftInput<'_>, running: &[Answer<'_>]) -> Vec<Difference> {
    let existing = running.iter().find_map(|(_, answer)| answer.defined.as_ref());
    let (Some(desired), Some(existing)) = (&input.definitions, existing) else {
        return Vec::new();
    };

    let [missing, changed] = DefinitionsDiff::for_restore(desired, &existing.into()).summaries();
    let messages = [
        missing.map(|names| format!("the brokers are missing {names} from `definitions`")),
        changed.map(|names| format!("the brokers differ from `definitions` in {names}")),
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
