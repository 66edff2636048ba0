//! The soak test runs drill faults, commands and kills in random order. Start it with `tests/soak`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::json;

use super::advice::shell;
use super::backup;
use super::faults::{self, Fault, SOAKED};
use super::ledger::Loss;
use super::release::Release;
use crate::harness::kills::STEP;
use crate::harness::runner::Test;
use crate::harness::running::{Running, becomes};
use crate::harness::setup::Setup;

/// Everyday commands. None of them may lose anything.
const COMMANDS: [&str; 11] = [
    "mqctl backup create mq --repository backups",
    "mqctl backup create mq --repository backups --cold",
    "mqctl restart mq",
    "mqctl stop mq",
    "mqctl start mq",
    "mqctl upgrade mq",
    "mqctl credentials rotate mq",
    "mqctl credentials rotate mq --cookie",
    "mqctl delete mq",
    "mqctl install mq",
    "mqctl recover mq --strategy auto",
];
/// Most commands make their first changes within this many seconds.
const LATEST_KILL: u64 = 30;

/// One disruption to the release.
enum Round {
    Fault(Fault),
    Command(&'static str),
    /// Takes a backup under traffic, then restores it over the release.
    Restore,
    /// Kills a command after a few seconds. People rarely rerun the same one afterward.
    Killed {
        command: &'static str,
        seconds: u64,
        next: Option<&'static str>,
    },
}

/// Returns one test for each kind of release, if `MQCTL_SOAK_MINUTES` and `MQCTL_SOAK_SEED` are
/// set.
pub(crate) fn tests() -> Vec<Test> {
    let number =
        |variable| std::env::var(variable).ok().map(|text| text.parse::<u64>().expect(variable));
    let Some((minutes, seed)) = number("MQCTL_SOAK_MINUTES").zip(number("MQCTL_SOAK_SEED")) else {
        return Vec::new();
    };

    let mut seeds = Rng::with_seed(seed);
    let test = |(name, setup): (&'static str, Setup)| {
        let random = seeds.fork();
        Test::new(name, move || soak(name, setup, random, Duration::from_secs(minutes * 60)))
    };
    SOAKED.map(test).into()
}

/// Continues with a new release after a failure, so that one run can find several.
fn soak(name: &str, setup: Setup, mut random: Rng, duration: Duration) {
    let end = Instant::now() + duration;
    let mut failures = Vec::new();

    while Instant::now() < end {
        let mut release = Release::install(setup, "soak");
        let mut sequence = Vec::new();
        while Instant::now() < end {
            let round = Round::draw(setup, &mut random);
            println!("       {name}: {}", round.describe());
            sequence.push(round.describe());

            let broken = catch_unwind(AssertUnwindSafe(|| round.play(&mut release)));
            let broken =
                broken.unwrap_or_else(|_| vec!["a check failed; see its message above".to_owned()]);
            if !broken.is_empty() {
                let failure = format!("after\n  {}\n{}", sequence.join("\n  "), broken.join("\n"));
                println!("FAILED {name} {failure}\n{}", release.transcript());
                failures.push(failure);
                break;
            }
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

impl Round {
    /// Uses nothing but the seed, so that a seed always gives the same rounds.
    fn draw(setup: Setup, random: &mut Rng) -> Self {
        let command = |random: &mut Rng| random.choice(COMMANDS).expect("a command");
        match random.u8(0..6) {
            0 | 1 => {
                let fits = |fault: &Fault| {
                    fault.setup == setup && fault.leaves_whole && fault.remedy.is_none()
                };
                let faults: Vec<Fault> = faults::all().into_iter().filter(fits).collect();
                Self::Fault(random.choice(faults).expect("the drill has rows for this setup"))
            }
            2 => Self::Command(command(random)),
            3 => Self::Restore,
            _ => Self::Killed {
                command: command(random),
                seconds: random.u64(1..=LATEST_KILL),
                next: random.bool().then(|| command(random)),
            },
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Fault(fault) => format!("fault: {}", fault.name),
            Self::Restore => "backup and restore".to_owned(),
            Self::Command(command) => (*command).to_owned(),
            Self::Killed { command, seconds, next } => {
                format!(
                    "{command}, killed after {seconds} s, then {}",
                    next.unwrap_or("doctor's advice")
                )
            }
        }
    }

    /// Returns the broken promises.
    fn play(&self, release: &mut Release) -> Vec<String> {
        let commands = match *self {
            Self::Fault(ref fault) => return release.drill(fault),
            Self::Restore => return backup::round_trip(release),
            Self::Command(command) => vec![(command, STEP)],
            Self::Killed { command, seconds, next } => [(command, Duration::from_secs(seconds))]
                .into_iter()
                .chain(next.map(|next| (next, STEP)))
                .collect(),
        };

        release.under_traffic(&Loss::default(), |release| {
            for (command, limit) in commands {
                type_command(release, command, limit);
            }
            Vec::new()
        })
    }
}

/// Runs a command, and kills it after the limit. The command may refuse.
fn type_command(release: &mut Release, command: &str, limit: Duration) {
    let world = &mut release.world;
    if command.starts_with("mqctl upgrade") {
        // A new annotation restarts all brokers.
        let last =
            world.profile["values"]["podAnnotations"]["soak/upgrade"].as_str().unwrap_or_default();
        world.set_field("/values/podAnnotations", json!({"soak/upgrade": format!("{last}x")}));
    }

    let mut run = Running::start(&mut shell(world, command));
    if !becomes(limit, || run.status().is_some()) {
        run.signal("KILL");
    }
    release.advised.record(command, &run.wait(STEP));
}
