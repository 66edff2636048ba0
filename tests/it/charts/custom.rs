//! A chart of no known family: the values that it gets, the names that it renders, and secrets that
//! it takes as values.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::doctor::findings::killed;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::recover::force_boot_by_chart::FORCE;
use stand_in::Call;

const CHARTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/charts");

/// The chart uses an existing Secret.
pub const BY_SECRET: &str =
    "username: login.name, passwordSecret: login.secret, cookieSecret: login.secret";
/// The chart receives the secrets as values.
pub const BY_VALUE: &str =
    "username: login.name, password: login.password, erlangCookie: login.cookie";

/// Writes the profile, and what the chart renders: objects with the names that the stand-in has.
pub fn speak(world: &World, keys: &str) {
    std::os::unix::fs::symlink(CHARTS, world.path("work/charts")).unwrap();
    world.profile(
        "prodmq",
        &format!(
            "format: 1\nnamespace: rabbitmq\nimage: {{repository: rabbitmq, tag: 4.3.6-management}}\nvalues: {{env: {{A: b}}}}\n\
             storage: {{class: standard, size: 8Gi}}\nchart:\n  ref: ../charts/custom-like\n  version: 1.2.0\n  dialect: custom\n  custom:\n    \
             keys: {{replicas: nodes, image: image, storageClass: disk.class, storageSize: disk.size, {keys}}}\n"
        ),
    );
    renders(world, "OrderedReady", "rabbitmq");
}

fn renders(world: &World, policy: &str, container: &str) {
    let key = |name: &str, key: &str| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": "prodmq-mqctl-credentials", "key": key}}});
    let env = [
        json!({"name": "RABBITMQ_MNESIA_BASE", "value": "/data/nodes"}),
        key("RABBITMQ_DEFAULT_USER", "broker-user"),
        key("RABBITMQ_DEFAULT_PASS", "broker-password"),
        key("COOKIE", "broker-cookie"),
    ];
    let mounts = json!([{"name": "data", "mountPath": "/data"}]);
    let broker = json!({"name": container, "image": "rabbitmq:4.3.6-management", "env": env, "volumeMounts": mounts});
    let labels = json!({"app": "mq", "release": "prodmq"});
    let set = json!({
        "kind": "StatefulSet", "metadata": {"name": "prodmq", "labels": labels},
        "spec": {
            "serviceName": "prodmq-headless", "podManagementPolicy": policy, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [broker]}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        },
    });
    world.object("template", &set);
}

/// Returns the install command of Helm. The earlier preview has no secrets.
fn install(run: &Transcript) -> &Call {
    let has = |call: &Call, word: &str| call.args.iter().any(|arg| arg.starts_with(word));
    run.calls.iter().find(|call| has(call, "--install") && !has(call, "--dry-run")).unwrap()
}

#[test]
fn passes_values_under_the_described_keys() {
    let world = World::with_secrets();
    speak(&world, BY_SECRET);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let values: Value = serde_json::from_str(&install(&run).stdin).unwrap();
    assert_snapshot!(values.to_string(), @r#"{"disk":{"class":"standard","size":"8Gi"},"env":{"A":"b"},"image":"rabbitmq:4.3.6-management","login":{"name":"user","secret":"prodmq-mqctl-credentials"},"nodes":3}"#);
    let secret =
        std::fs::read_to_string(world.path("cluster/secret.prodmq-mqctl-credentials")).unwrap();
    let keys: Value = serde_json::from_str(&secret).unwrap();
    for key in ["broker-user", "broker-password", "broker-cookie"] {
        assert!(keys["data"][key].is_string(), "{key}: {keys:#}");
    }
    assert_eq!(keys["data"]["broker-password"], keys["data"]["password"]);
    let selectors = run.calls.iter().filter_map(|call| {
        call.args.iter().position(|arg| arg == "--selector").map(|at| &call.args[at + 1])
    });
    let selectors: Vec<&String> = selectors.collect();
    assert!(
        !selectors.is_empty() && selectors.iter().all(|label| *label == "release=prodmq"),
        "{selectors:?}"
    );
}

#[test]
fn rewrites_a_secret_without_the_keys_of_the_chart() {
    let world = World::installed();
    speak(&world, BY_SECRET);
    world.object(
        "release",
        &json!({"name": "prodmq", "revision": "1", "status": "deployed", "chart": "mq-1.2.0", "updated": ""}),
    );
    let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("Secret prodmq-mqctl-credentials"), "{run}");
}

#[test]
fn the_broker_s_container_is_the_one_that_the_chart_renders() {
    let world = World::installed();
    speak(&world, BY_SECRET);
    renders(&world, "OrderedReady", "broker");
    let run = world.run(&["status", "prodmq"]);
    let asked: Vec<&Call> = run.calls.iter().filter(|call| call.verb() == "exec").collect();
    let container =
        |call: &&Call| call.args.windows(2).any(|pair| pair == ["--container", "broker"]);
    assert!(asked.len() == 3 && asked.iter().all(container), "{run}");
    let page = world.run(&["inspect", "prodmq", "-o", "json"]).json();
    let objects = page["objects"].to_string();
    assert!(objects.contains("data-prodmq-2"), "{objects}");
    assert_eq!(page["chart"]["dialect"], "custom");
}

