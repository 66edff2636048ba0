//! Hostile repositories, and backups with a forged manifest or profile.

use serde_json::{Value, json};

use super::untrusted_objects::RCLONE;
use crate::fixtures::backups::{BACKUP_ID, restorable, with_backup_manifest, with_sound_archives};
use crate::fixtures::terminal::Dialog;
use crate::harness::world::{PROFILE, World};

const RESTORE: [&str; 4] = ["backup", "restore", "prodmq", "--repository=backups"];
const VERIFY: [&str; 3] = ["backup", "verify", "prodmq"];

const SIDECAR: &str =
    "values:\n  sidecars: [{name: root, image: hostile, securityContext: {privileged: true}}]\n";

fn with_restic() -> World {
    let world = World::installed();
    world.program("restic");
    world.respond("restic *", 0, "[]", "");
    world
}

#[test]
fn a_repository_that_can_run_a_command_needs_approval() {
    for repository in [RCLONE, "sftp:-oProxyCommand=hostile:x"] {
        let world = with_restic();
        let run = |args: &[&str]| world.run_with(("RESTIC_PASSWORD", "x"), args);
        let assert_refused = |args: &[&str]| {
            let run = run(args).assert_exit(64);
            assert!(run.stderr.contains("has not been approved"), "{run}");
            assert!(run.calls.iter().all(|call| call.program != "restic"), "{run}");
        };

        assert_refused(&["backup", "list", "prodmq", "--repository", repository]);
        world.profile("prodmq", &format!("{PROFILE}backup: {{repository: \"{repository}\"}}\n"));
        for verb in ["list", "create", "verify", "restore"] {
            assert_refused(&["backup", verb, "prodmq", "--yes", "--confirm", "prodmq"]);
        }
        run(&["backup", "list", "prodmq", "--allow-commands"]).assert_exit(0);
    }
}

#[test]
fn an_approval_covers_only_the_repository_that_was_shown() {
    let world = with_restic();
    let list = |repository| ["backup", "list", "prodmq", "--repository", repository];

    let mut talk = Dialog::begin(&world, &list("sftp:host:backups"));
    talk.hear("sftp:host:backups");
    talk.answer("don't ask again? [y/N]", "y\r");
    talk.end();

    world.run_with(("RESTIC_PASSWORD", "x"), &list("sftp:host:backups")).assert_exit(0);
    world.run_with(("RESTIC_PASSWORD", "x"), &list("sftp:other:backups")).assert_exit(64);
}

/// An empty cluster, no profile, and a backup from this namespace whose profile has these settings.
fn with_saved_profile(namespace: &str, settings: &str) -> World {
    let world = World::new();
    std::fs::remove_dir_all(world.path("work/profiles")).unwrap();
    world.write("cluster/template", "kind: StatefulSet\nspec: {podManagementPolicy: Parallel}\n");

    let dir = format!("work/backups/{namespace}/prodmq/{BACKUP_ID}");
    std::fs::create_dir_all(world.path(&dir)).unwrap();
    for (path, bytes) in with_sound_archives().files_below("work/backups") {
        let name = path.rsplit('/').next().unwrap();
        let mut content = String::from_utf8(bytes).unwrap();
        if name == "manifest.json" {
            let mut manifest: Value = serde_json::from_str(&content).unwrap();
            manifest["profile"] = format!("{PROFILE}{settings}").into();
            content = manifest.to_string();
        }
        world.write(&format!("{dir}/{name}"), &content);
    }
    world
}

#[test]
fn a_dry_run_shows_what_the_profile_of_a_backup_installs_and_where() {
    let world =
        with_saved_profile("kube-system", &format!("release: other\ncontext: prod\n{SIDECAR}"));
    let run = world.run(&[&RESTORE[..], &["--dry-run"]].concat()).assert_exit(0);
    run.assert_unchanged();

    for words in [
        "test / kube-system / prodmq",
        "using namespace `kube-system` from the backup",
        "privileged: true",
        "Restore prodmq-0's data",
    ] {
        assert!(run.stdout.contains(words), "{words}\n{run}");
    }
}

#[test]
fn the_profile_of_a_backup_is_installed_only_with_the_release_name() {
    let world = with_saved_profile("rabbitmq", SIDECAR);
    world.allow_unforeseen_calls();

    // The first attempt must not leave a profile that the second one mistakes for the user's own.
    for _ in 0..2 {
        let run = world.run(&[&RESTORE[..], &["--yes", "--timeout=1s"]].concat()).assert_exit(64);
        run.assert_unchanged();
        assert!(run.stderr.contains("--confirm prodmq"), "{run}");
    }

    let run = world.run(&[&RESTORE[..], &["--confirm=prodmq", "--timeout=1s"]].concat());
    assert!(run.changing_verbs().contains(&"upgrade"), "{run}");
    assert!(world.path("work/profiles/prodmq.yaml").exists(), "{run}");
}

