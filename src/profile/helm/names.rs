//! The names of the objects that a chart creates for a release.

use serde_json::{Value, json};

use super::builtin;
use crate::chart::version::{VersionRange, from};
use crate::chart::{
    CONTAINER, ChartFamily, ChartRef, ExternalChart, RenderedNames, ResourceNames, find_in,
};
use crate::kube::objects::Service;
use crate::profile::Profile;

/// The official image's user ID. Helper pods use it if the StatefulSet doesn't set a user.
const OFFICIAL_USER: u32 = 999;

/// The versions of Bitnami's chart that are known to keep the data wherever the volume is mounted.
const MOVABLE_MOUNT: VersionRange = from(12, 14, 0);

impl Profile {
    pub fn names(&self) -> ResourceNames {
        let chart = self.chart_names();
        let release = &self.release;
        let numbered = |prefix: &str| (0..self.replicas).map(|n| format!("{prefix}-{n}")).collect();

        let user = match self.chart.family() {
            Some(family) => family.table().user,
            None => builtin::user(self).unwrap_or(OFFICIAL_USER),
        };

        let inherited = self.expose.as_ref().and_then(|exposure| exposure.name.clone());
        let mut names = ResourceNames {
            pods: numbered(&chart.stateful_set),
            claims: numbered(&format!("{}-{}", chart.claim_template, chart.stateful_set)),
            services: vec![chart.client_service, chart.headless_service],
            stateful_set: chart.stateful_set,
            external_service: inherited.unwrap_or_else(|| format!("{release}-external")),
            lease: format!("{release}-mqctl"),
            secret: format!("{release}-mqctl-credentials"),
            secret_values: format!("{release}-mqctl-values"),
            user_passwords: format!("{release}-mqctl-users"),
            retired: format!("{release}-mqctl-retired"),
            evidence: format!("{release}-mqctl-evidence"),
            journal: format!("{release}-mqctl-journal"),
            start_gate: format!("{release}-hold"),
            volume_readers: numbered(&format!("{release}-mqctl-reader")),
            container: chart.container,
            volume: chart.volume,
            data_dir: chart.data_dir,
            home: (self.chart == ChartRef::Builtin).then_some(builtin::HOME),
            user,
        };

        let Some(discovered) = &self.discovered else { return names };
        if let Some(pod) = &discovered.pod_of_deployment {
            names.pods = vec![pod.clone()];
        }
        if let Some(claim) = &discovered.single_claim {
            names.claims = vec![claim.clone()];
        }
        names
    }

    /// Whether the values make the chart keep the data in the pods.
    pub(crate) fn disables_persistence(&self) -> bool {
        const SWITCH: [&str; 2] = ["persistence", "enabled"];

        let has_switch = self.chart.family().is_some_and(|it| it != ChartFamily::Groundhog2k);
        has_switch && find_in(&self.values, &SWITCH) == Some(&Value::Bool(false))
    }

    /// The labels that uniquely identify the release's broker pods.
    pub fn pod_labels(&self) -> Value {
        self.chart_names().pod_labels
    }

    /// Whether the Service selects the brokers, going by those labels. One without a selector has
    /// hand-written endpoints, or is an alias for another one.
    pub(crate) fn is_selected_by(&self, service: &Service) -> bool {
        let (labels, selector) = (self.pod_labels(), &service.spec.selector);
        !selector.is_empty() && selector.iter().all(|(key, value)| labels[key] == value.as_str())
    }

    /// The label selector for the broker pods.
    pub(crate) fn pod_selector(&self) -> String {
        let mut pairs = Vec::new();
        for (key, value) in self.pod_labels().as_object().into_iter().flatten() {
            pairs.push(format!("{key}={}", value.as_str().unwrap_or_default()));
        }
        pairs.join(",")
    }

    /// The label that carries the release name on all of the release's objects.
    pub fn release_label(&self) -> String {
        self.chart_names().release_label
    }

    /// The kind and name of the chart's objects, determined without running Helm. For an external
    /// chart, this covers only the Services and the StatefulSet.
    pub fn chart_objects(&self) -> Vec<(String, String)> {
        if self.chart == ChartRef::Builtin {
            return builtin::objects(self);
        }

        let ResourceNames { mut services, stateful_set, .. } = self.names();
        services.dedup();
        let services = services.into_iter().map(|name| ("Service".to_owned(), name));
        services.chain([("StatefulSet".to_owned(), stateful_set)]).collect()
    }

    /// The names that the chart renders.
    fn chart_names(&self) -> RenderedNames {
        if let Some(discovered) = &self.discovered {
            return discovered.names.clone();
        }

        let chart = match &self.chart {
            ChartRef::Builtin if self.uses_operator() => {
                return builtin::operator_names(self.release.as_str());
            }
            ChartRef::Builtin => return builtin::names(self),
            ChartRef::External(chart) => chart,
            // Only discovered releases have an unknown chart, and they are handled above.
            ChartRef::Unknown => return RenderedNames::default(),
        };
        let table = chart.family.table();

        let name = full_name(self, chart);
        let paths = table.paths(chart.parsed_version());
        let mount = mount_path(self, chart);
        RenderedNames {
            headless_service: format!("{name}{}", table.headless),
            client_service: name.clone(),
            stateful_set: name,
            claim_template: table.claim.to_owned(),
            container: CONTAINER.to_owned(),
            volume: mount.unwrap_or(paths.volume).to_owned(),
            data_dir: mount.unwrap_or(paths.data_dir).to_owned(),
            release_label: table.release_label.to_owned(),
            pod_labels: json!({
                table.name_label: short_name(self, chart),
                table.release_label: self.release,
            }),
            ..RenderedNames::default()
        }
    }
}

/// `None` if the volume and the data are in the chart's default place.
fn mount_path<'a>(profile: &'a Profile, chart: &ExternalChart) -> Option<&'a str> {
    if chart.family != ChartFamily::Bitnami || !MOVABLE_MOUNT.contains(chart.parsed_version()) {
        return None;
    }

    let path = find_in(&profile.values, &["persistence", "mountPath"])?.as_str()?;
    path.starts_with('/').then(|| path.trim_end_matches('/'))
}

/// The `nameOverride` value, falling back to the chart name.
fn short_name<'a>(profile: &'a Profile, chart: &'a ExternalChart) -> &'a str {
    name_override(profile, "nameOverride").unwrap_or(&chart.name)
}

/// Helm's conventional full name: the release name, followed by the chart name unless the release
/// name already contains it. `fullnameOverride` takes precedence.
fn full_name(profile: &Profile, chart: &ExternalChart) -> String {
    let name = short_name(profile, chart);
    let release = profile.release.as_str();
    let full = match name_override(profile, "fullnameOverride") {
        Some(own) => own.to_owned(),
        None if release.contains(name) => release.to_owned(),
        None => format!("{release}-{name}"),
    };

    // Mirrors the charts' `trunc 63 | trimSuffix "-"`, which keeps the name a valid DNS label.
    full.chars().take(63).collect::<String>().trim_end_matches('-').to_owned()
}

fn name_override<'a>(profile: &'a Profile, key: &str) -> Option<&'a str> {
    profile.values.get(key)?.as_str().filter(|name| !name.is_empty())
}
