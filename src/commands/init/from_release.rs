//! `mqctl init NAME --from-release RELEASE`: drafts a profile for the release and adopts its secrets

use std::cell::RefCell;
use std::path::Path;

use anyhow::Result;

use super::release::{self, Chart, ComparisonInput, ImportedProfile, ReleaseSnapshot};
use super::{answers_from_flags, draft, may_replace, questions, read_files};
use crate::chart::lookup::{ChartLookup, LookupPolicy};
use crate::chart::{self, ChartLocation, ChartRef, ChartRequest, LookupError};
use crate::cli::Init;
use crate::cluster::ClusterState;
use crate::cluster::permissions::INSTALL_PERMISSIONS;
use crate::commands::credentials::adopt;
use crate::context::Context;
use crate::credentials;
use crate::credentials::broker_check::{Candidate, Holder};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::import_release::{ImportInput, take_over};
use crate::profile::draft::ProfileDraft;
use crate::profile::relative_to_profile;
use crate::terminal::prompt::Interactivity;
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::units::ReleaseName;
use crate::tools::{secrets_file, yaml};

pub(super) fn run(args: &Init, name: &str, path: &Path, context: &Context) -> Result<ExitCode> {
    context.require_tools()?;
    let answers = questions::namespace(answers_from_flags(args, context, path)?, context.may_ask())?;
    let target = Target { release: release_name(name)?, ..context.target(&draft(&answers, path)?.profile)? };
    let reading = release::read(&context.tools, &target)?;
    context.stop_if_interrupted()?;
    let named = reference(args, &reading, context.may_ask())?;
    let reference = relative_to_profile(path, &named);
    let own_secret = secret_of_chart(context, &target, &reading)?;
    let lookup = ChartLookup {
        tools: &context.tools,
        interactivity: Interactivity::NonInteractive,
        policy: LookupPolicy::Always,
    };
    // The profile's folder may not exist yet, so Helm gets the path from the current folder.
    let from_here = (reference != named).then(|| ChartLocation::Local(named.into()));
    // Helm's own error says more than the message that no profile can be made.
    let refused = RefCell::new(None);
    let look = |wanted: &ChartRequest| {
        let seen = lookup.metadata(&ChartRequest {
            location: from_here.clone().unwrap_or(wanted.location.clone()),
            ..wanted.clone()
        });
        seen.map_err(|unseen| match unseen {
            LookupError::Failed(error) => {
                refused.replace(Some(error));
                LookupError::InvalidReference("Helm could not read the chart".to_owned())
            }
            other => other,
        })
    };
    let chart = Chart { reference: &reference, look: &look, profile: path };
    let known: Vec<&SecretStore> = own_secret.iter().map(|candidate| &candidate.secrets).collect();
    let imported = release::to_profile(&reading, answers, &chart, &known);
    let imported = imported.map_err(|failure| refused.take().unwrap_or_else(|| failure.into()))?;
    import(args, context, &reading, imported, own_secret, from_here)
}

/// Checks the credentials of the release, compares the profile with its objects, and carries out the plan.
fn import(
    args: &Init,
    context: &Context,
    reading: &ReleaseSnapshot,
    imported: ImportedProfile,
    own_secret: Option<Candidate>,
    chart_from_here: Option<ChartLocation>,
) -> Result<ExitCode> {
    let ImportedProfile { draft, alternatives, secret_values, secrets, mut warnings } = imported;
    let release = &context.release(draft.profile.clone())?;
    let found = credentials::local(context, &release.profile)?;
    let mut state = adopt::read_to_rotate(context, release, &INSTALL_PERMISSIONS)?;
    require_same_user(&draft, &release.target, &state)?;
    warnings.extend(resized_volume(&draft, &state));

    let secrets_file = found.file.clone();
    let has_values_in_file = found.secrets.values.contains_all(&secret_values);
    let replaces_values = !secret_values.conflicts_with(&found.secrets.values).is_empty();
    let backup = if replaces_values { secrets_file::backup_path(&secrets_file) } else { None };

    let candidates = own_secret.into_iter().chain([Candidate { holder: Holder::Values, secrets }]).collect();
    let request = adopt::AdoptionRequest { release, new_password: false, written: false };
    let (adoption, mut secrets) = request.plan(context, found, &mut state, candidates)?;
    secrets.values = secret_values;

    let drafts: Vec<&ProfileDraft> = std::iter::once(&draft).chain(&alternatives).collect();
    let profiles: Vec<_> = drafts.iter().map(|draft| &draft.profile).collect();
    let mut rendered = draft.profile.clone();
    if let (ChartRef::External(chart), Some(location)) = (&mut rendered.chart, chart_from_here) {
        chart.location = location;
    }
    let input =
        ComparisonInput { context, reading, release: &context.release(rendered)?, state: &state, secrets: &secrets };
    let (chosen, comparison) = input.choose(&profiles)?;

    let plan = take_over(ImportInput {
        files: read_files(drafts[chosen], may_replace(args, context))?,
        release,
        adoption,
        comparison,
        secret_values: &secrets.values,
        secrets_file: (!has_values_in_file).then_some(secrets_file),
        backup,
        state: &state,
        warnings,
    })?;
    context.run_plan(&plan, &mut secrets)
}

