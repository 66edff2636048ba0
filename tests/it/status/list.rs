//! `mqctl list`

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::harness::world::{PROFILE, World};

fn stateful_set(namespace: &str, name: &str, image: &str) -> Value {
    json!({
        "kind": "StatefulSet",
        "metadata": {
            "name": name, "namespace": namespace,
            "labels": {"helm.sh/chart": "rabbitmq-16.0.1"}, "annotations": {"meta.helm.sh/release-name": name},
        },
        "spec": {"replicas": 3, "template": {"spec": {"containers": [{"name": "main", "image": image}]}}},
        "status": {"readyReplicas": 2},
    })
}

fn with_release() -> World {
    let world = World::new();
    world.object("statefulset.a", &stateful_set("rabbitmq", "prodmq", "rabbitmq:4.3.8-management"));
    world
}

#[test]
fn shows_a_profile_that_is_not_installed() {
    let world = World::new();

    let run = world.run(&["list"]).assert_exit(0);

    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl list   [exit 0]
    test / all namespaces
    namespace   release   chart   version   ready           health   managed
    rabbitmq    prodmq    -       ?         not installed   -        yes

    Next: mqctl install prodmq
    ");
}

#[test]
fn lists_all_releases() {
    let world = with_release();
    world.object(
        "statefulset.b",
        &stateful_set("shop", "prodmq", "registry:5000/rabbitmq:4.0.5@sha256:ab"),
    );
    world.object("statefulset.c", &stateful_set("shop", "db", "postgres:17"));
    let mut other = stateful_set("team", "bus", "registry:5000/rabbitmq");
    other["metadata"]["ownerReferences"] = json!([{"kind": "RabbitmqCluster"}]);
    world.object("statefulset.d", &other);
    other["metadata"] = json!({"name": "plain", "namespace": "team"});
    other["spec"]["replicas"] = 0.into();
    other["status"] = json!({});
    world.object("statefulset.e", &other);
    let run = world.run(&["list"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl list   [exit 0]
    test / all namespaces
    namespace   release   chart             version   ready     health      managed
    rabbitmq    prodmq    rabbitmq-16.0.1   4.3.8     2/3       unhealthy   yes
    shop        prodmq    rabbitmq-16.0.1   4.0.5     2/3       unhealthy   no
    team        bus       rabbitmq-16.0.1   ?         2/3       unhealthy   no: not adopted
    team        plain     -                 ?         stopped   -           no: not Helm

    Next: mqctl doctor prodmq
    Next: mqctl doctor shop/prodmq
    Next: mqctl doctor bus -n team
    Next: mqctl status plain -n team
    ");
}

#[test]
fn lists_releases_without_a_stateful_set() {
    let world = World::new();
    let add = |kind: &str, namespace: &str, release: &str, program: &str| {
        let labels =
            json!({"app.kubernetes.io/name": program, "app.kubernetes.io/instance": release});
        let metadata = json!({"name": release, "namespace": namespace, "labels": labels});
        let object =
            json!({"kind": kind, "metadata": metadata, "spec": {"ports": [{"port": 5672}]}});
        world.object(&format!("{}.{release}", kind.to_lowercase()), &object);
    };
    for (namespace, release, program) in [
        ("rabbitmq", "prodmq", "rabbitmq"),
        ("shop", "bus", "rabbitmq"),
        ("shop", "other", "artemis"),
    ] {
        add("Service", namespace, release, program);
        add("PersistentVolumeClaim", namespace, release, program);
    }
    add("PersistentVolumeClaim", "shop", "deleted", "rabbitmq");
    world.object("statefulset.a", &stateful_set("shop", "bus", "rabbitmq:4.0.5"));
    assert_snapshot!(world.run(&["list"]).output(), @r"
    $ mqctl list   [exit 0]
    test / all namespaces
    namespace   release   chart             version   ready            health      managed
    shop        bus       rabbitmq-16.0.1   4.0.5     2/3              unhealthy   no
    rabbitmq    prodmq    -                 ?         no StatefulSet   unhealthy   yes
    shop        deleted   -                 ?         volumes only     -           no: no profile

    Next: mqctl doctor bus -n shop
    Next: mqctl doctor prodmq
    ");
    world.respond(
        "kubectl * services *",
        1,
        "",
        "Error from server (Forbidden): services is forbidden",
    );
    let run = world.run(&["list"]).assert_exit(69);
    assert!(run.stdout.contains("bus") && run.stdout.contains("read failed: "), "{run}");
}

#[test]
fn lists_one_namespace_as_json() {
    let run = with_release().run(&["list", "-n", "rabbitmq", "-o", "json"]).assert_exit(0);
    assert!(!run.calls[0].args.contains(&"--all-namespaces".to_owned()), "{run}");
    assert_snapshot!(run.stdout, @r#"
    {
      "apiVersion": "mqctl/v1",
      "context": "test",
      "failedReads": [],
      "kind": "ReleaseList",
      "namespaces": [
        "rabbitmq"
      ],
      "releases": [
        {
          "chart": "rabbitmq-16.0.1",
          "imageTag": "4.3.8-management",
          "managedBy": "profile",
          "namespace": "rabbitmq",
          "next": "mqctl doctor prodmq",
          "profile": "prodmq",
          "readyPods": 2,
          "release": "prodmq",
          "replicas": 3,
          "state": "installed",
          "verdict": "unhealthy"
        }
      ],
      "restricted": false
    }
    "#);
}

#[test]
fn next_command_in_json_names_the_context() {
    let run = with_release().run(&["list", "--context", "test", "-o", "json"]).assert_exit(0);
    assert_eq!(run.json()["releases"][0]["next"], "mqctl --context test doctor prodmq");
}

#[test]
fn ignores_the_profile_of_another_context() {
    let world = with_release();
    let mut builtin = stateful_set("rabbitmq", "prodmq", "rabbitmq:4.3.8");
    builtin["metadata"]["labels"]["helm.sh/chart"] = "mqctl-rabbitmq-1.1.0".into();
    world.object("statefulset.a", &builtin);
    world.profile("prodmq", &format!("{PROFILE}context: other\n"));
    let page = world.run(&["list", "-o", "json"]).assert_exit(0).json();
    assert_eq!(page["releases"][0]["managedBy"], "helm");
    assert_eq!(page["releases"][0]["next"], "mqctl doctor rabbitmq/prodmq");
}

#[test]
fn falls_back_to_the_namespaces_of_the_profiles() {
    let world = with_release();
    world.respond(
        "kubectl * --all-namespaces*",
        1,
        "",
        "Error from server (Forbidden): statefulsets.apps is forbidden",
    );
    let run = world.run(&["list"]).assert_exit(0);
    assert!(
        run.stdout.starts_with("test / rabbitmq\nNo permission to read all namespaces"),
        "{run}"
    );
    assert!(run.stdout.contains("mqctl doctor prodmq"), "{run}");
}

#[test]
fn a_failed_read_is_not_an_empty_list() {
    let empty = World::new();
    empty.remove("work/profiles/prodmq.yaml");
    assert!(empty.run(&["list"]).assert_exit(0).stdout.contains("No RabbitMQ releases"));

    for (code, stdout, stderr) in
        [(0, "", ""), (0, "{\"items\":[", ""), (1, "", "Unable to connect to the server")]
    {
        let world = World::new();
        world.respond("kubectl *", code, stdout, stderr);
        let run = world.run(&["list"]).assert_exit(69);
        assert!(
            run.stdout.contains("read failed: ") && !run.stdout.contains("not installed"),
            "{run}"
        );
    }
}

#[test]
fn watch_shows_a_new_release() {
    let world = with_release();
    world.remove("work/profiles/prodmq.yaml");
    world.respond_once("kubectl * statefulsets *", r#"{"items":[]}"#);
    let mut child = world.command(&["list", "--watch"]).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let pages: Vec<String> = lines.take(7).map(Result::unwrap).collect();
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(pages[1] == "No RabbitMQ releases found" && pages[6].contains("prodmq"), "{pages:?}");
}
