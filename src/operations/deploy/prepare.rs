//! Turns a profile into a plan: observes the release, checks the secrets, previews the change and
//! plans it.

use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::change_preview::ChangePreview;
use super::next_revision::NextRevision;
use super::phases::DeployPlan;
use super::planner::{self, Additions};
use super::prerequisites::PlannedChange;
use super::release_change::{ReleaseChange, Transition};
use super::request::{ChangeRequest, Mode, OptIns, continues_version_step};
use super::revisions::Revisions;
use super::steps::chart_secret;
use super::steps::definitions::PendingDefinitions;
use super::steps::{distribution, recreate_statefulset, secret_values};
use super::surroundings::Surroundings;
use super::{
    client_access, khepri_migration, load_balancers, preconditions, prerequisites, references,
    scaling, upgrade_path, version_check,
};
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::definitions::{Definitions, DefinitionsFile};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::drift::edited_config_map;
use crate::diagnosis::forecast::drift::{Difference, DriftInput, exposure};
use crate::diagnosis::forecast::{dead_values, first_user, lint};
use crate::engine::{Caveat, Plan, lease};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::permissions;
use crate::live::credentials::users::UserState;
use crate::live::credentials::{self, ResolvedCredentials, users};
use crate::live::observe::permissions::{
    EXPOSE_PERMISSIONS, REBUILD_PERMISSIONS, RECREATE_PERMISSIONS, STOP_PERMISSIONS,
    install_permissions,
};
use crate::live::observe::{StateQuery, require_can_change};
use crate::live::preview::{Validation, chart_match, require_accepted};
use crate::live::state::{BrokerSet, Existence, helm_records};
use crate::live::{Live, config_edits, misread};
use crate::operations::backup::{move_volumes, schedule};
use crate::operations::credentials::bindings::Bindings;
use crate::operations::credentials::certificate;
use crate::operations::definitions::export_first::{self, Export};
use crate::operations::definitions::import;
use crate::operations::expose::open_users;
use crate::operations::pending_release;
use crate::operations::profile_file::create::cannot_create_namespace;
use crate::profile::{Profile, Release, unexpanded};
use crate::rabbitmq::tls_login::{self, TlsLogin};
use crate::system::secret::MIN_SECRET_LENGTH;
use crate::system::timestamp::Timestamp;
use crate::system::{git, parallel, sops};
use crate::text::{Text, mqctl};
use crate::ui::output;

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
    let local = read_local_credentials(context, &release.profile)?;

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
    let release = &state.with_installed_version(release);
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
    let ChangeRequest { release, state, .. } = *request;
    let profile = &release.profile;

    // Fail early on anything that the profile and the state already rule out.
    preconditions::check_local(request)?;
    secret_values::require_all(request)?;

    // Fetch the definitions, and also the queues if the broker count is changing.
    let scaling = scaling::fetch_checked(context, request)?;
    let PendingDefinitions { import, late_import, conflicts, kept_passwords, pruning, warnings } =
        PendingDefinitions::fetch(context, request)?;

    // Render the next revision. Helm may fail because of objects that mqctl can adopt, so check for
    // those before reporting its error.
    let definitions = DefinitionsFile::readable(profile);
    let (surroundings, preview) = parallel::both(
        || Surroundings::fetch(context, request),
        || ChangePreview::fetch(context, request, mode == Mode::Preview, definitions.as_ref()),
    );
    if let Some(plan) = prerequisites::adoption(context, request, &preview)? {
        return Ok(PlannedChange::Prerequisite(Box::new(plan)));
    }
    let preview = preview?;
    let ChangePreview { next, objects } = &preview;
    require_clear_text(context, request, next)?;
    if let Some(plan) = prerequisites::pending_revision(request, next)?
        .or_else(|| khepri_migration::settle(request, next))
    {
        return Ok(PlannedChange::Prerequisite(Box::new(plan)));
    }

    // Find out what the revision takes away, and whether the cluster would accept it.
    let mut fallout =
        Revisions::fetch(context, request, &preview)?.check(context, request, next)?;
    require_matching_chart(request, objects)?;
    let validation = validate(context, request, &preview)?;

    // A refusal only gives the first reason, so show the user the full report as well.
    let compatibility = version_check::fetch_compatibility(context, request, next)?;
    if let Some(compatibility) = &compatibility
        && compatibility.breakage().is_some()
        && version_check::refused(request, next, Some(compatibility)).is_some()
    {
        output::print_status(compatibility.page());
    }

    let change = ReleaseChange {
        request,
        next,
        transition: Transition {
            is_full_stop: distribution::needs_shutdown(request),
            recreates_set: recreate_statefulset::recreates(request, next),
            follows_settings: false,
        },
        compatibility: compatibility.as_ref(),
        intended: &fallout.intended,
        import: import.as_ref(),
        forecast: &find_risks(request, &preview),
        drift: &find_drift(context, request, next, definitions),
    };

    let surroundings = surroundings?;
    let mut caveats = surroundings.caveats;
    caveats.extend(load_balancers::check_address(request, &preview, surroundings.held_address)?);
    caveats.extend(doubtful_passwords(request));

    // Plan the features around the release, and then the change as a whole.
    let removes_brokers = scaling.is_some() && change.removes_brokers();
    let mut additions = plan_additions(context, &change, objects)?;
    additions.warnings.extend(warnings.iter().chain(&pruning.warnings).map(Text::from));
    additions.omissions.conflicts = conflicts;
    if let Some(warning) = load_balancers::postponement(context, request) {
        additions.skips_exposure = true;
        additions.warnings.push(warning);
    }
    let DeployPlan { mut outline, mut phases } = planner::install(
        &change,
        Additions { scaling, pruning, late_import, kept_passwords, ..additions },
    )?;
    let access = client_access::check(context, &change, objects)?;
    fallout.breakage.extend(access.breakage);
    phases.helm = phases.helm.map(|step| fallout.declare(step));
    outline.warnings.extend(fallout.warning);
    phases.add_caveats(caveats);

    if phases.helm.is_none() {
        outline.warnings.extend(references::check(context, &change)?);
    } else if !state.is_outage() && !is_reinstall(request) {
        validation.require_webhooks()?;
    }
    outline.warnings.extend(validation.warnings());
    outline.warnings.extend(access.warnings);
    outline.warnings.extend(check_open_users(context, &change, objects)?);
    outline.warnings.extend(release.rehearsal_warning());
    outline.warnings.extend(surroundings.warnings.into_iter().map(Text::from));
    outline.warnings.extend(check_namespace(context, request));

    let dead = dead_values::find(&context.tools, profile, &request.credentials.secrets);
    outline.warnings.extend(dead_values::warnings(profile, &dead).into_iter().map(Text::from));

    // This may be a question, so it comes after everything that could refuse the change.
    if let Some(plan) = load_balancers::decide(context, request, &preview, mode)? {
        return Ok(PlannedChange::Prerequisite(Box::new(plan)));
    }

    // Only the complete plan shows whether it needs a backup, and which permissions.
    if phases.impact().is_destructive() && phases.backup.is_none() {
        match export_first::unless_down(context, release, state, mqctl!["doctor", profile.name])? {
            Export::Planned(step) => phases.backup = Some(*step),
            Export::Impossible(warning) => outline.warnings.push(warning),
        }
    }
    for permission in fetch_further_denials(context, &change, removes_brokers)? {
        if !outline.denied.contains(&permission) {
            outline.denied.push(permission);
        }
    }
    Ok(PlannedChange::Change(Box::new(DeployPlan { outline, phases })))
}

