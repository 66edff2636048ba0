//! Runs the real binary with fake versions of helm and kubectl. All tests are one binary, which
//! links only once.
#![allow(
    clippy::disallowed_methods,
    reason = "tests are at their own doors: they make files and start the program"
)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]
#![allow(clippy::too_many_lines, reason = "an inline transcript is as long as its story")]
#![allow(
    clippy::needless_for_each,
    reason = "a short list of names reads better in front of what is done with them"
)]
#![allow(clippy::print_stdout, reason = "figures are for those who run the tests with --nocapture")]
#![allow(unreachable_pub, reason = "a test binary has no outside")]

mod applications;
mod backup;
mod bundle;
mod charts;
mod cli;
mod connect;
mod credentials;
mod ctl;
mod definitions;
mod discovery;
mod doctor;
mod documentation;
mod errors;
mod execute;
mod expose;
mod harness;
mod hazards;
mod init;
mod install;
mod lifecycle;
mod messages;
mod migrate;
mod plan;
mod profile;
mod recover;
mod repository;
mod security;
mod status;
mod upgrade;

#[path = "../canaries.rs"]
mod canaries;
#[path = "../program.rs"]
mod program;
#[path = "../examples/shown.rs"]
mod shown;
