//! Someone who can write to the repository has changed a real backup.

use serde_json::{Value, json};

use super::{CREATE, RESTORE, VERIFY, mqctl};
use crate::drill::release::Release;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::world::{NAME, World, merge};

/// The forged profile asks for root on a node, in a namespace that the user hasn't named.
pub(super) fn profile_and_manifest(release: &mut Release) {
    let world = &release.world;
    world.mqctl(&CREATE).expect(0);

    // This computer has no profile.
    let other = World::new("forged", Helm::Four, KHEPRI, 1);
    std::fs::remove_dir_all(other.work().join("profiles")).unwrap();
    let backups = world.work().join("backups");
    let folder = backups.join(&other.namespace.0);
    std::fs::rename(backups.join(&world.namespace.0), &folder).unwrap();

    let backup = std::fs::read_dir(folder.join(NAME)).unwrap().next().unwrap().unwrap();
    let file = backup.path().join("manifest.json");
    let mut manifest: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();

    let sidecar = json!({
        "name": "root",
        "image": manifest["image"],
        "command": ["sleep", "600"],
        "securityContext": {"privileged": true, "allowPrivilegeEscalation": true},
        "volumeMounts": [{"name": "node", "mountPath": "/node"}],
    });
    let volume = json!({"name": "node", "hostPath": {"path": "/"}});
    let mut profile = world.profile.clone();
    merge(&mut profile, json!({"values": {"sidecars": [sidecar], "extraVolumes": [volume]}}));
    manifest["profile"] = profile.to_string().into();
    std::fs::write(&file, manifest.to_string()).unwrap();

    let repository = format!("--repository={}", backups.display());
    let plan = mqctl(&other, &RESTORE[..3], &[&repository, "--dry-run"]).expect(0).stdout;
    for words in [other.namespace.0.as_str(), "privileged", "hostPath", "fill the volume"] {
        assert!(plan.contains(words), "{words}\n{plan}");
    }

    for _ in 0..2 {
        mqctl(&other, &RESTORE[..4], &[&repository]).expect(64).assert_stderr(&["--confirm"]);
        assert!(!other.namespace.exists() && !other.work().join("profiles").exists());
    }

    // Erlang would run this file when the copy boots.
    manifest["copies"][0]["flagsFile"] = "/tmp/.erlang".into();
    std::fs::write(&file, manifest.to_string()).unwrap();
    world.mqctl(&VERIFY).expect(1).assert_stderr(&["`flagsFile` is invalid"]);
}
