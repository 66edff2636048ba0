//! Migrates a release to a new release with another chart, side by side. mqctl installs the new release and imports the
//! definitions of the old one. Then shovels move all messages from the old queues. Pure.

use std::path::PathBuf;
use std::time::Duration;

use super::import_definitions;
use super::init::{self, Files};
use super::transfer::{ClusterEndpoint, TransferCheck, TransferStage};
use super::{Action, AdditionalLease, LeaseRequest, Plan, PlanNotes, Step};
use crate::profile::Profile;
use crate::profile::definitions::DefinitionsFile;
use crate::profile::definitions::queue_types::QueueTypes;
use crate::profile::helm::chart_change::LayoutComparison;
use crate::tools::kubectl;
use crate::tools::kubectl::annotations::Migration;
use crate::tools::rabbitmq::inventory::ClusterInventory;
use crate::tools::rabbitmq::queues::Queue;
use crate::tools::rabbitmq::{self, shovels};
use crate::tools::target::Target;
use crate::tools::units::{format_brokers, format_duration, named, show_clients, show_messages, show_queues};

/// What a migration does to the types of the queues.
pub struct QueueChange {
    pub types: QueueTypes,
    /// The number of queues that become quorum queues.
    pub converted: usize,
    pub warnings: Vec<String>,
}

/// The input of the planner.
pub struct MigrationInput<'a> {
    /// The migration that is noted on the old release, if any.
    pub mark: Option<&'a Migration>,
    pub old: ClusterEndpoint,
    pub new: ClusterEndpoint,
    /// The profile of the new release.
    pub profile: &'a Profile,
    /// The Service by which clients outside the cluster reach the old release.
    pub external: Option<&'a str>,
    /// The Lease of the old release. No other mqctl process may change that release while its messages move.
    pub lease: AdditionalLease,
    /// The queues and clients of the old release.
    pub old_inventory: &'a ClusterInventory,
    /// The queues and clients of the new release, if its installation is complete.
    pub new_inventory: Option<&'a ClusterInventory>,
    /// The new profile, if it has to be written.
    pub files: Option<Files<'a>>,
    /// The remaining steps to install the new release.
    pub install: Plan,
    /// The properties that both charts must share if the new one is to use the existing volumes.
    pub rows: &'a [LayoutComparison],
    pub queues: QueueChange,
    /// Definitions that the new release lacks.
    pub missing: &'a [String],
    /// The file that the definitions of the old release are saved to.
    pub backup: PathBuf,
    /// The time limit for each wait.
    pub timeout: Duration,
}

impl MigrationInput<'_> {
    /// Returns whether the old release still has messages or clients, or whether the shovels or their user still exist.
    fn moves(&self) -> bool {
        !self.old_inventory.is_unused() || has_shovels(self.old_inventory, self.new_inventory)
    }

    fn check(&self, stage: TransferStage) -> Action {
        Action::CheckTransfer(Box::new(TransferCheck { old: self.old.clone(), new: self.new.clone(), stage }))
    }
}

/// Returns whether the shovels exist, or the user that they log in with.
fn has_shovels(old: &ClusterInventory, new: Option<&ClusterInventory>) -> bool {
    old.has_migration_user || new.is_some_and(|new| !new.shovels.is_empty())
}

/// Plans a migration, or the rest of an interrupted one.
///
/// # Errors
/// Another profile exists at the path of the new one.
pub fn migrate(input: MigrationInput<'_>) -> anyhow::Result<Plan> {
    let written = match &input.files {
        // The `.gitignore` rule comes first. If mqctl is killed after it, the next run still writes the profile. In the
        // other order, the next run would not add the rule any more.
        Some(files) => [init::write_rule(files), init::write_profile(files)?],
        None => [None, None],
    };
    let mut steps: Vec<Step> = written.into_iter().flatten().collect();
    steps.extend(input.install.steps.clone());
    let import = import(&input);
    if input.moves() || !steps.is_empty() || import.is_some() {
        steps.insert(0, count(&input));
        steps.extend(mark(&input).into_iter().chain(import).chain(create_shovels(&input)));
        steps.push(wait_until_moved(&input));
        if input.moves() {
            let detail = format!("and their user, once no client is connected to {}", input.old.name);
            let step = Step::changes("delete the shovels", detail);
            let step = step.action(input.check(TransferStage::NoClients));
            steps.push(delete_shovels(step, &input.old, &input.new));
        }
    }
    Ok(plan(input, steps))
}

fn plan(input: MigrationInput<'_>, steps: Vec<Step>) -> Plan {
    let (old, new) = (&input.old.name, &input.new.name);
    let retire = format!("mqctl migrate {old} --retire");
    let additional = Some(Box::new(input.lease.clone()));
    let explanations = if steps.is_empty() { Vec::new() } else { explanations(&input) };
    Plan {
        verb: "migrate",
        summary: format!("migrate from {old}: {}", input.install.summary),
        notes: PlanNotes { summary: None, explanations, ..input.install.notes.clone() },
        steps,
        warnings: warnings(&input),
        no_change_message: format!("nothing to move: {old} has no messages and no clients.   {retire}"),
        next_steps: vec![
            format!("{new} has all messages of {old}.   {}", input.new.address()),
            format!("to stop {old} and keep its volumes: {retire}"),
        ],
        timeout: input.timeout,
        lease: input.install.lease.clone().map(|request| LeaseRequest { additional, ..request }),
        ..input.install
    }
}

