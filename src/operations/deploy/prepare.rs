//! Turns a profile into a plan: observes the release, checks the secrets, reads the facts and hands
//! them to the planner.

use anyhow::Result;

use super::facts::DeployFacts;
use super::prerequisites::PlannedChange;
use super::read::Reading;
use super::request::{ChangeRequest, Mode, OptIns, continues_version_step};
use super::steps::secret_values;
use super::{
    load_balancers, local_credentials, planner, preconditions, prerequisites, upgrade_path,
};
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::forecast::drift::exposure;
use crate::engine::{Plan, lease};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::live::credentials::users::UserState;
use crate::live::credentials::{self, ResolvedCredentials, users};
use crate::live::observe::permissions::{
    EXPOSE_PERMISSIONS, REBUILD_PERMISSIONS, RECREATE_PERMISSIONS, install_permissions,
};
use crate::live::observe::{StateQuery, require_can_change};
use crate::live::state::helm_records;
use crate::operations::backup::move_volumes;
use crate::operations::credentials::certificate;
use crate::operations::pending_release;
use crate::profile::Release;
use crate::system::timestamp::Timestamp;
use crate::text::mqctl;

/// There are only a handful of prerequisites, and each should only be needed once. Hitting this
/// limit means that one of them isn't taking effect.
const MAX_PREREQUISITES: usize = 8;

/// A plan, and the secrets that it needs.
pub(crate) struct PreparedPlan {
    pub(crate) plan: Plan,
    pub(crate) credentials: ResolvedCredentials,
    /// The actual change can only be planned after this plan has run.
    pub(crate) is_prerequisite: bool,
    /// The release whose volumes the plan moves. If that fails, a broker must be started again.
    moving: Option<Release>,
}

impl PreparedPlan {
    fn prerequisite(plan: Plan, credentials: ResolvedCredentials) -> Self {
        Self { plan, credentials, is_prerequisite: true, moving: None }
    }
}

/// Runs each prerequisite with its own confirmation, and then plans again. The actual change runs
/// last.
pub(crate) fn run_with_prerequisites(
    context: &Context,
    prepare: impl Fn() -> Result<PreparedPlan>,
) -> Result<ExitCode> {
    let mut next = prepare()?;
    let mut finished = 0;
    let mut so_far = ExitCode::Success;
    while next.is_prerequisite && !context.globals.dry_run {
        if finished == MAX_PREREQUISITES {
            return Err(stuck_on_prerequisite(&next.plan).into());
        }

        let exit_code =
            context.run_plan(next.plan.with_secrets(&mut next.credentials.secrets).secondary())?;
        if !exit_code.is_done() {
            if let Some(release) = &next.moving {
                move_volumes::clean_up(context, release);
            }
            return Ok(exit_code);
        }

        if exit_code != ExitCode::Success {
            so_far = exit_code;
        }
        finished += 1;
        next = prepare()?;
    }

    let plan_again = || Ok(prepare()?.plan);
    let secrets = &mut next.credentials.secrets;
    match context.run_plan(next.plan.with_secrets(secrets).rechecked_by(&plan_again))? {
        ExitCode::Success => Ok(so_far),
        exit_code => Ok(exit_code),
    }
}

fn stuck_on_prerequisite(plan: &Plan) -> Failure {
    let message = format!(
        "the change to `{}` was not applied, because a prerequisite keeps coming back: {}",
        plan.target.release, plan.summary
    );
    let doctor = mqctl!["doctor", plan.profile_name()];
    Failure::new(ErrorKind::Failed, message).hint(doctor.comment("another tool may be undoing it"))
}

/// Loads the profile, observes the release, checks the secrets, previews the change and plans it.
pub(crate) fn prepare(
    name: Option<&str>,
    mode: Mode,
    opt_ins: OptIns<'_>,
    context: &Context,
) -> Result<PreparedPlan> {
    let release = context.load_with_policy(name, LookupPolicy::Always)?;
    context.require_tools()?;
    let local = local_credentials::read(context, &release.profile)?;

    prepare_for(context, &release, local, mode, opt_ins)
}

