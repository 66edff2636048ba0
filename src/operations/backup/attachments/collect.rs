//! Collects the attachments for a new backup, and reports what can't be included.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize as _;

use super::{Attachments, Content, FILE, checksum, files, own_secrets, referenced};
use crate::chart::ChartLocation;
use crate::context::Context;
use crate::engine::Step;
use crate::kube::objects::reference::ReferencedKind;
use crate::kube::objects::{self, Kind};
use crate::live::references;
use crate::operations::backup::profile_outline::ProfileOutline;
use crate::operations::backup::repository::{Backup, Repository};
use crate::operations::backup::volumes::Volumes;
use crate::system::yaml;
use crate::text::printable::one_line;
use crate::text::{Text, mqctl, text};

#[derive(Debug, Default)]
pub(crate) struct Collected {
    attachments: Attachments,
    /// What a new cluster has to provide.
    requirements: BTreeSet<String>,
    warnings: Vec<Text>,
}

impl Collected {
    /// `recorded` is the profile stored in the backup.
    pub(crate) fn fetch(
        context: &Context,
        volumes: &Volumes<'_>,
        recorded: &str,
        repository: &Repository,
    ) -> Result<Self> {
        let profile = ProfileOutline::of(&yaml::parse_lenient(recorded).unwrap_or_default());
        let mut collected =
            Self { requirements: requirements(volumes, &profile), ..Self::default() };

        if recorded.is_empty() {
            collected.requirements.insert("a profile (the release has none)".to_owned());
        }

        collected.add_objects(context, volumes, &profile, repository)?;
        collected.add_files(volumes, &profile);
        Ok(collected)
    }

    fn add_objects(
        &mut self,
        context: &Context,
        volumes: &Volumes<'_>,
        profile: &ProfileOutline,
        repository: &Repository,
    ) -> Result<()> {
        let Volumes { release, set, .. } = *volumes;
        let mut wanted = referenced(release, profile, set);
        wanted.extend(own_secrets(release));
        if profile.has_schedule() {
            wanted.push(files::secret(&release.target));
        }

        // This Secret unlocks the schedule's repository, so it must not end up in another one.
        if profile.repository() == Some(&repository.to_string()) {
            wanted.extend(profile.schedule_secret());
        }

        let names: Vec<String> = wanted.iter().map(ToString::to_string).collect();
        let (found, forbidden) = references::fetch(&context.tools, &release.target, &names)?;
        for object in found {
            let chart = objects::annotation(&object, "meta.helm.sh/release-name");
            if let Some(kind) = Kind::of(&object)
                && chart != Some(release.name())
            {
                let name = kind.named(objects::name(&object)).to_string();
                self.attachments.objects.insert(name, Content::deserialize(&object)?);
            }
        }

        if !forbidden.is_empty() {
            self.warnings.push(text![
                format!(
                    "the backup won't include {}, which you aren't allowed to read. ",
                    forbidden.join(", ")
                ),
                "To grant scheduled backups access, run ",
                mqctl!["upgrade", release.profile.name]
            ]);
        }
        Ok(())
    }

    fn add_files(&mut self, volumes: &Volumes<'_>, profile: &ProfileOutline) {
        let release = volumes.release;
        let stored = self.attachments.objects.remove(&files::secret(&release.target).to_string());

        let has_local_chart = matches!(profile.chart_location(), Some(ChartLocation::Local(_)));
        if !profile.has_definitions() && !has_local_chart {
            return;
        }

        // Prefer the schedule's copy, which is what was applied. The local files may have changed
        // since.
        let archive = match stored.and_then(|mut secret| secret.data.remove(files::KEY)) {
            Some(archive) => Ok(Some(archive)),
            None => files::pack(&release.profile).map(|it| it.map(|bytes| STANDARD.encode(bytes))),
        };
        let reason = match archive {
            Ok(Some(archive)) => {
                self.attachments.files = Some(archive);
                return;
            }
            Ok(None) => "they aren't on this machine".to_owned(),
            Err(error) => format!("{error:#}"),
        };
        let warning = format!("the backup won't include the profile's files: {reason}");
        self.warnings.push(warning.into());
    }

    pub(crate) fn checksum(&self) -> Result<String> {
        Ok(checksum(&serde_json::to_string(&self.attachments)?))
    }

    /// `step` must run before any broker stops.
    pub(crate) fn add_to(self, mut step: Step, backup: &Arc<Backup>) -> Step {
        let Self { attachments, requirements, warnings } = self;

        let mut stored: Vec<&str> = attachments.objects.keys().map(String::as_str).collect();
        stored.extend(attachments.files.as_ref().map(|_| "the profile's files"));
        if !stored.is_empty() {
            step.effects
                .push(text!["Anyone who can read the backup can also read ", stored.join(", ")]);
        }
        if !requirements.is_empty() {
            let requirements = one_line(&Vec::from_iter(requirements).join(", "));
            step.effects.push(text!["A restore will also need ", requirements]);
        }

        step.warnings.extend(warnings);
        let backup = Arc::clone(backup);
        step.then(move |_| {
            let json = serde_json::to_vec(&attachments)?;
            backup.repository.put(&backup.entry, FILE, &mut |file| Ok(file.write_all(&json)?))
        })
    }
}

fn requirements(volumes: &Volumes<'_>, profile: &ProfileOutline) -> BTreeSet<String> {
    use ReferencedKind::{PersistentVolumeClaim, PriorityClass, RuntimeClass};

    let mut requirements = BTreeSet::new();
    for reference in volumes.state.stateful_set_spec().iter().flat_map(|set| set.references()) {
        if matches!(reference.kind, PersistentVolumeClaim | PriorityClass | RuntimeClass) {
            requirements.insert(format!("{} `{}`", reference.kind, reference.name));
        }
    }

    for secret in &volumes.state.journal.replaced_secrets {
        requirements.insert(format!("Secret `{secret}`, if applications read it"));
    }

    if let Some(ChartLocation::Remote(chart)) = profile.chart_location() {
        requirements.insert(format!("the chart `{chart}` from its repository"));
    }
    if volumes.release.target.has_operator {
        requirements.insert("the RabbitMQ Cluster Operator".to_owned());
    }
    requirements
}
