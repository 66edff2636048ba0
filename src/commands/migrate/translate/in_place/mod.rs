//! Drafts the profile for a release that switches to the built-in chart in place.
//!
//! It reads the deployed objects instead of the old values, because their templates are already
//! expanded, and they look much the same in every version of a chart.

use anyhow::{Context as _, Result};
use serde_json::{Map, Value, json};

use super::table::BITNAMI_DATA_LINK;
use super::{REFUSED, is_valid, keys};
use crate::chart::{self, builtin_contents};
use crate::kube::objects::{self, VolumeClaim};
use crate::live::rendered::RenderedRelease;
use crate::operations::deploy::omission::Omission;
use crate::profile::{self, Release};
use crate::system::secret::SecretStore;
use crate::text::printable::one_line;
use secrets::KnownSecrets;
use workload::Workload;

mod configuration;
mod extras;
mod layout;
mod pod;
mod secrets;
mod service;
#[cfg(test)]
mod tests;
mod workload;

/// The profile fields that describe the old chart's objects. All others are kept as they are.
const CHART_FIELDS: [&str; 10] = [
    "chart",
    "configuration",
    "defaultQueueType",
    "image",
    "plugins",
    "resources",
    "storage",
    "tls",
    "values",
    "version",
];

/// Labels that describe the chart instead of the release.
const CHART_LABELS: [&str; 4] =
    ["app.kubernetes.io/managed-by", "app.kubernetes.io/version", "chart", "heritage"];

/// Prefixes of the labels and annotations that tools use for their own bookkeeping.
const BOOKKEEPING: [&str; 5] =
    ["checksum/", "helm.sh/", "kubectl.kubernetes.io/", "meta.helm.sh/", "mqctl/"];

const UNSUPPORTED: &str = "the built-in chart has no such setting";
const NEEDS_OLD_IMAGE: &str = "it depends on the old image";

/// The release before the switch.
pub(crate) struct Source<'a> {
    /// With the live number of brokers.
    pub(crate) old: &'a Release,
    /// The old chart's last revision. It's untrusted, and can contain secrets.
    pub(crate) deployed: &'a RenderedRelease,
    pub(crate) claims: &'a [VolumeClaim],
    /// The running RabbitMQ version.
    pub(crate) version: &'a str,
    /// The running plugins, including their dependencies.
    pub(crate) plugins: &'a [String],
    pub(crate) secrets: &'a SecretStore,
    /// Whether the platform picks the pods' user IDs, as `OpenShift` does.
    pub(crate) assigns_users: bool,
}

pub(crate) struct Draft {
    /// The whole profile.
    pub(crate) text: String,
    pub(crate) omissions: Vec<Omission>,
}

/// # Errors
/// Helm's record doesn't have the release's StatefulSet or Service, or they're malformed.
pub(crate) fn draft(source: &Source<'_>) -> Result<Draft> {
    let workload = Workload::read(source)?;
    let mut drafter = Drafter {
        source,
        workload: &workload,
        secrets: KnownSecrets::new(source),
        fields: Map::new(),
        omissions: Vec::new(),
        carried: String::new(),
    };

    drafter.independent_fields();
    drafter.names();
    drafter.image();
    drafter.storage();
    drafter.services()?;
    drafter.network_policy();
    drafter.pod()?;

    // Each of these keeps what the ones before it refer to.
    drafter.configuration();
    drafter.plugins();
    drafter.variables();
    drafter.mounts();
    drafter.other_containers()?;

    Ok(Draft { text: layout::write(drafter.fields), omissions: drafter.omissions })
}

impl<'a> Source<'a> {
    fn object(&self, kind: &'static str, name: &str) -> Option<&'a Value> {
        self.deployed.of_kind(kind).find(|object| objects::name(object) == name)
    }

    fn require(&self, kind: &'static str, name: &str) -> Result<&'a Value> {
        self.object(kind, name).with_context(|| format!("Helm's record has no {kind} `{name}`"))
    }
}

struct Drafter<'a> {
    source: &'a Source<'a>,
    workload: &'a Workload,
    secrets: KnownSecrets,
    /// The new profile.
    fields: Map<String, Value>,
    omissions: Vec<Omission>,
    /// The text of everything that was carried over so far, with its secrets. It tells which files
    /// and variables are still needed.
    carried: String,
}

impl Drafter<'_> {
    fn independent_fields(&mut self) {
        let old = &self.source.old.profile;
        self.fields = old.text.fields().as_object().cloned().unwrap_or_default();
        self.fields.retain(|key, _| !CHART_FIELDS.contains(&key.as_str()));
        self.set("replicas", old.replicas);

        // A base may hold values for the old chart, which other profiles still need.
        if profile::read_document(&old.path).is_ok_and(|file| file.value.get("extends").is_some()) {
            self.note("the new profile has a copy of the inherited settings instead of `extends`");
        }
    }

