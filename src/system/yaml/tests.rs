use super::*;

/// Formats each error as `line:column path message`.
fn errors(text: &str) -> Vec<String> {
    read(text).err().unwrap_or_default().iter().map(line).collect()
}

fn line(error: &Diagnostic) -> String {
    let place =
        error.position.map(|(line, column)| format!("{line}:{column} ")).unwrap_or_default();
    let gap = if error.path.is_empty() { "" } else { " " };
    format!("{place}{}{gap}{}", error.path, error.message)
}

const SECOND: &str = "the file contains a second document; only one is allowed";
const BOM: &str = "1:1 invisible byte order mark; delete it";

#[test]
fn rejects_documents_without_a_mapping() {
    for (text, expected) in [
        ("", "1:1 the file is empty"),
        ("\n# nothing\n", "1:1 the file is empty"),
        ("---\n", "2:1 expected `key: value` lines, found nothing"),
        ("~\n", "1:1 expected `key: value` lines, found nothing"),
        ("- a\n", "1:1 expected `key: value` lines, found a list"),
        ("\n  hunter2\n", "2:3 expected `key: value` lines, found a single value"),
        ("\u{feff}a: 1\n", BOM),
        ("a: 1\nb: \u{7}\n", "2:4 control character U+0007"),
        ("a: 1\nb: \0\n", "2:4 control character U+0000; if the file is UTF-16, save it as UTF-8"),
        ("a: 1\n---\nb: 1\n", &format!("2:1 {SECOND}")),
    ] {
        assert_eq!(errors(text), [expected], "{text:?}");
    }
    assert_eq!(errors(&"#".repeat(MAX_BYTES + 1)), ["larger than 1 MiB"]);
}

#[test]
fn reports_the_position_of_syntax_errors_without_the_text() {
    for (text, expected) in [
        ("a: 0x112233445566778899\n", "1:4 cannot be read as YAML"),
        ("a:\n\tb: hunter2\n", "2:2 tabs disallowed within this context (block indentation)"),
        ("a: b: hunter2\n", "1:5 mapping values are not allowed in this context"),
        ("a: @hunter2\n", "1:4 a value cannot begin with this character; quote it"),
        ("a: \"hunter2\n", "1:4 while scanning a quoted scalar, found unexpected end of stream"),
        ("a: [1,\n", "2:1 while parsing a node, did not find expected node content"),
        ("%FOO\n---\na: 1\n", "1:5 cannot be read as YAML"),
    ] {
        assert_eq!(errors(text), [expected], "{text:?}");
    }
}

#[test]
fn rejects_aliases_tags_and_other_hidden_content() {
    for (text, expected) in [
        ("a: &x 1\n", "1:4 a anchors (`&name`) are not supported"),
        ("a: !x 1\n", "1:4 a tags (`!name`) are not supported"),
        ("a: !!str 1\n", "1:4 a tags (`!name`) are not supported"),
        ("a:\n  <<: {b: 1}\n", "2:3 a.<< merge keys are not supported; write the keys out"),
        ("a: 1\nb: 2\na: 3\n", "3:1 a duplicate key on lines 1 and 3; keep one"),
        ("a:\n  b: [{c: 1, c: 2}]\n", "2:14 a.b.0.c duplicate key on line 2; keep one"),
        (
            "a: {b: 1}\na: {c: 2}\n",
            "2:1 a duplicate key on lines 1 and 2; merge both under one `a:`",
        ),
        ("? [a]\n: b\n", "1:3 keys must be strings"),
        (
            "a: {{ b }}\n",
            "1:5 a mqctl does not expand `{{ … }}`; use a literal value, or `{env: NAME}` \
             for a secret",
        ),
        ("a:\n  1: b\n", "2:3 a.1 a key must be a string; quote it"),
        ("a: {~: b}\n", "1:5 a.~ a key must be a string; quote it"),
        ("a: .inf\n", "1:4 a infinity and NaN are not supported"),
        ("a: [0, .nan]\n", "1:8 a.1 infinity and NaN are not supported"),
        (
            "a: 99999999999999999999\n",
            "1:4 a this number is too large; quote it if you meant a string",
        ),
    ] {
        assert_eq!(errors(text), [expected], "{text:?}");
    }
}

