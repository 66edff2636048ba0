//! Which settings carry over to the built-in chart, and which ones the plan warns about instead.

use std::path::Path;

use insta::assert_snapshot;
use mqctl::commands::migrate::translate::translate;
use serde_json::{Value, json};

use super::warnings;
use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::credentials::store_certificate;
use crate::fixtures::migrations::{MIGRATED_QUEUES, inventory, prepare_migration};
use crate::harness::world::{PROFILE, World};

fn leaving(family: &str, version: &str, values: &str) -> World {
    let world = World::installed();
    let values = serde_yaml::from_str::<Value>(values).unwrap().to_string();
    use_external_chart(&world, family, &format!(", {}", &values[1..values.len() - 1]));
    world.object("release", &external_release(version));
    prepare_migration(&world);
    world
}

/// Returns the warnings, and the end of the new profile. The migration stops at Helm.
fn translated(world: &World) -> String {
    store_certificate(
        world,
        "certificate",
        "root -1 90 subjectAltName=DNS:prodmq-next.rabbitmq.svc",
    );
    world.respond("helm upgrade * --history-max *", 1, "", "Error: stop here");
    let run = world.run(&MIGRATE);
    let profile = std::fs::read_to_string(world.path("work/profiles/prodmq-next.yaml"));
    let profile = profile.unwrap_or_else(|_| panic!("{run}"));
    let values = profile
        .lines()
        .skip_while(|line| !line.starts_with("values:"))
        .filter(|line| !line.starts_with('#'));
    format!("{}\n\n{}", warnings(&run), values.collect::<Vec<_>>().join("\n"))
}

#[test]
fn translates_the_values_of_each_family() {
    for (family, version, values) in [
        ("bitnami", "16.0.16", include_str!("values/bitnami.yaml")),
        ("stable", "6.18.2", include_str!("values/stable.yaml")),
        ("cloudpirates", "0.21.18", include_str!("values/cloudpirates.yaml")),
        ("groundhog2k", "2.3.6", include_str!("values/groundhog2k.yaml")),
    ] {
        assert_snapshot!(family, translated(&leaving(family, version, values)));
    }
}

