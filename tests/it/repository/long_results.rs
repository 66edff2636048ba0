//! `benches/matrix` decides which tests `tests/run --all --continue` leaves out.

use std::path::Path;
use std::process::Command;

use crate::program::REPOSITORY;

const COMMIT: &str = "git add . && git -c user.name=t -c user.email=t@example.org commit --quiet --message change";

fn shell(folder: &Path, script: &str) -> String {
    let output = Command::new("bash").args(["-ec", script]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_result_counts_until_the_source_of_the_binary_changes() {
    let folder = tempfile::tempdir().unwrap();
    let passed_after = |script: &str| shell(folder.path(), &format!("{script}\nbenches/matrix --passed"));
    let setup = format!(
        "git init --quiet; mkdir src tests benches; touch src/lib.rs; cp '{REPOSITORY}/benches/matrix' benches
        {COMMIT}
        source=$(benches/matrix --source)
        printf '%s\\n' '## The long matrix' '| test | time | measured | source |' \
            '| old | 1 s |  | earlier |' \"| saved | 2 s |  | $source |\" >benches/RESULTS.md
        mkdir -p target/e2e-passed; printf 'noted\\t3\\t\\n' >target/e2e-passed/$source"
    );
    let both = "noted\t3\t\nsaved\t2\t\n";
    assert_eq!(passed_after(&setup), both);
    assert_eq!(passed_after(&format!("touch tests/new.rs; {COMMIT}")), both);
    assert_eq!(passed_after("touch src/new.rs"), "");
    assert_eq!(passed_after(COMMIT), "");
}
