//! End to end: real Helm 3 and Helm 4, real kubectl, real RabbitMQ and real clients, on a real
//! cluster.
//!
//! The suite shows each mechanism once. Chart family, version of RabbitMQ, version of Helm and the
//! operator vary from test to test, instead of repeating a test for each of them. The transcripts
//! in `tests/it` have every refusal and every kill point.
//!
//! The arguments are those of any Rust test: `cargo test --test e2e -- drill::` runs one folder,
//! and `--include-ignored` adds the long tests. `harness/environment.rs` lists the variables.

#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test may do what the product must not, and ends by a panic that says why"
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
mod harness;
mod lifecycle;
mod messages;
mod migrate;
mod operator;
mod pipelines;
#[path = "../program.rs"]
mod program;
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
        ("comparison", comparison::tests()),
        ("chart", chart::tests()),
        ("operator", operator::tests()),
        ("credentials", credentials::tests()),
        ("documentation", documentation::tests()),
        ("diagnosis", diagnosis::tests()),
        ("definitions", definitions::tests()),
        ("messages", messages::tests()),
        ("broker", broker::tests()),
        ("pipelines", pipelines::tests()),
        ("soak", drill::soak::tests()),
        ("benches", benches::tests()),
    ])
}
