//! Switches a release to the built-in chart on its own volumes.

use std::collections::BTreeMap;

use anyhow::{Error, Result, ensure};

use super::translate::in_place::{self, Draft, Source};
use crate::chart::ChartFamily;
use crate::context::Context;
use crate::engine::{Plan, PlanRun, lease};
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::live::journal::{ChartSwitch, Outcome};
use crate::live::observe::StateQuery;
use crate::live::observe::permissions::{STOP_PERMISSIONS, install_permissions};
use crate::live::preview::render::render_next;
use crate::live::refusals::refusal;
use crate::live::{Live, credentials};
use crate::operations::chart_switch::planner::{self, SwitchInput};
use crate::operations::chart_switch::way_back::OldRevision;
use crate::operations::chart_switch::{Switch, checks, dependents, preconditions};
use crate::operations::deploy::direct_way;
use crate::operations::deploy::omission::{Omission, Omissions};
use crate::operations::migration::{fetch_inventory, ready_endpoint};
use crate::operations::profile_file::switch_draft;
use crate::profile::{self, InvalidProfile, Profile, Release};
use crate::rabbitmq::service_level::Intended;
use crate::system::input_file;
use crate::system::secret::SecretStore;
use crate::text::{Subcommand, mqctl, text};

/// Whether the built-in chart can take on this release's names and volumes.
pub(super) fn supports(profile: &Profile) -> bool {
    let family = profile.chart.family();
    profile.discovered.is_none()
        && matches!(family, Some(ChartFamily::Bitnami | ChartFamily::Stable))
}

pub(super) fn run(context: &Context, release: &Release) -> Result<ExitCode> {
    let permissions = [&install_permissions(&release.profile), &STOP_PERMISSIONS[..]].concat();
    let mut live = lease::observe_when_free(context, &StateQuery::new(release, &permissions))?;

    // As long as all of the old brokers are running, an interrupted switch simply starts over.
    let mut interrupted = live.journal.chart_switch().cloned();
    if live.runs_other_chart_intact() {
        interrupted = None;
    }
    let is_resumed = interrupted.is_some();
    let mut record = interrupted.map_or_else(|| describe_old_brokers(context, &live), Ok)?;

    let old = OldRevision::fetch(&context.tools, live.release(), record.revision)?;
    preconditions::require_true_record(&live, &old.objects)?;
    if is_resumed {
        preconditions::require_same_series(&live, &record.version)?;
    }
    let mut secrets = read_secrets(context, &release.profile, &mut live)?;

    // Find the new profile, and everything that the objects alone can tell about it.
    let NewProfile { text, is_edited, mut omissions } =
        NewProfile::find(&live, &old, &record, &secrets)?;
    if !is_edited && !context.globals.dry_run {
        let write = vec![switch_draft::write(&release.profile, &text)];
        let plan = Plan { lease: None, ..Plan::new("migrate", release, &live, write) };
        let exit_code = context.run_plan(PlanRun::from(&plan).secondary())?;
        if !exit_code.is_done() {
            return Ok(exit_code);
        }
    }
    let new = &parse(&live, &text, &record.version)?;
    let text = text.trim_start();
    let next = &render_next(&context.tools, &context.cache()?, new, &live)
        .map_err(|error| with_ways_forward(error, &release.profile))?;

    let deployed = &*old.objects;
    let warnings =
        preconditions::require_fit(context, &Switch { live: &live, new, deployed, next })?;
    if is_resumed {
        // The user has already agreed to the rest.
        omissions = since_interruption(&live, &record, text);
    } else {
        omissions.extend(dependents::find(context, &Switch { live: &live, new, deployed, next })?);
        omissions.extend(preconditions::hand_edit(&live, deployed));
    }
    omissions.extend(old.withdrawn_image());
    record.checked_profile = switch_draft::digest(text);

    if !is_resumed && !context.globals.dry_run {
        let checks = checks::plan(&Switch { live: &live, new, deployed, next }, &old)?;
        let found = run_checks(context, &release.profile, checks, &mut secrets)?;
        for omission in &found {
            record.intended.merge(&omission.intended);
        }
        omissions.extend(found);
        lease::refresh(context, &mut live)?;
    }
    omissions.sort_by_key(|omission| omission.weight);

    let input = SwitchInput {
        switch: &Switch { live: &live, new, deployed, next },
        record: &record,
        old: &old,
        omissions: &omissions,
        write_profile: switch_draft::put_in_place(&release.profile, text)?,
    };
    let mut plan = planner::plan(context, &input)?;
    plan.warnings.extend(warnings);
    plan.warnings.extend(super::well_known_password(&release.profile, &secrets));

    if is_edited {
        let draft = switch_draft::path(&release.profile);
        let source = format!("From {}; delete that file to start over", draft.display());
        plan.notes.explanations.push(("Profile", source));
    }
    if !is_resumed {
        let offer = direct_way::offer(context, live.release(), &live, &record.version, None);
        plan.notes.explanations.extend(offer.map(|offer| ("Alternative", offer.to_string())));
    }
    if !is_resumed && context.globals.dry_run {
        let checks = "A real run first compares a trial broker with yours, and tests the volumes";
        plan.notes.explanations.push(("Checks", checks.to_owned()));
    }
    context.run_plan(plan.with_secrets(&mut secrets))
}