    fn names(&mut self) {
        let old = self.source.old;
        if old.names.stateful_set != old.name() {
            self.set("values.fullnameOverride", old.names.stateful_set.as_str());
        }

        // Even the usual selector is spelled out, so that the chart adds no label of its own.
        self.set("values.selectorLabels", old.profile.pod_labels());

        self.set("values.nodeNames", "full");
        let broker = &self.workload.broker;
        let node = broker.variable("RABBITMQ_NODE_NAME").or(broker.variable("RABBITMQ_NODENAME"));
        if let Some((_, domain)) = node.and_then(|name| name.split_once(".svc.")) {
            self.carry("values.clusterDomain", &json!(domain));
        }
    }

    fn image(&mut self) {
        let version = self.source.version.split(['+', '-']).next().unwrap_or_default();
        self.set("version", version);

        let repository = &self.source.old.profile.image.repository;
        if let Some((registry, _)) = repository.split_once('/')
            && registry.contains(['.', ':'])
            && !registry.ends_with("docker.io")
        {
            self.note(&format!(
                "the image comes from Docker Hub instead of {registry}; set `image.repository` to \
                 use a mirror"
            ));
        }

        self.carry("values.image.pullPolicy", &self.workload.broker_spec.image_pull_policy);
        self.carry("values.image.pullSecrets", &self.workload.pod.image_pull_secrets);
    }

    fn storage(&mut self) {
        let Source { old, claims, .. } = self.source;
        self.carry("values.storage.mountPath", &json!(old.names.volume));

        // Quorum queues from an earlier chart version may still use the image's link to the volume.
        if old.names.volume.ends_with("/.rabbitmq/mnesia") && self.source.version.starts_with("3.")
        {
            let link = json!([{"name": "data", "mountPath": BITNAMI_DATA_LINK}]);
            self.set("values.extraVolumeMounts", link);
        }

        // A volume may have been expanded by hand, and a smaller size would ask mqctl to shrink it.
        let largest = claims.iter().max_by_key(|claim| claim.requested_bytes());
        let size = largest.map_or_else(|| old.profile.storage.size.to_string(), VolumeClaim::size);
        self.set("storage.size", size);

        let claim = &self.workload.claim;
        self.carry("storage.class", &claim.spec.storage_class_name);
        self.carry("values.storage.accessModes", &claim.spec.access_modes);

        if claim.spec.storage_class_name == "" {
            self.note("volumes for additional brokers will use the default StorageClass");
        }
        if !chart::is_empty(&claim.spec.selector) || !claim.metadata.annotations.is_empty() {
            self.note("claims for additional brokers won't have a selector or annotations");
        }
    }

    /// Sets a value that mqctl chose, or that has been vetted.
    fn set(&mut self, path: &str, value: impl Into<Value>) {
        chart::set_in(&mut self.fields, &keys(path), value.into());
    }

    /// Copies a value from the cluster, unless it's empty or the built-in chart's default.
    fn carry(&mut self, path: &str, value: &Value) {
        let name = path.trim_start_matches("values.");
        if chart::is_empty(value) || builtin_contents().has(&keys(name), value) {
            return;
        }
        if let Some(value) = self.vet(&format!("`{name}`"), path, value) {
            self.set(path, value);
        }
    }

    /// Adds the entries of a list or map to the one at `path`. Returns whether they were accepted.
    fn extend(&mut self, what: &str, path: &str, more: &Value) -> bool {
        let Some(more) = self.vet(what, path, more) else { return false };

        let all = match (chart::find_in(&self.fields, &keys(path)).cloned(), more) {
            (Some(Value::Array(list)), Value::Array(more)) => {
                list.into_iter().chain(more).collect()
            }
            (Some(Value::Object(map)), Value::Object(more)) => {
                map.into_iter().chain(more).collect()
            }
            (_, more) => more,
        };
        self.set(path, all);
        true
    }

    /// Copies the labels or annotations that aren't the chart's own.
    fn carry_metadata(&mut self, noun: &str, path: &str, entries: &Map<String, Value>) {
        let selector = self.source.old.profile.pod_labels();
        for (key, value) in entries {
            let is_from_chart = selector.get(key).is_some()
                || CHART_LABELS.contains(&key.as_str())
                || BOOKKEEPING.iter().any(|prefix| key.starts_with(prefix));
            if !is_from_chart {
                self.extend(&format!("{noun} `{key}`"), path, &json!({key: super::text(value)}));
            }
        }
    }

    /// Returns the value as the profile can have it, or else reports `what` as left behind.
    fn vet(&mut self, what: &str, path: &str, value: &Value) -> Option<Value> {
        let why = match self.secrets.conceal(value) {
            Some(concealed) if is_valid(path, &concealed) => {
                self.carried.push_str(&value.to_string());
                return Some(concealed);
            }
            Some(_) => REFUSED,
            None => "it seems to contain a secret, so have the pods read it from a Secret",
        };
        self.leave_behind(what, why);
        None
    }

    fn leave_behind(&mut self, what: &str, why: &str) {
        self.warn(&format!("{what} isn't carried over: {why}"));
    }

    /// Reports a difference that clients or monitoring may notice.
    fn warn(&mut self, text: &str) {
        self.omissions.push(Omission::breaking(one_line(&self.secrets.replace(text))));
    }

    fn note(&mut self, text: &str) {
        self.omissions.push(Omission::harmless(one_line(&self.secrets.replace(text))));
    }
}
