//! Secrets in the values of a chart. The profile has a reference such as `(mqctl-secret ldap.bindpw)` in their place,
//! and mqctl replaces it when it starts Helm. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::LazyLock;

use anyhow::Result;
use regex_lite::Regex;
use zeroize::Zeroizing;

use super::{SecretKind, SecretStore};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::tools::pattern::pattern;

/// A name has only the characters that the key of a Kubernetes Secret may have.
pub(super) static REFERENCE: LazyLock<Regex> = LazyLock::new(|| pattern(r"\(mqctl-secret ([a-zA-Z0-9._-]+)\)"));

/// Returns the text that stands for the secret of this name. `password` and `erlangCookie` are those of the release.
pub(crate) fn reference(name: &str) -> String {
    format!("(mqctl-secret {name})")
}

pub(crate) fn is_reference(text: &str) -> bool {
    REFERENCE.find(text).is_some_and(|found| found.len() == text.len())
}

/// Returns the names that a text refers to.
pub(crate) fn names_in(text: &str) -> BTreeSet<String> {
    REFERENCE.captures_iter(text).map(|found| found[1].to_owned()).collect()
}

pub(crate) fn credential_named(name: &str) -> Option<SecretKind> {
    SecretKind::BOTH.into_iter().find(|kind| kind.key() == name)
}

/// The secret values of a release by name. A value may itself refer to the password or the cookie, so that it follows
/// their rotation.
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

        let (mut name, mut number) = (stem.clone(), 1);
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
        let differs = |(name, text): &(&str, &str)| others.reveal(name).is_some_and(|other| other != *text);
        self.reveal_all().filter(differs).map(|(name, _)| name).collect()
    }

    pub(crate) fn contains_all(&self, others: &Self) -> bool {
        others.0.iter().all(|(name, text)| self.0.get(name) == Some(text))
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
            Ok(Zeroizing::new(quoted[1..quoted.len() - 1].to_owned()))
        })
    }

    fn credential(&self, name: &str) -> Result<Zeroizing<String>> {
        let Some(kind) = credential_named(name) else {
            let text = format!("the secret value `{name}` was not found in the secrets file or in the cluster");
            return Err(Failure::new(ExitCode::InvalidProfile, text).into());
        };
        Ok(Zeroizing::new(self.resolve(kind)?.reveal().to_owned()))
    }
}

fn replace_references(text: &str, resolve: impl Fn(&str) -> Result<Zeroizing<String>>) -> Result<Zeroizing<String>> {
    let mut filled = Zeroizing::new(String::new());
    let mut names = REFERENCE.captures_iter(text);
    for between in REFERENCE.split(text) {
        filled.push_str(between);
        if let Some(found) = names.next() {
            filled.push_str(&resolve(&found[1])?);
        }
    }
    Ok(filled)
}
