//! Finds the events that explain why an object is stuck.

use crate::kube::kubectl;
use crate::kube::objects::Event;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::state::{ClusterState, Existence};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventScope {
    Namespace,
    WithNodes,
}

impl ClusterState {
    /// Returns why the namespace's events couldn't be read, if so. Many users can't read those of
    /// the nodes, so that doesn't count.
    pub(crate) fn fetch_events(
        &mut self,
        tools: &Tools,
        target: &Target,
        scope: EventScope,
    ) -> Option<FailedRead> {
        let listed = tools.api(target).list::<Event>();
        if let Some((_, reason)) = listed.unknown().next() {
            return Some(FailedRead::from_reason(Read::Events, reason));
        }

        let mut events = listed.visible();
        if scope == EventScope::WithNodes {
            let of_nodes = tools.read(&kubectl::list_node_events(target)).typed().visible();
            events.extend(of_nodes.into_iter().filter(Event::is_about_node));
        }
        self.events = Existence::Present(events);
        None
    }

    /// Only conclude something from an event that's here, because they may not have been read.
    pub(crate) fn known_events(&self) -> &[Event] {
        self.events.get().map_or(&[], Vec::as_slice)
    }
}

/// Event reasons that don't explain anything.
const ROUTINE: [&str; 6] = ["Scheduled", "Created", "Started", "Killing", "Pulled", "Unhealthy"];

/// The first line of an object's newest event, starting in lower case; `None` if that event is
/// routine.
pub(crate) fn newest_message(events: &[Event], uid: &str) -> Option<String> {
    let matching = events.iter().filter(|event| event.involved_object.uid.as_deref() == Some(uid));
    let newest = matching.max_by_key(|event| event.time())?;
    if ROUTINE.contains(&newest.reason.as_str()) {
        return None;
    }

    let mut chars = newest.message.lines().next()?.chars();
    Some(chars.next()?.to_lowercase().chain(chars).collect())
}

/// Why the API server rejected a pod or its volume claim. The pod doesn't exist, so the event is on
/// the StatefulSet and only its message identifies the pod: `create Pod q-0 in StatefulSet q failed
/// error: …` or `create Claim data-q-0 for Pod q-0 in …`.
pub(crate) fn pod_rejection(events: &[Event], pod: &str) -> Option<String> {
    let attempts = events.iter().filter(|event| {
        let action = event.message.split(" StatefulSet ").next().unwrap_or_default();
        let is_for_pod = action.starts_with("create ") && action.contains(&format!("Pod {pod} in"));
        match event.reason.as_str() {
            // A claim that is being deleted will be gone in a moment.
            "FailedCreate" => is_for_pod && !event.message.ends_with("is being deleted"),
            "SuccessfulCreate" => is_for_pod && action.starts_with("create Pod"),
            _ => false,
        }
    });

    // Events linger for an hour, even if the pod has since been created.
    let is_rejection = |event: &Event| event.reason == "FailedCreate";
    let last = attempts.max_by_key(|event| (event.time(), is_rejection(event)))?;
    is_rejection(last).then(|| last.one_line_message())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kube::objects;

    #[test]
    fn explains_a_pod_by_its_newest_event() {
        let event = |time: &str, reason: &str, message: &str| {
            let pod = json!({"uid": "q-0"});
            let event = json!({
                "involvedObject": pod,
                "lastTimestamp": time,
                "reason": reason,
                "message": message,
            });
            objects::read(&event).unwrap()
        };
        let events = [
            event("2026-01-01T00:00:02Z", "Pulling", "Pulling image \"rabbitmq:4\""),
            event("2026-01-01T00:00:01Z", "Scheduled", "Successfully assigned"),
        ];
        assert_eq!(newest_message(&events, "q-0").unwrap(), "pulling image \"rabbitmq:4\"");
        assert_eq!(newest_message(&events[1..], "q-0"), None);
        assert_eq!(newest_message(&events, "q-1"), None);
    }

    #[test]
    fn ignores_a_rejection_that_is_over() {
        let event = |second: u32, reason: &str, end: &str| {
            let event = json!({
                "reason": reason,
                "lastTimestamp": format!("2026-01-01T00:00:0{second}Z"),
                "message": format!("create Pod q-1 in StatefulSet q {end}"),
            });
            objects::read(&event).unwrap()
        };
        let quota = |second| event(second, "FailedCreate", "failed error: exceeded quota");
        let created = event(2, "SuccessfulCreate", "successful");
        let deleting = event(1, "FailedCreate", "failed error: pvc data-q-1 is being deleted");

        assert_eq!(pod_rejection(&[quota(1), Event::clone(&created)], "q-1"), None);
        assert!(pod_rejection(&[created, quota(3)], "q-1").is_some());
        assert_eq!(pod_rejection(&[deleting], "q-1"), None);
    }

    #[test]
    fn explains_a_rejected_pod_by_the_event_of_its_statefulset() {
        let message = "create Pod q-1 in StatefulSet q failed error: pods \"q-1\" is forbidden: \
                       exceeded quota";
        let event = |message: &str| {
            let event = json!({
                "reason": "FailedCreate",
                "lastTimestamp": "2026-01-01T00:00:02Z",
                "message": message,
            });
            [objects::read(&event).unwrap()]
        };

        let events = event(message);
        assert_eq!(pod_rejection(&events, "q-1").unwrap(), message);

        let lines = event(&format!("{message}:\n\nteam-label:\n  a label `team` is wanted\n"));
        assert_eq!(
            pod_rejection(&lines, "q-1").unwrap(),
            format!("{message}: team-label: a label `team` is wanted")
        );
        assert_eq!(pod_rejection(&events, "q-10"), None);

        let claim =
            "create Claim data-q-1 for Pod q-1 in StatefulSet q failed error: exceeded quota";
        assert_eq!(pod_rejection(&event(claim), "q-1").unwrap(), claim);
    }
}
