//! A stand-in for helm and kubectl, for fast tests of mqctl's logic. It doesn't simulate
//! Kubernetes: every controller has finished its work by the next call.
//!
//! The program is started through a link in `WORLD/bin`, and keeps all of its state in that world:
//!
//! | path | content |
//! |---|---|
//! | `calls` | one line per [`Call`], in the order they started |
//! | `rules/N` | a [`Rule`] that responds instead of the cluster; the first match wins |
//! | `kill/before`, `kill/after` | the pattern or change number at which the caller is killed |
//! | `hold` | a pattern; matching calls block until the file is removed |
//! | `flaky` | `request` or `reply`: what gets lost at the first attempt of every call |
//! | `outage`, `starting` | the API server is unreachable or not ready until the file is removed |
//! | `cluster/date`, `username`, `path-prefix` | the API server's clock, who it takes the user for, and a gateway's path |
//! | `cluster/KIND.NAME` | one object per file |
//! | `cluster/release` | what `helm list` prints |
//! | `cluster/answer.POD`, `probe.POD`, `log.POD`, `previous.POD` | a broker's status, probe output and logs |
//! | `cluster/members` | if it exists, the brokers' responses follow their pods |
//! | `cluster/helper-status.ORDINAL` | the status that a new helper pod gets |
//! | `cluster/denials` | pairs of a pattern for a pod's JSON, and the error for a dry run of such a pod |
//! | `cluster/dry-run.KIND` | the error for a dry run of such an object, until Helm takes over its fields |
//! | `chart/` | what `helm upgrade` puts into the cluster |
//! | `while-held.pod.POD` | what that pod is created as while the hold lists it |
//! | `unread-values` | JSON pointers to the values that the chart ignores |
//! | `deleted` | each object that kubectl was asked to delete |
//! | `revisions` | the StatefulSets' pod template history |
//! | `unforeseen` | calls that the stand-in doesn't recognize |

#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "this is test code"
)]

mod admission;
mod broker;
mod call;
mod cluster;
mod controller;
mod display;
mod helm;
mod kubeconfig;
mod kubectl;
mod lease;
mod logs;
mod membership;
mod proxy;
pub mod status;
mod trial;

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use nix::fcntl::{Flock, FlockArg};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::getppid;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

pub use call::Call;
use cluster::Cluster;

/// The result of a call.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Reply {
    pub code: u8,
    pub stdout: String,
    pub stderr: String,
}

impl Reply {
    fn success(stdout: impl Into<String>) -> Self {
        Self { stdout: stdout.into(), ..Self::default() }
    }

    fn failure(stderr: impl std::fmt::Display) -> Self {
        Self { code: 1, stdout: String::new(), stderr: format!("{stderr}\n") }
    }
}

/// A canned response for calls that match a pattern.
#[derive(Serialize, Deserialize)]
pub struct Rule {
    /// See [`Call::fits`].
    pub pattern: String,
    /// With `None`, the cluster responds as usual but the output is cut off halfway.
    pub reply: Option<Reply>,
    /// How many more calls the rule applies to, or `None` for no limit.
    pub times: Option<usize>,
    /// The rule lies dormant until a call has matched this pattern.
    pub after: Option<String>,
}

pub fn run() -> ExitCode {
    // Don't let Ctrl-C leave a change half done.
    SigSet::from(Signal::SIGINT).thread_block().unwrap();

    let mut call = Call::of_this_process();
    let success_code = call.take_success_code();
    let world = find_world(&call);
    if call.verb() == "proxy" {
        proxy::serve(&world, &call);
        return ExitCode::SUCCESS;
    }

    // These only ask about the local machine, so they stay out of the transcripts.
    let reply = match (call.program.as_str(), &call.words()[..]) {
        ("kubectl", ["config", "view", ..]) => kubeconfig::view(&call),
        ("sysctl", ["-n", "kern.bootsessionuuid"]) => Reply::success("this boot\n"),
        _ => handle(&world, &call),
    };

    // The caller may be gone.
    std::io::stdout()
        .write_all(reply.stdout.as_bytes())
        .and_then(|()| std::io::stdout().flush())
        .ok();
    std::io::stderr().write_all(reply.stderr.as_bytes()).ok();
    logs::stay_if_followed(&world, &call, &reply);

    match success_code {
        Some(code) if reply.code == 0 => code.into(),
        // This is what the real kubectl does over SPDY.
        Some(_) if reply.stderr.starts_with(RESET) => ExitCode::SUCCESS,
        _ => reply.code.into(),
    }
}

const RESET: &str = "error: read tcp: connection reset by peer";
const REFUSED: &str = "Unable to connect to the server: connect: connection refused";

