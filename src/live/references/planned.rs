//! The objects that a deploy creates or removes before the new pods start.

use serde_json::{Map, Value, json};

use super::has_key;
use crate::helm::hooks;
use crate::helm::manifest_diff::{ChangeKind, ObjectChange, object_name};
use crate::kube::objects::kind::api_version_of;
use crate::kube::objects::reference::{Reference, ReferencedKind};
use crate::kube::objects::{self, rabbitmq_cluster};
use crate::profile::Release;
use crate::system::secret::KEYS;

/// The default is a plan that changes no objects.
#[derive(Debug, Default)]
pub(crate) struct Planned {
    /// The objects that mqctl or Helm will write. Only their data keys matter.
    objects: Vec<Value>,
    /// The objects that the operator creates, such as `ConfigMap/mq-server-conf`.
    by_operator: Vec<String>,
    changes: Vec<ObjectChange>,
}

impl Planned {
    /// `rendered` holds the chart's objects, and `changes` is their diff against the last revision.
    pub(crate) fn by_deploy(
        release: &Release,
        rendered: &[Value],
        changes: &[ObjectChange],
    ) -> Self {
        let mut objects = own_secrets(release);
        objects.extend_from_slice(release.profile.restored.all());
        let is_in_namespace = |it: &&Value| objects::is_in_namespace(it, &release.target.namespace);
        objects.extend(rendered.iter().filter(is_in_namespace).cloned());

        let mut by_operator = Vec::new();
        if release.profile.uses_operator() {
            let name = release.name();
            by_operator = vec![
                format!("ServiceAccount/{name}-server"),
                format!("ConfigMap/{name}-server-conf"),
                format!("ConfigMap/{name}-plugins-conf"),
                format!("Secret/{name}-erlang-cookie"),
            ];
        }
        Self { objects, by_operator, changes: changes.to_vec() }
    }

    /// Whether the plan itself satisfies the reference.
    pub(super) fn provides(&self, reference: &Reference) -> bool {
        if let Some(object) = self.find(reference) {
            return has_key(object, reference);
        }
        self.by_operator.contains(&reference.object())
            || self.objects.iter().any(|object| may_create(object, reference))
    }

    pub(super) fn creates(&self, reference: &Reference) -> bool {
        self.find(reference).is_some()
    }

    /// Whether Helm will delete the object or key. It leaves keys added by others alone.
    pub(super) fn removes(&self, reference: &Reference) -> bool {
        let Some(change) = self.changes.iter().find(|it| it.object == reference.object()) else {
            return false;
        };

        let key = reference.key.as_deref().unwrap_or_default();
        let paths = ["data", "stringData", "binaryData"].map(|field| format!("{field}.{key}"));
        change.what == ChangeKind::Removed
            || change.fields.iter().any(|field| field.to.is_none() && paths.contains(&field.path))
    }

    fn find(&self, reference: &Reference) -> Option<&Value> {
        self.objects.iter().find(|object| object_name(object) == reference.object())
    }
}

/// The Secrets that mqctl writes before it runs Helm.
fn own_secrets(release: &Release) -> Vec<Value> {
    let Release { profile, names, .. } = release;
    if profile.unmanaged().is_some() {
        return Vec::new();
    }

    let mut keys = vec!["username"];
    keys.extend(KEYS.map(|(key, _)| key));
    keys.extend(profile.extra_secret_keys().iter().map(|(key, _)| *key));
    let mut secrets = vec![secret(&names.secret, &keys)];

    let values = Vec::from_iter(profile.secret_value_names());
    if !values.is_empty() {
        secrets.push(secret(&names.secret_values, &values));
    }
    if profile.certificate.is_generated
        && let Some(name) = profile.tls_secret()
    {
        secrets.push(secret(name, &["tls.crt", "tls.key", "ca.crt"]));
    }
    secrets
}

fn secret(name: &str, keys: &[impl AsRef<str>]) -> Value {
    let data: Map<String, Value> =
        keys.iter().map(|key| (key.as_ref().to_owned(), "".into())).collect();
    json!({"kind": "Secret", "metadata": {"name": name}, "data": data})
}

/// Whether a Job or a custom resource (a cert-manager `Certificate`, an `ExternalSecret`, a
/// `SealedSecret`) might create the object. mqctl can't know every such kind, so any mention of the
/// name counts.
fn may_create(object: &Value, reference: &Reference) -> bool {
    let kind = objects::kind(object);
    let api = api_version_of(object).unwrap_or_default();
    let is_custom =
        api.contains('.') && !api.contains(".k8s.io/") && kind != rabbitmq_cluster::KIND;

    let source = match kind {
        "Job" | "Pod" => object,
        // OpenShift creates a Secret when a Service annotation asks for one.
        "Service" if reference.kind == ReferencedKind::Secret => &object["metadata"]["annotations"],
        _ if is_custom => object,
        _ => return false,
    };

    // A chart's test refers to the same objects as its brokers, and creates none.
    let is_test =
        objects::annotation(object, hooks::ANNOTATION).is_some_and(|it| it.contains("test"));
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '.';
    let text = source.to_string().replace("\\n", " ");
    !is_test && text.split(is_separator).any(|word| word == reference.name)
}
