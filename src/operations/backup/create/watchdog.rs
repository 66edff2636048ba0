//! Makes stopped brokers start again by themselves if mqctl disappears. See `mqctl_watchdog.erl`.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use anyhow::Result;

use crate::chart::ResourceNames;
use crate::engine::Task;
use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::operations::backup::delays::Holds;
use crate::operations::backup::repository::Backup;
use crate::rabbitmq::backup::{arm_watchdog, renew_watchdog};
use crate::system::secret::SecretStore;

/// Covers the two-minute outage that mqctl waits out, plus the renewals before and after it.
const TIMEOUT: Duration = Duration::from_secs(180);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(15);

/// Arms a watchdog in each of these pods, and keeps renewing them in the background.
#[derive(Debug)]
pub(super) struct ArmWatchdogs {
    pub(super) backup: Arc<Backup>,
    pub(super) pods: Vec<String>,
}

/// The renewals end when this is dropped: at the next broker's turn, or at the end of the run.
struct Renewals {
    _sender: mpsc::Sender<()>,
}

impl TaskOutput for Renewals {}

impl Task for ArmWatchdogs {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        let Backup { entry, manifest, .. } = &*self.backup;
        let holds = Holds::new(manifest);

        let arm = |pod: &String| {
            // One broker releases the virtual hosts for the whole cluster.
            let releases_vhosts = manifest.is_cold && *pod == manifest.newest().pod;
            let order = if releases_vhosts { holds.order() } else { None };
            arm_watchdog(entry.id.as_str(), TIMEOUT, order.as_ref()).op(target, pod)
        };
        self.pods.iter().map(arm).collect()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let (tools, target) = (run.context.tools.clone(), run.plan.target.clone());
        let (renew, pods) = (renew_watchdog(self.backup.entry.id.as_str()), self.pods.clone());

        let (sender, dropped) = mpsc::channel();
        run.report.set(Renewals { _sender: sender });
        thread::spawn(move || {
            while dropped.recv_timeout(RENEWAL_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                // The check after each copy finds out if too many of these have failed.
                renew.ask_each(&tools, &target, &pods, &SecretStore::default()).ok();
            }
        });

        for arm in self.ops(&run.plan.target, &run.plan.names) {
            run.require(arm.command())?;
        }
        Ok(())
    }
}
