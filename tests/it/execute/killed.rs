//! Kills mqctl at each of its changes and runs it again. The result and the credentials are the
//! same.

use crate::harness::objects::PODS;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

fn secret_in_cluster(world: &World) -> String {
    std::fs::read_to_string(world.path("cluster/secret.prodmq-mqctl-credentials")).unwrap()
}

/// Checks that the second run keeps all existing secrets.
fn finishes_the_install(world: &World) {
    let before = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap_or_default();
    let run: Transcript = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let after = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    assert!(after.starts_with(&before), "the secrets file was rewritten\n{run}");
    for line in after.lines().filter(|line| !line.starts_with('#')) {
        let secret = line.split('"').nth(1).unwrap();
        assert!(
            secret_in_cluster(world).contains(&crate::harness::objects::base64(secret)),
            "{run}"
        );
    }
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
    world.run(&["status", "prodmq"]).assert_exit(0);
}

#[test]
fn next_run_completes_a_killed_install() {
    World::after_each_kill(World::new, &["install", "prodmq", "--yes"], finishes_the_install);
}

#[test]
fn next_run_completes_a_killed_delete() {
    let purge = ["delete", "prodmq", "--purge", "--confirm", "prodmq"];
    World::after_each_kill(World::installed, &purge, |world| {
        world.run(&purge).assert_exit(0);
        let left = world.files_below("cluster");
        for object in ["release", "statefulset.prodmq", "secret.prodmq-mqctl-credentials"] {
            assert!(!left.contains_key(&format!("cluster/{object}")), "{object} is left");
        }
        for pod in PODS {
            assert!(
                !left.contains_key(&format!("cluster/persistentvolumeclaim.data-{pod}")),
                "{pod}'s volume"
            );
        }
        world.run(&purge).assert_exit(0).assert_unchanged();
    });
}

#[test]
fn install_restores_a_release_after_a_killed_delete() {
    World::after_each_kill(World::installed, &["delete", "prodmq", "--yes"], |world| {
        finishes_the_install(world);
        for (file, bytes) in world.files_below("cluster") {
            let text = String::from_utf8(bytes).unwrap();
            assert!(!text.contains("mqctl/stopping"), "{file} is still told to stop: {text}");
        }
    });
}

#[test]
fn next_run_completes_a_killed_upgrade() {
    let changed = || {
        let world = World::installed();
        world.profile(
            "prodmq",
            &format!("{PROFILE}protected: true\nvalues: {{podLabels: {{team: shop}}}}\n"),
        );
        world
    };
    let upgrade = ["upgrade", "prodmq", "--yes"];
    World::after_each_kill(changed, &upgrade, |world| world.assert_completes(&upgrade));
}
