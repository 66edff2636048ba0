//! What a broker has logged, whether on its console or in a file.
//!
//! The result has secrets and client-supplied text in it. Quote it through a `Redactor`, and draw
//! conclusions from it only through `rabbitmq::log::trusted`.

use std::collections::BTreeMap;

use super::failed_read::{FailedRead, Read};
use super::redactor::Redactor;
use super::state::{BrokerPod, PodState};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::objects::pod::ContainerStatus;
use crate::kube::read::Read::{Absent, Found, Unknown};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::rabbitmq;
use crate::rabbitmq::log::Logs;
use crate::rabbitmq::log::trusted::{self, LOG_LINES};
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::system::timestamp::Timestamp;
use file::LogFile;

mod excerpt;
pub(crate) mod file;

const MAX_PARALLEL_READS: usize = 8;

/// As much of a broker's log as could be read.
#[derive(Default)]
pub(crate) struct BrokerLog {
    pub(crate) logs: Logs,
    /// Why the current container's log is missing or incomplete.
    pub(crate) failed: Option<FailedRead>,
}

/// Reads the logs of the target's container.
#[derive(Clone, Copy)]
pub(crate) struct LogReader<'a> {
    tools: &'a Tools,
    target: &'a Target,
    lines: u32,
    has_previous: bool,
    /// If set, a long log is also searched for errors and boot steps before its last `lines`.
    searches_with: Option<&'a Redactor>,
}

impl<'a> LogReader<'a> {
    pub(crate) fn new(tools: &'a Tools, target: &'a Target) -> Self {
        Self { tools, target, lines: LOG_LINES, has_previous: false, searches_with: None }
    }

    pub(crate) fn with_lines(self, lines: u32) -> Self {
        Self { lines, ..self }
    }

    pub(crate) fn with_previous(self, has_previous: bool) -> Self {
        Self { has_previous, ..self }
    }

    pub(crate) fn read(self, pod: &str) -> BrokerLog {
        let current = self.read_console(pod, false);
        let previous = self.has_previous.then(|| self.read_console(pod, true).ok()).flatten();
        let mut log = BrokerLog {
            failed: current.as_ref().err().cloned(),
            logs: Logs {
                current: current.unwrap_or_default(),
                previous: previous.unwrap_or_default(),
            },
        };

        if let Some(file) = LogFile::behind(&log.logs.current) {
            match self.read_file(pod, &file) {
                // RabbitMQ prints its reason for exiting on the console.
                Ok(None) => {}
                Ok(Some(in_file)) => {
                    file::merge(&mut log.logs.current, &in_file.current);
                    file::merge(&mut log.logs.previous, &in_file.previous);
                }
                Err(failed) => log.failed = Some(failed),
            }
        }
        log
    }

    pub(crate) fn read_each(self, pods: &[String]) -> Vec<BrokerLog> {
        parallel::map(pods, MAX_PARALLEL_READS, |pod| self.read(pod))
    }

    /// Reads what it takes to diagnose these pods. Returns their logs in the same order, and the
    /// first failure.
    pub(crate) fn read_for_diagnosis(
        self,
        pods: &[BrokerPod],
        redactor: &'a Redactor,
    ) -> (Vec<Logs>, Option<FailedRead>) {
        let now = Timestamp(self.tools.now().as_second());
        let logs = parallel::map(pods, MAX_PARALLEL_READS, |pod| {
            // Reading from a lost node would hang.
            if !pod.exists() || pod.state == PodState::NodeLost {
                return BrokerLog::default();
            }

            // A running container may have restarted since we read its pod.
            let may_be_failing = pod.may_be_failing(now);
            let has_previous = pod.restarts > 0 || (may_be_failing && pod.is_running());
            let reader = Self {
                has_previous: self.has_previous && has_previous,
                searches_with: may_be_failing.then_some(redactor),
                ..self
            };

            let mut log = reader.read(&pod.name);
            let container = pod.object.status.container(&self.target.container);
            if !pod.is_running() && !container.is_some_and(ContainerStatus::has_run) {
                log.failed = None;
            } else if pod.state == PodState::Ready && !log.logs.current.ends_with('\n') {
                // A ready broker has logged something, and only an exit interrupts a line.
                let reply = CommandOutput::printed(log.logs.current.clone());
                log.failed.get_or_insert_with(|| FailedRead::from_reply(Read::Logs, &reply));
            }
            log
        });

        let failed = logs.iter().find_map(|log| log.failed.clone());
        (logs.into_iter().map(|log| log.logs).collect(), failed)
    }

