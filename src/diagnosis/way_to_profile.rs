//! Decides how an installation that has no profile can get one. `init`, `migrate` and `doctor` all
//! take their advice from here, and `docs/without-a-profile.md` has it as a table.

use crate::chart::{EmbeddedChart, split_title};
use crate::diagnosis::finding::Fix;
use crate::live::gitops::{SyncObject, SyncState};
use crate::live::state::chart_source::ChartSource;
use crate::live::state::{ClusterState, Existence};
use crate::profile::discovered::Discovered;
use crate::text::mqctl;

/// The shortest way to a profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// `init` reads the Helm release, or restores the profile that mqctl recorded.
    TakeOver,
    /// Another tool rendered a chart. Its objects can become a Helm release, given the values.
    AdoptChart,
    /// The same for a RabbitmqCluster, which has its settings in its spec.
    AdoptCluster,
    /// The messages have to move to a second release. The reason completes "`NAME` …".
    SideBySide(&'static str),
}

impl Way {
    /// `chart` is what Helm's record says. Without it, a release is assumed to use a known chart.
    pub(crate) fn of(live: &Discovered, state: &ClusterState, chart: Option<&ChartSource>) -> Self {
        let is_in_helm = match state.release {
            Existence::Present(_) => true,
            Existence::Missing => live.is_in_larger_release,
            Existence::Unknown => live.is_in_larger_release || live.has_helm_release,
        };
        // Until the first change, mqctl's Secret has an empty record of the profile.
        let is_applied = state.secret_annotations.profile.as_deref() != Some("");
        if live.is_managed && is_applied {
            return Self::TakeOver;
        }

        let title = live.chart.as_deref().unwrap_or_default();
        let is_embedded = EmbeddedChart::from_title(title).is_some();
        if live.is_deployment() {
            return Self::SideBySide("is a Deployment");
        }
        if live.single_claim.is_some() {
            return Self::SideBySide("keeps its data on a claim that it didn't create");
        }

        if is_in_helm {
            return if live.is_in_larger_release || chart.is_some_and(|it| !it.prefix.is_empty()) {
                Self::SideBySide("is a subchart of a larger Helm release")
            } else if !is_embedded
                && (live.has_operator || chart.is_some_and(|it| it.family.is_none()))
            {
                Self::UNKNOWN_CHART
            } else {
                Self::TakeOver
            };
        }

        let is_known_chart =
            is_embedded || split_title(title).is_some_and(|(name, _)| name == "rabbitmq");
        if !live.has_operator && !is_known_chart {
            Self::SideBySide("doesn't come from a chart that mqctl knows")
        } else if !live.has_claim_template {
            Self::SideBySide("has no volumes, so a restart would lose its messages")
        } else if live.has_operator {
            Self::AdoptCluster
        } else {
            Self::AdoptChart
        }
    }

    pub(crate) const UNKNOWN_CHART: Self = Self::SideBySide("uses a chart that mqctl doesn't know");

    /// The name that the profile will have, unless the messages move to a second release.
    pub(crate) fn profile_name(self, live: &Discovered) -> &str {
        live.rendered_as.as_deref().filter(|_| self == Self::AdoptChart).unwrap_or(&live.release)
    }

    /// `argument` is what commands call the installation without a profile.
    pub(crate) fn steps(self, live: &Discovered, argument: &str, state: &ClusterState) -> Fix {
        let name = self.profile_name(live);
        let init = mqctl!["init", name];

        match self {
            Self::TakeOver => Fix::operation(init),
            Self::AdoptCluster => Fix::operation(init).then(adoption(name, state)),
            Self::AdoptChart => {
                let version = live.chart.as_deref().and_then(split_title).map(|(_, it)| it);
                let public = live.family().zip(version);
                let chart = public.map_or("CHART", |(family, it)| family.public_reference(it));
                let version = version.into_iter().flat_map(|it| ["--chart-version", it]);

                let init = init.args(["--chart", chart]).args(version).args(["-f", "FILE"]);
                let mut fix = Fix::operation(init).placeholder("FILE", "its values file");
                if public.is_none() {
                    fix = fix.placeholder("CHART", "its chart");
                }
                fix.then(adoption(name, state))
            }
            Self::SideBySide(_) => side_by_side(argument),
        }
    }
}

pub(crate) fn side_by_side(argument: &str) -> Fix {
    Fix::operation(mqctl!["migrate", argument, "--chart", "builtin"])
        .note("this moves the messages to a second release")
}

/// The steps that remain once the profile for an adoption is written.
pub(crate) fn adoption(profile: &str, state: &ClusterState) -> Fix {
    let syncs = state.sync_objects();
    let statement = (!syncs.is_empty()).then_some("--gitops-paused");
    let install = mqctl!["install", profile, "--adopt-objects"].args(statement);

    syncs.iter().map(|sync| let_go(sync, state)).collect::<Fix>().then(Fix::operation(install))
}

/// Makes Argo CD or Flux give up the release for good, and leaves its objects in place.
pub(crate) fn let_go(sync: &SyncObject, state: &ClusterState) -> Fix {
    let mut caution = format!(
        "if {sync} deploys anything else, move that to another one; if it's itself in Git, {}",
        sync.how_to_remove_from_git()
    );

    // A mark may be forged or omit the namespace, and then the command deletes somebody else's.
    let is_confirmed =
        state.git_syncs.iter().any(|it| it.object == *sync && it.state != SyncState::Unknown);
    if !is_confirmed {
        let namespace = &sync.namespace;
        caution = format!("{caution}; check that namespace `{namespace}` has the right one");
    }
    Fix::manual(caution).then(Fix::in_place(sync.orphan()))
}
