//! `mqctl init [NAME]`

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use strum::VariantArray as _;

use crate::chart::lookup::lookup_offline;
use crate::context::Context;
use crate::diagnosis::way_to_profile::Way;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::value_flags::ValueFlags;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::install_options::{self, InstallOptions};
use crate::live::observe::StateQuery;
use crate::live::observe::permissions::{INIT_PERMISSIONS, INSTALL_PERMISSIONS};
use crate::live::state::ClusterState;
use crate::operations::deploy::local_credentials::warn_unless_ignored;
use crate::profile;
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::draft::{InitAnswers, InitField, ProfileDraft};
use crate::profile::existing::{self, ExistingFile};
use crate::profile::{ChartLookupFn, InvalidProfile, Release};
use crate::system::dns_names::ReleaseName;
use crate::system::{secrets_file, yaml};
use crate::text::mqctl;
use chart::NewChart;
use existing_release::Existing;
use new_release::NewRelease;

mod chart;
mod convert;
mod existing_release;
mod from_command;
mod new_release;
mod original_command;
mod questions;
mod take_over;
mod value_checks;
mod wrapped_values;

/// Create a profile for a new or existing release
///
/// Asks a few questions (--yes accepts the defaults), then writes the profile and a Git-ignored
/// secrets file. It also creates the namespace (default: the kube context's, or rabbitmq).
/// --context pins the profile to that kube context.
///
/// To bring your own password and Erlang cookie, export `RABBITMQ_PASSWORD` and `RABBITMQ_COOKIE`.
/// Otherwise they're generated. Existing secrets are never replaced.
///
/// To replace a `helm install` command, pass its chart with --chart, and its --values and --set
/// flags as they are. mqctl moves the secrets to the secrets file, and shows how the profile differs
/// from the command. The defaults are then Helm's and the chart's, and no cluster is needed.
///
/// If a release called NAME already exists, mqctl takes it over without restarting any pods. It
/// imports the release's settings and credentials, and shows what the first upgrade would change.
/// For brokers that were installed some other way, it finds the shortest way to a profile.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl init prodmq                               answer a few questions
  mqctl init prodmq --dry-run                     only show the plan
  mqctl init prodmq -n shop --size 20Gi --yes     skip the questions
  mqctl init prodmq --from-release rabbit         take over a Helm release
  mqctl init prodmq --chart bitnami/rabbitmq -f values.yaml --set replicaCount=3")]
pub struct InitArgs {
    /// Profile name (writes profiles/NAME.yaml)
    pub name: Option<String>,
    /// Set the number of brokers, 1 to 9 and preferably odd (default: 3)
    #[arg(long, value_name = "COUNT", help_heading = "Profile")]
    pub replicas: Option<u32>,
    /// Use this StorageClass (default: the cluster's default)
    #[arg(long, value_name = "CLASS", help_heading = "Profile")]
    pub storage_class: Option<String>,
    /// Set the size of each volume, such as 20Gi (default: 8Gi)
    #[arg(long, value_name = "SIZE", help_heading = "Profile")]
    pub size: Option<String>,
    /// Use this image repository (default: rabbitmq)
    ///
    /// The image must have the same layout as the official one.
    #[arg(long, value_name = "IMAGE", help_heading = "Profile")]
    pub image_repository: Option<String>,
    /// Use this image tag (default: 4.3.8-management)
    #[arg(long, value_name = "TAG", help_heading = "Profile")]
    pub image_tag: Option<String>,
    /// Set the RabbitMQ administrator's username (default: user)
    #[arg(long, value_name = "USER", help_heading = "Profile")]
    pub username: Option<String>,
    /// Create the profile from this release (default: NAME, if it exists)
    ///
    /// If mqctl installed the release, its profile is restored from the copy in the cluster.
    /// Otherwise it's built from the Helm values, and any secrets move to the secrets file (a
    /// conflicting file is backed up first) and to Secrets. Differences that mqctl can't explain
    /// require --confirm RELEASE.
    ///
    /// Without this flag or --namespace, mqctl looks for NAME in all namespaces.
    #[arg(
        long,
        value_name = "RELEASE",
        help_heading = "Release",
        conflicts_with_all = [
            "replicas",
            "storage_class",
            "size",
            "image_repository",
            "image_tag",
            "files_only",
            "values",
            "set",
            "set_string",
        ]
    )]
    pub from_release: Option<String>,
    /// Use this chart: operator, a directory, .tgz or REPO/CHART (default: builtin)
    ///
    /// For an existing release, this must be the chart and version it was installed with. mqctl
    /// finds the public charts on its own.
    #[arg(long, value_name = "CHART", help_heading = "Release")]
    pub chart: Option<String>,
    /// Use this chart version (default: the newest that mqctl was tested with)
    #[arg(long, value_name = "VERSION", requires = "chart", help_heading = "Helm command")]
    pub chart_version: Option<String>,
    /// Read chart values from this file, or - for stdin (repeatable)
    ///
    /// FILE#KEY reads only part of the file, as in release.yaml#spec.values.
    #[arg(short = 'f', long, value_name = "FILE", value_delimiter = ',')]
    #[arg(help_heading = "Helm command")]
    pub values: Vec<PathBuf>,
    /// Set chart values, overriding the files (repeatable)
    #[arg(long, value_name = "KEY=VALUE", help_heading = "Helm command")]
    pub set: Vec<String>,
    /// Like --set, but every value is a string (repeatable)
    #[arg(long, value_name = "KEY=VALUE", help_heading = "Helm command")]
    pub set_string: Vec<String>,
    /// Write the files, but don't create the namespace
    #[arg(long)]
    pub files_only: bool,
    /// Overwrite an existing profile
    ///
    /// In a terminal, mqctl shows the diff and asks first. With --yes or in a script, it exits with
    /// 64 unless you pass this flag.
    #[arg(long)]
    pub replace: bool,
}

