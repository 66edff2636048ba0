//! Splits the tests and steps of `tests/run --all` into shards of roughly equal duration.
//!
//! Each shard computes the whole split independently, so the result must depend only on the input.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A test or a step.
pub(crate) struct Job {
    pub(crate) name: String,
    /// Jobs with the same setup stay together, because they can share a release.
    pub(crate) setup: Option<String>,
    /// The seconds that it adds to its shard.
    pub(crate) cost: u64,
}

/// Returns the names of the jobs in each shard.
pub(crate) fn split(jobs: Vec<Job>, count: usize) -> Vec<Vec<String>> {
    let total: u64 = jobs.iter().map(|job| job.cost).sum();
    let mut groups = group(jobs, total / count as u64);

    // Assign groups longest first, each to the shard with the least work so far.
    groups.sort_by_key(|group| Reverse(cost(group)));
    let mut shards: Vec<Vec<Job>> = (0..count).map(|_| Vec::new()).collect();
    for group in groups {
        shards.iter_mut().min_by_key(|shard| cost(shard)).expect("a shard").extend(group);
    }

    shards.into_iter().map(|shard| shard.into_iter().map(|job| job.name).collect()).collect()
}

/// Groups the jobs by setup, splitting any group that would exceed a shard's fair share.
fn group(jobs: Vec<Job>, fair_share: u64) -> Vec<Vec<Job>> {
    let mut groups = Vec::new();
    let mut by_setup: BTreeMap<String, Vec<Job>> = BTreeMap::new();
    for job in jobs {
        let Some(setup) = job.setup.clone() else {
            groups.push(vec![job]);
            continue;
        };

        let group = by_setup.entry(setup).or_default();
        if cost(group) + job.cost > fair_share {
            groups.push(std::mem::take(group));
        }
        group.push(job);
    }

    groups.extend(by_setup.into_values());
    groups
}

fn cost(jobs: &[Job]) -> u64 {
    jobs.iter().map(|job| job.cost).sum()
}
