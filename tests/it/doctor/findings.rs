//! Recorded states with one change each, which the doctor must report only if it is a problem.

use mqctl::error::code::ErrorCode;
use mqctl::system::timestamp::Timestamp;
use serde_json::{Value, json};

use crate::fixtures::brokers::impaired_queues;
use crate::fixtures::recordings::{Scenario, recorded_scenario};

pub type Change = fn(&mut Scenario);

pub fn changed(name: &str, change: Change) -> Scenario {
    let mut scenario = recorded_scenario(name);
    change(&mut scenario);
    scenario
}

pub fn at(scenario: &Scenario, seconds: i64) -> String {
    scenario.now.plus(seconds).to_string()
}

/// The pod's container has been running for this many seconds and isn't ready.
pub fn boots(scenario: &mut Scenario, n: usize, seconds: i64) {
    let began = at(scenario, -seconds);
    scenario.silent(n);
    scenario.pod(n)["metadata"]["creationTimestamp"] = json!(began);
    let status = &mut scenario.pod(n)["status"]["containerStatuses"][0];
    status["ready"] = json!(false);
    status["state"] = json!({"running": {"startedAt": began}});
}

pub fn waits(scenario: &mut Scenario, n: usize, reason: &str, message: &str) {
    scenario.silent(n);
    let status = &mut scenario.pod(n)["status"]["containerStatuses"][0];
    status["ready"] = json!(false);
    status["state"] = json!({"waiting": {"reason": reason, "message": message}});
}

pub fn unscheduled(scenario: &mut Scenario, n: usize, words: &str, seconds: i64) {
    scenario.silent(n);
    let created = at(scenario, -seconds);
    let pod = scenario.pod(n);
    pod["metadata"]["creationTimestamp"] = json!(created);
    pod["status"] =
        json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": words}]});
}

/// The broker is waiting for its peers' tables, this many seconds after starting.
pub fn waits_for_tables(scenario: &mut Scenario, n: usize, seconds: i64, left: u32) {
    boots(scenario, n, seconds);
    let time = at(scenario, -2).replace('T', " ").replace('Z', ".000000+00:00");
    scenario.logs[n] = format!(
        "{time} [info] <0.1.0> Waiting for Mnesia tables for 30000 ms, {left} retries left"
    );
}

/// The kubelet kills the container after a failed probe.
pub fn killed(pod: &str, time: &str) -> Value {
    json!({"kind": "Event", "reason": "Killing", "lastTimestamp": time, "involvedObject": {"kind": "Pod", "name": pod},
        "message": "Container rabbitmq failed liveness probe, will be restarted"})
}

const NOT_INSTALLED: Change = |s| {
    s.objects.retain(|o| o["kind"] == "PersistentVolumeClaim");
    (0..3).for_each(|n| s.silent(n));
};

