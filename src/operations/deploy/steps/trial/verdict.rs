//! Watches a trial pod until it's clear whether its broker works.

use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use anyhow::{Result, bail};
use serde_json::Value;

use super::manifests::{LABEL, Revision, USERNAME};
use super::{explain, skipped_files};
use crate::engine::execution::Execution;
use crate::engine::wait;
use crate::kube::kubectl;
use crate::kube::objects::placement::{self, Placement};
use crate::kube::objects::pod::{Pod, StateDetails};
use crate::kube::objects::{self, Event};
use crate::live::logs::LogReader;
use crate::live::state::{BrokerPod, PodState};
use crate::rabbitmq::log::events;
use crate::rabbitmq::tls_login::{self, TlsLogin};
use crate::rabbitmq::{self, BrokerStatus};
use crate::system::clock::Stopwatch;
use crate::system::conf;
use crate::system::secret::SecretStore;
use crate::system::units::format_duration;

/// Long enough for the kubelet to retry a pull, and for a memory peak during the boot to pass.
const GRACE: Duration = Duration::from_secs(20);

pub(super) enum BootVerdict {
    Works {
        pod: String,
    },
    /// With the reasons, in RabbitMQ's words if it gave any.
    Fails(Vec<String>),
    /// No node would take the pod, however much room it had. With the scheduler's message.
    NoMatchingNode(String),
    Unknown(String),
}

enum Observation {
    Starting,
    /// This becomes the verdict if it lasts.
    Tentative(BootVerdict),
    Final(BootVerdict),
}

pub(super) struct Watch<'a, 'run> {
    pub(super) run: &'a Execution<'run>,
    pub(super) revision: &'a Revision,
    pub(super) credentials: &'a SecretStore,
    pub(super) id: &'a str,
    pub(super) job_uid: &'a str,
}

impl Watch<'_, '_> {
    /// # Errors
    /// Something other than the change got in the way.
    pub(super) fn verdict(&self, limit: Duration) -> Result<BootVerdict> {
        let mut verdict = None;
        let mut suspicion: Option<(Discriminant<BootVerdict>, Stopwatch)> = None;

        wait::poll(self.run, limit, || {
            match self.observe()? {
                Observation::Starting => suspicion = None,
                Observation::Final(seen) => verdict = Some(seen),
                Observation::Tentative(seen) => {
                    let kind = discriminant(&seen);
                    suspicion.take_if(|(earlier, _)| *earlier != kind);
                    let (_, since) = suspicion.get_or_insert_with(|| (kind, Stopwatch::start()));
                    verdict = (since.elapsed() >= GRACE.min(limit / 4)).then_some(seen);
                }
            }
            Ok(Some(verdict.is_some()))
        })?;

        let too_slow = format!("it didn't start within {}", format_duration(limit));
        Ok(verdict.unwrap_or(BootVerdict::Unknown(too_slow)))
    }

    fn observe(&self) -> Result<Observation> {
        let target = &self.run.plan.target;
        let query = kubectl::list_all(target, "pods").with_labels(&format!("{LABEL}={}", self.id));
        let Some(object) = self.run.read(&query).require()?.pop() else {
            return self.without_pod();
        };
        let pod = BrokerPod::read(&object, &target.container)?;
        require_undisturbed(&pod.object)?;

        let broker = pod.object.status.container(&target.container).cloned().unwrap_or_default();
        if let Some(end) = &broker.state.terminated {
            return Ok(Observation::Final(after_exit(end, &self.log(&pod.name))));
        }

        match pod.obstacle() {
            // With `pullPolicy: Never`, the image may only be on the brokers' own nodes.
            Some(PodState::ImagePullFailed(reason)) if !reason.contains("NeverPull") => {
                return Ok(Observation::Tentative(BootVerdict::Fails(vec![reason])));
            }
            Some(PodState::Unschedulable(reason)) if self.matches_no_node(&object, &reason) => {
                // An autoscaler may be about to give an empty node pool its first node.
                if wait::awaits_node(self.run, &pod) {
                    return Ok(Observation::Starting);
                }
                return Ok(Observation::Tentative(BootVerdict::NoMatchingNode(reason)));
            }
            Some(PodState::Unschedulable(reason)) => bail!("no node has room for it: {reason}"),
            Some(other) => {
                return Ok(Observation::Tentative(BootVerdict::Unknown(other.to_string())));
            }
            None => {}
        }

        // A broker with the wrong port boots, but never passes its probe. It prints the second
        // message at any log level.
        let is_complete =
            |log: String| log.contains("startup complete") || log.contains(" completed with ");
        if broker.ready || (broker.state.running.is_some() && is_complete(self.log(&pod.name))) {
            return self.ask_broker(&pod.name, broker.ready);
        }
        Ok(Observation::Starting)
    }

    /// The scheduler's message only counts if the user can't see the nodes.
    fn matches_no_node(&self, pod: &Value, message: &str) -> bool {
        let nodes = self.run.context.tools.api(&self.run.plan.target).list().visible();
        match objects::read::<Placement>(&pod["spec"]) {
            Ok(placement) if !nodes.is_empty() => !nodes.iter().any(|it| placement.allows(it)),
            _ => placement::scheduler_rules_out_all(message),
        }
    }

    /// Only an event says that a quota or a policy has rejected a Job's pod.
    fn without_pod(&self) -> Result<Observation> {
        let query = kubectl::list_all(&self.run.plan.target, "events")
            .with_fields(&format!("involvedObject.uid={}", self.job_uid));
        let events: Vec<Event> = self.run.read(&query).typed().visible();

        if let Some(event) = events.iter().find(|event| event.reason == "FailedCreate") {
            bail!("{}", event.message);
        }
        Ok(Observation::Tentative(BootVerdict::Unknown("its Job has no pod".to_owned())))
    }

