//! The profile lines that fix lint warnings. The values come from each chart family's table.

use serde_json::Value;

use crate::chart::families::hints::{ChartSetting, HintValues};
use crate::diagnosis::finding::Fix;
use crate::system::yaml;

impl ChartSetting {
    /// The profile line if there is one, or an instruction in terms of the Kubernetes field.
    pub(super) fn fix(self, family: &str, number: u64) -> Fix {
        self.line(family, number)
            .map_or_else(|| Fix::manual(self.instruction(number)), Fix::edit_profile)
    }

    /// The profile line, with `number` substituted for `#`.
    pub(crate) fn line(self, family: &str, number: u64) -> Option<String> {
        Some(format!("values: {{{}}}", self.value(family)?.replace('#', &number.to_string())))
    }

    pub(crate) fn values(self, family: &str, number: u64) -> Option<Value> {
        let mut line = yaml::stream::parse(&self.line(family, number)?).ok()?.pop()?;
        Some(line["values"].take())
    }

    /// Whether the setting is part of the pod template.
    pub(crate) fn is_in_pods(self) -> bool {
        !matches!(
            self,
            Self::Parallel
                | Self::InOrder
                | Self::RollingUpdate
                | Self::RetainWhenDeleted
                | Self::RetainWhenScaled
                | Self::DisruptionBudget
                | Self::InternalPorts
        )
    }

    pub(super) fn value(self, family: &str) -> Option<&'static str> {
        if self == Self::InOrder {
            return Self::Parallel.value(family).and(Some("podManagementPolicy: OrderedReady"));
        }

        let mut fixes = HintValues::of_family(family)?.fixes.iter();
        fixes.find(|(setting, _)| *setting == self).map(|(_, value)| *value)
    }

    /// What to do when the chart has no known value for the setting.
    pub(crate) fn instruction(self, number: u64) -> String {
        let instruction = match self {
            Self::Parallel => "set podManagementPolicy: Parallel in the StatefulSet",
            Self::InOrder => "set podManagementPolicy: OrderedReady in the StatefulSet",
            Self::RollingUpdate => "set updateStrategy: RollingUpdate in the StatefulSet",
            Self::Volume => "give the brokers persistent volumes",
            Self::PeerDiscovery => "enable peer discovery",
            Self::LivenessDelay => "set initialDelaySeconds: # in the livenessProbe",
            Self::StartupFailures => "set failureThreshold: # in the startupProbe",
            Self::RetainWhenDeleted => "set whenDeleted: Retain in the StatefulSet",
            Self::RetainWhenScaled => "set whenScaled: Retain in the StatefulSet",
            Self::GracePeriod => "use a chart that sets terminationGracePeriodSeconds to # or more",
            Self::DisruptionBudget => "create a PodDisruptionBudget with maxUnavailable: 1",
            Self::MemoryLimit => "set a memory limit of 1Gi",
            Self::Certificate => "use a certificate from an existing Secret",
            Self::InternalPorts => "remove ports 4369 and 25672 from the client Service",
            Self::DiscoveryRole => "give the service account a Role that can list endpoints",
            Self::NoForceBoot => "remove the force-boot setting from the pod template",
            Self::NoUlimit => "remove the open files `ulimit` from the container's startup command",
            Self::OpenFiles => "make the container's startup command run `ulimit -n #`",
            Self::PortForStartup => "make the startupProbe a TCP check on port #",
            Self::PortForLiveness => "make the livenessProbe a TCP check on port #",
            Self::PortForReadiness => "make the readinessProbe a TCP check on port #",
        };
        instruction.replace('#', &number.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::ChartSetting::{GracePeriod, LivenessDelay, Parallel, PeerDiscovery};
    use super::*;
    use crate::chart::ChartFamily;
    use crate::chart::families::{BUILTIN, recorded_keys};

    fn line(family: &str, setting: ChartSetting, number: u64) -> String {
        setting.fix(family, number).to_string()
    }

    /// The lines for all settings that the family has a value for.
    fn lines(family: &str) -> impl Iterator<Item = String> {
        let known = HintValues::of_family(family).unwrap().fixes.iter();
        known.map(|(setting, _)| line(family, *setting, 7))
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
                for path in leaves(&yaml::stream::parse(&line).unwrap()[0]["values"]) {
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
                assert!(
                    yaml::stream::parse(&line).unwrap()[0]["values"].is_object(),
                    "{family}: {line}"
                );
            }
        }
    }
}
