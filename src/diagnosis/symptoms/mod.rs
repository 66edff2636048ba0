//! What kubectl would show about a broker that isn't serving: its last exit, its warning events and
//! the errors in its logs. `doctor` and the engine's waits both print this, whether or not they
//! recognize the cause. All of it is untrusted text, which is only ever quoted.

use std::cmp::Reverse;
use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

use crate::diagnosis::catalog::search;
use crate::diagnosis::finding::duration;
use crate::kube::objects::Event;
use crate::kube::objects::pod::{ContainerStatus, Volume};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::FailedRead;
use crate::live::logs::LogReader;
use crate::live::redactor::Redactor;
use crate::live::state::{BrokerPod, PodState};
use crate::rabbitmq::log::Logs;
use crate::rabbitmq::log::digest::{self, Quote, Weight, covers, readable};
use crate::system::parallel;
use crate::text::plurals::count;

mod cited_lines;
pub mod probe_failure;

const MAX_EVENTS: usize = 4;
const MAX_PARALLEL_READS: usize = 8;

/// One observation about a broker's pod, with secrets masked.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Symptom {
    pub(super) source: SymptomSource,
    /// The init container or sidecar, unless it's about the broker itself.
    container: Option<String>,
    pub(super) text: String,
    /// How often it occurred.
    times: usize,
    #[serde(skip)]
    weight: Weight,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema, strum::Display)]
#[serde(rename_all = "camelCase")]
pub(super) enum SymptomSource {
    #[strum(to_string = "last exit")]
    Exit,
    Kubernetes,
    #[strum(to_string = "log")]
    Log,
    #[strum(to_string = "previous log")]
    PreviousLog,
    #[strum(to_string = "configuration")]
    Configuration,
}

impl Symptom {
    fn new(source: SymptomSource, text: &str) -> Self {
        Self::quoting(source, Quote { text: readable(text), times: 1, weight: Weight::Ordinary })
    }

    pub(super) fn quoting(source: SymptomSource, Quote { text, times, weight }: Quote) -> Self {
        Self { source, container: None, text, times, weight }
    }

    /// Whether `text` already says the same.
    pub(crate) fn is_in(&self, text: &str) -> bool {
        // A pod's status repeats the registry's response, but introduces it differently.
        let pull =
            self.text.strip_prefix("Failed to pull image ").and_then(|it| it.split_once(": "));
        let message = pull.map_or(self.text.as_str(), |(_image, response)| response);

        // Exits only differ in their numbers, which the comparison ignores.
        self.source != SymptomSource::Exit && covers(text, message)
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(container) = &self.container {
            write!(f, "`{container}` ")?;
        }
        write!(f, "{}: {}", self.source, self.text)?;
        if self.times > 1 {
            write!(f, " ({} times)", self.times)?;
        }
        Ok(())
    }
}

/// The first error, or failing that the first warning, for a display with room for only one line.
pub(crate) fn headline(symptoms: &[Symptom]) -> Option<&str> {
    let first = |weight| symptoms.iter().find(|symptom| symptom.weight >= weight);
    first(Weight::Echo).or_else(|| first(Weight::Warning)).map(|symptom| symptom.text.as_str())
}

/// A line of evidence with what the whole catalog makes of the logged errors.
pub(crate) fn guess(symptoms: &[Symptom]) -> Option<String> {
    let logged = symptoms.iter().filter(|it| it.source != SymptomSource::Kubernetes);
    let errors = logged.filter(|it| it.weight >= Weight::Warning).map(|it| it.text.as_str());
    Some(search::guess(&errors.collect::<Vec<_>>())?.as_guess())
}

/// What's only worth reading once a broker is in trouble.
#[derive(Default)]
pub(crate) struct Details {
    /// The current and previous logs of init containers and unready sidecars, by container name.
    other_logs: Vec<(String, Logs)>,
    cited_lines: Vec<String>,
    pub(crate) failed: Vec<FailedRead>,
}

impl Details {
    pub(super) fn logs_of(&self, container: &str) -> Option<&Logs> {
        self.other_logs.iter().find(|(name, _)| name == container).map(|(_, logs)| logs)
    }

    pub(crate) fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let logs = self.other_logs.iter_mut().flat_map(|(_, logs)| logs.iter_mut());
        logs.chain(&mut self.cited_lines)
    }
}

