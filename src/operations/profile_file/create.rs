//! Plans `mqctl init`: it writes the profile, the rule that keeps secrets out of version control,
//! and the secrets, and creates the namespace.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::about;
use crate::engine::{LocalChange, Plan, Step};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::live::credentials::ResolvedCredentials;
use crate::live::install_options::InstallOptions;
use crate::live::state::{ClusterState, Existence};
use crate::operations::credentials::store::write_secrets_file;
use crate::profile::draft::ProfileDraft;
use crate::profile::existing::{self, ExistingFile};
use crate::profile::{Namesake, Profile, Release};
use crate::system::git;
use crate::text::{Command, Text, mqctl, shell, text};
use crate::ui::page::Page;

/// The input of the planner.
pub struct InitInput<'a> {
    pub files: ProfileFiles<'a>,
    pub release: &'a Release,
    pub credentials: &'a ResolvedCredentials,
    pub options: &'a InstallOptions,
    pub state: &'a ClusterState,
    pub files_only: bool,
    /// Another profile with this name in the search path.
    pub namesake: Option<Namesake>,
}

/// The profile to write, and what exists at its path.
pub struct ProfileFiles<'a> {
    pub draft: &'a ProfileDraft,
    pub existing: ExistingFile,
    /// The whole new `.gitignore`, if the rule for secrets is missing in it.
    pub ignore: Option<String>,
    /// Whether another profile at this path may be replaced: mqctl can ask the user, the user
    /// passed `--replace`, or this is a dry run.
    pub may_replace: bool,
}

/// Plans `mqctl init`. A second run with the same answers plans no steps.
///
/// # Errors
/// Another profile exists at the path and may not be replaced: exit 64, nothing changed.
pub fn init(input: &InitInput<'_>) -> Result<Plan> {
    let profile = &input.release.profile;

    let mut steps = Vec::new();
    steps.extend(write_profile(&input.files)?);
    steps.extend(write_rule(&input.files));
    steps.extend(write_secrets_file(input.credentials, input.credentials.to_generate()));
    steps.extend(create_namespace(input));

    Ok(Plan {
        summary: about(profile),
        warnings: warnings(input),
        no_change_message: format!("nothing to write: {} is up to date", profile.path.display())
            .into(),
        next_steps: vec![written_line(profile, "install")],
        lease: None,
        ..Plan::new("init", input.release, input.state, steps)
    })
}

/// The line after the profile is written. `next_command` is the name of the command that applies
/// it.
pub(crate) fn written_line(profile: &Profile, next_command: &str) -> Text {
    text![
        format!("{} is written.   ", profile.path.display()),
        mqctl!["plan"].args(profile_args(profile)),
        "     ",
        mqctl![next_command].args(profile_args(profile)),
    ]
}

/// The arguments by which other commands find this profile.
fn profile_args(profile: &Profile) -> Vec<String> {
    let usual_path = Path::new("profiles").join(format!("{}.yaml", profile.name));
    if profile.path == usual_path {
        return vec![profile.name.clone()];
    }
    vec!["--profile".to_owned(), profile.path.display().to_string()]
}

pub(crate) fn write_profile(files: &ProfileFiles<'_>) -> Result<Option<Step>> {
    let (detail, diff) = match &files.existing {
        ExistingFile::Same => return Ok(None),
        ExistingFile::Missing => ("new; explains every field, with defaults commented out", None),
        _ if !files.may_replace => return Err(already_exists(files).into()),
        ExistingFile::Different(diff) => {
            ("replaced with all comments; see the diff below", Some(Page::from_diff(diff)))
        }
        ExistingFile::Invalid => ("replaces an invalid file", None),
    };

    let step = write_file(files.draft.profile.path.clone(), files.draft.text.clone(), detail);
    Ok(Some(Step { diff, ..step }))
}

fn already_exists(files: &ProfileFiles<'_>) -> Failure {
    let profile = &files.draft.profile;
    let path = profile.path.display();
    let (message, comment) = match &files.existing {
        ExistingFile::Different(diff) => {
            (format!("`{path}` already exists and differs\n{diff}"), "shows its settings")
        }
        _ => (format!("`{path}` already exists and is invalid"), "shows its errors"),
    };

    Failure::before_changes(ErrorKind::Usage, message)
        .hint("add --replace to replace it")
        .hint(mqctl!["inspect"].args(profile_args(profile)).offline().comment(comment))
}

