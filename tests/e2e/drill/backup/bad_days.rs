//! A release that lost its data, and a schedule whose Secret is missing.

use serde_json::json;

use super::{CREATE, RESTORE};
use crate::drill::advice::{command_below, shell};
use crate::drill::ledger::Loss;
use crate::drill::release::Release;
use crate::harness::findings::{DOCTOR, problems};
use crate::harness::world::{NAME, World};

fn create(world: &World) -> String {
    let report = super::mqctl(world, &CREATE, &["--keep=1", "-o", "json"]).expect(0).json();
    report["backup"]["id"].as_str().expect("an ID").to_owned()
}

fn count_backups(world: &World) -> usize {
    let list = world.mqctl(&["backup", "list", NAME, "-o", "json"]).expect(0).json();
    list["backups"].as_array().expect("backups").len()
}

/// The empty backup doesn't replace the good one, even though Kubernetes is unaware of the loss.
pub(super) fn wiped_volume(release: &mut Release) {
    let Release { world, ledger, advised, .. } = release;
    ledger.write_through("mq-0");
    let good = create(world);

    let reset = "rabbitmqctl stop_app && rabbitmqctl reset && rabbitmqctl start_app";
    world.namespace.shell("mq-0", reset);
    world.mqctl(&["doctor", NAME, "--wait"]).expect(0);
    let empty = create(world);
    assert_eq!(count_backups(world), 2);
    world.mqctl(&RESTORE).expect(78).assert_stderr(&[&good, &empty]);

    let report = world.mqctl(&DOCTOR).json();
    let [finding] = problems(&report)[..] else { panic!("{report:#}") };
    assert!(finding["fix"].as_str().expect("a fix").contains(&good), "{finding:#}");
    advised.follow(world, finding);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);

    let report = world.mqctl(&DOCTOR).json();
    assert!(problems(&report).is_empty(), "{report:#}");
    create(world);
    assert_eq!(count_backups(world), 1, "the restore has ended the protection");
}

/// The plan explains how to create the Secret and how to add a missing key.
pub(super) fn secret_of_schedule(release: &mut Release) {
    let world = &mut release.world;
    let settings = json!({
        "repository": "s3:s3.example.com/backups", "schedule": "0 2 * * *", "secret": "restic",
        "image": "registry.example.com/mqctl:1",
    });
    world.set_field("/backup", settings);
    let plan = || world.mqctl(&["plan", NAME]).expect(0).stdout;

    let add_as_advised = |variable: &str| {
        std::fs::write(world.work().join("restic.env"), variable).unwrap();
        World::run(&mut shell(world, command_below(&plan(), "then run:"))).expect(0);
    };

    add_as_advised("AWS_ACCESS_KEY_ID=key");
    // A server-side apply would remove a key that came from a client-side one.
    world.namespace.apply(&[json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "restic"},
        "data": {"AWS_SECRET_ACCESS_KEY": "eA=="},
    })]);
    add_as_advised("RESTIC_PASSWORD=password");

    assert!(!plan().contains("restic.env"));
    let secret = world.namespace.object("secret", "restic");
    for key in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        assert!(secret["data"][key].is_string(), "{key} was removed");
    }
}
