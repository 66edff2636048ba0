//! Adds a chart's hooks and privileges to every plan that runs Helm, whichever command made it.
//!
//! A plan may be posted on a pull request, and a chart can encode a secret into any name. So
//! everything shown here is rendered from placeholders, with no `lookup` in the cluster.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::Value;

use super::hooks::{fetch_revision, helm_target, read};
use super::{Action, LocalChange, Plan, Step};
use crate::chart;
use crate::context::Context;
use crate::helm::hooks::{self, Operation, RevisionHooks};
use crate::helm::privileges::{self, Privilege, PrivilegeKind};
use crate::helm::review::Review;
use crate::helm::{self, ChartSource};
use crate::kube::objects;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::system::process::StdinPart;
use crate::system::secret::SecretStore;
use crate::system::yaml;
use crate::text::Text;

const UNKNOWN: &str = "May run Helm hooks: Helm couldn't list the chart's hooks or objects";

pub(super) fn add_to(context: &Context, plan: &mut Plan, secrets: &SecretStore) -> Result<()> {
    let mut is_uninstalled = false;
    // An upgrade across versions deploys the same objects several times.
    let mut shown = BTreeSet::new();

    for step in &mut plan.steps {
        for action in step.actions.clone() {
            let Action::Do(op) = action else { continue };
            let Some(target) = &helm_target(&op, &plan.target) else { continue };

            let review = match op.effect() {
                Effect::Uninstalls { .. } => {
                    is_uninstalled = true;
                    review_uninstall(context, target)?
                }
                Effect::RollsBack { revision, .. } => review_rollback(context, target, *revision)?,
                Effect::Deploys { .. } if step.has_default_chart && is_uninstalled => continue,
                Effect::Deploys { .. } if step.has_default_chart => {
                    // This chart has no hooks or privileges, so there's no need to render it.
                    let mut review = Review::new(Operation::Upgrade, &[], "", target);
                    review.add_deletions(&fetch_deployed_privileges(context, target)?);
                    Some(review)
                }
                Effect::Deploys { chart, version, .. } => {
                    let deployment = Deployment {
                        context,
                        target,
                        chart: ChartSource { reference: chart.clone(), version: version.clone() },
                        values: helm::with_placeholders(op.command()).stdin.0,
                        is_builtin: extract_builtin_chart(step)?,
                    };
                    deployment.review(is_uninstalled, with_secret_values(&op, secrets))?
                }
                Effect::Isolated
                | Effect::ChangesStatefulSet
                | Effect::StopsLastBroker
                | Effect::RecreatesClaim => continue,
            };

            let Some(mut review) = review else {
                step.effects.push(UNKNOWN.into());
                continue;
            };
            review.object_privileges.retain(|privilege| shown.insert(privilege.clone()));
            step.effects.extend(review.deletions.iter().map(describe_deletion).map(Text::from));
            step.hooks.extend(review.hooks);
            step.privileges
                .extend(review.hook_privileges.into_iter().chain(review.object_privileges));
        }
    }
    context.stop_if_interrupted()
}

/// Writes the built-in chart to the cache, if the step deploys it. Returns whether it does.
fn extract_builtin_chart(step: &Step) -> Result<bool> {
    for action in &step.actions {
        if let Action::Local(LocalChange::ExtractChart(builtin, dir)) = action {
            chart::extract(*builtin, dir)?;
            return Ok(true);
        }
    }
    Ok(false)
}

fn describe_deletion(privilege: &Privilege) -> String {
    let verb = if privilege.is_outside_namespace() { "Will delete" } else { "May delete" };
    format!("{verb} an object outside the namespace: {privilege}")
}

/// Empty if there is no release, or if Helm can't read its manifest.
fn fetch_deployed_privileges(context: &Context, target: &Target) -> Result<BTreeSet<Privilege>> {
    let deployed = context.tools.recall(&helm::manifest(target))?;
    Ok(privileges::in_manifest(&deployed.stdout, &target.namespace))
}

fn review_uninstall(context: &Context, target: &Target) -> Result<Option<Review>> {
    let Ok(last) = fetch_revision(context, target, None)? else { return Ok(None) };

    let mut review = Review::new(Operation::Delete, &last.objects, "", target);
    review.add_deletions(&privileges::in_manifest(&last.manifest, &target.namespace));
    Ok(Some(review))
}

/// A rollback applies the target revision and runs its hooks. No profile vouches for that record,
/// so all of its privileges count.
fn review_rollback(
    context: &Context,
    target: &Target,
    revision: Option<u64>,
) -> Result<Option<Review>> {
    let Ok(last) = fetch_revision(context, target, None)? else { return Ok(None) };
    let Some(number) = revision.or_else(|| last.revision?.checked_sub(1)) else { return Ok(None) };
    let Ok(previous) = fetch_revision(context, target, Some(number))? else { return Ok(None) };

    Ok(Some(Review::of_rollback(&last, &previous, target)))
}

/// What the objects of a profile may do. A rollback applies a record that anyone in the namespace
/// can forge, so with nobody there to review it, it must not do more.
#[derive(Debug)]
pub(crate) struct Approval {
    privileges: BTreeSet<Privilege>,
    grants: Vec<[Value; 4]>,
}

impl Approval {
    pub(crate) fn of(objects: &[Value], target: &Target) -> Self {
        Self {
            privileges: privileges::in_objects(objects, &target.namespace),
            grants: grants(objects),
        }
    }

