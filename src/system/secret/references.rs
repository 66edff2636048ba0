//! Secrets in chart values. The profile holds a reference such as `(mqctl-secret ldap.bindpw)`,
//! which mqctl resolves when it runs Helm.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::LazyLock;

use anyhow::Result;
use regex::Regex;
use zeroize::Zeroizing;

use super::{MIN_SECRET_LENGTH, SecretKind, SecretStore, without_quotes};
use crate::error::{ErrorKind, Failure};
use crate::system::pattern::pattern;

/// Names are limited to the characters allowed in Kubernetes Secret keys.
pub(super) static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\(mqctl-secret ([a-zA-Z0-9._-]+)\)"));

/// Returns the reference to the named secret. `password` and `erlangCookie` refer to the release's
/// own credentials.
pub(crate) fn reference(name: &str) -> String {
    format!("(mqctl-secret {name})")
}

pub(crate) fn is_reference(text: &str) -> bool {
    REFERENCE.find(text).is_some_and(|reference| reference.len() == text.len())
}

/// Returns the names referenced in `text`.
pub(crate) fn names_in(text: &str) -> BTreeSet<String> {
    REFERENCE.captures_iter(text).map(|captures| captures[1].to_owned()).collect()
}

pub(crate) fn credential_named(name: &str) -> Option<SecretKind> {
    SecretKind::BOTH.into_iter().find(|kind| kind.key() == name)
}

/// A release's secret values, by name. A value can itself reference the password or cookie, so it
/// stays current when they're rotated.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretValues(BTreeMap<String, Zeroizing<String>>);

impl fmt::Debug for SecretValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl SecretValues {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn reveal(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|text| text.as_str())
    }

    pub(crate) fn reveal_all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, text)| (name.as_str(), text.as_str()))
    }

    pub(crate) fn insert(&mut self, name: &str, text: &str) {
        self.0.insert(name.to_owned(), Zeroizing::new(text.to_owned()));
    }

    /// Stores `text` under an unused name derived from `label`, and returns a reference to it.
    pub(crate) fn add(&mut self, label: &str, text: &str) -> String {
        const MAX_STEM_LEN: usize = 200;

        let words = label.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-'));
        let mut stem = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(".");
        stem.truncate(MAX_STEM_LEN);

        let mut name = stem.clone();
        let mut number = 1;
        while name.is_empty() || self.0.contains_key(&name) || credential_named(&name).is_some() {
            number += 1;
            name = format!("{stem}-{number}");
        }

        self.insert(&name, text);
        reference(&name)
    }

    pub(crate) fn add_missing(&mut self, others: &Self) {
        for (name, text) in &others.0 {
            self.0.entry(name.clone()).or_insert_with(|| text.clone());
        }
    }

    /// Returns the names that appear in both with different values.
    pub(crate) fn conflicts_with(&self, others: &Self) -> Vec<&str> {
        self.reveal_all()
            .filter(|&(name, text)| others.reveal(name).is_some_and(|other| other != text))
            .map(|(name, _)| name)
            .collect()
    }

    pub(crate) fn contains_all(&self, others: &Self) -> bool {
        others.0.iter().all(|(name, text)| self.0.get(name) == Some(text))
    }

    /// Replaces the values in `text` with their references.
    pub(super) fn redact(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (name, value) in self.reveal_all() {
            // A short value may be a common word.
            let value = value.trim();
            if value.len() < MIN_SECRET_LENGTH {
                continue;
            }

            let reference = reference(name);
            let json = Zeroizing::new(serde_json::Value::from(value).to_string());
            text = text.replace(value, &reference).replace(without_quotes(&json), &reference);

            // Charts indent multiline values and diffs show individual lines, so redact line by
            // line too.
            let lines = value.lines().flat_map(|line| REFERENCE.split(line)).map(str::trim);
            for line in lines.filter(|line| line.len() >= MIN_SECRET_LENGTH) {
                text = text.replace(line, &reference);
            }
        }
        text
    }
}

impl SecretStore {
    /// Resolves the references in a JSON document's strings.
    ///
    /// # Errors
    /// A referenced secret isn't in the store.
    pub(crate) fn fill_json(&self, json: &str) -> Result<Zeroizing<String>> {
        replace_references(json, |name| {
            let text = match self.values.reveal(name) {
                Some(value) => replace_references(value, |inner| self.credential(inner))?,
                None => self.credential(name)?,
            };
            let quoted = Zeroizing::new(serde_json::to_string(text.as_str())?);
            Ok(Zeroizing::new(without_quotes(&quoted).to_owned()))
        })
    }

    fn credential(&self, name: &str) -> Result<Zeroizing<String>> {
        let Some(kind) = credential_named(name) else {
            let message = format!(
                "the secret value `{name}` was not found in the secrets file or in the cluster"
            );
            return Err(Failure::new(ErrorKind::InvalidProfile, message).into());
        };
        Ok(Zeroizing::new(self.resolve(kind)?.reveal().to_owned()))
    }
}

fn replace_references(
    text: &str,
    resolve: impl Fn(&str) -> Result<Zeroizing<String>>,
) -> Result<Zeroizing<String>> {
    let mut filled = Zeroizing::new(String::new());
    let mut names = REFERENCE.captures_iter(text);
    for between in REFERENCE.split(text) {
        filled.push_str(between);
        if let Some(captures) = names.next() {
            filled.push_str(&resolve(&captures[1])?);
        }
    }
    Ok(filled)
}
