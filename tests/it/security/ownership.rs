//! mqctl overwrites and deletes only its own objects, and gives the backup job only what it needs.

use serde_json::{Value, json};

use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::UPGRADE;
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

fn scheduled() -> World {
    let world = World::installed();
    let backup =
        "{repository: 's3:example.com/b', schedule: '0 2 * * *', secret: restic, image: 'mqctl:1'}";
    world.profile("prodmq", &format!("{PROFILE}backup: {backup}\n"));
    world
}

/// Adds an object with these labels, and returns its file.
fn add(world: &World, kind: &str, name: &str, labels: &Value) -> String {
    let file = format!("{}.{name}", kind.to_lowercase());
    world.object(&file, &json!({"kind": kind, "metadata": {"name": name, "labels": labels}}));
    format!("cluster/{file}")
}

fn annotate_secret(world: &World, key: &str, value: &str) {
    let mut secret = objects::secret(objects::COOKIE, objects::PASSWORD);
    secret["metadata"]["annotations"][key] = value.into();
    world.object("secret.prodmq-mqctl-credentials", &secret);
}

fn of_mqctl(release: &str) -> Value {
    json!({"app.kubernetes.io/managed-by": "mqctl", "app.kubernetes.io/instance": release})
}

#[test]
fn a_schedule_overwrites_no_object_of_a_team() {
    let of_chart =
        json!({"app.kubernetes.io/managed-by": "Helm", "heritage": "Helm", "release": "prodmq"});
    for (kind, labels) in [
        ("CronJob", json!({})),
        ("Role", json!({"app.kubernetes.io/instance": "prodmq"})),
        ("RoleBinding", of_chart),
        ("ServiceAccount", of_mqctl("other")),
    ] {
        let world = scheduled();
        add(&world, kind, "prodmq-backup", &labels);

        for args in [&UPGRADE[..], &["plan", "prodmq"]] {
            let run = world.run(args).assert_exit(78);
            run.assert_unchanged();
            let name = format!("`{}/prodmq-backup` already exists", kind.to_lowercase());
            assert!(run.stderr.contains(&name), "{run}");
        }
    }
}

#[test]
fn the_hint_hands_an_object_over() {
    let world = scheduled();
    add(&world, "Role", "prodmq-backup", &json!({}));

    let refused = world.run(&UPGRADE).assert_exit(78);
    let hint = refused.hint_with(" label ");
    world.transcribe(&[], &mut world.shell(hint, &[])).assert_exit(0);
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn removing_a_schedule_deletes_only_the_objects_of_mqctl() {
    let world = World::installed();
    annotate_secret(&world, "mqctl/backup-schedule", "0123456789ab");
    let foreign = add(&world, "CronJob", "prodmq-backup", &json!({}));
    let own = add(&world, "Role", "prodmq-backup", &of_mqctl("prodmq"));

    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(
        run.stderr.contains("Will keep cronjob/prodmq-backup, which mqctl doesn't own"),
        "{run}"
    );
    assert!(world.path(&foreign).exists() && !world.path(&own).exists(), "{run}");
}

#[test]
fn a_purge_keeps_objects_that_only_have_a_name_of_mqctl() {
    let world = World::installed();
    let files = [("Secret", "tls"), ("ConfigMap", "evidence"), ("Pod", "reader-0")]
        .map(|(kind, role)| add(&world, kind, &format!("prodmq-mqctl-{role}"), &json!({})));

    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(files.iter().all(|file| world.path(file).exists()));
    for own in ["secret.prodmq-mqctl-credentials", "persistentvolumeclaim.data-prodmq-0"] {
        assert!(!world.path(&format!("cluster/{own}")).exists(), "{own}");
    }
}

#[test]
fn a_rotation_overwrites_no_foreign_secret() {
    let world = World::installed();
    let file = add(&world, "Secret", "prodmq-mqctl-retired", &json!({}));
    let before = read_file(&world, &file);

    world.run(&["credentials", "rotate", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
    assert_eq!(read_file(&world, &file), before);
}

#[test]
fn an_object_whose_owner_is_unknown_is_not_overwritten() {
    let world = scheduled();
    let refusal = "Error from server (Forbidden): roles.rbac.authorization.k8s.io \"prodmq-backup\" is forbidden";
    world.respond("kubectl * get * role/prodmq-backup*", 1, "", refusal);
    world.run(&UPGRADE).assert_exit(77).assert_unchanged();
}

#[test]
fn the_backup_job_may_change_only_what_its_plan_says() {
    let world = scheduled();
    // A liveness probe makes the job need helper pods, and with them the most permissions.
    let mut set: Value =
        serde_json::from_str(&read_file(&world, "cluster/statefulset.prodmq")).unwrap();
    let broker = json!({"name": "rabbitmq", "livenessProbe": {"tcpSocket": {"port": 5672}}});
    set["spec"]["template"] = json!({"spec": {"containers": [broker]}});
    world.object("statefulset.prodmq", &set);

    let run = world.run(&UPGRADE).assert_exit(0);
    for words in ["will run the image `mqctl:1`", "read the password", "could mount any Secret"] {
        assert!(run.stderr.contains(words), "{words}: {run}");
    }

    let applied = run.calls.iter().find(|call| call.stdin.contains("CronJob")).unwrap().input();
    let rules = applied["items"][1]["rules"].as_array().unwrap();
    for rule in rules {
        let verbs = rule["verbs"].as_array().unwrap();
        let only_reads =
            verbs.iter().all(|verb| verb == "get" || verb == "list" || verb == "watch");
        let has_names = rule["resourceNames"] != json!([]);

        match rule["resources"][0].as_str().unwrap() {
            "secrets" => assert!(only_reads && has_names, "{rule}"),
            "configmaps" | "leases" if rule["verbs"] == json!(["create"]) => {}
            _ => assert!(only_reads || has_names, "{rule}"),
        }
    }
}