    /// # Errors
    /// Helm can't read one of the two revisions.
    pub(super) fn covers(&self, context: &Context, target: &Target, op: &Op) -> Result<bool> {
        let Effect::RollsBack { revision, .. } = *op.effect() else { return Ok(true) };
        let last = fetch_revision(context, target, None)??;
        let record = fetch_revision(context, target, revision)??;
        let review = Review::of_rollback(&last, &record, target);

        // Whoever can forge the record can already edit the StatefulSet and run any image.
        let brokers = format!("StatefulSet/{}", target.stateful_set);
        let is_approved = |privilege: &Privilege| {
            (privilege.object == brokers && !privilege.is_outside_namespace())
                || privilege.kind == PrivilegeKind::Image
                || privilege.is_among(&self.privileges)
        };

        let granted = grants(&yaml::parse_documents(&record.manifest));
        Ok(review.hooks.is_empty()
            && review.object_privileges.iter().chain(&review.deletions).all(is_approved)
            && granted.iter().all(|grant| self.grants.contains(grant)))
    }
}

/// The parts of each role and role binding that decide who may do what.
fn grants(all: &[Value]) -> Vec<[Value; 4]> {
    let rbac = all.iter().filter(|it| matches!(objects::kind(it), "Role" | "RoleBinding"));
    rbac.map(|it| {
        [&it["metadata"]["name"], &it["rules"], &it["roleRef"], &it["subjects"]].map(Value::clone)
    })
    .collect()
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

/// A `helm upgrade --install` call with placeholders in its values.
struct Deployment<'a> {
    context: &'a Context,
    target: &'a Target,
    chart: ChartSource,
    values: Vec<StdinPart>,
    is_builtin: bool,
}

impl Deployment<'_> {
    /// `is_uninstalled` says whether an earlier step removes the release.
    fn review(
        &self,
        is_uninstalled: bool,
        real_values: Option<Vec<StdinPart>>,
    ) -> Result<Option<Review>> {
        let Some(mut review) = self.render(is_uninstalled)? else { return Ok(None) };

        if let Some(values) = real_values {
            let real =
                Self { values, chart: self.chart.clone(), ..*self }.render(is_uninstalled)?;
            review.warn_unless_covering(real.as_ref());
        }

        if review.operation == Operation::Install {
            review.object_privileges.extend(self.fetch_crd_privileges()?);
        } else {
            let deployed = fetch_deployed_privileges(self.context, self.target)?;
            review.add_deletions(&deployed);
            review.object_privileges.retain(|privilege| !privilege.is_among(&deployed));
        }
        Ok(Some(review))
    }

    fn render(&self, is_uninstalled: bool) -> Result<Option<Review>> {
        if is_uninstalled {
            return self.render_offline(Operation::Install, &[]);
        }

        let dry_run = helm::dry_run(self.target, &self.chart, self.values.clone());
        let reply = self.context.tools.recall(&dry_run)?;

        if let Some(next) = RevisionHooks::parse(&reply) {
            let operation =
                if next.revision == Some(1) { Operation::Install } else { Operation::Upgrade };
            return Ok(Some(Review::of_revision(operation, &next, self.target)));
        }
        if !helm::needs_server_lookup(&reply) {
            // Helm refuses a dry run while the release is pending. An earlier step will clear that
            // state.
            return self.render_offline(Operation::Upgrade, &["--is-upgrade"]);
        }

        // The chart can only render an upgrade if it's allowed to read Secrets.
        let Some(mut review) = self.render_offline(Operation::Upgrade, &[])? else {
            return Ok(None);
        };
        let reply = read(self.context, &helm::with_server_lookup(dry_run))?;
        let real = RevisionHooks::parse(&reply)
            .map(|next| Review::of_revision(Operation::Upgrade, &next, self.target));
        review.warn_unless_covering(real.as_ref());
        Ok(Some(review))
    }

    fn render_offline(&self, operation: Operation, flags: &[&str]) -> Result<Option<Review>> {
        let Some(manifest) = self.template(flags)? else { return Ok(None) };

        // `helm template` prints the hooks among the other objects.
        let (hooks, others): (Vec<Value>, Vec<Value>) = yaml::parse_documents(&manifest)
            .into_iter()
            .partition(|object| objects::annotation(object, hooks::ANNOTATION).is_some());

        let mut review = Review::new(operation, &hooks, "", self.target);
        review.object_privileges = privileges::in_objects(&others, &self.target.namespace);
        review.object_privileges.extend(privileges::if_ambiguous(&manifest));
        Ok(Some(review))
    }

    /// Helm installs whatever is in a chart's `crds` directory, but leaves it out of the manifest.
    fn fetch_crd_privileges(&self) -> Result<BTreeSet<Privilege>> {
        if self.is_builtin {
            return Ok(BTreeSet::new());
        }

        Ok(match self.template(&["--include-crds", "--no-hooks"])? {
            Some(manifest) => privileges::in_manifest(&manifest, &self.target.namespace),
            None => [Privilege::unknown("may install CRDs: Helm could not list them")].into(),
        })
    }

    fn template(&self, flags: &[&str]) -> Result<Option<String>> {
        let mut template = helm::template(self.target, &self.chart, self.values.clone());
        template.args.extend(flags.iter().map(|&flag| flag.to_owned()));

        let reply = read(self.context, &template)?;
        Ok(reply.success().then(|| reply.stdout.to_string()))
    }
}
