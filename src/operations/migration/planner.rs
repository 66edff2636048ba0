//! Plans a side-by-side migration to a new release with a different chart. mqctl installs the new
//! release, imports the old one's definitions, and then drains the old queues with shovels.

use std::path::PathBuf;

use anyhow::ensure;

use super::fetch_inventory;
use super::selection::{Selection, consumers};
use super::transfer::{ClusterEndpoint, StartShovels, TransferCheck, TransferStage};
use crate::chart;
use crate::definitions::harm::{CutOff, Harm};
use crate::definitions::queue_types::QueueTypes;
use crate::definitions::{DefinitionsFile, ImportPurpose, OtherPasswords};
use crate::diagnosis::finding::Fix;
use crate::engine::{Action, AdditionalLease, Impact, LeaseRequest, Plan, PlanNotes, Step, Verb};
use crate::kube::target::{Origin, Target};
use crate::live::journal::Migration;
use crate::operations::definitions::backup::SaveDefinitions;
use crate::operations::definitions::import;
use crate::operations::definitions::tasks::verify_definitions;
use crate::operations::profile_file::about;
use crate::operations::profile_file::create::{self, ProfileFiles};
use crate::profile::Profile;
use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::queues::Queue;
use crate::rabbitmq::shovels;
use crate::system::units::format_duration;
use crate::text::plurals::{count, named};
use crate::text::{Text, mqctl, text};

/// How a migration changes queue types.
pub struct QueueChange {
    pub types: QueueTypes,
    /// The number of queues that become quorum queues.
    pub converted: usize,
    pub warnings: Vec<String>,
    /// How the queues could come to drop messages. These need the release name.
    pub losses: Vec<String>,
}

impl QueueChange {
    pub fn keeping(types: QueueTypes, losses: Vec<String>) -> Self {
        Self { types, converted: 0, warnings: Vec::new(), losses }
    }
}

pub struct MigrationInput<'a> {
    /// The migration recorded on the old release, if any.
    pub mark: Option<&'a Migration>,
    pub old: ClusterEndpoint,
    /// The old broker is in a Deployment, which mqctl doesn't stop.
    pub is_deployment: bool,
    /// The old client Service no longer leads to the old brokers.
    pub is_rerouted: bool,
    /// How the old release could get a profile, if it could then switch charts in place.
    pub way_in_place: Option<Fix>,
    pub new: ClusterEndpoint,
    /// The new release's profile.
    pub profile: &'a Profile,
    /// The Service that external clients use to reach the old release.
    pub external: Option<&'a str>,
    /// The old release's Lease, which keeps other mqctl processes from changing it while messages
    /// are moving.
    pub lease: AdditionalLease,
    pub old_inventory: &'a ClusterInventory,
    /// `None` until the new release is fully installed.
    pub new_inventory: Option<&'a ClusterInventory>,
    /// The new profile, if it has to be written.
    pub files: Option<ProfileFiles<'a>>,
    /// The remaining steps to install the new release.
    pub install: Plan,
    pub queues: QueueChange,
    pub purpose: ImportPurpose,
    /// Definitions missing from the new release.
    pub missing: &'a [String],
    /// How the import would affect clients that have already moved to the new release.
    pub(crate) cut_offs: &'a [CutOff],
    /// Where to save the old release's definitions.
    pub backup: PathBuf,
}

impl MigrationInput<'_> {
    /// Returns whether the old release still has messages or clients, or whether the shovels or
    /// their user still exist.
    fn has_work_left(&self) -> bool {
        !self.old_inventory.is_unused() || has_shovels(self.old_inventory, self.new_inventory)
    }

    fn has_old_profile(&self) -> bool {
        self.old.target.origin == Origin::Profile
    }

    fn check(&self, stage: TransferStage) -> Action {
        TransferCheck { old: self.old.clone(), new: self.new.clone(), stage }.into()
    }
}

