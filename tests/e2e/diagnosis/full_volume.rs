//! A broker that cannot start on a full volume. The volumes of this class cannot grow, so the drill
//! cannot follow the fix.

use serde_json::json;

use crate::harness::environment::{Helm, MNESIA, image};
use crate::harness::findings::{assert_cause, until_first};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, MNESIA, 1).test("doctor: full volume", full).long()]
}

/// Fills the volume while the broker runs, and then restarts the broker. Volumes of this class have
/// exactly the requested size.
fn full(world: &mut World) {
    world.set_field("/storage", json!({"size": "100Mi", "class": "small"}));
    world.install();

    let fill =
        "dd if=/dev/zero of=/var/lib/rabbitmq/mnesia/ballast bs=1M 2>&1 | grep 'No space left'";
    world.namespace.shell("mq-0", fill);
    assert_cause(world, "DISK-ALARM");
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    world.namespace.until("the node ends in its boot", BOOT, |namespace| {
        namespace
            .object("pod", "mq-0")
            .pointer("/status/containerStatuses/0/restartCount")
            .is_some_and(|n| *n != 0)
    });

    let found = until_first(world, "DISK-ALARM");
    let (message, fix) =
        (found["findings"][0]["message"].to_string(), found["findings"][0]["fix"].to_string());
    assert!(message.contains("mq-0 is full, so that the broker cannot boot"), "{found:#}");
    assert!(
        fix.contains("patch persistentvolumeclaim data-mq-0") && fix.contains("200Mi"),
        "{found:#}"
    );

    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-mq-0"}});
    let container = json!({"name": "room", "image": format!("{}:{MNESIA}", image()), "command": ["rm", "/data/mnesia/ballast"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    let spec = json!({"restartPolicy": "Never", "containers": [container], "volumes": [volume]});
    world.namespace.apply(&[
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "room"}, "spec": spec}),
    ]);
    world.mqctl(&["doctor", NAME, "--wait", "--timeout", "5m"]).expect(0);
}
