//! `mqctl inspect` shows a profile's effective values without using kubectl or secrets.

use insta::assert_snapshot;
use serde_json::json;

use crate::harness::abbreviations::abbreviate;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

/// Checks that neither the cluster nor a secret was read or changed. The built-in chart may be
/// extracted.
#[track_caller]
fn looked_only(run: &Transcript) {
    assert!(
        run.calls.iter().all(|call| call.program == "helm" && call.verb() == "template"),
        "{run}"
    );
    assert!(run.wrote.iter().all(|file| file.contains(".cache")), "{run}");
    for secret in [objects::COOKIE, objects::PASSWORD] {
        assert!(!run.to_string().contains(secret), "{run}");
    }
}

/// Removes the digest of the values, which depends on the chart.
fn steady(world: &World, text: &str) -> String {
    text.replace(&world.digest(), "0123456789abcdef")
}

#[test]
fn shows_a_complete_profile() {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}replicas: 5\nstorage:\n  class: fast\nvalues:\n  service: {{type: NodePort}}\n  configuration: |\n    vm_memory_high_watermark.relative = 0.5\n"));
    let run = world.run(&["inspect", "prodmq", "-vv"]).assert_exit(0);
    looked_only(&run);
    let run = world.run(&["inspect", "prodmq"]).assert_exit(0);
    assert_snapshot!(abbreviate(&steady(&world, &run.to_string())), @r#"
    $ mqctl inspect prodmq   [exit 0]
    stdout | test / rabbitmq / prodmq     profiles/prodmq.yaml · builtin 1.1.0
    stdout | 
    stdout | field                     value                             from
    stdout | image.repository          rabbitmq                          default
    stdout | image.tag                 4.3.8-management                  default
    stdout | replicas                  5                                 line 3
    stdout | storage.class             fast                              line 5
    stdout | storage.size              8Gi                               default
    stdout | credentials.password      hidden                            prodmq.secrets.yaml
    stdout | credentials.erlangCookie  sha256:e79a60fa4346               prodmq.secrets.yaml
    stdout | values.configuration      "vm_memory_high_watermark.relat…  line 8
    stdout | values.service.type       NodePort                          line 7
    stdout | 
    stdout | Use -v to see all settings, chart overrides, objects and risks.
    1. reads helm template prodmq '~/home/.cache/mqctl/charts/builtin-1.1.0-CHART' --values - HELM_TARGET
      < {
      <   "annotations": {
      <     "mqctl/values": "VALUES"
      <   },
      <   "configuration": "vm_memory_high_watermark.relative = 0.5\n",
      <   "credentials": {
      <     "existingSecret": "prodmq-mqctl-credentials"
      <   },
      <   "image": {
      <     "repository": "rabbitmq",
      <     "tag": "4.3.8-management"
      <   },
      <   "replicas": 5,
      <   "service": {
      <     "type": "NodePort"
      <   },
      <   "storage": {
      <     "class": "fast",
      <     "size": "8Gi"
      <   }
      < }
    "#);
}

