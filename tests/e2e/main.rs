//! End-to-end tests with real Helm 3 and 4, kubectl, RabbitMQ and clients, on a real cluster.
//!
//! The suite exercises each mechanism once. Rather than repeating every test for each chart family,
//! RabbitMQ version, Helm version and the operator, it varies them from test to test. The
//! transcripts in `tests/it` cover every refusal and kill point.
//!
//! It takes the usual Rust test arguments: `cargo test --test e2e -- drill::` runs one directory,
//! and `--include-ignored` adds the long tests. `harness/environment.rs` lists the variables.

#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "tests are exempt from the production rules, and fail by panicking"
)]

mod applications;
#[path = "../../benches/cluster/mod.rs"]
mod benches;
mod broker;
#[path = "../canaries.rs"]
mod canaries;
mod chart;
mod comparison;
mod credentials;
mod definitions;
mod diagnosis;
mod discovery;
mod documentation;
mod drill;
mod families;
mod gitops;
mod harness;
#[path = "../hints.rs"]
mod hints;
mod lifecycle;
mod messages;
mod migrate;
mod operator;
mod pipelines;
#[path = "../program.rs"]
mod program;
mod recreation;
mod remote;
#[path = "../examples/shown.rs"]
mod shown;
mod upgrade;

fn main() -> std::process::ExitCode {
    harness::runner::run(vec![
        ("drill", drill::tests()),
        ("backup", drill::backup::tests()),
        ("applications", applications::tests()),
        ("migrate", migrate::tests()),
        ("families", families::tests()),
        ("discovery", discovery::tests()),
        ("upgrade", upgrade::tests()),
        ("lifecycle", lifecycle::tests()),
        ("remote", remote::tests()),
        ("comparison", comparison::tests()),
        ("chart", chart::tests()),
        ("operator", operator::tests()),
        ("credentials", credentials::tests()),
        ("documentation", documentation::tests()),
        ("diagnosis", diagnosis::tests()),
        ("definitions", definitions::tests()),
        ("recreation", recreation::tests()),
        ("messages", messages::tests()),
        ("broker", broker::tests()),
        ("pipelines", pipelines::tests()),
        ("gitops", gitops::tests()),
        ("soak", drill::soak::tests()),
        ("benches", benches::tests()),
    ])
}
