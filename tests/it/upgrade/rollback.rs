//! Going back when a broker fails to start with a change.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::to_version::with_next_image;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

fn new_pod(name: &str, status: &Value) -> Value {
    let mut pod = objects::pod(name, status);
    pod["metadata"]["uid"] = format!("new-{name}").into();
    pod
}

pub(super) fn out_of_memory(restarts: u32) -> Value {
    let state = json!({"terminated": {"reason": "OOMKilled", "exitCode": 137}});
    let broker = json!({"name": "rabbitmq", "restartCount": restarts, "state": state});
    new_pod("prodmq-2", &json!({"containerStatuses": [broker]}))
}

/// A change after which the last pod looks like this, until Helm rolls back.
pub(super) fn change_leading_to(pod: &Value) -> World {
    with_failing_pod(wanting_more_memory(), pod)
}

fn with_failing_pod(world: World, pod: &Value) -> World {
    std::fs::create_dir(world.path("previous")).unwrap();
    for file in ["pod.prodmq-2", "statefulset.prodmq"] {
        let object = std::fs::read_to_string(world.path(&format!("cluster/{file}"))).unwrap();
        world.write(&format!("previous/{file}"), &object);
    }
    world.chart("statefulset.prodmq", &objects::stateful_set(2, "DIGEST"));
    world.chart("pod.prodmq-2", pod);
    world
}

fn upgrade_into_crash_loop(world: &World) -> Transcript {
    world.write("crash-loop", "");
    world.run(&["upgrade", "prodmq", "--yes", "--timeout", "30s"]).assert_exit(78)
}

/// A bad change that mqctl didn't get to roll back.
fn killed() -> World {
    let world = change_leading_to(&out_of_memory(3));
    world.run_killed("kill/after", "helm upgrade * --history-max *", &UPGRADE);
    world
}

#[track_caller]
fn assert_back_at_first_revision(run: &Transcript) {
    let (_, rest) = run.stderr.split_once("Rolled back to revision 1").unwrap_or_default();
    assert!(rest.contains("can log in"), "{run}");
}

fn rolls_back(run: &Transcript) -> bool {
    run.calls.iter().any(|call| call.verb() == "rollback")
}

