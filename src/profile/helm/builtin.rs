//! Object names and values for the built-in chart. Source: `src/chart/builtin/values.yaml`.

use serde_json::{Map, Value, json};

use crate::chart::{
    BUILTIN_VERSION, CONTAINER, ChartRef, RenderedNames, VALUES_DIGEST, builtin_contents, find_in,
    set,
};
use crate::kube::target::INSTANCE;
use crate::profile::Profile;
use crate::system::{digest, yaml};

/// The brokers' home directory, which is in memory.
pub(super) const HOME: &str = "/mqctl/home";

/// Must match the names and labels in `src/chart/builtin/templates/_workload.tpl`.
pub(super) fn names(profile: &Profile) -> RenderedNames {
    let release = profile.release.as_str();
    let mut names = default_names(release);

    if let Some(name) = profile.builtin_text(&["fullnameOverride"]) {
        name.clone_into(&mut names.stateful_set);
        name.clone_into(&mut names.client_service);
        names.headless_service = format!("{name}-headless");
    }
    if let Some(path) = profile.builtin_text(&["storage", "mountPath"]) {
        path.clone_into(&mut names.volume);
        names.data_dir = if path.ends_with("/lib/rabbitmq") {
            format!("{path}/mnesia")
        } else {
            path.to_owned()
        };
    }

    // The chart rejects a selector that doesn't contain the release name.
    if let Some(Value::Object(labels)) = profile.builtin_value(&["selectorLabels"])
        && let Some(label) = release_label(labels, release)
    {
        label.clone_into(&mut names.release_label);
        names.pod_labels = Value::Object(labels.clone());
    }
    names
}

/// Prefers the conventional labels, because a release named `rabbitmq` also matches `app: rabbitmq`,
/// which other releases share.
fn release_label<'a>(labels: &'a Map<String, Value>, release: &str) -> Option<&'a str> {
    let mut candidates = [INSTANCE, "release"].into_iter().chain(labels.keys().map(String::as_str));
    candidates.find(|key| labels.get(*key).is_some_and(|value| value == release))
}

/// The non-root user that the values run the brokers as.
pub(super) fn user(profile: &Profile) -> Option<u32> {
    let user = ["securityContext", "podSecurityContext"]
        .into_iter()
        .find_map(|context| profile.builtin_value(&[context, "runAsUser"])?.as_u64())?;
    u32::try_from(user).ok().filter(|user| *user != 0)
}

fn default_names(release: &str) -> RenderedNames {
    RenderedNames {
        stateful_set: release.to_owned(),
        client_service: release.to_owned(),
        headless_service: format!("{release}-headless"),
        claim_template: "data".to_owned(),
        container: CONTAINER.to_owned(),
        volume: "/var/lib/rabbitmq".to_owned(),
        data_dir: "/var/lib/rabbitmq/mnesia".to_owned(),
        release_label: INSTANCE.to_owned(),
        pod_labels: json!({"app.kubernetes.io/name": "rabbitmq", INSTANCE: release}),
        ..RenderedNames::default()
    }
}

/// Must match the names and labels in `src/chart/operator/templates/_workload.tpl`.
pub(super) fn operator_names(release: &str) -> RenderedNames {
    const NAME: &str = "app.kubernetes.io/name";
    RenderedNames {
        stateful_set: format!("{release}-server"),
        headless_service: format!("{release}-nodes"),
        claim_template: "persistence".to_owned(),
        volume: "/var/lib/rabbitmq/mnesia".to_owned(),
        release_label: NAME.to_owned(),
        pod_labels: json!({NAME: release, "app.kubernetes.io/part-of": "rabbitmq"}),
        ..default_names(release)
    }
}

/// Each object's kind and name, in the order Helm prints them.
pub(super) fn objects(profile: &Profile) -> Vec<(String, String)> {
    let streams = profile.stream_services();
    let has_operator = profile.uses_operator();
    let has_own_account = profile.builtin_text(&["serviceAccount", "name"]).is_some();
    let release = profile.release.as_str();
    let full_name = profile.builtin_text(&["fullnameOverride"]).unwrap_or(release);

    let mut objects = Vec::new();
    let mut add = |exists: bool, kind: &str, suffix: &str| {
        if exists {
            let name = if matches!(suffix, "" | "-headless") { full_name } else { release };
            objects.push((kind.to_owned(), format!("{name}{suffix}")));
        }
    };
    add(profile.enables("networkPolicy"), "NetworkPolicy", "");
    add(profile.enables("podDisruptionBudget"), "PodDisruptionBudget", "");
    add(!has_operator && !has_own_account, "ServiceAccount", "");
    add(true, "ConfigMap", "-config");
    add(profile.enables("dashboard"), "ConfigMap", "-dashboard");
    add(streams > 0, "ConfigMap", "-streams");
    add(!has_operator, "Service", "");
    add(!has_operator, "Service", "-headless");
    for broker in 0..streams {
        add(true, "Service", &format!("-stream-{broker}"));
    }
    add(!has_operator, "StatefulSet", "");
    add(profile.enables("ingress"), "Ingress", "");
    add(profile.enables("httpRoute"), "HTTPRoute", "");
    add(profile.enables("podMonitor"), "PodMonitor", "");
    add(profile.enables("prometheusRule"), "PrometheusRule", "");
    add(has_operator, "RabbitmqCluster", "");
    add(profile.enables("serviceMonitor"), "ServiceMonitor", "");
    objects
}

impl Profile {
    /// `None` with any other chart, where the same path may mean something else.
    pub(crate) fn builtin_value(&self, path: &[&str]) -> Option<&Value> {
        if self.chart != ChartRef::Builtin {
            return None;
        }
        find_in(&self.values, path)
    }

