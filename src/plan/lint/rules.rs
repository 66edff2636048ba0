//! The lint rules. Each is a pure function that returns a warning if it finds its problem in the objects.

use serde_json::Value;

use super::fixes::{ChartSetting, line};
use super::manifests::{Manifests, list};
use super::probe::Probe;
use super::{LintWarning, in_namespace};
use crate::chart;
use crate::error::code::ErrorCode;
use crate::terminal::output;
use crate::tools::rabbitmq::versions::Series;
use crate::tools::secret::SecretKind;
use crate::tools::units::Quantity;

type Rule = fn(&Manifests<'_>) -> Option<LintWarning>;

/// All rules: first those about lost messages, then those about brokers that clients cannot reach.
pub(super) const RULES: [Rule; 15] = [
    other_secret,
    ephemeral,
    deleted_with_the_set,
    deleted_with_a_scale,
    open_to_all,
    many_brokers,
    deadlock,
    nameless,
    killed_while_it_waits,
    killed_while_it_stops,
    never_restarted,
    even,
    drained,
    short_of_memory,
    generated_certificate,
];

/// Seconds that a broker waits before it gives up: with Mnesia ten times 30 for its peers, with Khepri for a leader.
/// Source: seen with RabbitMQ 3.10 to 4.3 (from 300 to 304 s).
const WAIT: u64 = 300;
/// Additional seconds, because a container needs some time until its broker begins to wait.
const LEAD: u64 = 60;
/// The shortest safe grace period, in seconds. With less, a busy broker cannot write all its data to disk.
const SHORTEST_GRACE: u64 = 60;
/// The lowest memory limit that RabbitMQ 4 does not soon exceed, in bytes.
const LEAST_MEMORY: u64 = 512 << 20;

fn warning(code: ErrorCode, object: &Value, message: impl Into<String>, fix: String) -> LintWarning {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let subject = format!("{}/{}", text(&object["kind"]), text(&object["metadata"]["name"]));
    LintWarning { code, subject, message: message.into(), fix }
}

impl Manifests<'_> {
    fn fix(&self, setting: ChartSetting) -> String {
        line(self.family, setting, 0)
    }

    /// Returns whether there is more than one broker. A single broker does not wait for peers.
    fn is_cluster(&self) -> bool {
        self.replicas() > 1
    }

    /// Returns whether a pod is not ready while its broker waits for peers.
    fn is_ready_late(&self) -> bool {
        self.probe("readinessProbe").is_some_and(|probe| probe.needs_a_booted_node())
    }
}

/// Warns if the pods take their credentials from another Secret than mqctl's. The chart has then ignored the value that
/// names mqctl's Secret, and generated secrets of its own.
fn other_secret(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let own = manifests.secret?;
    let (own_references, others): (Vec<_>, Vec<_>) =
        manifests.secret_references().into_iter().partition(|reference| reference.secret == own);
    let find = |what: SecretKind| others.iter().find(|reference| reference.what == what);
    let (other, what) = if let Some(cookie) = find(SecretKind::ErlangCookie) {
        (cookie.secret, "cookie and password")
    } else if own_references.iter().any(|reference| reference.what == SecretKind::Password) {
        // A password may be for another service, such as a directory. It counts as the broker's only if the broker has
        // no other.
        return None;
    } else {
        (find(SecretKind::Password)?.secret, "the password")
    };
    let message = format!("the pods read {what} from Secret {other}, so the credentials of the profile will not work");
    let fix = format!("the value of this chart that names the Secret {own}");
    Some(warning(ErrorCode::CredMismatch, manifests.set(), message, fix))
}

/// Warns if the broker's data is on no volume that outlives the pod.
/// Source: Kubernetes documentation, Volumes, "emptyDir".
fn ephemeral(manifests: &Manifests<'_>) -> Option<LintWarning> {
    if keeps_its_data(manifests) {
        return None;
    }
    let message = format!(
        "{} is not on a volume: a broker loses its messages, queues and users when its pod restarts",
        manifests.base
    );
    Some(warning(ErrorCode::Ephemeral, manifests.set(), message, manifests.fix(ChartSetting::Volume)))
}

