//! Checks the credentials of a profile, which contain the sources of secrets, but no secret. No message repeats their
//! content, because a user may have written a secret there.

use std::path::Path;

use serde_json::Value;

use super::raw::{SECRET, SOURCES, Section, Text};
use crate::profile::SecretSource;
use crate::profile::errors::Diagnostics;
use crate::tools::units;

/// Checks a user name. Accepts fewer names than RabbitMQ: only those that need no quoting in rabbitmq.conf, URLs and
/// shells.
pub(super) fn check_username(name: &str) -> Result<(), &'static str> {
    if !(name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.len() <= 64
        && name.chars().all(units::is_name_char))
    {
        return Err("expected 1 to 64 of a-z, A-Z, 0-9, `.`, `_` and `-`, a letter or digit first");
    }
    if name == "guest" {
        return Err("RabbitMQ lets this user log in only from the broker's own host; choose another name");
    }
    Ok(())
}

impl Section<'_> {
    /// Returns the source of a secret. `profile` is the path of the profile, at which relative paths start.
    pub(super) fn source(&self, key: &'static str, profile: &Path, errors: &mut Diagnostics) -> Option<SecretSource> {
        let value = self.get(key)?;
        let Some(map) = value.as_object() else {
            let advice =
                if value.is_null() { "or delete the key" } else { "a profile must not contain the secret itself" };
            errors.at_value(&self.path(key), format!("expected a source: one of {}; {advice}", SOURCES.join(", ")));
            return None;
        };
        let section = self.section(key, &SOURCES, errors);
        let mut sources = SOURCES.into_iter().filter(|source| map.contains_key(*source));
        match (sources.next(), sources.next()) {
            (Some("env"), None) => {
                section.valid("env", "the name of an environment variable", is_variable, errors).map(SecretSource::Env)
            }
            (Some("file"), None) => section.file("file", profile, errors).map(SecretSource::File),
            (Some("command"), None) => section.command(errors),
            (Some(_), None) => section.secret(errors),
            // `section` has reported the unknown keys.
            (None, _) if !map.is_empty() => None,
            _ => {
                errors.at_value(&self.path(key), format!("expected exactly one of {}", SOURCES.join(", ")));
                None
            }
        }
    }

    fn command(&self, errors: &mut Diagnostics) -> Option<SecretSource> {
        let words = self.get("command")?.as_array();
        let words = words.and_then(|words| words.iter().map(Value::as_str).collect::<Option<Vec<&str>>>());
        let is_command = |words: &Vec<&str>| {
            words.first().is_some_and(|program| !program.is_empty()) && !words.iter().any(|word| word.contains('\0'))
        };
        let Some(words) = words.filter(is_command) else {
            errors.at_value(&self.path("command"), "expected a list: a program and its arguments");
            return None;
        };
        Some(SecretSource::Command(words.into_iter().map(str::to_owned).collect()))
    }

    pub(super) fn secret(&self, errors: &mut Diagnostics) -> Option<SecretSource> {
        if !self.get("secret")?.is_object() {
            errors.at_value(&self.path("secret"), "expected a mapping with `name` and `key`");
            return None;
        }
        let secret = self.section("secret", &SECRET, errors);
        let name = secret.valid("name", "the name of a Secret", units::is_dns_name, errors);
        let key = secret.valid("key", "a key of the Secret", is_secret_key, errors);
        Some(SecretSource::Secret { name: name?, key: key? })
    }

    /// Returns a required text if it is valid.
    fn valid(&self, key: &str, expected: &str, is_valid: fn(&str) -> bool, errors: &mut Diagnostics) -> Option<String> {
        if self.get(key).is_none() {
            errors.at_value(&self.path(key), format!("missing; expected {expected}"));
        }
        let text = self.text(key, Text::Form(expected), errors)?;
        if !is_valid(text) {
            errors.at_value(&self.path(key), format!("expected {expected}"));
            return None;
        }
        Some(text.to_owned())
    }
}

/// Returns whether POSIX allows this name for an environment variable.
pub(super) fn is_variable(name: &str) -> bool {
    let word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    name.chars().all(word) && name.starts_with(|c: char| word(c) && !c.is_ascii_digit())
}

/// Returns whether this is a valid key in the data of a Secret, according to the Kubernetes API reference.
fn is_secret_key(key: &str) -> bool {
    !key.is_empty() && key.len() <= 253 && key.chars().all(units::is_name_char)
}
