//! The causes of a failed call, the hints for each, and the words by which Helm, kubectl and the
//! network report them.

use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::system::pattern::pattern;
use crate::text::{Command, Text, mqctl, text};

pub(super) const NOT_RESPONDING: &str = "unable to connect to the server: it isn't responding";
pub(super) const EXEC_DENIED: &str = "a policy forbids exec: ";

/// What the result of an attempt says about the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The call succeeded, or got a definite answer.
    Final,
    /// The call failed, and the connection may or may not be to blame.
    Unexplained,
    /// The connection broke, or the server is overloaded.
    Transient,
    /// The server said when to try again.
    Throttled(Duration),
    /// The server rejected the credential.
    Unauthorized,
}

/// The cause of a Helm or kubectl error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// Another Helm operation on the release is in progress.
    HelmBusy,
    /// The API server or etcd is up, but can't handle the request right now.
    Overloaded,
    /// The program's own wait timed out, or someone else changed the object first.
    Busy,
    /// The namespace is being deleted and accepts no new objects. The API server reports this as
    /// `forbidden`, like a missing permission.
    NamespaceTerminating,
    /// A quota or admission policy rejected the object. This can also be reported as `forbidden`.
    Admission,
    /// The object fails validation. If an immutable field changed, the reason is `Forbidden`.
    Invalid,
    /// The API server can't reach a node's kubelet or is rejected by it, which breaks `exec` and
    /// `logs`.
    Kubelet,
    /// HTTP 401: the kube context's credentials are invalid or expired.
    Login,
    Forbidden,
    ExecDenied,
    Context,
    /// There is no kube context, so kubectl connects to `localhost:8080`.
    NoContext,
    Unreachable,
    /// The program has its own temporary directory, as in a snap or a container.
    Sandboxed,
    /// The program is too old to support a flag that mqctl uses.
    TooOld,
    Other,
}

/// The lowercase phrases that identify each cause. Order matters, because an error can also contain
/// phrases from a later entry.
const MARKERS: [(Cause, &[&str]); 15] = [
    (Cause::ExecDenied, &[EXEC_DENIED]),
    (Cause::Sandboxed, &["/mqctl-kubeconfig: no such file", "/mqctl.sock: bind: "]),
    (Cause::HelmBusy, &["another operation (install/upgrade/rollback) is in progress"]),
    (
        Cause::Kubelet,
        &[
            "error dialing backend",
            ":10250",
            "proxy error from",
            "no agent available",
            "unable to upgrade connection: unauthorized",
            "unable to upgrade connection: forbidden",
        ],
    ),
    (
        Cause::Overloaded,
        &[
            "etcdserver: ",
            "too many requests",
            "try again later",
            "client.timeout exceeded",
            "request timed out",
            "unable to return a response in the time allotted",
            "currently unable to handle the request",
            "service unavailable",
            "storage is (re)initializing",
            "apiserver is shutting down",
            "leader changed",
            "failed calling webhook",
        ],
    ),
    (
        Cause::Busy,
        &[
            "context deadline exceeded",
            "client rate limiter",
            "timed out waiting for",
            "the object has been modified",
        ],
    ),
    (Cause::NamespaceTerminating, &["because it is being terminated"]),
    (
        Cause::Admission,
        &[
            "exceeded quota",
            "failed quota",
            "admission webhook",
            "denied the request",
            "denied request",
            "violates podsecurity",
            " usage per ",
            " ratio per ",
        ],
    ),
    (
        Cause::Login,
        &["unauthorized", "must be logged in", "asked for the client to provide credentials"],
    ),
    (Cause::Invalid, &[" is invalid: "]),
    (Cause::Forbidden, &["is forbidden", "forbidden:"]),
    (Cause::NoContext, &["localhost:8080"]),
    (Cause::Context, &["no context exists", "context was not found"]),
    (
        Cause::Unreachable,
        &[
            "unable to connect to the server",
            "cluster unreachable",
            "connection refused",
            "no such host",
            "i/o timeout",
            "was refused - did you specify",
            "no route to host",
            "tls handshake",
            "certificate signed by unknown",
            "unexpected eof",
            "connection reset",
            "connection timed out",
            "connection lost",
            "broken pipe",
            "network is unreachable",
            "server misbehaving",
            "error reading from error stream",
            "error sending request",
            "use of closed network connection",
            "websocket: close",
            "goaway",
            "bad gateway",
            "\": eof",
        ],
    ),
    (Cause::TooOld, &["unknown flag: ", "unknown shorthand flag", "for \"--dry-run\" flag"]),
];

