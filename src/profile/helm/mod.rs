//! Turns a profile into what Helm needs: the chart, its values, and its object names.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::Profile;
use crate::chart::families::BUILTIN;
use crate::chart::{
    BUILTIN_VERSION, ChartRef, EmbeddedChart, IN_ORDER, PARALLEL, POLICY, ProfileField, set,
};
use crate::helm::ChartSource;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::system::process::StdinPart;
use crate::system::secret::{Secret, references};

pub(crate) use builtin::expected_digest;

mod builtin;
pub mod chart_change;
pub(crate) mod image_name;
mod names;
pub(crate) mod overrides;
pub(crate) mod templates;
mod values;

/// The chart and its capabilities.
impl Profile {
    /// The chart name and version, for display.
    pub fn chart_title(&self) -> String {
        if let Some(discovered) = &self.discovered {
            return discovered.chart.clone().unwrap_or_else(|| discovered.object());
        }
        if let Some(copy) = &self.exported {
            return format!("{} {}", copy.reference, copy.version);
        }
        match &self.chart {
            // Say "chart" so that this isn't mistaken for the operator's version.
            ChartRef::Builtin if self.uses_operator() => {
                format!("operator chart {BUILTIN_VERSION}")
            }
            ChartRef::Builtin => format!("{} {BUILTIN_VERSION}", self.embedded.reference()),
            ChartRef::External(chart) => format!("{} {}", chart.family.as_str(), chart.title()),
            ChartRef::Unknown => "unknown chart".to_owned(),
        }
    }

    /// The name and version from Chart.yaml.
    pub(crate) fn chart_name_and_version(&self) -> (&str, &str) {
        match (&self.chart, &self.exported) {
            (ChartRef::External(chart), _) => (&chart.name, &chart.version),
            (ChartRef::Unknown, _) => ("", ""),
            (_, Some(copy)) => (self.embedded.name(), &copy.version),
            (_, None) => (self.embedded.name(), BUILTIN_VERSION),
        }
    }

    /// The chart family, which determines the keys used in values.
    pub fn chart_family(&self) -> &'static str {
        match &self.chart {
            ChartRef::Builtin => BUILTIN,
            ChartRef::External(chart) => chart.family.as_str(),
            ChartRef::Unknown => "unknown",
        }
    }

    /// Whether a release uses the profile's chart. `title` is the chart as Helm reports it, such as
    /// `rabbitmq-16.0.16`.
    pub fn uses_chart(&self, title: &str) -> bool {
        let (name, _) = self.chart_name_and_version();
        let version = title.strip_prefix(name).and_then(|rest| rest.strip_prefix('-'));
        version.is_some_and(|text| {
            text.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit())
        })
    }

    /// Whether Helm is given the chart embedded in mqctl. This is the only case in which mqctl may
    /// write to the chart directory.
    pub(crate) fn uses_embedded_chart(&self) -> bool {
        self.chart == ChartRef::Builtin && self.exported.is_none()
    }

    /// Whether the RabbitMQ Cluster Operator creates the StatefulSet.
    pub(crate) fn uses_operator(&self) -> bool {
        self.embedded == EmbeddedChart::Operator
    }

    /// The digest of the built-in chart, or of the profile's copy of it.
    pub(crate) fn chart_digest(&self) -> String {
        self.exported.as_ref().map_or_else(|| self.embedded.digest(), |copy| copy.digest.clone())
    }

    /// `chart.ref`, with paths relative to the working directory.
    pub(crate) fn chart_reference(&self) -> String {
        match (&self.chart, &self.exported) {
            (ChartRef::External(chart), _) => chart.location.name(),
            (ChartRef::Unknown, _) => String::new(),
            (_, Some(copy)) => copy.reference.clone(),
            (_, None) => self.embedded.reference().to_owned(),
        }
    }

    /// The chart argument for Helm. The built-in chart is extracted to the cache directory.
    pub fn chart_source(&self, cache: &Path) -> ChartSource {
        if let Some(copy) = &self.exported {
            return ChartSource { reference: copy.reference.clone(), version: None };
        }
        match &self.chart {
            ChartRef::Builtin => ChartSource {
                reference: self.embedded.cache_dir(cache).display().to_string(),
                version: None,
            },
            ChartRef::External(chart) => chart.source(),
            ChartRef::Unknown => ChartSource { reference: String::new(), version: None },
        }
    }

    /// The profile line that makes the chart create pods in parallel.
    pub fn parallel_setting(&self) -> String {
        self.policy_setting(PARALLEL)
    }

    /// The profile line that makes the chart create pods in order.
    pub fn in_order_setting(&self) -> String {
        self.policy_setting(IN_ORDER)
    }

    pub(crate) fn policy_setting(&self, policy: &str) -> String {
        if self.chart == ChartRef::Unknown {
            return format!("this chart's equivalent of podManagementPolicy: {policy}");
        }
        format!("values: {{podManagementPolicy: {policy}}}")
    }

    /// Whether a broker delays shutting down until no quorum queue would lose its majority.
    pub(crate) fn waits_for_quorum_on_stop(&self) -> bool {
        let Some(chart) = self.chart.external() else { return self.chart == ChartRef::Builtin };
        chart.family.table().waits_for_quorum.contains(chart.parsed_version())
    }

    /// The key of the chart's force-boot value.
    ///
    /// # Errors
    /// Returns the reason, as a clause, if the chart has no such value or the value wouldn't help.
    pub(crate) fn force_boot_key(&self) -> Result<Vec<&str>, String> {
        if self.discovered.is_some() {
            return Err("cannot change chart values without a profile".to_owned());
        }
        self.chart.external().ok_or("the built-in chart has no force-boot value")?.force_boot()
    }
}

