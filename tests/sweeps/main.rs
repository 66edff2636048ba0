//! Transcripts that try every command in every state, which takes thousands of runs.
#![allow(
    clippy::disallowed_methods,
    reason = "tests do their own I/O: they create files and run the binary"
)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests fail by panicking"
)]
#![allow(
    clippy::needless_for_each,
    reason = "`for_each` reads better than a loop for a short list of names"
)]
#![allow(clippy::print_stdout, reason = "a failed test shows what it printed")]
#![allow(unreachable_pub, reason = "a test binary has no public API")]

mod by_hand;
mod calls;
mod commands;
mod connection;
mod dry_runs;
mod failed_reads;
mod hazards;
mod interruptions;
mod left_behind;
mod losses;
mod pairs;
mod second_runs;
mod states;
mod ways_out;

#[expect(dead_code, reason = "the other transcripts use the rest")]
#[path = "../it/fixtures/mod.rs"]
mod fixtures;
#[expect(dead_code, reason = "the other transcripts use the rest")]
#[path = "../it/harness/mod.rs"]
mod harness;
#[path = "../hints.rs"]
mod hints;
#[path = "../program.rs"]
mod program;
