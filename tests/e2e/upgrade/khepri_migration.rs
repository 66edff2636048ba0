//! A broker dies while RabbitMQ is moving the metadata from Mnesia to Khepri.

use std::time::Duration;

use serde_json::json;

use crate::harness::application::Application;
use crate::harness::environment::Helm;
use crate::harness::messages::with_messages;
use crate::harness::outage::{assert_back, crash, cut, eval, hold, ready};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 4] = ["upgrade", NAME, "--enable-feature-flags", "--yes"];
const PRINTED: &str = "mqctl upgrade mq --enable-feature-flags";
const LIMIT: Duration = Duration::from_secs(300);

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("an interrupted move to Khepri", interrupted).long().needs_version("4.2.5"),
        Test::new("retained messages move to Khepri", retained).long().needs_version("4.2.5"),
    ]
}

fn on_mnesia(test: &str, brokers: u32) -> World {
    let mut world = World::new(test, Helm::Four, "4.2.5-management", brokers);
    let flags = json!([{"name": "RABBITMQ_FEATURE_FLAGS", "value": "-khepri_db"}]);
    world.set_field("/values/extraEnv", flags);
    world
}

/// Each broker has its own retained messages. They only go missing at the next restart.
fn retained() {
    let mut world = on_mnesia("upgrade: retained messages", 2);
    world.set_field("/plugins", json!(["rabbitmq_mqtt"]));
    world.install();
    Application::new("sensor", "import signal; signal.pause()").start(&world.namespace);

    let mqtt = |pod: &str, code: &str| {
        let address = world.namespace.object("pod", pod)["status"]["podIP"].take();
        let password = world.credentials().password().to_owned();
        let script = format!(
            "from paho.mqtt import publish, subscribe; import signal; signal.alarm(20)\n\
             to = dict(hostname={address}, auth=dict(username='user', password='{password}'))\n{code}"
        );
        world.namespace.kubectl(&["exec", "deployment/sensor", "--", "python3", "-c", &script])
    };
    for pod in world.brokers() {
        mqtt(pod, &format!("publish.single('door', '{pod}', qos=1, retain=True, **to)"));
    }
    world.mqctl(&["restart", NAME, "--yes"]).expect(0);

    world.mqctl(&UPGRADE).expect(0);
    assert_eq!(eval(&world, "mq-0", "rabbit_khepri:is_enabled().").trim(), "true");
    world.mqctl(&["restart", NAME, "--yes"]).expect(0);

    for pod in world.brokers() {
        let payload = mqtt(pod, "print(subscribe.simple('door', **to).payload.decode())");
        assert_eq!(payload.trim(), pod);
    }
}

fn interrupted() {
    let world = on_mnesia("upgrade: Khepri migration", 3);
    let password = with_messages(&world);

    kill_during_copy(&world);
    restart_without_the_first_broker(&world);

    // This time, the other brokers keep running, so they're still stuck when the upgrade resumes.
    kill_during_copy(&world);
    world.mqctl(&UPGRADE).expect(0).assert_stderr(&["Repaired the move to Khepri"]);

    assert_eq!(eval(&world, "mq-0", "rabbit_khepri:is_enabled().").trim(), "true");
    assert!(world.namespace.shell("mq-0", "rabbitmqctl list_users").contains("late"));
    assert_back(&world, &password);
}

fn kill_during_copy(world: &World) {
    // The copy starts with a checkpoint on any one broker, so it can't get any further.
    eval(world, "mq-1", "rpc:multicall(sys, suspend, [mnesia_checkpoint_sup]).");
    let upgrade = world.start(&UPGRADE);
    world.namespace.until("the copy has begun", LIMIT, |_| {
        // An earlier attempt may have left its marker behind, so check the flag as well.
        let state = r#"{rabbit_khepri:get_feature_state(),
            mnesia_to_khepri:is_migration_finished(rabbitmq_metadata, <<"rabbitmq_metadata">>)}."#;
        let state = eval(world, "mq-1", state);
        state.contains("state_changing") && state.contains("in_flight")
    });

    crash(world, &["mq-0"]);
    upgrade.wait(LIMIT).expect(1).assert_stderr(&[PRINTED]);
    eval(world, "mq-1", "rpc:multicall(sys, resume, [mnesia_checkpoint_sup]).");

    let doctor = world.mqctl(&["doctor", NAME]).expect(4);
    let is_named = doctor.stdout.contains("KHEPRI-MIGRATION") && doctor.stdout.contains(PRINTED);
    assert!(is_named, "{}", doctor.summary());
}

/// The last broker to stop needs the vote of one that the gate is holding back.
fn restart_without_the_first_broker(world: &World) {
    let namespace = &world.namespace;
    let delete = |pod| namespace.kubectl(&["delete", "pod", pod, "--grace-period", "1"]);
    let wait_for = |pod| namespace.until(pod, LIMIT, |it| ready(&it.object("pod", pod)));

    hold(world);
    delete("mq-0");
    namespace.shell("mq-1", "rabbitmqctl add_user late password");
    cut(world, &[1]);
    delete("mq-2");

    namespace.patch("configmap/mq-hold", &json!({"data": {"pods": "mq-0\n"}}));
    for pod in ["mq-1", "mq-2"] {
        delete(pod);
    }
    wait_for("mq-1");

    namespace.kubectl(&["delete", "configmap", "mq-hold"]);
    delete("mq-0");
    wait_for("mq-0");
}