/// Plans a migration, or the rest of an interrupted one.
///
/// # Errors
/// A different profile already exists at the new profile's path.
pub fn migrate(input: MigrationInput<'_>) -> anyhow::Result<Plan> {
    let mut preparation = Vec::new();
    if let Some(files) = &input.files {
        // Write the `.gitignore` rule first. If mqctl is killed in between, the next run still
        // writes the profile, but once the profile exists it would never add the rule.
        preparation.extend(create::write_rule(files));
        preparation.extend(create::write_profile(files)?);
    }
    preparation.extend(input.install.steps.iter().cloned());

    let import = import_definitions(&input);
    let is_complete = !input.has_work_left() && input.old_inventory.immovable().is_none();
    if is_complete && preparation.is_empty() && import.is_none() {
        return Ok(plan(input, Vec::new()));
    }

    let mut steps = vec![count_messages(&input)];
    steps.extend(preparation);
    steps.extend(mark(&input));
    steps.extend(import);

    let selection = select_queues(&input);
    steps.extend(stop_shovels(&input, &selection.stop));
    steps.extend(create_shovels(&input, &selection));
    steps.push(wait_until_moved(&input, &selection));
    if input.has_work_left() {
        steps.push(finish(&input));
    }
    steps.extend(count_left_behind(&input));
    Ok(plan(input, steps))
}

fn select_queues<'a>(input: &MigrationInput<'a>) -> Selection<'a> {
    if input.old_inventory.is_unused() {
        return Selection::default();
    }
    let mut selection = Selection::of(input.old_inventory, input.new_inventory);

    // A shovel that has lost its connection can't get it back through a rerouted Service.
    if input.is_rerouted {
        for queue in selection.keep.extract_if(.., |queue| consumers(queue) == 0) {
            selection.stop.push(queue);
            selection.start.push(queue);
        }
    }
    selection
}

/// An empty stream may get messages while the migration runs.
fn count_left_behind(input: &MigrationInput<'_>) -> Option<Step> {
    let old = input.old_inventory;
    let step = Step::reads(Verb::COUNT, "the messages that can't be moved", "");
    (!old.streams().is_empty() || old.immovable().is_some())
        .then(|| step.action(input.check(TransferStage::LeftBehind)))
}

fn count_messages(input: &MigrationInput<'_>) -> Step {
    let inventory = input.old_inventory;
    let detail = format!(
        "{}: {}, {}, {}",
        input.old.name,
        count(inventory.queues.len(), "queue"),
        count(inventory.messages(), "message"),
        count(inventory.clients.as_ref().map_or(0, Vec::len), "client")
    );

    Step::reads(Verb::COUNT, "the messages", detail)
        .listed()
        .action(input.check(TransferStage::Count { both: input.new_inventory.is_some() }))
}

fn mark(input: &MigrationInput<'_>) -> Option<Step> {
    let old = &input.old.name;
    let new = &input.new.name;
    let mark =
        Migration { to: new.clone(), retired: false, to_quorum: input.queues.types.converts() };
    if input.mark == Some(&mark) {
        return None;
    }

    let detail = format!("so that it can't be deleted until its messages are in {new}");
    let step = Step::changes(Verb::MARK, format!("{old} as migrating"), detail);
    let step =
        step.record(&input.old.target, move |journal| journal.migration = Some(mark.clone()));
    Some(step.internal())
}

fn import_definitions(input: &MigrationInput<'_>) -> Option<Step> {
    let missing = input.missing;
    if input.new_inventory.is_some() && missing.is_empty() {
        return None;
    }

    let definitions = DefinitionsFile {
        file: input.backup.clone(),
        excluded_user: input.new.user.clone(),
        managed_users: Vec::new(),
        purpose: input.purpose,
        only: None,
        queue_types: input.queues.types,
        other_passwords: OtherPasswords::Restore,
    };
    let subject = if missing.is_empty() {
        "users, queues, policies and bindings".to_owned()
    } else {
        named(missing)
    };

    let detail = format!("{subject} from {}; saved to {}", input.old.name, input.backup.display());
    let (impact, detail) = match Harm::of(false, input.cut_offs) {
        Some(harm) => (harm.impact(), format!("{detail}; {harm}")),
        None => (Impact::Modifying, detail),
    };
    let mut step = Step::new(impact, Verb::IMPORT, "definitions", detail)
        .effects(&input.queues.losses)
        .action(SaveDefinitions::new(&input.old.target, &input.old.pod, input.backup.clone()))
        .action(import::action(&input.new.target, &input.new.pod, &definitions))
        .action(verify_definitions(definitions, input.new.pod.clone()));
    if !input.queues.losses.is_empty() {
        step.needs_release_name = Some("this can lose messages");
    }
    Some(step.done("Imported and verified the definitions"))
}

