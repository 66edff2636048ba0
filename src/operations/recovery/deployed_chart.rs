//! The chart and values that a release is running with. A recovery's Helm revisions start from
//! these, because the profile may have edits that nobody has applied yet.

use anyhow::{Context as _, Result, bail, ensure};
use semver::Version;
use serde_json::Value;

use crate::chart::split_title;
use crate::context::Context;
use crate::engine::Deploy;
use crate::helm::hooks::{Operation, RevisionHooks};
use crate::helm::manifest_diff::ManifestDiff;
use crate::helm::review::Review;
use crate::helm::{self, ChartSource, review};
use crate::kube::objects::container::Container;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::live::Live;
use crate::live::data_location::ExistingData;
use crate::live::rendered::RenderedRelease;
use crate::live::stored_revision::Approval;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::{SecretStore, references};
use crate::system::units::parse_bytes;
use crate::system::yaml;
use crate::text::printable::one_line;

/// It has no `Debug`, because the values can contain secrets.
pub struct DeployedChart {
    source: ChartSource,
    values: Value,
}

impl DeployedChart {
    /// # Errors
    /// Deploying the chart again might change something. The message completes "mqctl won't run
    /// Helm, because …".
    pub(super) fn fetch(context: &Context, live: &Live, secrets: &SecretStore) -> Result<Self> {
        let Release { profile, target, .. } = live.release();
        let tools = &context.tools;
        if let Err(reason) = profile.force_boot_key() {
            bail!("the profile's chart doesn't support it: {reason}");
        }

        // Part of a failed upgrade may be in place, and Helm would take that back.
        let history = helm::read_history(&tools.run(&helm::history(target))?)?;
        let has_failed = history.last().is_some_and(|last| last.status == "failed");
        ensure!(!has_failed || live.journal.recovery.is_some(), "the last Helm upgrade failed");

        let deployed =
            helm::last_success(&history).context("the release has no deployed revision")?;
        let values =
            helm::read_values(&tools.run(&helm::values(target, deployed.revision, false))?)?;
        let manifest =
            helm::read_manifest(&tools.run(&helm::manifest_of(target, deployed.revision))?)?;

        // The profile may already name the chart's next version.
        let mut source = profile.chart_source(&context.cache()?);
        if source.version.is_some()
            && let Some((_, version)) = split_title(&deployed.chart)
            && Version::parse(version).is_ok()
        {
            source.version = Some(version.to_owned());
        }

        let chart = Self { source, values: values.into() };
        chart.require_harmless_values(live.release(), secrets)?;

        let rendered = chart.render(context, live.release())?;
        let changes = ManifestDiff::between(&manifest, &rendered.manifest)?;
        ensure!(
            changes.objects.is_empty(),
            "the chart has changed since it was deployed, or would generate new secrets"
        );

        // This catches what an innocent-looking value makes the chart render. The concerns aren't
        // quoted, because they were rendered from real secrets.
        let review = Review::of_stored(Operation::Upgrade, &manifest, &rendered, target);
        ensure!(
            Approval::of(live.release()).concerns(context, Some(&review)).is_empty(),
            "the deployed revision has roles, bindings or other privileges that the profile doesn't"
        );
        let objects = RenderedRelease::parse(&manifest)?;
        require_same_brokers(live, &objects)?;
        Ok(chart)
    }

    /// A revision that differs only in what a force boot needs. See [`Profile::force_boot_values`].
    ///
    /// [`Profile::force_boot_values`]: crate::profile::Profile::force_boot_values
    pub(super) fn revision(
        &self,
        live: &Live,
        desired: &StatefulSetSpec,
        forced: Option<usize>,
    ) -> Option<Deploy> {
        let profile = &live.release().profile;
        let values = profile.force_boot_values(self.values.clone(), desired, forced)?;

        let mut public_values = values.clone();
        restore_placeholders(&mut public_values, &profile.chart_values());
        Some(Deploy::of_record(live, &self.source, &values, &public_values))
    }

    /// Anyone in the namespace can forge Helm's record, and Helm would apply it with this user's
    /// permissions. So the profile has to vouch for each value that can reach beyond the pods.
    fn require_harmless_values(&self, release: &Release, secrets: &SecretStore) -> Result<()> {
        let mut own = release.profile.chart_values();
        if let Ok(filled) = secrets.fill_json(&own.to_string()) {
            own = serde_json::from_str(&filled)?;
        }

        let trusted: Vec<_> = own.as_object().into_iter().flat_map(yaml::walk).collect();
        for entry in self.values.as_object().into_iter().flat_map(yaml::walk) {
            let (path, value) = &entry;
            ensure!(
                !review::can_add_objects(path, value, &release.target) || trusted.contains(&entry),
                "the deployed value `{}` differs from the profile, and can add objects or permissions",
                one_line(&path.join("."))
            );
        }
        Ok(())
    }

    fn render(&self, context: &Context, release: &Release) -> Result<RevisionHooks> {
        let values = vec![StdinPart::hidden("deployed values", self.values.to_string())];
        let dry_run = helm::dry_run(&release.target, &self.source, values);

        let reply = context.tools.run(&helm::with_server_lookup(dry_run.clone()))?;
        if let Some(revision) = RevisionHooks::parse(&reply) {
            return Ok(revision);
        }

        // That fails while a revision is pending. The chart's own error is left out, because it
        // may quote a secret.
        let reply = context.tools.run(&helm::as_template(dry_run))?;
        ensure!(reply.success(), "Helm can't render the chart with the deployed values");
        Ok(RevisionHooks { manifest: helm::printed(&reply).to_owned(), ..RevisionHooks::default() })
    }
}

/// Helm reverts manual edits, and the brokers may not be able to boot without these.
fn require_same_brokers(live: &Live, deployed: &RenderedRelease) -> Result<()> {
    let release = live.release();
    let essentials = |broker: &Container| {
        (broker.image.clone(), broker.resources.limit("memory").and_then(parse_bytes))
    };

    let current = live.pod_spec().and_then(|pod| pod.container(&release.names.container));
    let is_edited = current
        .zip(deployed.broker())
        .is_some_and(|(current, deployed)| essentials(current) != essentials(deployed));
    let is_moved =
        ExistingData::of(release, live).separation(release, deployed, deployed).is_some();

    ensure!(!is_edited && !is_moved, "it would revert changes to the StatefulSet");
    Ok(())
}

/// Replaces each string for which the profile's values refer to a secret.
fn restore_placeholders(deployed: &mut Value, own: &Value) {
    match (deployed, own) {
        (Value::String(text), Value::String(own)) if !references::names_in(own).is_empty() => {
            text.clone_from(own);
        }
        (Value::Object(fields), _) => {
            for (key, field) in fields {
                restore_placeholders(field, &own[key]);
            }
        }
        (Value::Array(items), _) => {
            for (index, item) in items.iter_mut().enumerate() {
                restore_placeholders(item, &own[index]);
            }
        }
        _ => {}
    }
}
