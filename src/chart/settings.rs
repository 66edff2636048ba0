//! The value of each chart family that sets a certain field of a pod, of its volume or of the broker.

use serde_json::{Map, Value, json};

use super::families::set;
use crate::tools::yaml;
use Place::{
    Annotations, Configuration, Container, Image, Labels, LivenessProbe, NodeSelector, Pod, Priority, PullPolicy,
    PullSecrets, Resources, Tag, Tolerations, User, VolumeSize,
};

/// A field that a refused object or a failed start can require to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Lines of `rabbitmq.conf`.
    Configuration,
    /// User and group that a container runs as.
    User,
    /// The security context of the pod.
    Pod,
    /// The security context of the containers.
    Container,
    Resources,
    Labels,
    Annotations,
    LivenessProbe,
    Priority,
    Tolerations,
    NodeSelector,
    /// Names of the Secrets for registries.
    PullSecrets,
    /// The image without its tag.
    Image,
    Tag,
    PullPolicy,
    VolumeSize,
}

/// One field, and what it has to contain.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Setting {
    pub(crate) place: Place,
    /// The path below that place.
    pub(crate) below: Vec<String>,
    pub(crate) value: Value,
}

impl Setting {
    pub(crate) fn new(place: Place, below: &[&str], value: impl Into<Value>) -> Self {
        Self { place, below: below.iter().map(|&key| key.to_owned()).collect(), value: value.into() }
    }
}

type Path = &'static [&'static str];
type Values = &'static [(Place, Path)];

/// Fields of the profile, and values that have the same name in every family.
const COMMON: Values = &[
    (Image, &["image", "repository"]),
    (Tag, &["image", "tag"]),
    (PullPolicy, &["values", "image", "pullPolicy"]),
    (VolumeSize, &["storage", "size"]),
    (Resources, &["values", "resources"]),
    (Labels, &["values", "podLabels"]),
    (Annotations, &["values", "podAnnotations"]),
    (Priority, &["values", "priorityClassName"]),
    (Tolerations, &["values", "tolerations"]),
    (NodeSelector, &["values", "nodeSelector"]),
    (LivenessProbe, &["values", "livenessProbe"]),
];

const FAMILIES: [(&str, Values); 5] = [
    (
        "builtin",
        &[
            (Configuration, &["values", "configuration"]),
            (User, &["values", "podSecurityContext"]),
            (Pod, &["values", "podSecurityContext"]),
            (Container, &["values", "securityContext"]),
            (PullSecrets, &["values", "image", "pullSecrets"]),
        ],
    ),
    // stable/rabbitmq 6.18.2: it has no security context of containers.
    (
        "stable",
        &[
            (Configuration, &["values", "rabbitmq", "extraConfiguration"]),
            (User, &["values", "securityContext"]),
            (Pod, &["values", "securityContext"]),
        ],
    ),
    // bitnami/rabbitmq 16.0.16.
    (
        "bitnami",
        &[
            (Configuration, &["values", "extraConfiguration"]),
            (User, &["values", "containerSecurityContext"]),
            (Pod, &["values", "podSecurityContext"]),
            (Container, &["values", "containerSecurityContext"]),
            (PullSecrets, &["values", "image", "pullSecrets"]),
        ],
    ),
    // `cloudpirates/rabbitmq` 0.21.18.
    (
        "cloudpirates",
        &[
            (Configuration, &["values", "config", "extraConfiguration"]),
            (User, &["values", "containerSecurityContext"]),
            (Pod, &["values", "podSecurityContext"]),
            (Container, &["values", "containerSecurityContext"]),
        ],
    ),
    // groundhog2k/rabbitmq 2.3.6.
    (
        "groundhog2k",
        &[
            (Configuration, &["values", "customConfig"]),
            (User, &["values", "securityContext"]),
            (Pod, &["values", "podSecurityContext"]),
            (Container, &["values", "securityContext"]),
        ],
    ),
];

/// Decides which keys a hint names. A profile with `resources` or `configuration` at its top level must not set the same
/// under `values:`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProfileKeys {
    pub(crate) family: &'static str,
    pub(crate) has_resources: bool,
    pub(crate) has_configuration: bool,
}

