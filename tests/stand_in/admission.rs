//! Answers the dry run of a pod, as the `denials` file says.

use serde_json::Value;
use wildmatch::WildMatch;

use crate::Reply;
use crate::cluster::Cluster;

/// A pattern that starts with `!` denies the pods that don't match it.
pub(crate) fn answer(cluster: &Cluster, pod: &Value) -> Reply {
    let denials: Vec<(String, String)> =
        cluster.json("denials").map(|it| serde_json::from_value(it).unwrap()).unwrap_or_default();

    let matches = |pattern: &str| WildMatch::new(pattern).matches(&pod.to_string());
    let denial = denials.into_iter().find(|(pattern, _)| match pattern.strip_prefix('!') {
        Some(required) => !matches(required),
        None => matches(pattern),
    });
    denial.map(|(_, error)| Reply::failure(error)).unwrap_or_default()
}
