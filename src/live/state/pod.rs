//! The state of one pod, as Kubernetes reports it.

use serde_json::Value;

use crate::error::Failure;
use crate::kube::objects;
use crate::kube::objects::pod::{self, ContainerState, ContainerStatus, PodStatus, StateDetails};
use crate::rabbitmq::BootPhase;
use crate::system::timestamp::Timestamp;
use crate::text::plurals::count;

/// Container waiting reasons that mean the image can't be pulled.
const IMAGE_ERRORS: [&str; 5] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "ErrImageNeverPull",
    "ImageInspectError",
];
/// Container waiting reasons that mean the kubelet can't create the container.
const CREATION_ERRORS: [&str; 2] = ["CreateContainerConfigError", "CreateContainerError"];
/// The built-in chart's init container that keeps a blank member from rejoining its cluster.
pub(crate) const PEER_CHECK: &str = "peer-check";
/// Marks that this pod has already force-booted. In the built-in chart `/tmp` is a volume, so a
/// container that restarts in the same pod isn't forced again. With other charts it is, until force
/// boot is turned off.
pub(crate) const FORCE_BOOT_MARKER: &str = "/tmp/mqctl-forced";
/// The exit code of [`PEER_CHECK`] for a blank member.
const BLANK_MEMBER: i64 = 75;
/// A failing start ends within this many seconds. Waiting for peers takes much longer.
const SHORT_RUN: i64 = 120;

/// A broker's pod. [`pod::Pod`] is the raw object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerPod {
    pub name: String,
    /// Distinguishes this pod from an earlier one with the same name.
    pub uid: String,
    /// The revision of the pod template that it was created from.
    pub revision: Option<String>,
    /// The pod as Kubernetes returns it; empty if it does not exist.
    pub object: pod::Pod,
    /// All of the pod's fields, for comparison with a template.
    pub manifest: Value,
    pub state: PodState,
    pub restarts: u64,
    /// How the broker container last exited.
    pub last_exit: Option<StateDetails>,
    /// When the current or most recent broker container started, in RFC 3339 format.
    pub started: Option<String>,
    /// Seconds from broker container start to pod readiness. `None` if the pod isn't ready.
    pub boot: Option<u32>,
    /// Whether mqctl has announced a full shutdown to this pod, so that its preStop hook won't wait
    /// for the other brokers.
    pub full_stop_announced: bool,
    /// The broker's image.
    pub image: Option<String>,
    /// The name of the Kubernetes node that the pod was scheduled to.
    pub node: Option<String>,
    /// The pod's address, if it has no IPv4 address.
    pub ipv6_only: Option<String>,
    /// Only fetched by `doctor` and `recover`, and only if the pod is waiting for that node.
    pub volume_node: VolumeNode,
}

/// The node that holds a pod's local volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum VolumeNode {
    #[default]
    Unknown,
    /// The volume isn't local, so another node can attach it, for example in the same zone.
    Several,
    Ready {
        name: String,
        is_cordoned: bool,
    },
    /// The named node was deleted or isn't ready.
    Lost(String),
}

/// A pod's startup progress, as reported by Kubernetes. `Booting` holds the phase that the broker
/// reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, strum::Display)]
pub enum PodState {
    /// Not created (yet).
    #[default]
    #[strum(to_string = "not created yet")]
    Missing,
    /// Not created, because a quota or policy rejected it. Contains the API server's message.
    #[strum(to_string = "{0}")]
    Rejected(String),
    /// No Kubernetes node can run the pod. Contains the scheduler's message.
    #[strum(to_string = "cannot be scheduled: {0}")]
    Unschedulable(String),
    /// Waiting at the start gate, which lets mqctl hold back individual pods.
    #[strum(to_string = "at the start gate")]
    HeldBack,
    /// The image cannot be pulled. Contains the kubelet's reason and message.
    #[strum(to_string = "cannot pull image: {0}")]
    ImagePullFailed(String),
    /// The broker container is waiting for its volumes, network or image. Contains the latest
    /// event's message.
    #[strum(to_string = "{0}")]
    Creating(String),
    /// The kubelet cannot create a container, for example because a Secret or one of its keys is
    /// missing, or the chart refuses to start the broker. Contains the reason.
    #[strum(to_string = "cannot start: {0}")]
    Unstartable(String),
    #[strum(to_string = "{0}")]
    Booting(BootPhase),
    /// The container exited and is waiting to restart.
    #[strum(to_string = "crashed: {0}")]
    Crashed(String),
    #[strum(to_string = "stopping")]
    Terminating,
    /// The node is unreachable, so the container statuses are stale.
    #[strum(to_string = "its node is unreachable")]
    NodeLost,
    #[strum(to_string = "ready")]
    Ready,
}

