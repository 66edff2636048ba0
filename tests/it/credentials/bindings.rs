//! Generated passwords for `users`, and application Secrets.

use std::fs;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::{assert_refusal, assert_refusal_without_calls};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::credentials::{
    BOUND_USER, bound_password, secret_data, store_certificate, with_applied_binding,
    with_declared_binding,
};
use crate::harness::objects::{self, base64};
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const CONFIRMED: [&str; 4] = ["upgrade", "prodmq", "--confirm", "prodmq"];
const PURGE: [&str; 5] = ["delete", "prodmq", "--purge", "--confirm", "prodmq"];
const ROTATE: [&str; 6] = ["credentials", "rotate", "prodmq", "--user", "orders", "--yes"];

fn store_foreign_secret(world: &World) {
    let mut secret = objects::named("Secret", "orders-mq");
    secret["metadata"]["annotations"] = json!({"mqctl/binding-of": "staging/prodmq"});
    secret["data"] = json!({"password": base64("theirs")});
    world.object("secret.orders-mq", &secret);
}

#[test]
fn shows_the_plans() {
    let first = with_declared_binding(World::installed()).run(&["plan", "prodmq"]).assert_exit(0);
    first.assert_unchanged();

    let world = with_applied_binding(World::installed());
    let rotation = world.run(&[&ROTATE[..], &["--dry-run"]].concat()).assert_exit(0);
    world.profile("prodmq", PROFILE);
    let removal = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert_snapshot!([first, rotation, removal].map(|run| run.output()).join("\n"));
}

#[test]
fn writes_the_connection_and_prints_no_password() {
    let world = with_declared_binding(World::new());
    let run = world.run(&["install", "prodmq", "--yes", "-vv"]).assert_exit(0);
    let password = bound_password(&world);
    let uri = format!("amqp://orders:{password}@prodmq.rabbitmq.svc:5672/shop%2Feu");

    let expected = [
        ("type", "rabbitmq"),
        ("provider", "mqctl"),
        ("host", "prodmq.rabbitmq.svc"),
        ("port", "5672"),
        ("vhost", "shop/eu"),
        ("username", "orders"),
        ("password", &password),
        ("uri", &uri),
    ];
    assert_eq!(
        secret_data(&world, "orders-mq"),
        Value::from_iter(expected.map(|(key, text)| (key, base64(text))))
    );

    for secret in [base64(&password), base64(&uri), password] {
        assert!(!run.output().contains(&secret), "{run}");
        assert!(!run.calls.iter().any(|call| call.args.join(" ").contains(&secret)));
        for (file, bytes) in world.files() {
            assert!(
                file.ends_with(".secrets.yaml")
                    || !String::from_utf8_lossy(&bytes).contains(&secret)
            );
        }
    }
}

#[test]
fn upgrade_finishes_a_killed_rotation() {
    let world = with_applied_binding(World::installed());
    World::after_each_kill(
        || world.copy(),
        &ROTATE,
        |world| {
            let run = world.run(&UPGRADE).assert_exit(0);
            let write = run.calls.iter().find(|call| call.function() == Some("mqctl_users:write"));
            assert!(write.unwrap().stdin.contains(&bound_password(world)));
        },
    );
}

#[test]
fn finds_the_secret_of_a_killed_upgrade_again() {
    World::after_each_kill(
        || with_declared_binding(World::installed()),
        &UPGRADE,
        |world| {
            world.profile("prodmq", PROFILE);
            world.run(&CONFIRMED).assert_exit(0);
            assert_eq!(secret_data(world, "orders-mq"), Value::Null);
        },
    );
}

#[test]
fn another_checkout_never_brings_back_a_rotated_password() {
    let world = with_applied_binding(World::installed());
    let old = bound_password(&world);
    let old_file = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    world.run(&ROTATE).assert_exit(0);
    let new = bound_password(&world);
    assert_ne!(new, old);

    fs::write(world.path(SECRETS_FILE), &old_file).unwrap();
    world.run(&UPGRADE).assert_exit(0);
    assert_eq!(bound_password(&world), new);

    fs::write(world.path(SECRETS_FILE), &old_file).unwrap();
    world.remove("cluster/secret.prodmq-mqctl-users");
    world.run(&UPGRADE).assert_exit(0);
    assert_ne!(bound_password(&world), old);
}

#[test]
fn rotation_applies_no_other_change() {
    assert!(
        assert_refusal(&with_declared_binding(World::installed()).run(&ROTATE), 78)
            .contains("mqctl upgrade prodmq")
    );

    let world = with_applied_binding(World::installed());
    for (from, to) in [
        ("read:", "write:"),
        ("orders-mq", "other"),
        ("generate: true", "secret: {name: a, key: b}"),
    ] {
        world.profile("prodmq", &format!("{PROFILE}{}", BOUND_USER.replace(from, to)));
        assert!(assert_refusal(&world.run(&ROTATE), 78).contains("mqctl upgrade prodmq"));
    }
}

#[test]
fn neither_overwrites_nor_deletes_a_foreign_secret() {
    let world = with_applied_binding(World::installed());
    store_foreign_secret(&world);
    assert_snapshot!(assert_refusal(&world.run(&CONFIRMED), 78));

    world.profile("prodmq", PROFILE);
    for command in [&UPGRADE[..], &PURGE] {
        let world = world.copy();
        world.run(command).assert_exit(0);
        assert_eq!(secret_data(&world, "orders-mq")["password"], base64("theirs"));
    }
}

