//! The soak test runs drill faults, lost nodes, reinstalls, bad changes, Helm by hand, commands and
//! kills in random order, and ends with a partition. Start it with `tests/soak`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::{Value, json};

use super::advice::shell;
use super::faults::{self, Fault, SOAKED};
use super::ledger::Loss;
use super::release::Release;
use super::{backup, partitions, remedies};
use crate::harness::kills::STEP;
use crate::harness::runner::Test;
use crate::harness::running::{RunResult, Running, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::World;
use crate::upgrade::other_revisions::{fail_revision, helm_upgrade, service_annotation};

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
const UPGRADE: &str = "mqctl upgrade mq";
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
    /// Makes two hotfixes with plain Helm. The user keeps one and undoes the other.
    Hotfixes,
    /// A plain Helm upgrade fails after it has changed the Service.
    FailedRevision,
    /// Gives up on two brokers that are only cut off. It silences their nodes, so no other release
    /// may be running.
    Partition,
    /// Kills a command after a few seconds. People rarely rerun the same one afterward.
    Killed {
        command: &'static str,
        seconds: u64,
        next: Option<&'static str>,
    },
}

/// Returns the test, if `MQCTL_SOAK_MINUTES` and `MQCTL_SOAK_SEED` are set. `MQCTL_SOAK_VERSION`
/// limits it to one kind of release.
pub(crate) fn tests() -> Vec<Test> {
    let number =
        |variable| std::env::var(variable).ok().map(|text| text.parse::<u64>().expect(variable));
    let Some((minutes, seed)) = number("MQCTL_SOAK_MINUTES").zip(number("MQCTL_SOAK_SEED")) else {
        return Vec::new();
    };

    // A version gets the same rounds whether or not the others run.
    let mut seeds = Rng::with_seed(seed);
    let mut soaks =
        Vec::from(SOAKED.map(|(version, setup)| Soak::new(version, setup, seeds.fork())));
    let only = std::env::var("MQCTL_SOAK_VERSION").unwrap_or_default();
    soaks.retain(|soak| only.is_empty() || soak.version == only);

    let partitioned = usize::try_from(seed).expect("a small seed") % soaks.len();
    let duration = Duration::from_secs(minutes * 60);
    vec![Test::new("random rounds", move || run(&mut soaks, duration, partitioned)).alone()]
}

