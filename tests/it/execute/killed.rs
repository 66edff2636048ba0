//! Kills mqctl at each of its commands and runs it again. The result and the credentials are the same.

use crate::harness::objects::PODS;
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};

/// Patterns for all commands of an install and a delete.
const INSTALL: [&str; 8] = [
    "helm list*",
    "kubectl * create *",
    "kubectl * create * <*Lease*Secret*",
    "kubectl * delete --raw *",
    "helm upgrade *",
    "kubectl * get statefulsets*",
    "kubectl * annotate *",
    "kubectl * exec *",
];
const DELETE: [&str; 6] = [
    "kubectl * annotate *",
    "kubectl * --replicas 2",
    "kubectl * --replicas 0",
    "helm uninstall *",
    "kubectl * delete * persistentvolumeclaim/*",
    "kubectl * delete * secret/*",
];

/// Kills mqctl before and after this command has run, each in a separate environment.
pub fn killed_at(pattern: &str, world: fn() -> World, args: &[&str], then: impl Fn(&World)) {
    for moment in ["kill/before", "kill/after"] {
        let world = world();
        world.run_killed(moment, pattern, args);
        then(&world);
    }
}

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
        assert!(secret_in_cluster(world).contains(&crate::harness::objects::base64(secret)), "{run}");
    }
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
    world.run(&["status", "prodmq"]).assert_exit(0);
}

#[test]
fn next_run_completes_a_killed_install() {
    for pattern in INSTALL {
        killed_at(pattern, World::new, &["install", "prodmq", "--yes"], finishes_the_install);
    }
}

#[test]
fn next_run_completes_a_killed_delete() {
    for pattern in DELETE {
        let purge = ["delete", "prodmq", "--purge", "--confirm", "prodmq"];
        killed_at(pattern, World::installed, &purge, |world| {
            world.run(&purge).assert_exit(0);
            let left = world.files_below("cluster");
            for object in ["release", "statefulset.prodmq", "secret.prodmq-mqctl-credentials"] {
                assert!(!left.contains_key(&format!("cluster/{object}")), "{object} is left");
            }
            for pod in PODS {
                assert!(!left.contains_key(&format!("cluster/persistentvolumeclaim.data-{pod}")), "{pod}'s volume");
            }
            world.run(&purge).assert_exit(0).assert_unchanged();
        });
    }
}

#[test]
fn install_restores_a_release_after_a_killed_delete() {
    for pattern in &DELETE[..4] {
        killed_at(pattern, World::installed, &["delete", "prodmq", "--yes"], |world| {
            finishes_the_install(world);
            for (file, bytes) in world.files_below("cluster") {
                let text = String::from_utf8(bytes).unwrap();
                assert!(!text.contains("mqctl/stopping"), "{file} is still told to stop after {pattern}: {text}");
            }
        });
    }
}
