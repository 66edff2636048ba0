//! Finds what a reviewer must know about rendered objects: anything that reaches beyond an ordinary
//! broker in its own namespace.
//!
//! A profile or a chart may come from a pull request or a backup, and Helm applies it with the
//! permissions of whoever runs mqctl. A pod spec can be anywhere in an object, so this module
//! searches plain JSON for it. That way, an unknown kind or an unexpected type can't hide anything.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use super::documents;
use super::manifest_diff::object_name;
use crate::kube::objects;
use crate::kube::objects::kind::api_version_of;
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::role::{Grants, Reference, Rule};
use crate::system::digest;
use crate::text::printable::one_line;

/// The RabbitMQ images that the built-in chart and the known charts use by default.
const BROKER_IMAGES: [&str; 3] = ["rabbitmq", "bitnami/rabbitmq", "bitnamilegacy/rabbitmq"];

/// The init containers that run `busybox` in the groundhog2k and `CloudPirates` charts.
const BUSYBOX_CONTAINERS: [&str; 2] = ["rabbitmq-init", "init-erlang-cookie"];

/// Namespaced kinds that are common in charts.
const ORDINARY_KINDS: &str = "\
    Certificate ConfigMap CronJob DaemonSet Deployment HTTPRoute HorizontalPodAutoscaler Ingress \
    Issuer Job NetworkPolicy PersistentVolumeClaim Pod PodDisruptionBudget PodMonitor \
    PrometheusRule RabbitmqCluster Role RoleBinding Route Secret Service ServiceAccount \
    ServiceMonitor StatefulSet";

/// The cluster-wide kinds whose names don't begin with `Cluster`.
const CLUSTER_WIDE_KINDS: &str = "\
    APIService CSIDriver CertificateSigningRequest CustomResourceDefinition IngressClass \
    MutatingWebhookConfiguration Namespace Node PersistentVolume PodSecurityPolicy PriorityClass \
    RuntimeClass StorageClass ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding \
    ValidatingWebhookConfiguration";

/// Fields with user-defined keys, where `image` has no special meaning and its value may be secret.
const FREE_FORM_FIELDS: [&str; 7] =
    ["metadata", "data", "stringData", "binaryData", "selector", "matchLabels", "nodeSelector"];

/// Something about one object that the user should see before agreeing to a plan.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct Privilege {
    /// Kind and name, such as `StatefulSet/prodmq`.
    pub object: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    #[serde(rename = "type")]
    pub kind: PrivilegeKind,
    /// Completes a sentence about the object or container, such as `runs as root`.
    pub detail: String,
    /// Identifies who or what gets the privilege. A new command in a privileged container, or a new
    /// subject in a binding, makes it a new privilege.
    #[serde(skip)]
    holder: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PrivilegeKind {
    Image,
    Privileged,
    Capabilities,
    Root,
    HostAccess,
    HostPath,
    Permissions,
    ClusterWide,
    OtherNamespace,
    /// mqctl can't tell what the object or the manifest does.
    Unknown,
}

impl Privilege {
    /// Stands in for objects that mqctl couldn't review. `why` completes "the chart …".
    pub(crate) fn unknown(why: &str) -> Self {
        Self {
            object: "the chart".to_owned(),
            container: None,
            kind: PrivilegeKind::Unknown,
            detail: why.to_owned(),
            holder: String::new(),
        }
    }

    pub(crate) fn is_outside_namespace(&self) -> bool {
        matches!(self.kind, PrivilegeKind::ClusterWide | PrivilegeKind::OtherNamespace)
    }

    /// Whether the release already has this privilege. A different image tag doesn't count as new,
    /// but anything that mqctl couldn't review does.
    pub(crate) fn is_among(&self, deployed: &BTreeSet<Self>) -> bool {
        if self.kind == PrivilegeKind::Image {
            return deployed.iter().any(|old| old.kind == self.kind && old.holder == self.holder);
        }
        *self != unreadable() && deployed.contains(self)
    }
}

impl fmt::Display for Privilege {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { object, detail, .. } = self;
        let sentence = match &self.container {
            Some(container) => format!("container `{container}` in {object} {detail}"),
            None => format!("{object} {detail}"),
        };
        // The chart controls these names, so keep it from forging output lines.
        f.write_str(&one_line(&sentence))
    }
}

/// The privileges in a manifest that Helm has rendered for this namespace.
pub(crate) fn in_manifest(manifest: &str, namespace: &str) -> BTreeSet<Privilege> {
    let mut privileges = in_objects(&documents::readable(manifest), namespace);
    privileges.extend(if_ambiguous(manifest));
    privileges
}

