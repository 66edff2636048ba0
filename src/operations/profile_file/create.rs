//! Plans `mqctl init`, which creates the profile, a `.gitignore` rule, the secrets file and the
//! namespace.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::about;
use crate::engine::{LocalChange, Plan, PlanNotes, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::{kubectl, permissions};
use crate::live::credentials::ResolvedCredentials;
use crate::live::install_options::InstallOptions;
use crate::live::observe::permissions::INIT_PERMISSIONS;
use crate::live::state::{ClusterState, Existence};
use crate::operations::credentials::store::write_secrets_file;
use crate::profile::draft::ProfileDraft;
use crate::profile::existing::{self, ExistingFile};
use crate::profile::{NameClash, Profile, Release};
use crate::rabbitmq::users::GUEST;
use crate::system::{git, secrets_file};
use crate::text::{Command, Text, mqctl, shell, text};
use crate::ui::page::Page;

pub struct InitInput<'a> {
    pub files: ProfileFiles<'a>,
    /// Shows how the profile differs from the Helm command that it replaces.
    pub comparison: Option<Step>,
    /// Writes that command's secret values to the secrets file.
    pub save_values: Option<Step>,
    pub release: &'a Release,
    pub credentials: &'a ResolvedCredentials,
    pub options: &'a InstallOptions,
    pub state: &'a ClusterState,
    pub files_only: bool,
    /// Another profile with this name in the search path.
    pub name_clash: Option<NameClash>,
}

/// The profile to write, and what exists at its path.
pub struct ProfileFiles<'a> {
    pub draft: &'a ProfileDraft,
    pub existing: ExistingFile,
    /// The new contents of `.gitignore`, if it doesn't cover secrets files yet.
    pub ignore: Option<String>,
    /// Whether an existing profile may be replaced. True if mqctl can prompt, with `--replace`, and
    /// in a dry run.
    pub may_replace: bool,
}

/// Plans `mqctl init`. Running it again with the same answers yields an empty plan.
///
/// # Errors
/// Fails with exit code 64, before changing anything, if a different profile exists at the path and
/// may not be replaced.
pub fn init(input: &InitInput<'_>) -> Result<Plan> {
    let profile = &input.release.profile;

    let mut steps = Vec::new();
    if let Some(write) = write_profile(&input.files)? {
        steps.extend(input.comparison.clone());
        steps.push(write);
    }
    steps.extend(write_rule(&input.files));
    steps.extend(write_secrets_file(input.credentials, input.credentials.to_generate(), true));
    steps.extend(input.save_values.clone());
    steps.extend(create_namespace(input));

    Ok(Plan {
        summary: format!("New profile: {}", about(profile)),
        warnings: warnings(input),
        no_change_message: format!("nothing to write: {} is up to date", profile.path.display())
            .into(),
        next_steps: vec!["The profile is ready.".into(), written_line(profile, "install")],
        lease: None,
        notes: PlanNotes { hides_progress: true, ..PlanNotes::default() },
        ..Plan::new("init", input.release, input.state, steps)
    })
}

/// The line to print once the profile is written. `next_command` is the command that applies it.
pub(crate) fn written_line(profile: &Profile, next_command: &str) -> Text {
    text!["Next: ", command_for(profile, next_command)]
}

fn command_for(profile: &Profile, verb: &str) -> Command {
    mqctl![verb].args(profile_args(profile))
}

/// The arguments that select this profile in other commands.
fn profile_args(profile: &Profile) -> Vec<String> {
    let usual_path = Path::new("profiles").join(format!("{}.yaml", profile.name));
    if profile.path == usual_path {
        return vec![profile.name.clone()];
    }
    vec!["--profile".to_owned(), profile.path.display().to_string()]
}

pub(crate) fn write_profile(files: &ProfileFiles<'_>) -> Result<Option<Step>> {
    let (verb, detail, diff) = match &files.existing {
        ExistingFile::Same => return Ok(None),
        ExistingFile::Missing if files.draft.needs_review => {
            (Verb::CREATE, "review it for secrets before you commit it", None)
        }
        ExistingFile::Missing => (Verb::CREATE, "safe to commit", None),
        _ if !files.may_replace => return Err(already_exists(files).into()),
        ExistingFile::Different(diff) => (
            Verb::REPLACE,
            "including its comments; see the diff below",
            Some(Page::from_diff(diff)),
        ),
        ExistingFile::Invalid => (Verb::REPLACE, "the existing file is invalid", None),
    };

    let step = write_file(verb, files.draft.profile.path.clone(), files.draft.text.clone(), detail);
    Ok(Some(Step { diff, ..step }))
}

fn already_exists(files: &ProfileFiles<'_>) -> Failure {
    let profile = &files.draft.profile;
    let path = profile.path.display();
    let (message, comment) = match &files.existing {
        ExistingFile::Different(diff) => (
            format!("`{path}` already exists with different contents\n{diff}"),
            "shows its settings",
        ),
        _ => (format!("`{path}` already exists and is invalid"), "shows its errors"),
    };

    let mut show = mqctl!["export", profile.name, "profile"].offline();
    if profile_args(profile) != [profile.name.as_str()] {
        show = show.args(profile_args(profile));
    }
    Failure::before_changes(ErrorKind::Usage, message)
        .hint("add --replace to overwrite it")
        .hint(show.comment(comment))
}

