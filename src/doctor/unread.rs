//! Finds out from the answers of pods which reads failed: a broker that did not answer must not count as healthy. Pure.

use super::probe_script::ProbeResult;
use super::read_nodes::ProbeOutput;
use crate::cluster::{Pod, PodState};
use crate::recovery::node_reading::{NodeReading, VmReport};
use crate::tools::kubectl;
use crate::tools::process::CommandOutput;
use crate::tools::verdict::FailedRead;

/// The last line that the probe prints.
const END: &str = "@@ end";

/// Returns why the logs cannot be used. Each ready pod has written at least one line, so an empty log is a failed read.
pub(super) fn logs_failure(reply: &CommandOutput, pods: &[Pod], container: &str) -> Option<FailedRead> {
    const LOGS: &str = "kubectl logs";
    let has_lines = |pod: &Pod| !kubectl::container_lines(&reply.stdout, &pod.name, container).is_empty();
    let silent = pods.iter().find(|pod| pod.state == PodState::Ready && !has_lines(pod));
    if !reply.success() {
        return (!pods.is_empty()).then(|| FailedRead::from_reply(LOGS, reply));
    }
    let cut_off = !reply.stdout.is_empty() && !reply.stdout.ends_with('\n');
    if silent.is_none() && !cut_off {
        return None;
    }
    // With `--ignore-errors`, kubectl prints the error of a pod among the log lines and exits with 0.
    let error = reply.stdout.lines().find(|line| line.starts_with("error: "));
    Some(match error {
        Some(line) => FailedRead::from_failure(LOGS, kubectl::from_error_line(LOGS, line)),
        None => FailedRead::from_reply(LOGS, reply),
    })
}

impl ProbeOutput {
    /// Returns why the broker in a running container did not answer. A broker that is still booting need not answer.
    pub(super) fn failed_read(&self, pod: &Pod, needs_status: bool) -> Option<FailedRead> {
        if !pod.is_running() && pod.state != PodState::HeldBack {
            return None;
        }
        let Ok(reading) = NodeReading::parse(&self.text) else { return Some(self.failure.clone()) };
        if !self.text.contains(END) {
            return Some(FailedRead::new(&self.failure.read, "the answer is incomplete"));
        }
        let answered = reading.vm.is_some_and(|vm| vm != VmReport::default());
        let error = reading.vm_error.unwrap_or_else(|| "the broker did not answer".to_owned());
        if !must_answer(pod, &error) || (answered && !needs_status) {
            return None;
        }
        let ProbeResult { answer, queues, .. } = ProbeResult::read(&self.text);
        let Some(status) = answer.filter(|status| answered && status.is_whole()) else {
            return Some(silent(pod, &error));
        };
        let reason = match queues {
            Some(cluster) => cluster.require_answers_of(&[]).err()?,
            None if status.running == Some(true) => "the broker did not report its queues".to_owned(),
            None => return None,
        };
        Some(FailedRead::new(&self.failure.read, reason))
    }
}

/// Returns whether the broker should have answered. A booting broker need not answer, unless its pod has only IPv6
/// addresses and Erlang cannot resolve its name.
pub(crate) fn must_answer(pod: &Pod, error: &str) -> bool {
    let is_lost = ["nxdomain", "non-existing domain"].iter().any(|word| error.contains(word));
    pod.state == PodState::Ready || (pod.is_running() && pod.ipv6_only.is_some() && is_lost)
}

/// Explains why a broker whose container runs did not answer `rabbitmqctl`.
pub(crate) fn silent(pod: &Pod, error: &str) -> FailedRead {
    let read = format!("kubectl exec {}", pod.name);
    let Some(address) = &pod.ipv6_only else { return FailedRead::new(read, error) };
    let reason = format!("{error}; the pod has IPv6 addresses only ({address}), and Erlang looks for IPv4 by default");
    let arguments = "`-proto_dist inet6_tcp -kernel inetrc FILE`, where FILE contains `{inet6, true}.`";
    FailedRead::new(read, reason).hint(format!("start the broker and `rabbitmqctl` with {arguments}"))
}
