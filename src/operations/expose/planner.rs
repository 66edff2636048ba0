//! Plans mqctl's own Service for clients outside the cluster. It isn't part of the release, so it
//! survives upgrading or deleting the release.

use anyhow::Result;
use serde_json::json;

use super::external_address::AddressCheck;
use crate::diagnosis::forecast::drift::exposure::{
    ExposeInput, differences, is_exposed, manifest, ranges,
};
use crate::engine::{Plan, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::refusals::require_brokers;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::profile::exposure::Exposure;
use crate::system::process::StdinPart;
use crate::system::units::format_duration;
use crate::text::{Command, Text, mqctl, text};

/// Plans the external Service and the wait for its address. The plan is empty if the existing
/// Service matches and has an address.
///
/// # Errors
/// The release isn't installed, no broker is running, or someone else owns a Service with this name
/// (exit code 78).
pub fn expose(input: &ExposeInput<'_>) -> Result<Plan> {
    let ExposeInput { release, state, timeout, .. } = *input;
    let exposure = &input.effective();
    let profile = &release.profile;
    if state.stateful_set.is_none() {
        let message =
            format!("`{}` is not installed, so there is nothing to expose", release.name());
        let hint = mqctl!["install", profile.name];
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    }
    require_brokers(profile, state)?;
    if let Some(owner) = &state.external_owner {
        return Err(belongs_to_another(release, owner).into());
    }

    let mut steps = Vec::new();
    if let Some(mut step) = apply(input) {
        // The summary already describes a new Service.
        if state.external.is_none() {
            step.detail.clear();
        }
        if profile.expose.is_none() {
            step = step.notes([
                "The profile doesn't set `expose`, so install and upgrade will leave this \
                 Service alone",
            ]);
        }
        steps.push(step);
    }
    steps.extend(reach(input));

    let mut warnings = Vec::new();
    for (field, warning) in exposure.warnings() {
        warnings.push(format!("`{field}`: {warning}").into());
    }
    if profile
        .expose
        .as_ref()
        .is_some_and(|in_profile| in_profile.or_ranges_of(exposure) != *exposure)
    {
        warnings.push(Text::from(
            "the next install or upgrade will revert this to the `expose` settings in the profile",
        ));
    }

    let urls = match state.external_address() {
        Some(address) => address.urls(&profile.credentials.username).join("   "),
        None => String::new(),
    };
    Ok(Plan {
        summary: format!("Expose as {}", describe(exposure)),
        warnings,
        no_change_message: format!("nothing to change   {urls}").into(),
        timeout,
        ..Plan::new("expose", release, state, steps)
    })
}

fn belongs_to_another(release: &Release, owner: &str) -> Failure {
    let message = format!("Service `{}` belongs to `{owner}`", release.names.external_service);
    let other_name = format!("expose: {{name: {}-2-external}}", release.name());
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(take_back(release).comment("takes its address and its clients back"))
        .hint(Text::setting(other_name).comment("in the profile, for a second Service"))
        .code(ErrorCode::Ownership)
}

/// The commands that return the external Service to a release that has handed it over.
pub(crate) fn take_back(release: &Release) -> Command {
    let Release { profile, target, names } = release;
    let service = Kind::Service.named(&names.external_service).to_string();
    let label = target.kubectl(&["label", &service, "--overwrite", &target.own_selector()]);
    label.and(&mqctl!["expose", profile.name])
}

/// Plans the deletion of the external Service.
pub fn remove(input: &ExposeInput<'_>) -> Plan {
    let ExposeInput { release, state, timeout, .. } = *input;
    let steps = delete_service(release, state).into_iter().collect();

    let mut warnings = Vec::new();
    if release.profile.expose.is_some() {
        warnings.push(Text::from(
            "the next install or upgrade will recreate the Service, because the profile sets \
             `expose`",
        ));
    }

    let expose = mqctl!["expose", release.profile.name];
    Plan {
        summary: "Delete the external Service".to_owned(),
        warnings,
        no_change_message: "nothing to remove: the release is not exposed".into(),
        next_steps: vec![
            text![release.name(), " is no longer exposed."],
            text!["To expose it again: ", expose],
        ],
        timeout,
        ..Plan::new("expose", release, state, steps)
    }
}

/// The step that creates or changes the external Service. `None` if the existing Service matches.
pub(crate) fn apply(input: &ExposeInput<'_>) -> Option<Step> {
    let Release { target, names, .. } = input.release;

    let manifest = manifest(input);
    let live = input.state.external.as_ref();
    let detail = match live.map(|live| differences(live, input, &manifest)) {
        Some(changes) if changes.is_empty() => return None,
        Some(changes) => changes.join("; "),
        None => describe(input.exposure),
    };

    let object = format!("Service {}", names.external_service);
    let service = Kind::Service.named(&names.external_service);
    let verb = if live.is_some() { Verb::UPDATE } else { Verb::CREATE };
    let mut step = Step::changes(verb, object, detail).run(kubectl::apply(
        target,
        &[service],
        vec![StdinPart::Text(manifest.to_string())],
    ));

    // A server-side apply does not remove ports that another field manager has added.
    let mut live_ports = live.into_iter().flat_map(|live| &live.spec.ports);
    if !input.keeps_other_ports && live_ports.any(|port| !is_exposed(&port.name, input.exposure)) {
        let ports = &manifest["spec"]["ports"];
        step = step.run(kubectl::set_ports(target, &names.external_service, ports));
    }

    // The same goes for annotations.
    for key in input.removed_annotations {
        let patch = json!({"metadata": {"annotations": {key: null}}});
        step = step.run(kubectl::patch_service(target, &names.external_service, &patch));
    }
    Some(step)
}

/// The step that waits for an external address and connects to it. `None` if the existing Service
/// matches and has an address.
pub(crate) fn reach(input: &ExposeInput<'_>) -> Option<Step> {
    let Release { profile, names, .. } = input.release;
    if let Some(live) = &input.state.external
        && differences(live, input, &manifest(input)).is_empty()
        && input.state.external_address().is_some()
        && live.unassigned_ip().is_none()
    {
        return None;
    }

    let detail = format!("up to {}, then tests a connection", format_duration(input.timeout));
    let check = AddressCheck {
        service: names.external_service.clone(),
        profile: profile.name.clone(),
        username: profile.credentials.username.clone(),
        timeout: input.timeout,
    };
    Some(
        Step::reads(Verb::WAIT_FOR, "the external address", detail)
            .action(check)
            .done("The external address is assigned"),
    )
}

/// The step that deletes mqctl's external Service, if it exists.
pub(crate) fn delete_service(release: &Release, state: &ClusterState) -> Option<Step> {
    if !state.external.as_ref()?.is_managed_by_mqctl() {
        return None;
    }

    let name = &release.names.external_service;
    let object = format!("Service {name}");
    let step =
        Step::changes(Verb::DELETE, object, "releases its address and cuts off external clients")
            .run(kubectl::delete(&release.target, &[Kind::Service.named(name)]));
    Some(step)
}

/// `LoadBalancer 192.168.1.39, amqp, from 192.168.0.0/16`
fn describe(exposure: &Exposure) -> String {
    let mut words = exposure.kind.name().to_owned();
    if let Some(ip) = exposure.ip {
        words += &format!(" {ip}");
    }

    let ports: Vec<_> = exposure.ports.iter().map(|port| port.name()).collect();
    words += &format!(", {}", ports.join(" and "));

    let sources = ranges(&exposure.source_ranges);
    if !sources.is_empty() {
        words += &format!(", from {}", sources.join(" and "));
    }
    words
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::Value;

    use super::*;
    use crate::kube::objects;
    use crate::kube::target::Target;
    use crate::live::state::BrokerSet;
    use crate::profile;

    const SETTINGS: [&str; 4] = [
        "{sourceRanges: [0.0.0.0/0]}",
        "{type: NodePort}",
        "{ip: 192.168.1.39, sourceRanges: [192.168.0.0/16, 10.0.0.0/8]}",
        "{ports: [amqps], annotations: {a: b}, sourceRanges: [0.0.0.0/0]}",
    ];

    /// The plan for a profile with this `expose` section. `live` is the existing external Service.
    fn planned(expose: &str, live: Option<&Value>) -> Result<Plan> {
        let text = format!("format: 1\nnamespace: mq\nexpose: {expose}\n");
        let profile = profile::read(&text, Path::new("q.yaml")).unwrap();
        let target =
            Target { namespace: "mq".to_owned(), release: "q".to_owned(), ..Target::default() };
        let state = ClusterState {
            stateful_set: Some(BrokerSet::read(&json!({"spec": {"replicas": 3}})).unwrap()),
            external: live.map(|service| objects::read(service).unwrap()),
            nodes: vec!["10.0.0.1".to_owned()],
            ..ClusterState::default()
        };

        let release = Release::new(profile, target);
        let exposure = release.profile.expose.as_ref().unwrap();
        super::expose(&ExposeInput::new(&release, &state, exposure))
    }

    /// The Service as the API server would return it after the plan, with an address.
    fn applied(expose: &str) -> Value {
        let ops: Vec<_> = planned(expose, None).unwrap().ops().collect();
        let [apply] = &ops[..] else { panic!("{ops:?}") };

        let mut service: Value = serde_json::from_str(&apply.command().stdin.to_string()).unwrap();
        service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.168.1.39"}]}});
        service["spec"]["ports"][0]["nodePort"] = json!(31672);
        service
    }

    fn titles(plan: &Plan) -> Vec<String> {
        plan.steps.iter().map(Step::title).collect()
    }

    #[test]
    fn keeps_a_service_that_matches() {
        for expose in SETTINGS {
            assert_eq!(
                titles(&planned(expose, None).unwrap()),
                ["Create Service q-external", "Wait for the external address"]
            );
            let plan = planned(expose, Some(&applied(expose))).unwrap();
            assert_eq!(titles(&plan), [""; 0], "{expose}");
        }
    }

    #[test]
    fn changes_a_service_that_differs() {
        for desired in SETTINGS {
            for live in SETTINGS {
                let plan = planned(desired, Some(&applied(live))).unwrap();
                assert_eq!(plan.changes(), desired != live, "{desired} over {live}");
            }
        }
    }

    #[test]
    fn describes_each_manual_change() {
        let extra_port = json!([
            {"name": "amqp", "port": 5672, "targetPort": 5672},
            {"name": "epmd", "port": 4369, "targetPort": 4369},
        ]);
        let renumbered_port = json!([{"name": "amqp", "port": 5672, "targetPort": 15672}]);

        // Each case lists the `spec` field, its live value, the step's detail and its call count.
        let cases = [
            ("type", json!("ClusterIP"), "type LoadBalancer instead of ClusterIP", 1),
            // Removing a port that someone else added takes a patch.
            ("ports", extra_port, "ports amqp instead of amqp and epmd 4369 to 4369", 2),
            ("ports", renumbered_port, "ports amqp instead of amqp 5672 to 15672", 1),
            (
                "loadBalancerSourceRanges",
                json!([]),
                "source ranges 192.168.0.0/16 instead of none",
                1,
            ),
            ("selector", json!({"a": "b"}), "a selector that matches the brokers", 1),
            ("publishNotReadyAddresses", json!(true), "endpoints for ready brokers only", 1),
        ];

        let expose = "{sourceRanges: [192.168.0.0/16]}";
        for (field, value, detail, calls) in cases {
            let mut live = applied(expose);
            live["spec"][field] = value;

            let plan = planned(expose, Some(&live)).unwrap();
            assert_eq!(plan.steps[0].detail, detail);
            assert_eq!(plan.ops().count(), calls, "{detail}");
        }
    }

    #[test]
    fn waits_for_a_missing_address() {
        let mut live = applied("{}");
        live["status"] = json!({"loadBalancer": {}});
        let plan = planned("{}", Some(&live)).unwrap();
        assert_eq!(titles(&plan), ["Wait for the external address"]);
        assert!(!plan.changes());
    }

    #[test]
    fn warns_about_open_networks_and_unencrypted_ports() {
        let warnings = |expose: &str| planned(expose, None).unwrap().warnings.len();
        assert_eq!(warnings("{type: NodePort, ports: [amqps, streams]}"), 0);
        assert_eq!(
            [
                warnings("{}"),
                warnings("{type: NodePort}"),
                warnings("{sourceRanges: [10.0.0.0/8]}")
            ],
            [2, 1, 1]
        );
    }
}
