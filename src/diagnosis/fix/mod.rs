//! Turns the changes that resolve a finding into commands that suit how the release is managed.
//!
//! A rule says what has to change, as a list of `Change`s. The `Owner` determines what the user
//! gets: a `profile` edit, a `helm` command, a patch for the `objects`, or a description of what to
//! change in Git. The result is a [`Fix`]. `rollback` and `risk` judge it by its actions, and
//! only `render` turns it into text.

use serde_json::{Value, json};

use super::last_change::can_return_to;
use super::lint::ChartSetting;
use super::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::chart::families::hints::HintValues;
use crate::chart::settings::{self, Place, ProfileKeys, Setting};
use crate::chart::{ChartFamily, find_in};
use crate::chart::{IN_ORDER, PARALLEL};
use crate::live::observe::git_sync;
use crate::live::state::PodState;
use crate::live::state::chart_source::ChartSource;
use crate::profile::discovered::ConfText;
use crate::text::mqctl;

pub use action::Fix;
pub use risk::Risk;

mod action;
mod configuration;
pub(crate) mod edited_chart;
mod helm;
pub(super) mod hostname;
mod objects;
pub(super) mod open_files;
mod profile;
mod render;
pub(super) mod risk;
pub(super) mod rollback;
pub(super) mod storage_class;
pub(super) mod without_profile;

/// Where the official image keeps the Erlang cookie.
pub(super) const COOKIE_FILE: &str = "/var/lib/rabbitmq/.erlang.cookie";

/// Something to change in a release, regardless of how it was installed.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Change {
    /// A field that charts pass through unchanged.
    Field(Setting),
    /// A setting that each chart spells differently, with its numeric argument, if any.
    Chart(ChartSetting, u64),
    /// A rabbitmq.conf setting. A value of `None` removes it.
    Configuration { key: String, value: Option<String> },
    /// A strategic merge patch for the pod's `spec`, for which no chart has a value.
    Pod(Value),
    /// Items to prepend to a list in the broker container, identified by a JSON pointer. The list
    /// may contain secrets, so a fix never prints it.
    Prepend { list: &'static str, items: Vec<&'static str>, instruction: &'static str },
}

impl Change {
    pub(super) fn field(place: Place, below: &[&str], value: impl Into<Value>) -> Self {
        Self::Field(Setting::new(place, below, value))
    }

    pub(super) fn configure(key: &str, value: &impl ToString) -> Self {
        Self::Configuration { key: key.to_owned(), value: Some(value.to_string()) }
    }

    /// The pod management policy that this change sets. The field is immutable, so the StatefulSet
    /// has to be recreated.
    fn policy(&self) -> Option<&'static str> {
        match self {
            Self::Chart(ChartSetting::Parallel, _) => Some(PARALLEL),
            Self::Chart(ChartSetting::InOrder, _) => Some(IN_ORDER),
            _ => None,
        }
    }

    /// Whether the change only takes effect in new pods.
    fn needs_new_pods(&self) -> bool {
        match self {
            Self::Field(setting) => !matches!(setting.place, Place::Replicas | Place::VolumeSize),
            Self::Chart(setting, _) => setting.is_in_pods(),
            Self::Configuration { .. } | Self::Pod(_) | Self::Prepend { .. } => true,
        }
    }
}

/// Where changes to the release have to be made.
#[derive(Clone, Copy)]
enum Owner<'a> {
    Profile,
    /// mqctl manages the release, but its profile is on another machine.
    MissingProfile,
    /// A Helm release of a known chart, which Helm can upgrade without changing its secrets.
    Helm(&'a ChartSource, ChartFamily),
    /// The RabbitmqCluster, the StatefulSet or the Deployment itself.
    Objects,
}

impl<'a> Owner<'a> {
    fn of(snapshot: &'a Snapshot) -> Self {
        let Some(discovered) = snapshot.profile.discovered.as_deref() else { return Self::Profile };
        if discovered.is_managed {
            return Self::MissingProfile;
        }

        let source = snapshot
            .cluster
            .chart_source
            .as_ref()
            .filter(|source| !discovered.has_operator && !source.regenerates_secrets)
            .filter(|source| source.reuse_concern.is_none() && !is_scaled_up(snapshot))
            .filter(|_| !may_have_outgrown_record(snapshot));
        match source.and_then(|source| Some((source, source.family()?))) {
            Some((source, family)) => Self::Helm(source, family),
            None => Self::Objects,
        }
    }
}

