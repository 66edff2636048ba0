//! Benchmarks that need outages or large imports. They use the end-to-end harness and are built
//! into that suite's binary.
//!
//! `benches/run --all` selects them by name, and copies each line that starts with `figure` into
//! its tables.

mod chart_switch;
mod large_import;
mod lost_majority;
mod recovery_time;
mod rollout;
mod start_gate;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    if std::env::var_os("MQCTL_BENCH_CLUSTER").is_none() {
        return Vec::new();
    }
    [
        recovery_time::tests(),
        lost_majority::tests(),
        start_gate::tests(),
        rollout::tests(),
        chart_switch::tests(),
        large_import::tests(),
    ]
    .into_iter()
    .flatten()
    .map(Test::alone)
    .collect()
}

/// Prints mqctl's time as a multiple of the reference time.
fn figure(what: &str, goal: f64, seconds: f64, reference: f64) {
    println!(
        "\nfigure\t{what}\t{goal}\t{:.2}\tmqctl {seconds:.1} s, reference {reference:.1} s",
        seconds / reference
    );
}
