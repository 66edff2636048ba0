//! Migrations that are rejected or unnecessary.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::{
    MIGRATED_QUEUES, inventory, migration_waiting_for_publishers, ready_to_migrate,
};
use crate::harness::objects;
use crate::harness::world::World;
use crate::migrate::{RETIRE, emptied, moved};

#[test]
fn rejects_retiring_without_a_completed_migration() {
    let refused = |world: &World| {
        let run = world.run(&RETIRE).assert_exit(78);
        run.assert_unchanged();
        run.output()
    };
    assert_snapshot!(refused(&ready_to_migrate()), @"
    $ mqctl migrate prodmq --retire --yes   [exit 78]
    error: cannot retire `prodmq` because it has not been migrated; nothing was changed
    hint: mqctl migrate prodmq --chart builtin --as prodmq-next
          # migrate it first
    ");
    let world = moved();
    world.object("inventory.prodmq", &inventory(&MIGRATED_QUEUES, &[0, 3]));
    assert_snapshot!(refused(&world), @"
    $ mqctl migrate prodmq --retire --yes   [exit 78]
    error: cannot retire `prodmq`: 3 messages left in `prodmq`: / bills; nothing was changed
    hint: mqctl migrate prodmq
          # to move the rest
    hint: point its clients to amqp://user@prodmq-next.rabbitmq.svc:5672
    see: mqctl explain MIGRATION
    ");
    world.object("inventory.prodmq", &inventory(&MIGRATED_QUEUES, &[0, 0]));
    world.object("inventory.prodmq-next", &inventory(&MIGRATED_QUEUES[..1], &[6000]));
    assert!(refused(&world).contains("`prodmq-next` is missing 1 queue from `prodmq`: / bills"));
}

#[test]
fn refuses_to_delete_a_cluster_with_remaining_messages() {
    let world = migration_waiting_for_publishers();
    world.run(&MIGRATE).assert_exit(75);
    world.object("inventory.prodmq", &inventory(&MIGRATED_QUEUES, &[0, 3]));
    let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl delete prodmq --yes   [exit 78]
    error: `prodmq` is being migrated to `prodmq-next`, and still has 3 messages; nothing was changed
    hint: mqctl migrate prodmq
          # move the rest and delete the shovels
    hint: mqctl migrate prodmq --retire
          # then uninstall prodmq
    see: mqctl explain MIGRATION
    ");
    world.object("inventory.prodmq", &emptied());
    let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("and its shovels still exist; nothing was changed"), "{run}");
    world.object("inventory.prodmq", &inventory(&MIGRATED_QUEUES, &[0, 0]));
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
}

/// The migration began with no messages left, so a remaining broker does not know about the others.
#[test]
fn needs_consent_to_delete_uncounted_messages() {
    let stopped = || {
        let world = migration_waiting_for_publishers();
        world.run(&MIGRATE).assert_exit(75);
        objects::PODS.iter().for_each(|pod| {
            world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
        });
        world
    };
    let world = stopped();
    let refused = |args: &[&str]| {
        let run = world.run(args).assert_exit(78);
        run.assert_unchanged();
        run.stderr
    };
    let plain = refused(&["delete", "prodmq", "--yes"]);
    assert_snapshot!(plain, @"
    error: `prodmq` is being migrated to `prodmq-next`, and its remaining messages cannot be counted: cannot move messages from `prodmq`, because none of its brokers is ready; nothing was changed
    hint: mqctl doctor prodmq
    hint: mqctl delete prodmq --confirm prodmq
          # delete anyway; its messages stay on the volumes
    see: mqctl explain MIGRATION
    ");
    assert_eq!(
        refused(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]),
        plain,
        "its volumes stay in any case"
    );
    world.run(&["delete", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert!(
        world.files_below("cluster").contains_key("cluster/persistentvolumeclaim.data-prodmq-0")
    );
    let world = moved();
    world.write("kill/after", "kubectl * --replicas 1\n");
    world.run_with_children(&["delete", "prodmq", "--yes"]);
    world.object("inventory.prodmq", &Value::Null);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn rejects_impossible_migrations() {
    let world = ready_to_migrate();
    let refused = |code: i32, args: &[&str]| {
        let run = world.run(&[&["migrate", "prodmq"], args, &["--yes"]].concat()).assert_exit(code);
        run.assert_unchanged();
        run.stderr
    };
    assert!(refused(64, &["--chart", "cloudpirates"]).contains("builtin, operator"));
    assert_snapshot!(refused(64, &["--chart", "builtin", "--as", "prodmq"]), @"
    error: `--as`: cannot name the new profile `prodmq`: the old release already uses it; nothing was changed
    hint: mqctl migrate prodmq --chart builtin --as NEW
    ");
    assert_snapshot!(refused(64, &[]), @"
    error: --chart is required to start migrating `prodmq`; nothing was changed
    hint: mqctl migrate prodmq --chart builtin
    ");
    world.profile("other", "format: 1\nnamespace: rabbitmq\n");
    assert_snapshot!(refused(65, &["--chart", "builtin", "--as", "other"]), @r#"
    error: `profiles/other.yaml`: `values.plugins` is missing rabbitmq_shovel, which is needed to move the messages; nothing was changed
    hint: in the profile: values: {"plugins":["rabbitmq_management","rabbitmq_prometheus","rabbitmq_shovel"]}
    "#);
    world.profile("other", "format: 1\nnamespace: rabbitmq\nplugins: [rabbitmq_mqtt]\n");
    assert!(
        refused(65, &["--chart", "builtin", "--as", "other"])
            .contains("add rabbitmq_shovel to `plugins`")
    );
    world.profile("far", "format: 1\nnamespace: elsewhere\n");
    assert!(
        refused(64, &["--chart", "builtin", "--as", "far"]).contains("uses namespace `elsewhere`")
    );
    world.write(
        "work/profiles/prodmq-next.secrets.yaml",
        "erlangCookie: \"OTHER\"\npassword: \"other\"\n",
    );
    let file = world.path("work/profiles/prodmq-next.secrets.yaml");
    std::fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    assert_snapshot!(refused(78, &["--chart", "builtin", "--as", "prodmq-next"]), @"
    error: the Erlang cookie for `prodmq-next` does not match the old release's; nothing was changed
    hint: move profiles/prodmq-next.secrets.yaml aside, and mqctl will recreate it with the old credentials
    ");
}

#[test]
fn rejects_a_migration_if_messages_cannot_be_counted() {
    let refused = |code: i32, old: &Value| {
        let world = ready_to_migrate();
        world.object("inventory.prodmq", old);
        let run = world.run(&MIGRATE).assert_exit(code);
        run.assert_unchanged();
        run.stderr
    };
    let mut silent = inventory(&MIGRATED_QUEUES, &[1, 2]);
    silent["queues"][0]["counts"] = Value::Null;
    assert_snapshot!(refused(75, &silent), @"
    error: could not get a message count for 1 queue in `prodmq`: / orders; nothing was changed
    hint: mqctl doctor prodmq
    ");
    let mut unknown = inventory(&MIGRATED_QUEUES, &[1, 2]);
    unknown["clients"] = Value::Null;
    assert!(refused(75, &unknown).contains("did not report its clients; nothing was changed"));
    let world = ready_to_migrate();
    objects::PODS.iter().for_each(|pod| {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
    });
    let run = world.run(&MIGRATE).assert_exit(78);
    assert!(run.stderr.contains("`prodmq`, because none of its brokers is ready"), "{run}");
}

#[test]
fn a_taken_name_leads_to_no_command_that_needs_the_new_profile() {
    let world = ready_to_migrate();
    let manifest = "---\napiVersion: v1\nkind: Service\nmetadata: {name: prodmq-next}\n";
    world.object("next", &json!({"manifest": manifest}));
    world.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
    world.object("service.prodmq-next", &objects::named("Service", "prodmq-next"));

    let run = world.run(&MIGRATE).assert_exit(78);
    run.assert_unchanged();
    assert_eq!(run.hint(), "use --as to give the new release another name", "{run}");
}
