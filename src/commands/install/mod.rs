//! `mqctl install NAME`

pub(crate) mod change_preview;
mod network_policies;
pub(crate) mod prerequisites;
mod scaling;

use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::definitions::pending::PendingDefinitions;
use super::open_users;
use crate::chart::lookup::LookupPolicy;
use crate::cli::Install;
use crate::cluster::observe::{
    self, StateQuery, fetch_recovery_note, fetch_state, require_can_change, require_permissions_for,
};
use crate::cluster::permissions::{EXPOSE_PERMISSIONS, RECREATE_PERMISSIONS, install_permissions};
use crate::cluster::preview::require_accepted;
use crate::cluster::{ClusterState, Existence, chart_match, users};
use crate::context::Context;
use crate::credentials::{self, ResolvedCredentials};
use crate::error::exit_code::ExitCode;
use crate::execute::{export_first, lease};
use crate::plan::drift::{Difference, DriftInput};
use crate::plan::install;
use crate::plan::release_change::{Operation, OptIns, ReleaseChange};
use crate::plan::{
    Impact, Plan, certificate, lint, pending_release, preconditions, read_back, rebuild, scale, secret_values,
    upgrade_path,
};
use crate::profile::definitions::{Definitions, DefinitionsFile};
use crate::profile::{Profile, Release};
use crate::terminal::output;
use crate::tools::git;
use crate::tools::kubectl::objects::stateful_set::StatefulSet;
use crate::tools::rabbitmq::tls_login::{self, TlsLogin};
use crate::tools::secret::{MIN_SECRET_LENGTH, SecretStore};
use crate::tools::timestamp::Timestamp;
use change_preview::ChangePreview;

pub(crate) fn run(args: &Install, context: &Context) -> Result<ExitCode> {
    let opt_ins = OptIns {
        adopt: context.allows(args.adopt_objects),
        without_chart: args.without_chart,
        operator_manifest: args.operator.install_operator.as_deref(),
        ..OptIns::default()
    };
    carry_out(context, || prepare(args.name.as_deref(), Some(Operation::Install), opt_ins, context))
}

/// The installation of the operator or the end of an interrupted rollout, the repair of Helm's release record, and the
/// adoption of existing objects.
const MAX_PREREQUISITES: usize = 3;

/// Carries out each prerequisite with its own confirmation and then plans again. Carries out the actual change last.
pub(super) fn carry_out(context: &Context, prepare: impl Fn() -> Result<PreparedPlan>) -> Result<ExitCode> {
    let mut next = prepare()?;
    for _ in 0..MAX_PREREQUISITES {
        if !next.is_prerequisite || context.globals.dry_run {
            break;
        }
        let exit_code = context.run_secondary_plan(&next.plan, &mut next.found.secrets)?;
        if exit_code != ExitCode::Success {
            return Ok(exit_code);
        }
        next = prepare()?;
    }
    context.run_renewable_plan(&next.plan, &mut next.found.secrets, Some(&|| Ok(prepare()?.plan)))
}

/// A plan, and the secrets that it needs.
pub(super) struct PreparedPlan {
    pub(super) plan: Plan,
    pub(super) found: ResolvedCredentials,
    /// The plan is a prerequisite. The actual change can be planned only after it.
    pub(super) is_prerequisite: bool,
}

/// Loads the profile, observes the release, checks the secrets, previews the change and plans it. `upgrade` and `plan`
/// use this too. `plan` passes no verb: an existing release is upgraded, a missing one is installed.
pub(super) fn prepare(
    name: Option<&str>,
    verb: Option<Operation>,
    opt_ins: OptIns<'_>,
    context: &Context,
) -> Result<PreparedPlan> {
    let release = context.load_with_policy(name, LookupPolicy::Always)?;
    context.require_tools()?;
    let local = read_local_credentials(context, &release.profile)?;
    if verb == Some(Operation::Install)
        && let Some(plan) = prerequisites::operator(context, &release, "install", opt_ins.operator_manifest)?
    {
        return Ok(PreparedPlan { plan, found: local, is_prerequisite: true });
    }
    prepare_for(context, &release, local, verb, opt_ins)
}

/// Reads the secrets that are known without the cluster, and warns if they are easy to get.
pub(super) fn read_local_credentials(context: &Context, profile: &Profile) -> Result<ResolvedCredentials> {
    let local = credentials::local(context, profile)?;
    warn_if_tracked(context, &local.file);
    for name in local.short() {
        let why = "it can be guessed, for example from its fingerprint or from a masked log";
        output::print_status(&format!("warning: the {name} has fewer than {MIN_SECRET_LENGTH} characters: {why}"));
    }
    Ok(local)
}