impl BrokerPod {
    /// `container` is the broker container's name.
    pub fn read(manifest: &Value, container: &str) -> Result<Self, Failure> {
        let object: pod::Pod = objects::read(manifest)?;
        let pod::Pod { metadata, spec, status } = &object;
        let broker = status.container(container);
        let started = broker.and_then(ContainerStatus::started);
        let state = match metadata.deletion_timestamp {
            _ if status.is_node_lost() => PodState::NodeLost,
            Some(_) => PodState::Terminating,
            None => status.state(broker),
        };

        Ok(Self {
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            revision: metadata.label("controller-revision-hash").map(str::to_owned),
            manifest: manifest.clone(),
            state,
            restarts: broker.map_or(0, |broker| broker.restart_count),
            last_exit: broker.and_then(ContainerStatus::last_termination).cloned(),
            boot: started.and_then(|started| status.boot_seconds(started)),
            started: started.map(str::to_owned),
            full_stop_announced: metadata.annotation("mqctl/stopping") == Some("true"),
            image: spec.container(container).and_then(|broker| broker.image.clone()),
            node: spec.node_name.clone(),
            ipv6_only: status.ipv6_only(),
            volume_node: VolumeNode::Unknown,
            object,
        })
    }

    /// A pod that should exist but does not.
    pub fn missing(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    pub fn exists(&self) -> bool {
        !matches!(self.state, PodState::Missing | PodState::Rejected(_))
    }

    /// Whether the broker can't start in this pod, including when an init container is failing.
    pub fn needs_recreation(&self) -> bool {
        match self.state {
            PodState::Creating(_) => {
                self.object.status.init_container_statuses.iter().any(ContainerStatus::is_failing)
            }
            _ => self.state.needs_recreation(),
        }
    }

    /// Why the pod can't start, if waiting is unlikely to help.
    pub(crate) fn obstacle(&self) -> Option<PodState> {
        match &self.state {
            // Provisioning a volume may take minutes.
            PodState::Unschedulable(reason) if reason.contains("PersistentVolumeClaims") => None,
            PodState::Unschedulable(_) | PodState::Rejected(_) | PodState::Unstartable(_) => {
                Some(self.state.clone())
            }
            _ => {
                let status = &self.object.status;
                let mut all =
                    status.init_container_statuses.iter().chain(&status.container_statuses);
                let error = all.find_map(ContainerStatus::pull_error);
                error.map(PodState::ImagePullFailed)
            }
        }
    }

    /// The name and image of the first init container whose image can't be pulled.
    pub(crate) fn failed_init_image(&self) -> Option<(&str, &str)> {
        let (name, _) = self.object.status.failed_init_pull()?;
        let container = self.object.spec.init_containers.iter().find(|init| init.name == name)?;
        Some((name, container.image.as_deref()?))
    }

    /// Whether the broker is stuck, or is retrying after a failed start. Between back-offs, a
    /// crash-looping broker looks like one that is booting.
    pub fn fails_to_start(&self) -> bool {
        let has_ended_early = self.last_exit.as_ref().is_some_and(|end| {
            end.exit_code != 0 && end.seconds().is_some_and(|seconds| seconds < SHORT_RUN)
        });
        self.needs_recreation() || (matches!(self.state, PodState::Booting(_)) && has_ended_early)
    }

    /// Whether the broker and all of its sidecars are ready.
    pub(crate) fn gets_traffic(&self) -> bool {
        self.state == PodState::Ready && self.object.status.condition("Ready", "False").is_none()
    }

    /// When the pod last became ready, or `None` if it isn't ready.
    pub(crate) fn ready_since(&self) -> Option<Timestamp> {
        self.object.status.ready_since()
    }

    /// Without a readiness probe, a crash-looping pod counts as ready during every attempt.
    pub(crate) fn may_be_failing(&self, now: Timestamp) -> bool {
        let is_ready_at_once = self.boot.is_some_and(|seconds| seconds <= 5);
        self.state != PodState::Ready
            || (is_ready_at_once && self.has_restarted_since(now.plus(-SHORT_RUN)))
    }

    /// When the pod began to wait at the start gate, if it's there now.
    pub(crate) fn held_since(&self) -> Option<Timestamp> {
        let mut statuses = self.object.status.init_container_statuses.iter();
        let gate = statuses.find(|it| it.name == "start-gate")?.state.running.as_ref()?;
        Timestamp::read(gate.started_at.as_deref()?).filter(|_| self.state == PodState::HeldBack)
    }

    /// Whether this very pod has a start gate, and has yet to pass it.
    pub(crate) fn is_before_gate(&self) -> bool {
        let mut statuses = self.object.status.init_container_statuses.iter();
        let has_passed = statuses.any(|it| it.name == "start-gate" && it.has_succeeded());
        self.object.spec.has_start_gate() && !has_passed && !self.is_running()
    }

    /// Whether the broker container has ever run in this pod.
    pub(crate) fn has_started(&self) -> bool {
        self.started.is_some() || self.restarts > 0
    }

    pub(crate) fn has_restarted_since(&self, time: Timestamp) -> bool {
        self.restarts > 0 && self.started.as_deref().and_then(Timestamp::read) > Some(time)
    }

    /// Whether the chart keeps the broker from starting, because its volume is blank and the
    /// cluster still counts it as a member.
    pub fn is_blank_member(&self) -> bool {
        self.object.status.is_blank_member()
    }

    /// Whether the current container was ready at some point but no longer is.
    pub fn is_no_longer_ready(&self) -> bool {
        /// How many seconds a busy kubelet may take to report that the previous container exited.
        const DELAY: i64 = 10;

        let unready = self.object.status.condition("Ready", "False");
        let since = unready.and_then(|ready| Timestamp::read(ready.last_transition_time.as_ref()?));
        let started = self.started.as_deref().and_then(Timestamp::read);
        self.is_running() && started.is_some_and(|started| since > Some(started.plus(DELAY)))
    }

    /// Whether the pod's volume is on a lost node, or the scheduler ruled out nodes that can't reach
    /// it.
    pub fn waits_for_volume_node(&self) -> bool {
        matches!(self.volume_node, VolumeNode::Lost(_))
            || self.scheduler_reasons().any(is_about_volume)
    }

    /// Whether the pod is waiting for its local volume's node, and that node is deleted or
    /// unreachable. If the node couldn't be read, goes by the scheduler's reasons. Any unrelated
    /// reason, other than a control plane taint, could mean that the node is still there. So could
    /// any taint from Kubernetes 1.35 on, because the scheduler no longer names it.
    pub fn has_lost_its_node(&self) -> bool {
        if self.volume_node != VolumeNode::Unknown {
            return matches!(self.volume_node, VolumeNode::Lost(_));
        }

        let taints = ["node.kubernetes.io/unreachable", "node-role.kubernetes.io/"];
        let is_harmless = |reason: &str| {
            is_about_volume(reason) || taints.iter().any(|taint| reason.contains(taint))
        };
        self.waits_for_volume_node() && self.scheduler_reasons().all(is_harmless)
    }

    /// The parts of "0/3 nodes are available: 1 node(s) were unschedulable, 2 Insufficient cpu."
    fn scheduler_reasons(&self) -> impl Iterator<Item = &str> {
        let reasons = match &self.state {
            PodState::Unschedulable(message) => message.split("available: ").nth(1),
            _ => None,
        };
        let first_sentence = reasons.and_then(|reasons| reasons.split(". ").next());
        first_sentence.into_iter().flat_map(|reasons| reasons.split(", "))
    }

    pub fn ordinal(&self) -> Option<usize> {
        self.name.rsplit('-').next()?.parse().ok()
    }

    /// The tag of the broker's image, with its digest if it has one.
    pub fn tag(&self) -> Option<&str> {
        Some(image_parts(self.image.as_deref()?)?.1)
    }

    pub(crate) fn has_tag(&self, tag: &str) -> bool {
        self.tag().is_some_and(|live| is_same_tag(live, tag))
    }

    /// Whether the broker container is running, so mqctl can query it and read its log.
    pub fn is_running(&self) -> bool {
        matches!(self.state, PodState::Booting(_) | PodState::Ready)
    }
}

fn is_about_volume(scheduler_reason: &str) -> bool {
    scheduler_reason.contains("volume node affinity conflict")
        || scheduler_reason.contains("PersistentVolume's node affinity")
}

impl PodState {
    /// Whether the pod isn't running and won't start on its own, at least not before a back-off.
    /// Recreating it from another template may help.
    fn needs_recreation(&self) -> bool {
        matches!(
            self,
            Self::ImagePullFailed(_)
                | Self::Unschedulable(_)
                | Self::Crashed(_)
                | Self::Unstartable(_)
        )
    }

