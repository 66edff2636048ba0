//! A run sticks to the cluster it planned for, even if the kubeconfig changes.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use insta::assert_snapshot;

use crate::harness::world::{PROFILE, World};

fn kubeconfig(server: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: admin@kubernetes\n\
         clusters:\n- name: kubernetes\n  cluster: {{server: https://{server}:6443}}\n\
         contexts:\n- name: admin@kubernetes\n  context: {{cluster: kubernetes, user: admin}}\n\
         users:\n- name: admin\n  user: {{token: CANARY}}\n"
    )
}

/// Fake programs that record which cluster they use. The kubeconfig is replaced after the first
/// command.
fn on_staging() -> World {
    let world = World::installed();
    world.write("home/kubeconfig", &kubeconfig("staging"));
    world.write("home/production", &kubeconfig("production"));
    for name in ["helm", "kubectl"] {
        let stand_in = world.path("bin").join(name);
        fs::create_dir_all(world.path("real")).unwrap();
        fs::rename(&stand_in, world.path("real").join(name)).unwrap();
        let script = format!(
            "#!/bin/sh\nPATH=/usr/bin:/bin\nconfig=$KUBECONFIG\nlast=\nfor word; do [ \"$last\" = --kubeconfig ] && config=$word; last=$word; done\n\
             grep -o 'https://[a-z]*' \"$config\" >>{root}/servers || echo none >>{root}/servers\n\
             case \"$*\" in *'config view'*) exec {root}/real/{name} \"$@\";; esac\n\
             cp {root}/home/production {root}/home/kubeconfig\nexec {root}/real/{name} \"$@\"\n",
            root = world.path("").display().to_string().trim_end_matches('/')
        );
        fs::write(&stand_in, script).unwrap();
        fs::set_permissions(&stand_in, fs::Permissions::from_mode(0o755)).unwrap();
    }
    world
}

fn servers(world: &World) -> Vec<String> {
    let mut servers: Vec<String> =
        fs::read_to_string(world.path("servers")).unwrap().lines().map(str::to_owned).collect();
    servers.sort();
    servers.dedup();
    servers
}

#[test]
fn uses_one_cluster_if_the_context_changes() {
    let world = on_staging();
    let run = world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(run.changing_verbs().len() > 1, "{run}");
    assert_eq!(servers(&world), ["https://staging"], "{run}");
    let world = on_staging();
    let file = world.path("home/kubeconfig");
    let run = world
        .run(&["delete", "prodmq", "--yes", "-v", "--kubeconfig", file.to_str().unwrap()])
        .assert_exit(0);
    assert_eq!(servers(&world), ["https://staging"], "{run}");
    assert!(
        run.stderr.contains("+ kubectl --kubeconfig ~/home/kubeconfig "),
        "printed commands can be pasted: {run}"
    );
}

#[test]
fn rejects_another_cluster_with_the_same_context_name() {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}context: admin@kubernetes\n"));
    world.write("home/kubeconfig", &kubeconfig("staging"));
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.write("home/kubeconfig", &kubeconfig("production"));
    let run = world.run(&["delete", "prodmq", "--purge", "--dry-run"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.calls.is_empty(), "{run}");
    let note = fs::read_dir(world.path("home/.local/state/mqctl/.clusters"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap();
    assert_snapshot!(run.output().replace(note.file_name().to_str().unwrap(), "NOTE"), @"
    $ mqctl delete prodmq --purge --dry-run   [exit 78]
    error: kube context `admin@kubernetes` points to a different cluster than when mqctl last changed `prodmq`; nothing was changed
      then: https://staging:6443 (authority 2c7bddafa6f8)
      now:  https://production:6443 (authority 2c7bddafa6f8)
    hint: if the new cluster is the right one, run
          rm ~/home/.local/state/mqctl/.clusters/NOTE
    see: mqctl explain CONTEXT
    ");
    world.write("home/kubeconfig", &kubeconfig("staging"));
    world.run(&["status", "prodmq"]);
}
