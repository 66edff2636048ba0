//! A backup includes everything its profile refers to, so it can be restored from a new machine
//! into an empty cluster.

use std::fs;

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{CREATE, RESTORE};
use crate::fixtures::backups::{
    BACKUP_ID, BACKUP_SETTINGS, ready_for_backup, restore_interrupted_at, with_sound_archives,
};
use crate::fixtures::credentials::{bound_password, with_applied_binding};
use crate::harness::objects::{self, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const DEFINITIONS: &str = r#"{"vhosts": [{"name": "shop"}]}"#;
const REFERENCES: &str = "
definitions: ../shop.json
storage: {class: gone}
credentials: {password: {env: MQ_PASSWORD}}
users:
- {name: orders, password: {generate: true}, binding: {namespace: shop, name: orders-mq}, permissions: []}
- {name: audit, password: {secret: {name: audit, key: password}}, permissions: []}
";
const SCHEDULE: &str = "backup: {repository: 's3:example.com/b', schedule: '0 2 * * *', secret: restic, image: 'mqctl:1'}\n";

fn stateful_set() -> Value {
    let sources = json!([{"secretRef": {"name": "ldap"}}, {"configMapRef": {"name": "tuning"}}]);
    let mounts = json!([{"name": "data", "mountPath": "/var/lib/rabbitmq"}]);
    let mut set = objects::stateful_set(3, "d");
    set["spec"]["podManagementPolicy"] = "Parallel".into();
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    set["spec"]["template"] = json!({"spec": {
        "containers": [{"name": "rabbitmq", "envFrom": sources, "volumeMounts": mounts}],
        "imagePullSecrets": [{"name": "registry"}],
    }});
    set
}

fn store(world: &World, kind: &str, name: &str, key: &str) {
    let mut object = objects::named(kind, name);
    object["data"] = json!({key: base64(&format!("canary-of-{name}-0123456789"))});
    world.object(&format!("{}.{name}", kind.to_lowercase()), &object);
}

fn production(settings: &str) -> World {
    let world = ready_for_backup(0);
    world.profile("prodmq", &format!("{PROFILE}{settings}"));
    world.write("work/shop.json", DEFINITIONS);
    world.object("statefulset.prodmq", &stateful_set());

    for name in ["audit", "ldap", "registry", "restic", "unrelated"] {
        store(&world, "Secret", name, "password");
    }
    store(&world, "Secret", "prodmq-mqctl-users", "orders");
    store(&world, "ConfigMap", "tuning", "LEVEL");
    world
}

/// The stand-in has no volumes, so the backup fails after it has stored its attachments.
fn attachments_of(world: &World, create: &[&str]) -> String {
    world.allow_unforeseen_calls();
    let run = world.run(&[create, &["--repository=backups", "--timeout=1s"]].concat());
    assert!(world.path("work/backups").exists(), "{run}");

    let mut files = world.files_below("work/backups").into_iter();
    let file = files.find(|(path, _)| path.ends_with("attachments.json"));
    String::from_utf8(file.unwrap_or_else(|| panic!("{run}")).1).unwrap()
}

/// An empty cluster, and a directory containing only a backup of this profile.
fn after_disaster(settings: &str, attachments: &str) -> World {
    let world = World::new();
    fs::remove_dir_all(world.path("work/profiles")).unwrap();
    world.write("cluster/template", &stateful_set().to_string());
    world.allow_unforeseen_calls();

    let dir = format!("work/backups/rabbitmq/prodmq/{BACKUP_ID}");
    fs::create_dir_all(world.path(&dir)).unwrap();
    for (path, bytes) in with_sound_archives().files_below("work/backups") {
        fs::write(world.path(&path), bytes).unwrap();
    }

    let file = format!("{dir}/manifest.json");
    let mut manifest: Value = serde_json::from_str(&read(&world, &file)).unwrap();
    manifest["profile"] = format!("{PROFILE}{settings}").into();
    manifest["attachmentsSha256"] = format!("{:x}", Sha256::digest(attachments)).into();
    world.write(&file, &manifest.to_string());
    world.write(&format!("{dir}/attachments.json"), attachments);
    world
}

/// The restore gets as far as the volumes, which the stand-in can't fill.
fn restore(world: &World, flags: &[&str]) -> Transcript {
    world.run(&[&RESTORE[..], &["--repository=backups", "--timeout=1s"], flags].concat())
}

fn read(world: &World, file: &str) -> String {
    fs::read_to_string(world.path(file)).unwrap_or_default()
}

#[test]
fn a_new_computer_and_cluster_get_everything_that_the_profile_refers_to() {
    let attachments = attachments_of(&production(REFERENCES), &CREATE);
    assert!(!attachments.contains("unrelated"));

    let world = after_disaster(REFERENCES, &attachments);
    restore(&world, &["--dry-run"]).assert_exit(0).assert_unchanged();
    assert!(!world.path("work/profiles").exists());

    let run = restore(&world, &["-vv"]);
    assert!(run.changing_verbs().contains(&"upgrade"), "{run}");
    for name in ["audit", "ldap", "registry", "prodmq-mqctl-users"] {
        let password = base64(&format!("canary-of-{name}-0123456789"));
        assert!(read(&world, &format!("cluster/secret.{name}")).contains(&password), "{name}");
        assert!(!run.output().contains(&password), "{run}");
    }
    assert!(world.path("cluster/configmap.tuning").exists());
    assert!(world.path("cluster/namespace.shop").exists());

    assert_eq!(read(&world, "work/profiles/prodmq.files/definitions.json"), DEFINITIONS);
    assert!(read(&world, SECRETS_FILE).contains(objects::PASSWORD));
    world.run(&["plan", "prodmq", "--offline"]).assert_exit(0);
}

#[test]
fn a_restore_replaces_no_object_and_creates_only_what_the_profile_refers_to() {
    let mut attachments: Value =
        serde_json::from_str(&attachments_of(&production(""), &CREATE)).unwrap();
    attachments["objects"]["secret/planted"] = json!({"data": {}});
    attachments["objects"]["secret/registry"]["type"] =
        "kubernetes.io/service-account-token".into();

    let world = after_disaster("", &attachments.to_string());
    world.object("secret.ldap", &objects::named("Secret", "ldap"));
    let plan = restore(&world, &["--dry-run"]).assert_exit(0).stdout;

    let step = plan.lines().find(|line| line.contains("Create ConfigMap tuning"));
    assert!(step.is_some_and(|line| line.ends_with("from the backup")), "{plan}");
    for name in ["ldap", "planted", "registry"] {
        assert!(!plan.contains(&format!("Secret {name}")), "{plan}");
    }
}

#[test]
fn a_chart_comes_from_the_backup_only_with_approval() {
    let settings = "chart: {ref: ../mq}\n";
    let production = production(settings);
    production.run(&["export", "chart", "mq"]).assert_exit(0);
    let world = after_disaster(settings, &attachments_of(&production, &CREATE));

    let refusal = restore(&world, &[]).assert_exit(64);
    assert!(refusal.stderr.contains("--allow-commands"), "{refusal}");

    assert!(refusal.calls.iter().all(|call| call.verb() != "template"), "{refusal}");

    let run = restore(&world, &["--allow-commands"]);
    assert!(run.changing_verbs().contains(&"upgrade"), "{run}");
    let restored = world.files_below("work/profiles/prodmq.files/chart");
    assert!(restored.values().eq(production.files_below("work/mq").values()));
    world.run(&["plan", "prodmq", "--offline"]).assert_exit(0);
}

#[test]
fn a_scheduled_backup_gets_the_files_and_may_read_the_objects() {
    let world = production(&format!("definitions: ../shop.json\n{SCHEDULE}"));
    let upgrade = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);

    let job = upgrade.calls.iter().find(|call| call.stdin.contains("CronJob")).unwrap().input();
    let role = job["items"][1].to_string();
    for name in ["ldap", "tuning", "registry", "restic", "prodmq-mqctl-files", "prodmq-mqctl-ca"] {
        assert!(role.contains(&format!("\"{name}\"")), "{name}: {role}");
    }

    world.remove("work/shop.json");
    let attachments: Value = serde_json::from_str(&attachments_of(&world, &CREATE)).unwrap();
    assert!(attachments["files"].is_string());
    assert!(attachments["objects"]["secret/restic"].is_null(), "it unlocks another repository");
}

