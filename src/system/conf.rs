//! Reads the `KEY = VALUE` lines of rabbitmq.conf.

use std::collections::BTreeMap;

/// A setting, with its key and value trimmed. The value may be a secret.
#[derive(Clone, Copy)]
pub(crate) struct ConfSetting<'a> {
    /// The zero-based line number.
    pub(crate) line: usize,
    pub(crate) key: &'a str,
    /// Includes a trailing comment, because a password can contain a `#`.
    pub(crate) value: &'a str,
}

/// Returns the settings in order, skipping comments and lines without a `=`. If a key occurs more
/// than once, RabbitMQ uses the last one.
pub(crate) fn settings(text: &str) -> impl Iterator<Item = ConfSetting<'_>> {
    text.lines().enumerate().filter_map(|(line, text)| {
        let (key, value) = text.split_once('=')?;
        let key = key.trim();
        (!key.starts_with('#')).then(|| ConfSetting { line, key, value: value.trim() })
    })
}

/// The ports that these files give one kind of listener, such as `mqtt.listeners.tcp`. Returns `None`
/// if a port isn't a literal number.
pub(crate) fn listener_ports(
    files: &[&str],
    prefix: &str,
    default: Option<u16>,
) -> Option<Vec<u16>> {
    let values: BTreeMap<&str, &str> = files
        .iter()
        .flat_map(|file| settings(file))
        .filter(|it| sets_port(it.key, prefix))
        .filter_map(|it| Some((it.key, it.value.split([' ', '#']).next()?)))
        .collect();

    if values.is_empty() {
        return Some(Vec::from_iter(default));
    }
    if values.values().any(|value| *value == "none") {
        return Some(Vec::new());
    }
    values.values().map(|address| address.rsplit(':').next()?.parse().ok()).collect()
}

/// Most protocols have named listeners. The web plugins have one each, along with other options.
fn sets_port(key: &str, prefix: &str) -> bool {
    key.strip_prefix(prefix).is_some_and(|rest| {
        prefix.contains("listeners") || ["", ".port", ".listener"].contains(&rest)
    })
}

/// Parses a single line.
pub(crate) fn setting(line: &str) -> Option<ConfSetting<'_>> {
    settings(line).next()
}