/// A pod, and what has already been read about it.
pub(crate) struct Observed<'a> {
    pub(crate) target: &'a Target,
    pub(crate) pod: &'a BrokerPod,
    /// The broker's current and previous log.
    pub(crate) logs: &'a Logs,
    /// The namespace's events.
    pub(crate) events: &'a [Event],
}

impl Observed<'_> {
    pub(crate) fn fetch_details(&self, tools: &Tools, redactor: &Redactor) -> Details {
        let status = &self.pod.object.status;
        let sidecars = status.container_statuses.iter().filter(|container| !container.ready);
        let mut others: Vec<&ContainerStatus> =
            status.init_container_statuses.iter().chain(sidecars).collect();
        others.retain(|container| container.name != self.target.container && container.has_run());

        // Reading from a lost node would hang, and a pod at the start gate is waiting on purpose.
        if matches!(self.pod.state, PodState::NodeLost | PodState::HeldBack) {
            others.clear();
        }
        let other_logs = parallel::map(&others, MAX_PARALLEL_READS, |container| {
            (container.name.clone(), fetch_logs(tools, self.target, &self.pod.name, container))
        });

        let mut errors: Vec<Quote> = self.logs.iter().flat_map(|log| digest::digest(log)).collect();
        errors.retain(|quote| quote.weight > Weight::Warning);
        let (cited_lines, failed) =
            cited_lines::fetch(tools, self.target, &self.pod.object.spec, &errors);

        let mut details = Details { other_logs, cited_lines, failed };
        for text in details.texts_mut() {
            *text = redactor.redact(text);
        }
        details
    }

    pub(crate) fn symptoms(&self, details: &Details) -> Vec<Symptom> {
        let status = &self.pod.object.status;
        let mut symptoms = Vec::new();

        for container in status.init_container_statuses.iter().chain(&status.container_statuses) {
            if container.name == self.target.container {
                symptoms.extend(last_exit(container));
                symptoms.extend(logged(container, self.logs));
                continue;
            }

            let logs = details.logs_of(&container.name);
            let mut found = Vec::from_iter(last_exit(container));
            found.extend(logs.into_iter().flat_map(|logs| logged(container, logs)));

            // A script can succeed even though one of its commands failed.
            if container.ready || container.has_succeeded() {
                found.retain(|symptom| symptom.weight >= Weight::Error);
            }
            for symptom in found {
                symptoms.push(Symptom { container: Some(container.name.clone()), ..symptom });
            }
        }

        let cited = details.cited_lines.iter();
        symptoms.extend(cited.map(|line| Symptom::new(SymptomSource::Configuration, line)));

        for symptom in self.warnings() {
            if !symptoms.iter().any(|known| symptom.is_in(&known.text)) {
                symptoms.push(symptom);
            }
        }
        symptoms
    }

    /// The pod's distinct warning events, or its workload's if there is no pod.
    pub(super) fn warnings(&self) -> Vec<Symptom> {
        let mut events = if self.pod.exists() { self.pod_events() } else { self.workload_events() };
        events.retain(|event| event.is_informative_warning());
        events.sort_by_key(|event| (event.is_failed_probe(), Reverse(event.time())));

        // A probe's output varies from run to run, so keep the latest of each and add up the rest.
        let mut warnings: Vec<(&str, Symptom)> = Vec::new();
        for event in events {
            let (topic, weight) = match event.message.split_once(':') {
                Some((probe, _)) if event.is_failed_probe() => (probe, Weight::Ordinary),
                _ => (event.message.as_str(), Weight::Warning),
            };
            let times = event.count.unwrap_or(1);

            if let Some((_, latest)) = warnings.iter_mut().find(|(it, _)| covers(it, topic)) {
                latest.times = latest.times.saturating_add(times);
            } else {
                let quote = Quote { text: readable(&event.message), times, weight };
                warnings.push((topic, Symptom::quoting(SymptomSource::Kubernetes, quote)));
            }
        }

        // Events expire after an hour, but the status still says why a pod was evicted.
        let message = self.pod.object.status.message.iter();
        let message = message.map(|message| Symptom::new(SymptomSource::Kubernetes, message));
        message.chain(warnings.into_iter().take(MAX_EVENTS).map(|(_, warning)| warning)).collect()
    }

    fn pod_events(&self) -> Vec<&Event> {
        let BrokerPod { object, last_exit, started, node, .. } = self.pod;
        let claims: Vec<&str> = object.spec.volumes.iter().filter_map(Volume::claim).collect();

        // Whatever held the pod up before its last two containers has been resolved.
        let since = last_exit.as_ref().and_then(|exit| exit.started_at.as_deref());
        let since = since.or(started.as_deref()).unwrap_or_default();

        let events = self.events.iter().filter(|event| {
            if event.involved_object.kind == "PersistentVolumeClaim" {
                let is_bound = node.is_some() || self.pod.waits_for_volume_node();
                return !is_bound && claims.contains(&event.involved_object.name.as_str());
            }
            let is_resolved = node.is_some() && event.reason == "FailedScheduling";
            event.is_about(&object.metadata) && !is_resolved && event.time() >= since
        });
        events.collect()
    }

    fn workload_events(&self) -> Vec<&Event> {
        let Target { stateful_set: workload, release, .. } = self.target;
        let events = self.events.iter().filter(|event| {
            let name = &event.involved_object.name;
            match event.involved_object.kind.as_str() {
                "StatefulSet" | "Deployment" => name == workload,
                "ReplicaSet" => name.rsplit_once('-').is_some_and(|(owner, _)| owner == workload),
                "RabbitmqCluster" => name == release,
                _ => false,
            }
        });

        let successes = events.clone().filter(|event| event.reason == "SuccessfulCreate");
        let last_success = successes.map(Event::time).max();
        events.filter(|event| Some(event.time()) >= last_success).collect()
    }
}

