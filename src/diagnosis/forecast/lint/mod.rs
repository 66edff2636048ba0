//! Lint rules predict the problems that a release's current chart and values will cause at the next
//! full shutdown, pod restart or deletion. They are pure functions over plain objects, either
//! rendered by Helm or read from Kubernetes.

use serde_json::Value;

use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::profile::{Release, Warning};
use crate::text::{Style, mqctl, text};
use crate::ui::page::Page;
use manifests::{LintedWorkload, RenderFix};

pub(crate) use crate::chart::families::hints::ChartSetting;
pub use manifests::Manifests;
pub(crate) use probe::needs_booted_broker;
pub(crate) use rules::{MIN_MEMORY, blank_member_risk, publishing, survived, tolerant_probe};
pub(crate) use startup::{first_forward_reference, forces_boot, forward_reference};

mod credentials;
mod fixes;
pub(crate) mod images;
mod manifests;
mod probe;
mod rules;
mod startup;

/// Runs all rules. Finds nothing if the objects don't include a pod template. Commands in the fixes
/// address `target`.
pub fn forecast(manifests: &Manifests<'_>, target: &Target) -> Vec<Finding> {
    forecast_with(manifests, target, &|setting, number| setting.fix(manifests.family, number))
}

/// Like [`forecast`], but builds fixes with `render` instead of as profile lines.
pub(crate) fn forecast_with(
    manifests: &Manifests<'_>,
    target: &Target,
    render: RenderFix<'_>,
) -> Vec<Finding> {
    let spec = match StatefulSet::find(manifests.objects, manifests.name) {
        Ok(set) => set.unwrap_or_default().spec,
        Err(error) => {
            let finding = Finding::forecast(
                ErrorCode::Admission,
                format!("could not check for risks: {error}"),
            )
            .subjects([format!("StatefulSet/{}", manifests.name)])
            .fix(Fix::manual("correct the value's type under `values`"));
            return vec![finding];
        }
    };
    let pod = &spec.template.spec;
    let Some(broker) = pod.container(manifests.container).or(pod.containers.first()) else {
        return Vec::new();
    };

    let workload =
        LintedWorkload { manifests: *manifests, target, spec: &spec, pod, broker, render };
    rules::RULES.iter().filter_map(|rule| rule(&workload)).collect()
}

/// Runs all rules on the objects of a profile's release, with fixes that fit the profile.
pub(crate) fn of_profile(release: &Release, objects: &[Value]) -> Vec<Finding> {
    of_release(release, objects, None)
}

/// Like [`of_profile`], for a release whose metadata store may be known.
pub(crate) fn of_release(
    release: &Release,
    objects: &[Value],
    uses_khepri: Option<bool>,
) -> Vec<Finding> {
    let Release { profile, target, names } = release;
    let manifests = Manifests {
        objects,
        name: &names.stateful_set,
        container: &names.container,
        base: &names.data_dir,
        family: profile.chart_family(),
        secret: Some(&names.secret),
        uses_khepri,
    };

    let mut warnings = forecast(&manifests, target);
    for warning in &mut warnings {
        if let Some(line) = warning.fix.profile_line().filter(|line| line.starts_with("values:")) {
            warning.fix = Fix::edit_profile(profile.adapt_line(line));
        }
    }
    warnings
}

/// Runs the rules on the live StatefulSet, for a plan that renders no chart.
pub(crate) fn of_live(release: &Release, state: &ClusterState) -> Vec<Finding> {
    let profile = &release.profile;
    let mut risks = of_release(release, &Vec::from_iter(state.manifest()), state.uses_khepri());

    // mqctl itself changes the StatefulSet for a while in these operations.
    let is_temporary = state.is_rollout_paused() || state.journal.recovery.is_some();
    risks.retain(|risk| match risk.code {
        ErrorCode::Img => true,
        // The budgets weren't read, and pods use the chart's Secret until mqctl first deploys.
        ErrorCode::PdbDrain | ErrorCode::CredMismatch => false,
        ErrorCode::StaleStart | ErrorCode::ForcebootOn if state.uses_khepri().is_none() => false,
        _ => !is_temporary,
    });

    for risk in &mut risks {
        if profile.discovered.is_some() {
            let remark = match risk.code {
                ErrorCode::Img => {
                    "shows how to switch to the official image, or to the copy in `bitnamilegacy/`"
                }
                _ => "has the fixes for a release without a profile",
            };
            risk.fix = Fix::inspect(mqctl!["doctor", profile.name]).note(remark);
        } else if risk.code == ErrorCode::Img {
            risk.fix = risk.fix.clone().then(Fix::rollout(mqctl!["upgrade", profile.name]));
        }
    }
    for_live_cluster(risks, state, release)
}

/// Adapts the warnings to the existing cluster.
pub(crate) fn for_live_cluster(
    mut forecast: Vec<Finding>,
    state: &ClusterState,
    release: &Release,
) -> Vec<Finding> {
    // If the headless Service already publishes pods that are not ready, Helm keeps that field.
    let has_headless = state.services.iter().any(|name| name == release.names.headless_service());
    if has_headless && !state.hides_not_ready_pods {
        forecast.retain(|warning| warning.code != ErrorCode::Dns);
    }

    // The pod management policy of an existing StatefulSet is immutable.
    if state.stateful_set.is_some() {
        let profile = &release.profile;
        let upgrade = Fix::operation(mqctl!["upgrade", profile.name, "--recreate-statefulset"]);
        let policies = [profile.parallel_setting(), profile.in_order_setting()];
        for warning in &mut forecast {
            if policies.iter().any(|line| warning.fix.profile_line() == Some(line)) {
                warning.fix = warning.fix.clone().then(upgrade.clone());
            }
        }
    }
    forecast
}

/// The profile's warnings, minus the one about an even number of brokers if a lint warning covers
/// it.
pub(crate) fn remaining_warnings<'a>(
    warnings: &'a [Warning],
    forecast: &[Finding],
) -> impl Iterator<Item = &'a Warning> {
    let is_even = forecast.iter().any(|warning| warning.code == ErrorCode::TwoNodes);
    warnings.iter().filter(move |warning| !(is_even && warning.path == "replicas"))
}

/// The forecast section of the output. It is empty if there are no warnings.
pub(crate) fn page(forecast: &[Finding]) -> Page {
    let mut page = Page::new();
    let Some(width) = forecast.iter().map(|warning| warning.code.as_str().len()).max() else {
        return page;
    };

    page.line("forecast: potential problems and how to prevent them");
    for warning in forecast {
        page.fact(format!("  {:<width$}  ", warning.code.as_str()), &warning.title);
        page.fact(text![" ".repeat(width + 4), Style::Label.text("fix:"), " "], &warning.fix);
    }
    page
}
