//! Brokers that start together need DNS names before they're ready, and older charts have no
//! value for that. Without the names, new brokers form separate clusters and existing ones wait for
//! each other forever.

use serde_json::json;

use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::live::ownership::add_helm_metadata;
use crate::live::preview::render::starts_in_parallel;
use crate::live::recovery::publish_not_ready_addresses;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::request::ChangeRequest;
use crate::profile::Release;
use crate::system::process::StdinPart;

/// Makes the headless Service publish unready pods. This has to come before Helm, because a patch
/// afterward would race with the brokers. Helm adopts the Service and leaves the field alone.
pub(crate) fn publish(change: &ReleaseChange<'_>) -> Option<Op> {
    let ChangeRequest { release, state, .. } = *change.request;
    let Release { profile, target, names } = release;
    let stays_ordered = state.stateful_set.is_some() && !starts_in_parallel(profile, state);
    if !profile.hides_unready_pods() || stays_ordered {
        return None;
    }

    // Without a preview, an earlier step may uninstall the release and its Service.
    let name = names.headless_service();
    if change.preview().is_some() && state.release.is_present() {
        return state.hides_not_ready_pods.then(|| publish_not_ready_addresses(target, name));
    }

    // Helm 4 couldn't change any field that is set here, so leave the rest to the chart. Without a
    // selector, Kubernetes would make the Service dual-stack.
    let mut service = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {
            "clusterIP": "None",
            "selector": profile.pod_labels(),
            "publishNotReadyAddresses": true,
        },
    });
    add_helm_metadata(&mut service, target);

    let manifest = vec![StdinPart::Text(service.to_string())];
    Some(kubectl::apply(target, &[Kind::Service.named(name)], manifest).or_of_chart())
}
