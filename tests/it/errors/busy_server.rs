//! An API server that is overloaded or stalls.

use std::process::Stdio;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::wanting_more_memory;
use crate::harness::world::World;

const READ: &str = "kubectl * get * statefulset/prodmq";
const JOURNAL: &str = "kubectl * < *journal.json*";

fn too_many_requests(seconds: u64) -> String {
    let details = json!({"retryAfterSeconds": seconds});
    json!({"code": 429, "message": "Too many requests, please try again later.", "details": details})
        .to_string()
}

/// That's more attempts than mqctl makes after any other error.
#[test]
fn waits_as_long_as_it_is_told_to_before_each_read_and_write() {
    let check = |pattern: &str, args: &[&str]| {
        let world = wanting_more_memory();
        world.fail_times(pattern, 13, &too_many_requests(1));

        let begun = Instant::now();
        let run = world.run(args).assert_exit(0);
        assert!(begun.elapsed() > Duration::from_secs(13), "{run}");
    };

    std::thread::scope(|scope| {
        scope.spawn(|| check(READ, &["status", "prodmq"]));
        check(JOURNAL, &UPGRADE);
    });
}

#[test]
fn does_not_wait_beyond_the_timeout() {
    let world = World::installed();
    world.respond(READ, 1, "", &too_many_requests(3600));

    let run = world.run(&["status", "prodmq"]).assert_exit(69);
    assert!(run.output().contains("Too many requests"), "{run}");
}

#[test]
fn repeats_a_write_after_an_unrecognized_server_error() {
    let world = wanting_more_memory();
    let error = json!({"code": 507, "message": "the flux capacitor is full"}).to_string();
    world.fail_times(r#"kubectl * create * < *"kind":"Lease"*"#, 2, &error);
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn ctrl_c_cancels_a_stalled_request() {
    for stalled in
        ["kubectl * apply * --dry-run=server *", r#"kubectl * create * < *"kind":"Lease"*"#]
    {
        let world = wanting_more_memory();
        world.write("hold", stalled);
        let mut command = world.command(&UPGRADE);
        let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        world.wait_for_call(stalled);

        let begun = Instant::now();
        kill(Pid::from_raw(child.id().try_into().unwrap()), Signal::SIGINT).unwrap();
        let output = child.wait_with_output().unwrap();

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(130), "{stalled}: {stderr}");
        assert!(begun.elapsed() < Duration::from_secs(15), "{stalled}: {stderr}");
    }
}
