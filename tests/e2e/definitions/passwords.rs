//! An import changes a user's tags, and its password only on request.

use serde_json::{Value, json};

use crate::harness::amqp::Broker;
use crate::harness::environment::{Helm, KHEPRI, OLD};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const LEAKED: &str = "password-that-has-leaked";
const CURRENT: &str = "password-that-replaced-it";

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("an old password stays out, 4.3", stays_out)
            .long(),
        Setup::builtin(Helm::Three, OLD, 1)
            .test("an old password stays out, 3.10", stays_out)
            .long(),
    ]
}

fn stays_out(world: &mut World) {
    write(world, &json!({"name": "shop", "password": LEAKED, "tags": []}));
    world.set_field("/definitions", json!("d.json"));
    world.install();
    let ctl = |words: &str| world.namespace.shell("mq-0", &format!("rabbitmqctl {words}"));
    ctl(&format!("change_password shop {CURRENT}"));

    write(world, &json!({"name": "shop", "password": LEAKED, "tags": ["monitoring"]}));
    world
        .mqctl(&["install", NAME, "--yes"])
        .expect(3)
        .assert_stderr(&["kept the password of `shop`"]);
    assert_eq!(accepted(world), [CURRENT]);
    assert!(ctl("list_users").contains("monitoring"));

    // RabbitMQ itself would clear the password.
    write(world, &json!({"name": "shop", "tags": []}));
    world.mqctl(&["install", NAME, "--confirm", NAME]).expect(0);
    assert_eq!(accepted(world), [CURRENT]);

    write(world, &json!({"name": "shop", "password": LEAKED, "tags": []}));
    world.mqctl(&["definitions", "sync", NAME, "--confirm", NAME]).expect(0);
    assert_eq!(accepted(world), [LEAKED]);
}

fn write(world: &World, user: &Value) {
    let permission =
        json!({"vhost": "/", "user": "shop", "configure": "", "write": "", "read": ""});
    let definitions = json!({"users": [user], "permissions": [permission]});
    std::fs::write(world.work().join("profiles/d.json"), definitions.to_string()).expect("a file");
}

fn accepted(world: &World) -> Vec<&'static str> {
    let is_accepted = |password: &&str| {
        let broker = Broker::of(&world.namespace, "mq-0", password).with_user("shop");
        broker.try_session(async |_| Ok(())).is_ok()
    };
    [LEAKED, CURRENT].into_iter().filter(is_accepted).collect()
}
