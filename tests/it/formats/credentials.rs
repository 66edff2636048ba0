//! The profile, the secrets file and mqctl's Secret.

use serde_json::Value;

use super::{COMMITS, read};
use crate::fixtures::cluster::read_object;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const SECRET: &str = "secret.prodmq-mqctl-credentials";

fn with_files_of(commit: &str) -> World {
    let world = World::with_secrets();

    // The stand-in always has three brokers.
    let profile = read(commit, "profile.yaml").replace("replicas: 1", "replicas: 3");
    world.profile("prodmq", &profile.replace(&format!("formats-{commit}"), "rabbitmq"));
    world.write(SECRETS_FILE, &read(commit, "secrets.yaml"));
    world
}

#[test]
fn the_old_files_install_the_same_secret() {
    for commit in COMMITS {
        let world = with_files_of(commit);
        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);

        let old: Value = serde_json::from_str(&read(commit, "secret.json")).unwrap();
        let new = read_object(&world, SECRET);
        assert_eq!(new["data"], old["data"], "{commit}: another shape needs a format number");
    }
}

#[test]
fn the_old_secret_is_enough_for_a_reinstall() {
    for commit in COMMITS {
        let world = with_files_of(commit);
        world.remove(SECRETS_FILE);
        let mut secret: Value = serde_json::from_str(&read(commit, "secret.json")).unwrap();
        secret["metadata"]["namespace"] = "rabbitmq".into();
        world.object(SECRET, &secret);

        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
        assert_eq!(read_object(&world, SECRET)["data"], secret["data"], "{commit}");

        // Today's file has the same shape as the one that this commit wrote.
        let written = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
        let parse = |text: &str| serde_yaml::from_str::<Value>(text).unwrap();
        assert_eq!(parse(&written), parse(&read(commit, "secrets.yaml")), "{commit}");
    }
}

#[test]
fn a_profile_may_name_any_earlier_version_of_the_built_in_chart() {
    let world = World::new();
    for (version, code) in
        [("1.0.0", 0), (mqctl::chart::BUILTIN_VERSION, 0), ("99.0.0", 65), ("0.21.18", 65)]
    {
        world.profile("prodmq", &format!("{PROFILE}chart: {{ref: builtin, version: {version}}}\n"));
        world.run(&["plan", "prodmq", "--offline"]).assert_exit(code);
    }

    world.profile("prodmq", "format: 2\nnamespace: rabbitmq\n");
    assert!(world.run(&["plan", "prodmq", "--offline"]).stderr.contains("needs a newer mqctl"));
}
