//! The part of `mqctl recover` for a release whose brokers all run: it repairs the queues that do not.

use anyhow::Result;

use super::recover::print_verdict;
use crate::context::Context;
use crate::doctor::outage::Outage;
use crate::error::exit_code::ExitCode;
use crate::plan::recover::repair_queues::repair_queues;
use crate::recovery::queue_faults;
use crate::terminal::output;
use crate::tools::rabbitmq::queues;
use crate::tools::secret::SecretStore;
use crate::tools::verdict::FailedRead;

pub(super) fn run(context: &Context, mut outage: Outage) -> Result<ExitCode> {
    let Outage { release, state, .. } = &outage;
    let pods = &release.names.pods;
    let reply = context.tools.run(&queues::list(&release.target, &pods[0]), &SecretStore::default())?;
    context.stop_if_interrupted()?;
    let cluster = match queues::read(&reply).and_then(|cluster| cluster.require_answers_of(pods)) {
        Ok(cluster) => cluster,
        Err(reason) => {
            let read = FailedRead::new("queues", reason).hint(format!("mqctl doctor {}", release.profile.name));
            outage.readings.failed.push(read);
            return Ok(print_verdict(context, &outage));
        }
    };
    let timeout = context.timeout_or(release.profile.timeouts.boot);
    let Some(plan) = repair_queues(release, state, &cluster, timeout)? else {
        return Ok(print_verdict(context, &outage));
    };
    let faults = queue_faults::find(&cluster, &state.expected_pods(&release.names));
    let lines: Vec<String> = queue_faults::describe_vhosts(&cluster).chain(queue_faults::describe(&faults)).collect();
    output::print_status(&format!("all brokers run, but queues need a repair\n  {}\n", lines.join("\n  ")));
    context.run_plan(&plan, &mut SecretStore::default())
}
