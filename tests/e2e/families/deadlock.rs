//! A release that was installed with plain Helm doesn't come back from a full shutdown. The first
//! answer from `doctor` says why, and its fix works.

use serde_json::json;

use super::plain_helm::{self, PASSWORD};
use crate::harness::environment::{Helm, KHEPRI, UUTILS};
use crate::harness::family::Family;
use crate::harness::messages::drain;
use crate::harness::outage::{Removed, eval, halt};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const NO_LEADER: &str = "KHEPRI-LEADER";

pub(super) fn tests() -> Vec<Test> {
    let test = |family: Family, variant: &str, tag, code: &'static str| {
        let name = format!("doctor names the deadlock: {}, {variant}", family.word());
        let setup = Setup::family(family, Helm::Three, 2).with_tag(tag);
        setup.test(&name, move |world| is_named_and_recovered(world, family, code)).long()
    };

    let mut tests = Vec::new();
    for family in [Family::Stable, Family::Bitnami, Family::CloudPirates, Family::Groundhog2k] {
        tests.push(test(family, "Mnesia", family.tag(), "BOOT-MNESIA"));

        match family {
            // Its probes only work with RabbitMQ 3.
            Family::Stable => {}
            // The test cluster has no later image with Bitnami's layout.
            Family::Bitnami => tests.push(test(family, "Khepri", family.tag(), NO_LEADER)),
            _ => tests.push(test(family, "Khepri", KHEPRI, NO_LEADER)),
        }
    }

    // This chart logs to a file, which mqctl reads with the image's tools.
    tests.push(test(Family::Groundhog2k, "uutils", UUTILS, NO_LEADER));
    tests
}

fn is_named_and_recovered(world: &mut World, family: Family, code: &str) {
    let mut values = plain_helm::values(world, family);
    values["image"]["tag"] = world.profile["image"]["tag"].clone();
    plain_helm::install(world, family, &values);
    if code == NO_LEADER {
        eval(world, "mq-0", "ok = rabbit_feature_flags:enable(khepri_db).");
    }
    std::fs::remove_file(world.work().join("profiles/mq.yaml")).expect("the suite's profile");

    // The first pod stops first, so it can't boot without the second.
    let set = Removed::new(world, NAME);
    halt(world, &["mq-0"]);
    world.namespace.kubectl(&["delete", "pod", "mq-1"]);
    set.deadlock_on(world, code == NO_LEADER);

    let namespace = world.namespace.0.as_str();
    let report = world.mqctl(&["doctor", NAME, "-n", namespace, "-o", "json"]).json();
    let first = &report["findings"][0];
    assert_eq!(first["code"], json!(code), "{report:#}");
    assert!(first["fix"].to_string().contains(" recover mq"), "{first:#}");

    let log = world.mqctl(&["logs", NAME, "-n", namespace, "--broker", "0"]).expect(0).stdout;
    assert!(log.contains("── mq-0: "), "{log}");

    world.mqctl(&["recover", NAME, "-n", namespace, "--strategy", "auto", "--yes"]).expect(0);
    drain(world, PASSWORD);
}