#[test]
fn enables_official_plugins_and_names_downloaded_ones() {
    let world =
        leaving("bitnami", "16.0.16", "communityPlugins: https://plugins.example/delayed.ez");
    let mut old = inventory(&MIGRATED_QUEUES, &[1, 1]);
    old["plugins"] = json!([
        "cowboy",
        "rabbitmq_auth_backend_oauth2",
        "rabbitmq_delayed_message_exchange",
        "rabbitmq_mqtt",
        "rabbitmq_peer_discovery_k8s",
        "rabbitmq_web_dispatch",
    ]);
    world.object("inventory.prodmq", &old);
    assert_snapshot!(translated(&world), @"
    warning: not carried over: `communityPlugins`: the new chart doesn't download plugins; use an image that includes them
    warning: not carried over: plugin `rabbitmq_delayed_message_exchange`: use an image that includes it, and add it to `plugins`

    values:                              # additional chart values
      plugins:
      - rabbitmq_management
      - rabbitmq_prometheus
      - rabbitmq_auth_backend_oauth2
      - rabbitmq_mqtt
      - rabbitmq_shovel
    ");
}

#[test]
fn leaves_out_what_only_the_old_chart_or_version_needed() {
    for (lines, has_ldap) in [("heartbeat = 30", false), ("auth_backends.1 = ldap", true)] {
        let values = format!(r#"extraConfiguration: "{lines}\nmqtt.default_user = sensor""#);
        let world = leaving("bitnami", "16.0.16", &values);
        edit_object(&world, "inventory.prodmq", |old| {
            old["plugins"] = json!(["rabbitmq_auth_backend_ldap"]);
        });

        let page = translated(&world);
        assert_eq!(page.contains("- rabbitmq_auth_backend_ldap"), has_ldap, "{page}");
        assert!(page.contains("`mqtt.default_user`: the new RabbitMQ version"), "{page}");
        assert!(page.contains(lines) && !page.contains("sensor"), "{page}");
    }
}

#[test]
fn a_switched_release_passes_on_only_what_its_clients_need() {
    let old = "format: 1
namespace: rabbitmq
tls: {generate: true, names: [mq.example.com]}
expose: {ip: 192.168.1.39, ports: [amqps]}
values:
  selectorLabels: {app: rabbitmq, release: prodmq}
  nodeNames: full
  podSecurityContext: {runAsUser: 1001, runAsGroup: null, fsGroup: 1001}
  extraVolumeMounts: [{name: data, mountPath: /bitnami/rabbitmq/mnesia}]
  networkPolicy: {clients: [{podSelector: {}}]}
";
    let read = |text, file| mqctl::profile::read(text, Path::new(file)).unwrap();
    let new = translate(&read(old, "prodmq.yaml"), &read(PROFILE, "prodmq-next.yaml"));

    assert_eq!(
        new.fields,
        r#"tls: {generate: true, names: ["mq.example.com","192.168.1.39"]}"#.to_owned() + "\n"
    );
    assert_eq!(
        Value::Object(new.values),
        json!({
            "networkPolicy": {"clients": [{"podSelector": {}}], "publicPorts": [5671]},
            "podLabels": {"mqctl/client-of": "prodmq"},
        })
    );
}

#[test]
fn rejects_tls_that_cannot_follow() {
    let world = leaving("bitnami", "16.0.16", "auth: {tls: {enabled: true, autoGenerated: true}}");
    let run = world.run(&MIGRATE).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: `prodmq` has TLS listeners, but mqctl cannot carry over their certificate; nothing was changed
    hint: write profiles/prodmq-next.yaml yourself, with `tls` and the rabbitmq_shovel plugin
    ");
}

#[test]
fn rejects_tls_that_would_trust_other_clients() {
    let values =
        "auth: {tls: {enabled: true, existingSecret: certificate, overrideCaCertificate: clients}}";
    let run = leaving("bitnami", "16.0.16", values).run(&MIGRATE).assert_exit(78);
    assert!(run.stderr.contains("cannot carry over their certificate"), "{run}");
}

#[test]
fn warns_if_an_existing_profile_lacks_tls() {
    let world = leaving("bitnami", "16.0.16", "auth: {tls: {enabled: true, autoGenerated: true}}");
    world.profile("prodmq-next", "format: 1\nnamespace: rabbitmq\nplugins: [rabbitmq_shovel]\n");
    let run = world.run(&[&MIGRATE[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(
        warnings(&run).contains("`prodmq` has TLS listeners but `prodmq-next` doesn't"),
        "{run}"
    );
}

#[test]
fn creates_no_load_balancer_without_its_annotations() {
    let values =
        "service: {type: LoadBalancer, annotations: {example.com/internal-subnet-id: private}}";
    let page = translated(&leaving("bitnami", "16.0.16", values));
    assert!(page.contains("`service.type`") && !page.contains("type: LoadBalancer"), "{page}");
}

#[test]
fn retirement_keeps_a_secret_that_the_new_brokers_use() {
    let world = leaving("bitnami", "16.0.16", "podLabels: {team: shop}");
    world.run(&MIGRATE).assert_exit(0);

    let values = "{extraVolumes: [{name: more, secret: {secretName: more-files}}]}";
    let profile =
        format!("format: 1\nnamespace: rabbitmq\nplugins: [rabbitmq_shovel]\nvalues: {values}\n");
    world.profile("prodmq-next", &profile);
    world.write("cluster/manifest", "kind: Secret\nmetadata: {name: more-files}\n");
    let run = world.run(&super::RETIRE).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("uses `Secret/more-files`"), "{run}");
}