#[cfg(test)]
pub(crate) fn family_keys(family: &'static str) -> ProfileKeys {
    ProfileKeys { family, has_resources: false, has_configuration: false }
}

fn path(keys: ProfileKeys, place: Place) -> Option<Path> {
    match place {
        Resources if keys.has_resources => return Some(&["resources"]),
        Configuration if keys.has_configuration => return Some(&["configuration"]),
        _ => {}
    }
    let own = FAMILIES.iter().find(|(word, _)| *word == keys.family).map(|(_, values)| *values);
    let all = own.unwrap_or_default().iter().chain(COMMON);
    // The values of a chart of no known family are unknown here. Only the fields of the profile can be used.
    let mut known = all.filter(|(_, path)| own.is_some() || path[0] != "values");
    known.find(|(of, _)| *of == place).map(|(_, path)| *path)
}

/// Returns the name of the value that sets this place, such as `values.configuration`.
pub(crate) fn name(keys: ProfileKeys, place: Place) -> String {
    path(keys, place).map_or_else(|| place.field().to_owned(), |path| path.join("."))
}

/// Returns the lines for the profile that apply these settings, such as `values: {resources: {limits: {cpu: 1}}}`. If
/// no value of the chart is known for a setting, the text names the field of Kubernetes or RabbitMQ.
pub(crate) fn lines(keys: ProfileKeys, settings: &[Setting]) -> String {
    let (mut profile, mut others) = (json!({}), Vec::new());
    for Setting { place, below, value } in settings {
        let path = path(keys, *place);
        if let Some(path) = path {
            let path: Vec<&str> = path.iter().copied().chain(below.iter().map(String::as_str)).collect();
            set(&mut profile, &path, value.clone());
        } else {
            let field = [&[place.field().to_owned()], &below[..]].concat().join(".");
            others.push(format!("this chart's value for {field}: {}", yaml::flow(value)));
        }
    }
    let fields = profile.as_object().into_iter().flat_map(Map::iter);
    let lines = fields.map(|(key, value)| format!("{key}: {}", yaml::flow(value)));
    lines.chain(others).collect::<Vec<_>>().join(" and ")
}

impl Place {
    /// Returns the field's name in Kubernetes or RabbitMQ.
    const fn field(self) -> &'static str {
        match self {
            Configuration => "rabbitmq.conf",
            User | Pod | Container => "securityContext",
            Resources => "resources",
            Labels => "labels",
            Annotations => "annotations",
            LivenessProbe => "livenessProbe",
            Priority => "priorityClassName",
            Tolerations => "tolerations",
            NodeSelector => "nodeSelector",
            PullSecrets => "imagePullSecrets",
            Image => "image",
            Tag => "tag",
            PullPolicy => "imagePullPolicy",
            VolumeSize => "storage",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cpu() -> Setting {
        Setting::new(Resources, &["limits", "cpu"], "500m")
    }

    #[test]
    fn combines_settings_with_a_common_prefix() {
        let user = Setting::new(User, &["runAsUser"], Value::Null);
        let group = Setting::new(Pod, &["fsGroup"], Value::Null);
        assert_eq!(
            lines(family_keys("builtin"), &[user.clone(), group.clone(), cpu()]),
            "values: {podSecurityContext: {fsGroup: null, runAsUser: null}, resources: {limits: {cpu: 500m}}}"
        );
        assert_eq!(
            lines(family_keys("bitnami"), &[user, group]),
            "values: {containerSecurityContext: {runAsUser: null}, podSecurityContext: {fsGroup: null}}"
        );
    }

    #[test]
    fn names_a_field_without_a_value() {
        let escalation = Setting::new(Container, &["allowPrivilegeEscalation"], false);
        let named = "this chart's value for securityContext.allowPrivilegeEscalation: false";
        assert_eq!(lines(family_keys("stable"), &[escalation]), named);
        assert_eq!(lines(family_keys("custom"), &[cpu()]), "this chart's value for resources.limits.cpu: 500m");
    }
}
