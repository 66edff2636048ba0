//! The cluster states that a page can request with `<!-- given: … -->`.

use std::os::unix::fs::symlink;

use serde_json::json;

use super::tour;
use crate::fixtures::charts::{CHARTS, operator_release, with_public_chart};
use crate::fixtures::clients::{old_release_with_legacy_client, with_misbehaving_clients};
use crate::fixtures::credentials::{with_applied_binding, with_lost_credentials};
use crate::fixtures::installations::{self, rabbitmq_cluster};
use crate::fixtures::messages::with_dead_letters;
use crate::fixtures::migrations::ready_to_migrate;
use crate::fixtures::network::connectable;
use crate::fixtures::outages::{
    all_brokers_waiting, ordered_deadlock, two_brokers_given_up, two_nodes_lost,
    unmanaged_deadlock, with_damaged_file,
};
use crate::fixtures::plain_helm::{bitnami, installed_by_helm, stable};
use crate::fixtures::queues::{
    with_messages, with_recorded_queues, with_removed_queue, with_replaceable_broker,
};
use crate::fixtures::releases::wanting_brokers;
use crate::fixtures::releases::{
    on_three_nodes, reachable_release, unmanaged_release, wanting_larger_volumes,
    wanting_more_memory,
};
use crate::harness::objects::{self, PASSWORD};
use crate::harness::world::World;

pub fn given(state: &str) -> World {
    match state {
        "an empty directory" => connectable(tour::world(), "chart"),
        "a profile" => ready_to_install(),
        "a profile for previews" => ready_for_previews(),
        "a running release" => reachable_release(),
        "a release with queues" => with_messages(World::installed()),
        "fewer brokers in the profile" => wanting_brokers(1),
        "a changed profile" => wanting_more_memory(),
        "larger volumes in the profile" => wanting_larger_volumes(),
        "a changed definitions file" => with_removed_queue(),
        "a full shutdown" => ordered_deadlock(),
        "a tie after a full shutdown" => all_brokers_waiting(),
        "two lost nodes" => two_nodes_lost(),
        "brokers that were given up" => two_brokers_given_up(),
        "queues that do not run" => with_recorded_queues("stopped-processes"),
        "a broker with a classic queue" => with_replaceable_broker(),
        "dead letters" => with_dead_letters(),
        "misbehaving applications" => with_misbehaving_clients(),
        "a queue that is short of a member" => on_three_nodes(),
        "an old release without a profile" => old_release_with_legacy_client(),
        "a damaged file" => with_damaged_file("quorum-wal"),
        "an interrupted rotation" => interrupted_rotation(),
        "a user with a binding" => with_applied_binding(reachable_release()),
        "lost credentials" => with_lost_credentials(PASSWORD),
        "a release without a profile" => unmanaged_release(),
        "a full shutdown without a profile" => unmanaged_deadlock(),
        "a values file" => with_values_file(),
        "a release of Helm alone" => ready_to_import(),
        "a rendered chart" => rendered_chart(),
        "a RabbitmqCluster" => rabbitmq_cluster(),
        "a release of another chart" => ready_to_migrate(),
        "a release of the operator" => operator_release(),
        _ => panic!("unknown state `{state}`"),
    }
}

fn ready_to_install() -> World {
    let world = World::new();
    let mut class = objects::named("StorageClass", "standard");
    class["metadata"]["annotations"] =
        json!({"storageclass.kubernetes.io/is-default-class": "true"});
    world.object("storageclass.standard", &class);
    world
}

fn ready_for_previews() -> World {
    let world = ready_to_install();
    world.profile("preview", "format: 1\nnamespace: mq-preview\nrelease: preview\n");

    let renamed = |text: &str| text.replace("prodmq", "preview");
    for (file, object) in world.files_below("chart") {
        world.remove(&file);
        world.write(&renamed(&file), &renamed(&String::from_utf8(object).unwrap()));
    }
    world
}

fn interrupted_rotation() -> World {
    let world = World::installed();
    let rotate = ["credentials", "rotate", "prodmq", "--yes"];
    world.run_killed("kill/after", "kubectl * exec *change_password*", &rotate);
    world
}

fn with_values_file() -> World {
    let world = with_public_chart("4.1.3-debian-12-r1");
    world.write("work/values.yaml", "fullnameOverride: prodmq\n");
    world.write("cluster/template", &bitnami().manifest("prodmq"));
    world
}

fn rendered_chart() -> World {
    let world = installations::rendered_chart();
    world.write("work/values.yaml", "fullnameOverride: prodmq\n");
    copy_chart(&world, "bitnami-like");
    world
}

fn copy_chart(world: &World, name: &str) {
    world.remove("work/charts");
    std::fs::create_dir(world.path("work/charts")).unwrap();
    symlink(format!("{CHARTS}/{name}"), world.path("work/charts/rabbitmq")).unwrap();
}

fn ready_to_import() -> World {
    let family = stable();
    let world = installed_by_helm(&family);
    copy_chart(&world, "stable-like");
    world.object("next", &json!({"manifest": family.manifest("prodmq-mqctl-credentials")}));
    world
}
