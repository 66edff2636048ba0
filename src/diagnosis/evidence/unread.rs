//! Finds out from the answers of pods which reads failed: a broker that did not answer must not
//! count as healthy.

use super::broker_reading::{BrokerReading, VmReport};
use super::probe_script::ProbeResult;
use super::read_brokers::ProbeOutput;
use crate::kube::kubectl;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::state::{BrokerPod, PodState};
use crate::system::process::CommandOutput;

/// The last line that the probe prints.
const END: &str = "@@ end";

/// Returns why the logs cannot be used. Each ready pod has written at least one line, so an empty
/// log is a failed read.
pub(crate) fn logs_failure(
    reply: &CommandOutput,
    pods: &[BrokerPod],
    container: &str,
) -> Option<FailedRead> {
    if !reply.success() {
        return (!pods.is_empty()).then(|| FailedRead::from_reply(Read::Logs, reply));
    }

    let lacks_a_log = pods.iter().any(|pod| {
        pod.state == PodState::Ready
            && kubectl::container_lines(&reply.stdout, &pod.name, container).is_empty()
    });
    // The Erlang VM prints no line break after its last words.
    let last_line = reply.stdout.rsplit('\n').next().unwrap_or_default();
    let is_end_of_vm = pods.iter().any(|pod| {
        pod.state != PodState::Ready
            && !kubectl::container_lines(last_line, &pod.name, container).is_empty()
    });
    let is_cut_off = !last_line.is_empty() && !is_end_of_vm;
    if !lacks_a_log && !is_cut_off {
        return None;
    }

    // With `--ignore-errors`, kubectl prints the error of a pod among the log lines and exits with
    // 0.
    let error = reply.stdout.lines().find(|line| line.starts_with("error: "));
    Some(match error {
        Some(line) => {
            FailedRead::from_failure(Read::Logs, kubectl::from_error_line("kubectl logs", line))
        }
        None => FailedRead::from_reply(Read::Logs, reply),
    })
}

impl ProbeOutput {
    /// Returns why the broker in a running container did not answer. A broker that is still booting
    /// need not answer.
    pub(crate) fn failed_read(&self, pod: &BrokerPod, needs_status: bool) -> Option<FailedRead> {
        if !pod.is_running() && pod.state != PodState::HeldBack {
            return None;
        }

        // The script in the container.
        let Ok(reading) = BrokerReading::parse(&self.text) else {
            return Some(self.failure.clone());
        };
        if !self.text.contains(END) {
            return Some(FailedRead::new(self.failure.read.clone(), "the answer is incomplete"));
        }

        // The Erlang VM of the broker.
        let has_answered = reading.vm.is_some_and(|vm| vm != VmReport::default());
        let error = reading.vm_error.unwrap_or_else(|| "the broker did not answer".to_owned());
        if !must_answer(pod, &error) || (has_answered && !needs_status) {
            return None;
        }

        // Its status and its queues.
        let ProbeResult { answer, queues, .. } = ProbeResult::read(&self.text);
        let Some(status) = answer.filter(|status| has_answered && status.is_whole()) else {
            return Some(silent(pod, &error));
        };
        let reason = match queues {
            Some(cluster) => cluster.require_answers_of(&[]).err()?,
            None if status.running == Some(true) => {
                "the broker did not report its queues".to_owned()
            }
            None => return None,
        };
        Some(FailedRead::new(self.failure.read.clone(), reason))
    }
}

/// Returns whether the broker should have answered. A booting broker need not answer, unless its
/// pod has only IPv6 addresses and Erlang cannot resolve its name.
pub(crate) fn must_answer(pod: &BrokerPod, error: &str) -> bool {
    let is_unresolved = error.contains("nxdomain") || error.contains("non-existing domain");
    pod.state == PodState::Ready || (pod.is_running() && pod.ipv6_only.is_some() && is_unresolved)
}

/// Explains why a broker whose container runs did not answer `rabbitmqctl`.
pub(crate) fn silent(pod: &BrokerPod, error: &str) -> FailedRead {
    let read = Read::Broker(pod.name.clone());
    let Some(address) = &pod.ipv6_only else { return FailedRead::new(read, error) };

    let reason = format!(
        "{error}; the pod has IPv6 addresses only ({address}), and Erlang looks for IPv4 by default"
    );
    FailedRead::new(read, reason).hint(
        "start the broker and `rabbitmqctl` with `-proto_dist inet6_tcp -kernel inetrc FILE`, \
         where FILE contains `{inet6, true}.`",
    )
}
