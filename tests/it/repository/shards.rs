//! How the long suite is split into shards.

#[path = "../../e2e/harness/shards.rs"]
mod split;

use split::{Job, split};

/// Forty numbered jobs of different lengths. Three out of four use one of five setups.
fn jobs() -> Vec<Job> {
    let job = |number: u64| Job {
        name: number.to_string(),
        setup: (!number.is_multiple_of(4)).then(|| format!("setup {}", number % 5)),
        cost: cost(number),
    };
    (0..40).map(job).collect()
}

fn cost(number: u64) -> u64 {
    10 + number * 37 % 90
}

fn numbers(count: usize) -> Vec<Vec<u64>> {
    let parse = |shard: Vec<String>| shard.iter().map(|name| name.parse().unwrap()).collect();
    split(jobs(), count).into_iter().map(parse).collect()
}

#[test]
fn every_job_is_in_exactly_one_shard() {
    for count in 1..=50 {
        let mut all = numbers(count).concat();
        all.sort_unstable();
        assert_eq!(all, (0..40).collect::<Vec<_>>(), "{count} shards");
    }
}

#[test]
fn jobs_with_the_same_setup_stay_together() {
    for setup in 0..5 {
        let has_setup = |number: &u64| !number.is_multiple_of(4) && number % 5 == setup;
        let shards = numbers(3).into_iter().filter(|shard| shard.iter().any(has_setup));
        assert_eq!(shards.count(), 1, "setup {setup}");
    }
}

#[test]
fn no_shard_takes_much_longer_than_its_share() {
    let total: u64 = (0..40).map(cost).sum();
    for count in 2..=12 {
        let seconds = |shard: Vec<u64>| shard.into_iter().map(cost).sum::<u64>();
        let longest = numbers(count).into_iter().map(seconds).max().unwrap();
        assert!(longest * count as u64 <= total * 4 / 3, "{count} shards: {longest} of {total} s");
    }
}
