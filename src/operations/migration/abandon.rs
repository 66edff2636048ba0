//! Ends a migration without finishing it. Both releases keep the messages that they have.

use anyhow::Result;

use super::selection::depends_on_shovel;
use super::transfer::ClusterEndpoint;
use super::{endpoint, is_rerouted, new_profile, ready_endpoint};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::engine::report::TaskOutput;
use crate::engine::{Action, Plan, Step, Verb};
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::live::Live;
use crate::live::journal::Migration;
use crate::live::refusals::refusal;
use crate::operations::expose::planner::take_back;
use crate::rabbitmq::inventory::{self, ClusterInventory};
use crate::rabbitmq::shovels::{self, Shovel};
use crate::text::plurals::{count, named};
use crate::text::{Text, mqctl, text};
use crate::ui::page::Page;

/// The migration to end. It can stay open for days, so any other unfinished work comes first.
pub(crate) fn pending(live: &Live) -> Option<&Migration> {
    let has_other_work = live.operation().is_some_and(|kind| kind != OperationKind::Migrate)
        || live.lease.as_ref().is_some_and(|lease| !lease.is_expired)
        || live.release.get().is_some_and(HelmRelease::pending);
    if has_other_work {
        return None;
    }
    live.migration().filter(|mark| !mark.retired)
}

/// One reachable release is enough, because the other one's failure may be the reason to give up.
/// Deleting the shovels' user also closes their connections.
pub(crate) fn plan(context: &Context, live: &Live, mark: &Migration) -> Result<Plan> {
    let release = live.release();
    let (name, to) = (&release.profile.name, &mark.to);

    let new_release = new_profile::load_existing(context, &release.profile, to)?
        .map(|profile| context.release(profile))
        .transpose()?;
    let old = Side::read(context, ready_endpoint(release, live).ok())?;
    let new = Side::read(context, new_release.map(|it| endpoint(&it, &it.names.pods[0])))?;
    require_stoppable(name, old.as_ref(), new.as_ref())?;

    let mut steps = Vec::new();
    let mut warnings = Vec::from_iter(rerouted_warning(live));
    warnings.extend(handed_over_warning(live));
    match &new {
        Some(Side { endpoint, inventory }) if !inventory.shovels.is_empty() => {
            let step = Step::changes(Verb::DELETE, "the shovels", "");
            steps.push(step.run(shovels::delete_shovels().op(&endpoint.target, &endpoint.pod)));
        }
        Some(_) => {}
        None => warnings.push(unreachable(to, "any shovels there will keep failing to log in")),
    }
    match &old {
        Some(Side { endpoint, inventory }) if inventory.has_migration_user => {
            let step = Step::changes(Verb::DELETE, "the shovel user", "");
            steps.push(step.run(shovels::delete_user().op(&endpoint.target, &endpoint.pod)));
        }
        Some(_) => {}
        None => warnings.push(unreachable(name, "it may keep the shovels' read-only user")),
    }
    if let Some(first) = steps.first_mut() {
        first.effects.push("Messages that are in transit may end up in both releases".into());
    }

    let endpoints = old.into_iter().chain(new).map(|side| side.endpoint).collect();
    steps.push(Step::reads(Verb::COUNT, "the messages", "").action(locate_messages(endpoints)));
    steps.push(
        Step::changes(Verb::END, "the migration", "both releases keep their messages")
            .record(&release.target, |journal| journal.migration = None),
    );

    let plan = Plan {
        summary: format!("End the migration to {to}"),
        warnings,
        next_steps: vec![
            format!("Ended the migration. Any messages in {to} have to be consumed there.").into(),
            text!["Once it's empty: ", mqctl!["delete", to].comment("keeps the volumes")],
        ],
        ..Plan::new("abandon", release, live, steps)
    };
    Ok(plan.abandoning())
}

/// A release that responded.
struct Side {
    endpoint: ClusterEndpoint,
    inventory: ClusterInventory,
}

impl Side {
    fn read(context: &Context, endpoint: Option<ClusterEndpoint>) -> Result<Option<Self>> {
        let Some(endpoint) = endpoint else { return Ok(None) };

        let reply = context.tools.run(&inventory::query(&endpoint.target, &endpoint.pod))?;
        context.stop_if_interrupted()?;
        Ok(inventory::read(&reply).map(|inventory| Self { endpoint, inventory }))
    }
}

fn require_stoppable(name: &str, old: Option<&Side>, new: Option<&Side>) -> Result<()> {
    if old.is_none() && new.is_none() {
        let message = "cannot stop the shovels, because neither release responds";
        return Err(refusal(ErrorCode::Migration, message).hint(mqctl!["doctor", name]).into());
    }
    let Some(old) = old.filter(|old| old.inventory.has_migration_user) else { return Ok(()) };

    for queue in old.inventory.transferable_queues().filter(|queue| depends_on_shovel(queue)) {
        if new.is_none_or(|new| new.inventory.shovels.contains(&Shovel::for_queue(queue))) {
            let message = format!(
                "stopping the shovels would delete the auto-delete queue {} and its messages",
                queue.id()
            );
            let hint = "try again once that queue is empty, or has another consumer";
            return Err(refusal(ErrorCode::Migration, &message).hint(hint).into());
        }
    }
    Ok(())
}

fn unreachable(name: &str, consequence: &str) -> Text {
    format!("could not reach {name}, so its messages won't be counted, and {consequence}").into()
}

fn rerouted_warning(live: &Live) -> Option<Text> {
    let service = &live.client_service.as_ref()?.metadata.name;
    let target = live.target();

    is_rerouted(live).then(|| {
        text![
            format!("Service {service} no longer leads to {}. To point it back: ", target.release),
            target.kubectl(&["set", "selector", "service", service, &target.broker_selector])
        ]
    })
}

/// A retirement was interrupted. The Service stays with the new release, which has the messages.
pub(crate) fn handed_over_warning(live: &Live) -> Option<Text> {
    live.migration()?;
    let (service, owner) = (&live.names().external_service, live.external_owner.as_ref()?);
    Some(text![
        format!("Service {service} now belongs to {owner}. To take it back: "),
        take_back(live.release())
    ])
}

/// Counts each release's messages once they've stopped moving.
fn locate_messages(endpoints: Vec<ClusterEndpoint>) -> Action {
    Action::call(move |run| {
        for endpoint in &endpoints {
            let line = describe(&endpoint.name, endpoint.fetch_inventory(run)?.as_ref());
            run.report.output::<Whereabouts>().0.push(line);
        }
        Ok(())
    })
}

fn describe(name: &str, inventory: Option<&ClusterInventory>) -> String {
    let Some(inventory) = inventory else { return format!("{name} did not report its messages") };

    let queues = inventory.non_empty_queues();
    if queues.is_empty() {
        return format!("{name} has no messages in its durable queues");
    }
    let at_least = if inventory.unresponsive_queues().is_empty() { "" } else { "at least " };
    format!("{name} has {at_least}{}: {}", count(inventory.messages(), "message"), named(&queues))
}

#[derive(Default)]
struct Whereabouts(Vec<String>);

impl TaskOutput for Whereabouts {
    fn result(&self) -> Option<Page> {
        let mut page = Page::new();
        page.lines(&self.0);
        Some(page)
    }
}
