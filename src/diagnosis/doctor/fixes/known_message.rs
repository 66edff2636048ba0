//! Turns a catalog message into a fix for one pod. Fixes that depend on the chart or the release's
//! objects are computed here.

use std::path::Path;

use serde_json::{Value, json};

use super::change::Change;
use super::dispatch;
use super::owner::Owner;
use super::{dns, memory, open_files, rollback};
use crate::chart::settings::{Place, Setting};
use crate::diagnosis::catalog::{self, ComputedFix, Match, Origin, Subject};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Fix, Risk};
use crate::diagnosis::forecast::lint::ChartSetting;
use crate::diagnosis::outage::strategy;
use crate::error::code::ErrorCode;
use crate::live::references;
use crate::live::state::VolumeNode;
use crate::system::units::parse_thousandths;
use crate::text::{Command, mqctl};

/// The cause and the fix for the messages about one pod.
pub(crate) struct KnownCause {
    pub(crate) code: ErrorCode,
    pub(crate) cause: String,
    pub(crate) possible_causes: Vec<String>,
    /// The full line that states the cause.
    pub(crate) line: String,
    pub(crate) fix: Fix,
    pub(crate) risk: Risk,
}

impl KnownCause {
    pub(crate) fn new(found: Match, snapshot: &Snapshot, broker: &BrokerSnapshot) -> Self {
        let is_confirmed = found.message.computed == Some(ComputedFix::WritableRoot)
            && is_on_read_only_root(broker, &found.line);
        let possible_causes =
            if is_confirmed { Vec::new() } else { found.message.possible_causes.clone() };

        Self {
            code: found.message.code,
            cause: found.cause(),
            possible_causes,
            fix: fix(&found, snapshot, broker),
            risk: found.message.risk.clone(),
            line: found.line,
        }
    }
}

/// Returns the remedy for the first catalog message that matches one of the lines.
pub(crate) fn find(
    origin: Origin,
    lines: &[String],
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
) -> Option<KnownCause> {
    Some(KnownCause::new(catalog::find(&[origin], lines)?, snapshot, broker))
}

pub(crate) fn fix(found: &Match, snapshot: &Snapshot, broker: &BrokerSnapshot) -> Fix {
    let case = Case { snapshot, broker, found };
    let key = found.group("key");
    let subject = &Subject {
        name: &snapshot.profile.name,
        pod: case.pod(),
        node: broker.pod.node.as_deref().unwrap_or("NODE"),
        conf: &dispatch::configuration_name(snapshot, key),
        target: Some(&snapshot.target),
    };
    let Some(computed) = found.message.computed else { return found.fix(subject) };
    let by_hand = |setting| dispatch::by_hand(snapshot, &found.instruction(subject), setting);

    match computed {
        ComputedFix::AllowDiscovery => allow_peer_discovery(&case),
        ComputedFix::AnyNode => case
            .set(Place::Affinity, &[], json!({}))
            .note("lets brokers share a node")
            .or(Fix::manual("add a node")),
        ComputedFix::AnyZone => {
            case.set(Place::Spread, &[], json!([])).note("only if you can't add or label a node")
        }
        ComputedFix::DescribeVolume => Fix::inspect(case.describe_volume()),
        ComputedFix::DetachVolume => detach_volume(&case),
        ComputedFix::ExportAuthority => {
            export_authority(&case).then(Fix::manual(found.instruction(subject)))
        }
        ComputedFix::LabelNode => label_node(&case).unwrap_or_else(|| found.fix(subject)),
        ComputedFix::MoreMemory => {
            memory::resize(snapshot).note("only if the requested size is plausible")
        }
        ComputedFix::MoreOpenFiles => open_files::raise(snapshot, broker),
        ComputedFix::NodeOfVolume => make_room_near_volume(&case),
        ComputedFix::NumericUser => case.set(Place::User, &["runAsUser"], user_id(broker)),
        ComputedFix::OpenFiles => {
            dispatch::apply(snapshot, &[Change::Chart(ChartSetting::NoUlimit, 0)])
        }
        ComputedFix::OtherRegistry => {
            let name = snapshot.profile.image.repository.rsplit('/').next().unwrap_or_default();
            case.set(Place::Image, &[], format!("REGISTRY/{name}"))
                .placeholder("REGISTRY", "a registry that the nodes can reach")
                .note("only if the nodes have no access to the current registry")
        }
        ComputedFix::OwnFiles => own_files(&case),
        ComputedFix::OwnHostname => dns::publish_hostname(snapshot, broker),
        ComputedFix::OwnUser => add_user(snapshot, "app").note("then have clients log in as `app`"),
        ComputedFix::PullPolicy => case.set(Place::PullPolicy, &[], "IfNotPresent"),
        ComputedFix::PullSecret => add_pull_secret(&case).note("only if the image is private"),
        ComputedFix::Reapply => dispatch::reapply(snapshot),
        ComputedFix::RecoverDamaged => recover_damaged(snapshot),
        ComputedFix::RemoveSetting if dispatch::is_configured(snapshot, key) => {
            let removal = Change::Configuration { key: key.to_owned(), value: None };
            dispatch::apply(snapshot, &[removal]).note(format!("removes `{key}`"))
        }
        ComputedFix::EditConfiguration | ComputedFix::RemoveSetting => by_hand(Some(key)),
        ComputedFix::RemoveVariable => remove_variable(&case).unwrap_or_else(|| by_hand(None)),
        // The probe rules know which probe failed, so they never get here.
        ComputedFix::Edit | ComputedFix::LongerTimeout | ComputedFix::SimplerProbe => by_hand(None),
        ComputedFix::PreviousVersion => rollback::previous_version(snapshot, broker),
        ComputedFix::RestoreSecret => restore_secret(&case),
        ComputedFix::SmallerRequest => make_pod_fit(&case),
        ComputedFix::Toleration => add_toleration(&case),
        ComputedFix::WritableRoot if !is_on_read_only_root(broker, &found.line) => by_hand(None),
        ComputedFix::WritableRoot => make_path_writable(&case),
        ComputedFix::WritableVolume => make_volume_writable(snapshot, broker),
    }
}

