//! Where a StatefulSet makes its brokers look for their data. If any part of that changes, RabbitMQ
//! doesn't complain: it just starts empty.

use std::collections::BTreeMap;
use std::fmt;

use super::refusals::refusal;
use super::rendered::RenderedRelease;
use super::state::ClusterState;
use crate::chart::RenderedNames;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::documents;
use crate::kube::objects;
use crate::kube::objects::container::{Container, VolumeMount};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::profile::Release;
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::serving::Serving;
use crate::text::mqctl;
use crate::text::printable::one_line;

/// What's known about where a release's data is now.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub(crate) struct ExistingData {
    stateful_set: Option<StatefulSet>,
    renamed: Option<Separation>,
    has_release: bool,
    has_claims: bool,
    is_down: bool,
    has_booted: bool,
    /// Whether Helm creates the StatefulSet from scratch, without what others added to it.
    is_recreated: bool,
    /// The node names of the brokers that responded.
    running_nodes: Vec<String>,
    /// The node names that have an unused data directory on a broker's volume.
    earlier_nodes: Vec<String>,
}

impl ExistingData {
    pub(crate) fn of(release: &Release, state: &ClusterState) -> Self {
        Self {
            stateful_set: state.manifest().and_then(|set| objects::read(&set).ok()),
            renamed: Separation::by_name(release, state),
            has_release: !state.release.is_missing() || state.stateful_set.is_some(),
            has_claims: !state.claims.is_empty(),
            is_down: state.ready().next().is_none(),
            has_booted: state.secret_annotations.booted.is_some(),
            is_recreated: false,
            running_nodes: Vec::new(),
            earlier_nodes: Vec::new(),
        }
    }

    /// Adds the brokers' own reports, which can show that another node name has data too.
    pub(crate) fn with_statuses<'a>(
        mut self,
        statuses: impl Iterator<Item = &'a BrokerStatus>,
    ) -> Self {
        for status in statuses {
            self.running_nodes.push(status.node.clone());

            let unused = status.serving.iter().flat_map(Serving::data_of_other_names);
            let names = unused.filter_map(|data| data.path.rsplit('/').next());
            self.earlier_nodes.extend(names.map(str::to_owned));
        }
        self
    }

    pub(crate) fn for_new_stateful_set(self) -> Self {
        Self { is_recreated: true, ..self }
    }

    /// Whether no earlier revision or StatefulSet says where the data has to be.
    pub(crate) fn is_empty(&self) -> bool {
        let has_saved_copy = self.has_claims && self.stateful_set.is_some();
        !self.has_release && !has_saved_copy
    }

    /// Returns a separation that may be intended, such as a return to earlier data.
    ///
    /// # Errors
    /// The brokers would start without their data.
    pub(crate) fn check(
        &self,
        release: &Release,
        deployed: &RenderedRelease,
        next: &RenderedRelease,
    ) -> Result<Option<Separation>, Failure> {
        let Some(separation) = self.separation(release, deployed, next) else { return Ok(None) };

        let may_be_intended = match &separation {
            Separation::StatefulSet { .. } => self.has_claims,
            Separation::Volume { .. } => false,
            Separation::NodeName { old, new } => {
                // Brokers can only boot with the cluster's real domain, so there's no data under
                // any other.
                let corrects_domain = self.is_down && without_domain(old) == without_domain(new);
                if corrects_domain || self.running_nodes.contains(new) {
                    return Ok(None);
                }

                let may_never_have_booted = self.is_down && !self.has_booted;
                self.earlier_nodes.contains(new)
                    || (may_never_have_booted && !release.profile.uses_embedded_chart())
            }
        };
        if may_be_intended { Ok(Some(separation)) } else { Err(separation.refusal(release)) }
    }

    pub(crate) fn separation(
        &self,
        release: &Release,
        deployed: &RenderedRelease,
        next: &RenderedRelease,
    ) -> Option<Separation> {
        if self.renamed.is_some() {
            return self.renamed.clone();
        }

        let deployed = deployed.stateful_set(release);
        let mut next = next.stateful_set(release)?.clone();
        let Some(live) = &self.stateful_set else {
            return Separation::between(deployed?, &next, release);
        };

        if !self.is_recreated {
            keep_additions(&mut next, live, deployed.unwrap_or(&StatefulSet::default()));
        }
        Separation::between(live, &next, release)
    }
}

