//! Boots the copies, and records the result in the repository.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};

use crate::chart::ResourceNames;
use crate::engine::execution::{Execution, timed_out};
use crate::engine::helper_pod::Stage;
use crate::engine::report::TaskOutput as _;
use crate::engine::{Action, Task, wait};
use crate::kube::kubectl;
use crate::kube::objects::pod::Pod;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::logs::LogReader;
use crate::operations::backup::counts::CountComparison;
use crate::operations::backup::manifest::Manifest;
use crate::operations::backup::repository::Backup;
use crate::rabbitmq::backup;
use crate::rabbitmq::log::{events, trusted};
use crate::system::process::StdinPart;
use crate::system::secret::SecretKind;
use crate::system::timestamp::Timestamp;
use crate::text::printable::one_line;

/// Starts the copies in the same order as a restore.
#[derive(Debug)]
pub(crate) struct BootCopies(pub(super) Arc<Backup>);

impl Task for BootCopies {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        self.0.manifest.pods().iter().map(|pod| start(target, pod, "")).collect()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let manifest = &self.0.manifest;
        let hosts = hosts(manifest, &fetch_pods(run)?)?;

        let mut started = 0;
        for size in manifest.start_sequence() {
            for copy in &manifest.copies[started..size] {
                run.require(start(&run.plan.target, &copy.pod, &hosts).command())?;
            }
            await_leaders(run, manifest, size)?;
            started = size;
        }
        Ok(())
    }
}

fn fetch_pods(run: &Execution<'_>) -> Result<Vec<Pod>> {
    Ok(run.context.tools.api(&run.plan.target).list().require()?)
}

/// Builds an `erl_inetrc` that resolves each old node name to its copy, and nothing else.
fn hosts(manifest: &Manifest, pods: &[Pod]) -> Result<String> {
    let mut lines = "{lookup, [file]}.\n".to_owned();
    for copy in &manifest.copies {
        let pod = pods.iter().find(|pod| pod.metadata.name == copy.pod);
        let address = pod.and_then(|pod| pod.status.ip.as_ref()?.parse().ok());

        let numbers = match address.with_context(|| format!("`{}` has no IP address", copy.pod))? {
            IpAddr::V4(address) => address.octets().map(|number| number.to_string()).join(","),
            IpAddr::V6(address) => {
                lines += "{inet6, true}.\n";
                address.segments().map(|number| number.to_string()).join(",")
            }
        };
        let host = copy.node.split_once('@').unwrap_or_default().1;
        lines += &format!("{{host, {{{numbers}}}, [\"{host}\", \"{}\"]}}.\n", copy.pod);
    }
    Ok(lines)
}

/// Writes the files that `boot.sh` is waiting for, unless the broker may already be reading them.
fn start(target: &Target, pod: &str, hosts: &str) -> Op {
    let script = vec![
        StdinPart::Text(format!(
            "set -e; cd /tmp; [ ! -e start ] || exit 0; umask 077; \
             printf '{hosts}' >erl_inetrc; printf "
        )),
        StdinPart::Secret(SecretKind::ErlangCookie),
        StdinPart::Text(" >.erlang.cookie; touch start\n".to_owned()),
    ];
    Op::in_pod(kubectl::exec_script(target, pod, &target.container, script))
}

fn await_leaders(run: &Execution<'_>, manifest: &Manifest, size: usize) -> Result<()> {
    let target = &run.plan.target;

    let answer = wait::until_clear(run, run.plan.timeout, || {
        if let Some(ended) = fetch_pods(run)?.iter().find(|pod| Stage::of(&pod.status).has_ended())
        {
            let name = &ended.metadata.name;
            let log = LogReader::new(&run.context.tools, target).with_lines(2000).read(name);
            let reasons = events::reasons(&trusted::trusted(&log.logs.current)).join("; ");
            bail!("the copy of `{name}` failed to start: {:.600}", one_line(&reasons));
        }

        let call = backup::await_leaders(size);
        Ok(call.ask(&run.context.tools, target, &manifest.newest().pod)?.map(drop))
    })?;
    answer.map_err(|reason| timed_out(reason).into())
}

/// Does nothing if messages were missing.
pub(super) fn mark_verified(backup: Arc<Backup>) -> Action {
    Action::call(move |run| {
        // The repository may be read-only for this user.
        if !run.report.output::<CountComparison>().has_losses()
            && let Err(error) = backup.mark_verified(Timestamp(run.context.now().as_second()))
        {
            run.progress.message(&format!("could not record the result: {error:#}"));
        }
        Ok(())
    })
}