/// A restore, a rebuild and a migration only carry over what brokers have had before.
fn require_clear_text(
    context: &Context,
    request: &ChangeRequest<'_>,
    next: &NextRevision,
) -> Result<(), Failure> {
    if request.opt_ins.brings_back || context.operation == Some(OperationKind::Migrate) {
        return Ok(());
    }
    let deployed = next.preview.as_ref().map_or(&[][..], |preview| &preview.deployed);
    misread::refuse_new(&request.release.profile, request.state, deployed)
}

fn doubtful_passwords(request: &ChangeRequest<'_>) -> Option<Caveat> {
    let users = request.users.filter(|_| !request.opt_ins.brings_back)?;
    let lines = users.doubts(&request.release.profile.users);
    (!lines.is_empty()).then(|| import::weak_passwords(&lines))
}

/// Warns if the namespace is missing and the user can't create it.
fn check_namespace(context: &Context, request: &ChangeRequest<'_>) -> Option<Text> {
    if request.state.namespace != Existence::Missing {
        return None;
    }

    let target = &request.release.target;
    let needed = ("create", "", "namespaces");
    let denied = permissions::review(&context.tools, target, &[needed]).denied;
    denied
        .contains(&permissions::describe(&needed))
        .then(|| cannot_create_namespace(&target.namespace))
}

