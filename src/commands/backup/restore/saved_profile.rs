//! The profile inside a backup, for a restore on a computer that has none.
//!
//! Its author chooses what gets installed. So the file is written only as part of the restore,
//! whose plan shows it and needs the release name.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use super::RestoreArgs;
use crate::chart::lookup::LookupPolicy;
use crate::chart::{ChartLocation, ChartRef, ResourceNames};
use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::{Plan, Step, Task};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::credentials::approval::{Approval, Request};
use crate::live::observe::fetch_object;
use crate::operations::backup::attachments::Attachments;
use crate::operations::backup::attachments::collect::chart_location;
use crate::operations::backup::attachments::files::{self, AttachedFiles};
use crate::operations::backup::repository::Backup;
use crate::operations::profile_file::create::{read_files, write_profile, write_rule};
use crate::operations::profile_file::local_inputs;
use crate::operations::profile_file::recorded::{self, bypass_profiles_folder};
use crate::profile::draft::ProfileDraft;
use crate::profile::{Profile, Release, edit};
use crate::system::secret::SecretKind;
use crate::system::units::{count, is_dns_name};
use crate::system::yaml;
use crate::text::{Text, mqctl};
use crate::ui::page::Page;

const CHART: [&str; 2] = ["chart", "ref"];
const DAMAGED: &str = "the profile in the backup is damaged";

pub(super) struct SavedProfile {
    draft: ProfileDraft,
    files: WriteFiles,
    /// Until the user has agreed to the plan, the profile's files exist only here.
    scratch: TempDir,
    warnings: Vec<Text>,
}

impl SavedProfile {
    /// Returns `None` if this computer has the profile.
    pub(super) fn fetch(args: &RestoreArgs, context: &Context) -> Result<Option<Self>> {
        let Some(name) = args.place.without_profile(context) else { return Ok(None) };
        let mut release = args.place.load(context)?;
        let repository = args.place.open(context, &release)?;
        let backup = repository.select(&release.target, args.backup.as_deref())?;
        if backup.manifest.profile.is_empty() {
            let message = format!("no profile `{name}` exists, and the backup contains none");
            let init = mqctl!["init", name].comment("write one with the chart of the release");
            let failure = Failure::before_changes(ErrorKind::InvalidProfile, message);
            return Err(failure.hint(init).into());
        }

        let mut warnings = Vec::new();
        if context.globals.namespace.is_none() {
            let target = &mut release.target;
            target.namespace.clone_from(&backup.entry.namespace);
            let warning = format!(
                "the backup has chosen namespace `{}`; use -n to choose another",
                target.namespace
            );
            warnings.push(warning.into());
        }

        // `Dependencies` warns of damaged attachments.
        let attachments = Attachments::read(&backup).unwrap_or_default();
        let files = attachments.files()?;
        let folder = format!("{name}.files");

        let fields = yaml::read(&backup.manifest.profile).ok().context(DAMAGED)?.value;
        let mut edits = Edits { fields, changes: Vec::new(), warnings };
        edits.move_to(&release.target, &backup);
        edits.use_files(&files, &folder);
        edits.use_credentials(&release, &attachments);
        edits.use_existing_class(context, &release.target);
        let text = edits.apply(&backup.manifest.profile).context(DAMAGED)?;

        let destination = format!("{}/{name}", release.target.namespace);
        let own_fields = ["backup.repository", "definitions"];
        local_inputs::require_approval(context, &text, &destination, &own_fields)?;
        let has_chart = edits.changes_field(&CHART);
        if has_chart {
            require_chart_approval(context, &files, &destination)?;
        }

        let scratch = tempfile::tempdir()?;
        files.write(&scratch.path().join(&folder))?;
        let path = PathBuf::from(format!("profiles/{name}.yaml"));
        let files = WriteFiles { files, folder: path.with_file_name(folder) };
        files.require_no_conflict()?;

        // Relative paths start at the folder of the profile, and parsing already reads the chart.
        let beside_chart =
            if has_chart { scratch.path().join(format!("{name}.yaml")) } else { path.clone() };
        let mut draft = recorded::parse(context, text, &beside_chart, LookupPolicy::Always)?;
        draft.profile.path = path;

        let Profile { release: saved_name, namespace, .. } = &draft.profile;
        ensure!(
            saved_name.as_str() == name && namespace.as_str() == release.target.namespace,
            DAMAGED
        );

        let mut warnings = edits.warnings;
        warnings.extend(local_inputs::command_warnings(&draft.profile));
        Ok(Some(Self { draft, files, scratch, warnings }))
    }

    pub(super) fn load(&self, context: &Context) -> Result<Release> {
        let mut profile = self.draft.profile.clone();
        if let Some(definitions) = &mut profile.definitions {
            let relative = definitions.strip_prefix("profiles").unwrap_or(definitions);
            *definitions = self.scratch.path().join(relative);
        }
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

        // The profile comes after its files, because a second run takes it for complete.
        let steps = self.files.step().into_iter().chain([write]).chain(write_rule(&files));
        plan.begin_with(steps);
        Ok(())
    }
}

