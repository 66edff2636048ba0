//! Alarms, which brokers report as Erlang terms.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::log::trusted;
use super::pod_of;
use crate::system::pattern::pattern;

static ALARM: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"resource_limit,(?<resource>memory|disk),'?(?<broker>[^'}]+)"));

/// Every broker logs this for the alarms of the whole cluster.
static LOGGED: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"^(?<resource>memory|disk) resource limit alarm set on node '?(?<broker>[^' ]+)")
});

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

/// The resources for which this broker has raised an alarm, according to its log.
pub(crate) fn raised_by(pod: &str, log: &str) -> BTreeSet<String> {
    // The log may begin in the middle of a name that a client chose.
    let problems = trusted::logged_problems(&trusted::without_first_event(log));

    let own_words = problems.iter().filter(|problem| !problem.is_refusal);
    own_words
        .filter_map(|problem| LOGGED.captures(&problem.text))
        .filter(|alarm| pod_of(&alarm["broker"]) == pod)
        .map(|alarm| alarm["resource"].to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_the_brokers_own_alarms_in_its_log() {
        let log = "\
2026-11-22 08:57:20.1+00:00 [info] <0.1.0> Starting RabbitMQ 4.3.6
2026-11-22 08:57:21.1+00:00 [warning] <0.2.0> memory resource limit alarm set on node 'rabbit@q-0.q'.
2026-11-22 08:57:22.1+00:00 [warning] <0.2.0> disk resource limit alarm set on node 'rabbit@q-1.q'.
2026-11-22 08:57:23.1+00:00 [warning] <0.3.0> HTTP access denied: user '
2026-11-22 08:57:23.1+00:00 [warning] <0.3.0> disk resource limit alarm set on node 'rabbit@q-0.q'.
";
        assert_eq!(raised_by("q-0", log), BTreeSet::from(["memory".to_owned()]));
    }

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
