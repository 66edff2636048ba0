//! Repository conventions.

use std::path::{Path, PathBuf};

const ROOT: &str = crate::program::REPOSITORY;

/// Returns all files under a repository directory, excluding build output and Git data.
fn files_below(dir: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut dirs = vec![Path::new(ROOT).join(dir)];
    while let Some(dir) = dirs.pop() {
        for path in std::fs::read_dir(&dir).into_iter().flatten().map(|entry| entry.unwrap().path())
        {
            let foreign = [".git", "target"].iter().any(|name| path == Path::new(ROOT).join(name));
            match path.is_dir() {
                true if !foreign => dirs.push(path),
                _ if path.is_symlink() || foreign => {}
                _ => files.push(path),
            }
        }
    }
    files.sort();
    files
}

pub fn with_ending(dir: &str, ending: &str) -> Vec<PathBuf> {
    files_below(dir)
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
        let dir = module.parent().unwrap();
        let parent = dir.join(if dir.ends_with("tests/it") { "main.rs" } else { "mod.rs" });
        let is_listed = std::fs::read_to_string(&parent).unwrap().contains(&format!("mod {name};"));
        assert!(name == "main" || is_listed, "{} does not list {name}", short(&parent));
    }
}

/// The user's current context may differ from the one used by the run that printed the command.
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
