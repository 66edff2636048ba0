//! Watches Helm's release record in order to kill Helm mid-operation.

use std::time::Duration;

use crate::harness::kills::STEP;
use crate::harness::processes;
use crate::harness::running::{Running, becomes};
use crate::harness::world::World;

/// Watches the Secrets of a namespace with `kubectl get --watch`, which prints a line for each
/// change.
pub(crate) struct Watch(Running);

impl Watch {
    pub(crate) fn start(world: &World) -> Self {
        let mut command =
            world.namespace.command(&["get", "secrets", "--watch", "--output", "name"]);
        Self(Running::start(&mut command))
    }

    fn seen(&self, revision: u32) -> usize {
        let name = format!("secret/sh.helm.release.v1.mq.v{revision}\n");
        self.0.stdout().matches(&name).count()
    }

    /// Waits until Helm has created (`times` = 1) or updated (2) a revision's record.
    #[track_caller]
    pub(crate) fn until_seen(&self, revision: u32, times: usize) {
        let seen = becomes(STEP, || self.seen(revision) >= times);
        assert!(seen, "helm's record v{revision} was not seen {times} times:\n{}", self.0.stdout());
    }
}

/// A point in a Helm operation: the subcommand, and how many times it has written the revision's
/// record.
pub(crate) struct Point {
    pub(crate) verb: &'static str,
    pub(crate) revision: u32,
    pub(crate) times: usize,
    /// The status in which Helm leaves the release.
    pub(crate) status: &'static str,
}

/// Runs mqctl, and kills it along with Helm once Helm has created its record but not yet finalized
/// it.
#[track_caller]
pub(crate) fn kill_in_helm(world: &World, args: &[&str], point: &Point) {
    let watch = Watch::start(world);
    watch.until_seen(point.revision, point.times - 1);
    let run = world.start(args);
    let begun = becomes(STEP, || processes::runs(run.group(), point.verb));
    assert!(begun, "no helm {} was seen:\n{}", point.verb, run.stderr());
    slowly(&run, || watch.seen(point.revision) >= point.times);
    run.signal("KILL");
    let ran = run.wait(Duration::from_secs(20));
    let left = world.releases();
    assert!(
        left.iter().any(|(status, _)| status == point.status),
        "helm left {left:?}: {}",
        ran.summary()
    );
}

/// Keeps Helm paused most of the time, because it would otherwise outrun the watch events.
fn slowly(run: &Running, news: impl Fn() -> bool) {
    becomes(Duration::from_secs(60), || {
        run.signal("STOP");
        let here = becomes(Duration::from_millis(40), &news);
        if !here {
            run.signal("CONT");
        }
        here
    });
}