/// `partitioned` is the index of the soak whose release gets the last round.
fn run(soaks: &mut [Soak], duration: Duration, partitioned: usize) {
    let end = Instant::now() + duration;
    std::thread::scope(|scope| {
        for soak in &mut *soaks {
            scope.spawn(move || soak.play_until(end));
        }
    });

    // The partition needs the nodes to itself. If the release doesn't suit it, a new one will.
    for (index, soak) in soaks.iter_mut().enumerate() {
        soak.release.take_if(|it| index != partitioned || !partitions::is_possible(&it.world));
    }
    soaks[partitioned].play(&Round::Partition);

    for Soak { version, results, .. } in &*soaks {
        println!("\n{} rounds on {version}:\n{}", results.len(), results.join("\n"));
    }
    let failures: Vec<String> = soaks.iter().flat_map(|soak| soak.failures.clone()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// The rounds on one RabbitMQ version.
struct Soak {
    version: &'static str,
    setup: Setup,
    random: Rng,
    /// The next round installs one if there is none.
    release: Option<Release>,
    /// The rounds that this release has been through.
    sequence: Vec<String>,
    /// One line for each round, for the final report.
    results: Vec<String>,
    failures: Vec<String>,
}

impl Soak {
    fn new(version: &'static str, setup: Setup, random: Rng) -> Self {
        let (sequence, results, failures) = Default::default();
        Self { version, setup, random, release: None, sequence, results, failures }
    }

    fn play_until(&mut self, end: Instant) {
        // These ignore the clock, so that even a run on a slow machine includes them.
        let mut essentials = Round::essentials(self.setup);
        self.random.shuffle(&mut essentials);
        for round in &essentials {
            self.play(round);
        }

        let mut deck = Vec::new();
        while Instant::now() < end {
            if deck.is_empty() {
                deck = Round::shuffled_deck(self.setup, &mut self.random);
            }
            self.play(&deck.pop().expect("a round"));
        }
    }

    /// Continues with a new release after a failure, so that one run can find several.
    fn play(&mut self, round: &Round) {
        let (version, title) = (self.version, round.describe());
        let release = self.release.get_or_insert_with(|| {
            self.sequence.clear();
            Release::install(self.setup, "soak")
        });
        println!("       {version}: {title}");
        self.sequence.push(title.clone());

        let begun = Instant::now();
        let broken = catch_unwind(AssertUnwindSafe(|| round.play(release)));
        let broken =
            broken.unwrap_or_else(|_| vec!["a check failed; see its message above".to_owned()]);

        let result = if broken.is_empty() { "passed" } else { "FAILED" };
        self.results.push(format!("  {result} {:>4} s  {title}", begun.elapsed().as_secs()));
        if broken.is_empty() {
            return;
        }

        let sequence = self.sequence.join("\n  ");
        let failure = format!("{version} after\n  {sequence}\n{}", broken.join("\n"));
        println!("FAILED {failure}\n{}", release.transcript());
        self.failures.push(failure);
        self.release = None;
    }
}

impl Round {
    fn essentials(setup: Setup) -> Vec<Self> {
        vec![
            Self::Fault(faults::lost_node(setup)),
            Self::Reinstall,
            Self::BadChanges,
            Self::Hotfixes,
            Self::FailedRevision,
        ]
    }

    /// Returns rounds of every kind but the partition. The same seed always gives the same rounds.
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
            Self::Hotfixes => "hotfixes with plain Helm".to_owned(),
            Self::FailedRevision => "a failed Helm revision".to_owned(),
            Self::Partition => "giving up during a partition".to_owned(),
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
            Self::Hotfixes => without_loss(release, keep_and_undo_hotfixes),
            Self::FailedRevision => without_loss(release, repair_failed_revision),
            Self::Partition => {
                // It publishes by itself. Background traffic would also reach the old brokers.
                partitions::old_brokers_return(release, |_| ());
                remedies::run(release, UPGRADE);
                release.ledger.audit(&Loss::default())
            }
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
    let working = release.world.profile.clone();
    let before = release.world.namespace.pods();

    release.world.set_field("/configuration", json!(setting));
    let ran = upgrade_unconfirmed(release);
    assert!(matches!(ran.code, Some(64 | 65 | 78)), "`{setting}`: {}", ran.summary());

    // A rollout starts with the last broker.
    let world = &mut release.world;
    let is_rolled_back = ran.stderr.contains("all brokers are ready again");
    let spared = world.brokers().len() - usize::from(is_rolled_back);
    assert_eq!(world.namespace.pods()[..spared], before[..spared], "`{setting}` restarted brokers");

    // Reverting the profile is all that's left to do.
    world.profile = working;
    world.write_profile();
    world.assert_healthy();
    remedies::run(release, "mqctl plan mq --detailed-exitcode");
}

/// mqctl must not undo a hotfix without the release name, nor ask for it once the profile agrees.
fn keep_and_undo_hotfixes(release: &mut Release) {
    let before = broker_pods(&release.world);

    // The value differs from that of any earlier round.
    let last = service_annotation(&release.world, "hotfix");
    let kept = format!("{}x", last.as_str().unwrap_or_default());
    make_hotfix(release, &kept);
    release.world.set_field("/values/service", json!({"annotations": {"hotfix": kept}}));
    upgrade_unconfirmed(release).expect(0);
    assert_eq!(service_annotation(&release.world, "hotfix"), kept);

    make_hotfix(release, "temporary");
    remedies::run(release, UPGRADE);
    assert_eq!(service_annotation(&release.world, "hotfix"), kept);

    remedies::run(release, "mqctl plan mq --detailed-exitcode");
    assert_eq!(broker_pods(&release.world), before, "none of this needs a restart");
}

/// Annotates the Service with plain Helm, and checks that a pipeline's upgrade leaves it alone.
fn make_hotfix(release: &mut Release, value: &str) {
    helm_upgrade(&release.world, &format!("service.annotations.hotfix={value}")).expect(0);

    let (_, revision) = release.world.releases().remove(0);
    let warning = format!("Will undo revision {revision},");
    upgrade_unconfirmed(release).expect(64).assert_stderr(&[&warning, "annotations.hotfix"]);
    assert_eq!(service_annotation(&release.world, "hotfix"), value, "the hotfix was undone");
}

/// `doctor`'s fix must also remove the part that Helm did apply.
fn repair_failed_revision(release: &mut Release) {
    let before = broker_pods(&release.world);

    let finding = fail_revision(&release.world);
    release.advised.follow(&mut release.world, &finding);
    release.world.assert_healthy();
    assert_eq!(service_annotation(&release.world, "stray"), Value::Null);

    remedies::run(release, "mqctl plan mq --detailed-exitcode");
    assert_eq!(broker_pods(&release.world), before, "none of this needs a restart");
}

/// Upgrades like a pipeline. With `--confirm`, the user would accept any harm that the plan names.
fn upgrade_unconfirmed(release: &mut Release) -> RunResult {
    let ran = World::run(shell(&release.world, UPGRADE).env_remove("MQCTL_CONFIRM"));
    release.advised.record(UPGRADE, &ran);
    ran
}

/// Leaves out the helper pods of earlier rounds, which may still be terminating.
fn broker_pods(world: &World) -> Vec<(String, String, u64)> {
    let mut pods = world.namespace.pods();
    pods.retain(|(name, ..)| world.brokers().contains(&name.as_str()));
    pods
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
