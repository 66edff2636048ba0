//! Records a plan's start, progress and outcome in the journal.
//!
//! Each write specifies the version it replaces, so it can't overwrite another process's changes.

use anyhow::{Result, bail};

use super::baselines::Baselines;
use super::comparison::outcome::Comparison;
use super::report::ExecutionReport;
use super::{Action, LeaseRequest, Loss, Plan};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::error::{ErrorKind, Failure, kind_of};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::{DeployOptions, Entry, Journal, Operation, Outcome, StoredJournal};
use crate::system::secret::SecretStore;
use crate::system::timestamp::Timestamp;
use crate::ui::output;

/// Returns an action that edits this release's journal. The plan must lock the release.
pub(crate) fn record(
    target: &Target,
    edit: impl Fn(&mut Journal) + Send + Sync + 'static,
) -> Action {
    // Like the Lease, the journal is written by every plan, so no step lists those calls.
    let release = target.release.clone();
    Action::call(move |run| run.record(&release, &edit))
}

/// Edits the journal outside of a plan, without holding the Lease.
pub(crate) fn edit(context: &Context, live: &Live, edit: impl Fn(&mut Journal)) -> Result<()> {
    let request = LeaseRequest::on(live.release(), live);
    Writer::new(context, live.target(), &request).write(&edit, &|| Ok(()))
}

/// The journals of the releases that a plan locks.
#[derive(Default)]
pub(crate) struct Journals<'a> {
    writers: Vec<Writer<'a>>,
    /// The operation that the plan runs.
    pub(super) operation: Option<OperationKind>,
    deploy_options: Option<DeployOptions>,
    /// What to leave for a rerun. `None` leaves the journal's baselines as they are.
    baselines: Option<Baselines>,
    /// Whether this plan's checks settle the baselines in the journal.
    checks_baselines: bool,
    /// The plan's history entry. `None` for a plan that only gathers evidence.
    entry: Option<Entry>,
    has_begun: bool,
}

impl<'a> Journals<'a> {
    /// The journal of the plan's own release, as this run last wrote it.
    pub(super) fn own(&self) -> Journal {
        self.writers.first().and_then(|writer| writer.stored.content()).cloned().unwrap_or_default()
    }

    /// Does nothing unless the plan locks the release.
    pub(super) fn edit(
        &mut self,
        release: &str,
        edit: &dyn Fn(&mut Journal),
        confirm_lock: &dyn Fn() -> Result<()>,
    ) -> Result<()> {
        let writer = self.writers.iter_mut().find(|writer| writer.target.release == release);
        writer.map_or(Ok(()), |writer| writer.write(edit, confirm_lock))
    }

    /// `operation` is `None` for a plan that only prepares for the command's main operation.
    pub(super) fn new(
        context: &'a Context,
        plan: &'a Plan,
        operation: Option<&OperationKind>,
        secrets: &SecretStore,
    ) -> Self {
        let Some(own) = &plan.lease else { return Self::default() };
        let others = own.additional.iter().map(|other| (&other.target, &other.claim));
        let writers = std::iter::once((&plan.target, own)).chain(others);

        // Other commands, such as `queues purge`, delete only what the user wants to get rid of.
        let gives_up_data = context.operation == Some(OperationKind::Recover)
            && plan.steps.iter().flat_map(|step| &step.losses).any(Loss::keeps_volume);

        let entry = Entry {
            time: Timestamp(context.now().as_second()),
            user: context.user(&plan.target),
            command: describe_command(context),
            summary: plan.summary.clone(),
            changes: plan.notes.profile_changes.clone(),
            gives_up_data,
            outcome: None,
        };

        // A later run mustn't report what this plan removes on purpose.
        let moves_on =
            own.ends_operation(operation) && !Baselines::apply_to(context.operation.as_ref());
        let baselines = if plan.steps.iter().any(|step| !step.losses.is_empty()) {
            Some(Baselines::default())
        } else {
            moves_on.then(|| Baselines::outlasting(plan, context.operation.as_ref()))
        };

        let operation = plan.operation.as_ref().or(operation);
        Self {
            baselines,
            checks_baselines: Baselines::apply_to(operation),
            writers: writers
                .map(|(target, request)| Writer::new(context, target, request))
                .collect(),
            operation: operation.cloned(),
            deploy_options: plan.deploy_options.clone().filter(|it| !it.args().is_empty()),
            entry: Some(entry.sanitized(|text| secrets.redact(text))),
            has_begun: false,
        }
    }

