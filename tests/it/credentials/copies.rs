//! Other Secrets from which applications read the password.

use serde_json::{Value, json};

use crate::fixtures::cluster::read_file;
use crate::harness::objects::{PASSWORD, base64};
use crate::harness::world::{SECRETS_FILE, World};

const SHOW: [&str; 3] = ["credentials", "show", "prodmq"];
const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];

fn add_secret(world: &World, metadata: &Value, key: &str, content: &str) {
    let secret = json!({"kind": "Secret", "metadata": metadata, "data": {key: base64(content)}});
    world.object(&format!("secret.{}", metadata["name"].as_str().unwrap()), &secret);
}

fn password(world: &World) -> String {
    let secrets: Value = serde_yaml::from_str(&read_file(world, SECRETS_FILE)).unwrap();
    secrets["password"].as_str().unwrap().to_owned()
}

#[test]
fn rotate_and_verify_name_the_secrets_that_keep_the_old_password() {
    let world = World::installed();
    add_secret(&world, &json!({"name": "apps"}), "rabbitmq-password", PASSWORD);
    add_secret(&world, &json!({"name": "shop"}), "url", &format!("amqp://user:{PASSWORD}@prodmq"));
    add_secret(&world, &json!({"name": "unrelated"}), "password", "another-password");

    let run = world.run(&ROTATE).assert_exit(0);
    for secret in ["apps", "shop"] {
        assert!(
            run.stderr
                .contains(&format!("warning: Secret `{secret}` will still have an old password")),
            "{run}"
        );
    }
    assert!(!run.output().contains("unrelated") && !run.output().contains(PASSWORD), "{run}");
    assert!(run.changes().iter().all(|call| !call.args.contains(&"apps".to_owned())), "{run}");

    let run = world.run(&SHOW).assert_exit(78);
    assert!(
        run.stdout.contains("Secret apps/rabbitmq-password")
            && run.stdout.contains("Secret shop/url"),
        "{run}"
    );

    add_secret(&world, &json!({"name": "apps"}), "rabbitmq-password", &password(&world));
    world.remove("cluster/secret.shop");
    world.run(&SHOW).assert_exit(0);
}

#[test]
fn verify_forgets_the_copies_by_its_hint() {
    let world = World::installed();
    add_secret(&world, &json!({"name": "database"}), "password", PASSWORD);
    world.run(&ROTATE).assert_exit(0);

    let run = world.run(&SHOW).assert_exit(78);
    let hint = run.hint_with("annotate");
    assert!(world.shell(hint, &[]).output().unwrap().status.success());
    world.run(&SHOW).assert_exit(0);
}

#[test]
fn rotate_updates_the_secret_that_the_chart_has_left() {
    let world = World::installed();
    let metadata =
        json!({"name": "prodmq", "annotations": {"meta.helm.sh/release-name": "prodmq"}});
    add_secret(&world, &metadata, "url", &format!("amqp://user:{PASSWORD}@prodmq"));

    let run = world.run(&[&ROTATE[..], &["-vv"]].concat()).assert_exit(0);
    let patch = run
        .changes()
        .into_iter()
        .find(|call| call.args.contains(&"--patch-file".to_owned()))
        .unwrap();
    let expected =
        json!({"stringData": {"url": format!("amqp://user:{}@prodmq", password(&world))}});
    assert_eq!(serde_json::from_str::<Value>(&patch.stdin).unwrap(), expected);
    assert!(!run.output().contains(&password(&world)) && !run.output().contains(PASSWORD), "{run}");
}

fn with_kept_secret(name: &str, content: &str, owners: &Value) -> World {
    let world = World::installed();
    let annotations =
        json!({"meta.helm.sh/release-name": "prodmq", "helm.sh/resource-policy": "keep"});
    let metadata = json!({"name": name, "annotations": annotations, "ownerReferences": owners});
    add_secret(&world, &metadata, "rabbitmq-password", content);
    world.record("replacedSecrets", &json!([name]));
    world
}

#[test]
fn rotate_updates_a_kept_secret_only_if_it_is_for_this_password() {
    for (name, content, is_updated) in [
        ("prodmq-binding", PASSWORD, true),
        ("prodmq", "an-outdated-password", true),
        ("prodmq-upstream", "another-brokers-password", false),
    ] {
        let run = with_kept_secret(name, content, &json!([])).run(&ROTATE).assert_exit(0);
        assert_eq!(run.stderr.contains(&format!("Update Secret {name} ")), is_updated, "{run}");
    }
}

#[test]
fn rotate_does_not_recreate_a_kept_secret() {
    let world = with_kept_secret("prodmq", PASSWORD, &json!([]));
    world.remove("cluster/secret.prodmq");

    world.run(&ROTATE).assert_exit(0);
    assert!(!world.path("cluster/secret.prodmq").exists());
}

#[test]
fn a_kept_secret_with_another_controller_is_left_alone() {
    let owners = json!([{"kind": "ExternalSecret", "name": "mq"}]);
    let world = with_kept_secret("prodmq", PASSWORD, &owners);

    let run = world.run(&ROTATE).assert_exit(0);
    assert!(run.stdout.contains("another controller manages it"), "{run}");
    assert!(!run.changing_verbs().contains(&"patch"), "{run}");

    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(world.path("cluster/secret.prodmq").exists());
}

#[test]
fn rotate_says_if_it_could_not_look_for_applications() {
    let world = World::installed();
    let forbidden = "Error from server (Forbidden): deployments.apps is forbidden";
    world.respond("kubectl * get deployments*", 1, "", forbidden);
    world.refuse("*mqctl_traffic:*", "timeout");

    let run = world.run(&ROTATE).assert_exit(0);
    assert!(run.stderr.contains("aren't allowed to list all workloads"), "{run}");
    assert!(run.stderr.contains("prodmq-0 didn't report its clients"), "{run}");
}
