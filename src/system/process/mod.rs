//! The only module that spawns child processes. A `CommandSpec` is plain data that never contains a
//! secret, and `CommandRunner` runs it.

use std::time::Duration;

pub use call::{CommandSpec, Program};
pub use output::CommandOutput;
pub(crate) use private_dir::{PrivateDir, PrivateFile};
pub use remote::{Remote, Retry};
pub use runner::CommandRunner;
pub(crate) use server::Server;
pub use spawn::remove_from_env;
pub(crate) use stdin::compress;
pub use stdin::{Stdin, StdinPart, StdinSource};
pub(crate) use user_programs::Output;

mod call;
mod capture;
mod child;
mod exit_status;
mod filtered;
pub(crate) mod guardian;
mod output;
mod pipe;
pub(crate) mod pod_shell;
mod private_dir;
pub(crate) mod recording;
mod remote;
mod runner;
mod server;
mod spawn;
mod stdin;
mod stream;
#[cfg(test)]
mod tests;
mod user_programs;

/// On Ctrl-C, the terminal sends this to child processes too.
const SIGINT: i32 = 2;

/// How often to check whether a call has been abandoned or timed out.
const WAIT_SLICE: Duration = Duration::from_millis(200);

/// In bytes. A program in a pod could print forever, but even the largest definitions export is
/// smaller than this.
const MAX_POD_OUTPUT: u64 = 256 << 20;
const MAX_ERROR_OUTPUT: u64 = 16 << 20;
/// The user's own programs only print secrets. This is above the limit for those, so that callers
/// can tell when it was exceeded.
const MAX_USER_OUTPUT: u64 = 4 << 20;

/// These would give Helm another cluster or identity than kubectl, so Helm never sees them.
pub(crate) const HELM_OVERRIDES: [&str; 8] = [
    "HELM_KUBEAPISERVER",
    "HELM_KUBEASGROUPS",
    "HELM_KUBEASUSER",
    "HELM_KUBECAFILE",
    "HELM_KUBECONTEXT",
    "HELM_KUBEINSECURE_SKIP_TLS_VERIFY",
    "HELM_KUBETLS_SERVER_NAME",
    "HELM_KUBETOKEN",
];
