//! Records who stopped a cluster with `mqctl stop`, in an annotation of the StatefulSet.

use std::fmt;

use serde_json::Value;

use super::objects;
use super::objects::stateful_set::StatefulSet;

/// The annotation of the StatefulSet. Its value is `REPLICAS GENERATION TIME USER`.
pub const STOPPED: &str = "mqctl/stopped";

/// The record of a stop. A start of the cluster removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopNote {
    /// The number of replicas before the stop, which a start restores.
    pub replicas: u32,
    /// The StatefulSet's generation when the last broker is stopped. A later generation means that
    /// another program has scaled the StatefulSet since, so that the record is out of date.
    generation: u64,
    /// RFC 3339 in UTC.
    since: String,
    user: String,
}

impl StopNote {
    /// Returns the record to write before the first broker stops. Each stopped broker increases the
    /// generation by one.
    pub fn new(replicas: u32, generation: u64, since: String, user: String) -> Self {
        Self { replicas, generation: generation + u64::from(replicas), since, user }
    }

    /// Reads the annotation. Returns `None` if the StatefulSet has all of its replicas, or if
    /// another program has scaled it since.
    pub fn read(set: &Value) -> Option<Self> {
        let note = Self::parse(objects::annotation(set, STOPPED)?)?;
        let StatefulSet { metadata, spec, .. } = objects::parse(set).ok()?;

        let is_current = metadata.generation <= note.generation;
        let has_begun = spec.replicas.unwrap_or(0) < note.replicas;
        (is_current && has_begun).then_some(note)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut words = text.splitn(4, ' ');
        Some(Self {
            replicas: words.next()?.parse().ok()?,
            generation: words.next()?.parse().ok()?,
            since: words.next()?.to_owned(),
            user: words.next()?.to_owned(),
        })
    }

    pub fn to_annotation(&self) -> String {
        format!("{} {} {} {}", self.replicas, self.generation, self.since, self.user)
    }

    /// Returns the user and the time of the stop.
    pub(crate) fn by(&self) -> (&str, &str) {
        (&self.user, &self.since)
    }
}

impl fmt::Display for StopNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stopped by {} since {}", self.user, self.since)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn note_is_valid_until_another_program_scales_the_statefulset() {
        let note =
            StopNote::new(3, 7, "2026-03-02T20:00:00Z".to_owned(), "alice b@laptop".to_owned());
        let read = |replicas: u32, generation: u64| {
            let metadata =
                json!({"generation": generation, "annotations": {STOPPED: note.to_annotation()}});
            StopNote::read(&json!({"metadata": metadata, "spec": {"replicas": replicas}}))
        };

        assert_eq!(read(0, 10), Some(note.clone()));
        assert_eq!(read(1, 9), Some(note.clone()), "interrupted");
        assert_eq!(read(3, 7), None, "no broker has stopped yet");
        assert_eq!(read(0, 12), None, "kubectl has started and stopped it since");
        assert_eq!(note.to_string(), "stopped by alice b@laptop since 2026-03-02T20:00:00Z");
    }
}
