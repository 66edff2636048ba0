//! Turns Helm and kubectl error output into a `Failure` with a kind, a message and hints.

use std::sync::LazyLock;

use regex::Regex;

use super::connection::Outcome;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::system::pattern::pattern;
use crate::system::process::CommandOutput;
use crate::text::{Command, Text, mqctl, text};

pub(super) const NOT_RESPONDING: &str = "unable to connect to the server: it isn't responding";
const EXEC_DENIED: &str = "a policy forbids exec: ";

/// Builds the error for a failed command, quoting its stderr. `command` is a label such as `kubectl
/// get`.
pub fn from_output(command: &str, reply: &CommandOutput) -> Failure {
    if reply.timed_out {
        return Failure::new(ErrorKind::TimedOut, format!("`{command}` timed out"));
    }

    let failure = explain(reply);
    Failure { message: format!("`{command}`: {}", failure.message), ..failure }
}

/// Like `from_output`, without naming the command.
pub(super) fn explain(reply: &CommandOutput) -> Failure {
    let cause = Cause::from_stderr(&reply.stderr);
    let line = last_error_line(reply);
    let message = match cause {
        Cause::Admission => admission_message(&reply.stderr),
        Cause::Kubelet => format!("the API server cannot reach the kubelet: {line}"),
        Cause::Sandboxed => format!("it can't use mqctl's temporary directory: {line}"),
        Cause::HelmBusy => format!("{line}: another Helm process is changing this release"),
        _ => line,
    };

    cause.add_hints(Failure::new(cause.kind(), message), &reply.stderr)
}

/// Like `from_output`, for a single line of stderr.
pub fn from_error_line(command: &str, line: &str) -> Failure {
    from_output(command, &CommandOutput::failed(line))
}

/// Restates a policy's rejection of `kubectl exec`. It's worded like the rejection of an object, but
/// amounts to a missing permission.
pub(super) fn restate_denied_exec(reply: CommandOutput) -> CommandOutput {
    static DENIAL: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r"(?s)(admission webhook|ValidatingAdmissionPolicy) .* denied (the )?request.*")
    });

    match (DENIAL.find(&reply.stderr), container_error(&reply.stderr)) {
        (Some(denial), None) => {
            let words: Vec<&str> = denial.as_str().split_whitespace().collect();
            CommandOutput::failed(&format!("{EXEC_DENIED}{}", words.join(" ")))
        }
        _ => reply,
    }
}

/// Refuses a change if a policy is among the reasons why brokers couldn't be read. An access review
/// doesn't know about policies.
pub(crate) fn require_exec<'a>(mut reasons: impl Iterator<Item = &'a str>) -> Result<(), Failure> {
    let Some(reason) = reasons.find(|reason| reason.starts_with(EXEC_DENIED)) else {
        return Ok(());
    };
    Err(Failure { unchanged: true, ..Cause::ExecDenied.failure(reason) })
}

/// The error for an HTTP 403.
pub(crate) fn forbidden(command: &str, message: &str) -> Failure {
    Cause::Forbidden.failure(&format!("`{command}`: {message}"))
}

pub(super) fn unreachable(message: &str) -> Failure {
    // Without a context, kubectl falls back to this port.
    let has_no_context = contains_any(message, &["localhost:8080", "127.0.0.1:8080", "[::1]:8080"]);
    if has_no_context { Cause::NoContext } else { Cause::Unreachable }.failure(message)
}

/// Interprets any other HTTP error from the API server.
pub(super) fn from_status(code: u16, message: &str) -> (Failure, Outcome) {
    let cause = match (code, Cause::from_stderr(message)) {
        (401, _) => Cause::Login,
        (_, Cause::Kubelet) => Cause::Kubelet,
        (429 | 500.., _) => Cause::Overloaded,
        (_, cause) => return (cause.failure(message), Outcome::Final),
    };
    (cause.failure(message), cause.outcome())
}

/// What a failed Helm or kubectl process says about the connection.
pub(super) fn outcome_of(reply: &CommandOutput) -> Outcome {
    // An exit code from the container proves that the connection held until the end.
    if container_error(&reply.stderr).is_some() {
        return Outcome::Final;
    }
    // On GKE and AKS, the tunnel to the nodes comes back later than the API server.
    if contains_any(&reply.stderr, &["No agent available", "error dialing backend: EOF"]) {
        return Outcome::Transient;
    }
    Cause::from_stderr(&reply.stderr).outcome()
}

pub(super) fn outcome_of_error(error: &anyhow::Error) -> Outcome {
    match Cause::from_stderr(&format!("{error:#}")) {
        Cause::Other if crate::error::kind_of(error) == ErrorKind::Unreachable => {
            Outcome::Transient
        }
        cause => cause.outcome(),
    }
}