/// Prepares the plan for a profile that may differ from its file. `local` contains the secrets that
/// are already known without the cluster.
pub(crate) fn prepare_for(
    context: &Context,
    release: &Release,
    mut local: ResolvedCredentials,
    mode: Mode,
    opt_ins: OptIns<'_>,
) -> Result<PreparedPlan> {
    let mut state = read_to_change(context, release, mode == Mode::Preview, opt_ins)?;
    let release = &state.with_installed_version(release).leaving_out(&state.target().given_up);
    let profile = &release.profile;
    let users = users::fetch(&context.tools, release, &state)?;

    if state.journal.operation_kind() == Some(OperationKind::MoveVolumes) {
        return Ok(PreparedPlan::prerequisite(move_volumes::settle(context, release)?, local));
    }

    // Helm must be able to work on the release, and any earlier version step must have finished.
    if !state.release.is_missing() {
        helm_records::require_usable(&context.tools, release)?;
    }
    pending_release::require_no_running_helm(release, &state, context.now())?;
    let operation = context.operation.as_ref();
    let upgrades = state.release.is_present() && !opt_ins.without_chart;
    if upgrades
        && mode != Mode::Preview
        && operation.is_some_and(OperationKind::deploys)
        && let Some(plan) = upgrade_path::await_rollout(release, &state)
    {
        return Ok(PreparedPlan::prerequisite(plan, local));
    }

    // During a migration, the variables would describe the old release.
    let reads_variables = !matches!(operation, Some(OperationKind::Migrate));
    if reads_variables {
        credentials::replace_lost_secret(context, profile, &state, &mut local)?;
    }
    let mut credentials = credentials::check_against_cluster(local, profile, &mut state)?;
    if reads_variables {
        credentials::fill_from_variables(context, profile, &mut credentials)?;
    }

    let plan_for = |state: &Live| {
        plan_change(context, release, state, users.as_ref(), &credentials, mode, opt_ins)
    };
    let volume_move = if upgrades && operation.is_some_and(OperationKind::may_move_volumes) {
        prerequisites::volume_move(context, release, &mut state, &credentials.secrets, plan_for)?
    } else {
        None
    };

    let (plan, is_prerequisite) = match volume_move {
        Some(plan) => (plan, true),
        None => match plan_for(&state)? {
            PlannedChange::Prerequisite(plan) => (*plan, true),
            PlannedChange::Change(change) => (change.to_plan(), false),
        },
    };
    let moving = (plan.operation == Some(OperationKind::MoveVolumes)).then(|| release.clone());
    Ok(PreparedPlan { plan, credentials, is_prerequisite, moving })
}

/// Previews the change and plans it.
pub(crate) fn plan_change(
    context: &Context,
    release: &Release,
    state: &Live,
    users: Option<&UserState>,
    credentials: &ResolvedCredentials,
    mode: Mode,
    opt_ins: OptIns<'_>,
) -> Result<PlannedChange> {
    let release = &state.adapt(release);
    if state.release.is_present() && !opt_ins.without_chart {
        upgrade_path::require_published(&release.profile, state, &release.profile.image.tag)?;
    }

    // If the upgrade needs intermediate versions, the checks below apply to the first one.
    let version_steps = if opt_ins.feature_flags && state.release.is_present() {
        upgrade_path::releases(release, state, opt_ins.intermediate_tags)?
    } else {
        Vec::new()
    };
    let (release, later) = version_steps.split_first().unwrap_or((release, &[]));
    let profile = &release.profile;

    // Later version steps can only be checked once every broker responds again.
    let finishes_step_first = continues_version_step(release, state) && !later.is_empty();
    let request = ChangeRequest {
        release,
        later: if finishes_step_first { &[] } else { later },
        finishes_step_first,
        state,
        users,
        now: context.now(),
        credentials,
        chart: profile.chart_source(&context.cache()?),
        address_timeout: context.timeout_or(exposure::LIMIT),
        operation: mode.command(state),
        opt_ins,
    };

    match plan_request(context, &request, mode)? {
        PlannedChange::Change(step) if finishes_step_first => {
            Ok(PlannedChange::Prerequisite(Box::new(step.to_plan())))
        }
        planned => Ok(planned),
    }
}

fn plan_request(
    context: &Context,
    request: &ChangeRequest<'_>,
    mode: Mode,
) -> Result<PlannedChange> {
    // Fail early on anything that the profile and the state already rule out.
    preconditions::check_local(request)?;
    secret_values::require_all(request)?;

    let facts = match DeployFacts::read(context, request, mode)? {
        Reading::Prerequisite(plan) => return Ok(PlannedChange::Prerequisite(plan)),
        Reading::Complete(facts) => facts,
    };
    let plan = planner::plan(request, &facts)?;
    if let Some(refusal) = facts.refusal {
        return Err(refusal);
    }

    // This may be a question, so it comes after everything that could refuse the change.
    Ok(match load_balancers::decide(context, request, &facts.preview, mode)? {
        Some(answer) => PlannedChange::Prerequisite(Box::new(answer)),
        None => PlannedChange::Change(Box::new(plan)),
    })
}

/// Reads the release's state and checks that it can be changed. A command that only shows the plan
/// (`is_plan`) doesn't wait for other mqctl processes.
pub(crate) fn read_to_change(
    context: &Context,
    release: &Release,
    is_plan: bool,
    opt_ins: OptIns<'_>,
) -> Result<Live> {
    let profile = &release.profile;
    let mut permissions = install_permissions(profile);
    if profile.expose.is_some() {
        permissions.extend(EXPOSE_PERMISSIONS);
    }
    if opt_ins.recreate {
        permissions.extend(RECREATE_PERMISSIONS);
    }
    if opt_ins.replaces_release {
        permissions.extend(REBUILD_PERMISSIONS);
    }

    let storage_class = profile.storage.class.as_deref();
    let query = StateQuery {
        storage_class,
        lists_leftovers: opt_ins.replaces_release,
        ..StateQuery::new(release, &permissions)
    };
    let mut state = if is_plan {
        Live::observe(&context.tools, &query)?
    } else {
        lease::observe_when_free(context, &query)?
    };
    lease::require_allowed(context, &mut state)?;

    require_can_change(&state, &release.target)?;
    certificate::planner::require_usable(release, &state, Timestamp(context.now().as_second()))?;
    Ok(state)
}
