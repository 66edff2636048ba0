//! Runs the real binary against a fake helm and kubectl. All tests share one binary, so there's
//! only one link step.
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
#![allow(clippy::too_many_lines, reason = "inline snapshots can be long")]
#![allow(
    clippy::needless_for_each,
    reason = "`for_each` reads better than a loop for a short list of names"
)]
#![allow(clippy::print_stdout, reason = "measurements are shown with --nocapture")]
#![allow(unreachable_pub, reason = "a test binary has no public API")]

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
mod fixtures;
mod formats;
mod harness;
mod init;
mod input;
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
#[path = "../hints.rs"]
mod hints;
#[path = "../program.rs"]
mod program;
#[path = "../examples/shown.rs"]
mod shown;