    /// Makes this plan responsible for the baselines: they're saved before its first step, and
    /// removed once it has checked them.
    pub(super) fn take_over(&mut self, baselines: Baselines) {
        self.baselines = Some(baselines);
        self.checks_baselines = true;
    }

    /// Records the operation and its history entry, if that hasn't happened yet. `confirm_lock`
    /// fails if this process has lost the Lease.
    pub(super) fn begin(&mut self, confirm_lock: &dyn Fn() -> Result<()>) -> Result<()> {
        if self.has_begun {
            return Ok(());
        }

        let Some(entry) = &self.entry else { return Ok(()) };
        let operation = self.operation.as_ref().filter(|kind| !kind.records_itself());

        let begin = |journal: &mut Journal| {
            journal.add_entry(entry.clone());
            if let Some(Baselines { data, clients }) = &self.baselines {
                journal.data_before.clone_from(data);
                journal.clients_before.clone_from(clients);
            }

            // These stay until the plan that replaces them succeeds, because no broker may start on
            // the data they left behind.
            let must_stay = matches!(
                journal.operation_kind(),
                Some(OperationKind::Rebuild | OperationKind::Restore)
            );
            if let Some(kind) = operation
                && !must_stay
            {
                journal.operation = Some(Operation::Plain(kind.clone()));
                journal.deploy_options.clone_from(&self.deploy_options);
            }

            // Changing a restored release implies accepting the restore.
            let is_unrelated = self.operation.as_ref().is_some_and(|kind| {
                !matches!(kind, OperationKind::Backup | OperationKind::Restore)
            });
            if is_unrelated && !must_stay {
                journal.replaced = None;
            }
        };
        for writer in &mut self.writers {
            let request = writer.request;
            let begin_and_claim = |journal: &mut Journal| {
                begin(journal);
                if journal.profile.is_none() {
                    journal.profile.clone_from(&request.owning_profile);
                }
            };
            writer.write(&begin_and_claim, confirm_lock)?;
        }
        self.has_begun = true;
        Ok(())
    }

    /// Records the plan's outcome, and clears its operation unless it was left unfinished. A
    /// failure here must not hide the plan's result, so it's only a warning.
    pub(super) fn end(&mut self, report: &ExecutionReport, confirm_lock: &dyn Fn() -> Result<()>) {
        let Some(entry) = &self.entry else { return };
        let ended = Entry { outcome: Some(outcome_of(report)), ..entry.clone() };
        let operation = self.operation.as_ref();
        let is_final = |it: &Comparison| it.is_conclusive() || report.failed.is_none();
        let has_checked_data =
            self.checks_baselines && report.comparison.as_ref().is_some_and(is_final);
        let postponed = report.comparison.as_ref().and_then(Comparison::postponed);

        for writer in &mut self.writers {
            // A plan without changes writes nothing, unless it finds that a recorded operation is
            // already complete.
            let request = writer.request;
            let finds_complete = (request.record.is_some() || request.has_spent_record)
                && request.ends_operation(operation)
                && report.failed.is_none();

            // A purge gives up the data even if someone else has already deleted it.
            let purges_baseline = operation == Some(&OperationKind::Purge)
                && writer.stored.content().is_some_and(|it| it.data_before.is_some());
            if !(self.has_begun || finds_complete || purges_baseline) {
                continue;
            }

            let end = |journal: &mut Journal| {
                match journal.history.iter_mut().rfind(|other| *other == entry) {
                    Some(own) => own.clone_from(&ended),
                    None => journal.add_entry(ended.clone()),
                }
                if has_checked_data || postponed.is_some() {
                    journal.data_before = postponed.cloned();
                }
                if request.ends_operation(operation) {
                    end_operation(journal, request, operation, report);
                }
            };
            if let Err(error) = writer.write(&end, confirm_lock) {
                output::print_warning(format!(
                    "could not record the result in the journal: {error:#}"
                ));
            }
        }
    }

    /// Removes the baselines once both checks are done. The lock is gone by then, so this doesn't
    /// insist: a conflict means that another run has taken them over.
    pub(super) fn forget_baselines(&mut self, report: &ExecutionReport) {
        if report.comparison.as_ref().and_then(Comparison::postponed).is_some() {
            return;
        }

        let Some(writer) = self.writers.first_mut() else { return };
        let has_baseline = |it: &Journal| it.data_before.is_some() || it.clients_before.is_some();

        if self.checks_baselines && writer.stored.content().is_some_and(has_baseline) {
            let forget = |journal: &mut Journal| {
                journal.data_before = None;
                journal.clients_before = None;
            };
            writer.try_write(&forget).ok();
        }
    }
}

