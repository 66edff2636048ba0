//! Reads the `KEY = VALUE` lines of rabbitmq.conf.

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

/// Parses a single line.
pub(crate) fn setting(line: &str) -> Option<ConfSetting<'_>> {
    settings(line).next()
}
