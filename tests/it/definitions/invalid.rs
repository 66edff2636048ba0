//! mqctl finds all definition errors before creating a cluster, and never exposes users with
//! default passwords.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::assert_refusal;
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::charts::rendered_manifest;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::ready_to_migrate;
use crate::fixtures::network::with_expose;
use crate::harness::world::{PROFILE, World};

/// Password hashes for `shop`/`shop` (SHA-256) and `guest`/`guest` (SHA-512).
const SHOP: &str = "AQIDBM8Wg1UERZdnaus55yahs7LtsGffyR9MnCFtTHSzKftc";
const GUEST: &str =
    "AQIDBANSvkE51MvG7pNDq4NjmP8SFay7rWsolg//30q7jnApCiuE049JxchapptDh7ryvu/VdvUXYHbwdpa9veVAv14=";
/// The hash of a random password.
const SAFE: &str = "AQIDBENfDlUEy57NkRJitccUlRrNqUkZilROOL3xpJdEUTcO";

fn defined(definitions: &Value, more: &str) -> World {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n{more}"));
    world.write("work/profiles/d.json", &serde_json::to_string_pretty(definitions).unwrap());
    world
}

/// Returns the output of `plan --offline`, and checks that `plan` reports the same errors.
fn checked(definitions: &Value, more: &str, code: i32) -> String {
    let world = defined(definitions, more);
    let said = world.run(&["plan", "--offline", "prodmq"]).assert_exit(code).output();
    if code == 65 {
        let planned = assert_refusal(&world.run(&["plan", "prodmq"]), 65);
        let error = |text: &str| {
            text.lines().skip_while(|line| !line.starts_with("error: ")).take(2).collect::<String>()
        };
        assert_eq!(error(&said), error(&planned));
    }
    said
}

