//! Flags that contradict each other. Clap skips `requires` if the required flag conflicts with a
//! given one.

use crate::harness::world::World;

#[test]
fn rejects_flags_that_would_be_ignored() {
    let world = World::installed();
    for line in [
        "connect prodmq --force -- true",
        "connect prodmq --reveal -- true",
        "connect prodmq --ui -- true",
        "recover prodmq --evidence-only --broker prodmq-0",
    ] {
        let run = world.run(&line.split(' ').collect::<Vec<_>>()).assert_exit(64);
        assert!(run.calls.is_empty() && run.stderr.contains("cannot be used with"), "{run}");
    }
}
