//! Unresolved references and unexpanded variables. mqctl rejects them and suggests a source.

use std::os::unix::fs::PermissionsExt as _;

use insta::assert_snapshot;

use crate::harness::objects;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];

fn with_profile(text: &str) -> World {
    let world = World::new();
    world.profile("prodmq", text);
    world
}

#[test]
fn rejects_unresolved_references_in_the_profile() {
    let text = "format: 1\nnamespace: ${NAMESPACE}\nimage: {tag: '{{ tag }}'}\ncredentials:\n  \
        username: ref+vault://team/mq#/user\n  password: op://team/mq/password\n  erlangCookie: {file: '<path:team/mq#cookie>'}\n";
    assert_snapshot!(with_profile(text).run(&INSTALL).assert_exit(65).output(), @"
    $ mqctl install prodmq --yes   [exit 65]
    error: profiles/prodmq.yaml has 5 errors
      2:12  `namespace`              mqctl doesn't expand references or variables here; use a literal value
      3:14  `image.tag`              mqctl doesn't expand references or variables here; use a literal value
      5:13  `credentials.username`   mqctl doesn't expand references or variables here; use a literal name (only secrets can have a source, as in `password: {command: [vals, get, REFERENCE]}`)
      6:13  `credentials.password`   mqctl doesn't expand references or variables here; use `password: {command: [op, read, REFERENCE]}`
      7:24  `credentials.erlangCookie.file`   mqctl doesn't expand references or variables here; use `erlangCookie: {command: [vault, kv, get, -field=KEY, PATH]}`
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
    let accepted = "format: 1\nnamespace: rabbitmq\ncredentials: {password: {command: [/bin/sh, -c, 'echo ${HOME}']}}\n";
    assert_eq!(
        with_profile(accepted).run(&["plan", "--offline", "prodmq", "--no-sources"]).code,
        Some(0)
    );
}

#[test]
fn rejects_unresolved_references_in_the_secrets_file() {
    for (cookie, password) in [
        ("ref+vault://team/mq#/cookie", "ref+vault://team/mq#/password"),
        (
            "ENC[AES256_GCM,data:bm90LXJlYWw=,iv:bm90LXJlYWw=,tag:bm90LXJlYWw=,type:str]",
            "<path:team/data/mq#password>",
        ),
        ("${COOKIE}", "vault:secret/data/mq#password"),
    ] {
        let world = World::new();
        world.write(SECRETS_FILE, &format!("erlangCookie: {cookie}\npassword: {password}\n"));
        let mode = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(world.path(SECRETS_FILE), mode).unwrap();
        for command in [&["plan", "--offline", "prodmq"][..], &INSTALL] {
            let run = world.run(command);
            assert_eq!(run.code, Some(65), "{run}");
            run.assert_unchanged();
            for key in ["erlangCookie", "password"] {
                assert!(run.stderr.contains(&format!("`credentials: {{{key}: {{")), "{run}");
            }
            assert!(!run.stderr.contains(cookie) && !run.stderr.contains(password), "{run}");
        }
    }
}

#[test]
fn rejects_unresolved_references_from_a_source() {
    let world = with_profile(
        "format: 1\nnamespace: rabbitmq\ncredentials: {password: {env: MQ_PASSWORD}}\n",
    );
    let run = world.run_with(
        ("MQ_PASSWORD", "ref+vault://team/mq#/password"),
        &["plan", "--offline", "prodmq"],
    );
    assert_eq!(run.code, Some(65), "{run}");
    assert!(run.stderr.contains("it looks like an unresolved reference or variable"), "{run}");
}

#[test]
fn accepts_such_a_password_if_the_release_already_uses_it() {
    const LIVE: &str = "$ECRET_SINCE_2020";

    let world = World::installed();
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(objects::COOKIE, LIVE));
    world.profile("prodmq", &format!("{PROFILE}credentials: {{password: {{env: MQ_PASSWORD}}}}\n"));

    world.run_with(("MQ_PASSWORD", LIVE), &["plan", "prodmq"]).assert_exit(0);
    world.run_with(("MQ_PASSWORD", "$ANOTHER_ONE"), &["plan", "prodmq"]).assert_exit(65);
}

#[test]
fn warns_about_variables_in_chart_values() {
    let fields = "configuration: cluster_name = ${NAME}\nvalues: {podAnnotations: {env: $STAGE}}\n";
    let world = with_profile(&format!("{PROFILE}{fields}"));

    for command in [["plan", "prodmq", "--offline"], ["install", "prodmq", "--dry-run"]] {
        let output = world.run(&command).assert_exit(0).output();
        assert!(output.contains("`configuration`: nothing expands `${NAME}`"), "{output}");
        assert!(output.contains("podAnnotations.env`: nothing expands `$STAGE`"), "{output}");
    }
}
