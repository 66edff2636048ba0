//! Hands a change to the module for the release's owner.

use serde_json::{Value, json};

use super::change::Change;
use super::git::{commit, commit_and_recreate};
use super::owner::{Owner, git, is_scaled_up, may_have_outgrown_record};
use super::pods::{has_added_gate, replace_pods};
use super::{configuration, helm, hostname, objects, profile};
use crate::chart::families::hints::HintValues;
use crate::chart::find_in;
use crate::chart::settings::{self, Place, ProfileKeys};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Fix;
use crate::live::boot_definitions::BootDefinitions;
use crate::profile::discovered::ConfText;
use crate::text::mqctl;

/// Where the official image keeps the Erlang cookie.
pub(crate) const COOKIE_FILE: &str = "/var/lib/rabbitmq/.erlang.cookie";

/// Returns a fix that makes these changes and rolls them out to the brokers.
pub(crate) fn apply(snapshot: &Snapshot, changes: &[Change]) -> Fix {
    let mut changes = changes.to_vec();
    if changes.iter().any(Change::needs_new_pods) {
        let precautions = [hostname::precaution(snapshot), keep_cookie_mode(snapshot, &changes)];
        for precaution in precautions.into_iter().flatten() {
            if !changes.contains(&precaution) {
                changes.push(precaution);
            }
        }
    }

    let changes = &changes;
    let through_owner = match (Owner::of(snapshot), git(snapshot)) {
        _ if has_added_gate(snapshot) && !snapshot.target.has_operator => {
            objects::apply(snapshot, changes)
        }
        (Owner::Profile, _) => profile::apply(snapshot, changes),
        (Owner::MissingProfile, _) => Some(restore_profile(snapshot)),
        (_, Some(git)) if changes.iter().any(|change| change.policy().is_some()) => {
            Some(commit_and_recreate(snapshot, &git, &describe(snapshot, changes)))
        }
        (_, Some(git)) => Some(commit(snapshot, &git, &describe(snapshot, changes))),
        (Owner::Helm(source, family), None) => helm::apply(snapshot, source, family, changes),
        (Owner::Objects, None) => None,
    };

    // If the chart has no value for a change, the objects may still have a field for it.
    let fix = through_owner
        .or_else(|| objects::apply(snapshot, changes).filter(|_| git(snapshot).is_none()))
        .unwrap_or_else(|| by_hand(snapshot, &describe(snapshot, changes), None));
    let pins_hostname = hostname::change(snapshot).is_some_and(|pin| changes.contains(&pin));
    let side_effects = changes.iter().filter_map(Change::side_effect).collect();
    Fix { side_effects, pins_hostname, ..fix }
}

/// Returns a fix that sets an environment variable in the broker's container.
pub(crate) fn set_variable(snapshot: &Snapshot, name: &str, value: u64) -> Fix {
    // Helm and the operator replace the whole list. Its other entries may be secrets, so a fix
    // can't repeat them.
    let key = HintValues::of_family(keys(snapshot).family).and_then(|family| family.variables);
    let would_replace_others = match Owner::of(snapshot) {
        Owner::Profile | Owner::MissingProfile => {
            key.is_none_or(|key| find_in(&snapshot.profile.values, &[key]).is_some())
        }
        Owner::Helm(source, _) => key.is_some_and(|key| source.has_value(key)),
        Owner::Objects => snapshot.cluster.rabbitmq_cluster.as_ref().is_some_and(|cluster| {
            cluster.spec.pointer("/override/statefulSet/spec/template").is_some()
        }),
    };
    if would_replace_others || git(snapshot).is_some() {
        let what = format!("set `{name}` to \"{value}\" in the brokers' environment");
        return by_hand(snapshot, &what, None);
    }

    let variables = json!([{"name": name, "value": value.to_string()}]);
    apply(snapshot, &[Change::field(Place::Variables, &[], variables)])
}

/// With `fsGroup`, Kubernetes makes every file on the volume group-readable whenever a pod starts,
/// and Erlang then rejects the cookie file. Charts undo that in an init container, but plain
/// manifests rarely do.
fn keep_cookie_mode(snapshot: &Snapshot, changes: &[Change]) -> Option<Change> {
    let pod = snapshot.profile.unmanaged().and(snapshot.cluster.pod_spec())?;
    let sets_group =
        |change: &Change| matches!(change, Change::Field(it) if it.below == ["fsGroup"]);
    let has_group = pod.security_context.fs_group.is_some() || changes.iter().any(sets_group);

    let policy = pod.security_context.fs_group_change_policy.as_deref();
    let is_protected = !pod.init_containers.is_empty() || policy == Some("OnRootMismatch");
    let has_cookie = snapshot.template_container()?.mount_of(COOKIE_FILE).is_some();

    (has_group && has_cookie && !is_protected)
        .then(|| Change::field(Place::Pod, &["fsGroupChangePolicy"], "OnRootMismatch"))
}

/// Returns a fix for a change that only the user can work out. `what` is the instruction, and
/// `setting` is the rabbitmq.conf key involved, or an empty string for the whole file.
pub(crate) fn by_hand(snapshot: &Snapshot, what: &str, setting: Option<&str>) -> Fix {
    match (Owner::of(snapshot), git(snapshot)) {
        (Owner::Profile, _) => Fix::manual(what).then(profile::deploy(snapshot, true, false)),
        (Owner::MissingProfile, _) => restore_profile(snapshot),
        (_, Some(git)) => commit(snapshot, &git, what),
        (Owner::Helm(source, family), None) => {
            helm::by_hand(snapshot, source, family, what).then(replace_pods(snapshot, true))
        }
        (Owner::Objects, None) => objects::by_hand(snapshot, what, setting),
    }
}

