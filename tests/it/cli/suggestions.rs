//! Command synonyms, and commands run without a profile name.

use clap::Parser as _;
use mqctl::app::Cli;

use crate::fixtures::brokers::with_doctor_probes;
use crate::harness::world::{PROFILE, World};

#[test]
fn synonyms_lead_to_the_right_command() {
    let world = World::new();
    for (word, command) in [
        ("uninstall", "delete"),
        ("restore", "backup restore"),
        ("dump", "definitions export"),
        ("apply", "upgrade"),
        ("get", "list"),
        ("ui", "connect NAME --ui"),
        ("open", "connect NAME --ui"),
        ("exec", "ctl NAME -- status"),
        ("shell", "connect NAME --"),
        ("password", "credentials show"),
        ("shrink", "upgrade NAME"),
        ("scale", "upgrade NAME"),
        ("history", "status NAME -v"),
        ("bundle", "doctor NAME --bundle"),
    ] {
        for args in [&["-n", "shop", word, "prodmq", "--yes"][..], &["help", word]] {
            let run = world.run(args).assert_exit(64);
            let start = format!("mqctl {command}");
            let rest = run.hint_with(&start).strip_prefix(&start).unwrap();
            assert!(rest.is_empty() || rest.starts_with(' '), "{run}");
            assert!(run.calls.is_empty() && !run.stderr.contains("similar"), "{run}");
        }
    }
    let run = world.run(&["credentials", "get"]).assert_exit(64);
    assert!(!run.stderr.contains("mqctl list"), "{run}");
}

#[test]
fn all_commands_in_the_table_of_synonyms_parse() {
    let source = include_str!("../../../src/commands/explain/synonyms.rs");
    let commands: Vec<&str> =
        source.split("command: \"").skip(1).map(|rest| rest.split_once('"').unwrap().0).collect();
    assert!(commands.len() > 10);

    for command in commands {
        if let Err(error) = Cli::try_parse_from(["mqctl"].into_iter().chain(command.split(' '))) {
            assert!(!error.use_stderr(), "{command}: {error}");
        }
    }
}

#[test]
fn uses_the_only_profile_and_says_so() {
    let run = World::with_secrets().run(&["install", "--dry-run", "-o", "json"]).assert_exit(0);
    assert_eq!(
        run.stderr.matches("Using the only profile, profiles/prodmq.yaml\n").count(),
        1,
        "{run}"
    );
    assert_eq!(run.json()["target"]["release"], "prodmq");
}

#[test]
fn destructive_commands_need_the_name() {
    let world = World::new();
    for command in ["delete", "stop", "abandon", "credentials rotate"] {
        let args: Vec<&str> = command.split(' ').chain(["--confirm", "prodmq"]).collect();
        let run = world.run(&args).assert_exit(64);
        assert!(run.calls.is_empty() && run.hint() == format!("mqctl {command} prodmq"), "{run}");
    }
    world.run(&["expose", "--remove", "--yes"]).assert_exit(64);
}

#[test]
fn repairs_and_expose_use_the_only_profile() {
    let world = with_doctor_probes(World::installed());
    for command in ["expose", "recover", "force-boot", "restart"] {
        let run = world.run(&[command, "--dry-run"]);
        assert!(run.stderr.contains("Using the only profile"), "{run}");
    }
}

#[test]
fn asks_for_a_name_unless_exactly_one_profile_exists() {
    let world = World::new();
    world.profile("shop", PROFILE);
    let run = world.run(&["install"]).assert_exit(64);
    assert!(
        run.stderr.contains("there are several: prodmq, shop\nhint: mqctl install NAME"),
        "{run}"
    );
    world.remove("work/profiles/shop.yaml");
    world.remove("work/profiles/prodmq.yaml");
    let run = world.run(&["install"]).assert_exit(64);
    assert!(run.stderr.contains("no profiles were found\nhint: mqctl init prodmq"), "{run}");
}

#[test]
fn former_commands_name_their_successors() {
    let world = World::new();
    for (args, successor) in [
        (["check", "prodmq"], "mqctl plan --offline NAME"),
        (["chart", "export"], "mqctl export chart DIR"),
        (["profile", "schema"], "mqctl export schema"),
    ] {
        let run = world.run(&args).assert_exit(64);
        assert!(run.hint().starts_with(successor), "{run}");
    }
}
