//! Writes YAML that every parser interprets the same way.

use serde_json::{Map, Value};

use super::{is_forbidden, read};

/// Returns a mapping with one key per line, each indented by `indent` spaces.
pub(crate) fn block(map: &Map<String, Value>, indent: usize) -> String {
    let mut lines = String::new();
    for (key, value) in map {
        lines.push_str(&format!("{:indent$}{}:{}\n", "", scalar(key), after_key(value, indent)));
    }
    lines
}

/// Returns a value as YAML on one line.
pub(crate) fn flow(value: &Value) -> String {
    match value {
        Value::Object(map) => {
            let pairs: Vec<String> = map
                .iter()
                .map(|(key, value)| format!("{}: {}", scalar(key), flow(value)))
                .collect();
            format!("{{{}}}", pairs.join(", "))
        }
        Value::Array(list) => format!("[{}]", list.iter().map(flow).collect::<Vec<_>>().join(", ")),
        // In flow style, these characters would terminate an unquoted string.
        Value::String(text) if text.contains([',', '[', ']', '{', '}']) => value.to_string(),
        Value::String(text) => scalar(text),
        other => other.to_string(),
    }
}

/// Formats a string as a YAML scalar. It's left unquoted if that's unambiguous, and otherwise uses
/// JSON quoting, which is also valid YAML.
pub(crate) fn scalar(text: &str) -> String {
    let bare = read(&format!("text: {text}\n"));
    if bare.is_ok_and(|document| document.value["text"] == text && document.ambiguous().is_empty())
    {
        return text.to_owned();
    }
    quoted(text)
}

/// Formats a string in double quotes, with escapes for the characters that YAML doesn't allow.
pub(crate) fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() * 6 + 2);
    for character in Value::from(text).to_string().chars() {
        if is_forbidden(character) {
            quoted.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            quoted.push(character);
        }
    }
    quoted
}

/// Returns what follows a key or a dash, beginning with a space or a line break.
fn after_key(value: &Value, indent: usize) -> String {
    match value {
        Value::Object(map) if !map.is_empty() => below(&block(map, indent + 2)),
        Value::Array(list) if !list.is_empty() => {
            let mut lines = String::new();
            for value in list {
                lines.push_str(&format!("{:indent$}- {}\n", "", list_item(value, indent + 2)));
            }
            below(&lines)
        }
        Value::String(text) => {
            literal_block(text, indent + 2).unwrap_or_else(|| format!(" {}", scalar(text)))
        }
        other => format!(" {other}"),
    }
}

fn below(lines: &str) -> String {
    format!("\n{}", lines.trim_end_matches('\n'))
}

/// Formats a list item without its dash. A mapping starts on the same line as the dash.
fn list_item(value: &Value, indent: usize) -> String {
    match value {
        Value::Object(map) if !map.is_empty() => block(map, indent).trim().to_owned(),
        // A nested list is written on one line, as JSON.
        Value::Array(_) => value.to_string(),
        other => after_key(other, indent - 2).trim_start_matches(' ').to_owned(),
    }
}

/// Formats a multiline string as a literal block. Returns `None` for a single line, or if a parser
/// might not read it back exactly.
fn literal_block(text: &str, indent: usize) -> Option<String> {
    let body = text.strip_suffix('\n').unwrap_or(text);
    let has_plain_ends =
        !body.is_empty() && !body.starts_with([' ', '\t', '\n']) && !body.ends_with('\n');
    if !text.contains('\n') || !has_plain_ends {
        return None;
    }

    let mut block = String::from(if text.ends_with('\n') { " |" } else { " |-" });
    for line in body.split('\n') {
        if line.contains(|c| is_forbidden(c) || c == '\r') || line.trim_end() != line {
            return None;
        }

        block.push('\n');
        if !line.is_empty() {
            block.push_str(&format!("{:indent$}{line}", ""));
        }
    }
    Some(block)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reads_back_what_it_writes() {
        let values = json!({
            "a": {"no": "yes", "b": {}, "c": []},
            "list": [1, "two", {"name": "x", "value": "0123"}, ["y", 1.5], {}, null],
            "text": "one\n  two # three\n\nfour: five\n",
            "open": "one\ntwo",
            "odd": " x\ny",
            "tail": "x \ny",
            "end": "x\n\n",
            "on": true,
            "none": null,
            "half": 0.4,
            "quoted": "a: b",
            "tab": "a\tb\nc",
            "nested": [[{"deep": ["no"]}]],
            "items": ["several\nlines\n", {"text": "several\nlines"}],
        });
        let text = format!("values:\n{}", block(values.as_object().unwrap(), 2));
        let document = read(&text).unwrap_or_else(|errors| panic!("{errors:?}\n{text}"));
        assert_eq!(document.value["values"], values, "{text}");
        assert_eq!(document.ambiguous(), [], "{text}");
    }

    #[test]
    fn writes_each_key_on_one_line() {
        let values = json!({
            "env": [{"name": "A", "value": "1"}],
            "extra": "x = 1\ny = 2\n",
            "image": {"debug": true},
        });
        let text = block(values.as_object().unwrap(), 2);
        let expected = concat!(
            "  env:\n  - name: A\n    value: \"1\"\n",
            "  extra: |\n    x = 1\n    y = 2\n",
            "  image:\n    debug: true\n",
        );
        assert_eq!(text, expected);
    }
}