impl Cause {
    pub(super) fn from_stderr(stderr: &str) -> Self {
        // `call.sh` exits with this code when the message comes from the broker, and that message
        // may quote a queue name. A queue named `unauthorized` says nothing about the kube context.
        if stderr.trim_end().ends_with("command terminated with exit code 70") {
            return Self::Other;
        }

        let message = error_lines(stderr).collect::<Vec<_>>().join("\n").to_lowercase();
        // `context "prod" does not exist` has the name in the middle, so it can't be a plain
        // marker.
        if message.contains("context \"") && message.contains("\" does not exist") {
            return Self::Context;
        }

        MARKERS
            .iter()
            .find(|(_, markers)| contains_any(&message, markers))
            .map_or(Self::Other, |(cause, _)| *cause)
    }

    pub(super) fn failure(self, message: &str) -> Failure {
        self.add_hints(Failure::new(self.kind(), message), message)
    }

    pub(super) fn outcome(self) -> Outcome {
        match self {
            Self::Overloaded | Self::Unreachable => Outcome::Transient,
            Self::Login => Outcome::Unauthorized,
            Self::Busy | Self::Kubelet | Self::Other => Outcome::Unexplained,
            Self::HelmBusy
            | Self::NamespaceTerminating
            | Self::Admission
            | Self::Invalid
            | Self::Forbidden
            | Self::ExecDenied
            | Self::Context
            | Self::NoContext
            | Self::Sandboxed
            | Self::TooOld => Outcome::Final,
        }
    }

    pub(super) fn kind(self) -> ErrorKind {
        match self {
            Self::HelmBusy | Self::Overloaded | Self::Busy | Self::NamespaceTerminating => {
                ErrorKind::TimedOut
            }
            Self::Admission | Self::Context => ErrorKind::Mismatch,
            Self::Forbidden | Self::ExecDenied | Self::Login => ErrorKind::PermissionDenied,
            Self::Kubelet
            | Self::NoContext
            | Self::Unreachable
            | Self::Sandboxed
            | Self::TooOld => ErrorKind::Unreachable,
            Self::Invalid | Self::Other => ErrorKind::Failed,
        }
    }

