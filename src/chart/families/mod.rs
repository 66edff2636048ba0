//! The known families of external charts. Pure.

pub(crate) mod bitnami;
pub(crate) mod cloudpirates;
pub(crate) mod groundhog2k;
pub(crate) mod profile_field;
#[cfg(test)]
pub(crate) mod recorded_keys;
pub(crate) mod stable;
pub(crate) mod table;

use serde_json::{Value, json};

use super::custom::CustomChart;
use super::default_values::find;
use super::version::Version;
use crate::tools::yaml::sanitize;
use table::FamilySpec;

pub use crate::chart::families::profile_field::ProfileField;

/// A family of charts with the same values keys and object names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChartFamily {
    /// stable/rabbitmq, and bitnami/rabbitmq 6.
    Stable,
    /// bitnami/rabbitmq 7 to 16.
    Bitnami,
    /// rabbitmq of `CloudPirates`.
    CloudPirates,
    /// rabbitmq of groundhog2k.
    Groundhog2k,
}

impl ChartFamily {
    pub const ALL: [Self; 4] = [Self::Stable, Self::Bitnami, Self::CloudPirates, Self::Groundhog2k];

    /// Returns the value of `chart.dialect` in a profile.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Bitnami => "bitnami",
            Self::CloudPirates => "cloudpirates",
            Self::Groundhog2k => "groundhog2k",
        }
    }

    pub(crate) const fn table(self) -> &'static FamilySpec {
        match self {
            Self::Stable => &stable::TABLE,
            Self::Bitnami => &bitnami::TABLE,
            Self::CloudPirates => &cloudpirates::TABLE,
            Self::Groundhog2k => &groundhog2k::TABLE,
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|family| family.as_str() == name)
    }

    /// Detects the family from the values of a release, if the chart itself is not available.
    pub(crate) fn detect_from_values(values: &Value) -> Option<Self> {
        Self::detect_from_chart(&Value::Null, values)
    }

    /// Detects the family from the chart's default values, which contain keys that no other family has. Returns nothing
    /// if Chart.yaml names the publisher of another family instead.
    pub(crate) fn detect_from_chart(chart_yaml: &Value, values: &Value) -> Option<Self> {
        let has = |path: &&[&str]| find(values, path).is_some();
        let detected = Self::ALL.into_iter().find(|family| family.table().identifying_keys.iter().all(has))?;
        let origins = [&chart_yaml["home"], &chart_yaml["sources"]].map(Value::to_string).concat();
        let is_publisher = |family: &Self| origins.contains(family.table().origin);
        (is_publisher(&detected) || !Self::ALL.iter().any(is_publisher)).then_some(detected)
    }

    /// Returns why the family's table does not fit a chart of this version. `declared` means that the profile names the
    /// family: then versions that are later than the table are accepted.
    pub(crate) fn unsupported_version(self, version: &str, declared: bool) -> Option<String> {
        let (name, table) = (self.as_str(), self.table());
        let known = table.known;
        let Some(number) = Version::parse(version) else {
            return Some(format!(
                "`{}` is not a version, so mqctl cannot tell which keys the chart has",
                sanitize(version)
            ));
        };
        if table.known.starts_after(number) {
            return Some(format!(
                "mqctl knows {known} of `{name}`, and this chart is {version}: older versions {}",
                table.older
            ));
        }
        (!table.known.contains(number) && !declared).then(|| {
            format!(
                "mqctl knows {known} of `{name}`, and this chart is {version}: if its keys are the same, add `dialect: {name}`"
            )
        })
    }
}

/// The origin of a chart's values keys: a known family, or the profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValuesLayout {
    Family(ChartFamily),
    /// No known family. The profile names the values.
    Custom(Box<CustomChart>),
}

impl ValuesLayout {
    /// Returns the value of `chart.dialect` in a profile.
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Family(family) => family.as_str(),
            Self::Custom(_) => CUSTOM,
        }
    }
}

/// The value of `chart.dialect` for a chart that the profile describes itself.
pub(crate) const CUSTOM: &str = "custom";

/// Sets one value, and creates the mappings that contain it.
pub(crate) fn set(values: &mut Value, path: &[&str], value: Value) {
    let mut at = values;
    for key in path {
        if !at.is_object() {
            *at = json!({});
        }
        at = &mut at[*key];
    }
    *at = value;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_the_family_from_default_values() {
        let detect = |values: Value| ChartFamily::detect_from_chart(&Value::Null, &values);
        assert_eq!(detect(json!({"rabbitmq": {"username": "user"}, "replicas": 1})), Some(ChartFamily::Stable));
        assert_eq!(detect(bitnami()), Some(ChartFamily::Bitnami));
        let cloudpirates = json!({"auth": {"username": "admin", "existingErlangCookieKey": ""}, "peerDiscoveryK8sPlugin": {"enabled": false}});
        assert_eq!(detect(cloudpirates), Some(ChartFamily::CloudPirates));
        let groundhog2k = json!({
            "authentication": {"user": null}, "clustering": {"forceBoot": false},
            "k8sPeerDiscoveryPlugin": {"enabled": false}, "storage": {"requestedSize": null},
        });
        assert_eq!(detect(groundhog2k), Some(ChartFamily::Groundhog2k));
        assert_eq!(detect(Value::Null), None);
    }

    fn bitnami() -> Value {
        json!({"auth": {"username": "user"}, "clustering": {"forceBoot": false}})
    }

    #[test]
    fn does_not_guess_the_family_of_an_unknown_repository() {
        let detect = |source: &str| ChartFamily::detect_from_chart(&json!({"sources": [source]}), &bitnami());
        assert_eq!(detect("https://github.com/bitnami/charts/tree/main/bitnami/rabbitmq"), Some(ChartFamily::Bitnami));
        assert_eq!(detect("https://git.example/mq"), Some(ChartFamily::Bitnami), "a fork that says nothing");
        assert_eq!(detect("https://github.com/CloudPirates-io/helm-charts/tree/main/charts/rabbitmq"), None);
    }

    #[test]
    fn rejects_unknown_chart_versions() {
        let refused = |family: ChartFamily, version| family.unsupported_version(version, false);
        assert_eq!(refused(ChartFamily::Bitnami, "16.0.16"), None);
        assert_eq!(
            refused(ChartFamily::Bitnami, "6.28.1").unwrap(),
            "mqctl knows 7.0.0 to 16 of `bitnami`, and this chart is 6.28.1: older versions have the keys of `stable`"
        );
        assert_eq!(
            refused(ChartFamily::CloudPirates, "1.0.0").unwrap(),
            "mqctl knows 0.3.0 and later of `cloudpirates`, and this chart is 1.0.0: if its keys are the same, add `dialect: cloudpirates`"
        );
        assert_eq!(ChartFamily::CloudPirates.unsupported_version("1.0.0", true), None);
        assert!(
            ChartFamily::Groundhog2k
                .unsupported_version("0.8.0", true)
                .unwrap()
                .ends_with("store the password in a ConfigMap")
        );
        assert!(refused(ChartFamily::Stable, "six").unwrap().contains("is not a version"));
    }
}