/// Whether `kubectl exec` certainly failed before it started the program.
pub(super) fn was_never_sent(reply: &CommandOutput) -> bool {
    let markers = [
        "Unable to connect to the server",
        "was refused - did you",
        "must be logged in",
        "error dialing backend",
    ];
    container_error(&reply.stderr).is_none() && contains_any(&reply.stderr, &markers)
}

/// The lines of stderr that may explain a failure. Warnings from the API server, from klog or from
/// a wrapper script never do, whatever words they contain.
pub(crate) fn error_lines(stderr: &str) -> impl DoubleEndedIterator<Item = &str> {
    static WARNING: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^((?i:warning)\b|[IW]\d{4} |level=WARN|Use --debug flag)"));
    stderr.lines().filter(|line| !line.trim().is_empty() && !WARNING.is_match(line))
}

pub fn kind_of(stderr: &str) -> ErrorKind {
    Cause::from_stderr(stderr).kind()
}

/// Returns the line that explains why a program failed, without the `Error:` prefix. Sticking to
/// one line keeps secrets on other lines out of the message.
pub fn last_error_line(reply: &CommandOutput) -> String {
    if reply.timed_out {
        return "the command timed out".to_owned();
    }

    let container_line = container_error(&reply.stderr).and_then(|message| message.lines().next());
    let last_line = error_lines(&reply.stderr).next_back();
    let line =
        container_line.or(last_line).unwrap_or("the command failed without an error message");
    strip_error_prefix(line).to_owned()
}

/// Returns why a program in a container failed, or `None` if kubectl itself failed. `kubectl exec`
/// adds a line with the exit code, and RabbitMQ's CLI writes the reason after `Error:`.
pub fn container_error(stderr: &str) -> Option<&str> {
    let (message, _) = stderr.rsplit_once("command terminated with exit code ")?;
    Some(message.split_once("Error:").map_or(message, |(_, reason)| reason).trim())
}

