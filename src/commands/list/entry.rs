//! One release of `mqctl list`, as far as its StatefulSet, Services or volumes describe it.

use std::path::PathBuf;

use serde::Serialize;

use super::listed::Listed;
use crate::chart::EmbeddedChart;
use crate::release::state::pod::image_parts;
use crate::release::verdict::Verdict;
use crate::text::Command;

/// A profile on this computer, and the release that it describes.
pub(super) struct LocalProfile {
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// How a command selects the profile: by its name, or with `--profile`.
    pub(super) arguments: Vec<String>,
    /// The profile may be used with the kube context of this run.
    pub(super) allows_context: bool,
    pub(super) namespace: String,
    pub(super) release: String,
}

impl LocalProfile {
    fn command(&self, verb: &str) -> Command {
        Command::mqctl([verb]).args(&self.arguments)
    }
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
    /// Its Services exist. A recovery or an upgrade may have been interrupted while it recreated
    /// the StatefulSet.
    NoStatefulSet,
    /// The release was deleted, and its data was kept.
    VolumesOnly,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Entry {
    namespace: String,
    release: String,
    /// The value of the release label, which differs from `release` if Helm did not create the
    /// objects.
    #[serde(skip)]
    instance: Option<String>,
    state: State,
    chart: Option<String>,
    image_tag: Option<String>,
    replicas: u32,
    ready_pods: u32,
    /// `None` without a profile or without brokers.
    verdict: Option<&'static str>,
    managed_by: ManagedBy,
    profile: Option<String>,
    pub(super) next: Option<Command>,
}

impl Entry {
    pub(super) const HEADINGS: [&str; 7] =
        ["namespace", "release", "chart", "version", "ready", "health", "managed"];

    /// Reads a StatefulSet. Returns `None` if it does not run RabbitMQ.
    pub(super) fn from_stateful_set(set: &Listed, profiles: &[LocalProfile]) -> Option<Self> {
        let image = set.spec.broker_image()?;
        let metadata = &set.metadata;

        // The operator copies Helm's annotations from its resource to the StatefulSet.
        let has_operator = metadata.has_operator()
            && metadata.chart().and_then(EmbeddedChart::from_title).is_none();
        let release = if has_operator { None } else { metadata.helm_release() };
        let name = if has_operator {
            metadata.label("app.kubernetes.io/name")
        } else {
            release.or(metadata.release_label())
        };

        let profile = name.and_then(|name| find_profile(profiles, &metadata.namespace, name));
        let managed_by = match (profile, release) {
            _ if has_operator => ManagedBy::Operator,
            (Some(_), _) => ManagedBy::Profile,
            (None, Some(_)) => ManagedBy::Helm,
            (None, None) => ManagedBy::Other,
        };

        let mut entry = Self {
            image_tag: image_parts(image).map(|(_, tag)| tag.to_owned()),
            replicas: set.spec.replicas.unwrap_or(1),
            ready_pods: set.status.ready_replicas,
            managed_by,
            ..Self::new(set, release.unwrap_or(&metadata.name), State::Installed, profile)
        };
        entry.next = match profile {
            Some(profile) => Some(profile.command("status")),
            None if managed_by == ManagedBy::Helm => Some(entry.import_command(profiles)),
            None => None,
        };
        Some(entry)
    }

    /// Reads a Service or a volume claim as a release without a StatefulSet. Returns `None` for
    /// other programs.
    pub(super) fn from_remainder(
        object: &Listed,
        state: State,
        profiles: &[LocalProfile],
    ) -> Option<Self> {
        let Listed { metadata, spec, .. } = object;
        let is_named = ["app.kubernetes.io/name", "app"]
            .into_iter()
            .filter_map(|key| metadata.label(key))
            .any(|name| name.contains("rabbitmq"));
        let is_rabbitmq = spec.has_port(&[25672])
            || (is_named && (state == State::VolumesOnly || spec.has_port(&[4369, 5671, 5672])));

        // mqctl's external Service outlives the release.
        let is_own = metadata.label("app.kubernetes.io/managed-by") == Some("mqctl");
        if !is_rabbitmq || is_own || metadata.has_operator() {
            return None;
        }

        let release = metadata.helm_release().or(metadata.release_label())?;
        let profile = find_profile(profiles, &metadata.namespace, release);
        Some(Self::new(object, release, state, profile))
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
            verdict: None,
            managed_by: if profile.is_some() { ManagedBy::Profile } else { ManagedBy::NoProfile },
            profile: profile.map(|profile| profile.name.clone()),
            next: profile.map(|profile| profile.command("status")),
        }
    }

    /// Gets the verdict of a release that has a profile and should have brokers.
    pub(super) fn examine(
        &mut self,
        profiles: &[LocalProfile],
        verdict_of: impl Fn(&LocalProfile) -> Verdict,
    ) {
        // An interrupted command may have left the pods without their StatefulSet.
        let should_run = self.replicas > 0 || self.state == State::NoStatefulSet;
        let has_brokers = self.managed_by == ManagedBy::Profile && should_run;
        let profile = find_profile(profiles, &self.namespace, &self.release);
        let Some(profile) = profile.filter(|_| has_brokers) else { return };

        let verdict = verdict_of(profile);
        self.verdict = Some(verdict.word());
        self.next =
            Some(profile.command(if verdict == Verdict::Unhealthy { "doctor" } else { "status" }));
    }

    pub(super) fn is_same_release(&self, other: &Self) -> bool {
        let has_same_label = self.instance.is_some() && self.instance == other.instance;
        self.namespace == other.namespace && (self.release == other.release || has_same_label)
    }

    fn import_command(&self, profiles: &[LocalProfile]) -> Command {
        let Self { namespace, release, .. } = self;
        let is_taken = profiles.iter().any(|profile| profile.name == *release);
        let name = if is_taken { format!("{namespace}-{release}") } else { release.clone() };

        let mut words = vec!["init", &name, "--from-release", release, "-n", namespace];
        if let Some(chart) = self.chart.as_deref().and_then(EmbeddedChart::from_title) {
            words.extend(["--chart", chart.reference()]);
        }
        Command::mqctl(words)
    }

    pub(super) fn to_row(&self) -> [String; 7] {
        let version =
            self.image_tag.as_deref().and_then(|tag| tag.split(['-', '@']).next()).unwrap_or("?");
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
        [
            self.namespace.as_str(),
            &self.release,
            chart,
            version,
            &ready,
            self.verdict.unwrap_or("-"),
            managed,
        ]
        .map(str::to_owned)
    }
}

fn find_profile<'a>(
    profiles: &'a [LocalProfile],
    namespace: &str,
    release: &str,
) -> Option<&'a LocalProfile> {
    profiles.iter().find(|profile| {
        profile.allows_context && profile.namespace == namespace && profile.release == release
    })
}