#[test]
fn finds_several_errors() {
    assert_eq!(errors("a: &x 1\nb: *x\nb: !t 2\n").len(), 4);
}

#[test]
fn limits_the_nesting_depth() {
    let nested = |depth: usize| format!("a: {}{}", "[".repeat(depth), "]".repeat(depth));
    assert_eq!(errors(&nested(64)), [] as [&str; 0]);
    assert_eq!(errors(&nested(65)), ["1:68 nested too deeply"]);
    assert_eq!(errors(&nested(100_000)), ["1:259 recursion limit exceeded"]);
}

#[test]
fn finds_the_position_of_each_value() {
    let text = "a:\n  b: x\nc: [1, {d: 012}]\ne:\n\"f\": 'g'\n";
    let document = read(text).unwrap();
    assert_eq!(
        document.value,
        serde_json::json!({"a": {"b": "x"}, "c": [1, {"d": "012"}], "e": null, "f": "g"})
    );
    for (path, place, plain) in [
        (&["a"][..], Some((2, 3)), None),
        (&["a", "b"], Some((2, 6)), Some("x")),
        (&["c", "1", "d"], Some((3, 12)), Some("012")),
        (&["e"], Some((4, 1)), Some("")),
        (&["f"], Some((5, 6)), None),
        (&["a", "x"], None, None),
        (&["c", "2"], None, None),
    ] {
        assert_eq!((document.place(path), document.plain(path)), (place, plain), "{path:?}");
    }
    assert_eq!(document.key_place(&["c", "1", "d"]), Some((3, 9)));
    assert_eq!(document.nearest_place(&["a", "x", "y"]), (2, 3));
    assert_eq!(document.nearest_place(&["x"]), (1, 1));
}

#[test]
fn keeps_numbers_unchanged() {
    let text = "a: 9223372036854775807\nb: -5\nc: 0.1\nd: 18446744073709551615\ne: 0x1F\n";
    let numbers = serde_json::json!({"a": i64::MAX, "b": -5, "c": 0.1, "e": 31});
    assert_eq!(errors(text), ["4:4 d this number is too large; quote it if you meant a string"]);
    assert_eq!(read(&text.replace("d: 18446744073709551615\n", "")).unwrap().value, numbers);
}

#[test]
fn finds_ambiguous_words_with_their_keys() {
    let document = read("a: [no, 'no', none]\non: {b: 012}\n\"off\": \"1e3\"\n").unwrap();
    let found: Vec<String> = document.ambiguous().iter().map(line).collect();
    assert_eq!(
        found,
        [
            "1:5 a.0 write `false`, or quote it if it's text: some YAML parsers read it as true or false",
            "2:1 on quote it: some YAML parsers read it as true or false",
            "2:9 on.b write it in plain decimal digits, or quote it if it's text: some YAML parsers read it as a different number",
        ]
    );
}

#[test]
fn debug_output_hides_the_content() {
    assert_eq!(format!("{:?}", read("password: hunter2\n").unwrap()), "Document { .. }");
}

#[test]
fn quoted_values_are_short_and_printable() {
    assert_eq!(sanitize("8 GB"), "8 GB");
    assert_eq!(sanitize("a\u{1b}[31m\nb\u{202e}"), "a\u{fffd}[31m\u{fffd}b\u{fffd}");
    assert_eq!(sanitize(&"a".repeat(41)), format!("{}…", "a".repeat(40)));
}

#[test]
fn reads_back_all_written_texts() {
    for text in [
        "plain",
        "no",
        "a: b",
        "two\nlines",
        "a\u{85}b",
        "a\u{2028}b",
        "\u{feff}a",
        "\u{7f}",
        "\u{9b}31m",
    ] {
        let written = format!("text: {}\n", scalar(text));
        assert_eq!(read(&written).unwrap().value["text"], text, "{written:?}");
    }
}

#[test]
fn rejects_line_breaks_of_yaml_1_1() {
    for (c, code) in [('\u{85}', "0085"), ('\u{2028}', "2028"), ('\u{2029}', "2029")] {
        let errors = read(&format!("a: 1{c}b: 2\n")).unwrap_err();
        assert_eq!(errors[0].message, format!("control character U+{code}"));
    }
}