fn handle(world: &Path, call: &Call) -> Reply {
    call.record(world);
    while fs::read_to_string(world.join("hold")).is_ok_and(|pattern| call.fits(&pattern)) {
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    if call.uses_cluster() && world.join("outage").exists() {
        return Reply::failure(REFUSED);
    }

    match lost_part(world, call).as_deref() {
        None => deliver(world, call),
        Some("request") => Reply::failure(REFUSED),
        Some(_) => {
            deliver(world, call);
            Reply::failure(RESET)
        }
    }
}

/// On a flaky link, every other attempt at the same call fails, starting with the first.
fn lost_part(world: &Path, call: &Call) -> Option<String> {
    let part = fs::read_to_string(world.join("flaky")).ok()?;
    let digest = hex::encode(Sha256::digest(call.line() + &call.stdin));
    let marker = world.join(format!("failed-{digest}"));
    if !call.uses_cluster() || fs::remove_file(&marker).is_ok() {
        return None;
    }
    fs::write(marker, "").unwrap();
    Some(part)
}

fn deliver(world: &Path, call: &Call) -> Reply {
    // mqctl makes calls concurrently.
    let _lock =
        lock(world, if call.is_read() { FlockArg::LockShared } else { FlockArg::LockExclusive });

    // A pattern for creating a pod isn't meant for its dry run.
    if call.is_pod_dry_run() {
        return admission::answer(&Cluster::of(world), &call.input());
    }

    kill_caller_if_arranged(&world.join("kill/before"), call);
    let rule = take_rule(world, call);
    if let Some(Rule { reply: Some(reply), .. }) = rule {
        return reply;
    }

    let mut reply = answer(&Cluster::of(world), call);
    if rule.is_some() {
        reply.stdout =
            String::from_utf8_lossy(&reply.stdout.as_bytes()[..reply.stdout.len() / 2]).into();
    }
    kill_caller_if_arranged(&world.join("kill/after"), call);
    reply
}

/// The parent of the `bin` directory where the caller found this program.
fn find_world(call: &Call) -> PathBuf {
    let started_as = PathBuf::from(std::env::args().next().unwrap());
    let path = std::env::var_os("PATH").unwrap_or_default();
    let links = std::env::split_paths(&path).map(|dir| dir.join(&call.program));

    let worlds = [started_as]
        .into_iter()
        .chain(links)
        .filter_map(|link| Some(link.parent()?.parent()?.to_owned()));
    worlds.into_iter().find(|world| world.join("rules").is_dir()).unwrap()
}

fn answer(cluster: &Cluster, call: &Call) -> Reply {
    if call.is_change() {
        kubectl::keep_revisions(cluster);
    }

    let controller = controller::Controller::before(cluster, call);
    let reply = match call.program.as_str() {
        "helm" => helm::answer(cluster, call),
        "kubectl" => kubectl::answer(cluster, call),
        _ => None,
    };
    if let Some(controller) = controller {
        controller.react(cluster, call);
    }
    if let Some(membership) = membership::Membership::read(cluster).filter(|_| call.is_change()) {
        membership.update(cluster, call);
    }

    reply.unwrap_or_else(|| {
        cluster.append_to_world("unforeseen", &format!("{}\n", call.line()));
        Reply { code: 97, ..Reply::failure(format!("stand-in: nobody foresaw: {}", call.line())) }
    })
}

fn lock(dir: &Path, kind: FlockArg) -> Flock<fs::File> {
    Flock::lock(fs::File::open(dir).unwrap(), kind).unwrap()
}

fn take_rule(world: &Path, call: &Call) -> Option<Rule> {
    let _lock = lock(&world.join("rules"), FlockArg::LockExclusive);
    for file in
        (0..).map(|number| world.join(format!("rules/{number}"))).take_while(|file| file.exists())
    {
        let mut rule: Rule = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        if rule.after.take_if(|pattern| call.fits(pattern)).is_some() {
            fs::write(&file, serde_json::to_vec(&rule).unwrap()).unwrap();
        }
        if rule.after.is_some() || rule.times == Some(0) || !call.fits(&rule.pattern) {
            continue;
        }

        if let Some(times) = &mut rule.times {
            *times -= 1;
            fs::write(file, serde_json::to_vec(&rule).unwrap()).unwrap();
        }
        return Some(rule);
    }
    None
}

/// Sends SIGKILL so that mqctl can't clean up, as in a power failure. A number in the file counts
/// down the changes, with 0 meaning the next one.
fn kill_caller_if_arranged(file: &Path, call: &Call) {
    let Ok(text) = fs::read_to_string(file) else { return };
    let is_due = match text.trim().parse::<usize>() {
        Ok(_) if !call.is_change() => false,
        Ok(0) => true,
        Ok(changes) => fs::write(file, (changes - 1).to_string()).map(|()| false).unwrap(),
        Err(_) => call.fits(text.trim_end_matches('\n')),
    };

    // Only one of several concurrent calls manages to remove the file.
    if is_due && fs::remove_file(file).is_ok() {
        kill(getppid(), Signal::SIGKILL).unwrap();
        std::process::exit(137);
    }
}
