//! `mqctl explain` with a pasted log, error or list of character codes.

use clap::Parser as _;
use insta::assert_snapshot;
use mqctl::app::Cli;
use mqctl::diagnosis::catalog::MESSAGES;
use serde_json::json;

use crate::harness::transcript::Transcript;
use crate::harness::world::World;

fn explain_piped(text: &str, args: &[&str]) -> Transcript {
    let world = World::new();
    world.write("work/pasted", text);
    world.transcribe(args, &mut world.shell(r#"/bin/cat pasted | "$0" "$@""#, args))
}

#[test]
fn decodes_a_pasted_list() {
    let world = World::new();
    for (words, text) in [
        (&["[67,97,110,110,111,116,…]"][..], "Cannot"),
        (&["[79,", "75]"], "OK"),
        (&["{error,[67,97,110,110,111,116|...]}"], "{error,\"Cannot...\"}"),
        (
            &[r#"["internal_error",[67,97,110,110,111,116,32,...."#],
            r#"["internal_error","Cannot ...""#,
        ),
    ] {
        assert_eq!(
            world.run(&[&["explain"], words].concat()).assert_exit(0).stdout,
            format!("decoded: {text}\n")
        );
    }
}

#[test]
fn names_the_failure_within_a_list_of_several_lines() {
    let codes =
        |text: &str| text.bytes().map(|code| code.to_string()).collect::<Vec<_>>().join(",");
    let stamp = "2026-03-02 08:00:01.2+00:00 [error] <0.1.0>";
    let log = format!(
        "{stamp} {{error,[{},\n{stamp}    {}]}}\n",
        codes("queue b1: cluster"),
        codes("_not_formed")
    );
    assert_snapshot!(explain_piped(&log, &["explain"]).assert_exit(0).stdout, @r#"
    decoded: 2026-03-02 08:00:01.2+00:00 [error] <0.1.0> {error,"queue b1: cluster_not_formed"}
    QQ-LEADERLESS  a new quorum queue could not start on a majority of its brokers
      fix:   mqctl doctor NAME
      note:  replace NAME with the profile or release name
    see: mqctl explain QQ-LEADERLESS
    "#);
}

#[test]
fn names_the_failure_of_an_argument() {
    let error =
        "Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress";
    let page = World::new().run(&["explain", error, "-o", "json"]).assert_exit(0).json();
    assert_eq!(
        (&page["kind"], &page["failures"][0]["code"]),
        (&"Diagnosis".into(), &"HELM-PENDING".into())
    );
    assert_eq!(page["failures"][0]["evidence"], error);
}

#[test]
fn distinguishes_a_source_from_further_reading() {
    let references = |line| {
        let page = World::new().run(&["explain", line, "-o", "json"]).assert_exit(0).json();
        json!([page["failures"][0]["source"], page["failures"][0]["furtherReading"]])
    };

    assert_eq!(
        references("Waiting for Mnesia tables for 30000 ms, 7 retries left"),
        json!(["RabbitMQ documentation, Clustering Guide", null])
    );
    assert_eq!(
        references("memory resource limit alarm set on node 'rabbit@q-0'."),
        json!([null, "RabbitMQ documentation, Memory and Disk Alarms"])
    );
}

#[test]
fn each_known_message_has_a_reference() {
    for message in MESSAGES.iter() {
        let has_reference = message.source.is_some() || message.further_reading.is_some();
        assert!(has_reference, "{}", message.example);
    }
}

#[test]
fn recognizes_recorded_logs() {
    let explain = |file: &str| {
        let log = std::fs::read_to_string(format!(
            "{}/scenarios/doctor/{file}",
            env!("CARGO_MANIFEST_DIR")
        ))
        .unwrap();
        explain_piped(&log, &["explain", "-"])
    };
    for (file, code) in [
        ("cookie-of-one-node-differs/rmq-2.log", "COOKIE"),
        ("mnesia-orderedready-deadlock/rmq-0.log", "BOOT-MNESIA"),
        ("khepri-4.0-crash-loop/rmq-0.previous", "KHEPRI-LEADER"),
        ("refused-feature-flags/rmq-2.log", "VERSION-STEP"),
        ("replaced-node-is-still-a-member/rmq-2.log", "INCONSISTENT"),
        ("password-differs-from-the-volumes/rmq-0.log", "CRED-PVC"),
    ] {
        let run = explain(file).assert_exit(0);
        assert!(run.stdout.ends_with(&format!("see: mqctl explain {code}\n")), "{file}: {run}");
    }
    for file in ["healthy-mnesia/rmq-1.log", "healthy-khepri/rmq-0.log"] {
        assert!(explain(file).assert_exit(1).stdout.starts_with("mqctl doesn't recognize"));
    }
}

#[test]
fn explains_the_example_of_each_known_message() {
    let world = World::new();
    let mut causes = std::collections::BTreeSet::new();
    let mut wrong = Vec::new();
    for message in MESSAGES.iter() {
        let run = world.run(&["explain", "-o", "json", "--", &message.example]);
        let page: serde_json::Value = serde_json::from_str(&run.stdout).unwrap_or_default();
        let field = |name: &str| page["failures"][0][name].as_str().unwrap_or_default().to_owned();

        // If two examples yield the same cause, an earlier pattern is shadowing a later one.
        let is_own = field("code") == message.code.as_str() && causes.insert(field("cause"));
        if !is_own || field("cause").contains('{') || field("fix").is_empty() {
            wrong.push(format!("{}: {}", message.example, page["failures"]));
        }

        let steps = page["failures"][0]["steps"].as_array().into_iter().flatten();
        for command in steps.filter_map(|step| step["command"].as_str()?.strip_prefix("mqctl ")) {
            let parsed = Cli::try_parse_from(std::iter::once("mqctl").chain(command.split(' ')));
            assert!(parsed.is_ok(), "{command}");
        }
    }
    assert!(wrong.is_empty() && causes.len() >= 80, "{wrong:#?}");
}

#[test]
fn shows_the_most_telling_line_of_an_unknown_failure() {
    let log = "BOOT FAILED\n===========\nError during startup: {error,\n  novel}\n\nthe end\n";
    let run = explain_piped(log, &["explain"]).assert_exit(0);
    assert!(run.stdout.starts_with("NOT-READY "), "{run}");
    assert!(run.stdout.contains("line: Error during startup: {error,novel}\n"), "{run}");

    let log = "2026-03-02 08:00:01.2+00:00 [error] <0.1.0> something novel\n";
    let run = explain_piped(log, &["explain"]).assert_exit(1);
    assert!(run.stdout.contains("line: something novel\n"), "{run}");
}

#[test]
fn an_unknown_text_leads_to_doctor() {
    for text in ["NONSENSE", "FrobnicationError: the widget is out of alignment (7)"] {
        let as_argument = World::new().run(&["explain", text]).assert_exit(1);
        assert!(as_argument.stdout.contains("see: mqctl doctor NAME"), "{as_argument}");
        assert_eq!(explain_piped(text, &["explain"]).assert_exit(1).stdout, as_argument.stdout);
    }

    let search = World::new().run(&["explain", "broker is not ready"]).assert_exit(0);
    assert!(search.stdout.ends_with("see: mqctl doctor NAME\n"), "{search}");
}

/// Returns each failure that mqctl reports for the text, as `[CODE] cause`.
fn failures_in(world: &World, text: &str) -> Vec<String> {
    let page = world.run(&["explain", "-o", "json", "--", text]).json();
    let describe = |failure: &serde_json::Value| {
        format!("[{}] {}", failure["code"].as_str().unwrap(), failure["cause"].as_str().unwrap())
    };
    page["failures"].as_array().into_iter().flatten().map(describe).collect()
}

/// `expected` is `[CODE]` followed by part of the cause.
fn is_only(failures: &[String], expected: &str) -> bool {
    let (code, words) = expected.split_once(' ').unwrap();
    matches!(failures, [failure] if failure.starts_with(code) && failure.contains(words))
}

#[test]
fn explains_lines_from_public_reports() {
    let world = World::new();
    let file = include_str!("../../scenarios/pasted-lines.txt");

    let mut checked = 0;
    let mut wrong = Vec::new();
    for section in file.split("\n\n").filter(|section| !section.starts_with('#')) {
        let (expected, lines) = section.split_once('\n').unwrap();
        for line in lines.lines() {
            let failures = failures_in(&world, line);
            if !is_only(&failures, expected) {
                wrong.push(format!("{line}: expected {expected}, got {failures:?}"));
            }
            checked += 1;
        }
    }
    assert!(wrong.is_empty() && checked >= 60, "{checked} lines: {wrong:#?}");
}

#[test]
fn finds_a_refusal_however_a_client_quotes_it() {
    let world = World::new();
    for (text, expected) in [
        (
            r"(406, 'PRECONDITION_FAILED - inequivalent arg \'durable\' for queue \'q\'')",
            "[CLIENT-REFUSED] a different `durable`",
        ),
        (
            r#"{"Message":"NOT_FOUND - no exchange \u0027x\u0027 in vhost \u0027/\u0027"}"#,
            "[CLIENT-REFUSED] an exchange that does not exist",
        ),
        (
            "reply-text=NOT_ALLOWED - access to vhost 'a' refused for user 'app', class-id=10",
            "[CLIENT-REFUSED] no permissions in the requested virtual host",
        ),
        (
            r#"Exception (403) Reason: "username or password not allowed""#,
            "[CLIENT-REFUSED] client's username or password",
        ),
        (
            "(540) NOT_IMPLEMENTED - queue 'q' in vhost '/' does not support global qos",
            "[DEPRECATED] global prefetch",
        ),
        ("The connection is blocked: low on disk", "[DISK-ALARM] disk space is low"),
    ] {
        let failures = failures_in(&world, text);
        assert!(is_only(&failures, expected), "{text}: {failures:?}");
    }
}

#[test]
fn reports_only_the_most_specific_part_of_a_failure() {
    let world = World::new();
    for (text, expected) in [
        (
            "Conf file attempted to set unknown variable: lazy\nBOOT FAILED\n\
             Error during startup: {error,failed_to_prepare_configuration}",
            "[NOT-READY] doesn't recognize the setting `lazy`",
        ),
        (
            "BrokerUnreachableException: None of the specified endpoints were reachable\n\
             ---> AuthenticationFailureException: ACCESS_REFUSED - Login was refused",
            "[CLIENT-REFUSED] client's username or password",
        ),
        (
            "BrokerUnreachableException: None of the specified endpoints were reachable\n\
             ---> SocketException: Name or service not known",
            "[NO-CONNECTION] cannot resolve",
        ),
        (
            "IllegalOperationError: Channel closed\nPRECONDITION_FAILED - unknown delivery tag 7",
            "[CLIENT-REFUSED] acknowledging messages twice",
        ),
        ("Reason: CrashLoopBackOff\nReason: OOMKilled\nExit Code: 137", "[MEM] was killed"),
    ] {
        let failures = failures_in(&world, text);
        assert!(is_only(&failures, expected), "{text}: {failures:?}");
    }
}

#[test]
fn never_repeats_the_password_of_a_client() {
    let world = World::new();

    // mqctl shortens this line between the password and the `@`.
    let long_line = format!("ECONNREFUSED {} amqp://app:hunter2hunter2@mq", ".".repeat(966));
    for text in [
        "Cannot connect to amqp://app:hunter2@mq:5672//: [Errno 111] Connection refused.",
        "Cannot connect to amqp://app:$hunter2@mq/: timed out",
        "Cannot connect to amqp://app:12/hunter2@mq/: timed out",
        "Broker unreachable: app:hunter2@mq:5672/",
        "ValueError: Port could not be cast to integer value as 'hunter2'",
        "FrobnicationError at amqp://app:hunter2@mq",
        "amqp://app:hunter2@mq",
        long_line.as_str(),
    ] {
        for args in [&["explain", text][..], &["explain", text, "-o", "json"][..]] {
            let run = world.run(args);
            assert!(run.stdout.contains("mqctl"), "{run}");
            assert!(!run.stdout.contains("hunter2") && !run.stderr.contains("hunter2"), "{run}");
        }
    }
}
