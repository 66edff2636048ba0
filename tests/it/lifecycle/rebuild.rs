//! `mqctl rebuild`, and the export before other commands destroy data.

use std::fs;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::charts::{external_release, rendered_revision, use_external_chart};
use crate::fixtures::queues::counted_queue;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const REBUILD: [&str; 4] = ["rebuild", "prodmq", "--confirm", "prodmq"];
const PLAN: [&str; 3] = ["rebuild", "prodmq", "--dry-run"];
const PURGE: [&str; 5] = ["delete", "prodmq", "--purge", "--confirm", "prodmq"];
const BACKUPS: &str = "home/.local/state/mqctl/prodmq";

fn with_queue(name: &str) -> Value {
    json!({"vhosts": [{"name": "/"}], "queues": [{"vhost": "/", "name": name, "durable": true}]})
}

/// Returns a running release. Its volumes have UIDs, unlike the next installation's.
fn running() -> World {
    let world = World::installed();
    for pod in objects::PODS {
        let mut claim = objects::claim(&format!("data-{pod}"));
        claim["metadata"]["uid"] = format!("old-{pod}").into();
        world.object(&format!("persistentvolumeclaim.data-{pod}"), &claim);
    }
    let queues = [
        counted_queue("bills", "classic", Some(4)),
        counted_queue("idle", "classic", Some(0)),
        counted_queue("orders", "quorum", Some(1212)),
        counted_queue("stuck", "quorum", None),
        counted_queue("events", "stream", Some(0)),
    ];
    world.write(
        "cluster/inventory.prodmq",
        &format!("{}\n", json!({"queues": queues, "transientMessages": 3})),
    );
    world.object("definitions.json", &with_queue("orders"));
    world
}

fn down() -> World {
    let world = running();
    for pod in objects::PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::unscheduled()));
    }
    world
}

fn save_backup(world: &World, name: &str, queue: &str) {
    fs::create_dir_all(world.path(BACKUPS)).unwrap();
    world.write(&format!("{BACKUPS}/{name}.json"), &with_queue(queue).to_string());
}

#[test]
fn does_not_bury_the_loss_under_risks_that_the_release_already_has() {
    let world = running();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    world.object("next", &rendered_revision("bitnami"));
    // The fake objects don't have Helm's labels, so hide them from the ownership check.
    let nothing = r#"{"items":[]}"#;
    world.respond_after("helm upgrade *", "kubectl * get --ignore-not-found *", 0, nothing, "");

    let plan = world.run(&PLAN).assert_exit(0);
    assert!(!plan.stdout.contains("KHEPRI-LEADER"), "{plan}");
}

/// Returns the name of the queue that the run imported.
fn imported_queue(run: &Transcript) -> Option<String> {
    let sent: Value = serde_json::from_str(imported_definitions(run).first()?).ok()?;
    Some(sent["queues"][0]["name"].as_str()?.to_owned())
}

fn deletes_volumes(run: &Transcript) -> bool {
    run.changes()
        .iter()
        .any(|call| call.args.iter().any(|arg| arg.starts_with("persistentvolumeclaim/")))
}

