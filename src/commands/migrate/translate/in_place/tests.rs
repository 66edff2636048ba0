use std::path::Path;

use super::*;
use crate::system::yaml;

const BITNAMI: &str = "{ref: bitnami/rabbitmq, version: 16.0.14}";

const MANIFEST: &str = "
kind: StatefulSet
metadata: {name: shop-rabbitmq}
spec:
  template:
    metadata:
      labels: {helm.sh/chart: rabbitmq-16.0.14, team: shop}
      annotations: {checksum/config: abc, prometheus.io/port: '9419'}
    spec:
      securityContext: {fsGroup: 1001}
      initContainers: [{name: prepare-plugins-dir, image: old}]
      containers:
      - name: rabbitmq
        image: old
        securityContext: {runAsUser: 1001, runAsGroup: 1001}
        ports: [{name: amqp-tls, containerPort: 5671}]
        env:
        - {name: MY_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: RABBITMQ_NODE_NAME, value: rabbit@$(MY_POD_NAME).headless.mq.svc.corp.local}
        #variable
        volumeMounts:
        - {name: settings, mountPath: /bitnami/rabbitmq/conf}
        - {name: certs, mountPath: /opt/bitnami/rabbitmq/certs}
        #broker
      #sidecar
      volumes:
      - {name: settings, secret: {secretName: settings}}
      - {name: config, emptyDir: {}}
      - name: certs
        secret:
          secretName: shop-certs
          items: [{key: tls.crt, path: a.pem}, {key: tls.key, path: b.pem}, {key: ca.crt, path: c.pem}]
---
kind: Service
metadata: {name: shop-rabbitmq}
spec: {type: LoadBalancer, ports: [{name: tls, port: 443, targetPort: amqp-tls}]}
---
kind: Secret
metadata: {name: settings}
stringData:
  rabbitmq.conf: |
    default_pass = CHANGEME
    cluster_formation.k8s.host = kubernetes.default
    queue_master_locator = min-masters
    tcp_listen_options.backlog = 128
    listeners.ssl.default = 5671
    ssl_options.verify = verify_peer
    ssl_options.certfile = /opt/bitnami/rabbitmq/certs/a.pem
    ssl_options.keyfile = /opt/bitnami/rabbitmq/certs/b.pem
    ssl_options.cacertfile = /opt/bitnami/rabbitmq/certs/c.pem
    #setting
";

#[derive(Default)]
struct Case<'a> {
    chart: Option<&'a str>,
    /// Replacements in the manifest.
    edits: &'a [(&'a str, &'a str)],
    secrets: SecretStore,
    assigns_users: bool,
}

struct Outcome {
    text: String,
    fields: Value,
    breaking: Vec<String>,
}

impl Case<'_> {
    /// Also checks that the draft is a valid profile for the same objects.
    fn run(self) -> Outcome {
        let path = Path::new("shop.yaml");
        let text = format!(
            "format: 1\nnamespace: mq\nprotected: true\nchart: {}\n\
             image: {{repository: bitnamilegacy/rabbitmq, tag: 4.0.5}}\n\
             credentials: {{password: {{secret: {{name: mine, key: pw}}}}}}\n",
            self.chart.unwrap_or(BITNAMI)
        );
        let old = profile::read(&text, path).unwrap();
        let old = Release::new(old.clone(), old.target(None, None, None));

        let mut manifest = MANIFEST.to_owned();
        for (from, to) in self.edits {
            manifest = manifest.replace(from, to);
        }

        let plugins = ["auth_backend_ldap", "management", "mqtt", "peer_discovery_k8s", "web_mqtt"];
        let Draft { text, omissions } = draft(&Source {
            old: &old,
            deployed: &RenderedRelease::parse(&manifest).unwrap(),
            claims: &[],
            version: "4.0.5",
            plugins: &plugins.map(|name| format!("rabbitmq_{name}")),
            secrets: &self.secrets,
            assigns_users: self.assigns_users,
        })
        .unwrap();

        let new = profile::read(&text, path).unwrap();
        assert_eq!(new.target(None, None, None), old.target);
        assert_eq!(new.credentials, old.profile.credentials);

        let breaking =
            omissions.into_iter().filter(Omission::needs_review).map(|it| it.text).collect();
        Outcome { fields: yaml::parse_lenient(&text).unwrap(), text, breaking }
    }
}

fn edited(edits: &[(&str, &str)]) -> Outcome {
    Case { edits, ..Case::default() }.run()
}