    /// Like the chart, this treats an empty string as unset.
    pub(crate) fn builtin_text(&self, path: &[&str]) -> Option<&str> {
        self.builtin_value(path)?.as_str().filter(|text| !text.is_empty())
    }

    /// A default from the built-in chart or the profile's copy of it. An edited copy may not have
    /// the key.
    pub(crate) fn builtin_default(&self, key: &str) -> Option<Value> {
        match (&self.chart, &self.exported) {
            (ChartRef::External(_) | ChartRef::Unknown, _) => None,
            (_, Some(copy)) => copy.contents.defaults.get(key).cloned(),
            (_, None) => builtin_contents().defaults.get(key).cloned(),
        }
    }

    /// Whether the values seem to refer to a Secret or ConfigMap with this name.
    pub(crate) fn refers_to(&self, object: &str) -> bool {
        const KEYS: [&str; 4] = ["name", "secretName", "existingSecret", "tlsSecret"];

        yaml::walk(&self.values).into_iter().any(|(path, value)| {
            value == object && path.last().is_some_and(|key| KEYS.contains(&key.as_str()))
        })
    }

    /// Whether `KEY.enabled` is true for the built-in chart.
    pub(crate) fn enables(&self, key: &str) -> bool {
        let Some(default) = self.builtin_default(key) else { return false };
        let switch = self.values.get(key).and_then(|section| section.get("enabled"));
        switch.unwrap_or(&default["enabled"]) == true
    }

    /// The number of brokers that have their own Service for stream clients.
    pub(crate) fn stream_services(&self) -> usize {
        self.values
            .get("stream")
            .and_then(|stream| stream["brokers"].as_array())
            .map_or(0, Vec::len)
    }

    /// Whether the built-in chart's NetworkPolicy allows only certain clients.
    pub(crate) fn restricts_clients(&self) -> bool {
        let clients =
            self.values.get("networkPolicy").and_then(|policy| policy["clients"].as_array());
        clients.is_some_and(|clients| !clients.is_empty()) && self.enables("networkPolicy")
    }
}

pub(super) fn values(profile: &Profile) -> Value {
    let class = profile.storage.class.as_deref().unwrap_or_default();

    let mut values = Value::Object(profile.values.clone());
    set(&mut values, &["image", "repository"], json!(profile.image.repository));
    set(&mut values, &["image", "tag"], json!(profile.image.tag));
    set(&mut values, &["replicas"], json!(profile.replicas));
    set(&mut values, &["credentials", "existingSecret"], json!(profile.names().secret));
    set(&mut values, &["storage", "class"], json!(class));
    set(&mut values, &["storage", "size"], json!(profile.storage.size));

    // A load balancer hides client addresses, so `networkPolicy.clients` can't match them.
    if let Some(exposure) = &profile.expose
        && profile.restricts_clients()
        && values["networkPolicy"].get("publicPorts").is_none()
    {
        let ports = exposure.ports.iter().map(|port| port.number()).collect();
        set(&mut values, &["networkPolicy", "publicPorts"], ports);
    }

    // This StatefulSet annotation lets `status` notice an edited profile without running Helm.
    let text = format!("{BUILTIN_VERSION} {} {values}", profile.chart_digest());
    let digest = digest::sha256_prefix([text.as_bytes()], 16);
    set(&mut values, &["annotations", VALUES_DIGEST], digest.into());
    values
}

/// The digest on a StatefulSet that was installed with these values.
pub(crate) fn expected_digest(values: &Value) -> Option<&str> {
    values["annotations"][VALUES_DIGEST].as_str()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::profile;

    fn profile(text: &str) -> Profile {
        profile::read(text, Path::new("prodmq.yaml")).unwrap()
    }

    #[test]
    fn renders_the_profile_without_secrets() {
        let values = values(&profile(
            "format: 1\nnamespace: mq\nstorage: {class: fast, size: 1Gi}\n\
             values: {erlangArguments: \"+S 1:1\", image: {pullSecrets: [hub]}}\n",
        ));
        assert_eq!(values["credentials"], json!({"existingSecret": "prodmq-mqctl-credentials"}));
        assert_eq!(values["storage"], json!({"class": "fast", "size": "1Gi"}));
        assert_eq!(values["erlangArguments"], "+S 1:1");
        assert_eq!(
            values["image"],
            json!({"repository": "rabbitmq", "tag": "4.3.8-management", "pullSecrets": ["hub"]})
        );
    }

    #[test]
    fn restricted_network_policy_admits_exposed_ports() {
        let public = |policy: &str| {
            let text = format!(
                "format: 1\nnamespace: mq\nexpose: {{ports: [amqp]}}\n\
                 values: {{networkPolicy: {policy}}}\n"
            );
            values(&profile(&text))["networkPolicy"]["publicPorts"].clone()
        };
        assert_eq!(public("{clients: [{podSelector: {}}]}"), json!([5672]));
        assert_eq!(public("{clients: [{podSelector: {}}], publicPorts: []}"), json!([]));
        assert_eq!(public("{clients: []}"), Value::Null);
    }

    #[test]
    fn digest_changes_only_with_the_values() {
        let digest = |text: &str| expected_digest(&values(&profile(text))).unwrap().to_owned();
        let plain = digest("format: 1\nnamespace: mq\n");
        assert_eq!(plain, digest("format: 1\nnamespace: other\n"));
        assert_ne!(plain, digest("format: 1\nnamespace: mq\nreplicas: 5\n"));
    }
}
