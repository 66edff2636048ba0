//! An Event.

use serde::Deserialize;

use super::Metadata;
use super::{Kind, Resource};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Event {
    pub involved_object: InvolvedObject,
    /// `Normal` or `Warning`.
    pub r#type: String,
    pub reason: String,
    pub message: String,
    pub count: Option<usize>,
    last_timestamp: Option<String>,
    /// Newer components, such as the scheduler, set only this timestamp.
    #[serde(rename = "eventTime")]
    first_time: String,
}

impl Resource for Event {
    const KIND: Kind = Kind::Event;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InvolvedObject {
    pub kind: String,
    pub name: String,
    pub uid: Option<String>,
}

impl Event {
    /// An earlier object of the same name doesn't count.
    pub(crate) fn is_about(&self, object: &Metadata) -> bool {
        let about = &self.involved_object;
        about.name == object.name && about.uid.as_ref().is_none_or(|uid| *uid == object.uid)
    }

    /// Excludes the warnings about retries, which only repeat the pod's state.
    pub(crate) fn is_informative_warning(&self) -> bool {
        let is_retry = self.reason == "BackOff"
            || matches!(self.message.as_str(), "Error: ErrImagePull" | "Error: ImagePullBackOff");

        // Kubernetes reports a claim that nothing provisions as `Normal`.
        let is_unbound = matches!(self.reason.as_str(), "FailedBinding" | "ExternalProvisioning");
        (self.r#type == "Warning" || is_unbound) && !is_retry
    }

    /// Whether an attempt to attach or mount a volume has failed. Kubernetes gives the same reasons
    /// to a volume that's still on its way from another node, and has reworded that message before.
    /// So only a message that names the failed operation counts, and an unknown one proves nothing.
    pub(crate) fn is_volume_failure(&self) -> bool {
        let mut words = self.message.split_whitespace();
        let operation = words.next().and_then(|word| word.split_once('.'));

        matches!(self.reason.as_str(), "FailedAttachVolume" | "FailedMount")
            && matches!(operation, Some(("AttachVolume" | "MountVolume", _)))
            && words.next() == Some("failed")
    }

    /// Whether Cluster Autoscaler or Karpenter is provisioning a node for the pod with this UID.
    pub(crate) fn announces_node_for(&self, uid: &str) -> bool {
        self.involved_object.uid.as_deref() == Some(uid)
            && matches!(self.reason.as_str(), "TriggeredScaleUp" | "Nominated")
    }

    pub(crate) fn is_failed_scheduling(&self) -> bool {
        self.reason == "FailedScheduling"
    }

    pub(crate) fn is_failed_probe(&self) -> bool {
        self.reason == "Unhealthy"
    }

    pub fn is_about_node(&self) -> bool {
        self.involved_object.kind == "Node"
    }

    /// Returns when the event last occurred, as RFC 3339.
    pub fn time(&self) -> &str {
        self.last_timestamp.as_ref().unwrap_or(&self.first_time)
    }

    /// Returns the message on one line. It isn't truncated, because a policy webhook may explain
    /// the fix at the very end.
    pub fn one_line_message(&self) -> String {
        self.message.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_operation_is_a_volume_failure() {
        for (reason, message, is_failure) in [
            ("FailedAttachVolume", "AttachVolume.Attach failed for volume \"pvc-1\"", true),
            ("FailedMount", "MountVolume.MountDevice failed for volume \"pvc-1\"", true),
            ("FailedAttachVolume", "Multi-Attach error for volume \"pvc-1\"", false),
            ("FailedAttachVolume", "Waiting for detach for volume \"pvc-1\"", false),
            ("FailedAttachVolume", "The volume is in use elsewhere", false),
            ("FailedMount", "Unable to attach or mount volumes: timed out", false),
        ] {
            let event =
                Event { reason: reason.into(), message: message.into(), ..Event::default() };
            assert_eq!(event.is_volume_failure(), is_failure, "{message}");
        }
    }
}
