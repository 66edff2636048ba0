//! One row of `mqctl list`, built from a release's StatefulSet, Services or volumes.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Serialize;

use super::listed::Listed;
use crate::chart::EmbeddedChart;
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::diagnosis::health::checkup;
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::kube::target::INSTANCE;
use crate::live::credentials;
use crate::live::discovery::{self, Workload};
use crate::live::state::pod::image_parts;
use crate::profile::Release;
use crate::rabbitmq::StatusQuery;
use crate::text::Command;

/// A profile on this machine, and the release it describes.
pub(super) struct LocalProfile {
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// How a command selects the profile: by its name, or with `--profile`.
    pub(super) arguments: Vec<String>,
    /// Whether the profile may be used with the current kube context.
    pub(super) allows_context: bool,
    pub(super) namespace: String,
    pub(super) release: String,
}

impl LocalProfile {
    fn command(&self, verb: &str) -> Command {
        Command::mqctl([verb]).args(&self.arguments)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum ManagedBy {
    /// A profile on this machine describes the release.
    Profile,
    /// mqctl can import the release.
    Helm,
    Operator,
    Other,
    /// The release has no StatefulSet to import, and no profile.
    NoProfile,
}

/// How much of a release exists.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum State {
    Installed,
    /// Its Services exist. A recovery or an upgrade may have been interrupted while recreating the
    /// StatefulSet.
    NoStatefulSet,
    /// The release was deleted, but its data was kept.
    VolumesOnly,
    /// Only its profile exists.
    NotInstalled,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ListedRelease {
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
    /// `None` if the release has no brokers.
    verdict: Option<&'static str>,
    managed_by: ManagedBy,
    profile: Option<String>,
    /// A suggested follow-up command. Healthy releases don't have one.
    pub(super) next: Option<Command>,
    #[serde(skip)]
    workload: Option<Workload>,
}

impl ListedRelease {
    pub(super) const HEADINGS: [&str; 7] =
        ["namespace", "release", "chart", "version", "ready", "health", "managed"];

    pub(super) fn from_workload(workload: Workload, profiles: &[LocalProfile]) -> Self {
        let Workload { namespace, release, set, .. } = &workload;
        let instance = set.metadata.label(INSTANCE).or(set.metadata.label("release"));
        let image = set.broker_container().and_then(|broker| broker.image.as_deref());

        // Argo CD may have rendered a profile's chart without creating a Helm release.
        let labeled_release = if workload.has_helm_release { None } else { instance };
        let profile = find_profile(profiles, namespace, release)
            .or_else(|| find_profile(profiles, namespace, labeled_release?));
        let is_adopted = workload.chart().and_then(EmbeddedChart::from_title).is_some();
        let managed_by = match profile {
            _ if workload.has_operator && !is_adopted => ManagedBy::Operator,
            Some(_) => ManagedBy::Profile,
            None if workload.has_helm_release => ManagedBy::Helm,
            None => ManagedBy::Other,
        };

        Self {
            namespace: namespace.clone(),
            release: profile.map_or(release, |profile| &profile.release).clone(),
            instance: instance.map(str::to_owned),
            state: State::Installed,
            chart: workload.chart().map(str::to_owned),
            image_tag: image.and_then(image_parts).map(|(_, tag)| tag.to_owned()),
            replicas: set.spec.replicas.unwrap_or(1),
            ready_pods: set.status.ready_replicas,
            verdict: None,
            managed_by,
            profile: profile.map(|profile| profile.name.clone()),
            next: None,
            workload: Some(workload),
        }
    }

    /// Infers a release without a StatefulSet from a leftover Service or PVC. Returns `None` if the
    /// object belongs to another application.
    pub(super) fn from_leftover(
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

    pub(super) fn not_installed(profile: &LocalProfile) -> Self {
        Self {
            namespace: profile.namespace.clone(),
            next: Some(profile.command("install")),
            ..Self::new(&Listed::default(), &profile.release, State::NotInstalled, Some(profile))
        }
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
            next: None,
            workload: None,
        }
    }

    /// Checks the release's health, if it should be running, and picks a follow-up command.
    pub(super) fn examine(&mut self, context: &Context, profiles: &[LocalProfile]) {
        let profile = find_profile(profiles, &self.namespace, &self.release);

        // An interrupted command may have left the pods without their StatefulSet.
        let should_run = self.replicas > 0 || self.state == State::NoStatefulSet;
        let release = match profile {
            _ if !should_run => None,
            Some(profile) => Some(context.load_file(&profile.path, LookupPolicy::IfNeeded)),
            None => self.workload.as_ref().map(|workload| discovery::describe(context, workload)),
        };
        // Errors are dropped here. The list then suggests `status`, which reports them.
        let check = |release: Release| {
            let secrets = credentials::to_compare(context, &release)?.secrets;
            checkup::fetch(context, &release, &secrets, StatusQuery::default(), None)
        };
        let verdict = release.map(|release| {
            release.and_then(check).map_or(HealthVerdict::Unknown, |checkup| checkup.verdict)
        });

        let verb = if verdict == Some(HealthVerdict::Unhealthy) { "doctor" } else { "status" };
        self.verdict = verdict.map(HealthVerdict::word);
        self.next = match profile {
            _ if verdict == Some(HealthVerdict::Healthy) => None,
            Some(profile) => Some(profile.command(verb)),
            None => self.workload.as_ref().map(|workload| workload.command(context, verb)),
        };
    }

    pub(super) fn is_same_release(&self, other: &Self) -> bool {
        let has_same_label = self.instance.is_some() && self.instance == other.instance;
        self.namespace == other.namespace && (self.release == other.release || has_same_label)
    }

    pub(super) fn to_row(&self) -> [String; 7] {
        let version =
            self.image_tag.as_deref().and_then(|tag| tag.split(['-', '@']).next()).unwrap_or("?");
        let ready = match (self.state, self.ready_pods, self.replicas) {
            (State::NoStatefulSet, ..) => "no StatefulSet".to_owned(),
            (State::VolumesOnly, ..) => "volumes only".to_owned(),
            (State::NotInstalled, ..) => "not installed".to_owned(),
            (_, 0, 0) => "stopped".to_owned(),
            (_, ready, replicas) => format!("{ready}/{replicas}"),
        };
        let managed = match self.managed_by {
            ManagedBy::Profile => "yes",
            ManagedBy::Helm => "no",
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
