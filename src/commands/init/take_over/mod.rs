//! `mqctl init` for an existing release: drafts its profile and adopts its secrets.

use std::cell::RefCell;
use std::path::Path;

use anyhow::Result;

use super::chart::NamedChart;
use super::convert::comparison::ComparisonInput;
use super::convert::to_profile::{Converter, ImportedProfile};
use super::{InitArgs, may_replace, questions, value_checks};
use crate::chart::lookup::LookupPolicy;
use crate::chart::{ChartRef, ChartRequest, LookupError};
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::credentials::broker_check::{Candidate, Holder};
use crate::live::credentials::{self, pod_secrets};
use crate::live::observe::permissions::INSTALL_PERMISSIONS;
use crate::live::state::ClusterState;
use crate::operations::credentials::adopt::AdoptionRequest;
use crate::operations::credentials::read_to_rotate;
use crate::operations::deploy::steps::secret_values;
use crate::operations::profile_file::create::read_files;
use crate::profile::draft::InitAnswers;
use crate::profile::{Profile, Release};
use crate::system::dns_names::ReleaseName;
use crate::system::secret::SecretStore;
use crate::system::yaml;
use helm_release::ReleaseSnapshot;
use planner::TakeOverInput;

pub(super) mod adoption;
mod checks;
pub(crate) mod helm_release;
mod planner;
pub(crate) mod refusals;
pub(crate) mod restore;

pub(super) fn run(
    args: &InitArgs,
    target: &Target,
    answers: InitAnswers,
    path: &Path,
    context: &Context,
) -> Result<ExitCode> {
    context.require_tools()?;
    // The new profile will specify the namespace, so suggested commands don't need to.
    context.set_target_flags(None);
    if let Some(recorded) = restore::fetch_record(context, target)? {
        return restore::run(args, recorded, target, path, context);
    }

    let snapshot = helm_release::fetch(&context.tools, target)?;
    context.stop_if_interrupted()?;

    let chart = named_chart(args, &snapshot, path, context.can_prompt())?;
    import(args, context, &snapshot, answers, path, &chart)
}

fn draft_profile(
    context: &Context,
    snapshot: &ReleaseSnapshot,
    answers: InitAnswers,
    path: &Path,
    chart: &NamedChart,
    chart_secret: Option<&Candidate>,
) -> Result<ImportedProfile> {
    let helm = context.chart_lookup(LookupPolicy::Always);

    // Hold on to Helm's error, which is more useful than the validation error it leads to.
    let helm_error = RefCell::new(None);
    let lookup = |request: &ChartRequest| {
        let mut request = request.clone();
        if let Some(location) = &chart.from_here {
            request.location = location.clone();
        }

        match helm.metadata(&request) {
            Err(LookupError::Failed(mut error)) => {
                if let Some(failure) = error.downcast_mut::<Failure>() {
                    failure.hints.push("or point --chart at a copy of the chart".into());
                }
                helm_error.replace(Some(error));
                Err(LookupError::InvalidReference("Helm could not read the chart".to_owned()))
            }
            result => result,
        }
    };

    let converter = Converter {
        installation: &snapshot.installation,
        reference: &chart.reference,
        lookup: &lookup,
        path,
    };
    let known: Vec<&SecretStore> = chart_secret.iter().map(|secret| &secret.secrets).collect();
    converter.convert(answers, &known).map_err(|error| {
        helm_error.take().unwrap_or_else(|| checks::invalid_profile(snapshot, &error).into())
    })
}