const TROUBLE: [(&str, &str, Change, &[ErrorCode]); 32] = [
    ("no StatefulSet", "healthy-mnesia", NOT_INSTALLED, &[ErrorCode::NotInstalled]),
    (
        "helm was killed",
        "healthy-mnesia",
        |s| s.release["status"] = json!("pending-upgrade"),
        &[ErrorCode::HelmPending],
    ),
    (
        "four nodes",
        "healthy-mnesia",
        |s| {
            s.object("StatefulSet", "rmq")["spec"]["replicas"] = json!(4);
        },
        &[ErrorCode::TwoNodes],
    ),
    (
        "scaled down by hand",
        "healthy-mnesia",
        |s| {
            s.object("StatefulSet", "rmq")["spec"]["replicas"] = json!(2);
        },
        &[ErrorCode::FewerNodes],
    ),
    (
        "the namespace ends",
        "healthy-mnesia",
        |s| {
            let ends = json!({"name": "rabbitmq", "deletionTimestamp": "2026-11-22T15:00:00Z"});
            s.objects.push(json!({"kind": "Namespace", "metadata": ends}));
        },
        &[ErrorCode::Namespace],
    ),
    (
        "a change that was not rolled",
        "healthy-mnesia",
        |s| {
            s.object("StatefulSet", "rmq")["status"]["updateRevision"] = json!("rmq-new");
            s.now = s.now.plus(600);
        },
        &[ErrorCode::ConfNotRolled],
    ),
    (
        "a quota refuses a pod",
        "healthy-mnesia",
        |s| {
            s.gone(2);
            s.objects.push(json!({"kind": "Event", "reason": "FailedCreate", "lastTimestamp": "2026-11-22T15:00:00Z",
            "message": "create Pod rmq-2 in StatefulSet rmq failed error: pods \"rmq-2\" is forbidden: exceeded quota: small"}));
        },
        &[ErrorCode::Admission],
    ),
    (
        "the headless Service is gone, and nodes run on",
        "healthy-mnesia",
        |s| s.without("Service", "rmq-headless"),
        &[ErrorCode::Dns],
    ),
    (
        "the headless Service is gone: who waits finds nobody",
        "mnesia-two-wait-for-the-third",
        |s| s.without("Service", "rmq-headless"),
        &[ErrorCode::Dns, ErrorCode::BootMnesia],
    ),
    (
        "the headless Service selects other pods: who waits finds nobody",
        "mnesia-two-wait-for-the-third",
        |s| s.object("Service", "rmq-headless")["spec"] = json!({"selector": {"app": "nobody"}}),
        &[ErrorCode::Dns, ErrorCode::BootMnesia],
    ),
    (
        "no volume",
        "healthy-mnesia",
        |s| {
            unscheduled(
                s,
                2,
                "0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims.",
                90,
            );
            s.object("PersistentVolumeClaim", "data-rmq-2")["status"]["phase"] = json!("Pending");
        },
        &[ErrorCode::PvcPending],
    ),
    (
        "no place",
        "healthy-mnesia",
        |s| unscheduled(s, 2, "0/3 nodes are available: 3 Insufficient memory.", 90),
        &[ErrorCode::Unschedulable],
    ),
    (
        "no volumes at all",
        "healthy-mnesia",
        |s| {
            s.object("StatefulSet", "rmq")["spec"]["volumeClaimTemplates"] = Value::Null;
        },
        &[ErrorCode::Ephemeral],
    ),
    (
        "no image",
        "healthy-mnesia",
        |s| waits(s, 2, "ImagePullBackOff", "not found"),
        &[ErrorCode::Img],
    ),
    (
        "no image for three pods",
        "healthy-mnesia",
        |s| (0..3).for_each(|n| waits(s, n, "ImagePullBackOff", "not found")),
        &[ErrorCode::Img],
    ),
    (
        "a withdrawn image in the cache",
        "healthy-mnesia",
        |s| {
            s.pod(0)["spec"]["containers"][0]["image"] = json!("docker.io/bitnami/rabbitmq:3.13.7");
        },
        &[ErrorCode::Img],
    ),
    (
        "a full volume ends the boot",
        "healthy-mnesia",
        |s| {
            boots(s, 2, 300);
            s.logs[2] =
                "[error] <0.234.0>     reason: {bad_return_value,{badmatch,{error,enospc}}}".into();
        },
        &[ErrorCode::DiskAlarm],
    ),
    (
        "a cookie file that others may read",
        "healthy-mnesia",
        |s| s.answers("@@ cookie-mode\n600", "@@ cookie-mode\n660"),
        &[ErrorCode::Cookie; 3],
    ),
    (
        "a cookie file that ends the node",
        "healthy-mnesia",
        |s| {
            boots(s, 2, 300);
            s.logs[2] =
                "Cookie file /var/lib/rabbitmq/.erlang.cookie must be accessible by owner only"
                    .into();
        },
        &[ErrorCode::Cookie],
    ),
    (
        "the next start reads another cookie",
        "healthy-mnesia",
        |s| {
            s.answers("\"cookieFile\":\"e7e67c3955e2", "\"cookieFile\":\"000000000000");
        },
        &[ErrorCode::Cookie],
    ),
    (
        "all wait for each other",
        "healthy-mnesia",
        |s| (0..3).for_each(|n| waits_for_tables(s, n, 130, 5)),
        &[ErrorCode::BootMnesia],
    ),
    (
        "one waits for a lost volume",
        "healthy-mnesia",
        |s| {
            (0..2).for_each(|n| waits_for_tables(s, n, 200, 3));
            s.probes[0] = recorded_scenario("healthy-mnesia").probes[0]
                .replace("\"running\":true", "\"running\":false");
            s.gone(2);
            s.without("PersistentVolumeClaim", "data-rmq-2");
        },
        &[ErrorCode::BootMnesia, ErrorCode::NotReady],
    ),
    (
        "Khepri, all wait",
        "healthy-khepri",
        |s| {
            let probes = s.probes.clone();
            for (n, probe) in probes.iter().enumerate() {
                boots(s, n, 200);
                s.probes[n] = probe.replace("\"running\":true", "\"running\":false");
                s.logs[n] =
                    "2026-11-22 15:00:00.0+00:00 [info] <0.1.0> starting Ra system: coordination in directory: /x"
                        .into();
            }
        },
        &[ErrorCode::KhepriLeader],
    ),
    (
        "names that cannot be found",
        "healthy-mnesia",
        |s| {
            boots(s, 2, 300);
            s.pod(2)["status"]["containerStatuses"][0]["restartCount"] = json!(5);
            s.logs[2] = "ERROR: epmd error for host rmq-0.rmq-headless.rabbitmq.svc.cluster.local: nxdomain (non-existing domain)".into();
        },
        &[ErrorCode::Dns],
    ),
    (
        "force boot left on",
        "healthy-mnesia",
        |s| {
            s.probes[1] = s.probes[1].replace("@@ clean", "1795358244 force_load\n@@ clean");
        },
        &[ErrorCode::ForcebootOn],
    ),
    (
        "a probe that kills",
        "healthy-mnesia",
        |s| {
            boots(s, 2, 40);
            s.pod(2)["spec"]["containers"][0]["livenessProbe"] = json!({"periodSeconds": 30});
            let status = &mut s.pod(2)["status"]["containerStatuses"][0];
            status["restartCount"] = json!(4);
            status["lastState"] = json!({"terminated": {"exitCode": 0, "reason": "Completed",
            "startedAt": "2026-11-22T15:00:00Z", "finishedAt": "2026-11-22T15:03:00Z"}});
            s.objects.push(killed("rmq-2", "2026-11-22T15:02:40Z"));
        },
        &[ErrorCode::ProbeKill],
    ),
    (
        "two clusters",
        "healthy-mnesia",
        |s| {
            let node =
                |n: u32| format!("\"rabbit@rmq-{n}.rmq-headless.rabbitmq.svc.cluster.local\"");
            let all = [node(0), node(1), node(2)].join(",");
            s.probes[2] = s.probes[2].replace(&all, &node(2));
        },
        &[ErrorCode::Split],
    ),
    (
        "members that do not see each other",
        "healthy-mnesia",
        |s| {
            let node =
                |n: u32| format!("\"rabbit@rmq-{n}.rmq-headless.rabbitmq.svc.cluster.local\"");
            let up = |nodes: &[u32]| {
                format!("\"up\":[{}]", nodes.iter().map(|n| node(*n)).collect::<Vec<_>>().join(","))
            };
            for (n, seen) in [(0, [0, 1]), (2, [1, 2])] {
                let answer = s.probes[n].replace(&up(&[0, 1, 2]), &up(&seen));
                assert_ne!(answer, s.probes[n]);
                s.probes[n] = answer;
            }
        },
        &[ErrorCode::Partition],
    ),
    (
        "killed for want of memory",
        "healthy-mnesia",
        |s| {
            let at = at(s, -300);
            let status = &mut s.pod(0)["status"]["containerStatuses"][0];
            status["restartCount"] = json!(1);
            status["lastState"] =
                json!({"terminated": {"reason": "OOMKilled", "exitCode": 137, "finishedAt": at}});
        },
        &[ErrorCode::Mem],
    ),
    (
        "a broker that counts on the machine's memory",
        "healthy-mnesia",
        |s| {
            s.probes[0] =
                s.probes[0].replace("\"memoryLimit\":429496729", "\"memoryLimit\":8589934592");
        },
        &[ErrorCode::Mem],
    ),
    (
        "no member knows a leader",
        "healthy-mnesia",
        |s| s.queues(&impaired_queues("rmq", &[0, 1, 2], &[("qq", "quorum", &[0, 1, 2])])),
        &[ErrorCode::QqLeaderless],
    ),
    (
        "a queue of a node that runs is down",
        "healthy-mnesia",
        |s| {
            s.queues(&impaired_queues("rmq", &[0, 1, 2], &[("cq2", "classic", &[2])]));
        },
        &[ErrorCode::StoppedQ],
    ),
];

