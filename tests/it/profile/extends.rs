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

fn field(world: &World, path: &str) -> Value {
    let inspection = world.run(&["inspect", "-o", "json"]).assert_exit(0).json();
    inspection["fields"].as_array().unwrap().iter().find(|it| it["path"] == path).unwrap().clone()
}

#[test]
fn inspect_shows_the_file_of_each_value_of_the_page() {
    let page = Page::read("docs/write-a-profile.md");
    let files: Vec<&str> = page.blocks("text").collect();
    let world = with(files[0], files[1]);

    assert_eq!(
        field(&world, "namespace")["from"],
        json!({"kind": "base", "file": "_base.yaml", "line": 2})
    );
    assert_eq!(field(&world, "storage.size")["value"], "50Gi");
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

    let values = ["release", "context", "credentials.username", "replicas"]
        .map(|path| field(&world, path)["value"].take());
    assert_eq!(json!(values), json!(["prodmq", "test", "user", 3]));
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
