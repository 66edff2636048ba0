//! How long a client goes unserved while a release switches from Bitnami's chart to the built-in one.

use serde_json::json;

use super::figure;
use super::recovery_time::median;
use crate::families::plain_helm;
use crate::harness::environment::{BITNAMI_IMAGE, Helm};
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::migrate::in_place::{SWITCH, install, shop};

pub(super) fn tests() -> Vec<Test> {
    let test = |backlog: &'static str, has_backlog| {
        let setup = Setup::family(Family::Bitnami, Helm::Four, 1).with_tag(BITNAMI_IMAGE);
        setup.test(&format!("a chart switch, {backlog}"), move |world| {
            install(world, Family::Bitnami, json!({"persistence": {"size": "8Gi"}}));
            plain_helm::take_over(world);
            shop::start(world, &[]);
            if has_backlog {
                shop::python(world, include_str!("backlog.py"));
            }

            let seconds = downtime(world, &[&SWITCH]);

            // On the old chart, the reference would jump by a whole period of its readiness probe.
            let stop_and_start =
                |_| downtime(world, &[&["stop", NAME, "--yes"], &["start", NAME, "--yes"]]);
            let reference = median((0..3).map(stop_and_start).collect());

            let what = format!("downtime of a chart switch vs. `stop` and `start`, {backlog}");
            figure(&what, 1.25, seconds, reference);
        })
    };

    vec![test("no backlog", false), test("1 GB", true)]
}

/// The longest time between two messages, in seconds.
fn downtime(world: &World, commands: &[&[&str]]) -> f64 {
    let earlier = shop::pauses(world).len();
    for command in commands {
        println!("{}", world.mqctl(command).expect(0).stderr);
    }

    shop::until_served(world);
    shop::pauses(world).into_iter().skip(earlier).fold(0.0, f64::max)
}