/// Adds the rule for secrets files to `.gitignore`, unless it's already there.
pub(crate) fn write_rule(files: &ProfileFiles<'_>) -> Option<Step> {
    let text = files.ignore.clone()?;
    let path = ignore_file(&files.draft.profile.path);
    Some(write_file(Verb::WRITE_NEW, path, text, "keeps *.secrets.yaml out of Git"))
}

/// The path of the `.gitignore` next to the profile.
pub fn ignore_file(profile: &Path) -> PathBuf {
    profile.with_file_name(".gitignore")
}

fn write_file(verb: Verb, path: PathBuf, text: String, detail: &str) -> Step {
    Step::changes(verb, path.display().to_string(), detail)
        .action(LocalChange::WriteFile { path, text })
}

fn create_namespace(input: &InitInput<'_>) -> Option<Step> {
    let is_missing = input.state.namespace == Existence::Missing;
    if input.files_only || !is_missing || !may_create_namespace(input.state) {
        return None;
    }

    let target = &input.release.target;
    let step = Step::changes(Verb::CREATE, format!("namespace {}", target.namespace), "");
    Some(step.run(kubectl::create_namespace(target)))
}

fn may_create_namespace(state: &ClusterState) -> bool {
    !state.denied.iter().any(|permission| is_on_namespaces(permission))
}

/// Only `init` needs permissions on namespaces. All the others are needed to install.
fn is_on_namespaces(permission: &str) -> bool {
    INIT_PERMISSIONS.iter().any(|it| permissions::describe(it) == permission)
}

fn warnings(input: &InitInput<'_>) -> Vec<Text> {
    let profile = &input.release.profile;
    let mut warnings = input.options.missing.clone();
    warnings.extend(name_clash_warning(input));

    // The profile may be used on other machines.
    let reference = profile.chart_reference();
    if Path::new(&reference).is_absolute() {
        warnings.push(format!(
            "`chart.ref`: `{reference}` only exists on this machine; put the chart next to \
             the profile, or use REPO/CHART"
        ));
    }
    warnings.extend(input.options.missing_class(profile.storage.class.as_deref()));

    let mut warnings: Vec<Text> = warnings.into_iter().map(Text::from).collect();
    warnings.extend(namespace_warnings(&input.release.target.namespace, input.state));
    warnings.extend(profile_warnings(profile));
    warnings
}

pub(crate) fn profile_warnings(profile: &Profile) -> impl Iterator<Item = Text> {
    let guest = "the administrator is `guest`, the first username an attacker will try";
    let guest = (profile.credentials.username == GUEST).then(|| guest.into());

    let warnings = profile.warnings.iter();
    warnings.map(|warning| format!("`{}`: {}", warning.path, warning.text).into()).chain(guest)
}

/// Warns about anything that would block an installation in this namespace.
fn namespace_warnings(name: &str, state: &ClusterState) -> Vec<Text> {
    let mut warnings = Vec::new();
    if state.namespace == Existence::Missing && !may_create_namespace(state) {
        warnings.push(cannot_create_namespace(name));
    }

    if state.namespace_deletion.is_some() {
        warnings.push(Text::from(format!(
            "namespace `{name}` is being deleted; wait until it's gone before installing"
        )));
    }

    let mut denied = state.denied.clone();
    denied.retain(|permission| !is_on_namespaces(permission));
    if !denied.is_empty() {
        warnings.push(Text::from(format!(
            "you're missing permissions needed to install in namespace `{name}`: {}",
            denied.join(", ")
        )));
    }
    warnings
}

pub(crate) fn cannot_create_namespace(name: &str) -> Text {
    text![
        format!("namespace `{name}` doesn't exist, and you aren't allowed to create it. "),
        "Ask an administrator to run ",
        Command::kubectl(["create", "namespace", name]),
    ]
}

/// Warns if two profiles share a name, since the working directory then decides which one is used.
fn name_clash_warning(input: &InitInput<'_>) -> Option<String> {
    let profile = &input.release.profile;
    let name = &profile.name;

    Some(match input.name_clash.as_ref()? {
        NameClash::ShadowedBy(other) => format!(
            "`{name}` refers to {}; to use the new profile, pass {}",
            other.display(),
            shell::join(profile_args(profile))
        ),
        NameClash::Shadows(other) => format!(
            "`{name}` refers to {} in this directory, but to {} elsewhere",
            profile.path.display(),
            other.display()
        ),
    })
}

/// Reads any existing file at the new profile's path, and the `.gitignore` next to it.
pub(crate) fn read_files(draft: &ProfileDraft, may_replace: bool) -> Result<ProfileFiles<'_>> {
    let existing = existing::compare(draft)?;
    let Profile { path, name, .. } = &draft.profile;
    secrets_file::require_ignorable(&secrets_file::secrets_file_path(path, name))?;

    let ignore = git::missing_gitignore_rule(&ignore_file(path))?;
    Ok(ProfileFiles { draft, existing, ignore, may_replace })
}
