//! Unreadable profiles and failing secret sources. mqctl rejects them before it starts a process.

use std::os::unix::fs::PermissionsExt as _;

use insta::assert_snapshot;

use crate::harness::objects::{COOKIE, PASSWORD, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];

/// Checks that the command failed and started no process.
#[track_caller]
fn refused(run: &Transcript, code: i32) -> String {
    assert_eq!(run.code, Some(code), "{run}");
    run.assert_unchanged();
    assert!(run.calls.is_empty(), "{run}");
    run.output()
}

fn with_profile(text: &str) -> World {
    let world = World::new();
    world.profile("prodmq", text);
    world
}

#[test]
fn reports_a_missing_profile() {
    let world = World::new();
    assert_snapshot!(refused(&world.run(&["install", "prodmp", "--yes"]), 65), @"
    $ mqctl install prodmp --yes   [exit 65]
    error: no profile named `prodmp`; looked for profiles/prodmp.yaml, ~/home/.config/mqctl/profiles/prodmp.yaml
    available profiles: prodmq
    hint: did you mean `prodmq`?
    ");
    world.remove("work/profiles/prodmq.yaml");
    assert_snapshot!(refused(&world.run(&INSTALL), 65), @"
    $ mqctl install prodmq --yes   [exit 65]
    error: no profile named `prodmq`; looked for profiles/prodmq.yaml, ~/home/.config/mqctl/profiles/prodmq.yaml
    hint: mqctl init prodmq
    ");
    let run = world.run(&["plan", "--profile", "elsewhere.yaml"]);
    assert!(refused(&run, 65).contains("elsewhere.yaml"));
}

#[test]
fn reports_all_errors_of_a_profile() {
    let text = "format: 1\nnamespace: Rabbit_MQ\nreplica: 3\nstorage: {size: 8 GB}\n\
        credentials: {password: hunter2}\nvalues: {replicas: 5}\n";
    let run = with_profile(text).run(&INSTALL);
    let words = refused(&run, 65);
    assert!(!words.contains("hunter2"), "{words}");
    assert_snapshot!(words, @"
    $ mqctl install prodmq --yes   [exit 65]
    error: profiles/prodmq.yaml has 5 errors
      2:12  `namespace`              expected 1 to 63 characters (a-z, 0-9, `-`), not starting or ending with `-`, found `Rabbit_MQ`
      3:1   `replica`                unknown key; did you mean `replicas`?
      4:17  `storage.size`           expected a size such as 8Gi, found `8 GB`
      5:25  `credentials.password`   expected a source (env, file, command, secret); a profile must not contain the secret itself
      6:10  `values.replicas`        mqctl sets this key itself; use `replicas`
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn reports_other_invalid_profiles() {
    for (text, words) in [
        ("", "a complete profile needs only two lines"),
        ("format: 1\nnamespace: [\n", "prodmq.yaml has 1 error"),
        ("format: 1\nnamespace: a\nnamespace: b\n", "`namespace`"),
        ("format: 9\nnamespace: a\n", "format 9 needs a newer mqctl; this one reads format 1"),
        (
            "format: 1\nnamespace: a\nchart: {ref: rabbitmq}\n",
            "expected builtin, operator, REPO/CHART, oci://HOST/CHART, or a path",
        ),
        (
            "format: 1\nnamespace: a\nchart: {ref: ./none}\nimage: {repository: a, tag: b}\n",
            "`profiles/none`: no chart found: ",
        ),
        ("format: 1\nnamespace: a\nreplicas: 99\n", "expected 1 to 9 brokers, found `99`"),
        ("format: 1\nnamespace: a\nstorage: [\u{7}]\n", "prodmq.yaml has"),
    ] {
        for verb in ["plan", "status", "delete"] {
            let said = refused(&with_profile(text).run(&[verb, "prodmq"]), 65);
            assert!(said.contains(words), "{said}");
        }
    }
}

#[test]
fn recognizes_helm_values_passed_as_a_profile() {
    let world = World::new();
    world.write("work/values.yaml", "replicas: 3\n");
    let run = world.run(&["install", "prodmq", "-f", "values.yaml"]);
    assert!(refused(&run, 65).contains("chart values go under `values:`"), "{run}");
}

#[test]
fn reports_an_unreadable_profile() {
    let world = World::new();
    world.remove("work/profiles/prodmq.yaml");
    std::fs::create_dir(world.path("work/broken.yaml")).unwrap();
    assert_snapshot!(refused(&world.run(&["plan", "--profile", "broken.yaml"]), 65), @"
    $ mqctl plan --profile broken.yaml   [exit 65]
    error: cannot read `broken.yaml`: Is a directory (os error 21)
    ");
}

#[test]
fn rejects_a_secrets_file_readable_by_other_users() {
    let world = World::with_secrets();
    for mode in [0o644, 0o640, 0o604] {
        std::fs::set_permissions(world.path(SECRETS_FILE), std::fs::Permissions::from_mode(mode))
            .unwrap();
        let words = refused(&world.run(&INSTALL), 65);
        assert!(
            words.contains(
                "is readable by other users\nhint: chmod 600 profiles/prodmq.secrets.yaml"
            ),
            "{words}"
        );
    }
}

#[test]
fn hides_secrets_in_errors_of_the_secrets_file() {
    for text in [
        "passwort: CANARY\n",
        "password: [CANARY]\n",
        "CANARY\n",
        "password: 'CANARY\n",
        "erlangCookie: 7\n",
    ] {
        let world = World::with_secrets();
        world.write(SECRETS_FILE, text);
        let words = refused(&world.run(&INSTALL), 65);
        assert!(
            words.contains("error: `profiles/prodmq.secrets.yaml`: ") && !words.contains("CANARY"),
            "{words}"
        );
    }
}

/// Returns a profile with this source for the password.
fn sourced(source: &str) -> World {
    with_profile(&format!("{PROFILE}credentials: {{password: {source}}}\n"))
}

#[test]
fn reports_sources_that_return_no_secret() {
    for (source, words) in [
        (
            "{command: [/bin/sh, -c, 'echo CANARY; echo CANARY >&2; exit 3']}",
            "source command `/bin/sh` failed with exit code 3",
        ),
        ("{command: [/bin/true]}", "source command `/bin/true` printed nothing"),
        ("{command: [no-such-program]}", "`no-such-program` is not on PATH"),
    ] {
        let run = sourced(source).run(&[&INSTALL[..], &["--allow-commands"]].concat());
        let said = run.stderr.clone();
        assert!(run.code.is_some_and(|code| [1, 65, 69].contains(&code)), "{run}");
        run.assert_unchanged();
        assert!(run.calls.is_empty() && said.contains(words) && !said.contains("CANARY"), "{run}");
    }
}

#[test]
fn rejects_an_empty_secret_file() {
    let world = sourced("{file: empty.txt}");
    world.write("work/profiles/empty.txt", "\n");
    let run = world.run(&INSTALL);
    run.assert_unchanged();
    assert!(run.stderr.contains("`profiles/empty.txt` is empty"), "{run}");
}

#[test]
fn reports_a_missing_secret_in_the_cluster() {
    let run = sourced("{secret: {name: vault, key: pass}}").run(&INSTALL);
    run.assert_unchanged();
    assert!(run.code != Some(0) && run.stderr.contains("Secret `vault` was not found"), "{run}");
}

/// Returns the password in the applied Secret.
fn applied_password(run: &Transcript) -> String {
    let list: serde_json::Value = serde_json::from_str(&run.plan_changes()[0].stdin).unwrap();
    list["items"][2]["data"]["password"].as_str().unwrap().to_owned()
}

#[test]
fn uses_the_secret_of_each_source() {
    let command = format!("{{command: [/bin/sh, -c, 'echo {PASSWORD}']}}");
    for source in [
        "{env: RABBITMQ_PASSWORD}",
        "{file: password.txt}",
        &command,
        "{secret: {name: vault, key: pass}}",
    ] {
        let world = sourced(source);
        world.write("work/profiles/password.txt", &format!("{PASSWORD}\n"));
        let secrets = serde_json::json!({"kind": "Secret", "metadata": {"name": "vault"}, "data": {"pass": base64(PASSWORD)}});
        world.object("secret.vault", &secrets);
        world.write(SECRETS_FILE, &format!("erlangCookie: {COOKIE}\n"));
        std::fs::set_permissions(world.path(SECRETS_FILE), std::fs::Permissions::from_mode(0o600))
            .unwrap();
        let run = world
            .run_with(
                ("RABBITMQ_PASSWORD", PASSWORD),
                &[&INSTALL[..], &["--allow-commands"]].concat(),
            )
            .assert_exit(0);
        assert_eq!(applied_password(&run), base64(PASSWORD), "{source}\n{run}");
        let kept = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
        assert!(
            !kept.contains("password"),
            "a secret with a source of its own is kept nowhere else: {kept}"
        );
    }
}

#[test]
fn removes_secret_variables_from_child_processes() {
    let world = with_profile(
        "format: 1\nnamespace: rabbitmq\nchart: {ref: acme/rabbitmq, version: 16.0.16}\n\
         image: {repository: rabbitmq, tag: 4.3.8-management}\ncredentials: {password: {env: RABBITMQ_PASSWORD}}\n",
    );
    for name in ["helm", "kubectl"] {
        let program = world.path("bin").join(name);
        std::fs::remove_file(&program).unwrap();
        let seen = world.path("seen").display().to_string();
        std::fs::write(
            &program,
            format!("#!/bin/sh\necho \"$1 ${{RABBITMQ_PASSWORD-}}\" >>{seen}\nexit 1\n"),
        )
        .unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    for args in [&INSTALL[..], &["plan", "--offline", "prodmq"]] {
        world.run_with(("RABBITMQ_PASSWORD", PASSWORD), args);
        let seen = std::fs::read_to_string(world.path("seen")).unwrap();
        assert!(seen.starts_with("show ") && !seen.contains(PASSWORD), "{args:?}: {seen}");
        std::fs::remove_file(world.path("seen")).unwrap();
    }
}

#[test]
fn install_adds_secrets_to_gitignore() {
    let world = World::new();
    std::fs::create_dir(world.path("work/.git")).unwrap();
    let run = world.run(&INSTALL).assert_exit(0);
    assert!(run.stderr.contains("Added `*.secrets.yaml` to "), "{run}");
    let rules = std::fs::read_to_string(world.path("work/profiles/.gitignore")).unwrap();
    assert!(rules.ends_with("\n*.secrets.yaml\n"), "{rules}");
    let world = World::new();
    std::fs::create_dir(world.path("work/.git")).unwrap();
    world.write("work/.gitignore", "*.secrets.yaml\n");
    assert!(
        !world.run(&INSTALL).assert_exit(0).stderr.contains("Added `*.secrets.yaml`"),
        "a rule of the whole repository is enough"
    );
}

#[test]
fn warns_if_git_tracks_the_secrets_file() {
    let world = World::installed();
    std::fs::create_dir(world.path("work/.git")).unwrap();
    world.program("git");
    world.respond("git *", 0, "prodmq.secrets.yaml", "");
    for verb in ["plan", "install"] {
        let run = world.run(&[verb, "prodmq"]).assert_exit(0);
        assert!(
            run.stderr.contains("prodmq.secrets.yaml` is tracked by Git, so anyone with access"),
            "{run}"
        );
    }
}

#[test]
fn warns_about_short_secrets_and_hides_their_fingerprint() {
    let world = World::new();
    world.secrets_file(COOKIE, "error");
    let run = world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stderr.contains("warning: the password is shorter than 8 characters"), "{run}");

    world.secrets_file("short", "error");
    let run = world.run(&["credentials", "show", "prodmq", "-o", "json"]).assert_exit(0);
    assert_eq!(run.json()["profile"]["erlangCookie"]["fingerprint"], "hidden", "{run}");
}