    /// Startup progress out of 10, for the progress bar.
    pub fn tenths(&self) -> u64 {
        match self {
            Self::Missing | Self::Rejected(_) | Self::Unschedulable(_) | Self::NodeLost => 0,
            Self::ImagePullFailed(_)
            | Self::Creating(_)
            | Self::Unstartable(_)
            | Self::HeldBack => 2,
            Self::Crashed(_) | Self::Terminating => 1,
            Self::Booting(phase) => phase.progress_tenths(),
            Self::Ready => 10,
        }
    }
}

/// Splits an image into its name and its tag. The tag begins after the first colon that does not
/// belong to the registry's port, and may end with a digest. Returns `None` if there is no tag.
pub(crate) fn image_parts(image: &str) -> Option<(&str, &str)> {
    let path = image.rfind('/').map_or(0, |at| at + 1);
    let at = path + image[path..].find([':', '@'])?;
    Some((&image[..at], image[at..].strip_prefix(':')?))
}

/// Allows for an admission policy that pins the requested tag to a digest.
pub(crate) fn is_same_tag(live: &str, requested: &str) -> bool {
    live.strip_prefix(requested).is_some_and(|rest| rest.is_empty() || rest.starts_with('@'))
}

impl PodStatus {
    /// When a node is lost, the node controller flips only its pods' `Ready` condition. The kubelet
    /// would also flip `ContainersReady`, or add a message about a readiness gate.
    pub(crate) fn is_node_lost(&self) -> bool {
        let is_marked =
            self.condition("Ready", "False").is_some_and(|ready| ready.message.is_empty());
        is_marked && self.phase == "Running" && self.condition("ContainersReady", "True").is_some()
    }

