//! Secrets in the values of a chart. The profile has a reference in their place, such as
//! `(mqctl-secret ldap.bindpw)`, and mqctl replaces it when it starts Helm.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::LazyLock;

use anyhow::Result;
use regex::Regex;
use zeroize::Zeroizing;

use super::{MIN_SECRET_LENGTH, SecretKind, SecretStore, without_quotes};
use crate::error::{ErrorKind, Failure};
use crate::system::pattern::pattern;

/// A name has only the characters that the key of a Kubernetes Secret may have.
pub(super) static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\(mqctl-secret ([a-zA-Z0-9._-]+)\)"));

/// Returns the text that stands for the secret of this name. `password` and `erlangCookie` are
/// those of the release.
pub(crate) fn reference(name: &str) -> String {
    format!("(mqctl-secret {name})")
}

pub(crate) fn is_reference(text: &str) -> bool {
    REFERENCE.find(text).is_some_and(|reference| reference.len() == text.len())
}

/// Returns the names that a text refers to.
pub(crate) fn names_in(text: &str) -> BTreeSet<String> {
    REFERENCE.captures_iter(text).map(|captures| captures[1].to_owned()).collect()
}

pub(crate) fn credential_named(name: &str) -> Option<SecretKind> {
    SecretKind::BOTH.into_iter().find(|kind| kind.key() == name)
}

/// The secret values of a release by name. A value may itself refer to the password or the cookie,
/// so that it follows their rotation.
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

    /// Stores a text under a free name that resembles `label`, and returns the reference to it.
    pub(crate) fn add(&mut self, label: &str, text: &str) -> String {
        const LONGEST_STEM: usize = 200;

        let words = label.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-'));
        let mut stem = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(".");
        stem.truncate(LONGEST_STEM);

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

    /// Returns the names that both have, with different texts.
    pub(crate) fn conflicts_with(&self, others: &Self) -> Vec<&str> {
        self.reveal_all()
            .filter(|&(name, text)| others.reveal(name).is_some_and(|other| other != text))
            .map(|(name, _)| name)
            .collect()
    }

    pub(crate) fn contains_all(&self, others: &Self) -> bool {
        others.0.iter().all(|(name, text)| self.0.get(name) == Some(text))
    }

    /// Replaces the values in a text with their references.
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

            // Charts indent a value of several lines, and a difference shows single lines.
            let lines = value.lines().flat_map(|line| REFERENCE.split(line)).map(str::trim);
            for line in lines.filter(|line| line.len() >= MIN_SECRET_LENGTH) {
                text = text.replace(line, &reference);
            }
        }
        text
    }
}

impl SecretStore {
    /// Replaces the references inside the strings of a JSON text.
    ///
    /// # Errors
    /// A reference names a secret that the store lacks.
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
