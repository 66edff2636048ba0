//! Output generated from the CLI definition: completions, man pages and the plugin name.

use std::os::unix::fs::symlink;

use clap::ValueEnum as _;
use insta::assert_snapshot;

use crate::fixtures::releases::unmanaged_release;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};
use crate::program;

#[test]
fn prints_a_script_for_each_shell() {
    for shell in clap_complete::Shell::value_variants() {
        let run = World::new().run(&["completions", &shell.to_string()]).assert_exit(0);
        run.assert_unchanged();
        assert!(run.calls.is_empty() && run.stderr.is_empty(), "{run}");
        assert!(run.stdout.contains("MQCTL_COMPLETE"), "{shell}");
    }
    let run = World::new().run(&["completions", "tcsh"]).assert_exit(64);
    assert!(run.stderr.contains("[possible values: bash, elvish, fish, powershell, zsh]"), "{run}");
}

fn offered(words: &str, last: usize) -> String {
    let world = World::installed();
    world.write("home/kubeconfig", "current-context: test\ncontexts: [{name: test}]\n");
    world.profile("staging", PROFILE);
    world.profile("s$(reboot)", PROFILE);
    offered_in(&world, words, last)
}

/// Returns the bash completions for the word at this position.
fn offered_in(world: &World, words: &str, last: usize) -> String {
    symlink(program::mqctl(), world.path("bin/mqctl")).unwrap();
    world.write("work/mqctl.bash", &world.run(&["completions", "bash"]).assert_exit(0).stdout);
    let ask = format!(
        "compopt() {{ :; }}; source mqctl.bash; COMP_WORDS=({words}); COMP_CWORD={last}; \
         _clap_complete_mqctl mqctl \"${{COMP_WORDS[{last}]}}\" \"${{COMP_WORDS[{last}-1]}}\"; echo \"${{COMPREPLY[*]}}\""
    );
    let bash = format!("exec /bin/bash -c '{ask}'");
    let run = world.transcribe(&[], &mut world.shell(&bash, &[])).assert_exit(0);
    assert!(run.stderr.is_empty(), "{run}");
    run.stdout.trim().to_owned()
}

#[test]
fn bash_completes_commands_flags_and_values() {
    assert_eq!(offered("mqctl inst", 1), "install");
    assert_eq!(offered("mqctl delete --pu", 2), "--purge");
    assert_eq!(offered("mqctl status --output js", 3), "json");
    assert_eq!(offered("mqctl queues list s", 3), "staging");
    assert_eq!(offered("mqctl status --context t", 3), "test");
    assert_eq!(offered("mqctl help ex", 2), "exit-codes explain export expose");
    assert_eq!(offered("mqctl logs prodmq --broker p", 4), "prodmq-0 prodmq-1 prodmq-2");
    assert_eq!(offered("mqctl explain CRED", 2), "CRED-MISMATCH CRED-UNKNOWN CRED-PVC");
}

#[test]
fn offers_a_release_without_a_profile_only_where_it_works() {
    assert_eq!(offered_in(&unmanaged_release(), "mqctl status p", 2), "prodmq");
    assert_eq!(offered_in(&unmanaged_release(), "mqctl upgrade p", 2), "");
    assert_eq!(offered_in(&unmanaged_release(), "mqctl status -n r", 3), "rabbitmq");
}

#[test]
fn prints_one_manual_page_to_stdout() {
    let run = World::new().run(&["man"]).assert_exit(0);
    run.assert_unchanged();
    assert!(run.stdout.contains("\n.TH mqctl 1 "), "{run}");
    assert!(
        run.stdout.contains("mqctl\\-install(1)") && run.stdout.contains("mqctl plan prodmq"),
        "{run}"
    );
}

