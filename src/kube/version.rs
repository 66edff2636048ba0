//! Reads the kubectl and cluster versions.

use serde::Deserialize;

use super::kubectl::command::call;
use super::target::Target;
use crate::system::process::{CommandSpec, Program};

pub fn version() -> CommandSpec {
    CommandSpec::new(Program::Kubectl, ["version", "--client", "--output", "json"])
}

/// Reads the kubectl version, and the cluster version if the API server responds.
pub fn versions(target: &Target) -> CommandSpec {
    call(target, &["version", "--output", "json"])
}

/// The output of `version` and `versions`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Versions {
    pub client_version: Option<VersionInfo>,
    pub server_version: Option<VersionInfo>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VersionInfo {
    pub git_version: String,
}
