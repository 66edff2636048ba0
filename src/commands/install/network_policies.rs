//! Network policies add up, so the default policy of the built-in chart admits clients that another one has kept out.

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart;
use crate::cluster::Existence;
use crate::cluster::preview::UpgradePreview;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::ReleaseChange;
use crate::profile::Profile;
use crate::tools::helm::manifest_diff::{ChangeKind, object_name};
use crate::tools::kubectl;
use crate::tools::process::CommandOutput;

/// Refuses to add the default policy to an existing release that another policy may protect.
pub(super) fn require_no_other(context: &Context, change: &ReleaseChange<'_>, preview: &UpgradePreview) -> Result<()> {
    let mut changes = preview.changes.objects.iter();
    let adds_policy = changes.any(|one| one.what == ChangeKind::Created && one.object.starts_with("NetworkPolicy/"));
    if !adds_policy || !has_default_policy(&change.release.profile) {
        return Ok(());
    }
    let reply = list(context, change)?;
    let reason = match kubectl::items(&reply).first() {
        Some(policy) => format!("`{}` may restrict them now", object_name(policy)),
        None if kubectl::is_whole_list(&reply) => return Ok(()),
        None => "mqctl cannot read whether another policy restricts them now".to_owned(),
    };
    let text = format!("the chart's new NetworkPolicy would admit all clients, and {reason}");
    Err(Failure::before_changes(ExitCode::Mismatch, text)
        .hint("values: {networkPolicy: {enabled: false}}   # in the profile; `true` admits all clients")
        .into())
}

/// Returns a warning if a new release gets the default policy in a namespace that may restrict access to all its pods.
pub(super) fn warning(context: &Context, change: &ReleaseChange<'_>) -> Result<Option<String>> {
    let is_new = change.state.release.is_none() && change.state.namespace != Existence::Missing;
    if !is_new || !has_default_policy(&change.release.profile) {
        return Ok(None);
    }
    let reply = list(context, change)?;
    let subject = match kubectl::items(&reply).iter().find(|policy| restricts_all_pods(policy)) {
        Some(policy) => format!("`{}`", object_name(policy)),
        None if kubectl::is_whole_list(&reply) => return Ok(None),
        None => "mqctl cannot read whether a NetworkPolicy".to_owned(),
    };
    let text = "restricts access to all pods of the namespace, but the chart's policy admits all clients";
    Ok(Some(format!("{subject} {text}; to restrict them, set `values.networkPolicy.clients`")))
}

fn has_default_policy(profile: &Profile) -> bool {
    let is_chosen =
        profile.restricts_clients() || chart::find_in(&profile.values, &["networkPolicy", "enabled"]).is_some();
    profile.uses_embedded_chart() && !is_chosen
}

fn restricts_all_pods(policy: &Value) -> bool {
    let spec = &policy["spec"];
    let admits_all = spec["ingress"].as_array().is_some_and(|rules| rules.contains(&json!({})));
    !admits_all
        && spec["podSelector"] == json!({})
        && spec["policyTypes"].as_array().is_some_and(|all| all.contains(&"Ingress".into()))
}

fn list(context: &Context, change: &ReleaseChange<'_>) -> Result<CommandOutput> {
    context.tools.run(&kubectl::list_all(&change.release.target, "networkpolicies"), &change.credentials.secrets)
}
