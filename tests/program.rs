//! The program under test. It's the binary that users install, not one that Cargo builds with the
//! tests' features.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// The repository root.
pub(crate) const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The path to the binary. `tests/binary` builds it on the first call unless `MQCTL_TEST_BINARY` is
/// set.
pub(crate) fn mqctl() -> &'static Path {
    static BINARY: LazyLock<PathBuf> = LazyLock::new(|| build("--dev"));
    &BINARY
}

/// Runs `tests/binary` with this flag, and returns the path that it prints.
pub(crate) fn build(flag: &str) -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/binary");
    let built =
        Command::new(script).arg(flag).stderr(Stdio::inherit()).output().expect("tests/binary");
    assert!(built.status.success(), "tests/binary failed");
    PathBuf::from(String::from_utf8(built.stdout).expect("a path in UTF-8").trim_end())
}
