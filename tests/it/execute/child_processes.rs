//! When mqctl alone is killed, none of its child processes may outlive it.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::fixtures::processes::{has_ended, until};
use crate::harness::world::World;

/// Makes this program hang and save its process ID.
fn hangs(world: &World, program: &str) {
    let path = format!("bin/{program}");
    world.remove(&path);
    world.write(&path, "#!/bin/sh\necho $$ >\"$0.pid\"\nexec /bin/sleep 300\n");
    fs::set_permissions(world.path(&path), fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn helm_and_kubectl_end_with_mqctl() {
    for program in ["helm", "kubectl"] {
        let world = World::installed();
        hangs(&world, program);
        let mut mqctl = world.command(&["upgrade", "prodmq", "--yes"]).spawn().unwrap();
        let noted = || fs::read_to_string(world.path(&format!("bin/{program}.pid"))).ok();
        let pid = until("the start of the child", || noted().filter(|pid| pid.ends_with('\n')));
        assert!(!has_ended(pid.trim()));
        // Sends SIGKILL to this process only.
        mqctl.kill().unwrap();
        mqctl.wait().unwrap();
        until("the end of the child", || has_ended(pid.trim()).then_some(()));
    }
}

#[test]
fn asks_to_retry_during_another_helm_operation() {
    let world = World::installed();
    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\nvalues: {podLabels: {a: b}}\n");
    let words =
        "Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress";
    world.respond("helm upgrade * --dry-run *", 1, "", words);
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(75);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: run the same command again in a minute"), "{run}");
}
