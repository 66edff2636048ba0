//! `mqctl ctl NAME -- ARGS`

use std::io::IsTerminal as _;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use zeroize::Zeroizing;

use crate::context::Context;
use crate::engine::{Impact, Plan, Step, Verb};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::observe::permissions::CTL_PERMISSIONS;
use crate::live::observe::{StateQuery, require_permissions_in};
use crate::live::state::{ClusterState, PodState};
use crate::live::{Live, discovery};
use crate::profile::Release;
use crate::system::process::Output;
use crate::system::process::pod_shell;
use crate::text::mqctl;
use crate::text::printable::one_line;
use crate::ui::{output, prompt};
use invocation::Invocation;

mod invocation;

/// What `timeout` exits with after it has stopped the tool.
const TIMED_OUT: ExitCode = ExitCode::OfCommand(124);

/// Run rabbitmqctl or another RabbitMQ CLI tool on a broker
///
/// ARGS are passed to rabbitmqctl, unless they start with rabbitmq-diagnostics, rabbitmq-queues,
/// rabbitmq-streams, rabbitmq-plugins or rabbitmq-upgrade. Input, output and the exit code are
/// passed through. If --timeout expires, the tool is stopped and the exit code is 124.
///
/// Read-only commands run immediately. Safe changes ask for confirmation, and anything else
/// requires the release name. Passwords aren't allowed in ARGS; type them at the prompt, or pass
/// them on standard input.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl ctl prodmq -- list_users                                 run rabbitmqctl
  mqctl ctl prodmq --broker 1 -- rabbitmq-diagnostics status     ask one broker
  mqctl ctl prodmq --yes -- add_user shop < password.txt         pass a password")]
pub struct CtlArgs {
    /// Profile or release name
    pub name: String,
    /// Broker to use, by pod name or number (default: the first one running)
    #[arg(long, value_name = "POD")]
    pub broker: Option<String>,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "ARGS")]
    pub words: Vec<String>,
}

pub(crate) fn run(args: &CtlArgs, context: &Context) -> Result<ExitCode> {
    let invocation = Invocation::parse(&args.words)?;
    let release = discovery::load(context, Some(&args.name))?;
    context.require_tools_for(&release.target)?;
    let state = Live::observe(&context.tools, &StateQuery::new(&release, &CTL_PERMISSIONS))?;
    let release = state.release().clone();
    require_permissions_in(&CTL_PERMISSIONS, &state, &release.target)?;

    let pod = match &args.broker {
        Some(broker) => named_pod(&release, &state, broker)?,
        None => default_pod(&release, &state, invocation.impact())?,
    };
    let limit = release.profile.timeouts.boot;
    let asks_for_password = invocation.reads_password() && std::io::stdin().is_terminal();
    let streams = if asks_for_password { &["--stdin"] } else { stream_flags() };
    let op = exec(&release.target, pod, &invocation, streams, limit);

    // Skip the Lease, so the tools work even while another mqctl process is waiting for a broker.
    let steps = vec![step(&invocation, pod).run(op.clone())];
    let summary = format!("Run {} on {pod}", invocation.tool);
    let plan = Plan { summary, lease: None, ..Plan::new("ctl", &release, &state, steps) };
    if !context.confirm_plan(&plan)? {
        return Ok(ExitCode::Success);
    }

    let mut input = None;
    if asks_for_password {
        let is_new = invocation.command_name() != Some("authenticate_user");
        input = Some(Zeroizing::new(prompt::password(is_new)? + "\n"));
    }

    let runner = context.tools.streaming(&release.target)?;
    let code = runner.run_call_attached(
        op.command(),
        input.as_deref().map(String::as_str),
        output_of(&invocation),
    )?;
    if code == TIMED_OUT {
        output::print_warning(format!(
            "{} was stopped after {}s (--timeout); the broker may still complete the command",
            invocation.tool,
            limit.as_secs()
        ));
    }
    Ok(code)
}

/// Much of the output is client-controlled, so control sequences are stripped. The exceptions are
/// `observer`, which is a full-screen UI, and redirected exports, which must stay intact.
fn output_of(invocation: &Invocation<'_>) -> Output {
    match invocation.command_name() {
        Some("observer") => Output::Unchanged,
        Some("export_definitions") if !std::io::stdout().is_terminal() => Output::Unchanged,
        _ => Output::WithoutControlSequences,
    }
}

fn named_pod<'a>(release: &Release, state: &'a ClusterState, broker: &str) -> Result<&'a str> {
    let name = release.names.pod_named(broker);
    if let Some(pod) = state.pods.iter().find(|pod| pod.name == name && pod.is_running()) {
        return Ok(&pod.name);
    }

    if release.names.pods.iter().any(|pod| pod == name) {
        return Err(not_running(release, format!("the container in `{name}` is not running")));
    }
    let brokers = release.names.pods.join(", ");
    let message = format!("broker `{}` not found: the release has {brokers}", one_line(name));
    Err(Failure::new(ErrorKind::Usage, message).into())
}

/// Only read-only commands prefer a ready broker, because `start_app` must reach the same broker as
/// the preceding `stop_app`.
fn default_pod<'a>(release: &Release, state: &'a ClusterState, impact: Impact) -> Result<&'a str> {
    let running = state.pods.iter().filter(|pod| pod.is_running());
    let best = running.min_by_key(|pod| {
        let is_avoided = impact == Impact::ReadOnly && pod.state != PodState::Ready;
        (is_avoided, pod.ordinal())
    });
    let Some(pod) = best else {
        let message = format!("`{}` has no running brokers", release.target.release);
        return Err(not_running(release, message));
    };

    if let Some(first) = release.names.pods.first().filter(|first| **first != pod.name) {
        output::print_status(format!("Using {} because {first} is not ready", pod.name));
    }
    Ok(&pod.name)
}

fn not_running(release: &Release, message: String) -> anyhow::Error {
    Failure::new(ErrorKind::Unreachable, message)
        .hint(mqctl!["doctor", release.profile.name])
        .into()
}

fn step(invocation: &Invocation<'_>, pod: &str) -> Step {
    let impact = invocation.impact();
    let mut effects = vec![format!("{pod}: {}", invocation.command())];
    if impact.is_destructive() {
        effects.push("This command may lose messages or disconnect clients".into());
    }

    Step::new(impact, Verb::RUN, invocation.tool, "").listed().effects(effects)
}

fn exec(
    target: &Target,
    pod: &str,
    invocation: &Invocation<'_>,
    streams: &[&str],
    limit: Duration,
) -> Op {
    let script =
        pod_shell::one_line(&[include_str!("run_tool.sh"), pod_shell::TIME_LIMIT].concat());
    let seconds = limit.as_secs().to_string();

    let mut args = vec!["exec"];
    args.extend(streams);
    args.extend([pod, "--container", &target.container, "--"]);
    args.extend(["sh", "-c", &script, "sh", &seconds, invocation.tool]);
    args.extend(&invocation.args);
    Op::in_pod(kubectl::call(target, &args))
}

/// A TTY merges stdout with stderr and changes line endings, so don't allocate one when piping.
fn stream_flags() -> &'static [&'static str] {
    if !std::io::stdin().is_terminal() {
        &["--stdin"]
    } else if std::io::stdout().is_terminal() && std::io::stderr().is_terminal() {
        &["--stdin", "--tty"]
    } else {
        // With `--stdin`, kubectl would steal keystrokes from a pager.
        &[]
    }
}
