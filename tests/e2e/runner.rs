//! The test runner: runs several tests in parallel, prints their duration, and lists skipped tests.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Instant;

use crate::{cluster, environment};

/// One test. It panics on failure.
pub(crate) struct Test {
    pub(crate) name: String,
    /// Runs only in the long matrix.
    pub(crate) long: bool,
    /// Runs without parallel tests, because it measures times or changes the whole cluster.
    alone: bool,
    /// Runs only on a cluster of `tests/cluster/up` with this `--ip-family`.
    ip_family: Option<&'static str>,
    /// Runs only if `tests/cluster/env` has set this variable.
    needs: Option<&'static str>,
    body: Box<dyn Fn() + Send + Sync>,
}

impl Test {
    pub(crate) fn new(name: impl Into<String>, body: impl Fn() + Send + Sync + 'static) -> Self {
        Self { name: name.into(), long: false, alone: false, ip_family: None, needs: None, body: Box::new(body) }
    }

    /// Leaves the test out, and says so, if this environment variable is not set.
    pub(crate) fn needs(self, variable: &'static str) -> Self {
        Self { needs: Some(variable), ..self }
    }

    pub(crate) fn long(mut self) -> Self {
        self.long = true;
        self
    }

    pub(crate) fn on_test_cluster(mut self, ip_family: &'static str) -> Self {
        self.ip_family = Some(ip_family);
        self
    }

    pub(crate) fn alone(mut self) -> Self {
        self.alone = true;
        self
    }
}

/// The arguments of the command line.
struct Asked {
    list: bool,
    words: Vec<String>,
}

fn asked() -> Asked {
    let mut asked = Asked { list: false, words: Vec::new() };
    for argument in std::env::args().skip(1) {
        match argument.as_str() {
            "--list" => asked.list = true,
            // Nothing is captured here.
            "--nocapture" | "--no-capture" => {}
            flag if flag.starts_with('-') => panic!("`{flag}`: the end-to-end suite knows --list and parts of names"),
            word => asked.words.push(word.to_owned()),
        }
    }
    asked
}

/// Runs the selected tests. Returns exit code 101 after a failure, as Cargo expects.
pub(crate) fn main(tests: Vec<Test>) -> ExitCode {
    let asked = asked();
    if asked.list {
        for test in &tests {
            println!("{}{}", test.name, if test.long { "   (MQCTL_E2E_ALL=1)" } else { "" });
        }
        return ExitCode::SUCCESS;
    }
    // A test that is named runs, long or not.
    let wanted = |t: &Test| asked.words.iter().any(|w| t.name.contains(w.as_str()));
    let all = environment::all();
    let (chosen, left_out): (Vec<Test>, Vec<Test>) =
        tests.into_iter().partition(|t| if asked.words.is_empty() { all || !t.long } else { wanted(t) });
    assert!(!chosen.is_empty(), "no end-to-end test has one of {:?} in its name", asked.words);
    let fits = |test: &Test| test.ip_family.is_none() || test.ip_family == environment::ip_family().as_deref();
    let (chosen, elsewhere): (Vec<Test>, Vec<Test>) = chosen.into_iter().partition(fits);
    for test in elsewhere {
        println!(
            "left out, as it needs `tests/cluster/up --ip-family {}`: {}",
            test.ip_family.unwrap_or_default(),
            test.name
        );
    }
    let lacks = |test: &Test| test.needs.filter(|variable| std::env::var_os(variable).is_none());
    let (chosen, impossible): (Vec<Test>, Vec<Test>) = chosen.into_iter().partition(|test| lacks(test).is_none());
    for test in impossible {
        println!("left out, as it needs {}: {}", test.needs.unwrap_or_default(), test.name);
    }
    assert!(!chosen.is_empty(), "none of these tests can run on this cluster");
    environment::check();
    let (passed, chosen): (Vec<Test>, Vec<Test>) = {
        let names = passed_before();
        chosen.into_iter().partition(|test| names.contains(&test.name))
    };
    println!("{} end-to-end tests, {} at once", chosen.len(), environment::threads());
    if !passed.is_empty() {
        println!("passed in an earlier run, and not run again: {}", names(&passed));
    }
    if asked.words.is_empty() && !left_out.is_empty() {
        println!("left out, as MQCTL_E2E_ALL is not 1: {}", names(&left_out));
    }
    run(chosen)
}

fn names(tests: &[Test]) -> String {
    tests.iter().map(|test| test.name.as_str()).collect::<Vec<_>>().join(", ")
}

/// Reads one line per test: name, seconds and measurements, separated by tabs.
fn passed_before() -> Vec<String> {
    let text = environment::passed().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
    text.lines().filter_map(|line| line.split('\t').next()).map(str::to_owned).collect()
}

fn remember(name: &str, seconds: f64, figures: &[String]) {
    let Some(path) = environment::passed() else { return };
    let file = File::options().create(true).append(true).open(&path);
    let line = format!("{name}\t{seconds:.0}\t{}", figures.join("; "));
    file.and_then(|mut file| writeln!(file, "{line}")).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
}

thread_local! {
    /// The measurements of the test in this thread.
    static FIGURES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Prints a measurement and saves it with the name of the test, for `benches/matrix`.
pub(crate) fn figure(text: String) {
    println!("       {text}");
    FIGURES.with_borrow_mut(|figures| figures.push(text));
}

fn run(tests: Vec<Test>) -> ExitCode {
    let begun = Instant::now();
    let count = tests.len();
    let failed = Mutex::new(Vec::new());
    let (alone, beside): (Vec<Test>, Vec<Test>) = tests.into_iter().partition(|test| test.alone);
    for (tests, threads) in [(alone, 1), (beside, environment::threads())] {
        let queue = Mutex::new(VecDeque::from(tests));
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| work(&queue, &failed));
            }
        });
    }
    let failed = failed.into_inner().expect("no worker dies");
    cluster::until_all_are_gone();
    let seconds = begun.elapsed().as_secs();
    println!("end to end: {} passed, {} failed, {seconds} s", count - failed.len(), failed.len());
    for name in &failed {
        println!("  FAILED {name}");
    }
    if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(101) }
}

fn work(queue: &Mutex<VecDeque<Test>>, failed: &Mutex<Vec<String>>) {
    loop {
        let next = queue.lock().expect("no worker dies").pop_front();
        let Some(test) = next else { return };
        let begun = Instant::now();
        let figures = passes(&test);
        let (verdict, seconds) = (if figures.is_some() { "ok" } else { "FAILED" }, begun.elapsed().as_secs_f64());
        println!("{verdict:<6} {:<58} {seconds:>6.1} s", test.name);
        match figures {
            Some(figures) => remember(&test.name, seconds, &figures),
            None => failed.lock().expect("no worker dies").push(test.name),
        }
    }
}

/// Runs the test in a separate thread, so that panic messages begin with its name. Returns its measurements if it
/// passes.
fn passes(test: &Test) -> Option<Vec<String>> {
    let run = || catch_unwind(AssertUnwindSafe(&test.body)).ok().map(|()| FIGURES.take());
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(test.name.clone());
        thread.spawn_scoped(scope, run).expect("a thread").join().ok().flatten()
    })
}
