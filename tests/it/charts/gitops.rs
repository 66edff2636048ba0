//! `mqctl export`, and `mqctl install --without-chart`

use insta::assert_snapshot;
use serde_json::json;

use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{PROFILE, World};

const QUORUM_SET: &str = "kind: StatefulSet\nmetadata:\n  name: prodmq\nspec:\n  volumeClaimTemplates:\n  - metadata:\n      annotations: {mqctl/initial-queue-type: quorum}\n";

fn arguments<'a>(format: &'a str, flags: &[&'a str]) -> Vec<&'a str> {
    [&["export", "prodmq", format], flags].concat()
}

fn without_digest(text: &str) -> String {
    text.lines().filter(|line| !line.contains("mqctl/values")).collect::<Vec<_>>().join("\n")
}

#[test]
fn prints_the_values_and_where_to_deploy_them() {
    let run = World::installed().run(&arguments("values", &[])).assert_exit(0);
    assert!(
        run.changes().is_empty()
            && !run.output().contains(PASSWORD)
            && !run.output().contains(COOKIE),
        "{run}"
    );
    let values = without_digest(&run.stdout).replace(mqctl::chart::BUILTIN_VERSION, "VERSION");
    assert_snapshot!(values, @r#"
    # Exported by mqctl from profile prodmq, for chart mqctl-rabbitmq VERSION.
    # Deploy it as release prodmq in namespace rabbitmq. The brokers need Secret prodmq-mqctl-credentials.
    annotations:
    credentials:
      existingSecret: prodmq-mqctl-credentials
    image:
      repository: rabbitmq
      tag: 4.3.8-management
    initialQueueType: classic
    nodeNames: full
    replicas: 3
    storage:
      class: ""
      size: 8Gi
    "#);
}

#[test]
fn says_what_the_export_lacks() {
    let world = World::new();
    let users =
        "users: [{name: app, password: {secret: {name: app, key: password}}, permissions: []}]";
    world.profile(
        "prodmq",
        &format!(
            "{PROFILE}tls: {{generate: true}}\nexpose: {{type: NodePort, ports: [amqp]}}\ndefinitions: ./d.json\n{users}\n"
        ),
    );
    world.write(
        "work/profiles/d.json",
        r#"{"queues": [{"vhost": "/", "name": "untyped", "durable": true}]}"#,
    );
    let run = world.run(&arguments("values", &[])).assert_exit(0);
    assert_snapshot!(run.stderr, @"
    Not included: Secret prodmq-mqctl-credentials with the keys erlang-cookie, password, username
      mqctl install prodmq --without-chart
      # before you deploy; also creates the namespace
    Not included: Secret prodmq-mqctl-tls with the generated certificate
      mqctl install prodmq --without-chart
      # before you deploy, and to renew it
    Not included: the built-in chart; export it with this version of mqctl
      mqctl export chart charts/rabbitmq
    Not included: Service prodmq-external for clients outside the cluster
      mqctl install prodmq --without-chart
      # after you deploy
    Not included: the definitions in profiles/./d.json
      mqctl install prodmq --without-chart
      # after you deploy
    Not included: the profile's `users`
      mqctl install prodmq --without-chart
      # after you deploy
    Included: `initialQueueType: classic`, because the default queue type is stored on the volumes
    ");
    let json = world.run(&arguments("manifests", &["-o", "json"])).assert_exit(0).json();
    assert!(json["content"].as_str().unwrap().contains("name: prodmq-external\n"), "{json:#}");
    assert_eq!(
        (&json["notes"][2]["topic"], &json["notes"][2]["kind"]),
        (&json!("expose"), &json!("included"))
    );
}

#[test]
fn manifests_have_a_namespace_and_no_tests() {
    let world = World::new();
    let test = "kind: Pod\nmetadata:\n  annotations: {helm.sh/hook: test}\n";
    world.write(
        "cluster/template",
        &format!("---\nkind: ConfigMap\nmetadata:\n  name: a\nmode: 0440\n---\n{test}"),
    );
    let run = world.run(&arguments("manifests", &[])).assert_exit(0);
    assert!(
        run.stdout.ends_with(
            "kind: ConfigMap\nmetadata:\n  namespace: rabbitmq\n  name: a\nmode: 0440\n"
        ),
        "{run}"
    );
}

#[test]
fn pins_the_volume_settings_only_after_reading_the_cluster() {
    let world = World::new();
    world.write("cluster/template", QUORUM_SET);

    // Argo CD depends on this, because it can't look up the volumes.
    let online = world.run(&arguments("values", &[])).assert_exit(0);
    assert!(online.stdout.contains("initialQueueType: quorum\nnodeNames: "), "{online}");

    let offline = world.run(&arguments("values", &["--offline"])).assert_exit(0);
    assert!(!offline.stdout.contains("initialQueueType"), "{offline}");
    assert!(offline.calls.iter().all(|call| call.args[0] == "template"), "{offline}");
}

#[test]
fn never_suggests_new_credentials_for_existing_volumes() {
    let world = World::installed();
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    let run = world.run(&arguments("values", &[])).assert_exit(0);
    assert!(
        run.stderr.contains("mqctl credentials adopt prodmq")
            && !run.stderr.contains("--without-chart"),
        "{run}"
    );
}

#[test]
fn refuses_a_scale_down_or_a_downgrade_without_the_release_name() {
    for (edit, words) in [
        (format!("{PROFILE}replicas: 2\n"), "would remove prodmq-2"),
        (format!("{PROFILE}image: {{tag: 4.0.5}}\n"), "does not support downgrades"),
    ] {
        let world = World::installed();
        world.profile("prodmq", &edit);

        for format in ["values", "manifests"] {
            let run = world.run(&arguments(format, &[])).assert_exit(78);
            assert!(run.stdout.is_empty() && run.stderr.contains(words), "{run}");
            assert!(!run.stderr.contains("--offline"), "{run}");
        }
        world.run(&arguments("values", &["--confirm", "other"])).assert_exit(78);
        world.run(&arguments("values", &["--confirm", "prodmq"])).assert_exit(0);
    }
}

#[test]
fn suggests_values_instead_of_a_format_for_each_tool() {
    let world = World::new();
    for line in [arguments("helmfile", &[]), arguments("flux", &[])] {
        let run = world.run(&line).assert_exit(64);
        assert!(run.stderr.contains("hint: mqctl export NAME values"), "{run}");
    }
}

#[test]
fn refuses_to_export_a_chart_that_generates_secrets() {
    let world = World::new();
    world.respond_once(
        "helm template *",
        "kind: Secret\nmetadata: {name: tls}\ndata: {tls.key: first}",
    );
    world.write(
        "cluster/template",
        "kind: Secret\nmetadata: {name: tls}\ndata: {tls.key: second}\n",
    );
    assert_snapshot!(world.run(&arguments("values", &[])).assert_exit(65).output(), @"
    $ mqctl export prodmq values   [exit 65]
    error: the chart generates new content for `Secret/tls` every time it is rendered, so each deployment would overwrite it
    hint: move the generated content to your own Secret, and refer to it under `values`
    see: mqctl explain GENERATED
    ");
}

#[test]
fn an_unreachable_cluster_is_no_new_installation() {
    let world = World::new();
    world.respond("kubectl *", 1, "", "Unable to connect to the server: EOF");
    let run = world.run(&arguments("values", &[])).assert_exit(69);
    assert!(run.stdout.is_empty() && !run.stderr.contains("--offline"), "{run}");
}

#[test]
fn installs_only_the_secrets_before_the_chart() {
    let world = World::new();
    let install = ["install", "prodmq", "--without-chart", "--yes"];
    world.run_killed("kill/after", "kubectl * create *-f*", &install);
    let run = world.run(&install).assert_exit(0);
    assert!(
        world.path("cluster/secret.prodmq-mqctl-credentials").exists()
            && !world.path("cluster/release").exists()
    );
    assert!(world.path("work/profiles/prodmq.secrets.yaml").exists(), "{run}");
    world.run(&install).assert_exit(0).assert_unchanged();
}

#[test]
fn leaves_a_changed_chart_to_the_other_tool() {
    let world = World::installed();
    world.object("statefulset.prodmq", &objects::stateful_set(3, "of other values"));
    world.run(&["install", "prodmq", "--without-chart", "--yes"]).assert_exit(0).assert_unchanged();
}
