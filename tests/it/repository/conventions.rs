//! Conventions of the repository.

use std::path::{Path, PathBuf};

const ROOT: &str = crate::program::REPOSITORY;

/// Returns all files in a folder of the repository, except for build output and Git data.
fn files_below(folder: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![Path::new(ROOT).join(folder)];
    while let Some(folder) = folders.pop() {
        for path in
            std::fs::read_dir(&folder).into_iter().flatten().map(|entry| entry.unwrap().path())
        {
            let foreign = [".git", "target"].iter().any(|name| path == Path::new(ROOT).join(name));
            match path.is_dir() {
                true if !foreign => folders.push(path),
                _ if path.is_symlink() || foreign => {}
                _ => files.push(path),
            }
        }
    }
    files.sort();
    files
}

pub fn with_ending(folder: &str, ending: &str) -> Vec<PathBuf> {
    files_below(folder)
        .into_iter()
        .filter(|file| file.extension().is_some_and(|e| e == ending))
        .collect()
}

/// Returns the path relative to the repository.
fn short(path: &Path) -> String {
    path.strip_prefix(ROOT).unwrap_or(path).display().to_string()
}

#[test]
fn all_test_files_are_modules() {
    for file in with_ending("tests/it", "rs") {
        let module = if file.ends_with("mod.rs") { file.parent().unwrap() } else { &file };
        let name = module.file_stem().unwrap().to_string_lossy();
        let folder = module.parent().unwrap();
        let parent = folder.join(if folder.ends_with("tests/it") { "main.rs" } else { "mod.rs" });
        let is_listed = std::fs::read_to_string(&parent).unwrap().contains(&format!("mod {name};"));
        assert!(name == "main" || is_listed, "{} does not list {name}", short(&parent));
    }
}

#[test]
fn changelog_contains_this_version() {
    let text = std::fs::read_to_string(Path::new(ROOT).join("CHANGELOG.md")).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    let headings: Vec<&str> = text.lines().filter(|line| line.starts_with("## ")).collect();
    assert!(
        headings.iter().any(|line| line.contains(version)),
        "no heading has {version}: {headings:?}"
    );
}

/// Returns words for unfinished work and internal places. They are assembled here, so that this
/// file does not contain them.
fn forbidden() -> Vec<String> {
    let words = [
        ("TO", "DO"),
        ("FIX", "ME"),
        ("XX", "X"),
        ("to", "do!("),
        ("#[ig", "nore"),
        ("crates", ".io"),
        ("pypi", ".org"),
        ("proxy.golang", ".org"),
        ("deb.debian", ".org"),
        ("registry.npmjs", ".org"),
        ("files.python", "hosted.org"),
        ("/wo", "rk/"),
        ("../sha", "red"),
        ("mq", "dev"),
    ];
    words.iter().map(|(head, tail)| format!("{head}{tail}")).collect()
}

/// Returns all texts of the repository except for files that Cargo and Go generate.
fn texts() -> Vec<(String, String)> {
    let written = |file: &PathBuf| {
        !["Cargo.lock", "go.sum", "go.mod"].iter().any(|name| file.ends_with(name))
    };
    let read = |file: PathBuf| Some((short(&file), std::fs::read_to_string(&file).ok()?));
    files_below("").into_iter().filter(written).filter_map(read).collect()
}

#[test]
fn contains_no_forbidden_words() {
    let words = forbidden();
    let mut found = Vec::new();
    for (file, text) in texts() {
        for (number, line) in text.lines().enumerate() {
            // The six letters of a template for mktemp are no word.
            let line = line.replace(&"X".repeat(6), "");
            let word = words.iter().find(|word| line.contains(word.as_str()));
            found.extend(word.map(|word| format!("{file}:{}: {word}", number + 1)));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The user may have another current context than the run that printed the command.
#[test]
fn suggested_commands_name_their_cluster() {
    for file in with_ending("src", "rs").iter().filter(|file| !file.ends_with("kube/target.rs")) {
        let text = std::fs::read_to_string(file).unwrap();
        for literal in ["kubectl --namespace", "helm --namespace"] {
            assert!(
                !text.contains(literal),
                "{}: `{literal}`: take `Target::kubectl` or `Target::helm`",
                short(file)
            );
        }
    }
}
