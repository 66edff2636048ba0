//! End to end: real helm 3 and helm 4, real kubectl, real RabbitMQ, on a real cluster.
//!
//! `KUBECONFIG` and `kubectl` on PATH say where; `MQCTL_E2E_HELM3` and `MQCTL_E2E_HELM4` are the two programs;
//! `MQCTL_E2E_IMAGE` is the repository of the images (default `rabbitmq`). `MQCTL_E2E_ALL=1` adds the long tests.
//! They cover each scenario on the version and the chart where it is hardest. Every version and every chart family is part of
//! several scenarios, but not of all: all pairs would take a day.
//! `MQCTL_E2E_PASSED=FILE` keeps the names of tests that have passed, which are not run again.
//! What is missing is said in a sentence, and the suite fails. `RUST_TEST_THREADS` tests run at once (default 2).
//!
//! `cargo test --test e2e -- journey` runs the tests with `journey` in their name; `-- --list` names them all.

#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test may do what the product must not, and ends by a panic that says why"
)]

mod adopt;
mod amqp;
mod api_proxy;
mod bundle;
#[path = "../canaries.rs"]
mod canaries;
mod canary;
mod causes;
mod chart_features;
mod classic_queues;
mod cluster;
mod comment_api;
mod consent;
mod definitions;
mod deprecated;
mod dialect_life;
mod dialects;
mod doctor;
mod drift;
mod endpoints;
mod environment;
mod evidence;
mod export;
mod expose;
mod family;
mod first_use;
mod force_boot_restarts;
mod from_release;
mod healthy;
mod init;
mod interrupted;
mod ip_families;
mod journey;
mod killed;
mod lock;
mod logs;
mod lost;
mod makefile;
mod migrate;
mod migrate_charts;
mod migrate_load;
mod objects;
mod operator;
mod outages;
mod pipeline_runners;
mod pipelines;
mod processes;
#[path = "../program.rs"]
mod program;
mod promises;
mod queues;
mod rebuild;
mod recover;
mod recover_killed;
mod recover_time;
mod refusals;
mod repair;
mod rotate;
mod runner;
mod running;
mod scale;
#[path = "../examples/scripts.rs"]
mod scripts;
mod secret_values;
#[path = "../examples/shown.rs"]
mod shown;
mod status;
mod stop_start;
mod strict;
mod strict_rules;
mod taken_over;
mod terminal;
mod tls;
mod tour;
mod unpermitted;
mod unready;
mod upgrade;
mod upgrade_repairs;
mod users;
mod watch;
mod whole_life;
mod wizard;
mod world;

use runner::Test;

fn main() -> std::process::ExitCode {
    let mut tests = Vec::new();
    tests.extend(whole_life::tests());
    tests.extend(journey::tests());
    tests.extend(first_use::tests());
    tests.extend(init::tests());
    tests.extend(tls::tests());
    tests.extend(killed::tests());
    tests.extend(interrupted::tests());
    tests.extend(lock::tests());
    tests.extend(status::tests());
    tests.extend(stop_start::tests());
    tests.extend(scale::tests());
    tests.extend(promises::tests());
    tests.extend(canary::tests());
    tests.extend(unready::tests());
    tests.extend(upgrade::tests());
    tests.extend(drift::tests());
    tests.extend(definitions::tests());
    tests.extend(consent::tests());
    tests.extend(pipelines::tests());
    tests.extend(pipeline_runners::tests());
    tests.extend(rotate::tests());
    tests.extend(users::tests());
    tests.extend(adopt::tests());
    tests.extend(refusals::tests());
    tests.extend(operator::tests());
    tests.extend(outages::tests());
    tests.extend(unpermitted::tests());
    tests.extend(expose::tests());
    tests.extend(export::tests());
    tests.extend(strict::tests());
    tests.extend(ip_families::tests());
    tests.extend(chart_features::tests());
    tests.extend(logs::tests());
    tests.extend(evidence::tests());
    tests.extend(doctor::tests());
    tests.extend(causes::tests());
    tests.extend(deprecated::tests());
    tests.extend(bundle::tests());
    tests.extend(healthy::tests());
    tests.extend(recover::tests());
    tests.extend(recover_killed::tests());
    tests.extend(recover_time::tests());
    tests.extend(lost::tests());
    tests.extend(queues::tests());
    tests.extend(rebuild::tests());
    tests.extend(wizard::tests());
    tests.extend(dialects::tests());
    tests.extend(dialect_life::tests());
    tests.extend(force_boot_restarts::tests());
    tests.extend(from_release::tests());
    tests.extend(secret_values::tests());
    tests.extend(taken_over::tests());
    tests.extend(repair::tests());
    tests.extend(upgrade_repairs::tests());
    tests.extend(migrate::tests());
    tests.extend(migrate_charts::tests());
    tests.extend(tour::tests());
    tests.extend(makefile::tests());
    // The long ones first: the end of the run is not one core waiting for one test.
    tests.sort_by_key(|test: &Test| !test.long);
    runner::main(tests)
}
