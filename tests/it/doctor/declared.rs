//! `doctor` compares what a release declares with what its brokers have.

use mqctl::error::code::ErrorCode;
use serde_json::{Value, json};

use super::findings::{boots, waits};
use crate::fixtures::recordings::{Scenario, recorded_scenario};

const NXDOMAIN: &str = r#"2026-11-22 15:00:00.000000+00:00 [error] <0.1.0> Failed to fetch a list of nodes from Kubernetes API: {failed_connect,[{to_address,{"kubernetes.default",443}},{inet,[inet],nxdomain}]}"#;

/// A healthy release whose brokers also report these facts.
fn reporting(facts: &Value) -> Scenario {
    let mut scenario = recorded_scenario("healthy-khepri");
    for (key, value) in facts.as_object().unwrap() {
        scenario.answers("asked {", &format!("asked {{\"{key}\":{value},"));
    }
    scenario
}

fn listening() -> Scenario {
    let open = json!([{"port": 5672, "protocol": "amqp"}, {"port": 8080, "protocol": "http"}]);
    reporting(&json!({"listeners": {"open": open, "pathPrefix": "/mq"}, "applications": []}))
}

#[track_caller]
fn assert_reports(scenario: &Scenario, codes: &[ErrorCode], words: &str) {
    let page = scenario.page();
    assert_eq!(scenario.codes(), codes, "{page}");
    assert!(page.contains(words), "{page}");
}

#[test]
fn a_missing_user_is_not_a_wrong_password() {
    for (count, words) in [(0, "has no users"), (2, "`user` doesn't exist")] {
        let mut scenario = reporting(&json!({"accounts": {
            "count": count,
            "declared": {"name": "user", "exists": false, "hasPermissions": false},
            "nobodyHasPermissions": count == 0,
            "importsDefinitions": true,
        }}));
        scenario.answers("\"login\":true", "\"login\":false");
        assert_reports(&scenario, &[ErrorCode::MissingUser], words);
    }
}

#[test]
fn reports_a_plugin_that_is_not_running() {
    for (source, codes) in [("inFile", &[ErrorCode::MissingPlugin][..]), ("inEnvironment", &[])] {
        let facts = json!({
            "declaredPlugins": {source: ["rabbitmq_mqtt", "rabbitmq_shovel"]},
            "applications": ["rabbitmq_shovel"],
        });
        assert_reports(&reporting(&facts), codes, "`rabbitmq_mqtt`");
    }
}

#[test]
fn says_whether_the_image_has_a_plugin() {
    for (plugin, words) in [
        ("rabbitmq_mqtt", "the image has the plugin `rabbitmq_mqtt`"),
        ("rabbitmq_mqt", "no plugin `rabbitmq_mqt`; the closest is `rabbitmq_mqtt`"),
    ] {
        let facts = json!({
            "declaredPlugins": {"inFile": [plugin]},
            "applications": [],
            "names": {"plugins": ["rabbitmq_mqtt"]},
        });
        assert_reports(&reporting(&facts), &[ErrorCode::MissingPlugin], words);
    }
}

#[test]
fn compares_probes_with_listeners() {
    let probed = |request: Value| {
        let mut scenario = listening();
        scenario.pod(0)["spec"]["containers"][0]["livenessProbe"]["httpGet"] = request;
        scenario
    };

    for (request, words) in [
        (json!({"port": 15672}), "doesn't listen there"),
        (json!({"port": "stats"}), "no port with that name"),
        (json!({"port": 5672}), "speaks amqp"),
        (json!({"port": 8080, "scheme": "HTTPS"}), "doesn't use TLS"),
        (json!({"port": 8080, "path": "/api/overview"}), "moves the API to /mq/api"),
    ] {
        assert!(probed(request).page().contains(words), "{words}");
    }

    let correct = probed(json!({"port": 8080, "path": "/mq/api/overview"}));
    assert!(!correct.codes().contains(&ErrorCode::PortMismatch));
}

