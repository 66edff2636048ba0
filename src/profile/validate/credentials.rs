//! The `credentials` section, which says where secrets come from. Messages never echo its contents,
//! in case the user put an actual secret there.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;

use super::section::{Expected, Section, keys_of};
use crate::profile::errors::Diagnostics;
use crate::profile::patterns::{DNS_NAME, FILE_PATH, USERNAME};
use crate::profile::{Credentials, SecretSource};
use crate::system::dns_names::{is_dns_name, is_name_char};

#[derive(JsonSchema)]
#[schemars(inline, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct RawCredentials<'a> {
    /// Name of the initial administrator.
    #[schemars(pattern(USERNAME))]
    #[schemars(extend("default" = Credentials::USERNAME, "examples" = ["shop"]))]
    pub(super) username: Option<&'a str>,

    /// Source of the administrator's password. Default: NAME.secrets.yaml next to the profile, or
    /// the cluster.
    // Unlike `Option<RawSource>`, `default` does not allow `null`.
    #[schemars(with = "RawSource", default)]
    #[schemars(extend("examples" = [{"env": "RABBITMQ_PASSWORD"}]))]
    pub(super) password: Option<SecretSource>,

    /// Source of the Erlang cookie, which the brokers use to authenticate each other. Default:
    /// NAME.secrets.yaml next to the profile, or the cluster.
    #[schemars(with = "RawSource", default)]
    #[schemars(extend("examples" = [{"secret": {"key": "cookie", "name": "mq"}}]))]
    erlang_cookie: Option<SecretSource>,
}

#[derive(JsonSchema)]
#[schemars(rename = "source", deny_unknown_fields)]
#[schemars(extend("minProperties" = 1, "maxProperties" = 1))]
pub(super) struct RawSource {
    /// Name of a variable in mqctl's environment.
    #[schemars(pattern("^[A-Za-z_][A-Za-z0-9_]*$"), extend("examples" = ["RABBITMQ_PASSWORD"]))]
    env: Option<String>,

    /// Path to a file, absolute or relative to the profile. `~` is not expanded.
    #[schemars(pattern(FILE_PATH), extend("examples" = ["mq.password"]))]
    file: Option<PathBuf>,

    /// Program that prints the secret, followed by its arguments.
    #[schemars(length(min = 1), extend("prefixItems" = [{"minLength": 1}]))]
    #[schemars(extend("examples" = [["pass", "show", "prodmq"]]))]
    command: Option<Vec<String>>,

    /// A key in a Secret in the release namespace.
    #[schemars(with = "SecretKey", default)]
    #[schemars(extend("examples" = [{"key": "password", "name": "mq-credentials"}]))]
    secret: Option<SecretKey>,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct SecretKey {
    /// Name of the Secret.
    #[schemars(pattern(DNS_NAME), length(max = 253), extend("examples" = ["mq-credentials"]))]
    pub(super) name: String,

    /// Key in the Secret's data.
    #[schemars(pattern("^[A-Za-z0-9._-]{1,253}$"), extend("examples" = ["password"]))]
    pub(super) key: String,
}

impl<'a> RawCredentials<'a> {
    /// Relative paths are resolved against the profile's directory.
    pub(super) fn read(top: &Section<'a>, profile: &Path, errors: &mut Diagnostics) -> Self {
        let section = top.section::<Self>("credentials", errors);
        Self {
            username: section.text("username", Expected::Text, errors),
            password: read_source(&section, "password", profile, errors),
            erlang_cookie: read_source(&section, "erlangCookie", profile, errors),
        }
    }

    pub(super) fn check(&self, errors: &mut Diagnostics) -> Credentials {
        let username = self.username.unwrap_or(Credentials::USERNAME);
        if let Err(text) = check_username(username) {
            errors.at_value(&["credentials", "username"], text);
        }

        Credentials {
            username: username.to_owned(),
            password: self.password.clone(),
            erlang_cookie: self.erlang_cookie.clone(),
        }
    }
}

fn read_source(
    credentials: &Section<'_>,
    key: &'static str,
    profile: &Path,
    errors: &mut Diagnostics,
) -> Option<SecretSource> {
    let value = credentials.get(key)?;
    let kinds = keys_of::<RawSource>();

    let Some(map) = value.as_object() else {
        let advice = if value.is_null() {
            "set one or remove the key"
        } else {
            "a profile must not contain the secret itself"
        };
        let text = format!("expected a source ({}); {advice}", kinds.join(", "));
        errors.at_value(&credentials.path(key), text);
        return None;
    };

    // Unknown keys are reported individually, so a mapping with only those needs no extra error.
    let section = credentials.section_with_keys(key, &kinds, errors);
    if map.is_empty() || kinds.iter().filter(|kind| section.has(kind)).count() > 1 {
        let text = format!("expected exactly one of {}", kinds.join(", "));
        errors.at_value(&credentials.path(key), text);
        return None;
    }

    RawSource::read(&section, profile, errors).into_source()
}

impl RawSource {
    fn read(section: &Section<'_>, profile: &Path, errors: &mut Diagnostics) -> Self {
        let env = if section.has("env") {
            section.required_text("env", "an environment variable name", is_variable, errors)
        } else {
            None
        };
        Self {
            env,
            file: section.file("file", profile, errors),
            command: read_command(section, errors),
            secret: SecretKey::read(section, errors),
        }
    }

    fn into_source(self) -> Option<SecretSource> {
        match self {
            Self { env: Some(name), .. } => Some(SecretSource::Env(name)),
            Self { file: Some(path), .. } => Some(SecretSource::File(path)),
            Self { command: Some(words), .. } => Some(SecretSource::Command(words)),
            Self { secret: Some(SecretKey { name, key }), .. } => {
                Some(SecretSource::Secret { name, key })
            }
            _ => None,
        }
    }
}

fn read_command(source: &Section<'_>, errors: &mut Diagnostics) -> Option<Vec<String>> {
    let words: Vec<String> =
        serde_json::from_value(source.get("command")?.clone()).unwrap_or_default();

    let has_program = words.first().is_some_and(|program| !program.is_empty());
    if !has_program || words.iter().any(|word| word.contains('\0')) {
        errors
            .at_value(&source.path("command"), "expected a list with a program and its arguments");
        return None;
    }
    Some(words)
}

impl SecretKey {
    pub(super) fn read(source: &Section<'_>, errors: &mut Diagnostics) -> Option<Self> {
        if !source.get("secret")?.is_object() {
            errors.at_value(&source.path("secret"), "expected a mapping with `name` and `key`");
            return None;
        }

        let section = source.section::<Self>("secret", errors);
        let name = section.required_text("name", "a Secret name", is_dns_name, errors);
        let key = section.required_text("key", "a key in the Secret", is_secret_key, errors);
        Some(Self { name: name?, key: key? })
    }
}

/// Stricter than RabbitMQ: only accepts names that need no quoting in rabbitmq.conf, URLs or
/// shells.
pub(crate) fn check_username(name: &str) -> Result<(), &'static str> {
    let is_plain = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.len() <= 64
        && name.chars().all(is_name_char);
    if !is_plain {
        return Err(
            "expected 1 to 64 letters, digits, `.`, `_` or `-`, starting with a letter or digit",
        );
    }
    Ok(())
}

/// Whether this is a valid POSIX environment variable name.
pub(super) fn is_variable(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Source: the Kubernetes API reference, `data` of a Secret.
fn is_secret_key(key: &str) -> bool {
    (1..=253).contains(&key.len()) && key.chars().all(is_name_char)
}