/// How a change would separate the brokers from their data.
#[derive(Clone, Debug)]
pub(crate) enum Separation {
    StatefulSet { old: String, new: String },
    Volume { old: String, new: String },
    NodeName { old: String, new: String },
}

impl Separation {
    /// Compares the first broker in each StatefulSet. Returns `None` if the old one has no data
    /// that would outlive its pod anyway.
    pub(crate) fn between(old: &StatefulSet, new: &StatefulSet, release: &Release) -> Option<Self> {
        let old_broker = broker(old, release)?;
        let new_broker = broker(new, release)?;

        // The default directory comes from the image, so it doesn't move along with a mount.
        let base = RenderedNames::from_stateful_set(old, old_broker, &[], release.name()).data_dir;
        let old = DataLocation::new(old, old_broker, release, &base);
        let new = DataLocation::new(new, new_broker, release, &base);

        let old_volume = old.volume?;
        let new_volume =
            new.volume.unwrap_or_else(|| "storage that is deleted with the pod".into());
        if old_volume != new_volume {
            return Some(Self::Volume { old: old_volume, new: new_volume });
        }

        // A name that contains the pod's IP address changes with every pod anyway.
        let is_renamed = old.node != new.node && !old.node.contains("$(");
        is_renamed.then_some(Self::NodeName { old: old.node, new: new.node })
    }

    /// Whether the profile has a different name for the StatefulSet than the deployed release.
    pub(crate) fn by_name(release: &Release, state: &ClusterState) -> Option<Self> {
        if state.stateful_set.is_some() {
            return None;
        }

        let old = state.renamed_from.clone()?;
        let is_same_chart = state.foreign_chart(&release.profile).is_none();
        is_same_chart.then(|| Self::StatefulSet { old, new: release.names.stateful_set.clone() })
    }

    pub(crate) fn refusal(&self, release: &Release) -> Failure {
        let message = format!("the brokers of `{}` would start empty: {self}", release.name());
        let name = &release.profile.name;
        let alternative = match self {
            Self::Volume { .. } => mqctl!["backup", "create", name]
                .comment("then you can move the data with a backup and a restore"),
            _ => mqctl!["migrate", "--help"].comment("shows how to move the data to new brokers"),
        };
        refusal(ErrorCode::Volumes, &message)
            .hint("revert that change in the profile")
            .hint(alternative)
    }
}

impl fmt::Display for Separation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&one_line(&match self {
            Self::StatefulSet { old, new } => format!(
                "their data belongs to StatefulSet `{old}`, but the profile renames it to `{new}`"
            ),
            Self::Volume { old, new } => {
                format!("their data is in {old}, but the profile makes them use {new}")
            }
            Self::NodeName { old, new } => format!(
                "their data belongs to the node name `{old}`, but the profile changes it to `{new}`"
            ),
        }))
    }
}

/// The name of the brokers' StatefulSet in Helm's manifest, unless it's the one in the profile.
pub(crate) fn renamed_from(release: &Release, manifest: &str) -> Option<String> {
    let mut sets = objects::flatten(&documents::readable(manifest));
    sets.retain(|object| objects::kind(object) == "StatefulSet");
    let has_name = sets.iter().any(|set| objects::name(set) == release.names.stateful_set);
    if has_name || release.profile.discovered.is_some() {
        return None;
    }

    let mut sets = sets.iter().filter_map(|set| objects::read::<StatefulSet>(set).ok());
    sets.find(|set| set.broker_container().is_some()).map(|set| set.metadata.name)
}

/// Refuses a profile whose names don't lead to the deployed brokers. Otherwise they would seem not
/// to exist, and every guard would pass. If there are volumes under the profile's names, it may be
/// undoing an earlier rename.
pub(crate) fn require_deployed_names(
    release: &Release,
    state: &ClusterState,
) -> Result<(), Failure> {
    match Separation::by_name(release, state) {
        Some(separation) if state.claims.is_empty() => Err(separation.refusal(release)),
        _ => Ok(()),
    }
}

fn broker<'a>(set: &'a StatefulSet, release: &Release) -> Option<&'a Container> {
    set.spec.template.spec.container(&release.names.container).or_else(|| set.broker_container())
}

struct DataLocation {
    node: String,
    /// The claim and the directory on it, in words. `None` if the data is deleted with the pod.
    volume: Option<String>,
}

