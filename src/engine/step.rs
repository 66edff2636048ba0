//! A plan step: its text, impact and actions.

use std::any::type_name;
use std::fmt::{self, Debug};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use strum::IntoStaticStr;

use super::comparison::Loss;
use super::deferred::DeferredStep;
use super::execution::Execution;
use super::guard::Guard;
use super::local::LocalChange;
use super::{Danger, Deploy, Verb, journal};
use crate::chart::ResourceNames;
use crate::helm::hooks::Hook;
use crate::helm::privileges::Privilege;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::journal::Journal;
use crate::rabbitmq::queues::QueueName;
use crate::text::Text;
use crate::ui::page::Page;

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is independent of the others")]
pub struct Step {
    pub(crate) id: Option<StepId>,
    pub(crate) verb: Verb,
    /// What the verb acts on, such as `3 brokers`.
    pub(crate) object: String,
    /// Bookkeeping or a check, which a plan lists only with `-v`.
    pub(crate) is_internal: bool,
    pub detail: String,
    pub impact: Impact,
    pub(crate) actions: Vec<Action>,
    /// The result, if there is more to say than the title in the past tense.
    pub done: Option<String>,
    /// Lines to print below the step, such as the objects that change.
    pub notes: Vec<Text>,
    /// A longer version of the notes, for `--diff`.
    pub(crate) detailed_notes: Option<Vec<Text>>,
    /// Effects on clients and permissions. Unlike the notes, these are also in the JSON output.
    pub effects: Vec<Text>,
    /// Risks that the plan prints right before the prompt.
    pub(crate) warnings: Vec<Text>,
    /// Checks that must pass before the plan is shown.
    pub(crate) guards: Vec<Arc<dyn Guard>>,
    /// The data that the step says it may lose. Any other loss fails the command.
    pub(crate) losses: Vec<Loss>,
    /// The Helm hooks that the step runs.
    pub hooks: Vec<Hook>,
    /// What the step's objects and hooks can do beyond running brokers in their namespace.
    pub privileges: Vec<Privilege>,
    /// A diff to print after the list of steps.
    pub diff: Option<Page>,
    /// Why `--yes` isn't enough even if the step isn't destructive, such as "this runs code from the
    /// backup".
    pub(crate) needs_release_name: Option<&'static str>,
    /// The step stops one broker at a time, and looks at its queues again right before.
    pub(crate) is_paced: bool,
    /// The step frees a broker's volume for a helper pod, which has to run on the same node.
    pub(crate) needs_same_node: bool,
    /// The step disconnects clients without stopping a broker, so they get a roll call.
    pub(crate) closes_connections: bool,
    /// The queues that the step moves to another broker, each with that broker's pod.
    pub(crate) carries: Vec<(QueueName, String)>,
    /// The rest of the step is skipped once the run has stopped waiting for one of these pods.
    pub(crate) needed_pods: Vec<String>,
    /// If set, this is only a placeholder.
    pub(crate) deferred: Option<Arc<dyn DeferredStep>>,
}

impl Step {
    pub(crate) fn new(
        impact: Impact,
        verb: Verb,
        object: impl Into<String>,
        detail: impl Into<String>,
    ) -> Self {
        Self {
            id: None,
            verb,
            object: object.into(),
            is_internal: impact == Impact::ReadOnly,
            done: None,
            detailed_notes: None,
            detail: detail.into(),
            impact,
            actions: Vec::new(),
            notes: Vec::new(),
            effects: Vec::new(),
            warnings: Vec::new(),
            guards: Vec::new(),
            losses: Vec::new(),
            hooks: Vec::new(),
            privileges: Vec::new(),
            diff: None,
            needs_release_name: None,
            is_paced: false,
            needs_same_node: false,
            closes_connections: false,
            carries: Vec::new(),
            needed_pods: Vec::new(),
            deferred: None,
        }
    }

    /// A step that changes the cluster or a file.
    pub(crate) fn changes(
        verb: Verb,
        object: impl Into<String>,
        detail: impl Into<String>,
    ) -> Self {
        Self::new(Impact::Modifying, verb, object, detail)
    }

    /// A step that may lose data or cut off clients.
    pub(crate) fn destroys(
        danger: Danger,
        verb: Verb,
        object: impl Into<String>,
        detail: impl Into<String>,
    ) -> Self {
        Self::new(Impact::Destructive(danger), verb, object, detail)
    }

    /// A step that only reads, or waits.
    pub(crate) fn reads(verb: Verb, object: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(Impact::ReadOnly, verb, object, detail)
    }

    /// Holds the place of a step until the engine has worked it out.
    pub(crate) fn deferred(verb: Verb, object: &str, step: impl DeferredStep + 'static) -> Self {
        Self { deferred: Some(Arc::new(step)), ..Self::reads(verb, object, "") }
    }

