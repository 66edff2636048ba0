//! Text in a profile that YAML, RabbitMQ or Kubernetes would misread.

use serde_json::json;

use super::{INSTALL, OFFLINE, assert_refused, with_lines};
use crate::fixtures::backups::{BACKUP_ID, restorable};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::releases::installed_with;
use crate::harness::objects::base64;
use crate::harness::world::{PROFILE, World};

const JOINED: &str = "several settings are on one line";
const FOLDED: &str = "configuration:\n  heartbeat = 30\n  channel_max = 512\n";

#[test]
fn refuses_text_that_would_be_joined_cut_or_corrupted() {
    let cases = [
        (FOLDED, JOINED),
        ("configuration: >\n  # tuning\n  heartbeat = 30\n", JOINED),
        ("configuration: \"heartbeat=30\n  channel_max=512\"\n", JOINED),
        ("configuration: >\n  ## tuning ##\n  heartbeat = 30\n", JOINED),
        ("configuration:\n  cluster_name = {{ .Release.Name }}\n  hearbeat = 10\n", JOINED),
        ("configuration: |\n  cluster_name = prod\u{a0}\n", "isn't ASCII"),
        ("configuration: heartbeat = 30, my_plugin.limit = 5\n", JOINED),
        ("values:\n  configuration:\n    heartbeat = 30\n    channel_max = 512\n", JOINED),
        ("configuration: |\n  cluster_name = köln\n", "isn't ASCII"),
        ("configuration: |\n  cluster_name = shop#2\n", "put it in single quotes"),
        ("version: 3.13.7\nconfiguration: |\n  cluster_name = 'shop#2'\n", "cut this value at `#`"),
        (
            "configuration:\n  heartbeat = 30 # seconds\n  channel_max = 512\n",
            "write `|` after its key",
        ),
        (
            "values:\n  extraVolumes: [{name: a, secret: {secretName: a, defaultMode: '0440'}}]\n",
            "write `288`",
        ),
    ];
    for (lines, words) in cases {
        let world = with_lines(World::new(), lines);
        for command in [&OFFLINE[..], &INSTALL, &["export", "prodmq", "values", "--offline"]] {
            assert_refused(world.run(command), words);
        }

        world.profile("_base", lines);
        assert_refused(with_lines(world, "extends: _base.yaml\n").run(&OFFLINE), words);
    }
}

#[test]
fn accepts_text_that_only_looks_like_that() {
    for lines in [
        "configuration: |\n  # Köln had heartbeat = 60\n  heartbeat = 30 # not channel_max = 1\n",
        "configuration: >\n  heartbeat = 30\n\n  channel_max = 512\n",
        "configuration: heartbeat = 30\n",
        "configuration: |\n  cluster_name = 'shop#2'\n  log.dir = /var/log/köln\n",
        "configuration: |\n  auth_ldap.user_dn_pattern = cn=x, ou = People\n",
    ] {
        with_lines(World::new(), lines).run(&OFFLINE).assert_exit(0);
    }
}

#[test]
fn what_is_deployed_already_is_only_a_finding() {
    let world = with_lines(installed_with(""), FOLDED);
    assert_refused(world.run(&["plan", "prodmq"]), JOINED);

    let commented = installed_with("configuration: |\n  # cluster_name = köln\n");
    let uncommented = with_lines(commented, "configuration: |\n  cluster_name = köln\n");
    assert_refused(uncommented.run(&["plan", "prodmq"]), "isn't ASCII");

    edit_object(&world, "secret.prodmq-mqctl-credentials", |secret| {
        secret["metadata"]["annotations"]["mqctl/profile"] =
            json!(base64(&format!("{PROFILE}{FOLDED}")));
    });
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);

    let report = with_doctor_probes(world).run(&DOCTOR).assert_exit(0).stdout;
    assert!(report.contains("MISREAD") && report.contains(JOINED), "{report}");
}

#[test]
fn it_never_stops_a_backup_or_a_restore() {
    let world = with_lines(restorable(), &format!("backup: {{repository: ../backups}}\n{FOLDED}"));
    world.run(&["backup", "create", "prodmq", "--dry-run"]).assert_exit(0);
    world.run(&["backup", "restore", "prodmq", BACKUP_ID, "--dry-run"]).assert_exit(0);
}

#[test]
fn advice_about_yaml_works_when_it_is_followed() {
    let cases = [
        (
            "values:\n  extraVolumes: [{name: a, secret: {secretName: a, defaultMode: VALUE}}]\n",
            "0440",
            "288",
        ),
        (
            "values:\n  extraVolumes: [{name: a, emptyDir: {}}]\n  extraVolumeMounts: [{name: a, mountPath: /a, readOnly: VALUE}]\n",
            "no",
            "false",
        ),
    ];
    for (lines, written, advised) in cases {
        let run = with_lines(World::new(), &lines.replace("VALUE", written)).run(&OFFLINE);
        assert_refused(run, &format!("write `{advised}`"));
        with_lines(World::new(), &lines.replace("VALUE", advised)).run(&OFFLINE).assert_exit(0);
    }
}

#[test]
fn an_encrypted_setting_is_no_secret() {
    let advanced = |password: &str, passphrase: &str| {
        let terms = format!(
            "{{ssl_options, [{{password, {password}}}]}}, {{config_entry_decoder, [{{passphrase, {passphrase}}}]}}"
        );
        let lines = format!("values:\n  advancedConfiguration: |\n    [{{rabbit, [{terms}]}}].\n");
        with_lines(World::new(), &lines).run(&OFFLINE)
    };
    let encrypted = r#"{encrypted, <<"bWFkZSB1cCwgbm90IHJlYWxseSBlbmNyeXB0ZWQ=">>}"#;

    advanced(encrypted, r#"{file, "/unlock/phrase"}"#).assert_exit(0);
    assert_refused(advanced(encrypted, r#"<<"the-real-phrase">>"#), "must not contain secrets");
    assert_refused(advanced(r#""encrypted""#, "prompt"), "must not contain secrets");

    let line = "configuration: |\n  ssl_options.password = encrypted:F/bjQkteQENB4rMUXFKdgsJEpYMXYLzBY/AmcYG83Tg8AOUwYP7Oa0Q33ooNEpK9\n";
    with_lines(World::new(), line).run(&OFFLINE).assert_exit(0);
}

#[test]
fn a_name_that_only_looks_like_a_placeholder_can_be_marked() {
    let lines = "credentials:\n  username: SHOP_USER";
    assert_refused(with_lines(World::new(), lines).run(&OFFLINE), "`# literal username`");

    let world = with_lines(World::new(), &format!("{lines} # literal username\n"));
    world.run(&OFFLINE).assert_exit(0);
    world.profile("_base", "replicas: 1\n");
    with_lines(world, &format!("extends: _base.yaml\n{lines} # literal username\n"))
        .run(&OFFLINE)
        .assert_exit(0);
}
