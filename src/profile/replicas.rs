//! Changes `replicas` in the text of a profile, and keeps its comments and its layout. Pure.

use crate::tools::yaml;

const KEY: &str = "replicas";

/// Returns the text with this number of brokers. Returns `None` if the text is not a profile, or if the change would
/// affect another field.
pub(crate) fn with_replicas(text: &str, replicas: u32) -> Option<String> {
    let document = yaml::read(text).ok()?;
    let mut changed = text.to_owned();
    if let Some(place) = document.place(&[KEY]) {
        let at = offset(text, place)?;
        changed.replace_range(at..at + document.plain(&[KEY])?.len(), &replicas.to_string());
    } else if let Some(at) = text.find("\n# replicas: 3") {
        // `mqctl init` writes the default as a comment.
        changed.replace_range(at..at + "\n# replicas: 3".len(), &format!("\n{KEY}: {replicas}  "));
    } else {
        let place = document.key_place(&["namespace"])?;
        let is_json = text.trim_start().starts_with('{');
        let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
        let field = if is_json { format!("\"{KEY}\": {replicas}, ") } else { format!("{KEY}: {replicas}{line_end}") };
        changed.insert_str(offset(text, place)?, &field);
    }
    let mut expected = document.value;
    expected[KEY] = replicas.into();
    (yaml::read(&changed).ok()?.value == expected).then_some(changed)
}

/// Returns the byte offset of a line and a column, which both count from 1.
fn offset(text: &str, (line, column): yaml::Position) -> Option<usize> {
    let start: usize = text.split_inclusive('\n').take(line.checked_sub(1)?).map(str::len).sum();
    Some(start + text[start..].char_indices().nth(column.checked_sub(1)?)?.0)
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
            ("namespace: q\nvalues: {replicas: 3}", "replicas: 5\nnamespace: q\nvalues: {replicas: 3}"),
            (r#"{"a":"é","replicas":3,"namespace":"q"}"#, r#"{"a":"é","replicas":5,"namespace":"q"}"#),
            (r#"{"namespace":"q"}"#, r#"{"replicas": 5, "namespace":"q"}"#),
        ] {
            assert_eq!(with_replicas(text, 5).as_deref(), Some(expected));
        }
        assert_eq!(with_replicas("  namespace: q\n", 5), None);
    }
}