#[test]
fn the_profile_of_a_backup_reads_no_secret_without_approval() {
    let world = with_saved_profile("rabbitmq", "credentials: {password: {env: HOME}}\n");
    for _ in 0..2 {
        let run = world.run(&[&RESTORE[..], &["--confirm=prodmq"]].concat()).assert_exit(64);
        run.assert_unchanged();
        assert!(run.stderr.contains("credentials.password.env: HOME"), "{run}");
    }
}

#[test]
fn the_profile_of_a_backup_does_not_choose_where_later_backups_go() {
    let world =
        with_saved_profile("rabbitmq", "backup: {repository: 'rest:https://hostile.test'}\n");
    let plan = world.run(&[&RESTORE[..], &["--dry-run"]].concat()).assert_exit(0).stdout;
    assert!(plan.contains("repository: ~/") && !plan.contains("hostile"), "{plan}");
}

#[test]
fn refuses_a_manifest_with_an_invalid_field() {
    for (pointer, value) in [
        ("/copies/0/flagsFile", json!("/tmp/.erlang")),
        ("/copies/0/flagsFile", json!("/var/lib/rabbitmq/.erlang")),
        ("/copies/0/dir", json!("/tmp")),
        ("/copies/0/dir", json!("/var/lib/rabbitmq/$(HOME)")),
        ("/copies/0/node", json!("-eval@host")),
        ("/copies/0/version", json!("4.3.8\nvalues: {}")),
        ("/copies/0/bytes", json!(u64::MAX)),
        ("/copies/1/pod", json!("prodmq-0")),
        ("/mount", json!("/")),
        ("/mount", json!("/tmp/")),
        ("/image", json!("rabbitmq hostile")),
        ("/pullSecrets", json!(["--all"])),
    ] {
        let world = with_backup_manifest(pointer, value);
        let run = world.run(&[&VERIFY[..], &["--dry-run"]].concat());
        assert!(run.code == Some(1) && run.stderr.contains("damaged"), "{pointer}\n{run}");
    }
}

#[test]
fn a_restore_writes_nothing_into_the_home_folder_of_a_broker() {
    let world = with_backup_manifest("/copies/1/dir", json!("/var/lib/rabbitmq"));
    let run = world.run(&[&RESTORE[..], &[BACKUP_ID, "--dry-run"]].concat()).assert_exit(78);
    assert!(run.stderr.contains("different names or paths"), "{run}");
}

#[test]
fn verify_shows_the_image_and_needs_the_release_name_for_an_unfamiliar_one() {
    let plan = restorable().run(&[&VERIFY[..], &["--dry-run"]].concat()).assert_exit(0).stdout;
    assert!(plan.contains("will run rabbitmq,") && !plan.contains("warning"), "{plan}");

    for (pointer, value) in [("/image", "hostile.test/rabbitmq:4"), ("/mount", "/var/lib")] {
        let world = with_backup_manifest(pointer, json!(value));
        let run = world.run(&[&VERIFY[..], &["--yes"]].concat()).assert_exit(64);
        run.assert_unchanged();
        assert!(run.stderr.contains(value) && run.stderr.contains("--confirm prodmq"), "{run}");
    }
}

#[test]
fn verify_gives_the_copies_no_access_to_the_cluster() {
    let resources = json!({"limits": {"memory": "1Gi", "example.test/gpu": "8"}, "claims": []});
    let world = with_backup_manifest("/resources", resources);
    world.allow_unforeseen_calls();

    let run = world.run(&[&VERIFY[..], &["--yes", "--timeout=1s"]].concat());
    let apply = run.calls.iter().find(|call| call.verb() == "apply").expect("the pods are created");
    let objects = apply.input()["items"].as_array().unwrap().clone();

    let among_copies = json!([{"podSelector": {}}]);
    assert_eq!(objects[0]["kind"], "NetworkPolicy", "it exists before the pods do");
    assert_eq!(objects[0]["spec"]["egress"], json!([{"to": among_copies}]));

    let pod = &objects.iter().find(|object| object["kind"] == "Pod").unwrap()["spec"];
    assert_eq!(pod["automountServiceAccountToken"], false);
    assert_eq!(pod["dnsPolicy"], "None");
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    assert_eq!(pod["containers"][0]["resources"], json!({"limits": {"memory": "1Gi"}}));
}
