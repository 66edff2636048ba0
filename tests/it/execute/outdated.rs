//! The release changes while a plan is waiting for confirmation.

use rexpect::ReadUntil;
use serde_json::{Value, json};

use crate::fixtures::migrations::ready_to_migrate;
use crate::fixtures::outages::{all_brokers_waiting, one_volume_lost};
use crate::fixtures::queues::{set_removed_queue_depth, with_queues, with_removed_queue};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::objects::{self, PODS};
use crate::harness::world::{PROFILE, World};

const NAME_PROMPT: &str = "Type the release name to continue";
const CHANGED: &str = "has changed since the plan was made (";

/// Confirms the plan after running `meanwhile`. Checks that the plan doesn't run, and returns what
/// mqctl says has changed.
#[track_caller]
fn agree_too_late(world: &World, args: &[&str], meanwhile: impl FnOnce()) -> String {
    let mut session = at_terminal(world, args);
    let prompts = ["Continue?", NAME_PROMPT].map(|prompt| ReadUntil::String(prompt.to_owned()));
    let (_, prompt) = session.exp_any(prompts.into()).unwrap();

    meanwhile();
    world.calls();
    session.send_line(if prompt == NAME_PROMPT { "prodmq" } else { "y" }).unwrap();
    session.exp_string(CHANGED).unwrap_or_else(|error| panic!("{args:?}: {error}"));
    let changed = session.exp_string(")").unwrap();

    // Decline the new plan, if there is one.
    session.send_line("n").ok();
    let (output, _) = read_until_exit(session);
    let calls = world.calls();
    let change = calls.iter().find(|call| !call.is_read() && !call.is_lease_call());
    assert!(change.is_none(), "{args:?} ran {}\n{output}", change.unwrap());
    assert!(!world.path("cluster/lease.prodmq-mqctl").exists(), "{args:?} kept the lock\n{output}");
    changed
}

fn edit(world: &World, file: &str, change: impl FnOnce(&mut Value)) {
    let text = std::fs::read_to_string(world.path(&format!("cluster/{file}"))).unwrap();
    let mut object = serde_json::from_str(&text).unwrap();
    change(&mut object);
    world.object(file, &object);
}

#[test]
fn no_command_runs_its_plan_on_a_release_that_was_scaled() {
    let commands: [&[&str]; 9] = [
        &["upgrade", "prodmq"],
        &["delete", "prodmq"],
        &["delete", "prodmq", "--purge"],
        &["stop", "prodmq"],
        &["restart", "prodmq"],
        &["expose", "prodmq", "--source-range", "10.0.0.0/8"],
        &["rebuild", "prodmq"],
        &["credentials", "rotate", "prodmq"],
        &["credentials", "rotate", "prodmq", "--cookie"],
    ];
    for args in commands {
        let world = with_queues(World::installed());
        world.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));

        let scale = || edit(&world, "statefulset.prodmq", |set| set["spec"]["replicas"] = json!(7));
        assert_eq!(agree_too_late(&world, args, scale), "StatefulSet prodmq");
    }
}

#[test]
fn a_purge_spares_a_volume_that_was_created_meanwhile() {
    let world = World::installed();
    let replace = || {
        edit(&world, "persistentvolumeclaim.data-prodmq-1", |claim| {
            claim["metadata"]["uid"] = json!("b");
        });
    };
    let changed = agree_too_late(&world, &["delete", "prodmq", "--purge"], replace);
    assert_eq!(changed, "PersistentVolumeClaim data-prodmq-1");
}

#[test]
fn a_rotation_does_not_overwrite_another_rotation() {
    let world = World::installed();
    let rotated = objects::secret(objects::COOKIE, "another-password-0123456789");
    let rotate = || world.object("secret.prodmq-mqctl-credentials", &rotated);
    let changed = agree_too_late(&world, &["credentials", "rotate", "prodmq"], rotate);
    assert_eq!(changed, "Secret prodmq-mqctl-credentials");
}

#[test]
fn an_installation_does_not_run_over_another_one() {
    let world = World::with_secrets();
    let install = || drop(world.run(&["install", "prodmq", "--yes"]).assert_exit(0));
    assert!(agree_too_late(&world, &["install", "prodmq"], install).contains("StatefulSet prodmq"));
}

#[test]
fn a_recovery_leaves_brokers_alone_that_have_started_meanwhile() {
    let world = all_brokers_waiting();
    let start = || world.object("pod.prodmq-0", &objects::pod(PODS[0], &objects::running(true)));
    let args = ["recover", "prodmq", "--strategy", "auto"];
    assert_eq!(agree_too_late(&world, &args, start), "Pod prodmq-0");
}