fn warnings(input: &MigrationInput<'_>) -> Vec<String> {
    let (old, old_inventory) = (&input.old.name, input.old_inventory);
    let mut warnings = Vec::new();
    let streams = old_inventory.streams();
    if !streams.is_empty() {
        warnings.push(format!(
            "streams are not moved: {}; let their consumers finish in {old}, or publish the data again in {}",
            named(&streams),
            input.new.name
        ));
    }
    if old_inventory.transient_messages > 0 {
        let messages = show_messages(old_inventory.transient_messages);
        warnings.push(format!("{messages} in transient or exclusive queues are not moved"));
    }
    if old_inventory.other_links > 0 {
        warnings.push(format!(
            "shovels and federation upstreams of {old} ({}) are imported too, and then run in both clusters",
            old_inventory.other_links
        ));
    }
    warnings.extend(input.queues.warnings.iter().cloned());
    warnings.extend(input.install.warnings.iter().cloned());
    warnings
}

/// Returns the explanations: why not in place, what it costs, what it means for clients, and how to go back.
fn explanations(input: &MigrationInput<'_>) -> Vec<(&'static str, String)> {
    let (old, new) = (&input.old.name, &input.new.name);
    let misfits = input.rows.iter().filter(|row| !row.fits());
    let misfits: Vec<String> =
        misfits.map(|row| format!("{} {} would become {}", row.what, row.old, row.new)).collect();
    let reason = if misfits.is_empty() {
        "requested; an in-place change would interrupt the clients".to_owned()
    } else {
        format!("the new chart cannot use the volumes of {old}: {}", misfits.join(", "))
    };
    let (brokers, size) = (format_brokers(input.profile.replicas), &input.profile.storage.size);
    let (address, memory) = (input.new.address(), memory_limit(input.profile).unwrap_or_default());
    let mut lines = vec![
        ("side by side", reason),
        ("costs", format!("{brokers} more, each with a volume of {size}{memory}, until {old} is retired")),
        ("clients", format!("keep using {old}; point them to {address} when all is moved, consumers first")),
    ];
    if input.queues.types == QueueTypes::Quorum {
        let queues = show_queues(input.queues.converted);
        lines.push(("queues", format!("{queues} converted from classic to quorum, the default type in {new}")));
    }
    if let Some(service) = input.external {
        let line = format!("clients use Service {service} of {old}; mqctl expose {new} creates an address for {new}");
        lines.push(("from outside", line));
    }
    lines.push((
        "rollback",
        format!(
            "{old} runs until --retire and keeps its volumes (mqctl install {old}); moved messages are only in {new}"
        ),
    ));
    lines
}

/// Describes the memory limit, because the new chart may have a default where the old one had none.
fn memory_limit(profile: &Profile) -> Option<String> {
    let defaults = &profile.chart.contents().defaults;
    let own = crate::chart::find_in(&profile.values, &["resources", "limits", "memory"]);
    Some(format!(" and at most {} of memory", own.or(defaults.pointer("/resources/limits/memory"))?.as_str()?))
}

fn count(input: &MigrationInput<'_>) -> Step {
    let (old, old_inventory) = (&input.old.name, input.old_inventory);
    let (queues, messages) = (show_queues(old_inventory.queues.len()), show_messages(old_inventory.messages()));
    let clients = show_clients(old_inventory.clients.as_ref().map_or(0, Vec::len));
    Step::reads("count messages", format!("{old}: {queues}, {messages}, {clients}"))
        .action(input.check(TransferStage::Count { both: input.new_inventory.is_some() }))
        .done("messages counted")
}

fn mark(input: &MigrationInput<'_>) -> Option<Step> {
    let (old, new) = (&input.old.name, &input.new.name);
    let to = Migration { to: new.clone(), retired: false, to_quorum: input.queues.types == QueueTypes::Quorum };
    if input.mark == Some(&to) {
        return None;
    }
    let detail = format!("mqctl refuses to delete it until its messages are in {new}");
    let step = Step::changes(format!("mark {old}"), detail);
    Some(step.run(kubectl::mark_migration(&input.old.target, &to)).done(format!("{old} marked")))
}

