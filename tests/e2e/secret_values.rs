//! A release of plain Helm has its users in its values, and the broker imports them at each boot. They can log in after
//! the take-over, a rotation and a new installation.

use serde_json::{Value, json};

use crate::environment::{Helm, MNESIA};
use crate::family::Family;
use crate::from_release::{PASSWORD, plain_helm, secrets, values};
use crate::runner::Test;
use crate::world::{NAME, World};

const BILLING_PASSWORD: &str = "e2e0BillingPassword";

pub(crate) fn tests() -> Vec<Test> {
    [Family::Bitnami, Family::CloudPirates].into_iter().map(test).collect()
}

fn test(family: Family) -> Test {
    let name = format!("secret values: {}", family.word());
    Test::new(name.clone(), move || {
        let world = World::new(&name, Helm::Four, MNESIA, 1);
        let profile = world.work().join("profiles/mq.yaml");
        std::fs::remove_file(&profile).expect("the world's profile");
        let chart = family.chart(&world);
        plain_helm(&world, &chart, &with_users(family), &secrets(family));
        world.namespace.apply(&[
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "apps"}, "stringData": {"login": PASSWORD}}),
        ]);

        let init = ["init", NAME, "--from-release", NAME, "-n", &world.namespace.0, "--chart", &chart, "--yes", "-vv"];
        let mut shown = world.mqctl(&init).expect(0).everything();
        shown += &world.mqctl(&["upgrade", NAME, "--yes", "-vv"]).expect(0).everything();
        shown += &std::fs::read_to_string(&profile).expect("the profile");
        assert!(!shown.contains(PASSWORD) && !shown.contains(BILLING_PASSWORD), "{shown}");
        assert!(can_log_in(&world, "user", PASSWORD) && can_log_in(&world, "billing", BILLING_PASSWORD));

        rotate_and_update_the_copy(&world);

        world.delete();
        std::fs::remove_file(world.secrets_file()).expect("the secrets file");
        world.mqctl(&["install", NAME, "--yes"]).expect(0);
        assert!(can_log_in(&world, "billing", BILLING_PASSWORD));
        assert!(!can_log_in(&world, "user", PASSWORD), "the definitions have restored the old password");
    })
    .long()
}

fn with_users(family: Family) -> Value {
    let definitions = |password: &str| {
        let all = |user: &str| json!({"user": user, "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"});
        json!({
            "vhosts": [{"name": "/"}],
            "users": [
                {"name": "user", "password": password, "tags": "administrator"},
                {"name": "billing", "password": BILLING_PASSWORD, "tags": ""},
            ],
            "permissions": [all("user"), all("billing")],
        })
    };

    let mut values = values(family);
    values["replicaCount"] = 1.into();
    if family == Family::Bitnami {
        let file = definitions("{{ .Values.auth.password }}").to_string();
        values["extraSecrets"] = json!({"load-definition": {"load_definition.json": file}});
        values["loadDefinition"] = json!({"enabled": true, "existingSecret": "load-definition"});
    } else {
        values["definitions"] = definitions(PASSWORD);
        values["definitions"]["enabled"] = true.into();
    }
    values
}

fn rotate_and_update_the_copy(world: &World) {
    world.mqctl(&["credentials", "rotate", NAME, "--yes"]).expect(0).assert_stderr(&["Secret `apps`"]);

    let verified = world.mqctl(&["credentials", "verify", NAME]).expect(78);
    let hint = verified.stderr.lines().find_map(|line| line.strip_prefix("hint: ")).expect("a hint");
    World::run(world.command("sh").args(["-c", hint])).expect(0);
    world.mqctl(&["credentials", "verify", NAME]).expect(0);
}

fn can_log_in(world: &World, user: &str, password: &str) -> bool {
    let check = ["exec", "mq-0", "--container", "rabbitmq", "--", "rabbitmqctl", "authenticate_user", user, password];
    world.namespace.command(&check).output().expect("kubectl starts").status.success()
}
