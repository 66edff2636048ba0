//! Finds and loads the command's profile.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{Context, variable};
use crate::chart::lookup::{ChartLookup, LookupPolicy};
use crate::chart::refusal;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubeconfig;
use crate::profile::{self, LoadError, NameClash, Profile, Release, SearchPath, secret_variables};
use crate::system::process;
use crate::ui::output;
use crate::ui::prompt::Interactivity;

impl Context {
    /// Finds and reads the profile, and determines the target.
    pub(crate) fn load(&self, name: Option<&str>) -> Result<Release> {
        self.load_with_policy(name, LookupPolicy::IfNeeded)
    }

    /// Like `load`, but `policy` controls when to ask Helm about the chart.
    pub(crate) fn load_with_policy(
        &self,
        name: Option<&str>,
        policy: LookupPolicy,
    ) -> Result<Release> {
        self.set_target_flags(self.globals.namespace.as_deref());
        let path = self.profile_path(name)?;
        self.report_shadowed(name, &path);
        self.load_file(&path, policy)
    }

    /// Loads the profile at `path`, ignoring `--profile`.
    pub(crate) fn load_file(&self, path: &Path, policy: LookupPolicy) -> Result<Release> {
        let interactivity =
            if self.globals.yes { Interactivity::NonInteractive } else { self.interactivity };
        let lookup = ChartLookup { tools: &self.tools, interactivity, policy };
        // Reading the profile may start Helm, which must not inherit the secrets.
        process::remove_from_env(secret_variables::in_file(path));
        let profile =
            profile::load_with(path, &|wanted| lookup.metadata(wanted)).map_err(invalid_profile)?;
        self.load_parsed(profile)
    }

    /// Reads charts without ever prompting.
    pub(crate) fn chart_lookup(&self, policy: LookupPolicy) -> ChartLookup<'_> {
        ChartLookup { tools: &self.tools, interactivity: Interactivity::NonInteractive, policy }
    }

    /// Makes this the command's profile, whether or not it exists on disk.
    pub(crate) fn load_parsed(&self, profile: Profile) -> Result<Release> {
        process::remove_from_env(secret_variables::in_credentials(&profile.credentials));

        let release = self.release(profile)?;
        self.loaded.set(release.target.clone()).ok();
        self.profile_keys.set(release.profile.keys()).ok();
        self.require_known_cluster(&release.profile)?;
        Ok(release)
    }

    /// Returns the release for a draft profile, or for one loaded from another file.
    pub(crate) fn release(&self, mut profile: Profile) -> Result<Release> {
        // This is how `--timeout` reaches every planner.
        profile.timeouts.boot = self.timeout_or(profile.timeouts.boot);

        let target = self.target(&profile)?;
        Ok(Release::new(profile, target))
    }

    /// If the cluster rejected an object and said what it would accept, replaces the error's hints
    /// with the setting to change. Also points to a profile's `context` that doesn't exist here,
    /// and to a kube context that seems to be the wrong one.
    pub(crate) fn advise(&self, mut error: anyhow::Error) -> anyhow::Error {
        if let (Some(keys), Some(failure)) =
            (self.profile_keys.get(), error.downcast_mut::<Failure>())
        {
            refusal::advise(failure, *keys);

            // Errors about credentials already cover this.
            if let Some(evidence) = self.wrong_context_evidence.get()
                && failure.kind == ErrorKind::Mismatch
                && failure.unchanged
                && failure.code != Some(ErrorCode::CredMismatch)
            {
                failure.message += &format!("\n  {evidence}");
                kubeconfig::suspect_context(failure);
            }

            if failure.code == Some(ErrorCode::Context)
                && let Some(name) = self.missing_pinned_context()
            {
                let hint = format!(
                    "if it has another name here, remove `context: {}` from the profile",
                    name.escape_debug()
                );
                failure.hints.push(hint.into());
            }
        }
        error
    }

    /// Tells the user if this profile shadows another with the same name, such as when a Git
    /// checkout and the user's config directory both have one.
    fn report_shadowed(&self, name: Option<&str>, path: &Path) {
        if let Some(name) = name
            && self.globals.profile.is_none()
            && let Some(NameClash::Shadows(other)) =
                profile::name_clash(name, path, &self.search_path())
        {
            output::print_status(format!(
                "Using {} instead of {}",
                path.display(),
                other.display()
            ));
        }
    }

    /// Returns the directories to search for profiles.
    pub(crate) fn search_path(&self) -> SearchPath {
        let config = variable("XDG_CONFIG_HOME")
            .map(PathBuf::from)
            .or_else(|| Some(self.home.as_ref()?.join(".config")));
        SearchPath {
            working: profile::nearest_dir(self.home.as_deref()),
            named: variable("MQCTL_PROFILES").map(PathBuf::from),
            user: config.map(|config| config.join("mqctl/profiles")),
        }
    }

    pub(crate) fn profile_path(&self, name: Option<&str>) -> Result<PathBuf> {
        let explicit = self.globals.profile.as_deref();
        let name = match (name, explicit) {
            (Some(name), _) => name.to_owned(),
            (None, Some(path)) => {
                path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
            }
            (None, None) => {
                let (command, omitted) = (&self.globals.command, self.globals.omitted_name);
                return Ok(profile::only_profile(&self.search_path(), command, omitted)?);
            }
        };

        profile::find(&name, explicit, &self.search_path()).map_err(|missing| {
            let mut failure = Failure::new(ErrorKind::InvalidProfile, missing.to_string());
            if let Some(hint) = missing.hint() {
                failure = failure.hint(hint);
            }
            failure.into()
        })
    }
}

fn invalid_profile(error: LoadError) -> anyhow::Error {
    if let LoadError::ChartLookup(error) = error {
        return error;
    }

    let mut failure = Failure::new(ErrorKind::InvalidProfile, error.to_string());
    if let Some(hint) = error.hint() {
        failure = failure.hint(hint);
    }
    failure.into()
}