    fn log(&self, pod: &str) -> String {
        let reader = LogReader::new(&self.run.context.tools, &self.run.plan.target);
        reader.with_lines(2000).read(pod).logs.current
    }

    /// Readiness only proves that one port is open. Other listeners and plugins can still fail.
    fn ask_broker(&self, pod: &str, is_ready: bool) -> Result<Observation> {
        let call = rabbitmq::status_with_plugins();
        let status = match call.ask(&self.run.context.tools, &self.run.plan.target, pod)? {
            Ok(status) if status.running == Some(true) => status,
            Ok(_) => return Ok(Observation::Starting),
            Err(reason) => return Ok(Observation::Tentative(BootVerdict::Unknown(reason))),
        };

        let mut problems = problems(&status, self.revision, is_ready);
        problems.extend(self.tls_problem(pod)?);
        if problems.is_empty() {
            let missing = skipped_files::problems(self.run, self.revision, pod)?;
            let verdict = if missing.is_empty() {
                BootVerdict::Works { pod: pod.to_owned() }
            } else {
                BootVerdict::Fails(missing)
            };
            return Ok(Observation::Final(verdict));
        }
        problems.extend(events::most_informative(&self.log(pod)));
        Ok(Observation::Tentative(BootVerdict::Fails(problems)))
    }

    /// Erlang doesn't read the certificate until the first client connects.
    fn tls_problem(&self, pod: &str) -> Result<Option<String>> {
        let mut defaults = conf::settings(self.revision.file("10-defaults.conf"));
        if !defaults.any(|setting| setting.key == "ssl_options.certfile") {
            return Ok(None);
        }

        let login = tls_login::log_in(USERNAME);
        let command = login.on(&self.run.plan.target, pod);
        let reply = self.run.context.tools.run_with_secrets(&command, self.credentials)?;
        let Ok(TlsLogin::Failed(reason)) = login.read(&reply) else { return Ok(None) };

        // The settings may replace the trial's user, and a slow handshake proves nothing.
        let is_evidence = !reason.contains("password") && !reason.contains("timeout");
        Ok(is_evidence.then(|| format!("the TLS handshake failed: {reason}")))
    }
}

fn require_undisturbed(pod: &Pod) -> Result<()> {
    let status = &pod.status;
    if status.phase == "Failed"
        && let Some(message) = &status.message
    {
        bail!("its node stopped it: {message}");
    }
    if pod.metadata.deletion_timestamp.is_some()
        || status.condition("DisruptionTarget", "True").is_some()
    {
        bail!("its pod was evicted or deleted");
    }

    // It may depend on a real broker's name, data or network policy, or just need a second try.
    for init in &status.init_container_statuses {
        let has_failed = init.state.terminated.as_ref().is_some_and(|end| end.exit_code != 0);
        let is_blocking = status.container_statuses.iter().all(|it| it.state.waiting.is_some());
        if has_failed && is_blocking {
            bail!("init container `{}` failed", init.name);
        }
    }
    Ok(())
}

fn after_exit(end: &StateDetails, log: &str) -> BootVerdict {
    if end.reason == "OOMKilled" {
        return BootVerdict::Fails(vec!["it exceeded its memory limit (OOMKilled)".to_owned()]);
    }

    let reasons = explain::reasons(log);
    if !reasons.is_empty() {
        return BootVerdict::Fails(reasons);
    }

    // Other codes come from a signal or the container runtime.
    let exit = format!("it exited with code {}", end.exit_code);
    if !(1..128).contains(&end.exit_code) {
        return BootVerdict::Unknown(exit);
    }

    // Erlang and the image's entrypoint print their complaint first.
    let output = events::most_informative(log).or_else(|| events::all(log).into_iter().next());
    BootVerdict::Fails(output.into_iter().chain([exit]).collect())
}

/// What would keep a booted broker from serving its clients.
fn problems(status: &BrokerStatus, revision: &Revision, is_ready: bool) -> Vec<String> {
    let mut problems = Vec::new();
    if let Some(serving) = &status.serving {
        for port in &serving.closed_ports {
            problems.push(format!("the listener on port {port} didn't start"));
        }

        let pod = revision.pod().unwrap_or_default();
        let probe =
            pod.container(&revision.broker().name).and_then(|it| it.readiness_probe.as_ref());
        let is_tls_only = probe.is_some_and(|probe| probe.port() == Some("amqps"));
        let port = if is_tls_only { 5671 } else { 5672 };
        let is_open = serving.amqp_ports.contains(&port) && !serving.loopback_ports.contains(&port);
        if !is_ready && !is_open {
            problems.push(format!("no listener serves port {port}, which the Service uses"));
        }
    }

    // A plugin may be new in the final version.
    if let Some(running) = &status.applications
        && !revision.is_intermediate
    {
        for plugin in
            revision.plugins().into_iter().filter(|plugin| running.iter().all(|it| it != plugin))
        {
            problems.push(format!("plugin {plugin} didn't start; check that the image has it"));
        }
    }

    // A disk alarm would be about the node's disk rather than a broker's volume.
    if status.alarms.iter().flatten().any(|alarm| alarm.contains("memory")) {
        problems.push("its memory alarm blocks publishers even without any messages".to_owned());
    }
    problems
}
