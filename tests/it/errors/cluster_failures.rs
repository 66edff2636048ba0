//! Cluster problems: a terminating namespace, rejected objects, an unavailable API server and clock
//! skew.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::assertions::assert_refusal;
use crate::fixtures::cluster::with_terminating_namespace;
use crate::fixtures::commands::ADOPT;
use crate::fixtures::releases::before_init;
use crate::harness::objects::{self, PASSWORD, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
const AWAY: &str = "The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?";
const LOOK: &str = "kubectl * get pods --selector app.kubernetes.io/instance=prodmq *";

#[test]
fn rejects_a_terminating_namespace() {
    let world = World::installed();
    with_terminating_namespace(&world);
    assert_snapshot!(assert_refusal(&world.run(&INSTALL), 75), @"
    $ mqctl install prodmq --yes   [exit 75]
    error: namespace `rabbitmq` is being deleted (Some content in the namespace has finalizers remaining: kubernetes.io/pvc-protection in 1 resource instances); nothing was changed
    hint: kubectl --context test --namespace rabbitmq wait --for=delete namespace/rabbitmq --timeout=5m
          # then try again
    see: mqctl explain NAMESPACE
    ");
    let refused_too: [&[&str]; 5] = [
        &["upgrade", "prodmq", "--yes"],
        &["plan", "prodmq"],
        &["expose", "prodmq", "--yes"],
        &ROTATE,
        &ADOPT,
    ];
    for verb in refused_too {
        assert!(
            assert_refusal(&world.run(verb), 75)
                .contains("error: namespace `rabbitmq` is being deleted (Some content")
        );
    }
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
}

const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];

#[test]
fn reports_a_namespace_deleted_during_the_install() {
    let world = World::with_secrets();
    let words = "Error from server (Forbidden): secrets \"prodmq-mqctl-credentials\" is forbidden: unable to create new \
        content in namespace rabbitmq because it is being terminated";
    world.respond("kubectl * create * <*Lease*", 1, "", words);
    assert_snapshot!(world.run(&INSTALL).assert_exit(75).stderr, @r#"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

    error: could not create Secret prodmq-mqctl-credentials: `kubectl create`: secrets "prodmq-mqctl-credentials" is forbidden: unable to create new content in namespace rabbitmq because it is being terminated
    hint: run the same command again once the namespace is gone
    see: mqctl explain NAMESPACE
    Steps not run: Install the Helm release, Wait for 3 brokers to start, Test the login, Verify the release
    "#);
}

#[test]
fn init_warns_about_a_terminating_namespace() {
    let world = before_init();
    with_terminating_namespace(&world);
    let run = world.run(&["init", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(
        run.stdout.contains("warning: namespace `rabbitmq` is being deleted; wait until it's gone"),
        "{run}"
    );
}

#[test]
fn reports_a_quota_that_rejects_chart_objects() {
    let world = World::with_secrets();
    let words = "Error: INSTALLATION FAILED: services \"prodmq\" is forbidden: exceeded quota: small, requested: \
        services=1, used: services=0, limited: services=0";
    world.respond("helm upgrade *", 1, "", words);
    assert_snapshot!(world.run(&INSTALL).assert_exit(78).stderr, @r#"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
    error: could not install the Helm release: `helm upgrade`: INSTALLATION FAILED: services "prodmq" is forbidden: exceeded quota: small, requested: services=1, used: services=0, limited: services=0
    hint: change the profile or ask an administrator for a larger quota or an exception, then run the same command again
    see: mqctl explain ADMISSION
    Steps not run: Wait for 3 brokers to start, Test the login, Verify the release
    "#);
}

#[test]
fn reports_all_violations_of_a_policy() {
    let world = World::with_secrets();
    let words = "Error: INSTALLATION FAILED: 1 error occurred:\n\t* admission webhook \"validate.kyverno.svc-fail\" denied \
        the request: \n\nresource StatefulSet/rabbitmq/prodmq was blocked due to the following policies \n\nteam-label:\n  \
        check: 'validation error: a label `team` is wanted'";
    world.respond("helm upgrade *", 1, "", words);
    assert_snapshot!(world.run(&INSTALL).assert_exit(78).stderr, @r#"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
    error: could not install the Helm release: `helm upgrade`: admission webhook "validate.kyverno.svc-fail" denied the request:
      resource StatefulSet/rabbitmq/prodmq was blocked due to the following policies
      team-label:
        check: 'validation error: a label `team` is wanted'
    hint: change `values.podLabels` in the profile, or ask an administrator; then run the same command again
    see: mqctl explain ADMISSION
    Steps not run: Wait for 3 brokers to start, Test the login, Verify the release
    "#);
}

#[test]
fn masks_secrets_in_policy_messages() {
    let world = World::with_secrets();
    let words = format!(
        "Error from server: admission webhook \"w\" denied the request:\n{{\"password\":\"{}\"}}",
        base64(PASSWORD)
    );
    world.respond("kubectl * create * <*Lease*", 1, "", &words);
    let run = world.run(&["install", "prodmq", "--yes", "-vv"]).assert_exit(78);
    assert!(
        !run.stderr.contains(&base64(PASSWORD))
            && run.stderr.contains("{\"password\":\"(password)=\"}"),
        "{run}"
    );
}

/// The StatefulSet cannot create pods for this reason.
fn without_pods(reason: &str) -> Transcript {
    let world = World::with_secrets();
    world.chart("statefulset.prodmq", &objects::stateful_set(0, "DIGEST"));
    for pod in objects::PODS {
        world.remove(&format!("chart/pod.{pod}"));
    }
    let message = format!("create Pod prodmq-0 in StatefulSet prodmq failed error: {reason}");
    let event = json!({"kind": "Event", "reason": "FailedCreate", "lastTimestamp": "2026-11-22T09:00:00Z", "message": message});
    world.object("event.1", &event);
    world.run(&["install", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(75)
}

#[test]
fn reports_a_quota_that_rejects_pods() {
    let reason = "pods \"prodmq-0\" is forbidden: exceeded quota: small, requested: pods=1, used: pods=0, limited: pods=0";
    assert_snapshot!(without_pods(reason).stderr, @r#"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Installed the Helm release
       0.0s prodmq-0 create Pod prodmq-0 in StatefulSet prodmq failed error: pods "prodmq-0" is forbidden: exceeded quota: small, requested: pods=1, used: pods=0, limited: pods=0
    error: failed while waiting for 3 brokers to start: timed out after 1s with 0 of 3 brokers ready
      prodmq-0   create Pod prodmq-0 in StatefulSet prodmq failed error: pods "prodmq-0" is forbidden: exceeded quota: small, requested: pods=1, used: pods=0, limited: pods=0
      prodmq-1   not created yet
      prodmq-2   not created yet
    hint: run the same command again to continue
    hint: kubectl --context test --namespace rabbitmq get events --sort-by .lastTimestamp
          # shows the events for prodmq
    see: mqctl explain ADMISSION
    Steps not run: Test the login, Verify the release
    "#);
}

#[test]
fn prints_the_whole_policy_message_for_rejected_pods() {
    let reason = "admission webhook \"w\" denied the request: \n\nteam-label:\n  check: a label `team` is wanted\n";
    let run = without_pods(reason);
    assert!(
        run.stderr.contains("denied the request: team-label: check: a label `team` is wanted\n"),
        "{run}"
    );
}

#[test]
fn a_wait_outlasts_the_retries_of_a_read() {
    let world = World::with_secrets();
    world.fail_times(LOOK, 7, AWAY);
    world.run(&INSTALL).assert_exit(0);
}

#[test]
fn stops_at_the_timeout_if_the_api_server_stays_down() {
    let world = World::with_secrets();
    world.respond(LOOK, 1, "", AWAY);
    assert_snapshot!(world.run(&["install", "prodmq", "--yes", "--timeout", "2s"]).assert_exit(69).stderr, @r"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Installed the Helm release
    error: failed while waiting for 3 brokers to start: timed out after 2s, and the API server is not responding
    hint: run the same command again to continue
    see: mqctl explain UNREACHABLE
    Steps not run: Test the login, Verify the release
    ");
}

/// All of the cluster's timestamps are in the next century, because either its clock or the local
/// one is wrong.
fn in_the_future(world: &World) {
    for (file, bytes) in world.files_below("cluster") {
        let text = String::from_utf8(bytes).unwrap().replace("2026-11-22", "2126-11-22");
        world.write(
            &file,
            &text.replace(
                "\"metadata\":{",
                "\"metadata\":{\"creationTimestamp\":\"2126-11-22T09:00:00Z\",",
            ),
        );
    }
}

#[test]
fn ignores_differences_between_clocks() {
    for args in [
        &["status", "prodmq"][..],
        &["install", "prodmq"],
        &["plan", "prodmq"],
        &["credentials", "show", "prodmq"],
    ] {
        let (right, wrong) = (World::installed(), World::installed());
        in_the_future(&wrong);
        let (right, wrong) = (right.run(args).assert_exit(0), wrong.run(args).assert_exit(0));
        assert_eq!(right.to_string(), wrong.to_string());
    }
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}credentials: {{username: other}}\n"));
    in_the_future(&world);
    assert_refusal(&world.run(&INSTALL), 78);
}
