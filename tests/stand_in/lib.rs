//! A stand-in for helm and kubectl, for fast tests of mqctl's logic. It doesn't simulate
//! Kubernetes: every controller has finished its work by the next call.
//!
//! The program is started through a link in `WORLD/bin`, and keeps all of its state in that world:
//!
//! | path | content |
//! |---|---|
//! | `calls/N` | each [`Call`], in the order they started |
//! | `rules/N` | a [`Rule`] that responds instead of the cluster; the first match wins |
//! | `kill/before`, `kill/after` | the pattern or change number at which the caller is killed |
//! | `hold` | a pattern; matching calls block until the file is removed |
//! | `cluster/KIND.NAME` | one object per file |
//! | `cluster/release` | what `helm list` prints |
//! | `cluster/answer.POD`, `probe.POD`, `log.POD`, `previous.POD` | a broker's status, probe output and logs |
//! | `chart/` | what `helm upgrade` puts into the cluster |
//! | `revisions` | the StatefulSets' pod template history |
//! | `unforeseen` | calls that the stand-in doesn't recognize |

#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "this is test code"
)]

mod broker;
mod call;
mod cluster;
mod display;
mod helm;
mod kubectl;
mod lease;
mod logs;

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use nix::fcntl::{Flock, FlockArg};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::getppid;
use serde::{Deserialize, Serialize};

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
}

pub fn run() -> ExitCode {
    // Don't let Ctrl-C leave a change half done.
    SigSet::from(Signal::SIGINT).thread_block().unwrap();

    let call = Call::of_this_process();
    let world = find_world(&call);
    call.record(&world);

    while fs::read_to_string(world.join("hold")).is_ok_and(|pattern| call.fits(&pattern)) {
        std::thread::sleep(std::time::Duration::from_millis(50));
    }

    // mqctl makes calls concurrently.
    let lock =
        lock(&world, if call.is_read() { FlockArg::LockShared } else { FlockArg::LockExclusive });

    kill_caller_if_arranged(&world.join("kill/before"), &call);
    let reply = match take_rule(&world, &call) {
        Some(Rule { reply: Some(reply), .. }) => reply,
        rule => {
            let mut reply = answer(&Cluster::of(&world), &call);
            if rule.is_some() {
                reply.stdout =
                    String::from_utf8_lossy(&reply.stdout.as_bytes()[..reply.stdout.len() / 2])
                        .into();
            }
            kill_caller_if_arranged(&world.join("kill/after"), &call);
            reply
        }
    };
    drop(lock);

    // The caller may be gone.
    std::io::stdout()
        .write_all(reply.stdout.as_bytes())
        .and_then(|()| std::io::stdout().flush())
        .ok();
    std::io::stderr().write_all(reply.stderr.as_bytes()).ok();
    logs::stay_if_followed(&world, &call, &reply);
    reply.code.into()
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

    let reply = match call.program.as_str() {
        "helm" => helm::answer(cluster, call),
        "kubectl" => kubectl::answer(cluster, call),
        _ => None,
    };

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
        if rule.times == Some(0) || !call.fits(&rule.pattern) {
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
