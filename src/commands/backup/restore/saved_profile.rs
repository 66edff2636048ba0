//! The profile saved in a backup, for restoring on a machine that doesn't have it.
//!
//! Whoever wrote that profile controls what gets installed, so it's only written to disk as part of
//! the restore plan, which displays it and must be confirmed with the release name.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::RestoreArgs;
use crate::chart::lookup::LookupPolicy;
use crate::chart::{ChartLocation, ChartRef};
use crate::context::Context;
use crate::engine::{Plan, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::credentials::approval::{Approval, Request};
use crate::live::observe::fetch_object;
use crate::operations::backup::attachments::Attachments;
use crate::operations::backup::attachments::files::{self, AttachedFiles};
use crate::operations::backup::profile_outline::ProfileOutline;
use crate::operations::backup::repository::Backup;
use crate::operations::profile_file::create::{read_files, write_profile, write_rule};
use crate::operations::profile_file::local_inputs;
use crate::operations::profile_file::recorded::{self, bypass_profiles_dir};
use crate::profile::draft::ProfileDraft;
use crate::profile::{Profile, Release, edit};
use crate::system::dns_names::is_dns_name;
use crate::system::process::PrivateDir;
use crate::system::secret::SecretKind;
use crate::system::yaml;
use crate::text::plurals::count;
use crate::text::{Text, mqctl};
use crate::ui::page::Page;

const CHART: [&str; 2] = ["chart", "ref"];
const DAMAGED: &str = "the profile in the backup is damaged";

pub(super) struct SavedProfile {
    draft: ProfileDraft,
    files: WriteFiles,
    /// The profile's files exist only here until the user approves the plan.
    scratch: PrivateDir,
    warnings: Vec<Text>,
}

impl SavedProfile {
    /// Returns `None` if the profile already exists on this machine.
    pub(super) fn fetch(args: &RestoreArgs, context: &Context) -> Result<Option<Self>> {
        let Some(name) = args.place.without_profile(context) else { return Ok(None) };
        let mut release = args.place.load(context)?;
        let repository = args.place.open(context, &release)?;
        let backup = repository.select(&release.target, args.backup.as_deref())?;
        if backup.manifest.profile.is_empty() {
            let message = format!("profile `{name}` was not found locally or in the backup");
            let init = mqctl!["init", name].comment("create one that uses the release's chart");
            let failure = Failure::before_changes(ErrorKind::InvalidProfile, message);
            return Err(failure.hint(init).into());
        }

        let mut warnings = Vec::new();
        if context.globals.namespace.is_none() {
            let target = &mut release.target;
            target.namespace.clone_from(&backup.entry.namespace);
            let warning = format!(
                "using namespace `{}` from the backup; pass -n to choose another",
                target.namespace
            );
            warnings.push(warning.into());
        }

        // `Dependencies` warns about damaged attachments.
        let attachments = Attachments::read(&backup).unwrap_or_default();
        let files = attachments.files()?;
        let dir = format!("{name}.files");

        let fields = yaml::read(&backup.manifest.profile).ok().context(DAMAGED)?.value;
        let outline = ProfileOutline::of(&fields);
        let mut edits = Edits { fields, outline, changes: Vec::new(), warnings };
        edits.move_to(&release.target, &backup);
        edits.use_files(&files, &dir);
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

        let scratch = PrivateDir::new()?;
        files.write(&scratch.path().join(&dir))?;
        let path = PathBuf::from(format!("profiles/{name}.yaml"));
        let files = WriteFiles { files, dir: path.with_file_name(dir) };
        files.require_no_conflict()?;

        // Parsing reads the chart, whose path is relative to the profile's directory.
        let parse_path =
            if has_chart { scratch.path().join(format!("{name}.yaml")) } else { path.clone() };
        let mut draft = recorded::parse(context, text, &parse_path, LookupPolicy::Always)?;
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
            *chart = bypass_profiles_dir(chart);
        }
        if let Some(copy) = &mut profile.exported {
            copy.reference = bypass_profiles_dir(Path::new(&copy.reference)).display().to_string();
        }
        context.load_parsed(profile)
    }

    /// Adds the steps that write the profile and its files.
    pub(super) fn add_to(&self, plan: &mut Plan) -> Result<()> {
        let files = read_files(&self.draft, false)?;
        let settings = yaml::canonical(&self.draft.text).context(DAMAGED)?;
        let mut content = Page::new();
        content.lines(settings.lines());

        let mut page = Page::from("Profile from the backup:".to_owned());
        page.append(content.indent(2));
        let write = write_profile(&files)?.context("the profile was created in the meantime")?;
        let write = Step {
            detail: "from the backup".to_owned(),
            diff: Some(page),
            warnings: self.warnings.clone(),
            needs_release_name: Some("this installs a profile from the backup"),
            ..write
        };

        // Write the profile after its files: once it exists, a rerun assumes they do too.
        let steps = self.files.step().into_iter().chain([write]).chain(write_rule(&files));
        plan.begin_with(steps);
        Ok(())
    }
}

