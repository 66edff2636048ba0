//! Scripts that fill a volume, and that start over if the connection drops.

use anyhow::Result;

use super::mount::{Mount, connection_lost};
use crate::engine::execution::Execution;
use crate::kube::target::Target;
use crate::system::process::CommandSpec;

/// Apart from the volume, this may be the only writable directory in the pod.
const RECEIPT: &str = "/dev/shm/mqctl-receipt";

#[derive(Debug)]
pub(super) struct Restartable {
    pub(super) command: CommandSpec,
    read_receipt: CommandSpec,
    id: String,
}

impl Restartable {
    /// The first argument must identify what the script writes.
    pub(super) fn new(target: &Target, mount: &Mount, script: &str, args: &[&str]) -> Self {
        let variable = format!("MQCTL_RECEIPT={RECEIPT}");
        let shell = ["env", &variable, "sh", "-c", include_str!("restartable.sh"), "sh", script];
        let read = format!("[ ! -e {RECEIPT} ] || cat {RECEIPT}");

        Self {
            command: mount.exec(target, &["--stdin"], &[&shell, args].concat()),
            read_receipt: mount.exec(target, &[], &["sh", "-c", &read]),
            id: args[0].to_owned(),
        }
    }

    /// Passes the command to `attempt` until the script has run to its end. `kubectl exec` can exit
    /// with 0 when its connection drops, so only the receipt proves that.
    pub(super) fn run(
        &self,
        run: &Execution<'_>,
        attempt: &dyn Fn(&CommandSpec) -> Result<()>,
    ) -> Result<()> {
        run.context.tools.retrying(&run.plan.target, &mut || {
            attempt(&self.command)?;
            let receipt = run.require(&self.read_receipt)?;
            if receipt.stdout.trim_end() == self.id { Ok(()) } else { Err(connection_lost()) }
        })
    }
}