impl InitArgs {
    /// Whether any flag is set that a takeover couldn't honor.
    fn describes_new_release(&self) -> bool {
        self.overrides_settings() || self.has_values()
    }

    /// The same for an adoption, which takes values.
    fn overrides_settings(&self) -> bool {
        let texts = [&self.storage_class, &self.size, &self.image_repository, &self.image_tag];
        self.files_only || self.replicas.is_some() || texts.into_iter().any(Option::is_some)
    }

    fn value_flags(&self) -> ValueFlags<'_> {
        ValueFlags { files: &self.values, set: &self.set, set_string: &self.set_string }
    }

    fn has_values(&self) -> bool {
        !self.value_flags().is_empty()
    }
}

pub(crate) fn run(args: &InitArgs, context: &Context) -> Result<ExitCode> {
    let path = profile_path(args, context)?;
    let exit_code = write_profile(args, &path, context)?;

    // A later rule can undo the one in `.gitignore`.
    warn_unless_ignored(context, &secrets_file::secrets_file_path(&path, &profile::name_of(&path)));
    Ok(exit_code)
}

fn write_profile(args: &InitArgs, path: &Path, context: &Context) -> Result<ExitCode> {
    let given = answers_from_flags(args, context, path)?;
    if let Some(release) = &args.from_release {
        let given =
            questions::ask_namespace(with_context_namespace(given, args, context), context)?;
        let target = context.target(&draft_for_target(&given, path)?.profile)?;
        let target = Target { release: take_over::parse_release_name(release)?, ..target };
        return match Existing::find(args, &target, context)? {
            Some(existing) if existing.way != Way::TakeOver => {
                existing.run(args, given, path, context)
            }
            _ => take_over::run(args, &target, given, path, context),
        };
    }

    // Ask for the kube context first, because later questions offer that cluster's namespaces and
    // StorageClasses.
    let given = with_context_namespace(questions::ask_context(given, context)?, args, context);
    let from_flags = draft_for_target(&given, path)?;
    let target = context.target(&from_flags.profile)?;
    let mut options = install_options::fetch(&context.tools, &target);

    // Rerunning the command that wrote a profile must still work once the release is installed.
    let may_take_over = options.is_reachable
        && (!args.describes_new_release()
            || existing::compare(&from_flags)? == ExistingFile::Missing);
    if options.is_reachable
        && let Some(existing) = Existing::find(args, &target, context)?
        && (may_take_over || existing.way != Way::TakeOver)
    {
        return existing.run(args, given, path, context);
    }
    context.stop_if_interrupted()?;

    let (typed, version) = (args.chart.as_deref(), args.chart_version.as_deref());
    let (chart, mut answers) = NewChart::choose(typed, version, given.clone(), path, context)?;
    let (mut draft, converted) = if args.has_values() {
        let (draft, converted) =
            from_command::convert(args, &chart, answers.clone(), path, context)?;
        (draft, Some(converted))
    } else {
        answers = chart.with_image(answers)?;
        if context.can_prompt() {
            // Report invalid flags before asking any more questions.
            chart.draft(&answers, path)?;
            answers = questions::ask_settings(answers, &chart, &mut options, context)?;
        }
        (chart.draft(&answers, path)?, None)
    };
    let release = context.release(draft.profile.clone())?;
    let state = fetch_state_if_possible(context, &release, &mut options)?;

    // The search above misses deleted releases, and namespaces that the user can't list.
    let has_record = state.secret_annotations.profile.as_ref().is_some_and(|it| !it.is_empty());
    if may_take_over && (state.release.is_present() || has_record) {
        return existing_release::take_over(args, &release.target, given, path, context);
    }

    // An existing release's clients rely on its current default queue type. Omitting the field
    // preserves that too, so don't overwrite an existing file just to add it.
    let has_queue_type = answers.get(InitField::QueueType).is_some();
    if !has_queue_type && converted.is_none() && existing::compare(&draft)? != ExistingFile::Same {
        let queue_type = state.initial_queue_type().and_then(|kind| kind.parse().ok());
        let answers = answers.with_queue_type(queue_type.unwrap_or(DefaultQueueType::Classic));
        draft = chart.draft(&answers, path)?;
    }

    let target = release.target;
    let new = NewRelease { draft, chart: &chart, target, converted, options: &options, state };
    new_release::run(new, args, context)
}

