//! `mqctl export`: kubectl, Helm and Helmfile deploy the export, and `install --without-chart` does
//! the rest.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD, has_helmfile};
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::shown::Page;

const WITHOUT_CHART: [&str; 4] = ["install", NAME, "--without-chart", "--yes"];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("export: manifests are the objects of install", manifests)
            .long(),
        Setup::builtin(Helm::Four, MNESIA, 1)
            .test("export: every family, and a chart that generates", families),
        Setup::builtin(Helm::Four, MNESIA, 2)
            .test("export: guards, without Helm", guards)
            .long()
            .needs_version("4.2.5"),
        Setup::builtin(Helm::Four, OLD, 1)
            .test("export: helmfile", helmfile)
            .long()
            .needs("helmfile on PATH", has_helmfile()),
    ]
}

/// Writes an export to a file in the working directory, and returns it.
#[track_caller]
fn export(world: &World, format: &str, flags: &[&str]) -> String {
    let text = world.mqctl(&[&["export", NAME, format], flags].concat()).expect(0).stdout;
    std::fs::write(world.work().join(format!("{format}.yaml")), &text).unwrap();
    text
}

fn manifests(world: &mut World) {
    let definitions = json!({"queues": [{"vhost": "/", "name": "untyped", "durable": true, "auto_delete": false, "arguments": {}}]});
    std::fs::write(world.work().join("profiles/definitions.json"), definitions.to_string())
        .unwrap();
    world.set_field("/definitions", json!("./definitions.json"));
    world.set_field("/expose", json!({"type": "NodePort", "ports": ["amqp"]}));
    world.set_field("/tls", json!({"generate": true}));
    export(world, "manifests", &[]);
    world.assert_nothing_changed();
    world.install();
    let installed = objects(world);
    assert_eq!(installed.len(), 8, "{:?}", installed.keys());
    world.purge();

    world.mqctl(&WITHOUT_CHART).expect(0);
    assert_eq!(objects(world).len(), 0);
    // The manifests specify their own namespace.
    World::run(world.admin_command("kubectl").args(["apply", "--filename", "manifests.yaml"]))
        .expect(0);
    assert_eq!(objects(world), installed);
    add_user(world);
    world.mqctl(&WITHOUT_CHART).expect(0).assert_stderr(&[
        "Imported and verified definitions",
        "Configured 1 user: app",
        "Logged in as user over TLS",
    ]);
    assert_eq!(world.releases(), []);
    world.mqctl(&["status", NAME]).expect(0);
    let again = world.mqctl(&WITHOUT_CHART).expect(0);
    assert!(again.stdout.contains("nothing to change"), "{}", again.summary());
    assert_works(world, &export(world, "manifests", &[]));
}

/// As with Argo CD, there is no Helm release. Each refusal's hint leads from 4.0 toward 4.3.
fn guards(world: &mut World) {
    let deploy = |world: &World| {
        export(world, "manifests", &[]);
        World::run(world.admin_command("kubectl").args(["apply", "--filename", "manifests.yaml"]))
            .expect(0);
        world.namespace.kubectl(&["rollout", "status", "statefulset/mq", "--timeout=10m"]);
    };
    let refusal = |world: &World| world.mqctl(&["export", NAME, "values"]).expect(78);
    world.mqctl(&WITHOUT_CHART).expect(0);
    deploy(world);

    world.set_field("/replicas", json!(1));
    refusal(world).assert_stderr(&["would remove mq-1", "replicas: 2"]);
    export(world, "values", &["--confirm", NAME]);
    world.set_field("/replicas", json!(2));

    world.set_field("/image/tag", json!(KHEPRI));
    refusal(world).assert_stderr(&["Mnesia", "4.2."]);
    world.set_field("/image/tag", json!("4.2.5-management"));
    deploy(world);

    // mqctl hasn't recorded that upgrade, so only the pods show it.
    world.set_field("/image/tag", json!(MNESIA));
    refusal(world).assert_stderr(&["does not support downgrades"]);

    world.set_field("/image/tag", json!(KHEPRI));
    let enable = ["ctl", NAME, "--", "enable_feature_flag", "all"];
    refusal(world).assert_stderr(&["Mnesia", &enable.join(" ")]);
    world.mqctl(&[&["--confirm", NAME], &enable[..]].concat()).expect(0);
    deploy(world);
    world.mqctl(&WITHOUT_CHART).expect(0);
}

pub(crate) fn add_user(world: &mut World) {
    world.namespace.kubectl(&[
        "create",
        "secret",
        "generic",
        "app",
        "--from-literal=password=of-the-test-app-1",
    ]);
    world.set_field(
        "/users",
        json!([{"name": "app", "password": {"secret": {"name": "app", "key": "password"}}, "permissions": []}]),
    );
}