/// A pod, and the message about it.
struct Case<'a> {
    snapshot: &'a Snapshot,
    broker: &'a BrokerSnapshot,
    found: &'a Match,
}

impl Case<'_> {
    fn pod(&self) -> &str {
        self.broker.name()
    }

    /// The pod's volume name, or `None` if it has no bound claim.
    fn volume(&self) -> Option<&String> {
        let name = &self.broker.claim.as_ref()?.spec.volume_name;
        (!name.is_empty()).then_some(name)
    }

    /// Falls back to describing the pod, which lists its claims, if the volume is unknown.
    fn describe_volume(&self) -> Command {
        match self.volume() {
            Some(volume) => self.kubectl(&["describe", "persistentvolume", volume]),
            None => self.kubectl(&["describe", "pod", self.pod()]),
        }
    }

    fn kubectl(&self, words: &[&str]) -> Command {
        self.snapshot.kubectl(words)
    }

    fn set(&self, place: Place, below: &[&str], value: impl Into<Value>) -> Fix {
        dispatch::apply(self.snapshot, &[Change::field(place, below, value)])
    }
}

/// Describes the strategy that `recover` will recommend, and what it loses.
fn recover_damaged(snapshot: &Snapshot) -> Fix {
    let name = &snapshot.profile.name;
    let options = snapshot.strategies();
    let recover = mqctl!["recover", name];
    let can_repair = snapshot.evidence.repairable_files().next().is_some();

    match strategy::recommended(&options) {
        Some(best) => Fix::operation(recover).note(format!("{}: {}", best.title(), best.risk)),
        None if snapshot.brokers.len() == 1 && !can_repair => {
            let (command, loss) = strategy::next_step::last_resort(name, &snapshot.cluster);
            Fix::operation(command)
                .note(format!("mqctl cannot repair this file; this {loss}"))
                .or_risking(
                    Fix::manual("restore the volume from a snapshot"),
                    "all changes since the snapshot will be lost",
                )
        }
        // Only `recover` reads the volumes of stopped brokers.
        None => {
            Fix::operation(recover).note("reads the volumes and shows what a repair would lose")
        }
    }
}

/// A recovery restores the release's credentials. Any other Secret must be one that an upgrade
/// creates or stops using, since the missing-objects rule would otherwise have reported it.
fn restore_secret(case: &Case<'_>) -> Fix {
    let Snapshot { profile, names, .. } = case.snapshot;
    let secret = case.found.group("secret");
    let pod = &case.broker.pod.object.spec;

    let is_other_secret = secret != names.secret
        && pod.uses_secret(secret)
        && !references::needs_only_credentials(profile, pod, secret);
    if is_other_secret || profile.unmanaged().is_some() {
        return dispatch::reapply(case.snapshot);
    }
    Fix::operation(mqctl!["recover", profile.name])
}

fn make_room_near_volume(case: &Case<'_>) -> Fix {
    match &case.broker.pod.volume_node {
        VolumeNode::Ready { name, .. } => Fix::inspect(case.kubectl(&["describe", "node", name]))
            .note("the volume is local to this node, so remove its taint or make room on it"),
        _ if case.volume().is_some() => Fix::inspect(case.describe_volume())
            .note("shows which node or zone needs room for the pod"),
        _ => Fix::inspect(case.describe_volume()),
    }
}

