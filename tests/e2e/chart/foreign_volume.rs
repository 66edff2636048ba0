//! The built-in chart on a volume that another chart wrote.

use crate::drill::advice::Advised;
use crate::harness::environment::{Helm, MNESIA};
use crate::harness::family::Family;
use crate::harness::findings::until_first;
use crate::harness::messages::{drain, with_messages};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, MNESIA, 1).test("a volume from bitnami", refuses).long()]
}

fn refuses(world: &mut World) {
    let builtin = world.profile.clone();
    Family::Bitnami.set_chart(world);
    let password = with_messages(world);
    world.delete();

    let bitnami = std::mem::replace(&mut world.profile, builtin);
    world.write_profile();
    let install = world.mqctl(&["install", NAME, "--yes"]).expect(75);
    install.assert_stderr(&["its volume holds a database in /var/lib/rabbitmq/"]);

    world.link_mqctl();
    let report = until_first(world, "OTHER-DATA");
    Advised::default().follow(world, &report["findings"][0]);

    world.profile = bitnami;
    world.write_profile();
    world.install();
    drain(world, &password);
}
