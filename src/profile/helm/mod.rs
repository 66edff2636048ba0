//! Turns a profile into what Helm needs: the chart, its values, and the names of its objects.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::Profile;
use crate::chart::families::BUILTIN;
use crate::chart::{BUILTIN_VERSION, ChartRef, EmbeddedChart, PARALLEL, POLICY, ProfileField, set};
use crate::helm::ChartSource;
use crate::system::process::StdinPart;
use crate::system::secret::{Secret, references};
use overrides::IN_ORDER;

pub(crate) use builtin::expected_digest;

mod builtin;
pub mod chart_change;
mod names;
pub(crate) mod overrides;
mod values;

/// The chart and its capabilities.
impl Profile {
    /// Chart and version for messages.
    pub fn chart_title(&self) -> String {
        if let Some(discovered) = &self.discovered {
            return discovered.chart.clone().unwrap_or_else(|| discovered.object());
        }
        if let Some(copy) = &self.exported {
            return format!("{} {}", copy.reference, copy.version);
        }
        match &self.chart {
            // The number is not the version of the operator.
            ChartRef::Builtin if self.uses_operator() => {
                format!("operator chart {BUILTIN_VERSION}")
            }
            ChartRef::Builtin => format!("{} {BUILTIN_VERSION}", self.embedded.reference()),
            ChartRef::External(chart) => format!("{} {}", chart.family.as_str(), chart.title()),
            ChartRef::Unknown => "unknown chart".to_owned(),
        }
    }

    /// The name and the version in the chart's Chart.yaml.
    pub(crate) fn chart_name_and_version(&self) -> (&str, &str) {
        match (&self.chart, &self.exported) {
            (ChartRef::External(chart), _) => (&chart.name, &chart.version),
            (ChartRef::Unknown, _) => ("", ""),
            (_, Some(copy)) => (self.embedded.name(), &copy.version),
            (_, None) => (self.embedded.name(), BUILTIN_VERSION),
        }
    }

    /// The name of the chart's family, which determines the keys of its values.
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

    /// Whether Helm gets the files that are embedded in mqctl. Only then may mqctl write to the
    /// chart's folder.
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

    /// `chart.ref`. A relative path starts at the working folder of mqctl.
    pub(crate) fn chart_reference(&self) -> String {
        match (&self.chart, &self.exported) {
            (ChartRef::External(chart), _) => chart.location.name(),
            (ChartRef::Unknown, _) => String::new(),
            (_, Some(copy)) => copy.reference.clone(),
            (_, None) => self.embedded.reference().to_owned(),
        }
    }

    /// The chart as an argument for Helm. The built-in chart is extracted into the cache folder.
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

    /// The line for the profile that makes the chart create all pods at once.
    pub fn parallel_setting(&self) -> String {
        self.policy_setting(PARALLEL)
    }

    /// The line for the profile that makes the chart create the pods in order.
    pub fn in_order_setting(&self) -> String {
        self.policy_setting(IN_ORDER)
    }

    fn policy_setting(&self, policy: &str) -> String {
        if self.chart == ChartRef::Unknown {
            return format!("this chart's value for podManagementPolicy: {policy}");
        }
        format!("values: {{podManagementPolicy: {policy}}}")
    }

    /// Whether a broker delays its stop until no quorum queue would lose its majority.
    pub(crate) fn waits_for_quorum_on_stop(&self) -> bool {
        let Some(chart) = self.chart.external() else { return self.chart == ChartRef::Builtin };
        chart.family.table().waits_for_quorum.contains(chart.parsed_version())
    }

    /// The key of the chart's value that forces a boot.
    ///
    /// # Errors
    /// The chart has no such value, or the value does not help. The error is a part of a sentence
    /// that says why.
    pub(crate) fn force_boot_key(&self) -> Result<Vec<&str>, String> {
        if self.discovered.is_some() {
            return Err("mqctl changes the values of a chart only with a profile".to_owned());
        }
        self.chart
            .external()
            .ok_or("the built-in chart has no value for a force boot")?
            .force_boot()
    }
}

/// The ways in which the chart receives the secrets.
impl Profile {
    /// The family if its charts write the Erlang cookie to the volume only once. A new cookie in
    /// the Secret does not reach the brokers then.
    pub(crate) fn family_that_keeps_first_cookie(&self) -> Option<&'static str> {
        let family = self.chart.family()?;
        family.table().writes_cookie_once.then_some(family.as_str())
    }

    /// Why the chart would change this password on its way to the broker. The text is a part of a
    /// sentence.
    pub(crate) fn password_problem(&self, password: &Secret) -> Option<&'static str> {
        let chart = self.chart.external()?;
        let rules = chart.family.table().passwords;

        let broken = rules.iter().find(|rule| {
            rule.versions.contains(chart.parsed_version()) && !password.all_chars(rule.fits)
        })?;
        Some(broken.why)
    }

    /// The keys without a secret that the chart needs in mqctl's Secret, each with its content.
    pub fn extra_secret_keys(&self) -> &'static [(&'static str, &'static str)] {
        // The operator mounts this key into conf.d. It has no password, because that format cannot
        // hold every one.
        if self.uses_operator() {
            return &[("default_user.conf", "# start-gate sets the default user.\n")];
        }
        &[]
    }
}

/// The values that Helm passes to the chart.
impl Profile {
    /// The values of a first installation. They contain no secret.
    pub fn chart_values(&self) -> Value {
        self.chart_values_for(None)
    }

    /// The values for an existing StatefulSet; `parallel` says whether it creates its pods at once.
    pub(crate) fn chart_values_for(&self, parallel: Option<bool>) -> Value {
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

    /// The names of the secret values that the secrets file or the cluster must have.
    pub(crate) fn secret_value_names(&self) -> BTreeSet<String> {
        let mut names = self.referred_secrets();
        names.retain(|name| references::credential_named(name).is_none());
        names
    }

    /// The values for a Helm revision during a recovery, or `None` if the chart cannot force a
    /// boot. The revision creates `replicas` pods at once. If `forced` is set, the chart forces
    /// each broker to boot from its own copy of the data.
    pub fn force_boot_values(&self, replicas: usize, forced: bool) -> Option<Value> {
        let key = self.force_boot_key().ok()?;
        let chart = self.chart.external()?;

        let mut values = self.chart_values_for(Some(true));
        set(&mut values, &[POLICY], PARALLEL.into());
        for (path, field) in chart.profile_values() {
            if field == ProfileField::Replicas {
                set(&mut values, &path, replicas.into());
            }
        }
        if forced {
            set(&mut values, &key, true.into());
        }
        Some(values)
    }
}
