//! Profiles with a base.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::harness::world::{PROFILE, World};
use crate::shown::Page;

fn with(base: &str, own: &str) -> World {
    let world = World::new();
    world.profile("_base", base);
    world.profile("prodmq", own);
    world
}

fn resolved(world: &World) -> Value {
    let run = world.run(&["export", "prodmq", "profile"]).assert_exit(0);
    serde_yaml::from_str(&run.stdout).unwrap()
}

#[test]
fn merges_the_files_in_the_documentation() {
    let page = Page::read("docs/write-a-profile.md");
    let files: Vec<&str> = page.blocks("text").collect();
    let world = with(files[0], files[1]);

    let profile = resolved(&world);
    assert_eq!(profile["plugins"], json!(["rabbitmq_shovel"]));
    assert_eq!(profile["storage"]["size"], "50Gi");
    assert_eq!(profile.get("extends"), None);
}

#[test]
fn inherits_neither_target_nor_credentials_nor_a_removed_key() {
    let base = format!(
        "{PROFILE}release: staging\ncontext: other\ncredentials: {{username: x}}\nreplicas: 1\n"
    );
    let silent = with(&base, "extends: _base.yaml\n").run(&["plan", "prodmq"]).assert_exit(65);
    for key in ["context", "credentials"] {
        assert!(silent.stderr.contains(&format!("or use `{key}: null`")), "{silent}");
    }

    let own = "extends: _base.yaml\nreplicas: null\ncontext: null\ncredentials: null\n";
    let world = with(&base, own);

    let profile = resolved(&world);
    let values = ["release", "context", "credentials", "replicas"].map(|key| &profile[key]);
    assert_eq!(json!(values), json!(["prodmq", null, {"username": "user"}, 3]));
}

#[test]
fn an_error_in_an_inherited_list_names_its_own_line() {
    let base = "format: 1\nnamespace: shop\nusers:\n  - name: orders\n    tagz: []\n";
    let run = with(base, "extends: _base.yaml\n").run(&["plan", "prodmq"]).assert_exit(65);
    assert!(run.stderr.contains("_base.yaml:5"), "{run}");
}

#[test]
fn an_error_names_the_file_in_which_the_value_stands() {
    let errors = [
        ("storage: {size: much}", "extends: _base.yaml\nreplicas: 99"),
        ("extends: prodmq.yaml", "extends: _base.yaml"),
        ("", "extends: missing.yaml"),
        ("", "extends: ../../home/other.yaml"),
        ("", "extends: prodmq.secrets.yaml"),
    ]
    .map(|(base, own)| {
        with(&format!("{PROFILE}{base}"), own).run(&["plan", "prodmq"]).assert_exit(65).stderr
    });
    assert_snapshot!(errors.concat());
}
