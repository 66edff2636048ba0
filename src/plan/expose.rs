//! Plans mqctl's own Service for clients outside the cluster. It is not part of the release, so no upgrade or deletion
//! of the release removes it. Pure.

use anyhow::Result;

use super::preconditions::require_brokers;
use super::{Action, Plan, Step};
use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::drift::exposure::{ExposeInput, differences, is_exposed, manifest, ranges};
use crate::plan::step::AddressCheck;
use crate::profile::Release;
use crate::profile::exposure::Exposure;
use crate::tools::kubectl;
use crate::tools::kubectl::objects::Service;
use crate::tools::process::StdinPart;
use crate::tools::units::format_duration;

/// Plans the external Service and the wait for its address. The plan is empty if the existing Service matches and has
/// an address.
///
/// # Errors
/// The release is not installed, no broker runs, or another owner has a Service with this name: exit 78, nothing
/// changed.
pub fn expose(input: &ExposeInput<'_>) -> Result<Plan> {
    let release = input.release.name();
    if input.state.stateful_set.is_none() {
        let text = format!("`{release}` is not installed, so there is nothing to expose");
        let hint = format!("mqctl install {}", input.release.profile.name);
        return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
    }
    require_brokers(&input.release.profile, input.state)?;
    let mut service = apply(input)?;
    if input.release.profile.expose.is_none() {
        let note = "the profile has no `expose`, so install and upgrade keep this Service as it is";
        service = service.map(|step| step.notes(vec![note.to_owned()]));
    }
    let steps: Vec<Step> = service.into_iter().chain(reach(input)).collect();
    let about = format!("expose as {}", describe(input.exposure));
    let mut warnings: Vec<String> =
        input.exposure.warnings().into_iter().map(|(field, text)| format!("`{field}`: {text}")).collect();
    if input.release.profile.expose.as_ref().is_some_and(|own| own != input.exposure) {
        warnings.push("the next install or upgrade reverts this, because `expose` in the profile differs".to_owned());
    }
    let address = input.state.external_address();
    let urls = address.map(|address| address.urls(&input.release.profile.credentials.username).join("   "));
    let no_change_message = format!("nothing to change   {}", urls.unwrap_or_default());
    Ok(Plan { warnings, no_change_message, ..plan(input, about, steps) })
}

/// Plans the deletion of the external Service.
///
/// # Errors
/// Another owner has a Service with this name.
pub fn remove(input: &ExposeInput<'_>) -> Result<Plan> {
    refuse_foreign(input)?;
    let steps = delete_service(input.release, input.state).into_iter().collect();
    let mut warnings = Vec::new();
    if input.release.profile.expose.is_some() {
        warnings.push("the next install or upgrade creates it again, because the profile contains `expose`".to_owned());
    }
    Ok(Plan {
        warnings,
        next_steps: vec![format!("no longer exposed. To expose it again: mqctl expose {}", input.release.profile.name)],
        ..plan(input, "delete the external Service".to_owned(), steps)
    })
}

fn plan(input: &ExposeInput<'_>, about: String, steps: Vec<Step>) -> Plan {
    Plan {
        summary: about,
        no_change_message: "nothing to remove: the release is not exposed".to_owned(),
        timeout: input.timeout,
        ..Plan::new("expose", input.release, input.state, steps)
    }
}

/// Returns the step that creates or changes the external Service. `None` if the existing Service matches.
///
/// # Errors
/// Another owner has a Service with this name.
pub(super) fn apply(input: &ExposeInput<'_>) -> Result<Option<Step>> {
    refuse_foreign(input)?;
    let manifest = manifest(input);
    let live = input.state.external.as_ref();
    let detail = match live.map(|live| differences(live, input, &manifest)) {
        Some(changes) if changes.is_empty() => return Ok(None),
        Some(changes) => changes.join("; "),
        None => describe(input.exposure),
    };
    let title = format!("Service {}", input.release.names.external_service);
    let mut step = Step::changes(&title, detail)
        .run(kubectl::apply(&input.release.target, vec![StdinPart::Text(manifest.to_string())]))
        .done(format!("{title} written"));
    if live.is_some_and(|live| live.spec.ports.iter().any(|port| !is_exposed(&port.name, input.exposure))) {
        // A server-side apply does not remove ports that another field manager has added.
        step = step.run(kubectl::set_ports(
            &input.release.target,
            &input.release.names.external_service,
            &manifest["spec"]["ports"],
        ));
    }
    Ok(Some(step))
}