/// The cause of a Helm or kubectl error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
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
    fn from_stderr(stderr: &str) -> Self {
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

    fn failure(self, message: &str) -> Failure {
        self.add_hints(Failure::new(self.kind(), message), message)
    }

    fn outcome(self) -> Outcome {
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

    fn kind(self) -> ErrorKind {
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

    fn add_hints(self, failure: Failure, stderr: &str) -> Failure {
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
                if stderr.contains("The StatefulSet ") && stderr.contains("Forbidden") =>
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

fn contains_any(message: &str, markers: &[&str]) -> bool {
    markers.iter().any(|marker| message.contains(marker))
}

/// Returns stderr from the rejection onward, because a policy may list its requirements over
/// several lines. `CommandRunner` has already masked known secrets.
fn admission_message(stderr: &str) -> String {
    let mut lines = stderr
        .lines()
        .skip_while(|line| Cause::from_stderr(line) != Cause::Admission)
        .filter(|line| !line.trim().is_empty());

    let mut message = strip_error_prefix(lines.next().unwrap_or_default()).to_owned();
    for line in lines {
        message += "\n  ";
        message += line.trim_end();
    }
    message
}

/// Strips the prefixes that Helm and kubectl put on every error.
pub(crate) fn strip_error_prefix(line: &str) -> &str {
    let prefixes = [
        "Error: ",
        "error: ",
        "Error from server: ",
        "Error from server (Forbidden): ",
        "Error from server (NotFound): ",
        "Error from server (BadRequest): ",
        "Error from server ",
        "* ",
    ];
    prefixes.iter().fold(line.trim(), |rest, prefix| rest.strip_prefix(prefix).unwrap_or(rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn maps_error_messages_to_kinds() {
        let cases = [
            (
                "The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?",
                ErrorKind::Unreachable,
            ),
            (
                "Error: Kubernetes cluster unreachable: Get \"https://x\": dial tcp: lookup x: no such host",
                ErrorKind::Unreachable,
            ),
            (
                "Error from server (Forbidden): secrets is forbidden: User \"ci\" cannot list resource \"secrets\"",
                ErrorKind::PermissionDenied,
            ),
            ("error: context \"prod\" does not exist", ErrorKind::Mismatch),
            ("Error: kube context \"prod\" does not exist", ErrorKind::Mismatch),
            ("error: unknown flag: --server-side", ErrorKind::Unreachable),
            (
                "Error: services \"q\" is forbidden: unable to create new content in namespace mq because it is being terminated",
                ErrorKind::TimedOut,
            ),
            (
                "Error: pods \"q\" is forbidden: exceeded quota: small, requested: pods=1",
                ErrorKind::Mismatch,
            ),
            (
                "Error: pods \"q\" is forbidden: violates PodSecurity \"restricted:latest\"",
                ErrorKind::Mismatch,
            ),
            (
                "Error: services \"q\" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: no",
                ErrorKind::Mismatch,
            ),
            (
                "Error: failed calling webhook \"a\": connect: connection refused",
                ErrorKind::TimedOut,
            ),
            ("Error: something else", ErrorKind::Failed),
            (
                "Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress",
                ErrorKind::TimedOut,
            ),
            ("Error from server: etcdserver: leader changed", ErrorKind::TimedOut),
            ("Error from server: etcdserver: request timed out", ErrorKind::TimedOut),
            (
                "Error from server (TooManyRequests): the server has received too many requests and has asked us to try again later",
                ErrorKind::TimedOut,
            ),
            (
                "Error from server (ServiceUnavailable): the server is currently unable to handle the request",
                ErrorKind::TimedOut,
            ),
            (
                "Error from server (Timeout): the server was unable to return a response in the time allotted, but may still be processing the request",
                ErrorKind::TimedOut,
            ),
            (
                "Error from server (Conflict): Operation cannot be fulfilled on statefulsets.apps \"q\": the object has been modified; please apply your changes to the latest version and try again",
                ErrorKind::TimedOut,
            ),
            (
                "Error: UPGRADE FAILED: client rate limiter Wait returned an error: context deadline exceeded",
                ErrorKind::TimedOut,
            ),
            ("Error: Get \"https://x:6443/api/v1/secrets\": EOF", ErrorKind::Unreachable),
            (
                "Error: Get \"https://x:6443/api\": read tcp a->b: read: connection reset by peer",
                ErrorKind::Unreachable,
            ),
            (
                "Error: Get \"https://x:6443/api\": http2: client connection lost",
                ErrorKind::Unreachable,
            ),
            (
                "Error: Get \"https://x:6443/api\": write tcp a->b: write: broken pipe",
                ErrorKind::Unreachable,
            ),
        ];
        for (words, outcome) in cases {
            assert_eq!(kind_of(words), outcome, "{words}");
        }
    }

    #[test]
    fn suggests_a_fix_for_each_kubelet_error() {
        let cases = [
            (
                "Error from server: error dialing backend: remote error: tls: internal error",
                "get csr",
            ),
            (
                "Error from server: Get \"https://192.0.2.1:10250/containerLogs/a/b/c\": x509: certificate has expired",
                "get csr",
            ),
            (
                "Error from server: error dialing backend: dial tcp 192.0.2.1:10250: i/o timeout",
                "port 10250",
            ),
            ("Error from server: error dialing backend: No agent available", "port 10250"),
            ("error: unable to upgrade connection: Unauthorized", "system:kubelet-api-admin"),
        ];
        for (words, fix) in cases {
            let failure = from_output("kubectl exec", &reply(1, "", words));
            assert!(
                failure.message.contains("cannot reach the kubelet"),
                "{words}: {}",
                failure.message
            );
            assert!(failure.hints[0].to_string().contains(fix), "{words}: {:?}", failure.hints);
            assert_eq!(failure.kind, ErrorKind::Unreachable, "{words}");
        }
    }

    #[test]
    fn distinguishes_a_failed_login_from_a_missing_permission() {
        let hint =
            |words: &str| from_output("kubectl get", &reply(1, "", words)).hints[0].to_string();
        let expired = "error: You must be logged in to the server (Unauthorized)";
        assert!(hint(expired).contains("log in again"), "{}", hint(expired));

        let refused = "Error from server (Forbidden): pods \"q-0\" is forbidden: User \"ci\" cannot create resource \"pods/exec\" in API group \"\" in the namespace \"mq\"";
        assert!(hint(refused).contains("`create pods/exec`"), "{}", hint(refused));
    }

    #[test]
    fn quotes_the_error_of_a_program_in_a_container() {
        let cases = [
            (
                "Error:\n{:no_such_user, \"x\"}\n\ncommand terminated with exit code 70",
                "{:no_such_user, \"x\"}",
            ),
            (
                "Error: no node\n\nMost common reasons\ncommand terminated with exit code 69",
                "no node",
            ),
            ("cp: no space left\ncommand terminated with exit code 1", "cp: no space left"),
            ("command terminated with exit code 137\n", "command terminated with exit code 137"),
        ];
        for (stderr, reason) in cases {
            assert_eq!(last_error_line(&reply(1, "", stderr)), reason);
        }
    }

    #[test]
    fn does_not_mistake_a_queue_name_for_a_kubernetes_error() {
        let sentence = "Error: 2 queues still need this broker, such as `/ orders.unauthorized`";
        let stderr = format!("{sentence}\ncommand terminated with exit code 70\n");
        assert_eq!(kind_of(&stderr), ErrorKind::Failed);
    }

    #[test]
    fn quotes_complete_policy_messages() {
        let message = "Warning: old\n\
                       Error from server: admission webhook \"p\" denied the request: \n\n\
                       labels:\n  team: wanted\n";
        let text = from_output("kubectl apply", &reply(1, "", message)).message;
        assert_eq!(
            text,
            "`kubectl apply`: admission webhook \"p\" denied the \
             request:\n  labels:\n    team: wanted"
        );
    }
}
