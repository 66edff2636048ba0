//! Fixes that patch the RabbitmqCluster, StatefulSet or Deployment, and related objects.

use serde_json::{Value, json};

use super::change::Change;
use super::configuration;
use super::pods::{has_added_gate, replace_pods};
use crate::chart::settings::{Place, Setting};
use crate::chart::{self, POLICY};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::forecast::lint::ChartSetting;
use crate::kube::objects::Service;
use crate::kube::operator;
use crate::profile::discovered::ConfText;
use crate::rabbitmq::protocols::CLUSTERING_PORTS;
use crate::system::secret::detector::contains_secret;
use crate::system::yaml;
use crate::system::yaml::merge;
use crate::text::Command;

pub(crate) const CHANGE_SERVICE_AT_SOURCE: &str =
    "make the same change where the Service is defined";
/// The RabbitmqCluster field for extra configuration.
const ADDITIONAL_CONFIG: [&str; 3] = ["spec", "rabbitmq", "additionalConfig"];

/// Returns `None` if one of the changes isn't a field of these objects.
pub(super) fn apply(snapshot: &Snapshot, changes: &[Change]) -> Option<Fix> {
    let mut commands = Vec::new();
    let mut patch = Patch::default();
    let mut insertions = Vec::new();

    if !configuration::keys(changes).is_empty() {
        commands.extend(configure(snapshot, changes, &mut patch));
    }
    for change in changes {
        match change {
            Change::Configuration { .. } => {}
            Change::Chart(ChartSetting::Parallel | ChartSetting::InOrder, _) => {
                commands.extend(change.policy().map(|policy| set_policy(snapshot, policy)));
            }
            Change::Chart(ChartSetting::InternalPorts, _) => commands.extend(close_ports(snapshot)),
            Change::Field(Setting { place: Place::VolumeSize, value, .. })
                if !snapshot.target.has_operator =>
            {
                commands.extend(expand_claims(snapshot, value));
            }
            Change::Prepend { list, items, .. } => insertions.push(prepend(snapshot, list, items)?),
            _ => patch.add(snapshot, change)?,
        }
    }

    let needs_new_pods = changes.iter().any(Change::needs_new_pods);
    if needs_new_pods && has_rolling_update(snapshot) {
        merge(&mut patch.workload, recreate_strategy());
    }

    let has_rollout = snapshot.target.has_operator
        || !patch.pod.is_null()
        || !patch.container.is_null()
        || !insertions.is_empty();
    if let Some(spec) = patch.into_spec(snapshot) {
        // A patch to the operator's override repeats the existing containers, whose environment may
        // contain secrets.
        let patch = json!({"spec": spec}).to_string();
        if contains_secret(&patch) {
            return None;
        }

        let kind = if snapshot.target.has_operator { "merge" } else { "strategic" };
        commands.push(snapshot.kubectl(&[
            "patch",
            &object(snapshot),
            "--type",
            kind,
            "--patch",
            &patch,
        ]));
    }
    commands.extend(insertions);

    let mut rollout = None;
    if needs_new_pods {
        rollout = Some(Fix::rollout(commands.pop()?).then(replace_pods(snapshot, has_rollout)));
    }
    let preparation: Fix = commands.into_iter().map(Fix::in_place).collect();
    Some(preparation.then(rollout).note(reminder(snapshot)))
}

pub(super) fn by_hand(snapshot: &Snapshot, what: &str, setting: Option<&str>) -> Fix {
    let texts = configuration(snapshot);
    let text = setting.and_then(|key| configuration::choose(&texts, &[key]));
    edit(snapshot, text.map_or(&object(snapshot), |text| &text.object), what)
}

/// `edited` is the workload, or an object that it mounts.
pub(super) fn edit(snapshot: &Snapshot, edited: &str, what: &str) -> Fix {
    end_rolling_updates(snapshot)
        .then(Fix::rollout(snapshot.kubectl(&["edit", edited])))
        .then(replace_pods(snapshot, edited == object(snapshot)))
        .note(format!("in the editor, {what}"))
        .note(reminder(snapshot))
}

pub(super) fn undo_rollout(snapshot: &Snapshot, revision: Option<u32>) -> Fix {
    let mut undo = snapshot.kubectl(&["rollout", "undo", &object(snapshot)]);
    if let Some(revision) = revision {
        undo = undo.args(["--to-revision", &revision.to_string()]);
    }

    end_rolling_updates(snapshot)
        .then(Fix::rollout(undo))
        .then(replace_pods(snapshot, true))
        .note(reminder(snapshot))
}

/// Whether a Deployment would start its new pod while the old one is still running. Two brokers
/// must never share a volume.
pub(super) fn has_rolling_update(snapshot: &Snapshot) -> bool {
    snapshot.profile.is_deployment() && snapshot.raw_set["spec"]["strategy"]["type"] != "Recreate"
}

