//! A broker's volume, as seen through `kubectl exec`.

use std::path::Path;

use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::backup::BrokerCopy;
use crate::system::process::{CommandSpec, Retry, StdinPart, pod_shell};

/// Bytes per second through `kubectl exec`, for estimates. Most networks are faster.
pub(super) const ASSUMED_RATE: u64 = 30 << 20;

/// What it takes to pack, unpack and move a volume's files.
const TOOLS: &str =
    "cat cp env find grep mkdir rm sha256sum sleep sort sync tar tee timeout touch tr";

/// A container with a broker's volume mounted.
#[derive(Clone, Debug)]
pub(crate) struct Mount {
    pub(crate) pod: String,
    pub(super) container: String,
}

impl Mount {
    pub(super) fn exec(&self, target: &Target, flags: &[&str], words: &[&str]) -> CommandSpec {
        let place = [self.pod.as_str(), "--container", &self.container, "--"];
        kubectl::call(target, &[&["exec"], flags, &place, words].concat())
    }

    /// The script must be quick, and safe to run twice.
    pub(crate) fn run_script(&self, target: &Target, script: String) -> Op {
        let script = vec![StdinPart::hidden("script", script)];
        Op::in_pod(kubectl::exec_script(target, &self.pod, &self.container, script))
    }

    /// Fails if the image can't copy volumes. Run it before stopping a broker.
    pub(crate) fn try_tools(&self, target: &Target) -> CommandSpec {
        let script = pod_shell::require_tools(TOOLS) + include_str!("try_tools.sh");
        self.exec(target, &["--stdin"], &["sh", "-s", "try-tools"])
            .with_stdin(vec![StdinPart::hidden("script", script)])
            .with_retry(Retry::Freely)
    }

    /// Writes the archive to stdout. Compressing it in the pod would take seven times as long.
    pub(super) fn pack(&self, target: &Target, copy: &BrokerCopy) -> CommandSpec {
        let mut tar = vec!["tar", "-C", "/", "-cf", "-", &copy.dir[1..]];
        if !Path::new(&copy.flags_file).starts_with(&copy.dir) {
            tar.push(&copy.flags_file[1..]);
        }
        self.exec(target, &[], &tar)
    }
}

/// An error that makes mqctl start the copy over.
pub(super) fn connection_lost() -> anyhow::Error {
    Failure::new(ErrorKind::Unreachable, "the connection was lost during the copy").into()
}
