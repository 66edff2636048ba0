//! Rules for the broker container's command and environment. `doctor` applies the same checks to
//! the running pods.

use super::ChartSetting;
use super::manifests::{LintedWorkload, warning};
use crate::chart::families::hints::HintValues;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::kube::objects::container::{Container, EnvVar, Probe};
use crate::live::state::pod::FORCE_BOOT_MARKER;

/// Warns if brokers never wait for newer metadata. Khepri ignores the setting.
///
/// Source: RabbitMQ documentation, rabbitmqctl, `force_boot`; bitnami/charts issue 16081.
pub(super) fn forced_boot(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let is_unknown_chart = HintValues::of_family(workload.manifests.family).is_none();
    let first = format!("{}-0", workload.manifests.name);
    let is_forced = forces_boot(workload.broker, &first, is_unknown_chart);
    if !is_forced || !workload.is_cluster() || workload.uses_khepri() {
        return None;
    }

    let message = "force boot is enabled, so the first broker to start after a full shutdown can \
         discard newer queues and users on the others";
    let fix = workload.fix(ChartSetting::NoForceBoot);
    Some(warning(ErrorCode::ForcebootOn, workload.stateful_set(), message, fix))
}

/// Whether the container forces a boot. If the variable is set, it takes precedence, because the
/// image or chart command reads it.
pub(crate) fn forces_boot(container: &Container, pod: &str, is_conditional: bool) -> bool {
    let command = container.command();
    let is_ours = command.contains(FORCE_BOOT_MARKER);
    if is_ours && command.contains(&format!("= {pod} ]")) {
        return true;
    }

    match container.variable("RABBITMQ_FORCE_BOOT") {
        Some(value) => matches!(value, "yes" | "true"),
        None => !is_ours && !is_conditional && command.contains("rabbitmqctl force_boot"),
    }
}

/// Source: Kubernetes documentation, Define Dependent Environment Variables.
pub(super) fn misordered_variables(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let message = forward_reference(workload.broker)?;
    let fix = Fix::manual("define each variable before the ones that use it");
    Some(warning(ErrorCode::NotReady, workload.stateful_set(), message, fix))
}

/// Describes a variable that Kubernetes can't expand because of the order of the list.
pub(crate) fn forward_reference(container: &Container) -> Option<String> {
    let order: Vec<&EnvVar> = container.env.iter().collect();
    let (user, needed) = first_forward_reference(&order)?;
    Some(format!(
        "{} contains a literal `$({})`, because that variable is defined after it",
        order[user].name, order[needed].name
    ))
}

/// Returns the positions of a variable and of a later one that it refers to.
pub(crate) fn first_forward_reference(variables: &[&EnvVar]) -> Option<(usize, usize)> {
    variables.iter().enumerate().find_map(|(user, variable)| {
        let value = variable.value()?;

        // Users often repeat one of the chart's variables at the end.
        let is_needed = |other: &&EnvVar| {
            value.contains(&format!("$({})", other.name))
                && variables[..user].iter().all(|earlier| earlier.name != other.name)
        };
        let later = variables[user + 1..].iter().position(is_needed)?;
        Some((user, user + 1 + later))
    })
}

/// Warns about a probe that can never pass. `doctor` goes further, and asks for the listeners.
///
/// Source: Kubernetes documentation, Configure Liveness, Readiness and Startup Probes.
pub(super) fn unknown_probe_port(workload: &LintedWorkload<'_>) -> Option<Finding> {
    let broker = workload.broker;
    let probes = [&broker.startup_probe, &broker.liveness_probe, &broker.readiness_probe];
    let mut ports = probes.into_iter().flatten().filter_map(Probe::port);
    let port = ports.find(|port| broker.resolve_port(port).parse::<u16>().is_err())?;

    let message =
        format!("a probe uses port `{port}`, but the container has no port with that name");
    let fix = Fix::manual("use the port's number in the probe");
    Some(warning(ErrorCode::PortMismatch, workload.stateful_set(), message, fix))
}