/// Warns if Git tracks the secrets file. Git runs only if the file is in a repository.
fn warn_if_tracked(context: &Context, file: &Path) {
    if git::folders_above(file).is_empty() {
        return;
    }
    if git::is_tracked(context.tools.run(&git::tracked(file), &SecretStore::default())) == Some(true) {
        output::print_status(&format!("warning: {}\nhint: {}", git::tracked_text(file), git::untrack(file)));
    }
}

/// Prepares the plan for a profile that may not exist as a file yet. `local` contains the secrets that are already
/// known without the cluster.
pub(super) fn prepare_for(
    context: &Context,
    release: &Release,
    local: ResolvedCredentials,
    verb: Option<Operation>,
    opt_ins: OptIns<'_>,
) -> Result<PreparedPlan> {
    let mut state = read_to_change(context, release, verb.is_none(), opt_ins)?;
    rebuild::require_finished(&release.profile, &state)?;
    state.users = users::fetch(&context.tools, release, &state)?;
    if let Some(plan) = prerequisites::repair(context, release, &state, opt_ins)? {
        return Ok(PreparedPlan { plan, found: local, is_prerequisite: true });
    }
    pending_release::require_no_running_helm(release, &state, context.now())?;
    if matches!(verb, Some(Operation::Upgrade { .. }))
        && let Some(plan) =
            upgrade_path::await_rollout(release, &state, context.timeout_or(release.profile.timeouts.boot))
    {
        return Ok(PreparedPlan { plan, found: local, is_prerequisite: true });
    }
    observe::fetch_interrupted_upgrade(&context.tools, release, &mut state)?;
    let found = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    plan_change(context, release, &state, found, verb, opt_ins)
}

/// Previews the change and plans it.
pub(super) fn plan_change(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    found: ResolvedCredentials,
    verb: Option<Operation>,
    opt_ins: OptIns<'_>,
) -> Result<PreparedPlan> {
    let versions =
        if opt_ins.feature_flags { upgrade_path::releases(release, state, opt_ins.via)? } else { Vec::new() };
    let (release, later) = versions.split_first().unwrap_or((release, &[]));
    let Release { profile, target, names } = release;
    let upgrade = Operation::Upgrade { enable_feature_flags: opt_ins.feature_flags };
    let default = if state.release.is_some() { upgrade } else { Operation::Install };
    let change = ReleaseChange {
        release,
        later,
        state,
        credentials: &found,
        chart: profile.chart_source(&context.cache()?),
        timeout: context.timeout_or(profile.timeouts.boot),
        address_timeout: context.timeout_or(crate::plan::drift::exposure::LIMIT),
        next: None,
        import: None,
        forecast: &[],
        drift: &[],
        verb: verb.unwrap_or(default),
        opt_ins,
    };
    preconditions::check_local(&change)?;
    secret_values::require_all(&change)?;
    let with_leaving = scaling::fetch_leaving(context, &change)?;
    let scaling = scaling::fetch_checked(context, &change, with_leaving.as_ref())?;
    let pending = PendingDefinitions::fetch(context, &change)?;
    let change = ReleaseChange { import: pending.import.as_ref(), ..change };
    let definitions = DefinitionsFile::readable(profile);
    let preview = ChangePreview::fetch(context, &change, verb.is_none(), definitions.as_ref());
    if let Some(plan) = prerequisites::adoption(context, &change, &preview)? {
        return Ok(PreparedPlan { plan, found, is_prerequisite: true });
    }
    let preview = preview?;
    // The API server's dry run and the forecast report a malformed StatefulSet.
    let rendered = StatefulSet::find(&preview.objects, &names.stateful_set).ok().flatten().map(|set| set.spec);
    chart_match::require_match(release, state.stateful_set_spec(), rendered.as_ref())?;
    // Without values, the built-in chart has no risks to report.
    let by_default = profile.uses_embedded_chart() && profile.values.is_empty() && state.release.is_none();
    require_new_objects_accepted(context, &change, &preview.objects)?;
    let change = ReleaseChange { next: preview.next.as_ref(), ..change };
    let forecast = if by_default { Vec::new() } else { lint::of_profile(release, &preview.objects) };
    let forecast = lint::beside(forecast, state, release);
    let drift = find_drift(&change, definitions);
    let change = ReleaseChange { forecast: &forecast, drift: &drift, ..change };
    let mut plan = install::install(&change)?;
    pending.add_to(&mut plan);
    certificate::add_to(&mut plan, release, state, Timestamp(context.now().as_second()))?;
    if !change.awaits_chart() {
        add_tls_login(context, &mut plan, release, &found.secrets)?;
    }
    if state.stateful_set.is_some() && opens_network(profile, state, &preview.objects) {
        plan.warnings.extend(open_users::refuse(context, target, state, &[])?);
    }
    plan.warnings.extend(network_policies::warning(context, &change)?);
    scale::add_to(&mut plan, &change, scaling.as_ref());
    read_back::add_to(&mut plan, &change);
    if plan.impact() == Impact::Destructive {
        export_first::unless_down(context, &mut plan, state, format!("mqctl doctor {}", profile.name))?;
    }
    for state in [state].into_iter().chain(&with_leaving) {
        require_permissions_for(plan.calls(), state, target)?;
    }
    Ok(PreparedPlan { plan, found, is_prerequisite: false })
}