#[test]
fn writes_all_manual_pages_to_a_folder() {
    let world = World::new();
    let run = world.run(&["man", "share/man1", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    let run = world.run(&["man", "share/man1"]).assert_exit(0);
    assert!(
        run.stdout
            .starts_with(&format!("Wrote {} man pages to share/man1: mqctl.1, ", run.wrote.len()))
    );
    for verb in mqctl::app::command().get_subcommands() {
        let page = std::fs::read_to_string(
            world.path(&format!("work/share/man1/mqctl-{}.1", verb.get_name())),
        )
        .unwrap();
        assert!(page.contains("\\-\\-allow\\-commands"), "the global flags are missing: {page}");
        let name = verb.get_name().replace('-', "\\-");
        assert!(page.contains(&format!(".SH NAME\nmqctl\\-{name} \\- ")), "{page}");
    }
    assert!(world.path("work/share/man1/mqctl-credentials-show.1").is_file());
    world.run(&["man", "share/man1"]).assert_exit(0).assert_unchanged();
}

#[test]
fn prints_the_list_of_pages_as_json() {
    let answer = World::new().run(&["man", "man1", "-o", "json"]).assert_exit(0).json();
    assert_eq!((&answer["kind"], &answer["path"]), (&"Manual".into(), &"man1".into()));
    assert!(answer["written"] == true && answer["pages"][0] == "mqctl.1", "{answer}");
}

#[test]
fn rejects_a_folder_that_cannot_be_written() {
    let world = World::new();
    world.write("work/taken", "");
    let run = world.run(&["man", "taken"]).assert_exit(1);
    run.assert_unchanged();
    assert!(run.stderr.starts_with("error: could not write man pages to `taken`: "), "{run}");
}

/// Runs mqctl under its kubectl plugin name.
fn plugin(args: &[&str]) -> Transcript {
    let world = World::new();
    symlink(program::mqctl(), world.path("bin/kubectl-mq")).unwrap();
    world.transcribe(args, &mut world.shell("exec kubectl-mq \"$@\"", args))
}

#[test]
fn plugin_is_called_kubectl_mq() {
    let page = plugin(&["delete", "--help"]).assert_exit(0).stdout;
    let told = |line: &&str| line.contains("mqctl") || line.contains("kubectl mq");
    assert_snapshot!(page.lines().filter(told).collect::<Vec<_>>().join("\n"), @"
    external Service are kept, so `kubectl mq install` brings the cluster back with its data.
    With --purge, mqctl saves the definitions, then deletes all of those too, along with the Secrets it
    Usage: kubectl mq delete [OPTIONS] [NAME]
    Global flags: -n, --context, -o, --dry-run, --yes (see `kubectl mq help flags`)
      kubectl mq delete prodmq                              keep the data
      kubectl mq delete prodmq --purge                      delete the data too
      kubectl mq delete prodmq --purge --confirm prodmq     purge without a prompt
    ");
    let wrong = plugin(&["install", "a", "b"]).assert_exit(64);
    assert!(wrong.stderr.contains("hint: kubectl mq help install"), "{wrong}");
    assert!(
        plugin(&["plan", "prodmq"]).assert_exit(0).stdout.starts_with("test / rabbitmq / prodmq")
    );
    assert!(plugin(&["completions", "bash"]).assert_exit(0).stdout.contains("kubectl-mq"));
    let manual = plugin(&["man"]).assert_exit(0).stdout;
    assert!(
        manual.contains("\n.TH kubectl-mq 1 ") && manual.contains("kubectl mq plan prodmq"),
        "{manual}"
    );
}

/// Users paste hints, so a hint must begin with the command that they typed.
#[test]
fn plugin_hints_begin_with_kubectl_mq() {
    for (args, code, advice) in [
        (&["upgrade", "prodmq", "--yes"][..], 78, "hint: kubectl mq install prodmq\n"),
        (&["install", "prodmq"], 64, "see: kubectl mq explain CONSENT\n"),
        (&["install", "prodmq", "--yes"], 0, "From this machine    kubectl mq connect prodmq\n"),
        (&["status", "prodmq"], 4, "To install it: kubectl mq install prodmq\n"),
        (
            &["credentials", "show", "prodmq"],
            0,
            "There is no Secret or broker to compare with.\nNext: kubectl mq install prodmq\n",
        ),
        (&["explain", "VERSION-STEP"], 0, "\n    kubectl mq upgrade prodmq --to 4.3\n"),
    ] {
        let run = plugin(args);
        let said = format!("{}{}", run.stdout, run.stderr);
        assert_eq!(run.code, Some(code), "{run}");
        assert!(said.contains(advice) && !said.contains(": mqctl "), "{run}");
    }
}

#[test]
fn plugin_help_fits_into_100_columns() {
    for verb in mqctl::app::command().get_subcommands() {
        let page = plugin(&[verb.get_name(), "--help"]).assert_exit(0).stdout;
        let wide: Vec<&str> = page.lines().filter(|line| line.chars().count() > 100).collect();
        assert!(wide.is_empty(), "{wide:?}");
    }
}