/// Arguments may contain secrets, so this keeps only the ones that identify the operation.
fn describe_command(context: &Context) -> String {
    let command = &context.globals.command;
    match context.operation {
        Some(OperationKind::Purge) => format!("{command} --purge"),
        Some(OperationKind::RotateCookie) => format!("{command} --cookie"),
        _ => command.clone(),
    }
}

fn outcome_of(report: &ExecutionReport) -> Outcome {
    match &report.failed {
        _ if report.has_losses() => Outcome::DataMissing,
        Some((_, error)) if kind_of(error) == ErrorKind::Interrupted => Outcome::Interrupted,
        Some(_) => Outcome::Failed,
        None => Outcome::Succeeded,
    }
}

fn end_operation(
    journal: &mut Journal,
    request: &LeaseRequest,
    operation: Option<&OperationKind>,
    report: &ExecutionReport,
) {
    let Some((_, error)) = &report.failed else {
        journal.operation = None;

        // `abandon` leaves a rollout paused if it can't reverse it.
        if !request.abandons || journal.rollout.is_none() {
            journal.last_good = None;
            journal.rollout = None;
            journal.deploy_options = None;
        }
        if operation == Some(&OperationKind::Purge) {
            let history = std::mem::take(&mut journal.history);
            *journal = Journal { history, ..Journal::default() };
        }
        return;
    };

    // When an upgrade fails, the journal must not block the commands that fix the cause.
    let Some(kind) = journal.operation_kind() else { return };
    let is_interrupted = matches!(kind_of(error), ErrorKind::Interrupted | ErrorKind::Unreachable);
    let has_stopped_midway = !kind.waits_for_brokers() && !report.done.is_empty();
    let is_unfinished = request.record.is_some() || report.is_paused || report.is_half_done;
    if !(is_interrupted || has_stopped_midway || is_unfinished || kind.records_itself()) {
        journal.operation = None;
    }
}

/// Writes one release's journal, and caches the last version this process saw.
struct Writer<'a> {
    context: &'a Context,
    target: &'a Target,
    request: &'a LeaseRequest,
    stored: StoredJournal,
}

impl<'a> Writer<'a> {
    fn new(context: &'a Context, target: &'a Target, request: &'a LeaseRequest) -> Self {
        Self { context, target, request, stored: request.journal.clone() }
    }

    fn write(
        &mut self,
        edit: &dyn Fn(&mut Journal),
        confirm_lock: &dyn Fn() -> Result<()>,
    ) -> Result<()> {
        self.require_usable(&self.stored)?;
        if self.stored != StoredJournal::Unknown && self.try_write(edit).is_ok() {
            return Ok(());
        }

        // An earlier plan in this command may have written the journal. It could also have been
        // `mqctl abandon`, in which case this process must stop.
        confirm_lock()?;
        self.fetch()?;
        self.require_usable(&self.stored)?;
        self.try_write(edit)
    }

    fn require_usable(&self, journal: &StoredJournal) -> Result<(), Failure> {
        let LeaseRequest { journal_name, profile, .. } = self.request;
        match journal.problem() {
            Some(problem) => Err(problem.refusal(self.target, journal_name, profile)),
            None => Ok(()),
        }
    }

    fn try_write(&mut self, edit: &dyn Fn(&mut Journal)) -> Result<()> {
        let mut journal = self.stored.content().cloned().unwrap_or_default();
        edit(&mut journal);

        let version = self.stored.version();
        let manifest = journal.manifest(self.target, &self.request.journal_name, version);
        if let Err(problem) = StoredJournal::validate(&manifest) {
            bail!("refusing to write a journal that {problem}");
        }

        let api = self.context.tools.api(self.target);
        let written =
            if version.is_some() { api.replace(&manifest) } else { api.create(&manifest) };
        let written = written.map_err(|error| error.failure("write the journal"))?;

        self.stored = StoredJournal::read(&written).with_content(journal);
        Ok(())
    }

    fn fetch(&mut self) -> Result<()> {
        let get = kubectl::get(
            self.target,
            &[Kind::ConfigMap.named(&self.request.journal_name).to_string()],
        );
        let found = self.context.tools.read(&get).require()?.pop();
        self.stored = found.as_ref().map_or(StoredJournal::Missing, StoredJournal::read);
        Ok(())
    }
}
