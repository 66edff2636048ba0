//! Maps pod, volume and broker fields to the profile keys that set them, for use in hints.

use std::fmt;

use serde_json::{Value, json};

use super::default_values::Path;
use super::families::hints::HintValues;
use super::families::table::ShortcutValues;
use super::{ChartFamily, ProfileField, set};
use crate::system::yaml;

/// A field that may need to change after an object is rejected or a broker fails to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Lines of `rabbitmq.conf`.
    Configuration,
    /// User and group that a container runs as.
    User,
    /// The pod security context.
    Pod,
    /// The container security context.
    Container,
    Resources,
    /// The broker container's environment variables.
    Variables,
    Labels,
    Annotations,
    StartupProbe,
    LivenessProbe,
    ReadinessProbe,
    Priority,
    Affinity,
    /// The topology spread constraints.
    Spread,
    Tolerations,
    NodeSelector,
    PullSecrets,
    /// The image without its tag.
    Image,
    Tag,
    PullPolicy,
    VolumeSize,
    Replicas,
    /// The DNS domain in broker names.
    ClusterDomain,
}

impl Place {
    /// The field's name in Kubernetes or RabbitMQ.
    pub(crate) const fn field(self) -> &'static str {
        match self {
            Self::Configuration => "rabbitmq.conf",
            Self::User | Self::Pod | Self::Container => "securityContext",
            Self::Resources => "resources",
            Self::Variables => "env",
            Self::Labels => "labels",
            Self::Annotations => "annotations",
            Self::StartupProbe => "startupProbe",
            Self::LivenessProbe => "livenessProbe",
            Self::ReadinessProbe => "readinessProbe",
            Self::Affinity => "affinity",
            Self::Spread => "topologySpreadConstraints",
            Self::Replicas => "replicas",
            Self::Priority => "priorityClassName",
            Self::Tolerations => "tolerations",
            Self::NodeSelector => "nodeSelector",
            Self::PullSecrets => "imagePullSecrets",
            Self::Image => "image",
            Self::Tag => "tag",
            Self::PullPolicy => "imagePullPolicy",
            Self::VolumeSize => "storage",
            Self::ClusterDomain => "clusterDomain",
        }
    }
}

/// A field and the value it needs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Setting {
    pub(crate) place: Place,
    /// The path under `place`.
    pub(crate) below: Vec<String>,
    pub(crate) value: Value,
}

impl Setting {
    pub(crate) fn new(place: Place, below: &[&str], value: impl Into<Value>) -> Self {
        Self {
            place,
            below: below.iter().map(|&key| key.to_owned()).collect(),
            value: value.into(),
        }
    }

    /// An image pull secret, in the form that the chart expects.
    pub(crate) fn pull_secret(keys: ProfileKeys, name: &str) -> Self {
        let family = HintValues::of_family(keys.family);
        let is_object = family.is_some_and(|family| family.has_pull_secret_objects);
        let entry = if is_object { json!({"name": name}) } else { json!(name) };
        Self::new(Place::PullSecrets, &[], vec![entry])
    }
}

/// Uses the Kubernetes or RabbitMQ field name, as in `resources.limits.cpu: 500m`.
impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let below = self.below.iter().map(String::as_str);
        let path: Vec<&str> = [self.place.field()].into_iter().chain(below).collect();
        write!(f, "{}: {}", path.join("."), yaml::flow(&self.value))
    }
}

/// Determines which keys a hint suggests. A profile with top-level `resources` or `configuration`
/// can't also set them under `values:`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProfileKeys {
    pub(crate) family: &'static str,
    pub(crate) has_resources: bool,
    pub(crate) has_configuration: bool,
    /// Whether top-level `resources` would work, even if the profile doesn't have it yet.
    pub(crate) allows_resources: bool,
}

impl ProfileKeys {
    /// The keys to use when everything is set through chart values.
    pub(crate) fn of_family(family: &'static str) -> Self {
        Self { family, has_resources: false, has_configuration: false, allows_resources: false }
    }
}

/// The name of the key that sets this place, such as `values.configuration`.
pub(crate) fn name(keys: ProfileKeys, place: Place) -> String {
    match path_in_profile(keys, place) {
        Some(path) => path.join("."),
        None => place.field().to_owned(),
    }
}

/// The profile lines that apply these settings, such as `values: {resources: {limits: {cpu: 1}}}`.
/// A setting with no known chart value falls back to the Kubernetes or RabbitMQ field name.
pub(crate) fn lines(keys: ProfileKeys, settings: &[Setting]) -> Vec<String> {
    let mut profile = json!({});
    let mut without_value = Vec::new();
    for setting in settings {
        let below: Vec<&str> = setting.below.iter().map(String::as_str).collect();
        match path_in_profile(keys, setting.place) {
            Some(path) => set(&mut profile, &[path, below].concat(), setting.value.clone()),
            None => without_value.push(format!("this chart's value for {setting}")),
        }
    }

    let fields = profile.as_object().into_iter().flatten();
    let lines = fields.map(|(key, value)| format!("{key}: {}", yaml::flow(value)));
    lines.chain(without_value).collect()
}

