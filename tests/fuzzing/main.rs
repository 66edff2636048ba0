//! Fuzzes everything that mqctl reads from outside: profiles, logs, backup manifests, and JSON from
//! kubectl, Helm and the brokers. Build and run it with `tests/fuzz INPUTS`.
//!
//! Each reader gets real samples with mutated bytes, lines, words or JSON values. It must not
//! panic, take more than a second, or return an inconsistent result. A failing input is written to
//! a file. Add that file to `tests/fuzzing/corpus/READER`, which is replayed first on every run.

#![allow(
    clippy::disallowed_methods,
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "tests are exempt from the production rules, and fail by panicking"
)]

mod journal;
mod mutate;
mod readers;
mod untrusted;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use mutate::Mutator;
use readers::{READERS, Reader};

const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fuzzing");

/// Longer than any real input takes, even on a busy machine.
const SLOW: Duration = Duration::from_secs(1);

/// How many inputs a thread generates before checking whether it's done.
const BATCH: usize = 100;

fn main() -> ExitCode {
    let argument = std::env::args().nth(1).unwrap_or_else(|| "30000".to_owned());
    let Ok(inputs) = argument.replace(['_', ','], "").parse::<usize>() else {
        println!("`{argument}` is not a valid number of inputs");
        return ExitCode::from(64);
    };
    let only = std::env::args().nth(2);
    let readers: Vec<&Reader> = READERS
        .iter()
        .filter(|reader| only.as_ref().is_none_or(|name| name == reader.name))
        .collect();
    if readers.is_empty() {
        println!("the readers are {}", READERS.map(|reader| reader.name).join(", "));
        return ExitCode::from(64);
    }

    let seed = std::env::var("MQCTL_FUZZ_SEED").ok().and_then(|text| text.parse().ok());
    let seed = seed.unwrap_or_else(|| fastrand::u64(..));
    println!("MQCTL_FUZZ_SEED={seed} reproduces these inputs");
    std::panic::set_hook(Box::new(|_| {}));

    let mut code = ExitCode::SUCCESS;
    for reader in readers {
        if !Run::new(reader, inputs / reader.share, seed).passes() {
            code = ExitCode::FAILURE;
        }
    }
    code
}

/// One reader and all its inputs.
struct Run {
    reader: &'static Reader,
    inputs: usize,
    seed: u64,
    seeds: Vec<Vec<u8>>,
    made: AtomicUsize,
    accepted: AtomicUsize,
    broken: AtomicBool,
    found: Mutex<Vec<(String, Vec<u8>)>>,
}

impl Run {
    fn new(reader: &'static Reader, inputs: usize, seed: u64) -> Self {
        let (made, accepted) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let (broken, found) = (AtomicBool::new(false), Mutex::default());
        Self { reader, inputs, seed, seeds: seeds(reader), made, accepted, broken, found }
    }

    /// Runs the corpus, then the generated inputs, and reports the count, the speed and any
    /// failures.
    fn passes(&self) -> bool {
        self.seeds.iter().for_each(|input| self.read(input));
        let begun = Instant::now();
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| self.work());
            }
        });
        let (made, seconds) = (self.made.load(Ordering::SeqCst), begun.elapsed().as_secs_f64());
        let name = self.reader.name;
        let percent = self.accepted.load(Ordering::SeqCst) * 100 / (made + self.seeds.len()).max(1);
        #[expect(clippy::cast_precision_loss, reason = "only used for display")]
        let speed = made as f64 / seconds.max(0.001);
        println!(
            "{name:<9} {made:>9} inputs in {seconds:>6.1} s on {threads} threads: {speed:>7.0}/s, {percent} % accepted"
        );
        self.report()
    }

    fn work(&self) {
        loop {
            let first = self.made.fetch_add(BATCH, Ordering::SeqCst);
            if first + BATCH > self.inputs || self.broken.load(Ordering::SeqCst) {
                break;
            }

            // Seeding each batch makes the inputs independent of the threads' number and timing.
            let seed = self.seed.wrapping_add(first as u64);
            let mut mutator = Mutator::new(seed, &self.seeds, self.reader.words);
            for _ in 0..BATCH {
                self.read(&mutator.next());
            }
        }
        self.made.fetch_sub(BATCH, Ordering::SeqCst);
    }

    fn read(&self, input: &[u8]) {
        let begun = Instant::now();
        let read = catch_unwind(AssertUnwindSafe(|| (self.reader.read)(input)));
        let complaint = match read {
            Ok(accepted) => {
                self.accepted.fetch_add(usize::from(accepted), Ordering::Relaxed);
                // Measure twice, because a busy machine can stall any thread once.
                let slow = begun.elapsed() > SLOW && self.is_slow(input);
                slow.then(|| format!("takes more than {} s", SLOW.as_secs()))
            }
            Err(panic) => Some(words(panic.as_ref())),
        };
        if let Some(complaint) = complaint {
            let mut found = self.found.lock().unwrap();
            found.push((complaint, input.to_vec()));
            self.broken.store(found.len() > 20, Ordering::SeqCst);
        }
    }

    fn is_slow(&self, input: &[u8]) -> bool {
        let begun = Instant::now();
        (self.reader.read)(input);
        begun.elapsed() > SLOW
    }

    fn report(&self) -> bool {
        let found = self.found.lock().unwrap();
        for (number, (complaint, input)) in found.iter().enumerate() {
            let dir = Path::new(HERE).join("../../target/fuzz-found");
            std::fs::create_dir_all(&dir).unwrap();
            let file = dir.join(format!("{}-{number}", self.reader.name));
            std::fs::write(&file, input).unwrap();
            println!("  {complaint}\n    {}", file.display());
        }
        found.is_empty()
    }
}

fn words(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}

/// The reader's own samples, plus every input that ever broke it.
fn seeds(reader: &Reader) -> Vec<Vec<u8>> {
    let dir = Path::new(HERE).join("corpus").join(reader.name);
    let mut files: Vec<PathBuf> =
        std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let corpus = files.iter().map(|file| std::fs::read(file).unwrap());
    reader.texts.iter().map(|text| text.as_bytes().to_vec()).chain(corpus).collect()
}
