//! Runs the checks of the command that `init` recommends, so that problems show up early.

use anyhow::{Error, Result};

use super::{InitArgs, wrapped_values};
use crate::context::Context;
use crate::diagnosis::forecast::dead_values::{self, DeadValue};
use crate::engine::Plan;
use crate::error::code::ErrorCode;
use crate::error::{self, ErrorKind, Failure};
use crate::helm::value_flags::GivenValues;
use crate::live::credentials;
use crate::live::state::ClusterState;
use crate::operations::deploy::prepare::prepare_for;
use crate::operations::deploy::request::{Mode, OptIns};
use crate::operations::profile_file::create::command_for;
use crate::operations::profile_file::rendering::RenderingCheck;
use crate::profile::{Release, unexpanded};
use crate::system::secret::SecretStore;
use crate::system::yaml;
use crate::text::{Text, text};
use crate::ui::output;

pub(super) struct NextCommand<'a> {
    pub(super) context: &'a Context,
    /// `install` or `upgrade`.
    pub(super) verb: &'static str,
    pub(super) release: &'a Release,
    /// The secrets that `init` is about to save.
    pub(super) secrets: &'a SecretStore,
}

#[derive(PartialEq, Eq)]
pub(super) enum ClusterCheck {
    Done,
    /// The chart looks up mqctl's Secret, which `init` has yet to create.
    NeedsSecret,
}

impl NextCommand<'_> {
    /// Warns about values that do nothing or that nothing expands.
    ///
    /// # Errors
    /// A whole file does nothing.
    pub(super) fn check_values(
        &self,
        args: &InitArgs,
        given: &GivenValues,
        plan: &mut Plan,
    ) -> Result<()> {
        let profile = &self.release.profile;
        let mut warnings = unexpanded::in_secret_values(profile, &self.secrets.values);

        let all_dead = dead_values::find(&self.context.tools, profile, self.secrets);
        wrapped_values::require_effect(args, self.release, given, &all_dead)?;

        // Point to the user's own file if there is one, since they haven't seen the profile yet.
        for dead in all_dead {
            let DeadValue { path, message } = &dead;
            match given.describe(&yaml::dotted(path)) {
                Some(input) => warnings.push(format!("{input} {message}")),
                None => warnings.extend(dead_values::warnings(profile, &[dead])),
            }
        }
        plan.warnings.extend(warnings.into_iter().map(Text::from));
        Ok(())
    }

    /// Adds the risks of a new release.
    ///
    /// # Errors
    /// The chart rejects the profile.
    pub(super) fn check_objects(&self, state: &ClusterState, plan: &mut Plan) -> Result<()> {
        let check = RenderingCheck::run(self.context, self.release, state, self.secrets)?;

        // A chart may choke on a reference that stands in for a secret.
        if let Some(reason) = check.rejection()
            && self.release.profile.referred_secrets().is_empty()
        {
            let message = format!("the chart rejects these settings\n  {reason}");
            return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).into());
        }

        plan.warnings.extend(check.warning().map(Text::from));
        plan.notes.forecast = check.risks;
        Ok(())
    }

    /// Plans the command against the cluster. A refusal doesn't stop `init`, because the way forward
    /// usually needs the profile.
    pub(super) fn check_cluster(&self, plan: &mut Plan) -> Result<ClusterCheck> {
        let Some(error) = self.refusal()? else { return Ok(ClusterCheck::Done) };
        if error::error_code_of(&error) == Some(ErrorCode::HelmPasswords) {
            return Ok(ClusterCheck::NeedsSecret);
        }

        let (problem, hints) = match error.downcast_ref::<Failure>() {
            Some(failure) => (failure.message.clone(), failure.hints.clone()),
            None => (format!("{error:#}"), Vec::new()),
        };
        plan.warnings.push(format!("the {} would fail: {problem}", self.verb).into());

        plan.next_steps = vec![format!("Before you {}, see the last warning.", self.verb).into()];
        plan.next_steps.extend(hints.into_iter().map(|hint| text!["hint: ", hint]));
        plan.next_steps.push(text!["To check again: ", command_for(&self.release.profile, "plan")]);
        Ok(ClusterCheck::Done)
    }

    /// Makes up for a check that had to wait for the Secret.
    pub(super) fn check_cluster_afterward(&self) -> Result<()> {
        if let Some(error) = self.refusal()? {
            let error = error.context(format!("the {} would fail", self.verb));
            output::print_error_and_hints_as_warning(&error);
        }
        Ok(())
    }

    fn refusal(&self) -> Result<Option<Error>> {
        let outcome = self.plan();
        self.context.stop_if_interrupted()?;
        Ok(outcome.err().map(|error| self.context.advise(error)))
    }

    fn plan(&self) -> Result<Plan> {
        let Self { context, release, secrets, .. } = *self;
        let local = credentials::once_saved(context, &release.profile, secrets)?;
        let prepared = prepare_for(context, release, local, Mode::Preview, OptIns::default())?;
        context.check_plan(&prepared.plan, &prepared.credentials.secrets)
    }
}
