//! Invalid input: profiles in other formats, invalid secrets, and volumes that differ from the
//! profile.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use insta::assert_snapshot;

use crate::fixtures::assertions::{assert_refusal, assert_refusal_without_calls};
use crate::fixtures::releases::after_a_delete;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];

#[track_caller]
fn read_as(bytes: &[u8]) -> Transcript {
    let world = World::with_secrets();
    fs::write(world.path("work/profiles/prodmq.yaml"), bytes).unwrap();
    world.run(&["plan", "prodmq"])
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn rejects_files_that_are_not_utf8_yaml() {
    for (bytes, words) in [
        (
            &utf16(PROFILE)[..],
            "  1:2   control character U+0000; if the file is UTF-16, save it as UTF-8",
        ),
        (
            format!("{PROFILE}\u{feff}replicas: 1").as_bytes(),
            "  3:1   invisible byte order mark; delete it",
        ),
        (
            b"format: 1\nnamespace: r\xe9seau\n",
            "not UTF-8 at line 2, column 13; save the file as UTF-8",
        ),
        (
            b"format: 1\nnamespace: rabbitmq\nstorage:\n\tsize: 8Gi\n",
            "  4:2   tabs disallowed within this context",
        ),
        (
            b"format = 1\nnamespace = \"rabbitmq\"\n",
            "expected `key: value` lines, found a single value",
        ),
        (b"<profile/>\n", "expected `key: value` lines, found a single value"),
        (b"", "the file is empty"),
        (b"# nothing yet\n", "the file is empty"),
    ] {
        let said = assert_refusal_without_calls(&read_as(bytes), 65);
        assert!(said.contains(words) && said.contains("prodmq.yaml has 1 error\n"), "{said}");
    }
}

#[test]
fn accepts_json_and_crlf() {
    let crlf = PROFILE.replace('\n', "\r\n");
    for text in [
        crlf.as_str(),
        r#"{"format": 1, "namespace": "rabbitmq"}"#,
        "---\nformat: 1\nnamespace: rabbitmq",
    ] {
        assert_eq!(
            read_as(text.as_bytes()).assert_exit(0).stdout,
            read_as(PROFILE.as_bytes()).stdout,
            "{text:?}"
        );
    }
}

#[test]
fn rejects_yaml_anchors_tags_and_other_formats() {
    let text = "format: 2\nnamespace: &ns rabbitmq\nrelease: *ns\nstorage: {<<: {size: 8Gi}}\nvalues: {a: !x 1}\n\
        replicas: 3\nreplicas: 0\nimage: {tag: 4.3}\n";
    assert_snapshot!(assert_refusal_without_calls(&read_as(text.as_bytes()), 65), @"
    $ mqctl plan prodmq   [exit 65]
    error: profiles/prodmq.yaml has 5 errors
      2:12  `namespace`    anchors (`&name`) are not supported
      3:10  `release`      aliases (`*name`) are not supported; write the value out
      4:11  `storage.<<`   merge keys are not supported; write the keys out
      5:13  `values.a`     tags (`!name`) are not supported
      7:1   `replicas`     duplicate key on lines 6 and 7; keep one
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn names_both_lines_of_a_duplicate_key() {
    let text = format!(
        "{PROFILE}values: {{podLabels: {{a: b}}}}\nvalues: {{resources: {{limits: {{memory: 2Gi}}}}}}\n"
    );
    let said = assert_refusal_without_calls(&read_as(text.as_bytes()), 65);
    assert!(
        said.contains("duplicate key on lines 3 and 4; merge both under one `values:`"),
        "{said}"
    );
}

#[test]
fn rejects_names_that_are_too_long_or_invalid() {
    let long = "a".repeat(64);
    for (text, words) in [
        (
            format!("format: 1\nnamespace: {long}\n"),
            "`namespace`   expected 1 to 63 characters (a-z, 0-9, `-`)",
        ),
        (
            format!("{PROFILE}release: {}\n", &long[..41]),
            "`release`   expected 1 to 40 characters (a-z, 0-9, `-`)",
        ),
        (
            format!("{PROFILE}storage: {{size: 8 GB}}\n"),
            "`storage.size`   expected a size such as 8Gi, found `8 GB`",
        ),
        (format!("{PROFILE}replicas: 0\n"), "`replicas`   expected 1 to 9 brokers, found `0`"),
        (
            format!("{PROFILE}replicas: three\n"),
            "`replicas`   expected a whole number, found `three`",
        ),
        ("format: 1\n".to_owned(), "`namespace`   missing; for example `namespace: rabbitmq`"),
    ] {
        let said = assert_refusal_without_calls(&read_as(text.as_bytes()), 65);
        assert!(said.contains(words), "{said}");
    }
    let run = World::new().run(&["plan", "prodmq", "--namespace", "Rabbit_MQ"]);
    assert!(
        assert_refusal_without_calls(&run, 64)
            .contains("error: `--namespace`: expected 1 to 63 characters (a-z, 0-9, `-`)")
    );
}

#[test]
fn warns_about_an_even_number_of_brokers() {
    let run = read_as(format!("{PROFILE}replicas: 2\n").as_bytes()).assert_exit(0);
    assert!(run.stdout.contains(
        "\nwarning: `replicas`: 2 brokers tolerate no more failures than 1; use an odd number\n"
    ));
}

/// Writes a secrets file with this text.
fn secrets(text: &str) -> World {
    let world = World::new();
    world.write(SECRETS_FILE, text);
    fs::set_permissions(world.path(SECRETS_FILE), fs::Permissions::from_mode(0o600)).unwrap();
    world
}

#[test]
fn rejects_cookies_that_erlang_or_a_shell_changes() {
    for (line, words) in [
        ("erlangCookie: ''", "1:15 `erlangCookie`: expected a non-empty string in quotes"),
        (
            "erlangCookie: 'CANARY '",
            "1:15 `erlangCookie`: it contains a space or a non-ASCII character",
        ),
        (
            "erlangCookie: 'CANARYé'",
            "1:15 `erlangCookie`: it contains a space or a non-ASCII character",
        ),
        ("erlangCookie: 'CANARY\\n'", "1:15 `erlangCookie`: it contains a backslash"),
        (
            "erlangCookie: \"CANARY\\ttab\"",
            "1:15 `erlangCookie`: it contains a line break or another control character",
        ),
        (
            "password: \"CANARY\\nline\"",
            "1:11 `password`: it contains a line break or another control character",
        ),
    ] {
        let said = assert_refusal_without_calls(&secrets(&format!("{line}\n")).run(&INSTALL), 65);
        assert!(said.contains(&format!("`profiles/prodmq.secrets.yaml`: {words}")), "{said}");
        assert!(!said.contains("CANARY"), "{said}");
    }
}

/// Writes a profile with this source for the cookie.
fn sourced(source: &str) -> World {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}credentials: {{erlangCookie: {source}}}\n"));
    world
}

#[test]
fn rejects_invalid_cookies_from_a_source() {
    let world = sourced("{file: cookie.txt}");
    world.write("work/profiles/cookie.txt", "CANARY CANARY\n");
    assert_snapshot!(assert_refusal_without_calls(&world.run(&INSTALL), 65), @"
    $ mqctl install prodmq --yes   [exit 65]
    error: `credentials.erlangCookie`: profiles/cookie.txt contains no usable value: it contains a space or a non-ASCII character, which Erlang does not accept
    ");
    let run = sourced("{env: COOKIE}").run_with(("COOKIE", "CANARY\nCANARY"), &INSTALL);
    assert!(
        assert_refusal_without_calls(&run, 65)
            .contains("$COOKIE contains no usable value: it contains a line break")
    );
}

#[test]
fn ignores_trailing_line_breaks_in_secrets() {
    let command = format!("{{command: [/bin/echo, {COOKIE}]}}");
    for source in ["{env: COOKIE}", "{file: cookie.txt}", &command] {
        let world = sourced(source);
        world.write("work/profiles/cookie.txt", &format!("{COOKIE}\r\n"));
        let install = [&INSTALL[..], &["--allow-commands"]].concat();
        let run = world.run_with(("COOKIE", &format!("{COOKIE}\n")), &install).assert_exit(0);
        let applied = format!("\"erlang-cookie\":\"{}\"", objects::base64(COOKIE));
        assert!(run.changes()[0].stdin.contains(&applied), "{source}: {run}");
    }
    let world =
        secrets(&format!("erlangCookie: \"{COOKIE}\\n\"\npassword: \"{PASSWORD}\\r\\n\"\n"));
    let applied = format!("\"erlang-cookie\":\"{}\"", objects::base64(COOKIE));
    assert!(world.run(&INSTALL).assert_exit(0).changes()[0].stdin.contains(&applied));
}

#[test]
fn reports_source_commands_that_hang_or_are_killed() {
    let run = sourced("{command: [/bin/sleep, '60']}").run(&[
        "install",
        "prodmq",
        "--yes",
        "--timeout",
        "1s",
        "--allow-commands",
    ]);
    assert_snapshot!(assert_refusal_without_calls(&run, 75), @"
    $ mqctl install prodmq --yes --timeout 1s --allow-commands   [exit 75]
    error: `credentials.erlangCookie`: source command `/bin/sleep` timed out
    ");
    let run = sourced("{command: [/bin/sh, -c, 'kill -9 $$']}")
        .run(&[&INSTALL[..], &["--allow-commands"]].concat());
    assert!(
        assert_refusal_without_calls(&run, 65)
            .contains("source command `/bin/sh` was killed by a signal")
    );
}

#[test]
fn rejects_volumes_smaller_than_the_profile() {
    let run = after_a_delete("16Gi", "standard").run(&INSTALL);
    assert_snapshot!(assert_refusal(&run, 78), @r#"
    $ mqctl install prodmq --yes   [exit 78]
    error: volumes data-prodmq-0, data-prodmq-1, data-prodmq-2 are 8Gi, but the profile specifies 16Gi; nothing was changed
    hint: storage: {size: 8Gi}   # in the profile
    hint: kubectl --context test --namespace rabbitmq patch persistentvolumeclaim data-prodmq-0 data-prodmq-1 data-prodmq-2 --patch '{"spec":{"resources":{"requests":{"storage":"16Gi"}}}}'
    see: mqctl explain VOLUMES
    "#);
}

#[test]
fn rejects_volumes_larger_than_the_profile() {
    let run = after_a_delete("4Gi", "standard").run(&INSTALL);
    assert_snapshot!(assert_refusal(&run, 78), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: volumes data-prodmq-0, data-prodmq-1, data-prodmq-2 are 8Gi, but the profile specifies 4Gi and volumes cannot shrink; nothing was changed
    hint: storage: {size: 8Gi}   # in the profile
    see: mqctl explain VOLUMES
    ");
}

#[test]
fn rejects_volumes_of_another_storage_class() {
    let run = after_a_delete("8Gi", "fast").run(&INSTALL);
    assert_snapshot!(assert_refusal(&run, 78), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: the volumes use class standard, but the profile specifies fast; nothing was changed
    hint: storage: {class: standard}   # in the profile
    see: mqctl explain VOLUMES
    ");
}

#[test]
fn plan_mentions_reused_volumes() {
    // The same size in different units.
    let world = after_a_delete("8192Mi", "standard");
    assert_snapshot!(world.run(&["plan", "prodmq"]).assert_exit(0).output(), @r"
    $ mqctl plan prodmq   [exit 0]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8192Mi standard

      +  Install the Helm release  1 StatefulSet, 2 Services, 4 other objects
           Will reuse existing volumes: data-prodmq-0, data-prodmq-1, data-prodmq-2
           Will check that their queues and messages are back
      +  Add queue members         to quorum queues and streams that have too few
    ");
    world.run(&INSTALL).assert_exit(0);
}