    /// Sets the phase of each booting pod. Returns the logs of booting and crashed pods by name.
    pub(crate) fn read_boot_phases(self, pods: &mut [BrokerPod]) -> BTreeMap<String, String> {
        let starting: Vec<&mut BrokerPod> = pods
            .iter_mut()
            .filter(|pod| matches!(pod.state, PodState::Booting(_) | PodState::Crashed(_)))
            .collect();
        let reads = parallel::map(&starting, MAX_PARALLEL_READS, |pod| self.read(&pod.name));

        let mut logs = BTreeMap::new();
        for (pod, BrokerLog { logs: Logs { current, .. }, .. }) in starting.into_iter().zip(reads) {
            if let PodState::Booting(phase) = &mut pod.state {
                *phase = rabbitmq::phase(&trusted::trusted(&current), &pod.name);
            }
            logs.insert(pod.name.clone(), current);
        }
        logs
    }

    /// Reads only what isn't on the console, for a caller that streams the console itself. Returns
    /// `None` if the console gives no sign of a file.
    pub(crate) fn read_beyond_console(self, pod: &str) -> Option<Result<Logs, FailedRead>> {
        let console = self.with_lines(LOG_LINES).read_console(pod, false).ok()?;
        let read = self.read_file(pod, &LogFile::behind(&console)?).transpose();
        Some(
            read.unwrap_or_else(|| Err(FailedRead::new(Read::Logs, "its container isn't running"))),
        )
    }

    fn read_console(self, pod: &str, is_previous: bool) -> Result<String, FailedRead> {
        match self.tools.read_log(self.target, pod, self.lines, is_previous) {
            Found(tail) => Ok(self.complete(tail, &kubectl::logs(self.target, pod, is_previous))),
            Absent => Err(FailedRead::new(Read::Logs, format!("pod `{pod}` no longer exists"))),
            Unknown(reason) => Err(FailedRead::from_reason(Read::Logs, &reason)),
        }
    }

    /// Returns `None` while the container isn't running, which puts the file out of reach.
    fn read_file(self, pod: &str, file: &LogFile) -> Result<Option<Logs>, FailedRead> {
        let failed = |error| FailedRead::from_error(Read::Logs, error);

        let query = kubectl::get(self.target, &[Kind::Pod.named(pod).to_string()]);
        let found = self.tools.read_unrecorded(&query).require().map_err(|it| failed(it.into()))?;
        let object = found.first().and_then(|it| BrokerPod::read(it, &self.target.container).ok());
        let Some(pod) = object.filter(BrokerPod::is_running) else { return Ok(None) };

        let call = |lines| file.print(self.target, &pod.name, lines);
        let reply = self.tools.run(&call(Some(self.lines))).map_err(failed)?;
        if !reply.success() {
            return Err(FailedRead::from_reply(Read::Logs, &reply));
        }

        // The broker may be in the middle of a line, and half a secret wouldn't be recognized.
        let mut text = self.complete(reply.stdout.to_string(), &call(None));
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        Ok(Some(file::by_container(&text, &pod)))
    }

    /// Repairs a tail that was cut off at the line limit. `whole` prints the log that it's from.
    fn complete(self, tail: String, whole: &CommandSpec) -> String {
        if tail.lines().count() < self.lines as usize {
            return tail;
        }

        let search = |redactor: &Redactor| {
            let mask_secrets = |text: &str| redactor.redact(text);
            let runner = self.tools.streaming(self.target).ok()?;
            let reply = runner.run_filtered(whole, &|log| excerpt::of(log, &mask_secrets)).ok()?;
            reply.success().then(|| reply.stdout.to_string())
        };

        // Even the whole log may begin inside an event, once it has been rotated. If that event is
        // all there is, the blank line keeps it from looking like a failed read.
        let log = self.searches_with.and_then(search).unwrap_or(tail);
        format!("\n{}", trusted::without_first_event(&log))
    }
}
