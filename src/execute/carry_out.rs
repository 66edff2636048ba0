//! Shows a plan, asks for consent and carries it out.

use anyhow::Result;

use super::consent::{Consent, require_consent};
use super::lease::{self, ReleaseLease};
use super::{hooks, outdated, run};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::outcome_of;
use crate::execute::execution::{Execution, ExecutionReport};
use crate::plan::lint::LintWarning;
use crate::plan::rebuild::LostMessages;
use crate::plan::{Impact, Plan, Step};
use crate::terminal::progress::Progress;
use crate::terminal::prompt::Interactivity;
use crate::terminal::{command_name, output, printable};
use crate::tools::secret::SecretStore;

impl Context {
    /// Executes a plan: prints it, asks for confirmation, runs the steps and prints the report. With `--dry-run` or
    /// without steps, only prints the plan. Commands call this instead of handling `--dry-run`, confirmation and output
    /// themselves.
    pub(crate) fn run_plan(&self, plan: &Plan, secrets: &mut SecretStore) -> Result<ExitCode> {
        self.run_renewable_plan(plan, secrets, None)
    }

    /// Executes a plan like `run_plan`. `plan_again` is for a plan that rests on queues, clients or files, which no
    /// Lease protects. It runs after a prompt, and its plan must have the effects that the user has agreed to.
    pub(crate) fn run_renewable_plan(
        &self,
        plan: &Plan,
        secrets: &mut SecretStore,
        plan_again: Option<&dyn Fn() -> Result<Plan>>,
    ) -> Result<ExitCode> {
        let plan = &hooks::add_to(self, plan, secrets)?;
        if self.globals.dry_run || plan.steps.is_empty() {
            output::print_result(&if self.json() { output::to_json_text(&plan.to_json()) } else { plan.to_text() });
            if self.globals.verbose > 0 && !self.json() && !plan.steps.is_empty() {
                output::print_verbatim(&plan.commands_in_text());
            }

            if !self.globals.dry_run {
                lease::remove_abandoned(self, plan);
            } else if let Some(command) =
                command_name::typed_without("--dry-run").filter(|_| plan.changes() && !self.json())
            {
                output::print_next_command(&command);
            }
            return Ok(ExitCode::Success);
        }

        self.show(plan);
        if let (Consent::Prompted, Some(plan_again)) = (require_consent(self, plan)?, plan_again) {
            outdated::require_same_effects(self, plan, &|| hooks::add_to(self, &plan_again()?, secrets))?;
        }

        let report = self.execute(plan, secrets)?;
        Ok(self.print_report(plan, report))
    }

    /// Executes a plan of a command that prints another result, such as the evidence of
    /// `mqctl recover --evidence-only`. Messages about the plan go to stderr, so that stdout contains only that result.
    pub(crate) fn run_secondary_plan(&self, plan: &Plan, secrets: &mut SecretStore) -> Result<ExitCode> {
        if self.globals.dry_run || plan.steps.is_empty() {
            for step in &plan.steps {
                output::print_status(&format!("skipped because of --dry-run: {}", step.title));
            }
            return Ok(ExitCode::Success);
        }
        let plan = &hooks::add_to(self, plan, secrets)?;
        if plan.impact() > Impact::Additive {
            self.show(plan);
        }
        require_consent(self, plan)?;
        let report = self.execute(plan, secrets)?;
        Ok(self.print_failure(plan, report))
    }

    /// Executes a plan that reads volumes, and returns what each helper pod has read. Returns `None` with `--dry-run`,
    /// and if the plan `is_optional` and the user cannot or does not confirm it.
    pub(crate) fn run_reading_plan(
        &self,
        plan: &Plan,
        is_optional: bool,
    ) -> Result<Option<Vec<Result<String, String>>>> {
        if is_optional && !self.globals.dry_run && !self.can_confirm() {
            return Ok(None);
        }
        output::print_status(&plan.to_text());
        if self.globals.dry_run {
            return Ok(None);
        }
        match require_consent(self, plan) {
            Err(error) if is_optional && outcome_of(&error) == ExitCode::Failed => return Ok(None),
            Err(error) => return Err(error),
            Ok(_) => {}
        }
        let report = self.execute(plan, &mut SecretStore::default())?;
        self.stop_if_interrupted()?;
        report.failed.map_or(Ok(Some(report.volumes)), |(_, error)| Err(error))
    }

