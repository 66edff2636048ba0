//! The soak test runs drill faults, lost nodes, reinstalls, bad changes, commands and kills in
//! random order. Start it with `tests/soak`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::json;

use super::advice::shell;
use super::faults::{self, Fault, SOAKED};
use super::ledger::Loss;
use super::release::Release;
use super::{backup, remedies};
use crate::harness::kills::STEP;
use crate::harness::runner::Test;
use crate::harness::running::{Running, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::World;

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
/// Lines for rabbitmq.conf. The first keeps a broker from booting, and the second locks clients out.
const BAD_SETTINGS: [&str; 2] = ["consumer_timeout = 30m", "proxy_protocol = true"];

/// One disruption to the release.
enum Round {
    Fault(Fault),
    Command(&'static str),
    /// Takes a backup under traffic, then restores it over the release.
    Restore,
    /// Deletes the release, then installs it on the volumes that it left.
    Reinstall,
    /// Tries to roll out each of the bad settings.
    BadChanges,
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

    // These come first, so that even a run on a slow machine includes them.
    let mut deck = Round::essentials(setup);
    random.shuffle(&mut deck);

    while Instant::now() < end {
        let mut release = Release::install(setup, "soak");
        let mut sequence = Vec::new();
        while Instant::now() < end {
            if deck.is_empty() {
                deck = Round::shuffled_deck(setup, &mut random);
            }
            let round = deck.pop().expect("a round");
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
    fn essentials(setup: Setup) -> Vec<Self> {
        vec![Self::Fault(faults::lost_node(setup)), Self::Reinstall, Self::BadChanges]
    }

    /// Returns rounds of every kind. The same seed always gives the same rounds.
    fn shuffled_deck(setup: Setup, random: &mut Rng) -> Vec<Self> {
        let command = |random: &mut Rng| random.choice(COMMANDS).expect("a command");
        let mut rows = faults::all();
        rows.retain(|row| row.setup == setup && row.leaves_whole && row.remedy.is_none());

        let mut deck = Self::essentials(setup);
        deck.extend([Self::Restore, Self::Command(command(random))]);

        // Faults and kills vary the most, so they get more turns.
        for _ in 0..3 {
            deck.push(Self::Fault(*random.choice(&rows).expect("a row for this setup")));
            deck.push(Self::Killed {
                command: command(random),
                seconds: random.u64(1..=LATEST_KILL),
                next: random.bool().then(|| command(random)),
            });
        }

        random.shuffle(&mut deck);
        deck
    }

    fn describe(&self) -> String {
        match self {
            Self::Fault(fault) => format!("fault: {}", fault.name),
            Self::Restore => "backup and restore".to_owned(),
            Self::Reinstall => "delete and reinstall".to_owned(),
            Self::BadChanges => "bad changes".to_owned(),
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
        match *self {
            Self::Fault(ref fault) => release.drill(fault),
            Self::Restore => backup::round_trip(release),
            Self::Reinstall => without_loss(release, reinstall),
            Self::BadChanges => without_loss(release, |release| {
                for setting in BAD_SETTINGS {
                    try_bad_setting(release, setting);
                }
            }),
            Self::Command(command) => {
                without_loss(release, |release| type_command(release, command, STEP))
            }
            Self::Killed { command, seconds, next } => without_loss(release, |release| {
                type_command(release, command, Duration::from_secs(seconds));
                if let Some(next) = next {
                    type_command(release, next, STEP);
                }
            }),
        }
    }
}

fn without_loss(release: &mut Release, disturb: impl FnOnce(&mut Release)) -> Vec<String> {
    release.under_traffic(&Loss::default(), |release| {
        disturb(release);
        Vec::new()
    })
}

/// The release has to come back without any help from `doctor`.
fn reinstall(release: &mut Release) {
    remedies::run(release, "mqctl delete mq");
    assert_eq!(release.world.releases(), [], "Helm still has the release");

    remedies::run(release, "mqctl install mq");
    release.world.assert_healthy();
}

/// mqctl must either refuse the setting, or roll it back before it reaches a second broker.
fn try_bad_setting(release: &mut Release, setting: &str) {
    const UPGRADE: &str = "mqctl upgrade mq";

    let world = &mut release.world;
    let working = world.profile.clone();
    let before = world.namespace.pods();

    world.set_field("/configuration", json!(setting));
    // With `--confirm`, the user would accept that the change turns clients away.
    let ran = World::run(shell(world, UPGRADE).env_remove("MQCTL_CONFIRM"));
    release.advised.record(UPGRADE, &ran);
    assert!(matches!(ran.code, Some(64 | 65 | 78)), "`{setting}`: {}", ran.summary());

    // A rollout starts with the last broker.
    let is_rolled_back = ran.stderr.contains("all brokers are ready again");
    let spared = world.brokers().len() - usize::from(is_rolled_back);
    assert_eq!(world.namespace.pods()[..spared], before[..spared], "`{setting}` restarted brokers");

    // Reverting the profile is all that's left to do.
    world.profile = working;
    world.write_profile();
    world.assert_healthy();
    remedies::run(release, "mqctl plan mq --detailed-exitcode");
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
