//! Checks that new pods would still keep the given-up brokers out: their own pods have to stop at
//! the start gate, and a survivor has to load its fence before RabbitMQ starts.

use serde_json::Value;

use super::recovery::HELD_KEY;
use super::refusals::refusal;
use super::rendered::RenderedRelease;
use crate::chart::ResourceNames;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::hooks::Hook;
use crate::kube::objects::container::{Container, EnvVar};
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::{self, Kind};
use crate::profile::Release;
use crate::text::mqctl;
use crate::text::printable::one_line;

/// Where both the chart's gate and the one that a recovery adds look for the list of held pods.
const HOLD_DIRECTORY: &str = "/mqctl/hold";

/// A way in which the given-up brokers could get back in.
#[derive(Debug, PartialEq, Eq, strum::Display)]
pub(crate) enum Gap {
    #[strum(to_string = "the new pods would have no start gate, so those brokers could start")]
    NoGate,
    #[strum(to_string = "the start gate would no longer read the list of held pods")]
    BlindGate,
    #[strum(to_string = "a restarted survivor wouldn't load its fence, so they could reconnect")]
    NoFence,
    #[strum(to_string = "Helm would overwrite or delete the list of held pods")]
    OwnsList,
    #[strum(to_string = "the hook {0} could remove the hold, and mqctl can't see what it does")]
    Hook(String),
    #[strum(to_string = "mqctl can't tell whether the new pods keep the start gate and the fence")]
    Unknown,
}

impl Gap {
    /// For a Helm operation that replaces the `deployed` objects with `next`, and runs these hooks.
    pub(crate) fn in_revision(
        release: &Release,
        [deployed, next]: [&RenderedRelease; 2],
        hooks: &[Hook],
    ) -> Option<Self> {
        let Some(set) = next.stateful_set(release) else { return Some(Self::Unknown) };
        let list = format!("ConfigMap/{}", release.names.start_gate);

        Self::in_pod(&release.names, &set.spec.template.spec, next.objects())
            .or_else(|| deployed.find(&list).or(next.find(&list)).map(|_| Self::OwnsList))
            .or_else(|| hooks.first().map(|hook| Self::Hook(one_line(&hook.object))))
    }

    /// `objects` include the ConfigMaps with the pod's scripts.
    pub(crate) fn in_pod(names: &ResourceNames, pod: &PodSpec, objects: &[Value]) -> Option<Self> {
        let Some(gate) = pod.start_gate() else { return Some(Self::NoGate) };
        if !reads_list(names, pod, gate, objects) {
            return Some(Self::BlindGate);
        }

        let broker = pod.container(&names.container);
        let has_fence = broker.is_some_and(|broker| loads_fence(names, pod, broker, objects));
        (!has_fence).then_some(Self::NoFence)
    }

    pub(crate) fn refusal(&self, release: &Release) -> Failure {
        refuse(release, &self.to_string())
    }
}

/// The refusal for a change that has to wait until the given-up brokers are replaced.
pub(crate) fn refuse(release: &Release, reason: &str) -> Failure {
    let pods = &release.target.given_up;
    let were = if pods.len() == 1 { "was" } else { "were" };
    let message = format!("{} {were} given up, and {reason}", pods.join(", "));

    let recover = mqctl!["recover", release.profile.name];
    refusal(ErrorCode::GivenUp, &message)
        .hint(recover.comment("starts over with empty volumes for those brokers"))
}

fn reads_list(names: &ResourceNames, pod: &PodSpec, gate: &Container, objects: &[Value]) -> bool {
    let file = format!("{HOLD_DIRECTORY}/{HELD_KEY}");
    let mount = gate.mount_of(&file).filter(|it| it.path() == HOLD_DIRECTORY);
    let mount = mount.filter(|it| it.sub_path.as_deref().is_none_or(str::is_empty));
    let source = mount.and_then(|mount| pod.volume(mount)?.config_map.as_ref());

    // Nothing waits for an init container that restarts, because that makes it a sidecar.
    source.is_some_and(|source| source.name() == names.start_gate && source.items.is_empty())
        && gate.restart_policy.is_empty()
        && variable(gate, "MQCTL_POD_NAME").is_some_and(|it| it.pod_field() == "metadata.name")
        && program(pod, gate, objects).contains(&file)
}

fn loads_fence(
    names: &ResourceNames,
    pod: &PodSpec,
    broker: &Container,
    objects: &[Value],
) -> bool {
    // A value from a Secret or ConfigMap is unknown, and so matches nothing.
    let value = |name| variable(broker, name).map(|it| it.value().unwrap_or_default());
    if value("ERL_AFLAGS").is_some_and(|flags| flags.contains(&names.fence_file())) {
        return true;
    }

    // The chart's script works out the file's directory like this.
    let volume = value("MQCTL_VOLUME").unwrap_or("/var/lib/rabbitmq");
    let base = value("RABBITMQ_MNESIA_BASE").map_or(format!("{volume}/mnesia"), str::to_owned);
    base == names.data_dir && program(pod, broker, objects).contains("$base/mqctl-fence")
}

/// If a variable is listed twice, Kubernetes uses the last one.
fn variable<'a>(container: &'a Container, name: &str) -> Option<&'a EnvVar> {
    container.env.iter().rfind(|variable| variable.name == name)
}

/// The container's command, followed by the scripts from ConfigMaps that it names.
fn program(pod: &PodSpec, container: &Container, objects: &[Value]) -> String {
    let script_at = |path: &str| {
        let mount = container.mount_of(path)?;
        let source = pod.volume(mount)?.config_map.as_ref()?;
        let file = path.strip_prefix(mount.path())?.trim_start_matches('/');
        let key = source.items.iter().find(|item| item.path == file).map_or(file, |it| &it.key);

        let is_source = |object: &&Value| {
            Kind::of(object) == Some(Kind::ConfigMap) && objects::name(object) == source.name()
        };
        objects.iter().find(is_source)?["data"][key].as_str()
    };

    let command = container.command();
    let scripts: String = command.lines().filter_map(script_at).collect();
    command + &scripts
}
