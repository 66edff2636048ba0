//! Other Secrets from which applications read the password.

use serde_json::{Value, json};

use crate::harness::objects::{PASSWORD, base64};
use crate::harness::plain_helm::text;
use crate::harness::world::{SECRETS_FILE, World};

const SHOW: [&str; 3] = ["credentials", "show", "prodmq"];
const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];

fn add_secret(world: &World, metadata: &Value, key: &str, content: &str) {
    let secret = json!({"kind": "Secret", "metadata": metadata, "data": {key: base64(content)}});
    world.object(&format!("secret.{}", metadata["name"].as_str().unwrap()), &secret);
}

fn password(world: &World) -> String {
    let secrets: Value = serde_yaml::from_str(&text(world, SECRETS_FILE)).unwrap();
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
