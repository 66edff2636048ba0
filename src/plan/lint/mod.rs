//! Lint rules predict problems of a release with its present chart and values: at the next full shutdown, at the
//! restart of a pod, or at a deletion. They are pure and check plain objects, either rendered by Helm or read from
//! Kubernetes.

use serde_json::{Value, json};

use crate::cluster::ClusterState;
use crate::error::code::ErrorCode;
use crate::profile::{Release, Warning};
use crate::tools::kubectl::objects::stateful_set::StatefulSet;
use crate::tools::target::Target;

pub use manifests::Manifests;
pub(crate) use rules::{probe_fix, publishing, survived};

mod credentials;
mod fixes;
mod manifests;
mod probe;
mod rules;

/// A predicted problem and its fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LintWarning {
    pub code: ErrorCode,
    /// `StatefulSet/prodmq`
    pub subject: String,
    /// The effect on messages, clients or time, in one sentence.
    pub message: String,
    /// A line for the profile, or a command.
    pub fix: String,
}

/// Returns all warnings for these objects. There are none if the objects do not contain the pod template.
pub fn forecast(manifests: &Manifests<'_>) -> Vec<LintWarning> {
    let spec = match StatefulSet::find(manifests.objects, manifests.name) {
        Ok(set) => set.unwrap_or_default().spec,
        Err(error) => {
            return vec![LintWarning {
                code: ErrorCode::Admission,
                subject: format!("StatefulSet/{}", manifests.name),
                message: format!("the risks are unknown: {error}"),
                fix: "correct the type of the value under `values`".to_owned(),
            }];
        }
    };
    let pod = &spec.template.spec;
    let Some(broker) = pod.container(manifests.container).or(pod.containers.first()) else { return Vec::new() };
    let workload = manifests::Workload { manifests: *manifests, spec: &spec, pod, broker };
    rules::RULES.iter().filter_map(|rule| rule(&workload)).collect()
}

/// Returns the warnings for the objects of a profile's release.
pub(crate) fn of_profile(release: &Release, objects: &[Value]) -> Vec<LintWarning> {
    let Release { profile, target, names } = release;
    let mut all = forecast(&Manifests {
        objects,
        name: &names.stateful_set,
        container: &names.container,
        base: &names.data_dir,
        family: profile.chart_family(),
        namespace: profile.namespace.as_str(),
        secret: profile.chart.plain_secrets().is_empty().then_some(names.secret.as_str()),
        secret_keys: profile.secret_keys(),
    });
    for one in &mut all {
        one.fix = on_cluster(profile.adapt_line(&one.fix), target);
    }
    all
}

/// Adds the cluster to the kubectl commands in a fix. The rules only see the objects and do not know the cluster.
pub(crate) fn on_cluster(fix: &str, target: &Target) -> String {
    fix.replace(&in_namespace(&target.namespace).kubectl(&[]), &target.kubectl(&[]))
}

fn in_namespace(name: &str) -> Target {
    Target { namespace: name.to_owned(), ..Target::default() }
}

/// Adapts the warnings to the existing cluster. If the headless Service already publishes pods that are not ready, that
/// warning is dropped, because Helm keeps the field. Fixes that change an immutable field get the command that
/// recreates the StatefulSet.
pub(crate) fn beside(mut forecast: Vec<LintWarning>, state: &ClusterState, release: &Release) -> Vec<LintWarning> {
    let published =
        state.services.iter().any(|name| name == release.names.headless_service()) && !state.hides_not_ready_pods;
    forecast.retain(|one| !(published && one.code == ErrorCode::Dns));
    for one in &mut forecast {
        if state.stateful_set.is_some() && matches!(one.code, ErrorCode::BootMnesia | ErrorCode::KhepriLeader) {
            one.fix = recreate_fix(&release.profile.name, &one.fix, release.profile.is_parallel());
        }
    }
    forecast
}

/// Returns how to make an existing StatefulSet create its pods in parallel. `line` is the line for the profile. It is
/// left out if `is_in_profile` is true.
pub(crate) fn recreate_fix(name: &str, line: &str, is_in_profile: bool) -> String {
    let upgrade = format!("mqctl upgrade {name} --recreate-statefulset");
    if is_in_profile { upgrade } else { format!("{line}     in the profile, then: {upgrade}") }
}

/// Returns the profile's warnings. The one about an even number of brokers is left out if a lint warning says the same.
pub(crate) fn remaining_warnings<'a>(
    warnings: &'a [Warning],
    forecast: &[LintWarning],
) -> impl Iterator<Item = &'a Warning> {
    let even = forecast.iter().any(|one| one.code == ErrorCode::TwoNodes);
    warnings.iter().filter(move |warning| !(even && warning.path == "replicas"))
}

pub(crate) fn to_json(forecast: &[LintWarning]) -> Value {
    let one = |one: &LintWarning| json!({"code": one.code.as_str(), "subject": one.subject, "message": one.message, "fix": one.fix});
    forecast.iter().map(one).collect()
}

/// Returns the forecast section of the output. It is empty if there are no warnings.
pub(crate) fn lines(forecast: &[LintWarning]) -> Vec<String> {
    if forecast.is_empty() {
        return Vec::new();
    }
    let width = forecast.iter().map(|one| one.code.as_str().len()).max().unwrap_or(0);
    let mut lines = vec!["forecast: expected problems, and how to prevent them".to_owned()];
    for one in forecast {
        lines.push(format!("  {:<width$}  {}", one.code.as_str(), one.message));
        lines.push(format!("  {:<width$}  fix: {}", "", one.fix));
    }
    lines
}

impl LintWarning {
    /// Returns the warning on one line, for the log of a pipeline.
    pub(crate) fn in_one_line(&self) -> String {
        format!("forecast: {}: {}; fix: {}", self.code, self.message, self.fix)
    }
}
