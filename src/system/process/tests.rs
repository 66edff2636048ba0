use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::system::secret::{Secret, SecretKind, SecretStore};

fn tools() -> CommandRunner {
    CommandRunner::default()
}

#[test]
fn fills_placeholders_only_on_stdin() {
    let mut secrets = SecretStore::default();
    secrets.insert(SecretKind::Password, Secret::new("canary").unwrap());
    let call = CommandSpec::new(Program::Named("cat".into()), Vec::<String>::new())
        .with_stdin(vec![StdinPart::Text("p=".into()), StdinPart::Secret(SecretKind::Password)]);
    assert_eq!(*tools().run_with_secrets(&call, &secrets).unwrap().stdout, "p=Y2FuYXJ5");
    assert_eq!(format!("{} < {}", call, call.stdin), "cat < p=(password)");
}

#[test]
fn removes_hidden_variables_from_the_environment() {
    let has_path = |call: &CommandSpec| {
        tools().run(call).unwrap().stdout.lines().any(|line| line.starts_with("PATH="))
    };
    let call = CommandSpec::new(Program::Named("/usr/bin/env".into()), Vec::<String>::new());

    assert!(has_path(&call));
    assert!(!has_path(&CommandSpec { hidden_variables: vec!["PATH".into()], ..call }));
}

#[test]
fn kills_a_process_at_its_time_limit() {
    let call = CommandSpec::new(Program::Named("sleep".into()), ["60"])
        .with_timeout(Duration::from_millis(50));
    assert!(tools().run(&call).unwrap().timed_out);
}

#[test]
fn kills_a_silent_process_on_request() {
    let call =
        CommandSpec::new(Program::Named("sh".into()), ["-c", "echo one; echo two; exec sleep 60"]);
    let mut lines = Vec::new();
    let heard = AtomicBool::new(false);
    let reply = tools().stream(&call, &|| heard.load(Ordering::SeqCst), &mut |line| {
        lines.push(line.to_owned());
        heard.store(lines.len() == 2, Ordering::SeqCst);
        ControlFlow::Continue(())
    });
    assert_eq!((lines, reply.unwrap().code), (vec!["one".to_owned(), "two".to_owned()], None));
}

#[test]
fn kills_a_process_after_the_last_needed_line() {
    let tools = tools();
    let call = CommandSpec::new(Program::Named("sh".into()), ["-c", "echo one; exec sleep 60"]);
    assert_eq!(tools.stream(&call, &|| false, &mut |_| ControlFlow::Break(())).unwrap().code, None);
    let call = CommandSpec::new(Program::Named("sh".into()), ["-c", "echo no >&2; exit 3"]);
    let reply = tools.stream(&call, &|| false, &mut |_| ControlFlow::Continue(())).unwrap();
    assert_eq!((reply.code, reply.stderr.as_str()), (Some(3), "no\n"));
}

#[test]
fn does_not_start_a_process_without_its_secret() {
    let call = CommandSpec::new(Program::Named("no-such-program".into()), [""])
        .with_stdin(vec![StdinPart::Secret(SecretKind::Password)]);
    let Err(error) = tools().run(&call) else { panic!("it ran") };
    assert!(error.to_string().contains("the password was never generated"), "{error}");
}

#[test]
fn kills_a_program_in_a_pod_that_prints_forever() {
    let call = CommandSpec::new(Program::Named("yes".into()), ["y".repeat(1000)]);
    let call = CommandSpec { subcommand: Some("exec".into()), ..call };

    let reply = CommandRunner::default().run(&call).unwrap();
    assert!(!reply.success() && !reply.timed_out);
    assert_eq!(reply.stdout.len() as u64, MAX_POD_OUTPUT);
}

#[test]
fn does_not_start_a_program_that_would_read_a_name_as_a_flag() {
    let call = CommandSpec::new(Program::Kubectl, ["logs", "--server=https://example.test"]);
    let error = CommandRunner::default().run(&call).err().unwrap();
    assert!(error.to_string().contains("would read it as a flag"), "{error}");
}
