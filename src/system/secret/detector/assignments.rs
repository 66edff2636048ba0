//! Finds assignments to secret-looking keys in settings, Erlang terms, JSON, YAML, XML and shell
//! commands.

use super::{is_harmless, is_secret_name};

/// Includes the backslash because quotes may be escaped, as in JSON nested inside JSON.
const QUOTES: [char; 3] = ['"', '\'', '\\'];

pub(super) fn have_secret(text: &str) -> bool {
    let mut end = 0;
    while let Some(gap) = text[end..].find(is_in_key) {
        let start = end + gap;
        let key = first_key(&text[start..]);
        end = start + key.len();

        // The LDAP plugin takes `{USER, PASSWORD}` under these keys, or an atom such as `anon`.
        let is_bind = key.ends_with("other_bind") || key.ends_with("dn_lookup_bind");
        if (is_bind || is_secret_name(key))
            && let Some(value) = value_of(&text[..start], key, &text[end..])
            && (!is_bind || value.starts_with('{'))
            && !is_harmless(value)
        {
            return true;
        }
    }
    false
}

fn is_in_key(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '-' | '.')
}

fn first_key(text: &str) -> &str {
    text.split(|c| !is_in_key(c)).next().unwrap_or_default()
}

/// Returns the text starting at the key's value, or `None` if it has no value.
fn value_of<'t>(before: &str, key: &str, after: &'t str) -> Option<&'t str> {
    // An XML element.
    if before.ends_with('<')
        && let Some(value) = after.strip_prefix('>')
    {
        let has_children = value.starts_with(|c: char| c == '<' || c.is_whitespace());
        return if has_children { None } else { Some(value) };
    }

    let closed = after.trim_start_matches(['"', '\'', '\\', '`', ']', '>']);
    let rest = closed.trim_start();
    if let Some(value) = adjacent_value(rest) {
        return Some(value);
    }

    let is_flag = key.starts_with('-');
    let begins_tuple = before
        .trim_end_matches(['"', '\'', '\\', '<', ' ', '\n', '\r', '\t'])
        .ends_with(['{', '(']);
    let value = match rest.chars().next()? {
        // A setting's value is on the same line, so don't mistake the next line for it.
        '=' if !rest.starts_with("=>") => rest.trim_start_matches('=').lines().next()?,
        '=' | ':' => rest.trim_start_matches(['=', ':', '>']),
        ',' if begins_tuple || is_flag => &rest[1..],
        _ if is_flag && closed.len() > rest.len() => rest,
        // A `.netrc` entry.
        _ if key == "password" && before.contains("login ") => rest,
        _ => return None,
    };

    let trimmed = value.trim_start();
    let is_next_flag = is_flag && trimmed.starts_with('-');
    (!trimmed.is_empty() && !is_mapping(value) && !is_next_flag).then_some(trimmed)
}

/// Returns the value of a variable whose name and value have separate keys:
/// `{"name": "PASSWORD", "value": "…"}`.
fn adjacent_value(rest: &str) -> Option<&str> {
    let rest =
        rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',' || QUOTES.contains(&c));
    let value = rest.strip_prefix("value")?.trim_start_matches(QUOTES);
    Some(value.trim_start().strip_prefix([':', '='])?.trim_start())
}

/// Whether the value is a mapping, whose keys are checked separately. A YAML block mapping starts
/// on its own line.
fn is_mapping(value: &str) -> bool {
    let inside = value.trim_start();
    let in_braces = inside.starts_with(['{', '[']);
    let is_on_next_line = value.split_once(inside).is_some_and(|(blank, _)| blank.contains('\n'));

    let entry = inside.trim_start_matches(|c: char| c.is_whitespace() || "{[-\"'\\".contains(c));
    let key = first_key(entry);
    let has_colon = entry[key.len()..].trim_start_matches(QUOTES).starts_with(':');

    (in_braces || is_on_next_line) && !key.is_empty() && has_colon
}
