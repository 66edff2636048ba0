//! `mqctl migrate` after a kill at each command, and the removal of the old release.

use insta::assert_snapshot;
use serde_json::Value;

use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::{
    MIGRATED_QUEUES, inventory, migration_waiting_for_publishers, ready_to_migrate, with_clients,
};
use crate::harness::world::World;
use crate::migrate::{RETIRE, emptied, moved, without_secrets};

#[test]
fn next_run_completes_a_killed_migration() {
    World::after_each_kill(ready_to_migrate, &MIGRATE, |world| {
        without_secrets(&world.run(&MIGRATE).assert_exit(0));
        world.run(&MIGRATE).assert_exit(0).assert_unchanged();

        let now = std::fs::read_to_string(world.path("cluster/inventory.prodmq-next")).unwrap();
        assert_eq!(
            serde_json::from_str::<Value>(&now).unwrap(),
            inventory(&MIGRATED_QUEUES, &[6000, 4000])
        );
    });
}

#[test]
fn creates_the_shovel_for_a_queue_of_the_same_name_in_another_virtual_host() {
    let world = ready_to_migrate();
    world.run_killed("kill/after", "kubectl * exec *create_shovels", &MIGRATE);

    let mut old =
        inventory(&[MIGRATED_QUEUES[0], MIGRATED_QUEUES[1], MIGRATED_QUEUES[0]], &[0, 0, 5]);
    old["queues"][2]["vhost"] = "shop".into();
    old["hasMigrationUser"] = true.into();
    world.object("inventory.prodmq", &old);

    let run = world.run(&MIGRATE);
    let creation = run
        .calls
        .iter()
        .find(|call| call.fits("*create_shovels"))
        .unwrap_or_else(|| panic!("{run}"));
    assert_eq!(creation.input()["queues"], serde_json::json!([["shop", "orders"]]));
}

#[test]
fn holds_both_leases_after_a_kill() {
    let world = ready_to_migrate();
    world.write("kill/after", "kubectl * exec *create_shovels\n");
    world.run_with_children(&MIGRATE);
    let left = world.files_below("cluster");
    for release in ["prodmq", "prodmq-next"] {
        let lease = left.get(&format!("cluster/lease.{release}-mqctl"));
        assert!(
            lease.is_some_and(|lease| String::from_utf8_lossy(lease).contains(" migrate)\"")),
            "{release}"
        );
    }
    world.run(&MIGRATE).assert_exit(0);
    assert!(
        !world.files_below("cluster").keys().any(|file| file.contains("lease.")),
        "both are given back"
    );
}

#[test]
fn releases_the_old_lease_if_the_new_one_is_held() {
    let world = ready_to_migrate();
    world.respond("kubectl * create * <*prodmq-next-mqctl*", 1, "", "Error from server (AlreadyExists): error when creating \"STDIN\": leases.coordination.k8s.io \"prodmq-next-mqctl\" already exists");
    let run = world.run(&MIGRATE).assert_exit(75);
    assert!(run.stderr.contains("another mqctl process just changed `prodmq-next`"), "{run}");
    assert!(!world.files_below("cluster").contains_key("cluster/lease.prodmq-mqctl"), "{run}");
}

