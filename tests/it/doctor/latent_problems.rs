//! Problems in a running release that affect later operations: its Helm record, the next stop, and
//! pending deletions.

use insta::assert_snapshot;
use mqctl::error::code::ErrorCode;
use serde_json::{Value, json};

use crate::doctor::findings::{Change, at, boots, changed};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::charts::{with_removed_api, without_removed_apis};
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::recordings::Scenario;
use crate::harness::objects;

/// Returns a probe that succeeds only after the broker has started.
fn check(seconds: u32) -> Value {
    let command = ["rabbitmq-diagnostics", "-q", "check_running"];
    json!({"exec": {"command": command}, "initialDelaySeconds": seconds, "periodSeconds": 10, "failureThreshold": 3})
}

fn broker(s: &mut Scenario) -> &mut Value {
    let readiness = check(10);
    let broker = &mut s.object("StatefulSet", "rmq")["spec"]["template"]["spec"]["containers"][0];
    broker["readinessProbe"] = readiness;
    broker
}

const IN_ORDER: Change = |s| {
    broker(s);
    s.object("StatefulSet", "rmq")["spec"]["podManagementPolicy"] = json!("OrderedReady");
};

const TROUBLE: [(&str, &str, Change, &[ErrorCode]); 15] = [
    ("pods in order", "healthy-mnesia", IN_ORDER, &[ErrorCode::BootMnesia]),
    ("pods in order, Khepri", "healthy-khepri", IN_ORDER, &[ErrorCode::KhepriLeader]),
    (
        "names of ready pods only",
        "healthy-mnesia",
        |s| {
            broker(s);
            s.object("Service", "rmq-headless")["spec"]["publishNotReadyAddresses"] = json!(false);
        },
        &[ErrorCode::Dns],
    ),
    (
        "a probe shorter than the wait for peers",
        "healthy-mnesia",
        |s| broker(s)["livenessProbe"] = check(120),
        &[ErrorCode::ProbeKill],
    ),
    (
        "ten seconds to stop",
        "healthy-mnesia",
        |s| {
            s.object("StatefulSet", "rmq")["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] =
                json!(10);
        },
        &[ErrorCode::Grace],
    ),
    (
        "volumes that go with the StatefulSet",
        "healthy-mnesia",
        |s| {
            let policy = json!({"whenDeleted": "Delete", "whenScaled": "Retain"});
            s.object("StatefulSet", "rmq")["spec"]["persistentVolumeClaimRetentionPolicy"] = policy;
        },
        &[ErrorCode::Retention],
    ),
    (
        "less memory than a broker needs",
        "healthy-mnesia",
        |s| broker(s)["resources"] = json!({"limits": {"memory": "256Mi"}}),
        &[ErrorCode::Mem],
    ),
    (
        "a node is down: what the next stop comes to is no matter",
        "healthy-mnesia",
        |s| {
            IN_ORDER(s);
            boots(s, 2, 15);
        },
        &[],
    ),
    (
        "a pod stays after its time",
        "healthy-mnesia",
        |s| {
            let due = at(s, -300);
            s.silent(2);
            s.pod(2)["metadata"]["deletionTimestamp"] = json!(due);
        },
        &[ErrorCode::Terminating],
    ),
    (
        "a claim was deleted beneath its pod",
        "healthy-mnesia",
        |s| {
            let due = at(s, -5);
            s.object("PersistentVolumeClaim", "data-rmq-1")["metadata"]["deletionTimestamp"] =
                json!(due);
        },
        &[ErrorCode::Terminating],
    ),
    (
        "all claims go with the namespace",
        "healthy-mnesia",
        |s| {
            let due = at(s, -5);
            s.object("PersistentVolumeClaim", "data-rmq-1")["metadata"]["deletionTimestamp"] =
                json!(due);
            let ends = json!({"name": "rabbitmq", "deletionTimestamp": due});
            s.objects.push(json!({"kind": "Namespace", "metadata": ends}));
        },
        &[ErrorCode::Namespace],
    ),
    (
        "another chart's release",
        "healthy-mnesia",
        |s| s.release["chart"] = json!("rabbitmq-16.0.16"),
        &[ErrorCode::ReleaseTaken],
    ),
    (
        "two releases of one StatefulSet",
        "healthy-mnesia",
        |s| {
            s.object("StatefulSet", "rmq")["metadata"]["annotations"] =
                json!({"meta.helm.sh/release-name": "other"});
        },
        &[ErrorCode::Ownership],
    ),
    ("no release at all", "healthy-mnesia", |s| s.release = Value::Null, &[ErrorCode::Ownership]),
    (
        "an older chart",
        "healthy-mnesia",
        |s| broker(s)["args"] = Value::Null,
        &[ErrorCode::StaleStart],
    ),
];

#[test]
fn finds_each_problem_by_itself() {
    for (what, base, change, codes) in TROUBLE {
        let scenario = changed(base, change);
        assert_eq!(scenario.codes(), codes, "{what}\n{}", scenario.page());
    }
}

/// Returns the sections with findings.
fn told(scenario: &Scenario) -> String {
    let page = scenario.page();
    let told = page.lines().skip(2).filter(|line| !line.starts_with('✓'));
    told.collect::<Vec<_>>().join("\n")
}

#[test]
fn suggests_how_to_prevent_each_problem() {
    assert_snapshot!(told(&changed("healthy-mnesia", IN_ORDER)), @"
      ‼ BOOT-MNESIA  the brokers won't start after a full shutdown: rmq-0 will wait for the others, which Kubernetes only creates once rmq-0 is ready (`mqctl recover` starts them without losing messages)
          StatefulSet/rmq
          fix:   mqctl upgrade rmq --recreate-statefulset
          risk:  applies the whole profile, which may restart the brokers
          see:   mqctl explain BOOT-MNESIA

    Community support for RabbitMQ 4.0 ended in April 2025
    ");
    let short = changed("healthy-mnesia", |s| broker(s)["livenessProbe"] = check(120));
    assert_snapshot!(told(&short), @"
      ‼ PROBE-KILL  the livenessProbe kills a starting broker after 140 s, but the broker may wait up to 300 s for its peers
          StatefulSet/rmq
          fix:   values: {livenessProbe: {enabled: false}}   # in the profile
          then:  mqctl upgrade rmq
          risk:  the brokers restart one at a time, so clients have to reconnect and transient messages are lost
          see:   mqctl explain PROBE-KILL

    Community support for RabbitMQ 4.0 ended in April 2025
    ");
}

#[test]
fn warns_about_volumes_that_a_delete_keeps() {
    let finalized = changed("healthy-mnesia", |s| {
        let due = at(s, -300);
        s.silent(2);
        s.pod(2)["metadata"]["deletionTimestamp"] = json!(due);
        s.pod(2)["metadata"]["finalizers"] = json!(["example.com/drain"]);
    });
    assert_snapshot!(told(&finalized), @"
    × TERMINATING  Kubernetes cannot delete rmq-2
        its grace period ended 5m 0s ago
        finalizers: example.com/drain
        fix:   kubectl --namespace rabbitmq get pod rmq-2 --output yaml
        risk:  if you remove a finalizer, its controller cannot finish its cleanup
        see:   mqctl explain TERMINATING
    ");
    let unreachable = changed("healthy-mnesia", |s| {
        let due = at(s, -300);
        s.silent(2);
        s.pod(2)["metadata"]["deletionTimestamp"] = json!(due);
        s.pod(2)["spec"]["nodeName"] = json!("machine-3");
    });
    assert_snapshot!(told(&unreachable), @"
    × TERMINATING  Kubernetes cannot delete rmq-2
        its grace period ended 5m 0s ago
        node: machine-3
        fix:   kubectl --namespace rabbitmq get node machine-3
        risk:  only force the deletion if the node is powered off; otherwise two pods may write to the same volume
        see:   mqctl explain TERMINATING
    ");
    let (_, base, claim, _) = TROUBLE[9];
    assert_snapshot!(told(&changed(base, claim)), @r#"
    × TERMINATING  Kubernetes will delete data-rmq-1 and its volume when rmq-1 stops
        the claim was deleted at 2026-11-22T15:13:30Z and only remains because its pod is using it
        fix:   kubectl --namespace rabbitmq patch persistentvolume pvc-28d9f632-e124-4399-973a-722b0756a07d --patch '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'
        risk:  until this is fixed, restarting rmq-1 will lose all data on this volume
        see:   mqctl explain TERMINATING
    "#);
}

#[test]
fn reports_who_manages_the_release() {
    let told_of = |n: usize| told(&changed(TROUBLE[n].1, TROUBLE[n].2));
    assert_snapshot!(told_of(11), @"
    × RELEASE-TAKEN  the release was installed from chart `rabbitmq-16.0.16`, but the profile uses builtin 1.1.0
        helm: the latest revision uses that chart
        fix:   set `chart.ref` in the profile to that chart
        risk:  none; do not run `helm uninstall`, which may delete the only copy of the Erlang cookie and the password
        see:   mqctl explain RELEASE-TAKEN
    ");
    assert_snapshot!(told_of(12), @"
      ‼ OWNERSHIP  StatefulSet/rmq belongs to Helm release `other`
          fix:   helm --namespace rabbitmq status other
          risk:  the two releases overwrite each other's changes; don't delete either until you know which one owns the object
          see:   mqctl explain OWNERSHIP

    Community support for RabbitMQ 4.0 ended in April 2025
    ");
    assert_snapshot!(told_of(13), @"
      ‼ OWNERSHIP  StatefulSet/rmq, Service/rmq-headless belong to no Helm release
          fix:   mqctl install rmq --adopt-objects
          risk:  applies the whole profile, which may restart the brokers; the plan shows all changes first
          see:   mqctl explain OWNERSHIP

    Community support for RabbitMQ 4.0 ended in April 2025
    ");
}

#[test]
fn reports_another_running_operation() {
    let scenario = changed("healthy-mnesia", |s| {
        s.lease = objects::foreign_lease(3600);
        s.lease["metadata"]["name"] = json!("rmq-mqctl");
    });
    assert_snapshot!(told(&scenario), @"
      i LOCKED  another mqctl process is changing the release: ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC
          fix:   mqctl abandon rmq
          note:  if that process is stuck
          risk:  the operation can't be resumed afterward
          see:   mqctl explain LOCKED

    Community support for RabbitMQ 4.0 ended in April 2025
    ");
}

/// Needs one more request to the API server, because the record uses a removed API.
#[test]
fn reports_a_helm_record_with_a_removed_api() {
    let world = with_doctor_probes(with_removed_api("deployed"));
    let run = world.run(&DOCTOR).assert_exit(0);
    run.assert_unchanged();
    let warned: Vec<&str> =
        run.stdout.lines().skip_while(|line| !line.contains("RECORD-API")).take(5).collect();
    assert_snapshot!(warned.join("\n"), @"
    ‼ RECORD-API  Helm's release record contains PodDisruptionBudget/prodmq with API version policy/v1beta1, which this cluster does not serve
        revision 4: Helm can neither upgrade nor uninstall the release
        fix:   helm --kube-context test --namespace rabbitmq mapkubeapis prodmq
        note:  needs a plugin: helm plugin install https://github.com/helm/helm-mapkubeapis
        risk:  `helm uninstall` would fail and leave the release `uninstalling`
    ");
    assert!(!run.calls.iter().any(|call| call.program == "helm"), "{run}");
    let run = with_doctor_probes(with_removed_api("uninstalling")).run(&DOCTOR).assert_exit(4);
    assert!(run.stdout.contains("× RECORD-API") && !run.stdout.contains("HELM-PENDING"), "{run}");
}

#[test]
fn needs_no_more_requests_for_a_valid_record() {
    let world = with_doctor_probes(without_removed_apis());
    let run = world.run(&DOCTOR).assert_exit(0);
    assert!(!run.stdout.contains("RECORD-API") && !run.stdout.contains("OWNERSHIP"), "{run}");
    // If Helm stores its records elsewhere, mqctl asks Helm directly.
    let run = world.run_with(("HELM_DRIVER", "configmap"), &DOCTOR).assert_exit(0);
    assert!(run.calls.iter().any(|call| call.program == "helm"), "{run}");
}
