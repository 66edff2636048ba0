//! `mqctl export chart` writes the embedded chart unchanged, and overwrites nothing.

use std::path::{Path, PathBuf};

use insta::assert_snapshot;

use crate::harness::world::{PROFILE, World};
use crate::program;

/// Returns the chart files in the repository.
fn originals() -> Vec<(PathBuf, Vec<u8>)> {
    let root = Path::new(program::REPOSITORY).join("src/chart/builtin");
    let (mut files, mut dirs) = (Vec::new(), vec![root.clone()]);
    while let Some(dir) = dirs.pop() {
        for path in std::fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                dirs.push(path);
            } else {
                let name = path.strip_prefix(&root).unwrap().to_owned();
                files.push((name, std::fs::read(&path).unwrap()));
            }
        }
    }
    files.sort();
    files
}

#[test]
fn exports_the_chart_of_the_repository() {
    let world = World::new();
    let run = world.run(&["export", "chart", "charts/mq"]).assert_exit(0);
    assert!(run.calls.is_empty() && run.stderr.is_empty(), "{run}");
    let originals = originals();
    assert_eq!(run.wrote.len(), originals.len(), "{run}");
    for (name, bytes) in originals {
        let written = std::fs::read(world.path("work/charts/mq").join(&name)).unwrap();
        assert!(written == bytes, "{} differs", name.display());
    }
    let left = std::fs::read_dir(world.path("work/charts")).unwrap().count();
    assert_eq!(left, 1, "nothing else is left behind");
}

#[test]
fn accepts_an_empty_folder() {
    let world = World::new();
    std::fs::create_dir(world.path("work/mq")).unwrap();
    world.run(&["export", "chart", "mq/"]).assert_exit(0);
    assert!(
        world.path("work/mq/.helmignore").is_file()
            && world.path("work/mq/templates/statefulset.yaml").is_file()
    );
}

#[test]
fn never_overwrites_files() {
    let world = World::new();
    world.run(&["export", "chart", "mq"]).assert_exit(0);
    world.write("work/mq/values.yaml", "mine: true\n");
    let again = world.run(&["export", "chart", "mq"]).assert_exit(64);
    again.assert_unchanged();
    assert_snapshot!(again.output(), @"
    $ mqctl export chart mq   [exit 64]
    error: `mq` is not empty; nothing was written
    hint: specify a new directory
    ");
    for (dir, why) in [
        ("profiles/prodmq.yaml", "is not a directory"),
        (".", "is not empty"),
        ("new/..", "does not end in a directory name"),
    ] {
        let run = world.run(&["export", "chart", dir]).assert_exit(64);
        run.assert_unchanged();
        assert!(run.stderr.contains(why), "{run}");
    }
}

#[test]
fn dry_run_writes_nothing() {
    let run = World::new().run(&["export", "chart", "mq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert!(run.stdout.starts_with("Would write chart 1.1.0 to mq ("), "{run}");
}

#[test]
fn prints_the_report_as_json() {
    let answer = World::new().run(&["export", "chart", "mq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(
        (&answer["kind"], &answer["path"], &answer["version"]),
        (&"ChartExport".into(), &"mq".into(), &"1.1.0".into())
    );
    let files: Vec<PathBuf> = serde_json::from_value(answer["files"].clone()).unwrap();
    let originals: Vec<PathBuf> = originals().into_iter().map(|(name, _)| name).collect();
    assert!(files == originals && answer["written"] == true, "{answer}");
}

#[test]
fn rejects_a_parent_that_is_not_a_folder() {
    let run = World::new().run(&["export", "chart", "profiles/prodmq.yaml/mq"]).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains("profiles/prodmq.yaml/mq` is not a directory"), "{run}");
}

#[test]
fn installs_an_exported_chart_and_keeps_its_changes() {
    let world = World::with_secrets();
    world.run(&["export", "chart", "profiles/mq"]).assert_exit(0);
    let profile = format!("{PROFILE}chart: {{ref: ./mq}}\nplugins: [rabbitmq_mqtt]\n");
    world.profile("prodmq", &profile);
    let install = || world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let first = install();
    assert!(first.to_string().contains(" prodmq profiles/mq "), "{first}");
    install().assert_unchanged();

    world.write("work/profiles/mq/templates/mine.yaml", "kind: ConfigMap\n");
    assert!(install().changing_verbs().contains(&"upgrade"));
    world.run(&["export", "prodmq", "profile"]).assert_exit(0);
    assert!(world.path("work/profiles/mq/templates/mine.yaml").is_file());

    world.profile("prodmq", &format!("{profile}values: {{mine: 1}}\n"));
    world.run(&["plan", "--offline", "prodmq"]).assert_exit(65);
    world.write("work/profiles/mq/values.schema.json", "{}");
    world.run(&["plan", "--offline", "prodmq"]).assert_exit(0);
}