#[test]
fn shows_a_minimal_profile_without_helm_and_kubectl() {
    let world = World::new();
    ["bin/kubectl", "bin/helm"].iter().for_each(|file| world.remove(file));
    let run =
        world.run(&["inspect", "prodmq", "-n", "shop", "--context", "other", "-v"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(steady(&world, &run.stdout), @"
    other / shop / prodmq

    field                        value                      from                      passed as
    release                      prodmq                     derived from file name    release
    namespace                    shop                       --namespace               --namespace
    context                      other                      --context                 --kube-context
    protected                    false                      default                   not passed
    chart.ref                    builtin                    default                   chart
    image.repository             rabbitmq                   default                   values
    image.tag                    4.3.8-management           default                   values
    replicas                     3                          default                   values
    storage.class                (cluster default)          default                   values
    storage.size                 8Gi                        default                   values
    credentials.username         user                       default                   not passed: Secret
    credentials.password         -                          Secret, or generated      not passed: Secret
    credentials.erlangCookie     -                          Secret, or generated      not passed: Secret
    timeouts.install             10m                        default                   --timeout
    timeouts.boot                10m                        default                   not passed
    timeouts.reconnect           1m                         default                   not passed
    expose                       -                          default                   not passed
    definitions                  -                          default                   not passed: broker
    credentials.existingSecret   prodmq-mqctl-credentials   derived from release      values
    annotations.mqctl/values     0123456789abcdef           derived from all values   values

    profile   profiles/prodmq.yaml
    chart     builtin 1.1.0, digest CHART
    image     rabbitmq:4.3.8-management

    Objects from mqctl's built-in list (helm is not on PATH)
    NetworkPolicy           by helm         prodmq
    PodDisruptionBudget     by helm         prodmq
    ServiceAccount          by helm         prodmq
    ConfigMap               by helm         prodmq-config
    Service                 by helm         prodmq, prodmq-headless
    StatefulSet             by helm         prodmq
    Secret                  by mqctl        prodmq-mqctl-credentials
    Pod                     by Kubernetes   prodmq-0, prodmq-1, prodmq-2
    PersistentVolumeClaim   by Kubernetes   data-prodmq-0, data-prodmq-1, data-prodmq-2
    ");
}

#[test]
fn object_names_match_the_rendered_chart() {
    let world = World::new();
    let rendered = world.run(&["inspect", "prodmq", "-o", "json"]).assert_exit(0).json();
    world.remove("bin/helm");
    let named = world.run(&["inspect", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!((&rendered["rendered"], &named["rendered"]), (&json!(true), &json!(false)));
    assert_eq!(rendered["objects"], named["objects"]);
}

#[test]
fn prints_the_profile_as_json() {
    let world = World::with_secrets();
    let run = world.run(&["inspect", "prodmq", "-o", "json"]).assert_exit(0);
    looked_only(&run);
    let page = run.json();
    assert_eq!((&page["apiVersion"], &page["kind"]), (&json!("mqctl/v1"), &json!("Inspection")));
    let field = |path: &str| {
        page["fields"]
            .as_array()
            .unwrap()
            .iter()
            .find(|field| field["path"] == path)
            .unwrap()
            .clone()
    };
    assert_eq!(field("namespace")["from"], json!({"kind": "profile", "line": 2}));
    assert_eq!(field("replicas")["from"], json!({"kind": "default"}));
    assert_eq!(field("replicas")["passedAs"], json!({"kind": "value", "path": "replicas"}));
    assert_eq!(field("credentials.password")["value"], "hidden");
    assert_eq!(page["values"]["storage"]["size"], "8Gi");
    assert_eq!(
        page["objects"][0],
        json!({"kind": "NetworkPolicy", "name": "prodmq", "createdBy": "helm"})
    );
}

#[test]
fn names_sources_without_reading_them() {
    let world = World::new();
    let sources = "{password: {env: PASSWORD}, erlangCookie: {command: [no-such-program]}}";
    world.profile("prodmq", &format!("{PROFILE}credentials: {sources}\n"));
    let run =
        world.run_with(("PASSWORD", objects::PASSWORD), &["inspect", "prodmq"]).assert_exit(0);
    looked_only(&run);
    assert!(
        run.stdout.contains("$PASSWORD") && run.stdout.contains("command `no-such-program`"),
        "{run}"
    );
}

#[test]
fn reports_values_that_helm_rejects() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}values: {{terminationGracePeriodSeconds: 10}}\n"));
    let words = "Error: values don't meet the specifications of the schema(s) in the following chart(s):\nmqctl-rabbitmq:\n- at '/terminationGracePeriodSeconds': minimum: got 10, want 90\n";
    world.respond("helm template *", 1, "", words);
    let run = world.run(&["inspect", "prodmq"]).assert_exit(65);
    looked_only(&run);
    assert_snapshot!(run.stderr, @"
    error: profiles/prodmq.yaml: the chart rejected these settings: `helm template`: - at '/terminationGracePeriodSeconds': minimum: got 10, want 90
    hint: mqctl chart values
          # lists the available `values`
    ");
    assert!(
        run.stdout.contains("Risks weren't checked: `helm template` rejected the values"),
        "{run}"
    );
}

#[test]
fn shows_the_values_of_the_chart() {
    let world = World::new();
    let run = world.run(&["chart", "values"]).assert_exit(0);
    run.assert_unchanged();
    assert!(run.calls.is_empty(), "{run}");
    let values = include_str!("../../../src/chart/builtin/values.yaml");
    assert_eq!(run.stdout, format!("# builtin 1.1.0, digest CHART\n{values}"));
    let json = world.run(&["chart", "values", "-o", "json"]).assert_exit(0).json();
    assert_eq!(json["chart"], json!({"ref": "builtin", "version": "1.1.0", "digest": "CHART"}));
    assert_eq!(json["valuesYaml"], values);
}

#[test]
fn rejects_what_cannot_be_inspected() {
    let world = World::new();
    let run = world.run(&["inspect", "prodmp"]).assert_exit(65);
    assert!(run.stderr.contains("hint: did you mean `prodmq`?"), "{run}");
    world.profile("second", "format: 1\nnamespace: rabbitmq\n");
    world.run(&["inspect"]).assert_exit(64).assert_unchanged();
    world.profile("prodmq", "format: 1\n");
    world.run(&["inspect", "prodmq"]).assert_exit(65).assert_unchanged();
}
