//! The lint rules. Each is a pure function that returns a warning if it finds its problem in the
//! objects.

use serde_json::Value;

use super::ChartSetting;
use super::manifests::{LintedWorkload, secret_keys, warning};
use super::probe::needs_booted_broker;
use super::{images, startup};
use crate::chart;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::symptoms::probe_failure::ProbeKind;
use crate::error::code::ErrorCode;
use crate::kube::objects::container::{Probe, VolumeMount};
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::selector::Selector;
use crate::kube::objects::{self, Service};
use crate::live::state::pod::{PEER_CHECK, image_parts};
use crate::profile::discovered::side_by_side;
use crate::rabbitmq::protocols::CLUSTERING_PORTS;
use crate::rabbitmq::versions;
use crate::system::conf;
use crate::system::secret::SecretKind;
use crate::system::units::parse_bytes;
use crate::text::mqctl;
use crate::ui::output;

type Rule = fn(&LintedWorkload<'_>) -> Option<Finding>;

/// All rules. Message loss comes first, then availability.
pub(super) const RULES: [Rule; 22] = [
    other_secret,
    ephemeral,
    changing_node_name,
    deleted_with_the_set,
    deleted_on_scale_down,
    harmed_by_blank_member,
    stale_start,
    startup::forced_boot,
    images::withdrawn,
    startup::misordered_variables,
    startup::unknown_probe_port,
    exposed_internal_ports,
    no_peer_discovery,
    deadlock,
    unpublished_addresses,
    killed_while_waiting,
    killed_while_stopping,
    never_restarted,
    even_replicas,
    disruption_budget,
    low_memory_limit,
    generated_certificate,
];

/// How many seconds a broker waits for its peers (Mnesia, 10 tries of 30 s) or for a leader
/// (Khepri) before giving up. Source: seen with RabbitMQ 3.10 to 4.3 (300 to 304 s).
const PEER_WAIT: u64 = 300;
/// Extra seconds for the container to start before its broker begins waiting.
const START_TIME: u64 = 60;
/// The shortest safe grace period, in seconds. Any less, and a busy broker can't flush all its data
/// to disk.
const MIN_GRACE: u64 = 60;
/// The lowest workable memory limit, in bytes. RabbitMQ 4 quickly outgrows anything smaller.
pub(crate) const MIN_MEMORY: u64 = 512 << 20;

/// Names of private keys in the Secrets of all known charts.
const PRIVATE_KEYS: [&str; 5] = ["ca.key", "tls.key", "server.key", "server_key.pem", "key.pem"];

/// Warns if the pods read their credentials from a Secret other than mqctl's. That means the chart
/// ignored the value pointing to mqctl's Secret and generated its own credentials.
fn other_secret(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let own = workload.manifests.secret?;
    let (own_references, others): (Vec<_>, Vec<_>) =
        workload.secret_references().into_iter().partition(|reference| reference.secret == own);
    let foreign = |kind| others.iter().find(|reference| reference.kind == kind);

    let (other, what) = if let Some(cookie) = foreign(SecretKind::ErlangCookie) {
        (cookie.secret, "the Erlang cookie and password")
    } else if own_references.iter().any(|reference| reference.kind == SecretKind::Password) {
        // The other password may be for a different service, such as LDAP. It only counts if the
        // broker doesn't read mqctl's.
        return None;
    } else {
        (foreign(SecretKind::Password)?.secret, "the password")
    };

    let message = format!(
        "the pods read {what} from Secret {other}, so the profile's credentials won't work"
    );
    let fix = Fix::manual(format!("set the chart's value for an existing Secret to `{own}`"));
    Some(warning(ErrorCode::CredMismatch, workload.stateful_set(), message, fix))
}

/// Warns if the broker's data isn't on a volume that outlives the pod.
///
/// Source: Kubernetes documentation, Volumes, "emptyDir".
fn ephemeral(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if keeps_its_data(workload) {
        return None;
    }

    let message = format!(
        "{} is not on a persistent volume, so a broker loses its messages, queues and users \
         when its pod restarts",
        workload.manifests.base
    );
    let fix = workload.fix(ChartSetting::Volume);
    Some(warning(ErrorCode::Ephemeral, workload.stateful_set(), message, fix))
}

/// Warns if each new pod gives its broker a different node name, and therefore a different data
/// directory.
///
/// Source: RabbitMQ documentation, Clustering Guide, "Node Names".
fn changing_node_name(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if !workload.broker.has_pod_address_in("RABBITMQ_NODENAME") {
        return None;
    }

    let message = "RABBITMQ_NODENAME contains the pod's IP address, so a new pod will start without \
         the broker's messages, queues and users";
    let release = &workload.target.release;
    let fix = Fix::operation(side_by_side(release, release))
        .note("moves the messages to brokers with stable names");
    Some(warning(ErrorCode::NodeName, workload.stateful_set(), message, fix))
}

/// Whether the broker's data survives a pod restart. That depends on the volume mounted at the data
/// directory or its nearest ancestor. If there is none, the chart uses an older layout, and any
/// persistent volume counts.
fn keeps_its_data(workload: &LintedWorkload<'_>) -> bool {
    let mounts = &workload.broker.volume_mounts;
    let nearest = workload.broker.mount_of(workload.manifests.base);

    match nearest {
        Some(mount) => outlives_pod(workload, mount),
        None => mounts.iter().any(|mount| outlives_pod(workload, mount)),
    }
}

fn outlives_pod(workload: &LintedWorkload<'_>, mount: &VolumeMount) -> bool {
    workload.spec.claim_names().contains(&mount.name.as_str())
        || workload.pod.volume(mount).is_some_and(|volume| !volume.is_temporary())
}

/// Warns if Kubernetes deletes the volumes together with the StatefulSet.
/// Source: Kubernetes documentation, StatefulSet, "`PersistentVolumeClaim` retention".
fn deleted_with_the_set(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if !workload.spec.deletes_claims("whenDeleted") {
        return None;
    }

    let message =
        "deleting the release also deletes its volumes, with all messages, queues and users";
    let fix = workload.fix(ChartSetting::RetainWhenDeleted);
    Some(warning(ErrorCode::Retention, workload.stateful_set(), message, fix))
}

/// Warns if scaling down deletes volumes. An ordered stop scales the StatefulSet down too.
fn deleted_on_scale_down(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if !workload.spec.deletes_claims("whenScaled") {
        return None;
    }

    let message = format!(
        "scaling down deletes volumes with all their messages, and `{}` scales down",
        mqctl!["stop"]
    );
    let fix = workload.fix(ChartSetting::RetainWhenScaled);
    Some(warning(ErrorCode::Retention, workload.stateful_set(), message, fix))
}

/// Warns if a broker that loses its volume can make the others lose messages. New clusters use
/// Khepri since RabbitMQ 4.2.
fn harmed_by_blank_member(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if !workload.is_cluster() || !workload.series()?.defaults_to_khepri() {
        return None;
    }

    let (_, tag) = image_parts(workload.broker.image.as_deref()?)?;
    let (message, fix) = blank_member_risk(workload.pod, tag)?;
    Some(warning(ErrorCode::BlankVolume, workload.stateful_set(), message, fix))
}

/// Returns the warning and its fix for a cluster on Khepri, unless its pods or its version protect
/// it from a member with a blank volume.
pub(crate) fn blank_member_risk(pod: &PodSpec, version: &str) -> Option<(&'static str, Fix)> {
    let has_check = pod.init_containers.iter().any(|container| container.name == PEER_CHECK);
    if has_check || !versions::can_mistake_vhost_for_deleted(version) {
        return None;
    }

    let message = "if a broker comes back with a blank volume, this RabbitMQ version can delete \
         messages from classic queues on the other brokers";
    let fix = Fix::manual(
        "upgrade to RabbitMQ 4.2.7, 4.3.1 or later, and until then never delete a broker's \
         PVC by hand",
    )
    .note(format!("see `{}`", mqctl!["explain", "BLANK-VOLUME"].offline()));
    Some((message, fix))
}

/// Warns if Mnesia brokers can all start at once, and thereby load pod 0's metadata however old it
/// is. Ordered startup only prevents that if a pod isn't ready until its broker has booted.
fn stale_start(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if !workload.can_start_stale() {
        return None;
    }

    let fix = if workload.spec.is_parallel() {
        workload.fix(ChartSetting::InOrder)
    } else if !workload.is_ready_late() {
        let service: Service = objects::parse(workload.headless_service()).unwrap_or_default();
        let has_port = |port| service.spec.ports.iter().any(|it| it.port == port);
        let amqp = if has_port(5671) && !has_port(5672) { 5671 } else { 5672 };
        (workload.render)(ChartSetting::PortForReadiness, amqp)
    } else {
        return None;
    };

    let first = format!("{}-0", workload.manifests.name);
    let message = format!(
        "if {first} stops and the other brokers later crash together, all of them will start from \
         its older metadata, and lose the queues and users created in between"
    );
    Some(warning(ErrorCode::StaleStart, workload.stateful_set(), message, fix))
}

fn exposed_internal_ports(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let (object, service) = workload.external_service(&CLUSTERING_PORTS)?;
    let kind = service.service_type();

    let message = "ports 4369 and 25672 are reachable from outside the cluster, so anyone with the \
         Erlang cookie can control the broker";

    // The built-in chart can close these ports without giving up the Service's address.
    let fix = if workload.manifests.family == chart::families::BUILTIN {
        Fix::manual("remove these ports from `values.service` in the profile, then upgrade")
    } else {
        Fix::edit_profile(format!("expose: {{type: {kind}, ports: [amqp]}}"))
            .note("and remove `service.type` from `values`")
    };
    Some(warning(ErrorCode::DistOpen, object, message, fix))
}

/// Warns if peer discovery is off, in which case each broker forms its own cluster.
///
/// Source: RabbitMQ documentation, Cluster Formation and Peer Discovery.
fn no_peer_discovery(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let files = workload.configuration();
    let mut settings = files.iter().flat_map(|text| conf::settings(text.reveal()));
    let discovers = settings.any(|setting| setting.key.starts_with("cluster_formation."));
    if !workload.is_cluster() || files.is_empty() || discovers {
        return None;
    }

    let message = format!(
        "without peer discovery, the {} brokers form separate clusters, and each client sees \
         only one broker's queues",
        workload.replicas()
    );
    let fix = workload.fix(ChartSetting::PeerDiscovery);
    Some(warning(ErrorCode::Split, workload.stateful_set(), message, fix))
}

/// Warns about a deadlock: the first pod never becomes ready, because its broker is waiting for
/// pods that Kubernetes won't create until it is.
///
/// Source: RabbitMQ documentation, Clustering Guide, "Node Restarts, Kubernetes Pod Management and
/// Health Checks".
fn deadlock(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if workload.spec.is_parallel() || !workload.is_cluster() || !workload.is_ready_late() {
        return None;
    }

    let code = if workload.uses_khepri() { ErrorCode::KhepriLeader } else { ErrorCode::BootMnesia };
    let first = format!("{}-0", workload.manifests.name);

    // Here the wait protects the data, so parallel startup would be no fix.
    if workload.can_start_stale() {
        let message = format!(
            "if all brokers go down and {first} isn't the last, they will wait for `{}`; that's \
             the price of never starting from stale metadata",
            mqctl!["recover"]
        );
        let fix = Fix::manual("to start unaided, move to Khepri or the built-in chart");
        return Some(warning(code, workload.stateful_set(), message, fix));
    }

    let message = format!(
        "the brokers won't start after a full shutdown: {first} will wait for the others, \
         which Kubernetes only creates once {first} is ready (`{}` starts them without losing \
         messages)",
        mqctl!["recover"]
    );
    Some(warning(code, workload.stateful_set(), message, workload.fix(ChartSetting::Parallel)))
}

/// The kubectl arguments that make a Service publish unready pods. None of the known charts has a
/// value for this, and none reverts it.
pub(crate) fn publishing(service: &str) -> [&str; 5] {
    ["patch", "service", service, "--patch", r#"{"spec":{"publishNotReadyAddresses":true}}"#]
}

/// Warns if the headless Service hides pods that are not ready, so that waiting brokers cannot find
/// each other. Source: Kubernetes documentation, Service, `publishNotReadyAddresses`; seen with
/// RabbitMQ 3.10.
fn unpublished_addresses(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let service = workload.headless_service();
    let hides = objects::parse::<Service>(service).is_ok_and(|it| it.hides_not_ready_pods());
    if !hides || !workload.is_cluster() || !workload.is_ready_late() {
        return None;
    }

    let message = "the brokers won't start after a full shutdown: they will wait for each other, but \
         have no DNS names until they are ready";
    let name = objects::name(service);
    Some(warning(
        ErrorCode::Dns,
        service,
        message,
        Fix::in_place(workload.target.kubectl(&publishing(name))),
    ))
}

/// Warns if a probe kills brokers that are waiting for their peers. The startup probe is checked
/// first, because the liveness probe doesn't run until it passes.
///
/// Source: Kubernetes documentation, Configure Liveness, Readiness and Startup Probes.
fn killed_while_waiting(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let broker = workload.broker;
    let (kind, probe) = match (&broker.startup_probe, &broker.liveness_probe) {
        (Some(probe), _) if needs_booted_broker(broker, probe) => (ProbeKind::Startup, probe),
        (_, Some(probe)) if needs_booted_broker(broker, probe) => (ProbeKind::Liveness, probe),
        _ => return None,
    };
    let limit = probe.seconds_until_failure();
    if !workload.is_cluster() || limit >= PEER_WAIT {
        return None;
    }

    let message = format!(
        "the {kind} kills a starting broker after {limit} s, but the broker may wait up to \
         {PEER_WAIT} s for its peers"
    );
    let (setting, number) = tolerant_probe(kind, Some(probe));
    let fix = (workload.render)(setting, number);
    Some(warning(ErrorCode::ProbeKill, workload.stateful_set(), message, fix))
}

/// The setting that makes a probe wait long enough. A liveness probe gets a longer initial delay:
/// more allowed failures would also delay the detection of later problems.
pub(crate) fn tolerant_probe(kind: ProbeKind, probe: Option<&Probe>) -> (ChartSetting, u64) {
    match probe {
        Some(probe) if kind == ProbeKind::Startup => {
            // If the probe has already killed a broker, it must allow more time than before.
            let needed = (PEER_WAIT + START_TIME).max(2 * probe.seconds_until_failure());
            let seconds = needed.saturating_sub(probe.initial_delay_seconds.into());
            (ChartSetting::StartupFailures, seconds.div_ceil(probe.period_seconds()) + 1)
        }
        _ => (ChartSetting::LivenessDelay, chart::LIVENESS_DELAY_SECONDS.into()),
    }
}

/// Warns if the grace period is too short for a busy broker.
/// Source: Kubernetes documentation, Pod Lifecycle, "Pod termination".
fn killed_while_stopping(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let grace = workload.pod.termination_grace_period_seconds.unwrap_or(30);
    if grace >= MIN_GRACE {
        return None;
    }

    let message = format!(
        "a broker that takes more than {grace} s to stop is killed and loses unconfirmed messages"
    );
    let fix = (workload.render)(ChartSetting::GracePeriod, 2 * MIN_GRACE);
    Some(warning(ErrorCode::Grace, workload.stateful_set(), message, fix))
}

/// Warns about the `OnDelete` update strategy, under which changes don't restart any pods.
///
/// Source: Kubernetes documentation, StatefulSet, "Update strategies".
fn never_restarted(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if workload.spec.update_strategy.kind != "OnDelete" {
        return None;
    }

    let message = "the update strategy is OnDelete, so pods keep their old configuration until you \
         delete them";
    let fix = workload.fix(ChartSetting::RollingUpdate);
    Some(warning(ErrorCode::ConfNotRolled, workload.stateful_set(), message, fix))
}

/// Describes how many failures an even number of brokers tolerates, which is no more than with one
/// broker fewer.
pub(crate) fn survived(brokers: u64) -> String {
    match brokers.saturating_sub(1) / 2 {
        0 => format!("{brokers} brokers can't tolerate any failure"),
        1 => format!("{brokers} brokers tolerate only 1 failure, the same as {}", brokers - 1),
        failures => format!(
            "{brokers} brokers tolerate only {failures} failures, the same as {}",
            brokers - 1
        ),
    }
}

/// Source: RabbitMQ documentation, Clustering Guide, "Node Count and Quorum".
fn even_replicas(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let brokers = workload.replicas();
    if brokers == 0 || brokers % 2 == 1 {
        return None;
    }

    let message = format!(
        "{}: quorum queues stop accepting messages when half the brokers are down",
        survived(brokers)
    );
    let fix = Fix::edit_profile(format!("replicas: {}", brokers + 1));
    Some(warning(ErrorCode::TwoNodes, workload.stateful_set(), message, fix))
}

/// Warns if there is no PodDisruptionBudget, or if it blocks every node drain.
///
/// Source: Kubernetes documentation, Disruptions, "Pod disruption budgets".
fn disruption_budget(workload: &LintedWorkload<'_>) -> Option<Finding> {
    if !workload.is_cluster() {
        return None;
    }

    if let Some(budget) = workload.disruption_budget() {
        if allows_eviction(budget, workload.replicas()) {
            return None;
        }
        let message = "the PodDisruptionBudget allows no disruptions, so node drains will hang";
        let fix = workload.fix(ChartSetting::DisruptionBudget);
        return Some(warning(ErrorCode::PdbDrain, budget, message, fix));
    }

    let message = "without a PodDisruptionBudget, draining nodes may stop all brokers at once";
    let fix = if ChartSetting::DisruptionBudget.value(workload.manifests.family).is_some() {
        workload.fix(ChartSetting::DisruptionBudget)
    } else {
        let create = ["create", "poddisruptionbudget", workload.manifests.name];
        let selector = Selector::of(&workload.spec.selector.match_labels).to_string();
        let flags = ["--selector", &selector, "--max-unavailable", "1"];
        Fix::in_place(workload.target.kubectl(&create).args(flags))
    };
    Some(warning(ErrorCode::PdbDrain, workload.stateful_set(), message, fix))
}

fn allows_eviction(budget: &Value, replicas: u64) -> bool {
    let min_available = pod_count(&budget["spec"]["minAvailable"], replicas);
    let max_unavailable = pod_count(&budget["spec"]["maxUnavailable"], replicas);
    min_available.is_none_or(|least| least < replicas) && max_unavailable != Some(0)
}

/// Parses a PodDisruptionBudget count: `1`, `"1"` or `"50%"`. Kubernetes rounds up.
fn pod_count(value: &Value, replicas: u64) -> Option<u64> {
    let Some(text) = value.as_str() else { return value.as_u64() };
    match text.strip_suffix('%') {
        Some(percent) => Some((replicas * percent.parse::<u64>().ok()?).div_ceil(100)),
        None => text.parse().ok(),
    }
}

/// Warns about a memory limit that a broker will quickly exceed.
///
/// Source: RabbitMQ documentation, Memory Threshold and Alarms; seen with a chart's 384Mi preset.
fn low_memory_limit(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let limit = parse_bytes(workload.broker.resources.limit("memory")?)?;
    if limit >= MIN_MEMORY {
        return None;
    }

    let message = format!(
        "a memory limit of {} is too low: brokers will be killed under load and lose \
         unconfirmed messages",
        output::format_bytes(limit)
    );
    let fix = workload.fix(ChartSetting::MemoryLimit);
    Some(warning(ErrorCode::Mem, workload.stateful_set(), message, fix))
}

/// Warns if the chart generates its own certificates.
/// Source: Helm documentation, Chart Tips and Tricks; bitnami/rabbitmq 14.7.0,
/// `auth.tls.autoGenerated`.
fn generated_certificate(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let mut secrets = workload.objects("Secret");
    let secret =
        secrets.find(|it| secret_keys(it).any(|key| PRIVATE_KEYS.contains(&key.as_str())))?;

    let message = "the chart generates its own certificates, which aren't renewed when they expire; an \
         upgrade may also replace them and restart all brokers";
    Some(warning(ErrorCode::Generated, secret, message, workload.fix(ChartSetting::Certificate)))
}

impl LintedWorkload<'_> {
    /// For a setting without a number.
    pub(super) fn fix(&self, setting: ChartSetting) -> Fix {
        (self.render)(setting, 0)
    }

    /// Whether a pod stays unready while its broker is waiting for peers.
    fn is_ready_late(&self) -> bool {
        let probe = self.broker.readiness_probe.as_ref();
        probe.is_some_and(|probe| needs_booted_broker(self.broker, probe))
    }

    /// Whether stale metadata could win if the pods started together.
    fn can_start_stale(&self) -> bool {
        versions::can_start_stale(self.replicas(), self.uses_khepri())
            && keeps_its_data(self)
            && !self.pod.prevents_stale_start()
    }
}
