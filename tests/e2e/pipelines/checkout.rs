//! A profile in Git: with a base, with encrypted secrets or none, and its complete removal.

use std::fs;

use crate::drill::advice::shell;
use crate::harness::amqp::Broker;
use crate::harness::environment::{Helm, KHEPRI, cluster_script};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::shown::Page;

const PLAN: [&str; 3] = ["plan", NAME, "--detailed-exitcode"];

pub(super) fn tests() -> Vec<Test> {
    let test = Setup::builtin(Helm::Four, KHEPRI, 1).test("a profile in Git", |world| {
        world.link_mqctl();
        run(world, "git init && mv profiles/mq.yaml profiles/_base.yaml");
        run(world, "echo 'extends: _base.yaml' >profiles/mq.yaml");
        world.install();

        plan_in_words_of_the_profile(world);
        fresh_checkout(world);
        encrypted_secrets(world);
        delete_everything(world);
    });
    vec![test.long()]
}

#[track_caller]
fn run(world: &World, script: &str) -> String {
    World::run(&mut shell(world, script)).expect(0).stdout
}

fn plan_in_words_of_the_profile(world: &World) {
    run(world, "echo 'plugins: [rabbitmq_mqtt]' >>profiles/mq.yaml");
    let plan = world.mqctl(&PLAN).expect(2).stdout;
    for words in ["+  plugins", "+ port 1883", "  Restarts ", "  Clients "] {
        assert!(plan.contains(words), "{plan}");
    }
    let plan = world.mqctl(&["plan", NAME, "--diff"]).expect(0).stdout;
    assert!(plan.contains("+  plugins") && plan.contains("~ Service/mq"), "{plan}");
    run(world, "sed -i /plugins/d profiles/mq.yaml");
}

fn fresh_checkout(world: &World) {
    let elsewhere = world.root().join("secrets");
    fs::rename(world.secrets_file(), &elsewhere).unwrap();
    let releases = world.releases();

    world.mqctl(&PLAN).expect(0);
    world.install();
    assert_eq!(world.releases(), releases);
    assert!(!world.secrets_file().exists());
    fs::rename(elsewhere, world.secrets_file()).unwrap();
}

fn encrypted_secrets(world: &mut World) {
    World::run(cluster_script("prepare").arg("sops")).expect(0);
    let recipient = run(world, "age-keygen -o ../key && age-keygen -y ../key");
    world.variables =
        vec![("AGE_RECIPIENT", recipient.trim().into()), ("SOPS_AGE_KEY_FILE", "../key".into())];

    let before = world.credentials().agree();
    for command in Page::read("docs/secrets-in-git.md").blocks("sh").flat_map(str::lines) {
        run(world, &command.replace("prodmq", NAME));
    }
    run(
        world,
        "chmod 644 profiles/mq.secrets.yaml && mqctl plan --offline mq && mqctl credentials rotate mq",
    );

    let password = run(world, r#"sops decrypt --extract '["password"]' profiles/mq.secrets.yaml"#);
    assert_ne!(password, before.password());
    assert!(!fs::read_to_string(world.secrets_file()).unwrap().contains(&password));
    Broker::of(&world.namespace, "mq-0", &password).session(async |_| Ok(()));
    world.mqctl(&PLAN).expect(0);

    world.variables.clear();
    world.mqctl(&PLAN).expect(65).assert_stderr(&["encrypted with SOPS"]);
}

fn delete_everything(world: &World) {
    let purged = world.purge().stdout;
    for command in purged.lines().filter_map(|line| line.strip_prefix("  ")) {
        run(world, command);
    }

    // Other releases may depend on the profile and its secrets, so only the exports go.
    assert_eq!(run(world, "ls profiles"), "_base.yaml\nmq.secrets.yaml\nmq.yaml\n");
    assert_eq!(run(world, "find ~/.local -type f"), "");
    assert!(!world.namespace.names("configmaps").iter().any(|name| name.contains("mqctl")));
}
