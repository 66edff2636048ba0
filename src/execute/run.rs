//! Executes the steps of a plan in order, stops at the first failure or at Ctrl-C, and records the result of each step.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Result};

use super::{
    backup, certificate, create_secret, definitions, external_address, health, hooks, operator, queue_check,
    queue_repair, read_back, read_volumes, transfer, wait,
};
use crate::chart;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::{CompletedStep, Execution, ExecutionReport};
use crate::plan::{Action, Plan, Step, restart};
use crate::tools::atomic_file::{self, Readers};
use crate::tools::rabbitmq::users;
use crate::tools::secret::Secret;
use crate::tools::secrets_file;

/// Refuses a plan if one of its files cannot be written. Otherwise a rotation could fail halfway: the brokers would
/// have a secret that the secrets file lacks, and no later run could complete the rotation.
///
/// # Errors
/// The first file that cannot be written, with a hint that names an alternative.
pub(crate) fn require_writable(plan: &Plan) -> Result<()> {
    for (path, hint) in plan.steps.iter().flat_map(|step| &step.actions).filter_map(file_to_write) {
        if let Err(error) = atomic_file::require_writable(path) {
            return Err(Failure::before_changes(ExitCode::Failed, format!("{error:#}")).hint(hint).into());
        }
    }
    Ok(())
}

/// Returns the file that the action must write, and the hint for the error if it cannot be written.
fn file_to_write(action: &Action) -> Option<(&Path, &'static str)> {
    match action {
        Action::ReplaceSecrets { file, .. }
        | Action::WriteSecretValues(file)
        | Action::ActivateNextSecret { file: Some(file), .. }
        | Action::BackUpSecretsFile { copy: file, .. }
        | Action::WriteFile { path: file, .. } => Some((file, "use a profile in a folder that you can write to")),
        Action::RunAndSave { file, .. } => Some((file, "add --backup-dir /a/writable/folder")),
        _ => None,
    }
}

/// Runs the steps in order until one fails. The steps after it are reported as not reached.
#[expect(clippy::disallowed_methods, reason = "door: the report says how long each step took")]
pub(crate) fn execute(mut run: Execution<'_>) -> ExecutionReport {
    for step in &run.plan.steps {
        if run.report.failed.is_some() {
            run.report.not_reached.push(step.title.clone());
            continue;
        }
        let begun = Instant::now();
        match run_step(&mut run, step) {
            Ok(()) => {
                let seconds = begun.elapsed().as_secs_f64();
                let done = run.done_message.take().unwrap_or_else(|| step.done.clone());
                run.progress.finish_step(&done, seconds);
                run.report.done.push(CompletedStep { title: done, seconds: (seconds * 10.0).round() / 10.0 });
            }
            Err(error) => run.report.failed = Some((step.title.clone(), error)),
        }
    }
    run.report
}

fn run_step(run: &mut Execution<'_>, step: &Step) -> Result<()> {
    run.progress.start_step(&step.title);
    for action in &step.actions {
        run.context.stop_if_interrupted()?;
        run.lock.require_held()?;
        run_action(run, action).map_err(|error| hooks::explain_failure(run, step, action, error))?;
    }
    run.context.stop_if_interrupted()
}

fn run_action(run: &mut Execution<'_>, action: &Action) -> Result<()> {
    match action {
        Action::WriteSecretsFile { file, generate, write } => {
            for &name in generate {
                run.secrets.insert(name, Secret::generate()?);
            }
            // The profile may be in a read-only checkout. The Secret in the cluster contains all credentials.
            if let Err(error) = secrets_file::write_secrets(file, run.secrets, write) {
                run.done_message = Some(format!("{error:#}; the credentials are only in the Secret in the cluster"));
            }
        }
        Action::CreateSecret { with_namespace, secret, generate } => {
            create_secret::create(run, *with_namespace, secret, generate)?;
        }
        Action::Generate(name) => run.secrets.insert(*name, Secret::generate()?),
        Action::UseNextIfUnset(name) => run.secrets.use_next_if_unset(*name),
        Action::BackUpSecretsFile { file, copy } => secrets_file::back_up(file, copy)?,
        Action::ReplaceSecrets { file, names } => secrets_file::write_secrets(file, run.secrets, names)?,
        Action::WriteSecretValues(file) => secrets_file::write_values(file, &run.secrets.values)?,
        Action::ActivateNextSecret { name, file } => {
            run.secrets.activate_next(*name);
            if let Some(file) = file {
                secrets_file::write_secrets(file, run.secrets, &[*name])?;
            }
        }
        Action::WriteFile { path, text } => atomic_file::write(path, text, Readers::Umask)?,
        Action::ExtractChart(chart, folder) => chart::extract(*chart, folder).context("cannot extract the chart")?,
        Action::DisownClaims => operator::disown_claims(run)?,
        Action::WaitForOperator => operator::until_reconciled(run)?,
        Action::Run(call) => drop(run.require(call)?),
        Action::RunAndSave { call, file } => backup::save_answer(file, &run.run(call)?)?,
        Action::RunIgnoringErrors(call) => drop(run.run(call)?),
        Action::ReadVolumes { create, helpers } => read_volumes::read(run, create, helpers)?,
        Action::Wait(condition) => wait::wait_for(run, condition)?,
        Action::WriteUsers(call) => users::require_written(&run.plan.target, &run.run(call)?)?,
        Action::RepairQueues(call) => queue_repair::repair(run, call)?,
        Action::VerifyQueues(check) => queue_repair::verify(run, check)?,
        Action::CountMessages(pod) => queue_check::count(run, pod)?,
        Action::WaitForQueueLeaders(pod) => queue_check::wait_for_leaders(run, pod)?,
        Action::WaitForMajorities(pod) => queue_check::wait_for_majorities(run, pod, restart::obstacle)?,
        Action::WaitForQueueMembers(pod) => queue_check::wait_for_majorities(run, pod, restart::temporary_obstacle)?,
        Action::ImportDefinitions { call, definitions, pod } => definitions::import(run, call, definitions, pod)?,
        Action::VerifyDefinitions { definitions, pod } => definitions::verify(run, definitions, pod)?,
        Action::CompareDefinitions { definitions, pod } => definitions::compare(run, definitions, pod)?,
        Action::VerifyDeleted { entries, pod } => definitions::verify_deleted(run, entries, pod)?,
        Action::CheckTransfer(check) => transfer::check(run, check)?,
        Action::VerifyHealth(expected) => health::until_healthy(run, expected)?,
        Action::CompareWithProfile(release) => read_back::compare_with_profile(run, release)?,
        Action::CreateAuthority(authority) => certificate::create_authority(run, authority)?,
        Action::IssueCertificate(request) => certificate::issue(run, request)?,
        Action::VerifyTls(check) => certificate::verify(run, check)?,
        Action::WaitForAddress(check) => {
            run.report.exposed = Some(external_address::find_reachable_address(run, check)?);
        }
    }
    Ok(())
}