/// The changes that make the saved profile work on this computer and in this cluster.
struct Edits {
    fields: Value,
    changes: Vec<(Vec<&'static str>, Value)>,
    warnings: Vec<Text>,
}

impl Edits {
    /// Changes a field if the profile has it. Null removes it.
    fn replace(&mut self, path: &[&'static str], value: impl Into<Value>) {
        if !path.iter().fold(&self.fields, |section, key| &section[*key]).is_null() {
            self.changes.push((path.to_vec(), value.into()));
        }
    }

    fn changes_field(&self, path: &[&str]) -> bool {
        self.changes.iter().any(|(changed, _)| changed == path)
    }

    fn move_to(&mut self, target: &Target, backup: &Backup) {
        self.replace(&["release"], target.release.as_str());
        self.replace(&["namespace"], target.namespace.as_str());
        self.replace(&["context"], target.context_name());

        // Future backups go to the repository that this one came from.
        let location = &backup.repository.location;
        self.replace(&["backup", "repository"], location.to_string());
        if location.is_on_this_computer() {
            self.replace(&["backup", "schedule"], Value::Null);
        }
    }

    fn use_files(&mut self, files: &AttachedFiles, folder: &str) {
        if files.has_definitions() {
            self.replace(&["definitions"], format!("{folder}/{}", files::DEFINITIONS));
        } else if !self.fields["definitions"].is_null() {
            self.replace(&["definitions"], Value::Null);
            let warning = "the backup lacks the definitions file, so the profile no longer names it; \
                           the brokers still have its queues, users and policies";
            self.warnings.push(warning.into());
        }

        if let Some(chart) = files.chart()
            && let Some(ChartLocation::Local(_)) = chart_location(&self.fields)
        {
            self.replace(&CHART, format!("./{folder}/{chart}"));
        }
    }

    /// A new computer doesn't have the variables, files and commands of the old one.
    fn use_credentials(&mut self, release: &Release, attachments: &Attachments) {
        for kind in SecretKind::BOTH {
            let source = &self.fields["credentials"][kind.key()];
            let is_local = source.is_object() && source["secret"].is_null();
            if is_local && attachments.credential(release, kind).is_some() {
                self.replace(&["credentials", kind.key()], Value::Null);
                let warning = format!(
                    "the {kind} goes into the secrets file, because its source is on another computer"
                );
                self.warnings.push(warning.into());
            }
        }
    }

    /// There is no file yet in which the user could choose another class.
    fn use_existing_class(&mut self, context: &Context, target: &Target) {
        let class = self.fields["storage"]["class"].as_str().filter(|class| is_dns_name(class));
        let Some(class) = class else { return };

        let found = fetch_object::<Value>(&context.tools, target, format!("storageclass/{class}"));
        if matches!(found, Ok(None)) {
            let warning = format!("StorageClass `{class}` doesn't exist here; using the default");
            self.warnings.push(warning.into());
            self.replace(&["storage", "class"], Value::Null);
        }
    }

    /// Keeps the comments, unless a field is removed or can't be edited in place.
    fn apply(&self, text: &str) -> Option<String> {
        let mut edited = Some(text.to_owned());
        let mut fields = self.fields.clone();

        for (path, value) in &self.changes {
            let (key, parents) = path.split_last()?;
            let section = parents.iter().try_fold(&mut fields, |it, key| it.get_mut(key))?;
            let section = section.as_object_mut()?;

            if value.is_null() {
                section.remove(*key);
                edited = None;
            } else if section.insert((*key).to_owned(), value.clone()).as_ref() != Some(value) {
                edited = edited.and_then(|text| edit::with_field(&text, path, value.clone()));
            }
        }
        edited.or_else(|| Some(yaml::block(fields.as_object()?, 0)))
    }
}

/// Helm renders the chart before the plan is shown, and lets it read the cluster.
fn require_chart_approval(
    context: &Context,
    files: &AttachedFiles,
    destination: &str,
) -> Result<()> {
    let problem = "the chart comes from the backup, and can read any Secret that you may read";
    let request = Request {
        heading: problem,
        listing: format!("  {} for {destination}", count(files.iter().count(), "file")),
        question: "Do you trust everyone who can write to this repository? [y/N]",
        refusal: problem,
        hint: "run the same command at a terminal to approve it".into(),
    };

    let contents =
        files.iter().flat_map(|(path, bytes)| [path.as_os_str().as_encoded_bytes(), bytes]);
    Approval::of([b"saved chart".as_slice(), destination.as_bytes()].into_iter().chain(contents))
        .require(context, request)
}

#[derive(Clone, Debug)]
struct WriteFiles {
    files: AttachedFiles,
    folder: PathBuf,
}

impl WriteFiles {
    fn require_no_conflict(&self) -> Result<(), Failure> {
        let Some(file) = self.files.conflict(&self.folder) else { return Ok(()) };
        let message = format!("`{}` exists, and differs from the backup's", file.display());
        Err(Failure::before_changes(ErrorKind::Mismatch, message).hint("move its folder aside"))
    }

    fn step(&self) -> Option<Step> {
        let folder = self.folder.display().to_string();
        let names =
            [self.files.has_definitions().then_some(files::DEFINITIONS), self.files.chart()];
        let effects: Vec<String> = names
            .iter()
            .flatten()
            .map(|name| format!("+ {folder}/{name} from the backup"))
            .collect();
        if effects.is_empty() {
            return None;
        }

        let step = Step::changes(&folder, "the files that the profile refers to")
            .effects(effects)
            .action(self.clone())
            .done(format!("{folder} written"));
        Some(step)
    }
}

impl Task for WriteFiles {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, _: &mut Execution<'_>) -> Result<()> {
        self.files.write(&self.folder)
    }
}
