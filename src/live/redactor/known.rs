//! The secrets found so far, and their masks. Masks are numbered rather than hashed, because a hash
//! would let an attacker confirm a guess.

use std::collections::HashMap;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use regex::{Captures, Regex};
use serde_json::Value;

use crate::rabbitmq::uri::percent_encode;
use crate::system::digest;
use crate::system::pattern::pattern;
use crate::system::secret::detector::is_secret_name;

/// Values at least this long are masked wherever they appear. Shorter ones may be part of a word.
pub(crate) const MIN_SEARCH_LENGTH: usize = 8;
/// Encoded forms are indexed by a prefix of this many bytes. A shorter secret is masked only where
/// it was found.
const PREFIX_LENGTH: usize = 4;
/// The number of hexadecimal digits in a SHA-256 hash.
const HASH_LENGTH: usize = 64;

#[derive(Default)]
pub(crate) struct KnownSecrets {
    public_names: String,
    /// Maps each secret's hash to the number in its mask.
    numbers: HashMap<String, usize>,
    /// Every encoded form of every secret, with its mask. Indexed by prefix, longest form first.
    forms: HashMap<Vec<u8>, Vec<(String, String)>>,
}

impl KnownSecrets {
    pub(crate) fn new(public_names: String) -> Self {
        Self { public_names, numbers: HashMap::new(), forms: HashMap::new() }
    }

    pub(crate) fn mask(&mut self, secret: &str) -> String {
        self.mask_by_hash(hash(secret))
    }

    fn mask_by_hash(&mut self, hash: String) -> String {
        let next = self.numbers.len() + 1;
        format!("${{MASKED_{}}}", self.numbers.entry(hash).or_insert(next))
    }

    /// Registers a secret for `replace`, unless it's a word such as `rabbitmq` or `password`.
    /// Masking such a word everywhere would give it away, and would hide the keys that identify
    /// other secrets.
    pub(crate) fn add(&mut self, secret: &str) {
        let is_key = secret.len() <= "credentials".len()
            && secret.chars().all(char::is_alphabetic)
            && is_secret_name(secret);
        if is_key || self.contains(secret) || self.public_names.contains(secret) {
            return;
        }

        let mask = self.mask(secret);
        for form in forms(secret).into_iter().filter(|form| form.len() >= PREFIX_LENGTH) {
            let same_start =
                self.forms.entry(form.as_bytes()[..PREFIX_LENGTH].to_vec()).or_default();
            let position = same_start.partition_point(|(other, _)| other.len() > form.len());
            same_start.insert(position, (form, mask.clone()));
        }
    }

    pub(crate) fn contains(&self, text: &str) -> bool {
        self.at_start(text, false).is_some_and(|(form, _)| form == text)
    }

    /// Replaces every form of a secret with its numbered mask, or with `plain_mask` if there is one.
    pub(crate) fn replace(&self, text: &str, plain_mask: Option<&str>) -> String {
        let mut masked = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            let is_in_word = masked.ends_with(|c: char| c.is_ascii_alphanumeric());
            let length = if let Some((form, mask)) = self.at_start(rest, is_in_word) {
                masked += plain_mask.unwrap_or(mask);
                form.len()
            } else {
                masked.push(next);
                next.len_utf8()
            };
            rest = &rest[length..];
        }
        masked
    }

    /// Replaces each hash with the hash of a mask, so a reader can still compare the brokers' cookie
    /// hashes with the Erlang cookie in the Secret. Image digests are left alone.
    pub(crate) fn replace_hashes(&mut self, text: &str) -> String {
        static HEX_WORD: LazyLock<Regex> = LazyLock::new(|| {
            pattern("(?<before>sha256:|^|[^0-9A-Za-z])(?<digits>[0-9A-Fa-f]{64,})")
        });

        let replace = |found: &Captures<'_>| {
            if &found["before"] == "sha256:" || found["digits"].len() != HASH_LENGTH {
                return found[0].to_owned();
            }
            let mask = self.mask_by_hash(found["digits"].to_ascii_lowercase());
            format!("{}{}", &found["before"], hash(&mask))
        };
        HEX_WORD.replace_all(text, replace).into_owned()
    }

    /// Returns the form that `text` starts with, and its mask. Short forms only match whole words.
    fn at_start(&self, text: &str, is_in_word: bool) -> Option<&(String, String)> {
        let candidates = self.forms.get(text.as_bytes().get(..PREFIX_LENGTH)?)?;
        candidates.iter().find(|(form, _)| {
            let Some(rest) = text.strip_prefix(form.as_str()) else { return false };
            let is_word = !is_in_word && !rest.starts_with(|c: char| c.is_ascii_alphanumeric());
            form.len() >= MIN_SEARCH_LENGTH || is_word
        })
    }
}

fn hash(text: &str) -> String {
    digest::sha256_prefix([text.as_bytes()], HASH_LENGTH)
}

/// Returns the secret in plain, JSON-escaped, percent-encoded, hex and base64 form.
fn forms(secret: &str) -> Vec<String> {
    let json = Value::from(secret).to_string();
    let base64 = STANDARD.encode(secret);
    let mut forms = vec![
        secret.to_owned(),
        json[1..json.len() - 1].to_owned(),
        percent_encode(secret).to_string(),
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

/// Returns the three ways `text` can appear inside a longer base64 string, one for each byte
/// alignment.
fn inside_base64(text: &str) -> impl Iterator<Item = String> {
    (0..3_usize).map(move |before| {
        let encoded = STANDARD_NO_PAD.encode(" ".repeat(before) + text);
        // Each character encodes six bits. Drop the ones that also encode a neighboring byte.
        let start = (before * 8).div_ceil(6);
        let end = (before + text.len()) * 8 / 6;
        encoded.get(start..end).unwrap_or_default().to_owned()
    })
}
