//! Runs `docs/tour.md` at a terminal, from an empty folder to a deleted namespace.

use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use crate::harness::environment::{Helm, KHEPRI, image};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;
use crate::shown::{CONTEXT, HOME, stops};

/// Enough time for three brokers that restart one by one on a busy computer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(420);

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 3).test("tour", |world| tour(world))]
}

fn tour(world: &World) {
    // The suite's own profile makes way: the tour begins in an empty folder.
    std::fs::remove_dir_all(world.work().join("profiles")).expect("the world's profile");
    world.link_mqctl();
    let context = world.namespace.kubectl(&["config", "current-context"]);
    for stop in stops() {
        if stop.command.starts_with("mqctl inspect") {
            take_image_of_suite(world);
        }
        let (seen, code) = stop.at_terminal(shell(world, &stop.command), PATIENCE);
        assert_eq!(code, 0, "`{}`: {seen}", stop.command);
        stop.assert_shown(&as_on_page(world, context.trim(), &seen));
    }
    let left = world.namespace.names("pods,statefulsets,services,persistentvolumeclaims");
    assert_eq!(left, [""; 0], "after the tour");
}

/// Returns a user's shell. Only the namespace is that of the test.
pub(crate) fn shell(world: &World, command: &str) -> Command {
    let mut shell = world.command("sh");
    shell
        .args(["-c", command])
        .env("MQCTL_NAMESPACE", &world.namespace.0)
        .env("TERM", "xterm")
        .env_remove("CI");
    shell
}

/// Uses the image name of the test cluster.
fn take_image_of_suite(world: &World) {
    if image() == "rabbitmq" {
        return;
    }
    let profile = world.work().join("profiles/prodmq.yaml");
    let mut profile =
        std::fs::OpenOptions::new().append(true).open(profile).expect("what init wrote");
    writeln!(profile, "image: {{repository: {}}}", image()).expect("a line more");
}

pub(crate) fn as_on_page(world: &World, context: &str, seen: &str) -> String {
    let home = world.root().join("home");
    let seen = seen.replace(&world.namespace.0, "rabbitmq").replace(&*home.to_string_lossy(), HOME);
    // Commands to paste repeat the flags of the run.
    let seen = seen.replace("mqctl --namespace rabbitmq ", "mqctl ");
    let seen = seen.replace(&format!("--context {context} "), &format!("--context {CONTEXT} "));
    seen.replace(&format!("{context} / "), &format!("{CONTEXT} / "))
}
