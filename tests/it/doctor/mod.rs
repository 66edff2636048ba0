//! `mqctl doctor` and its output for users, programs and pipelines.

mod alarms;
mod blank_volume;
mod causes;
mod client_path;
mod declared;
mod drain;
mod failed_reads;
mod failing_now;
mod findings;
mod force_boot_leftovers;
mod forged_logs;
mod guesses;
mod healthy;
mod khepri_migration;
mod known_messages;
mod large_cluster;
mod lasting_fixes;
mod latent_problems;
mod log_files;
mod nodes;
mod one_verdict;
mod remedies;
mod scenarios;
mod symptoms;
mod unknown_failures;

use insta::assert_snapshot;
use mqctl::diagnosis::doctor::rules::RULES;
use serde_json::Value;

use crate::fixtures::brokers::doctor_probe;
use crate::fixtures::cluster::now_as_rfc3339;
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::outages::one_pod_without_image;
use crate::fixtures::releases::healthy_release;
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

#[test]
fn needs_two_processes_and_one_per_pod() {
    let run = healthy_release().run(&DOCTOR).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(abbreviate(&run), @r"
    $ mqctl doctor prodmq   [exit 0]
    stdout | test / rabbitmq / prodmq     healthy · 3 of 3 brokers running
    stdout | 
    stdout | ✓ All checks passed
    stdout | Community support for RabbitMQ 4.3 ended in November 2026
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- timeout -k 2 50 sh -s
      < (the probe)
    3. reads kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- timeout -k 2 50 sh -s
      < (the probe)
    4. reads kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s
      < (the probe)
    ");
}

#[test]
fn reads_the_previous_log_only_of_a_pod_that_is_not_ready() {
    let restarted = |ready: bool| {
        let world = healthy_release();
        let mut status = objects::running(ready);
        status["containerStatuses"][0]["restartCount"] = 3.into();
        world.object("pod.prodmq-1", &objects::pod("prodmq-1", &status));
        world.run(&DOCTOR)
    };
    let reads_previous_log = |run: Transcript| {
        run.calls.iter().any(|call| call.args.iter().any(|arg| arg == "--previous"))
    };
    assert!(!reads_previous_log(restarted(true).assert_exit(0)));
    assert!(reads_previous_log(restarted(false)));
}

#[test]
fn reads_the_log_of_a_container_that_ends_during_the_check() {
    let world = healthy_release();
    let mut status = objects::running(false);
    status["containerStatuses"][0]["state"]["running"]["startedAt"] = now_as_rfc3339().into();
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &status));
    world.write("cluster/probe.prodmq-1", &doctor_probe("prodmq-1", false));
    world.write("cluster/log.prodmq-1", "");
    let run = world.run(&DOCTOR).assert_exit(4);
    assert!(run.stdout.contains("Next: mqctl doctor prodmq --wait"), "{run}");
    world.write(
        "cluster/previous.prodmq-1",
        "[pod/prodmq-1/rabbitmq] exit:timeout_waiting_for_leader\n",
    );
    let run = world.run(&DOCTOR).assert_exit(4);
    assert!(run.stdout.contains("KHEPRI-LEADER"), "{run}");
}

#[test]
fn counts_the_checks_only_in_json() {
    let world = healthy_release();
    let page = world.run(&DOCTOR).assert_exit(0).stdout;

    assert!(page.contains("✓ All checks passed"), "{page}");

    let json = world.run(&[&DOCTOR[..], &["-o", "json"]].concat()).json();
    assert_eq!(json["checks"], RULES.len());
}

#[test]
fn shows_the_cause_and_its_consequences() {
    let run = one_pod_without_image().run(&DOCTOR).assert_exit(4);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r#"
    $ mqctl doctor prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy · 1 error · 2 of 3 brokers running

      × IMG  prodmq-2 cannot pull its image rabbitmq:4.3.8-management
          cannot pull image: ImagePullBackOff: Back-off pulling image "rabbitmq:9.9.9"
          log: Server startup complete
          leads to: QQ-LEADERLESS 1 quorum queue has no leader
          fix:   correct the image name and tag
          then:  mqctl upgrade prodmq
          risk:  the brokers restart one at a time, so clients have to reconnect and transient messages are lost
          see:   mqctl explain IMG
    "#);
}