/// The value that sets this place without a profile. `None` if there is none, or if Helm can't
/// change it in an existing release.
pub(crate) fn path_in_values(family: ChartFamily, place: Place) -> Option<Vec<&'static str>> {
    let field = match place {
        Place::Tag => ProfileField::Tag,
        Place::Replicas => ProfileField::Replicas,
        _ => {
            let path = path_in_profile(ProfileKeys::of_family(family.as_str()), place)?;
            return Some(path.strip_prefix(&["values"])?.to_vec());
        }
    };
    let row = family.table().mapped.iter().find(|row| row.field == field)?;
    Some(row.path.to_vec())
}

/// `None` if no known value sets the place. For an unknown chart, only profile fields are
/// available.
fn path_in_profile(keys: ProfileKeys, place: Place) -> Option<Vec<&'static str>> {
    let family = HintValues::of_family(keys.family);
    let value: Path = match place {
        // Profile fields.
        Place::Image => return Some(vec!["image", "repository"]),
        Place::Tag => return Some(vec!["image", "tag"]),
        Place::VolumeSize => return Some(vec!["storage", "size"]),
        Place::Replicas => return Some(vec!["replicas"]),
        Place::Resources if keys.has_resources => return Some(vec!["resources"]),
        Place::Configuration if keys.has_configuration => return Some(vec!["configuration"]),

        // Values whose names vary by family.
        Place::Configuration => ShortcutValues::of_family(keys.family)?.configuration,
        Place::User => family?.user,
        Place::Variables => return Some(vec!["values", family?.variables?]),
        Place::Pod => family?.pod_security_context,
        Place::Container => family?.container_security_context?,
        Place::PullSecrets => family?.pull_secrets,
        Place::PullPolicy => family?.pull_policy,
        Place::ClusterDomain => family?.cluster_domain,

        // Values with the same name in every known family.
        _ if family.is_none() => return None,
        Place::Resources => &["resources"],
        Place::Labels => &["podLabels"],
        Place::Annotations => &["podAnnotations"],
        Place::Priority => &["priorityClassName"],
        Place::Tolerations => &["tolerations"],
        Place::NodeSelector => &["nodeSelector"],
        Place::StartupProbe => &["startupProbe"],
        Place::LivenessProbe => &["livenessProbe"],
        Place::ReadinessProbe => &["readinessProbe"],
        Place::Affinity => &["affinity"],
        Place::Spread => &["topologySpreadConstraints"],
    };
    Some([&["values"], value].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(keys: ProfileKeys, settings: &[Setting]) -> String {
        super::lines(keys, settings).join(" and ")
    }

    fn cpu() -> Setting {
        Setting::new(Place::Resources, &["limits", "cpu"], "500m")
    }

    #[test]
    fn combines_settings_with_a_common_prefix() {
        let user = Setting::new(Place::User, &["runAsUser"], Value::Null);
        let group = Setting::new(Place::Pod, &["fsGroup"], Value::Null);
        assert_eq!(
            lines(ProfileKeys::of_family("builtin"), &[user.clone(), group.clone(), cpu()]),
            "values: {podSecurityContext: {fsGroup: null, runAsUser: null}, \
             resources: {limits: {cpu: 500m}}}"
        );
        assert_eq!(
            lines(ProfileKeys::of_family("bitnami"), &[user, group]),
            "values: {containerSecurityContext: {runAsUser: null}, \
             podSecurityContext: {fsGroup: null}}"
        );
    }

    #[test]
    fn names_a_field_without_a_value() {
        let escalation = Setting::new(Place::Container, &["allowPrivilegeEscalation"], false);
        let named = "this chart's value for securityContext.allowPrivilegeEscalation: false";
        assert_eq!(lines(ProfileKeys::of_family("stable"), &[escalation]), named);
        assert_eq!(
            lines(ProfileKeys::of_family("unknown"), &[cpu()]),
            "this chart's value for resources.limits.cpu: 500m"
        );
    }

    #[test]
    fn names_the_pull_policy_of_each_family() {
        for family in ["builtin", "stable", "bitnami", "groundhog2k"] {
            assert_eq!(
                name(ProfileKeys::of_family(family), Place::PullPolicy),
                "values.image.pullPolicy"
            );
        }
        assert_eq!(
            name(ProfileKeys::of_family("cloudpirates"), Place::PullPolicy),
            "values.image.imagePullPolicy"
        );
    }

    #[test]
    fn names_a_pull_secret_for_each_family() {
        for (family, expected) in [
            ("builtin", "values: {image: {pullSecrets: [hub]}}"),
            ("stable", "values: {image: {pullSecrets: [hub]}}"),
            ("bitnami", "values: {image: {pullSecrets: [hub]}}"),
            ("cloudpirates", "values: {global: {imagePullSecrets: [hub]}}"),
            ("groundhog2k", "values: {imagePullSecrets: [{name: hub}]}"),
        ] {
            let keys = ProfileKeys::of_family(family);
            assert_eq!(lines(keys, &[Setting::pull_secret(keys, "hub")]), expected);
        }
    }
}
