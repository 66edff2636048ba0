//! What a broker actually runs with, whichever files, variables or image it came from.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde::Deserialize;
use serde_json::json;

use super::broker::{Call, Function};
use super::service_level::ServiceLevel;
use crate::system::process::StdinPart;
use crate::system::secret::Secret;

/// Only answers to the same call can be compared. Each call has its own salt, so that a recorded
/// answer is no help in guessing a password.
pub(crate) fn read() -> Result<Call<EffectiveSetup>> {
    let salt = StdinPart::hidden("salt", json!(Secret::generate()?.reveal()).to_string());
    Ok(Function::ReadEffectiveSetup.without_input().hiding("salt", salt))
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EffectiveSetup {
    pub(crate) service: ServiceLevel,
    /// The major version.
    pub(crate) erlang: u32,
    pub(crate) supported_flags: BTreeSet<String>,
    pub(crate) enabled_flags: BTreeSet<String>,
    /// Includes those that only run as a dependency.
    pub(crate) plugins: BTreeMap<String, PluginUse>,
    /// Whether a user named `guest` exists.
    pub(crate) has_guest: bool,
    /// By Erlang application.
    pub(crate) settings: BTreeMap<String, Environment>,
}

/// An application's settings, with keys such as `ssl_options.verify`.
pub(crate) type Environment = BTreeMap<String, SettingValue>;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum SettingValue {
    /// An Erlang term that consists of numbers and atoms.
    Plain(String),
    /// Stands in for anything that could be a secret.
    Digest(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum PluginUse {
    /// Exchanges, shovels or other stored objects need it.
    Objects,
    Unused,
    /// Clients may need it, even if none is connected now.
    Unknown,
}
