//! What a restore means for an application that reads its login from a binding.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{CREATE, RESTORE, mqctl};
use crate::drill::advice::shell;
use crate::drill::release::Release;
use crate::harness::amqp::Broker;
use crate::harness::findings::until_first;
use crate::harness::namespace::Namespace;
use crate::harness::world::{NAME, World};

const SECRET: &str = "orders-mq";

/// Returns the application's namespace.
fn add_user(world: &mut World) -> Namespace {
    let shop = Namespace::new("shop");
    shop.kubectl(&["create", "namespace", &shop.0]);

    let user = json!({
        "name": "orders",
        "password": {"generate": true},
        "binding": {"namespace": shop.0, "name": SECRET},
        "permissions": [{"read": ".*"}],
    });
    world.set_field("/users", json!([user]));
    shop
}

#[track_caller]
fn assert_login(brokers: &Namespace, shop: &Namespace) {
    let password = shop.object("secret", SECRET)["data"]["password"].take();
    let password = String::from_utf8(STANDARD.decode(password.as_str().unwrap()).unwrap()).unwrap();
    Broker::of(brokers, "mq-0", &password).with_user("orders").session(async |_| Ok(()));
}

/// Production keeps running alongside the copy, which uses the same profile.
pub(super) fn rehearsal(release: &mut Release) {
    let world = &mut release.world;
    let shop = add_user(world);
    world.set_field("/plugins", json!(["rabbitmq_shovel"]));
    world.set_field("/expose", json!({"type": "NodePort", "ports": ["amqp"]}));
    world.install();

    let shovel = json!({"src-uri": "amqp://", "src-queue": "in", "dest-uri": "amqp://", "dest-queue": "out"});
    world.namespace.shell("mq-0", &format!("rabbitmqctl set_parameter shovel link '{shovel}'"));
    world.mqctl(&CREATE).expect(0);
    let binding = shop.object("secret", SECRET);

    let copy = Namespace::new("rehearsal");
    let on_copy = |command: &[&str]| mqctl(world, command, &["-n", &copy.0]);
    on_copy(&RESTORE).expect(0).assert_stderr(&["this is a rehearsal"]);
    on_copy(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    on_copy(&["upgrade", NAME, "--yes"]).expect(0);
    on_copy(&["doctor", NAME]).expect(0);

    assert_login(&copy, &shop);
    assert_eq!(copy.object("service", "mq-external"), Value::Null);
    assert!(!copy.shell("mq-0", "rabbitmq-plugins list --enabled --minimal").contains("shovel"));

    on_copy(&["delete", NAME, "--purge", "--confirm", NAME]).expect(0);
    assert_eq!(shop.object("secret", SECRET), binding);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);

    // A restore can leave the brokers with an older password than the binding has.
    world.namespace.shell("mq-0", "rabbitmqctl change_password orders from-the-backup");
    let report = until_first(world, "LOGIN-REFUSED");
    let fix = report["findings"][0]["steps"][0]["command"].as_str().expect("a command");
    World::run(&mut shell(world, fix)).expect(0);
    assert_login(&world.namespace, &shop);
}