/// Returns `None` unless the pod has a node selector.
fn label_node(case: &Case<'_>) -> Option<Fix> {
    let selector = case.snapshot.pod_field("nodeSelector").as_object()?;
    let labels =
        selector.iter().filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)));
    let label = case.kubectl(&["label", "node", "NODE"]).args(labels);

    let removal = case.set(Place::NodeSelector, &[], json!({}));
    let label = Fix::in_place(label).placeholder("NODE", "a node that should run a broker");
    Some(removal.or(label))
}

/// Copies the CA certificate out of the pod, which works wherever the chart keeps it.
fn export_authority(case: &Case<'_>) -> Fix {
    let listeners = case.broker.status().and_then(|it| it.listeners.as_ref());
    let Some(path) = listeners.and_then(|it| it.authority_file.as_deref()) else {
        return Fix::default();
    };

    // Some people keep the private key in the same file.
    let certificates = "/BEGIN CERTIFICATE/,/END CERTIFICATE/p";
    let read = case.snapshot.target.exec(case.pod(), &["sed", "-n", certificates, "--", path]);
    Fix::inspect(read.unquoted("> rabbitmq-ca.crt"))
        .note("saves the CA certificate, which is public, as rabbitmq-ca.crt")
}

pub(crate) fn add_user(snapshot: &Snapshot, user: &str) -> Fix {
    let name = &snapshot.profile.name;
    if snapshot.profile.discovered.is_none() {
        return Fix::manual(format!("add `{user}` to `users` in the profile"))
            .then(Fix::operation(mqctl!["upgrade", name]));
    }

    let add = mqctl!["ctl", name, "--", "add_user", user];
    let permit = mqctl!["ctl", name, "--", "set_permissions", user, ".*", ".*", ".*"];
    Fix::operation(add).then(Fix::operation(permit)).note("prompts for a password")
}

fn detach_volume(case: &Case<'_>) -> Fix {
    let out_of_service = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
    let taint = case.kubectl(&["taint", "node", "NODE", out_of_service]);
    let list = case.kubectl(&["get", "volumeattachments"]);
    let taint = Fix::in_place(taint).placeholder("NODE", "that node, if it's gone for good");
    Fix::inspect(list).or_risking(
        taint,
        "all pods on the node are evicted; if it's still running, the volume can be corrupted",
    )
}

fn allow_peer_discovery(case: &Case<'_>) -> Fix {
    // If the values disabled the chart's own Role, just re-enable it.
    let switches: [&[&str]; 2] = [&["rbac", "create"], &["rbacEnabled"]];
    if switches.iter().any(|path| dispatch::is_turned_off(case.snapshot, path)) {
        return dispatch::apply(case.snapshot, &[Change::Chart(ChartSetting::DiscoveryRole, 0)]);
    }

    let role = format!("{}-peers", case.snapshot.target.release);
    let account = case.broker.pod.object.spec.service_account_name.as_deref().unwrap_or("default");
    let account = format!("{}:{account}", case.snapshot.profile.namespace);

    let create =
        case.kubectl(&["create", "role", &role, "--verb", "get,list", "--resource", "endpoints"]);
    let bind = case
        .kubectl(&["create", "rolebinding", &role, "--role", &role])
        .args(["--serviceaccount", &account]);
    Fix::in_place(create).then(Fix::in_place(bind))
}

/// An earlier path in the line is usually the script that failed.
fn last_path(line: &str) -> Option<&str> {
    line.rsplit([' ', ':', '"', '\'', '‘', '’']).find(|word| word.starts_with('/'))
}

/// Whether the line is about the container's root file system, and that is read-only.
fn is_on_read_only_root(broker: &BrokerSnapshot, line: &str) -> bool {
    let container = &broker.container;
    container.has_read_only_root()
        && last_path(line).is_some_and(|path| container.mount_of(path).is_none())
}

/// A volume keeps the rest of the root read-only, but it also hides what the image has there.
fn make_path_writable(case: &Case<'_>) -> Fix {
    const EMPTY_IN_IMAGES: [(&str, &str); 3] = [
        ("log-files", "/var/log/rabbitmq"),
        ("log-files", "/opt/bitnami/rabbitmq/var/log"),
        ("temporary-files", "/tmp"),
    ];

    let unlock_root = case.set(Place::Container, &["readOnlyRootFilesystem"], false);
    let path = Path::new(last_path(&case.found.line).unwrap_or_default());
    let Some((name, directory)) = EMPTY_IN_IMAGES.iter().find(|(_, it)| path.starts_with(it))
    else {
        return unlock_root;
    };

    let mount = json!({"name": name, "mountPath": directory});
    let pod = json!({
        "volumes": [{"name": name, "emptyDir": {}}],
        "containers": [{"name": case.broker.container.name, "volumeMounts": [mount]}],
    });
    let add_volume = dispatch::apply(case.snapshot, &[Change::Pod(pod)]);

    if matches!(Owner::of(case.snapshot), Owner::Objects) {
        return add_volume.or(unlock_root);
    }

    // A chart's next upgrade would remove the volume again.
    let what = format!("mount an `emptyDir` at {directory} with the chart's extra volumes");
    dispatch::by_hand(case.snapshot, &what, None).or(unlock_root)
}

