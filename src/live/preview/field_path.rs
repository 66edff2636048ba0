//! Follows a field's path as server-side apply prints it, such as
//! `.spec.containers[name="rabbitmq"].image`.

use serde_json::Value;

/// The JSON pointer to the field, if the object has it. A key may itself contain dots.
pub(super) fn to_pointer(value: &Value, path: &str) -> Option<String> {
    if path.is_empty() {
        return Some(String::new());
    }

    if let Some(selected) = path.strip_prefix('[') {
        let (selector, rest) = selected.split_once(']')?;
        let items = value.as_array()?;
        let by_keys = || items.iter().position(|item| is_selected(item, selector));
        let index = selector.parse().ok().or_else(by_keys)?;
        return Some(format!("/{index}{}", to_pointer(items.get(index)?, rest)?));
    }

    let path = path.strip_prefix('.')?;
    value.as_object()?.iter().find_map(|(key, child)| {
        let rest = to_pointer(child, path.strip_prefix(key)?)?;
        Some(format!("/{}{rest}", key.replace('~', "~0").replace('/', "~1")))
    })
}

/// Returns whether the object had the field.
pub(super) fn remove(object: &mut Value, path: &str) -> bool {
    let Some(pointer) = to_pointer(object, path) else { return false };
    let Some((parent, key)) = pointer.rsplit_once('/') else { return false };

    let fields = object.pointer_mut(parent).and_then(Value::as_object_mut);
    fields.is_some_and(|it| it.remove(&key.replace("~1", "/").replace("~0", "~")).is_some())
}

/// `selector` lists the item's keys, as in `containerPort=5672,protocol="TCP"`. A manifest may leave
/// the protocol to its default.
fn is_selected(item: &Value, selector: &str) -> bool {
    let mut keys = selector.split(',').filter_map(|pair| pair.split_once('='));
    keys.all(|(key, json)| match item.get(key) {
        Some(value) => json.parse::<Value>().is_ok_and(|wanted| *value == wanted),
        None => key == "protocol",
    })
}