/// A warning if Helm may find objects or fields in the manifest that mqctl doesn't.
pub(crate) fn if_ambiguous(manifest: &str) -> Option<Privilege> {
    // These are the ways to spell the tag `!!binary`, whose keys and values Helm decodes.
    let may_be_binary = ["!!b", "!!%", "!<", "%TAG"].iter().any(|tag| manifest.contains(tag));
    (may_be_binary || Manifest::parse(manifest).is_err()).then(unreadable)
}

fn unreadable() -> Privilege {
    Privilege::unknown("renders YAML that mqctl can't review, so this list may be incomplete")
}

/// The privileges of objects that are applied in this namespace. Most charts grant the permissions
/// for peer discovery, so those are left out.
pub(crate) fn in_objects(documents: &[Value], namespace: &str) -> BTreeSet<Privilege> {
    let all = objects::flatten(documents);

    let mut privileges = BTreeSet::new();
    for object in &all {
        let mut review = Review { object, privileges: &mut privileges };
        review.check_scope(namespace);

        if let Some(grants) = review.read_grants() {
            for rule in grants.rules.iter().filter(|rule| !is_discovery_rule(rule)) {
                review.add_rule(rule);
            }
            if is_binding(object, &grants) && !is_discovery_binding(&grants, &all, namespace) {
                review.add_binding(&grants);
            }
        }

        // A CRD's schema may describe a pod, but it doesn't run one.
        if objects::kind(object) != "CustomResourceDefinition" {
            review.check_fields(object, None);
        }
    }
    privileges
}

/// Everything that roles and bindings grant, including peer discovery.
pub(crate) fn grants(documents: &[Value]) -> BTreeSet<Privilege> {
    let mut privileges = BTreeSet::new();
    for object in &objects::flatten(documents) {
        let mut review = Review { object, privileges: &mut privileges };
        let Some(grants) = review.read_grants() else { continue };

        for rule in &grants.rules {
            review.add_rule(rule);
        }
        if is_binding(object, &grants) {
            review.add_binding(&grants);
        }

        // Helm could still overwrite or delete a real role of that name.
        if objects::kind(object) == "Role" && grants.rules.is_empty() {
            review.add_for_object(PrivilegeKind::Permissions, "has no rules".to_owned());
        }
    }
    privileges
}

/// A binding without a `roleRef` counts too, because Helm can merge it into an existing one.
fn is_binding(object: &Value, grants: &Grants) -> bool {
    objects::kind(object) == "RoleBinding" || grants.role_ref.is_some()
}

fn is_discovery_rule(rule: &Rule) -> bool {
    let has_only =
        |list: &[String], allowed: &[&str]| list.iter().all(|it| allowed.contains(&it.as_str()));

    let reads_peers = has_only(&rule.resources, &["endpoints", "endpointslices", "events"])
        && has_only(&rule.verbs, &["get", "list", "watch"]);
    reads_peers || has_only(&rule.resources, &["events"])
}

/// Whether it only lets the namespace's own service accounts discover peers. A role that isn't
/// among `all`, or can't be read, could allow anything.
fn is_discovery_binding(binding: &Grants, all: &[Value], namespace: &str) -> bool {
    let Some(reference) = binding.role_ref.as_ref().filter(|it| it.kind == "Role") else {
        return false;
    };
    let is_its_role = |role: &&Value| {
        objects::kind(role) == "Role"
            && api_version_of(role).is_none_or(|it| it.starts_with("rbac.authorization.k8s.io/"))
            && !reference.name.is_empty()
            && objects::name(role) == reference.name
    };
    let bound = all.iter().filter(is_its_role).map(objects::parse);
    let Ok(grants) = bound.collect::<Result<Vec<Grants>, _>>() else { return false };
    let rules: Vec<&Rule> = grants.iter().flat_map(|role| &role.rules).collect();

    let is_local_account = |subject: &Reference| {
        subject.kind == "ServiceAccount"
            && subject.namespace.as_ref().is_none_or(|it| it == namespace)
    };
    !rules.is_empty()
        && rules.into_iter().all(is_discovery_rule)
        && binding.subjects.iter().all(is_local_account)
}

/// Collects the privileges of one object.
struct Review<'a> {
    object: &'a Value,
    privileges: &'a mut BTreeSet<Privilege>,
}