/// Returns the step that waits for an external address and connects to it. `None` if the existing Service matches and
/// has an address.
pub(super) fn reach(input: &ExposeInput<'_>) -> Option<Step> {
    let live = input.state.external.as_ref();
    let stays = live.is_some_and(|live| differences(live, input, &manifest(input)).is_empty());
    if stays && input.state.external_address().is_some() && live.and_then(Service::unassigned_ip).is_none() {
        return None;
    }
    let detail = format!("up to {}, then tests a connection", format_duration(input.timeout));
    let action = Action::WaitForAddress(AddressCheck {
        service: input.release.names.external_service.clone(),
        profile: input.release.profile.name.clone(),
        username: input.release.profile.credentials.username.clone(),
        timeout: input.timeout,
    });
    Some(Step::reads("external address", detail).action(action).done("external address is ready"))
}

/// Returns the step that deletes mqctl's external Service, if it exists.
pub(super) fn delete_service(release: &Release, state: &ClusterState) -> Option<Step> {
    state.external.as_ref().filter(|service| service.is_managed_by_mqctl())?;
    let title = format!("Service {}", release.names.external_service);
    let call = kubectl::delete(&release.target, &[format!("service/{}", release.names.external_service)]);
    let step = Step::changes(&title, "deleted with its address; external clients lose their access");
    Some(step.run(call).done(format!("{title} deleted")))
}

fn refuse_foreign(input: &ExposeInput<'_>) -> Result<()> {
    if input.state.external.as_ref().is_none_or(Service::is_managed_by_mqctl) {
        return Ok(());
    }
    let name = &input.release.names.external_service;
    let text = format!("the Service `{name}` already exists, and mqctl did not create it");
    let hint =
        input.release.target.kubectl(&["get", "service", name, "--show-labels"]) + "   # rename or remove it first";
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into())
}