/// Returns a fix that makes these changes and rolls them out to the brokers.
pub(super) fn apply(snapshot: &Snapshot, changes: &[Change]) -> Fix {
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
        (Owner::Profile, _) => profile::apply(snapshot, changes),
        (Owner::MissingProfile, _) => Some(without_profile::restore_profile(snapshot)),
        (_, Some(git)) => Some(in_git(snapshot, &git, &describe(snapshot, changes))),
        (Owner::Helm(source, family), None) => helm::apply(snapshot, source, family, changes),
        (Owner::Objects, None) => None,
    };

    // If the chart has no value for a change, the objects may still have a field for it.
    let fix = through_owner
        .or_else(|| objects::apply(snapshot, changes))
        .unwrap_or_else(|| by_hand(snapshot, &describe(snapshot, changes), None));
    let pins_hostname = hostname::change(snapshot).is_some_and(|pin| changes.contains(&pin));
    Fix { pins_hostname, ..fix }
}

/// Returns a fix that sets an environment variable in the broker's container.
pub(super) fn set_variable(snapshot: &Snapshot, name: &str, value: u64) -> Fix {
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

    let context = &snapshot.set["spec"]["template"]["spec"]["securityContext"];
    let is_protected =
        !pod.init_containers.is_empty() || context["fsGroupChangePolicy"] == "OnRootMismatch";
    let has_cookie = snapshot
        .template_container()?
        .volume_mounts
        .iter()
        .any(|mount| mount.contains(COOKIE_FILE));

    (has_group && has_cookie && !is_protected)
        .then(|| Change::field(Place::Pod, &["fsGroupChangePolicy"], "OnRootMismatch"))
}

/// Returns a fix for a change that only the user can work out. `what` is the instruction, and
/// `setting` is the rabbitmq.conf key involved, or an empty string for the whole file.
pub(super) fn by_hand(snapshot: &Snapshot, what: &str, setting: Option<&str>) -> Fix {
    match (Owner::of(snapshot), git(snapshot)) {
        (Owner::Profile, _) => {
            Fix::manual(what).then(Fix::rollout(mqctl!["upgrade", snapshot.profile.name]))
        }
        (Owner::MissingProfile, _) => without_profile::restore_profile(snapshot),
        (_, Some(git)) => in_git(snapshot, &git, what),
        (Owner::Helm(source, family), None) => helm::by_hand(snapshot, source, family, what),
        (Owner::Objects, None) => objects::by_hand(snapshot, what, setting),
    }
}

/// Returns a fix that restores the release's objects as its owner defines them.
pub(super) fn reapply(snapshot: &Snapshot) -> Fix {
    // This also reverts edits to the pod template, so it may replace pods if the workload was ever
    // changed.
    let was_changed = snapshot.set["metadata"]["generation"] != 1;

    let Some(discovered) = &snapshot.profile.discovered else {
        let upgrade = mqctl!["upgrade", snapshot.profile.name];
        return if was_changed { Fix::rollout(upgrade) } else { Fix::operation(upgrade) };
    };

    if let Some(git) = git(snapshot) {
        Fix::manual(format!("sync {git}"))
    } else if is_scaled_up(snapshot) || may_have_outgrown_record(snapshot) {
        helm::manual_upgrade("with the current image, volumes and broker count in the values")
            .note("otherwise Helm undoes any manual change to them, which can lose data")
    } else if let Some(release) = snapshot.cluster.release.get()
        && let Ok(revision) = release.revision.parse()
    {
        // This needs no chart, and it keeps generated secrets as they are.
        rollback::with_helm(snapshot, revision, was_changed)
            .note("reapplies the current revision of the entire release")
    } else if discovered.is_managed {
        without_profile::restore_profile(snapshot)
    } else {
        let apply = snapshot.kubectl(&["apply", "--filename", "FILE"]);
        let fix = if was_changed { Fix::rollout(apply) } else { Fix::in_place(apply) };
        fix.placeholder("FILE", "the manifests you installed from")
    }
}

/// Returns a fix that reverts a failed RabbitMQ upgrade.
pub(super) fn previous_version(snapshot: &Snapshot, failed: &BrokerSnapshot) -> Fix {
    let source = snapshot.cluster.chart_source.as_ref();
    // Brokers that are still running are a better guide to the previous version than Helm's
    // history.
    let running: Vec<&str> = snapshot.running().filter_map(|broker| broker.pod.tag()).collect();
    let recorded = source
        .and_then(|source| source.previous_version.as_ref())
        .filter(|(_, previous)| running.iter().all(|tag| tag == previous));
    let can_roll_back = snapshot.profile.unmanaged().is_some()
        && git(snapshot).is_none()
        && !is_scaled_up(snapshot);

    // The older image may need the older chart too.
    if let Some((revision, tag)) = recorded
        && let Ok(rollback) = rollback::to_revision(snapshot, *revision)
    {
        return rollback.note(format!("rolls back to {tag}"));
    }

    let mut tags = running
        .into_iter()
        .chain(recorded.map(|(_, tag)| tag.as_str()))
        .chain(snapshot.cluster.volume_image())
        .filter(|tag| !failed.pod.has_tag(tag));
    match (tags.next(), Owner::of(snapshot)) {
        (Some(tag), _) => apply(snapshot, &[Change::field(Place::Tag, &[], tag)]),
        (None, Owner::Objects) if can_roll_back && !snapshot.target.has_operator => {
            objects::undo_rollout(snapshot, None)
        }
        (None, _) => by_hand(snapshot, "go back to the previous image", None),
    }
}

