//! From a hand-written StatefulSet with the user `guest` to the built-in chart, and from there to a
//! newer version with quorum queues.

use serde_json::json;

use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, image};
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::builtin(Helm::Four, MNESIA, 1);
    vec![setup.test("from manifests, then blue-green", |world| migrates_twice(world)).long()]
}

fn migrates_twice(world: &World) {
    let namespace = &world.namespace;
    let guest = |pod| Broker::of(namespace, pod, "guest").with_user("guest");
    let migrate = |line: &str| {
        let mut args = vec!["migrate", "--yes", "-n", &namespace.0];
        args.extend(line.split(' '));
        world.mqctl(&args)
    };

    apply_manifests(world);
    guest("old-0").publish(Kind::Classic, 20);
    guest("old-0").held_while(|| migrate("old --chart builtin --as blue").expect(75));
    migrate("old").expect(0);
    migrate("old --retire").expect(0);
    assert_eq!(namespace.object("statefulset", "old")["spec"]["replicas"], 0);
    assert_eq!(namespace.object("pvc", "data-old-0")["status"]["phase"], "Bound");

    let options = format!("--as green --queues quorum --image-tag {KHEPRI}");
    migrate(&format!("blue --chart builtin {options}")).expect(0);
    let types = namespace.shell("green-0", "rabbitmqctl list_queues --silent type");
    assert_eq!(types.trim(), "quorum");
    let moved = guest("green-0").drain(Kind::Classic);
    assert_eq!(moved, messages(Kind::Classic, 20));
}

/// The broker generates its own cookie, and the Service has an unusual port.
fn apply_manifests(world: &World) {
    let namespace = &world.namespace;
    let labels = json!({"app": "old"});
    let broker = json!({
        "name": "broker", "image": format!("{}:{MNESIA}", image()),
        "resources": {"requests": {"cpu": "200m"}},
        "readinessProbe": {"tcpSocket": {"port": 5672}, "periodSeconds": 2},
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/rabbitmq"}],
    });
    let claim = json!({"metadata": {"name": "data"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
    }});

    namespace.apply(&[
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace.0}}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "old"}, "spec": {
            "selector": labels, "ports": [{"port": 5000, "targetPort": 5672}],
        }}),
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "old"}, "spec": {
            "serviceName": "old", "selector": {"matchLabels": labels}, "volumeClaimTemplates": [claim],
            "template": {"metadata": {"labels": labels}, "spec": {
                "securityContext": {"runAsUser": 999, "runAsGroup": 999, "fsGroup": 999},
                "containers": [broker],
            }},
        }}),
    ]);
    namespace.until("the broker is ready", BOOT, |_| namespace.list("pods").iter().any(ready));
}
