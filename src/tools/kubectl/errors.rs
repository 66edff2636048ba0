//! Turns the error output of helm and kubectl into a `Failure`: exit code, hints, and the lines that the user sees.

use zeroize::Zeroizing;

use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::tools::process::CommandOutput;

/// The cause of an error that helm or kubectl reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ErrorKind {
    /// Another helm operation on the release is in progress.
    HelmBusy,
    /// The API server or etcd runs, but cannot handle the request at the moment.
    Busy,
    /// The namespace is being deleted and accepts no new objects. The API server reports this as `forbidden`, like a
    /// missing permission.
    NamespaceTerminating,
    /// A quota or a policy of the cluster rejects the object. This may be reported as `forbidden`, too.
    Admission,
    /// The API server cannot reach a node's kubelet, or the kubelet rejects it. Then `exec` and `logs` fail.
    Kubelet,
    /// 401: the credentials of the kube context are invalid or expired.
    Login,
    Forbidden,
    Context,
    /// There is no kube context, so kubectl connects to `localhost:8080`.
    NoContext,
    Unreachable,
    /// The program does not have a flag that mqctl uses: its version is too old.
    TooOld,
    Other,
}

/// The texts that identify each kind, in lower case. The order matters: an error of an earlier kind may also contain
/// texts of a later kind.
const WORDS: [(ErrorKind, &[&str]); 11] = [
    (ErrorKind::HelmBusy, &["another operation (install/upgrade/rollback) is in progress"]),
    (
        ErrorKind::Kubelet,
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
        ErrorKind::Busy,
        &[
            "etcdserver: ",
            "too many requests",
            "try again later",
            "context deadline exceeded",
            "client.timeout exceeded",
            "client rate limiter",
            "timed out waiting for",
            "request timed out",
            "unable to return a response in the time allotted",
            "currently unable to handle the request",
            "service unavailable",
            "the object has been modified",
            "storage is (re)initializing",
            "apiserver is shutting down",
            "leader changed",
            "failed calling webhook",
        ],
    ),
    (ErrorKind::NamespaceTerminating, &["because it is being terminated"]),
    (
        ErrorKind::Admission,
        &[
            "exceeded quota",
            "failed quota",
            "admission webhook",
            "denied the request",
            "denied request",
            "violates podsecurity",
            " usage per ",
        ],
    ),
    (ErrorKind::Login, &["unauthorized", "must be logged in", "asked for the client to provide credentials"]),
    (ErrorKind::Forbidden, &["is forbidden", "forbidden:"]),
    (ErrorKind::NoContext, &["localhost:8080"]),
    (ErrorKind::Context, &["no context exists", "context was not found"]),
    (
        ErrorKind::Unreachable,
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
            "\": eof",
        ],
    ),
    (ErrorKind::TooOld, &["unknown flag: ", "unknown shorthand flag"]),
];

impl ErrorKind {
    fn from_stderr(stderr: &str) -> Self {
        let message = stderr.to_lowercase();
        // In `context "prod" does not exist`, the name separates the two texts.
        if message.contains("context \"") && message.contains("\" does not exist") {
            return Self::Context;
        }
        let has = |(_, words): &&(Self, &[&str])| words.iter().any(|word| message.contains(word));
        WORDS.iter().find(has).map_or(Self::Other, |(kind, _)| *kind)
    }

    fn exit_code(self) -> ExitCode {
        match self {
            Self::HelmBusy | Self::Busy | Self::NamespaceTerminating => ExitCode::TimedOut,
            Self::Admission | Self::Context => ExitCode::Mismatch,
            Self::Forbidden | Self::Login => ExitCode::PermissionDenied,
            Self::Kubelet | Self::NoContext | Self::Unreachable | Self::TooOld => ExitCode::Unreachable,
            Self::Other => ExitCode::Failed,
        }
    }

    fn add_hints(self, failure: Failure, stderr: &str) -> Failure {
        match self {
            Self::HelmBusy => failure.hint("run the same command again in a minute").code(ErrorCode::HelmPending),
            Self::Busy => failure.hint("run the same command again in a moment: it continues where it stopped"),
            Self::NamespaceTerminating => {
                failure.hint("run the same command again when the namespace is gone").code(ErrorCode::Namespace)
            }
            Self::Admission => failure
                .hint("change the profile, or ask an administrator for a larger quota or an exception; then run the same command again")
                .code(ErrorCode::Admission),
            Self::Kubelet => failure.hint(kubelet_hint(stderr)).code(ErrorCode::Unreachable),
            Self::Login => failure
                .hint("the login of the kube context is invalid or expired: log in again, or use another --context")
                .hint("kubectl auth whoami   # shows whether the API server accepts the login"),
            Self::Forbidden => {
                let permission = missing_permission(stderr).map_or_else(String::new, |words| format!(" `{words}`"));
                let hint = format!("ask an administrator for the permission{permission}, or use another --context");
                failure.hint(hint).code(ErrorCode::Rights)
            }
            Self::Context => failure.hint("kubectl config get-contexts").code(ErrorCode::Context),
            Self::NoContext => failure
                .hint("kubectl config use-context NAME   # without a context, kubectl connects to this computer")
                .code(ErrorCode::Unreachable),
            Self::Unreachable => {
                failure.hint("kubectl cluster-info   # does the API server answer?").code(ErrorCode::Unreachable)
            }
            Self::TooOld => failure.hint("mqctl needs helm 3.8 or later and kubectl 1.22 or later: mqctl version"),
            Self::Other => failure,
        }
    }
}

