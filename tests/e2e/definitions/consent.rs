//! Plans predict what a real broker will do to connected clients, and what real Helm will do with
//! hooks.

use serde_json::{Value, json};

use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, image};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;

const PASSWORD: &str = "password-of-the-clerk";

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("consent to hooks and to definitions in use", |world| {
                hooks_are_named(world);
                definitions_in_use_need_the_name(world);
            })
            .long(),
    ]
}

fn hooks_are_named(world: &mut World) {
    world.mqctl(&["export", "chart", "chart"]).expect(0);
    world.set_field("/chart", json!({"ref": "../chart"}));
    let image = format!("{}:{}", image(), world.profile["image"]["tag"].as_str().expect("a tag"));
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": "tidy", "annotations": {"helm.sh/hook": "pre-upgrade,post-install,pre-delete"}},
        "spec": {"template": {"spec": {
            "restartPolicy": "Never", "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "tidy", "image": image, "command": ["sleep", "{{ .Release.IsUpgrade | ternary 300 0 }}"]}],
        }}},
    });
    let template = world.work().join("chart/templates/tidy.yaml");
    std::fs::write(&template, job.to_string()).expect("a file");
    let line = |event: &str| format!("Will run Helm hook Job/tidy ({event}): image {image}");

    world.install().assert_stderr(&[&line("post-install")]);
    world.mqctl(&["delete", NAME]).expect(64).assert_stderr(&[&line("pre-delete")]);

    world.set_field("/timeouts/install", json!("10s"));
    world.set_field("/values/annotations", json!({"changed": "yes"}));
    let expected = [&line("pre-upgrade"), "a Helm hook did not complete: Job/tidy (pre-upgrade)"];
    let upgrade = world.mqctl(&["upgrade", NAME, "--yes"]).assert_stderr(&expected);
    let hint = hints::pasteable(&upgrade.stderr)
        .find_map(|hint| hint.strip_prefix("kubectl "))
        .expect("a hint");
    let description = World::run(world.command("kubectl").args(hint.split(' '))).expect(0).stdout;
    assert!(description.contains("helm.sh/hook"), "{description}");

    std::fs::remove_file(template).expect("the template");
    world.set_field("/timeouts/install", json!("5m"));
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
}

fn definitions_in_use_need_the_name(world: &mut World) {
    let write = |world: &World, definitions: &Value| {
        std::fs::write(world.work().join("profiles/d.json"), definitions.to_string())
            .expect("a file");
    };
    let queue = json!({"vhost": "/", "name": "e2e.classic", "durable": true, "auto_delete": false, "arguments": {"x-queue-type": "classic"}});
    let permission =
        json!({"vhost": "/", "user": "clerk", "configure": ".*", "write": ".*", "read": ".*"});
    let clerk = json!({"name": "clerk", "password": PASSWORD, "tags": ["monitoring"]});
    let complete = json!({"users": [clerk], "permissions": [permission], "queues": [queue]});
    write(world, &complete);
    world.set_field("/definitions", json!("d.json"));
    let prune = ["definitions", "sync", NAME, "--prune", "--yes"];
    world.mqctl(&prune).expect(0).assert_stderr(&[r#"+ user `clerk`: tags ["monitoring"]"#]);

    let broker = Broker::of(&world.namespace, "mq-0", PASSWORD).with_user("clerk");
    broker.publish(Kind::Classic, 3);
    broker.bind("sales", Kind::Classic, "#");
    let mut harmful = complete.clone();
    harmful["permissions"][0]["read"] = json!("^other$");
    harmful["policies"] =
        json!([{"vhost": "/", "name": "short", "pattern": ".*", "definition": {"message-ttl": 1}}]);
    broker.held_while(|| {
        write(world, &harmful);
        world
            .mqctl(&["upgrade", NAME, "--yes"])
            .expect(64)
            .assert_stderr(&["sets message-ttl 1", "may become more restrictive"]);

        write(world, &json!({"queues": [queue]}));
        world.mqctl(&prune).expect(64).assert_stderr(&[
            "- user `clerk`: clients are connected",
            "- exchange `/ sales`: clients are connected",
            "with no other route will be dropped",
        ]);
    });
    assert_eq!(broker.drain(Kind::Classic), messages(Kind::Classic, 3));

    // With its client gone, the user only requires `--yes`.
    let exchange = json!({"vhost": "/", "name": "sales", "type": "topic", "durable": true, "auto_delete": false, "arguments": {}});
    let binding = json!({"vhost": "/", "source": "sales", "destination": "e2e.classic", "destination_type": "queue", "routing_key": "#", "arguments": {}});
    write(world, &json!({"queues": [queue], "exchanges": [exchange], "bindings": [binding]}));
    world.mqctl(&prune).expect(0).assert_stderr(&["Deleted 1 user"]);

    restricting_a_user_of_the_profile_needs_the_name(world);
}

fn restricting_a_user_of_the_profile_needs_the_name(world: &mut World) {
    world.namespace.kubectl(&[
        "create",
        "secret",
        "generic",
        "app",
        &format!("--from-literal=password={PASSWORD}"),
    ]);
    let users = |read: &str| {
        let password = json!({"secret": {"name": "app", "key": "password"}});
        json!([{"name": "app", "password": password, "permissions": [{"vhost": "/", "read": read}]}])
    };
    let upgrade = ["upgrade", NAME, "--yes"];
    world.set_field("/users", users(".*"));
    world.mqctl(&upgrade).expect(0).assert_stderr(&["read '.*'"]);

    world.set_field("/users", users("^other$"));
    Broker::of(&world.namespace, "mq-0", PASSWORD).with_user("app").held_while(|| {
        world
            .mqctl(&upgrade)
            .expect(64)
            .assert_stderr(&["user `app` may lose access in `/`, and clients are connected"]);
    });
    world.mqctl(&upgrade).expect(0);
}
