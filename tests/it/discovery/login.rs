//! Where pods get their initial user from.

use serde_json::json;

use crate::fixtures::cluster::edit_object;
use crate::fixtures::releases::unmanaged_release;
use crate::harness::objects::{self, PASSWORD, base64};

#[test]
fn follows_the_pod_template_to_the_password() {
    let user = json!({"name": "RABBITMQ_USERNAME", "value": "shop"});
    let by_key =
        json!({"name": "PW", "valueFrom": {"secretKeyRef": {"name": "login", "key": "pw"}}});
    let conf = format!("default_user = shop\ndefault_pass = {PASSWORD}\n");

    for (key, content, broker) in [
        (
            "PASS",
            PASSWORD,
            json!({
                "env": [user],
                "envFrom": [{"prefix": "RABBITMQ_DEFAULT_", "secretRef": {"name": "login"}}],
            }),
        ),
        (
            "pw",
            PASSWORD,
            json!({"env": [user, by_key, {"name": "RABBITMQ_PASSWORD", "value": "$(PW)"}]}),
        ),
        (
            "pw",
            PASSWORD,
            json!({"env": [user, {"name": "RABBITMQ_PASSWORD_FILE", "value": "/login/pw"}]}),
        ),
        ("user.conf", &conf, json!({})),
    ] {
        let world = unmanaged_release();
        let mut secret = objects::named("Secret", "login");
        secret["data"] = json!({key: base64(content)});
        world.object("secret.login", &secret);

        edit_object(&world, "statefulset.prodmq", |set| {
            let pod = &mut set["spec"]["template"]["spec"];
            pod["volumes"] = json!([{"name": "login", "secret": {"secretName": "login"}}]);
            pod["containers"][1] = broker;
            pod["containers"][1]["name"] = json!("rabbitmq");
            pod["containers"][1]["volumeMounts"] =
                json!([{"name": "login", "mountPath": "/login"}]);
        });

        let connect = ["connect", "--reveal", "--force", "--dry-run", "-o", "json"];
        let login = world.run(&connect).assert_exit(0).json();
        assert_eq!([&login["username"], &login["password"]], ["shop", PASSWORD], "{key}");
    }
}