/// The peers are running, but the broker is waiting for them because it can't resolve their names.
fn without_names() -> World {
    let world = healthy_release();
    let address = |pod: &str, ready: bool| {
        let mut status = objects::running(ready);
        status["podIP"] = format!("10.42.0.{}", &pod[7..]).into();
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &status));
    };
    PODS.iter().for_each(|pod| address(pod, *pod != "prodmq-2"));
    let mut service =
        serde_json::json!({"kind": "Service", "metadata": {"name": "prodmq-headless"}});
    service["spec"] = serde_json::json!({"clusterIP": "None", "publishNotReadyAddresses": true});
    world.object("service.prodmq-headless", &service);
    let host = |pod: &str| format!("{pod}.prodmq-headless.rabbitmq.svc.cluster.local");
    let names =
        format!("@@ names\n{} peer 2\n{} peer 2\n\n@@ end", host("prodmq-0"), host("prodmq-3"));
    world.write(
        "cluster/probe.prodmq-2",
        &doctor_probe("prodmq-2", false).replace("@@ end", &names),
    );
    world
}

#[test]
fn reports_a_peer_whose_name_does_not_resolve() {
    let run = without_names().run(&DOCTOR).assert_exit(4);
    assert_snapshot!(run.output(), @"
    $ mqctl doctor prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy · 1 error · 2 of 3 brokers running

      × DNS  prodmq-2 cannot resolve other brokers' hostnames
          prodmq-2 cannot resolve prodmq-0, whose pod IP is 10.42.0.0
          log: Server startup complete
          possible causes:
            - the DNS server is down
            - a NetworkPolicy blocks port 53
          fix:   kubectl --context test --namespace rabbitmq get networkpolicies && kubectl --context test --namespace kube-system get pods --selector k8s-app=kube-dns --output wide
          risk:  none; the brokers will recover on their own once DNS works again
          see:   mqctl explain DNS
    ");
}

#[test]
fn a_peer_that_is_stopping_need_not_resolve() {
    let world = without_names();
    let text = std::fs::read_to_string(world.path("cluster/pod.prodmq-0")).unwrap();
    let mut pod: Value = serde_json::from_str(&text).unwrap();
    pod["metadata"]["deletionTimestamp"] = "2100-01-01T00:00:00Z".into();
    world.object("pod.prodmq-0", &pod);

    let run = world.run(&DOCTOR).assert_exit(4);
    assert!(!run.stdout.contains("cannot resolve"), "{run}");
}

#[test]
fn prints_findings_as_json() {
    let json =
        one_pod_without_image().run(&[&DOCTOR[..], &["-o", "json"]].concat()).assert_exit(4).json();
    assert_eq!((&json["kind"], &json["healthy"]), (&"Findings".into(), &false.into()));
    assert_snapshot!(serde_json::to_string_pretty(&json["findings"]).unwrap(), @r#"
    [
      {
        "code": "IMG",
        "consequences": [
          {
            "code": "QQ-LEADERLESS",
            "evidence": [
              "`orders`: 1 of 2 members online; broker down: prodmq-2"
            ],
            "fix": "mqctl status prodmq   # shows which brokers need to come back",
            "forecast": false,
            "message": "1 quorum queue has no leader",
            "notes": [
              "shows which brokers need to come back"
            ],
            "risk": "none; but deleting an affected queue loses its messages",
            "severity": "error",
            "steps": [
              {
                "command": "mqctl status prodmq"
              }
            ],
            "subjects": [
              "orders"
            ]
          }
        ],
        "evidence": [
          "cannot pull image: ImagePullBackOff: Back-off pulling image \"rabbitmq:9.9.9\"",
          "log: Server startup complete"
        ],
        "failingNow": true,
        "fix": "correct the image name and tag, then: mqctl upgrade prodmq",
        "forecast": false,
        "layer": "image",
        "message": "prodmq-2 cannot pull its image rabbitmq:4.3.8-management",
        "risk": "the brokers restart one at a time, so clients have to reconnect and transient messages are lost",
        "severity": "error",
        "steps": [
          {
            "manual": "correct the image name and tag"
          },
          {
            "command": "mqctl upgrade prodmq"
          }
        ],
        "subjects": [
          "prodmq-2"
        ]
      }
    ]
    "#);
}

#[test]
fn prints_findings_for_a_pipeline() {
    let run = one_pod_without_image().run_with(("GITHUB_ACTIONS", "true"), &DOCTOR).assert_exit(4);
    assert_snapshot!(run.stderr, @"::error title=IMG::prodmq-2 cannot pull its image rabbitmq:4.3.8-management; fix: correct the image name and tag, then: mqctl upgrade prodmq");
}

#[test]
fn hides_codes_that_were_not_requested() {
    let world = one_pod_without_image();
    world.run(&[&DOCTOR[..], &["--only", "SPLIT"]].concat()).assert_exit(0);
    let run = world.run(&[&DOCTOR[..], &["--suppress", "IMG"]].concat()).assert_exit(4);
    assert!(run.stdout.contains("× QQ-LEADERLESS") && !run.stdout.contains("IMG"), "{run}");
    let run = world.run(&[&DOCTOR[..], &["--only", "NONSENSE"]].concat()).assert_exit(64);
    run.assert_unchanged();
}

#[test]
fn says_that_findings_are_hidden() {
    let world = one_pod_without_image();
    for filter in [["--suppress", "IMG"], ["--only", "SPLIT"]] {
        let run = world.run(&[&DOCTOR[..], &filter].concat());
        assert!(run.stdout.contains(" hidden\n"), "{run}");
        assert!(!run.stdout.contains(" healthy"), "{run}");
    }
}

#[test]
fn warnings_fail_only_with_strict() {
    let world = healthy_release();
    world.profile("prodmq", &format!("{PROFILE}backup: {{repository: /backups}}\n"));
    let text = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    let mut set: Value = serde_json::from_str(&text).unwrap();
    set["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
    world.object("statefulset.prodmq", &set);

    let run = world.run(&DOCTOR).assert_exit(0);
    assert!(run.stdout.contains("‼ BACKUP"), "{run}");
    world.run(&[&DOCTOR[..], &["--detailed-exitcode"]].concat()).assert_exit(2);
    world.run(&[&DOCTOR[..], &["--fail-on", "warning"]].concat()).assert_exit(4);
}

#[test]
fn stops_waiting_at_the_timeout_or_when_healthy() {
    healthy_release().run(&[&DOCTOR[..], &["--wait"]].concat()).assert_exit(0);
    let run = one_pod_without_image()
        .run(&[&DOCTOR[..], &["--wait", "--timeout", "1s"]].concat())
        .assert_exit(4);
    assert!(run.stdout.contains("× IMG"), "{run}");
    assert_eq!(run.stderr.matches("Waiting for up to 1s: ").count(), 1, "{run}");
}

#[test]
fn shows_no_secrets() {
    let world = healthy_release();
    world.write(
        "cluster/log.prodmq-0",
        &format!("[pod/prodmq-0/rabbitmq] cookie {COOKIE}, password {PASSWORD}\n"),
    );
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));
    world.write("cluster/probe.prodmq-0", "");
    let run = world.run(&[&DOCTOR[..], &["-vv", "--timeout", "5s"]].concat());
    assert!(run.stdout.contains("cookie (Erlang cookie), password (password)"), "{run}");
    for text in
        [&run.stdout, &run.stderr, &run.calls.iter().map(|call| call.args.join(" ")).collect()]
    {
        for canary in [COOKIE, PASSWORD, &objects::base64(COOKIE), &objects::base64(PASSWORD)] {
            assert!(!text.contains(canary), "{text}");
        }
    }
}

#[test]
fn reports_a_missing_release() {
    let run = World::with_secrets().run(&DOCTOR).assert_exit(4);
    run.assert_unchanged();
    assert!(run.stdout.contains("× NOT-INSTALLED  the release is not installed"), "{run}");
}

#[test]
fn reports_an_unreachable_cluster() {
    let world = healthy_release();
    world.respond("kubectl * get *", 1, "", "Unable to connect to the server: i/o timeout");
    let run = world.run(&DOCTOR).assert_exit(69);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the state of `prodmq` is unknown: `kubectl get`: unable to connect to the server: i/o timeout
    hint: kubectl --context test cluster-info
          # checks whether the API server responds
    see: mqctl explain UNREACHABLE
    ");
    world.profile("prodmq", &format!("{PROFILE}context: prod-eu1\n"));
    world.run(&[&DOCTOR[..], &["--context", "test"]].concat()).assert_exit(78).assert_unchanged();
}