    /// What will happen: "Restart mq-0".
    pub fn title(&self) -> String {
        format!("{} {}", self.verb.planned, self.object)
    }

    /// What is happening: "Restarting mq-0".
    pub(super) fn activity(&self) -> String {
        format!("{} {}", self.verb.running, self.object)
    }

    /// What happened: "Restarted mq-0".
    pub(crate) fn result(&self) -> String {
        self.done.clone().unwrap_or_else(|| format!("{} {}", self.verb.done, self.object))
    }

    /// Marks bookkeeping, which the plan lists only with `-v`.
    pub(crate) fn internal(mut self) -> Self {
        self.is_internal = true;
        self
    }

    /// Lists the step in the plan even though it only reads.
    pub(crate) fn listed(mut self) -> Self {
        self.is_internal = false;
        self
    }

    pub(crate) fn unless_absent(mut self, pods: &[impl AsRef<str>]) -> Self {
        self.needed_pods = pods.iter().map(|pod| pod.as_ref().to_owned()).collect();
        self
    }

    pub(super) fn all_notes(&self) -> &[Text] {
        self.detailed_notes.as_ref().unwrap_or(&self.notes)
    }

    pub(crate) fn id(mut self, id: StepId) -> Self {
        self.id = Some(id);
        self
    }

    pub(crate) fn is(&self, id: StepId) -> bool {
        self.id == Some(id)
    }

    pub(crate) fn action(mut self, action: impl Into<Action>) -> Self {
        self.actions.push(action.into());
        self
    }

    /// Adds a function to call. If the plan has to list its changes, it must be a [`Task`] instead.
    pub(crate) fn then(
        self,
        function: impl Fn(&mut Execution<'_>) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        self.action(Action::call(function))
    }

    pub(crate) fn run(self, op: Op) -> Self {
        self.action(Action::Do(op))
    }

    /// Adds an operation whose failure does not stop the plan.
    pub(crate) fn try_run(self, op: Op) -> Self {
        self.action(Action::Try(op))
    }

    /// Adds an operation that is repeated until it succeeds.
    pub(crate) fn repeat(self, op: Op) -> Self {
        self.action(Action::Repeat(op))
    }

    /// Adds an edit to this release's journal.
    pub(crate) fn record(
        self,
        target: &Target,
        edit: impl Fn(&mut Journal) + Send + Sync + 'static,
    ) -> Self {
        self.action(journal::record(target, edit))
    }

    pub(crate) fn wait(self, condition: Condition) -> Self {
        self.action(Action::Wait(condition))
    }

    pub(crate) fn done(mut self, done: impl Into<String>) -> Self {
        self.done = Some(done.into());
        self
    }

    pub(crate) fn notes(mut self, notes: impl IntoIterator<Item = impl Into<Text>>) -> Self {
        self.notes = notes.into_iter().map(Into::into).collect();
        self
    }

    pub(crate) fn effects(mut self, effects: impl IntoIterator<Item = impl Into<Text>>) -> Self {
        self.effects = effects.into_iter().map(Into::into).collect();
        self
    }

    /// Makes the step destructive. If it already is, it keeps the more serious reason.
    pub(crate) fn add_danger(&mut self, danger: Danger) {
        self.impact = self.impact.max(Impact::Destructive(danger));
    }

    /// Makes the step ask for the release name.
    pub(crate) fn add_caveat(&mut self, caveat: Caveat) {
        self.effects.extend(caveat.lines);
        self.needs_release_name.get_or_insert(caveat.reason);
    }

    /// Tells the final data check which losses this step warned the user about.
    pub(crate) fn loses(mut self, losses: impl IntoIterator<Item = Loss>) -> Self {
        self.losses.extend(losses);
        self
    }

    /// Whether `--yes` isn't enough for this step.
    pub(super) fn needs_name(&self) -> bool {
        self.impact.is_destructive() || self.needs_release_name.is_some()
    }

    /// The lines that a plan shows at every level of detail, because consent has to cover them.
    pub(crate) fn consent_lines(&self) -> impl Iterator<Item = Text> {
        let hooks = self.hooks.iter().map(|hook| format!("Will run Helm hook {hook}"));
        let privileges = self.privileges.iter().map(|privilege| format!("Review: {privilege}"));
        self.effects.iter().cloned().chain(hooks.chain(privileges).map(Text::from))
    }

    /// The step's `impact` in the JSON output. A read-only step that waits is reported as `waits`.
    pub fn word(&self) -> &'static str {
        let waits = self.actions.iter().any(Action::is_wait);
        if waits && self.impact == Impact::ReadOnly { "waits" } else { self.impact.word() }
    }

    /// Every operation in the step that may change something.
    pub fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        self.actions.iter().flat_map(|action| action.ops(target, names)).collect()
    }
}

