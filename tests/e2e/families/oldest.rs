//! The release that the original Makefile leaves: two brokers with RabbitMQ 3.8 on the stable chart.

use crate::harness::environment::{Helm, add_images};
use crate::harness::family::Family;
use crate::harness::messages::with_messages;
use crate::harness::outage::{AUTO, assert_back, deadlock};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::family(Family::Stable, Helm::Three, 2).with_tag("3.8.19-management");
    vec![setup.test("from 3.8 to 3.9: stable", way_forward).long().needs_version("4.2.5")]
}

fn way_forward(world: &mut World) {
    add_images(&["3.8.19", "3.9.9"]);
    let password = with_messages(world);

    for command in ["status", "doctor", "plan"] {
        world.mqctl(&[command, NAME]).expect(0);
    }
    world.mqctl(&["expose", NAME, "--type", "NodePort", "--yes"]).expect(0);

    let force_boot = ["force-boot", NAME, "--broker", "mq-1", "--confirm", NAME];
    for remedy in [AUTO, force_boot] {
        deadlock(world, &[&["mq-0"], &["mq-1"]]);
        let plan = world.mqctl(&["recover", NAME, "--strategy", "auto", "--dry-run"]).expect(0);
        assert!(plan.stdout.contains("start all brokers together"), "{}", plan.summary());

        world.mqctl(&remedy).expect(0);
        world.assert_healthy();
    }

    world.delete();
    world.install();

    upgrade_to_3_9(world);
    assert_back(world, &password);
}

fn upgrade_to_3_9(world: &mut World) {
    let (_, tag) = Family::Stable.image("3.9.9-management");
    world.set_field("/image/tag", tag.into());

    world.mqctl(&["upgrade", NAME, "--yes", "--enable-feature-flags"]).expect(0);
    let status = world.mqctl(&["status", NAME]).expect(0);
    assert!(status.stdout.contains("RabbitMQ 3.9.9"), "{}", status.summary());
}
