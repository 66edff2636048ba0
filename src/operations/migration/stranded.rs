//! Finds the Services that lead to the old brokers, and that a retirement neither deletes nor
//! points to the new ones.

use anyhow::Result;

use crate::context::Context;
use crate::helm::manifest_diff::RESOURCE_POLICY;
use crate::kube::kubectl;
use crate::kube::objects::pod::Pod;
use crate::kube::objects::{Service, ServicePort, rabbitmq_cluster};
use crate::live::{Live, ownership};
use crate::profile::Release;
use crate::text::printable::one_line;
use crate::text::{Text, text};

/// They're someone else's, so each gets a warning and the command that points it to the `new`
/// release.
pub(crate) fn warnings(context: &Context, old: &Live, new: &Release) -> Result<Vec<Text>> {
    let query = kubectl::list_all(old.target(), "services");
    let Ok(mut services) = context.tools.read_large::<Service>(&query) else {
        context.stop_if_interrupted()?;
        let name = old.release().name();
        return Ok(vec![
            format!("mqctl could not check whether other Services lead to {name}").into(),
        ]);
    };

    let is_nearby = old.target().namespace == new.target.namespace;
    services.retain(|service| {
        let name = &service.metadata.name;
        let is_handed_over =
            is_nearby && *name == old.names().external_service && service.is_managed_by_mqctl();
        old.pods.iter().any(|pod| service.selects(&pod.object.metadata))
            && name != old.names().headless_service()
            && !is_handed_over
            && !is_uninstalled(service, old.release())
    });

    let mut new_pod = None;
    if is_nearby && !services.is_empty() {
        new_pod = context.tools.api(&new.target).get::<Pod>(&new.names.pods[0]).require()?;
    }
    services.retain(|service| new_pod.as_ref().is_none_or(|pod| !service.selects(&pod.metadata)));

    Ok(services.iter().map(|service| describe(service, new, new_pod.as_ref())).collect())
}

/// Whether the Service goes away with the Helm release, unless the plan switches it.
fn is_uninstalled(service: &Service, old: &Release) -> bool {
    let metadata = &service.metadata;
    let is_from_chart = metadata.annotation(ownership::RELEASE) == Some(old.name())
        && metadata.annotation(RESOURCE_POLICY) != Some("keep");
    old.profile.discovered.is_none()
        && (is_from_chart || metadata.is_owned_by(rabbitmq_cluster::KIND))
}

fn describe(service: &Service, new: &Release, new_pod: Option<&Pod>) -> Text {
    let name = &service.metadata.name;
    let mut warning = text![format!("Service {} will be left without endpoints", one_line(name))];

    // The operator would put its own selector back.
    let broker = new_pod.and_then(|pod| pod.spec.container(&new.target.container));
    let Some(broker) = broker.filter(|_| !service.metadata.is_owned_by(rabbitmq_cluster::KIND))
    else {
        return warning;
    };

    // Charts name their ports differently.
    let targets = service.spec.ports.iter().map(ServicePort::target);
    let unknown: Vec<String> =
        targets.filter(|target| broker.resolve_port(target).parse::<u16>().is_err()).collect();
    if !unknown.is_empty() {
        let names = one_line(&unknown.join("`, `"));
        warning.push(format!(", and {} has no port named `{names}`", new.name()));
    }

    let select = ["set", "selector", "service", name, &new.target.broker_selector];
    text![warning, format!("; to point it to {}: ", new.name()), new.target.kubectl(&select)]
}
