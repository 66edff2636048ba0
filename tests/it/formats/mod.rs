//! What earlier versions stored still opens. `tests/formats` has the files that they wrote.

mod backup_job;
mod backups;
mod credentials;
mod journals;

use std::path::{Path, PathBuf};

use crate::program::REPOSITORY;

const COMMITS: [&str; 5] = ["4bc45f7c", "f99a24c0", "3ef79711", "605d3ead", "3d7f3ec4"];

fn fixture(commit: &str, file: &str) -> PathBuf {
    Path::new(REPOSITORY).join("tests/formats").join(commit).join(file)
}

fn read(commit: &str, file: &str) -> String {
    std::fs::read_to_string(fixture(commit, file)).unwrap()
}
