//! The profile fields `resources`, `plugins`, `configuration`, `version` and `tls`.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::CHECK;
use crate::fixtures::charts::rendered_manifest;
use crate::harness::world::{PROFILE, World};

const COMMON: &str =
    "resources: {limits: {memory: 2Gi}}\nplugins: [rabbitmq_mqtt]\nconfiguration: heartbeat = 30\n";
const IMAGE: &str = "image: {repository: a, tag: 4.1.0}\n";

fn with(fields: &str) -> World {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}{fields}"));
    world
}

fn chart(family: &str, version: &str) -> String {
    format!("chart: {{ref: hub/rabbitmq, version: {version}, dialect: {family}}}\n")
}

fn values(fields: &str) -> Value {
    mqctl::profile::read(&format!("{PROFILE}{fields}"), "prodmq.yaml".as_ref())
        .unwrap()
        .chart_values()
}

fn errors(fields: &str) -> String {
    with(fields).run(&CHECK).assert_exit(65).stderr
}

#[test]
fn passes_shortcuts_to_the_builtin_chart() {
    let long = "image: {tag: 4.0.5-management}\nvalues: {resources: {limits: {memory: 2Gi}}, \
        extraPlugins: [rabbitmq_mqtt], configuration: heartbeat = 30, tls: {existingSecret: mq-tls}}\n";
    assert_eq!(values(&format!("{COMMON}version: 4.0.5\ntls: {{secret: mq-tls}}\n")), values(long));
}

#[test]
fn passes_shortcuts_to_each_chart_family() {
    let (text, list) =
        (json!("rabbitmq_auth_backend_ldap rabbitmq_mqtt"), json!(["rabbitmq_mqtt"]));
    for (chart, configuration, plugins, expected) in [
        (
            chart("stable", "6.18.2"),
            "/rabbitmq/extraConfiguration",
            "/rabbitmq/extraPlugins",
            &text,
        ),
        (chart("bitnami", "16.0.16"), "/extraConfiguration", "/extraPlugins", &text),
        (
            chart("cloudpirates", "0.21.0"),
            "/config/extraConfiguration",
            "/additionalPlugins",
            &list,
        ),
        (chart("groundhog2k", "2.3.6"), "/customConfig", "/plugins", &list),
    ] {
        let values = values(&format!("{chart}{IMAGE}{COMMON}"));
        assert_eq!(values["resources"]["limits"]["memory"], "2Gi", "{chart}");
        assert_eq!(values.pointer(configuration).unwrap(), "heartbeat = 30", "{chart}");
        assert_eq!(values.pointer(plugins), Some(expected), "{chart}");
    }
    let image = json!({"registry": "docker.io", "repository": "library/rabbitmq", "tag": "4.0.5-management"});
    assert_eq!(values(&(chart("groundhog2k", "2.3.6") + "version: 4.0.5\n"))["image"], image);
}

