//! Finds the applications that use a Secret.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde::Deserialize;

use crate::kube::kubectl;
use crate::kube::objects::Metadata;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::secret_use::SecretUse;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::applications::Workload;
use crate::profile::Release;
use crate::rabbitmq::users::{ApplicationUser, Binding, PasswordSource};
use crate::system::secret::{KEYS, SecretKind};

/// Listing only pods would miss an application that is scaled to zero or runs once a day.
const WORKLOADS: &str = "deployments,statefulsets,daemonsets,cronjobs,pods";

/// The keys in a binding's Secret that contain the password.
pub(crate) const WITH_PASSWORD: [&str; 2] = ["password", "uri"];

#[derive(Clone, Debug)]
pub(crate) struct SecretKey {
    pub(super) namespace: String,
    pub(super) secret: String,
    key: String,
}

impl SecretKey {
    pub(crate) fn new(namespace: &str, secret: &str, key: &str) -> Self {
        Self { namespace: namespace.to_owned(), secret: secret.to_owned(), key: key.to_owned() }
    }

    /// The keys that hold the password of one of the profile's `users`.
    pub(crate) fn of_user(release: &Release, user: &ApplicationUser) -> Vec<Self> {
        let namespace = &release.target.namespace;
        let mut keys = vec![match &user.password {
            PasswordSource::Generated => {
                Self::new(namespace, &release.names.user_passwords, &user.name)
            }
            PasswordSource::Secret { name, key } => Self::new(namespace, name, key),
        }];
        if let Some(Binding { namespace, name }) = &user.binding {
            keys.extend(WITH_PASSWORD.map(|key| Self::new(namespace, name, key)));
        }
        keys
    }

    /// The keys in mqctl's own Secret that hold the administrator's password.
    pub(crate) fn of_administrator(release: &Release) -> impl Iterator<Item = Self> {
        let keys = KEYS.into_iter().filter(|(_, kind)| *kind == SecretKind::Password);
        keys.map(|(key, _)| Self::new(&release.target.namespace, &release.names.secret, key))
    }

    pub(super) fn is_among(&self, uses: &[SecretUse<'_>]) -> bool {
        uses.iter().any(|it| it.secret == self.secret && it.key.is_none_or(|key| key == self.key))
    }
}

#[derive(Default)]
pub(crate) struct Readers {
    /// Each workload, with the name of the Secret that it reads.
    pub(crate) found: BTreeMap<Workload, String>,
    /// The namespaces where the user isn't allowed to list every kind of workload.
    pub(crate) unchecked: Vec<String>,
}

/// Finds the workloads that read one of these keys. Skips mqctl's own workloads.
///
/// # Errors
/// The cluster is unreachable.
pub(crate) fn workloads(tools: &Tools, release: &Release, keys: &[SecretKey]) -> Result<Readers> {
    let namespaces: BTreeSet<&str> = keys.iter().map(|key| key.namespace.as_str()).collect();

    let mut readers = Readers::default();
    for namespace in namespaces {
        let target = Target { namespace: namespace.to_owned(), ..release.target.clone() };
        let listed = tools.read(&kubectl::list_all(&target, WORKLOADS)).typed::<Application>();
        if WORKLOADS.split(',').any(|kind| listed.is_forbidden(kind)) {
            readers.unchecked.push(namespace.to_owned());
        }

        for application in listed.permitted()? {
            if namespace == release.target.namespace && application.is_broker(release) {
                continue;
            }

            let uses = application.spec.pod().secret_uses();
            let read = keys.iter().find(|key| key.namespace == namespace && key.is_among(&uses));
            if let Some((workload, key)) = application.workload().zip(read) {
                readers.found.insert(workload, key.secret.clone());
            }
        }
    }
    Ok(readers)
}

/// Any of the [`WORKLOADS`].
#[derive(Default, Deserialize)]
#[serde(default)]
struct Application {
    kind: String,
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

/// A pod's `spec`, or one that leads to it through templates.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    #[serde(alias = "jobTemplate")]
    template: Option<Box<Application>>,
    #[serde(flatten)]
    pod: PodSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
}

impl Spec {
    fn pod(&self) -> &PodSpec {
        self.template.as_ref().map_or(&self.pod, |template| template.spec.pod())
    }
}

impl Application {
    /// Returns `None` for terminated pods and mqctl's own objects.
    fn workload(&self) -> Option<Workload> {
        let Self { kind, metadata, status, .. } = self;
        let has_ended = matches!(status.phase.as_str(), "Succeeded" | "Failed");
        if has_ended || metadata.label("app.kubernetes.io/managed-by") == Some("mqctl") {
            return None;
        }

        Some(match kind.as_str() {
            "Pod" => Workload::of_pod(metadata),
            kind => Workload::new(kind, &metadata.namespace, &metadata.name),
        })
    }

    fn is_broker(&self, release: &Release) -> bool {
        match self.kind.as_str() {
            "StatefulSet" => self.metadata.name == release.names.stateful_set,
            "Pod" => release.names.is_broker_pod(&self.metadata.name),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kube::objects;

    #[test]
    fn finds_the_pod_in_each_kind_of_workload() {
        let pod = json!({"spec": {"volumes": [{"name": "a", "secret": {"secretName": "login"}}]}});
        let deployment = json!({"spec": {"replicas": 2, "template": pod}});
        let cron_job = json!({"spec": {"schedule": "@daily", "jobTemplate": deployment}});

        for object in [pod, deployment, cron_job] {
            let application: Application = objects::parse(&object).unwrap();
            assert!(application.spec.pod().uses_secret("login"), "{object}");
        }
    }
}