/// Returns the user that the broker runs as. The default is 1001 in Bitnami's images and 999 in
/// the official one.
fn user_id(broker: &BrokerSnapshot) -> u64 {
    let user = broker.pod.object.spec.security_context.run_as_user;
    let image = broker.pod.image.as_deref().unwrap_or_default();
    user.unwrap_or(if image.contains("bitnami") { 1001 } else { 999 })
}

pub(crate) fn make_volume_writable(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Fix {
    let user = user_id(broker);
    let Some(group) = broker.pod.object.spec.security_context.fs_group else {
        return dispatch::apply(snapshot, &[Change::field(Place::Pod, &["fsGroup"], user)]);
    };

    let data_dir = &snapshot.names.data_dir;
    let Some(mount) = broker.container.mount_of(data_dir) else {
        return dispatch::by_hand(snapshot, &format!("mount a volume at {data_dir}"), None);
    };

    // Some storage, such as NFS and hostPath, ignores `fsGroup`.
    let chown = json!({
        "name": "own-volume",
        "image": broker.container.image,
        "command": ["chown", "-R", format!("{user}:{group}"), mount.path()],
        "securityContext": {"runAsUser": 0, "runAsNonRoot": false},
        "volumeMounts": [mount.manifest()],
    });
    dispatch::apply(snapshot, &[Change::Pod(json!({"initContainers": [chown]}))])
}

/// Restores the broker's access to its message store files without losing messages. Only root can
/// change ownership, so a non-root container only fixes the modes.
fn own_files(case: &Case<'_>) -> Fix {
    const SCRIPT: &str = r#"chmod -R u+rwX "$0/"; chown -R "$(stat -c %u:%g "$0/")" "$0/" || true"#;

    let data_dir = &case.snapshot.names.data_dir;
    let repair = case.snapshot.target.exec(case.pod(), &["sh", "-c", SCRIPT, data_dir]);
    Fix::in_place(repair).then(Fix::operation(mqctl!["recover", case.snapshot.profile.name]))
}

/// Returns `None` unless the pod template itself sets the variable.
fn remove_variable(case: &Case<'_>) -> Option<Fix> {
    let Case { snapshot, broker, found } = *case;
    let name = found.group("key");
    let is_in_template = broker.container.env.iter().any(|variable| variable.name == name);
    let is_rendered = snapshot.records.chart.is_some() || snapshot.target.has_operator;
    if !is_in_template || is_rendered || snapshot.profile.unmanaged().is_none() {
        return None;
    }

    let variable = json!({"name": name, "$patch": "delete"});
    let pod = json!({"containers": [{"name": broker.container.name, "env": [variable]}]});
    let removal = dispatch::apply(snapshot, &[Change::Pod(pod)]);
    Some(removal.note("if you still need the setting, move it to rabbitmq.conf"))
}

/// The new list replaces the old one, so it must include the existing tolerations.
fn add_toleration(case: &Case<'_>) -> Fix {
    let existing = case.snapshot.pod_field("tolerations").as_array();
    let mut tolerations = existing.cloned().unwrap_or_default();
    tolerations.push(json!({"key": case.found.group("taint"), "operator": "Exists"}));
    case.set(Place::Tolerations, &[], tolerations)
}

fn add_pull_secret(case: &Case<'_>) -> Fix {
    let create = case
        .kubectl(&["create", "secret", "docker-registry", "SECRET"])
        .args(["--from-file", ".dockerconfigjson=config.json"]);
    let setting = Setting::pull_secret(dispatch::keys(case.snapshot), "SECRET");
    let upgrade = dispatch::apply(case.snapshot, &[Change::Field(setting)]);
    Fix::in_place(create).then(upgrade).placeholder("SECRET", "a name for the new Secret")
}

/// Suggests a smaller request or another node. If the pod already requests no more than a broker's
/// minimum, only another node will help.
fn make_pod_fit(case: &Case<'_>) -> Fix {
    let resource = case.found.group("resource");
    let add_node = Fix::manual(format!("add a node with more free {resource}"));
    let minimum = match resource {
        "cpu" => "100m",
        "memory" => "256Mi",
        _ => return add_node,
    };

    let resources = &case.broker.container.resources;
    let requested = resources.request(resource).or_else(|| resources.limit(resource));
    if requested.and_then(parse_thousandths) <= parse_thousandths(minimum) {
        return add_node;
    }

    let request_less = case.set(Place::Resources, &["requests", resource], minimum);
    request_less.or(add_node)
}