#[test]
fn tells_a_misrouted_service_port_from_a_leftover() {
    let publishing = |port: u16| {
        let mut scenario = listening();
        scenario.pod(0)["metadata"]["labels"]["role"] = json!("broker");
        scenario.object("Service", "rmq")["spec"] =
            json!({"selector": {"role": "broker"}, "ports": [{"port": 5672}, {"port": port}]});
        scenario
    };

    assert_reports(&publishing(15672), &[ErrorCode::PortMismatch], r#""targetPort":8080"#);
    assert_eq!(publishing(1883).codes(), []);
    for port in [4369, 5671] {
        assert!(!publishing(port).page().contains("PORT-MISMATCH"), "{port}");
    }
}

#[test]
fn an_unresolved_host_matters_only_if_it_is_used() {
    for (backend, codes) in [("ldap", &[ErrorCode::Dns][..]), ("internal", &[])] {
        let backends = [format!("rabbit_auth_backend_{backend}")];
        let mut scenario = reporting(&json!({"authBackends": backends}));
        let names = "@@ names\nkubernetes.default.svc cluster 0\nldap.corp auth_ldap.servers.1 2";
        scenario.answers("@@ end", &format!("{names}\n@@ end"));
        assert_reports(&scenario, codes, "ldap.corp, which is set in `auth_ldap.servers.1`");
    }
}

#[test]
fn the_hostname_of_a_removed_broker_need_not_resolve() {
    for (host, is_reported) in [("rmq-3.rmq-headless", false), ("other-3.rmq-headless", true)] {
        let mut scenario = recorded_scenario("healthy-khepri");
        let lookup = format!("{host} cluster_formation.classic_config.nodes.4 2");
        scenario.answers(
            "@@ end",
            &format!("@@ names\nkubernetes.default.svc cluster 0\n{lookup}\n@@ end"),
        );

        let page = scenario.page();
        assert_eq!(page.contains("cannot resolve"), is_reported, "{page}");
    }
}

#[test]
fn finds_broken_dns_at_any_moment_of_a_crash_loop() {
    let mut booting = recorded_scenario("healthy-khepri");
    boots(&mut booting, 2, 20);
    booting.probes[2] = "@@ names\nkubernetes.default.svc cluster 2\n\
        kubernetes.default cluster_formation.k8s.host 2\n@@ end\n"
        .into();

    let mut crashed = recorded_scenario("healthy-khepri");
    waits(&mut crashed, 2, "CrashLoopBackOff", "");

    for mut scenario in [booting, crashed] {
        scenario.logs[2] = NXDOMAIN.into();
        scenario.pod(2)["spec"]["dnsPolicy"] = json!("None");

        let page = scenario.page();
        for words in ["× DNS", "rmq-2 cannot resolve kubernetes.default", "dnsPolicy is None"] {
            assert!(page.contains(words), "{page}");
        }
    }
}

const TIMED_OUT: &str = "@@ names\nkubernetes.default.svc cluster 124\nkubernetes.default cluster_formation.k8s.host 124\n@@ end";

#[test]
fn a_lookup_that_times_out_is_not_checked() {
    let mut healthy = recorded_scenario("healthy-khepri");
    healthy.answers("@@ end", TIMED_OUT);
    assert_reports(&healthy, &[], "not checked: container start (a DNS lookup timed out");
    assert!(!healthy.page().contains("DNS  "), "{}", healthy.page());

    let mut deadlock = recorded_scenario("mnesia-orderedready-deadlock");
    let codes = deadlock.codes();
    deadlock.answers("@@ end", TIMED_OUT);
    assert_reports(&deadlock, &codes, "× BOOT-MNESIA");
}

#[test]
fn a_lookup_that_times_out_does_not_hide_the_brokers_own_failure() {
    let mut scenario = recorded_scenario("healthy-khepri");
    boots(&mut scenario, 2, 20);
    scenario.probes[2] = TIMED_OUT.replace("cluster 124", "cluster 0");
    scenario.logs[2] = NXDOMAIN.into();
    assert!(scenario.page().contains("according to its log"), "{}", scenario.page());
}

#[test]
fn a_restart_does_not_excuse_an_unresolved_name() {
    for restarts in [0, 3] {
        let mut scenario = recorded_scenario("healthy-khepri");
        boots(&mut scenario, 2, 5);
        scenario.pod(2)["metadata"]["creationTimestamp"] = json!("2020-01-01T00:00:00Z");
        scenario.pod(2)["status"]["containerStatuses"][0]["restartCount"] = json!(restarts);
        scenario.probes[2] = "@@ names\nrmq-2.rmq-headless own 2\n@@ end\n".into();

        let page = scenario.page();
        assert_eq!(page.contains("rmq-2 cannot resolve"), restarts > 0, "{page}");
    }
}

/// Bitnami's image discards the log of its first boot.
#[test]
fn explains_a_silent_boot_from_the_state_of_the_pod() {
    let cases = [
        ("@@ unwritable\n/data has owner 0:0", "× NOT-READY  rmq-2 cannot write"),
        (
            "@@ names\nkubernetes.default.svc cluster 2\napi cluster_formation.k8s.host 2",
            "× DNS  rmq-2 cannot resolve",
        ),
    ];
    for (section, finding) in cases {
        let mut scenario = recorded_scenario("healthy-khepri");
        boots(&mut scenario, 2, 20);
        scenario.logs[2].clear();
        scenario.probes[2] = format!("{section}\n@@ vms\n201 7\n200 8\n@@ end\n");

        let page = scenario.page();
        assert!(page.contains(finding) && !page.contains("CLI-HUNG"), "{page}");
    }
}
