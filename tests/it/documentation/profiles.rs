//! The example profiles and the profiles in the docs pass `mqctl plan --offline`.

use std::os::unix::fs::symlink;

use super::pages::all_pages;
use crate::fixtures::charts::CHARTS;
use crate::harness::repository_files::files_with_extension;
use crate::harness::world::{PROFILE, World};
use crate::shown::Page;

#[test]
fn ready_profiles_pass_without_warnings() {
    let files = files_with_extension("profiles", "yaml");
    let mut names: Vec<&str> =
        files.iter().map(|file| file.file_stem().unwrap().to_str().unwrap()).collect();
    names.retain(|name| !name.contains(".secrets"));
    assert!(names.len() >= 4, "{names:?}");
    for name in names {
        let world = World::new();
        world.profile(name, &Page::read(&format!("profiles/{name}.yaml")).0);
        let run = world.run(&["plan", "--offline", name]).assert_exit(0);
        assert!(!run.output().contains("warning"), "{run}");
        world.run(&["plan", name]).assert_exit(0);
    }
}

#[test]
fn prodmq_installs_from_a_fresh_checkout() {
    let world = World::new();
    world.profile("prodmq", &Page::read("profiles/prodmq.yaml").0);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.stdout.contains("prodmq is ready"), "{run}");
}

#[test]
fn yaml_blocks_are_valid_profiles() {
    let world = World::new();
    std::fs::create_dir(world.path("work/profiles/charts")).unwrap();
    symlink(format!("{CHARTS}/bitnami-like"), world.path("work/profiles/charts/mq")).unwrap();
    world.write("work/profiles/prodmq.definitions.json", r#"{"vhosts": [{"name": "shop"}]}"#);
    for (part, file) in [("chart", "Chart.yaml"), ("values", "values.yaml")] {
        let text = Page::read(&format!("tests/charts/bitnami-like/{file}")).0;
        world.respond(&format!("helm show {part} *bitnami/rabbitmq*"), 0, &text, "");
    }
    for file in all_pages() {
        // Blocks with an API version are Kubernetes objects.
        for block in
            Page::read(&file).blocks("yaml").filter(|block| !block.starts_with("apiVersion:"))
        {
            let required = if block.starts_with("format:") { "" } else { PROFILE };
            world.profile("prodmq", &format!("{required}{block}\n"));
            let run = world.run(&["plan", "--offline", "prodmq", "--no-sources"]);
            assert_eq!(run.code, Some(0), "{file}:\n{block}\n{run}");
        }
    }
}

#[test]
fn the_example_of_definitions_passes_without_warnings() {
    let world = World::new();
    let page = Page::read("docs/definitions.md");
    world.write("work/profiles/d.json", &page.blocks("json").collect::<String>());
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    let run = world.run(&["plan", "--offline", "prodmq"]).assert_exit(0);
    assert!(!run.output().contains("warning"), "{run}");
}
