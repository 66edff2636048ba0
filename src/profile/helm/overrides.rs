//! The values with which mqctl replaces harmful defaults of a chart, each with its reason. A value
//! in the profile always wins.

use std::mem;

use serde_json::Value;

use crate::chart::families::table::Path;
use crate::chart::version::{Version, VersionRange, from};
use crate::chart::{self, ChartRef, ExternalChart, PARALLEL, POLICY};
use crate::profile::Profile;
use crate::system::yaml;
use crate::ui::page::{Page, Table};

pub(super) const IN_ORDER: &str = "OrderedReady";
const IMMUTABLE: &str = "as in the existing StatefulSet, because this field is immutable";
const DEADLOCK: &str =
    "pods that start in order wait for each other for ever after a full shutdown";

/// The versions in which brokers that start together for the first time form one cluster: they
/// acquire a lock, or join the first broker.
/// Source: release notes of RabbitMQ 3.8.18 and 4.1.0.
const FORM_ONE_CLUSTER: VersionRange = from(3, 8, 18);

/// A value that replaces a default of the chart.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Override {
    pub(crate) path: Path,
    pub(crate) value: Value,
    pub(crate) why: &'static str,
}

impl Override {
    /// Each single value with its path, such as `resources.limits.memory`.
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

/// One row for each value, such as `podManagementPolicy: Parallel`. The first row of an override
/// has its reason.
pub(crate) fn table(overrides: &[Override]) -> Table {
    let mut rows = Vec::new();
    for entry in overrides {
        let mut why = entry.why.to_owned();
        let settings = entry.settings();

        // A probe's command is too long for a row. `mqctl inspect` prints all values in full.
        if settings.iter().any(|(_, value)| value.is_array()) {
            rows.push([entry.path.join("."), why]);
            continue;
        }

        for (path, value) in settings {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            rows.push([format!("{path}: {value}"), mem::take(&mut why)]);
        }
    }
    Table::new(rows)
}

/// The rows of [`table`], for the notes of a step.
pub(crate) fn in_lines(overrides: &[Override]) -> Vec<String> {
    Page::from(table(overrides)).to_string().lines().map(str::to_owned).collect()
}

impl Profile {
    /// The values with which mqctl replaces defaults of the chart. `parallel` says whether the
    /// existing StatefulSet creates its pods at once. It is `None` for a first installation.
    pub(crate) fn overrides(&self, parallel: Option<bool>) -> Vec<Override> {
        let Some(chart) = self.chart.external() else { return Vec::new() };
        let family = chart.family;
        let version = chart.parsed_version();
        let mut overrides = Vec::new();

        let parallel = parallel.unwrap_or(true);
        let is_chart_default = parallel == family.table().parallel.contains(version);
        if self.parallel_reason().is_some() && !is_chart_default {
            let (policy, why) = if parallel { (PARALLEL, DEADLOCK) } else { (IN_ORDER, IMMUTABLE) };
            overrides.push(Override { path: &[POLICY], value: policy.into(), why });
        }

        let broker = Version::parse(&self.image.tag);
        // An override replaces the value that `unless` names, so later rows needn't tune that one.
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

    /// Whether an upgrade replaces both probes of the chart with ones that don't log in.
    pub(crate) fn replaces_login_probes(&self) -> bool {
        let overrides = self.overrides(None);
        ["customLivenessProbe", "customReadinessProbe"]
            .iter()
            .all(|key| overrides.iter().any(|entry| entry.path == [*key]))
    }

    /// Why all pods should be created at once, unless the profile itself sets the policy.
    pub(crate) fn parallel_reason(&self) -> Option<&'static str> {
        let sets_policy = match self.chart {
            ChartRef::Builtin => false,
            ChartRef::External(_) => self.values.contains_key(POLICY),
            ChartRef::Unknown => true,
        };
        (!sets_policy && self.is_parallel()).then_some(DEADLOCK)
    }

    /// Whether the chart creates all pods at once in a first installation. An existing StatefulSet
    /// may differ.
    pub fn is_parallel(&self) -> bool {
        let chart = match &self.chart {
            ChartRef::Builtin => return true,
            ChartRef::External(chart) => chart,
            ChartRef::Unknown => {
                return self.discovered.as_ref().is_some_and(|it| it.names.parallel);
            }
        };
        let table = chart.family.table();
        if let Some(policy) = self.values.get(POLICY) {
            return policy == PARALLEL;
        }

        let forms_one_cluster =
            Version::parse(&self.image.tag).is_some_and(|broker| FORM_ONE_CLUSTER.contains(broker));
        table.parallel.contains(chart.parsed_version())
            || (table.publishes_unready.contains(chart.parsed_version()) && forms_one_cluster)
    }
}

/// Whether the profile sets this key, or a key above it, to another value than the chart's default.
fn is_set_by_profile(profile: &Profile, chart: &ExternalChart, path: Path) -> bool {
    (1..=path.len()).any(|depth| {
        let Some(value) = chart::find_in(&profile.values, &path[..depth]) else { return false };
        // Helm merges a mapping above the key with the defaults, but any other value replaces them.
        let covers_key = depth == path.len() || !value.is_object();
        covers_key && !chart.contents.has(&path[..depth], value)
    })
}
