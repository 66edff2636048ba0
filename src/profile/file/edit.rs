//! Edits a single field in a profile, preserving comments and formatting.

use std::ops::Range;

use serde_json::{Value, json};

use crate::profile::shortcuts::is_version;
use crate::system::yaml::{self, Document};

/// Sets `image.tag` if the profile uses that field, and `version` otherwise. `merged` is the
/// profile text including inherited fields.
pub(crate) fn with_tag(text: &str, merged: &str, tag: &str) -> Option<String> {
    if yaml::read(merged).ok()?.place(&["image", "tag"]).is_some() {
        return with_field(text, &["image", "tag"], tag.into());
    }

    let version = tag.strip_suffix("-management").filter(|version| is_version(version))?;
    with_field(text, &["version"], version.into())
}

/// Returns `None` if the text is not a profile, or if the change would affect another field.
pub(crate) fn with_field(text: &str, path: &[&str], value: Value) -> Option<String> {
    let document = yaml::read(text).ok()?;
    let key = path.last()?;
    let is_json = text.trim_start().starts_with('{');
    let written = match &value {
        Value::String(string) if !is_json => yaml::scalar(string),
        other => other.to_string(),
    };

    let mut changed = text.to_owned();
    if document.place(path).is_some() {
        changed.replace_range(value_range(text, &document, path)?, &written);
    } else if path.len() == 1
        && let Some(range) = commented_default(text, key)
    {
        changed.replace_range(range, &format!("\n{key}: {written}  "));
    } else {
        let (start, field) = new_field(text, &document, path, &value)?;
        changed.insert_str(start, &field);
    }

    // This is a textual edit, so parse the result to make sure nothing else changed.
    let mut expected = document.value;
    *path.iter().fold(&mut expected, |parent, key| &mut parent[*key]) = value;
    (yaml::read(&changed).ok()?.value == expected).then_some(changed)
}

/// Returns the byte offset and the text to insert for a missing field. It goes first in the deepest
/// existing mapping. At the top level it goes before `namespace`, unless that is inherited.
fn new_field(
    text: &str,
    document: &Document,
    path: &[&str],
    value: &Value,
) -> Option<(usize, String)> {
    let depth = (0..path.len()).rfind(|depth| document.place(&path[..*depth]).is_some())?;
    let (parent, missing) = path.split_at(depth);
    let (key, below) = missing.split_first()?;
    let value = below.iter().rfold(value.clone(), |value, key| json!({*key: value}));

    let siblings =
        parent.iter().fold(&document.value, |mapping, key| &mapping[*key]).as_object()?;
    let place_of = |key: &str| document.key_place(&[parent, &[key]].concat());
    if siblings.is_empty() {
        let start = offset(text, document.place(parent)?)?;
        return Some((start + "{".len(), format!("{}: {}", yaml::scalar(key), yaml::flow(&value))));
    }

    let next = match parent {
        [] if siblings.contains_key("namespace") => place_of("namespace")?,
        _ => siblings.keys().filter_map(|key| place_of(key)).min()?,
    };

    let start = offset(text, next)?;
    let is_in_braces = text[offset(text, document.place(parent)?)?..].starts_with('{');
    let field = if text.trim_start().starts_with('{') {
        format!("\"{key}\": {value}, ")
    } else if is_in_braces {
        format!("{key}: {}, ", yaml::flow(&value))
    } else {
        let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
        format!("{key}: {}{line_end}{}", yaml::flow(&value), " ".repeat(next.1 - 1))
    };
    Some((start, field))
}

/// Returns a scalar's byte range, including its quotes.
fn value_range(text: &str, document: &Document, path: &[&str]) -> Option<Range<usize>> {
    let start = offset(text, document.place(path)?)?;
    if let Some(plain) = document.plain(path) {
        return Some(start..start + plain.len());
    }

    let quote = text[start..].chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let length = text[start + 1..].find(quote)? + 2;
    Some(start..start + length)
}

/// Returns the byte range of a commented-out default from `mqctl init`, such as `# replicas: 3`.
fn commented_default(text: &str, key: &str) -> Option<Range<usize>> {
    let prefix = format!("\n# {key}: ");
    let start = text.find(&prefix)?;
    let (number, rest) =
        text[start + prefix.len()..].split_once(|c: char| !c.is_ascii_digit() && c != '.')?;

    if number.is_empty() || !rest.trim_start().starts_with('#') {
        return None;
    }
    Some(start..start + prefix.len() + number.len())
}

/// Converts a 1-based line and column to a byte offset.
fn offset(text: &str, (line, column): yaml::Position) -> Option<usize> {
    let start: usize = text.split_inclusive('\n').take(line.checked_sub(1)?).map(str::len).sum();
    let (in_line, _) = text[start..].char_indices().nth(column.checked_sub(1)?)?;
    Some(start + in_line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_only_the_number_of_brokers() {
        for (text, expected) in [
            ("namespace: q # é\nreplicas: 3 # odd\n", "namespace: q # é\nreplicas: 5 # odd\n"),
            ("namespace: q\n# replicas: 3   # odd\n", "namespace: q\nreplicas: 5     # odd\n"),
            ("format: 1\r\nnamespace: q\r\n", "format: 1\r\nreplicas: 5\r\nnamespace: q\r\n"),
            (
                "namespace: q\nvalues: {replicas: 3}",
                "replicas: 5\nnamespace: q\nvalues: {replicas: 3}",
            ),
            (
                r#"{"a":"é","replicas":3,"namespace":"q"}"#,
                r#"{"a":"é","replicas":5,"namespace":"q"}"#,
            ),
            (r#"{"namespace":"q"}"#, r#"{"replicas": 5, "namespace":"q"}"#),
        ] {
            assert_eq!(with_field(text, &["replicas"], 5.into()).as_deref(), Some(expected));
        }
        assert_eq!(with_field("replicas: 3\n- namespace\n", &["replicas"], 5.into()), None);
    }

    #[test]
    fn fills_an_empty_section() {
        let edited = with_field("expose: {} # LAN\n", &["expose", "ports"], json!(["amqp"]));
        assert_eq!(edited.as_deref(), Some("expose: {ports: [amqp]} # LAN\n"));
    }

    #[test]
    fn changes_the_field_that_sets_the_image_tag() {
        for (text, expected) in [
            ("namespace: q\nversion: '3.10.8' # old\n", "namespace: q\nversion: 4.2.5 # old\n"),
            (
                "namespace: q\n# version: 4.3.6   # default\n",
                "namespace: q\nversion: 4.2.5     # default\n",
            ),
            (
                "# version: 2 of it\nnamespace: q\n",
                "# version: 2 of it\nversion: 4.2.5\nnamespace: q\n",
            ),
            (
                "image: {tag: \"3.10\", repository: r}\n",
                "image: {tag: 4.2.5-management, repository: r}\n",
            ),
            (r#"{"image":{"tag":"3.10.8"}}"#, r#"{"image":{"tag":"4.2.5-management"}}"#),
        ] {
            assert_eq!(with_tag(text, text, "4.2.5-management").as_deref(), Some(expected));
        }

        let text = "namespace: q\nversion: 4.0.5\n";
        assert_eq!(with_tag(text, text, "4.2.5-alpine"), None);
    }
}