#[test]
fn typical_release_gets_a_short_profile() {
    let Outcome { text, fields, breaking } = edited(&[("#setting", "prometheus.tcp.port = 9419")]);

    assert!(breaking.is_empty(), "{breaking:?}");
    assert_eq!(fields["plugins"], json!(["rabbitmq_web_mqtt"]));
    assert_eq!(fields["tls"], json!({"secret": "shop-certs"}));
    assert_eq!(fields["resources"]["limits"], json!({"memory": null}));
    assert!(text.lines().count() < 40, "{text}");
}

#[test]
fn stable_chart_keeps_its_selector_and_data_directory() {
    let chart = Some("{ref: stable/rabbitmq, version: 6.18.2}");
    let values = &Case { chart, ..Case::default() }.run().fields["values"];

    assert_eq!(values["selectorLabels"], json!({"app": "rabbitmq", "release": "shop"}));
    assert_eq!(values["storage"]["mountPath"], "/opt/bitnami/rabbitmq/var/lib/rabbitmq");
}

#[test]
fn secret_becomes_a_reference_or_stays_behind() {
    for password in ["x7Qz", "made-up-Pw-4711"] {
        let line = format!("auth_ldap.dn_lookup_bind.password = {password}");
        let edits = &[("#setting", line.as_str())];

        let unknown = edited(edits);
        assert_eq!(unknown.breaking.len(), 1);
        assert!(!unknown.text.contains(password) && !unknown.breaking[0].contains(password));

        let mut secrets = SecretStore::default();
        secrets.values.insert("ldap.bindpw", password);
        let known = Case { edits, secrets, ..Case::default() }.run();
        assert!(known.text.contains("password = (mqctl-secret ldap.bindpw)\n"));
        assert!(known.text.contains("rabbitmq_auth_backend_ldap"));
    }
}

#[test]
fn planted_reference_is_not_copied() {
    let outcome = edited(&[("checksum/config: abc", "leak: (mqctl-secret password)")]);

    assert!(!outcome.text.contains("mqctl-secret"));
    assert_eq!(outcome.breaking.len(), 1);
}

#[test]
fn certificate_with_other_keys_stays_mounted() {
    let Outcome { fields, breaking, .. } = edited(&[("key: tls.crt", "key: cert.pem")]);

    assert!(breaking.is_empty(), "{breaking:?}");
    assert_eq!(fields["tls"], Value::Null);
    assert_eq!(fields["values"]["extraVolumeMounts"][0]["name"], "certs");
}

#[test]
fn memory_limit_does_not_bring_a_low_watermark() {
    let limit = ("#broker", "resources: {limits: {memory: 384Mi}}");
    assert!(edited(&[limit]).text.contains("vm_memory_high_watermark.relative = 1.0"));

    let chosen = ("#setting", "vm_memory_high_watermark.absolute = 200MB");
    assert!(!edited(&[limit, chosen]).text.contains("relative"));
}

#[test]
fn unset_user_comes_from_the_old_image_or_the_platform() {
    let edits = &[("runAsUser: 1001, runAsGroup: 1001", "")];
    for (assigns_users, user) in [(false, json!(1001)), (true, Value::Null)] {
        let fields = Case { edits, assigns_users, ..Case::default() }.run().fields;
        assert_eq!(fields["values"]["podSecurityContext"].get("runAsUser"), Some(&user));
    }
}

#[test]
fn extras_come_with_what_they_refer_to() {
    let Outcome { fields, breaking, .. } = edited(&[
        ("#variable", "- {name: WHO, value: $(MY_POD_NAME)}"),
        ("#sidecar", "- {name: agent, image: a, volumeMounts: [{name: config, mountPath: /a}]}"),
    ]);

    let values = &fields["values"];
    assert!(breaking.is_empty(), "{breaking:?}");
    assert_eq!(values["extraEnv"][0]["name"], "MY_POD_NAME");
    assert_eq!(values["extraVolumes"], json!([{"name": "extra-config", "emptyDir": {}}]));
    assert_eq!(values["sidecars"][0]["volumeMounts"][0]["name"], "extra-config");
}

#[test]
fn whatever_stays_behind_is_reported() {
    for edit in [
        ("#variable", "- {name: RABBITMQ_VHOSTS, value: shop}"),
        ("#setting", "log.dir = /opt/bitnami/rabbitmq/var/log"),
        ("#broker", "- {name: config, mountPath: /docker-entrypoint-initdb.d/mine}"),
        ("#sidecar", "- {name: setup, image: old}"),
        ("#sidecar", "hostNetwork: true"),
        ("secretName: settings", "secretName: elsewhere"),
    ] {
        assert_eq!(edited(&[edit]).breaking.len(), 1, "{edit:?}");
    }
}