    pub(super) fn add_hints(self, failure: Failure, stderr: &str) -> Failure {
        match self {
            Self::HelmBusy => {
                failure.hint("run the same command again in a minute").code(ErrorCode::HelmPending)
            }
            Self::Overloaded | Self::Busy => failure
                .hint("run the same command again in a moment; it will pick up where it left off"),
            Self::NamespaceTerminating => failure
                .hint("run the same command again once the namespace is gone")
                .code(ErrorCode::Namespace),
            Self::Admission => {
                let hint = "change the profile or ask an administrator for a larger quota or an \
                     exception, then run the same command again";
                failure.hint(hint).code(ErrorCode::Admission)
            }
            Self::Kubelet => failure.hint(kubelet_hint(stderr)).code(ErrorCode::Unreachable),
            Self::Login => {
                let hint = "the kube context's credentials are invalid or expired; log in again or \
                     use a different --context";
                let test = Command::kubectl(["auth", "whoami"])
                    .comment("checks whether the API server accepts your credentials");
                failure.hint(hint).hint(test)
            }
            Self::Forbidden => {
                let permission = match missing_permission(stderr) {
                    Some(name) => format!("the `{name}` permission"),
                    None => "access".to_owned(),
                };
                let hint =
                    format!("ask an administrator for {permission}, or use a different --context");
                failure.hint(hint).code(ErrorCode::Rights)
            }
            Self::ExecDenied => failure
                .hint("ask an administrator for an exception, or use a different --context")
                .code(ErrorCode::Rights),
            Self::Context => failure
                .hint(Command::new(["kubectl", "config", "get-contexts"]))
                .code(ErrorCode::Context),
            Self::NoContext => {
                let hint = Command::new(["kubectl", "config", "use-context", "NAME"])
                    .comment("without a context, kubectl connects to localhost");
                failure.hint(hint).code(ErrorCode::Unreachable)
            }
            Self::Unreachable => {
                let hint = Command::kubectl(["cluster-info"])
                    .comment("checks whether the API server responds");
                failure.hint(hint).code(ErrorCode::Unreachable)
            }
            Self::Sandboxed => failure.hint(
                "if Helm or kubectl runs in a sandbox, use a directory that it can see: \
                 export TMPDIR=\"$HOME\"",
            ),
            Self::TooOld => failure.hint(text![
                "mqctl requires at least Helm 3.13 and kubectl 1.22; check with: ",
                mqctl!["version"].offline()
            ]),
            // This is how kubectl words it. mqctl only applies the immutable fields of a StatefulSet
            // that it has just deleted.
            Self::Invalid
                if stderr.contains("The StatefulSet ")
                    && contains_any(stderr, &["Forbidden", "field is immutable"]) =>
            {
                let hint = "if Argo CD or Flux has just recreated the StatefulSet, pause it and \
                     run the same command again";
                failure.hint(hint).code(ErrorCode::Immutable)
            }
            Self::Invalid | Self::Other => failure,
        }
    }
}

/// Returns the permission that the API server reports as missing, such as `create pods/exec`.
pub(crate) fn missing_permission(stderr: &str) -> Option<String> {
    if let Some(policy) = stderr.strip_prefix(EXEC_DENIED) {
        return Some(format!("create pods/exec ({policy})"));
    }

    let (before, rest) = stderr.split_once(" resource \"")?;
    let (_, verb) = before.rsplit_once(" cannot ")?;
    Some(format!("{verb} {}", rest.split_once('"')?.0))
}

/// Picks a hint depending on whether the kubelet error is about certificates, permissions or the
/// network.
fn kubelet_hint(stderr: &str) -> Text {
    let message = stderr.to_lowercase();
    if contains_any(&message, &["tls:", "x509", "certificate"]) {
        Command::kubectl(["get", "csr"])
            .comment("approve the kubelets' pending requests: kubectl certificate approve NAME")
    } else if contains_any(&message, &["unauthorized", "forbidden"]) {
        "the API server's kubelet client needs the ClusterRole `system:kubelet-api-admin`".into()
    } else {
        Command::kubectl(["get", "nodes"])
            .comment("the API server needs access to port 10250 on every node")
    }
}

pub(super) fn contains_any(message: &str, markers: &[&str]) -> bool {
    markers.iter().any(|marker| message.contains(marker))
}

/// The lines of stderr that may explain a failure. Warnings from the API server, from klog or from
/// a wrapper script never do, whatever words they contain.
pub(crate) fn error_lines(stderr: &str) -> impl DoubleEndedIterator<Item = &str> {
    static WARNING: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^((?i:warning)\b|[IW]\d{4} |level=WARN|Use --debug flag)"));
    stderr.lines().filter(|line| !line.trim().is_empty() && !WARNING.is_match(line))
}

pub(super) fn unreachable(message: &str) -> Failure {
    // Without a context, kubectl falls back to this port.
    let has_no_context = contains_any(message, &["localhost:8080", "127.0.0.1:8080", "[::1]:8080"]);
    if has_no_context { Cause::NoContext } else { Cause::Unreachable }.failure(message)
}