#[test]
fn each_rule_finds_only_its_own_problem() {
    for (what, base, change, codes) in TROUBLE {
        let scenario = changed(base, change);
        assert_eq!(scenario.codes(), codes, "{what}\n{}", scenario.page());
    }
}

#[test]
fn recorded_states_cover_the_other_codes() {
    let recorded: Vec<ErrorCode> = [
        "empty-broker-beside-the-cluster",
        "metadata-taken-away-by-a-refused-step",
        "replaced-node-is-still-a-member",
        "hung-commands-had-it-killed",
        "memory-and-disk-alarms",
        "password-differs-from-the-volumes",
        "refused-feature-flags",
    ]
    .into_iter()
    .flat_map(|name| recorded_scenario(name).codes())
    .collect();
    for code in [
        ErrorCode::EmptyBroker,
        ErrorCode::MetadataLost,
        ErrorCode::Inconsistent,
        ErrorCode::CliHung,
        ErrorCode::DiskAlarm,
        ErrorCode::CredPvc,
        ErrorCode::VersionStep,
    ] {
        assert!(recorded.contains(&code), "{code}");
    }
}

#[test]
fn lost_metadata_explains_the_crash_of_the_upgraded_broker() {
    let mut scenario = recorded_scenario("metadata-taken-away-by-a-refused-step");
    waits(&mut scenario, 2, "CrashLoopBackOff", "");
    scenario.logs[2] = "\
        2026-11-22 14:50:29.766143+00:00 [error] <0.566.0> Feature flags: `amqp_filter_set_bug`: unsupported; aborting\n\
        2026-11-22 14:50:29.776310+00:00 [error] <0.209.0> Error during startup: {error,unsupported}\n".into();

    assert_eq!(scenario.codes(), [ErrorCode::MetadataLost], "{}", scenario.page());
}

