//! Recognizes known failures in a text that the user has pasted: a log, an event, or an error of a
//! program. Unlike the doctor, it cannot ask the cluster whether the failure still exists.
use crate::commands::doctor::known_messages::{FORCED_BOOT, NO_KHEPRI_LEADER, UPGRADE_LOCK};
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::trusted;

/// The texts that identify a failure in one line. `*` stands for any text. Causes come before their
/// consequences. A code may have several adjacent rows.
const SIGNS: &[(ErrorCode, &[&str])] = &[
    (
        ErrorCode::Unreachable,
        &[
            "Unable to connect to the server",
            "Kubernetes cluster unreachable",
            "was refused - did you specify",
        ],
    ),
    (ErrorCode::Context, &["context \"*\" does not exist", "context was not found"]),
    (ErrorCode::Rights, &["is forbidden: User *cannot"]),
    (ErrorCode::Namespace, &["because it is being terminated"]),
    (
        ErrorCode::Admission,
        &["exceeded quota", "failed quota", "violates PodSecurity", "admission webhook*denied"],
    ),
    (
        ErrorCode::HelmPending,
        &[
            "another operation (install/upgrade/rollback) is in progress",
            "has no deployed releases",
        ],
    ),
    (ErrorCode::HelmPasswords, &["PASSWORDS ERROR"]),
    (ErrorCode::RecordApi, &["current release manifest contains removed kubernetes api"]),
    (ErrorCode::Ownership, &["invalid ownership metadata"]),
    (ErrorCode::Immutable, &["updates to statefulset spec for fields other than"]),
    (ErrorCode::StorageClass, &["storageclass.storage.k8s.io \"*\" not found"]),
    (
        ErrorCode::PvcPending,
        &["unbound immediate PersistentVolumeClaims", "no persistent volumes available"],
    ),
    (ErrorCode::Unschedulable, &["nodes are available: "]),
    (
        ErrorCode::Img,
        &[
            "ImagePullBackOff",
            "ErrImagePull",
            "Failed to pull image",
            "Original containers have been substituted",
        ],
    ),
    (ErrorCode::PdbDrain, &["would violate the pod's disruption budget"]),
    (ErrorCode::DiskAlarm, &["disk resource limit alarm set", "enospc", "o space left on device"]),
    (
        ErrorCode::Mem,
        &["memory resource limit alarm set", "OOMKilled", "eheap_alloc: Cannot allocate"],
    ),
    (
        ErrorCode::Cookie,
        &[
            "Invalid challenge reply",
            "Connection attempt from disallowed node",
            "TCP connection succeeded but Erlang distribution failed",
            "Cookie file * must be accessible by owner only",
            "Error when reading *.erlang.cookie",
            "Failed to create cookie file",
            "Too short cookie string",
            "contents do not match RABBITMQ_ERLANG_COOKIE",
        ],
    ),
    (ErrorCode::Dns, &["epmd error for host", "no_epmd_port"]),
    (ErrorCode::UpgradeLock, UPGRADE_LOCK),
    (
        ErrorCode::Deprecated,
        &["failed_to_deny_deprecated_features", "can't deny deprecated feature"],
    ),
    (
        ErrorCode::VersionStep,
        &[
            "required feature flag not enabled",
            "disabled_required_feature_flag",
            "incompatible_feature_flags",
            "Feature flags: *unsupported; aborting",
        ],
    ),
    (ErrorCode::Inconsistent, &["thinks it's clustered with node"]),
    (
        ErrorCode::Split,
        &[
            "running_partitioned_network",
            "starting_partitioned_network",
            "Partial partition detected",
        ],
    ),
    (ErrorCode::BootMnesia, &["timeout_waiting_for_tables", "Waiting for Mnesia tables for "]),
    (ErrorCode::KhepriLeader, NO_KHEPRI_LEADER),
    (ErrorCode::KhepriLeader, &["metadata store operation timed out"]),
    (ErrorCode::ProbeKill, &["failed liveness probe", "failed startup probe"]),
    (ErrorCode::ForcebootOn, FORCED_BOOT),
    (
        ErrorCode::QqLeaderless,
        &["cluster_not_formed", "ra: failed to form", "timed out consuming from quorum queue"],
    ),
    (
        ErrorCode::StoppedQ,
        &["home node * is down or inaccessible", "process is stopped by supervisor"],
    ),
    (
        ErrorCode::Certificate,
        &["certificate_expired", "Certificate Expired", "hostname_check_failed"],
    ),
    (ErrorCode::CredPvc, &["user '*' - invalid credentials", "ACCESS_REFUSED - Login was refused"]),
];

/// The end of the first `Waiting for Mnesia tables`, which a healthy start prints too.
const FIRST_WAIT: &str = "ms, 9 retries left";

/// A known failure, and the first line that shows it.
pub(super) struct KnownFailure {
    pub(super) code: ErrorCode,
    pub(super) line: String,
}

/// Returns the known failures in the text, the most likely cause first.
pub(super) fn find(text: &str) -> Vec<KnownFailure> {
    // A refused login proves only the refusal, because the client chooses the name of its user.
    let other_events = trusted::without_refused_logins(text);

    let mut failures = Vec::new();
    for &(code, signs) in SIGNS {
        let text = if code == ErrorCode::CredPvc { text } else { &other_events };
        if let Some(line) = signs.iter().find_map(|sign| first_line(text, sign)) {
            failures.push(KnownFailure { code, line: line.to_owned() });
        }
    }
    failures.dedup_by_key(|failure| failure.code);
    failures
}

fn first_line<'a>(text: &'a str, sign: &str) -> Option<&'a str> {
    let (start, end) = sign.split_once('*').unwrap_or((sign, ""));
    for (position, _) in text.match_indices(start) {
        let rest = text[position..].lines().next()?;
        if rest[start.len()..].contains(end) && !rest.contains(FIRST_WAIT) {
            let line_start = text[..position].rfind('\n').map_or(0, |before| before + 1);
            return Some(text[line_start..position + rest.len()].trim());
        }
    }
    None
}
