//! Searches a pod's events for its latest warning, and for why the kubelet killed its container.

use crate::diagnosis::catalog::{self, Match, Name, Origin};
use crate::kube::objects::container::{Container, Probe};
use crate::kube::objects::pod::StateDetails;
use crate::kube::objects::{Event, Metadata};
use crate::system::timestamp::Timestamp;

/// Displays as the probe's field name, such as `livenessProbe`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub enum ProbeKind {
    #[strum(to_string = "startupProbe")]
    Startup,
    #[strum(to_string = "livenessProbe")]
    Liveness,
    #[strum(to_string = "readinessProbe")]
    Readiness,
}

impl ProbeKind {
    pub(crate) fn of(self, container: &Container) -> Option<&Probe> {
        match self {
            Self::Startup => container.startup_probe.as_ref(),
            Self::Liveness => container.liveness_probe.as_ref(),
            Self::Readiness => container.readiness_probe.as_ref(),
        }
    }

    /// Returns the kubelet's latest failure report for this probe, including the probe's output.
    /// `since` is an RFC 3339 timestamp.
    pub(crate) fn last_output(self, events: &[Event], pod: &str, since: &str) -> Option<String> {
        let beginning = format!("{self:?} probe ");
        events
            .iter()
            .filter(|event| event.involved_object.name == pod && event.time() >= since)
            .filter(|event| event.message.starts_with(&beginning))
            .max_by_key(|event| event.time())
            .map(Event::one_line_message)
    }
}

/// The latest event in which the kubelet killed a container for failing a probe.
pub struct ProbeFailure {
    pub probe: ProbeKind,
    pub message: String,
    /// The output of the probe's last failure.
    pub output: Option<String>,
    at: Option<Timestamp>,
}

impl ProbeFailure {
    /// Finds this container's event among the namespace's events.
    pub fn find(events: &[Event], pod: &str, container: &str) -> Option<Self> {
        let failure = events
            .iter()
            .filter(|event| event.involved_object.name == pod && event.reason == "Killing")
            .filter_map(|event| Self::parse(event, container))
            .max_by_key(|failure| failure.at)?;
        Some(Self { output: failure.probe.last_output(events, pod, ""), ..failure })
    }

    fn parse(event: &Event, container: &str) -> Option<Self> {
        let groups = Name::KilledByProbe.pattern().captures(&event.message)?;
        if &groups["container"] != container {
            return None;
        }

        Some(Self {
            probe: if &groups["probe"] == "startup" {
                ProbeKind::Startup
            } else {
                ProbeKind::Liveness
            },
            output: None,
            message: event.message.clone(),
            at: Timestamp::read(event.time()),
        })
    }

    /// Returns whether the event is about the container that `end` describes rather than an earlier
    /// one.
    pub fn ended(&self, end: &StateDetails) -> bool {
        let began = end.started_at.as_deref().and_then(Timestamp::read);
        self.at.zip(began).is_none_or(|(at, began)| at >= began)
    }
}

/// Returns the latest warning about this pod or volume claim, such as a failed
/// mount or a missing Secret. Skips restart warnings, which the pod state already shows, and
/// anything before `since`, an RFC 3339 timestamp.
pub fn newest_warning<'a>(
    events: &'a [Event],
    object: &Metadata,
    since: &str,
) -> Option<&'a Event> {
    let warnings = events.iter().filter(|event| {
        event.is_about(object) && event.is_informative_warning() && event.time() >= since
    });

    // A failed probe is usually a consequence, so any other warning is preferred.
    warnings.max_by_key(|event| (!event.is_failed_probe(), event.time()))
}

/// The known message in a failed probe's output.
pub(crate) fn reason(output: Option<&str>) -> Option<Match> {
    catalog::find(&[Origin::Probe], &[output?.to_owned()])
}
