//! Recovers a cluster whose first pod is not the newest, once with the interactive dialog and once with the generated
//! script.

use crate::environment::MNESIA;
use crate::recover::{assert_back, prepared, test, users};
use crate::runner::Test;
use crate::terminal::at_terminal;
use crate::world::{NAME, World};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test("recover: at a terminal", MNESIA, by_a_person).long(),
        test("recover: with the generated script", MNESIA, by_the_script).long(),
    ]
}

fn by_a_person(world: &World) {
    let password = prepared(world);
    // The first way is the one that is recommended.
    let answers = [("Choose a recovery", ""), ("quit", "\r"), ("recover (newest-first)", ""), ("Continue?", "y\r")];
    let shown = at_terminal(world, &["recover", NAME], &answers);
    assert!(shown.contains("mq is back"), "{shown}");
    assert_whole(world, &password);
}

/// Runs only the generated commands, like a user without mqctl.
fn by_the_script(world: &World) {
    let password = prepared(world);
    let script = world.mqctl(&["recover", NAME, "--strategy", "auto", "--as-script"]).expect(0).stdout;
    let file = world.work().join("recover.sh");
    std::fs::write(&file, &script).expect("a file");
    let ran = World::run(world.command("sh").arg(&file));
    assert_eq!(ran.code, Some(0), "{}\n--- the script\n{script}", ran.summary());
    assert_whole(world, &password);
}

#[track_caller]
fn assert_whole(world: &World, password: &str) {
    assert!(users(world).contains("late"), "the user that mq-0 did not know");
    assert_back(world, password);
}
