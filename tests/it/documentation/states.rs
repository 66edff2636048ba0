//! The cluster states that a page can request with `<!-- given: … -->`.

use std::os::unix::fs::symlink;

use serde_json::json;

use super::tour;
use crate::charts::external::CHARTS;
use crate::charts::operator;
use crate::harness::objects::{self, PASSWORD, PODS};
use crate::harness::plain_helm::{bitnami, plain, stable};
use crate::harness::world::World;
use crate::{credentials, doctor, expose, lifecycle, migrate, recover, upgrade};

pub fn given(state: &str) -> World {
    match state {
        "an empty directory" => connectable(tour::world(), "chart"),
        "a profile" => ready_to_install(),
        "a running release" => running(),
        "a release with queues" => lifecycle::scale::with_messages(World::installed()),
        "a changed profile" => upgrade::more_memory(),
        "larger volumes in the profile" => upgrade::recreate_statefulset::larger(),
        "a changed definitions file" => crate::definitions::sync::with_removed_queue(),
        "a full shutdown" => recover::deadlock(),
        "a tie after a full shutdown" => recover::trap(),
        "two lost nodes" => recover::give_up::two_nodes_lost(),
        "brokers that were given up" => recover::give_up::given_up(),
        "queues that do not run" => recover::queues::given("stopped-processes"),
        "a broker with a classic queue" => recover::replace::whole(),
        "dead letters" => crate::messages::with_dead_letters(),
        "misbehaving applications" => crate::applications::misbehaving(),
        "a queue that is short of a member" => doctor::drain::on_three_nodes(),
        "an old release without a profile" => upgrade::compatibility::old_release(),
        "a damaged file" => recover::damaged_files::damaged("quorum-wal"),
        "an interrupted rotation" => interrupted_rotation(),
        "a user with a binding" => credentials::bindings::applied(running()),
        "lost credentials" => credentials::adopt::forgotten(PASSWORD),
        "a release without a profile" => crate::discovery::running(),
        "a full shutdown without a profile" => crate::discovery::after_a_shutdown(),
        "a values file" => with_values_file(),
        "a release of Helm alone" => installed_by_helm(),
        "a release of another chart" => migrate::leaving(),
        "a release of the operator" => operator::running(),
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

pub fn running() -> World {
    let world = connectable(doctor::probed(World::installed()), "cluster");
    expose::broker(&world);
    let mut set = objects::stateful_set(3, &world.digest());
    set["spec"]["podManagementPolicy"] = "Parallel".into();
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    world.object("statefulset.prodmq", &set);
    for pod in PODS {
        let mut status = objects::running(true);
        status["hostIP"] = "127.0.0.1".into();
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &status));
        world.write(
            &format!("cluster/said.{pod}.1"),
            "2026-01-01T00:00:00.000000000Z Server startup complete\n",
        );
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
    let world = crate::init::chart::with_public_chart("4.1.3-debian-12-r1");
    world.write("work/values.yaml", "fullnameOverride: prodmq\n");
    world.write("cluster/template", &bitnami().manifest("prodmq"));
    world
}

fn installed_by_helm() -> World {
    let family = stable();
    let world = plain(&family);
    world.remove("work/charts");
    std::fs::create_dir(world.path("work/charts")).unwrap();
    symlink(format!("{CHARTS}/stable-like"), world.path("work/charts/rabbitmq")).unwrap();
    world.object("next", &json!({"manifest": family.manifest("prodmq-mqctl-credentials")}));
    world
}

/// Adds ports to the client Service in the world's `dir` directory.
fn connectable(world: World, dir: &str) -> World {
    let ports = json!([{"name": "amqp", "port": 5672}, {"name": "management", "port": 15672}]);
    let service = objects::service(&ports);
    world.write(&format!("{dir}/service.prodmq"), &service.to_string());
    // `connect --ui` must not reach the real browser and clipboard.
    for program in ["open", "xdg-open", "pbcopy"] {
        symlink("/usr/bin/true", world.path("bin").join(program)).unwrap();
    }
    world
}