impl DataLocation {
    /// Source: RabbitMQ documentation, "File and Directory Locations" and "Node Names". Bitnami's
    /// image has its own variable for the name.
    fn new(set: &StatefulSet, broker: &Container, release: &Release, default_base: &str) -> Self {
        let first = set.spec.ordinals.as_ref().map_or(0, |ordinals| ordinals.start);
        let pod = format!("{}-{first}", set.metadata.name);
        let variables = variables(broker, &pod, &release.target.namespace);

        let name = variables.get("RABBITMQ_NODE_NAME").or(variables.get("RABBITMQ_NODENAME"));
        let node = name.cloned().unwrap_or_else(|| format!("rabbit@{pod}"));

        // Leave out the node name, so that a new name isn't mistaken for a new directory.
        let directory = match variables.get("RABBITMQ_MNESIA_DIR") {
            Some(directory) => directory.strip_suffix(&node).unwrap_or(directory),
            None => variables.get("RABBITMQ_MNESIA_BASE").map_or(default_base, String::as_str),
        };
        Self { volume: volume(set, broker, &pod, directory), node }
    }
}

fn volume(set: &StatefulSet, broker: &Container, pod: &str, directory: &str) -> Option<String> {
    let mount = broker.mount_of(directory)?;

    // A claim template takes precedence over a volume of the same name.
    let claim = if set.spec.claim_names().contains(&mount.name.as_str()) {
        format!("{}-{pod}", mount.name)
    } else {
        let volume = set.spec.template.spec.volume(mount).filter(|it| !it.is_temporary())?;
        volume.claim().unwrap_or(&mount.name).to_owned()
    };

    let sub_path = mount.sub_path.as_deref().unwrap_or_default();
    let parts = sub_path.split('/').chain(directory[mount.path().len()..].split('/'));
    let path = parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/");
    Some(format!("`/{path}` on volume `{claim}`"))
}

/// Expands the variables as Kubernetes does, because chart versions spell the same name in
/// different ways. A reference to an unknown value stays as it is.
fn variables<'a>(broker: &'a Container, pod: &str, namespace: &str) -> BTreeMap<&'a str, String> {
    // Anyone who can edit the StatefulSet could make the values grow exponentially.
    const MAX_LENGTH: usize = 1024;

    let mut known: BTreeMap<&str, String> = BTreeMap::new();
    for variable in &broker.env {
        let mut value = match (variable.value(), variable.pod_field()) {
            (Some(text), _) => text.to_owned(),
            (None, "metadata.name") => pod.to_owned(),
            (None, "metadata.namespace") => namespace.to_owned(),
            (None, _) => continue,
        };
        for (name, earlier) in &known {
            if value.len().max(earlier.len()) <= MAX_LENGTH {
                value = value.replace(&format!("$({name})"), earlier);
            }
        }
        known.insert(&variable.name, value);
    }
    known
}

fn without_domain(node: &str) -> (&str, bool) {
    node.split_once(".svc.").map_or((node, false), |(name, _)| (name, true))
}

/// Copies what the operator, a webhook or a person added to the live StatefulSet, because Helm
/// leaves that in place.
fn keep_additions(next: &mut StatefulSet, live: &StatefulSet, deployed: &StatefulSet) {
    // A recovery holds brokers back by shifting the ordinals.
    if next.spec.ordinals.is_none() && deployed.spec.ordinals.is_none() {
        next.spec.ordinals.clone_from(&live.spec.ordinals);
    }

    let [live, deployed] = [live, deployed].map(|set| &set.spec.template.spec);
    let next = &mut next.spec.template.spec;

    merge(&mut next.volumes, &live.volumes, &deployed.volumes, |it| &it.name);
    for next in &mut next.containers {
        let Some(live) = live.container(&next.name) else { continue };
        let deployed = deployed.container(&next.name).cloned().unwrap_or_default();

        merge(&mut next.env, &live.env, &deployed.env, |it| &it.name);
        merge(
            &mut next.volume_mounts,
            &live.volume_mounts,
            &deployed.volume_mounts,
            VolumeMount::path,
        );
    }
}

/// Each added item stays behind its predecessors, because a variable can only refer to earlier ones.
fn merge<T: Clone>(next: &mut Vec<T>, live: &[T], deployed: &[T], key: fn(&T) -> &str) {
    let mut position = 0;
    for item in live {
        let is_same = |other: &T| key(other) == key(item);
        if let Some(index) = next.iter().position(is_same) {
            position = position.max(index + 1);
        } else if !deployed.iter().any(is_same) {
            next.insert(position, item.clone());
            position += 1;
        }
    }
}