    /// Returns whether the user can confirm a plan: at a terminal, or by a flag.
    pub(crate) fn can_confirm(&self) -> bool {
        self.interactivity == Interactivity::Interactive || self.globals.yes || self.globals.confirm.is_some()
    }

    fn execute(&self, plan: &Plan, secrets: &mut SecretStore) -> Result<ExecutionReport> {
        self.stop_if_interrupted()?;
        run::require_writable(plan)?;
        if let Some(error) = self.known.get().and_then(|known| known.remember().err()) {
            output::print_status(&format!(
                "warning: mqctl cannot detect if the kube context changes to another cluster: {error:#}"
            ));
        }
        let lock = ReleaseLease::new(self, plan);
        lock.acquire()?;
        outdated::require_same_state(self, plan).inspect_err(|_| lock.release_unused())?;

        let progress =
            Progress::new(self.interactivity == Interactivity::Interactive && !self.globals.quiet, self.globals.quiet);
        let run = Execution {
            context: self,
            plan,
            secrets,
            progress: &progress,
            lock: &lock,
            report: ExecutionReport::default(),
            done_message: None,
        };
        let report = lock.with_renewal(|| run::execute(run));
        lock.release();
        lease::remove_abandoned(self, plan);
        Ok(report)
    }

    fn show(&self, plan: &Plan) {
        if self.interactivity == Interactivity::Interactive || self.globals.verbose > 0 {
            output::print_status(&plan.to_text());
            return;
        }
        let (changes, destroys) = (plan.count(Impact::Modifying), plan.count(Impact::Destructive));
        let (path, verb) = (plan.target.path(), plan.verb);
        let mut lines = vec![format!("{path}: {verb}: {changes} to change, {destroys} to destroy")];
        lines.extend(plan.steps.iter().flat_map(Step::consent_lines));
        lines.extend(plan.diffs().flat_map(|diff| diff.split('\n')).map(str::to_owned));
        let forecast = plan.notes.forecast.iter().map(LintWarning::in_one_line);
        let warnings = plan.all_warnings().into_iter().map(|warning| format!("warning: {warning}"));
        lines.extend(forecast.chain(warnings).map(|line| command_name::localize(&line).into_owned()));
        lines.extend(plan.notes.lost_messages.iter().flat_map(LostMessages::lines));
        output::print_status(&printable::page(lines));
    }

    fn print_report(&self, plan: &Plan, report: ExecutionReport) -> ExitCode {
        if self.json() {
            output::print_result(&output::to_json_text(&report.to_json(plan)));
        } else if report.failed.is_none() {
            if let Some(exposed) = &report.exposed {
                output::print_result(&exposed.to_string());
            }
            // If messages or queues are missing, do not print the lines for a completed plan.
            for line in plan.next_steps.iter().filter(|_| !report.moved.has_losses()) {
                output::print_result(&command_name::localize(line));
            }
        }
        self.print_failure(plan, report)
    }

    fn print_failure(&self, plan: &Plan, report: ExecutionReport) -> ExitCode {
        let outcome = report.outcome();
        for warning in report.counted.warnings().iter().chain(&report.moved.warnings()) {
            output::print_status(&format!("warning: {warning}"));
        }
        if report.counted.has_unconfirmed_loss() {
            let name = plan.lease.as_ref().map_or(plan.target.release.as_str(), |claim| &claim.profile);
            let hint =
                format!("hint: mqctl recover {name} --evidence-only -o json   # shows the evidence from each broker");
            output::print_status(&command_name::localize(&hint));
        }
        let Some((step, error)) = report.failed else { return outcome };
        output::print_error(&self.advise(error).context(format!("{}: {step}", plan.verb)));
        if !report.not_reached.is_empty() {
            output::print_status(&format!("steps not run: {}", report.not_reached.join(", ")));
        }
        outcome
    }
}
