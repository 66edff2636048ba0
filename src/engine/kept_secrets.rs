//! Keeps Helm from deleting a chart's Secrets. Scripts and other namespaces may read them, so mqctl
//! can never prove that one is unused. Only `delete --purge` removes them.
//!
//! Helm spares objects with the annotation `helm.sh/resource-policy: keep`. An upgrade looks for it
//! on the live object, but an uninstall only looks at the manifest in the release record.
//!
//! Source: Helm 3 and 4, `pkg/kube/client.go` and `pkg/action/resource_policy.go`.

use std::collections::BTreeMap;

use anyhow::Result;
use serde_json::Value;

use super::{Plan, Step, Verb};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::helm::manifest_diff::{RESOURCE_POLICY, is_kept};
use crate::helm::record::{ReleaseRecord, objects_of_kind, readable_of_kind};
use crate::helm::{self, record_secrets};
use crate::kube::kubectl;
use crate::kube::objects::{self, SecretObject};
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::live::credentials::chart_secrets;
use crate::live::state::helm_records;
use crate::system::dns_names::is_dns_name;
use crate::text::{mqctl, text};

/// The step that makes these existing Secrets survive a Helm upgrade.
pub(crate) fn keep(secrets: &[String], target: &Target) -> Option<Step> {
    if secrets.is_empty() {
        return None;
    }
    Some(mark(announce(secrets), secrets.to_vec(), target))
}

fn announce(secrets: &[String]) -> Step {
    let object = format!("Secret {}", secrets.join(", "));
    Step::changes(Verb::KEEP, object, "for applications, until `delete --purge`")
}

fn mark(mut step: Step, secrets: Vec<String>, target: &Target) -> Step {
    for secret in &secrets {
        let keep = kubectl::annotate_secret(target, secret, RESOURCE_POLICY, "keep");
        step = step.run(keep.or_of_chart());
    }

    // Helm is about to forget them, but a rotation and a purge still have to find them.
    step.record(target, move |journal| {
        journal.replaced_secrets.retain(|secret| !secrets.contains(secret));
        journal.replaced_secrets.extend(secrets.iter().cloned());
    })
}

/// Makes the chart's Secrets survive if the plan uninstalls the release. A reinstall wouldn't bring
/// back the one with the password, because it points the chart to mqctl's Secret.
///
/// # Errors
/// The release record or one of the Secrets can't be read.
pub(super) fn protect_from_uninstall(context: &Context, plan: &mut Plan) -> Result<()> {
    if context.operation == Some(OperationKind::Purge) || !plan.ops().any(|op| uninstalls(&op)) {
        return Ok(());
    }
    if !helm_records::are_in_secrets(context) {
        return announce_deletion(context, plan);
    }

    let target = &plan.target.clone();
    let records = context.tools.read(&record_secrets::current(target)).require()?;
    let latest = records.iter().filter_map(ReleaseRecord::read).max_by_key(ReleaseRecord::revision);
    let Some(record) = latest else { return Ok(()) };

    let names = at_risk(record.manifest(), plan);
    let mut secrets = chart_secrets::fetch(&context.tools, target, &names)?;
    if secrets.is_empty() {
        return Ok(());
    }

    // A Secret that someone else has taken over must survive too, but mqctl doesn't touch it.
    let all = chart_secrets::names(&secrets);
    secrets.retain(|secret| chart_secrets::is_from_chart(&secret.metadata, target));
    let step = mark(announce(&all), chart_secrets::names(&secrets), target);

    let record_name = helm::record_name(target, &record.revision().to_string()).name;
    let patch = kubectl::patch_secret(target, &record_name, record.keep_patch("Secret", &all));
    plan.begin_with([step.run(patch.or_of_chart())]);
    Ok(())
}

/// mqctl can't edit the records of Helm's other storage drivers, so the user has to decide.
fn announce_deletion(context: &Context, plan: &mut Plan) -> Result<()> {
    let manifest = helm::read_manifest(&context.tools.run(&helm::manifest(&plan.target))?)?;
    let secrets = at_risk(&manifest, plan).join(", ");
    if secrets.is_empty() {
        return Ok(());
    }

    let effect = text![
        format!("Helm will delete Secret {secrets}, which applications may read. "),
        "After a takeover, you can keep the chart's credentials by first running ",
        mqctl!["upgrade", plan.profile_name()]
    ];
    for step in &mut plan.steps {
        if step.ops(&plan.target, &plan.names).iter().any(uninstalls) {
            step.effects.push(effect.clone());
            step.needs_release_name = Some("this can break applications");
        }
    }
    Ok(())
}

/// The objects of one kind that may have to survive this plan's uninstall. If some are unreadable,
/// the uninstall says so and needs the release name.
pub(crate) fn candidates(manifest: &str, kind: &str, plan: &mut Plan) -> BTreeMap<String, Value> {
    objects_of_kind(manifest, kind).unwrap_or_else(|unreadable| {
        let warning = format!("Helm may delete a {kind} that applications need: {unreadable}");
        for step in &mut plan.steps {
            if step.ops(&plan.target, &plan.names).iter().any(uninstalls) {
                step.warnings.push(warning.clone().into());
                step.needs_release_name = Some("this can break applications");
            }
        }
        readable_of_kind(manifest, kind)
    })
}

fn uninstalls(op: &Op) -> bool {
    matches!(op.effect(), Effect::Uninstalls { .. })
}

/// The Secrets that an uninstall would delete. The brokers' configuration doesn't count: the next
/// install renders it again, and must not inherit old files.
fn at_risk(manifest: &str, plan: &mut Plan) -> Vec<String> {
    const CONFIGURATION: &str = "rabbitmq.conf";
    let is_configuration = |secret: SecretObject| {
        secret.data.contains_key(CONFIGURATION) || secret.string_data.contains_key(CONFIGURATION)
    };

    let mut secrets = candidates(manifest, "Secret", plan);
    secrets.retain(|name, secret| {
        is_dns_name(name) && !is_kept(secret) && !objects::parse(secret).is_ok_and(is_configuration)
    });
    secrets.into_keys().collect()
}