    /// The kubelet retries the check, so use the most recent result.
    fn is_blank_member(&self) -> bool {
        let check = self.init_container_statuses.iter().find(|status| status.name == PEER_CHECK);
        check
            .and_then(ContainerStatus::latest_exit)
            .is_some_and(|end| end.exit_code == BLANK_MEMBER)
    }

    fn state(&self, broker: Option<&ContainerStatus>) -> PodState {
        if let Some(condition) = self.condition("PodScheduled", "False") {
            let message =
                if condition.message.is_empty() { "no reason given" } else { &condition.message };
            return PodState::Unschedulable(message.to_owned());
        }

        // Init containers count, because the broker's container waits for them.
        let containers = self.init_container_statuses.iter().chain(&self.container_statuses);
        let unstartable = containers
            .filter_map(|container| container.state.waiting.as_ref())
            .find(|waiting| CREATION_ERRORS.contains(&waiting.reason.as_str()));
        if let Some(waiting) = unstartable {
            return PodState::Unstartable(waiting.message.clone());
        }

        let gate =
            self.init_container_statuses.iter().find(|container| container.name == "start-gate");
        let first_waiting =
            gate.into_iter().chain(broker).find_map(|container| container.state.waiting.as_ref());
        if let Some(error) = first_waiting.and_then(image_error) {
            return PodState::ImagePullFailed(error);
        }
        if gate.is_some_and(|gate| gate.state.running.is_some()) {
            return PodState::HeldBack;
        }
        if self.is_blank_member() {
            let reason = "its volume is blank, but the cluster still counts it as a member";
            return PodState::Unstartable(reason.to_owned());
        }

        let state = match broker {
            Some(broker) => broker.broker_state(),
            None => PodState::Creating("scheduled".to_owned()),
        };
        // A sidecar is an init container too, and can fail while the broker keeps running.
        match (state, self.failed_init_pull()) {
            (PodState::Creating(_), Some((_, error))) => PodState::ImagePullFailed(error),
            (state, _) => state,
        }
    }

