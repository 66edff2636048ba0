//! Checking that applications reconnect after a broker restart.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::clients::{
    CONSUMES_EMAILS, ClientActivity, SAMPLE_CLIENTS, change_clients, client_pod, client_sample,
    mailer_pod,
};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::world::{PROFILE, World};

/// The short timeout cuts off the wait.
const RESTART: [&str; 5] = ["restart", "prodmq", "--yes", "--timeout", "1s"];

/// Each pair holds the state before and after the restart.
fn changing(connected: [&[(u8, ClientActivity)]; 2], pods: [&[Value]; 2]) -> World {
    let world = World::installed();
    change_clients(&world, connected, pods);
    world
}

#[track_caller]
fn applications(world: &World, exit_code: i32) -> Value {
    let run = world.run(&[&RESTART[..], &["-o", "json"]].concat()).assert_exit(exit_code);
    run.json()["applications"].take()
}

fn lost_mailer() -> World {
    let pods = [mailer_pod(1), client_pod(2, "StatefulSet", "checkout")];
    changing(
        [&[(1, CONSUMES_EMAILS), (2, ClientActivity::Publish)], &[(2, ClientActivity::Publish)]],
        [&pods, &pods],
    )
}

#[test]
fn names_the_application_its_queue_and_the_fix() {
    let run = lost_mailer().run(&RESTART).assert_exit(5);
    assert!(!run.stdout.contains("is ready"), "{run}");
    assert_snapshot!(run.stderr[run.stderr.rfind("error: ").unwrap()..], @"
    error: 1 of 2 applications did not come back
      Deployment shop/mailer hasn't reconnected
        `emails` has 60 messages waiting and no consumer
        fix: kubectl --context test --namespace shop rollout restart deployment/mailer
    ");

    // A pipeline keeps going, but gets a report after the first broker.
    let first_report = run.stderr.find("did not come back").unwrap();
    assert!(first_report < run.stderr.find("Restarted prodmq-1").unwrap(), "{run}");
    assert!(run.stderr.contains("Restarted prodmq-0"), "{run}");
}

#[test]
fn asks_before_the_next_broker() {
    for (answer, exit_code, restarts) in [("n", 1, 1), ("y", 5, 3)] {
        let world = lost_mailer();
        let mut session = at_terminal(&world, &["restart", "prodmq", "--timeout", "1s"]);
        session.exp_string("Continue?").unwrap();
        session.send_line("y").unwrap();

        let report = session.exp_string("Continue with the next broker?").unwrap();
        assert!(report.contains("deployment/mailer"), "{report}");
        session.send_line(answer).unwrap();
        assert_eq!(read_until_exit(session).1, exit_code);

        let deletions =
            world.calls().into_iter().filter(|call| call.fits("* delete *pod/prodmq-*"));
        assert_eq!(deletions.count(), restarts);
    }
}

#[test]
fn notices_one_pod_of_several() {
    let pods = [mailer_pod(1), mailer_pod(2)];
    let world = changing(
        [&[(1, CONSUMES_EMAILS), (2, CONSUMES_EMAILS)], &[(2, CONSUMES_EMAILS)]],
        [&pods, &pods],
    );

    let missing = applications(&world, 5)["missing"][0].take();
    assert_eq!(missing["stoppedConsuming"][0]["name"], "emails");
    assert_eq!(missing["queuesWithoutConsumers"], json!([]));
}

#[test]
fn pods_may_come_go_and_trade_queues() {
    let bills = ClientActivity::Consume("bills");
    let both = [mailer_pod(1), mailer_pod(2)];
    for (after, pods) in [
        (&[(2, bills)][..], &both[1..]),
        (&[], &[]),
        (&[(1, bills), (2, CONSUMES_EMAILS)], &both),
        (&[(3, CONSUMES_EMAILS), (4, bills)], &[mailer_pod(3), mailer_pod(4)]),
    ] {
        let world = changing([&[(1, CONSUMES_EMAILS), (2, bills)], after], [&both, pods]);
        let result = applications(&world, 0);
        assert_eq!((&result["missing"], &result["unconfirmed"]), (&json!([]), &json!([])));
    }
}

#[test]
fn a_queue_that_was_deleted_needs_no_consumer() {
    let pods = [mailer_pod(1)];
    let change = |before, after| changing([&[(1, before)], after], [&pods, &pods]);
    let (finished_job, next_job) =
        (ClientActivity::Consume("job-1"), [(1, ClientActivity::Consume("job-2"))]);

    assert_eq!(applications(&change(finished_job, &next_job), 0)["missing"], json!([]));
    applications(&change(ClientActivity::Consume("non-durable"), &next_job), 0);
    applications(&change(finished_job, &[]), 0);

    // That doesn't excuse a queue that still exists, or one that the restart itself removed.
    applications(&change(CONSUMES_EMAILS, &next_job), 5);
    applications(
        &change(ClientActivity::Consume("non-durable"), &[(1, ClientActivity::Nothing)]),
        5,
    );
}

#[test]
fn an_idle_queue_is_not_mistaken_for_a_deleted_one() {
    let (pods, reconnected) = ([mailer_pod(1)], [(1, ClientActivity::Nothing)]);
    let world = World::installed();

    // A broker only lists an idle queue when it's asked for all queues.
    let mut sample = client_sample(&reconnected);
    sample["queues"][0]["id"] = json!(["/", "idle"]);
    sample["queues"][0]["counts"]["ready"] = json!(0);
    world.answer(&format!(r#"{SAMPLE_CLIENTS}"queues":"all"*"#), &sample);
    change_clients(&world, [&[(1, ClientActivity::Consume("idle"))], &reconnected], [&pods, &pods]);

    applications(&world, 5);
}

#[test]
fn a_new_pod_has_to_take_over() {
    let world = changing([&[(1, CONSUMES_EMAILS)], &[]], [&[mailer_pod(1)], &[mailer_pod(2)]]);
    assert_eq!(applications(&world, 5)["missing"][0]["name"], "Deployment shop/mailer");
}

#[test]
fn an_older_pod_that_was_never_connected_does_not_have_to_take_over() {
    let mut idle = mailer_pod(2);
    idle["metadata"]["creationTimestamp"] = json!("2020-01-01T00:00:00Z");
    let before = [mailer_pod(1), idle.clone()];
    applications(&changing([&[(1, CONSUMES_EMAILS)], &[]], [&before, &[idle]]), 0);
}

#[test]
fn a_job_may_finish_but_not_fail() {
    let job = client_pod(1, "Job", "import");
    let done_beside_sidecar = json!([{"name": "main", "state": {"terminated": {"exitCode": 0}}}]);

    for (field, value, exit_code) in [
        ("phase", json!("Succeeded"), 0),
        ("containerStatuses", done_beside_sidecar, 0),
        ("phase", json!("Failed"), 5),
    ] {
        let mut ended = job.clone();
        ended["status"][field] = value;
        let world =
            changing([&[(1, CONSUMES_EMAILS)], &[]], [std::slice::from_ref(&job), &[ended]]);
        assert_eq!(applications(&world, exit_code)["missing"][0]["fix"], Value::Null);
    }
}

#[test]
fn a_job_may_succeed_at_its_second_attempt() {
    let job = client_pod(1, "Job", "import");
    let (mut first, mut second) = (job.clone(), client_pod(2, "Job", "import"));
    first["status"]["phase"] = json!("Failed");
    second["status"]["phase"] = json!("Succeeded");

    applications(&changing([&[(1, CONSUMES_EMAILS)], &[]], [&[job], &[first, second]]), 0);
}

#[test]
fn says_so_if_it_has_missed_the_clients_of_a_broker() {
    let world = changing(
        [&[(1, CONSUMES_EMAILS)], &[(1, CONSUMES_EMAILS)]],
        [&[mailer_pod(1)], &[mailer_pod(1)]],
    );
    world.refuse_times(&SAMPLE_CLIENTS.replace("prodmq-0", "prodmq-1"), 1, "out of time");
    assert!(applications(&world, 0)["unknown"].is_string());
}

#[test]
fn only_a_steady_publisher_is_missed() {
    let pods = [mailer_pod(1)];
    let after = |before, after| changing([&[(1, before)], after], [&pods, &pods]);

    assert_eq!(
        applications(&after(ClientActivity::Publish, &[]), 5)["missing"][0]["stoppedPublishing"],
        true
    );
    for world in [
        after(ClientActivity::PublishOnce, &[]),
        after(ClientActivity::Publish, &[(1, ClientActivity::Nothing)]),
    ] {
        assert_eq!(applications(&world, 0)["unconfirmed"][0]["name"], "Deployment shop/mailer");
    }
}

#[test]
fn a_client_outside_counts_if_it_leaves_a_queue_unattended() {
    let outside = |before, after| changing([&[(1, before)], after], [&[], &[]]);

    applications(&outside(CONSUMES_EMAILS, &[]), 5);
    applications(&outside(CONSUMES_EMAILS, &[(2, CONSUMES_EMAILS)]), 0);
    applications(&outside(ClientActivity::Publish, &[]), 0);
}

#[test]
fn blames_no_application_if_a_broker_does_not_answer() {
    let world = lost_mailer();
    world.answer_once("kubectl * exec *prodmq-1 *mqctl_traffic:sample*", &client_sample(&[]));
    world.answer(
        "kubectl * exec *prodmq-2 *mqctl_traffic:sample*",
        &json!({"members": ["rabbit@prodmq-1"]}),
    );
    world.refuse("kubectl * exec *prodmq-1 *mqctl_traffic:sample*", "out of time");

    assert!(applications(&world, 0)["unknown"].as_str().unwrap().contains("out of time"));
}

#[test]
fn a_stop_expects_nobody_back() {
    let world = World::installed();
    world.answer_once(SAMPLE_CLIENTS, &client_sample(&[(1, CONSUMES_EMAILS)]));
    for pod in ["prodmq-1", "prodmq-2"] {
        world.answer_once(&SAMPLE_CLIENTS.replace("prodmq-0", pod), &client_sample(&[]));
    }
    world.refuse("*mqctl_traffic:sample*", "pod not found");

    let stop = ["stop", "prodmq", "--confirm", "prodmq", "-o", "json"];
    assert_eq!(world.run(&stop).assert_exit(0).json()["applications"], Value::Null);
}

fn backing_off(host: u8) -> Value {
    let message = "back-off 2m40s restarting failed container=mailer";
    let mut pod = mailer_pod(host);
    pod["status"]["containerStatuses"] = json!([{
        "state": {"waiting": {"reason": "CrashLoopBackOff", "message": message}},
        "lastState": {"terminated": {"exitCode": 1, "finishedAt": jiff::Timestamp::now().to_string()}},
    }]);
    pod
}

#[test]
fn a_back_off_a_start_and_a_long_job_are_only_warnings() {
    let mut pending = mailer_pod(2);
    pending["status"]["phase"] = json!("Pending");

    for (does, pod, reason) in [
        (CONSUMES_EMAILS, backing_off(1), "Kubernetes will restart it in about"),
        (CONSUMES_EMAILS, pending, "it's still starting"),
        (ClientActivity::Work(3), mailer_pod(1), "it may still be working"),
    ] {
        let run =
            changing([&[(1, does)], &[]], [&[mailer_pod(1)], &[pod]]).run(&RESTART).assert_exit(0);
        assert!(run.stderr.contains(&format!("shop/mailer isn't back yet; {reason}")), "{run}");
        assert!(!run.stderr.contains("fix:"), "{run}");
    }
}

#[test]
fn a_quick_consumer_is_not_in_a_long_job() {
    let pods = [mailer_pod(1)];
    applications(&changing([&[(1, ClientActivity::Work(50_000))], &[]], [&pods, &pods]), 5);
}

#[test]
fn a_late_pod_does_not_cover_for_a_stuck_one() {
    let pods = [mailer_pod(1), mailer_pod(2)];
    let world =
        changing([&[(1, ClientActivity::Work(3)), (2, CONSUMES_EMAILS)], &[]], [&pods, &pods]);
    assert_eq!(applications(&world, 5)["missing"][0]["fix"], Value::Null, "it would abort the job");
}

#[test]
fn a_burst_or_a_brief_visit_is_not_expected_to_resume() {
    let (pods, burst) = ([mailer_pod(1)], client_sample(&[(1, ClientActivity::Publish)]));
    let mut visit = client_sample(&[(1, CONSUMES_EMAILS)]);
    visit["presence"]["connectedFor"]["connection1"] = json!(0);

    for (first_look, second_look) in [(burst, &[(1, ClientActivity::Publish)][..]), (visit, &[])] {
        let world = World::installed();
        world.answer_once(SAMPLE_CLIENTS, &first_look);
        change_clients(&world, [second_look, &[]], [&pods, &pods]);
        applications(&world, 0);
    }
}

#[test]
fn the_profile_sets_how_long_to_wait() {
    let world = lost_mailer();
    world.profile("prodmq", &format!("{PROFILE}timeouts: {{reconnect: 1s}}\n"));

    let run = world.run(&RESTART[..3]).assert_exit(5);
    assert!(!run.stderr.contains("Waiting up to 60 s"), "{run}");
}

#[test]
fn a_rerun_misses_an_application_that_the_interrupted_run_disconnected() {
    let world = lost_mailer();
    world.run_killed("kill/after", "* delete *pod/prodmq-*", &RESTART);

    let missing = applications(&world, 5)["missing"][0].take();
    assert_eq!(missing["name"], "Deployment shop/mailer");
    assert_eq!(missing["fix"], Value::Null, "a journal can't vouch for another namespace");

    assert_eq!(world.journal()["clientsBefore"], Value::Null);
    applications(&world, 0);
}

#[test]
fn a_shutdown_leaves_no_clients_for_a_later_run_to_expect() {
    let world = lost_mailer();
    world.run_killed("kill/before", "0", &["stop", "prodmq", "--yes"]);

    assert!(world.journal()["dataBefore"].is_object());
    assert_eq!(world.journal()["clientsBefore"], Value::Null);
}

#[test]
fn rejects_a_forged_workload_name() {
    let world = World::installed();
    let workload = json!({"kind": "StatefulSet", "namespace": "rabbitmq", "name": "x --all"});
    world.record("clientsBefore", &json!({"clients": [{"pod": ["rabbitmq/x-0", workload]}]}));
    assert!(world.run(&RESTART).assert_exit(78).stderr.contains("`clientsBefore`"));
}