fn recreate_strategy() -> Value {
    json!({"strategy": {"type": "Recreate", "rollingUpdate": null}})
}

fn end_rolling_updates(snapshot: &Snapshot) -> Fix {
    if !has_rolling_update(snapshot) {
        return Fix::default();
    }

    let patch = json!({"spec": recreate_strategy()}).to_string();
    Fix::in_place(snapshot.kubectl(&["patch", &object(snapshot), "--patch", &patch]))
}

pub(super) fn describe(snapshot: &Snapshot, change: &Change) -> String {
    let mut patch = Patch::default();
    let spec = patch.add(snapshot, change).and_then(|()| patch.into_spec(snapshot));
    let object = object(snapshot);

    match (change, spec.filter(|spec| !contains_secret(&spec.to_string()))) {
        (_, Some(spec)) => format!("merge `spec: {}` into {object}", yaml::flow(&spec)),
        (Change::Chart(setting, number), None) => setting.instruction(*number),
        (Change::Field(setting), None) => format!("set `{setting}` in {object}"),
        (Change::Pod(spec), None) => format!("set `{}` in the pods of {object}", yaml::flow(spec)),
        (Change::Prepend { instruction, .. }, None) => (*instruction).to_owned(),
        (Change::Configuration { key, .. }, None) => format!("change `{key}` in rabbitmq.conf"),
    }
}

/// The configuration that the user can edit. That excludes the operator's ConfigMap, which it
/// overwrites.
pub(super) fn configuration(snapshot: &Snapshot) -> Vec<ConfText> {
    let Some(cluster) = &snapshot.cluster.rabbitmq_cluster else {
        return snapshot
            .profile
            .discovered
            .iter()
            .flat_map(|it| it.configuration.clone())
            .collect();
    };
    let text = cluster.spec["rabbitmq"]["additionalConfig"].as_str().unwrap_or_default();
    vec![ConfText::new(&object(snapshot), &ADDITIONAL_CONFIG, text)]
}

pub(super) fn set_policy(snapshot: &Snapshot, policy: &str) -> Command {
    recreate(snapshot, &format!(".spec.{POLICY} = \"{policy}\""))
}

/// Changes an immutable field using a jq filter. The pods keep running while their StatefulSet is
/// replaced.
pub(super) fn recreate(snapshot: &Snapshot, filter: &str) -> Command {
    let object = format!("statefulset/{}", snapshot.names.stateful_set);
    let edit = Command::new(["jq", filter]);
    let replace = snapshot.kubectl(&["replace", "--force", "--cascade=orphan", "--filename", "-"]);
    snapshot.kubectl(&["get", &object, "--output", "json"]).pipe(edit).pipe(replace)
}

/// The parts of a patch for the brokers' workload. Empty parts are null.
#[derive(Default)]
struct Patch {
    /// Fields of the RabbitmqCluster's own `spec`.
    cluster: Value,
    /// Fields of the StatefulSet or Deployment `spec`.
    workload: Value,
    pod: Value,
    /// Fields of the broker's container.
    container: Value,
}

impl Patch {
    /// Returns `None` if no field corresponds to the change.
    fn add(&mut self, snapshot: &Snapshot, change: &Change) -> Option<()> {
        match change {
            Change::Field(setting) => return self.add_field(snapshot, setting),
            Change::Chart(setting, number) => {
                return self.add_chart_setting(snapshot, *setting, *number);
            }
            Change::Pod(spec) => merge(&mut self.pod, spec.clone()),
            Change::Configuration { .. } | Change::Prepend { .. } => return None,
        }
        Some(())
    }

    fn add_field(&mut self, snapshot: &Snapshot, setting: &Setting) -> Option<()> {
        let Setting { place, below, value } = setting;
        let (field, value) = match place {
            Place::Tag => (
                "image",
                json!(format!("{}:{}", snapshot.profile.image.repository, value.as_str()?)),
            ),
            Place::Image => {
                ("image", json!(format!("{}:{}", value.as_str()?, snapshot.profile.image.tag)))
            }
            Place::PullSecrets => (place.field(), as_references(value)),
            // In a patch, null removes the field.
            _ if chart::is_empty(value) => (place.field(), Value::Null),
            _ => (place.field(), value.clone()),
        };

        let part = match place {
            Place::VolumeSize if snapshot.target.has_operator => {
                merge(&mut self.cluster, json!({"persistence": {"storage": value}}));
                return Some(());
            }
            Place::Resources
            | Place::Tolerations
            | Place::PullSecrets
            | Place::Affinity
            | Place::Image
            | Place::Tag
            | Place::Replicas
                if snapshot.target.has_operator =>
            {
                &mut self.cluster
            }
            Place::Replicas if !snapshot.profile.is_deployment() => &mut self.workload,
            Place::Pod
            | Place::Priority
            | Place::Tolerations
            | Place::NodeSelector
            | Place::PullSecrets
            | Place::Affinity
            | Place::Spread => &mut self.pod,
            Place::User
            | Place::Container
            | Place::Variables
            | Place::Resources
            | Place::StartupProbe
            | Place::LivenessProbe
            | Place::ReadinessProbe
            | Place::Image
            | Place::Tag
            | Place::PullPolicy => &mut self.container,
            _ => return None,
        };
        let path: Vec<&str> = [field].into_iter().chain(below.iter().map(String::as_str)).collect();
        chart::set(part, &path, value);
        Some(())
    }

