//! The names of the objects that a chart creates for a release. Pure.

use serde_json::{Value, json};

use super::builtin;
use crate::chart::{CONTAINER, ChartRef, ExternalChart, RenderedNames, ResourceNames, ValuesLayout};
use crate::profile::Profile;

/// The user id of the official image. Helper pods use it if the StatefulSet sets no user.
const OFFICIAL_USER: u32 = 999;

impl Profile {
    /// Returns the names of the release's objects.
    pub fn names(&self) -> ResourceNames {
        let chart = self.chart_names();
        let (release, set) = (&self.release, &chart.stateful_set);
        let numbered = |prefix: &str| (0..self.replicas).map(|n| format!("{prefix}-{n}")).collect();
        ResourceNames {
            pods: numbered(set),
            claims: numbered(&format!("{}-{set}", chart.claim_template)),
            services: vec![chart.client_service, chart.headless_service],
            stateful_set: chart.stateful_set,
            external_service: format!("{release}-external"),
            lease: format!("{release}-mqctl"),
            secret: format!("{release}-mqctl-credentials"),
            secret_values: format!("{release}-mqctl-values"),
            retired: format!("{release}-mqctl-retired"),
            evidence: format!("{release}-mqctl-evidence"),
            start_gate: format!("{release}-hold"),
            volume_readers: numbered(&format!("{release}-mqctl-reader")),
            container: chart.container,
            volume: chart.volume,
            data_dir: chart.data_dir,
            user: self.chart.family().map_or(OFFICIAL_USER, |family| family.table().user),
        }
    }

    /// Returns the labels that only the broker pods of the release have.
    pub fn pod_labels(&self) -> Value {
        self.chart_names().pod_labels
    }

    /// Returns the label that all objects of the release have; its value is the release's name.
    pub fn release_label(&self) -> String {
        self.chart_names().release_label
    }

    /// Returns kind and name of the chart's objects, without running Helm. For an external chart, these are only the
    /// Services and the StatefulSet.
    pub fn chart_objects(&self) -> Vec<(String, String)> {
        if self.chart == ChartRef::Builtin {
            return builtin::objects(self);
        }
        let ResourceNames { mut services, stateful_set, .. } = self.names();
        services.dedup();
        let services = services.into_iter().map(|name| ("Service".to_owned(), name));
        services.chain([("StatefulSet".to_owned(), stateful_set)]).collect()
    }

    /// Returns the names that the chart renders. Only those of a custom chart come from Helm.
    fn chart_names(&self) -> RenderedNames {
        let chart = match &self.chart {
            ChartRef::Builtin if self.uses_operator() => return builtin::operator_names(self.release.as_str()),
            ChartRef::Builtin => return builtin::names(self.release.as_str()),
            ChartRef::External(chart) => chart,
        };
        let table = match &chart.dialect {
            ValuesLayout::Family(family) => family.table(),
            ValuesLayout::Custom(custom) => return custom.names.clone(),
        };
        let (name, paths) = (full_name(self, chart), table.paths(chart.parsed_version()));
        RenderedNames {
            headless_service: format!("{name}{}", table.headless),
            client_service: name.clone(),
            stateful_set: name,
            claim_template: table.claim.to_owned(),
            container: CONTAINER.to_owned(),
            volume: paths.volume.to_owned(),
            data_dir: paths.data_dir.to_owned(),
            release_label: table.release_label.to_owned(),
            pod_labels: json!({table.name_label: short_name(self, chart), table.release_label: self.release}),
            ..RenderedNames::default()
        }
    }
}

/// Returns `nameOverride` of the values, or the chart's name.
fn short_name<'a>(profile: &'a Profile, chart: &'a ExternalChart) -> &'a str {
    let own = profile.values.get("nameOverride").and_then(Value::as_str);
    own.filter(|name| !name.is_empty()).unwrap_or(&chart.name)
}

/// Returns the usual name of a chart's objects: the release name, followed by the chart name unless the release name
/// contains it. The value `fullnameOverride` replaces this name.
fn full_name(profile: &Profile, chart: &ExternalChart) -> String {
    let own = profile.values.get("fullnameOverride").and_then(Value::as_str).filter(|name| !name.is_empty());
    let (name, release) = (short_name(profile, chart), profile.release.as_str());
    let full = match own {
        Some(own) => own.to_owned(),
        None if release.contains(name) => release.to_owned(),
        None => format!("{release}-{name}"),
    };
    full.chars().take(63).collect::<String>().trim_end_matches('-').to_owned()
}
