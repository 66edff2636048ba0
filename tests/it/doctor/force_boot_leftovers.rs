//! How `doctor` reports leftover force boot settings and killed containers.

use insta::assert_snapshot;
use mqctl::error::code::ErrorCode;
use serde_json::{Value, json};

use crate::doctor::findings::{boots, changed, killed};
use crate::fixtures::recordings::Scenario;
use crate::harness::objects;
use crate::harness::world::World;

/// Returns the broker container in the StatefulSet.
fn template(scenario: &mut Scenario) -> &mut Value {
    &mut scenario.object("StatefulSet", "rmq")["spec"]["template"]["spec"]["containers"][0]
}

/// Returns the lines of the finding.
fn told(scenario: &Scenario) -> String {
    let page = scenario.page();
    let lines = page
        .lines()
        .skip_while(|line| !line.contains("FORCEBOOT-ON"))
        .take_while(|line| line.starts_with("  "));
    lines.collect::<Vec<_>>().join("\n")
}

const STABLE: &str = "if [ -d \"$RABBITMQ_MNESIA_BASE/$RABBITMQ_NODENAME\" ]; then rabbitmqctl force_boot; fi\n\
    exec docker-entrypoint.sh rabbitmq-server";

#[test]
fn finds_the_force_boot_setting_in_the_statefulset() {
    let stable =
        changed("healthy-mnesia", |s| template(s)["command"] = json!(["sh", "-ec", STABLE]));
    assert_snapshot!(told(&stable), @"
    ‼ FORCEBOOT-ON  force boot is still enabled for rmq-0, rmq-1, rmq-2, so the next start will ignore newer metadata on the other brokers
        it's set in the StatefulSet
        fix:   remove the force-boot setting from the pod template
        then:  mqctl upgrade rmq
        risk:  the brokers restart one at a time, so clients have to reconnect and transient messages are lost; if it stays enabled, newer queues, users and settings can be lost
        see:   mqctl explain FORCEBOOT-ON
    ");
    let bitnami = |value: &str| {
        let mut scenario =
            changed("healthy-mnesia", |s| template(s)["args"] = json!(["sh", "-ec", STABLE]));
        template(&mut scenario)["env"] = json!([{"name": "RABBITMQ_FORCE_BOOT", "value": value}]);
        scenario
    };
    assert_eq!(told(&bitnami("yes")), told(&stable));
    assert_eq!(told(&bitnami("no")), "", "its image asks the variable");
}

/// Adds the command that `force-boot --method statefulset` uses for one of the pods.
fn by_us(scenario: &mut Scenario) {
    let forced = "if [ \"$(hostname)\" = rmq-1 ] && ! [ -e /tmp/mqctl-forced ]; then rabbitmqctl force_boot \
        && touch /tmp/mqctl-forced; fi; exec \"$@\"";
    template(scenario)["command"] =
        json!(["sh", "-c", forced, "sh", "docker-entrypoint.sh", "rabbitmq-server"]);
}

#[test]
fn reports_an_interrupted_force_boot() {
    let mut scenario = changed("healthy-mnesia", by_us);
    let set = json!({"kind": "StatefulSet", "metadata": {"name": "rmq"}, "spec": {}});
    let recovery = json!({"strategy": "force-boot", "details": {}, "statefulSet": set});
    let mut journal = objects::journal(&json!({"recovery": recovery}));
    journal["metadata"]["name"] = "rmq-mqctl-journal".into();
    scenario.objects.push(journal);
    assert_snapshot!(told(&scenario), @"
    ‼ FORCEBOOT-ON  force boot is still enabled for rmq-1, so the next start will ignore newer metadata on the other brokers
        it's set in the StatefulSet
        a recovery (force-boot) was interrupted
        fix:   mqctl recover rmq
        risk:  if it stays enabled, newer queues, users and settings can be lost
        see:   mqctl explain FORCEBOOT-ON
    ");
}

/// `rmq-2` is starting for the fifth time. Its previous container exited with this code.
fn again(scenario: &mut Scenario, exit_code: i64) {
    boots(scenario, 2, 40);
    scenario.pod(2)["spec"]["containers"][0]["livenessProbe"] = json!({"periodSeconds": 30});
    let status = &mut scenario.pod(2)["status"]["containerStatuses"][0];
    status["restartCount"] = json!(4);
    status["lastState"] = json!({"terminated": {"exitCode": exit_code, "reason": "Error",
        "startedAt": "2026-11-22T15:00:00Z", "finishedAt": "2026-11-22T15:03:00Z"}});
}

#[test]
fn exit_code_alone_does_not_prove_a_failed_probe() {
    let codes = |exit_code: i64, event: Option<Value>| {
        let mut scenario = changed("healthy-mnesia", |_| ());
        again(&mut scenario, exit_code);
        scenario.objects.extend(event);
        scenario.codes()
    };
    let at = |time: &str| Some(killed("rmq-2", time));
    assert_eq!(codes(0, at("2026-11-22T15:02:40Z")), [ErrorCode::ProbeKill], "it obeyed");
    assert_eq!(codes(137, at("2026-11-22T15:02:40Z")), [ErrorCode::ProbeKill], "it was too slow");
    assert_eq!(codes(137, None), [ErrorCode::NotReady], "who killed it is not known");
    assert_eq!(
        codes(137, at("2026-11-22T14:59:00Z")),
        [ErrorCode::NotReady],
        "that was the container before"
    );
    assert_eq!(
        codes(143, Some(killed("rmq-1", "2026-11-22T15:02:40Z"))),
        [ErrorCode::NotReady],
        "that was another pod"
    );
    let mut stopped = killed("rmq-2", "2026-11-22T15:02:40Z");
    stopped["message"] = json!("Stopping container rabbitmq");
    assert_eq!(codes(143, Some(stopped)), [ErrorCode::NotReady]);
}

#[test]
fn reads_events_if_a_container_restarts_repeatedly() {
    let world = World::installed();
    let mut pod = objects::pod("prodmq-2", &objects::running(false));
    let status = &mut pod["status"]["containerStatuses"][0];
    status["restartCount"] = json!(3);
    status["lastState"] = json!({"terminated": {"exitCode": 0, "reason": "Completed",
        "startedAt": "2026-11-22T08:50:00Z", "finishedAt": "2026-11-22T08:54:30Z"}});
    world.object("pod.prodmq-2", &pod);
    world.object("event.1", &killed("prodmq-2", "2026-11-22T08:54:25Z"));
    let run = world.run(&["doctor", "prodmq"]).assert_exit(4);
    run.assert_unchanged();
    assert_snapshot!(run.stdout.lines().skip_while(|line| !line.contains("PROBE-KILL")).take(9).collect::<Vec<_>>().join("\n"), @"
    × PROBE-KILL  the livenessProbe is restarting prodmq-2 before it can finish booting
        kubelet: Container rabbitmq failed liveness probe, will be restarted
        last exit: code 0 after 4m 30s, 3 restarts
        possible causes:
          - the boot is slow
          - the boot is stuck, so more time won't help
        fix:   values: {livenessProbe: {enabled: false}}   # in the profile
        then:  mqctl upgrade prodmq
        risk:  the brokers restart one at a time, so clients have to reconnect and transient messages are lost; each interrupted boot makes the next one longer
    ");
    let events =
        run.calls.iter().filter(|call| call.args.iter().any(|arg| arg == "events")).count();
    assert_eq!(events, 2, "those of the namespace, and those of the nodes: {run}");
}
