//! The guards inside the operations, on releases where a careless command would lose data.

use serde_json::json;

use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::{drain, with_messages};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::family(Family::Bitnami, Helm::Four, 1)
            .test("guards: volumes that are deleted on scale-down", deleted_volumes)
            .long(),
    ]
}

fn deleted_volumes(world: &mut World) {
    let policy = json!({"enabled": true, "whenScaled": "Delete", "whenDeleted": "Retain"});
    world.set_field("/values/persistentVolumeClaimRetentionPolicy", policy);
    let password = with_messages(world);

    let rotate = ["credentials", "rotate", NAME, "--cookie", "--yes", "-o", "json"];
    let refusal = world.mqctl(&rotate).expect(78).json();
    assert_eq!(refusal["code"], "RETENTION");

    let hint = refusal["hints"][0].as_str().expect("a hint");
    World::run(world.command("sh").args(["-c", hint])).expect(0);
    world.mqctl(&rotate).expect(0);
    drain(world, &password);
}
