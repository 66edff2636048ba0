//! Finds the data that brokers discarded at startup, according to their logs. A broker that does
//! this goes on to serve clients, so nothing else shows the loss.

use std::collections::BTreeSet;

use super::{Match, Origin, find_at_start};
use crate::rabbitmq::log::stamp;
use crate::rabbitmq::log::trusted::{self, LoggedProblem};

/// How long data lost during a boot is reported, in seconds.
pub(crate) const REPORTED_FOR: i64 = 86400;
/// Copies that were discarded more than this many seconds apart are separate events, because a
/// broker soon gets a new copy from its peers.
const SAME_EVENT: i64 = 30;

/// One broker's report of discarded data.
pub(crate) struct Discarded<'a> {
    pub(crate) pod: &'a str,
    pub(crate) found: Match,
    pub(crate) problem: LoggedProblem,
}

/// Returns every report in a broker's untrusted log.
pub(crate) fn reports<'a>(pod: &'a str, log: &str) -> Vec<Discarded<'a>> {
    let problems = trusted::logged_problems(log).into_iter().filter(|it| !it.is_refusal);
    let report = |problem: LoggedProblem| {
        let found = find_at_start(&[Origin::Loss, Origin::LossOfCopy], &problem.text)?;
        Some(Discarded { pod, found, problem })
    };
    problems.filter_map(report).collect()
}

/// Keeps the reports that mean a loss to a cluster of this size.
///
/// Replicated data only counts if a majority discarded it. Those brokers can then elect a leader
/// among themselves, which overwrites any intact copy.
pub(crate) fn losses(reports: Vec<Discarded<'_>>, brokers: usize) -> Vec<Discarded<'_>> {
    let is_loss = |report: &Discarded<'_>| {
        let same_event = reports.iter().filter(|other| is_same_event(report, other));
        let pods: BTreeSet<&str> = same_event.map(|other| other.pod).collect();
        report.found.message.origin == Origin::Loss || 2 * pods.len() > brokers
    };

    let verdicts: Vec<bool> = reports.iter().map(is_loss).collect();
    let judged = reports.into_iter().zip(verdicts);
    judged.filter_map(|(report, is_loss)| is_loss.then_some(report)).collect()
}

/// Mnesia's own messages have no time, so those are assumed to coincide.
fn is_same_event(one: &Discarded<'_>, other: &Discarded<'_>) -> bool {
    let is_same_data = std::ptr::eq(one.found.message, other.found.message)
        && one.found.groups == other.found.groups;
    if !is_same_data {
        return false;
    }

    let times = stamp::time(&one.problem.stamp).zip(stamp::time(&other.problem.stamp));
    times.is_none_or(|(one, other)| (one.0 - other.0).abs() <= SAME_EVENT)
}
