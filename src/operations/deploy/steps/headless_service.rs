//! Brokers that start in parallel need DNS names before they're ready, and older charts have no
//! value for that. Without the names, new brokers form separate clusters and existing ones wait for
//! each other forever.

use serde_json::json;

use crate::chart::{PARALLEL, POLICY};
use crate::engine::{Impact, Step, Verb};
use crate::error::Failure;
use crate::kube::kubectl;
use crate::kube::objects::service::Service;
use crate::kube::objects::{self, Kind};
use crate::live::ownership::add_helm_metadata;
use crate::operations::brokers::start;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::profile::Release;
use crate::system::process::StdinPart;

/// Makes the headless Service publish unready pods. This has to come before Helm, because a patch
/// afterward would race with the brokers. Helm adopts the Service and leaves the field alone.
pub(crate) fn publish(change: &ReleaseChange<'_>) -> Result<Option<Step>, Failure> {
    let ReleaseChange { release, state, .. } = *change;
    let Release { profile, target, names } = release;
    if !profile.hides_unready_pods() || change.values()[POLICY] != PARALLEL {
        return Ok(None);
    }

    let name = names.headless_service();
    if state.stateful_set.is_some() && state.services.iter().any(|service| service == name) {
        return Ok(state.hides_not_ready_pods.then(|| start::publish_unready_pods(release)));
    }

    let mut services = change.objects.iter().filter(|object| objects::kind(object) == "Service");
    let Some(rendered) = services.find(|service| objects::name(service) == name) else {
        return Ok(None);
    };
    let rendered: Service = objects::read(rendered)?;

    // Helm 4 couldn't change any field that is set here, so leave the rest to the chart. Without a
    // selector, Kubernetes would make the Service dual-stack.
    let mut service = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {
            "clusterIP": "None",
            "selector": rendered.spec.selector,
            "publishNotReadyAddresses": true,
        },
    });
    add_helm_metadata(&mut service, target);

    let manifest = vec![StdinPart::Text(service.to_string())];
    let detail = "lets starting brokers find each other";
    let step = Step::new(Impact::Additive, Verb::CREATE, format!("Service {name}"), detail)
        .run(kubectl::apply(target, &[Kind::Service.named(name)], manifest).or_of_chart());
    Ok(Some(step))
}
