//! `mqctl explain` with a pasted log, error or list of character codes.

use clap::Parser as _;
use insta::assert_snapshot;
use mqctl::app::Cli;
use mqctl::diagnosis::catalog::MESSAGES;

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
            format!("as text: {text}\n")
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
    as text: 2026-03-02 08:00:01.2+00:00 [error] <0.1.0> {error,"queue b1: cluster_not_formed"}
    QQ-LEADERLESS  a new quorum queue does not reach a majority of its brokers
      fix:   mqctl doctor NAME
      risk:  none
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
        assert!(explain(file).assert_exit(1).stdout.starts_with("the text shows no known failure"));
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

        // The same cause for two examples shows that an earlier pattern hides a later one.
        let is_own = field("code") == message.code.as_str() && causes.insert(field("cause"));
        if !is_own || field("cause").contains('{') || field("fix").is_empty() {
            wrong.push(format!("{}: {}", message.example, page["failures"]));
        }

        if let Some((_, command)) = field("fix").split_once("mqctl ") {
            let words = command.split("     ").next().unwrap().split(' ');
            let parsed = Cli::try_parse_from(std::iter::once("mqctl").chain(words));
            assert!(parsed.is_ok(), "{command}");
        }
    }
    assert!(wrong.is_empty() && causes.len() >= 80, "{wrong:#?}");
}

#[test]
fn shows_the_most_telling_line_of_an_unknown_failure() {
    let log = "BOOT FAILED\n===========\nError during startup: {error,\n  novel}\n\nthe end\n";
    let run = explain_piped(log, &["explain"]).assert_exit(1);
    assert!(run.stdout.contains("line: Error during startup: {error,novel}\n"), "{run}");
}