#[test]
fn warns_about_an_unavailable_image_of_running_brokers() {
    let image = |s: &mut Scenario, n: usize| {
        s.pod(n)["spec"]["containers"][0]["image"] = json!("docker.io/bitnami/rabbitmq:3.13.7");
    };
    let mut cached = recorded_scenario("healthy-mnesia");
    image(&mut cached, 0);
    assert!(cached.page().contains(" --chart builtin"), "{}", cached.page());
    let mut gone = recorded_scenario("healthy-mnesia");
    for n in 0..3 {
        image(&mut gone, n);
        waits(&mut gone, n, "ImagePullBackOff", "Back-off pulling image");
    }
    assert!(
        !gone.page().contains("mqctl migrate")
            && gone.page().contains("{repository: docker.io/bitnamilegacy/rabbitmq}"),
        "{}",
        gone.page()
    );
}

#[test]
fn a_frozen_image_is_only_advice() {
    let mut scenario = recorded_scenario("healthy-mnesia");
    for n in 0..3 {
        scenario.pod(n)["spec"]["containers"][0]["image"] = json!("bitnamilegacy/rabbitmq:4.0.5");
    }

    let page = scenario.page();
    assert!(page.contains("i IMG") && page.contains("migrate rmq --chart builtin"), "{page}");
    assert!(scenario.codes().is_empty(), "{page}");
}

/// The first pod of an `OrderedReady` StatefulSet started waiting two seconds ago.
fn first_seconds_of_the_wait(store: &str, probe: &str) -> Scenario {
    let (recording, message) = match store {
        "Mnesia" => (
            "mnesia-orderedready-deadlock",
            "Waiting for Mnesia tables for 30000 ms, 9 retries left",
        ),
        _ => ("khepri-orderedready-alone", "starting Ra system: coordination in directory: /x"),
    };
    let mut scenario = recorded_scenario(recording);
    let answer = scenario.probes[0].clone();
    boots(&mut scenario, 0, 8);
    scenario.probes[0] = answer;

    let time = at(&scenario, -2).replace('T', " ").replace('Z', ".000000+00:00");
    scenario.logs[0] = format!("{time} [info] <0.1.0> {message}");
    scenario.pod(0)["spec"]["containers"][0]["readinessProbe"] =
        json!({"exec": {"command": ["rabbitmq-diagnostics", probe]}});
    scenario
}