    fn add_chart_setting(
        &mut self,
        snapshot: &Snapshot,
        setting: ChartSetting,
        number: u64,
    ) -> Option<()> {
        let port_check = json!({"exec": null, "httpGet": null, "tcpSocket": {"port": number}});
        let retain =
            |event: &str| json!({"persistentVolumeClaimRetentionPolicy": {event: "Retain"}});

        let fields = match setting {
            ChartSetting::GracePeriod => json!({"terminationGracePeriodSeconds": number}),
            ChartSetting::LivenessDelay => {
                json!({"livenessProbe": {"initialDelaySeconds": number}})
            }
            ChartSetting::StartupFailures => json!({"startupProbe": {"failureThreshold": number}}),
            ChartSetting::PortForStartup => json!({"startupProbe": port_check}),
            ChartSetting::PortForLiveness => json!({"livenessProbe": port_check}),
            ChartSetting::PortForReadiness => json!({"readinessProbe": port_check}),
            ChartSetting::RetainWhenDeleted => retain("whenDeleted"),
            ChartSetting::RetainWhenScaled => retain("whenScaled"),
            _ => return None,
        };
        let part = match setting {
            ChartSetting::GracePeriod if snapshot.target.has_operator => &mut self.cluster,
            ChartSetting::GracePeriod => &mut self.pod,
            ChartSetting::RetainWhenDeleted | ChartSetting::RetainWhenScaled => &mut self.workload,
            _ => &mut self.container,
        };
        merge(part, fields);
        Some(())
    }

    /// Returns the patch for the object's `spec`, unless it's empty.
    fn into_spec(self, snapshot: &Snapshot) -> Option<Value> {
        let Self { mut cluster, mut workload, mut pod, mut container } = self;
        if !container.is_null() {
            container["name"] = snapshot.names.container.as_str().into();
            merge(&mut pod, json!({"containers": [container]}));
        }

        if let Some(existing) = &snapshot.cluster.rabbitmq_cluster
            && !pod.is_null()
        {
            let existing = &existing.spec["override"]["statefulSet"]["spec"]["template"]["spec"];
            pod["containers"] = merge_containers(&existing["containers"], &pod["containers"]);
            if let Some(changed) = pod.get_mut("initContainers") {
                *changed = merge_containers(&existing["initContainers"], changed);
            }
        }
        if !pod.is_null() {
            merge(&mut workload, json!({"template": {"spec": pod}}));
        }

        if !snapshot.target.has_operator {
            return (!workload.is_null()).then_some(workload);
        }
        if !workload.is_null() {
            merge(&mut cluster, json!({"override": {"statefulSet": {"spec": workload}}}));
        }
        (!cluster.is_null()).then_some(cluster)
    }
}

/// Patching a custom resource replaces entire lists, so the patch must include the existing
/// containers.
fn merge_containers(existing: &Value, changed: &Value) -> Value {
    let mut containers = existing.as_array().cloned().unwrap_or_default();
    for container in changed.as_array().into_iter().flatten() {
        match containers.iter_mut().find(|known| known["name"] == container["name"]) {
            Some(known) => merge(known, container.clone()),
            None => containers.push(container.clone()),
        }
    }
    containers.into()
}

/// Some charts take the names of pull Secrets, but Kubernetes takes objects.
fn as_references(secrets: &Value) -> Value {
    let secrets = secrets.as_array().into_iter().flatten();
    secrets.map(|it| if it.is_string() { json!({"name": it}) } else { it.clone() }).collect()
}

