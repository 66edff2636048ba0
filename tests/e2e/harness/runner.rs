//! Hands the tests to `libtest-mimic`, in an order that keeps all cores busy.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::{PoisonError, RwLock};
use std::time::Instant;

use libtest_mimic::{Arguments, Completion, Trial};

use super::setup::Setup;
use super::shards::{self, Job};
use super::{environment, namespace, times};

/// Tests spend much of their time waiting for pods, so two cores can run this many in parallel.
const THREADS: usize = 4;

/// The seconds that a shard budgets for a step, a core test and a long test when there's no
/// recorded time.
const USUAL_STEP: u64 = 120;
const USUAL_TEST: u64 = 120;
const USUAL_LONG_TEST: u64 = 300;

/// All running tests share this lock, except for one that runs alone.
static CLUSTER: RwLock<()> = RwLock::new(());

/// One test. It panics on failure.
pub(crate) struct Test {
    name: String,
    is_long: bool,
    runs_alone: bool,
    /// Tests with the same setup run in the same shard.
    setup: Option<String>,
    /// What the test needs that this cluster doesn't have.
    lacks: Option<String>,
    body: Box<dyn FnOnce() + Send>,
}

impl Test {
    pub(crate) fn new(name: impl Into<String>, body: impl FnOnce() + Send + 'static) -> Self {
        Self {
            name: name.into(),
            is_long: false,
            runs_alone: false,
            setup: None,
            lacks: None,
            body: Box::new(body),
        }
    }

    /// Runs the test only with `--include-ignored`, as `tests/run --all` does.
    pub(crate) fn long(self) -> Self {
        Self { is_long: true, ..self }
    }

    /// Runs the test by itself, because it measures timing or changes the whole cluster.
    pub(crate) fn alone(self) -> Self {
        Self { runs_alone: true, ..self }
    }

    /// Keeps the test in the same shard as others that can reuse its release.
    pub(crate) fn sharing(self, setup: Setup) -> Self {
        Self { setup: Some(format!("{setup:?}")), ..self }
    }

    /// If the cluster doesn't meet this requirement, reports the test as ignored and says why.
    pub(crate) fn needs(self, what: &str, is_there: bool) -> Self {
        if is_there { self } else { Self { lacks: Some(what.to_owned()), ..self } }
    }

    /// Requires a cluster created by `tests/cluster/up` with this `--ip-family`.
    pub(crate) fn on_test_cluster(self, ip_family: &str) -> Self {
        let is_there = environment::ip_family().as_deref() == Some(ip_family);
        self.needs(&format!("tests/cluster/up --ip-family {ip_family}"), is_there)
    }

    /// Requires the image for this RabbitMQ version.
    pub(crate) fn needs_version(self, version: &str) -> Self {
        self.needs(&format!("RabbitMQ {version}"), environment::has_version(version))
    }

    fn full_name(&self, subject: &str) -> String {
        format!("{subject}::{}", self.name)
    }

    fn into_trial(self, subject: &str) -> Trial {
        let name = self.full_name(subject);
        let is_long = self.is_long;

        let trial = Trial::ignorable_test(name.clone(), move || {
            if let Some(what) = self.lacks {
                return Ok(Completion::ignored_with(format!("needs {what}")));
            }

            let _alone =
                self.runs_alone.then(|| CLUSTER.write().unwrap_or_else(PoisonError::into_inner));
            let _shared =
                (!self.runs_alone).then(|| CLUSTER.read().unwrap_or_else(PoisonError::into_inner));
            let begun = Instant::now();
            (self.body)();
            println!("{:>6} s {name}", begun.elapsed().as_secs());
            times::record(&name, begun.elapsed());
            Ok(Completion::Completed)
        });
        trial.with_ignored_flag(is_long)
    }
}

/// Runs the tests selected on the command line. Each subject is a directory, and prefixes its
/// tests' names.
pub(crate) fn run(mut subjects: Vec<(&str, Vec<Test>)>) -> ExitCode {
    if let Some(shard) = environment::shard() {
        let names = names_in_shard(&subjects, shard);

        // `tests/run` calls this first to find out which of its steps to run.
        if std::env::args().any(|argument| argument == "--list-shard") {
            println!("{}", Vec::from_iter(names).join("\n"));
            return ExitCode::SUCCESS;
        }
        for (subject, tests) in &mut subjects {
            tests.retain(|test| names.contains(&test.full_name(subject)));
        }
    }

    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(THREADS);
    if arguments.list {
        return libtest_mimic::run(&arguments, interleave(subjects)).exit_code();
    }

    environment::check();
    let conclusion = libtest_mimic::run(&arguments, interleave(subjects));
    namespace::until_all_are_gone();
    conclusion.exit_code()
}

/// Returns the names of the tests in shard `number` of `count`, and its steps as `step::NAME`.
fn names_in_shard(
    subjects: &[(&str, Vec<Test>)],
    (number, count): (usize, usize),
) -> BTreeSet<String> {
    let known = times::known();
    let seconds = |name: &str, usual: u64| known.get(name).copied().unwrap_or(usual).max(1);

    let mut jobs = Vec::new();
    for step in environment::steps() {
        let name = format!("step::{step}");
        jobs.push(Job { cost: seconds(&name, USUAL_STEP), setup: None, name });
    }

    for (subject, tests) in subjects {
        for test in tests {
            let name = test.full_name(subject);
            let took = seconds(&name, if test.is_long { USUAL_LONG_TEST } else { USUAL_TEST });
            let cost = if test.runs_alone { took } else { took.div_ceil(THREADS as u64) };
            jobs.push(Job { name, setup: test.setup.clone(), cost });
        }
    }

    shards::split(jobs, count).swap_remove(number - 1).into_iter().collect()
}

/// Spreads each subject's tests evenly over the run, so that tests that share a release rarely need
/// it at the same time. Tests that run alone go first, when there's nothing to wait for.
fn interleave(subjects: Vec<(&str, Vec<Test>)>) -> Vec<Trial> {
    let mut placed = Vec::new();
    for (subject, tests) in subjects {
        let count = tests.len();
        for (index, test) in tests.into_iter().enumerate() {
            let place = if test.runs_alone { 0 } else { 1 + index * 1000 / count };
            placed.push((place, test.into_trial(subject)));
        }
    }

    placed.sort_by_key(|(place, _)| *place);
    placed.into_iter().map(|(_, trial)| trial).collect()
}