/// `LoadBalancer 192.168.1.39, amqp, from 192.168.0.0/16`
fn describe(exposure: &Exposure) -> String {
    let ip = exposure.ip.map_or_else(String::new, |ip| format!(" {ip}"));
    let ports = exposure.ports.iter().map(|port| port.name()).collect::<Vec<_>>().join(" and ");
    let from = ranges(&exposure.source_ranges).join(" and ");
    let from = if from.is_empty() { from } else { format!(", from {from}") };
    format!("{}{ip}, {ports}{from}", exposure.kind.name())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::drift::exposure::LIMIT;
    use crate::profile;
    use crate::tools::kubectl::objects;
    use crate::tools::target::Target;
    use serde_json::Value;
    use serde_json::json;
    use std::path::Path;

    /// Returns the plan for a profile with this `expose` section. `live` is the existing external Service.
    fn planned(expose: &str, live: Option<&Value>) -> Result<Plan> {
        let text = format!("format: 1\nnamespace: mq\nexpose: {expose}\n");
        let profile = profile::read(&text, Path::new("q.yaml")).unwrap();
        let target = Target { namespace: "mq".to_owned(), release: "q".to_owned(), ..Target::default() };
        let state = ClusterState {
            stateful_set: Some(crate::cluster::StatefulSet::read(&json!({"spec": {"replicas": 3}})).unwrap()),
            external: live.map(|service| objects::read(service).unwrap()),
            nodes: vec!["10.0.0.1".to_owned()],
            ..ClusterState::default()
        };
        let release = Release::new(profile, target);
        let exposure = release.profile.expose.as_ref().unwrap();
        super::expose(&ExposeInput { release: &release, state: &state, exposure, timeout: LIMIT })
    }

    /// Returns the Service as the API server would have it after the plan, with an address.
    fn applied(expose: &str) -> Value {
        let plan = planned(expose, None).unwrap();
        let [Action::Run(call)] = &plan.steps[0].actions[..] else { panic!("{:?}", plan.steps[0]) };
        let mut service: Value = serde_json::from_str(&call.stdin.to_string()).unwrap();
        service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.168.1.39"}]}});
        service["spec"]["ports"][0]["nodePort"] = json!(31672);
        service
    }

    fn titles(plan: &Plan) -> Vec<&str> {
        plan.steps.iter().map(|step| step.title.as_str()).collect()
    }

    const SETTINGS: [&str; 4] = [
        "{}",
        "{type: NodePort}",
        "{ip: 192.168.1.39, sourceRanges: [192.168.0.0/16, 10.0.0.0/8]}",
        "{ports: [amqps], annotations: {a: b}}",
    ];

    #[test]
    fn keeps_a_service_that_matches() {
        for expose in SETTINGS {
            assert_eq!(titles(&planned(expose, None).unwrap()), ["Service q-external", "external address"]);
            let plan = planned(expose, Some(&applied(expose))).unwrap();
            assert_eq!(titles(&plan), [""; 0], "{expose}: {}", plan.to_text());
        }
    }

    #[test]
    fn changes_a_service_that_differs() {
        for (one, other) in SETTINGS.iter().flat_map(|one| SETTINGS.map(|other| (*one, other))) {
            let plan = planned(one, Some(&applied(other))).unwrap();
            assert_eq!(plan.changes(), one != other, "{one} over {other}");
        }
    }

    #[test]
    fn names_each_manual_change() {
        let detail = |pointer: &str, value: Value| {
            let mut live = applied("{sourceRanges: [192.168.0.0/16]}");
            let (parent, key) = pointer.rsplit_once('/').unwrap();
            live.pointer_mut(parent).unwrap()[key] = value;
            let plan = planned("{sourceRanges: [192.168.0.0/16]}", Some(&live)).unwrap();
            (plan.steps[0].detail.clone(), plan.steps[0].calls(&plan.target, &plan.names).len())
        };
        let one = |words: &str| (words.to_owned(), 1);
        assert_eq!(detail("/spec/type", json!("ClusterIP")), one("type LoadBalancer instead of ClusterIP"));
        let more = json!([{"name": "amqp", "port": 5672, "targetPort": 5672}, {"name": "epmd", "port": 4369, "targetPort": 4369}]);
        let two_calls = ("ports amqp instead of amqp and epmd 4369 to 4369".to_owned(), 2);
        assert_eq!(detail("/spec/ports", more), two_calls, "a foreign port is taken away by a patch");
        let renumbered = json!([{"name": "amqp", "port": 5672, "targetPort": 15672}]);
        assert_eq!(detail("/spec/ports", renumbered), one("ports amqp instead of amqp 5672 to 15672"));
        let open = "source ranges 192.168.0.0/16 instead of none";
        assert_eq!(detail("/spec/loadBalancerSourceRanges", json!([])), one(open));
        assert_eq!(detail("/spec/selector", json!({"a": "b"})), one("selector for the brokers instead of another"));
        let unready = "endpoints of ready brokers instead of all brokers";
        assert_eq!(detail("/spec/publishNotReadyAddresses", json!(true)), one(unready));
    }

    #[test]
    fn waits_for_a_missing_address() {
        let mut live = applied("{}");
        live["status"] = json!({"loadBalancer": {}});
        let plan = planned("{}", Some(&live)).unwrap();
        assert_eq!((titles(&plan), plan.changes()), (vec!["external address"], false));
    }

    #[test]
    fn warns_about_open_networks_and_unencrypted_ports() {
        let warnings = |expose: &str| planned(expose, None).unwrap().warnings.len();
        assert_eq!(warnings("{type: NodePort, ports: [amqps, streams]}"), 0);
        assert_eq!([warnings("{}"), warnings("{type: NodePort}"), warnings("{sourceRanges: [10.0.0.0/8]}")], [2, 1, 1]);
    }
}