    /// The name and error of the first init container whose image can't be pulled.
    fn failed_init_pull(&self) -> Option<(&str, String)> {
        self.init_container_statuses
            .iter()
            .find_map(|container| Some((container.name.as_str(), container.pull_error()?)))
    }

    fn ready_since(&self) -> Option<Timestamp> {
        Timestamp::read(self.condition("Ready", "True")?.last_transition_time.as_deref()?)
    }

    /// The `Ready` transition time also moves when a pod becomes ready again later, so anything
    /// over an hour doesn't count as a boot.
    fn boot_seconds(&self, started: &str) -> Option<u32> {
        const LONGEST: u32 = 3600;

        let seconds = u32::try_from(self.ready_since()?.0 - Timestamp::read(started)?.0).ok()?;
        (seconds <= LONGEST).then_some(seconds)
    }

    /// The pod's address if it has no IPv4 address.
    fn ipv6_only(&self) -> Option<String> {
        let mut addresses = self.ips.iter().map(|address| &address.ip).chain(&self.ip);
        if addresses.clone().any(|address| !address.contains(':')) {
            return None;
        }
        addresses.next().cloned()
    }
}

impl ContainerStatus {
    pub(crate) fn pull_error(&self) -> Option<String> {
        image_error(self.state.waiting.as_ref()?)
    }

    /// Whether the kubelet has gotten past pulling the image, even if the container then failed.
    pub(crate) fn has_image(&self) -> bool {
        match (&self.state.waiting, &self.state.terminated) {
            (Some(waiting), _) => CREATION_ERRORS.contains(&waiting.reason.as_str()),
            // This is how a container that never started ends when its pod is killed.
            (_, Some(end)) => end.reason != "ContainerStatusUnknown",
            _ => self.has_run(),
        }
    }

    fn started(&self) -> Option<&str> {
        let states = [&self.state.running, &self.state.terminated, &self.last_state.terminated];
        states.into_iter().flatten().find_map(|details| details.started_at.as_deref())
    }

    fn is_failing(&self) -> bool {
        let has_crashed = self.last_termination().is_some_and(|ended| ended.exit_code != 0);
        !self.ready && (has_crashed || self.pull_error().is_some())
    }

    fn broker_state(&self) -> PodState {
        match &self.state {
            ContainerState { waiting: Some(details), .. }
                if details.reason.contains("CrashLoopBackOff") =>
            {
                PodState::Crashed(self.crash().unwrap_or_else(|| details.message.clone()))
            }
            _ if self.ready => PodState::Ready,
            ContainerState { running: Some(_), .. } => PodState::Booting(BootPhase::Starting),
            ContainerState { terminated: Some(ended), .. } if ended.exit_code == 0 => {
                PodState::Creating("restarting".to_owned())
            }
            ContainerState { terminated: Some(_), .. } => {
                PodState::Crashed(self.crash().unwrap_or_default())
            }
            _ => PodState::Creating("creating the container".to_owned()),
        }
    }

