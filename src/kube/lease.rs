//! A release's Lease, and the calls that change it. Each one fails unless the Lease is still in the
//! expected state.

use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::api::ApiError;
use super::kubectl::create_any;
use super::objects::{Kind, Metadata, Resource};
use super::target::Target;
use super::tools::Tools;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::system::machine::{self, ProcessIdentity};
use crate::system::process::{CommandSpec, StdinPart};
use crate::text::mqctl;

/// A holder that doesn't renew the Lease within this time is considered dead.
pub const LEASE_DURATION: Duration = Duration::from_secs(45);

/// The duration is capped, because anyone in the namespace can write a Lease and mqctl waits for it
/// to expire.
const MAX_DURATION: Duration = Duration::from_secs(120);

/// The holder may be waiting out an outage, and only then renew its Lease.
const OUTAGE_TOLERANCE: Duration = Duration::from_secs(75);

// The annotations that identify the holder's process.
const MACHINE: &str = "mqctl/machine";
const PID: &str = "mqctl/pid";
const STARTED: &str = "mqctl/started";

/// Which process is changing a release, and since when.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "LeaseObject")]
pub struct Lease {
    /// A human-readable description, such as `ci@runner-1 (pid 77, upgrade)`.
    pub holder: String,
    pub process: ProcessIdentity,
    /// RFC 3339 with microseconds, as the API server prints it.
    pub acquired: String,
    pub renewed: String,
    pub duration: Duration,
    pub uid: String,
    /// Empty if the Lease has not been created yet.
    pub resource_version: String,
    /// Whether the holder died or failed to renew the Lease in time.
    pub is_expired: bool,
}

impl Resource for Lease {
    const KIND: Kind = Kind::Lease;
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LeaseObject {
    metadata: Metadata,
    spec: LeaseSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LeaseSpec {
    holder_identity: String,
    acquire_time: String,
    renew_time: String,
    lease_duration_seconds: Option<u64>,
}

impl From<LeaseObject> for Lease {
    fn from(LeaseObject { metadata, spec }: LeaseObject) -> Self {
        let annotation = |key: &str| metadata.annotation(key).unwrap_or_default().to_owned();
        let process = ProcessIdentity {
            machine: annotation(MACHINE),
            pid: annotation(PID),
            started: annotation(STARTED),
        };
        Self {
            renewed: spec.renew_time,
            duration: spec
                .lease_duration_seconds
                .map_or(LEASE_DURATION, |seconds| Duration::from_secs(seconds).min(MAX_DURATION)),
            uid: metadata.uid,
            resource_version: metadata.resource_version,
            ..Self::new(spec.holder_identity, process, spec.acquire_time)
        }
    }
}

/// Prints the holder, such as `ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC`.
impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.holder.is_empty() { "an unknown process" } else { &self.holder })?;

        if let (Some(day), Some(time)) = (self.acquired.get(..10), self.acquired.get(11..16)) {
            write!(f, ", since {day} {time} UTC")?;
        }
        Ok(())
    }
}

impl Lease {
    /// Whether the process that acquired the Lease is known to be done with it. That includes the
    /// current process, which leaves its own Lease behind when it replans after taking over from a
    /// dead holder.
    pub(crate) fn has_no_holder(&self) -> bool {
        machine::has_exited(&self.process) || machine::is_current(&self.process)
    }

    pub(crate) fn has_same_holder(&self, other: &Self) -> bool {
        self.holder == other.holder && self.acquired == other.acquired
    }

    /// Whether the Lease was created by something other than mqctl.
    pub(crate) fn is_foreign(&self) -> bool {
        self.process.pid.is_empty()
    }

    /// Returns a new Lease, acquired at `now`.
    pub fn new(holder: String, process: ProcessIdentity, now: String) -> Self {
        Self {
            holder,
            process,
            acquired: now.clone(),
            renewed: now,
            duration: LEASE_DURATION,
            uid: String::new(),
            resource_version: String::new(),
            is_expired: false,
        }
    }

    /// Whether the holder has stopped renewing the Lease. Both sides go by the API server's clock,
    /// but anyone can write a Lease, so this is only for reporting and never justifies a takeover.
    pub(crate) fn is_stale(&self, now: jiff::Timestamp) -> bool {
        let Ok(renewed) = self.renewed.parse::<jiff::Timestamp>() else { return false };
        let age = Duration::try_from(now.duration_since(renewed)).unwrap_or_default();
        age > self.duration.saturating_add(OUTAGE_TOLERANCE)
    }