#[test]
fn names_the_values_for_an_unsupported_shortcut() {
    assert_snapshot!(errors(&(chart("bitnami", "16.0.16") + "version: 4.0.5\ntls: {secret: a}\n")), @"
    warning: `image.repository`: this chart runs programs from /opt/bitnami, which this image doesn't have; use an image from the chart's vendor, or switch charts with `mqctl migrate`
    error: profiles/prodmq.yaml has 2 errors
      4:1   `version`   mqctl doesn't know this chart's image tags; set `image.repository` and `image.tag` instead, or switch to the official image with `mqctl migrate`
      5:1   `tls`       not supported for this chart; under `values:`, add `auth: {tls: {enabled: true, existingSecret: NAME}}`
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn rejects_a_setting_in_two_places() {
    let values =
        "values:\n  resources: {limits: {cpu: 1}}\n  extraPlugins: [a]\n  configuration: a = b\n";
    assert_snapshot!(errors(&format!("{COMMON}version: 4.0.5\n{IMAGE}{values}")), @"
    error: profiles/prodmq.yaml has 4 errors
      7:24  `image.tag`              also set by `version` on line 6; keep only one of them
      9:3   `values.resources`       also set by `resources` on line 3; keep only one of them
     10:3   `values.extraPlugins`    also set by `plugins` on line 4; keep only one of them
     11:3   `values.configuration`   also set by `configuration` on line 5; keep only one of them
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn rejects_invalid_shortcuts_without_printing_secrets() {
    let text = errors(
        "version: 4.1
resources: {limits: {memory: 2GB}, limit: {}}
plugins: [mqtt, rabbitmq_shovl, a b, my_plugin]
tls: BEGIN CANARY
configuration: |
  heartbeat = 30
  default_pass = CANARY
  ssl_options.password = CANARY
  listeners.tcp = none
",
    );
    assert!(!text.contains("CANARY"), "{text}");
    assert_snapshot!(text, @"
    warning: `plugins`: the official image doesn't include `my_plugin`; use an image that does
    error: profiles/prodmq.yaml has 10 errors
      3:10  `version`                   expected a full RabbitMQ version such as 4.3.8, found `4.1`
      4:30  `resources.limits.memory`   the chart expects a value such as 2Gi
      4:36  `resources.limit`           unknown key; did you mean `limits`?
      5:11  `plugins.0`                 unknown plugin `mqtt`; did you mean `rabbitmq_mqtt`?
      5:17  `plugins.1`                 unknown plugin `rabbitmq_shovl`; did you mean `rabbitmq_shovel`?
      5:33  `plugins.2`                 expected a plugin such as rabbitmq_mqtt, found `a b`
      6:6   `tls`                       expected `tls: {secret: NAME}` with the name of a Secret, or `tls: {generate: true}`
      9:3   `configuration`             `default_pass`: the password comes from the profile's `credentials`; remove this setting
     10:3   `configuration`             a profile must not contain secrets; use `ssl_options.password = $(NAME)` and add `{name: NAME, valueFrom: {secretKeyRef: {name: SECRET, key: KEY}}}` to `values.extraEnv`
     11:3   `configuration`             `listeners.tcp`: the chart's Services and readiness probe use port 5672; set `plainListeners: false` under `tls` instead
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn accepts_variables_and_default_ports_in_the_configuration() {
    let lines =
        "configuration: |\n  ssl_options.password = $(KEY)\n  mqtt.listeners.ssl.1 = 8883\n";
    let run = with(&format!("tls: {{secret: a}}\nplugins: [rabbitmq_mqtt]\n{lines}"))
        .run(&CHECK)
        .assert_exit(0);
    assert_eq!(run.stderr, "");
}

#[test]
fn leads_from_guessed_keys_to_the_right_ones() {
    let guesses =
        "memory: 2Gi\nssl: true\nmqtt: true\nconfig: a\nnodeSelector: {}\nresources: {cpu: 1}\n";
    assert_snapshot!(errors(guesses), @r#"
    error: profiles/prodmq.yaml has 6 errors
      3:1   `memory`          unknown key; try `resources: {limits: {memory: 2Gi}}`
      4:1   `ssl`             unknown key; try `tls: {secret: NAME}`
      5:1   `mqtt`            unknown key; try `plugins: [rabbitmq_mqtt]`
      6:1   `config`          unknown key; try `configuration: "KEY = VALUE"`
      7:1   `nodeSelector`    unknown key; chart values go under `values:`
      8:13  `resources.cpu`   unknown key; try `resources: {requests: {cpu: 500m}}`
    hint: mqctl export schema
          # a JSON Schema for your editor
    "#);
    assert_snapshot!(errors("values: {tls: {enabled: true}, resources: {limit: {}}, memory: 2Gi}\n"), @"
    error: profiles/prodmq.yaml has 3 errors
      3:16  `values.tls.enabled`       unknown key; try `tls: {secret: NAME}` at the top level of the profile
      3:44  `values.resources.limit`   unknown key; did you mean `resources.limits`?
      3:56  `values.memory`            unknown key; try `resources: {limits: {memory: 2Gi}}` at the top level of the profile
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn warns_if_values_drop_default_plugins() {
    assert_snapshot!(with("values: {plugins: [rabbitmq_mqtt]}\n").run(&CHECK).assert_exit(0).stderr, @"warning: `values.plugins`: this list replaces the default plugins and omits rabbitmq_management and rabbitmq_prometheus; use the top-level `plugins` to add to the defaults");
}

#[test]
fn requires_the_tls_secret_before_any_change() {
    let world = with("tls: {secret: mq-tls}\n");
    let install = || world.run(&["install", "prodmq", "--yes"]);
    let secret =
        |data: Value| json!({"kind": "Secret", "metadata": {"name": "mq-tls"}, "data": data});
    let missing = install().assert_exit(78);
    missing.assert_unchanged();
    assert_snapshot!(missing.stderr, @"
    error: `tls.secret`: Secret `mq-tls` in namespace `rabbitmq` does not exist; nothing was changed
    hint: kubectl --context test --namespace rabbitmq create namespace rabbitmq
    hint: kubectl --context test --namespace rabbitmq create secret tls mq-tls --cert tls.crt --key tls.key
    see: mqctl explain CERTIFICATE
    ");
    world.object("secret.mq-tls", &secret(json!({"tls.key": "CANARY"})));
    let incomplete = install().assert_exit(78);
    incomplete.assert_unchanged();
    assert_snapshot!(incomplete.stderr, @"
    error: `tls.secret`: Secret `mq-tls` in namespace `rabbitmq` has no certificate in `tls.crt`; nothing was changed
    hint: fix the Secret, or use `generate: true` instead of `secret`
    see: mqctl explain CERTIFICATE
    ");
}

#[test]
fn rejects_configuration_lines_without_an_equals_sign() {
    let text = errors("configuration: |\n  # comment\n\n  include more.conf\n  heartbeat: 30\n");
    assert!(
        text.contains("1 error") && text.contains("7:3") && text.contains("`KEY = VALUE`"),
        "{text}"
    );
    assert!(!errors("configuration: default_pass CANARY\n").contains("CANARY"));
}

#[test]
fn fix_for_low_memory_names_resources_at_the_top_level() {
    let world = with("resources: {limits: {memory: 256Mi}}\n");
    let manifest = rendered_manifest("builtin").replace("memory: 1Gi", "memory: 256Mi");
    world.respond("helm template *", 0, &manifest, "");
    world.object("next", &json!({"manifest": manifest}));
    let page = world.run(&["plan", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(page["forecast"][0]["fix"], "resources: {limits: {memory: 1Gi}}");
}

#[test]
fn rejects_misspelled_settings() {
    let lines = "configuration: |\n  hartbeat = 30\n  listener.ssl.own = 5671\n  auth_backends.1.authn = ldap\n";
    assert_snapshot!(errors(&format!("plugins: [rabbitmq_tracng]\n{lines}")), @"
    error: profiles/prodmq.yaml has 3 errors
      3:11  `plugins.0`       unknown plugin `rabbitmq_tracng`; did you mean `rabbitmq_tracing`?
      5:3   `configuration`   unknown setting; did you mean `heartbeat`?
      6:3   `configuration`   unknown setting; did you mean `listeners.ssl.own`?
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn warns_about_names_that_rabbitmq_does_not_have() {
    let fields = "plugins: [rabbitmq_delayed_message_exchange, rabbitmq_top]\n\
        configuration: |\n  delayed.limit = 3\n  Q0FOQVJZIQ==\n  heartbeat = 30\n";
    assert_snapshot!(with(fields).run(&CHECK).assert_exit(0).stderr, @"
    warning: `configuration`: unknown setting `delayed.limit`; the brokers won't start unless a plugin defines it
    warning: `plugins`: the official image doesn't include `rabbitmq_delayed_message_exchange`; use an image that does
    ");
    let own_image = with(
        "image: {repository: a/b, tag: 9.9.9}\nplugins: [rabbitmq_delayed_message_exchange]\n",
    );
    assert_eq!(own_image.run(&CHECK).assert_exit(0).stderr, "");
}

#[test]
fn accepts_names_that_a_newer_version_may_have_added() {
    let fields = "version: 9.9.9\nplugins: [rabbitmq_mqtt5]\nconfiguration: heartbeats = 30\n";
    assert_snapshot!(with(fields).run(&CHECK).assert_exit(0).stderr, @"
    warning: `configuration`: unknown setting `heartbeats`; the brokers won't start unless this version or a plugin defines it
    warning: `plugins`: unknown plugin `rabbitmq_mqtt5`; make sure that the image includes it
    warning: `version`: this version of mqctl knows RabbitMQ up to 4.4; check that 9.9 exists, and read its release notes
    ");
}