fn release_name(name: &str) -> Result<String> {
    let wrong = |expected| {
        let text = format!("`--from-release`: {expected}, found `{}`", yaml::sanitize(name));
        Failure::before_changes(ExitCode::Usage, text).hint("helm list --all-namespaces")
    };
    Ok(name.parse::<ReleaseName>().map_err(wrong)?.to_string())
}

/// Returns the reference of the chart from `--chart` or a prompt, as seen from the current folder.
fn reference(args: &Init, reading: &ReleaseSnapshot, may_ask: bool) -> Result<String> {
    match &args.chart {
        Some(chart) => Ok(from_here(chart)),
        None if may_ask => questions::chart(reading).map(|chart| from_here(&chart)),
        None => {
            let chart = &reading.revision.chart;
            let text = format!("--chart is required: `{}` was installed with {chart}", reading.release);
            Err(Failure::before_changes(ExitCode::Usage, text).hint(reading.chart_pull_command()).into())
        }
    }
}

/// Adds `./` to the path of a chart folder, which shell completion leaves out. Helm, too, prefers such a folder to a
/// repository of the same name.
fn from_here(chart: &str) -> String {
    let is_path = ["./", "../", "/"].iter().any(|begins| chart.starts_with(begins));
    if !is_path && chart::describe(Path::new(chart)).is_ok() { format!("./{chart}") } else { chart.to_owned() }
}

/// Returns the credentials from the Secret that the chart created, or from the one that its pods refer to.
fn secret_of_chart(context: &Context, target: &Target, reading: &ReleaseSnapshot) -> Result<Option<Candidate>> {
    let set = reading.live.metadata.name.clone();
    let target = Target { stateful_set: set, ..target.clone() };
    let template = &reading.live.spec.template.spec;
    let own = format!("{}-mqctl-credentials", reading.release);
    release::secret_of_chart(&context.tools, &target, &own, template)
}

/// Refuses an existing mqctl Secret that is for another user.
fn require_same_user(draft: &ProfileDraft, target: &Target, state: &ClusterState) -> Result<()> {
    let user = &draft.profile.credentials.username;
    let Some(noted) = state.secret_annotations.username.as_ref().filter(|noted| *noted != user) else {
        return Ok(());
    };
    let text = format!("the user of `{}` is `{user}`, but mqctl's Secret is for `{noted}`", draft.profile.release);
    let secret = format!("{}-mqctl-credentials", draft.profile.release);
    let hint = target.kubectl(&["get", "secret", &secret, "--output", "yaml"]) + "   # shows its release";
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).code(ErrorCode::Username).into())
}

/// Returns a warning if a volume was resized. The StatefulSet keeps the size that it was created with.
fn resized_volume(draft: &ProfileDraft, state: &ClusterState) -> Option<String> {
    let size = &draft.profile.storage.size;
    let claim = state.claims.iter().find(|claim| claim.requested_bytes() != Some(size.bytes()))?;
    Some(format!(
        "`storage.size`: volume `{}` has {}, but the StatefulSet requests {size}",
        claim.metadata.name,
        claim.size()
    ))
}
