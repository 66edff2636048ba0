//! The queues on the page of `mqctl status`, and `mqctl list` with many releases.

use std::time::Duration;

use serde_json::{Value, json};

use crate::amqp::{Broker, Kind};
use crate::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::runner::{Test, figure};
use crate::world::{NAME, World};

const SOON: Duration = Duration::from_secs(90);

pub(crate) fn tests() -> Vec<Test> {
    let mut tests = Vec::new();
    for (name, tag) in
        [("status: queues on 3.10", OLD), ("status: queues on 4.0", MNESIA), ("status: queues on 4.3", KHEPRI)]
    {
        tests.push(Test::new(name, move || queues(&World::new(name, Helm::Four, tag, 1))).long());
    }
    let name = "list: 50 releases";
    tests.push(Test::new(name, move || many_releases(&World::new(name, Helm::Four, KHEPRI, 1))).long().alone());
    tests
}

fn status(world: &World) -> Value {
    world.mqctl(&["status", NAME, "-o", "json"]).json()
}

fn queues(world: &World) {
    world.install();
    let broker = Broker::of(&world.namespace, "mq-0", world.credentials().password());
    broker.fill("Grüße 中", Kind::Classic, 2, None);
    broker.fill("large", Kind::Quorum, 5, None);
    let largest =
        json!([{"vhost": "/", "name": "large", "messages": 5}, {"vhost": "/", "name": "Grüße 中", "messages": 2}]);
    world.namespace.until("the metrics have the messages", SOON, |_| status(world)["largestQueues"] == largest);
    assert_eq!(world.assert_healthy()["queueStates"], json!({"running": 2}));

    let stop = r#"rabbitmqctl eval 'ra:stop_server(quorum_queues, {list_to_atom("%2F_large"), node()}).'"#;
    world.namespace.shell("mq-0", stop);
    let page = world.mqctl(&["status", NAME]).expect(1).stdout;
    assert!(page.contains("2: 1 running, 1 without a majority"), "{page}");

    let limit = json!({"vhost": "/", "name": "p", "pattern": "^Grü", "definition": {"max-length": 1}});
    std::fs::write(world.work().join("limit.json"), json!({"policies": [limit]}).to_string()).unwrap();
    let plan = world.mqctl(&["definitions", "import", NAME, "--file", "limit.json", "--dry-run"]).expect(0).stdout;
    assert!(plan.contains("may delete messages that are in `Grüße 中` now"), "{plan}");

    world.namespace.kubectl(&["delete", "statefulset", NAME, "--cascade=orphan"]);
    assert_eq!(states(world), ["noStatefulSet"]);
    world.helm(&["uninstall", NAME]).expect(0);
    assert_eq!(states(world), ["volumesOnly"]);
}

/// Returns the state of each release that `list` shows.
fn states(world: &World) -> Vec<Value> {
    let list = world.mqctl(&["list", "-n", &world.namespace.0, "-o", "json"]).expect(0).json();
    list["releases"].as_array().unwrap().iter().map(|release| release["state"].clone()).collect()
}

/// Compares a namespace with one release and a namespace with 50. The runs alternate, so that both see the same load.
fn many_releases(many: &World) {
    let one = &World::new("list one release", Helm::Four, KHEPRI, 1);
    for (world, count) in [(one, 1), (many, 50)] {
        create_stopped_releases(world, count);
        assert_eq!(states(world), vec![json!("installed"); count]);
    }
    let time = |world: &World| world.start(&["list", "-n", &world.namespace.0]).wait(SOON).expect(0).took.as_secs_f64();
    let (mut short, mut long): (Vec<f64>, Vec<f64>) = (0..21).map(|_| (time(one), time(many))).unzip();
    let [short, long] = [&mut short, &mut long].map(|times| {
        times.sort_by(f64::total_cmp);
        times[times.len() / 2] * 1000.0
    });
    figure(format!(
        "median of 21: {short:.0} ms for 1 release, {long:.0} ms for 50, {:.2} times as long",
        long / short
    ));
}

/// Creates the objects of releases without pods. Each has the three volume claims that stopped brokers leave.
fn create_stopped_releases(world: &World, count: usize) {
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    std::fs::write(world.work().join("one.yaml"), world.mqctl(&["export", "manifests", NAME]).expect(0).stdout)
        .unwrap();
    let read = ["create", "--dry-run=client", "--filename", "one.yaml", "--output", "json"];
    let text = World::run(world.command("kubectl").args(read)).expect(0).stdout;
    let mut objects = Vec::new();
    for release in (0..count).map(|number| format!("r{number}")) {
        let text = text.replace("\"mq\"", &format!("\"{release}\"")).replace("\"mq-", &format!("\"{release}-"));
        for mut object in serde_json::Deserializer::from_str(&text).into_iter::<Value>().map(Result::unwrap) {
            if object["kind"] == "StatefulSet" {
                object["spec"]["replicas"] = json!(0);
                objects.extend((0..3).map(|pod| claim(&object, &format!("data-{release}-{pod}"))));
            }
            objects.push(object);
        }
    }
    let file = world.work().join("all.json");
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()).unwrap();
    world.namespace.kubectl(&["create", "--filename", &file.display().to_string()]);
}

/// Returns a claim without a StorageClass, so that the cluster creates no volume for it.
fn claim(stateful_set: &Value, name: &str) -> Value {
    let template = &stateful_set["spec"]["volumeClaimTemplates"][0];
    let mut spec = template["spec"].clone();
    spec["storageClassName"] = json!("");
    let metadata = json!({"name": name, "labels": template["metadata"]["labels"]});
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})
}
