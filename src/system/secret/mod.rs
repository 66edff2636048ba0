//! Generates, validates, compares and redacts passwords and Erlang cookies, and passes them to
//! child processes.
//!
//! Plans only ever contain placeholders, which are filled in when the child process starts.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use anyhow::{Result, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use super::input_file;
use crate::error::{ErrorKind, Failure};

pub use fingerprint::Fingerprint;

pub(crate) mod detector;
pub(crate) mod extraction;
mod fingerprint;
pub(crate) mod in_values;
pub(crate) mod placeholder;
pub mod references;

/// Generated secrets are alphanumeric, because charts put them in URLs, sed scripts and unquoted
/// configuration.
const GENERATED_LENGTH: usize = 32;

/// Erlang converts the cookie to an atom, which limits its length.
const MAX_COOKIE_LEN: usize = 255;

/// Fingerprints of shorter secrets are hidden, because an attacker could use them to confirm a
/// guess.
pub const MIN_SECRET_LENGTH: usize = 8;

/// The Secret keys that the chart families use for the Erlang cookie and password. mqctl's own
/// Secret contains all of them.
pub const KEYS: [(&str, SecretKind); 7] = [
    ("erlang-cookie", SecretKind::ErlangCookie),
    ("rabbitmq-erlang-cookie", SecretKind::ErlangCookie),
    (".erlang.cookie", SecretKind::ErlangCookie),
    ("password", SecretKind::Password),
    ("rabbitmq-password", SecretKind::Password),
    ("default-password", SecretKind::Password),
    ("admin-password", SecretKind::Password),
];

/// A release's Erlang cookie or password, or its replacement during a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display)]
pub enum SecretKind {
    #[strum(to_string = "Erlang cookie")]
    ErlangCookie,
    #[strum(to_string = "password")]
    Password,
    #[strum(to_string = "new Erlang cookie")]
    NextErlangCookie,
    #[strum(to_string = "new password")]
    NextPassword,
}

impl SecretKind {
    pub const BOTH: [Self; 2] = [Self::ErlangCookie, Self::Password];
    /// Both secrets, and the new ones during a rotation.
    pub const ALL: [Self; 4] =
        [Self::ErlangCookie, Self::Password, Self::NextErlangCookie, Self::NextPassword];

    /// Returns the kind that replaces this one in a rotation.
    #[must_use]
    pub fn next(self) -> Self {
        match self {
            Self::ErlangCookie | Self::NextErlangCookie => Self::NextErlangCookie,
            Self::Password | Self::NextPassword => Self::NextPassword,
        }
    }

    /// Returns the key in `NAME.secrets.yaml` and under `credentials` in the profile.
    pub fn key(self) -> &'static str {
        match self {
            Self::ErlangCookie | Self::NextErlangCookie => "erlangCookie",
            Self::Password | Self::NextPassword => "password",
        }
    }

    /// Returns the key in the Secret that mqctl creates and the built-in chart reads.
    pub fn secret_key(self) -> &'static str {
        match self {
            Self::ErlangCookie => "erlang-cookie",
            Self::Password => "password",
            Self::NextErlangCookie => "next-erlang-cookie",
            Self::NextPassword => "next-password",
        }
    }
}

/// A password or Erlang cookie. Can't be displayed, serialized or cloned.
pub struct Secret(Zeroizing<String>);

impl Secret {
    /// Strips trailing newlines, as Erlang does. Returns `None` if nothing is left.
    pub(crate) fn new(text: &str) -> Option<Self> {
        let text = text.trim_end_matches(['\n', '\r']);
        (!text.is_empty()).then(|| Self(Zeroizing::new(text.to_owned())))
    }

    /// Generates 32 alphanumeric characters using the OS random number generator.
    pub(crate) fn generate() -> Result<Self> {
        let mut text = Zeroizing::new(String::with_capacity(GENERATED_LENGTH));
        while text.len() < GENERATED_LENGTH {
            let mut byte = [0_u8; 1];
            getrandom::fill(&mut byte).map_err(|error| {
                anyhow!("could not get random numbers from the system: {error}")
            })?;
            // Other bytes are skipped, so that every character is equally likely.
            if byte[0].is_ascii_alphanumeric() {
                text.push(char::from(byte[0]));
            }
        }
        Ok(Self(text))
    }

    /// Decodes a base64 value from the `data` of a Kubernetes Secret.
    pub(crate) fn from_base64(data: &str) -> Option<Self> {
        let bytes = Zeroizing::new(STANDARD.decode(data.trim()).ok()?);
        Self::new(std::str::from_utf8(&bytes).ok()?)
    }

    /// Explains why the secret wouldn't reach a broker intact, if that's the case.
    ///
    /// An Erlang cookie is limited to 255 printable ASCII characters, with no spaces. Some charts
    /// write it with `echo`, which interprets backslashes.
    /// A password can contain anything except control characters.
    pub(crate) fn validation_error(&self, kind: SecretKind) -> Option<&'static str> {
        if self.0.contains(char::is_control) {
            return Some("it contains a line break or another control character");
        }
        if matches!(kind, SecretKind::Password | SecretKind::NextPassword) {
            return None;
        }

