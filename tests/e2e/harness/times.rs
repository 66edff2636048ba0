//! How long the tests take. Both files have one line per test: the seconds, a tab and the name.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use crate::program::REPOSITORY;

/// Returns the committed times. No run changes them, because all shards must see the same ones.
pub(super) fn known() -> BTreeMap<String, u64> {
    let text = fs::read_to_string(Path::new(REPOSITORY).join("tests/times.tsv"));
    let parse = |line: &str| {
        let (seconds, name) = line.split_once('\t').expect("a tab in tests/times.tsv");
        (name.to_owned(), seconds.parse().expect("seconds in tests/times.tsv"))
    };
    text.expect("tests/times.tsv").lines().map(parse).collect()
}

/// Appends a passing test's time to `target/times.tsv`, for `tests/merge-times`.
pub(super) fn record(name: &str, took: Duration) {
    let dir = Path::new(REPOSITORY).join("target");
    fs::create_dir_all(&dir).expect("the `target` directory");

    // Use a single write for the line, because tests can finish simultaneously.
    let line = format!("{}\t{name}\n", took.as_secs());
    let file = fs::File::options().create(true).append(true).open(dir.join("times.tsv"));
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("target/times.tsv");
}
