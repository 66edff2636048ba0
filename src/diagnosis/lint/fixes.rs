//! The lines for the profile that fix the lint warnings. The table of each chart family has its
//! values.

use crate::chart::families::hints::{HintValues, LintFixes};
use crate::text::Text;

/// A setting that a lint rule wants to change. [`LintFixes`] describes each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::VariantArray))]
pub(super) enum ChartSetting {
    Parallel,
    RollingUpdate,
    Volume,
    PeerDiscovery,
    LivenessDelay,
    StartupFailures,
    RetainWhenDeleted,
    RetainWhenScaled,
    GracePeriod,
    DisruptionBudget,
    MemoryLimit,
    Certificate,
}

impl ChartSetting {
    /// The line for the profile, with `number` in the place of `#`. If the family has no such
    /// value, the text names the Kubernetes field to change.
    pub(super) fn fix(self, family: &str, number: u64) -> Text {
        let number = number.to_string();
        match self.value(family) {
            Some(value) => Text::setting(format!("values: {{{}}}", value.replace('#', &number))),
            None => self.description().replace('#', &number).into(),
        }
    }

    pub(super) fn value(self, family: &str) -> Option<&'static str> {
        let fixes: &LintFixes = &HintValues::of_family(family)?.fixes;
        match self {
            Self::Parallel => fixes.parallel,
            Self::RollingUpdate => fixes.rolling_update,
            Self::Volume => fixes.volume,
            Self::PeerDiscovery => fixes.peer_discovery,
            Self::LivenessDelay => fixes.liveness_delay,
            Self::StartupFailures => fixes.startup_failures,
            Self::RetainWhenDeleted => fixes.retain_when_deleted,
            Self::RetainWhenScaled => fixes.retain_when_scaled,
            Self::GracePeriod => fixes.grace_period,
            Self::DisruptionBudget => fixes.disruption_budget,
            Self::MemoryLimit => fixes.memory_limit,
            Self::Certificate => fixes.certificate,
        }
    }

    const fn description(self) -> &'static str {
        match self {
            Self::Parallel => "the value of this chart for podManagementPolicy: Parallel",
            Self::RollingUpdate => "the value of this chart for updateStrategy: RollingUpdate",
            Self::Volume => "the value of this chart that enables persistent volumes",
            Self::PeerDiscovery => "the value of this chart that enables peer discovery",
            Self::LivenessDelay => {
                "the value of this chart for initialDelaySeconds: # of the livenessProbe"
            }
            Self::StartupFailures => {
                "the value of this chart for failureThreshold: # of the startupProbe"
            }
            Self::RetainWhenDeleted => "the value of this chart for whenDeleted: Retain",
            Self::RetainWhenScaled => "the value of this chart for whenScaled: Retain",
            Self::GracePeriod => {
                "this chart has no value for it; \
                 use a chart that sets terminationGracePeriodSeconds to # or more"
            }
            Self::DisruptionBudget => {
                "the value of this chart that creates a PodDisruptionBudget with maxUnavailable: 1"
            }
            Self::MemoryLimit => "the value of this chart for a memory limit of 1Gi",
            Self::Certificate => {
                "the value of this chart that names an existing Secret with the certificate"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use strum::VariantArray as _;

    use super::ChartSetting::{GracePeriod, LivenessDelay, Parallel, PeerDiscovery};
    use super::*;
    use crate::chart::ChartFamily;
    use crate::chart::families::{BUILTIN, recorded_keys};
    use crate::system::yaml;

    fn line(family: &str, setting: ChartSetting, number: u64) -> String {
        setting.fix(family, number).to_string()
    }

    /// The lines for all settings that the family has a value for.
    fn lines(family: &str) -> impl Iterator<Item = String> {
        let known = ChartSetting::VARIANTS.iter().filter(|setting| setting.value(family).is_some());
        known.map(|setting| line(family, *setting, 7))
    }

    #[test]
    fn uses_the_keys_of_each_family() {
        assert_eq!(
            line("cloudpirates", PeerDiscovery, 0),
            "values: {peerDiscoveryK8sPlugin: {enabled: true}}"
        );
        assert_eq!(
            line("groundhog2k", PeerDiscovery, 0),
            "values: {k8sPeerDiscoveryPlugin: {enabled: true}}"
        );
        assert_eq!(
            line("bitnami", LivenessDelay, 210),
            "values: {livenessProbe: {initialDelaySeconds: 210}}"
        );
        assert_eq!(line("stable", Parallel, 0), "values: {podManagementPolicy: Parallel}");
    }

    #[test]
    fn names_the_field_if_the_chart_has_no_key() {
        assert!(line("unknown", Parallel, 0).contains("podManagementPolicy: Parallel"));
        assert!(line("stable", GracePeriod, 120).contains("terminationGracePeriodSeconds to 120"));
    }

    /// `tests/charts/dialect-rows` lists the keys, as checked with real Helm.
    #[test]
    fn uses_only_keys_that_the_family_reads() {
        for family in ChartFamily::ALL {
            for line in lines(family.as_str()) {
                for path in leaves(&yaml::parse_documents(&line)[0]["values"]) {
                    let is_read = recorded_keys::is_read(family, &path);
                    assert!(is_read, "{family:?}: {line}: no row for {path:?}");
                }
            }
        }
    }

    fn leaves(value: &Value) -> Vec<Vec<String>> {
        let Some(map) = value.as_object() else { return vec![Vec::new()] };

        let mut paths = Vec::new();
        for (key, inner) in map {
            for below in leaves(inner) {
                paths.push([vec![key.clone()], below].concat());
            }
        }
        paths
    }

    #[test]
    fn writes_each_value_as_a_line_of_a_profile() {
        for family in ChartFamily::ALL.map(ChartFamily::as_str).into_iter().chain([BUILTIN]) {
            for line in lines(family) {
                assert!(yaml::parse_documents(&line)[0]["values"].is_object(), "{family}: {line}");
            }
        }
    }
}
