//! Follows a refusal's hints for real, then the hints of whatever refuses next, and so on.
//!
//! A dry run isn't enough for this: in a circle, one of the commands often has a plan, and running
//! it leads back to the start.

use serde_json::Value;

use crate::by_hand::{edit_profile, paste};
use crate::harness::followed_hints::{error_of, essentials};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::losses::{Holdings, ready_brokers};

/// Nobody follows more refusals in a row than this.
const PATIENCE: usize = 6;

const UNHEALTHY: i32 = 4;

enum Step {
    Mqctl(Vec<String>),
    /// A helm or kubectl command line.
    Paste(String),
    Profile(Value),
    /// Something that only a person can do, such as bringing a node back.
    Manual,
}

/// Whether the command stopped before its plan, or after one that only looks, like `recover`'s first.
pub(super) fn is_refusal(run: &Transcript) -> bool {
    error_of(run).is_some() && (matches!(run.code, Some(64 | 78)) || run.plan_changes().is_empty())
}

/// The error and its hints.
pub(super) fn refusal(run: &Transcript) -> &str {
    run.stderr.split_once("error: ").map_or("", |(_, rest)| rest)
}

/// Fails with the whole story unless one of the hints leads to a plan. The volumes are intact in
/// every state, so a hint that discards them doesn't count.
pub(super) fn find(world: &World, refused: &Transcript) -> Result<(), String> {
    let args = shell_words::split(&refused.line).unwrap().split_off(1);
    get_past(world, &args, refused, &[]).map(drop).map_err(|story| format!("no way out\n{story}"))
}

/// `trail` has the commands that were refused on the way here, each with its error.
fn get_past(
    world: &World,
    args: &[String],
    refused: &Transcript,
    trail: &[String],
) -> Result<World, String> {
    let mut story = refused.output();
    let stop = format!("{:?} {:?}", essentials(args), error_of(refused));
    if trail.contains(&stop) {
        return Err(story + "(a circle)\n");
    }
    if trail.len() == PATIENCE {
        return Err(story + "(too many steps)\n");
    }
    let trail = [trail, &[stop]].concat();

    let mut ways = ways(refused);
    let is_last_resort = |step: &Step| matches!(step, Step::Mqctl(args) if discards_volumes(args));
    ways.retain(|steps| discards_volumes(args) || !steps.iter().any(is_last_resort));

    // The sweep has to take these on trust, so they don't make up for a hint that fails.
    let is_manual = |steps: &Vec<Step>| matches!(steps[0], Step::Manual);
    if !ways.is_empty() && ways.iter().all(is_manual) {
        return Ok(world.copy());
    }

    for steps in ways.iter().filter(|steps| !is_manual(steps)) {
        match follow(world, steps, args, &trail) {
            Ok(world) => return Ok(world),
            Err(rest) => story += &rest,
        }
    }
    Err(story)
}

/// Takes the steps, and then runs the refused command again, unless they've taken its place.
fn follow(
    world: &World,
    steps: &[Step],
    args: &[String],
    trail: &[String],
) -> Result<World, String> {
    let before = world.files_below("cluster");
    let mut world = world.copy();
    for step in steps {
        match step {
            Step::Mqctl(args) => world = run(world, args, trail)?,
            Step::Paste(line) => paste(&world, line)?,
            Step::Profile(fields) => edit_profile(&world, fields),
            Step::Manual => return Ok(world),
        }
    }

    let has_run_a_plan =
        matches!(steps.last(), Some(Step::Mqctl(_))) && world.files_below("cluster") != before;
    if has_run_a_plan && !ready_brokers(&world).is_empty() {
        return Ok(world);
    }
    run(world, args, trail)
}

fn run(world: World, args: &[String], trail: &[String]) -> Result<World, String> {
    let args = essentials(args);
    let mut words = vec!["--timeout", "1s", "--yes", "--confirm", "prodmq"];
    words.extend(args.iter().map(String::as_str));

    let before = Holdings::of(&world);
    let ran = world.run(&words);
    if let Some(loss) = before.released_broker(&world, &ran) {
        return Err(format!("{}({loss})\n", ran.output()));
    }

    let only_advises = args[0] == "doctor" && !ways(&ran).is_empty();
    if is_refusal(&ran) || only_advises { get_past(&world, &args, &ran, trail) } else { Ok(world) }
}

fn discards_volumes(args: &[String]) -> bool {
    args.iter().any(|word| word == "rebuild" || word == "--purge")
}

/// The steps of each hint, or of `doctor`'s fix for the first cause that it reports.
fn ways(run: &Transcript) -> Vec<Vec<Step>> {
    let hints = refusal(run).split("\nhint: ").skip(1).map(|hint| {
        let mut lines = hint.lines();
        let first = lines.next();
        steps(first.into_iter().chain(lines.take_while(|line| line.starts_with(' '))))
    });

    let cause = run.stdout.split("\n\n").nth(1).filter(|_| run.code == Some(UNHEALTHY));
    let fix = cause.map(|finding| {
        let lines = finding.lines().map(str::trim_start);
        steps(lines.filter_map(|line| line.strip_prefix("fix:").or(line.strip_prefix("then:"))))
    });
    hints.chain(fix).filter(|steps| !steps.is_empty()).collect()
}

fn steps<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<Step> {
    let lines = lines.flat_map(|line| line.split(", then: ")).flat_map(|line| line.split(" && "));
    lines.filter_map(|line| step(line.trim().split("   #").next().unwrap())).collect()
}

fn step(line: &str) -> Option<Step> {
    let has_blank =
        line.split(' ').any(|word| word.len() > 1 && word.chars().all(char::is_uppercase));
    let is_lead_in = line.ends_with(':') && (!line.contains("then") || line == "then:");
    if line.starts_with('#') || is_lead_in {
        return None;
    }

    Some(match line.split_once(' ') {
        _ if has_blank => Step::Manual,
        Some(("mqctl", args)) => Step::Mqctl(shell_words::split(args).unwrap()),
        Some(("helm" | "kubectl", _)) => Step::Paste(line.to_owned()),
        Some((key, _)) if key.ends_with(':') => {
            serde_yaml::from_str(line).map_or(Step::Manual, Step::Profile)
        }
        _ => Step::Manual,
    })
}

#[test]
fn notices_a_circle_and_a_way_that_only_ends_in_a_rebuild() {
    let world = crate::left_behind::stopped();
    let mut refused = world.run(&["restart", "prodmq", "--yes"]);
    assert_eq!(find(&world, &refused), Ok(()));

    // `stop` works, but leaves `restart` where it was.
    let error = error_of(&refused).unwrap().to_owned();
    for (hint, ending) in [("mqctl stop prodmq", "(a circle)"), ("mqctl rebuild prodmq", "prodmq")]
    {
        refused.stderr = format!("{error}\nhint: {hint}\n");
        assert!(find(&world, &refused).unwrap_err().trim_end().ends_with(ending), "{refused}");
    }
}