#[test]
fn deletes_a_binding_only_with_the_name_of_the_release() {
    let world = with_applied_binding(World::installed());
    world.profile("prodmq", PROFILE);
    assert_refusal(&world.run(&UPGRADE), 64);

    let purge = world.run(&PURGE).assert_exit(0);
    assert!(purge.output().contains(" secret/prodmq-mqctl-users"), "{purge}");
    assert_eq!(secret_data(&world, "orders-mq"), Value::Null);
}

#[test]
fn checks_the_permission_in_the_namespace_of_the_application() {
    let world = with_declared_binding(World::installed());
    let attributes = json!({"verb": "create", "resource": "secrets"});
    let review = json!({"spec": {"resourceAttributes": attributes}, "status": {"allowed": false}});
    world.respond("kubectl *--namespace shop create *", 0, &review.to_string(), "");
    assert!(assert_refusal(&world.run(&UPGRADE), 77).contains("namespace `shop`: create secrets"));
}

#[test]
fn connect_passes_login_virtual_host_and_authority() {
    let world = with_applied_binding(World::installed());
    world.profile("prodmq", &format!("{PROFILE}{BOUND_USER}tls: {{secret: mq-tls}}\n"));
    store_certificate(&world, "mq-tls", "root -1 90 subjectAltName=DNS:localhost");
    let ports = json!([{"name": "amqps", "port": 5671}, {"name": "mqtt", "port": 1883}]);
    world.object("service.prodmq", &objects::service(&ports));
    let variable = |name| {
        let run =
            world.run(&["connect", "prodmq", "--user", "orders", "--", "/usr/bin/printenv", name]);
        run.assert_exit(0).stdout.trim().to_owned()
    };

    let url = variable("AMQP_URL");
    assert!(url.starts_with(&format!("amqps://orders:{}@", bound_password(&world))), "{url}");
    assert!(url.ends_with("/shop%2Feu"), "{url}");
    assert!(variable("MQTT_URL").starts_with("mqtt://shop%2Feu%3Aorders:"));

    let file = world.path(variable("RABBITMQ_CA_FILE").trim_start_matches("~/"));
    assert_eq!(base64(&fs::read_to_string(file).unwrap()), secret_data(&world, "mq-tls")["ca.crt"]);

    let unknown = world.run(&["connect", "prodmq", "--user", "order"]).assert_exit(64);
    assert!(unknown.stderr.contains("(available: orders)"), "{unknown}");
}

#[test]
fn reports_all_mistakes() {
    let world = World::new();
    let more = "\
- {name: a, permissions: [], password: {generate: true}, binding: {namespace: shop, name: orders-mq}}
- {name: b, permissions: [], password: {generate: false}, binding: {name: prodmq-mqctl-ca}}
- {name: c, permissions: [], password: {generate: true, secret: {}}, binding: shop}
";
    world.profile("prodmq", &format!("{PROFILE}{BOUND_USER}{more}"));
    assert_snapshot!(assert_refusal_without_calls(&world.run(&UPGRADE), 65));
}

#[test]
fn doctor_tries_the_password_in_the_secret_of_an_application() {
    let world = with_doctor_probes(with_applied_binding(World::installed()));
    edit_object(&world, "secret.orders-mq", |secret| {
        secret["data"]["password"] = base64("only-in-the-binding").into();
    });

    let run = world.run(&["doctor", "prodmq"]);
    assert!(
        run.code != Some(0) && run.stdout.contains("password in Secret shop/orders-mq"),
        "{run}"
    );
    assert!(run.calls.iter().any(|call| call.stdin.contains("only-in-the-binding")));
}

#[test]
fn a_rotation_names_the_workloads_that_read_the_password() {
    let world = with_applied_binding(World::installed());
    for (kind, name, key) in [
        ("Deployment", "orders", "uri"),
        ("Deployment", "monitor", "host"),
        ("CronJob", "report", "password"),
    ] {
        let variable =
            json!({"name": "MQ", "valueFrom": {"secretKeyRef": {"name": "orders-mq", "key": key}}});
        let template =
            json!({"template": {"spec": {"containers": [{"name": "app", "env": [variable]}]}}});
        let spec =
            if kind == "CronJob" { json!({"jobTemplate": {"spec": template}}) } else { template };
        let workload =
            json!({"kind": kind, "metadata": {"name": name, "namespace": "shop"}, "spec": spec});
        world.object(&format!("{}.{name}", kind.to_lowercase()), &workload);
    }

    let run = world.run(&ROTATE).assert_exit(0);
    let warnings: Vec<&str> = run.stderr.lines().filter(|it| it.starts_with("warning")).collect();
    assert_snapshot!(warnings.join("\n") + "\n" + &run.stdout, @"
    warning: CronJob shop/report reads Secret `orders-mq` and will pick up the new password on its next run
    warning: Deployment shop/orders reads Secret `orders-mq` and needs a restart to pick up the new password
    `orders` has a new password. Its applications will need it to reconnect.
    Restart Deployment shop/orders: kubectl --context test --namespace shop rollout restart deployment/orders
    ");
}
