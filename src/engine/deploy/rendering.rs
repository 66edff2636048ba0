//! Renders the revision that a deploy will create.
//!
//! A plan may be posted on a pull request, and a chart can encode a secret into any name. So
//! everything returned from here is rendered from placeholders, with no `lookup` in the cluster.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::{Deploy, ValuesSource};
use crate::chart;
use crate::context::Context;
use crate::engine::hooks::read;
use crate::helm::hooks::{self, Operation, RevisionHooks};
use crate::helm::privileges::{self, Privilege};
use crate::helm::review::Review;
use crate::helm::{self, ChartSource};
use crate::kube::objects;
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::rendered::RenderedRelease;
use crate::profile::Release;
use crate::system::parallel;
use crate::system::process::StdinPart;
use crate::system::secret::SecretStore;

pub(super) struct Rendering {
    pub(super) release: Result<RenderedRelease, Unreadable>,
    pub(super) hooks: Vec<Value>,
    pub(super) review: Review,
}

/// `is_uninstalled` says whether an earlier step removes the release, and `deployed` is its current
/// manifest. Returns `None` if the chart doesn't render.
pub(super) fn fetch(
    context: &Context,
    deploy: &Deploy,
    is_uninstalled: bool,
    deployed: &str,
    read_deletable: impl FnOnce() -> Result<BTreeSet<Privilege>> + Send,
    secrets: &SecretStore,
) -> Result<Option<Rendering>> {
    let Release { profile, target, .. } = &deploy.release;
    if profile.uses_embedded_chart() {
        chart::extract(profile.embedded, Path::new(&deploy.chart.reference))?;
    }

    let public =
        Renderer { context, target, chart: &deploy.chart, values: deploy.public_values.clone() };
    let (deletable, rendering) = parallel::both(read_deletable, || public.render(is_uninstalled));
    let deletable = deletable?;
    let Some(mut rendering) = rendering? else { return Ok(None) };
    let review = &mut rendering.review;

    if let Some(values) = with_secret_values(&deploy.op, secrets) {
        let real = Renderer { values, ..public }.render(is_uninstalled)?;
        review.warn_unless_covering(real.as_ref().map(|real| &real.review));
    }

    if review.operation == Operation::Upgrade {
        let deployed = privileges::in_manifest(deployed, &target.namespace);
        review.add_deletions(&(&deployed | &deletable));
        review.deletions.retain(|privilege| !deploy.kept.contains(&privilege.object));

        // A record can't vouch for itself.
        if deploy.source == ValuesSource::Profile {
            review.object_privileges.retain(|privilege| !privilege.is_among(&deployed));
        }
    } else if !profile.uses_embedded_chart() {
        review.object_privileges.extend(public.fetch_crd_privileges()?);
    }
    Ok(Some(rendering))
}

/// The real values, if they include any of the chart's secret values. Those come from a Secret in
/// the namespace, and a single one can hold an entire object.
fn with_secret_values(upgrade: &Op, secrets: &SecretStore) -> Option<Vec<StdinPart>> {
    if secrets.values.is_empty() {
        return None;
    }

    let filled = upgrade.command().stdin.fill(secrets).ok()?;
    let values = String::from_utf8_lossy(&filled).into_owned();
    Some(vec![StdinPart::hidden("values with secrets", values)])
}

struct Renderer<'a> {
    context: &'a Context,
    target: &'a Target,
    chart: &'a ChartSource,
    values: Vec<StdinPart>,
}

impl Renderer<'_> {
    fn render(&self, is_uninstalled: bool) -> Result<Option<Rendering>> {
        if is_uninstalled {
            return self.render_offline(Operation::Install, &[]);
        }

        let dry_run = helm::dry_run(self.target, self.chart, self.values.clone());
        let reply = self.context.tools.recall(&dry_run)?;

        if let Some(next) = RevisionHooks::parse(&reply) {
            let operation =
                if next.revision == Some(1) { Operation::Install } else { Operation::Upgrade };
            let review = Review::of_revision(operation, &next, self.target);
            let release = RenderedRelease::parse(&next.manifest);
            return Ok(Some(Rendering { release, hooks: next.objects, review }));
        }
        if !helm::needs_server_lookup(&reply) {
            // Helm refuses a dry run while the release is pending. An earlier step will clear that
            // state.
            return match self.render_offline(Operation::Upgrade, &["--is-upgrade"])? {
                // A chart that looks up its Secret only renders offline as a first install.
                None => self.render_offline(Operation::Upgrade, &[]),
                rendering => Ok(rendering),
            };
        }

        // The chart can only render an upgrade if it's allowed to read Secrets.
        let Some(mut rendering) = self.render_offline(Operation::Upgrade, &[])? else {
            return Ok(None);
        };
        let reply = read(self.context, &helm::with_server_lookup(dry_run))?;
        let real = RevisionHooks::parse(&reply)
            .map(|next| Review::of_revision(Operation::Upgrade, &next, self.target));
        rendering.review.warn_unless_covering(real.as_ref());
        Ok(Some(rendering))
    }

    fn render_offline(&self, operation: Operation, flags: &[&str]) -> Result<Option<Rendering>> {
        let Some(manifest) = self.template(flags)? else { return Ok(None) };

        let objects = match Manifest::parse(&manifest) {
            Ok(parsed) => parsed.into_objects(),
            Err(reason) => {
                let review = Review::new(operation, &[], &manifest, self.target);
                return Ok(Some(Rendering { release: Err(reason), hooks: Vec::new(), review }));
            }
        };

        // `helm template` prints the hooks among the other objects.
        let (hooks, others): (Vec<Value>, Vec<Value>) = objects
            .into_iter()
            .partition(|object| objects::annotation(object, hooks::ANNOTATION).is_some());

        let mut review = Review::new(operation, &hooks, "", self.target);
        review.object_privileges = privileges::in_objects(&others, &self.target.namespace);
        review.object_privileges.extend(privileges::if_ambiguous(&manifest));
        Ok(Some(Rendering { release: RenderedRelease::new(others), hooks, review }))
    }

    /// Helm installs whatever is in a chart's `crds` directory, but leaves it out of the manifest.
    fn fetch_crd_privileges(&self) -> Result<BTreeSet<Privilege>> {
        Ok(match self.template(&["--include-crds", "--no-hooks"])? {
            Some(manifest) => privileges::in_manifest(&manifest, &self.target.namespace),
            None => [Privilege::unknown("may install CRDs: Helm could not list them")].into(),
        })
    }

    fn template(&self, flags: &[&str]) -> Result<Option<String>> {
        let mut template = helm::template(self.target, self.chart, self.values.clone());
        template.args.extend(flags.iter().map(|&flag| flag.to_owned()));

        let reply = read(self.context, &template)?;
        Ok(reply.success().then(|| helm::printed(&reply).to_owned()))
    }
}