/// How the chart receives secrets.
impl Profile {
    /// The chart family, if it writes the Erlang cookie to the volume only once, so that a new
    /// cookie in the Secret never reaches the brokers.
    pub(crate) fn family_that_keeps_first_cookie(&self) -> Option<&'static str> {
        let family = self.chart.family()?;
        family.table().writes_cookie_once.then_some(family.as_str())
    }

    /// Explains, as a clause, why the chart would mangle this password on its way to the broker.
    pub(crate) fn password_problem(&self, password: &Secret) -> Option<&'static str> {
        let chart = self.chart.external()?;
        let rules = chart.family.table().passwords;

        let broken = rules.iter().find(|rule| {
            rule.versions.contains(chart.parsed_version()) && !password.all_chars(rule.fits)
        })?;
        Some(broken.why)
    }

    /// The non-secret keys and values that the chart expects in mqctl's Secret.
    pub fn extra_secret_keys(&self) -> &'static [(&'static str, &'static str)] {
        // The operator mounts this key into conf.d. The password is left out because that format
        // can't represent every password.
        if self.uses_operator() {
            return &[("default_user.conf", "# start-gate sets the default user.\n")];
        }
        &[]
    }
}

/// The values that Helm passes to the chart.
impl Profile {
    /// The values for a fresh install. They contain no secrets.
    pub fn chart_values(&self) -> Value {
        self.chart_values_for(self.is_parallel())
    }

    /// The values for an existing release. `parallel` selects the pod management policy.
    pub(crate) fn chart_values_for(&self, parallel: bool) -> Value {
        match &self.chart {
            ChartRef::Builtin => builtin::values(self),
            ChartRef::External(chart) => values::values(self, chart, parallel),
            ChartRef::Unknown => Value::Object(self.values.clone()),
        }
    }

    /// The values for Helm's standard input, with placeholders where secrets are filled in.
    pub fn values_for_stdin(values: &Value) -> Vec<StdinPart> {
        let json = values.to_string();
        if references::names_in(&json).is_empty() {
            return vec![StdinPart::Text(json)];
        }
        vec![StdinPart::JsonWithReferences(json)]
    }

    /// The names of all secrets that `values:` refers to, including the password and the cookie.
    pub(crate) fn referred_secrets(&self) -> BTreeSet<String> {
        references::names_in(&Value::Object(self.values.clone()).to_string())
    }

    /// The names of the secret values that the secrets file or the cluster must provide.
    pub(crate) fn secret_value_names(&self) -> BTreeSet<String> {
        let mut names = self.referred_secrets();
        names.retain(|name| references::credential_named(name).is_none());
        names
    }

    /// Adapts the deployed `values` for a recovery. With `forced`, only that many pods start, and each
    /// boots from its own copy of the data. Without it, the release goes back to the `desired`
    /// StatefulSet. Returns `None` if the chart can't force a boot.
    pub(crate) fn force_boot_values(
        &self,
        mut values: Value,
        desired: &StatefulSetSpec,
        forced: Option<usize>,
    ) -> Option<Value> {
        let key = self.force_boot_key().ok()?;
        let is_forced = forced.is_some();

        let was_set = !key.iter().fold(&values, |values, key| &values[key]).is_null();
        if is_forced || was_set {
            set(&mut values, &key, is_forced.into());
        }

        let policy = if is_forced || desired.is_parallel() { PARALLEL } else { IN_ORDER };
        set(&mut values, &[POLICY], policy.into());

        let replicas = forced.map_or_else(|| desired.replicas.into(), Value::from);
        for (path, field) in self.chart.external()?.profile_values() {
            if field == ProfileField::Replicas {
                set(&mut values, &path, replicas.clone());
            }
        }

        // A forced revision leaves brokers out, which Kubernetes treats as a scale-down.
        if let Some(retention) =
            values.pointer_mut("/persistentVolumeClaimRetentionPolicy/whenScaled")
        {
            let deletes = !is_forced && desired.deletes_claims("whenScaled");
            *retention = if deletes { "Delete" } else { "Retain" }.into();
        }
        Some(values)
    }
}