#[test]
fn finds_a_liveness_probe_in_the_described_container() {
    let killed_of = |container: &str| {
        let world = World::installed();
        speak(&world, BY_SECRET);
        renders(&world, "OrderedReady", "broker");
        let mut pod = objects::pod("prodmq-2", &objects::running(false));
        let status = &mut pod["status"]["containerStatuses"][0];
        status["name"] = json!("broker");
        status["restartCount"] = json!(3);
        status["lastState"] = json!({"terminated": {"exitCode": 0, "reason": "Completed",
            "startedAt": "2026-11-22T08:50:00Z", "finishedAt": "2026-11-22T08:54:30Z"}});
        world.object("pod.prodmq-2", &pod);
        let mut event = killed("prodmq-2", "2026-11-22T08:54:25Z");
        event["message"] =
            json!(format!("Container {container} failed liveness probe, will be restarted"));
        world.object("event.1", &event);
        world.run(&["doctor", "prodmq"]).stdout.contains("the livenessProbe restarts prodmq-2")
    };
    assert!(killed_of("broker"));
    assert!(!killed_of("rabbitmq"), "that is a sidecar's");
}

#[test]
fn passes_secrets_as_placeholders_in_values() {
    let world = World::with_secrets();
    speak(&world, BY_VALUE);
    let run = world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
    for name in ["erlangCookie", "password"] {
        assert!(
            run.stdout.contains(&format!("`chart.custom.keys.{name}`: the chart takes the ")),
            "{run}"
        );
    }
    assert!(run.stdout.contains("and helm keeps values in its record of each revision"), "{run}");
    let run = world.run(&["install", "prodmq", "--yes", "-vv"]).assert_exit(0);
    let values: Value = serde_json::from_str(&install(&run).stdin).unwrap();
    assert_eq!(values["login"], json!({"name": "user", "password": PASSWORD, "cookie": COOKIE}));
    assert!(
        run.stderr.contains("\"password\":(password)")
            && run.stderr.contains("\"cookie\":(Erlang cookie)"),
        "{run}"
    );
    assert_hidden(&run);
}

/// Checks that neither output nor arguments contain the secrets.
#[track_caller]
fn assert_hidden(run: &Transcript) {
    let args = run.calls.iter().flat_map(|call| &call.args);
    for text in [&run.stdout, &run.stderr].into_iter().chain(args) {
        assert!(!text.contains(PASSWORD) && !text.contains(COOKIE), "{text}");
    }
}

#[test]
fn masks_objects_that_contain_a_secret() {
    let world = World::installed();
    speak(&world, BY_VALUE);
    world.object(
        "release",
        &json!({"name": "prodmq", "revision": "1", "status": "deployed", "chart": "mq-1.2.0", "updated": ""}),
    );
    let manifest = |login: &str, hosts: &str| {
        format!(
            "---\nkind: ConfigMap\nmetadata:\n  name: conf\ndata:\n  login: {login}\n---\nkind: ConfigMap\nmetadata:\n  name: hosts\ndata:\n  list: {hosts}\n"
        )
    };
    world.write("cluster/manifest", &manifest("user:of-before", "a"));
    world.write(
        "cluster/next",
        &json!({"manifest": manifest(&format!("user:{PASSWORD}"), "b")}).to_string(),
    );
    let run = world.run(&["plan", "prodmq", "-vv"]).assert_exit(0);
    assert!(
        run.stdout.contains("data.login: (masked) -> (masked)")
            && !run.stdout.contains("of-before"),
        "{run}"
    );
    assert!(run.stdout.contains("data.list: a -> b"), "{run}");
    assert_hidden(&run);
    let dry: Vec<&Call> = run.calls.iter().filter(|call| call.verb() == "apply").collect();
    assert!(dry.is_empty(), "what is rendered with secrets goes no further: {run}");
}