    fn crash(&self) -> Option<String> {
        let ended = self.last_termination()?;
        let reason = if ended.reason.is_empty() { "exited" } else { &ended.reason };
        let restarts = count(self.restart_count, "restart");
        Some(format!("{reason}, exit code {}, {restarts}", ended.exit_code))
    }
}

/// The reason and message, if the container is waiting on an image that can't be pulled.
fn image_error(waiting: &StateDetails) -> Option<String> {
    let StateDetails { reason, message, .. } = waiting;
    if !IMAGE_ERRORS.contains(&reason.as_str()) {
        return None;
    }
    Some(if message.is_empty() { reason.clone() } else { format!("{reason}: {message}") })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn waits(reason: &str, message: &str) -> Value {
        json!({"name": "rabbitmq", "state": {"waiting": {"reason": reason, "message": message}}})
    }

    fn runs(is_ready: bool) -> Value {
        json!({"name": "rabbitmq", "ready": is_ready, "state": {"running": {}}})
    }

    fn status(status: &Value) -> PodState {
        BrokerPod::read(&json!({"metadata": {"name": "q-0"}, "status": status}), "rabbitmq")
            .unwrap()
            .state
    }

    #[test]
    fn reads_each_pod_state() {
        let unscheduled = json!({
            "type": "PodScheduled",
            "status": "False",
            "message": "0/3 nodes are available",
        });
        let lacks_secret = waits("CreateContainerConfigError", "secret \"q\" not found");
        let has_stopped = json!({"name": "rabbitmq", "state": {"terminated": {"exitCode": 0}}});
        let cases = [
            (json!({"conditions": [unscheduled]}), "cannot be scheduled: 0/3 nodes are available"),
            (
                json!({"containerStatuses": [waits("ErrImagePull", "not found\nmore")]}),
                "cannot pull image: ErrImagePull: not found more",
            ),
            (
                json!({
                    "initContainerStatuses": [{"name": "start-gate", "state": {"running": {}}}],
                    "containerStatuses": [waits("PodInitializing", "")],
                }),
                "at the start gate",
            ),
            (
                json!({"containerStatuses": [waits("ContainerCreating", "")]}),
                "creating the container",
            ),
            (
                json!({"initContainerStatuses": [lacks_secret]}),
                "cannot start: secret \"q\" not found",
            ),
            (json!({"containerStatuses": [runs(false)]}), "starting"),
            (json!({"containerStatuses": [runs(true)]}), "ready"),
            (json!({"containerStatuses": [has_stopped]}), "restarting"),
            (json!({}), "scheduled"),
        ];

        for (given, message) in cases {
            assert_eq!(status(&given).to_string(), message);
        }
    }

    #[test]
    fn describes_a_crash_with_reason_exit_code_and_count() {
        let broker = json!({
            "name": "rabbitmq",
            "restartCount": 4,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"reason": "OOMKilled", "exitCode": 137}},
        });
        assert_eq!(
            status(&json!({"containerStatuses": [broker]})).to_string(),
            "crashed: OOMKilled, exit code 137, 4 restarts"
        );
    }

    #[test]
    fn splits_an_image_into_name_and_tag() {
        assert_eq!(image_parts("rabbitmq:4.0.5"), Some(("rabbitmq", "4.0.5")));
        assert_eq!(
            image_parts("hub.example:5000/mq:4.0.5@sha256:ab"),
            Some(("hub.example:5000/mq", "4.0.5@sha256:ab"))
        );
        assert_eq!(image_parts("hub.example:5000/mq"), None);
        assert_eq!(image_parts("mq@sha256:ab"), None);
    }

    #[test]
    fn recognizes_an_announced_stop() {
        let is_announced = |value: &str| {
            BrokerPod::read(
                &json!({"metadata": {"annotations": {"mqctl/stopping": value}}}),
                "rabbitmq",
            )
            .unwrap()
            .full_stop_announced
        };
        assert!(is_announced("true") && !is_announced("false"));
    }
}