#[test]
fn names_the_deadlock_of_ordered_pods_at_once() {
    for (store, code) in [("Mnesia", ErrorCode::BootMnesia), ("Khepri", ErrorCode::KhepriLeader)] {
        let deadlock = first_seconds_of_the_wait(store, "check_running");
        assert_eq!(deadlock.codes().first(), Some(&code), "{}", deadlock.page());

        // This probe succeeds while the broker waits, so Kubernetes creates the other pods.
        let ready_early = first_seconds_of_the_wait(store, "ping");
        assert!(!ready_early.codes().contains(&code), "{}", ready_early.page());
    }

    let mut stopped_last = first_seconds_of_the_wait("Mnesia", "check_running");
    stopped_last.answers(r#""downs":[]"#, r#""downs":["rabbit@rmq-1","rabbit@rmq-2"]"#);
    assert!(!stopped_last.codes().contains(&ErrorCode::BootMnesia), "{}", stopped_last.page());
}

#[test]
fn prints_the_domain_of_the_cluster_if_the_names_have_another() {
    let search = "search rabbitmq.svc.corp.test svc.corp.test corp.test\n";
    let mut scenario = recorded_scenario("healthy-mnesia");
    boots(&mut scenario, 2, 10);
    scenario.logs[2] =
        "ERROR: epmd error for host rmq-2.rmq-headless.rabbitmq.svc.cluster.local: nxdomain".into();
    assert_eq!(scenario.codes(), [], "the domain is unknown, and the pod is young");

    let mut probed = recorded_scenario("healthy-mnesia");
    probed.answers("@@ vms", &format!("@@ resolver\n{search}\n@@ vms"));
    boots(&mut probed, 2, 10);
    probed.logs[2].clone_from(&scenario.logs[2]);
    scenario.pod(2)["status"]["initContainerStatuses"] = json!([{"name": "start-gate", "state": {"terminated": {"exitCode": 0, "message": search}}}]);

    for page in [scenario.page(), probed.page()] {
        assert!(page.contains("fix:   values: {clusterDomain: corp.test}  "), "{page}");
    }
}

#[test]
fn blames_a_wrong_domain_if_it_hides_the_data_from_the_start_gate() {
    for (domain, expected) in
        [("corp.test", ErrorCode::Dns), ("cluster.local", ErrorCode::OtherData)]
    {
        let mut scenario = recorded_scenario("healthy-mnesia");
        waits(&mut scenario, 2, "CrashLoopBackOff", "");
        scenario.logs[2] = "start-gate: refusing to start empty, because the volume has another \
            database in /data/rabbit@rmq-2.old.rabbitmq.svc.cluster.local"
            .into();

        let pod = scenario.pod(2);
        let name = format!("rabbit@$(POD).peers.rabbitmq.svc.{domain}");
        pod["spec"]["containers"][0]["env"] = json!([{"name": "RABBITMQ_NODENAME", "value": name}]);
        let gate = json!({"exitCode": 0, "message": "search svc.cluster.local cluster.local"});
        pod["status"]["initContainerStatuses"] =
            json!([{"name": "start-gate", "state": {"terminated": gate}}]);

        assert_eq!(scenario.codes(), [expected], "{}", scenario.page());
    }
}

#[test]
fn accepts_a_log_of_a_crashed_broker_without_a_last_line_break() {
    let mut scenario = recorded_scenario("healthy-mnesia");
    waits(&mut scenario, 2, "CrashLoopBackOff", "");
    let world = scenario.world();
    world.write(
        "cluster/log.rmq-2",
        "[pod/rmq-2/rabbitmq] Crash dump is being written to: erl_crash.dump...",
    );

    let report = world.run(&["doctor", "rmq", "-o", "json"]).json();
    assert_eq!(report["failedReads"], json!([]));
}

#[test]
fn mentions_a_series_that_is_out_of_support() {
    let mut scenario = recorded_scenario("healthy-mnesia");
    assert!(scenario.page().contains("Community support for RabbitMQ 4.0 ended in April 2025"));

    scenario.now = Timestamp::read("2026-11-30T23:59:00Z").unwrap();
    scenario.answers("4.0.5", "4.3.6");
    assert!(!scenario.page().contains("Community support"));

    scenario.now.0 += 60;
    assert!(scenario.page().contains("RabbitMQ 4.3 ended in November 2026"));

    scenario.answers("4.3.6", "4.4.1");
    assert!(!scenario.page().contains("Community support"));
}

#[test]
fn recognizes_a_broker_that_is_too_old_for_the_operators_startup_probe() {
    for (version, is_too_old) in [("4.2.3", true), ("4.2.4", false)] {
        let mut scenario = recorded_scenario("healthy-mnesia");
        scenario.answers("4.0.5", version);
        scenario.pod(2)["status"]["containerStatuses"][0]["ready"] = json!(false);
        let pod = &mut scenario.object("StatefulSet", "rmq")["spec"]["template"]["spec"];
        let path = "/api/health/checks/reached-target-cluster-size";
        pod["containers"] =
            json!([{"name": "rabbitmq", "startupProbe": {"httpGet": {"path": path}}}]);

        let mut snapshot = scenario.picture();
        snapshot.target.has_operator = true;
        let findings = mqctl::diagnosis::doctor::rules::findings(&snapshot);
        let mut fixes = findings.iter().map(|(_, finding)| finding.fix.to_string());
        assert_eq!(fixes.any(|fix| fix.contains("legacy-startup-probe=true")), is_too_old);
    }
}
