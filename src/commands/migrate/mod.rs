//! `mqctl migrate NAME --chart CHART [--as NEW] [--retire]`

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use crate::context::Context;
use crate::engine::Plan;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::helm::manifest_diff::{is_kept, object_name};
use crate::kube::objects;
use crate::live::state::ClusterState;
use crate::live::{Live, discovery};
use crate::operations::definitions::{backup, export_first};
use crate::operations::deploy::prepare;
use crate::operations::deploy::release_change::{DeployCommand, Mode, OptIns};
use crate::operations::expose::open_users;
use crate::operations::lifecycle::{self, delete, stop};
use crate::operations::migration::planner::{self, MigrationInput, RetirementCheck};
use crate::operations::migration::transfer::{TransferCheck, TransferStage};
use crate::operations::migration::{endpoint, fetch_inventory, is_half_stopped, ready_endpoint};
use crate::operations::profile_file::create::read_files;
use crate::profile::helm::chart_change::{self, LayoutComparison};
use crate::profile::{Profile, Release, listeners};
use crate::system::yaml;
use crate::text::{Text, mqctl, text};
use new_release::NewRelease;
use old_release::SourceRelease;

pub(crate) mod in_place;
mod new_release;
pub(crate) mod old_release;
mod queues;
pub mod translate;
mod without_profile;

/// Move a release and its messages to another chart
///
/// Installs a new release next to the old one with the same size, credentials and RabbitMQ version,
/// copies the definitions, and moves the messages with shovels while both keep serving clients.
/// Streams and non-durable queues aren't moved, and the plan lists any settings that are left
/// behind. If the new chart can reuse the volumes, mqctl instead prints the steps to switch in
/// place, which involves downtime.
///
/// Rerun the command to resume a migration, and finish with --retire. It exits with 75 while the
/// old release still has messages or clients, and with 3 if queues or messages are missing from the
/// new one.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl migrate prodmq --chart builtin --dry-run       only show the plan
  mqctl migrate prodmq --chart builtin                 move to prodmq-next
  mqctl migrate prodmq --chart builtin --as shopmq     move to shopmq
  mqctl migrate prodmq --chart operator                move to a RabbitmqCluster
  mqctl migrate prodmq --retire                        uninstall prodmq")]
pub struct MigrateArgs {
    /// Profile or release name
    ///
    /// A release without a profile is always migrated side by side, using the settings of its live
    /// objects.
    #[arg(value_name = "NAME")]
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
    /// Its volumes, Secret and profile are kept. A release without a profile is only stopped.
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
    if args.to_chart.is_some()
        && listeners::Listeners::from_profile(&release.profile).plain_is_off()
    {
        return Err(no_plain_listener(&release.profile.name).into());
    }

    let live = SourceRelease::observe(context, &release)?;
    let release = live.release().clone();
    let old = SourceRelease::read(context, &release, live.into_state())?;
    let new = NewRelease::find(args, context, &old)?;
    let layouts = chart_change::compare_layouts(&release.profile, &new.release.profile);

    // There's no need for a second release if the new chart can reuse the volumes. Without a
    // profile, though, the broker names and file ownership would be guesswork.
    let fits = old.live.is_none() && layouts.iter().all(LayoutComparison::fits);
    let has_begun = old.state.migration().is_some() || new.draft.is_none();
    if args.only_changes_chart() && !has_begun && fits {
        let chart = args.to_chart.as_deref().unwrap_or_default();
        return Ok(in_place::show(context, &old, &new.release.profile, chart, &layouts));
    }

    side_by_side(args, context, old, &new, &layouts)
}

/// The error for old brokers that the shovels wouldn't be able to connect to.
fn no_plain_listener(old: &str) -> Failure {
    let message = format!(
        "`{old}` has no plain AMQP listener (`listeners.tcp = none`), which mqctl needs to move \
         messages"
    );
    let hint = "enable it for the duration of the migration, then try again";
    Failure::before_changes(ErrorKind::Mismatch, message).hint(hint)
}

/// Installs the new release and moves all messages to it.
fn side_by_side(
    args: &MigrateArgs,
    context: &Context,
    mut old: SourceRelease<'_>,
    new: &NewRelease,
    layouts: &[LayoutComparison],
) -> Result<ExitCode> {
    let profile = &new.release.profile;
    let lease = old.lease();
    let external = old.external_service();

    let user_warnings: Vec<Text> = if let Some(live) = &old.live {
        without_profile::check_users(context, &old, live, profile)?.iter().map(Text::from).collect()
    } else {
        // `guest` is handled by `SourceRelease::import_purpose`.
        Vec::from_iter(open_users::refuse(context, old.release, &old.state, &["guest"])?)
    };
    let local = new.credentials(context, &mut old)?;
    let mut installation = prepare::prepare_for(
        context,
        &new.release,
        local,
        Mode::Apply(DeployCommand::Install),
        OptIns::default(),
    )?;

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
    if is_installed {
        let mut desired = old.fetch_definitions(context, profile)?;
        desired.set_queue_types(queues.types);
        missing = desired.missing(&backup::fetch(context, &endpoint.target, &endpoint.pod)?);
    }

    let mut plan = planner::migrate(MigrationInput {
        purpose: old.import_purpose(),
        mark: old.state.migration(),
        old: old.endpoint,
        is_deployment: old.release.profile.is_deployment(),
        new: endpoint,
        profile,
        external: external.as_deref(),
        lease,
        old_inventory: &old.inventory,
        new_inventory: inventory.as_ref(),
        files: new.draft.as_ref().map(|draft| read_files(draft, false)).transpose()?,
        install: installation.plan,
        layouts,
        queues,
        missing: &missing,
        backup: backup::file(context, &old.release.target)?,
        timeout: context.timeout_or(profile.timeouts.boot),
    })?;

    plan.warnings.extend(new.warnings.iter().map(Text::from));
    plan.warnings.extend(user_warnings);
    if !old.release.profile.users.is_empty() && profile.users.is_empty() {
        let path = profile.path.display();
        let warning = format!(
            "all users will be migrated; to keep managing them, copy `users` to {path} \
                 afterward"
        );
        plan.warnings.push(warning.into());
    }
    context.run_plan_with_secrets(&plan, &mut installation.credentials.secrets)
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
            let hint = mqctl!["migrate", name, "--chart", "builtin"].comment("migrate it first");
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
            return Ok((stop::plan_stop(context, &state)?, state));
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
    state: &ClusterState,
    new_profile: Profile,
    deletion: Plan,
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

    let check = RetirementCheck { transfer, old: &old, new: &new };
    let mut plan = planner::retire(deletion, &release.profile, Some(&check));
    plan.next_steps.extend(ingress_reminder);
    Ok(plan)
}

/// Refuses to uninstall the old release if that would delete a Secret or ConfigMap that the new
/// profile refers to.
fn require_independent(context: &Context, old: &Release, new: &Profile) -> Result<()> {
    let reply = context.tools.run(&helm::manifest(&old.target))?;
    let manifest = helm::read_manifest(&reply)?;
    let values = Value::from(new.values.clone()).to_string();

    for object in yaml::parse_documents(&manifest) {
        if !["Secret", "ConfigMap"].contains(&objects::kind(&object)) || is_kept(&object) {
            continue;
        }

        let quoted_name = &object["metadata"]["name"];
        let keys = ["name", "secretName", "existingSecret", "tlsSecret"];
        if keys.iter().any(|key| values.contains(&format!("\"{key}\":{quoted_name}"))) {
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