/// Events quote the output of probes and hooks, and an exit may quote the end of a log.
pub(crate) fn redact_messages<'a>(
    pods: impl IntoIterator<Item = &'a mut BrokerPod>,
    events: &mut [Event],
    mut redact: impl FnMut(&str) -> String,
) {
    for event in events {
        event.message = redact(&event.message);
    }

    for status in pods.into_iter().map(|pod| &mut pod.object.status) {
        let containers = status.init_container_statuses.iter_mut();
        let containers = containers.chain(&mut status.container_statuses);
        let states = containers.flat_map(|it| [&mut it.state, &mut it.last_state]);
        for exit in states.filter_map(|state| state.terminated.as_mut()) {
            exit.message = redact(&exit.message);
        }
    }
}

/// Reads a container's current and previous log. One that can't be read says so instead.
pub(crate) fn fetch_logs(
    tools: &Tools,
    target: &Target,
    pod: &str,
    container: &ContainerStatus,
) -> Logs {
    let target = &Target { container: container.name.clone(), ..target.clone() };

    // During a back-off, the current log is still that of the container that failed.
    let is_retrying = container.state.running.is_some() && container.restart_count > 0;
    let mut log = LogReader::new(tools, target).with_previous(is_retrying).read(pod);
    if log.failed.is_some() {
        log.logs.current.push_str("(unavailable)");
    }
    log.logs
}

fn last_exit(container: &ContainerStatus) -> Option<Symptom> {
    let exit = container.latest_exit()?;

    let mut text = format!("code {}", exit.exit_code);
    if !matches!(exit.reason.as_str(), "" | "Error" | "Completed") {
        text += &format!(" ({})", exit.reason);
    }
    if let Some(seconds) = exit.seconds() {
        text += &format!(" after {}", duration(seconds));
    }
    if let Ok(restarts @ 1..) = usize::try_from(container.restart_count) {
        text += &format!(", {}", count(restarts, "restart"));
    }
    if !exit.message.is_empty() {
        text += &format!(": {}", exit.message);
    }
    Some(Symptom::new(SymptomSource::Exit, &text))
}

/// Merges both logs, so that a crash loop looks the same during an attempt as between two.
fn logged(container: &ContainerStatus, logs: &Logs) -> Vec<Symptom> {
    let mut current = digest::digest(&logs.current);
    let mut previous = digest::digest(&logs.previous);
    let has_given_up = previous.iter().any(|quote| quote.weight == Weight::BootFailure);
    if has_given_up && container.state.running.is_some() {
        current.retain(|quote| quote.weight > Weight::Ordinary);
    }
    previous.retain(|old| !current.iter().any(|new| covers(&new.text, &old.text)));

    let previous = previous.into_iter().map(|it| Symptom::quoting(SymptomSource::PreviousLog, it));
    let current = current.into_iter().map(|it| Symptom::quoting(SymptomSource::Log, it));
    previous.chain(current).collect()
}
