//! The application from `docs/users.md` runs in another namespace, with nothing but its Secret.

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::application::IMAGE;
use crate::harness::environment::{Helm, KHEPRI, add_images};
use crate::harness::kills::kill_after;
use crate::harness::namespace::Namespace;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;
use crate::lifecycle::killed::INSTALL;

const PAGE: &str = include_str!("../../../docs/users.md");
const SECRET: &str = "orders-mq";
const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const PLAN: [&str; 3] = ["plan", NAME, "--detailed-exitcode"];

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("binding: whole life", whole_life).long()]
}

fn whole_life(world: &mut World) {
    // The binding is in another namespace, which a pasted hint creates.
    world.become_cluster_admin();

    let shop = Namespace::new("shop");
    let mut users = example_users(&shop.0);
    users[0]["tags"] = json!(["management"]);
    world.set_field("/users", users);
    world.set_field("/tls", json!({"generate": true, "plainListeners": false}));

    follow_hint(world, &INSTALL, "the namespace for binding");
    world.install();
    world.mqctl(&PLAN).expect(0);
    deploy_application(&shop);
    assert_application_connects(&shop);
    connect_without_profile(world);

    rotate_password(world, &shop);
    reinstall(world, &shop);
    replace_authority(world, &shop);
    move_to_foreign_secret(world, &shop);
}

/// The page's first code block with this language and prefix.
fn example(language: &str, beginning: &str) -> &'static str {
    let mut blocks = PAGE.split("```").filter_map(|block| block.strip_prefix(language));
    blocks.find(|block| block.trim_start().starts_with(beginning)).expect("an example")
}

fn yaml_example(beginning: &str) -> Value {
    serde_yaml::from_str(example("yaml", beginning)).expect("YAML")
}

pub(crate) fn example_users(namespace: &str) -> Value {
    let mut users = yaml_example("users:")["users"].take();
    users[0]["binding"]["namespace"] = json!(namespace);
    users
}

fn follow_hint(world: &World, args: &[&str], reason: &str) {
    let refusal = world.mqctl(args).expect(78).assert_stderr(&[reason, "nothing was changed"]);
    let hint = hints::pasteable(&refusal.stderr).last();
    World::run(world.command("sh").args(["-c", hint.expect("a hint")])).expect(0);
}

fn deploy_application(shop: &Namespace) {
    add_images(&["client-image"]);
    shop.apply(&[example_application(&shop.0)]);
}

/// The Deployment `orders`, which logs `published` once it has connected over TLS.
pub(crate) fn example_application(namespace: &str) -> Value {
    let script = format!("{}import signal; signal.pause()", example("python", ""));

    let mut deployment = yaml_example("apiVersion:");
    deployment["metadata"]["namespace"] = json!(namespace);
    let pod = &mut deployment["spec"]["template"]["spec"];
    pod["terminationGracePeriodSeconds"] = json!(0);
    pod["containers"][0]["image"] = json!(IMAGE);
    pod["containers"][0]["command"] = json!(["python3", "-c", script]);
    deployment
}

#[track_caller]
fn assert_application_connects(shop: &Namespace) {
    shop.kubectl(&["delete", "pods", "--all"]);
    shop.until("a new pod publishes", Duration::from_secs(120), |shop| {
        shop.log("deployment/orders").contains("published")
    });
}

fn data(shop: &Namespace) -> Value {
    shop.object("secret", SECRET)["data"].take()
}

fn connect_without_profile(world: &World) {
    let release = format!("{}/{NAME}", world.namespace.0);
    let script =
        r#"curl -sS --noproxy '*' --cacert "$RABBITMQ_CA_FILE" "$MANAGEMENT_TLS_URL/api/whoami""#;
    let connect = ["connect", &release, "--user", "orders", "--", "sh", "-c", script];
    assert_eq!(world.mqctl(&connect).expect(0).json()["name"], "orders");
}

/// An upgrade finishes the first rotation.
fn rotate_password(world: &World, shop: &Namespace) {
    let rotate = ["credentials", "rotate", NAME, "--user", "orders", "--yes"];
    let first = data(shop);
    kill_after(world, &rotate, "Wrote Secret mq-mqctl-users");
    world.mqctl(&UPGRADE).expect(0);
    let second = data(shop);
    assert_ne!(second["password"], first["password"]);

    world.mqctl(&rotate).expect(0);
    assert_ne!(data(shop)["password"], second["password"]);
    assert_application_connects(shop);
}

/// Each install has only one copy of the password to work from: first the cluster's, then the
/// file's.
fn reinstall(world: &World, shop: &Namespace) {
    let before = data(shop);
    world.delete();
    assert_eq!(data(shop), before);
    fs::remove_file(world.secrets_file()).expect("a secrets file");
    world.install();
    assert_eq!(data(shop), before);

    world.purge();
    assert_eq!(data(shop), Value::Null);
    world.namespace.kubectl(&["delete", "secrets", "--all"]);
    world.install();
    assert_eq!(data(shop), before);
    assert_application_connects(shop);
}

fn replace_authority(world: &World, shop: &Namespace) {
    let before = data(shop);
    world.namespace.kubectl(&["delete", "secret", "mq-mqctl-ca", "mq-mqctl-tls"]);
    fs::remove_file(world.secrets_file().with_file_name("mq.ca.secrets.yaml")).expect("a copy");
    world.mqctl(&UPGRADE).expect(0);
    assert_ne!(data(shop)["ca.crt"], before["ca.crt"]);
    assert_application_connects(shop);

    // A renewal repairs `ca.crt`, and leaves the other keys alone.
    let current = data(shop);
    shop.patch(&format!("secret/{SECRET}"), &json!({"data": {"ca.crt": before["ca.crt"]}}));
    world.mqctl(&["credentials", "rotate", NAME, "--certificate", "--yes"]).expect(0);
    assert_eq!(data(shop), current);
}

fn move_to_foreign_secret(world: &mut World, shop: &Namespace) {
    let before = data(shop);
    shop.kubectl(&["create", "secret", "generic", "taken", "--from-literal=password=theirs"]);
    let mut users = world.profile["users"].clone();
    users[0]["binding"]["name"] = json!("taken");
    world.set_field("/users", users);

    let confirmed = ["upgrade", NAME, "--confirm", NAME];
    follow_hint(world, &confirmed, "does not belong to this release");
    world.mqctl(&confirmed).expect(0);
    assert_eq!(shop.names("secrets"), ["secret/taken"]);
    assert_eq!(shop.object("secret", "taken")["data"], before);

    world.set_field("/users", Value::Null);
    world.mqctl(&confirmed).expect(0);
    assert_eq!(shop.object("secret", "taken"), Value::Null);
    world.mqctl(&PLAN).expect(0);
}
