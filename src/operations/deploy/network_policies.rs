//! Network policies are additive, so the built-in chart's default policy can let in clients that
//! another policy was keeping out.

use anyhow::Result;
use serde_json::{Value, json};

use super::request::ChangeRequest;
use crate::chart;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::helm::manifest_diff::{ChangeKind, object_name};
use crate::kube::kubectl;
use crate::live::preview::UpgradePreview;
use crate::live::state::Existence;
use crate::profile::Profile;
use crate::text::Text;

/// Refuses to add the default policy to an existing release that another policy may protect.
pub(super) fn require_no_other(
    context: &Context,
    request: &ChangeRequest<'_>,
    preview: &UpgradePreview,
) -> Result<()> {
    let adds_policy = preview
        .changes
        .objects
        .iter()
        .any(|changed| changed.what == ChangeKind::Created && changed.kind == "NetworkPolicy");
    if !adds_policy || !has_default_policy(&request.release.profile) {
        return Ok(());
    }

    let policies = fetch_policies(context, request);
    let reason = match policies.iter().flatten().next() {
        Some(policy) => format!("`{}` may currently be restricting them", object_name(policy)),
        None if policies.is_ok() => return Ok(()),
        None => "mqctl cannot check whether another policy currently restricts them".to_owned(),
    };

    let message = format!("the chart's new NetworkPolicy would allow all clients, and {reason}");
    let hint = Text::setting("values: {networkPolicy: {enabled: false}}")
        .comment("in the profile; `true` allows all clients");
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into())
}

/// Warns if a new release gets the default policy in a namespace that may restrict access to all
/// its pods.
pub(super) fn warning(context: &Context, request: &ChangeRequest<'_>) -> Option<Text> {
    let is_new =
        request.state.release.is_missing() && request.state.namespace != Existence::Missing;
    if !is_new || !has_default_policy(&request.release.profile) {
        return None;
    }

    let policies = fetch_policies(context, request);
    let subject = match policies.iter().flatten().find(|policy| restricts_all_pods(policy)) {
        Some(policy) => format!("`{}`", object_name(policy)),
        None if policies.is_ok() => return None,
        None => "mqctl cannot check whether a NetworkPolicy".to_owned(),
    };

    let warning = format!(
        "{subject} restricts access to all pods in the namespace, but the chart's policy \
         allows all clients; to restrict them, set `values.networkPolicy.clients`"
    );
    Some(warning.into())
}

fn has_default_policy(profile: &Profile) -> bool {
    let is_chosen = profile.restricts_clients()
        || chart::find_in(&profile.values, &["networkPolicy", "enabled"]).is_some();
    profile.uses_embedded_chart() && !is_chosen
}

fn restricts_all_pods(policy: &Value) -> bool {
    let spec = &policy["spec"];
    let selects_all_pods = spec["podSelector"] == json!({});
    let covers_ingress =
        spec["policyTypes"].as_array().is_some_and(|types| types.contains(&json!("Ingress")));
    let admits_all = spec["ingress"].as_array().is_some_and(|rules| rules.contains(&json!({})));

    selects_all_pods && covers_ingress && !admits_all
}

fn fetch_policies(context: &Context, request: &ChangeRequest<'_>) -> Result<Vec<Value>, Failure> {
    let list = kubectl::list_all(&request.release.target, "networkpolicies");
    context.tools.read(&list).require()
}