fn stop_shovels(input: &MigrationInput<'_>, queues: &[&Queue]) -> Option<Step> {
    if queues.is_empty() {
        return None;
    }

    let titles: Vec<String> = queues.iter().map(|queue| queue.title()).collect();
    let step = Step::changes(Verb::STOP, count(queues.len(), "shovel"), named(&titles));
    Some(step.run(shovels::delete_shovels_of(queues).op(&input.new.target, &input.new.pod)))
}

/// The step that creates the shovels and their user. Existing shovels are left alone.
fn create_shovels(input: &MigrationInput<'_>, selection: &Selection<'_>) -> Option<Step> {
    let MigrationInput { old, new, old_inventory, .. } = input;

    let queues = [&selection.start[..], &selection.keep].concat();
    if queues.is_empty() || (selection.start.is_empty() && old_inventory.has_migration_user) {
        return None;
    }

    let about_user = format!(
        "The shovels will log in to {} as {}, which can only read queues",
        old.name,
        shovels::USER
    );
    let create_user = shovels::create_user(&queues).op(&old.target, &old.pod);
    if selection.start.is_empty() {
        let step = Step::changes(Verb::CREATE, "the shovel user", "").notes([about_user]);
        return Some(step.run(create_user));
    }

    let planned = selection.start.iter().copied().cloned().collect();
    let new_shovels = count(selection.start.len(), "shovel");
    let detail =
        format!("one per queue; a message only leaves {} once {} confirms it", old.name, new.name);
    let step = Step::changes(Verb::CREATE, new_shovels, detail)
        .notes([about_user])
        .run(create_user)
        .action(StartShovels { old: old.clone(), new: new.clone(), planned });
    Some(step)
}

fn wait_until_moved(input: &MigrationInput<'_>, selection: &Selection<'_>) -> Step {
    let compare = input.check(TransferStage::Compare);
    if selection.start.is_empty() && selection.keep.is_empty() {
        return Step::reads(Verb::COMPARE, "the queues", "").action(compare);
    }

    let limit = format_duration(input.profile.timeouts.boot);
    let detail = format!("waits up to {limit}, then compares the counts");
    Step::reads(Verb::MOVE, "the messages", detail)
        .listed()
        .action(input.check(TransferStage::Empty))
        .action(compare)
        .done("Moved the messages whose consumers have moved")
}

fn finish(input: &MigrationInput<'_>) -> Step {
    let when = format!("once all clients have left {}", input.old.name);
    let step = if input.old_inventory.has_clients() {
        Step::changes(Verb::FINISH, "the migration", format!("deletes any shovels, {when}"))
    } else {
        Step::changes(Verb::DELETE, "the shovels", format!("and their user, {when}"))
    };
    delete_shovels(step.action(input.check(TransferStage::NoClients)), &input.old, &input.new)
}

/// Adds the actions that delete the shovels and then their user. If mqctl is killed in between, the
/// next run finds the user and continues.
fn delete_shovels(step: Step, old: &ClusterEndpoint, new: &ClusterEndpoint) -> Step {
    step.run(shovels::delete_shovels().op(&new.target, &new.pod))
        .run(shovels::delete_user().op(&old.target, &old.pod))
}

/// Whether the shovels or their user still exist.
fn has_shovels(old: &ClusterInventory, new: Option<&ClusterInventory>) -> bool {
    old.has_migration_user || new.is_some_and(|new| !new.shovels.is_empty())
}