/// Returns the permission that the API server reports as missing, such as `create pods/exec`.
fn missing_permission(stderr: &str) -> Option<String> {
    let (_, rest) = stderr.split_once(" cannot ")?;
    let (verb, rest) = rest.split_once(" resource \"")?;
    Some(format!("{verb} {}", rest.split_once('"')?.0))
}

/// Returns the hint that helps the API server to reach the kubelets again. Certificates, permissions and the network
/// fail with different texts.
fn kubelet_hint(stderr: &str) -> &'static str {
    let message = stderr.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
    if has(&["tls:", "x509", "certificate"]) {
        "kubectl get csr   # approve the kubelets' pending requests: kubectl certificate approve NAME"
    } else if has(&["unauthorized", "forbidden"]) {
        "the API server's user for kubelets needs the ClusterRole `system:kubelet-api-admin`"
    } else {
        "kubectl get nodes   # the API server must reach port 10250 of each node"
    }
}

/// Returns the failure that a single line of error output describes.
pub fn from_error_line(what: &str, line: &str) -> Failure {
    let stderr = line.to_owned();
    from_output(what, &CommandOutput { code: Some(1), stdout: Zeroizing::default(), stderr, timed_out: false })
}

/// Returns the failure for a command that did not succeed. The message quotes the error output of the program.
pub fn from_output(what: &str, reply: &CommandOutput) -> Failure {
    if reply.timed_out {
        return Failure::new(ExitCode::TimedOut, format!("`{what}` did not answer in time"));
    }
    let kind = ErrorKind::from_stderr(&reply.stderr);
    let message = match kind {
        ErrorKind::Admission => admission_message(&reply.stderr),
        ErrorKind::Kubelet => format!("the API server cannot reach the kubelet: {}", last_error_line(reply)),
        ErrorKind::HelmBusy => format!("{}: another helm process is changing this release", last_error_line(reply)),
        _ => last_error_line(reply),
    };
    kind.add_hints(Failure::new(kind.exit_code(), format!("`{what}`: {message}")), &reply.stderr)
}

/// Returns the exit code that fits the error output of helm or kubectl.
pub fn outcome_of(stderr: &str) -> ExitCode {
    ErrorKind::from_stderr(stderr).exit_code()
}

/// Returns the line that says why a program failed, without its `Error:`. It is never more than one line, so that no
/// secret from other lines gets into the message.
pub fn last_error_line(reply: &CommandOutput) -> String {
    if reply.timed_out {
        return "it did not answer in time".to_owned();
    }
    let last = || reply.stderr.lines().rev().find(|line| !line.trim().is_empty());
    let inside = container_error(&reply.stderr).and_then(|message| message.lines().next());
    strip_error_prefix(inside.or_else(last).unwrap_or("it failed without an error message")).to_owned()
}

/// Returns why a program in a container failed, or `None` if kubectl itself failed. `kubectl exec` adds a line with the
/// exit code, and RabbitMQ's CLI writes the reason after `Error:`.
pub fn container_error(stderr: &str) -> Option<&str> {
    let (message, _) = stderr.rsplit_once("command terminated with exit code ")?;
    Some(message.split_once("Error:").map_or(message, |(_, reason)| reason).trim())
}

/// Returns the error output from the refusal on, because a policy may list its requirements on many lines.
/// `CommandRunner` has already masked the secrets that it knows.
fn admission_message(stderr: &str) -> String {
    let refusal = |line: &&str| ErrorKind::from_stderr(line) == ErrorKind::Admission;
    let before = stderr.lines().take_while(|line| !refusal(line)).count();
    let lines: Vec<&str> = stderr.lines().skip(before).filter(|line| !line.trim().is_empty()).collect();
    let rest = lines.iter().skip(1).map(|line| format!("\n  {}", line.trim_end()));
    rest.fold(lines.first().map_or("", |line| strip_error_prefix(line)).to_owned(), |text, line| text + &line)
}