/// Checks the permissions that the first observation skipped because few upgrades need them.
fn fetch_further_denials(
    context: &Context,
    change: &ReleaseChange<'_>,
    removes_brokers: bool,
) -> Result<Vec<String>> {
    let mut further = Vec::new();
    if change.transition.recreates_set && !change.opt_ins.recreate {
        further.extend(RECREATE_PERMISSIONS);
    }
    if removes_brokers {
        further.extend(STOP_PERMISSIONS);
    }
    if further.is_empty() {
        return Ok(Vec::new());
    }

    let live = Live::observe(&context.tools, &StateQuery::new(change.release, &further))?;
    Ok(live.into_state().denied)
}

/// Reads the secrets that are available without the cluster, and warns if they're weak or exposed.
pub(crate) fn read_local_credentials(
    context: &Context,
    profile: &Profile,
) -> Result<ResolvedCredentials> {
    let local = credentials::local(context, profile)?;

    warn_unless_ignored(context, &local.file);
    if let Some(inherited) = &local.inherited {
        warn_unless_ignored(context, &inherited.file);
    }
    for warning in unexpanded::in_secret_values(profile, &local.secrets.values) {
        output::print_warning(warning);
    }
    for name in local.short() {
        output::print_warning(format!(
            "the {name} is shorter than {MIN_SECRET_LENGTH} characters, so it could be \
             guessed, for example from a masked log"
        ));
    }
    Ok(local)
}

/// Warns if the secrets file could end up in Git. Git runs only if the file is in a repository.
pub(crate) fn warn_unless_ignored(context: &Context, file: &Path) {
    if git::ancestor_dirs(file).is_empty() || sops::is_encrypted(file) {
        return;
    }

    let status = git::FileStatus::read(context.tools.run(&git::status(file)));
    if let Some((warning, hint)) = status.and_then(|status| status.problem(file)) {
        output::print_warning(warning);
        output::print_hint(hint);
    }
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

fn require_matching_chart(request: &ChangeRequest<'_>, objects: &[Value]) -> Result<()> {
    let ChangeRequest { release, state, .. } = *request;

    // The API server's dry run and the forecast report a malformed StatefulSet.
    let rendered = StatefulSet::find(objects, &release.names.stateful_set).ok().flatten();
    let rendered_spec = rendered.as_ref().map(|set| &set.spec);
    chart_match::require_match(release, state.stateful_set_spec(), rendered_spec)?;
    Ok(())
}

/// What the API server says about the chart's objects. The preview of an upgrade has already asked.
fn validate(
    context: &Context,
    request: &ChangeRequest<'_>,
    preview: &ChangePreview,
) -> Result<Validation> {
    let state = request.state;
    let target = &request.release.target;
    let namespace = match request.opt_ins.replaces_release {
        // The old objects still exist and count against the quota, so run the check in the
        // `default` namespace.
        true if target.namespace != "default" => Existence::Missing,
        false if state.release.is_missing() && state.stateful_set.is_none() => state.namespace,
        _ => {
            return Ok(preview
                .next
                .preview
                .as_ref()
                .map(|it| it.validation.clone())
                .unwrap_or_default());
        }
    };

    require_accepted(&context.tools, target, namespace, &preview.objects, is_reinstall(request))
}

/// Whether the change brings back brokers that have run before.
fn is_reinstall(request: &ChangeRequest<'_>) -> bool {
    let ChangeRequest { state, opt_ins, .. } = *request;
    let has_volumes = state.stateful_set.is_none() && !state.claims.is_empty();
    opt_ins.brings_back || opt_ins.replaces_release || has_volumes
}

fn find_risks(request: &ChangeRequest<'_>, preview: &ChangePreview) -> Vec<Finding> {
    let ChangeRequest { release, state, credentials, .. } = *request;
    let profile = &release.profile;

    // Without values, the built-in chart has no risks to report.
    let is_default_installation =
        profile.uses_embedded_chart() && profile.values.is_empty() && state.release.is_missing();
    let mut risks = if is_default_installation {
        Vec::new()
    } else {
        lint::of_release(release, &preview.objects, preview.next.uses_khepri(state))
    };
    risks.extend(first_user::left_out(profile, state, &preview.objects, &credentials.secrets));
    lint::for_live_cluster(risks, state, release)
}

/// The differences between the profile and the release, including those that the brokers report.
fn find_drift(
    context: &Context,
    request: &ChangeRequest<'_>,
    next: &NextRevision,
    definitions: Option<Definitions>,
) -> Vec<Difference> {
    let ChangeRequest { release, state, .. } = *request;
    let answers = next
        .answers
        .iter()
        .filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?)))
        .collect();

    let mut drift = DriftInput { release, state, answers, definitions }.differences();

    // A key that somebody has removed leaves no conflict for the preview to find.
    if state.is_outage()
        && let Some(edits) = config_edits::fetch(&context.tools, &release.target, state)
    {
        drift.extend(edits.names.iter().map(|name| edited_config_map(&release.profile, name)));
    }
    drift
}

