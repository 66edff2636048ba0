//! Reads the error output of kubectl, and of Helm, which passes on the same errors.

use std::sync::LazyLock;

use regex::Regex;

use crate::error::{ErrorKind, Failure};
use crate::kube::api::error::ApiError;
use crate::kube::api::status::Status;
use crate::kube::cause::{Cause, EXEC_DENIED, Outcome, contains_any, error_lines};
use crate::system::pattern::pattern;
use crate::system::process::CommandOutput;

/// The API server's errors for the objects of a command, in order. Empty if it succeeded.
pub(crate) fn errors(reply: &CommandOutput) -> Vec<ApiError> {
    static START: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^((?i:error)\b|The \S+ .* is invalid)"));

    if reply.success() {
        return Vec::new();
    }
    if reply.timed_out {
        return vec![ApiError::Unavailable(Failure::new(ErrorKind::TimedOut, "it timed out"))];
    }

    // An error may span several lines.
    let mut texts: Vec<String> = Vec::new();
    for line in error_lines(&reply.stderr) {
        match texts.last_mut() {
            _ if START.is_match(line) => texts.push(line.to_owned()),
            Some(text) => *text += &format!("\n{line}"),
            None => {}
        }
    }

    if texts.is_empty() {
        return vec![ApiError::Unavailable(explain(reply))];
    }
    texts.iter().map(|text| from_text(text)).collect()
}

fn from_text(text: &str) -> ApiError {
    static FROM_SERVER: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r#"(?s)^(?:error: e|E)rror from server(?: \((\w+)\))?: (?:error when \w+ "STDIN": )?(.*)"#,
        )
    });

    let status = match FROM_SERVER.captures(text) {
        Some(parts) => Status::printed(parts.get(1).map_or("", |it| it.as_str()), &parts[2]),
        None if text.starts_with("The ") => Status::printed("Invalid", text),
        None => return ApiError::Unavailable(explain(&CommandOutput::failed(text))),
    };
    ApiError::of_change(&status)
}

/// Whether the API server couldn't reach the node of the pod that a command addressed.
pub(crate) fn is_node_unreachable(reply: &CommandOutput) -> bool {
    reply.stderr.contains("error dialing backend")
}

/// Whether the pod that a command addressed is starting or being replaced.
pub(crate) fn is_pod_restarting(reply: &CommandOutput) -> bool {
    let markers = [
        "container not found",
        "from server (NotFound): pods",
        "does not have a host assigned",
        "(ServiceUnavailable)",
    ];
    contains_any(&reply.stderr, &markers)
}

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
pub(in crate::kube) fn explain(reply: &CommandOutput) -> Failure {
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

/// Restates a policy's rejection of `kubectl exec`. It's worded like the rejection of an object, but
/// amounts to a missing permission.
pub(in crate::kube) fn restate_denied_exec(reply: CommandOutput) -> CommandOutput {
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

/// What a failed Helm or kubectl process says about the connection.
pub(in crate::kube) fn outcome_of(reply: &CommandOutput) -> Outcome {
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

pub(in crate::kube) fn outcome_of_error(error: &anyhow::Error) -> Outcome {
    match Cause::from_stderr(&format!("{error:#}")) {
        Cause::Other if crate::error::kind_of(error) == ErrorKind::Unreachable => {
            Outcome::Transient
        }
        cause => cause.outcome(),
    }
}

/// Whether `kubectl exec` certainly failed before it started the program.
pub(in crate::kube) fn was_never_sent(reply: &CommandOutput) -> bool {
    let markers = [
        "Unable to connect to the server",
        "was refused - did you",
        "must be logged in",
        "error dialing backend",
    ];
    container_error(&reply.stderr).is_none() && contains_any(&reply.stderr, &markers)
}

pub fn kind_of(reply: &CommandOutput) -> ErrorKind {
    Cause::from_stderr(&reply.stderr).kind()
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
            assert_eq!(kind_of(&reply(1, "", words)), outcome, "{words}");
        }
    }

    #[test]
    fn reads_one_error_for_each_object() {
        let stderr = "Warning: pods is forbidden\n\
            Error from server (AlreadyExists): error when creating \"STDIN\": secrets \"q\" already exists\n\
            Error from server: admission webhook \"p\" denied the request:\n\n  team: wanted\n";
        let errors = errors(&reply(1, "", stderr));

        assert!(matches!(errors[..], [ApiError::AlreadyExists(_), ApiError::Denied { .. }]));
        assert!(errors[1].message().ends_with("the request: team: wanted"), "{errors:?}");
    }

    #[test]
    fn a_timeout_keeps_its_exit_code() {
        let failure = errors(&CommandOutput::timed_out())[0].failure("kubectl create");
        assert_eq!(failure.kind, ErrorKind::TimedOut);
    }

    #[test]
    fn gives_an_error_the_same_type_as_the_response_does() {
        for (name, (status, stderr)) in crate::kube::api::status::tests::recorded() {
            // Only a dry run gets this error, and never through kubectl.
            if name != "field conflict" {
                let [sent, printed] =
                    [ApiError::of_change(&status), errors(&reply(1, "", &stderr)).remove(0)];
                assert_eq!(
                    std::mem::discriminant(&sent),
                    std::mem::discriminant(&printed),
                    "{name}"
                );
            }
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
        assert_eq!(kind_of(&reply(1, "", &stderr)), ErrorKind::Failed);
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
