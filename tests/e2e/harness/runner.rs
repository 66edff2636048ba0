//! Hands the tests to `libtest-mimic`, in an order that keeps all cores busy.

use std::process::ExitCode;
use std::sync::{PoisonError, RwLock};
use std::time::Instant;

use libtest_mimic::{Arguments, Completion, Trial};

use super::{environment, namespace};

/// A test waits for pods much of its time, so two cores serve this many at once.
const THREADS: usize = 4;

/// All running tests share this lock, except for one that runs alone.
static CLUSTER: RwLock<()> = RwLock::new(());

/// One test. It panics on failure.
pub(crate) struct Test {
    name: String,
    is_long: bool,
    runs_alone: bool,
    /// What this cluster lacks for the test.
    lacks: Option<String>,
    body: Box<dyn FnOnce() + Send>,
}

impl Test {
    pub(crate) fn new(name: impl Into<String>, body: impl FnOnce() + Send + 'static) -> Self {
        Self {
            name: name.into(),
            is_long: false,
            runs_alone: false,
            lacks: None,
            body: Box::new(body),
        }
    }

    /// Runs the test only with `--include-ignored`, as `tests/run --all` does.
    pub(crate) fn long(self) -> Self {
        Self { is_long: true, ..self }
    }

    /// Runs no other test meanwhile, because this one measures times or changes the whole cluster.
    pub(crate) fn alone(self) -> Self {
        Self { runs_alone: true, ..self }
    }

    /// Reports the test as ignored, with what it needs, unless the cluster has that.
    pub(crate) fn needs(self, what: &str, is_there: bool) -> Self {
        if is_there { self } else { Self { lacks: Some(what.to_owned()), ..self } }
    }

    /// Needs a cluster of `tests/cluster/up` with this `--ip-family`.
    pub(crate) fn on_test_cluster(self, ip_family: &str) -> Self {
        let is_there = environment::ip_family().as_deref() == Some(ip_family);
        self.needs(&format!("tests/cluster/up --ip-family {ip_family}"), is_there)
    }

    /// Needs the image of this version of RabbitMQ.
    pub(crate) fn needs_version(self, version: &str) -> Self {
        self.needs(&format!("RabbitMQ {version}"), environment::has_version(version))
    }

    fn into_trial(self, subject: &str) -> Trial {
        let name = format!("{subject}::{}", self.name);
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
            Ok(Completion::Completed)
        });
        trial.with_ignored_flag(is_long)
    }
}

/// Runs the tests that the command line selects. Each subject is a folder, and the first part of
/// its tests' names.
pub(crate) fn run(subjects: Vec<(&str, Vec<Test>)>) -> ExitCode {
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

/// Spreads the tests of each subject evenly over the run, so that those which share a release
/// rarely need it at the same time. Tests that run alone come first, where they wait for nobody.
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