/// Plans the certificate, the applications' Secrets and the backup schedule.
fn plan_additions<'a>(
    context: &Context,
    change: &ReleaseChange<'_>,
    objects: &[Value],
) -> Result<Additions<'a>> {
    let ChangeRequest { release, state, .. } = *change.request;
    let Release { profile, target, names } = release;
    let mut additions = Additions::default();

    let now = Timestamp(context.now().as_second());
    additions.certificate = certificate::planner::issue_if_due(release, state, now)?;
    let issues_certificate = additions.certificate.is_some();
    if !issues_certificate {
        additions.warnings = certificate::planner::warnings(profile, state, now);
    }
    if change.awaits_chart() {
        return Ok(additions);
    }

    additions.chart_secret = chart_secret::create(&context.tools, change, objects)?;

    // Every plan with steps tests the login itself.
    let may_have_no_steps = !issues_certificate
        && state.stateful_set.as_ref().is_some_and(BrokerSet::all_ready)
        && (change.opt_ins.without_chart || planner::is_unchanged(change));
    if profile.tls_secret().is_some() && may_have_no_steps {
        let login = tls_login::log_in(&profile.credentials.username);
        let reply = context
            .tools
            .run_with_secrets(&login.on(target, &names.pods[0]), &change.credentials.secrets)?;
        additions.fails_tls_login =
            !matches!(login.read(&reply), Ok(TlsLogin::Accepted(_) | TlsLogin::Untested(_)));
    }

    // A problem with a binding must not block a plan that may end an outage.
    match (Bindings { tools: &context.tools, release, state })
        .update_all(change.users, issues_certificate)
    {
        Ok(steps) => additions.bindings = steps,
        Err(error) if state.is_outage() => {
            let reason = error.downcast::<Failure>()?.message;
            let warning = format!("{reason}; all bindings will be left unchanged");
            additions.warnings.push(warning.into());
            additions.omissions.skipped.push(reason);
        }
        Err(error) => return Err(error),
    }

    additions.schedule.extend(schedule::apply(release, state, objects));
    Ok(additions)
}

/// # Errors
/// The change exposes brokers that have a user with a guessable password.
fn check_open_users(
    context: &Context,
    change: &ReleaseChange<'_>,
    objects: &[Value],
) -> Result<Option<Text>> {
    let ChangeRequest { release, state, .. } = *change.request;
    let is_exposed_by_chart = objects.iter().any(|object| {
        object["kind"] == "Service"
            && matches!(object["spec"]["type"].as_str(), Some("NodePort" | "LoadBalancer"))
    });
    let adds_external_service = release.profile.expose.is_some() && state.external.is_none();

    if state.stateful_set.is_none() || !(is_exposed_by_chart || adds_external_service) {
        return Ok(None);
    }
    open_users::refuse(context, release, state, &[])
}