#[test]
fn a_recovery_gives_up_no_broker_that_has_started_meanwhile() {
    let world = one_volume_lost();
    let restart = || edit(&world, "pod.prodmq-1", |pod| pod["metadata"]["uid"] = json!("another"));
    let changed = agree_too_late(&world, &["recover", "prodmq", "--strategy", "forget"], restart);
    assert_eq!(changed, "the startup state of prodmq-1");
}

#[test]
fn a_migration_compares_the_old_release_too() {
    let world = ready_to_migrate();
    let upgrade = || edit(&world, "statefulset.prodmq", |set| set["spec"]["replicas"] = json!(7));
    let changed = agree_too_late(
        &world,
        &["migrate", "prodmq", "--chart", "builtin", "--as", "prodmq-next"],
        upgrade,
    );
    assert_eq!(changed, "StatefulSet prodmq");
}

#[test]
fn pruning_spares_a_queue_that_has_received_messages_meanwhile() {
    let world = with_removed_queue();
    world.remove("rules/0");
    set_removed_queue_depth(&world, 0);

    let publish = || {
        world.remove("rules/0");
        set_removed_queue_depth(&world, 3);
    };
    let changed = agree_too_late(&world, &["definitions", "sync", "prodmq", "--prune"], publish);
    assert_eq!(changed, r#"step "Delete definitions""#);
}

#[test]
fn an_upgrade_does_not_overwrite_a_profile_that_was_edited_meanwhile() {
    let world = with_queues(World::installed());
    let edited = format!("{PROFILE}# ask the shop team before a change\n");

    let upgrade = ["upgrade", "prodmq", "--to", "4.3.99"];
    agree_too_late(&world, &upgrade, || world.profile("prodmq", &edited));
    assert_eq!(std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap(), edited);
}

#[test]
fn a_new_status_of_an_object_is_no_change() {
    let world = World::installed();
    let mut session = at_terminal(&world, &["stop", "prodmq"]);
    session.exp_string("Continue?").unwrap();

    edit(&world, "statefulset.prodmq", |set| {
        set["metadata"]["resourceVersion"] = json!("99");
        set["status"]["collisionCount"] = json!(1);
    });
    session.send_line("y").unwrap();

    let (output, code) = read_until_exit(session);
    assert!(code == 0 && !output.contains(CHANGED), "{output}");
}

/// Makes the next `helm list` calls report these revisions.
fn list_revisions(world: &World, revisions: impl Iterator<Item = u32>) {
    for revision in revisions {
        world.respond_once(
            "helm list*",
            &json!([objects::release("deployed", &revision.to_string())]).to_string(),
        );
    }
}

#[test]
fn plans_again_in_a_pipeline() {
    let world = World::installed();
    list_revisions(&world, 2..3);

    let run = world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    let notice =
        "`prodmq` has changed since the plan was made (the Helm release). That plan didn't run";
    assert!(run.stderr.contains(notice), "{run}");
    assert_eq!(run.stderr.matches("Stop all brokers").count(), 2, "{run}");
}

#[test]
fn notices_a_change_while_counting_the_messages_takes_long() {
    const COUNT: &str = "*mqctl_contents:read";
    let world = World::installed();
    world.write("hold", COUNT);

    let run = std::thread::scope(|scope| {
        let stop = scope.spawn(|| world.run(&["stop", "prodmq", "--yes"]));
        world.wait_for_call(COUNT);
        std::thread::sleep(std::time::Duration::from_secs(3));
        list_revisions(&world, 2..3);
        std::fs::remove_file(world.path("hold")).unwrap();
        stop.join().unwrap()
    });
    assert!(run.stderr.contains(CHANGED), "{run}");
}

#[test]
fn gives_up_on_a_release_that_keeps_changing() {
    let world = World::installed();
    list_revisions(&world, 1..11);

    let run = world.run(&["stop", "prodmq", "--yes"]).assert_exit(75);
    assert!(run.plan_changes().is_empty(), "{run}");
    assert!(run.stderr.contains("(the Helm release); nothing was changed"), "{run}");

    world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn a_state_that_cannot_be_read_again_is_not_the_same() {
    let world = World::installed();
    list_revisions(&world, 1..2);
    world.respond("helm list*", 1, "", "Error: Kubernetes cluster unreachable");

    let run = world.run(&["stop", "prodmq", "--yes"]).assert_exit(69);
    assert!(run.plan_changes().is_empty(), "{run}");
    assert!(!world.path("cluster/lease.prodmq-mqctl").exists(), "{run}");
}