/// Edits the brokers' configuration, or mounts a new file if they have none.
fn configure(snapshot: &Snapshot, changes: &[Change], patch: &mut Patch) -> Option<Command> {
    let lines = configuration::lines(changes).join("\n");
    let texts = configuration(snapshot);

    match configuration::choose(&texts, &configuration::keys(changes)) {
        Some(text) if snapshot.target.has_operator && text.keys.is_empty() => {
            chart::set(&mut patch.cluster, &ADDITIONAL_CONFIG[1..], lines.into());
            None
        }
        Some(text) => {
            let read = snapshot.kubectl(&["get", &text.object, "--output", "json"]);
            let write = snapshot.kubectl(&["replace", "--filename", "-"]);
            Some(read.pipe(configuration::edit_object(text, changes)).pipe(write))
        }
        None => {
            const FILE: &str = "90-settings.conf";
            let name = format!("{}-settings", snapshot.names.stateful_set);
            let root = if snapshot.profile.image.repository.contains("bitnami") {
                "/opt/bitnami/rabbitmq"
            } else {
                ""
            };
            let mounted_at = format!("{root}/etc/rabbitmq/conf.d/{FILE}");

            let volume = json!({"name": "added-settings", "configMap": {"name": name}});
            let mount = json!({"name": "added-settings", "mountPath": mounted_at, "subPath": FILE});
            merge(&mut patch.pod, json!({"volumes": [volume]}));
            merge(&mut patch.container, json!({"volumeMounts": [mount]}));

            let create = snapshot.kubectl(&["create", "configmap", &name]);
            Some(create.args(["--from-literal", &format!("{FILE}={lines}")]))
        }
    }
}

/// Returns `None` for the operator, which would overwrite the StatefulSet.
fn prepend(snapshot: &Snapshot, list: &str, items: &[&str]) -> Option<Command> {
    let containers = &snapshot.cluster.pod_spec()?.containers;
    let broker = containers.iter().position(|it| it.name == snapshot.names.container)?;

    let insertions = items.iter().enumerate().map(|(index, item)| {
        let path = format!("/spec/template/spec/containers/{broker}/{list}/{index}");
        json!({"op": "add", "path": path, "value": item})
    });
    let patch = insertions.collect::<Value>().to_string();
    (!snapshot.target.has_operator).then(|| {
        snapshot.kubectl(&["patch", &object(snapshot), "--type", "json", "--patch", &patch])
    })
}

fn close_ports(snapshot: &Snapshot) -> Vec<Command> {
    let ports = CLUSTERING_PORTS.map(|port| json!({"port": port, "$patch": "delete"}));
    let patch = json!({"spec": {"ports": ports}}).to_string();

    let mut commands = Vec::new();
    for service in &snapshot.cluster.open_services {
        if service.spec.ports.iter().any(|port| CLUSTERING_PORTS.contains(&port.port)) {
            let name = &service.metadata.name;
            commands.push(snapshot.kubectl(&["patch", "service", name, "--patch", &patch]));
        }
    }
    commands
}

/// The claim templates of a StatefulSet are immutable, but the claims themselves can grow.
fn expand_claims(snapshot: &Snapshot, size: &Value) -> Option<Command> {
    let claims = snapshot.brokers.iter().filter_map(|broker| broker.claim.as_ref());
    let names: Vec<&str> = claims.map(|claim| claim.metadata.name.as_str()).collect();
    let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}}).to_string();

    let command = snapshot.kubectl(&["patch", "persistentvolumeclaim"]).args(&names);
    (!names.is_empty()).then(|| command.args(["--patch", &patch]))
}

/// The object that the user should edit, as `kind/name`.
pub(super) fn object(snapshot: &Snapshot) -> String {
    match &snapshot.profile.discovered {
        Some(discovered) => discovered.object(),
        None if snapshot.target.has_operator => operator::object(&snapshot.target),
        None => format!("statefulset/{}", snapshot.names.stateful_set),
    }
}

fn reminder(snapshot: &Snapshot) -> String {
    match (&snapshot.profile.discovered, &snapshot.records.chart) {
        _ if has_added_gate(snapshot) => {
            "replacing the given-up brokers undoes this, so deploy the same change then".to_owned()
        }
        (None, _) => "the chart has no value for this, so the next upgrade may undo it".to_owned(),
        (_, Some(source)) if source.regenerates_secrets => {
            "don't use `helm upgrade`: this chart would generate a new password and Erlang cookie"
                .to_owned()
        }
        (_, Some(source)) => {
            let reminder = "the next `helm upgrade` may undo this";
            match &source.reuse_concern {
                Some(concern) => format!("{reminder}; check Helm's record before then: {concern}"),
                None => reminder.to_owned(),
            }
        }
        (Some(discovered), None) => format!("make the same change in {}", discovered.source()),
    }
}

/// `kind` is the type of the patch, as kubectl calls it.
pub(crate) fn patch_service(
    snapshot: &Snapshot,
    service: &Service,
    kind: &str,
    patch: &Value,
) -> Fix {
    let (name, patch) = (&service.metadata.name, patch.to_string());
    let command = snapshot.kubectl(&["patch", "service", name, "--type", kind, "--patch", &patch]);
    Fix::in_place(command).note(CHANGE_SERVICE_AT_SOURCE)
}
