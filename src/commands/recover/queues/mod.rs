//! The part of `mqctl recover` for a release whose brokers all run: it repairs the queues that do
//! not.

use anyhow::Result;

use super::outage::Outage;
use super::print_verdict;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::rabbitmq::queues;
use crate::release::verdict::FailedRead;
use crate::system::secret::SecretStore;
use crate::text::mqctl;
use crate::ui::output;
use crate::ui::page::Page;
use planner::repair_queues;

pub(crate) mod check;
pub mod faults;
pub mod planner;
mod repair;

pub(crate) fn run(context: &Context, mut outage: Outage) -> Result<ExitCode> {
    let Outage { release, state, .. } = &outage;
    let pods = &release.names.pods;

    let reply =
        context.tools.run(&queues::list(&release.target, &pods[0]), &SecretStore::default())?;
    context.stop_if_interrupted()?;
    let cluster = match queues::read(&reply).and_then(|cluster| cluster.require_answers_of(pods)) {
        Ok(cluster) => cluster,
        Err(reason) => {
            let read =
                FailedRead::new("queues", reason).hint(mqctl!["doctor", release.profile.name]);
            outage.readings.failed.push(read);
            return Ok(print_verdict(context, &outage));
        }
    };

    let timeout = context.timeout_or(release.profile.timeouts.boot);
    let Some(plan) = repair_queues(release, state, &cluster, timeout)? else {
        return Ok(print_verdict(context, &outage));
    };

    let faults = faults::find(&cluster, &state.expected_pods(&release.names));
    let mut page = Page::from("all brokers run, but queues need a repair");
    for line in faults::describe_vhosts(&cluster).chain(faults::describe(&faults)) {
        page.line(format!("  {line}"));
    }
    page.blank();
    output::print_status(page);

    context.run_plan(&plan, &mut SecretStore::default())
}