impl Review<'_> {
    fn check_scope(&mut self, own_namespace: &str) {
        let kind = objects::kind(self.object);
        let is_among = |kinds: &str| kinds.split(' ').any(|listed| listed == kind);
        let namespace = &self.object["metadata"]["namespace"];

        if kind.starts_with("Cluster") || is_among(CLUSTER_WIDE_KINDS) {
            self.add_for_object(PrivilegeKind::ClusterWide, "is cluster-wide".to_owned());
        } else if !namespace.is_null() && namespace != "" && namespace != own_namespace {
            let detail = format!("is in another namespace, `{}`", as_text(namespace));
            self.add_for_object(PrivilegeKind::OtherNamespace, detail);
        } else if !is_among(ORDINARY_KINDS) {
            let detail = "has an unrecognized kind and may be cluster-wide".to_owned();
            self.add_for_object(PrivilegeKind::Unknown, detail);
        }
    }

    /// Grants that can't be read count as a privilege, since they could allow anything.
    fn read_grants(&mut self) -> Option<Grants> {
        let grants = objects::parse(self.object).ok();
        if grants.is_none() {
            let detail = "may grant permissions that mqctl can't read".to_owned();
            self.add_for_object(PrivilegeKind::Permissions, detail);
        }
        grants
    }

    fn add_rule(&mut self, rule: &Rule) {
        let [verbs, resources] = [&rule.verbs, &rule.resources]
            .map(|list| if list.is_empty() { "nothing".to_owned() } else { list.join(", ") });

        let detail = format!("allows {verbs} on {resources}");
        self.add(None, PrivilegeKind::Permissions, detail, digest_of(&json!(rule)));
    }

    fn add_binding(&mut self, binding: &Grants) {
        let role = match &binding.role_ref {
            Some(role) => format!("{} `{}`", role.kind, role.name),
            None => "a role".to_owned(),
        };
        let subjects: Vec<String> = binding.subjects.iter().map(subject).collect();
        let holders = if subjects.is_empty() { "nobody".to_owned() } else { subjects.join(", ") };

        let detail = format!("grants {role} to {holders}");
        self.add(None, PrivilegeKind::Permissions, detail, digest_of(&json!(binding.subjects)));
    }

    /// Searches the whole object, because each kind keeps its pod spec at a different path.
    fn check_fields(&mut self, value: &Value, container: Option<&Value>) {
        for element in elements(value) {
            self.check_fields(element, container);
        }

        for (key, field) in value.as_object().into_iter().flatten() {
            if FREE_FORM_FIELDS.contains(&key.as_str()) {
                continue;
            }
            if matches!(key.as_str(), "containers" | "initContainers" | "ephemeralContainers") {
                for container in elements(field) {
                    self.check_fields(container, Some(container));
                }
                continue;
            }

            if let ("image", Some(image)) = (key.as_str(), field.as_str()) {
                self.check_image(image, container);
            }
            if let Some((kind, detail)) = granted_by(key, field) {
                let process = container.map(|it| json!([it["image"], it["command"], it["args"]]));
                self.add(container, kind, detail, digest_of(&process.unwrap_or_default()));
            }
            self.check_fields(field, container);
        }
    }

    fn check_image(&mut self, image: &str, container: Option<&Value>) {
        let repository = repository_of(image);
        let is_init_of_known_chart = repository == "busybox"
            && container
                .is_some_and(|it| BUSYBOX_CONTAINERS.iter().any(|name| it["name"] == *name));

        // A broker's containers share one image, so report it without a container name.
        if !BROKER_IMAGES.contains(&repository) && !is_init_of_known_chart {
            let detail = format!("runs the image `{image}`");
            self.add(None, PrivilegeKind::Image, detail, repository.to_owned());
        }
    }

    fn add_for_object(&mut self, kind: PrivilegeKind, detail: String) {
        self.add(None, kind, detail, content_digest(self.object));
    }

    fn add(
        &mut self,
        container: Option<&Value>,
        kind: PrivilegeKind,
        detail: String,
        holder: String,
    ) {
        let object = object_name(self.object);
        let container = container.map(|container| as_text(&container["name"]));
        self.privileges.insert(Privilege { object, container, kind, detail, holder });
    }
}