        if self.0.len() > MAX_COOKIE_LEN {
            Some("it is longer than the 255 characters that Erlang accepts")
        } else if self.0.contains(|c: char| !c.is_ascii_graphic()) {
            Some("it contains a space or a non-ASCII character, which Erlang does not accept")
        } else if self.0.contains('\\') {
            Some("it contains a backslash, which a shell would interpret")
        } else {
            None
        }
    }

    /// Whether it starts with a byte order mark, which nobody can see or type.
    pub(crate) fn has_mark(&self) -> bool {
        self.0.starts_with('\u{feff}')
    }

    /// Why this may not be the secret that was meant, although it would work.
    pub(crate) fn doubt(&self) -> Option<&'static str> {
        if self.has_mark() {
            return Some("it starts with an invisible byte order mark");
        }
        placeholder::source_instead(&self.0)
            .map(|_| "it looks like an unresolved reference or variable")
    }

    pub(crate) fn all_chars(&self, fits: fn(char) -> bool) -> bool {
        self.0.chars().all(fits)
    }

    pub(crate) fn is_short(&self) -> bool {
        self.0.len() < MIN_SECRET_LENGTH
    }

    /// Returns the first 12 hex digits of the SHA-256 hash, which is enough to compare secrets but
    /// not to recover a long one.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::new(&self.0, self.is_short())
    }

    pub(crate) fn to_base64(&self) -> Zeroizing<String> {
        Zeroizing::new(STANDARD.encode(self.0.as_bytes()))
    }

    /// Returns the secret as a quoted JSON string. The buffer is sized for worst-case escaping,
    /// because growing it would leave a copy of the secret in freed memory.
    pub(crate) fn to_json(&self) -> Zeroizing<String> {
        let mut bytes = Vec::with_capacity(self.0.len() * 6 + 2);
        serde_json::to_writer(&mut bytes, self.0.as_str()).ok();
        Zeroizing::new(String::from_utf8(bytes).unwrap_or_default())
    }

    /// Returns the secret as plain text. Only a command with `--reveal` may print it.
    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// The secrets found or generated for a release, at most one of each kind.
#[derive(Debug, Default)]
pub struct SecretStore {
    by_kind: BTreeMap<SecretKind, Secret>,
    /// The secrets referenced by the profile's values.
    pub(crate) values: references::SecretValues,
    /// The passwords generated for `users`, if this store was read from the secrets file.
    pub(crate) users: references::SecretValues,
}

impl SecretStore {
    pub fn get(&self, kind: SecretKind) -> Option<&Secret> {
        self.by_kind.get(&kind)
    }

    pub(crate) fn insert(&mut self, kind: SecretKind, secret: Secret) {
        self.by_kind.insert(kind, secret);
    }

    pub(crate) fn remove(&mut self, kind: SecretKind) -> Option<Secret> {
        self.by_kind.remove(&kind)
    }

    /// Takes the place of `Clone`, so that secrets are never copied by accident.
    pub(crate) fn duplicate(&self) -> Self {
        let by_kind = self.by_kind.iter().map(|(kind, secret)| (*kind, Secret(secret.0.clone())));
        Self { by_kind: by_kind.collect(), values: self.values.clone(), users: self.users.clone() }
    }

    /// Promotes a rotation's new secret, if any, to be the current one.
    pub(crate) fn activate_next(&mut self, kind: SecretKind) {
        if let Some(next) = self.remove(kind.next()) {
            self.insert(kind, next);
        }
    }

    /// Replaces a rotation's new secret with a copy of the current one.
    pub(crate) fn use_current_as_next(&mut self, kind: SecretKind) {
        if let Some(current) = self.get(kind) {
            let copy = Secret(current.0.clone());
            self.insert(kind.next(), copy);
        }
    }

    /// Falls back to a rotation's new secret if there is no current one.
    pub(crate) fn use_next_if_unset(&mut self, kind: SecretKind) {
        if self.get(kind).is_none()
            && let Some(next) = self.get(kind.next())
        {
            let copy = Secret(next.0.clone());
            self.insert(kind, copy);
        }
    }

    /// Replaces these secrets with their names, including base64-encoded and JSON-escaped
    /// occurrences.
    pub(crate) fn redact(&self, text: &str) -> String {
        let mut text = self.values.redact(text);

        // Longest first. Otherwise, replacing a secret that is a substring of another would leave
        // the rest of the longer one exposed.
        let mut secrets: Vec<_> = self.by_kind.iter().collect();
        secrets.sort_by_key(|(_, secret)| Reverse(secret.0.len()));

        for (kind, secret) in secrets {
            let name = format!("({kind})");
            text = text.replace(secret.reveal(), &name);
            text = text.replace(secret.to_base64().trim_end_matches('='), &name);

            let json = secret.to_json();
            let escaped = without_quotes(&json);
            if escaped != secret.reveal() {
                text = text.replace(escaped, &name);
            }
        }
        text
    }