/// Verifies the release's credentials, compares its objects with the profile, and runs the plan.
fn import(
    args: &InitArgs,
    context: &Context,
    snapshot: &ReleaseSnapshot,
    answers: InitAnswers,
    path: &Path,
    chart: &NamedChart,
) -> Result<ExitCode> {
    let chart_secret = fetch_chart_secret(context, snapshot)?;
    let imported = draft_profile(context, snapshot, answers, path, chart, chart_secret.as_ref())?;
    checks::require_match(args, snapshot, &imported)?;

    let ImportedProfile { drafts, mut secrets, .. } = imported;
    let release = &context.release(drafts[0].profile.clone())?;
    let local = credentials::local(context, &release.profile)?;
    let mut state = read_to_rotate(context, release, &INSTALL_PERMISSIONS)?;
    require_same_user(release, &state)?;

    let mut warnings = checks::warnings(snapshot);
    warnings.extend(resized_volume(&release.profile, &state));
    if snapshot.is_deployed && release.profile.chart == ChartRef::Builtin {
        warnings.push(String::from(
            "the cluster has no record of the original profile; add back `users`, \
             `tls.generate`, `expose` and `definitions` if you used them",
        ));
    }

    let values = std::mem::take(&mut secrets.values);
    let save_values = secret_values::write_file(&local, &values);

    // Let the brokers confirm which candidate holds the real cookie and password.
    let from_values = Candidate { holder: Holder::Values, secrets };
    let candidates = chart_secret.into_iter().chain([from_values]).collect();
    let request = AdoptionRequest { release, new_password: false, written: false };
    let (adoption, mut secrets) = request.plan(context, local, &mut state, candidates)?;
    secrets.values = values;

    // Choose the draft that renders closest to the release.
    let input = ComparisonInput {
        context,
        installation: &snapshot.installation,
        release: &chart.release(&release.profile, context)?,
        state: &state,
        secrets: &secrets,
        departures: Vec::new(),
        is_deployed: snapshot.is_deployed,
    };
    let (chosen, comparison) = input.choose(&drafts)?;

    let mut plan = planner::take_over(TakeOverInput {
        files: read_files(&drafts[chosen], may_replace(args, context))?,
        release,
        adoption,
        comparison,
        secret_values: &secrets.values,
        save_values,
        state: &state,
        warnings,
    })?;

    let release = &chart.release(&drafts[chosen].profile, context)?;
    let given = &snapshot.installation.given;
    plan.warnings.extend(value_checks::check_effect(args, context, release, &secrets, given)?);

    context.run_plan(plan.with_secrets(&mut secrets))
}

pub(super) fn parse_release_name(name: &str) -> Result<String, Failure> {
    match name.parse::<ReleaseName>() {
        Ok(name) => Ok(name.to_string()),
        Err(expected) => {
            let message = format!("`--from-release`: {expected}, found `{}`", yaml::sanitize(name));
            Err(Failure::before_changes(ErrorKind::Usage, message).hint(refusals::list_releases()))
        }
    }
}

/// Uses `--chart` if given, then the chart's known location, and prompts as a last resort.
fn named_chart(
    args: &InitArgs,
    snapshot: &ReleaseSnapshot,
    profile: &Path,
    can_prompt: bool,
) -> Result<NamedChart> {
    let typed = match args.chart.as_deref().or(snapshot.known_chart()) {
        Some(chart) => chart.to_owned(),
        None if can_prompt => questions::ask_chart(snapshot)?,
        None => {
            let message = format!(
                "--chart is required: `{}` was installed with {}",
                snapshot.installation.release, snapshot.installation.chart
            );
            let failure = Failure::before_changes(ErrorKind::Usage, message);
            return Err(failure.hint(snapshot.chart_hint()).into());
        }
    };
    Ok(NamedChart::new(&typed, profile))
}

/// Fetches the credentials from the Secret that the chart created, or from the one that its pods
/// refer to.
fn fetch_chart_secret(context: &Context, snapshot: &ReleaseSnapshot) -> Result<Option<Candidate>> {
    let target = &snapshot.target;
    let set = snapshot.installation.stateful_set();
    let container = set.broker_container().map_or(&target.container, |broker| &broker.name).clone();
    let target = Target { stateful_set: set.metadata.name.clone(), container, ..target.clone() };
    let own_secret = format!("{}-mqctl-credentials", snapshot.installation.release);
    pod_secrets::find_chart_secret(&context.tools, &target, &own_secret, &set.spec.template.spec)
}

/// Fails if mqctl's Secret already exists and belongs to a different user.
fn require_same_user(release: &Release, state: &ClusterState) -> Result<(), Failure> {
    let Release { profile, target, .. } = release;
    let user = &profile.credentials.username;
    let Some(recorded) = &state.secret_annotations.username else { return Ok(()) };
    if recorded == user {
        return Ok(());
    }

    let name = &profile.release;
    let message = format!(
        "`{name}` was installed with user `{user}`, but mqctl's Secret is for `{recorded}`"
    );
    let secret = format!("{name}-mqctl-credentials");
    let show = target.kubectl(&["get", "secret", &secret, "--output", "yaml"]);
    Err(Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(show.comment("shows which release it belongs to"))
        .code(ErrorCode::Username))
}

/// Warns if a volume was resized. The StatefulSet keeps the size that it was created with.
fn resized_volume(profile: &Profile, state: &ClusterState) -> Option<String> {
    let size = &profile.storage.size;
    let claim = state.claims.iter().find(|claim| claim.requested_bytes() != Some(size.bytes()))?;

    Some(format!(
        "`storage.size`: volume `{}` is {}, but the StatefulSet requests {size}",
        claim.metadata.name,
        claim.size()
    ))
}
