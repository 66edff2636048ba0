//! Finds the lines and columns of faults, in one pass over the file.

use std::collections::HashMap;

use serde_json::value::RawValue;

use super::DefinitionsDocument;
use crate::system::yaml::Position;

/// Returns the position of the value at each path, such as `queues/3/arguments`. Falls back to the
/// nearest ancestor if the value is missing.
pub(super) fn find_all(document: &DefinitionsDocument, paths: &[&str]) -> Vec<Position> {
    let text = document.text();
    let offsets = paths.iter().map(|path| offset(document, path));
    let mut in_order: Vec<(usize, usize)> = offsets.zip(0..).collect();
    in_order.sort_unstable();

    let mut positions = vec![(1, 1); paths.len()];
    let (mut counted, mut line, mut column) = (0, 1, 1);
    for (offset, index) in in_order {
        for character in text[counted..offset].chars() {
            (line, column) = if character == '\n' { (line + 1, 1) } else { (line, column + 1) };
        }
        counted = offset;
        positions[index] = (line, column);
    }
    positions
}

/// Only parses the one entry.
fn offset(document: &DefinitionsDocument, path: &str) -> usize {
    let mut steps = path.split('/');
    let key = steps.next().unwrap_or_default();
    let entry = steps.next().and_then(|index| document.entry_text(key, index.parse().ok()?));
    let Some(mut value) = entry else { return document.offset_of(key) };

    for step in steps {
        let Some(next) = child(value, step) else { break };
        value = next;
    }
    // Each value borrows from the text, so the pointer difference is its offset.
    value.as_ptr().addr() - document.text().as_ptr().addr()
}

fn child<'a>(value: &'a str, step: &str) -> Option<&'a str> {
    if let Ok(list) = serde_json::from_str::<Vec<&RawValue>>(value) {
        return Some(list.get(step.parse::<usize>().ok()?)?.get());
    }
    Some(serde_json::from_str::<HashMap<String, &RawValue>>(value).ok()?.get(step)?.get())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_position_of_values_and_missing_keys() {
        let text = "{\n  \"queues\": [{\"name\": \"ä\", \"x\": 1},\n    {\"name\": \"b\"}]\n}";
        let document = DefinitionsDocument::parse(text.to_owned().into()).unwrap();

        let paths = ["queues/1/name", "queues/1/vhost", "users/0", "queues/0/x", "queues"];
        assert_eq!(find_all(&document, &paths), [(3, 14), (3, 5), (1, 1), (2, 33), (2, 13)]);
    }
}
