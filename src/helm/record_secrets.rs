//! The kubectl commands for reading Helm release records and discovering APIs.

use serde::Deserialize;

use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl::{self, call};
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec};

/// Reads all of a release's records, including their contents.
pub fn list(target: &Target) -> CommandSpec {
    let selector = format!("owner=helm,name={}", target.release);
    call(target, &["get", "secrets", "--selector", &selector, "--output", "json"])
}

/// Lists the kinds that the API server serves in one group version, such as `policy/v1beta1`.
pub fn resources(target: &Target, api: &str) -> CommandSpec {
    let path = if api.contains('/') { format!("/apis/{api}") } else { format!("/api/{api}") };
    kubectl::get_raw(target, &path)
}

#[derive(Deserialize)]
struct ApiResourceList {
    resources: Option<Vec<ApiResource>>,
}

#[derive(Deserialize)]
struct ApiResource {
    kind: String,
}

/// Returns the kinds in the output of `resources`. The list is empty if the server does not serve
/// the group version.
///
/// # Errors
/// The command failed for any other reason, or its output is malformed.
pub fn read_resources(reply: &CommandOutput) -> Result<Vec<String>, Failure> {
    if !reply.success() {
        if reply.stderr.contains("(NotFound)") {
            return Ok(Vec::new());
        }
        return Err(kubectl::from_output("kubectl get --raw", reply));
    }

    let Ok(list) = serde_json::from_str::<ApiResourceList>(&reply.stdout) else {
        let text = "`kubectl get --raw`: the response is truncated or malformed";
        return Err(Failure::new(ErrorKind::Unreachable, text));
    };
    Ok(list.resources.into_iter().flatten().map(|resource| resource.kind).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn an_unserved_api_version_has_no_kinds() {
        let listed =
            r#"{"kind":"APIResourceList","resources":[{"name":"cronjobs","kind":"CronJob"}]}"#;
        assert_eq!(read_resources(&reply(0, listed, "")).unwrap(), ["CronJob"]);
        assert!(
            read_resources(&reply(0, &listed[..40], "")).is_err(),
            "a truncated response proves nothing"
        );

        let gone = "Error from server (NotFound): the server could not find the requested resource";
        assert!(read_resources(&reply(1, "", gone)).unwrap().is_empty());
        assert!(read_resources(&reply(1, "", "Unable to connect to the server: EOF")).is_err());
    }
}