/// The keys of the release's chart, for settings whose form differs between charts.
pub(super) fn keys(snapshot: &Snapshot) -> ProfileKeys {
    match Owner::of(snapshot) {
        Owner::Helm(_, family) => ProfileKeys::of_family(family.as_str()),
        _ => snapshot.profile.keys(),
    }
}

/// Describes where rabbitmq.conf is defined, for use in a sentence. Prefers the place that contains
/// `setting`.
pub(super) fn configuration_name(snapshot: &Snapshot, setting: &str) -> String {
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
pub(super) fn is_configured(snapshot: &Snapshot, key: &str) -> bool {
    configuration_texts(snapshot).iter().any(|text| text.keys.contains(key))
}

/// Whether the user set this chart value to `false`.
pub(super) fn is_turned_off(snapshot: &Snapshot, path: &[&str]) -> bool {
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
    let source = snapshot.cluster.chart_source.as_ref();
    let family = source
        .and_then(ChartSource::family)
        .or_else(|| snapshot.profile.unmanaged()?.family())
        .filter(|_| git(snapshot).is_some() || !matches!(Owner::of(snapshot), Owner::Objects));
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

/// Whether someone added brokers with kubectl. Any upgrade or rollback would remove them.
pub(super) fn is_scaled_up(snapshot: &Snapshot) -> bool {
    let rendered = match snapshot.profile.discovered {
        Some(_) => snapshot.cluster.chart_source.as_ref().and_then(|it| it.workload.replicas),
        None => Some(snapshot.profile.replicas),
    };
    rendered.is_some() && snapshot.set["spec"]["replicas"].as_u64() > rendered.map(u64::from)
}

/// Whether applying Helm's record could downgrade the brokers or separate them from their data.
/// Without a recorded workload to compare, any change counts.
fn may_have_outgrown_record(snapshot: &Snapshot) -> bool {
    let was_changed = snapshot.set["metadata"]["generation"].as_u64() > Some(1);
    if !was_changed || !snapshot.cluster.release.is_present() {
        return false;
    }

    let source = snapshot.cluster.chart_source.as_ref();
    source.is_none_or(|it| !can_return_to(&snapshot.release(), snapshot, &it.workload))
}

/// The Argo CD or Flux object that would revert any change made directly in the cluster.
fn git(snapshot: &Snapshot) -> Option<String> {
    snapshot.profile.unmanaged().and_then(|_| git_sync::named_by_labels(&snapshot.cluster))
}

fn in_git(snapshot: &Snapshot, git: &str, what: &str) -> Fix {
    // The sync replaces the pods while this command waits.
    let wait = Fix::rollout(mqctl!["doctor", snapshot.profile.name, "--wait"]);
    let strategy = if objects::has_rolling_update(snapshot) {
        ", and set `strategy: {type: Recreate}` on the Deployment"
    } else {
        ""
    };
    Fix::manual(format!("in the Git source of {git}, {what}{strategy}, and sync it"))
        .then(delete_stuck_pods(snapshot))
        .then(wait)
}

/// A StatefulSet waits for a pod that isn't ready instead of replacing it. Pods that are still
/// serving clients are deleted one at a time.
fn delete_stuck_pods(snapshot: &Snapshot) -> Option<Fix> {
    let is_stuck = |broker: &&BrokerSnapshot| {
        broker.pod.exists() && !matches!(broker.pod.state, PodState::Ready | PodState::Terminating)
    };
    let mut stuck: Vec<&BrokerSnapshot> = snapshot.not_running().filter(is_stuck).collect();
    if stuck.is_empty() {
        stuck.extend(snapshot.running().find(is_stuck));
    }
    if stuck.is_empty() || snapshot.profile.is_deployment() {
        return None;
    }

    Some(Fix::delete_stuck_pods(&snapshot.target, &names(&stuck)))
}

/// Returns the command that gets a change into the pods, if one is needed. `has_rollout` is true if
/// the change triggers a rollout by itself.
fn replace_pods(snapshot: &Snapshot, has_rollout: bool) -> Option<Fix> {
    if let Some(discovered) = snapshot.profile.unmanaged().filter(|it| it.is_deployment()) {
        let restart = snapshot.kubectl(&["rollout", "restart", &discovered.object()]);
        return (!has_rollout).then(|| Fix::rollout(restart));
    }

    let restart = || Fix::rollout(mqctl!["restart", snapshot.profile.name]);
    delete_stuck_pods(snapshot).or_else(|| (!has_rollout).then(restart))
}
