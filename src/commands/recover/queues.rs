//! The part of `mqctl recover` that repairs broken queues while all brokers are running.

use anyhow::Result;

use super::print_verdict;
use crate::context::Context;
use crate::diagnosis::health::queue_faults;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::live::credentials;
use crate::live::failed_read::{FailedRead, Read};
use crate::operations::backup::offer;
use crate::operations::recovery::outage::Outage;
use crate::operations::recovery::queues::planner::repair_queues;
use crate::rabbitmq::queues;
use crate::text::mqctl;
use crate::ui::output;
use crate::ui::page::Page;

/// The page lists these problems queue by queue.
const QUEUE_CODES: [ErrorCode; 3] =
    [ErrorCode::QqLeaderless, ErrorCode::QqMembers, ErrorCode::StoppedQ];

pub(crate) fn run(context: &Context, mut outage: Outage, may_empty: bool) -> Result<ExitCode> {
    let Outage { release, state, .. } = &outage;
    let pods = &release.names.pods;

    let reply = context.tools.run(&queues::list(&release.target, &pods[0]))?;
    context.stop_if_interrupted()?;
    let cluster =
        match queues::read(&reply).and_then(|cluster| cluster.require_responses_from(pods)) {
            Ok(cluster) => cluster,
            Err(reason) => {
                let read = FailedRead::new(Read::Other("queues".to_owned()), reason)
                    .hint(mqctl!["doctor", release.profile.name]);
                outage.readings.failed.push(read);
                return Ok(print_verdict(context, &outage));
            }
        };

    let Some(health) = &outage.health else { return Ok(print_verdict(context, &outage)) };
    let Some(mut plan) = repair_queues(release, state, &cluster, health, may_empty)? else {
        return Ok(print_verdict(context, &outage));
    };
    if plan.impact().is_destructive() {
        plan.warnings.extend(offer::restore_instead(release, state));
    }

    let faults = queue_faults::find(&cluster, &state.expected_pods(&release.names));
    let mut page = Page::from("All brokers are running, but repairs are needed:");
    let broker_problems = health.problems.iter().filter(|problem| {
        problem.code != ErrorCode::NotReady && !QUEUE_CODES.contains(&problem.code)
    });
    page.lines(broker_problems.map(|problem| format!("  {}", problem.title)));
    for line in queue_faults::describe_vhosts(&cluster).chain(queue_faults::describe(&faults)) {
        page.line(format!("  {line}"));
    }
    page.blank();
    output::print_status(page);

    context.run_plan(plan.with_secrets(&mut credentials::to_compare(context, release)?.secrets))
}
