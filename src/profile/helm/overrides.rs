//! Overrides for harmful chart defaults, each with a reason. A value in the profile always wins.

use std::mem;

use serde_json::Value;

use crate::chart::default_values::Path;
use crate::chart::version::{Version, VersionRange, from};
use crate::chart::{self, ChartRef, ExternalChart, IN_ORDER, PARALLEL, POLICY};
use crate::profile::Profile;
use crate::rabbitmq::versions::{Series, can_start_stale};
use crate::system::yaml;
use crate::ui::page::{Page, Table};

const EXISTING: &str = "suits the existing release";
const STALE: &str = "Mnesia brokers that start together can load stale metadata after a crash";
const DEADLOCK: &str = "pods that start in order wait for each other forever after a full shutdown";

/// The versions in which new brokers that start together form a single cluster, by acquiring a lock
/// or joining the first broker.
/// Source: RabbitMQ 3.8.18 and 4.1.0 release notes.
const FORM_ONE_CLUSTER: VersionRange = from(3, 8, 18);

/// A value that replaces a chart default.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Override {
    pub(crate) path: Path,
    pub(crate) value: Value,
    pub(crate) why: &'static str,
}

impl Override {
    /// Each leaf value with its path, such as `resources.limits.memory`.
    pub(crate) fn settings(&self) -> Vec<(String, Value)> {
        let key = self.path.join(".");
        match &self.value {
            Value::Object(map) => yaml::leaves(&key, map)
                .into_iter()
                .map(|(path, value)| (path.join("."), value))
                .collect(),
            value => vec![(key, value.clone())],
        }
    }
}

/// One row per value, such as `podManagementPolicy: Parallel`. The reason goes on an override's
/// first row.
pub(crate) fn in_lines(overrides: &[Override]) -> Vec<String> {
    let mut rows = Vec::new();
    for entry in overrides {
        let mut why = entry.why.to_owned();
        let settings = entry.settings();

        // A probe's command is too long for a row. `mqctl export NAME values` prints it.
        if settings.iter().any(|(_, value)| value.is_array()) {
            rows.push([entry.path.join("."), why]);
            continue;
        }

        for (path, value) in settings {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            rows.push([format!("{path}: {value}"), mem::take(&mut why)]);
        }
    }
    Page::from(Table::new(rows)).to_string().lines().map(str::to_owned).collect()
}

impl Profile {
    /// The chart defaults that mqctl overrides. `parallel` is whether pods should be created in
    /// parallel, unless the profile decides that.
    pub(crate) fn overrides(&self, parallel: bool) -> Vec<Override> {
        let Some(chart) = self.chart.external() else { return Vec::new() };
        let family = chart.family;
        let version = chart.parsed_version();
        let mut overrides = Vec::new();

        let is_chart_default = parallel == family.table().parallel.contains(version);
        if self.keeps_existing_policy() && !is_chart_default {
            let (policy, reason) = if parallel { (PARALLEL, DEADLOCK) } else { (IN_ORDER, STALE) };
            let why = if parallel == self.is_parallel() { reason } else { EXISTING };
            overrides.push(Override { path: &[POLICY], value: policy.into(), why });
        }

        let broker = Version::parse(&self.image.tag);
        // An override supersedes the value at its `unless` path, so later rows don't need to tune
        // it.
        let mut replaced: Vec<Path> = Vec::new();
        for row in family.table().overrides {
            if row.versions.contains(version)
                && !replaced.iter().any(|path| row.path.starts_with(path))
                && broker.is_none_or(|broker| row.brokers.contains(broker))
                && !is_set_by_profile(self, chart, row.path)
                && !row.unless.is_some_and(|path| is_set_by_profile(self, chart, path))
            {
                overrides.push(Override { path: row.path, value: row.value.value(), why: row.why });
                replaced.extend(row.unless);
            }
        }
        overrides
    }

    /// Whether an upgrade replaces both of the chart's probes with ones that don't log in.
    pub(crate) fn replaces_login_probes(&self) -> bool {
        let overrides = self.overrides(self.is_parallel());
        ["customLivenessProbe", "customReadinessProbe"]
            .iter()
            .all(|key| overrides.iter().any(|entry| entry.path == [*key]))
    }

    /// Whether a fresh install creates pods in parallel. An existing StatefulSet may differ.
    pub fn is_parallel(&self) -> bool {
        match (&self.chart, self.values.get(POLICY)) {
            (ChartRef::Builtin, _) => true,
            (ChartRef::Unknown, _) => self.discovered.as_ref().is_some_and(|it| it.names.parallel),
            (ChartRef::External(_), Some(policy)) => policy == PARALLEL,
            (ChartRef::External(_), None) => {
                let series = Series::parse(&self.image.tag);
                let has_khepri = series.and_then(Series::uses_khepri).unwrap_or_else(|| {
                    series.is_some_and(Series::defaults_to_khepri) && !self.chooses_feature_flags()
                });
                self.is_parallel_safe(has_khepri)
            }
        }
    }

    /// Whether the values list a new cluster's feature flags, which may leave out Khepri.
    fn chooses_feature_flags(&self) -> bool {
        const VARIABLE: &str = "RABBITMQ_FEATURE_FLAGS";

        yaml::walk(&self.values).into_iter().any(|(path, value)| {
            let mut variables = value.as_array().into_iter().flatten();
            path.iter().any(|key| key == "featureFlags" || key == VARIABLE)
                || variables.any(|variable| variable["name"] == VARIABLE)
        })
    }

    /// Whether a third-party chart's brokers can start together, both when new and after a crash.
    pub(crate) fn is_parallel_safe(&self, uses_khepri: bool) -> bool {
        let is_chart_default = self
            .chart
            .external()
            .is_some_and(|chart| chart.family.table().parallel.contains(chart.parsed_version()));
        let forms_one_cluster =
            Version::parse(&self.image.tag).is_some_and(|broker| FORM_ONE_CLUSTER.contains(broker));

        (is_chart_default || forms_one_cluster)
            && !can_start_stale(self.replicas.into(), uses_khepri)
    }

    /// Whether the profile leaves the policy to mqctl, which never changes it on an existing
    /// StatefulSet.
    pub(crate) fn keeps_existing_policy(&self) -> bool {
        self.chart.external().is_some() && !self.values.contains_key(POLICY)
    }

    /// Whether the chart gives pods no DNS names until they're ready.
    pub(crate) fn hides_unready_pods(&self) -> bool {
        self.chart.external().is_some_and(|chart| {
            !chart.family.table().publishes_unready.contains(chart.parsed_version())
        })
    }
}

/// Whether the profile sets this key, or a parent key. Repeating the chart's default counts, unless
/// that's an empty placeholder such as `resources: {}`.
fn is_set_by_profile(profile: &Profile, chart: &ExternalChart, path: Path) -> bool {
    (1..=path.len()).any(|depth| {
        let Some(value) = chart::find_in(&profile.values, &path[..depth]) else { return false };
        // Helm merges a parent mapping with the defaults, but any other value replaces them.
        let covers_key = depth == path.len() || !value.is_object();
        let is_placeholder = chart::is_empty(value) && chart.contents.has(&path[..depth], value);
        covers_key && !is_placeholder
    })
}