fn describe_old_brokers(context: &Context, live: &Live) -> Result<ChartSwitch> {
    let revision = preconditions::require_ready(context, live)?;
    let inventory = fetch_inventory(context, &ready_endpoint(live.release(), live)?)?;

    let record = ChartSwitch {
        revision,
        version: inventory.version,
        plugins: inventory.plugins,
        checked_profile: String::new(),
        kept: live.journal.chart_switch().map(|earlier| earlier.kept.clone()).unwrap_or_default(),
        before: BTreeMap::new(),
        intended: Intended::default(),
    };
    ensure!(record.is_valid(), "the brokers reported an unusable version or plugin name");
    preconditions::require_recent(live, &record.version).map_err(|mut failure| {
        let offer = direct_way::offer(context, live.release(), live, &record.version, None);
        failure.hints.extend(offer.map(|offer| text!["or, ", offer]));
        failure
    })?;
    Ok(record)
}

/// # Errors
/// mqctl's Secret, which the new pods will read, is incomplete or contradicts the secrets file.
fn read_secrets(context: &Context, profile: &Profile, live: &mut Live) -> Result<SecretStore> {
    let local = credentials::local(context, profile)?;
    let credentials = credentials::check_against_cluster(local, profile, live)?;
    if credentials.in_cluster {
        return Ok(credentials.secrets);
    }

    let message = format!("Secret `{}` doesn't have the credentials yet", live.names().secret);
    let adopt = mqctl!["credentials", "adopt", profile.name].comment("then try again");
    Err(refusal(ErrorCode::CredMismatch, &message).hint(adopt).into())
}

struct NewProfile {
    text: String,
    /// Whether it comes from a draft that the user has edited.
    is_edited: bool,
    omissions: Vec<Omission>,
}

impl NewProfile {
    fn find(
        live: &Live,
        old: &OldRevision,
        record: &ChartSwitch,
        secrets: &SecretStore,
    ) -> Result<Self> {
        // An earlier run was interrupted after it had replaced the file.
        let profile = &live.release().profile;
        if profile.uses_embedded_chart() {
            let text = input_file::read_if_present(&profile.path)?.unwrap_or_default();
            return Ok(Self { text: text.to_string(), is_edited: false, omissions: Vec::new() });
        }

        let source = Source {
            old: live.release(),
            deployed: &old.objects,
            claims: &live.claims,
            version: &record.version,
            plugins: &record.plugins,
            assigns_users: live.assigns_users,
            secrets,
        };
        let Draft { text, omissions } = in_place::draft(&source)?;

        let edited = switch_draft::read_edited(profile)?;
        Ok(Self { is_edited: edited.is_some(), text: edited.unwrap_or(text), omissions })
    }
}

fn parse(live: &Live, text: &str, version: &str) -> Result<Release, Failure> {
    let old = &live.release().profile;
    let draft = switch_draft::path(old);
    let invalid = |message: String| {
        Failure::before_changes(ErrorKind::InvalidProfile, message)
            .hint(switch_draft::edit_hint(old))
            .hint(preconditions::side_by_side(old))
    };

    let new = profile::read(text, &old.path)
        .map_err(|error| invalid(InvalidProfile { path: draft.clone(), ..error }.to_string()))?;
    if let Some(field) = preconditions::changed_field(live, &new, version) {
        let draft = draft.display();
        return Err(invalid(format!("{draft}: `{field}` can only change after the switch")));
    }
    Ok(Release::new(new, live.target().clone()))
}

/// What the user couldn't know when the switch began.
fn since_interruption(live: &Live, record: &ChartSwitch, text: &str) -> Vec<Omission> {
    let mut risks = Vec::new();
    if record.checked_profile != switch_draft::digest(text) {
        risks.push(Omission::risky("this profile isn't the one that passed the checks"));
    }

    let last_run = live.journal.history.iter().rfind(|entry| entry.ran(Subcommand::Migrate));
    if last_run.is_some_and(|entry| entry.outcome == Some(Outcome::DataMissing)) {
        risks.push(Omission::risky("the last run found data missing, and finishing accepts that"));
    }
    risks
}

fn run_checks(
    context: &Context,
    profile: &Profile,
    mut plan: Plan,
    secrets: &mut SecretStore,
) -> Result<Vec<Omission>> {
    if let Some(timeout) = context.globals.timeout {
        plan.request_timeout(timeout);
    }

    let found = context
        .run_reading_plan(&plan, secrets, false)
        .map_err(|error| with_ways_forward(error, profile))?;
    Ok(found.map_or_else(Vec::new, |Omissions(omissions)| omissions))
}

fn with_ways_forward(mut error: Error, profile: &Profile) -> Error {
    // No value renames the built-in chart's ConfigMap, so editing the draft wouldn't help.
    let first = if helm::is_about_ownership(&error) {
        "give that object another name, then try again".into()
    } else {
        switch_draft::edit_hint(profile)
    };

    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.kind != ErrorKind::Interrupted
    {
        if failure.hints.is_empty() {
            failure.hints.push(first);
        }
        if failure.hints.len() == 1 {
            failure.hints.push(preconditions::side_by_side(profile));
        }
    }
    error
}
