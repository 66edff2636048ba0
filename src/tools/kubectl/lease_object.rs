//! The Lease that lets only one mqctl process at a time change a release. Pure: `execute::lease` acquires and releases
//! it.

use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::objects::Metadata;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::tools::target::Target;

/// The duration of a Lease. If the holder does not renew it for so long, the holder is considered dead.
pub const LEASE_DURATION: Duration = Duration::from_secs(45);

const MACHINE: &str = "mqctl/machine";
const PID: &str = "mqctl/pid";
const STARTED: &str = "mqctl/started";

/// Identifies a process, so that mqctl can find out whether it still runs. `machine` and `started` are empty if its
/// computer has no `/proc`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessIdentity {
    /// A digest of the boot id and the PID namespace. PIDs are comparable only if both are the same.
    pub machine: String,
    pub pid: String,
    /// The start time of the process in the kernel's clock ticks. It is needed because the kernel reuses PIDs.
    pub started: String,
}

/// Which process changes a release, and since when.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "LeaseObject")]
pub struct Lease {
    /// A description for people, such as `ci@runner-1 pid 77 upgrade`.
    pub holder: String,
    pub process: ProcessIdentity,
    /// RFC 3339 with microseconds, as the API server prints it.
    pub acquired: String,
    pub renewed: String,
    pub duration: Duration,
    pub uid: String,
    /// Empty if the Lease has not been created yet.
    pub resource_version: String,
    /// The holder is dead, or has not renewed the Lease for too long.
    pub is_expired: bool,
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
        let process =
            ProcessIdentity { machine: annotation(MACHINE), pid: annotation(PID), started: annotation(STARTED) };
        Self {
            renewed: spec.renew_time,
            duration: spec.lease_duration_seconds.map_or(LEASE_DURATION, Duration::from_secs),
            uid: metadata.uid,
            resource_version: metadata.resource_version,
            ..Self::new(spec.holder_identity, process, spec.acquire_time)
        }
    }
}

/// Prints the holder, such as `ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC`.
impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.holder.split_once(" pid ").and_then(|(user, rest)| Some((user, rest.split_once(' ')?))) {
            Some((user, (pid, command))) => write!(f, "{user} (pid {pid}, {command})")?,
            None if self.holder.is_empty() => f.write_str("an unknown process")?,
            None => f.write_str(&self.holder)?,
        }
        if let (Some(day), Some(time)) = (self.acquired.get(..10), self.acquired.get(11..16)) {
            write!(f, ", since {day} {time} UTC")?;
        }
        Ok(())
    }
}

impl Lease {
    /// Returns a Lease that is to be created now.
    pub fn new(holder: String, process: ProcessIdentity, now: String) -> Self {
        let (uid, resource_version) = (String::new(), String::new());
        Self {
            holder,
            process,
            acquired: now.clone(),
            renewed: now,
            duration: LEASE_DURATION,
            uid,
            resource_version,
            is_expired: false,
        }
    }

    pub fn manifest(&self, target: &Target, name: &str) -> Value {
        let ProcessIdentity { machine, pid, started } = &self.process;
        let mut object = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {
                "name": name, "namespace": target.namespace,
                "labels": target.own_labels(),
                "annotations": {MACHINE: machine, PID: pid, STARTED: started},
            },
            "spec": {
                "holderIdentity": self.holder, "leaseDurationSeconds": self.duration.as_secs(),
                "acquireTime": self.acquired, "renewTime": self.renewed,
            },
        });
        if !self.resource_version.is_empty() {
            object["metadata"]["resourceVersion"] = self.resource_version.as_str().into();
        }
        object
    }

    /// Returns the error for another mqctl process that wants to change the release now.
    pub fn held_error(&self, release: &str, profile: &str) -> Failure {
        let text = format!("another mqctl process is changing `{release}`: {self}");
        Failure::new(ExitCode::TimedOut, text)
            .hint("run the same command again when it has ended")
            .hint(format!("mqctl unlock {profile}   # if that process has died or must be stopped"))
            .code(ErrorCode::Locked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_back_a_written_lease() {
        let process = ProcessIdentity { machine: "3f9c0d5e22a1".into(), pid: "77".into(), started: "4711".into() };
        let time = "2026-11-22T12:03:00.000000Z".to_owned();
        let mut lease = Lease::new("ci@runner-1 pid 77 credentials rotate".to_owned(), process, time);
        lease.resource_version = "12".to_owned();
        let target = Target {
            kubeconfig: None,
            context: None,
            namespace: "mq".into(),
            release: "q".into(),
            has_operator: false,
            stateful_set: "q".into(),
            label: crate::tools::target::INSTANCE.to_owned(),
            broker_selector: String::new(),
            container: crate::chart::CONTAINER.to_owned(),
        };
        assert_eq!(Lease::deserialize(&lease.manifest(&target, "q-mqctl")).unwrap(), lease);
        assert_eq!(lease.to_string(), "ci@runner-1 (pid 77, credentials rotate), since 2026-11-22 12:03 UTC");
    }

    #[test]
    fn reads_the_holder_of_a_lease_of_another_program() {
        let holder = |spec: Value| Lease::deserialize(&json!({"spec": spec})).unwrap().to_string();
        assert_eq!(holder(json!({"holderIdentity": "controller-7"})), "controller-7");
        assert_eq!(holder(json!({})), "an unknown process");
    }
}
