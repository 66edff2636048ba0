//! Plans and runs `mqctl init` once the profile for a new release has been drafted.

use anyhow::Result;

use super::chart::NewChart;
use super::from_command::ConvertedCommand;
use super::{InitArgs, may_replace, value_checks};
use crate::context::Context;
use crate::engine::Step;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::credentials::{self, ResolvedCredentials};
use crate::live::install_options::InstallOptions;
use crate::live::state::ClusterState;
use crate::operations::deploy::preconditions::is_named_like_keyword;
use crate::operations::deploy::steps::secret_values;
use crate::operations::profile_file::create::{self, InitInput, read_files};
use crate::profile::draft::ProfileDraft;
use crate::profile::existing::ExistingFile;
use crate::profile::{self, Profile, Release};
use crate::rabbitmq::versions;
use crate::system::secret::SecretStore;
use crate::text::Text;

pub(super) struct NewRelease<'a> {
    pub(super) draft: ProfileDraft,
    pub(super) chart: &'a NewChart,
    pub(super) target: Target,
    pub(super) converted: Option<ConvertedCommand>,
    pub(super) options: &'a InstallOptions,
    pub(super) state: ClusterState,
}

pub(super) fn run(new: NewRelease<'_>, args: &InitArgs, context: &Context) -> Result<ExitCode> {
    let NewRelease { draft, chart, target, converted, options, mut state } = new;
    let release = Release::new(draft.profile.clone(), target);
    let profile = &release.profile;
    require_installable(&release)?;

    let files = read_files(&draft, may_replace(args, context))?;
    let is_written = files.existing == ExistingFile::Same;
    let given = converted.as_ref().map(|it| it.secrets.duplicate()).unwrap_or_default();
    let (mut credentials, save_values) = resolve_secrets(context, profile, given, &mut state)
        .map_err(|error| if is_written { error } else { with_hints_for_init(error) })?;

    let mut plan = create::init(&InitInput {
        files,
        comparison: converted.as_ref().map(|it| it.comparison.step()),
        save_values,
        release: &release,
        credentials: &credentials,
        options,
        state: &state,
        files_only: args.files_only,
        name_clash: profile::name_clash(&profile.name, &profile.path, &context.search_path()),
    })?;

    // Validating the profile already covers the built-in chart with its defaults.
    if !is_written && (chart.is_external() || converted.is_some()) {
        let release = &chart.location.release(profile, context)?;
        value_checks::require_accepted(context, release, &state)?;

        if let Some(ConvertedCommand { installation, comparison, warnings, .. }) = converted {
            plan.changes = comparison.into_changes();
            plan.warnings.extend(warnings.into_iter().map(Text::from));

            let (secrets, given) = (&credentials.secrets, &installation.given);
            plan.warnings
                .extend(value_checks::check_effect(args, context, release, secrets, given)?);
        }
    }
    context.run_plan(plan.with_secrets(&mut credentials.secrets))
}

fn require_installable(release: &Release) -> Result<(), Failure> {
    if is_named_like_keyword(release) {
        let name = release.name();
        let message = format!("`{name}` is not a valid profile name: it's a YAML keyword");
        let hint = format!("choose another name, such as mq-{name}");
        return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint));
    }

    let image = &release.profile.image;
    if versions::is_too_old(&image.repository, &image.tag) {
        let message = format!("`--image-tag`: mqctl needs RabbitMQ {} or later", versions::OLDEST);
        return Err(Failure::before_changes(ErrorKind::Usage, message));
    }
    Ok(())
}

/// Combines the `given` secrets with those that already exist. Also returns the step that saves the
/// secret values, if any are new.
fn resolve_secrets(
    context: &Context,
    profile: &Profile,
    mut given: SecretStore,
    state: &mut ClusterState,
) -> Result<(ResolvedCredentials, Option<Step>)> {
    let mut values = std::mem::take(&mut given.values);
    let mut local = credentials::for_init(context, profile, given)?;

    let save_values = secret_values::write_file(&local, &values);
    values.add_missing(&local.secrets.values);
    local.secrets.values = values;

    let credentials = credentials::check_against_cluster(local, profile, state)?;
    if !state.has_existing_data() {
        credentials::require_usable_password(&credentials, profile)?;
    }
    Ok((credentials, save_values))
}

/// The usual hints are commands that need the profile.
fn with_hints_for_init(mut error: anyhow::Error) -> anyhow::Error {
    let Some(failure) = error.downcast_mut::<Failure>() else { return error };
    let hints: &[&str] = match failure.code {
        Some(ErrorCode::CredUnknown) => &[
            "export RABBITMQ_COOKIE and RABBITMQ_PASSWORD, then run the same command again",
            "a new cookie will do, but the password must be the one on the volumes, if they have one",
        ],
        Some(ErrorCode::CredMismatch) => {
            &["to use the cluster's credentials, don't pass any, and move the secrets file aside"]
        }
        _ => return error,
    };

    failure.hints = hints.iter().map(|&hint| hint.into()).collect();
    error
}
