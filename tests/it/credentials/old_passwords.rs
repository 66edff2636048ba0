//! Applications that haven't restarted since their password was rotated.

use serde_json::{Value, json};

use crate::fixtures::assertions::assert_refusal;
use crate::fixtures::backups::{BACKUP_SETTINGS, answer_with_data};
use crate::fixtures::clients::{
    ALL_PODS, ClientActivity, client_sample, mailer_pod, with_traffic_sample,
};
use crate::fixtures::cluster::read_file;
use crate::fixtures::credentials::with_applied_binding;
use crate::harness::objects;
use crate::harness::world::World;

const RESTART: [&str; 3] = ["restart", "prodmq", "--dry-run"];
const LOCKED_OUT: &str = "Deployment shop/mailer will be locked out";
const FIX: &str = "--namespace shop rollout restart deployment/mailer";
const LONG_AGO: &str = "2026-01-01T00:00:00Z";

fn mailer(started: &str, uses_variable: bool) -> Value {
    let variable =
        json!({"name": "URL", "valueFrom": {"secretKeyRef": {"name": "orders-mq", "key": "uri"}}});
    let env = if uses_variable { json!([variable]) } else { json!([]) };

    let mut pod = mailer_pod(1);
    pod["spec"]["containers"] = json!([{"name": "app", "env": env}]);
    pod["status"]["containerStatuses"] =
        json!([{"name": "app", "state": {"running": {"startedAt": started}}}]);
    pod
}

/// The client has been connected for ten minutes.
fn connected() -> Value {
    let mut sample = client_sample(&[(1, ClientActivity::Nothing)]);
    sample["connections"]["clients"][0]["client"]["user"] = json!("orders");
    sample
}

fn with_client(world: World, pod: &Value, sample: &Value) -> World {
    let pods = json!({"items": [pod]}).to_string();
    let world = with_traffic_sample(world, &sample.to_string());
    world.respond_first(ALL_PODS, &pods);
    world.respond("kubectl * --namespace shop get pods*", 0, &pods, "");
    world
}

fn rotated() -> World {
    let world = with_applied_binding(World::installed());
    world.run(&["credentials", "rotate", "prodmq", "--user", "orders", "--yes"]).assert_exit(0);
    world
}

#[test]
fn a_restart_that_locks_out_an_application_needs_the_name() {
    let world = with_client(rotated(), &mailer(LONG_AGO, true), &connected());
    for command in [
        &["restart", "prodmq"][..],
        &["stop", "prodmq"],
        &["clients", "close", "prodmq", "--user", "orders"],
    ] {
        let refusal = assert_refusal(&world.run(&[command, &["--yes"]].concat()), 64);
        assert!(refusal.contains(LOCKED_OUT) && refusal.contains(FIX), "{refusal}");
    }

    let report = world.run(&["doctor", "prodmq"]).stdout;
    assert!(report.contains("OLD-PASSWORD") && report.contains(FIX), "{report}");
}

#[test]
fn a_failed_list_of_pods_does_not_clear_an_application() {
    let world = with_client(rotated(), &mailer(LONG_AGO, true), &connected());
    let list = "kubectl * --namespace shop get pods*";
    world.forget_responses(list);
    world.respond(list, 1, "", "Error from server (InternalError): the list is broken");

    let refusal = assert_refusal(&world.run(&["stop", "prodmq", "--yes"]), 64);
    assert!(refusal.contains("an application in namespace `shop` may be locked out"), "{refusal}");
}

#[test]
fn any_other_old_connection_is_only_mentioned() {
    let world = with_client(rotated(), &mailer(LONG_AGO, false), &connected());
    let run = world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.stderr.contains("warning: Deployment shop/mailer may be locked out"), "{run}");
}

#[test]
fn says_nothing_without_a_rotation_or_after_a_new_login() {
    let never = with_applied_binding(World::installed());
    never.record("history", &json!([]));
    let never = with_client(never, &mailer(LONG_AGO, true), &connected());

    let earlier = rotated();
    let mut history = earlier.journal()["history"].take();
    history.as_array_mut().unwrap().last_mut().unwrap()["time"] = json!("2026-12-01T00:00:00Z");
    earlier.record("history", &history);
    let earlier = with_client(earlier, &mailer(LONG_AGO, true), &connected());

    for world in [never, earlier] {
        let plan = world.run(&RESTART).assert_exit(0);
        assert!(!plan.stdout.contains("locked out"), "{plan}");
        assert!(!world.run(&["doctor", "prodmq"]).stdout.contains("OLD-PASSWORD"));
    }
}

#[test]
fn an_upgrade_that_sets_another_password_counts_as_a_rotation() {
    let world = with_applied_binding(World::installed());
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    let world = with_client(world, &mailer(LONG_AGO, true), &connected());
    assert!(world.run(&RESTART).stdout.contains(LOCKED_OUT));
}

#[test]
fn the_administrators_password_counts_too() {
    let world = World::installed();
    world.run(&["credentials", "rotate", "prodmq", "--yes"]).assert_exit(0);
    let mut sample = connected();
    sample["connections"]["clients"][0]["client"]["user"] = json!("user");

    let plan = with_client(world, &mailer(LONG_AGO, false), &sample).run(&RESTART);
    assert!(plan.stdout.contains("connected as `user` before that password changed"), "{plan}");
}

#[test]
fn never_refuses_a_backup_or_a_repair() {
    let world = with_client(rotated(), &mailer(LONG_AGO, true), &connected());
    let warning = format!("warning: {LOCKED_OUT}");

    let broken = world.copy();
    broken.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(false)));
    let repair = broken.run(&["stop", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(repair.stdout.contains(&warning), "{repair}");

    world.profile("prodmq", &(read_file(&world, "work/profiles/prodmq.yaml") + BACKUP_SETTINGS));
    answer_with_data(&world, 1);
    let backup = world.run(&["backup", "create", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(backup.stdout.contains(&warning), "{backup}");
}

#[test]
fn doctor_blames_the_rotation_afterward() {
    let mut sample = connected();
    sample["connections"]["clients"][0]["open"] = json!([]);
    sample["connections"]["clients"][0]["refused"] = json!(20);

    let world = with_client(rotated(), &mailer(LONG_AGO, true), &sample);
    let report = world.run(&["doctor", "prodmq"]).stdout;
    for words in ["LOGIN-REFUSED", "mqctl rotated the password for `orders`", FIX] {
        assert!(report.contains(words), "{words}: {report}");
    }
    assert!(!report.contains("OLD-PASSWORD") && !report.contains("Helm revision"), "{report}");
}
