//! The profile inside a backup, for a restore on a computer that has none.
//!
//! Its author chooses what gets installed. So the file is written only as part of the restore,
//! whose plan shows it and needs the release name.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::RestoreArgs;
use crate::chart::lookup::LookupPolicy;
use crate::chart::{ChartLocation, ChartRef};
use crate::commands::backup::repository::Backup;
use crate::commands::init::planner::{write_profile, write_rule};
use crate::commands::init::read_files;
use crate::commands::init::take_over::local_inputs;
use crate::commands::init::take_over::restore::{self as recorded, bypass_profiles_folder};
use crate::context::Context;
use crate::engine::{Plan, Step};
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::profile::draft::ProfileDraft;
use crate::profile::{Profile, Release, edit};
use crate::system::yaml;
use crate::text::{Text, mqctl};
use crate::ui::page::Page;

const DAMAGED: &str = "the profile in the backup is damaged";

pub(super) struct SavedProfile {
    draft: ProfileDraft,
    warnings: Vec<Text>,
}

impl SavedProfile {
    /// Returns `None` if this computer has the profile.
    pub(super) fn fetch(args: &RestoreArgs, context: &Context) -> Result<Option<Self>> {
        let Some(name) = args.place.without_profile(context) else { return Ok(None) };
        let release = args.place.load(context)?;
        let repository = args.place.open(context, &release)?;
        let backup = repository.select(&release.target, args.backup.as_deref())?;
        if backup.manifest.profile.is_empty() {
            let message = format!("no profile `{name}` exists, and the backup contains none");
            let init = mqctl!["init", name].comment("write one with the chart of the release");
            let failure = Failure::before_changes(ErrorKind::InvalidProfile, message);
            return Err(failure.hint(init).into());
        }

        let mut warnings = Vec::new();
        let mut target = release.target;
        if context.globals.namespace.is_none() {
            target.namespace.clone_from(&backup.entry.namespace);
            let warning = format!(
                "the backup has chosen namespace `{}`; use -n to choose another",
                target.namespace
            );
            warnings.push(warning.into());
        }

        let text = adapt(&backup, &target).context(DAMAGED)?;
        let destination = format!("{}/{name}", target.namespace);
        local_inputs::require_approval(context, &text, &destination, &["backup.repository"])?;

        let path = PathBuf::from(format!("profiles/{name}.yaml"));
        let draft = recorded::parse(context, text, &path, LookupPolicy::Always)?;
        let Profile { release, namespace, .. } = &draft.profile;
        ensure!(release.as_str() == name && namespace.as_str() == target.namespace, DAMAGED);

        warnings.extend(local_inputs::command_warnings(&draft.profile));
        Ok(Some(Self { draft, warnings }))
    }

    pub(super) fn load(&self, context: &Context) -> Result<Release> {
        let mut profile = self.draft.profile.clone();
        if let ChartRef::External(external) = &mut profile.chart
            && let ChartLocation::Local(chart) = &mut external.location
        {
            *chart = bypass_profiles_folder(chart);
        }
        if let Some(copy) = &mut profile.exported {
            copy.reference =
                bypass_profiles_folder(Path::new(&copy.reference)).display().to_string();
        }
        context.load_parsed(profile)
    }

    /// Adds the steps that write the file.
    pub(super) fn add_to(&self, plan: &mut Plan) -> Result<()> {
        let files = read_files(&self.draft, false)?;
        let settings = yaml::canonical(&self.draft.text).context(DAMAGED)?;
        let mut content = Page::new();
        content.lines(settings.lines());

        let mut page = Page::from("the profile in the backup:".to_owned());
        page.append(content.indent(2));
        let write = write_profile(&files)?.context("the profile has been written meanwhile")?;
        let write = Step {
            detail: "from the backup".to_owned(),
            diff: Some(page),
            warnings: self.warnings.clone(),
            needs_release_name: Some("this installs a profile from the backup"),
            ..write
        };

        // The step that creates mqctl's Secret must stay first, because it also creates the Lease.
        let position = usize::from(plan.creates_secret_first());
        plan.steps.splice(position..position, [write].into_iter().chain(write_rule(&files)));
        Ok(())
    }
}

/// Returns the profile of the backup for this target, or `None` if it can't be edited.
fn adapt(backup: &Backup, target: &Target) -> Option<String> {
    let mut text = backup.manifest.profile.clone();
    let fields = yaml::read(&text).ok()?.value;
    let location = &backup.repository.location;

    // The definitions file isn't on this computer, but the volumes already contain its data. Future
    // backups go to the repository that this one came from.
    let mut changes = vec![
        (vec!["release"], target.release.as_str().into()),
        (vec!["namespace"], target.namespace.as_str().into()),
        (vec!["context"], target.context_name().into()),
        (vec!["definitions"], Value::Null),
        (vec!["backup", "repository"], location.to_string().into()),
    ];
    if location.is_on_this_computer() {
        changes.push((vec!["backup", "schedule"], Value::Null));
    }

    for (path, value) in changes {
        let saved = path.iter().fold(&fields, |section, key| &section[*key]);
        if !saved.is_null() && *saved != value {
            text = edit::with_field(&text, &path, value)?;
        }
    }
    Some(text)
}
