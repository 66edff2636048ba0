//! Finds the position of a value in a JSON document.

use std::collections::HashMap;

use serde_json::value::RawValue;

use crate::system::yaml::{Position, position_after};

/// Returns the line and column of the value at a path such as `queues/3/arguments`. Falls back to
/// the nearest ancestor if the value is missing.
pub(super) fn find(text: &str, path: &str) -> Option<Position> {
    let mut value: &RawValue = serde_json::from_str(text).ok()?;
    for step in path.split('/') {
        let Some(next) = child(value, step) else { break };
        value = next;
    }

    // A `RawValue` borrows from `text`, so the pointer difference is its offset.
    let before = text.get(..value.get().as_ptr().addr() - text.as_ptr().addr())?;
    Some(position_after(before))
}

fn child<'a>(value: &'a RawValue, step: &str) -> Option<&'a RawValue> {
    if let Ok(list) = serde_json::from_str::<Vec<&RawValue>>(value.get()) {
        return list.get(step.parse::<usize>().ok()?).copied();
    }
    serde_json::from_str::<HashMap<String, &RawValue>>(value.get()).ok()?.get(step).copied()
}

#[cfg(test)]
mod tests {
    #[test]
    fn finds_the_position_of_values_and_missing_keys() {
        let text = "{\n  \"queues\": [{\"name\": \"a\"},\n    {\"name\": \"b\"}]\n}";
        assert_eq!(super::find(text, "queues/1/name"), Some((3, 14)));
        assert_eq!(super::find(text, "queues/1/vhost"), Some((3, 5)));
        assert_eq!(super::find(text, "users/0"), Some((1, 1)));
        assert_eq!(super::find("{", "users"), None);
    }
}
