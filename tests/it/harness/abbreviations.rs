//! Shortens the passages that many snapshots share, as listed in `abbreviations.txt`.
//!
//! Only exact matches are replaced, so an abbreviated snapshot checks as much as a full one. Always
//! search for secrets in the full text.

use std::fmt::Display;

use crate::harness::repository_files::files_with_extension;

/// Returns each abbreviation with the passage that it replaces.
fn entries() -> impl Iterator<Item = (&'static str, &'static str)> {
    let entries = include_str!("abbreviations.txt").split("\n## ").skip(1);
    entries.map(|entry| entry.trim_end().split_once('\n').unwrap())
}

pub fn abbreviate(text: &impl Display) -> String {
    let mut text = text.to_string();
    for (abbreviation, passage) in entries() {
        text = text.replace(passage, abbreviation);
    }
    text
}

#[test]
fn each_abbreviation_is_used_and_one_test_shows_its_passage() {
    let files = files_with_extension("tests/it", "rs");
    let tests: String = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    let unindented = tests.replace("\n    ", "\n");
    for (abbreviation, passage) in entries() {
        assert!(unindented.contains(abbreviation), "no snapshot uses `{abbreviation}`");
        assert!(unindented.contains(passage), "no snapshot shows the passage of `{abbreviation}`");
    }
}
