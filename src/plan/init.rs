//! Plans `mqctl init`: it writes the profile, the rule that keeps secrets out of version control, and the secrets, and
//! creates the namespace. Pure.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::install::about;
use super::store_credentials::write_secrets_file;
use super::{Action, Plan, Step};
use crate::cluster::install_options::InstallOptions;
use crate::cluster::{ClusterState, Existence};
use crate::credentials::ResolvedCredentials;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::draft::ProfileDraft;
use crate::profile::existing::ExistingFile;
use crate::profile::{Namesake, Profile, Release};
use crate::terminal::shell;
use crate::tools::kubectl;
use crate::tools::process::StdinPart;

/// The profile to write, and what exists at its path.
pub struct Files<'a> {
    pub draft: &'a ProfileDraft,
    pub existing: ExistingFile,
    /// The whole new `.gitignore`, if the rule for secrets is missing in it.
    pub ignore: Option<String>,
    /// Whether another profile at this path may be replaced: mqctl can ask the user, the user passed `--force`, or this
    /// is a dry run.
    pub may_replace: bool,
}

/// The input of the planner.
pub struct InitInput<'a> {
    pub files: Files<'a>,
    pub release: &'a Release,
    pub found: &'a ResolvedCredentials,
    pub options: &'a InstallOptions,
    pub state: &'a ClusterState,
    pub files_only: bool,
    /// Another profile with this name in the search path.
    pub namesake: Option<Namesake>,
}

/// Plans `mqctl init`. A second run with the same answers plans no steps.
///
/// # Errors
/// Another profile exists at the path and may not be replaced: exit 64, nothing changed.
pub fn init(input: &InitInput<'_>) -> Result<Plan> {
    let profile = &input.release.profile;
    let steps = [
        write_profile(&input.files)?,
        write_rule(&input.files),
        write_secrets_file(input.found, input.found.to_generate()),
        create_namespace(input),
    ];
    let (path, args) = (profile.path.display(), profile_args(profile));
    Ok(Plan {
        summary: about(profile),
        warnings: warnings(input),
        no_change_message: format!("nothing to write: {path} is up to date"),
        next_steps: vec![format!("{path} is written.   mqctl plan {args}     mqctl install {args}")],
        lease: None,
        ..Plan::new("init", input.release, input.state, steps.into_iter().flatten().collect())
    })
}

/// Returns the arguments by which other commands find this profile.
pub(super) fn profile_args(profile: &Profile) -> String {
    let path = &profile.path;
    if *path == PathBuf::from("profiles").join(format!("{}.yaml", profile.name)) {
        return profile.name.clone();
    }
    format!("--profile {}", shell::quote(&path.to_string_lossy()))
}

pub(super) fn write_profile(files: &Files<'_>) -> Result<Option<Step>> {
    let path = &files.draft.profile.path;
    let (detail, diff) = match &files.existing {
        ExistingFile::Same => return Ok(None),
        ExistingFile::Missing => ("new; explains every field, with defaults commented out", None),
        _ if !files.may_replace => return Err(refusal(files).into()),
        ExistingFile::Different(diff) => ("replaced with all comments; see the diff below", Some(diff.clone())),
        ExistingFile::Invalid => ("replaces an invalid file", None),
    };
    let title = path.display().to_string();
    let action = Action::WriteFile { path: path.clone(), text: files.draft.text.clone() };
    let step = Step::changes(&title, detail).action(action).done(format!("{title} written"));
    Ok(Some(Step { diff, ..step }))
}

fn refusal(files: &Files<'_>) -> Failure {
    let path = files.draft.profile.path.display();
    let (text, comment) = match &files.existing {
        ExistingFile::Different(diff) => (format!("`{path}` already exists and differs\n{diff}"), "shows its settings"),
        _ => (format!("`{path}` already exists and is invalid"), "shows its errors"),
    };
    Failure::before_changes(ExitCode::Usage, text)
        .hint("add --force to replace it")
        .hint(format!("mqctl inspect {}   # {comment}", profile_args(&files.draft.profile)))
}

pub(super) fn write_rule(files: &Files<'_>) -> Option<Step> {
    let text = files.ignore.clone()?;
    let path = ignore_file(&files.draft.profile.path);
    let title = path.display().to_string();
    let step = Step::changes(&title, "keeps *.secrets.yaml out of Git");
    Some(step.action(Action::WriteFile { path, text }).done(format!("{title} written")))
}

/// Returns the path of the `.gitignore` beside the profile.
pub fn ignore_file(profile: &Path) -> PathBuf {
    profile.with_file_name(".gitignore")
}

fn create_namespace(input: &InitInput<'_>) -> Option<Step> {
    if input.files_only || input.state.namespace != Existence::Missing || !denied(input, true).is_empty() {
        return None;
    }
    let title = format!("namespace {}", input.release.target.namespace);
    let call = kubectl::apply(
        &input.release.target,
        vec![StdinPart::Text(kubectl::namespace(&input.release.target).to_string())],
    );
    Some(Step::changes(&title, "new").run(call).done(format!("{title} created")))
}

/// Returns the permissions that the user lacks: those on namespaces, which only `init` needs, or all others.
fn denied<'a>(input: &InitInput<'a>, on_namespaces: bool) -> Vec<&'a str> {
    let denied = input.state.denied.iter().map(String::as_str);
    denied.filter(|right| right.ends_with(" namespaces") == on_namespaces).collect()
}

fn warnings(input: &InitInput<'_>) -> Vec<String> {
    let profile = &input.release.profile;
    let mut warnings = input.options.missing.clone();
    warnings.extend(other_profile(input));
    // The profile may be read on other computers.
    let reference = profile.chart_reference();
    if Path::new(&reference).is_absolute() {
        warnings.push(format!(
            "`chart.ref`: `{reference}` exists on this computer only; put the chart beside the profile, or use REPO/CHART"
        ));
    }
    warnings.extend(input.options.missing_class(profile.storage.class.as_deref()));
    let name = &input.release.target.namespace;
    if input.state.namespace == Existence::Missing && !denied(input, true).is_empty() {
        warnings.push(format!(
            "namespace `{name}` does not exist and you may not create it; ask an administrator: kubectl create namespace {name}"
        ));
    }
    if input.state.namespace_deletion.is_some() {
        warnings.push(format!("namespace `{name}` is being deleted; wait until it is gone before you install"));
    }
    let denied = denied(input, false);
    if !denied.is_empty() {
        warnings.push(format!("you lack permissions for an install in namespace `{name}`: {}", denied.join(", ")));
    }
    warnings.extend(profile.warnings.iter().map(|w| format!("`{}`: {}", w.path, w.text)));
    warnings
}

/// Warns if two profiles have the same name. Which one a command uses then depends on the working folder.
fn other_profile(input: &InitInput<'_>) -> Option<String> {
    let profile = &input.release.profile;
    let (name, path) = (&profile.name, profile.path.display());
    Some(match input.namesake.as_ref()? {
        Namesake::ShadowedBy(other) => {
            format!("`{name}` refers to {}; to use the new profile, pass {}", other.display(), profile_args(profile))
        }
        Namesake::Shadows(other) => {
            format!("`{name}` refers to {path} in this folder, and to {} in others", other.display())
        }
    })
}
