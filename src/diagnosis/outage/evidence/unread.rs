//! Detects failed reads in the pods' responses. A broker that didn't respond must not count as
//! healthy.

use super::broker_reading::{BrokerReading, VmReport};
use super::probe_script::ProbeResult;
use super::read_brokers::ProbeOutput;
use crate::diagnosis::health::unanswered::{must_answer, silent};
use crate::live::failed_read::FailedRead;
use crate::live::state::{BrokerPod, PodState};

/// The last line that the probe prints.
const END: &str = "@@ end";

impl ProbeOutput {
    /// Whether the container exited between the reading of its status and the probe.
    pub(crate) fn missed_container(&self) -> bool {
        /// How the kubelet, containerd and runc put it, and what happens to a probe under way.
        const EXITED: [&str; 4] = [
            "container not found",
            "CONTAINER_EXITED",
            "cannot exec in a stopped",
            "exit code 137",
        ];

        EXITED.iter().any(|words| self.failure.reason.contains(words))
    }

    /// The facts that are missing from the broker's evidence and status.
    pub(crate) fn unavailable_facts(&self, pod: &BrokerPod) -> Vec<FailedRead> {
        let evidence = BrokerReading::parse(&self.text).ok().and_then(|reading| reading.vm);
        let mut facts = evidence.unwrap_or_default().unavailable;
        facts.extend(ProbeResult::read(&self.text).answer.unwrap_or_default().unavailable);
        FailedRead::of_facts(&pod.name, &facts)
    }

    /// Returns why the broker in a running container didn't respond. A booting broker isn't
    /// expected to.
    pub(crate) fn failed_read(&self, pod: &BrokerPod, needs_status: bool) -> Option<FailedRead> {
        if !pod.is_running() && pod.state != PodState::HeldBack {
            return None;
        }

        // Did the script run to completion?
        let Ok(reading) = BrokerReading::parse(&self.text) else {
            return Some(self.failure.clone());
        };
        if !self.text.contains(END) {
            return Some(FailedRead::new(self.failure.read.clone(), "the response is incomplete"));
        }

        // Did the broker's Erlang VM respond?
        let has_answered = reading.vm.is_some_and(|vm| vm != VmReport::default());
        let problem = if has_answered {
            "the broker's status is incomplete or malformed"
        } else {
            "the broker did not respond"
        };
        let error = reading.vm_error.unwrap_or_else(|| problem.to_owned());
        if !must_answer(pod, &error) || (has_answered && !needs_status) {
            return None;
        }

        // Did it report its status and queues?
        let ProbeResult { answer, queues, .. } = ProbeResult::read(&self.text);
        let Some(status) = answer.filter(|status| has_answered && status.is_complete()) else {
            return Some(silent(pod, &error));
        };
        let reason = match queues {
            Some(cluster) => cluster.require_responses_from(&[]).err()?,
            None if status
                .unavailable
                .keys()
                .any(|fact| fact == "queues" || fact == "impaired") =>
            {
                return None;
            }
            None if status.running == Some(true) => {
                "the broker did not report its queues".to_owned()
            }
            None => return None,
        };
        Some(FailedRead::new(self.failure.read.clone(), reason))
    }
}
