//! `mqctl explain` with a pasted log, error or list of character codes.

use insta::assert_snapshot;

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
    QQ-LEADERLESS  quorum queues or streams have no leader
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
