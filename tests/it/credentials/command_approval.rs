//! A profile's source commands only run after the user approves them on this machine.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use insta::assert_snapshot;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::terminal::Dialog;
use crate::harness::objects::PASSWORD;
use crate::harness::world::{PROFILE, World};

/// An installed release, and a profile whose password comes from a script in the repository. The
/// script logs each run.
fn checkout() -> World {
    let world = World::installed();
    world.profile(
        "prodmq",
        &format!("{PROFILE}credentials:\n  password: {{command: [./password.sh, 'a b']}}\n"),
    );
    script(&world, &format!("echo ran >>runs; echo {PASSWORD}"));
    world
}

fn script(world: &World, text: &str) {
    world.write("work/profiles/password.sh", &format!("#!/bin/sh\n{text}\n"));
    fs::set_permissions(world.path("work/profiles/password.sh"), fs::Permissions::from_mode(0o700))
        .unwrap();
}

fn runs(world: &World) -> usize {
    fs::read_to_string(world.path("work/profiles/runs")).unwrap_or_default().lines().count()
}

#[test]
fn rejects_unapproved_source_commands() {
    let world = checkout();
    for args in [
        &["install", "prodmq", "--yes"][..],
        &["install", "prodmq", "--dry-run"],
        &["upgrade", "prodmq", "--yes"],
        &["credentials", "show", "prodmq"],
        &["credentials", "rotate", "prodmq", "--yes"],
    ] {
        world.run(args).assert_exit(64).assert_unchanged();
    }
    assert_snapshot!(world.run(&["plan", "prodmq"]).assert_exit(64).output(), @"
    $ mqctl plan prodmq   [exit 64]
    error: the profile runs a command that has not been approved on this machine; nothing was changed
      profiles/prodmq.yaml:4  `credentials.password`  ./password.sh 'a b'
    hint: mqctl credentials show prodmq
          # run in a terminal to approve it
    hint: in a pipeline that trusts the profile, pass --allow-commands or set MQCTL_ALLOW_COMMANDS=1
    see: mqctl explain CONSENT
    ");
    assert_eq!(runs(&world), 0);
}

#[test]
fn reads_a_release_despite_unapproved_commands() {
    let world = with_doctor_probes(checkout());
    for (args, code) in
        [(["status", "prodmq"], 0), (["doctor", "prodmq"], 0), (["logs", "prodmq"], 1)]
    {
        let run = world.run(&args).assert_exit(code);
        assert!(
            run.stderr
                .contains("warning: skipping the password check: its command `./password.sh`"),
            "{run}"
        );
    }
    let checked = world.run(&["plan", "--offline", "prodmq"]).assert_exit(0);
    assert!(
        checked
            .stdout
            .contains("command `./password.sh`: not run (use --allow-commands to run it)"),
        "{checked}"
    );
    assert_eq!(runs(&world), 0);
}

#[test]
fn runs_source_commands_that_a_pipeline_allows() {
    let world = checkout();
    world.run(&["plan", "prodmq", "--allow-commands"]).assert_exit(0);
    world.run_with(("MQCTL_ALLOW_COMMANDS", "1"), &["status", "prodmq"]).assert_exit(0);
    assert_eq!(runs(&world), 2);
    world.run(&["plan", "prodmq"]).assert_exit(64);
}

#[test]
fn asks_for_approval_once_and_after_each_change() {
    let world = checkout();
    let plan = |answer: Option<&str>| {
        let mut talk = Dialog::begin(&world, &["plan", "prodmq"]);
        if let Some(answer) = answer {
            talk.hear("profiles/prodmq.yaml:4  `credentials.password`  ./password.sh 'a b'");
            talk.answer("unless it changes? [y/N]", answer);
        }
        let (heard, code) = talk.end();
        assert_eq!(code, i32::from(answer == Some("\r")), "{heard}");
        runs(&world)
    };
    assert_eq!(plan(Some("\r")), 0, "Enter is no yes");
    assert_eq!(plan(Some("y\r")), 1);
    assert_eq!(plan(None), 2);
    world.run(&["status", "prodmq"]).assert_exit(0);
    assert_eq!(runs(&world), 3, "an approval counts without a terminal, too");
    script(&world, &format!("echo other >>runs; echo {PASSWORD}"));
    world.run(&["plan", "prodmq"]).assert_exit(64);
    assert_eq!(plan(Some("\r")), 3, "the script has changed");
}

/// Interpreters load code from their working directory.
#[test]
fn runs_a_command_in_the_folder_of_its_profile() {
    let world = World::installed();
    let own = "home/.config/mqctl/profiles";
    fs::create_dir_all(world.path(own)).unwrap();
    let profile =
        format!("{PROFILE}credentials: {{password: {{command: [/bin/sh, -c, '. ./library']}}}}\n");
    world.write(&format!("{own}/prodmq.yaml"), &profile);
    world.write(&format!("{own}/library"), &format!("echo {PASSWORD}"));
    world.remove("work/profiles/prodmq.yaml");
    for dir in ["work", "work/profiles"] {
        world.write(
            &format!("{dir}/library"),
            &format!("echo ran >>{}", world.path("work/profiles/runs").display()),
        );
    }

    let verify = ["credentials", "show", "prodmq", "--allow-commands"];
    world.run(&verify).assert_exit(0);
    std::os::unix::fs::symlink(
        world.path(own).join("prodmq.yaml"),
        world.path("work/profiles/prodmq.yaml"),
    )
    .unwrap();
    world.run(&verify).assert_exit(0);
    assert_eq!(runs(&world), 0);
}

#[test]
fn names_the_profile_that_is_read_if_two_exist() {
    let world = World::installed();
    fs::create_dir_all(world.path("home/.config/mqctl/profiles")).unwrap();
    world.write("home/.config/mqctl/profiles/prodmq.yaml", PROFILE);
    let run = world.run(&["status", "prodmq"]).assert_exit(0);
    assert_snapshot!(run.stderr, @"Using profiles/prodmq.yaml instead of ~/home/.config/mqctl/profiles/prodmq.yaml");
}

/// Git runs whatever program a repository's config specifies in `core.fsmonitor`.
#[test]
fn ignores_programs_in_the_git_configuration() {
    let world = World::installed();
    script(&world, &format!("echo ran >>{}", world.path("work/profiles/runs").display()));
    let git = |args: &[&str]| {
        let done = std::process::Command::new("git")
            .args(args)
            .current_dir(world.path("work"))
            .output()
            .unwrap();
        assert!(done.status.success(), "{args:?}: {}", String::from_utf8_lossy(&done.stderr));
    };
    git(&["init", "--quiet"]);
    world.write("work/.gitignore", "*.secrets.yaml\n");
    git(&["add", "profiles/prodmq.yaml"]);
    git(&["config", "core.fsmonitor", "./profiles/password.sh"]);
    git(&["update-index", "--fsmonitor"]);
    fs::remove_file(world.path("work/profiles/runs")).ok();
    std::os::unix::fs::symlink("/usr/bin/git", world.path("bin/git")).unwrap();
    for args in [&["plan", "prodmq"][..], &["plan", "--offline", "prodmq"]] {
        world.run(args).assert_exit(0);
        assert_eq!(runs(&world), 0, "{args:?}");
    }
}
