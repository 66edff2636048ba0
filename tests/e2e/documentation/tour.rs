//! Runs `docs/tour.md` in a terminal, from an empty directory to a deleted namespace.

use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use mqctl::profile::Image;

use crate::harness::environment::{Helm, KHEPRI, image};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;
use crate::shown::{CONTEXT, HOME, stops};

/// Enough time for a rolling restart of three brokers on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(420);

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 3).test("tour", |world| tour(world)).long()]
}

fn tour(world: &World) {
    // The tour creates its namespace.
    world.become_cluster_admin();

    // The tour starts in an empty directory, so remove the suite's own profile.
    std::fs::remove_dir_all(world.work().join("profiles")).expect("the world's profile");
    world.link_mqctl();
    let context = world.namespace.kubectl(&["config", "current-context"]);
    for stop in stops() {
        if stop.command.starts_with("mqctl export prodmq profile") {
            take_image_of_suite(world);
        }
        let (seen, code) = stop.at_terminal(shell(world, &stop.command), TIMEOUT);
        assert_eq!(code, 0, "`{}`: {seen}", stop.command);

        let [pinned, default] = [KHEPRI, Image::TAG].map(|tag| tag.trim_end_matches("-management"));
        let seen = seen.replace(pinned, default);
        stop.assert_shown(&as_on_page(world, context.trim(), &seen));
    }
    let left = world.namespace.names("pods,statefulsets,services,persistentvolumeclaims");
    assert_eq!(left, [""; 0], "after the tour");
}

/// Returns an ordinary user's shell, except that it uses the test's namespace.
pub(crate) fn shell(world: &World, command: &str) -> Command {
    let mut shell = world.command("sh");
    shell
        .args(["-c", command])
        .env("MQCTL_NAMESPACE", &world.namespace.0)
        .env("TERM", "xterm")
        .env_remove("CI");
    shell
}

/// Pins the test cluster's image, because it can't pull the default one.
fn take_image_of_suite(world: &World) {
    let profile = world.work().join("profiles/prodmq.yaml");
    let mut profile =
        std::fs::OpenOptions::new().append(true).open(profile).expect("what init wrote");
    writeln!(profile, "image: {{repository: {}, tag: {KHEPRI}}}", image())
        .expect("a writable profile");
}

pub(crate) fn as_on_page(world: &World, context: &str, seen: &str) -> String {
    let home = world.root().join("home");
    let seen = seen.replace(&world.namespace.0, "rabbitmq").replace(&*home.to_string_lossy(), HOME);
    // Suggested commands repeat the run's flags.
    let seen = seen.replace("mqctl --namespace rabbitmq ", "mqctl ");
    let seen = seen.replace(&format!("--context {context} "), &format!("--context {CONTEXT} "));
    seen.replace(&format!("{context} / "), &format!("{CONTEXT} / "))
}