/// Like [`by_hand`], for a file that the brokers only read when they boot.
pub(super) fn edit_file(snapshot: &Snapshot, file: &BootDefinitions, what: &str) -> Fix {
    match (Owner::of(snapshot), git(snapshot)) {
        (Owner::Helm(source, family), None) if file.is_from_helm => {
            helm::by_hand(snapshot, source, family, what).then(replace_pods(snapshot, false))
        }
        (Owner::Profile, _) if file.is_from_helm => by_hand(snapshot, what, None),
        (Owner::MissingProfile, _) | (_, Some(_)) => by_hand(snapshot, what, None),
        (_, None) => objects::edit(snapshot, &file.object, what),
    }
}

/// Returns a fix that restores the release's objects as its owner defines them.
pub(crate) fn reapply(snapshot: &Snapshot) -> Fix {
    // This also reverts edits to the pod template, so it may replace pods if the workload was ever
    // changed.
    let was_changed = snapshot.cluster.stateful_set.as_ref().is_none_or(|set| set.generation != 1);

    if let Some(git) = git(snapshot) {
        return Fix::manual(format!("sync {git}"));
    }
    let Some(discovered) = &snapshot.profile.discovered else {
        return profile::deploy(snapshot, was_changed, false);
    };

    if is_scaled_up(snapshot) || may_have_outgrown_record(snapshot) {
        helm::manual_upgrade("with the current image, volumes and broker count in the values")
            .note("otherwise Helm undoes any manual change to them, which can lose data")
    } else if let Some(release) = snapshot.cluster.release.get()
        && let Ok(revision) = release.revision.parse()
    {
        // This needs no chart, and it keeps generated secrets as they are.
        helm::roll_back(snapshot, revision, was_changed)
            .note("reapplies the current revision of the entire release")
    } else if discovered.is_managed {
        restore_profile(snapshot)
    } else {
        let apply = snapshot.kubectl(&["apply", "--filename", "FILE"]);
        let fix = if was_changed { Fix::rollout(apply) } else { Fix::in_place(apply) };
        fix.placeholder("FILE", "the manifests you installed from")
    }
}

/// The keys of the release's chart, for settings whose form differs between charts.
pub(crate) fn keys(snapshot: &Snapshot) -> ProfileKeys {
    match Owner::of(snapshot) {
        Owner::Helm(_, family) => ProfileKeys::of_family(family.as_str()),
        _ => snapshot.profile.keys(),
    }
}

/// Describes where rabbitmq.conf is defined, for use in a sentence. Prefers the place that contains
/// `setting`.
pub(crate) fn configuration_name(snapshot: &Snapshot, setting: &str) -> String {
    match Owner::of(snapshot) {
        Owner::Profile | Owner::MissingProfile => {
            settings::name(snapshot.profile.keys(), Place::Configuration)
        }
        Owner::Helm(source, family) => {
            let path = helm::configuration_path(source, family, &[setting]);
            format!("the value `{}`", [&source.prefix[..], &path].concat().join("."))
        }
        Owner::Objects => {
            let texts = configuration_texts(snapshot);
            let text = configuration::choose(&texts, &[setting]);
            text.map_or_else(|| "rabbitmq.conf".to_owned(), ToString::to_string)
        }
    }
}

/// Whether the user set this key in rabbitmq.conf, in a place that a fix can edit.
pub(crate) fn is_configured(snapshot: &Snapshot, key: &str) -> bool {
    configuration_texts(snapshot).iter().any(|text| text.keys.contains(key))
}

/// Whether the user set this chart value to `false`.
pub(crate) fn is_turned_off(snapshot: &Snapshot, path: &[&str]) -> bool {
    match Owner::of(snapshot) {
        Owner::Helm(source, _) => source.turned_off.contains(&path.join(".")),
        _ => find_in(&snapshot.profile.values, path) == Some(&Value::Bool(false)),
    }
}

fn configuration_texts(snapshot: &Snapshot) -> Vec<ConfText> {
    match Owner::of(snapshot) {
        Owner::Profile => vec![ConfText::new("", &[], profile::configuration(snapshot))],
        Owner::MissingProfile => Vec::new(),
        Owner::Helm(source, _) => source.configuration.clone(),
        Owner::Objects => objects::configuration(snapshot),
    }
}

/// Describes the changes as values for a known chart, and otherwise as object fields.
fn describe(snapshot: &Snapshot, changes: &[Change]) -> String {
    let source = snapshot.records.chart.as_ref();
    let uses_values = git(snapshot).is_some() || !matches!(Owner::of(snapshot), Owner::Objects);
    let family = if uses_values {
        source.and_then(|it| it.family).or_else(|| snapshot.profile.unmanaged()?.family())
    } else {
        None
    };
    let prefix = source.map_or(&[][..], |source| &source.prefix);

    let mut parts = Vec::new();
    for change in changes {
        parts.push(if let Change::Configuration { key, value } = change {
            let place = match (Owner::of(snapshot), family) {
                (Owner::Objects, Some(family)) => {
                    format!("the value `{}`", family.table().shortcuts.configuration.join("."))
                }
                _ => configuration_name(snapshot, key),
            };
            match value {
                Some(value) => format!("add `{key} = {value}` to {place}"),
                None => format!("remove `{key}` from {place}"),
            }
        } else {
            let as_values = family.and_then(|it| helm::describe(snapshot, it, prefix, change));
            as_values.unwrap_or_else(|| objects::describe(snapshot, change))
        });
    }
    parts.join(", and ")
}

/// The fix for a release whose profile is on another machine.
fn restore_profile(snapshot: &Snapshot) -> Fix {
    let name = &snapshot.target.release;
    Fix::operation(mqctl!["init", name])
        .then(Fix::inspect(mqctl!["doctor", name]))
        .note("the fix requires the profile")
}
