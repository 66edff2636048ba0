//! Turns a message of the catalogue into the fix for one pod. Some fixes depend on the chart or on
//! the objects of the release, and are computed here.

use serde_json::{Value, json};

use super::catalog::{self, ComputedFix, Match, Origin, Subject};
use super::snapshot::{BrokerSnapshot, Snapshot};
use super::{strategy, without_profile};
use crate::chart::settings::{self, Place, Setting};
use crate::error::code::ErrorCode;
use crate::live::references;
use crate::live::state::VolumeNode;
use crate::system::units::parse_thousandths;
use crate::text::{Command, Text, mqctl, text, with_remark};

/// The cause and the fix for the messages about one pod.
pub(super) struct Remedy {
    pub(super) code: ErrorCode,
    pub(super) cause: String,
    /// The complete line that names the cause.
    pub(super) line: String,
    pub(super) fix: Text,
    pub(super) risk: String,
}

impl Remedy {
    pub(super) fn new(found: Match, snapshot: &Snapshot, broker: &BrokerSnapshot) -> Self {
        Self {
            code: found.message.code,
            cause: found.cause(),
            fix: fix(&found, snapshot, broker),
            risk: found.message.risk.clone(),
            line: found.line,
        }
    }
}

/// Returns the remedy of the first message that is in one of the lines.
pub(super) fn find(
    origin: Origin,
    lines: &[String],
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
) -> Option<Remedy> {
    Some(Remedy::new(catalog::find(&[origin], lines)?, snapshot, broker))
}

pub(super) fn fix(found: &Match, snapshot: &Snapshot, broker: &BrokerSnapshot) -> Text {
    let case = Case { snapshot, broker, found };
    match found.message.computed {
        None => found.fix(&Subject {
            name: case.profile_name(),
            pod: case.pod(),
            node: broker.pod.node.as_deref().unwrap_or("NODE"),
            conf: &settings::name(snapshot.profile.keys(), Place::Configuration),
            target: Some(&snapshot.target),
        }),
        Some(ComputedFix::AllowDiscovery) => allow_peer_discovery(&case),
        Some(ComputedFix::DetachVolume) => detach_volume(&case),
        Some(ComputedFix::MoreMemory) => more_memory(snapshot, broker),
        Some(ComputedFix::NodeOfVolume) => make_room_beside_volume(&case),
        Some(ComputedFix::DescribeVolume) => case.describe_volume().into(),
        Some(ComputedFix::NumericUser) => {
            case.upgrade_with_value(Place::User, &["runAsUser"], case.user_id())
        }
        Some(ComputedFix::PullPolicy) => {
            case.upgrade_with_value(Place::PullPolicy, &[], "IfNotPresent")
        }
        Some(ComputedFix::PullSecret) => add_pull_secret(&case),
        Some(ComputedFix::RecoverDamaged) => recover_damaged(snapshot),
        Some(ComputedFix::RestoreSecret) => restore_secret(&case),
        Some(ComputedFix::SmallerRequest) => make_pod_fit(&case),
        Some(ComputedFix::Toleration) => {
            let toleration = json!({"key": found.group("taint"), "operator": "Exists"});
            case.upgrade_with_value(Place::Tolerations, &[], vec![toleration])
        }
        Some(ComputedFix::WritableRoot) => {
            case.upgrade_with_value(Place::Container, &["readOnlyRootFilesystem"], false)
        }
        Some(ComputedFix::WritableVolume) => make_volume_writable(&case),
    }
}

/// Returns the fix that doubles a broker's memory limit.
pub(super) fn more_memory(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Text {
    const MI: u64 = 1 << 20;

    let doubled = format!("{}Mi", broker.memory_limit().unwrap_or(512 * MI) / (MI / 2));
    without_profile::set_memory(snapshot, broker, &doubled).unwrap_or_else(|| {
        snapshot.upgrade_with_setting(Setting::new(
            Place::Resources,
            &["limits", "memory"],
            doubled,
        ))
    })
}

/// A pod, and the message about it.
struct Case<'a> {
    snapshot: &'a Snapshot,
    broker: &'a BrokerSnapshot,
    found: &'a Match,
}

impl Case<'_> {
    fn profile_name(&self) -> &str {
        &self.snapshot.profile.name
    }

    fn pod(&self) -> &str {
        self.broker.name()
    }

    /// The name of the pod's volume; `None` if the pod has no claim, or if its claim is not bound.
    fn volume(&self) -> Option<&String> {
        let name = &self.broker.claim.as_ref()?.spec.volume_name;
        (!name.is_empty()).then_some(name)
    }

    /// Describes the pod if its volume is unknown, because the pod names its claims.
    fn describe_volume(&self) -> Command {
        match self.volume() {
            Some(volume) => self.kubectl(&["describe", "persistentvolume", volume]),
            None => self.kubectl(&["describe", "pod", self.pod()]),
        }
    }

    fn kubectl(&self, words: &[&str]) -> Command {
        self.snapshot.kubectl(words)
    }

    fn upgrade_with_value(&self, place: Place, below: &[&str], value: impl Into<Value>) -> Text {
        self.snapshot.upgrade_with_setting(Setting::new(place, below, value))
    }

    /// Returns the user that the broker runs as. The default is 1001 in Bitnami's images and 999 in
    /// the official one.
    fn user_id(&self) -> u64 {
        let user = self.broker.pod.object.spec.security_context.run_as_user;
        let image = self.broker.pod.image.as_deref().unwrap_or_default();
        user.unwrap_or(if image.contains("bitnami") { 1001 } else { 999 })
    }
}

