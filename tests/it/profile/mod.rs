//! Profiles, and how mqctl checks them without a cluster.

mod export;
mod extends;
mod placeholders;
mod shortcuts;
mod sources;
mod values;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use insta::assert_snapshot;

use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const CHECK: [&str; 3] = ["plan", "--offline", "prodmq"];

/// Checks that no cluster was contacted and no secret was printed.
#[track_caller]
fn offline(run: Transcript) -> Transcript {
    run.assert_unchanged();
    assert!(run.calls.iter().all(|call| call.program == "git"), "{run}");
    assert!(!run.to_string().contains(COOKIE) && !run.to_string().contains(PASSWORD), "{run}");
    run
}

#[test]
fn accepts_a_valid_profile() {
    let run = offline(World::with_secrets().run(&CHECK)).assert_exit(0);
    assert!(run.calls.is_empty(), "without a git on PATH nobody is started: {run}");
    assert_snapshot!(run.output(), @"
    $ mqctl plan --offline prodmq   [exit 0]
    profiles/prodmq.yaml           ok
    profiles/prodmq.secrets.yaml   ok: Erlang cookie and password
    ");
    assert_snapshot!(offline(World::new().run(&CHECK)).assert_exit(0).output(), @"
    $ mqctl plan --offline prodmq   [exit 0]
    profiles/prodmq.yaml           ok
    profiles/prodmq.secrets.yaml   no secrets yet
    ");
}

#[test]
fn checks_a_profile_by_path() {
    let world = World::new();
    world.write("work/shop.yaml", &format!("{PROFILE}replicas: 4\n"));
    assert_snapshot!(offline(world.run(&["plan", "--offline", "--profile", "shop.yaml"])).assert_exit(0).output(), @"
    $ mqctl plan --offline --profile shop.yaml   [exit 0]
    shop.yaml           ok
    shop.secrets.yaml   no secrets yet
    warning: `replicas`: 4 brokers tolerate no more failures than 3; use an odd number
    ");
    let run = offline(world.run(&["plan", "--offline"])).assert_exit(0);
    assert!(run.stderr.contains("Using the only profile"), "{run}");
    let run = offline(world.run(&["plan", "--offline", "prodmp"])).assert_exit(65);
    assert!(run.stderr.contains("did you mean `prodmq`?"), "{run}");
}

/// Both files have errors, and Git tracks the secrets file.
fn mistaken() -> World {
    let world = World::with_secrets();
    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\nreplica: 3\nstorage: {size: 8 GB}\n");
    fs::set_permissions(world.path(SECRETS_FILE), fs::Permissions::from_mode(0o644)).unwrap();
    world.program("git");
    world.respond("git *", 0, "prodmq.secrets.yaml", "");
    world
}

#[test]
fn reports_all_problems() {
    let run = offline(mistaken().run(&CHECK)).assert_exit(65);
    assert_snapshot!(run, @r"
    $ mqctl plan --offline prodmq   [exit 65]
    stderr | error: `profiles/prodmq.secrets.yaml` is readable by other users
    stderr | `profiles/prodmq.secrets.yaml` is tracked by Git, so anyone with access to the repository can read its secrets
    stderr | profiles/prodmq.yaml has 2 errors
    stderr |   3:1   `replica`        unknown key; did you mean `replicas`?
    stderr |   4:17  `storage.size`   expected a size such as 8Gi, found `8 GB`
    stderr | hint: chmod 600 profiles/prodmq.secrets.yaml
    stderr | hint: git rm --cached profiles/prodmq.secrets.yaml && echo '*.secrets.yaml' >> profiles/.gitignore
    stderr |       # then
    stderr |       mqctl credentials rotate
    stderr |       since the old secrets remain in the Git history
    1. reads git -c 'core.fsmonitor=false' -C profiles ls-files -t --cached --others --exclude-standard -- prodmq.secrets.yaml
    ");
}

#[test]
fn prints_all_problems_as_json() {
    let run = offline(mistaken().run(&[&CHECK[..], &["-o", "json"]].concat())).assert_exit(65);
    assert!(run.stderr.starts_with("error: "), "{run}");
    assert_snapshot!(run.stdout, @r#"
    {
      "apiVersion": "mqctl/v1",
      "definitions": null,
      "errors": [
        {
          "column": 1,
          "line": 3,
          "message": "unknown key; did you mean `replicas`?",
          "path": "replica"
        },
        {
          "column": 17,
          "line": 4,
          "message": "expected a size such as 8Gi, found `8 GB`",
          "path": "storage.size"
        }
      ],
      "kind": "ProfileCheck",
      "ok": false,
      "path": "profiles/prodmq.yaml",
      "secretsFile": {
        "contents": [],
        "message": "`profiles/prodmq.secrets.yaml` is readable by other users",
        "path": "profiles/prodmq.secrets.yaml",
        "tracked": true
      },
      "sources": [],
      "warnings": []
    }
    "#);
    let good = offline(World::with_secrets().run(&[&CHECK[..], &["-o", "json"]].concat()))
        .assert_exit(0)
        .json();
    assert!(good["ok"] == true && good["secretsFile"]["tracked"].is_null(), "{good}");
    assert_eq!(good["secretsFile"]["contents"], serde_json::json!(["erlangCookie", "password"]));
}

#[test]
fn checks_whether_git_tracks_the_secrets_file() {
    for (code, said, words) in [
        (0, "", "ok: Erlang cookie and password, not tracked by Git\n"),
        (128, "", "ok: Erlang cookie and password\n"),
    ] {
        let world = World::with_secrets();
        world.program("git");
        world.respond(
            "git *",
            code,
            said,
            "fatal: not a git repository (or any of the parent directories): .git",
        );
        let run = offline(world.run(&CHECK)).assert_exit(0);
        assert!(run.stdout.ends_with(words) && run.stderr.is_empty(), "{run}");
        assert_eq!(
            run.calls[0].to_string(),
            "git -c 'core.fsmonitor=false' -C profiles ls-files -t --cached --others --exclude-standard -- prodmq.secrets.yaml"
        );
    }
}

#[test]
fn hides_secrets_in_errors_of_the_secrets_file() {
    let world = World::with_secrets();
    world.write(SECRETS_FILE, &format!("passwort: {PASSWORD}\n"));
    let run = offline(world.run(&CHECK)).assert_exit(65);
    assert!(
        run.stderr.contains(
            "prodmq.secrets.yaml`: 1:11 unknown key; expected `erlangCookie`, `password`"
        ),
        "{run}"
    );
}

/// A profile with two sources, one of which fails.
fn with_sources() -> World {
    let world = World::new();
    let command = format!("[/bin/sh, -c, 'echo ran >ran; echo {COOKIE}']");
    let sources = format!("{{password: {{file: none.txt}}, erlangCookie: {{command: {command}}}}}");
    world.profile("prodmq", &format!("{PROFILE}credentials: {sources}\n"));
    world
}

#[test]
fn tries_sources_without_showing_secrets() {
    let world = with_sources();
    let check = [&CHECK[..], &["--allow-commands"]].concat();
    let run = world.run(&check).assert_exit(65);
    assert!(run.calls.is_empty() && !run.to_string().contains(COOKIE), "{run}");
    assert_snapshot!(run.output(), @"
    $ mqctl plan --offline prodmq --allow-commands   [exit 65]
    error: `credentials.password`: cannot read `profiles/none.txt`: No such file or directory (os error 2)
    ");
    world.write("work/profiles/none.txt", PASSWORD);
    let run = world.run(&check).assert_exit(0);
    assert!(!run.to_string().contains(COOKIE) && !run.to_string().contains(PASSWORD), "{run}");
    assert_snapshot!(run.output(), @"
    $ mqctl plan --offline prodmq --allow-commands   [exit 0]
    profiles/prodmq.yaml           ok
    profiles/prodmq.secrets.yaml   no secrets yet
    credentials.erlangCookie       command `/bin/sh`: ok
    credentials.password           profiles/none.txt: ok
    ");
    let sources =
        world.run(&[&check[..], &["-o", "json"]].concat()).assert_exit(0).json()["sources"].clone();
    assert_eq!(sources[0]["source"], "command `/bin/sh`");
    assert!(sources[1]["usable"] == true && sources[1]["message"].is_null(), "{sources}");
}

#[test]
fn no_sources_runs_no_source_command() {
    let world = with_sources();
    let run = offline(world.run(&[&CHECK[..], &["--no-sources"]].concat())).assert_exit(0);
    assert!(!world.path("work/ran").exists(), "{run}");
    world.profile(
        "prodmq",
        &format!("{PROFILE}credentials: {{password: {{secret: {{name: vault, key: pass}}}}}}\n"),
    );
    let run = offline(world.run(&CHECK)).assert_exit(0);
    assert!(
        run.stdout.ends_with(
            "credentials.password           Secret vault: not checked (stored in the \
                 cluster)\n"
        ),
        "{run}"
    );
}
