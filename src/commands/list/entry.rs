//! One release of `mqctl list`, as far as its StatefulSet, Services or volumes describe it. Pure.

use serde::Serialize;

use super::listed::Listed;
use crate::chart::EmbeddedChart;
use crate::cluster::pod::image_parts;
use crate::terminal::shell;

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
pub(super) enum State {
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
    pub(super) fn from_stateful_set(set: &Listed, profiles: &[LocalProfile]) -> Option<Self> {
        let (metadata, image) = (&set.metadata, set.spec.broker_image()?);
        // The operator copies Helm's annotations from its resource to the StatefulSet.
        let has_operator = metadata.has_operator() && metadata.chart().and_then(EmbeddedChart::from_title).is_none();
        let release = metadata.helm_release().filter(|_| !has_operator);
        let name =
            if has_operator { metadata.label("app.kubernetes.io/name") } else { release.or(metadata.release_label()) };
        let profile = name.and_then(|name| find_profile(profiles, &metadata.namespace, name));
        let mut entry = Self {
            image_tag: image_parts(image).map(|(_, tag)| tag.to_owned()),
            replicas: set.spec.replicas.unwrap_or(1),
            ready_pods: set.status.ready_replicas,
            managed_by: match (profile, release) {
                _ if has_operator => ManagedBy::Operator,
                (Some(_), _) => ManagedBy::Profile,
                (None, Some(_)) => ManagedBy::Helm,
                (None, None) => ManagedBy::Other,
            },
            ..Self::new(set, release.unwrap_or(&metadata.name), State::Installed, profile)
        };
        entry.next = entry.next_command(profile, profiles);
        Some(entry)
    }

    /// Reads a Service or a volume claim as a release without a StatefulSet. Returns `None` for other programs.
    pub(super) fn from_remainder(object: &Listed, state: State, profiles: &[LocalProfile]) -> Option<Self> {
        let Listed { metadata, spec, .. } = object;
        let mut names = ["app.kubernetes.io/name", "app"].into_iter().filter_map(|key| metadata.label(key));
        let is_named = names.any(|name| name.contains("rabbitmq"));
        let is_rabbitmq = spec.has_port(&[25672])
            || (is_named && (state == State::VolumesOnly || spec.has_port(&[4369, 5671, 5672])));
        // mqctl's external Service outlives the release.
        let is_own = metadata.label("app.kubernetes.io/managed-by") == Some("mqctl");
        if !is_rabbitmq || is_own || metadata.has_operator() {
            return None;
        }
        let release = metadata.helm_release().or(metadata.release_label())?;
        Some(Self::new(object, release, state, find_profile(profiles, &metadata.namespace, release)))
    }

    /// Returns a release without pods.
    fn new(object: &Listed, release: &str, state: State, profile: Option<&LocalProfile>) -> Self {
        Self {
            namespace: object.metadata.namespace.clone(),
            release: release.to_owned(),
            instance: object.metadata.release_label().map(str::to_owned),
            state,
            chart: object.metadata.chart().map(str::to_owned),
            image_tag: None,
            replicas: 0,
            ready_pods: 0,
            managed_by: if profile.is_some() { ManagedBy::Profile } else { ManagedBy::NoProfile },
            profile: profile.map(|profile| profile.name.clone()),
            next: profile.map(|profile| format!("mqctl status {}", profile.argument)),
        }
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
        if let Some(chart) = self.chart.as_deref().and_then(EmbeddedChart::from_title) {
            import.extend(["--chart", chart.reference()]);
        }
        (self.managed_by == ManagedBy::Helm).then(|| shell::join(import))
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
            ManagedBy::Operator => "no: not adopted",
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
