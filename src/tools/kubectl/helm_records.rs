//! Kubectl commands for Helm's release records and for the APIs that a server serves.

use std::sync::Arc;

use serde::Deserialize;

use super::call;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::tools::helm::record::SecretManifest;
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart};
use crate::tools::target::Target;

/// Reads all records of a release, with their contents.
pub fn list(target: &Target) -> CommandSpec {
    let selector = format!("owner=helm,name={}", target.release);
    call(target, &["get", "secrets", "--selector", &selector, "--output", "json"])
}

/// Replaces a record. Fails if the record has changed since mqctl read it.
pub fn replace(target: &Target, record: SecretManifest) -> CommandSpec {
    call(target, &["replace", "--filename", "-", "--output", "name"])
        .with_stdin(vec![StdinPart::Source(Arc::new(record))])
}

/// Lists the kinds that the API server serves in one group version, such as `policy/v1beta1`.
pub fn resources(target: &Target, api: &str) -> CommandSpec {
    let path = if api.contains('/') { format!("/apis/{api}") } else { format!("/api/{api}") };
    super::get_raw(target, &path)
}

#[derive(Deserialize)]
struct ApiResourceList {
    resources: Option<Vec<ApiResource>>,
}

#[derive(Deserialize)]
struct ApiResource {
    kind: String,
}

/// Returns the kinds in the output of `resources`. The list is empty if the server does not serve the group version.
///
/// # Errors
/// The command failed for any other reason, or its output is damaged.
pub fn read_resources(reply: &CommandOutput) -> Result<Vec<String>, Failure> {
    if reply.success() {
        let list: ApiResourceList = serde_json::from_str(&reply.stdout).map_err(|_| {
            Failure::new(ExitCode::Unreachable, "`kubectl get --raw`: the answer is incomplete or damaged")
        })?;
        return Ok(list.resources.into_iter().flatten().map(|resource| resource.kind).collect());
    }
    if reply.stderr.contains("(NotFound)") {
        return Ok(Vec::new());
    }
    Err(super::from_output("kubectl get --raw", reply))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    #[test]
    fn an_unserved_api_version_has_no_kinds() {
        let listed = r#"{"kind":"APIResourceList","resources":[{"name":"cronjobs","kind":"CronJob"}]}"#;
        assert_eq!(read_resources(&reply(0, listed, "")).unwrap(), ["CronJob"]);
        assert!(read_resources(&reply(0, &listed[..40], "")).is_err(), "a truncated answer proves nothing");
        let gone = "Error from server (NotFound): the server could not find the requested resource";
        assert!(read_resources(&reply(1, "", gone)).unwrap().is_empty());
        assert!(read_resources(&reply(1, "", "Unable to connect to the server: EOF")).is_err());
    }
}
