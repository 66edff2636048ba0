//! A plain Helm release defines its users in its values, and the broker imports them on every boot.
//! They can still log in after a takeover, a rotation and a reinstall.

use serde_json::{Value, json};

use super::plain_helm::{self, PASSWORD};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;

const BILLING_PASSWORD: &str = "e2e0BillingPassword";

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::family(Family::CloudPirates, Helm::Four, 1);
    vec![setup.test("secret values: cloudpirates", |world| users_survive(world)).long()]
}

fn users_survive(world: &World) {
    plain_helm::install(world, Family::CloudPirates, &with_users(world));
    world.namespace.apply(&[json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": {"name": "apps"}, "stringData": {"login": PASSWORD},
    })]);

    let mut shown = plain_helm::take_over(world);
    shown += &world.mqctl(&["upgrade", NAME, "--yes", "-vv"]).expect(0).everything();
    assert!(!shown.contains(PASSWORD) && !shown.contains(BILLING_PASSWORD), "{shown}");
    assert!(can_log_in(world, "user", PASSWORD) && can_log_in(world, "billing", BILLING_PASSWORD));

    rotate_and_update_the_copy(world);

    world.delete();
    std::fs::remove_file(world.secrets_file()).expect("the secrets file");
    world.mqctl(&["install", NAME, "--yes"]).expect(0);
    assert!(can_log_in(world, "billing", BILLING_PASSWORD));
    assert!(!can_log_in(world, "user", PASSWORD), "the definitions have restored the old password");
}

fn with_users(world: &World) -> Value {
    let all = |user: &str| json!({"user": user, "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"});

    let mut values = plain_helm::values(world, Family::CloudPirates);
    values["definitions"] = json!({
        "enabled": true,
        "vhosts": [{"name": "/"}],
        "users": [
            {"name": "user", "password": PASSWORD, "tags": "administrator"},
            {"name": "billing", "password": BILLING_PASSWORD, "tags": ""},
        ],
        "permissions": [all("user"), all("billing")],
    });
    values
}

fn rotate_and_update_the_copy(world: &World) {
    world
        .mqctl(&["credentials", "rotate", NAME, "--yes"])
        .expect(0)
        .assert_stderr(&["Secret `apps`"]);

    let verified = world.mqctl(&["credentials", "show", NAME]).expect(78);
    let hint = hints::pasteable(&verified.stderr).next().expect("a hint");
    world.link_mqctl();
    World::run(world.command("sh").args(["-c", hint])).expect(0);
    world.mqctl(&["credentials", "show", NAME]).expect(0);
}

fn can_log_in(world: &World, user: &str, password: &str) -> bool {
    let check = [
        "exec",
        "mq-0",
        "--container",
        "rabbitmq",
        "--",
        "rabbitmqctl",
        "authenticate_user",
        user,
        password,
    ];
    world.namespace.command(&check).output().expect("kubectl starts").status.success()
}
