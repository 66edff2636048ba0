//! The parser never panics, whatever the input.

use std::path::Path;

use proptest::prelude::*;

use super::*;

/// Generates fragments of profiles and YAML syntax.
fn piece() -> impl Strategy<Value = String> {
    let words = [
        "format: 1\n",
        "namespace: a\n",
        "storage:",
        "  size: ",
        "8Gi",
        "credentials:",
        " {",
        "}",
        "[",
        "]",
        ": ",
        "- ",
        "\n",
        "&a ",
        "*a",
        "!!str ",
        "<<: ",
        "? ",
        "| \n",
        "> \n",
        "\t",
        "'",
        "\"",
        "#",
        "---\n",
        "%",
        "~",
        "no",
        "012",
        ".nan",
        "1e3",
        "values:",
        "é",
        "\u{85}",
        "\r\n",
        ",",
        "password: ",
        "{env: A}",
        "@",
        "`",
    ];
    prop_oneof![
        4 => prop::sample::select(words.to_vec()).prop_map(str::to_owned),
        1 => any::<char>().prop_map(String::from),
    ]
}

proptest! {
    #[test]
    fn any_text_is_accepted_or_rejected_without_a_panic(
        pieces in prop::collection::vec(piece(), 0..130),
        valid in any::<bool>(),
    ) {
        let text: String = pieces.concat().chars().take(400).collect();
        let text = if valid { format!("{GOOD}{text}") } else { text };
        match read(&text, Path::new(PATH)) {
            Ok(profile) => {
                prop_assert!((1..=9).contains(&profile.replicas));
                prop_assert_eq!(described::refusal(&text), None);
            }
            Err(error) => prop_assert!(!error.errors.is_empty() && !error.to_string().is_empty()),
        }
    }

    #[test]
    fn any_characters_are_accepted_or_rejected_without_a_panic(text in "\\PC{0,400}") {
        if let Err(error) = read(&text, Path::new(PATH)) {
            prop_assert!(!error.errors.is_empty());
        }
    }
}
