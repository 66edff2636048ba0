//! Recognizes well-known passwords, even when they're hashed. This module never returns a user's
//! password or hash.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use sha2::{Digest as _, Sha256, Sha512};

/// Passwords that documentation, charts and examples use. The user's own name is checked, too.
pub(crate) const DEFAULTS: [&str; 12] = [
    "guest",
    "admin",
    "administrator",
    "password",
    "rabbitmq",
    "rabbit",
    "changeme",
    "CHANGEME",
    "secret",
    "test",
    "user",
    "123456",
];

/// RabbitMQ prepends a four-byte salt to the hash.
const SALT: usize = 4;

/// RabbitMQ versions whose exports don't specify an algorithm and implicitly use MD5.
const MD5_SERIES: [&str; 6] = ["3.0.", "3.1.", "3.2.", "3.3.", "3.4.", "3.5."];

/// What is wrong with a password hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HashFault {
    Missing,
    /// The import fails.
    NotBase64,
    Length {
        expected: usize,
        found: usize,
    },
    /// Either the import or every login fails.
    Algorithm,
    /// mqctl cannot compare it with known passwords.
    Md5,
}

/// Returns whether `guess` is the user's password. Plaintext passwords are compared
/// case-insensitively, which isn't possible for hashes.
pub(crate) fn has_password(user: &Value, version: Option<&str>, guess: &str) -> bool {
    if let Some(password) = user["password"].as_str() {
        return guess.eq_ignore_ascii_case(password);
    }

    let bytes = user["password_hash"].as_str().and_then(decoded).unwrap_or_default();
    match (Algorithm::detect(user, version), bytes.split_at_checked(SALT)) {
        (Some(algorithm), Some((salt, hash))) => algorithm.matches(salt, hash, guess),
        _ => false,
    }
}

/// Returns why this user's password is easy to guess, or `None` if mqctl doesn't recognize it.
pub(crate) fn known(user: &Value, version: Option<&str>) -> Option<&'static str> {
    if has_password(user, version, user["name"].as_str().unwrap_or_default()) {
        return Some("the password is the username");
    }
    let is_default = DEFAULTS.iter().any(|guess| has_password(user, version, guess));
    is_default.then_some("the password is a well-known default")
}

/// Returns any problem that would break the login or the import, or keep mqctl from checking the
/// password.
pub(crate) fn fault(user: &Value, version: Option<&str>) -> Option<HashFault> {
    if user["password"].as_str().is_some_and(|password| !password.is_empty()) {
        return None;
    }

    let Some(hash) = user["password_hash"].as_str().filter(|hash| !hash.is_empty()) else {
        return Some(HashFault::Missing);
    };
    let Some(bytes) = decoded(hash) else { return Some(HashFault::NotBase64) };
    let Some(algorithm) = Algorithm::detect(user, version) else {
        return Some(HashFault::Algorithm);
    };

    let expected = algorithm.length() + SALT;
    if bytes.len() != expected {
        return Some(HashFault::Length { expected, found: bytes.len() });
    }
    (algorithm == Algorithm::Md5).then_some(HashFault::Md5)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Algorithm {
    Sha256,
    Sha512,
    Md5,
}

impl Algorithm {
    /// Returns the algorithm that `rabbit_auth_backend_internal:hashing_algorithm` chooses. The
    /// default depends on the version that wrote the file.
    fn detect(user: &Value, version: Option<&str>) -> Option<Self> {
        let defaults_to_md5 = version
            .is_some_and(|version| MD5_SERIES.iter().any(|series| version.starts_with(series)));
        match user["hashing_algorithm"].as_str() {
            Some("rabbit_password_hashing_sha256") => Some(Self::Sha256),
            Some("rabbit_password_hashing_sha512") => Some(Self::Sha512),
            Some("rabbit_password_hashing_md5") => Some(Self::Md5),
            Some(_) => None,
            None if defaults_to_md5 => Some(Self::Md5),
            None => Some(Self::Sha256),
        }
    }

    fn length(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
            Self::Md5 => 16,
        }
    }

    fn matches(self, salt: &[u8], hash: &[u8], password: &str) -> bool {
        match self {
            Self::Sha256 => {
                Sha256::new().chain_update(salt).chain_update(password).finalize()[..] == *hash
            }
            Self::Sha512 => {
                Sha512::new().chain_update(salt).chain_update(password).finalize()[..] == *hash
            }
            Self::Md5 => false,
        }
    }
}

/// Decodes a hash. Like Erlang, this skips whitespace in base64.
fn decoded(hash: &str) -> Option<Vec<u8>> {
    STANDARD.decode(hash.split_ascii_whitespace().collect::<String>()).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn recognizes_default_passwords_by_their_hashes() {
        // printf '\1\2\3\4guest' | sha256sum
        let guest = "AQIDBEMMOXwY6PKx/JKP9PAqfsb4ozuD0Ta3pxxa9gEYBMmD";
        let hashed = |name: &str| json!({"name": name, "password_hash": guest});
        assert_eq!(known(&hashed("guest"), None), Some("the password is the username"));
        assert_eq!(known(&hashed("shop"), None), Some("the password is a well-known default"));
        assert_eq!(
            known(&json!({"name": "shop", "password": "Shop"}), None),
            Some("the password is the username")
        );
        for user in [
            json!({"name": "shop", "password": "Zq8-long"}),
            json!({"name": "a", "password_hash": "AQ=="}),
        ] {
            assert_eq!(known(&user, None), None);
        }
    }

    #[test]
    fn rejects_hashes_of_another_algorithm() {
        let detect =
            |hash: &str| fault(&json!({"name": "a", "password_hash": hash}), Some("3.12.14"));
        assert_eq!(detect(""), Some(HashFault::Missing));
        assert_eq!(detect("not base64"), Some(HashFault::NotBase64));
        assert_eq!(detect("bm90IGEgaGFzaA=="), Some(HashFault::Length { expected: 36, found: 10 }));
        assert_eq!(detect("AQIDBEMMOXwY6PKx/JKP9PAqfsb4ozuD0Ta3pxxa9gEYBMmD"), None);
    }
}
