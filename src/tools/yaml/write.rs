//! Writes values as YAML that every reader understands in the same way, with one key per line.

use serde_json::{Map, Value};

use super::{is_forbidden, scalar};

/// Returns the lines of a mapping, each indented by `indent` spaces.
pub(crate) fn block(map: &Map<String, Value>, indent: usize) -> String {
    let line =
        |(key, value): (&String, &Value)| format!("{:indent$}{}:{}\n", "", scalar(key), after_key(value, indent));
    map.iter().map(line).collect::<Vec<_>>().concat()
}

/// Returns what follows a key or a dash, beginning with a space or a line break.
fn after_key(value: &Value, indent: usize) -> String {
    match value {
        Value::Object(map) if !map.is_empty() => below(&block(map, indent + 2)),
        Value::Array(list) if !list.is_empty() => {
            let item = |value: &Value| format!("{:indent$}- {}\n", "", item(value, indent + 2));
            below(&list.iter().map(item).collect::<String>())
        }
        Value::String(text) => lines(text, indent + 2).unwrap_or_else(|| format!(" {}", scalar(text))),
        other => format!(" {other}"),
    }
}

fn below(lines: &str) -> String {
    format!("\n{}", lines.trim_end_matches('\n'))
}

/// Returns an item of a list without its dash. A mapping begins on the line of the dash.
fn item(value: &Value, indent: usize) -> String {
    match value {
        Value::Object(map) if !map.is_empty() => block(map, indent).trim().to_owned(),
        // A list in a list is written on one line, as JSON.
        Value::Array(_) => value.to_string(),
        other => after_key(other, indent - 2).trim_start_matches(' ').to_owned(),
    }
}

/// Returns a text of several lines as a YAML block. Returns `None` if a reader may understand a part of the text
/// differently, or if there is only one line.
fn lines(text: &str, indent: usize) -> Option<String> {
    let body = text.strip_suffix('\n').unwrap_or(text);
    let plain = |line: &str| !line.contains(|c| is_forbidden(c) || c == '\r') && line.trim_end() == line;
    let begins = !body.is_empty() && !body.starts_with([' ', '\t', '\n']) && !body.ends_with('\n');
    if !text.contains('\n') || !begins || !body.split('\n').all(plain) {
        return None;
    }
    let line = |line: &str| if line.is_empty() { String::new() } else { format!("{:indent$}{line}", "") };
    let head = if text.ends_with('\n') { " |\n" } else { " |-\n" };
    Some(head.to_owned() + &body.split('\n').map(line).collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tools::yaml::read;

    #[test]
    fn reads_back_what_it_writes() {
        let values = json!({
            "a": {"no": "yes", "b": {}, "c": []}, "list": [1, "two", {"name": "x", "value": "0123"}, ["y", 1.5], {}, null],
            "text": "one\n  two # three\n\nfour: five\n", "open": "one\ntwo", "odd": " x\ny", "tail": "x \ny", "end": "x\n\n",
            "on": true, "none": null, "half": 0.4, "quoted": "a: b", "tab": "a\tb\nc", "nested": [[{"deep": ["no"]}]],
            "items": ["several\nlines\n", {"text": "several\nlines"}],
        });
        let text = format!("values:\n{}", block(values.as_object().unwrap(), 2));
        let document = read(&text).unwrap_or_else(|errors| panic!("{errors:?}\n{text}"));
        assert_eq!(document.value["values"], values, "{text}");
        assert_eq!(document.ambiguous(), [], "{text}");
    }

    #[test]
    fn writes_each_key_on_one_line() {
        let values = json!({"env": [{"name": "A", "value": "1"}], "extra": "x = 1\ny = 2\n", "image": {"debug": true}});
        let text = block(values.as_object().unwrap(), 2);
        let expected = concat!(
            "  env:\n  - name: A\n    value: \"1\"\n",
            "  extra: |\n    x = 1\n    y = 2\n",
            "  image:\n    debug: true\n",
        );
        assert_eq!(text, expected);
    }
}