/// Asks the API server whether it accepts the objects of a first installation or of a rebuild.
fn require_new_objects_accepted(context: &Context, change: &ReleaseChange<'_>, objects: &[Value]) -> Result<()> {
    let (state, target) = (change.state, &change.release.target);
    let namespace = match change.opt_ins.replaces_release {
        // The old objects still exist and use up the quota, so the check runs in the namespace `default`.
        true if target.namespace != "default" => Existence::Missing,
        false if state.release.is_none() && state.stateful_set.is_none() => state.namespace,
        _ => return Ok(()),
    };
    require_accepted(&context.tools, target, namespace, objects)
}

/// Ends the plan with a login over TLS. An empty plan gets it only if a broker refuses that login now, so that a second
/// run does not hide the failure of the first.
fn add_tls_login(context: &Context, plan: &mut Plan, release: &Release, secrets: &SecretStore) -> Result<()> {
    let Release { profile, target, names } = release;
    let Some(secret) = profile.tls_secret() else { return Ok(()) };
    let login = tls_login::command(target, &names.pods[0], &profile.credentials.username);
    if !plan.steps.is_empty() || matches!(tls_login::parse(&context.tools.run(&login, secrets)?), TlsLogin::Failed(_)) {
        plan.steps.push(certificate::log_in(profile, secret, names.pods.clone()));
    }
    Ok(())
}

/// Returns whether clients outside the cluster may reach the brokers after this change.
fn opens_network(profile: &Profile, state: &ClusterState, objects: &[Value]) -> bool {
    let is_open = |object: &Value| matches!(object["spec"]["type"].as_str(), Some("NodePort" | "LoadBalancer"));
    let by_chart = objects.iter().any(|object| object["kind"] == "Service" && is_open(object));
    by_chart || (profile.expose.is_some() && state.external.is_none())
}

/// Reads the state of the release and checks that it can be changed. If the command only shows the plan (`is_plan`), it
/// does not wait for other mqctl processes.
pub(super) fn read_to_change(
    context: &Context,
    release: &Release,
    is_plan: bool,
    opt_ins: OptIns<'_>,
) -> Result<ClusterState> {
    let storage_class = release.profile.storage.class.as_deref();
    let mut rights = install_permissions(&release.profile);
    if release.profile.expose.is_some() {
        rights.extend(EXPOSE_PERMISSIONS);
    }
    if opt_ins.recreate {
        rights.extend(RECREATE_PERMISSIONS);
    }
    let query = StateQuery { release, storage_class, permissions: &rights };
    let mut state = if is_plan {
        fetch_state(&context.tools, &query)?
    } else {
        lease::fetch_when_free(context, &query, fetch_state)?
    };
    fetch_recovery_note(&context.tools, &query, &mut state)?;
    observe::fetch_former_claims(&context.tools, release, &mut state)?;
    require_can_change(&state, &release.target)?;
    certificate::require_usable(release, &state, Timestamp(context.now().as_second()))?;
    Ok(state)
}

/// Returns the differences between the profile and the release, including those that the brokers report.
fn find_drift(change: &ReleaseChange<'_>, definitions: Option<Definitions>) -> Vec<Difference> {
    let ReleaseChange { release, state, .. } = *change;
    let answers = change.answers().filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?))).collect();
    DriftInput { release, state, answers, definitions }.differences()
}