pub(crate) fn may_replace(args: &InitArgs, context: &Context) -> bool {
    context.can_prompt() || args.replace || context.globals.dry_run
}

/// The path of the new profile. Its name doubles as the release name, so it must be a valid one.
fn profile_path(args: &InitArgs, context: &Context) -> Result<PathBuf> {
    let explicit = context.globals.profile.as_deref();
    let name = match (explicit, &args.name) {
        (Some(path), _) => path.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
        (None, Some(name)) => name.clone(),
        (None, None) if context.can_prompt() => questions::ask_name()?,
        (None, None) => {
            let message = "a profile name is required when running non-interactively";
            let hint = mqctl!["init", "prodmq", "--yes"];
            return Err(Failure::new(ErrorKind::Usage, message).hint(hint).into());
        }
    };

    if let Err(expected) = name.parse::<ReleaseName>() {
        let message =
            format!("`{}` is not a valid profile name: {expected}", yaml::sanitize(&name));
        return Err(Failure::new(ErrorKind::Usage, message).hint(mqctl!["init", "prodmq"]).into());
    }

    Ok(match explicit {
        Some(path) => path.to_owned(),
        None => context.search_path().working.join(format!("{name}.yaml")),
    })
}

fn answers_from_flags(args: &InitArgs, context: &Context, path: &Path) -> Result<InitAnswers> {
    let replicas = args.replicas.map(|count| count.to_string());

    let mut answers = InitAnswers::default();
    for (field, value) in [
        (InitField::Namespace, &context.globals.namespace),
        (InitField::Context, &context.globals.context),
        (InitField::Repository, &args.image_repository),
        (InitField::Tag, &args.image_tag),
        (InitField::Replicas, &replicas),
        (InitField::Class, &args.storage_class),
        (InitField::Size, &args.size),
        (InitField::Username, &args.username),
    ] {
        if let Some(value) = value {
            answers = answers.with(field, value);
        }
    }

    // Report invalid flags right away, unless that depends on a chart that has yet to be read.
    if args.chart.is_none() && args.describes_new_release() {
        draft_with(&answers, path, &lookup_offline)?;
    }
    Ok(answers)
}

/// Defaults to the kube context's namespace, which may be the only one that the user can access.
/// Many tools set it to `default`, so that only counts for a Helm command, which would install there.
fn with_context_namespace(answers: InitAnswers, args: &InitArgs, context: &Context) -> InitAnswers {
    let kubeconfig = context.kubeconfig();
    let current = kubeconfig.current_context().unwrap_or_default();
    let namespace = kubeconfig.namespace(answers.get(InitField::Context).unwrap_or(&current));

    match namespace {
        "" | "default" if args.has_values() => {
            answers.with_default(InitField::Namespace, "default")
        }
        "" | "default" => answers,
        _ => answers.with_default(InitField::Namespace, namespace),
    }
}

/// A draft with only the answers that say where the release is. The others depend on the chart.
fn draft_for_target(answers: &InitAnswers, path: &Path) -> Result<ProfileDraft> {
    let mut place = InitAnswers::default();
    for field in [InitField::Namespace, InitField::Context] {
        if let Some(text) = answers.get(field) {
            place = place.with(field, text);
        }
    }
    draft_with(&place, path, &lookup_offline)
}

fn draft_with(
    answers: &InitAnswers,
    path: &Path,
    lookup: ChartLookupFn<'_>,
) -> Result<ProfileDraft> {
    answers.draft(path, lookup).map_err(|error| invalid_options(&error).into())
}

/// Reports errors by flag name, because there's no file with line numbers yet.
fn invalid_options(error: &InvalidProfile) -> Failure {
    let mut lines = Vec::new();
    for mistake in &error.errors {
        let field = InitField::VARIANTS.iter().copied().find(|field| field.path() == mistake.path);
        let flag = field.and_then(InitField::flag).unwrap_or("the answers");
        lines.push(format!("`{flag}`: {}", mistake.message));
    }

    let message = match lines.as_slice() {
        [line] => line.clone(),
        _ => format!("these options are invalid\n  {}", lines.join("\n  ")),
    };
    let failure = Failure::before_changes(ErrorKind::Usage, message);
    if error.errors.iter().any(|mistake| mistake.path.starts_with("chart.")) {
        return failure.hint("choose another --chart, or leave out --chart-version");
    }
    failure.hint(mqctl!["init", "--help"].offline().comment("describes each option"))
}

/// Fetches the release's state and checks the permissions needed to install it. Falls back to an
/// empty state, because `init` can write its files regardless.
fn fetch_state_if_possible(
    context: &Context,
    release: &Release,
    options: &mut InstallOptions,
) -> Result<ClusterState> {
    if !options.complete {
        return Ok(ClusterState::default());
    }

    let permissions = [&INSTALL_PERMISSIONS[..], &INIT_PERMISSIONS].concat();
    let state = Live::observe(&context.tools, &StateQuery::new(release, &permissions));
    context.stop_if_interrupted()?;

    if let Err(error) = &state {
        options.missing.push(format!("could not read the release: {error:#}"));
    }
    Ok(state.map(Live::into_state).unwrap_or_default())
}
