//! `mqctl rebuild NAME`

mod source;

use anyhow::Result;

use super::install::{self, PreparedPlan, prerequisites};
use crate::chart::lookup::LookupPolicy;
use crate::cli::Rebuild;
use crate::cluster::observe::{StateQuery, fetch_all_objects, fetch_state, require_permissions};
use crate::cluster::permissions::{REBUILD_NOTE_PERMISSIONS, REBUILD_PERMISSIONS};
use crate::cluster::{ClusterState, users};
use crate::context::Context;
use crate::credentials::{self, ResolvedCredentials, broker_check};
use crate::error::exit_code::ExitCode;
use crate::execute::backup_folder::BackupFolder;
use crate::execute::export_first::Exporter;
use crate::execute::lease;
use crate::plan::pending_release;
use crate::plan::rebuild::{self, RebuildInput};
use crate::plan::release_change::{Operation, OptIns};
use crate::profile::Release;
use crate::tools::kubectl::rebuild_note::RebuildNote;
use crate::tools::machine;
use crate::tools::rabbitmq::inventory::{self, ClusterInventory};
use crate::tools::secret::{SecretKind, SecretStore};
use source::SourceInput;

pub(crate) fn run(args: &Rebuild, context: &Context) -> Result<ExitCode> {
    let release = context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.require_tools()?;
    if args.abandon {
        let state =
            lease::fetch_when_free(context, &StateQuery::new(&release, &REBUILD_NOTE_PERMISSIONS), fetch_state)?;
        require_permissions(&state, &release.target)?;
        return context.run_plan(&rebuild::abandon(&release, &state), &mut SecretStore::default());
    }
    let local = credentials::local(context, &release.profile)?;
    let mut state = read(context, &release)?;
    if rebuild::has_just_finished(&state) {
        return context.run_plan(&rebuild::finished(&release, &state), &mut SecretStore::default());
    }
    let found = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    let PreparedPlan { plan, mut found, .. } = prepare(args, context, &release, state, found)?;
    context.run_plan(&plan, &mut found.secrets)
}

/// Reads the release with all its pods and volumes, also those beyond the profile's `replicas`, and checks that Helm
/// can delete it.
fn read(context: &Context, release: &Release) -> Result<ClusterState> {
    let mut state = install::read_to_change(context, release, false, OptIns::default())?;
    let mut labelled = fetch_all_objects(&context.tools, &StateQuery::new(release, &REBUILD_PERMISSIONS))?;
    require_permissions(&labelled, &release.target)?;
    labelled.pods.retain(|pod| !release.names.pods.contains(&pod.name));
    labelled.claims.retain(|claim| !release.names.claims.contains(&claim.metadata.name));
    state.pods.extend(labelled.pods);
    state.claims.extend(labelled.claims);
    rebuild::require_own_release(&release.profile, &state)?;
    prerequisites::repair(context, release, &state, OptIns::default())?;
    pending_release::require_no_running_helm(release, &state, context.now())?;
    Ok(state)
}

fn prepare(
    args: &Rebuild,
    context: &Context,
    release: &Release,
    mut state: ClusterState,
    found: ResolvedCredentials,
) -> Result<PreparedPlan> {
    let noted = state.rebuild();
    let is_replaced = noted.as_ref().is_some_and(|note| rebuild::is_replaced(&state, note));
    // After an interruption, only an old cluster that is still whole has better definitions than the noted backup.
    let is_whole = state.stateful_set.as_ref().is_some_and(|set| set.all_ready() && set.replicas > 0);
    let asked: Vec<&str> = state.running().filter(|_| noted.is_none() || (is_whole && !is_replaced)).collect();
    let exporter = Exporter::find(context, &release.target, &asked)?;
    let folder = BackupFolder::of(context, &release.target)?;
    let source = SourceInput { release, state: &state, folder: &folder, exporter: exporter.as_ref() }.select(args)?;
    let pod = exporter.as_ref().map(|exporter| exporter.pod.as_str());
    let inventory = pod.map(|pod| ask_broker(context, release, pod, &found)).transpose()?.flatten();

    let note = RebuildNote {
        old_objects: noted.filter(|_| is_replaced).map_or_else(|| rebuild::identities(&state), |note| note.old_objects),
        queue_type: state.initial_queue_type().map(str::to_owned),
        backup: source.import.as_ref().map(|import| import.definitions.file.clone()),
    };
    let old = (!is_replaced).then(|| state.take_release(&note, &release.profile.image.tag));
    let mut prepared = plan_installation(context, release, state, found, old.is_some())?;
    prepared.plan.warnings.extend(source.warning);
    let unexported =
        exporter.as_ref().zip(inventory.as_ref()).and_then(|(exporter, all)| exporter.unexported_queues(all));
    prepared.plan.warnings.extend(unexported);
    prepared.plan = rebuild::rebuild(RebuildInput {
        release,
        old: old.as_ref(),
        inventory: inventory.as_ref(),
        export: pod.map(|pod| (pod, folder.new_file())),
        import: source.import,
        overridden: source.overridden,
        note: &note,
        install: prepared.plan,
        pid: &machine::current_process().pid,
    });
    Ok(prepared)
}

/// Counts the messages. Checks the password too: the new brokers get mqctl's, so clients with another would be locked
/// out.
fn ask_broker(
    context: &Context,
    release: &Release,
    pod: &str,
    found: &ResolvedCredentials,
) -> Result<Option<ClusterInventory>> {
    let Release { profile, target, .. } = release;
    if found.secrets.get(SecretKind::NextPassword).is_none() {
        let answers =
            broker_check::ask(context, target, &profile.credentials.username, std::iter::once(pod), &found.secrets)?;
        credentials::check_against_brokers(found, release, &answers, &[SecretKind::Password])?;
    }
    let reply = context.tools.run(&inventory::question(target, pod), &SecretStore::default())?;
    context.stop_if_interrupted()?;
    Ok(inventory::read(&reply))
}

fn plan_installation(
    context: &Context,
    release: &Release,
    mut state: ClusterState,
    found: ResolvedCredentials,
    replaces_release: bool,
) -> Result<PreparedPlan> {
    state.users = users::fetch(&context.tools, release, &state)?;
    // The import may give the profile's `users` old passwords, so the plan writes all of them afterwards.
    if let Some(report) = state.users.as_mut().and_then(|users| users.report.as_mut().ok()) {
        report.existing.clear();
    }
    let opt_ins = OptIns { replaces_release, ..OptIns::default() };
    install::plan_change(context, release, &state, found, Some(Operation::Install), opt_ins)
}
