//! Fixes that people choose even though `doctor` doesn't suggest them.

use std::time::Duration;

use super::advice::shell;
use super::release::Release;
use crate::harness::endpoints::Served;
use crate::harness::kills::STEP;
use crate::harness::running::{Running, polled};
use crate::harness::world::{NAME, World};

const RECOVER: &str = "mqctl recover mq --strategy auto -v";

/// Runs a command that must succeed on the first try.
pub(super) fn run(release: &mut Release, command: &str) {
    let ran = World::run(&mut shell(&release.world, command));
    release.advised.record(command, &ran);
    ran.expect(0);
}

/// Boots `mq-2` with its own data. mqctl can't choose between it and `mq-1`, so it keeps a copy of
/// each directory.
pub(super) fn force_boot(release: &mut Release, via: &str) {
    let node = release.world.pod(2);
    run(release, &format!("mqctl force-boot mq --broker {node} --method {via}"));

    for pod in release.world.brokers() {
        let find = "find /var/lib/rabbitmq /opt/bitnami /data -path '*/mqctl-copy-of-*/schema.DAT' 2>/dev/null; true";
        assert!(
            release.world.namespace.shell(pod, find).contains(pod),
            "{pod} has no copy of its data directory"
        );
    }
}

/// Recovers from losing `mq-2`'s volume. Each run is killed after the first step that no earlier
/// run completed. Clients must never reach the blank broker before the others.
pub(super) fn killed_after_each_step(release: &mut Release) {
    /// More than the number of steps in any strategy.
    const MOST_RUNS: usize = 30;
    let served = Served::watch(&release.world);

    let mut killed_after: Vec<String> = Vec::new();
    loop {
        let mut run = Running::start(&mut shell(&release.world, RECOVER));
        let mut new_step = None;
        polled(STEP, Duration::from_millis(20), &mut || {
            new_step = ended_steps(&run.stderr()).find(|step| !killed_after.contains(step));
            new_step.is_some() || run.status().is_some()
        });
        run.signal("KILL");

        let ran = run.wait(STEP);
        release.advised.record(RECOVER, &ran);
        if ran.signal.is_none() {
            ran.expect(0);
            break;
        }

        killed_after.extend(new_step);
        assert!(killed_after.len() < MOST_RUNS, "the recovery never finished: {killed_after:#?}");
        if killed_after.last().is_some_and(|step| step.contains("Recorded the recovery")) {
            let status = release.world.mqctl(&["status", NAME]);
            assert!(status.stdout.contains("mqctl recover"), "{}", status.summary());
        }
    }

    assert!(killed_after.iter().any(|step| step == "Forgot mq-2"), "{killed_after:#?}");
    served.until_all(&release.world.pods());
    served.assert_others_first(&["mq-2".to_owned()]);
}

/// Returns each step's completion message, from lines such as ` 12.3s Forgot mq-2`. Other lines
/// in that format show a pod's state or a detail within a step.
fn ended_steps(stderr: &str) -> impl Iterator<Item = String> {
    const DETAILS: [&str; 5] =
        ["Succeeded after", " for up to ", "API server", " queue, ", " queues, "];

    stderr.lines().filter_map(|line| {
        let (time, text) = line.trim_start().split_once(' ')?;
        time.strip_suffix('s')?.parse::<f64>().ok()?;

        let has = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
        let is_step = if text.starts_with("mq-") {
            text.contains("is starting with")
        } else {
            !has(&DETAILS)
        };
        // Each run saves the definitions to a file with a new name.
        is_step.then(|| text.split_once(" to /").map_or(text, |(step, _)| step).to_owned())
    })
}
