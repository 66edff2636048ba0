//! `mqctl migrate NAME --chart CHART [--as NEW] [--retire]`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::definitions::harm::PermissionChanges;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::way_to_profile::Way;
use crate::engine::Plan;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure, failure_of};
use crate::helm;
use crate::helm::manifest_diff::{is_kept, object_name};
use crate::kube::objects;
use crate::kube::objects::manifest::Manifest;
use crate::live::refusals::require_all_members;
use crate::live::state::{Unfinished, helm_records};
use crate::live::{Live, discovery};
use crate::operations::definitions::compare::{Broker, fetch_cut_offs};
use crate::operations::definitions::{backup, export_first};
use crate::operations::deploy::request::{DeployCommand, Mode, OptIns};
use crate::operations::deploy::{preconditions, prepare};
use crate::operations::expose::open_users;
use crate::operations::lifecycle::{self, delete, stop};
use crate::operations::migration::external_service::Handover;
use crate::operations::migration::planner::{self, MigrationInput, RetirementCheck};
use crate::operations::migration::transfer::{TransferCheck, TransferStage};
use crate::operations::migration::{
    endpoint, fetch_inventory, is_half_stopped, is_rerouted, ready_endpoint, services, stranded,
};
use crate::operations::profile_file::create::read_files;
use crate::profile::{Profile, Release, listeners};
use crate::rabbitmq::users::GUEST;
use crate::rabbitmq::well_known_passwords;
use crate::system::secret::{SecretKind, SecretStore};
use crate::text::{Text, mqctl, text};
use new_release::NewRelease;
use old_release::SourceRelease;

mod in_place;
mod new_release;
pub(crate) mod old_release;
mod queues;
pub mod translate;
mod without_profile;

/// Move a release and its messages to another chart
///
/// A release of the Bitnami or stable chart switches to the built-in one in place. Its brokers stop
/// briefly, and keep their volumes, credentials and Services. If the new ones don't work, mqctl goes
/// back to the old chart.
///
/// Otherwise, or with --as, mqctl installs a second release, copies the definitions, and moves the
/// messages with shovels while both keep serving clients. Streams and non-durable queues aren't
/// moved. It exits with 75 while the old release still has messages or clients, and with 3 if any
/// are missing from the new one. Finish with --retire.
///
/// Either way, the plan lists the settings that are left behind, and rerunning the command resumes
/// the migration.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl migrate prodmq --chart builtin --dry-run       only show the plan
  mqctl migrate prodmq --chart builtin                 in place, if possible
  mqctl migrate prodmq --chart builtin --as shopmq     move to shopmq
  mqctl migrate prodmq --chart operator                move to a RabbitmqCluster
  mqctl migrate prodmq --retire                        uninstall prodmq")]
pub struct MigrateArgs {
    /// Profile or release name
    ///
    /// A release without a profile is always migrated side by side, using the settings of its live
    /// objects.
    pub name: Option<String>,
    /// Move to this chart; not needed to resume a migration
    #[arg(long = "chart", value_name = "CHART", value_parser = ["builtin", "operator"])]
    pub to_chart: Option<String>,
    /// Name the new profile and release (default: NAME-next)
    ///
    /// Forces a side-by-side migration. The chart can then stay the same, for example to move to
    /// quorum queues or another RabbitMQ version.
    #[arg(long = "as", value_name = "NEW")]
    pub new: Option<String>,
    /// Run this image tag in the new release (default: the old version)
    #[arg(long, value_name = "TAG", requires = "to_chart")]
    pub image_tag: Option<String>,
    /// Convert classic and mirrored queues to this type (default: keep)
    ///
    /// The plan lists the arguments and policy keys that quorum queues don't support. Clients can
    /// keep declaring their queues as before. Requires RabbitMQ 3.12 or later in the new release.
    #[arg(long, value_name = "TYPE", value_parser = ["quorum"], conflicts_with = "retire")]
    pub queues: Option<String>,
    /// Uninstall the old release if it has no messages or clients left
    ///
    /// Its volumes, Secret and profile are kept, and its client Service and external Service are
    /// pointed to the new brokers. A release without a profile is only stopped.
    #[arg(long)]
    pub retire: bool,
}

impl MigrateArgs {
    /// True unless a flag calls for a second release.
    fn only_changes_chart(&self) -> bool {
        self.new.is_none() && self.queues.is_none() && self.image_tag.is_none()
    }
}

