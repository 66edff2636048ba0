//! One release of `mqctl list`, as far as its StatefulSet, Services or volumes describe it. Pure.

use serde::Serialize;
use serde_json::Value;

use crate::chart::BUILTIN_NAME;
use crate::cluster::pod::image_parts;
use crate::error::Failure;
use crate::tools::kubectl::objects::{self, Metadata, Service, stateful_set::StatefulSet};
use crate::tools::target::INSTANCE;

/// A profile on this computer, and the release that it describes.
pub(super) struct LocalProfile {
    pub(super) name: String,
    /// How a command selects the profile: by its name, or with `--profile`.
    pub(super) argument: String,
    /// The profile may be used with the kube context of this run.
    pub(super) allows_context: bool,
    pub(super) namespace: String,
    pub(super) release: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum ManagedBy {
    /// A profile on this computer describes the release.
    Profile,
    /// mqctl can import the release.
    Helm,
    Operator,
    Other,
    /// The release has no StatefulSet to import, and no profile.
    NoProfile,
}

/// What exists of a release.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum State {
    Installed,
    /// Its Services exist. A recovery or an upgrade may have been interrupted while it recreated the StatefulSet.
    NoStatefulSet,
    /// The release was deleted, and its data was kept.
    VolumesOnly,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Entry {
    namespace: String,
    release: String,
    /// The value of the release label, which differs from `release` if Helm did not create the objects.
    #[serde(skip)]
    instance: Option<String>,
    state: State,
    chart: Option<String>,
    image_tag: Option<String>,
    replicas: u32,
    ready_pods: u32,
    managed_by: ManagedBy,
    profile: Option<String>,
    pub(super) next: Option<String>,
}

impl Entry {
    pub(super) const HEADINGS: [&str; 6] = ["namespace", "release", "chart", "version", "ready", "managed"];

    /// Reads a StatefulSet. Returns `None` if it does not run RabbitMQ.
    pub(super) fn read(object: &Value, profiles: &[LocalProfile]) -> Result<Option<Self>, Failure> {
        let set: StatefulSet = objects::read(object)?;
        let Some(broker) = set.broker_container() else { return Ok(None) };
        let metadata = &set.metadata;
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
        let mut owners = object["metadata"]["ownerReferences"].as_array().into_iter().flatten();
        let has_operator = owners.any(|owner| owner["kind"] == "RabbitmqCluster");
        // The operator copies Helm's annotations from its resource to the StatefulSet.
        let release = helm_release(metadata).filter(|_| !has_operator);
        let profile = release
            .or(instance(metadata).filter(|_| !has_operator))
            .and_then(|name| find_profile(profiles, namespace, name));
        let mut entry = Self {
            namespace: namespace.to_owned(),
            release: release.unwrap_or(&metadata.name).to_owned(),
            instance: instance(metadata).map(str::to_owned),
            state: State::Installed,
            chart: chart(metadata),
            image_tag: broker.image.as_deref().and_then(image_parts).map(|(_, tag)| tag.to_owned()),
            replicas: set.spec.replicas.unwrap_or(1),
            ready_pods: set.status.ready_replicas,
            managed_by: match (profile, release) {
                (Some(_), _) => ManagedBy::Profile,
                (None, Some(_)) => ManagedBy::Helm,
                (None, None) if has_operator => ManagedBy::Operator,
                (None, None) => ManagedBy::Other,
            },
            profile: profile.map(|profile| profile.name.clone()),
            next: None,
        };
        entry.next = entry.next_command(profile, profiles);
        Ok(Some(entry))
    }

