//! Decides whether a restore is a rehearsal, and refuses one that could still reach production.

use serde_json::Value;

use crate::error::{ErrorKind, Failure};
use crate::helm::manifest_diff::object_name;
use crate::kube::objects::manifest::Unreadable;
use crate::kube::objects::{self, Service};
use crate::live::rendered::RenderedRelease;
use crate::live::state::ClusterState;
use crate::operations::backup::repository::Backup;
use crate::profile::Release;
use crate::text::mqctl;
use crate::text::plurals::named;

/// A new release outside the backup's namespace is a rehearsal. An existing release keeps its role,
/// because production must not lose its addresses just for restoring data from staging.
///
/// # Errors
/// Fails if the namespace only contains a deleted release's leftovers, which is ambiguous.
pub(super) fn adapt(
    release: &Release,
    state: &ClusterState,
    backup: &Backup,
) -> Result<Release, Failure> {
    let origin = backup.manifest.rehearsal_of.as_ref().unwrap_or(&backup.entry.namespace);
    let secret = &state.secret_annotations;
    let is_known = state.stateful_set.is_some()
        || state.journal.restore().is_some()
        || secret.rehearsal_of.is_some();
    if is_known || *origin == release.target.namespace {
        return Ok(state.adapt(release));
    }
    if !secret.exists {
        return Ok(release.as_rehearsal_of(origin));
    }

    let name = &release.profile.name;
    let message = format!(
        "cannot tell whether this is a rehearsal: the backup comes from namespace \
         `{origin}`, but `{}` contains leftovers from a deleted release",
        release.target.namespace
    );
    Err(Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(mqctl!["delete", name, "--purge"].comment("first, if it's a rehearsal"))
        .hint(mqctl!["install", name].comment("first, if that release should get the data")))
}

/// `original` is the release as its profile describes it, and `rendered` is the output of
/// `helm template` for the rehearsal.
pub(super) fn require_isolated(
    original: &Release,
    backup: &Backup,
    rendered: &RenderedRelease,
    starts_links: bool,
) -> Result<(), Failure> {
    let links = &backup.manifest.newest().links;
    if starts_links && !links.is_empty() {
        let message =
            "cannot start links in a rehearsal, because they would consume production's messages";
        return Err(Failure::before_changes(ErrorKind::Usage, message).hint("remove --start-links"));
    }

    let mut leaks: Vec<String> = rendered
        .objects()
        .iter()
        .filter(|object| claims_address(object))
        .map(|object| format!("the address of {}", object_name(object)))
        .collect();

    // Other charts may enable a plugin in a Secret or in the image, where mqctl can't turn it off.
    for link in links {
        let is_under_control =
            original.profile.uses_embedded_chart() || original.lists_plugin_for(link.plugin);
        if !is_under_control || rendered.may_start(link.plugin.plugin()) {
            leaks.push(format!("{} `{}`", link.plugin, link.name));
        }
    }
    if leaks.is_empty() {
        return Ok(());
    }

    let message = format!(
        "a restore into another namespace is a rehearsal, but mqctl can't turn off {}",
        named(&leaks)
    );
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(
        "in a copy of the profile, remove the addresses and list the plugins under `plugins`",
    ))
}

/// Unlike a real restore, a rehearsal can wait, and it could take over production's traffic.
pub(super) fn unchecked_isolation(unreadable: &Unreadable) -> Failure {
    let message =
        format!("could not check that the rehearsal is isolated from production: {unreadable}");
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint("correct the chart or its values, then run the same command again")
}

/// Whether the object requests a hostname, IP address or node port that production may be using.
fn claims_address(object: &Value) -> bool {
    let kind = objects::kind(object);
    if kind == "Ingress" || kind.contains("Route") || kind == "VirtualService" {
        return true;
    }
    if kind != "Service" {
        return false;
    }

    // An unreadable Service may have any address.
    let Ok(Service { metadata, spec, .. }) = objects::parse(object) else { return true };
    spec.load_balancer_ip.is_some_and(|ip| !ip.is_empty())
        || !spec.external_ips.is_empty()
        || spec.ports.iter().any(|port| port.node_port.is_some_and(|number| number > 0))
        || metadata.annotations.keys().any(|key| key.starts_with("external-dns."))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unreadable_service_may_claim_an_address() {
        let claims = |spec: Value| claims_address(&json!({"kind": "Service", "spec": spec}));
        assert!(!claims(json!({"ports": [{"port": 5672, "nodePort": null}]})));
        assert!(claims(json!({"externalIPs": ["192.0.2.1"]})));
        assert!(claims(json!({"ports": "all"})));
    }
}