/// Something that `--yes` doesn't cover, although the step destroys nothing.
#[derive(Clone)]
pub(crate) struct Caveat {
    /// Such as "this may leave data behind".
    pub(crate) reason: &'static str,
    /// What will happen, and how to avoid it.
    pub(crate) lines: Vec<Text>,
}

/// Marks a step that other planners look for. The module that plans the step declares its id as a
/// constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StepId(pub(crate) &'static str);

impl StepId {
    /// Runs before all other steps and before the journal is written, so that a rejected change
    /// leaves no trace.
    pub(crate) const TRIAL: Self = Self("trial");
    /// Runs last, and only if the data check finds no loss. A fallback doesn't undo it.
    pub(crate) const COMMIT: Self = Self("commit");
}

/// How much a step can change or destroy. The highest impact decides which confirmation the user
/// has to give.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
pub enum Impact {
    #[strum(serialize = "reads")]
    ReadOnly,
    /// Only adds data, so it needs no confirmation.
    #[strum(serialize = "adds")]
    Additive,
    #[strum(serialize = "changes")]
    Modifying,
    #[strum(serialize = "destroys")]
    Destructive(Danger),
}

impl Impact {
    pub fn is_destructive(self) -> bool {
        matches!(self, Self::Destructive(_))
    }

    pub fn word(self) -> &'static str {
        self.into()
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    Do(Op),
    Deploy(Box<Deploy>),
    /// Runs an operation whose failure must not stop the plan.
    Try(Op),
    /// Repeats an operation until it succeeds.
    Repeat(Op),
    /// Repeats an operation until a booting broker accepts it, showing each pod's state in the
    /// meantime.
    RepeatWhileBooting(Op),
    Wait(Condition),
    Local(LocalChange),
    Task(Arc<dyn Task>),
}

impl<T: Task + 'static> From<T> for Action {
    fn from(task: T) -> Self {
        Self::Task(Arc::new(task))
    }
}

impl From<LocalChange> for Action {
    fn from(change: LocalChange) -> Self {
        Self::Local(change)
    }
}

impl Action {
    /// See [`Step::then`].
    pub(crate) fn call(
        function: impl Fn(&mut Execution<'_>) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        Function(function).into()
    }

    pub(super) fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        match self {
            Self::Do(op) | Self::Try(op) | Self::Repeat(op) | Self::RepeatWhileBooting(op) => {
                vec![op.clone()]
            }
            Self::Deploy(deploy) => vec![deploy.op.clone()],
            Self::Task(task) => task.ops(target, names),
            Self::Wait(_) | Self::Local(_) => Vec::new(),
        }
    }

    pub(crate) fn is_wait(&self) -> bool {
        match self {
            Self::Wait(_) | Self::Repeat(_) | Self::RepeatWhileBooting(_) => true,
            Self::Task(task) => task.is_wait(),
            Self::Do(_) | Self::Deploy(_) | Self::Try(_) | Self::Local(_) => false,
        }
    }
}

/// An action whose calls depend on the responses it gets, such as an import that is read back. Each
/// task is defined next to the feature that uses it.
pub(crate) trait Task: Debug + Send + Sync {
    /// Every operation in the task that may change something, for the plan and the permission
    /// check. Input that is only known at run time is left out. The default is for a task that only
    /// reads, or only writes to a backup, local files or the journal.
    fn ops(&self, _target: &Target, _names: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()>;

    /// Whether the JSON plan reports a read-only step with this task as `waits`.
    fn is_wait(&self) -> bool {
        false
    }

    /// The backup that the task writes. The plan does not start unless that file can be written.
    fn backup_file(&self) -> Option<&Path> {
        None
    }
}

struct Function<F>(F);

impl<F> Debug for Function<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(type_name::<F>())
    }
}

impl<F: Fn(&mut Execution<'_>) -> Result<()> + Send + Sync> Task for Function<F> {
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        self.0(run)
    }
}

/// The condition that ends a wait.
#[derive(Clone, Debug, PartialEq)]
pub enum Condition {
    /// Every replica is ready and running the latest template, unless a paused rollout holds it back.
    AllReady,
    /// The pod with this name no longer has this UID.
    Replaced(String, String),
    /// These pods no longer exist.
    Deleted(Vec<String>),
    /// The brokers in these pods have got as far as their metadata store.
    LoadingMetadata(Vec<String>),
    /// These pods are waiting for their peers, or are already past that point in the boot.
    WaitingForPeers(Vec<String>),
    /// The brokers in these pods have booted, even if their probes fail.
    Booted(Vec<String>),
    /// These pods are ready to serve clients.
    Ready(Vec<String>),
    /// A container has started in each of these pods, so their volumes exist.
    Started(Vec<String>),
    /// This helper pod accepts commands.
    Running(String),
    /// This helper pod has completed. It has its own timeout, because working on a large volume
    /// takes longer than a boot.
    Completed(String, Duration),
}