    /// Reads a Service or a volume claim as a release without a StatefulSet. Returns `None` for other programs.
    pub(super) fn read_remainder(object: &Value, profiles: &[LocalProfile]) -> Result<Option<Self>, Failure> {
        let Service { metadata, spec, .. } = objects::read(object)?;
        let mut names = ["app.kubernetes.io/name", "app"].into_iter().filter_map(|key| metadata.label(key));
        let is_named = names.any(|name| name.contains("rabbitmq"));
        let has_port = |numbers: &[u16]| spec.ports.iter().any(|port| numbers.contains(&port.port));
        let (state, is_rabbitmq) = match objects::kind(object) {
            "Service" => (State::NoStatefulSet, has_port(&[25672]) || (is_named && has_port(&[4369, 5671, 5672]))),
            _ => (State::VolumesOnly, is_named),
        };
        // mqctl's external Service outlives the release, and the operator's objects belong to no release.
        let is_own = metadata.label("app.kubernetes.io/managed-by") == Some("mqctl");
        let has_operator =
            metadata.label("app.kubernetes.io/part-of") == Some("rabbitmq") && instance(&metadata).is_none();
        let release = helm_release(&metadata).or(instance(&metadata));
        let Some(release) = release.filter(|_| is_rabbitmq && !is_own && !has_operator) else { return Ok(None) };
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
        let profile = find_profile(profiles, namespace, release);
        Ok(Some(Self {
            namespace: namespace.to_owned(),
            release: release.to_owned(),
            instance: instance(&metadata).map(str::to_owned),
            state,
            chart: chart(&metadata),
            image_tag: None,
            replicas: 0,
            ready_pods: 0,
            managed_by: if profile.is_some() { ManagedBy::Profile } else { ManagedBy::NoProfile },
            profile: profile.map(|profile| profile.name.clone()),
            next: profile.map(|profile| format!("mqctl status {}", profile.argument)),
        }))
    }

    pub(super) fn is_same_release(&self, other: &Self) -> bool {
        let has_same_label = self.instance.is_some() && self.instance == other.instance;
        self.namespace == other.namespace && (self.release == other.release || has_same_label)
    }

    fn next_command(&self, own: Option<&LocalProfile>, all: &[LocalProfile]) -> Option<String> {
        if let Some(profile) = own {
            let command = if self.ready_pods < self.replicas { "doctor" } else { "status" };
            return Some(format!("mqctl {command} {}", profile.argument));
        }
        let Self { namespace, release, .. } = self;
        let is_taken = all.iter().any(|profile| profile.name == *release);
        let name = if is_taken { format!("{namespace}-{release}") } else { release.clone() };
        let mut import = vec!["mqctl", "init", &name, "--from-release", release, "-n", namespace];
        if self.chart.as_ref().is_some_and(|chart| chart.starts_with(BUILTIN_NAME)) {
            import.extend(["--chart", "builtin"]);
        }
        (self.managed_by == ManagedBy::Helm).then(|| shell_words::join(import))
    }

    pub(super) fn to_row(&self) -> Vec<String> {
        let version = self.image_tag.as_deref().and_then(|tag| tag.split(['-', '@']).next()).unwrap_or("?");
        let ready = match (self.state, self.ready_pods, self.replicas) {
            (State::NoStatefulSet, ..) => "no StatefulSet".to_owned(),
            (State::VolumesOnly, ..) => "volumes only".to_owned(),
            (_, 0, 0) => "stopped".to_owned(),
            (_, ready, replicas) => format!("{ready}/{replicas}"),
        };
        let managed = match self.managed_by {
            ManagedBy::Profile => "yes",
            ManagedBy::Helm => "after import",
            ManagedBy::Operator => "no: operator",
            ManagedBy::Other => "no: not Helm",
            ManagedBy::NoProfile => "no: no profile",
        };
        let chart = self.chart.as_deref().unwrap_or("-");
        [self.namespace.as_str(), &self.release, chart, version, &ready, managed].map(str::to_owned).to_vec()
    }
}

fn find_profile<'a>(profiles: &'a [LocalProfile], namespace: &str, release: &str) -> Option<&'a LocalProfile> {
    profiles.iter().find(|one| one.allows_context && one.namespace == namespace && one.release == release)
}

fn chart(metadata: &Metadata) -> Option<String> {
    metadata.label("helm.sh/chart").or(metadata.label("chart")).map(str::to_owned)
}

fn instance(metadata: &Metadata) -> Option<&str> {
    metadata.label(INSTANCE).or(metadata.label("release"))
}

/// Returns the name of the Helm release. Before version 3.2, Helm set no annotation, and charts had a label `heritage`.
fn helm_release(metadata: &Metadata) -> Option<&str> {
    let by_label = metadata.label("heritage").and(metadata.label("release").or(metadata.label(INSTANCE)));
    metadata.annotation("meta.helm.sh/release-name").or(by_label)
}
