//! `mqctl init`: the files it writes, existing files and killed runs.

mod chart;
mod checks;
mod complete_values;
mod existing_release;
mod from_command;
mod from_release;
mod from_release_rejected;
mod installations;
mod local_files;
mod nothing_lost;
mod questions;

use std::fs;

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::cluster::read_file;
use crate::fixtures::releases::{PROFILE_FILE, before_init};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

#[test]
fn creates_a_profile_from_flags() {
    let world = before_init();
    let run = world.run(&[
        "init",
        "prodmq",
        "--yes",
        "--replicas",
        "5",
        "--size",
        "20Gi",
        "--storage-class",
        "fast",
    ]);
    assert_snapshot!(abbreviate(&run), @r#"
    $ mqctl init prodmq --yes --replicas 5 --size 20Gi --storage-class fast   [exit 0]
    stdout | The profile is ready.
    stdout | Next: mqctl install prodmq
    stderr | test / rabbitmq / prodmq     New profile: builtin 1.1.0 · RabbitMQ 4.3.8-management · 5 brokers · 20Gi fast
    stderr | 
    stderr |   +  Create profiles/prodmq.yaml  safe to commit
    stderr |   +  Write profiles/.gitignore    keeps *.secrets.yaml out of Git
    stderr |   +  Write prodmq.secrets.yaml    Erlang cookie and password: generated, 32 characters, mode 0600
    stderr |   +  Create namespace rabbitmq
    stderr | 
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. reads helm version --short
    3. reads kubectl TARGET version --output json
    4. CHANGES kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name
      < {
      <   "apiVersion": "v1",
      <   "kind": "Namespace",
      <   "metadata": {
      <     "name": "rabbitmq"
      <   }
      < }
    wrote work/profiles/.gitignore (644)
    wrote work/profiles/prodmq.secrets.yaml (600)
    wrote work/profiles/prodmq.yaml (644)
    "#);
    assert_snapshot!(read_file(&world, PROFILE_FILE), @"
    # Profile for the RabbitMQ cluster `prodmq`. It's safe to commit.
    # See `mqctl help profile` for more settings, or `mqctl export schema` for all.

    format: 1                            # file format version
    namespace: rabbitmq                  # created if it doesn't exist
    # version: 4.3.8                     # RabbitMQ version
    replicas: 5                          # 1 to 9 brokers; use an odd number
    # resources:                         # CPU and memory per broker
    #   limits:                          # the most a broker can use
    #     memory: 1Gi                    # a broker is killed above this
    defaultQueueType: classic            # classic isn't replicated; quorum is, but
    #                                    # drops a message after 20 redeliveries
    #                                    # and rejects some client features
    storage:                             # each broker's volume
      class: fast                        # omit to use the default StorageClass
      size: 20Gi                         # at least 64Mi
    ");
    assert!(read_file(&world, "work/profiles/.gitignore").ends_with("\n*.secrets.yaml\n"));
}

#[test]
fn lists_each_new_item_once() {
    let run = before_init().run(&["init", "prodmq", "--yes"]).assert_exit(0);
    for item in ["prodmq.yaml", ".gitignore", "prodmq.secrets.yaml", "namespace rabbitmq"] {
        let lines: Vec<&str> = run.stderr.lines().filter(|line| line.contains(item)).collect();
        assert!(lines.len() == 1 && lines[0].starts_with("  +  "), "{item}: {run}");
    }
}

#[test]
fn install_accepts_the_new_profile() {
    let world = before_init();
    world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    let secrets = read_file(&world, SECRETS_FILE);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["create", "upgrade", "annotate"], "{run}");
    assert_eq!(read_file(&world, SECRETS_FILE), secrets);
    world.run(&["status", "prodmq"]).assert_exit(0);
}

#[test]
fn second_run_changes_nothing() {
    let world = before_init();
    let flags = ["init", "prodmq", "--yes", "--size", "20Gi"];
    world.run(&flags).assert_exit(0);
    let run = world.run(&flags).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --yes --size 20Gi   [exit 0]
    test / rabbitmq / prodmq     nothing to write: profiles/prodmq.yaml is up to date
    ");
}

#[test]
fn dry_run_prints_the_plan() {
    let run = before_init().run(&["init", "prodmq", "--dry-run", "-n", "shop"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --dry-run -n shop   [exit 0]
    test / shop / prodmq     New profile: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create profiles/prodmq.yaml  safe to commit
      +  Write profiles/.gitignore    keeps *.secrets.yaml out of Git
      +  Write prodmq.secrets.yaml    Erlang cookie and password: generated, 32 characters, mode 0600
      +  Create namespace shop
    ");
    let json =
        before_init().run(&["init", "prodmq", "--dry-run", "-o", "json"]).assert_exit(0).json();
    assert_eq!(
        (&json["kind"], &json["command"], &json["changes"]),
        (&json!("Plan"), &json!("init"), &json!(true))
    );
}

#[test]
fn prints_the_report_as_json() {
    let report =
        before_init().run(&["init", "prodmq", "--yes", "-o", "json"]).assert_exit(0).json();
    let done: Vec<&str> = report["done"]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| step["title"].as_str().unwrap())
        .collect();
    let files =
        ["Created profiles/prodmq.yaml", "Wrote profiles/.gitignore", "Wrote prodmq.secrets.yaml"];
    assert_eq!(done, [&files[..], &["Created namespace rabbitmq"]].concat());
    assert_eq!((&report["kind"], &report["exitCode"]), (&json!("Report"), &json!(0)));
}

/// Another profile of the same name exists.
fn with_other() -> World {
    let world = before_init();
    world.profile(
        "prodmq",
        &format!("{PROFILE}# mine\nreplicas: 5\nvalues: {{erlangArguments: \"+S 1:1\"}}\n"),
    );
    world
}

#[test]
fn keeps_an_existing_profile_with_other_content() {
    let world = with_other();
    let run = world.run(&["init", "prodmq", "--yes"]).assert_exit(64);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --yes   [exit 64]
    error: `profiles/prodmq.yaml` already exists with different contents; nothing was changed
    --- profiles/prodmq.yaml
    +++ these answers
    @@ -1,5 +1,3 @@
    +defaultQueueType: classic
     format: 1
     namespace: rabbitmq
    -replicas: 5
    -values:
    -  erlangArguments: +S 1:1
    hint: add --replace to overwrite it
    hint: mqctl export prodmq profile
          # shows its settings
    ");
    let run = world.run(&["init", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     New profile: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Replace profiles/prodmq.yaml  including its comments; see the diff below
      +  Write profiles/.gitignore     keeps *.secrets.yaml out of Git
      +  Write prodmq.secrets.yaml     Erlang cookie and password: generated, 32 characters, mode 0600
      +  Create namespace rabbitmq

    --- profiles/prodmq.yaml
    +++ these answers
    @@ -1,5 +1,3 @@
    +defaultQueueType: classic
     format: 1
     namespace: rabbitmq
    -replicas: 5
    -values:
    -  erlangArguments: +S 1:1
    ");
}

#[test]
fn force_replaces_the_profile_after_consent() {
    let world = with_other();
    let run = world.run(&["init", "prodmq", "--replace"]).assert_exit(64);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("hint: review the plan with --dry-run, then confirm with --yes"),
        "{run}"
    );
    let run = world.run(&["init", "prodmq", "--replace", "--yes"]).assert_exit(0);
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --replace --yes   [exit 0]
    The profile is ready.
    Next: mqctl install prodmq
    test / rabbitmq / prodmq     New profile: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Replace profiles/prodmq.yaml  including its comments; see the diff below
      +  Write profiles/.gitignore     keeps *.secrets.yaml out of Git
      +  Write prodmq.secrets.yaml     Erlang cookie and password: generated, 32 characters, mode 0600
      +  Create namespace rabbitmq

    --- profiles/prodmq.yaml
    +++ these answers
    @@ -1,5 +1,3 @@
    +defaultQueueType: classic
     format: 1
     namespace: rabbitmq
    -replicas: 5
    -values:
    -  erlangArguments: +S 1:1
    ");
    assert!(read_file(&world, PROFILE_FILE).contains("# replicas: 3"), "{run}");
}

#[test]
fn keeps_an_equivalent_profile_unchanged() {
    let world = before_init();
    let own = "# by hand\nnamespace: rabbitmq\nformat: 1\nreplicas: 3\n";
    world.profile("prodmq", own);
    let run = world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(
        run.wrote,
        ["work/profiles/.gitignore (644)", "work/profiles/prodmq.secrets.yaml (600)"]
    );
    assert_eq!(read_file(&world, PROFILE_FILE), own);
}

#[test]
fn does_not_print_an_invalid_profile() {
    let world = before_init();
    world
        .profile("prodmq", &format!("{PROFILE}credentials: {{password: {}}}\n", objects::PASSWORD));
    let run = world.run(&["init", "prodmq", "--yes"]).assert_exit(64);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --yes   [exit 64]
    error: `profiles/prodmq.yaml` already exists and is invalid; nothing was changed
    hint: add --replace to overwrite it
    hint: mqctl export prodmq profile
          # shows its errors
    ");
    let run = world.run(&["init", "prodmq", "--yes", "--replace", "-vv"]).assert_exit(0);
    assert!(!run.to_string().contains(objects::PASSWORD), "{run}");
}

#[test]
fn never_replaces_existing_secrets() {
    let world = before_init();
    world.secrets_file(objects::COOKIE, objects::PASSWORD);
    let before = read_file(&world, SECRETS_FILE);
    let run = world.run(&["init", "prodmq", "--yes", "-vv"]).assert_exit(0);
    assert_eq!(read_file(&world, SECRETS_FILE), before);
    assert!(!run.to_string().contains(objects::PASSWORD), "{run}");
}

/// The profile of an existing release was lost.
#[test]
fn takes_secrets_from_the_cluster() {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}defaultQueueType: classic\n"));
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    [PROFILE_FILE, SECRETS_FILE].iter().for_each(|file| world.remove(file));
    let run = world.run(&["init", "prodmq", "--yes", "-vv"]).assert_exit(0);
    assert!(read_file(&world, SECRETS_FILE).contains(objects::PASSWORD), "{run}");
    assert!(
        !run.stdout.contains(objects::PASSWORD) && !run.stderr.contains(objects::PASSWORD),
        "{run}"
    );
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
}

#[test]
fn reports_volumes_with_unknown_credentials() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    [PROFILE_FILE, SECRETS_FILE, "cluster/secret.prodmq-mqctl-credentials"]
        .iter()
        .for_each(|file| world.remove(file));
    let run = world.run(&["init", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("the Erlang cookie and password for the existing volumes"),
        "{run}"
    );
}

#[test]
fn adds_the_rule_to_an_existing_gitignore() {
    let world = before_init();
    world.write("work/profiles/.gitignore", "*.bak");
    world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    assert_snapshot!(read_file(&world, "work/profiles/.gitignore"), @"
    *.bak
    # To commit a SOPS-encrypted secrets file, use `git add --force`.
    *.secrets.yaml
    ");
}

#[test]
fn creates_the_namespace_only_if_missing_and_requested() {
    let there = before_init();
    there.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
    let left = there.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    let unwanted = before_init().run(&["init", "prodmq", "--yes", "--files-only"]).assert_exit(0);
    for run in [left, unwanted] {
        assert!(run.changes().is_empty() && run.wrote.len() == 3, "{run}");
    }
}

#[test]
fn writes_the_profile_to_a_custom_path() {
    let world = before_init();
    let run = world
        .run(&["init", "--profile", "mq/shop.yaml", "--yes", "--context", "test"])
        .assert_exit(0);
    assert_snapshot!(run.output(), @"
    $ mqctl init --profile mq/shop.yaml --yes --context test   [exit 0]
    The profile is ready.
    Next: mqctl install --profile mq/shop.yaml
    test / rabbitmq / shop     New profile: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create mq/shop.yaml        safe to commit
      +  Write mq/.gitignore        keeps *.secrets.yaml out of Git
      +  Write shop.secrets.yaml    Erlang cookie and password: generated, 32 characters, mode 0600
      +  Create namespace rabbitmq
    ");
    assert!(read_file(&world, "work/mq/shop.yaml").contains("\ncontext: test "), "{run}");
    world.run(&["plan", "--profile", "mq/shop.yaml"]).assert_exit(0);
}

#[test]
fn writes_generated_secrets_only_to_the_secrets_file() {
    for output in ["text", "json"] {
        let world = before_init();
        let run = world.run(&["init", "prodmq", "--yes", "-vv", "-o", output]).assert_exit(0);
        let kept = read_file(&world, SECRETS_FILE);
        let secrets: Vec<&str> = kept.lines().filter_map(|line| line.split('"').nth(1)).collect();
        assert_eq!(
            secrets.iter().map(|secret| secret.len()).collect::<Vec<_>>(),
            [32, 32],
            "{run}"
        );
        for secret in secrets {
            let encoded = objects::base64(secret);
            assert!(
                !run.to_string().contains(secret) && !run.to_string().contains(&encoded),
                "{run}"
            );
            assert!(!read_file(&world, PROFILE_FILE).contains(secret), "{run}");
        }
    }
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    let init = ["init", "prodmq", "--yes"];
    World::after_each_kill(before_init, &init, |world| {
        let secrets = fs::read_to_string(world.path(SECRETS_FILE)).unwrap_or_default();
        world.run(&init).assert_exit(0);
        assert!(read_file(world, SECRETS_FILE).starts_with(&secrets));
        world.run(&init).assert_exit(0).assert_unchanged();
    });
}