/// The changes that make the saved profile work on this machine and in this cluster.
struct Edits {
    fields: Value,
    outline: ProfileOutline,
    changes: Vec<(Vec<&'static str>, Value)>,
    warnings: Vec<Text>,
}

impl Edits {
    /// Changes a field only if the profile sets it. Null removes it.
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
        if location.is_on_this_machine() {
            self.replace(&["backup", "schedule"], Value::Null);
        }
    }

    fn use_files(&mut self, files: &AttachedFiles, dir: &str) {
        if files.has_definitions() {
            self.replace(&["definitions"], format!("{dir}/{}", files::DEFINITIONS));
        } else if self.outline.has_definitions() {
            self.replace(&["definitions"], Value::Null);
            let warning = "the definitions file isn't in the backup, so it was removed from the \
                 profile; the brokers still have its queues, users and policies";
            self.warnings.push(warning.into());
        }

        if let Some(chart) = files.chart()
            && let Some(ChartLocation::Local(_)) = self.outline.chart_location()
        {
            self.replace(&CHART, format!("./{dir}/{chart}"));
        }
    }

    /// The old machine's variables, files and commands aren't available on this one.
    fn use_credentials(&mut self, release: &Release, attachments: &Attachments) {
        for kind in SecretKind::BOTH {
            let source = &self.fields["credentials"][kind.key()];
            let is_local = source.is_object() && source["secret"].is_null();
            if is_local && attachments.credential(release, kind).is_some() {
                self.replace(&["credentials", kind.key()], Value::Null);
                let warning = format!(
                    "the {kind} will be stored in the secrets file, because its source is on \
                     another machine"
                );
                self.warnings.push(warning.into());
            }
        }
    }

    /// Falls back to the default StorageClass, since there's no file yet for the user to edit.
    fn use_existing_class(&mut self, context: &Context, target: &Target) {
        let class = self.outline.storage_class().filter(|class| is_dns_name(class));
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

/// Needs its own approval: Helm renders the chart, with read access to the cluster, before the plan
/// is shown.
fn require_chart_approval(
    context: &Context,
    files: &AttachedFiles,
    destination: &str,
) -> Result<()> {
    let problem = "the chart comes from the backup and can read any Secret you have access to";
    let request = Request {
        heading: problem,
        listing: format!("  {} for {destination}", count(files.iter().count(), "file")),
        question: "Do you trust everyone who can write to this repository? [y/N]",
        refusal: problem,
        hint: "rerun the command in a terminal to approve it".into(),
    };

    let contents =
        files.iter().flat_map(|(path, bytes)| [path.as_os_str().as_encoded_bytes(), bytes]);
    Approval::of([b"saved chart".as_slice(), destination.as_bytes()].into_iter().chain(contents))
        .require(context, request)
}

#[derive(Clone)]
struct WriteFiles {
    files: AttachedFiles,
    dir: PathBuf,
}

impl WriteFiles {
    fn require_no_conflict(&self) -> Result<(), Failure> {
        let Some(file) = self.files.conflict(&self.dir) else { return Ok(()) };
        let message =
            format!("`{}` already exists and differs from the copy in the backup", file.display());
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint("move or rename its directory"))
    }

    fn step(&self) -> Option<Step> {
        let dir = self.dir.display().to_string();
        let names =
            [self.files.has_definitions().then_some(files::DEFINITIONS), self.files.chart()];
        let effects: Vec<String> =
            names.iter().flatten().map(|name| format!("+ {dir}/{name} from the backup")).collect();
        if effects.is_empty() {
            return None;
        }

        let copy = self.clone();
        let step = Step::changes(Verb::CREATE, &dir, "files that the profile refers to")
            .effects(effects)
            .then(move |_| copy.files.write(&copy.dir));
        Some(step)
    }
}