fn plan(input: MigrationInput<'_>, steps: Vec<Step>) -> Plan {
    let old = &input.old.name;
    let new = &input.new.name;
    let retire = mqctl!["migrate", old, "--retire"];
    let additional = Some(Box::new(input.lease.clone()));
    let explanations = if steps.is_empty() { Vec::new() } else { explanations(&input) };

    Plan {
        command: "migrate",
        summary: format!("Migrate from {old}: {}", about(input.profile)),
        notes: PlanNotes { explanations, ..input.install.notes.clone() },
        steps,
        warnings: warnings(&input),
        no_change_message: text![
            format!("nothing to move: {old} has no messages or clients. To retire it, run "),
            retire.clone()
        ],
        next_steps: vec![
            format!("All messages from {old} are now in {new}.").into(),
            format!("Connect to {}", input.new.address()).into(),
            text!["Next: ", retire.comment("keeps the volumes")],
        ],
        lease: input.install.lease.clone().map(|request| LeaseRequest { additional, ..request }),
        ..input.install
    }
}

fn warnings(input: &MigrationInput<'_>) -> Vec<Text> {
    let old = &input.old.name;
    let inventory = input.old_inventory;
    let mut warnings: Vec<String> =
        input.cut_offs.iter().map(|cut_off| cut_off.warning.clone()).collect();

    let streams = inventory.streams();
    if !streams.is_empty() {
        warnings.push(format!(
            "streams won't be moved: {}. Let their consumers finish on {old}, or republish \
             the data to {}",
            named(&streams),
            input.new.name
        ));
    }
    if inventory.transient_messages > 0 {
        let messages = count(inventory.transient_messages, "message");
        warnings.push(format!("{messages} in transient or exclusive queues won't be moved"));
    }
    if inventory.other_links > 0 {
        warnings.push(format!(
            "the shovels and federation upstreams in {old} ({}) only run there until --retire \
             moves them",
            inventory.other_links
        ));
    }

    let own = warnings.iter().chain(&input.queues.warnings).map(Text::from);
    own.chain(input.install.warnings.iter().cloned()).collect()
}

/// Explains why the migration isn't done in place, what it costs, how it affects clients, and how
/// to roll back.
fn explanations(input: &MigrationInput<'_>) -> Vec<(&'static str, String)> {
    let old = &input.old.name;
    let new = &input.new.name;

    let costs = format!(
        "{} until {old} is retired, each with {} of storage{}",
        count(input.profile.replicas, "extra broker"),
        input.profile.storage.size,
        memory_limit(input.profile).unwrap_or_default()
    );
    let clients = format!(
        "point them to {}, consumers first; until then, {old} keeps serving them",
        input.new.address()
    );
    let mut lines =
        vec![("Side by side", why_side_by_side(input)), ("Cost", costs), ("Clients", clients)];

    if input.queues.types.converts() {
        let queues = count(input.queues.converted, "queue");
        let line =
            format!("{queues} will be converted from classic to quorum, the default in {new}");
        lines.push(("Queues", line));
    }
    if let Some(service) = input.external {
        let line = format!(
            "--retire points Service {service} to {new}, with the same address; until then, its \
             clients stay on {old}"
        );
        lines.push(("External", line));
    }

    let restore =
        if input.has_old_profile() { mqctl!["install", old] } else { mqctl!["start", old] };
    let fate = if input.is_deployment {
        "keeps running until you delete it".to_owned()
    } else {
        format!("runs until --retire and keeps its volumes ({restore})")
    };
    lines.push(("Rollback", format!("{old} {fate}, but moved messages exist only in {new}")));
    lines
}

fn why_side_by_side(input: &MigrationInput<'_>) -> String {
    let old = &input.old.name;
    if let Some(steps) = &input.way_in_place {
        return format!(
            "{old} has no profile; to switch in place and keep its address and volumes, first run \
             {steps}"
        );
    }
    if !input.has_old_profile() {
        return format!("{old} has no profile, so mqctl won't reuse its volumes");
    }
    format!("{} gets its own volumes and address, while {old} keeps running", input.new.name)
}

/// Describes the memory limit, because the new chart may have a default where the old one had none.
fn memory_limit(profile: &Profile) -> Option<String> {
    let defaults = &profile.chart.contents().defaults;
    let own = chart::find_in(&profile.values, &["resources", "limits", "memory"]);
    let limit = own.or(defaults.pointer("/resources/limits/memory"))?.as_str()?;
    Some(format!(" and up to {limit} of memory"))
}

