//! Keeps the old release's addresses working after it's uninstalled.
//!
//! A kept Service belongs to neither release. Otherwise, reinstalling the old one would silently
//! send the clients back to it.

use anyhow::Result;
use serde_json::{Map, Value, json};

use super::AMQP_PORT;
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::{Plan, Step, Task, Verb, kept_secrets};
use crate::error::code::ErrorCode;
use crate::helm::record::ReleaseRecord;
use crate::helm::{self, record_secrets};
use crate::kube::kubectl;
use crate::kube::objects::container::Container;
use crate::kube::objects::pod::Pod;
use crate::kube::objects::{self, Kind, Service};
use crate::kube::op::Op;
use crate::kube::target::MANAGED_BY;
use crate::kube::target::Target;
use crate::live::ownership::{self, belongs_to_release};
use crate::live::refusals::refusal;
use crate::live::state::{ClusterState, helm_records};
use crate::profile::Release;
use crate::rabbitmq::protocols::CLUSTERING_PORTS;
use crate::system::dns_names::is_dns_name;
use crate::system::process::StdinPart;
use crate::text::mqctl;

/// Plans to keep every Service that the user has pointed away from the old brokers. Given the `new`
/// release, also points the client Service to it.
///
/// # Errors
/// A Service can't be read, or Helm can't be stopped from deleting it.
pub(crate) fn keep(
    context: &Context,
    old: &Release,
    state: &ClusterState,
    new: Option<&Release>,
    deletion: &mut Plan,
) -> Result<Vec<Step>> {
    if !state.release.is_present() {
        return Ok(Vec::new());
    }

    let target = &old.target;
    let manifest = helm::read_manifest(&context.tools.run(&helm::manifest(target))?)?;
    let declared = kept_secrets::candidates(&manifest, "Service", deletion);

    let names = declared.keys().filter(|name| is_dns_name(name));
    let subjects: Vec<String> = names.map(|name| Kind::Service.named(name).to_string()).collect();
    if subjects.is_empty() {
        return Ok(Vec::new());
    }

    let can_keep = helm_records::are_in_secrets(context);
    let mut steps = Vec::new();
    for object in context.tools.read(&kubectl::get(target, &subjects)).require()? {
        let service: Service = objects::read(&object)?;
        let name = &service.metadata.name;
        let Some(original) = declared.get(name) else { continue };
        let original: Service = objects::read(original)?;

        let is_own = belongs_to_release(&object, target);
        let spare = SpareService { name: name.clone(), revision: revision(state) };

        if service.spec.selector != original.spec.selector && !old.profile.is_selected_by(&service)
        {
            if !can_keep {
                return Err(cannot_keep(old, name));
            }

            // Someone else may have taken it over. It then has to survive, but isn't ours to edit.
            let step = announce(old, name).action(spare);
            steps.push(if is_own { step.run(disown(target, name, &json!({}))) } else { step });
        } else if can_keep
            && is_own
            && name == old.names.client_service()
            && let Some(new) = new
            && let Some(handover) = Handover::read(context, old, state, new)?
        {
            steps.extend(handover.step(&service, &object, spare));
        }
    }
    Ok(steps)
}

fn revision(state: &ClusterState) -> String {
    state.release.get().map(|release| release.revision.clone()).unwrap_or_default()
}

/// Gives up mqctl's own Service, which the user has pointed elsewhere. Helm wouldn't delete it, but
/// the purge that usually follows a retirement would.
pub(super) fn give_up(old: &Release, service: &str) -> Step {
    announce(old, service).run(disown(&old.target, service, &json!({})))
}

/// The merge patch that makes a Service's selector match the release's brokers.
pub(super) fn selector_patch(service: &Service, release: &Release) -> Map<String, Value> {
    // A merge patch only removes the keys that it sets to null.
    let mut selector: Map<String, Value> =
        service.spec.selector.keys().map(|key| (key.clone(), Value::Null)).collect();
    selector.extend(release.profile.pod_labels().as_object().cloned().unwrap_or_default());
    selector
}

fn announce(old: &Release, service: &str) -> Step {
    let detail = format!("its selector was changed, so it will outlive {}", old.name());
    Step::changes(Verb::KEEP, format!("Service {service}"), detail)
}

fn cannot_keep(old: &Release, service: &str) -> anyhow::Error {
    let message = format!(
        "Helm would delete Service `{service}`, which now leads to other brokers, and mqctl can't \
         prevent that with this `HELM_DRIVER`"
    );
    let stop = mqctl!["stop", old.profile.name].comment("stops the brokers, and deletes nothing");
    refusal(ErrorCode::Migration, &message).hint(stop).into()
}