fn import(input: &MigrationInput<'_>) -> Option<Step> {
    let missing = input.missing;
    if input.new_inventory.is_some() && missing.is_empty() {
        return None;
    }
    let definitions = DefinitionsFile {
        file: input.backup.clone(),
        excluded_user: input.new.user.clone(),
        managed_users: Vec::new(),
        with_auto_delete: true,
        only: None,
        queue_types: input.queues.types,
    };
    let save = rabbitmq::definitions::export(&input.old.target, &input.old.pod);
    let what = if missing.is_empty() { "users, queues, policies, bindings".to_owned() } else { named(missing) };
    let detail = format!("{what} of {}; saved in {}", input.old.name, input.backup.display());
    let step = Step::changes("import definitions", detail)
        .action(Action::RunAndSave { call: save, file: input.backup.clone() })
        .action(import_definitions::action(&input.new.target, &input.new.pod, &definitions))
        .action(Action::VerifyDefinitions { definitions, pod: input.new.pod.clone() });
    Some(step.done("definitions imported and verified"))
}

/// Returns the step that creates the shovels and their user. Existing shovels stay as they are.
fn create_shovels(input: &MigrationInput<'_>) -> Option<Step> {
    let MigrationInput { old, new, old_inventory, .. } = input;
    let existing = input.new_inventory.map_or(&[][..], |inventory| &inventory.shovels);
    let all: Vec<&Queue> = old_inventory.transferable_queues().collect();
    let queues: Vec<&Queue> =
        all.iter().copied().filter(|queue| !existing.contains(&shovels::Shovel::for_queue(queue))).collect();
    if old_inventory.is_unused() || (queues.is_empty() && old_inventory.has_migration_user) {
        return None;
    }
    let user = format!("they log in to {} as {}, who may only read queues", old.name, shovels::USER);
    let create_user = shovels::create_user(&all).on(&old.target, &old.pod);
    if queues.is_empty() {
        let step = Step::changes("create the user of the shovels", user);
        return Some(step.run(create_user).done("user of the shovels created"));
    }
    let title = super::count(queues.len(), "shovel");
    let detail = format!("one for each queue; a message leaves {} when {} has confirmed it", old.name, new.name);
    let step = Step::changes(format!("create {title}"), detail).notes(vec![user]).run(create_user);
    let step = step.run(shovels::create_shovels(&old.host, &queues).on(&new.target, &new.pod));
    Some(step.done(format!("{title} created")))
}

fn wait_until_moved(input: &MigrationInput<'_>) -> Step {
    let detail = format!("up to {}, then counts both clusters", format_duration(input.timeout));
    let mut step = Step::reads("move the messages", detail);
    if input.moves() {
        step = step.action(input.check(TransferStage::Empty));
    }
    step.action(input.check(TransferStage::Compare)).done(format!("{} has no messages left", input.old.name))
}

/// Adds the actions that delete the shovels and then their user. If mqctl is killed in between, the next run finds the
/// user and continues.
fn delete_shovels(step: Step, old: &ClusterEndpoint, new: &ClusterEndpoint) -> Step {
    step.run(shovels::delete_shovels().on(&new.target, &new.pod))
        .run(shovels::delete_user().on(&old.target, &old.pod))
        .done("shovels deleted")
}

/// The state of both releases before the old one is retired.
pub struct RetirementCheck<'a> {
    pub transfer: TransferCheck,
    pub old: &'a ClusterInventory,
    pub new: &'a ClusterInventory,
}

/// Plans the retirement of the old release: both releases are counted once more, then the old one is stopped and
/// uninstalled. `deletion` is the plan for the latter.
pub fn retire(deletion: Plan, profile: &Profile, check: Option<&RetirementCheck<'_>>) -> Plan {
    let about = "retire; keeps volumes, Secret and profile".to_owned();
    let mut plan = Plan { verb: "migrate", summary: about, ..deletion };
    let name = &profile.name;
    plan.next_steps.truncate(1);
    plan.next_steps.push(format!("{name} is retired.   delete all data: mqctl delete {name} --purge"));
    let Some(RetirementCheck { transfer, old, new }) = check else { return plan };
    let mut first = vec![
        Step::reads("count messages", format!("{name} must have no messages and no clients"))
            .action(Action::CheckTransfer(Box::new(transfer.clone())))
            .done(format!("{name} has no messages left")),
    ];
    if has_shovels(old, Some(new)) {
        let step = Step::changes("delete the shovels", "and their user");
        first.push(delete_shovels(step, &transfer.old, &transfer.new));
    }
    first.push(mark_retired(name, &transfer.old.target, &transfer.new.name));
    plan.steps.splice(0..0, first);
    let streams = old.streams();
    if !streams.is_empty() {
        plan.warnings.push(format!("streams were not moved and stay on the old volumes: {}", named(&streams)));
    }
    plan
}

/// Returns the step that marks the old release as retired. It must run before the first broker stops, because the
/// remaining brokers cannot report the messages of the stopped ones.
pub fn mark_retired(name: &str, target: &Target, to: &str) -> Step {
    let retired = Migration { to: to.to_owned(), retired: true, to_quorum: false };
    Step::changes(format!("mark {name}"), "as retired")
        .run(kubectl::mark_migration(target, &retired))
        .done(format!("{name} marked"))
}