#[test]
fn goes_back_and_shows_the_cause() {
    let world = change_leading_to(&out_of_memory(3));
    let run = upgrade_into_crash_loop(&world);
    assert_snapshot!(run.stderr.split_once("Upgraded the Helm release\n").unwrap().1, @"
       0.0s prodmq-2 crashed: OOMKilled, exit code 137, 4 restarts
       0.0s Rolled back to revision 1
       0.0s prodmq-2 ready
       0.0s Rolled back prodmq-2; no other broker restarted
       0.0s The cluster is healthy, and `user` can log in
    error: could not roll out the change: `prodmq-2` keeps failing to start (crashed: OOMKilled, exit code 137, 5 restarts)
        | last exit: code 137 (OOMKilled), 5 restarts
    mqctl rolled the change back, and all brokers are ready again
    hint: correct the profile, then run the same command again
    see: mqctl explain NOT-READY
    Steps not run: Test the login, Verify the release
    ");

    world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();

    let status = world.run(&["status", "prodmq"]);
    assert!(status.stdout.contains("the last change failed"), "{status}");
}

#[test]
fn leaves_a_slow_broker_alone() {
    let world = change_leading_to(&new_pod("prodmq-2", &objects::running(false)));
    let run = world.run(&["upgrade", "prodmq", "--yes", "--timeout", "2s"]).assert_exit(75);
    assert!(!rolls_back(&run), "{run}");
}

#[test]
fn a_rerun_or_abandon_goes_back_after_a_kill() {
    let run = upgrade_into_crash_loop(&killed());
    assert!(rolls_back(&run), "{run}");
    let run = killed().run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert!(rolls_back(&run), "{run}");
}

#[test]
fn stays_if_kubernetes_would_restart_a_broker_that_the_quorum_needs() {
    let world = change_leading_to(&out_of_memory(3));
    world.chart("pod.prodmq-1", &new_pod("prodmq-1", &objects::running(true)));

    let run = upgrade_into_crash_loop(&world);
    assert!(!rolls_back(&run) && run.stderr.contains("`prodmq-1` would cost the quorum"), "{run}");
}

#[test]
fn never_starts_an_older_version_on_newer_data() {
    for (tag, reason) in [("4.3.99", "has already run on the data"), ("4.4.1", "downgraded")] {
        let mut pod = out_of_memory(3);
        pod["spec"]["containers"][0]["image"] = format!("rabbitmq:{tag}").into();

        let run = upgrade_into_crash_loop(&change_leading_to(&pod));
        assert!(!rolls_back(&run) && run.stderr.contains(reason), "{run}");
    }
}

#[test]
fn leaves_a_forged_record_to_a_review() {
    let world = change_leading_to(&out_of_memory(3));
    let manifest = "---\nkind: ClusterRole\nmetadata: {name: forged}\n";
    world.object("status", &json!({"version": 2, "manifest": manifest}));

    let run = upgrade_into_crash_loop(&world);
    assert!(!rolls_back(&run) && run.stderr.contains("mqctl abandon prodmq"), "{run}");

    let plan = world.run(&["abandon", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(plan.stdout.contains("Review: ClusterRole/forged"), "{plan}");
}

#[test]
fn does_not_create_a_role_binding_that_the_profile_lacks() {
    let fields = "metadata: {name: a}, roleRef: {kind: Role, name: b}";
    let binding = format!("{{kind: RoleBinding, {fields}}}");

    for document in [
        format!("{{kind: List, items: [{{kind: List, items: [{binding}]}}]}}"),
        format!("{{kind: RoleBindingList, items: [{{{fields}}}]}}"),
        binding,
    ] {
        let world = change_leading_to(&out_of_memory(3));
        world.object("status", &json!({"version": 2, "manifest": format!("---\n{document}\n")}));

        let run = upgrade_into_crash_loop(&world);
        assert!(!rolls_back(&run), "{run}");

        let plan = world.run(&["abandon", "prodmq", "--dry-run"]).assert_exit(0);
        assert!(plan.stdout.contains("Review: RoleBinding/a grants Role `b`"), "{plan}");
    }
}

#[test]
fn the_charts_own_role_and_binding_need_no_review() {
    let rbac = "---
{kind: Role, metadata: {name: peers}, rules: [{resources: [endpoints], verbs: [get]}]}
---
kind: RoleBinding
metadata: {name: peers}
roleRef: {kind: Role, name: peers}
subjects: [{kind: ServiceAccount, name: prodmq}]
";
    let next = DEPLOYED_MANIFEST.replace("512Mi", "1Gi") + rbac;

    for (account, is_automatic) in [("prodmq", true), ("editor", false)] {
        let world = with_failing_pod(with_next_manifest(&next), &out_of_memory(3));
        world.object("status", &json!({"version": 2, "manifest": rbac.replace("prodmq", account)}));

        let run = upgrade_into_crash_loop(&world);
        assert_eq!(rolls_back(&run), is_automatic, "{run}");
    }
}

fn add_third_revision(world: &World, status: &str) {
    let release = std::fs::read_to_string(world.path("cluster/release")).unwrap();
    let mut release: Value = serde_json::from_str(&release).unwrap();
    release["revision"] = "3".into();
    release["status"] = status.into();
    world.object("release", &release);
}

#[test]
fn abandon_finishes_an_interrupted_rollback() {
    let (world, abandon) = (killed(), ["abandon", "prodmq", "--yes"]);
    world.run_killed("kill/before", "helm rollback *", &abandon);
    add_third_revision(&world, "pending-rollback");

    assert_back_at_first_revision(&world.run(&abandon).assert_exit(0));
}

#[test]
fn a_rollback_of_a_pending_release_claims_only_its_own_revision() {
    let world = killed();
    world.object("release", &objects::release("pending-upgrade", "2"));
    world.run_killed("kill/before", "helm rollback *", &["abandon", "prodmq", "--yes"]);

    assert_eq!(world.journal()["lastGood"]["retriedFrom"], 2);
}

#[test]
fn does_not_undo_a_revision_that_someone_else_made() {
    let world = killed();
    add_third_revision(&world, "deployed");

    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert!(!rolls_back(&run), "{run}");
}

#[test]
fn further_bad_changes_keep_the_way_back() {
    let world = killed();
    for label in ["second", "third"] {
        world.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: {label}}}}}\n"));
        world.run_killed("kill/after", "helm upgrade * --history-max *", &UPGRADE);
    }

    assert_back_at_first_revision(&upgrade_into_crash_loop(&world));
}

/// The pod that lacks the image may not be the first one with the new version.
#[test]
fn never_goes_back_to_an_older_series() {
    let mut pod = new_pod("prodmq-2", &objects::without_image());
    pod["spec"]["containers"][0]["image"] = "rabbitmq:4.3.8-management".into();
    let world = with_failing_pod(with_next_image("4.2.9", "4.3.8"), &pod);
    let upgrade = ["upgrade", "prodmq", "--yes", "--to", "4.3.8", "--enable-feature-flags"];
    world.run_killed("kill/after", "helm upgrade * --history-max *", &upgrade);

    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert!(!rolls_back(&run), "{run}");
}

#[test]
fn reports_a_revision_that_cannot_be_read() {
    let world = change_leading_to(&out_of_memory(3));
    world.respond("helm status *--revision*", 1, "", "Error: release: not found");

    let run = upgrade_into_crash_loop(&world);
    assert!(!rolls_back(&run) && run.stderr.contains("couldn't read Helm's history"), "{run}");
}

#[test]
fn does_not_suggest_abandon_if_only_the_login_fails() {
    let world = change_leading_to(&out_of_memory(3));
    let mut refusing = objects::broker_status("prodmq-0");
    refusing["login"] = false.into();
    world.chart("answer.prodmq-0", &refusing);

    let run = upgrade_into_crash_loop(&world);
    assert!(
        run.stderr.contains("couldn't verify it") && !run.stderr.contains("mqctl abandon"),
        "{run}"
    );
}