pub(crate) fn run(args: &MigrateArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools()?;
    if args.retire {
        return retire(args, context, &release);
    }

    let live = SourceRelease::observe(context, &release)?;
    if is_in_place(args, &live)? {
        return in_place::run(context, &release);
    }

    let release = live.release().clone();
    let old = SourceRelease::read(context, &release, live.into_state())?;
    let is_tls_only = args.to_chart.is_some()
        && listeners::Listeners::from_profile(&release.profile).plain_is_off();
    let last_obstacle = is_tls_only.then(|| no_plain_listener(&release.profile.name));
    let new = NewRelease::find(args, context, &old).map_err(|error| match &last_obstacle {
        Some(next) => Failure::from_error(error).hint(format!("also, {}", next.message)).into(),
        None => error,
    })?;
    side_by_side(args, context, old, &new, last_obstacle)
}

/// A migration continues the way it began.
///
/// # Errors
/// The flags contradict an interrupted switch, the profile has another chart than the release, or
/// members were scaled away.
fn is_in_place(args: &MigrateArgs, live: &Live) -> Result<bool, Failure> {
    let profile = &live.release().profile;
    let chart = args.to_chart.as_deref();
    let allows_switch = args.only_changes_chart() && chart != Some("operator");

    if live.journal.chart_switch().is_some() && profile.discovered.is_none() && allows_switch {
        return Ok(true);
    }
    if live.journal.chart_switch().is_some() {
        let kind = OperationKind::SwitchChart;
        return Err(Unfinished::new(kind, live, &profile.name, profile.release.as_str()).refusal());
    }
    if profile.discovered.is_none()
        && let Some(failure) = preconditions::other_chart(live.release(), live)
    {
        return Err(failure);
    }
    require_all_members(live.release(), live)?;

    Ok(allows_switch
        && chart.is_some()
        && live.migration().is_none()
        && in_place::supports(profile))
}

/// Only a warning, because the old brokers have the same login and applications may depend on it.
fn well_known_password(profile: &Profile, secrets: &SecretStore) -> Option<Text> {
    let password = secrets.get(SecretKind::Password)?.reveal();
    let user = &profile.credentials.username;
    (password == user || well_known_passwords::DEFAULTS.contains(&password)).then(|| {
        text![
            "anyone can guess the administrator's password; to change it afterward, run ",
            mqctl!["credentials", "rotate", profile.name]
        ]
    })
}

/// The error for old brokers that the shovels wouldn't be able to connect to.
fn no_plain_listener(old: &str) -> Failure {
    let message = format!(
        "`{old}` has no plain AMQP listener (`listeners.tcp = none`), which mqctl needs to move \
         messages"
    );
    let hint = "enable it for the duration of the migration, apply that change, then try again";
    Failure::before_changes(ErrorKind::Mismatch, message).hint(hint)
}