/// The state of both releases before the old one is retired.
pub struct RetirementCheck<'a> {
    pub transfer: TransferCheck,
    pub old: &'a ClusterInventory,
    pub new: &'a ClusterInventory,
    /// The steps that keep the old addresses working.
    pub services: Vec<Step>,
    /// The step that starts the old shovels and federation upstreams in the new release.
    pub links: Option<Step>,
}

/// Plans to retire the old release. After a final count of both releases, `deletion` stops the old
/// one, and uninstalls it if it has a profile.
pub fn retire(deletion: Plan, profile: &Profile, check: Option<&RetirementCheck<'_>>) -> Plan {
    let summary = "Retire the release, keeping its volumes, Secret and profile".to_owned();
    let mut plan = Plan { command: "migrate", summary, ..deletion };
    let name = &profile.name;
    let left_behind = check.and_then(|check| check.old.immovable());
    if let Some(live) = &profile.discovered {
        "Retire the release without deleting any objects or volumes".clone_into(&mut plan.summary);
        plan.next_steps.push(text![format!(
            "{name} is retired. {} still exists; remove it with the tool that installed it.",
            live.object()
        )]);
    } else if left_behind.is_some() || check.is_none() {
        let holds = if left_behind.is_some() { "still hold its" } else { "may still hold" };
        plan.next_steps.truncate(1);
        plan.next_steps.push(format!("{name} is retired. Its volumes {holds} streams.").into());
    } else {
        plan.next_steps.truncate(1);
        plan.next_steps.push(text![
            name,
            " is retired. To delete its data, run ",
            mqctl!["delete", name, "--purge"]
        ]);
    }

    let Some(RetirementCheck { transfer, old, new, services, links }) = check else { return plan };
    let detail = format!("{name} must have no messages or clients");
    let mut count = Step::reads(Verb::COUNT, "the messages", detail).action(transfer.clone());
    if let Some(messages) = left_behind {
        count.effects.push(text![
            format!("{name} still has "),
            Text::volatile(messages),
            ". Streams stay on its volumes, and the other queues are lost"
        ]);
        count.needs_release_name = Some("this leaves messages behind");
    } else {
        count = count.done(format!("{name} has no messages left"));
    }

    let mut first = vec![count];
    if has_shovels(old, Some(new)) {
        let step = Step::changes(Verb::DELETE, "the shovels", "and their user");
        first.push(delete_shovels(step, &transfer.old, &transfer.new));
    }
    first.extend(links.iter().cloned());
    first.extend(services.iter().cloned());
    first.push(mark_retired(name, &transfer.old.target, &transfer.new.name));
    plan.begin_with(first);
    plan
}

/// Runs once the old release is unused, and right before it stops. Any later, and an interrupted run
/// could no longer read them.
pub(crate) fn move_links(
    old: &ClusterEndpoint,
    new: &ClusterEndpoint,
    expected: u64,
    backup: PathBuf,
) -> Step {
    let endpoint = new.clone();
    let definitions = DefinitionsFile {
        file: backup.clone(),
        excluded_user: new.user.clone(),
        managed_users: Vec::new(),
        purpose: ImportPurpose::Links,
        only: None,
        queue_types: QueueTypes::AsExported,
        other_passwords: OtherPasswords::Restore,
    };
    Step::changes(Verb::START, "the shovels and federation upstreams", format!("in {}", new.name))
        .action(SaveDefinitions::new(&old.target, &old.pod, backup))
        .action(import::action(&new.target, &new.pod, &definitions))
        .then(move |run| {
            let found = fetch_inventory(run.context, &endpoint)?.other_links;
            ensure!(found >= expected, "only {found} of {expected} were imported");
            Ok(())
        })
}

/// This step must run before the first broker stops, because the remaining brokers can't count the
/// messages on stopped ones.
pub fn mark_retired(name: &str, target: &Target, to: &str) -> Step {
    let retired = Migration { to: to.to_owned(), retired: true, to_quorum: false };
    Step::changes(Verb::MARK, format!("{name} as retired"), "")
        .record(target, move |journal| journal.migration = Some(retired.clone()))
        .internal()
}
