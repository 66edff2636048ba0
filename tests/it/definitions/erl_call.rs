//! The script that asks a broker with `erl_call`, run by a real shell with stand-ins for the programs of the container.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crate::harness::world::World;

const NODE: (&str, &str) = ("RABBITMQ_NODENAME", "rabbit@q-0.q-headless");
const ANSWERS: &str = r#"printf '%s %s{ok, ok}' "$2" "$3""#;

/// Returns the exit code and the output of the container's part of an export. `erl_call` is a shell script that gets
/// the export. The test of the connection before it exits with the variable `CONNECTS`.
fn export(erl_call: &str, variables: &[(&str, &str)]) -> (i32, String) {
    let world = World::installed();
    let run = world.run(&["definitions", "export", "prodmq", "--file", "b.json"]).assert_exit(0);
    let call = run.calls.iter().find(|call| call.stdin.contains("all_definitions")).unwrap();
    std::fs::create_dir(world.path("container")).unwrap();
    world.write("container/stdin", &call.stdin);
    for (name, script) in [("erl_call", erl_call), ("rabbitmqctl", r#"echo "rabbitmqctl $*"; exit 3"#)] {
        let file = format!("container/{name}");
        world.write(&file, &format!("#!/bin/sh\ngrep -q all_definitions || exit $CONNECTS\n{script}\n"));
        std::fs::set_permissions(world.path(&file), std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let words: Vec<&String> = call.args.iter().skip_while(|word| *word != "--").skip(1).collect();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).env_clear().env("CONNECTS", "0").envs(variables.iter().copied());
    command.env("PATH", format!("{}:/usr/bin:/bin", world.path("container").display()));
    let output = command.stdin(std::fs::File::open(world.path("container/stdin")).unwrap()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn prints_the_output_without_the_result() {
    assert_eq!(export(ANSWERS, &[NODE]), (0, "-name rabbit@q-0.q-headless\n".to_owned()));
    assert_eq!(export(ANSWERS, &[(NODE.0, "rabbit@q-0")]), (0, "-sname rabbit@q-0\n".to_owned()));
}

#[test]
fn asks_rabbitmqctl_if_erl_call_has_no_complete_answer() {
    let by_cli = (3, "rabbitmqctl -q export_definitions -\n".to_owned());
    let failures =
        [r#"printf '{"users":{error, "crash"}'"#, "echo 'failed to connect' >&2; exit 1", "printf '{'", "exit 127"];
    for failure in failures {
        assert_eq!(export(failure, &[NODE]), by_cli, "{failure}");
    }
    let tls = ("RABBITMQ_CTL_ERL_ARGS", "+S 1:1 -ssl_dist_optfile /etc/dist.config");
    for variable in [("CONNECTS", "124"), ("RABBITMQ_ERLANG_COOKIE", "x"), tls, (NODE.0, "")] {
        assert_eq!(export(ANSWERS, &[NODE, variable]), by_cli, "{variable:?}");
    }
}

#[test]
fn does_not_wait_twice_for_an_export_that_hangs() {
    assert_eq!(export("exit 124", &[NODE]), (124, String::new()));
}