/// Names the strategy that `recover` will recommend, and what it loses.
fn recover_damaged(snapshot: &Snapshot) -> Text {
    let name = &snapshot.profile.name;
    let options = strategy::evaluate_all(&snapshot.evidence, None);
    let recover = mqctl!["recover", name];
    let can_repair = snapshot.evidence.repairable_files().next().is_some();

    match strategy::recommended(&options) {
        Some(best) => with_remark(recover, format!("{}: {}", best.title(), best.risk)),
        None if snapshot.brokers.len() == 1 && !can_repair => text![
            "mqctl cannot repair this file: restore the volume from a snapshot; or else lose all \
             messages: ",
            mqctl!["rebuild", name]
        ],
        // Only `recover` reads the volumes of stopped brokers.
        None => with_remark(recover, "reads the volumes, and shows what a repair would lose"),
    }
}

/// A recovery restores the release's credentials. Any other Secret is one that an upgrade creates or
/// no longer refers to, or else the rule for missing objects would have reported it.
fn restore_secret(case: &Case<'_>) -> Text {
    let Snapshot { profile, names, .. } = case.snapshot;
    let secret = case.found.group("secret");
    let pod = &case.broker.pod.object.spec;

    let is_other_secret = secret != names.secret
        && pod.uses_secret(secret)
        && !references::needs_only_credentials(profile, pod, secret);
    let command = if is_other_secret { "upgrade" } else { "recover" };
    mqctl![command, profile.name].into()
}

fn make_room_beside_volume(case: &Case<'_>) -> Text {
    match &case.broker.pod.volume_node {
        VolumeNode::Ready { name, is_cordoned: true } => {
            with_remark(case.kubectl(&["uncordon", name]), "the volume is local to this node")
        }
        VolumeNode::Ready { name, is_cordoned: false } => with_remark(
            case.kubectl(&["describe", "node", name]),
            "the volume is local to this node: remove its taint, or make room there",
        ),
        _ if case.volume().is_some() => with_remark(
            case.describe_volume(),
            "names the node or zone: a node there needs room for the pod",
        ),
        _ => case.describe_volume().into(),
    }
}

fn detach_volume(case: &Case<'_>) -> Text {
    let out_of_service = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
    let taint = case.kubectl(&["taint", "node", "NODE", out_of_service]);
    let list = case.kubectl(&["get", "volumeattachments"]);
    with_remark(list, text!["if that node is gone for good: ", taint])
}

fn allow_peer_discovery(case: &Case<'_>) -> Text {
    let role = format!("{}-peers", case.profile_name());
    let account = case.broker.pod.object.spec.service_account_name.as_deref().unwrap_or("default");
    let account = format!("{}:{account}", case.snapshot.profile.namespace);

    let create =
        case.kubectl(&["create", "role", &role, "--verb", "get,list", "--resource", "endpoints"]);
    let bind = case
        .kubectl(&["create", "rolebinding", &role, "--role", &role])
        .args(["--serviceaccount", &account]);
    text![create, " && ", bind]
}

fn make_volume_writable(case: &Case<'_>) -> Text {
    let owner = case.user_id();
    let Some(group) = case.broker.pod.object.spec.security_context.fs_group else {
        return case.upgrade_with_value(Place::Pod, &["fsGroup"], owner);
    };
    format!("the storage ignores fsGroup: run `chown -R {owner}:{group}` on the volume's folder")
        .into()
}

fn add_pull_secret(case: &Case<'_>) -> Text {
    let create = case
        .kubectl(&["create", "secret", "docker-registry", "SECRET"])
        .args(["--from-file", ".dockerconfigjson=config.json"]);
    let setting = Setting::pull_secret(case.snapshot.profile.keys(), "SECRET");
    let upgrade = case.snapshot.upgrade_with_setting(setting);
    with_remark(create, text!["then: ", upgrade])
}

/// The pod fits with a smaller request, or on another node. A broker needs a minimum of resources,
/// so a pod that requests no more than that needs another node.
fn make_pod_fit(case: &Case<'_>) -> Text {
    let resource = case.found.group("resource");
    let add_node = format!("add a node with more free {resource}");
    let minimum = match resource {
        "cpu" => "100m",
        "memory" => "256Mi",
        _ => return add_node.into(),
    };

    let resources = &case.broker.container.resources;
    let requested = resources.request(resource).or_else(|| resources.limit(resource));
    if requested.and_then(parse_thousandths) <= parse_thousandths(minimum) {
        return add_node.into();
    }

    let request_less = case.upgrade_with_value(Place::Resources, &["requests", resource], minimum);
    text![request_less, "; or ", add_node]
}
