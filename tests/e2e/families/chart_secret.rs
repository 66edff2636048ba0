//! A release's whole life, as seen by an application that reads the chart's own Secret.

use std::fs;
use std::time::Duration;

use super::plain_helm::{self, PASSWORD, assert_hidden};
use crate::drill::advice::shell;
use crate::harness::application::{self, Application};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::drain;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const ROTATE: [&str; 4] = ["credentials", "rotate", NAME, "--yes"];

pub(super) fn tests() -> Vec<Test> {
    let bitnami = |helm| Setup::family(Family::Bitnami, helm, 1);
    vec![
        bitnami(Helm::Four).test("chart Secret, whole life: bitnami", whole_life).long(),
        bitnami(Helm::Three).test("chart Secret, never upgraded: bitnami", never_upgraded).long(),
    ]
}

fn whole_life(world: &mut World) {
    take_over(world);
    assert_new_pod_is_served(world);
    assert_other_profile_is_refused(world);

    world.mqctl(&["upgrade", NAME, "--confirm", NAME]).expect(0).assert_stderr(&["Kept Secret mq"]);
    assert_new_pod_is_served(world);

    world.delete();
    recreate_application(world);

    world.install();
    assert_new_pod_is_served(world);

    world.mqctl(&ROTATE).expect(0).assert_stderr(&["Update Secret mq ", "shop reads Secret `mq`"]);
    assert_new_pod_is_served(world);

    drain_and_purge(world);
}

/// The Secret is still part of the release when Helm uninstalls it.
fn never_upgraded(world: &mut World) {
    take_over(world);

    assert_hidden(&world.delete().everything());
    recreate_application(world);

    world.mqctl(&ROTATE).expect(0);
    world.install();
    assert_new_pod_is_served(world);

    drain_and_purge(world);
}

fn take_over(world: &World) {
    plain_helm::install(world, Family::Bitnami, &plain_helm::values(world, Family::Bitnami));
    plain_helm::take_over(world);
}

fn assert_other_profile_is_refused(world: &World) {
    let profiles = world.work().join("profiles");
    let text = fs::read_to_string(profiles.join("mq.yaml")).expect("the profile");
    fs::write(profiles.join("dev.yaml"), format!("{text}\nrelease: {NAME}\n")).expect("a copy");

    let hint = "kubectl config get-contexts";
    let refused = world.mqctl(&["upgrade", "dev", "--yes"]).expect(64);
    refused.assert_stderr(&["error: release `mq` belongs to profile `mq`, not `dev`", hint]);
    World::run(&mut shell(world, hint)).expect(0);
}

/// A pod only starts if its Secret exists.
fn recreate_application(world: &World) {
    application::delete(&world.namespace, "shop");

    let shop = Application::new("shop", include_str!("chart_secret.py"));
    Application { secret: Some(NAME), ..shop }.start(&world.namespace);
}

fn assert_new_pod_is_served(world: &World) {
    recreate_application(world);
    world.namespace.until("the application is served", Duration::from_secs(120), |namespace| {
        namespace.kubectl(&["logs", "deployment/shop"]).lines().any(|line| line == "served")
    });
}

fn drain_and_purge(world: &World) {
    let password = world.credentials().agree().password().to_owned();
    assert_ne!(password, PASSWORD);
    drain(world, &password);

    world.purge();
    assert!(world.namespace.object("secret", NAME).is_null(), "the purge left the chart's Secret");
}