/// Removes the prefixes that helm and kubectl write before every error.
fn strip_error_prefix(line: &str) -> &str {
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
    prefixes.iter().fold(line.trim(), |l, p| l.strip_prefix(p).unwrap_or(l))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    #[test]
    fn maps_error_messages_to_exit_codes() {
        let cases = [
            (
                "The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?",
                ExitCode::Unreachable,
            ),
            (
                "Error: Kubernetes cluster unreachable: Get \"https://x\": dial tcp: lookup x: no such host",
                ExitCode::Unreachable,
            ),
            (
                "Error from server (Forbidden): secrets is forbidden: User \"ci\" cannot list resource \"secrets\"",
                ExitCode::PermissionDenied,
            ),
            ("error: context \"prod\" does not exist", ExitCode::Mismatch),
            ("Error: kube context \"prod\" does not exist", ExitCode::Mismatch),
            ("error: unknown flag: --server-side", ExitCode::Unreachable),
            (
                "Error: services \"q\" is forbidden: unable to create new content in namespace mq because it is being terminated",
                ExitCode::TimedOut,
            ),
            ("Error: pods \"q\" is forbidden: exceeded quota: small, requested: pods=1", ExitCode::Mismatch),
            ("Error: pods \"q\" is forbidden: violates PodSecurity \"restricted:latest\"", ExitCode::Mismatch),
            (
                "Error: services \"q\" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: no",
                ExitCode::Mismatch,
            ),
            ("Error: failed calling webhook \"a\": connect: connection refused", ExitCode::TimedOut),
            ("Error: something else", ExitCode::Failed),
            ("Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress", ExitCode::TimedOut),
            ("Error from server: etcdserver: leader changed", ExitCode::TimedOut),
            ("Error from server: etcdserver: request timed out", ExitCode::TimedOut),
            (
                "Error from server (TooManyRequests): the server has received too many requests and has asked us to try again later",
                ExitCode::TimedOut,
            ),
            (
                "Error from server (ServiceUnavailable): the server is currently unable to handle the request",
                ExitCode::TimedOut,
            ),
            (
                "Error from server (Timeout): the server was unable to return a response in the time allotted, but may still be processing the request",
                ExitCode::TimedOut,
            ),
            (
                "Error from server (Conflict): Operation cannot be fulfilled on statefulsets.apps \"q\": the object has been modified; please apply your changes to the latest version and try again",
                ExitCode::TimedOut,
            ),
            (
                "Error: UPGRADE FAILED: client rate limiter Wait returned an error: context deadline exceeded",
                ExitCode::TimedOut,
            ),
            ("Error: Get \"https://x:6443/api/v1/secrets\": EOF", ExitCode::Unreachable),
            ("Error: Get \"https://x:6443/api\": read tcp a->b: read: connection reset by peer", ExitCode::Unreachable),
            ("Error: Get \"https://x:6443/api\": http2: client connection lost", ExitCode::Unreachable),
            ("Error: Get \"https://x:6443/api\": write tcp a->b: write: broken pipe", ExitCode::Unreachable),
        ];
        for (words, outcome) in cases {
            assert_eq!(outcome_of(words), outcome, "{words}");
        }
    }

    #[test]
    fn suggests_a_fix_for_each_kubelet_error() {
        let cases = [
            ("Error from server: error dialing backend: remote error: tls: internal error", "kubectl get csr"),
            (
                "Error from server: Get \"https://192.0.2.1:10250/containerLogs/a/b/c\": x509: certificate has expired",
                "kubectl get csr",
            ),
            ("Error from server: error dialing backend: dial tcp 192.0.2.1:10250: i/o timeout", "port 10250"),
            ("Error from server: error dialing backend: No agent available", "port 10250"),
            ("error: unable to upgrade connection: Unauthorized", "system:kubelet-api-admin"),
        ];
        for (words, cure) in cases {
            let failure = from_output("kubectl exec", &reply(1, "", words));
            assert!(failure.message.contains("cannot reach the kubelet"), "{words}: {}", failure.message);
            assert!(failure.hints[0].contains(cure), "{words}: {:?}", failure.hints);
            assert_eq!(failure.exit_code, ExitCode::Unreachable, "{words}");
        }
    }

    #[test]
    fn distinguishes_a_failed_login_from_a_missing_permission() {
        let hint = |words: &str| from_output("kubectl get", &reply(1, "", words)).hints.remove(0);
        let expired = "error: You must be logged in to the server (Unauthorized)";
        assert!(hint(expired).contains("log in again"), "{}", hint(expired));
        let refused = "Error from server (Forbidden): pods \"q-0\" is forbidden: User \"ci\" cannot create resource \"pods/exec\" in API group \"\" in the namespace \"mq\"";
        assert!(hint(refused).contains("`create pods/exec`"), "{}", hint(refused));
    }

    #[test]
    fn quotes_the_error_of_a_program_in_a_container() {
        let cases = [
            ("Error:\n{:no_such_user, \"x\"}\n\ncommand terminated with exit code 70", "{:no_such_user, \"x\"}"),
            ("Error: no node\n\nMost common reasons\ncommand terminated with exit code 69", "no node"),
            ("cp: no space left\ncommand terminated with exit code 1", "cp: no space left"),
            ("command terminated with exit code 137\n", "command terminated with exit code 137"),
        ];
        for (stderr, reason) in cases {
            assert_eq!(last_error_line(&reply(1, "", stderr)), reason);
        }
    }

    #[test]
    fn quotes_complete_policy_messages() {
        let message = "Warning: old\nError from server: admission webhook \"p\" denied the request: \n\nlabels:\n  team: wanted\n";
        let text = from_output("kubectl apply", &reply(1, "", message)).message;
        assert_eq!(text, "`kubectl apply`: admission webhook \"p\" denied the request:\n  labels:\n    team: wanted");
    }
}
