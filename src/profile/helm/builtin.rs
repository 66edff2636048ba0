//! The names and the values of the built-in chart. Source: `src/chart/builtin/values.yaml`.

use serde_json::{Value, json};

use crate::chart::{BUILTIN_VERSION, CONTAINER, RenderedNames, VALUES_DIGEST, set};
use crate::profile::Profile;
use crate::tools::digest;
use crate::tools::target::INSTANCE;

/// Returns the same names and labels as `templates/_names.tpl`.
pub(super) fn names(release: &str) -> RenderedNames {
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

/// Returns kind and name of each object, in the order in which Helm prints them.
pub(super) fn objects(profile: &Profile) -> Vec<(String, String)> {
    let release = profile.release.as_str();
    let budget = profile.values.get("podDisruptionBudget").is_none_or(|budget| budget["enabled"] != false);
    let object = |kind: &str, suffix: &str| (kind.to_owned(), format!("{release}{suffix}"));
    let others = [
        object("ServiceAccount", ""),
        object("ConfigMap", "-config"),
        object("Service", ""),
        object("Service", "-headless"),
        object("StatefulSet", ""),
    ];
    budget.then(|| object("PodDisruptionBudget", "")).into_iter().chain(others).collect()
}

pub(super) fn values(profile: &Profile) -> Value {
    let mut values = Value::Object(profile.values.clone());
    set(&mut values, &["image", "repository"], json!(profile.image.repository));
    set(&mut values, &["image", "tag"], json!(profile.image.tag));
    set(&mut values, &["replicas"], json!(profile.replicas));
    set(&mut values, &["credentials", "existingSecret"], json!(profile.names().secret));
    set(&mut values, &["storage", "class"], json!(profile.storage.class.as_deref().unwrap_or_default()));
    set(&mut values, &["storage", "size"], json!(profile.storage.size));
    // With this annotation on the StatefulSet, mqctl detects changes of the chart or its values without running Helm.
    let text = format!("{BUILTIN_VERSION} {} {values}", profile.chart_digest());
    set(&mut values, &["annotations", VALUES_DIGEST], json!(digest::sha256_prefix([text.as_bytes()], 16)));
    values
}

/// Returns the digest that the StatefulSet has if it was installed with these values.
pub(crate) fn expected_digest(values: &Value) -> Option<&str> {
    values["annotations"][VALUES_DIGEST].as_str()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::profile;
    use std::path::Path;

    fn profile(text: &str) -> Profile {
        profile::read(text, Path::new("prodmq.yaml")).unwrap()
    }

    #[test]
    fn renders_the_profile_without_secrets() {
        let values = values(&profile(
            "format: 1\nnamespace: mq\nstorage: {class: fast, size: 1Gi}\nvalues: {erlangArguments: \"+S 1:1\", image: {pullSecrets: [hub]}}\n",
        ));
        assert_eq!(values["credentials"], json!({"existingSecret": "prodmq-mqctl-credentials"}));
        assert_eq!(values["storage"], json!({"class": "fast", "size": "1Gi"}));
        assert_eq!(values["erlangArguments"], "+S 1:1");
        assert_eq!(
            values["image"],
            json!({"repository": "rabbitmq", "tag": "4.3.6-management", "pullSecrets": ["hub"]})
        );
    }

    #[test]
    fn digest_changes_only_with_the_values() {
        let digest = |text: &str| expected_digest(&values(&profile(text))).unwrap().to_owned();
        let plain = digest("format: 1\nnamespace: mq\n");
        assert_eq!(plain, digest("format: 1\nnamespace: other\n"));
        assert_ne!(plain, digest("format: 1\nnamespace: mq\nreplicas: 5\n"));
    }
}