    pub fn manifest(&self, target: &Target, name: &str) -> Value {
        let ProcessIdentity { machine, pid, started } = &self.process;
        let mut object = json!({
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {
                "name": name,
                "namespace": target.namespace,
                "labels": target.own_labels(),
                "annotations": {MACHINE: machine, PID: pid, STARTED: started},
            },
            "spec": {
                "holderIdentity": self.holder,
                "leaseDurationSeconds": self.duration.as_secs(),
                "acquireTime": self.acquired,
                "renewTime": self.renewed,
            },
        });

        if !self.resource_version.is_empty() {
            object["metadata"]["resourceVersion"] = self.resource_version.as_str().into();
        }
        object
    }

    /// Returns the error for trying to change the release while this Lease is held.
    pub fn held_error(&self, release: &str, profile: &str) -> Failure {
        let text = format!("another mqctl process is changing `{release}`: {self}");
        Failure::new(ErrorKind::TimedOut, text)
            .hint("wait for it to finish, then run the same command again")
            .hint(mqctl!["abandon", profile].comment("if that process died or needs to be stopped"))
            .code(ErrorCode::Locked)
    }
}

/// Creates a Namespace, the Lease and a Secret, in that order. Each is optional.
///
/// If one already exists, kubectl reports an error but still creates the others.
pub fn create_with(
    target: &Target,
    namespace: Option<Value>,
    lease: Option<Value>,
    secret: &[StdinPart],
) -> CommandSpec {
    let objects: Vec<String> =
        [namespace, lease].into_iter().flatten().map(|object| object.to_string()).collect();
    let comma = if objects.is_empty() || secret.is_empty() { "" } else { "," };

    // Build the List as a string, because the Secret contains placeholders.
    let start =
        format!(r#"{{"apiVersion":"v1","kind":"List","items":[{}{comma}"#, objects.join(","));
    let mut list = vec![StdinPart::Text(start)];
    list.extend_from_slice(secret);
    list.push(StdinPart::Text("]}".to_owned()));
    create_any(target, list)
}

/// Renews the Lease. Fails if another process has acquired it.
pub(super) fn renew(
    tools: &Tools,
    target: &Target,
    name: &str,
    held: &Lease,
) -> Result<Value, ApiError> {
    let patch = json!([
        {"op": "test", "path": "/spec/holderIdentity", "value": held.holder},
        {"op": "test", "path": "/spec/acquireTime", "value": held.acquired},
        {"op": "replace", "path": "/spec/renewTime", "value": timestamp(tools)},
    ]);
    tools.api(target).patch_if(&Kind::Lease.named(name), &patch)
}

pub(crate) fn fetch(tools: &Tools, target: &Target, name: &str) -> Result<Option<Lease>, Failure> {
    tools.api(target).get(name).require()
}

/// Deletes the Lease unless it has changed since mqctl read it, and returns whether it's gone.
pub(crate) fn remove(tools: &Tools, target: &Target, name: &str, seen: &Lease) -> bool {
    let Lease { uid, resource_version, .. } = seen.clone();
    let seen = Metadata { uid, resource_version, ..Metadata::default() };
    tools.api(target).delete_if(&Kind::Lease.named(name), &seen).is_ok()
}

/// The current time in the API server's format, so that Lease timestamps can be compared as
/// strings.
pub(crate) fn timestamp(tools: &Tools) -> String {
    tools.now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::target::INSTANCE;

    #[test]
    fn reads_back_a_written_lease() {
        let process = ProcessIdentity {
            machine: "3f9c0d5e22a1".into(),
            pid: "77".into(),
            started: "4711".into(),
        };
        let time = "2026-11-22T12:03:00.000000Z".to_owned();
        let mut lease =
            Lease::new("ci@runner-1 (pid 77, credentials rotate)".to_owned(), process, time);
        lease.resource_version = "12".to_owned();
        let target = Target {
            namespace: "mq".into(),
            release: "q".into(),
            label: INSTANCE.to_owned(),
            ..Target::default()
        };

        assert_eq!(Lease::deserialize(&lease.manifest(&target, "q-mqctl")).unwrap(), lease);
        assert_eq!(
            lease.to_string(),
            "ci@runner-1 (pid 77, credentials rotate), since 2026-11-22 12:03 UTC"
        );
    }

    #[test]
    fn reads_the_holder_of_a_foreign_lease() {
        let holder = |spec: Value| Lease::deserialize(&json!({"spec": spec})).unwrap().to_string();
        assert_eq!(holder(json!({"holderIdentity": "controller-7"})), "controller-7");
        assert_eq!(holder(json!({})), "an unknown process");
    }
}
