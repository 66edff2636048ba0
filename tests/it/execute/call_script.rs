//! The part of a call that runs in a broker's container, in a real shell with stand-ins for the
//! container's programs.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use mqctl::kube::target::Target;
use mqctl::rabbitmq::definitions;
use mqctl::system::secret::SecretStore;

const ANSWERS: &str = r#"printf 'mqctl-result %s\n{ok, ok}' "$(printf '"by erl_call"' | base64)""#;

/// Returns the exit code and all output. `erl_call` is the script that receives the call. The
/// connection test that precedes it exits with `$CONNECTS`.
fn call(erl_call: &str, variables: &[(&str, &str)]) -> (i32, String) {
    let container = tempfile::tempdir().unwrap();
    let cli = r#"[ "$HOME" != /no-cookie ] || exit 1
        echo 'RABBITMQ_ERLANG_COOKIE env variable support is deprecated'; echo "mqctl-result $(printf '"by the CLI"' | base64)"; echo ok"#;
    for (name, script) in [("erl_call", erl_call), ("rabbitmqctl", cli)] {
        let file = container.path().join(name);
        std::fs::write(
            &file,
            format!("#!/bin/sh\ngrep -q mqctl_request || exit $CONNECTS\n{script}\n"),
        )
        .unwrap();
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    std::fs::write(container.path().join(".erlang.cookie"), "OFTHEFILE").unwrap();

    let stdin = definitions::export().on(&Target::default(), "q-0").stdin;
    // Other tests on this machine may run brokers with TLS.
    let script = String::from_utf8(stdin.fill(&SecretStore::default()).unwrap().to_vec()).unwrap();
    std::fs::write(
        container.path().join("script"),
        script.replace("/proc/[0-9]*/cmdline", "/proc/$$/environ"),
    )
    .unwrap();

    let mut shell = Command::new("sh");
    shell
        .arg(container.path().join("script"))
        .env_clear()
        .env("CONNECTS", "0")
        .env("HOME", container.path())
        .envs(variables.iter().copied())
        .env("PATH", format!("{}:/usr/bin:/bin", container.path().display()));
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
    for variable in
        [("CONNECTS", "1"), ("RABBITMQ_ERLANG_COOKIE", "OTHER"), ("FLAGS", "-proto_dist inet6_tls")]
    {
        assert_eq!(
            call(ANSWERS, &[variable]),
            (0, "mqctl \"by the CLI\"\n".to_owned()),
            "{variable:?}"
        );
    }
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
