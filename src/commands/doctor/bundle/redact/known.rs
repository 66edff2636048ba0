//! The secrets that were found, and their masks. A mask is a number, because a hash would confirm a
//! guessed secret.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use serde_json::Value;

use super::LONG;
use crate::system::digest;
use crate::system::secret::detector::names_secret;

/// The number of bytes by which a form is looked up. A shorter secret is masked only in its own
/// place.
const START: usize = 4;
/// The number of hexadecimal digits in a SHA-256 hash.
const HASH: usize = 64;

pub(super) struct KnownSecrets {
    public_names: String,
    /// The number in the mask of each secret, by the hash of the secret.
    numbers: HashMap<String, usize>,
    /// The forms of all secrets with their masks, by their first bytes. The longest form is first.
    forms: HashMap<Vec<u8>, Vec<(String, String)>>,
}

impl KnownSecrets {
    pub(super) fn new(public_names: String) -> Self {
        Self { public_names, numbers: HashMap::new(), forms: HashMap::new() }
    }

    pub(super) fn mask(&mut self, secret: &str) -> String {
        self.mask_by_hash(hash(secret))
    }

    fn mask_by_hash(&mut self, hash: String) -> String {
        let next = self.numbers.len() + 1;
        format!("${{MASKED_{}}}", self.numbers.entry(hash).or_insert(next))
    }

    /// Makes `replace` find this secret, unless it is a word such as `rabbitmq` or `password`. The
    /// masks in place of such a word would give it away, and would hide the keys by which other
    /// secrets are found.
    pub(super) fn add(&mut self, secret: &str) {
        let is_key = secret.len() <= "credentials".len()
            && secret.chars().all(char::is_alphabetic)
            && names_secret(secret);
        if is_key || self.contains(secret) || self.public_names.contains(secret) {
            return;
        }

        let mask = self.mask(secret);
        for form in forms(secret).into_iter().filter(|form| form.len() >= START) {
            let same_start = self.forms.entry(form.as_bytes()[..START].to_vec()).or_default();
            let position = same_start.partition_point(|(other, _)| other.len() > form.len());
            same_start.insert(position, (form, mask.clone()));
        }
    }

    pub(super) fn contains(&self, text: &str) -> bool {
        self.at_start(text, false).is_some_and(|(form, _)| form == text)
    }

    /// Replaces each form of a secret with its mask. A hash becomes the hash of a mask, because the
    /// doctor compares the hashes that the brokers report with the Erlang cookie in the Secret.
    pub(super) fn replace(&mut self, text: &str) -> String {
        let mut masked = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            let is_in_word = masked.ends_with(|c: char| c.is_ascii_alphanumeric());
            let length = if let Some((form, mask)) = self.at_start(rest, is_in_word) {
                masked += mask;
                form.len()
            } else if !is_in_word && starts_with_hash(rest) && !masked.ends_with("sha256:") {
                masked += &hash(&self.mask_by_hash(rest[..HASH].to_ascii_lowercase()));
                HASH
            } else {
                masked.push(next);
                next.len_utf8()
            };
            rest = &rest[length..];
        }
        masked
    }

    /// Returns the form that the text begins with, and its mask. A short form counts only as a
    /// whole word.
    fn at_start(&self, text: &str, is_in_word: bool) -> Option<&(String, String)> {
        let candidates = self.forms.get(text.as_bytes().get(..START)?)?;
        candidates.iter().find(|(form, _)| {
            let Some(rest) = text.strip_prefix(form.as_str()) else { return false };
            let is_word = !is_in_word && !rest.starts_with(|c: char| c.is_ascii_alphanumeric());
            form.len() >= LONG || is_word
        })
    }
}

fn hash(text: &str) -> String {
    digest::sha256_prefix([text.as_bytes()], HASH)
}

fn starts_with_hash(text: &str) -> bool {
    text.bytes().take(HASH + 1).take_while(u8::is_ascii_hexdigit).count() == HASH
}

/// Returns the secret as it is, in JSON, in a URL, in hexadecimal digits and in base64.
fn forms(secret: &str) -> Vec<String> {
    let json = Value::from(secret).to_string();
    let base64 = STANDARD.encode(secret);
    let mut forms = vec![
        secret.to_owned(),
        json[1..json.len() - 1].to_owned(),
        percent_encoded(secret),
        hex::encode(secret),
        hex::encode_upper(secret),
    ];

    for inside in [secret, &base64].into_iter().flat_map(inside_base64) {
        let url_safe = inside.replace('+', "-").replace('/', "_");
        forms.extend([url_safe, inside]);
    }
    forms.push(base64);

    forms.sort();
    forms.dedup();
    forms
}

fn percent_encoded(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded += &format!("%{byte:02X}");
        }
    }
    encoded
}

/// Returns how a text appears inside the base64 of a longer text. That depends on its position
/// among three bytes.
fn inside_base64(text: &str) -> impl Iterator<Item = String> {
    (0..3_usize).map(move |before| {
        let encoded = STANDARD_NO_PAD.encode(" ".repeat(before) + text);
        // A character has six bits. Those that also encode a neighbour are left out.
        let start = (before * 8).div_ceil(6);
        let end = (before + text.len()) * 8 / 6;
        encoded.get(start..end).unwrap_or_default().to_owned()
    })
}
