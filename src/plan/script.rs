//! Renders a plan as a kubectl script. A user who lacks the permissions can give it to an administrator. Pure.

use super::{Action, Condition, Plan, Step};
use crate::terminal::{printable, shell};
use crate::tools::process::{CommandSpec, StdinPart};

/// Returns the script, without a line break at the end.
pub(crate) fn script(plan: &Plan) -> String {
    let mut lines = vec![
        "#!/bin/sh".to_owned(),
        comment(&format!("{}: {}", plan.target.path(), plan.summary)),
        "# Fits the present state of the cluster only: run it soon, and stop if a command fails.".to_owned(),
        "set -eu".to_owned(),
    ];
    for (n, step) in plan.steps.iter().enumerate() {
        lines.push(String::new());
        lines.extend(step_lines(plan, n + 1, step));
    }
    lines.join("\n")
}

fn step_lines(plan: &Plan, number: usize, step: &Step) -> Vec<String> {
    let detail = if step.detail.is_empty() { String::new() } else { format!(": {}", step.detail) };
    let mut lines = vec![comment(&format!("{number}. {} {}{detail}", step.word(), step.title))];
    lines.extend(step.actions.iter().map(|action| command(plan, action)));
    lines
}

fn command(plan: &Plan, action: &Action) -> String {
    match action {
        Action::Run(call) | Action::RepairQueues(call) => with_stdin(call),
        Action::RunIgnoringErrors(call) => format!("{} || true   # may fail", with_stdin(call)),
        Action::Wait(condition) => wait(plan, condition),
        Action::VerifyHealth(expected) => {
            let commands = expected.pods.iter().map(|pod| exec(plan, pod, "rabbitmqctl cluster_status"));
            commands.collect::<Vec<_>>().join("\n")
        }
        Action::CountMessages(pod) | Action::WaitForQueueLeaders(pod) => {
            exec(plan, pod, "rabbitmqctl list_queues name state leader messages")
        }
        _ => "# only mqctl can run this step".to_owned(),
    }
}

/// Returns a shell comment. The text comes from the cluster: a line break in it would end the comment, and the shell
/// would run the rest.
fn comment(text: &str) -> String {
    format!("# {}", printable::escaped(text))
}

/// Returns the command with its input as a here-document. If the input contains secrets, it returns a comment instead.
fn with_stdin(call: &CommandSpec) -> String {
    if has_secret(call) {
        return comment(&format!("run this by hand, because the script contains no secrets: {call}"));
    }
    let text = call.stdin.to_string();
    if text.is_empty() { call.to_string() } else { format!("{call} {}", here_document(&text)) }
}

/// Returns the command line. If the command runs code in a pod, the line alone does not tell what it does, so the code
/// follows as a here-document, with the names of secrets in their place. Manifests and values stay out, because they
/// may contain secrets of a chart; the plan shows their masked differences.
pub(super) fn with_code(call: &CommandSpec) -> String {
    let runs_code = call.args.windows(2).any(|words| words == ["exec", "--stdin"]);
    if runs_code { format!("{call} {}", here_document(&call.stdin.to_string())) } else { call.to_string() }
}

fn has_secret(call: &CommandSpec) -> bool {
    call.stdin.0.iter().any(|part| !matches!(part, StdinPart::Text(_)))
}

/// Returns a here-document. Its end marker does not occur in the text, so no line of the text can end it and start
/// commands.
fn here_document(text: &str) -> String {
    let mut end = "END".to_owned();
    while text.contains(&end) {
        end.push_str("_END");
    }
    format!("<<'{end}'\n{text}\n{end}")
}

fn wait(plan: &Plan, condition: &Condition) -> String {
    let seconds = plan.timeout.as_secs();
    let kubectl = kubectl(plan);
    let pods =
        |pods: &[String]| pods.iter().map(|pod| shell::join([format!("pod/{pod}")])).collect::<Vec<_>>().join(" ");
    let ready = |list: &[String]| {
        let objects = pods(list);
        format!(
            "until {kubectl} get {objects} >/dev/null 2>&1; do sleep 1; done\n{kubectl} wait --for=condition=Ready {objects} --timeout={seconds}s"
        )
    };
    match condition {
        Condition::AllReady => ready(&plan.names.pods),
        Condition::Ready(list) => ready(list),
        Condition::Deleted(list) => format!("{kubectl} wait --for=delete {} --timeout={seconds}s", pods(list)),
        Condition::WaitingForPeers(list) => until_logged(plan, list, "Waiting for Mnesia tables|startup complete"),
        Condition::Booted(list) => until_logged(plan, list, "startup complete"),
        Condition::Completed(pod, timeout) => {
            let seconds = timeout.as_secs();
            format!("{kubectl} wait --for=jsonpath={{.status.phase}}=Succeeded pod/{pod} --timeout={seconds}s")
        }
        Condition::Succeeds(call) | Condition::AcceptedByBootingNode(call) if has_secret(call) => with_stdin(call),
        Condition::Succeeds(call) | Condition::AcceptedByBootingNode(call) if call.stdin.0.is_empty() => {
            format!("until {call}; do sleep 1; done")
        }
        Condition::Succeeds(call) | Condition::AcceptedByBootingNode(call) => {
            format!("until {call} {}\ndo sleep 1; done", here_document(&call.stdin.to_string()))
        }
    }
}

fn until_logged(plan: &Plan, list: &[String], words: &str) -> String {
    let (kubectl, container) = (kubectl(plan), shell::quote(&plan.target.container));
    let one = |pod: &String| {
        let pod = shell::quote(pod);
        format!("until {kubectl} logs {pod} --container {container} --tail 400 | grep -qE '{words}'; do sleep 1; done")
    };
    list.iter().map(one).collect::<Vec<_>>().join("\n")
}

fn exec(plan: &Plan, pod: &str, words: &str) -> String {
    format!("{} {words}", plan.target.exec(pod, &["timeout", "-k", "2", "60"]))
}

fn kubectl(plan: &Plan) -> String {
    plan.target.kubectl(&[])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::process::{Program, StdinPart};

    #[test]
    fn chooses_an_unused_delimiter_for_a_here_document() {
        let text = "a\nEND\nid >PWNED\nEND_END\n: <<'END'";
        let call = CommandSpec::new(Program::Kubectl, ["apply"]).with_stdin(vec![StdinPart::Text(text.to_owned())]);
        assert_eq!(with_stdin(&call), format!("kubectl apply <<'END_END_END'\n{text}\nEND_END_END"));
    }

    #[test]
    fn keeps_a_comment_on_one_line() {
        assert_eq!(comment("start q-0\nid >PWNED"), "# start q-0\\nid >PWNED");
    }
}