/// The old StatefulSet points to the new profile, which specifies the chart.
#[test]
fn continues_without_the_chart_argument() {
    let world = migration_waiting_for_publishers();
    world.run(&MIGRATE).assert_exit(75);
    world.object("inventory.prodmq", &emptied());
    let run = world.run(&["migrate", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.stdout.contains("All messages from prodmq are now in prodmq-next"), "{run}");
    world.run(&["migrate", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
}

/// The existing shovels stay and can log in again.
#[test]
fn recreates_a_deleted_shovel_user() {
    let world = migration_waiting_for_publishers();
    world.run(&MIGRATE).assert_exit(75);
    world.object("inventory.prodmq", &with_clients(inventory(&MIGRATED_QUEUES, &[0, 0]), 1));
    let run = world.run(&["migrate", "prodmq", "--yes"]).assert_exit(75);
    assert!(run.stderr.contains("Created the shovel user"), "{run}");
    assert!(!run.calls.iter().any(|call| call.fits("*create_shovels")), "{run}");
    let left = world.files_below("cluster");
    assert!(
        String::from_utf8_lossy(&left["cluster/inventory.prodmq"])
            .contains("\"hasMigrationUser\":true")
    );
}

#[test]
fn retire_deletes_remaining_shovels() {
    let world = migration_waiting_for_publishers();
    world.run(&MIGRATE).assert_exit(75);
    world.object("inventory.prodmq", &emptied());
    let run = world.run(&RETIRE).assert_exit(0);
    let of = |word: &str| {
        run.calls
            .iter()
            .position(|call| call.to_string().contains(word) || call.stdin.contains(word))
    };
    let order = ["delete_shovels", "delete_user", "helm uninstall"].map(of);
    assert!(order.iter().all(Option::is_some) && order.is_sorted(), "{order:?} {run}");
    assert_eq!(world.journal()["migration"]["retired"], true);
}

#[test]
fn retires_the_old_cluster_when_it_is_empty() {
    let world = moved();
    let plan = world.run(&[&RETIRE[..3], &["--dry-run"]].concat()).assert_exit(0);
    assert_snapshot!(plan.output(), @r"
    $ mqctl migrate prodmq --retire --dry-run   [exit 0]
    test / rabbitmq / prodmq     Retire the release, keeping its volumes, Secret and profile

      ·  Save the definitions        to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0               last, so that it has the newest metadata
      -  Uninstall the Helm release  deletes the StatefulSet, Services and ConfigMap

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Messages   No message loss is expected
    ");
    let run = world.run(&RETIRE).assert_exit(0);
    assert_snapshot!(run.stdout, @"
    Kept volumes data-prodmq-0, data-prodmq-1, data-prodmq-2, Secret prodmq-mqctl-credentials and the profile.
    prodmq is retired. To delete its data, run mqctl delete prodmq --purge
    ");
    let left = world.files_below("cluster");
    assert!(
        !left.contains_key("cluster/statefulset.prodmq")
            && left.contains_key("cluster/statefulset.prodmq-next")
    );
    for file in [
        "secret.prodmq-mqctl-credentials",
        "persistentvolumeclaim.data-prodmq-0",
        "pod.prodmq-next-0",
    ] {
        assert!(left.contains_key(&format!("cluster/{file}")), "{file}");
    }
    world.run(&RETIRE).assert_exit(0).assert_unchanged();
}

#[test]
fn a_retirement_ends_the_scheduled_backups() {
    let world = moved();
    edit_object(&world, "secret.prodmq-mqctl-credentials", |secret| {
        secret["metadata"]["annotations"]["mqctl/backup-schedule"] = "digest".into();
    });

    let run = world.run(&RETIRE).assert_exit(0);
    assert!(
        run.calls.iter().any(|call| call.to_string().contains("cronjob/prodmq-backup")),
        "{run}"
    );
}

#[test]
fn resumes_a_killed_retirement() {
    for pattern in [
        r#"kubectl * replace *retired\":true*"#,
        "kubectl * --replicas 2",
        "kubectl * --replicas 0",
        "helm uninstall *",
    ] {
        let world = moved();
        world.write("kill/after", &format!("{pattern}\n"));
        assert_eq!(world.run_with_children(&RETIRE).code, Some(128 + 9), "{pattern}");
        world.run(&RETIRE).assert_exit(0);
        assert!(
            !world.files_below("cluster").contains_key("cluster/statefulset.prodmq"),
            "{pattern}"
        );
    }
}

#[test]
fn json_plan_contains_reason_and_impact() {
    let plan = ready_to_migrate()
        .run(&[
            "migrate",
            "prodmq",
            "--chart",
            "builtin",
            "--as",
            "prodmq-next",
            "--dry-run",
            "-o",
            "json",
        ])
        .assert_exit(0)
        .json();
    let told = plan["explanations"].as_array().unwrap();
    let about: Vec<&str> = told.iter().map(|one| one["about"].as_str().unwrap()).collect();
    assert_eq!(about, ["Side by side", "Cost", "Clients", "Rollback"]);
    assert!(
        told[1]["text"].as_str().unwrap().starts_with("3 extra brokers until prodmq is retired"),
        "{plan:#}"
    );
}
