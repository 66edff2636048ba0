//! `mqctl init [NAME]`

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::chart::{self, EmbeddedChart};
use crate::cli::Init;
use crate::cluster::ClusterState;
use crate::cluster::install_options::{self, InstallOptions};
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::cluster::permissions::{INIT_PERMISSIONS, INSTALL_PERMISSIONS};
use crate::context::Context;
use crate::credentials::{self};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::init::{self, Files, InitInput};
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::draft::{InitAnswers, InitField, ProfileDraft};
use crate::profile::existing::ExistingFile;
use crate::profile::{self, InvalidProfile, Release, existing};
use crate::tools::target::Target;
use crate::tools::units::ReleaseName;
use crate::tools::{git, yaml};

mod from_release;
mod questions;
pub(crate) mod release;

pub(crate) fn run(args: &Init, context: &Context) -> Result<ExitCode> {
    let path = path(args, context)?;
    if let Some(release) = &args.from_release {
        return from_release::run(args, release, &path, context);
    }
    let answers = questions::context(answers_from_flags(args, context, &path)?, context)?;
    let target = context.target(&draft(&answers, &path)?.profile)?;
    let mut options = install_options::fetch(&context.tools, &target);
    context.stop_if_interrupted()?;
    let answers = questions::others(answers, &mut options, context.may_ask())?;
    let plain = draft(&answers, &path)?;
    let target = Target { namespace: plain.profile.namespace.to_string(), ..target };
    let mut state = read_state(context, &Release::new(plain.profile.clone(), target.clone()), &mut options)?;

    // The clients of an existing release depend on the default queue type that it has. A profile without the field
    // means the same, so the field alone is no reason to replace an existing file.
    let queue_type = state.initial_queue_type().and_then(|kind| kind.parse().ok());
    let draft = match existing::compare(&plain)? {
        ExistingFile::Same => plain,
        _ => draft(&answers.with_queue_type(queue_type.unwrap_or(DefaultQueueType::Classic)), &path)?,
    };
    let release = Release::new(draft.profile.clone(), target);
    let profile = &release.profile;
    let mut found = credentials::check_against_cluster(credentials::local(context, profile)?, profile, &mut state)?;
    let input = InitInput {
        files: read_files(&draft, may_replace(args, context))?,
        release: &release,
        found: &found,
        options: &options,
        state: &state,
        files_only: args.files_only,
        namesake: profile::namesake(&profile.name, &profile.path, &context.search_path()),
    };
    context.run_plan(&init::init(&input)?, &mut found.secrets)
}

/// Reads what exists at the path of a new profile, and the `.gitignore` beside it.
pub(super) fn read_files(draft: &ProfileDraft, may_replace: bool) -> Result<Files<'_>> {
    let existing = existing::compare(draft)?;
    let ignore = git::missing_gitignore_rule(&init::ignore_file(&draft.profile.path))?;
    Ok(Files { draft, existing, ignore, may_replace })
}

fn may_replace(args: &Init, context: &Context) -> bool {
    context.may_ask() || args.force || context.globals.dry_run
}

/// Returns the path of the new profile. The profile's name is also the release name, so it must be valid as one.
fn path(args: &Init, context: &Context) -> Result<PathBuf> {
    let explicit = context.globals.profile.as_deref();
    let stem = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let name = match (explicit.map(stem), &args.name) {
        (Some(name), _) => name,
        (None, Some(name)) => name.clone(),
        (None, None) if context.may_ask() => questions::name()?,
        (None, None) => {
            let text = "no profile name given, and mqctl runs non-interactively";
            return Err(Failure::new(ExitCode::Usage, text).hint("mqctl init prodmq --yes").into());
        }
    };
    if let Err(expected) = name.parse::<ReleaseName>() {
        let text = format!("`{}` cannot be the name of a profile: {expected}", yaml::sanitize(&name));
        return Err(Failure::new(ExitCode::Usage, text).hint("mqctl init prodmq").into());
    }
    Ok(explicit.map_or_else(|| PathBuf::from(format!("profiles/{name}.yaml")), Path::to_owned))
}

/// Returns the answers from the flags. Mistakes in them are reported before the first question.
fn answers_from_flags(args: &Init, context: &Context, path: &Path) -> Result<InitAnswers> {
    let chart = args.chart.clone().filter(|_| args.from_release.is_none());
    if chart.as_deref().is_some_and(|chart| EmbeddedChart::from_reference(chart).is_none()) {
        let text = "`--chart`: expected `builtin` or `operator`; other charts need `--from-release`";
        let hint = "for a new release with another chart, set `chart.ref` in the profile afterwards";
        return Err(Failure::before_changes(ExitCode::Usage, text).hint(hint).into());
    }
    let replicas = args.replicas.map(|count| count.to_string());
    let mut answers = InitAnswers::default();
    for (field, text) in [
        (InitField::Namespace, &context.globals.namespace),
        (InitField::Context, &args.kube_context),
        (InitField::Chart, &chart),
        (InitField::Repository, &args.image_repository),
        (InitField::Tag, &args.image_tag),
        (InitField::Replicas, &replicas),
        (InitField::Class, &args.storage_class),
        (InitField::Size, &args.size),
        (InitField::Username, &args.username),
    ] {
        if let Some(text) = text {
            answers = answers.with(field, text);
        }
    }
    draft(&answers, path)?;
    Ok(answers)
}

fn draft(answers: &InitAnswers, path: &Path) -> Result<ProfileDraft> {
    answers.draft(path, &chart::lookup::lookup_offline).map_err(|error| invalid_options(&error).into())
}

/// Reports mistakes by the names of the flags, because there is no file with line numbers yet.
fn invalid_options(error: &InvalidProfile) -> Failure {
    let flag = |path: &str| {
        InitField::ALL.into_iter().find(|field| field.path() == path).map_or("the answers", InitField::flag)
    };
    let lines: Vec<String> = error.mistakes.iter().map(|m| format!("`{}`: {}", flag(&m.path), m.message)).collect();
    let text = match lines.as_slice() {
        [line] => line.clone(),
        _ => format!("these options are invalid\n  {}", lines.join("\n  ")),
    };
    Failure::before_changes(ExitCode::Usage, text).hint("mqctl init --help   # describes each option")
}

/// Fetches the state of the release and the permissions that an installation needs. If that fails, the state is empty,
/// because `init` can write its files without it.
fn read_state(context: &Context, release: &Release, options: &mut InstallOptions) -> Result<ClusterState> {
    if !options.complete {
        return Ok(ClusterState::default());
    }
    let permissions = [&INSTALL_PERMISSIONS[..], &INIT_PERMISSIONS].concat();
    let state = fetch_state(&context.tools, &StateQuery::new(release, &permissions)).unwrap_or_else(|error| {
        options.missing.push(format!("the release could not be read: {error:#}"));
        ClusterState::default()
    });
    context.stop_if_interrupted()?;
    Ok(state)
}
