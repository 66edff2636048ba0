//! Recognizes known failures in a text that the user has pasted: a log, an event, or an error of a program. Unlike the
//! rules, it cannot ask the cluster whether the failure still exists. Pure.

use crate::error::code::ErrorCode;
use crate::tools::rabbitmq::broker_log;

/// The texts that identify a failure in one line. `*` stands for any text. Causes come before their consequences.
const SIGNS: &[(ErrorCode, &[&str])] = &[
    (
        ErrorCode::Unreachable,
        &["Unable to connect to the server", "Kubernetes cluster unreachable", "was refused - did you specify"],
    ),
    (ErrorCode::Context, &["context \"*\" does not exist", "context was not found"]),
    (ErrorCode::Rights, &["is forbidden: User *cannot"]),
    (ErrorCode::Namespace, &["because it is being terminated"]),
    (ErrorCode::Admission, &["exceeded quota", "failed quota", "violates PodSecurity", "admission webhook*denied"]),
    (
        ErrorCode::HelmPending,
        &["another operation (install/upgrade/rollback) is in progress", "has no deployed releases"],
    ),
    (ErrorCode::HelmPasswords, &["PASSWORDS ERROR"]),
    (ErrorCode::RecordApi, &["current release manifest contains removed kubernetes api"]),
    (ErrorCode::Ownership, &["invalid ownership metadata"]),
    (ErrorCode::Immutable, &["updates to statefulset spec for fields other than"]),
    (ErrorCode::StorageClass, &["storageclass.storage.k8s.io \"*\" not found"]),
    (ErrorCode::PvcPending, &["unbound immediate PersistentVolumeClaims", "no persistent volumes available"]),
    (ErrorCode::Unschedulable, &["nodes are available: "]),
    (
        ErrorCode::Img,
        &["ImagePullBackOff", "ErrImagePull", "Failed to pull image", "Original containers have been substituted"],
    ),
    (ErrorCode::PdbDrain, &["would violate the pod's disruption budget"]),
    (ErrorCode::DiskAlarm, &["disk resource limit alarm set", "enospc", "o space left on device"]),
    (ErrorCode::Mem, &["memory resource limit alarm set", "OOMKilled", "eheap_alloc: Cannot allocate"]),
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
    (ErrorCode::UpgradeLock, &["schema_upgrade_lock", "previous_upgrade_failed"]),
    (ErrorCode::Deprecated, &["failed_to_deny_deprecated_features", "can't deny deprecated feature"]),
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
    (ErrorCode::Split, &["running_partitioned_network", "starting_partitioned_network", "Partial partition detected"]),
    (ErrorCode::BootMnesia, &["timeout_waiting_for_tables", "Waiting for Mnesia tables for "]),
    (
        ErrorCode::KhepriLeader,
        &[
            "timeout_waiting_for_leader",
            "timeout_waiting_for_khepri_projections",
            "Khepri cluster could be in minority",
            "metadata store operation timed out",
        ],
    ),
    (ErrorCode::ProbeKill, &["failed liveness probe", "failed startup probe"]),
    (ErrorCode::ForcebootOn, &["Forcing node to start...", "Forcing boot of cluster instance"]),
    (ErrorCode::QqLeaderless, &["cluster_not_formed", "ra: failed to form", "timed out consuming from quorum queue"]),
    (ErrorCode::StoppedQ, &["home node * is down or inaccessible", "process is stopped by supervisor"]),
    (ErrorCode::Certificate, &["certificate_expired", "Certificate Expired", "hostname_check_failed"]),
    (ErrorCode::CredPvc, &["user '*' - invalid credentials", "ACCESS_REFUSED - Login was refused"]),
];

/// The end of the first `Waiting for Mnesia tables`, which a healthy start prints too.
const FIRST_WAIT: &str = "ms, 9 retries left";

/// A known failure, and the first line that shows it.
pub(crate) struct KnownFailure {
    pub(crate) code: ErrorCode,
    pub(crate) line: String,
}

/// Returns the known failures in the text, the most likely cause first.
pub(crate) fn find(text: &str) -> Vec<KnownFailure> {
    // A refused login proves only the refusal, because the client chooses the name of its user.
    let other_events = broker_log::without_refused_logins(text);
    let found = SIGNS.iter().filter_map(|(code, signs)| {
        let text = if *code == ErrorCode::CredPvc { text } else { &other_events };
        let line = signs.iter().find_map(|sign| first_line(text, sign))?;
        Some(KnownFailure { code: *code, line: line.to_owned() })
    });
    found.collect()
}

fn first_line<'a>(text: &'a str, sign: &str) -> Option<&'a str> {
    let (start, end) = sign.split_once('*').unwrap_or((sign, ""));
    text.match_indices(start).find_map(|(at, _)| {
        let rest = text[at..].lines().next()?;
        let line_start = text[..at].rfind('\n').map_or(0, |before| before + 1);
        let is_failure = rest[start.len()..].contains(end) && !rest.contains(FIRST_WAIT);
        is_failure.then(|| text[line_start..at + rest.len()].trim())
    })
}
