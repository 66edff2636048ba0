//! Searches a bundle for canary secrets. Each one contains the word `canary`, ignoring case.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};

/// Returns the files, keyed by their path under the top-level directory. Unpacks them with the
/// system tar, as a user would.
pub(crate) fn unpack(bundle: &Path) -> BTreeMap<String, String> {
    assert_eq!(bundle.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let dir = tempfile::tempdir().unwrap();
    let tar = |flags: &str| {
        let output = Command::new("tar").arg(flags).arg(bundle).current_dir(&dir).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    tar("-xzf");

    let file = |path: &str| {
        (
            path.split_once('/').unwrap().1.to_owned(),
            std::fs::read_to_string(dir.path().join(path)).unwrap(),
        )
    };
    tar("-tzf").lines().map(file).collect()
}

/// Returns the string's character codes as they'd appear in an Erlang list.
pub(crate) fn character_codes(text: &str) -> String {
    text.bytes().map(|code| code.to_string()).collect::<Vec<_>>().join(",")
}

/// Returns lines that contain a secret in many forms, but never with a hint that it is one.
pub(crate) fn in_many_forms(secret: &str) -> Vec<String> {
    let codes = character_codes(secret);
    let mut lines =
        vec![format!("saw {secret} here"), format!("{{badarg,[{codes}]}}"), format!("<<{codes}>>")];
    lines.push(format!("[1,2,{codes},0|tail]"));
    lines.extend(["", "a", "ab"].map(|before| STANDARD.encode(format!("{before}{secret}!"))));
    lines.push(STANDARD.encode(STANDARD.encode(secret)));
    lines
}

/// Returns a string containing a canary, if there is one. Also looks inside character code lists,
/// base64 and base64-encoded gzip.
pub(crate) fn find(text: &str) -> Option<String> {
    if let Some(line) = text.lines().find(|line| line.to_lowercase().contains("canary")) {
        return Some(line.to_owned());
    }
    let numbers = text
        .split([',', '[', ']', '<', '>', '|'])
        .filter_map(|word| word.trim().parse::<u8>().ok());
    let codes: String = numbers.map(char::from).collect();
    if codes.to_lowercase().contains("canary") {
        return Some(codes);
    }
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '+' && c != '/');
    words.filter(|word| word.len() >= 8).find_map(|word| {
        let bytes = STANDARD_NO_PAD
            .decode(word)
            .or_else(|_| STANDARD.decode(&word[..word.len() / 4 * 4]))
            .ok()?;
        let mut unpacked = String::new();
        flate2::read::GzDecoder::new(&*bytes).read_to_string(&mut unpacked).ok();
        find(&(unpacked + &String::from_utf8_lossy(&bytes)))
    })
}

#[track_caller]
pub(crate) fn assert_none(files: &BTreeMap<String, String>) {
    let found: Vec<_> = files.iter().filter_map(|(name, text)| Some((name, find(text)?))).collect();
    assert!(found.is_empty(), "{found:#?}");
}