#[test]
fn reports_users_with_default_or_unusable_passwords() {
    let user = |name: &str, hash: &str| json!({"name": name, "password_hash": hash, "tags": []});
    let definitions = json!({"users": [
        user("shop", SHOP), {"name": "admin", "password": "admin", "tags": "administrator"},
        {"name": "MQ_USER", "password": "${MQ_PASSWORD}", "tags": []},
        {"name": "clerk", "password_hash": "", "tags": ["administrator"]},
        user("short", "bm90IGEgaGFzaA=="), user("auditor", "not base64"), {"name": "untagged", "password_hash": SAFE},
        {"name": "guest", "password_hash": GUEST, "hashing_algorithm": "rabbit_password_hashing_sha512", "tags": []},
        user("safe", SAFE),
    ]});
    assert_snapshot!(checked(&definitions, "", 65), @r#"
    $ mqctl plan --offline prodmq   [exit 65]
    warning: `profiles/d.json:4`: `users[0].name`: anyone can log in as user `shop`: the password is the username; set `password_hash` to the output of `rabbitmqctl hash_password` instead
    warning: `profiles/d.json:9`: `users[1].name`: anyone can log in as administrator `admin`: the password is the username; set `password_hash` to the output of `rabbitmqctl hash_password` instead
    warning: `profiles/d.json:15`: `users[2].password`: the password for user `MQ_USER` looks like a placeholder, which mqctl doesn't expand; set `password_hash` to the output of `rabbitmqctl hash_password`
    warning: `profiles/d.json:14`: `users[2].name`: `MQ_USER` is a placeholder, which mqctl doesn't expand; use the real name
    warning: `profiles/d.json:20`: `users[3].password_hash`: administrator `clerk` cannot log in without a password hash; after the import, run: rabbitmqctl change_password clerk
    warning: `profiles/d.json:27`: `users[4].password_hash`: user `short` cannot log in: the password hash is 10 bytes instead of 36; after the import, run: rabbitmqctl change_password short
    error: profiles/d.json has 2 errors
     32:24  `users[5].password_hash`   RabbitMQ will reject user `auditor`: the password hash is not valid base64; set `password_hash` to the output of `rabbitmqctl hash_password`
     35:5   `users[6].tags`            user `untagged` has no `tags` field, which RabbitMQ requires; add `"tags": []`
    "#);
}

#[test]
fn reports_tags_that_are_not_texts() {
    for tags in [json!(5), json!(["monitoring", true]), json!({"monitoring": true})] {
        let said = checked(
            &json!({"users": [{"name": "safe", "password_hash": SAFE, "tags": tags}]}),
            "",
            65,
        );
        assert!(said.contains("the tags for user `safe` must be a list of strings"), "{said}");
    }
}

#[test]
fn reports_what_the_version_refuses_and_accepts_unknown_types() {
    let definitions = json!({
        "policies": [
            {"vhost": "/", "name": "two-copies", "pattern": "^order", "apply-to": "queues",
             "definition": {"ha-mode": "exactly", "ha-params": 2, "max-length": 1000}},
            {"vhost": "/", "name": "typo", "pattern": ".*", "definition": {"max-lenght": 5}},
        ],
        "queues": [
            {"vhost": "/", "name": "a", "durable": true, "arguments": {"x-queue-type": "quorum", "x-max-priority": 5}},
            {"vhost": "/", "name": "b", "durable": false, "auto_delete": false, "arguments": {}},
        ],
        "exchanges": [{"vhost": "/", "name": "e", "type": "x-lvc", "durable": true}],
    });
    assert_snapshot!(checked(&definitions, "", 65), @r#"
    $ mqctl plan --offline prodmq   [exit 65]
    warning: `profiles/d.json:6`: `exchanges[0].type`: exchange `e`: the import will fail unless a plugin provides the type `x-lvc`
    warning: `profiles/d.json:41`: `queues[1]`: `b` is neither durable nor exclusive, which recent RabbitMQ versions reject, so mqctl will skip it
    error: profiles/d.json has 2 errors
     13:21  `policies[0].definition`   policy `two-copies`: RabbitMQ 4.0 removed mirrored queues and rejects `ha-mode`, `ha-params`; remove the mirroring keys and use quorum queues: `"arguments": {"x-queue-type": "quorum"}`
     34:27  `queues[0].arguments.x-max-priority`   queue `a`: quorum queues don't support `x-max-priority`; remove it
    "#);
    let mirrored = json!({"policies": [definitions["policies"][0]]});
    let old = checked(&mirrored, "image: {tag: 3.13.7-management}\n", 0);
    assert!(!old.contains("ha-mode"), "{old}");
}

#[test]
fn refuses_what_only_a_newer_version_accepts() {
    let definitions = json!({
        "policies": [{"vhost": "/", "name": "retry", "pattern": ".*", "definition": {"delayed-retry-min": 5}}],
        "exchanges": [{"vhost": "/", "name": "e", "type": "x-local-random", "durable": true}],
    });

    let old = checked(&definitions, "image: {tag: 3.13.7-management}\n", 65);

    assert!(old.contains("`x-local-random` requires RabbitMQ 4.0"), "{old}");
    assert!(old.contains("`delayed-retry-min` requires RabbitMQ 4.3.1"), "{old}");
    checked(&definitions, "", 0);
}

#[test]
fn checks_policies_against_the_patch_release() {
    let definitions = json!({
        "policies": [{"vhost": "/", "name": "retry", "pattern": ".*", "definition": {"delayed-retry-min": 5}}],
    });
    let old = checked(&definitions, "image: {tag: 4.3.0-management}\n", 65);
    assert!(old.contains("`delayed-retry-min` requires RabbitMQ 4.3.1"), "{old}");

    for tag in ["4.3.1-management", "4.3-management"] {
        checked(&definitions, &format!("image: {{tag: {tag}}}\n"), 0);
    }
}

#[test]
fn checks_operator_policies() {
    let with = |definition: Value| {
        let value = json!({"pattern": ".*", "apply-to": "quorum_queues", "definition": definition});
        json!({"parameters": [{"vhost": "/", "component": "operator_policy", "name": "cap", "value": value}]})
    };

    let said = checked(&with(json!({"dead-letter-exchange": "dead", "ha-mode": "all"})), "", 65);
    assert!(said.contains("only regular policies can set `dead-letter-exchange`"), "{said}");
    assert!(said.contains("removed mirrored queues and rejects `ha-mode`"), "{said}");

    // Older versions of `rabbitmqctl` export the definition as a list of pairs.
    let overflow = with(json!([["overflow", "drop-head"]]));
    let old = checked(&overflow, "image: {tag: 3.11.28-management}\n", 65);
    assert!(old.contains("`overflow` requires RabbitMQ 3.12.7"), "{old}");
    assert!(old.contains("`quorum_queues` requires RabbitMQ 3.12"), "{old}");
    checked(&overflow, "", 0);
}

#[test]
fn only_warns_about_arguments_that_the_brokers_might_accept() {
    let with = |default_type: Value, arguments: Value| {
        json!({
            "vhosts": [{"name": "/", "metadata": {"default_queue_type": default_type}}],
            "queues": [{"vhost": "/", "name": "a", "durable": true, "arguments": arguments}],
        })
    };
    let limit = || json!({"x-delivery-limit": 5});

    checked(&with(json!("classic"), limit()), "", 65);
    let said = checked(&with(json!("quorum"), limit()), "", 0);
    assert!(!said.contains("x-delivery-limit"), "{said}");
    let said = checked(&with(Value::Null, limit()), "", 0);
    assert!(said.contains("will fail if that's the default type"), "{said}");

    let said = checked(&with(json!("classic"), json!({"x-consumer-timeout": 60000})), "", 0);
    assert!(said.contains("will fail unless the queue already exists"), "{said}");
}

#[test]
fn reports_missing_plugins_and_references() {
    let shovel = |name: &str, queue: &str| {
        json!({"vhost": "/", "component": "shovel", "name": name, "value": {
            "src-uri": "amqp://", "src-queue": "orders", "dest-uri": ["amqp://"], "dest-queue": queue,
        }})
    };
    let definitions = json!({
        "parameters": [
            shovel("copy", "refunds"),
            {"vhost": "/", "component": "federation-upstream", "name": "far", "value": {"uri": "amqp://far"}},
        ],
        "policies": [{"vhost": "/", "name": "shards", "pattern": ".*", "definition": {"shards-per-node": 2}}],
        "exchanges": [
            {"vhost": "/", "name": "late", "type": "x-delayed-message"}, {"vhost": "/", "name": "even", "type": "x-consistent-hash"},
        ],
        "queues": [{"vhost": "/", "name": "orders", "durable": true}, {"vhost": "sales", "name": "a", "durable": true}],
        "permissions": [{"vhost": "/", "user": "ghost", "configure": "", "write": "", "read": ""}],
        "bindings": [{"vhost": "/", "source": "even", "destination_type": "queue", "destination": "gone", "routing_key": "1"}],
    });
    assert_snapshot!(checked(&definitions, "", 65), @"
    $ mqctl plan --offline prodmq   [exit 65]
    warning: `profiles/d.json:3`: `bindings[0]`: `gone` is not in the file, so mqctl will skip the binding to it
    warning: `profiles/d.json:28`: `parameters[0].value.dest-queue`: shovel `copy` writes to the queue `refunds`, which is not in the file
    error: profiles/d.json has 7 errors
     14:15  `exchanges[0].type`         exchange `late` requires the plugin `rabbitmq_delayed_message_exchange`, which the profile does not enable
     19:15  `exchanges[1].type`         exchange `even` requires the plugin `rabbitmq_consistent_hash_exchange`, which the profile does not enable
     25:20  `parameters[0].component`   shovel `copy` requires the plugin `rabbitmq_shovel`, which the profile does not enable
     38:20  `parameters[1].component`   federation-upstream `far` requires the plugin `rabbitmq_federation`, which the profile does not enable
     50:15  `permissions[0].user`       user `ghost` is not in the file; add it to `users`, or remove the permission
     58:28  `policies[0].definition.shards-per-node`   policy `shards` requires the plugin `rabbitmq_sharding`, which the profile does not enable
     74:16  `queues[1].vhost`           virtual host `sales` is not in the file; add it to `vhosts`
    hint: plugins: [rabbitmq_consistent_hash_exchange, rabbitmq_delayed_message_exchange, rabbitmq_federation, rabbitmq_sharding, rabbitmq_shovel]   # in the profile
    ");
    let shoveled =
        json!({"parameters": [shovel("copy", "orders")], "queues": [definitions["queues"][0]]});
    checked(&shoveled, "values: {plugins: [rabbitmq_management, rabbitmq_shovel_management]}\n", 0);
}

#[test]
fn reports_null_values_that_rabbitmq_rejects() {
    let definitions = json!({
        "policies": [{"vhost": "/", "name": "limit", "pattern": ".*", "definition": {"max-length": null}}],
        "queues": [
            {"vhost": "/", "name": "a", "durable": true, "arguments": {"x-expires": null}},
            {"vhost": "/", "name": "b", "durable": true, "arguments": {}},
        ],
    });
    assert_snapshot!(checked(&definitions, "", 65), @"
    $ mqctl plan --offline prodmq   [exit 65]
    error: profiles/d.json has 2 errors
      5:23  `policies[0].definition.max-length`   policy `/ limit`: RabbitMQ rejects `null`; set a value or remove the key
     15:22  `queues[0].arguments.x-expires`   queue `/ a`: RabbitMQ rejects `null`; set a value or remove the key
    ");
}

#[test]
fn skips_guest_with_the_default_password() {
    let definitions = json!({
        "users": [{"name": "guest", "password": "guest", "tags": ["administrator"]}],
        "permissions": [{"user": "guest", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
        "queues": [{"vhost": "/", "name": "letters", "durable": true}],
    });
    let plan = defined(&definitions, "").run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(
        plan.stdout.contains("Will skip 1 user, 1 permission (`guest` has a well-known password)"),
        "{plan}"
    );
}

/// Sets the users with default passwords that the broker reports.
fn opened(world: &World, names: &[&str]) {
    world.object("open-users", &json!(names));
}

#[test]
fn refuses_to_expose_users_with_default_passwords() {
    let world = World::installed();
    opened(&world, &["guest", "shop"]);
    assert_snapshot!(assert_refusal(&world.run(&["expose", "prodmq", "--yes"]), 78), @"
    $ mqctl expose prodmq --yes   [exit 78]
    error: anyone can log in to `prodmq` as `guest`, `shop`: the password is the username or a well-known default; nothing was changed
    hint: mqctl ctl prodmq --broker prodmq-0 -- delete_user guest
    ");
    let world = with_expose(world, "{}");
    for verb in ["install", "upgrade", "plan"] {
        assert!(
            assert_refusal(&world.run(&[verb, "prodmq"]), 78).contains("anyone can log in"),
            "{verb}"
        );
    }
    let world = with_doctor_probes(World::installed());
    opened(&world, &["bob"]);
    world.profile("prodmq", &format!("{PROFILE}values: {{service: {{type: NodePort}}}}\n"));
    let deployed = rendered_manifest("builtin");
    world.write("cluster/manifest", &deployed);
    world.object(
        "next",
        &json!({"manifest": deployed.replace("type: ClusterIP", "type: NodePort")}),
    );
    let refusal = assert_refusal(&world.run(&["upgrade", "prodmq", "--yes"]), 78);
    assert!(
        refusal.contains("anyone can log in"),
        "the chart's own Service opens the network: {refusal}"
    );
}

#[test]
fn refuses_to_migrate_users_with_default_passwords() {
    let world = ready_to_migrate();
    opened(&world, &["guest", "shop"]);
    assert!(
        assert_refusal(&world.run(&MIGRATE), 78).contains("as `shop`: "),
        "guest stays behind anyway"
    );
    opened(&world, &["guest"]);
    world.run(&MIGRATE).assert_exit(0);
}

#[test]
fn a_forgotten_vhost_is_not_blamed_on_an_export() {
    let definitions = json!({
        "vhosts": [{"name": "/"}],
        "queues": [{"vhost": "/", "name": "orders", "durable": true}],
        "bindings": [{
            "source": "amq.topic", "destination": "orders", "destination_type": "queue",
            "routing_key": "#",
        }],
    });
    let said = checked(&definitions, "", 65);
    assert!(said.contains(r#"add `"vhost": "/"`"#) && !said.contains("export the"), "{said}");
}

#[test]
fn reports_variables_in_any_syntax() {
    let variables = ["$MQ_PASSWORD", "${{ secrets.MQ }}", "<password>", "op://team/mq/password"];
    let names = ["ADMIN_KEY", "%admin_pw%", "@admin.pw@", "__x__"];
    for password in variables.into_iter().chain(names) {
        let definitions = json!({
            "users": [{"name": "ops", "password": password, "tags": []}],
            "vhosts": [{"name": "shop-$STAGE"}],
        });
        let output = checked(&definitions, "", 0);
        assert!(output.contains("for user `ops` looks like a placeholder"), "{output}");
        assert!(output.contains("`vhosts[0].name`: contains a variable"), "{output}");
    }
}
