//! The known families of external charts. Each is described by a [`FamilySpec`] in its own file. To
//! add a family, write such a file and add a [`ChartFamily`] variant that points to it.

use serde_json::{Value, json};
use strum::VariantArray;

use super::default_values::{find, set};
use super::version::Version;
use crate::system::yaml::sanitize;
use table::{FamilySpec, Reserved};

pub use profile_field::ProfileField;

pub(crate) mod hints;
mod profile_field;
#[cfg(test)]
pub(crate) mod recorded_keys;
pub(crate) mod table;
pub(crate) mod translation;

mod bitnami;
mod cloudpirates;
mod groundhog2k;
mod stable;

/// The family name of the embedded charts.
pub(crate) const BUILTIN: &str = "builtin";

/// A family of charts with the same values keys and object names. Messages list the families in
/// this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum ChartFamily {
    Stable,
    Bitnami,
    CloudPirates,
    Groundhog2k,
}

impl ChartFamily {
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.first_chunk().unwrap();

    pub(crate) const fn table(self) -> &'static FamilySpec {
        match self {
            Self::Stable => &stable::TABLE,
            Self::Bitnami => &bitnami::TABLE,
            Self::CloudPirates => &cloudpirates::TABLE,
            Self::Groundhog2k => &groundhog2k::TABLE,
        }
    }

    /// The value of `chart.dialect` in a profile.
    pub const fn as_str(self) -> &'static str {
        self.table().name
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|family| family.as_str() == name)
    }

    /// The names that `chart.ref` accepts as shorthand for `NAME/rabbitmq`.
    pub(crate) fn short_references() -> impl Iterator<Item = &'static str> {
        Self::ALL.into_iter().filter(|family| family.table().has_short_reference).map(Self::as_str)
    }

    /// Detects the family of a repository's `rabbitmq` chart without reading the chart.
    pub(crate) fn detect_from_repository(repository: &str, version: Version) -> Option<Self> {
        Self::ALL.into_iter().find(|family| {
            let mut rows = family.table().repositories.iter();
            rows.any(|row| row.name == repository && row.versions.contains(version))
        })
    }

    /// Returns the `chart.ref` under which this version of the family's chart is published.
    pub fn public_reference(self, version: &str) -> &'static str {
        // Bitnami's OCI registry only goes back to the middle of version 11.
        let is_old = Version::parse(version).is_some_and(|it| it < Version::first_of(12));
        match self {
            Self::Stable => "stable/rabbitmq",
            Self::Bitnami if is_old => "bitnami/rabbitmq",
            Self::Bitnami => "oci://registry-1.docker.io/bitnamicharts/rabbitmq",
            Self::CloudPirates => "oci://registry-1.docker.io/cloudpirates/rabbitmq",
            Self::Groundhog2k => "groundhog2k/rabbitmq",
        }
    }

    /// Returns the URL of the Helm repository that the family is named after.
    pub(crate) fn repository_url(self) -> Option<&'static str> {
        match self {
            Self::Stable => Some("https://charts.helm.sh/stable"),
            Self::Bitnami => Some("https://charts.bitnami.com/bitnami"),
            Self::CloudPirates => None,
            Self::Groundhog2k => Some("https://groundhog2k.github.io/helm-charts"),
        }
    }

    /// Detects the family from a release's values, for when the chart itself isn't available.
    pub(crate) fn detect_from_values(values: &Value) -> Option<Self> {
        Self::detect_from_chart(&Value::Null, values)
    }

    /// Detects the family from distinctive keys in the chart's default values. Returns `None` if
    /// Chart.yaml points to a different family's publisher.
    pub(crate) fn detect_from_chart(chart_yaml: &Value, values: &Value) -> Option<Self> {
        let detected = Self::ALL.into_iter().find(|family| {
            family.table().identifying_keys.iter().all(|path| find(values, path).is_some())
        })?;

        let is_publisher = |family: &Self| family.is_publisher_of(chart_yaml);
        let names_another_publisher =
            !is_publisher(&detected) && Self::ALL.iter().any(is_publisher);

        (!names_another_publisher).then_some(detected)
    }

    /// The profile field that takes the place of this value, in whichever family has it.
    pub(crate) fn field_for_value(path: &[&str]) -> Option<&'static str> {
        Self::ALL.into_iter().map(Self::table).find_map(|table| {
            if table.reserved.iter().any(|row| row.path == path && row.why == Reserved::Secret) {
                return Some(ProfileField::Secret.field());
            }

            match table.mapped.iter().find(|row| row.path == path)?.field {
                // This switch permits other images, but it doesn't choose one.
                ProfileField::AllowAnyImage => None,
                field => Some(field.field()),
            }
        })
    }

    /// The values that select a different image repository, such as `docker.io/library/rabbitmq`.
    pub(crate) fn image_values(self, repository: &str) -> Value {
        let (registry, path) = match repository.split_once('/') {
            Some((host, path)) if host.contains(['.', ':']) => (host, path),
            _ => ("docker.io", repository),
        };

        let mut values = json!({});
        for row in self.table().mapped {
            match row.field {
                ProfileField::Registry => set(&mut values, row.path, registry.into()),
                ProfileField::Repository => set(&mut values, row.path, path.into()),
                ProfileField::AllowAnyImage => set(&mut values, row.path, true.into()),
                _ => {}
            }
        }
        values
    }

    /// Whether Chart.yaml points to the family's own repository.
    pub(crate) fn is_publisher_of(self, chart_yaml: &Value) -> bool {
        format!("{}{}", chart_yaml["home"], chart_yaml["sources"]).contains(self.table().origin)
    }

    /// Explains why the family's table doesn't cover this chart version. If the profile has
    /// `declared` the family, versions newer than the table are accepted.
    pub(crate) fn unsupported_version(self, version: &str, declared: bool) -> Option<String> {
        let FamilySpec { name, known, older, .. } = self.table();
        let Some(number) = Version::parse(version) else {
            return Some(format!(
                "`{}` is not a valid version, so mqctl cannot tell which keys the chart uses",
                sanitize(version)
            ));
        };

        let advice = if known.starts_after(number) {
            format!("older versions {older}")
        } else if !known.contains(number) && !declared {
            format!("if its keys are the same, add `dialect: {name}`")
        } else {
            return None;
        };
        Some(format!("mqctl supports `{name}` {known}, but this chart is {version}; {advice}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_the_family_from_default_values() {
        let detect = |values: Value| ChartFamily::detect_from_chart(&Value::Null, &values);
        assert_eq!(
            detect(json!({"rabbitmq": {"username": "user"}, "replicas": 1})),
            Some(ChartFamily::Stable)
        );
        assert_eq!(detect(bitnami()), Some(ChartFamily::Bitnami));
        let cloudpirates = json!({
            "auth": {"username": "admin", "existingErlangCookieKey": ""},
            "peerDiscoveryK8sPlugin": {"enabled": false},
        });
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
        let detect = |source: &str| {
            ChartFamily::detect_from_chart(&json!({"sources": [source]}), &bitnami())
        };
        assert_eq!(
            detect("https://github.com/bitnami/charts/tree/main/bitnami/rabbitmq"),
            Some(ChartFamily::Bitnami)
        );
        assert_eq!(
            detect("https://git.example/mq"),
            Some(ChartFamily::Bitnami),
            "a fork with no known publisher"
        );
        assert_eq!(
            detect("https://github.com/CloudPirates-io/helm-charts/tree/main/charts/rabbitmq"),
            None
        );
    }

    #[test]
    fn rejects_unknown_chart_versions() {
        let refused = |family: ChartFamily, version| family.unsupported_version(version, false);
        assert_eq!(refused(ChartFamily::Bitnami, "16.0.16"), None);
        assert_eq!(
            refused(ChartFamily::Bitnami, "6.28.1").unwrap(),
            "mqctl supports `bitnami` 7.0.0 to 16.x, but this chart is 6.28.1; older versions \
             use the `stable` keys"
        );
        assert_eq!(
            refused(ChartFamily::CloudPirates, "1.0.0").unwrap(),
            "mqctl supports `cloudpirates` 0.3.0 to 0.x, but this chart is 1.0.0; if its \
             keys are the same, add `dialect: cloudpirates`"
        );
        assert_eq!(ChartFamily::CloudPirates.unsupported_version("1.0.0", true), None);
        assert!(
            ChartFamily::Groundhog2k
                .unsupported_version("0.8.0", true)
                .unwrap()
                .ends_with("store the password in a ConfigMap")
        );
        assert!(refused(ChartFamily::Stable, "six").unwrap().contains("is not a valid version"));
    }
}