/// Installs the new release and moves all messages to it.
fn side_by_side(
    args: &MigrateArgs,
    context: &Context,
    mut old: SourceRelease<'_>,
    new: &NewRelease,
    last_obstacle: Option<Failure>,
) -> Result<ExitCode> {
    let profile = &new.release.profile;
    let lease = old.lease();
    let has_no_profile = old.live.is_some();
    let external = old.external_service();

    let user_warnings: Vec<Text> = if let Some(live) = &old.live {
        without_profile::check_users(context, &old, live, profile)?.iter().map(Text::from).collect()
    } else {
        // `guest` is handled by `SourceRelease::import_purpose`.
        Vec::from_iter(open_users::refuse(context, old.release, &old.state, &[GUEST])?)
    };
    let local = new.credentials(context, &mut old)?;
    let mut installation = prepare::prepare_for(
        context,
        &new.release,
        local,
        Mode::Apply(DeployCommand::Install),
        OptIns::default(),
    )
    .map_err(|error| if new.draft.is_some() { without_new_profile(error) } else { error })?;

    // If an earlier run installed the new release, find out what it's still missing.
    let endpoint = endpoint(&new.release, &new.release.names.pods[0]);
    let is_installed = installation.plan.steps.is_empty();
    let inventory = if is_installed { Some(fetch_inventory(context, &endpoint)?) } else { None };
    let queues = if queues::wants_quorum(args, &old) {
        queues::convert(context, &old, profile, inventory.as_ref())?
    } else {
        queues::keep(context, &old, profile)?
    };
    let mut missing = Vec::new();
    let mut cut_offs = Vec::new();
    if is_installed {
        let mut desired = old.fetch_definitions(context, profile)?;
        desired.set_queue_types(queues.types);
        let exported = backup::fetch(context, &endpoint.target, &endpoint.pod)?;
        missing = desired.missing(&exported);

        // If anything is missing, everything is imported again, and clients may have moved by now.
        if !missing.is_empty() {
            let broker = Broker::exporter(&endpoint.target, &endpoint.pod, &exported);
            let changes = PermissionChanges::of(&desired, Some(&exported));
            cut_offs = fetch_cut_offs(context, broker, &changes)?;
        }
    }

    let is_fresh = old.state.migration().is_none() && !profile.uses_operator();
    let way_in_place = if is_fresh { way_in_place(context, &old) } else { None };
    let keeps_version = new.draft.is_some() && args.image_tag.is_none();
    let direct_way = keeps_version.then(|| old.direct_way(context)).flatten();

    let mut plan = planner::migrate(MigrationInput {
        purpose: old.import_purpose(),
        mark: old.state.migration(),
        old: old.endpoint,
        is_deployment: old.release.profile.is_deployment(),
        is_rerouted: is_rerouted(&old.state),
        way_in_place,
        new: endpoint,
        profile,
        external: external.as_deref(),
        lease,
        old_inventory: &old.inventory,
        new_inventory: inventory.as_ref(),
        files: new.draft.as_ref().map(|draft| read_files(draft, false)).transpose()?,
        install: installation.plan,
        queues,
        missing: &missing,
        cut_offs: &cut_offs,
        backup: backup::file(context, &old.release.target)?,
    })?;

    // Only ask to give up TLS-only brokers once the migration is known to be possible.
    if let Some(refusal) = last_obstacle {
        plan.require_permissions()?;
        return Err(refusal.into());
    }

    plan.notes.explanations.extend(direct_way.map(|offer| ("Alternative", offer.to_string())));
    plan.warnings.extend(new.warnings.iter().map(Text::from));
    plan.warnings.extend(user_warnings);
    if !has_no_profile {
        plan.warnings.extend(well_known_password(profile, &installation.credentials.secrets));
    }
    if !old.release.profile.users.is_empty() && profile.users.is_empty() {
        let path = profile.path.display();
        let warning = format!(
            "all users will be migrated; to keep managing them, copy `users` to {path} \
                 afterward"
        );
        plan.warnings.push(warning.into());
    }
    context.run_plan(plan.with_secrets(&mut installation.credentials.secrets))
}

/// An installation's hints for objects that already exist need a profile, which isn't written yet.
fn without_new_profile(error: anyhow::Error) -> anyhow::Error {
    if failure_of(&error).is_none_or(|failure| failure.code != Some(ErrorCode::Ownership)) {
        return error;
    }

    let hints = vec!["use --as to give the new release another name".into()];
    Failure { hints, ..Failure::from_error(error) }.into()
}

/// The steps to a profile, if that's all that keeps the release from switching charts in place.
fn way_in_place(context: &Context, old: &SourceRelease<'_>) -> Option<Fix> {
    let profile = &old.release.profile;
    let live = profile.discovered.as_deref().filter(|it| it.family().is_some())?;

    let records = helm_records::fetch(&context.tools, old.release).and_then(Result::ok);
    let way = Way::of(live, &old.state, records.and_then(|it| it.chart).as_ref());
    let keeps_volumes = live.has_claim_template && !matches!(way, Way::SideBySide(_));
    keeps_volumes.then(|| way.steps(live, &profile.name, &old.state))
}

/// Shuts down the old release once its messages have moved. Its volumes are kept.
fn retire(args: &MigrateArgs, context: &Context, release: &Release) -> Result<ExitCode> {
    let profile = &release.profile;
    let (deletion, state) = plan_shutdown(context, release)?;
    let release = state.release();

    let mut plan = match state.migration() {
        None if state.stateful_set.is_some() => {
            let name = &profile.name;
            let message = format!("cannot retire `{name}` because it has not been migrated");
            let hint = profile.side_by_side().comment("migrate it first");
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
        }
        Some(mark) if !is_half_stopped(profile, &state) => {
            let new = new_release::load(context, profile, args.new.as_deref().unwrap_or(&mark.to))?;
            plan_checked_retirement(context, release, &state, new, deletion)?
        }
        // An earlier run already counted the messages and started stopping the brokers.
        _ => planner::retire(deletion, profile, None),
    };

    plan.next_steps.extend(delete::suspension_notice(&state));

    let ready: Vec<&str> = state.ready().collect();
    if !ready.is_empty() {
        export_first::if_possible(context, &release.target, &ready)?.begin(&mut plan);
    }
    context.run_plan(&plan)
}