/// Returns the privilege granted by a pod, container or volume field.
fn granted_by(key: &str, value: &Value) -> Option<(PrivilegeKind, String)> {
    use PrivilegeKind::{Capabilities, HostAccess, HostPath, Privileged, Root};

    // Helm reads YAML 1.1, in which `yes` and `on` are true, and `00` is zero.
    if value.is_null() {
        return None;
    }
    let may_be_true = *value != false;

    let (kind, detail) = match key {
        "privileged" | "hostProcess" if may_be_true => (Privileged, "is privileged".to_owned()),
        "procMount" if value != "Default" => (Privileged, "has an unmasked /proc".to_owned()),
        "seccompProfile" | "appArmorProfile" if value["type"] == "Unconfined" => {
            (Privileged, format!("has an unconfined `{key}`"))
        }
        "capabilities" if elements(&value["add"]).next().is_some() => {
            (Capabilities, format!("adds the capabilities {}", as_text(&value["add"])))
        }
        "runAsUser" if value.as_u64().is_none_or(|id| id == 0) => (Root, "runs as root".to_owned()),
        "runAsNonRoot" if *value != true => (Root, "may run as root".to_owned()),
        "hostNetwork" if may_be_true => (HostAccess, "uses the node's network".to_owned()),
        "hostPID" if may_be_true => (HostAccess, "can see the node's processes".to_owned()),
        "hostIPC" if may_be_true => (HostAccess, "shares the node's IPC namespace".to_owned()),
        "hostPort" if *value != 0 => (HostAccess, format!("opens port {value} on the node")),
        "hostPath" => (HostPath, format!("mounts the host path `{}`", as_text(&value["path"]))),
        _ => return None,
    };
    Some((kind, detail))
}

/// Strips an image's tag, digest and implicit Docker Hub prefixes.
pub(crate) fn repository_of(image: &str) -> &str {
    let mut name = image.split('@').next().unwrap_or_default();
    // A colon before a slash introduces the registry port, not a tag.
    if let Some((repository, tag)) = name.rsplit_once(':')
        && !tag.contains('/')
    {
        name = repository;
    }

    let name = name.strip_prefix("registry-1.docker.io/").unwrap_or(name);
    let name = name.strip_prefix("docker.io/").unwrap_or(name);
    name.strip_prefix("library/").unwrap_or(name)
}

/// Whether the image is one that a default installation runs.
pub(crate) fn is_usual_image(image: &str) -> bool {
    BROKER_IMAGES.contains(&repository_of(image))
}

/// Formats a subject, such as ``ServiceAccount `shop/worker` ``.
fn subject(subject: &Reference) -> String {
    let Reference { kind, name, .. } = subject;
    match &subject.namespace {
        Some(namespace) => format!("{kind} `{namespace}/{name}`"),
        None => format!("{kind} `{name}`"),
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn as_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(as_text).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

/// Skips the metadata, because the labels change with every chart version.
pub(crate) fn content_digest(object: &Value) -> String {
    let fields = object.as_object().into_iter().flatten();
    let content: Vec<_> = fields.filter(|(key, _)| *key != "metadata").collect();
    digest_of(&json!(content))
}

fn digest_of(value: &Value) -> String {
    digest::sha256_prefix([value.to_string().as_bytes()], 32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_role_and_its_binding_are_both_reported() {
        let review = |resources: Value| -> Vec<String> {
            let rules = json!([{"verbs": ["get"], "resources": resources}]);
            let role = json!({"kind": "Role", "metadata": {"name": "q"}, "rules": rules});
            let binding = json!({
                "kind": "RoleBinding",
                "metadata": {"name": "q"},
                "roleRef": {"kind": "Role", "name": "q"},
                "subjects": [{"kind": "ServiceAccount", "name": "q", "namespace": null}],
            });
            in_objects(&[role, binding], "mq").iter().map(ToString::to_string).collect()
        };

        assert!(review(json!(["endpoints"])).is_empty());
        assert_eq!(
            review(json!("secrets")),
            [
                "Role/q may grant permissions that mqctl can't read",
                "RoleBinding/q grants Role `q` to ServiceAccount `q`",
            ]
        );
    }

    #[test]
    fn a_rule_for_other_objects_is_a_new_privilege() {
        let [old, new] = ["a", "b"].map(|name| {
            let rule = json!({"verbs": ["get"], "resources": ["secrets"], "resourceNames": [name]});
            grants(&[json!({"kind": "Role", "metadata": {"name": "q"}, "rules": [rule]})])
        });
        assert!(!new.first().unwrap().is_among(&old));
    }

    #[test]
    fn compares_images_without_their_tags() {
        assert_eq!(repository_of("docker.io/library/rabbitmq:4@sha256:00"), "rabbitmq");
        assert_eq!(repository_of("rabbitmq:5000/other"), "rabbitmq:5000/other");
        assert_eq!(repository_of("hub.example:5000/rabbitmq:4"), "hub.example:5000/rabbitmq");
    }
}
