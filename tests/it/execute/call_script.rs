//! The part of a call that runs in a broker's container, in a real shell with stand-ins for the
//! container's programs.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use mqctl::kube::target::Target;
use mqctl::rabbitmq::definitions;
use mqctl::system::secret::SecretStore;

use crate::fixtures::processes::add_fake_timeout;
use crate::harness::world::World;

const ANSWERS: &str = r#"printf 'mqctl-result %s\n{ok, ok}' "$(printf '"by erl_call"' | base64)""#;

/// Returns the exit code and all output. `erl_call` is the script that receives the call. The
/// connection test that precedes it exits with `$CONNECTS`.
fn call(erl_call: &str, variables: &[(&str, &str)]) -> (i32, String) {
    let container = tempfile::tempdir().unwrap();
    let cli = r#"[ "$HOME" != /no-cookie ] || exit 1
        echo 'RABBITMQ_ERLANG_COOKIE env variable support is deprecated'; echo "mqctl-result $(printf '"by the CLI"' | base64)"; echo ok"#;

    // As in the official image, only `erl` is on PATH.
    std::fs::create_dir_all(container.path().join("otp/bin")).unwrap();
    std::os::unix::fs::symlink("otp/bin/erl", container.path().join("erl")).unwrap();
    for (name, script) in
        [("otp/bin/erl", ""), ("otp/bin/erl_call", erl_call), ("rabbitmqctl", cli)]
    {
        let file = container.path().join(name);
        std::fs::write(
            &file,
            format!("#!/bin/sh\ngrep -q mqctl_request || {{ echo $GREETING; exit $CONNECTS; }}\n{script}\n"),
        )
        .unwrap();
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    std::fs::write(container.path().join(".erlang.cookie"), "OFTHEFILE").unwrap();
    add_fake_timeout(container.path());

    let stdin = definitions::export().on(&Target::default(), "q-0").stdin;
    // Keep this machine's processes and Erlang out of it. `$FLAGS` is the broker's command line.
    let script = String::from_utf8(stdin.fill(&SecretStore::default()).unwrap().to_vec()).unwrap();
    std::fs::write(
        container.path().join("script"),
        script
            .replace("cat /proc/[0-9]*/cmdline", r"printf '%s\000' beam.smp $FLAGS")
            .replace("command -v erl_call", "false"),
    )
    .unwrap();

    let mut shell = Command::new("/bin/sh");
    shell
        .arg(container.path().join("script"))
        .env_clear()
        .env("CONNECTS", "0")
        .env("HOME", container.path())
        .env("PATH", format!("{}:/usr/bin:/bin", container.path().display()))
        .envs(variables.iter().copied());
    let output = shell.output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[test]
fn passes_on_only_the_answer() {
    for variables in [&[][..], &[("RABBITMQ_ERLANG_COOKIE", "OFTHEFILE")]] {
        assert_eq!(call(ANSWERS, variables), (0, "mqctl \"by erl_call\"\n".to_owned()));
    }
}

#[test]
fn asks_the_cli_where_erl_call_cannot_connect() {
    for (variables, reason) in [
        (&[("CONNECTS", "1"), ("GREETING", "refused")][..], "erl_call failed: refused"),
        (&[("CONNECTS", "1"), ("GREETING", "Illegal argument '-fetch_stdout'.")], "Erlang 24"),
        (&[("RABBITMQ_ERLANG_COOKIE", "OTHER")], "cookie file"),
        (&[("FLAGS", "-proto_dist inet6_tls")], "TLS"),
    ] {
        let (code, output) = call(ANSWERS, variables);
        assert!(output.starts_with("mqctl \"by the CLI\"\nmqctl-trace: "), "{output}");
        assert!(code == 0 && output.contains(reason), "{output}");
    }
}

#[test]
fn only_verbose_output_says_why_the_cli_was_used() {
    let world = World::installed();
    world.respond("kubectl * exec *", 69, "", "mqctl-trace: used rabbitmqctl\n");

    assert!(!world.run(&["status", "prodmq"]).to_string().contains("used rabbitmqctl"));
    assert!(world.run(&["status", "prodmq", "-v"]).stderr.contains("\n  used rabbitmqctl\n"));
}

#[test]
fn doctor_sends_one_expression_to_each_broker() {
    let run = World::installed().run(&["doctor", "prodmq"]);
    let probe = run.calls.iter().find(|call| call.is_probe()).unwrap();

    let sends = |line: &&str| line.starts_with("send ") || line.starts_with("call_broker ");
    assert_eq!(probe.stdin.lines().filter(sends).count(), 1);
}

#[test]
fn names_a_missing_tool() {
    let error = "Error: base64 is missing from the image\n";
    assert_eq!(call(ANSWERS, &[("PATH", "/nowhere")]), (127, error.to_owned()));
}

#[test]
fn never_repeats_a_call_and_never_waits_twice() {
    assert_eq!(
        call("echo 'connection closed' >&2; echo 16#1f8b; exit 1", &[]),
        (69, "Error: connection closed\n".into())
    );

    let timed_out = (124, "Error: the broker did not respond in time\n".to_owned());
    assert_eq!(call("exit 124", &[]), timed_out);
    assert_eq!(call(ANSWERS, &[("CONNECTS", "124")]), timed_out);
}

/// The expression may contain encoded secrets.
#[test]
fn never_quotes_the_expression() {
    let error = "Error: the call ended without a response; the broker may have stopped\n";
    for quote in ["erl_call: evaluating input failed: Lifeline = 175, Call =", "<<16#1f8b:16>>"] {
        assert_eq!(call(&format!("echo '{quote}' >&2; exit 1"), &[]), (69, error.to_owned()));
    }
}

#[test]
fn decodes_the_reason_of_a_failure() {
    assert_eq!(call("echo mqctl-failure Y2Fmw6k=", &[]), (70, "Error: café\n".to_owned()));
}

/// The CLI would create the file, possibly as root, and the booting broker wouldn't be able to read
/// it.
#[test]
fn keeps_the_cli_out_of_a_home_without_a_cookie() {
    let (code, output) = call(ANSWERS, &[("HOME", "/no-cookie"), ("CONNECTS", "1")]);
    assert!(code == 0 && output.contains("by the CLI"), "{output}");
}