#[test]
fn rejects_a_rotation_if_the_chart_stores_the_secrets() {
    let world = World::installed();
    speak(&world, BY_VALUE);
    let run = world.run(&["credentials", "rotate", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the chart takes its secrets as values and stores them in its own objects, which mqctl cannot change; nothing was changed
    hint: name the values of an existing Secret under `chart.custom.keys`: passwordSecret, cookieSecret
    ");
}

#[test]
fn force_boot_by_chart_needs_a_value_key() {
    let world = World::installed();
    speak(&world, BY_SECRET);
    let run = world.run(&FORCE).assert_exit(64);
    assert!(
        run.stderr.contains("`chart.custom.keys` has no `forceBoot`; nothing was changed"),
        "{run}"
    );
}

#[test]
fn force_boot_by_chart_needs_a_pod_management_policy() {
    let forced = |keys: &str, policy: &str| {
        let world = World::installed();
        speak(&world, &format!("{BY_SECRET}, forceBoot: recovery.force{keys}"));
        renders(&world, policy, "rabbitmq");
        world.run(&FORCE)
    };
    let run = forced("", "OrderedReady").assert_exit(64);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the chart creates the pods in order, and `chart.custom.keys` has no `podManagementPolicy`; nothing was changed
    hint: mqctl force-boot prodmq --method live
    ");
    let fixed = "`chart.custom.keys` has no `podManagementPolicy`";
    assert!(!forced(", podManagementPolicy: pods.policy", "OrderedReady").stderr.contains(fixed));
    assert!(
        !forced("", "Parallel").stderr.contains(fixed),
        "it creates them all at once in any case"
    );
}

/// As a recovery has left it; helm has sent `OrderedReady`, and the chart renders this.
fn recovered(rendered: &str) -> World {
    let world = World::installed();
    speak(&world, BY_SECRET);
    renders(&world, rendered, "rabbitmq");
    world.object(
        "release",
        &json!({"name": "prodmq", "revision": "1", "status": "deployed", "chart": "mq-1.2.0", "updated": ""}),
    );
    let manifest = |policy: &str| {
        format!(
            "---\nkind: StatefulSet\nmetadata:\n  name: prodmq\nspec:\n  podManagementPolicy: {policy}\n  replicas: 3\n"
        )
    };
    world.write("cluster/manifest", &manifest("OrderedReady"));
    world.write("cluster/next", &json!({"manifest": manifest(rendered)}).to_string());
    let mut set = objects::stateful_set(3, "");
    set["spec"]["podManagementPolicy"] = "Parallel".into();
    world.object("statefulset.prodmq", &set);
    world
}

/// Kubernetes rejects every upgrade of such a release.
#[test]
fn recreates_an_ordered_statefulset_after_a_recovery() {
    for verb in ["upgrade", "install", "plan"] {
        let run = recovered("OrderedReady").run(&[verb, "prodmq"]).assert_exit(78);
        run.assert_unchanged();
        assert!(
            run.stderr.contains("mqctl upgrade prodmq --recreate-statefulset"),
            "{verb}: {run}"
        );
    }
    let world = recovered("OrderedReady");
    let run = world.run(&["upgrade", "prodmq", "--recreate-statefulset", "--yes"]).assert_exit(0);
    let last = run.changing_verbs().split_off(1);
    assert_eq!(last, ["delete", "upgrade"], "the chart's keys go into the Secret first: {run}");
    assert_snapshot!(recovered("OrderedReady").run(&["upgrade", "prodmq"]).stderr, @"
    error: StatefulSet `prodmq`: cannot change spec.podManagementPolicy from Parallel to OrderedReady, because the field is immutable; nothing was changed
    hint: mqctl upgrade prodmq --recreate-statefulset   # keeps pods and volumes
    hint: or have the chart take it as a value, and name that as `chart.custom.keys.podManagementPolicy`
    see: mqctl explain IMMUTABLE
    ");
    recovered("Parallel").run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
}

/// Without the chart, the release that it has made tells its names.
#[test]
fn names_come_from_the_release_if_the_chart_does_not_render() {
    let world = World::installed();
    speak(&world, BY_SECRET);
    std::fs::rename(world.path("cluster/template"), world.path("cluster/manifest")).unwrap();
    world.respond("*template prodmq*", 1, "", "Error: repo acme not found");
    world.run(&["status", "prodmq"]).assert_exit(0);
    world.respond("*get manifest prodmq*", 1, "", "Error: release: not found");
    let run = world.run(&["status", "prodmq"]).assert_exit(65);
    assert_snapshot!(run.stderr, @"error: `helm template`: repo acme not found; nothing was changed");
}

#[test]
fn all_mistakes_at_once() {
    let world = World::new();
    speak(&world, "replica: nodes, storageclass: a, password: 'hunter 2', forceBoot: login");
    let run = world.run(&["plan", "prodmq"]).assert_exit(65);
    run.assert_unchanged();
    assert!(!run.stderr.contains("hunter"), "{run}");
    assert_snapshot!(run.stderr, @"
    error: profiles/prodmq.yaml has 4 mistakes
     11:11  `chart.custom.keys.username`   missing: the path of the chart's value for the first user's name
     11:93  `chart.custom.keys.replica`    unknown key; did you mean `replicas`?
     11:109 `chart.custom.keys.storageclass`   unknown key; did you mean `storageClass`?
     11:136 `chart.custom.keys.password`   expected the path of a value such as auth.username
    hint: mqctl profile schema   # a JSON Schema, for your editor
    ");
}
