//! Reads the versions of kubectl and of the cluster.

use serde::Deserialize;

use super::call;
use crate::tools::process::{CommandSpec, Program};
use crate::tools::target::Target;

pub fn version() -> CommandSpec {
    CommandSpec::new(Program::Kubectl, ["version", "--client", "--output", "json"])
}

/// Reads the versions of kubectl and, if the API server answers, of the cluster.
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