/// Returns whether the broker's data survives a restart of its pod. The volume at the data folder, or at the nearest
/// folder above it, decides. If there is none, the chart has an older layout, and any lasting volume counts.
fn keeps_its_data(manifests: &Manifests<'_>) -> bool {
    let path = |mount: &Value| mount["mountPath"].as_str().unwrap_or_default().trim_end_matches('/').to_owned();
    let contains_data = |mount: &&Value| {
        let rest = manifests.base.strip_prefix(&path(mount));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let mounts = list(manifests.broker(), "/volumeMounts");
    match mounts.iter().filter(contains_data).max_by_key(|mount| path(mount).len()) {
        Some(mount) => outlives_pod(manifests, mount),
        None => mounts.iter().any(|mount| outlives_pod(manifests, mount)),
    }
}

fn outlives_pod(manifests: &Manifests<'_>, mount: &Value) -> bool {
    const TEMPORARY: [&str; 5] = ["emptyDir", "configMap", "secret", "projected", "downwardAPI"];
    let name = &mount["name"];
    let mut claims = list(manifests.set(), "/spec/volumeClaimTemplates").iter();
    let volume = list(manifests.pod(), "/volumes").iter().find(|volume| volume["name"] == *name);
    claims.any(|claim| claim["metadata"]["name"] == *name)
        || volume.is_some_and(|volume| !TEMPORARY.iter().any(|kind| volume.get(kind).is_some()))
}

/// Warns if Kubernetes deletes the volumes together with the StatefulSet.
/// Source: Kubernetes documentation, StatefulSet, "`PersistentVolumeClaim` retention".
fn deleted_with_the_set(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let message = "deleting the release also deletes its volumes, with all messages, queues and users";
    retention(manifests, "whenDeleted", message, ChartSetting::KeptOnDelete)
}

/// Warns if scaling down deletes volumes. An ordered stop scales the StatefulSet down too.
fn deleted_with_a_scale(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let message = "scaling down deletes volumes with all their messages, and `mqctl stop` scales down";
    retention(manifests, "whenScaled", message, ChartSetting::KeptOnScale)
}

fn retention(manifests: &Manifests<'_>, event: &str, message: &str, fix: ChartSetting) -> Option<LintWarning> {
    let set = manifests.set();
    let is_deleted = set["spec"]["persistentVolumeClaimRetentionPolicy"][event] == "Delete";
    is_deleted.then(|| warning(ErrorCode::Retention, set, message, manifests.fix(fix)))
}

/// The ports of epmd and of the Erlang distribution. Anyone with the Erlang cookie can do everything there that the
/// broker can.
/// Source: RabbitMQ documentation, Networking, "Ports Used by RabbitMQ", and Clustering Guide, "the Erlang Cookie".
const INTERNAL_PORTS: [u64; 2] = [4369, 25672];

fn open_to_all(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let service = manifests.opened(&INTERNAL_PORTS)?;
    let kind = service.pointer("/spec/type").and_then(Value::as_str).unwrap_or_default();
    let message = "ports 4369 and 25672 are reachable from outside the cluster: anyone with the Erlang cookie can control the broker";
    let fix = format!("expose: {{type: {kind}, ports: [amqp]}}   # and no `service.type` under `values`");
    Some(warning(ErrorCode::DistOpen, service, message, fix))
}

/// Warns of missing peer discovery: each broker would form a cluster of its own.
/// Source: RabbitMQ documentation, Cluster Formation and Peer Discovery.
fn many_brokers(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let files = manifests.configuration();
    let discovers = files.iter().any(|text| text.contains("cluster_formation."));
    if !manifests.is_cluster() || files.is_empty() || discovers {
        return None;
    }
    let message = format!(
        "no peer discovery: the {} brokers form separate clusters, and a client finds the queues of only one",
        manifests.replicas()
    );
    Some(warning(ErrorCode::Split, manifests.set(), message, manifests.fix(ChartSetting::Discovery)))
}

/// Warns of a deadlock: the first pod never becomes ready, because its broker waits for pods that Kubernetes creates
/// only after that.
/// Source: RabbitMQ documentation, Clustering Guide, "Node Restarts, Kubernetes Pod Management and Health Checks".
fn deadlock(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let parallel = manifests.set()["spec"]["podManagementPolicy"] == "Parallel";
    if parallel || !manifests.is_cluster() || !manifests.is_ready_late() {
        return None;
    }
    let khepri = manifests.series().is_some_and(|series| series >= Series(4, 3));
    let code = if khepri { ErrorCode::KhepriLeader } else { ErrorCode::BootMnesia };
    let message = format!(
        "the brokers cannot start after a full shutdown: {0}-0 waits for the others, and Kubernetes creates them only \
         when {0}-0 is ready; `mqctl recover` starts them without losing messages",
        manifests.name
    );
    Some(warning(code, manifests.set(), message, manifests.fix(ChartSetting::AtOnce)))
}

/// Returns the kubectl arguments that make a Service publish pods that are not ready. No chart of the known families
/// has a value for this, and none reverts the change.
pub(crate) fn publishing(service: &str) -> String {
    format!(r#"patch service {service} --patch '{{"spec":{{"publishNotReadyAddresses":true}}}}'"#)
}

/// Warns if the headless Service hides pods that are not ready, so that waiting brokers cannot find each other.
/// Source: Kubernetes documentation, Service, `publishNotReadyAddresses`; seen with RabbitMQ 3.10.
fn nameless(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let service = manifests.headless();
    let hides = service["spec"]["clusterIP"] == "None" && service["spec"]["publishNotReadyAddresses"] != true;
    if !hides || !manifests.is_cluster() || !manifests.is_ready_late() {
        return None;
    }
    let message = "the brokers cannot start after a full shutdown: they wait for each other, but have no DNS names until \
                   they are ready";
    let name = service["metadata"]["name"].as_str().unwrap_or_default();
    Some(warning(ErrorCode::Dns, service, message, in_namespace(manifests.namespace).kubectl(&publishing(name))))
}

/// Warns if a probe kills brokers that wait for their peers. The startup probe is checked first, because the liveness
/// probe begins only when it has passed.
/// Source: Kubernetes documentation, Configure Liveness, Readiness and Startup Probes.
fn killed_while_it_waits(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let startup = manifests.probe("startupProbe").filter(Probe::needs_a_booted_node);
    let probe = startup.or_else(|| manifests.probe("livenessProbe").filter(Probe::needs_a_booted_node))?;
    if !manifests.is_cluster() || probe.limit() >= WAIT {
        return None;
    }
    let message = format!(
        "the {} kills a broker {} s after its start, but a broker may wait {WAIT} s for its peers",
        probe.kind,
        probe.limit()
    );
    Some(warning(ErrorCode::ProbeKill, manifests.set(), message, longer(manifests.family, &probe)))
}

/// Returns the value that makes this probe wait long enough. A liveness probe gets a longer initial delay: more allowed
/// failures would also delay the detection of later problems.
pub(super) fn longer(family: &str, probe: &Probe<'_>) -> String {
    if probe.kind == "startupProbe" {
        let failures = (WAIT + LEAD).saturating_sub(probe.delay()).div_ceil(probe.period()) + 1;
        return line(family, ChartSetting::Startup, failures);
    }
    line(family, ChartSetting::Liveness, chart::LIVENESS_DELAY_SECONDS.into())
}

/// Warns if the grace period is too short for a busy broker.
/// Source: Kubernetes documentation, Pod Lifecycle, "Pod termination".
fn killed_while_it_stops(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let grace = manifests.pod()["terminationGracePeriodSeconds"].as_u64().unwrap_or(30);
    if grace >= SHORTEST_GRACE {
        return None;
    }
    let message = format!(
        "a broker that needs more than {grace} s to stop is killed, and loses messages that were not confirmed"
    );
    let fix = line(manifests.family, ChartSetting::Grace, 2 * SHORTEST_GRACE);
    Some(warning(ErrorCode::Grace, manifests.set(), message, fix))
}

/// Warns of the update strategy `OnDelete`: no pod restarts after a change.
/// Source: Kubernetes documentation, StatefulSet, "Update strategies".
fn never_restarted(manifests: &Manifests<'_>) -> Option<LintWarning> {
    if manifests.set()["spec"]["updateStrategy"]["type"] != "OnDelete" {
        return None;
    }
    let message = "the update strategy is OnDelete: pods keep their old configuration until you delete them";
    Some(warning(ErrorCode::ConfNotRolled, manifests.set(), message, manifests.fix(ChartSetting::Rolling)))
}

/// Returns how many failures an even number of brokers survives. One broker less survives as many.
pub(crate) fn survived(brokers: u64) -> String {
    match brokers.saturating_sub(1) / 2 {
        0 => format!("{brokers} brokers survive no failure"),
        1 => format!("{brokers} brokers survive 1 failure, as {} do", brokers - 1),
        failures => format!("{brokers} brokers survive {failures} failures, as {} do", brokers - 1),
    }
}

/// Warns of an even number of brokers.
/// Source: RabbitMQ documentation, Clustering Guide, "Node Count and Quorum".
fn even(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let brokers = manifests.replicas();
    if brokers == 0 || brokers % 2 == 1 {
        return None;
    }
    let message = format!("{}: quorum queues accept no messages if half of the brokers are down", survived(brokers));
    Some(warning(ErrorCode::TwoNodes, manifests.set(), message, format!("replicas: {}", brokers + 1)))
}

/// Warns if there is no PodDisruptionBudget, or if it blocks every drain of a node.
/// Source: Kubernetes documentation, Disruptions, "Pod disruption budgets".
fn drained(manifests: &Manifests<'_>) -> Option<LintWarning> {
    if !manifests.is_cluster() {
        return None;
    }
    let fix = manifests.fix(ChartSetting::Budget);
    if let Some(budget) = manifests.budgets().next() {
        let message = "the PodDisruptionBudget allows no disruption, so draining a node never ends";
        return blocks(budget, manifests.replicas()).then(|| warning(ErrorCode::PdbDrain, budget, message, fix));
    }
    let message = "no PodDisruptionBudget: draining nodes may stop all brokers at once";
    let fix = if fix.starts_with("values:") {
        fix
    } else {
        let (name, selector) = (manifests.name, manifests.selector());
        let create = format!("create poddisruptionbudget {name} --selector {selector} --max-unavailable 1");
        in_namespace(manifests.namespace).kubectl(&create)
    };
    Some(warning(ErrorCode::PdbDrain, manifests.set(), message, fix))
}

/// Returns whether the budget allows no pod to be evicted.
fn blocks(budget: &Value, replicas: u64) -> bool {
    let count = |value: &Value| {
        let Some(text) = value.as_str() else { return value.as_u64() };
        match text.strip_suffix('%') {
            Some(percent) => percent.parse::<u64>().ok().map(|percent| (replicas * percent).div_ceil(100)),
            None => text.parse().ok(),
        }
    };
    let spec = &budget["spec"];
    count(&spec["minAvailable"]).is_some_and(|least| least >= replicas) || count(&spec["maxUnavailable"]) == Some(0)
}

/// Warns of a memory limit that a broker soon exceeds.
/// Source: RabbitMQ documentation, Memory Threshold and Alarms; seen with the 384Mi that a preset of a chart gives.
fn short_of_memory(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let limit = manifests.broker().pointer("/resources/limits/memory")?.as_str()?.parse::<Quantity>().ok()?.bytes();
    if limit >= LEAST_MEMORY {
        return None;
    }
    let message = format!(
        "a memory limit of {} is too low: brokers are killed under load, and lose messages that were not confirmed",
        output::format_bytes(limit)
    );
    Some(warning(ErrorCode::Mem, manifests.set(), message, manifests.fix(ChartSetting::Memory)))
}

/// Names of private keys in the Secrets of all known charts.
const PRIVATE_KEYS: [&str; 5] = ["ca.key", "tls.key", "server.key", "server_key.pem", "key.pem"];

/// Warns if the chart generates its own certificates.
/// Source: Helm documentation, Chart Tips and Tricks; bitnami/rabbitmq 14.7.0, `auth.tls.autoGenerated`.
fn generated_certificate(manifests: &Manifests<'_>) -> Option<LintWarning> {
    let has_key = |object: &&Value| {
        let is_set = |key: &&str| object["data"].get(key).is_some() || object["stringData"].get(key).is_some();
        object["kind"] == "Secret" && PRIVATE_KEYS.iter().any(is_set)
    };
    let secret = manifests.objects.iter().find(has_key)?;
    let message = "the chart generates its own certificates: they expire without being renewed, and an upgrade may replace \
                   them and restart all brokers";
    Some(warning(ErrorCode::Generated, secret, message, manifests.fix(ChartSetting::Certificate)))
}