/// Returns the release's objects without server-assigned fields or the metadata that Helm and
/// kubectl add.
fn objects(world: &World) -> BTreeMap<String, Value> {
    let kinds =
        "statefulsets,services,configmaps,serviceaccounts,poddisruptionbudgets,networkpolicies";
    let mut objects = BTreeMap::new();
    for mut object in world.namespace.list(kinds) {
        let labels = &object["metadata"]["labels"];
        let is_of_release =
            labels["app.kubernetes.io/instance"] == NAME || labels["mqctl/release"] == NAME;
        if !is_of_release || object["metadata"]["name"] == "mq-mqctl-journal" {
            continue;
        }
        let Value::Object(metadata) = object["metadata"].take() else { panic!("{object}") };
        let mut annotations =
            metadata.get("annotations").and_then(Value::as_object).cloned().unwrap_or_default();
        annotations.retain(|key, _| {
            !key.starts_with("meta.helm.sh/") && !key.starts_with("kubectl.kubernetes.io/")
        });
        object["metadata"] = json!({"labels": metadata["labels"], "annotations": annotations});
        for assigned in ["/status", "/spec/clusterIP", "/spec/clusterIPs", "/spec/ports/0/nodePort"]
        {
            object.pointer_mut(assigned).map(Value::take);
        }
        objects.insert(format!("{} {}", object["kind"], metadata["name"]), object);
    }
    objects
}

/// Checks that a client gets its messages back, and that the export has neither the password nor
/// the cookie.
#[track_caller]
fn assert_works(world: &World, export: &str) {
    use base64::Engine as _;
    let credentials = world.credentials().agree();
    for secret in
        ["password", "erlangCookie"].map(|key| credentials.profile[key]["value"].as_str().unwrap())
    {
        assert!(
            !export.contains(secret)
                && !export.contains(&base64::engine::general_purpose::STANDARD.encode(secret))
        );
    }
    let broker = Broker::of(&world.namespace, "mq-0", credentials.password());
    broker.publish(Kind::Quorum, 3);
    assert_eq!(broker.drain(Kind::Quorum), messages(Kind::Quorum, 3));
}

/// Checks that `install` wouldn't change a release that another tool installed with Helm.
#[track_caller]
fn assert_as_installed(world: &World, export: &str) {
    world.mqctl(&WITHOUT_CHART).expect(0);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    assert_works(world, export);
}

fn helmfile(world: &mut World) {
    world.set_field("/values/podAnnotations", json!({"no-template": "{{ .Name }}"}));
    world.mqctl(&["export", "chart", "charts/rabbitmq"]).expect(0);
    world.mqctl(&WITHOUT_CHART).expect(0);
    let values = export(world, "values", &[]);
    let example = Page::read("examples/helmfile.yaml")
        .0
        .replace("prodmq", NAME)
        .replace("namespace: rabbitmq", &format!("namespace: {}", world.namespace.0));
    std::fs::write(world.work().join("helmfile.yaml"), example).unwrap();
    World::run(world.command("helmfile").arg("sync")).expect(0);
    assert_as_installed(world, &values);
    assert_eq!(
        world.namespace.object("pod", "mq-0")["metadata"]["annotations"]["no-template"],
        "{{ .Name }}"
    );

    // The chart would record the new type on the claims if it could not look up the volumes.
    world.set_field("/defaultQueueType", json!("quorum"));
    world.set_field("/image/tag", json!(MNESIA));
    assert!(export(world, "values", &[]).contains("initialQueueType: classic\n"));
}

fn families(world: &mut World) {
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    for family in [Family::Stable, Family::Bitnami, Family::CloudPirates, Family::Groundhog2k] {
        family.set_chart(world);
        assert!(
            export(world, "manifests", &[]).contains("mq-mqctl-credentials"),
            "{}",
            family.word()
        );
        let apply =
            ["apply", "--dry-run=server", "--filename", "manifests.yaml", "--output", "json"];
        let applied = World::run(world.admin_command("kubectl").args(apply)).expect(0).json();
        let objects = applied["items"].as_array().unwrap();
        let is_parallel = objects.iter().any(|it| it["spec"]["podManagementPolicy"] == "Parallel");
        assert_eq!(is_parallel, family != Family::Stable, "{}", family.word());
        assert!(
            objects.iter().all(|object| object["metadata"]["namespace"] == world.namespace.0),
            "{applied:#}"
        );
    }
    world.mqctl(&["export", "chart", "profiles/chart"]).expect(0);
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: token}\nstringData: {token: {{ randAlpha 20 }} }\n";
    std::fs::write(world.work().join("profiles/chart/templates/token.yaml"), secret).unwrap();
    world.set_field("/chart", json!({"ref": "./chart"}));
    world.set_field("/values", json!({}));
    let refused = world
        .mqctl(&["export", NAME, "values"])
        .expect(65)
        .assert_stderr(&["`Secret/token`", "GENERATED"]);
    assert_eq!(refused.stdout, "");
}
