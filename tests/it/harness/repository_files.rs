//! Finds files in this repository.

use std::path::{Path, PathBuf};

use crate::program::REPOSITORY;

/// Returns all files under a repository directory, excluding build output and Git data.
fn files_below(dir: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut dirs = vec![Path::new(REPOSITORY).join(dir)];
    while let Some(dir) = dirs.pop() {
        for path in std::fs::read_dir(&dir).into_iter().flatten().map(|entry| entry.unwrap().path())
        {
            let foreign =
                [".git", "target"].iter().any(|name| path == Path::new(REPOSITORY).join(name));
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

pub fn files_with_extension(dir: &str, ending: &str) -> Vec<PathBuf> {
    files_below(dir)
        .into_iter()
        .filter(|file| file.extension().is_some_and(|e| e == ending))
        .collect()
}
