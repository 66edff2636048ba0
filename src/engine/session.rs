//! Shows a plan, asks for consent and executes the plan.
//!
//! Nearly every command uses `run_plan`, which returns its exit code. `run_reading_plan` returns
//! evidence instead, and `confirm_plan` leaves the execution to the caller.

use std::cell::LazyCell;

use anyhow::Result;

use super::baselines::Baselines;
use super::comparison::DataBaseline;
use super::consent::{Consent, require_consent};
use super::deploy::gate;
use super::execution::Execution;
use super::journal::Journals;
use super::lease::{self, ReleaseLease};
use super::report::{ExecutionReport, TaskOutput};
use super::roll_call::watch::RollCall;
use super::{
    Impact, Plan, PlanRun, StepId, backlog, backup_job, chart_review, deferred, fallback, gitops,
    guard, health, kept_secrets, old_passwords, outdated, ownership, run, scheduling, sequence,
};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, kind_of};
use crate::kube::op::Effect;
use crate::live::install_options;
use crate::system::parallel;
use crate::system::secret::SecretStore;
use crate::text::{Text, command_name, mqctl};
use crate::ui::output;
use crate::ui::page::Page;
use crate::ui::progress::Progress;
use crate::ui::prompt::Interactivity;

impl Context {
    /// Checks a plan, prints it, asks for confirmation, runs the steps and prints the report. With
    /// `--dry-run` or without steps, only prints the plan. Takes a `&Plan`, or a [`PlanRun`] for a
    /// plan that needs more.
    pub(crate) fn run_plan<'a>(&self, run: impl Into<PlanRun<'a>>) -> Result<ExitCode> {
        let PlanRun { plan, secrets, plan_again, is_main } = run.into();
        let mut no_secrets = SecretStore::default();
        let secrets = secrets.unwrap_or(&mut no_secrets);

        if !is_main && (self.globals.dry_run || plan.steps.is_empty()) {
            for step in &plan.steps {
                output::print_status(format!("Skipped because of --dry-run: {}", step.title()));
            }
            return Ok(ExitCode::Success);
        }

        // The Lease and the journal name the user, which takes a request of its own.
        let will_lock = !self.globals.dry_run && plan.lease_request().is_some();
        let (checked, _) = parallel::both(
            || self.check_plan(plan, secrets),
            || will_lock.then(|| self.user(&plan.target)),
        );
        let plan = &checked?;
        if is_main {
            lease::warn_of_unfinished(self, plan);
            if self.globals.dry_run {
                self.print_plan(plan);
                return Ok(ExitCode::Success);
            }
            if plan.steps.is_empty() {
                return self.finish_without_steps(plan, secrets);
            }
        }

        if is_main || plan.impact() > Impact::Additive || plan.other_profile().is_some() {
            self.announce(plan);
        }
        gitops::require_statement(self, plan)?;
        if require_consent(self, plan)? == Consent::Prompted
            && let Some(plan_again) = plan_again
        {
            let completed = || self.check_plan(&plan_again()?, secrets);
            outdated::require_same_effects(self, plan, &completed)?;
        }

        let operation = if is_main { self.operation.as_ref() } else { None };
        let journals = Journals::new(self, plan, operation, secrets);
        let report = self.execute(plan, secrets, journals)?;

        if is_main {
            return Ok(self.print_report(plan, report));
        }
        report.outputs.iter().filter_map(|task| task.result()).for_each(output::print_status);
        Ok(Self::print_problems(plan, report))
    }

    /// Says that there's nothing to change, and wraps up after an interrupted run.
    fn finish_without_steps(&self, plan: &Plan, secrets: &mut SecretStore) -> Result<ExitCode> {
        let operation = self.operation.as_ref();

        // That run may have finished everything except its checks. A shutdown leaves those to the
        // next start.
        let has_checks_left = !operation.is_some_and(OperationKind::shuts_down)
            && !Baselines::left_for(plan, operation).is_empty();
        if !has_checks_left {
            self.print_plan(plan);
            Journals::new(self, plan, operation, secrets)
                .end(&ExecutionReport::default(), &|| Ok(()));
            lease::remove_abandoned(self, plan);
            ownership::replace_old_labels(self, plan);
            return Ok(ExitCode::Success);
        }

        if !self.json() {
            self.print_plan(plan);
        }
        let journals = Journals::new(self, plan, operation, secrets);
        let report = self.execute(plan, secrets, journals)?;
        self.stop_if_interrupted()?;
        Ok(self.print_report(&Plan { next_steps: Vec::new(), ..plan.clone() }, report))
    }

    /// Executes a plan that cleans up after a failed one, even after Ctrl-C. The consent given for
    /// the failed plan covers it. Returns whether it succeeded.
    pub(crate) fn clean_up(&self, plan: impl Fn() -> Result<Plan>) -> bool {
        self.tools.begin_cleanup();

        // If a broker just stopped, its pod may become unready at any moment.
        let outcome = outdated::plan_again_if_outdated(|| {
            let mut plan = plan()?;
            plan.suspend_controllers();

            let secrets = &mut SecretStore::default();
            let journals = Journals::new(self, &plan, None, secrets);
            let report = self.execute(&plan, secrets, journals)?;
            Ok(Self::print_problems(&plan, report))
        });
        outcome.unwrap_or_else(|error| output::print_error(&error)).is_done()
    }

    /// Executes a plan that only gathers evidence, and returns its output. Returns `None` with
    /// `--dry-run`, and if the plan `is_optional` and the user cannot or does not confirm it.
    pub(crate) fn run_reading_plan<T: TaskOutput + Default>(
        &self,
        plan: &Plan,
        secrets: &mut SecretStore,
        is_optional: bool,
    ) -> Result<Option<T>> {
        if is_optional && !self.globals.dry_run && !self.can_confirm() {
            return Ok(None);
        }

        self.announce(plan);
        if self.globals.dry_run {
            return Ok(None);
        }

        match require_consent(self, plan) {
            Err(error) if is_optional && kind_of(&error) == ErrorKind::Declined => return Ok(None),
            Err(error) => return Err(error),
            Ok(_) => {}
        }

        let mut plan = plan.clone();
        if let Some(timeout) = self.globals.timeout {
            plan.request_timeout(timeout);
        }

        let mut report = self.execute(&plan, secrets, Journals::default())?;
        self.stop_if_interrupted()?;
        match report.failed.take() {
            Some((_, error)) => Err(error),
            None => Ok(Some(std::mem::take(report.output()))),
        }
    }

    /// Gets consent for a plan that the command executes itself, because its result is another
    /// program's output. With `--dry-run`, prints the plan and returns false.
    pub(crate) fn confirm_plan(&self, plan: &Plan) -> Result<bool> {
        plan.require_permissions()?;
        if self.globals.dry_run {
            self.print_plan(plan);
            return Ok(false);
        }

        if plan.changes() {
            self.announce(plan);
        }
        require_consent(self, plan)?;
        self.stop_if_interrupted()?;
        Ok(true)
    }

    /// Returns the plan with everything that its steps imply, so that no planner has to think of it.
    ///
    /// # Errors
    /// The user lacks a permission, or a guard refuses the plan.
    pub(crate) fn check_plan(&self, plan: &Plan, secrets: &SecretStore) -> Result<Plan> {
        let mut plan = plan.clone();
        deferred::resolve_all(self, &mut plan)?;

        plan.require_permissions()?;
        if plan.ops().any(|op| matches!(op.effect(), Effect::Deploys { .. })) {
            install_options::require_supported_helm(&self.tools)?;
        }

        kept_secrets::protect_from_uninstall(self, &mut plan)?;

        let mut plan = ownership::protect_others(self, &plan)?;
        plan.suspend_controllers();
        gitops::check(self, &mut plan)?;
        if let Some(timeout) = self.globals.timeout {
            plan.request_timeout(timeout);
        }

        let unchecked = plan.clone();
        let ask_brokers = || {
            parallel::both(
                || old_passwords::find(self, &unchecked),
                || backlog::predict(self, &unchecked),
            )
        };
        let ((holders, prediction), admitted) =
            parallel::both(ask_brokers, || gate::check_all(self, &mut plan, secrets));
        admitted?;
        guard::check_all(self, &mut plan)?;
        if let Some(prediction) = prediction? {
            backlog::add_to(&mut plan, prediction);
        }
        old_passwords::add_to(self, &mut plan, &holders);
        backup_job::check(self, &mut plan)?;
        chart_review::add_to(self, &mut plan)?;
        Ok(plan)
    }

    /// Whether the user can confirm a plan, either in a terminal or with a flag.
    pub(crate) fn can_confirm(&self) -> bool {
        self.interactivity == Interactivity::Interactive
            || self.globals.yes
            || self.globals.confirm.is_some()
    }

    fn execute(
        &self,
        plan: &Plan,
        secrets: &mut SecretStore,
        mut journals: Journals<'_>,
    ) -> Result<ExecutionReport> {
        self.stop_if_interrupted()?;
        run::require_writable(plan)?;
        // Plans that only gather evidence or clean up haven't been through `check_plan`.
        let plan = &ownership::protect_others(self, plan)?;
        if let Some(known) = self.known.get()
            && let Err(error) = known.remember()
        {
            output::print_warning(format!(
                "mqctl won't notice if this kube context later points to a different \
                 cluster: {error:#}"
            ));
        }

        let lock = ReleaseLease::new(self, plan);
        lock.acquire()?;
        ownership::replace_old_labels(self, plan);

        // Until this is used, slow calls show their own spinner.
        let is_animated = self.interactivity == Interactivity::Interactive && !self.globals.quiet;
        let progress = LazyCell::new(|| Progress::new(is_animated, self.globals.quiet));

        // The trial comes first, because it would make the baseline stale.
        let has_trial = plan.steps.iter().any(|step| step.is(StepId::TRIAL));
        let tried = if has_trial {
            self.run_trial(plan, secrets, &progress, &lock)
        } else {
            ExecutionReport::default()
        };
        if tried.failed.is_some() {
            lock.release_unused();
            return Ok(tried);
        }

        let operation = journals.operation.as_ref();
        let earlier = Baselines::left_for(plan, operation).without_outdated(self);
        let shuts_down = operation.is_some_and(OperationKind::shuts_down);
        let keeps_clients = Baselines::apply_to(operation);
        let should_save =
            shuts_down || !earlier.is_empty() || (keeps_clients && plan.stops_running_broker());
        let read_baselines = || {
            parallel::both(
                || DataBaseline::read(self, plan, earlier.data, shuts_down),
                || RollCall::begin(self, plan, earlier.clients),
            )
        };
        let last_reads = || outdated::require_same_state_after(self, plan, read_baselines);
        let (baseline, roll_call) = lock
            .with_renewal(|| scheduling::require_nodes_during(self, plan, last_reads))
            .inspect_err(|_| lock.release_unused())?;

        if should_save {
            journals.take_over(Baselines {
                data: baseline.as_ref().and_then(DataBaseline::save),
                clients: if keeps_clients {
                    roll_call.as_ref().and_then(RollCall::save)
                } else {
                    None
                },
            });
        }

        let mut run = Execution {
            context: self,
            plan,
            secrets,
            progress: &progress,
            lock: &lock,
            journals,
            report: tried,
            roll_call,
            done_message: None,
            statuses: None,
        };
        let mut report = lock.with_renewal(|| execute_and_compare(&mut run, baseline));

        if !lock.is_lost() {
            run.journals.end(&report, &|| lock.confirm());
        }
        lock.release();
        if report.has_settled() {
            lease::remove_abandoned(self, plan);

            // The change is complete, so there's no need to hold the lock while waiting for the
            // applications.
            let roll_call = if self.interrupted() { None } else { run.roll_call };
            report.reconnections = roll_call.and_then(|it| it.finish(self, plan, &progress));
            if !self.interrupted() {
                run.journals.forget_baselines(&report);
            }

            // The health check may be minutes old by now, and the load has only just come back.
            // A recovery only says that the brokers are back up.
            let says_ready = report.failed.is_none()
                && plan.next_steps.iter().any(Text::is_all_clear)
                && self.operation != Some(OperationKind::Recover);
            if says_ready && (plan.stops_running_broker() || report.had_alarm) {
                report.alarms = health::fetch_alarms(self, plan);
            }
        }
        Ok(report)
    }

    /// A trial gets no journal, so that a rejected change leaves no trace.
    fn run_trial(
        &self,
        plan: &Plan,
        secrets: &mut SecretStore,
        progress: &Progress,
        lock: &ReleaseLease<'_>,
    ) -> ExecutionReport {
        let mut run = Execution {
            context: self,
            plan,
            secrets,
            progress,
            lock,
            journals: Journals::default(),
            report: ExecutionReport::default(),
            roll_call: None,
            done_message: None,
            statuses: None,
        };
        lock.with_renewal(|| sequence::try_out(&mut run))
    }

    /// Prints a plan that isn't going to run. In that case, the plan is the command's result.
    fn print_plan(&self, plan: &Plan) {
        if self.json() {
            output::print_json(plan.document());
            return;
        }

        output::print_result(self.plan_page(plan));
        if self.globals.verbose > 0 && !plan.steps.is_empty() {
            output::print_verbatim(&plan.commands_in_text());
        }

        if self.globals.dry_run
            && plan.changes()
            && let Some(command) = command_name::typed_without("--dry-run")
        {
            output::print_next_command(command);
        }
    }

    /// Prints the plan to stderr before it runs.
    fn announce(&self, plan: &Plan) {
        let mut page = self.plan_page(plan);
        page.blank();
        output::print_status(page);
    }

    fn print_report(&self, plan: &Plan, report: ExecutionReport) -> ExitCode {
        if self.json() {
            output::print_json(report.document(plan));
        } else if report.failed.is_none() {
            for page in report.outputs.iter().filter_map(|task| task.result()) {
                output::print_result(page);
            }

            if !report.absent.is_empty() {
                output::print_result(report.absent.page(plan.profile_name()));
            }

            for line in report.next_steps(plan) {
                output::print_result(line.clone());
            }
        }
        Self::print_problems(plan, report)
    }

    /// Prints task warnings, the failed step's error, and any data loss.
    fn print_problems(plan: &Plan, report: ExecutionReport) -> ExitCode {
        for task in &report.outputs {
            for warning in task.warnings() {
                output::print_warning(warning);
            }
            if let Some(hint) = task.hint(plan.profile_name()) {
                output::print_hint(hint);
            }
        }

        report.alarms.iter().for_each(output::print_warning);
        if !report.alarms.is_empty() {
            output::print_hint(mqctl!["doctor", plan.profile_name()].comment("shows the fix"));
        }

        let outcome = report.outcome();
        if let Some((_, error)) = report.failed {
            output::print_error(&error);

            // After "nothing was changed", the list would only repeat the plan.
            let is_rejected =
                report.done.is_empty() && plan.steps.iter().any(|it| it.is(StepId::TRIAL));
            if !report.not_reached.is_empty() && !is_rejected {
                output::print_status(format!("Steps not run: {}", report.not_reached.join(", ")));
            }
        }

        if let Some(page) = report.reconnections.map(|it| it.page()).filter(|page| !page.is_empty())
        {
            output::print_status_always(page);
        }
        if let Some(comparison) = report.comparison {
            comparison.warnings().into_iter().for_each(output::print_warning);
            if let Some(verdict) = comparison.last_line() {
                output::print_status_always(Page::from(verdict));
            }
            if let Some(failure) = comparison.failure(plan.profile_name()) {
                output::print_error(&failure.into());
            }
        }
        outcome
    }
}

fn execute_and_compare(
    run: &mut Execution<'_>,
    baseline: Option<DataBaseline<'_>>,
) -> ExecutionReport {
    let progress = run.progress;
    if let Some(mut baseline) = baseline {
        run.report = baseline.compare_after(progress, || sequence::execute(run));

        if let Some(loss) = fallback::reversible_loss(run) {
            run.report = baseline.compare_after(progress, || fallback::after_loss(run, loss));
        }
    } else {
        run.report = sequence::execute(run);
    }
    sequence::commit(run)
}