#[test]
fn a_backup_says_what_it_lacks() {
    let world = production(&format!("definitions: lost.json\n{BACKUP_SETTINGS}"));
    let mut set = stateful_set();
    set["spec"]["template"]["spec"]["priorityClassName"] = "high".into();
    world.object("statefulset.prodmq", &set);
    world.respond("kubectl * get *secret/ldap*", 1, "", "secrets \"ldap\" is forbidden");

    let plan = world.run(&[&CREATE[..], &["--dry-run"]].concat()).assert_exit(0).stdout;
    for words in ["won't include secret/ldap", "lost.json", "also need PriorityClass `high`"] {
        assert!(plan.contains(words), "{words}\n{plan}");
    }
}

#[test]
fn a_restore_names_everything_that_is_missing_at_once() {
    let world = after_disaster(&REFERENCES.replace("credentials", "# credentials"), "{}");
    let run = restore(&world, &[]).assert_exit(78);
    run.assert_unchanged();

    for name in ["`audit`", "`ldap`", "`tuning`"] {
        assert!(run.stderr.contains(name), "{name}\n{run}");
    }
}

#[test]
fn a_resumed_restore_gives_the_brokers_a_password_that_was_rotated_after_the_backup() {
    for command in
        [&[&RESTORE[..], &["--repository=backups"]].concat()[..], &["install", "prodmq", "--yes"]]
    {
        let world = with_applied_binding(with_sound_archives());
        world.record("operation", &restore_interrupted_at("counted"));

        let run = world.run(command).assert_exit(0);
        let write = run.calls.iter().find(|call| call.function() == Some("mqctl_users:write"));
        assert!(write.is_some_and(|it| it.stdin.contains(&bound_password(&world))), "{run}");
    }
}
