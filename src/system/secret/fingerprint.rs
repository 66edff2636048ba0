//! Fingerprints show whether two secrets are equal, without revealing them.

use super::SecretKind;
use crate::system::digest;

const DIGITS: usize = 12;

/// The first 12 hex digits of a secret's SHA-256 hash.
#[derive(Clone, Debug)]
pub struct Fingerprint {
    digits: String,
    /// True for a short secret. Its fingerprint can be compared, but is not printed.
    is_hidden: bool,
}

impl PartialEq for Fingerprint {
    fn eq(&self, other: &Self) -> bool {
        self.digits == other.digits
    }
}

impl Eq for Fingerprint {}

impl Fingerprint {
    pub(super) fn new(secret: &str, is_hidden: bool) -> Self {
        Self { digits: digest::sha256_prefix([secret.as_bytes()], DIGITS), is_hidden }
    }

    /// Returns the form for tables, such as `3f9c…a1`.
    pub fn short(&self) -> String {
        if self.is_hidden {
            "too short".to_owned()
        } else {
            format!("{}…{}", &self.digits[..4], &self.digits[10..])
        }
    }

    /// Returns the form for JSON, such as `sha256:3f9c0d5e22a1`, or `hidden` for a short secret.
    pub fn long(&self) -> String {
        if self.is_hidden { "hidden".to_owned() } else { format!("sha256:{}", self.digits) }
    }

    /// Like [`Self::long`], but only for a cookie. People choose and reuse passwords, so a hash in
    /// a CI log would let anyone guess them offline.
    pub(crate) fn long_for(&self, kind: SecretKind) -> String {
        if kind == SecretKind::ErlangCookie { self.long() } else { "hidden".to_owned() }
    }

    /// Returns the digits, even for a short secret. They may be stored in a Secret, but must never
    /// be printed.
    pub(crate) fn digits(&self) -> &str {
        &self.digits
    }

    /// Compares with a fingerprint formatted by [`Self::long`]. Works even if this one is hidden.
    pub fn is(&self, long: &str) -> bool {
        long.strip_prefix("sha256:") == Some(&self.digits)
    }

    /// Creates a fingerprint from the hexadecimal SHA-256 hash that a broker reports.
    pub fn from_hex(digest: &str) -> Option<Self> {
        let digits = digest.get(..DIGITS)?;
        if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        Some(Self { digits: digits.to_ascii_lowercase(), is_hidden: false })
    }
}