#[test]
fn rebuild_names_the_lost_messages_and_needs_the_release_name() {
    let world = running();
    assert_snapshot!(world.run(&PLAN).assert_exit(0).stdout, @r"
    test / rabbitmq / prodmq     Rebuild: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ·  Save the definitions        to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      !  Delete all brokers          DESTRUCTIVE: disconnects all clients at the same time
      -  Uninstall the Helm release  keeps the Erlang cookie and the password
      !  Delete 3 volumes (24Gi)     DESTRUCTIVE: including all messages, queues, users and definitions
      +  Install the Helm release    1 StatefulSet, 2 Services, 4 other objects
      +  Import the backup           1 virtual host, 1 queue

    warning: this can't be undone without a backup, so create one first:
             mqctl backup create prodmq --repository backups
    warning: RabbitMQ doesn't export queues that aren't running, so redeclare them and their bindings after an import: queue `/ stuck`

    1,219 messages will be lost, plus an unknown number in 2 queues
          1212  orders
             4  bills
       unknown  events (stream)
       unknown  stuck (not responding)
             3  in temporary queues
    ");
    let refused = world.run(&["rebuild", "prodmq", "--yes"]).assert_exit(64);
    refused.assert_unchanged();
    assert!(refused.stderr.contains("1212  orders"), "{refused}");
    let plan = world.run(&[&PLAN[..], &["-o", "json"]].concat()).json();
    assert_eq!(
        plan["lostMessages"]["queues"][0],
        json!({"queue": "orders", "messages": 1212, "stream": false})
    );
}

#[test]
fn rebuild_keeps_the_credentials_and_the_default_queue_type() {
    let world = running();
    let run = world.run(&REBUILD).assert_exit(0);
    assert_eq!(imported_queue(&run).as_deref(), Some("orders"));
    assert!(
        deletes_volumes(&run) && !run.wrote.iter().any(|file| file.contains("secrets")),
        "{run}"
    );
    assert!(
        run.calls.iter().any(|call| call.stdin.contains(r#""initialQueueType":"classic""#)),
        "{run}"
    );
    assert_eq!(
        world.run(&["status", "prodmq", "-o", "json"]).assert_exit(0).json()["credentialsAgree"],
        true
    );
}

#[test]
fn rebuild_resumes_with_the_same_backup_and_never_deletes_the_new_volumes() {
    const CLAIM: &str = "cluster/persistentvolumeclaim.data-prodmq-0";

    let marked = || {
        let world = running();
        let claim = fs::read_to_string(world.path(CLAIM)).unwrap();
        world.write(
            CLAIM,
            &claim.replace(r#""metadata":{"#, r#""metadata":{"labels":{"age":"old"},"#),
        );
        world
    };
    World::after_each_kill(marked, &REBUILD, |world| {
        let has_old_volumes =
            fs::read_to_string(world.path(CLAIM)).is_ok_and(|claim| claim.contains("old"));
        let backups = world.files_below(BACKUPS);

        let run = world.run(&REBUILD).assert_exit(0);
        assert_eq!(deletes_volumes(&run), has_old_volumes, "{run}");
        assert!(has_old_volumes || world.files_below(BACKUPS) == backups, "{run}");
        assert!(
            run.stdout.contains("rebuild is complete")
                || imported_queue(&run).as_deref() == Some("orders"),
            "{run}"
        );
        world.run(&["plan", "prodmq"]).assert_exit(0);
        assert!(world.run(&PLAN).stdout.contains("DESTRUCTIVE"), "a later rebuild is a new one");
    });
}

#[test]
fn interrupted_rebuild_blocks_an_installation_until_it_is_abandoned() {
    let world = running();
    world.run_killed("kill/after", "helm upgrade*", &REBUILD);
    let status = world.run(&["status", "prodmq"]).assert_exit(4);
    assert!(status.stdout.contains("was interrupted; to finish it: mqctl rebuild prodmq"));
    let doctor = world.run(&["doctor", "prodmq"]).assert_exit(4).stdout;
    assert!(doctor.contains("a rebuild of `prodmq` was interrupted"), "{doctor}");
    assert!(
        doctor.contains("risk:  finishing it deletes the old volumes")
            && doctor.contains("mqctl abandon prodmq"),
        "{doctor}"
    );
    world.run(&["definitions", "export", "prodmq"]).assert_exit(78).assert_unchanged();
    world.run(&["install", "prodmq", "--yes"]).assert_exit(78).assert_unchanged();

    fs::rename(world.path(BACKUPS), world.path("work/prodmq")).unwrap();
    let lost = world.run(&REBUILD).assert_exit(78);
    lost.assert_unchanged();
    assert!(lost.stderr.contains("could not find the interrupted rebuild's backup"), "{lost}");
    world.run(&[&PLAN[..], &["--backup-dir", "."]].concat()).assert_exit(0);

    assert!(world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0).plan_changes().is_empty());
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn rebuild_without_brokers_imports_the_last_backup_of_this_cluster() {
    let world = down();
    save_backup(&world, "staging_rabbitmq_2020-03-01T00-00-00Z", "of-another-context");
    save_backup(&world, "test_other_2020-03-01T00-00-00Z", "of-another-namespace");
    let refused = world.run(&REBUILD).assert_exit(78);
    refused.assert_unchanged();
    assert_snapshot!(refused.output(), @"
    $ mqctl rebuild prodmq --confirm prodmq   [exit 78]
    error: could not export definitions from any broker in `prodmq`, and `~/home/.local/state/mqctl/prodmq` contains no backup; nothing was changed
    hint: mqctl rebuild prodmq --file PATH
          # use a backup stored elsewhere
    hint: mqctl rebuild prodmq --no-import
          # recreate only what the profile declares
    ");
    assert_eq!(
        imported_queue(&down().run(&[&REBUILD[..], &["--no-import"]].concat()).assert_exit(0)),
        None
    );

    save_backup(&world, "test_rabbitmq_2020-02-01T00-00-00Z", "orders");
    save_backup(&world, "test_rabbitmq_2020-01-01T00-00-00Z", "older");
    let status = world.run(&["status", "prodmq", "-o", "json"]).json();
    assert_eq!(status["lastBackup"]["savedAt"], "2020-02-01T00:00:00Z");
    let run = world.run(&REBUILD).assert_exit(0);
    assert_eq!(imported_queue(&run).as_deref(), Some("orders"));
    assert!(
        run.stderr.contains("h ago (") && run.stderr.contains("no broker was able to count them"),
        "{run}"
    );
}

#[test]
fn rebuild_deletes_nothing_unless_it_can_import_the_definitions() {
    let world = running();
    world.object("definitions.json", &json!({"users": [{"name": "admin", "password_hash": ""}]}));
    let run = world.run(&REBUILD).assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains("has no `tags` field"), "{run}");

    save_backup(&world, "test_rabbitmq_2020-01-01T00-00-00Z", "older");
    world.truncate_output("*definitions:export*");
    world.run(&REBUILD).assert_exit(69).assert_unchanged();
    world.run(&PURGE).assert_exit(69).assert_unchanged();
}

#[test]
fn rebuild_and_purge_name_the_cause_of_an_export_that_crashes() {
    let world = running();
    let crash = "RabbitMQ cannot export its definitions: 3.10 fails on parameters such as \
         `federation-upstream-set`";
    world.refuse("*definitions:export", crash);
    for command in [&REBUILD[..], &PURGE] {
        let run = world.run(command).assert_exit(69);
        run.assert_unchanged();
        assert!(
            run.stderr.contains("`federation-upstream-set`")
                && run.stderr.contains("list_parameters"),
            "{run}"
        );
    }
}

#[test]
fn rebuild_does_not_export_an_empty_broker_beside_the_cluster() {
    let world = running();
    world.answer_once(
        "*exec --stdin prodmq-0*definitions:export*",
        &json!({"vhosts": [{"name": "/"}]}),
    );
    let plan = world.run(&[&PLAN[..], &["-o", "json"]].concat()).json();
    assert!(
        plan["steps"][0]["calls"][0].as_str().unwrap().contains("exec --stdin prodmq-1"),
        "{plan:#}"
    );
}

#[test]
fn purge_exports_the_definitions_first_or_names_the_last_backup() {
    let run = running().run_with(("MQCTL_BACKUP_DIR", "saved"), &PURGE).assert_exit(0);
    let is_backup = |file: &String| {
        file.starts_with("work/saved/prodmq/test_rabbitmq_") && file.ends_with("(600)")
    };
    assert!(run.wrote.iter().any(is_backup), "{run}");

    let world = down();
    save_backup(&world, "test_rabbitmq_2020-01-01T00-00-00Z", "orders");
    let run = world.run(&PURGE).assert_exit(0);
    assert!(
        run.stderr
            .contains("no broker can export the definitions first; the last backup was saved "),
        "{run}"
    );
}

#[test]
fn deletes_nothing_if_the_new_objects_are_invalid() {
    let world = running();
    world.profile("prodmq", &format!("{PROFILE}resources: {{requests: {{memory: 2Gi}}}}\n"));
    world.object("next", &rendered_revision("builtin"));
    let invalid = "The StatefulSet \"prodmq\" is invalid: requests: must be less than or equal to memory limit\n";
    // The fake objects don't have Helm's labels, so hide them from the ownership check.
    world.respond_after(
        "helm upgrade *",
        "kubectl * get --ignore-not-found *",
        0,
        r#"{"items":[]}"#,
        "",
    );
    world.respond(
        "kubectl * --namespace default apply --server-side --dry-run=server *",
        1,
        "",
        invalid,
    );
    let run = world.run(&REBUILD).assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains("the API server rejected an object"), "{run}");
}

#[test]
fn names_the_entries_that_the_profile_changes_after_the_backup() {
    let with_limit = |limit: u32| {
        let policy = json!({"vhost": "/", "name": "limit", "pattern": "^a", "definition": {"max-length": limit}});
        json!({"policies": [policy], "global_parameters": [{"name": "cluster_tags", "value": []}]})
    };
    let world = running();
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    world.object("definitions.json", &with_limit(5));
    for (limit, is_named) in [(5, false), (1, true)] {
        world.write("work/profiles/d.json", &with_limit(limit).to_string());
        let plan = world.run(&PLAN).assert_exit(0).stdout;
        assert_eq!(plan.contains("override the backup for policy `/ limit`"), is_named, "{plan}");
        assert!(!plan.contains(" skip"), "`cluster_tags` is empty: {plan}");
    }
}

#[test]
fn imports_the_backup_before_the_definitions_of_the_profile() {
    let world = running();
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    world.write("work/profiles/d.json", &with_queue("declared").to_string());
    let plan = world.run(&PLAN).assert_exit(0).stdout;
    assert!(
        plan.find("Import the backup").unwrap() < plan.find("Import definitions").unwrap(),
        "{plan}"
    );
}
