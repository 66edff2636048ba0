//! What `mqctl upgrade` rejects before any change, and which manual changes it reverts.

use serde_json::{Value, json};

use crate::environment::{Helm, KHEPRI, MNESIA, OLD, has_version};
use crate::killed::{assert_back, kill_after, with_messages};
use crate::runner::Test;
use crate::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];

pub(crate) fn tests() -> Vec<Test> {
    let mut tests = vec![
        Test::new("upgrade: rejected before any change", refusals),
        Test::new("upgrade: field changed outside helm4", || changed_beside(Helm::Four)),
        Test::new("upgrade: field changed outside helm3", || changed_beside(Helm::Three)).long(),
        Test::new("upgrade: mirrored queues", mirrored_queues).long(),
    ];
    if has_version("4.2.5") {
        tests.push(Test::new("upgrade: 4.0 to 4.3 with one command", || two_versions(Helm::Four, 1, &[])));
        let kill_points = &["definitions saved", "3 brokers ready", "feature flags of 4.2 enabled"];
        tests.push(Test::new("upgrade: 4.0 to 4.3, killed", || two_versions(Helm::Three, 3, kill_points)).long());
    }
    tests
}

fn mirrored_queues() {
    let mut world = World::new("upgrade: mirrored queues", Helm::Four, OLD, 1);
    world.install();
    world.namespace.shell("mq-0", r#"rabbitmqctl set_policy copies . '{"ha-mode": "all"}'"#);
    world.set_field("/image/tag", KHEPRI.into());
    let plan = ["upgrade", NAME, "--dry-run", "--enable-feature-flags"];
    world.mqctl(&plan).expect(78).assert_stderr(&["these policies mirror: `copies`"]);
    world.namespace.shell("mq-0", "rabbitmqctl clear_policy copies");
    let planned = world.mqctl(&plan).expect(0);
    assert!(planned.stdout.contains("image 3.13.7-management"), "{}", planned.summary());
}

fn two_versions(helm: Helm, brokers: u32, kill_points: &[&str]) {
    let mut world = World::new("upgrade: 4.0 to 4.3", helm, MNESIA, brokers);
    let password = with_messages(&world);
    world.set_field("/image/tag", KHEPRI.into());
    let upgrade = ["upgrade", NAME, "--yes", "--enable-feature-flags"];
    for words in kill_points {
        kill_after(&world, &upgrade, words);
    }
    world.mqctl(&upgrade).expect(0);
    let status = world.mqctl(&["status", NAME]).expect(0);
    assert!(status.stdout.contains("RabbitMQ 4.3.6 (Khepri)"), "{}", status.summary());
    assert_back(&world, &password);
}

/// RabbitMQ 4.3 would remove all metadata from the volumes of a 4.0 cluster with Mnesia, while all pods stay ready.
fn refusals() {
    let mut world = World::new("upgrade: refused", Helm::Three, MNESIA, 1);
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&["release `mq` not found", "mqctl install mq"]);
    world.install();
    let (pods, releases, objects) = (world.namespace.pods(), world.releases(), versions_of(&world));
    world.set_field("/image/tag", KHEPRI.into());
    for verb in ["upgrade", "install"] {
        world.mqctl(&[verb, NAME, "--yes", "--confirm", NAME]).expect(78).assert_stderr(&["nothing was changed"]);
    }
    world
        .mqctl(&UPGRADE)
        .expect(78)
        .assert_stderr(&["stores its metadata in Mnesia", "mqctl upgrade mq --enable-feature-flags"]);
    world.set_field("/image/tag", "3.13.7-management".into());
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&["does not support downgrades"]);
    world.set_field("/image/tag", MNESIA.into());
    world.set_field("/storage/size", "2Gi".into());
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&["volumeClaimTemplates", "1Gi to 2Gi", "nothing was changed"]);
    world.set_field("/storage/size", "1Gi".into());
    world.set_field("/values/resources/requests/memory", "900Mi".into());
    world
        .mqctl(&UPGRADE)
        .expect(65)
        .assert_stderr(&["must be less than or equal to memory limit", "nothing was changed"]);
    assert_eq!((world.namespace.pods(), world.releases(), versions_of(&world)), (pods, releases, objects));
    assert_eq!(tables(&world), "22", "the metadata of a healthy 4.0 on Mnesia");
}

/// Returns the resource versions of the objects that an upgrade writes. Each write changes them.
fn versions_of(world: &World) -> Vec<Value> {
    let list = world.namespace.list("statefulsets,services,configmaps,secrets,poddisruptionbudgets");
    let one = |object: &Value| {
        json!([object["kind"], object["metadata"]["name"], object["metadata"]["generation"], object["data"]])
    };
    list.iter().filter(|object| object["type"] != "helm.sh/release.v1").map(one).collect()
}

fn tables(world: &World) -> String {
    world.namespace.shell("mq-0", "rabbitmqctl -q eval 'length(mnesia:system_info(tables)).'").trim().to_owned()
}

fn changed_beside(helm: Helm) {
    let mut world = World::new(&format!("upgrade: beside {}", helm.word()), helm, KHEPRI, 1);
    world.install();
    let patch = json!({"metadata": {"labels": {"app.kubernetes.io/version": "mine"}}, "spec": {"replicas": 1}});
    world.namespace.kubectl(&["patch", "statefulset", NAME, "--patch", &patch.to_string()]);
    world.set_field("/values/podAnnotations", json!({"e2e/changed": "yes"}));
    let plan = world.mqctl(&["plan", NAME]).expect(0);
    for words in ["reset 1 field", "app.kubernetes.io/version  (changed by kubectl-patch)"] {
        assert!(plan.stdout.contains(words), "`{words}`: {}", plan.summary());
    }
    world.mqctl(&UPGRADE).expect(0);
    world.assert_healthy();
    let set = world.namespace.object("statefulset", NAME);
    assert_eq!(set["metadata"]["labels"]["app.kubernetes.io/version"], KHEPRI, "helm's own again");
    assert_eq!(set.pointer("/spec/template/metadata/annotations/e2e~1changed"), Some(&json!("yes")));
}