/// Removes what ties a Service to its release, and merges `spec` into it.
fn disown(target: &Target, service: &str, spec: &Value) -> Op {
    let metadata = json!({
        "labels": {MANAGED_BY: null, &target.label: null},
        "annotations": {ownership::RELEASE: null, ownership::NAMESPACE: null},
    });
    kubectl::patch_service(target, service, &json!({"metadata": metadata, "spec": spec}))
        .affecting(target, &[Kind::Service.named(service)])
        .or_of_chart()
}

/// Points a Service of the old release to the new brokers.
struct Handover<'a> {
    old: &'a Release,
    new: &'a Release,
    old_broker: Container,
    new_broker: Container,
}

impl<'a> Handover<'a> {
    /// Returns `None` if no Service in the old namespace could reach the new brokers.
    fn read(
        context: &Context,
        old: &'a Release,
        state: &ClusterState,
        new: &'a Release,
    ) -> Result<Option<Self>> {
        if old.target.namespace != new.target.namespace {
            return Ok(None);
        }

        let pod = context.tools.api(&new.target).get::<Pod>(&new.names.pods[0]).require()?;
        let new_broker = pod.as_ref().and_then(|pod| pod.spec.container(&new.target.container));
        let old_broker = state.pod_spec().and_then(|pod| pod.container(&old.target.container));

        let old_broker = old_broker.cloned().unwrap_or_default();
        Ok(new_broker.cloned().map(|new_broker| Self { old, new, old_broker, new_broker }))
    }

    /// Returns `None` if AMQP clients couldn't use the result. `object` is the unparsed `service`,
    /// which is needed because a patch replaces all fields of all ports.
    fn step(&self, service: &Service, object: &Value, spare: SpareService) -> Option<Step> {
        let targets: Vec<Option<u16>> =
            service.spec.ports.iter().map(|port| self.new_target(&port.target())).collect();
        if !targets.contains(&Some(AMQP_PORT)) {
            return None;
        }

        let mut kept = Vec::new();
        let mut dropped = Vec::new();
        let unparsed = object.pointer("/spec/ports")?.as_array()?.iter().cloned();
        for ((port, mut fields), target) in service.spec.ports.iter().zip(unparsed).zip(targets) {
            if let Some(number) = target {
                fields["targetPort"] = number.into();
                kept.push(fields);
            } else {
                dropped.push(port.port.to_string());
            }
        }

        let selector = selector_patch(service, self.new);
        let (name, new) = (&service.metadata.name, self.new.name());
        let mut effects = Vec::new();
        if !dropped.is_empty() {
            effects.push(format!("These ports will be removed: {}", dropped.join(", ")));
        }
        if service.service_type() != "ClusterIP" {
            effects.push(format!("This exposes {new} through a {}", service.service_type()));
        }

        let detail = "its address keeps working; it won't belong to either release";
        let step = Step::changes(Verb::SWITCH, format!("Service {name} to {new}"), detail)
            .effects(effects)
            .action(spare)
            .run(disown(&self.old.target, name, &json!({"selector": selector, "ports": kept})));
        Some(step)
    }

    /// Charts name their ports differently, so this falls back to the number behind the old name.
    fn new_target(&self, target: &str) -> Option<u16> {
        let number = self.old_broker.resolve_port(self.new_broker.resolve_port(target));
        if !self.new_broker.has_port(number) {
            return None;
        }
        number.parse().ok().filter(|number| !CLUSTERING_PORTS.contains(number))
    }
}

/// Makes `helm uninstall` skip a Service. The release record is read at the last moment, because
/// earlier steps edit it too.
#[derive(Debug)]
struct SpareService {
    name: String,
    revision: String,
}

impl SpareService {
    fn patch(&self, target: &Target, patch: StdinPart) -> Op {
        let record = helm::record_name(target, &self.revision).name;
        kubectl::patch_secret(target, &record, patch).or_of_chart()
    }
}

impl Task for SpareService {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.patch(target, StdinPart::hidden("Helm release record", String::new()))]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let secrets = run.read(&record_secrets::current(target)).require()?;

        let mut records = secrets.iter().filter_map(ReleaseRecord::read);
        let Some(record) = records.find(|it| it.revision().to_string() == self.revision) else {
            anyhow::bail!("revision {} is no longer Helm's current one", self.revision);
        };

        let patch = record.keep_patch("Service", std::slice::from_ref(&self.name));
        run.require(self.patch(target, patch).command()).map(drop)
    }
}
