//! Files as people save and type them mean what they meant, or are refused with the cause.

mod configuration;
mod definitions;
mod encodings;
mod limits;
mod passwords;

use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const OFFLINE: [&str; 3] = ["plan", "prodmq", "--offline"];
const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
const DEFINITIONS: &str = "work/profiles/definitions.json";

fn with_lines(world: World, lines: &str) -> World {
    world.profile("prodmq", &format!("{PROFILE}{lines}"));
    world
}

#[track_caller]
fn assert_refused(run: Transcript, words: &str) {
    let run = run.assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains(words), "{words}: {run}");
}