    /// Returns the secret for a placeholder. A missing secret is a bug, since a plan must generate
    /// a secret before using it.
    pub(crate) fn resolve(&self, kind: SecretKind) -> Result<&Secret> {
        self.get(kind).ok_or_else(|| {
            Failure::new(ErrorKind::Internal, format!("the {kind} was never generated")).into()
        })
    }
}

/// Reads a secret from a file specified in the profile (`password: {file: …}`).
///
/// # Errors
/// The file is unreadable or empty.
pub fn from_file(path: &Path) -> Result<Secret> {
    let text = input_file::read_text(path, input_file::Kind::Secrets)
        .map_err(|error| input_file::named(path, &error))?;
    Secret::new(&text).ok_or_else(|| anyhow!("`{}` is empty", path.display()))
}

/// The secret with the byte order mark that this file starts with, as an earlier mqctl read it.
pub(crate) fn marked_in_file(path: &Path) -> Option<Secret> {
    let bytes = input_file::read(path, input_file::Kind::Secrets).ok()?;
    Secret::new(std::str::from_utf8(&bytes).ok()?).filter(Secret::has_mark)
}

fn without_quotes(json: &str) -> &str {
    json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(json)
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::system::digest;

    #[test]
    fn generates_different_alphanumeric_secrets() {
        let (a, b) = (Secret::generate().unwrap(), Secret::generate().unwrap());
        assert_eq!(a.0.len(), GENERATED_LENGTH);
        assert!(a.0.chars().all(|c| c.is_ascii_alphanumeric()));
        assert_ne!(a.fingerprint(), b.fingerprint());
    }

    #[test]
    fn rejects_secrets_that_erlang_or_a_shell_changes() {
        let problem = |text: &str, kind| {
            Secret::new(text).unwrap().validation_error(kind).unwrap_or_default()
        };
        for good in ["A", "a-b_c.d+e/f=@%:,", "a$b'c\"d`", &"x".repeat(255)] {
            assert_eq!(problem(good, SecretKind::ErlangCookie), "");
        }
        for (bad, why) in [
            ("a b", "a space"),
            ("é", "non-ASCII"),
            ("a\tb", "control character"),
            ("a\nb", "a line break"),
            ("a\\b", "a backslash"),
            (&"x".repeat(256), "longer than the 255"),
        ] {
            assert!(problem(bad, SecretKind::ErlangCookie).contains(why), "{bad:?}");
        }
        assert_eq!(problem("pass word $ \" é", SecretKind::Password), "");
        assert!(problem("two\nlines", SecretKind::Password).contains("a line break"));
    }

    #[test]
    fn debug_output_hides_secrets() {
        let secret = |text| Secret::new(text).unwrap();
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::ErlangCookie, secret("canarycookie"));
        secrets.insert(SecretKind::Password, secret("canaryword"));
        secrets.values.insert("token", "canary");
        assert!(!format!("{secrets:?}").contains("canary"));
    }

    #[test]
    fn writes_and_masks_secrets_as_json() {
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new("a\"b\\c").unwrap());
        assert_eq!(*secrets.get(SecretKind::Password).unwrap().to_json(), r#""a\"b\\c""#);
        assert_eq!(
            secrets.redact(r#"{"p": "a\"b\\c"} a"b\c"#),
            r#"{"p": "(password)"} (password)"#
        );
    }

    #[test]
    fn masks_new_secrets_of_a_rotation() {
        let mut secrets = SecretStore::default();
        for (kind, text) in
            SecretKind::ALL.into_iter().zip(["canary", "canary-1", "canary-12", "canary-123"])
        {
            secrets.insert(kind, Secret::new(text).unwrap());
        }
        let text = SecretKind::ALL.map(|kind| {
            let secret = secrets.get(kind).unwrap();
            format!("{} {}", secret.reveal(), *secret.to_base64())
        });
        let masked = secrets.redact(&text.join(" "));
        assert_eq!(masked.matches("(new password)").count(), 2, "{masked}");
        assert!(!masked.contains("canary") && !masked.contains("Y2FuYXJ5"), "{masked}");
    }

    #[test]
    fn masks_a_secret_that_equals_its_name_once() {
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new("password").unwrap());
        assert_eq!(secrets.redact("wrong password"), "wrong (password)");
    }

    #[test]
    fn fingerprint_is_the_beginning_of_the_sha256_hash() {
        // printf first-secret | sha256sum
        let print = Secret::new("first-secret\n").unwrap().fingerprint();
        assert_eq!(
            print,
            Fingerprint::from_hex(&digest::sha256_prefix([&b"first-secret"[..]], 64)).unwrap()
        );
        assert!(print.long().starts_with("sha256:") && print.long().len() == 19);
    }
}
