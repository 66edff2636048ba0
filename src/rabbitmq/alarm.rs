//! Alarms, which brokers report as Erlang terms.

use std::sync::LazyLock;

use regex::Regex;

use super::pod_of;
use crate::system::pattern::pattern;

static ALARM: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"resource_limit,(?<resource>memory|disk),'?(?<broker>[^'}]+)"));

/// Returns the resource (`memory` or `disk`) and the pod of a resource alarm.
pub fn parse(term: &str) -> Option<(String, String)> {
    let groups = ALARM.captures(term)?;
    Some((groups["resource"].to_owned(), pod_of(&groups["broker"])))
}

/// Turns an alarm such as `{{resource_limit,memory,'rabbit@q-1'},[]}` into readable text. Other
/// kinds of alarms are returned unchanged.
pub fn describe(term: &str) -> String {
    match parse(term) {
        Some((resource, pod)) => format!("{resource} alarm on {pod}: publishers are blocked"),
        None => term.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_resource_and_the_broker() {
        let memory =
            describe("{{resource_limit,memory,'rabbit@q-1.q-headless.mq.svc.cluster.local'},[]}");
        assert_eq!(memory, "memory alarm on q-1: publishers are blocked");
        assert_eq!(
            describe("{resource_limit,disk,rabbit@q-0}"),
            "disk alarm on q-0: publishers are blocked"
        );
        assert_eq!(describe("file_descriptor_limit"), "file_descriptor_limit");
    }
}
