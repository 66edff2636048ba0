//! Finds text in a profile that YAML, RabbitMQ or Kubernetes would read differently than it was
//! meant. The profile stays valid, because a release may be running with such text already. Only
//! text that isn't deployed yet is refused.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::{InvalidProfile, Profile, is_known_setting};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::rabbitmq::versions::Series;
use crate::system::conf;
use crate::system::pattern::pattern;
use crate::system::secret::placeholder::TEMPLATE_ACTION;
use crate::system::yaml::{self, Diagnostic, Document};

/// A `KEY =` after the start of a line.
static LATER_KEY: LazyLock<Regex> = LazyLock::new(|| pattern(r"\s([a-z][a-zA-Z0-9_.]*)( *=)"));

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Misreading {
    pub(crate) diagnostic: Diagnostic,
    /// The line or value as it would be deployed.
    text: String,
}

/// `tag` is that of the brokers' image.
pub(super) fn find(document: &Document, tag: &str) -> Vec<Misreading> {
    let Some(fields) = document.value.as_object() else { return Vec::new() };

    let mut found = Vec::new();
    for (path, value) in yaml::walk(fields) {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        let (Some(text), Some(key)) = (value.as_str(), path.last()) else { continue };
        let (line, column) = document.nearest_place(&path);
        let is_in_list = path.iter().any(|step| step.parse::<usize>().is_ok());

        if is_in_list && let Some(mode) = yaml::octal_mode(key, text) {
            // An unquoted one is a YAML error, and a storage driver's options are all strings.
            if !path.iter().any(|step| matches!(*step, "volumeAttributes" | "options")) {
                let message = format!("Kubernetes rejects a quoted file mode; write `{mode}`");
                let diagnostic = Diagnostic::at((line, column), &path, message);
                found.push(Misreading { diagnostic, text: text.to_owned() });
            }
        } else if !is_in_list && is_rabbitmq_conf(&path) {
            let is_folded = document.is_folded(&path);
            for (offset, setting) in text.lines().map(str::trim_ascii).enumerate() {
                if let Some(message) = problem(setting, is_folded, key, tag) {
                    let diagnostic = Diagnostic::at((line + offset, column), &path, message);
                    found.push(Misreading { diagnostic, text: setting.to_owned() });
                }
            }
        }
    }
    found
}

/// Whether this is `configuration`, or any chart's value for the same thing.
fn is_rabbitmq_conf(path: &[&str]) -> bool {
    const KEYS: [&str; 4] =
        ["configuration", "extraConfiguration", "customConfig", "additionalConfig"];
    path == ["configuration"]
        || (path[0] == "values" && path.last().is_some_and(|key| KEYS.contains(key)))
}

/// The message never quotes the line, since it could be a secret.
fn problem(line: &str, is_folded: bool, key: &str, tag: &str) -> Option<String> {
    // A comment that YAML has joined to the next line swallows that setting too.
    let line = TEMPLATE_ACTION.replace_all(line, "x");
    let setting = without_comment(&line);
    let searched = if is_folded { &line } else { setting };
    let has_later_key = searched.contains('=')
        && LATER_KEY.captures_iter(searched).any(|it| is_setting(&it[1], &it[2], is_folded));
    if has_later_key {
        return Some(format!(
            "several settings are on one line, so RabbitMQ would ignore them; write `{key}: |`, and \
             one setting per line"
        ));
    }

    // Only file names are read as Unicode.
    let value = conf::setting(setting)?.value;
    if !setting.is_ascii() && !value.starts_with('/') {
        return Some(
            "RabbitMQ would corrupt this value, because it isn't ASCII; spell it in ASCII"
                .to_owned(),
        );
    }

    // Source: Cuttlefish pull request 48.
    let knows_quotes = Series::parse(tag).is_none_or(|series| series >= Series(4, 0));
    let is_cut = value.contains('#') && !(knows_quotes && value.starts_with('\''));
    let advice = if knows_quotes { "put it in single quotes" } else { "use another character" };
    is_cut.then(|| {
        format!("RabbitMQ would cut this value at `#`; {advice}, or start a comment with a space")
    })
}

/// A plugin's key isn't known, and a value may contain something like `ou=People`. So this takes
/// two signs of a setting.
fn is_setting(key: &str, equals: &str, is_folded: bool) -> bool {
    let signs = [key.contains(['.', '_']), equals.starts_with(' '), is_folded];
    signs.into_iter().filter(|sign| *sign).count() >= 2 || is_known_setting(key)
}

fn without_comment(line: &str) -> &str {
    let starts_comment = |(at, _): &(usize, &str)| *at == 0 || line[..*at].ends_with([' ', '\t']);
    line.match_indices('#').find(starts_comment).map_or(line, |(at, _)| &line[..at])
}

impl Misreading {
    /// Whether this configuration has the same line.
    pub(crate) fn is_in(&self, file: &str) -> bool {
        file.lines().any(|line| line.trim_ascii() == self.text)
    }

    /// Whether this object or profile has the same text.
    pub(crate) fn is_in_value(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => self.is_in(text),
            Value::Array(elements) => elements.iter().any(|it| self.is_in_value(it)),
            Value::Object(fields) => fields.values().any(|it| self.is_in_value(it)),
            _ => false,
        }
    }
}

impl Profile {
    /// # Errors
    /// Lists the misread text that isn't deployed yet. Exit code 65.
    pub(crate) fn require_clear_text(
        &self,
        is_deployed: impl Fn(&Misreading) -> bool,
    ) -> Result<(), Failure> {
        let new = self.misread.iter().filter(|it| !is_deployed(it));
        let errors: Vec<Diagnostic> = new.map(|it| it.diagnostic.clone()).collect();
        if errors.is_empty() {
            return Ok(());
        }

        let message = InvalidProfile::new(&self.path, errors).to_string();
        Err(Failure::new(ErrorKind::InvalidProfile, message).code(ErrorCode::Misread))
    }
}