/// Without a profile, mqctl only stops the brokers, because their Helm release may also contain
/// applications.
fn plan_shutdown(context: &Context, release: &Release) -> Result<(Plan, Live)> {
    if release.profile.discovered.is_none() {
        return delete::plan(context, release, false);
    }

    let (state, warning) = if release.profile.is_deployment() {
        let state = SourceRelease::observe(context, release)?;
        (state, "the old broker will keep running, because mqctl doesn't stop Deployments")
    } else {
        let state = lifecycle::observe(context, release)?;
        if !state.claims.is_empty() {
            return Ok((stop::stop(context, &state)?, state));
        }
        (
            state,
            "the old brokers will keep running, because they have no PVCs to preserve their data",
        )
    };
    let plan = Plan {
        warnings: vec![warning.into()],
        ..Plan::new("migrate", release, &state, Vec::new())
    };
    Ok((plan, state))
}

/// Plans the retirement, provided that neither clients nor the new release still need the old one.
fn plan_checked_retirement(
    context: &Context,
    release: &Release,
    state: &Live,
    new_profile: Profile,
    mut deletion: Plan,
) -> Result<Plan> {
    if release.profile.discovered.is_none() {
        require_independent(context, release, &new_profile)?;
    }
    let ingress_reminder = ingress_reminder(&new_profile);
    let new_release = context.release(new_profile)?;

    let transfer = TransferCheck {
        old: ready_endpoint(release, state)?,
        new: endpoint(&new_release, &new_release.names.pods[0]),
        stage: TransferStage::ReadyToRetire,
    };
    let new = fetch_inventory(context, &transfer.new)?;
    let old = fetch_inventory(context, &transfer.old)?;
    transfer.require_unused(&old, &new)?;

    // Without a profile, nothing is deleted, and the Services belong to another tool.
    let mut services = Vec::new();
    if release.profile.discovered.is_none() {
        services.extend(services::keep(
            context,
            release,
            state,
            Some(&new_release),
            &mut deletion,
        )?);
    }
    let mut external = Handover::plan(context, state, &new_release)?;
    services.append(&mut external.steps);
    deletion.warnings.append(&mut external.warnings);
    if !deletion.steps.is_empty() {
        deletion.warnings.extend(stranded::warnings(context, state, &new_release)?);
    }

    // Brokers that keep running would compete with the new ones for the links' messages.
    let (mut links, mut links_reminder) = (None, None);
    if old.other_links > 0 && deletion.steps.is_empty() {
        let reminder = "Once it's gone, recreate its shovels and federation upstreams in ";
        links_reminder = Some(text![reminder, &transfer.new.name, "."]);
    } else if old.other_links > 0 {
        let file = backup::file(context, &release.target)?;
        links = Some(planner::move_links(&transfer.old, &transfer.new, old.other_links, file));
    }

    let check = RetirementCheck { transfer, old: &old, new: &new, services, links };
    let mut plan = planner::retire(deletion, &release.profile, Some(&check));
    plan.next_steps.extend(external.next_steps);
    plan.next_steps.extend(links_reminder);
    plan.next_steps.extend(ingress_reminder);
    Ok(plan)
}

/// Refuses to uninstall the old release if that would delete a Secret or ConfigMap that the new
/// profile refers to.
fn require_independent(context: &Context, old: &Release, new: &Profile) -> Result<()> {
    let reply = context.tools.run(&helm::manifest(&old.target))?;
    let manifest = helm::read_manifest(&reply)?;

    for object in Manifest::parse(&manifest)?.into_objects() {
        if !["Secret", "ConfigMap"].contains(&objects::kind(&object)) || is_kept(&object) {
            continue;
        }

        if new.refers_to(objects::name(&object)) {
            let message = format!(
                "`{}` uses `{}`, which Helm would delete along with `{}`",
                new.name,
                object_name(&object),
                old.name()
            );
            let hint = text![
                format!(
                    "copy it under a new name, use the copy in {}, then run: ",
                    new.path.display()
                ),
                mqctl!["upgrade", new.name]
            ];
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
        }
    }
    Ok(())
}

/// Reminds the user to enable an Ingress that was left off while the old release held its hostname.
fn ingress_reminder(new: &Profile) -> Option<Text> {
    let ingress = new.values.get("ingress")?;
    let is_waiting = ingress["enabled"] == false && ingress["host"].is_string();
    if !is_waiting {
        return None;
    }

    Some(text![
        format!("Set `values.ingress.enabled: true` in {}, then run: ", new.path.display()),
        mqctl!["upgrade", new.name]
    ])
}
