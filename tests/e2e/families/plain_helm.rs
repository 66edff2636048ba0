//! Releases installed with plain Helm, with the password and cookie passed through `--set`.

use serde_json::{Value, json};

use crate::harness::amqp::{Broker, Kind};
use crate::harness::family::Family;
use crate::harness::messages::MESSAGES;
use crate::harness::outage::{BOOT, ready};
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World, merge};

pub(crate) const PASSWORD: &str = "e2e0PlainHelmPassword0of32Letter";
pub(crate) const COOKIE: &str = "E2E0PLAIN0HELM0COOKIE0OF32LETTER";

/// Returns the `image` value for the public charts, which take the registry separately.
pub(crate) fn image_values(repository: &str, tag: &str) -> Value {
    let (registry, repository) = match repository.split_once('/') {
        Some((host, rest)) if host.contains(['.', ':']) => (host, rest.to_owned()),
        Some(_) => ("docker.io", repository.to_owned()),
        None => ("docker.io", format!("library/{repository}")),
    };
    json!({"registry": registry, "repository": repository, "tag": tag})
}

/// Returns the values that someone familiar with the chart's clustering settings would write for
/// the profile's image and size.
pub(crate) fn values(world: &World, family: Family) -> Value {
    let (repository, tag) = family.image(family.tag());
    let (size, brokers) = ("1Gi", &world.profile["replicas"]);
    let image = image_values(&repository, &tag);

    let mut values = family.values();
    let more = match family {
        Family::Stable => {
            json!({"image": image, "replicas": brokers, "persistence": {"size": size}})
        }
        Family::Bitnami | Family::Bitnami8 => json!({
            "image": image, "replicaCount": brokers, "persistence": {"size": size},
            "global": {"security": {"allowInsecureImages": true}},
        }),
        Family::CloudPirates => json!({
            "image": image, "replicaCount": brokers, "persistence": {"size": size},
            "peerDiscoveryK8sPlugin": {"enabled": true}, "serviceAccount": {"automountServiceAccountToken": true},
        }),
        Family::Groundhog2k => json!({
            "image": image, "replicaCount": brokers, "storage": {"requestedSize": size},
            "k8sPeerDiscoveryPlugin": {"enabled": true},
        }),
    };
    merge(&mut values, more);
    values
}

/// Returns the argument of `helm --set`.
fn secrets(family: Family) -> String {
    match family {
        Family::Stable => format!("rabbitmq.password={PASSWORD},rabbitmq.erlangCookie={COOKIE}"),
        Family::Bitnami | Family::Bitnami8 | Family::CloudPirates => {
            format!("auth.username=user,auth.password={PASSWORD},auth.erlangCookie={COOKIE}")
        }
        Family::Groundhog2k => [
            "user.value=user",
            &format!("password.value={PASSWORD}"),
            &format!("erlangCookie.value={COOKIE}"),
        ]
        .map(|set| format!("authentication.{set}"))
        .join(","),
    }
}

/// Installs the brokers, and publishes messages to both kinds of queues.
pub(crate) fn install(world: &World, family: Family, values: &Value) {
    install_empty(world, family, values);

    let broker = Broker::of(&world.namespace, "mq-0", PASSWORD);
    for kind in Kind::BOTH {
        broker.publish(kind, MESSAGES);
    }
}

pub(crate) fn install_empty(world: &World, family: Family, values: &Value) {
    let (chart, secrets) =
        (world.profile["chart"]["ref"].as_str().expect("a chart"), secrets(family));
    std::fs::write(world.work().join("values.json"), values.to_string()).expect("the values");
    world
        .helm(&[
            "install",
            NAME,
            chart,
            "--create-namespace",
            "--values",
            "values.json",
            "--set",
            &secrets,
        ])
        .expect(0);

    world.namespace.until("the brokers are ready", 2 * BOOT, |namespace| {
        namespace.object("statefulset", NAME)["status"]["readyReplicas"]
            == world.profile["replicas"]
    });
    until_setup_is_over(world);
}

/// On a blank volume, Bitnami's image boots RabbitMQ once to set the password. The chart's default
/// probe takes that broker for ready, although it's about to stop.
pub(crate) fn until_setup_is_over(world: &World) {
    let script = "! pgrep setup.sh && rabbitmqctl await_startup";

    for pod in world.brokers() {
        world.namespace.until("the image's setup is over", BOOT, |namespace| {
            let state = namespace.object("pod", pod);
            let image = state["spec"]["containers"][0]["image"].as_str().unwrap_or_default();
            let mut exec = namespace.command(&["exec", pod, "--", "sh", "-c", script]);

            !image.contains("bitnami")
                || (exec.output().expect("kubectl starts").status.success() && ready(&state))
        });
    }
}

/// Runs `init --from-release` for a profile of this name.
pub(super) fn init(world: &World, profile: &str) -> RunResult {
    let (chart, namespace) =
        (world.profile["chart"]["ref"].as_str().expect("a chart"), &world.namespace.0);
    let ran = world.mqctl(&[
        "init",
        profile,
        "--from-release",
        NAME,
        "-n",
        namespace,
        "--chart",
        chart,
        "--yes",
        "-vv",
    ]);
    assert_hidden(&ran.everything());
    ran
}

/// Replaces the suite's profile with the one that `init` writes, and returns its text.
pub(crate) fn take_over(world: &World) -> String {
    let profile = world.work().join("profiles/mq.yaml");
    std::fs::remove_file(&profile).expect("the profile of the suite");
    init(world, NAME).expect(0);

    let text = std::fs::read_to_string(profile).expect("the profile");
    assert_hidden(&text);
    text
}

#[track_caller]
pub(crate) fn assert_hidden(text: &str) {
    for secret in [PASSWORD, COOKIE] {
        assert!(!text.contains(secret), "a secret was shown: {text}");
    }
}
