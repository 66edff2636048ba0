//! Runs every command in each state that another command leaves behind, also after somebody has run
//! Helm or kubectl by hand. Each has to work, or to refuse with steps that lead to a plan.
//!
//! [`commands`] defines the rows, and [`left_behind`] the columns.

use std::collections::BTreeSet;

use serde_json::json;

use crate::by_hand::{Intervention, edit_profile};
use crate::commands::{self, Access, CONFIRM, Row, SCALE_DOWN};
use crate::harness::followed_hints::error_of;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::hazards::{change_in_a_read, crash, report};
use crate::losses::Holdings;
use crate::{left_behind, ways_out};

/// Unless `MQCTL_FULL_SWEEPS` is set, only one cell in this many runs.
const STRIDE: usize = 7;

macro_rules! columns {
    ($($state:ident),* $(,)?) => {
        const STATES: &[&str] = &[$(stringify!($state)),*];

        $(#[test]
        fn $state() {
            check_all_commands(stringify!($state), &left_behind::$state());
        })*
    };
}

columns![stopped, held, fenced, scaled, rotated, exposed, migrated, switched, restored, paused];

/// The table's commands, and those that only have work to do after another one.
fn rows() -> Vec<Row> {
    let followers = [
        "expose prodmq --remove",
        "migrate prodmq --retire",
        "recover prodmq --strategy replace --powered-off",
    ];
    let mut rows = commands::all();
    rows.extend(followers.map(|line| Row::new(Access::Changes, line)));

    // Not every state has a third broker.
    for word in rows.iter_mut().flat_map(|row| &mut row.args).filter(|word| *word == "2") {
        "1".clone_into(word);
    }

    // The state takes the place of each row's world, which is all that sets some of them apart.
    let mut seen = BTreeSet::new();
    rows.retain(|row| seen.insert(row.args.clone()));
    rows
}

fn check_all_commands(name: &str, state: &World) {
    let column = STATES.iter().position(|it| *it == name).unwrap();

    // Most of a run is spent waiting.
    let violations: Vec<String> = std::thread::scope(|scope| {
        let start = |(variant, intervention): (usize, Intervention)| {
            // Each state and intervention shifts the sample, so that every command gets its turns.
            let shift = column * Intervention::ALL.len() + variant;
            scope.spawn(move || violations_after(intervention, state, &sample(shift)))
        };
        let threads: Vec<_> = Intervention::ALL.into_iter().enumerate().map(start).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
}

fn sample(shift: usize) -> Vec<Row> {
    let stride = if std::env::var_os("MQCTL_FULL_SWEEPS").is_some() { 1 } else { STRIDE };
    rows().into_iter().skip(shift % stride).step_by(stride).collect()
}

fn violations_after(intervention: Intervention, state: &World, rows: &[Row]) -> Vec<String> {
    let world = state.copy();
    if !intervention.apply(&world) {
        return Vec::new();
    }

    let mut situation = Situation { world, followed: BTreeSet::new() };
    let violations = rows.iter().flat_map(|row| situation.violations(row));
    violations.map(|violation| format!("{intervention:?}: {violation}")).collect()
}

struct Situation {
    world: World,
    /// Most commands share a few refusals, and following the hints of one takes several runs.
    followed: BTreeSet<String>,
}

impl Situation {
    fn violations(&mut self, row: &Row) -> Vec<String> {
        let world = self.world.copy();
        edit_profile_for(row, &world);
        let before = Holdings::of(&world);

        let mut run = row.run(&world, &["--yes"]);
        let changes = change_in_a_read(&run).filter(|_| row.access == Access::Reads);
        let broken = [crash(&run), changes, before.lost_without_name(&world, &run)];
        let mut violations = report(&run, broken);

        if run.stderr.contains("--confirm prodmq") && run.code == Some(64) {
            run = row.run(&world, &CONFIRM);
            violations.extend(report(&run, [crash(&run)]));
        }
        let broken = [
            before.released_broker(&world, &run),
            before.dropped_broker(&world, &run),
            Holdings::incomplete_backup(&world, &run),
        ];
        violations.extend(report(&run, broken));

        if ways_out::is_refusal(&run)
            && self.followed.insert(ways_out::refusal(&run).to_owned())
            && let Err(dead_end) = ways_out::find(&world, &run)
            && is_due_to_state(row, &run)
        {
            violations.push(dead_end);
        }
        violations
    }
}

/// Gives the commands that apply the profile something to do.
fn edit_profile_for(row: &Row, world: &World) {
    match row.args.join(" ").as_str() {
        SCALE_DOWN => left_behind::want_brokers(world, 2),
        "upgrade prodmq" => left_behind::want_more_memory(world),
        "definitions diff prodmq" | "definitions sync prodmq --prune" => {
            edit_profile(world, &json!({"definitions": "definitions.json"}));
        }
        _ => {}
    }
}

/// A command that a running release refuses in the same words is just the wrong one for this
/// release, like a migration to the chart that it already has.
fn is_due_to_state(row: &Row, refused: &Transcript) -> bool {
    error_of(&row.run(&left_behind::running(), &CONFIRM)) != error_of(refused)
}
