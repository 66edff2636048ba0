//! Asks Helm which versions of a remote chart exist.

use serde::Deserialize;

use super::default_values::first_document;
use super::reference::ChartLocation;
use crate::helm::{self, ChartSource};
use crate::kube::tools::Tools;
use crate::text::printable::one_line;

/// A repository can have hundreds of versions.
const MAX_LISTED: usize = 5;

/// A search result or a Chart.yaml.
#[derive(Deserialize)]
struct PublishedChart {
    name: String,
    version: String,
}

/// Returns a hint that names alternatives to the `missing` version, or `None` if Helm finds none.
pub(super) fn hint(tools: &Tools, location: &ChartLocation, missing: &str) -> Option<String> {
    let hint = match location.repository() {
        Some(_) => in_repository(tools, &location.name(), missing)?,
        None => in_registry(tools, location.name())?,
    };
    Some(one_line(&hint))
}

fn in_repository(tools: &Tools, reference: &str, missing: &str) -> Option<String> {
    let reply = tools.run(&helm::search_versions(reference)).ok()?;
    let mut charts: Vec<PublishedChart> = helm::parse_json("helm search repo", &reply).ok()?;

    // The search also matches longer names, such as `rabbitmq-cluster-operator`.
    charts.retain(|chart| chart.name == reference);
    if charts.is_empty() {
        return None;
    }

    // Helm lists the newest first, but the same major version is more likely to fit the values.
    let major = missing.split('.').next();
    charts.sort_by_key(|chart| chart.version.split('.').next() != major);

    let listed: Vec<&str> = charts.iter().take(MAX_LISTED).map(|it| it.version.as_str()).collect();
    let mut hint = format!("available versions: {}", listed.join(", "));
    if charts.len() > MAX_LISTED {
        hint += &format!(" and {} more", charts.len() - MAX_LISTED);
    }
    Some(hint)
}

/// Helm can't list a registry's tags, but it picks the newest one if it isn't given a version.
fn in_registry(tools: &Tools, reference: String) -> Option<String> {
    let reply = tools.run(&helm::show("chart", &ChartSource { reference, version: None })).ok()?;
    let newest: PublishedChart =
        serde_json::from_value(first_document(helm::printed(&reply))).ok()?;
    Some(format!("the newest available version is {}", newest.version))
}