/// Adds the rule for secrets files to `.gitignore`, unless it is there.
pub(crate) fn write_rule(files: &ProfileFiles<'_>) -> Option<Step> {
    let text = files.ignore.clone()?;
    let path = ignore_file(&files.draft.profile.path);
    Some(write_file(path, text, "keeps *.secrets.yaml out of Git"))
}

/// The path of the `.gitignore` beside the profile.
pub fn ignore_file(profile: &Path) -> PathBuf {
    profile.with_file_name(".gitignore")
}

fn write_file(path: PathBuf, text: String, detail: &str) -> Step {
    let title = path.display().to_string();

    Step::changes(&title, detail)
        .action(LocalChange::WriteFile { path, text })
        .done(format!("{title} written"))
}

fn create_namespace(input: &InitInput<'_>) -> Option<Step> {
    let is_missing = input.state.namespace == Existence::Missing;
    if input.files_only || !is_missing || !may_create_namespace(input.state) {
        return None;
    }

    let target = &input.release.target;
    let title = format!("namespace {}", target.namespace);
    let step = Step::changes(&title, "new")
        .run(kubectl::create_namespace(target))
        .done(format!("{title} created"));
    Some(step)
}

fn may_create_namespace(state: &ClusterState) -> bool {
    !state.denied.iter().any(|permission| is_on_namespaces(permission))
}

/// Only `init` needs such a permission. An installation needs all others.
fn is_on_namespaces(permission: &str) -> bool {
    permission.ends_with(" namespaces")
}

fn warnings(input: &InitInput<'_>) -> Vec<Text> {
    let profile = &input.release.profile;
    let mut warnings = input.options.missing.clone();
    warnings.extend(namesake_warning(input));

    // The profile may be read on other computers.
    let reference = profile.chart_reference();
    if Path::new(&reference).is_absolute() {
        warnings.push(format!(
            "`chart.ref`: `{reference}` exists on this computer only; \
             put the chart beside the profile, or use REPO/CHART"
        ));
    }
    warnings.extend(input.options.missing_class(profile.storage.class.as_deref()));

    let mut warnings: Vec<Text> = warnings.into_iter().map(Text::from).collect();
    warnings.extend(namespace_warnings(&input.release.target.namespace, input.state));
    warnings.extend(profile_warnings(profile));
    warnings
}

pub(crate) fn profile_warnings(profile: &Profile) -> impl Iterator<Item = Text> {
    profile.warnings.iter().map(|warning| format!("`{}`: {}", warning.path, warning.text).into())
}

/// What keeps the user from installing in this namespace.
fn namespace_warnings(name: &str, state: &ClusterState) -> Vec<Text> {
    let mut warnings = Vec::new();
    if state.namespace == Existence::Missing && !may_create_namespace(state) {
        warnings.push(text![
            format!("namespace `{name}` does not exist and you may not create it; "),
            "ask an administrator: ",
            Command::new(["kubectl", "create", "namespace", name]),
        ]);
    }

    if state.namespace_deletion.is_some() {
        warnings.push(Text::from(format!(
            "namespace `{name}` is being deleted; wait until it is gone before you install"
        )));
    }

    let mut denied = state.denied.clone();
    denied.retain(|permission| !is_on_namespaces(permission));
    if !denied.is_empty() {
        warnings.push(Text::from(format!(
            "you lack permissions for an install in namespace `{name}`: {}",
            denied.join(", ")
        )));
    }
    warnings
}

/// Warns if two profiles have the same name. Which one a command uses then depends on the working
/// folder.
fn namesake_warning(input: &InitInput<'_>) -> Option<String> {
    let profile = &input.release.profile;
    let name = &profile.name;

    Some(match input.namesake.as_ref()? {
        Namesake::ShadowedBy(other) => format!(
            "`{name}` refers to {}; to use the new profile, pass {}",
            other.display(),
            shell::join(profile_args(profile))
        ),
        Namesake::Shadows(other) => format!(
            "`{name}` refers to {} in this folder, and to {} in others",
            profile.path.display(),
            other.display()
        ),
    })
}

/// Reads what exists at the path of a new profile, and the `.gitignore` beside it.
pub(crate) fn read_files(draft: &ProfileDraft, may_replace: bool) -> Result<ProfileFiles<'_>> {
    let existing = existing::compare(draft)?;
    let ignore = git::missing_gitignore_rule(&ignore_file(&draft.profile.path))?;
    Ok(ProfileFiles { draft, existing, ignore, may_replace })
}
