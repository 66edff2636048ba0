//! Reads what Helm prints, and words its failures.

use std::sync::LazyLock;

use anyhow::Result;
use regex::Regex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::commands::SUPPORTED;
use super::release::{HelmRelease, Revision};
use super::stderr::HelmError;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure, error_code_of};
use crate::kube::kubectl;
use crate::system::pattern::pattern;
use crate::system::process::CommandOutput;
use crate::text::{Command, text};

/// The output of a command that takes a chart. Helm 4.2.1 to 4.2.4 put their notes about pulling
/// from an OCI registry in front of it, where they would pass for YAML.
///
/// Source: helm, pkg/registry/client.go (`Pull`).
pub(crate) fn printed(reply: &CommandOutput) -> &str {
    static NOTES: LazyLock<Regex> = LazyLock::new(|| {
        pattern(concat!(
            r"\A(Pulled: \S+\n(Digest: \S+\n)?",
            r"(\S+ contains an underscore\.\n(?s:.*?)from a registry\.\n)?)+",
        ))
    });
    &reply.stdout[NOTES.find(&reply.stdout).map_or(0, |notes| notes.end())..]
}

/// Returns the release, or `None` if it does not exist.
///
/// # Errors
/// `helm` is Helm 2, the cluster is unreachable, a permission is missing, or the output is not
/// JSON.
pub fn read_list(reply: &CommandOutput) -> Result<Option<HelmRelease>> {
    Ok(read_list_of_all(reply)?.into_iter().next())
}

/// Returns all releases in the output of `list_all`.
///
/// # Errors
/// Same as `read_list`.
pub fn read_list_of_all(reply: &CommandOutput) -> Result<Vec<HelmRelease>> {
    if HelmError::of(reply) == Some(HelmError::NoFilterFlag) {
        let text = "`helm` is Helm 2, but mqctl requires Helm 3.13 or later";
        let convert = Command::new(["helm", "2to3", "convert", "RELEASE"]);
        let hint = text!["install Helm 3 or 4, then convert the release: ", convert];
        return Err(Failure::new(ErrorKind::Unreachable, text).hint(hint).into());
    }
    parse_json("helm list", reply)
}

/// Parses a command's JSON output. Parse errors never quote the output, which may contain secrets.
pub(crate) fn parse_json<T: DeserializeOwned>(command: &str, reply: &CommandOutput) -> Result<T> {
    if !reply.success() {
        return Err(kubectl::from_output(command, reply).into());
    }
    Ok(serde_json::from_str(&reply.stdout).map_err(|_| invalid_json(command))?)
}

pub(super) fn invalid_json(command: &str) -> Failure {
    Failure::new(ErrorKind::Failed, format!("`{command}` returned invalid JSON"))
}

/// Returns the revisions, oldest first.
///
/// # Errors
/// Helm fails, or its output is not JSON.
pub fn read_history(reply: &CommandOutput) -> Result<Vec<Revision>> {
    parse_json("helm history", reply)
}

/// Returns the values in the output of `values`. `null` means that there are none.
///
/// # Errors
/// Helm fails, or its output is not JSON.
pub fn read_values(reply: &CommandOutput) -> Result<Map<String, Value>> {
    let values: Option<Map<String, Value>> = parse_json("helm get values", reply)?;
    Ok(values.unwrap_or_default())
}

/// Returns the manifest as Helm stores it.
///
/// # Errors
/// Helm fails.
pub fn read_manifest(reply: &CommandOutput) -> Result<String> {
    if !reply.success() {
        return Err(kubectl::from_output("helm get manifest", reply).into());
    }
    Ok(printed(reply).to_owned())
}

/// Treats a missing release as an empty manifest.
///
/// # Errors
/// Helm fails for any other reason. The unread manifest could contain anything.
pub(crate) fn read_optional_manifest(reply: &CommandOutput) -> Result<String> {
    if HelmError::of(reply) == Some(HelmError::NotFound) {
        return Ok(String::new());
    }
    read_manifest(reply)
}

/// Returns the objects in the output of `template`.
///
/// # Errors
/// The chart rejects the values, or Helm fails for another reason.
pub fn read_template(reply: &CommandOutput) -> Result<&str, Failure> {
    if !reply.success() {
        return Err(chart_failure("helm template", reply));
    }
    Ok(printed(reply))
}

/// Returns the manifest in the output of `dry_run`.
///
/// # Errors
/// The chart rejects the values, or Helm fails for another reason.
pub fn read_rendered(reply: &CommandOutput) -> Result<String> {
    if !reply.success() {
        return Err(rendering_failure(reply).into());
    }

    let release = parse_release(reply).ok_or_else(|| invalid_json("helm upgrade --dry-run"))?;
    Ok(release.manifest.unwrap_or_default())
}

/// The release printed by a dry run or `helm status`.
#[derive(Deserialize)]
pub(super) struct PrintedRelease {
    pub(super) version: Option<u64>,
    pub(super) manifest: Option<String>,
    pub(super) hooks: Option<Vec<PrintedHook>>,
}

#[derive(Deserialize)]
pub(super) struct PrintedHook {
    pub(super) kind: Option<String>,
    pub(super) name: Option<String>,
    pub(super) manifest: Option<String>,
    pub(super) events: Option<Vec<String>>,
    pub(super) last_run: Option<HookRun>,
}

#[derive(Deserialize)]
pub(super) struct HookRun {
    pub(super) phase: Option<String>,
}

pub(super) fn parse_release(reply: &CommandOutput) -> Option<PrintedRelease> {
    // Helm may print notes before the JSON, such as the digest of a chart that it pulled.
    let start = reply.stdout.find('{')?;
    serde_json::from_str(&reply.stdout[start..]).ok()
}

/// Returns whether the chart failed to find its Secret. Charts that look it up, such as
/// bitnami/rabbitmq 15.0.3 and later, can't do so in a client-side dry run.
pub fn needs_server_lookup(reply: &CommandOutput) -> bool {
    HelmError::of(reply) == Some(HelmError::MissingPasswords)
}

/// Returns whether Helm refused to import existing objects that don't belong to the release.
pub fn is_about_ownership(error: &anyhow::Error) -> bool {
    error_code_of(error) == Some(ErrorCode::Ownership)
}

/// The error for a failed dry run, if mqctl can describe it without quoting the chart.
pub(crate) fn failure_without_chart_text(reply: &CommandOutput) -> Option<Failure> {
    let error = HelmError::of(reply);
    if reply.timed_out || error == Some(HelmError::MissingPasswords) {
        return Some(rendering_failure(reply));
    }

    let message = "one of the chart's objects already exists and has invalid ownership metadata";
    (error == Some(HelmError::ForeignObject))
        .then(|| Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::Ownership))
}

fn rendering_failure(reply: &CommandOutput) -> Failure {
    match HelmError::of(reply) {
        Some(HelmError::MissingPasswords) => {
            let text = "the chart could not find the password and Erlang cookie in its Secret \
                 (PASSWORDS ERROR)";
            Failure::before_changes(ErrorKind::Mismatch, text).code(ErrorCode::HelmPasswords)
        }
        Some(HelmError::UnknownKind(kind)) => {
            let text =
                format!("the cluster has no matches for kind {kind}, which the chart creates");
            let hint =
                "disable that object in `values`, or install its CRD if it's a custom resource";
            Failure::before_changes(ErrorKind::InvalidProfile, text).hint(hint)
        }
        Some(HelmError::ForeignObject) => {
            let failure = chart_failure("helm upgrade --dry-run", reply);
            Failure { unchanged: true, ..failure }.code(ErrorCode::Ownership)
        }
        _ => Failure { unchanged: true, ..chart_failure("helm upgrade --dry-run", reply) },
    }
}

/// When rendering fails with no recognized cause, assume that the chart rejected the values.
fn chart_failure(command: &str, reply: &CommandOutput) -> Failure {
    let mut failure = kubectl::from_output(command, reply);
    if failure.kind == ErrorKind::Failed {
        failure.kind = ErrorKind::InvalidProfile;
    }

    // An unsupported Helm renders for a Kubernetes version that's much older than the cluster's.
    if HelmError::of(reply) == Some(HelmError::KubernetesVersion) {
        return failure.hint(format!("if your cluster is newer than that, use Helm {SUPPORTED}"));
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn reads_a_release_from_the_list() {
        let answer = r#"[{"name":"q","namespace":"n","revision":"4",
            "updated":"2026-11-22 08:57:17.15775346 +0000 UTC","status":"deployed",
            "chart":"mqctl-rabbitmq-1.1.0","app_version":"4.3"}]"#;
        let release = read_list(&reply(0, answer, "")).unwrap().unwrap();
        assert_eq!(
            (release.revision.as_str(), release.deployed(), release.pending()),
            ("4", true, false)
        );
        assert_eq!(read_list(&reply(0, "[]", "")).unwrap(), None);
    }

    #[test]
    fn reads_missing_values_and_never_quotes_them() {
        assert_eq!(read_values(&reply(0, "null\n", "")).unwrap(), Map::new());
        let error = read_values(&reply(0, r#""canary""#, "")).unwrap_err();
        assert!(!format!("{error:#}").contains("canary"), "{error:#}");
    }

    #[test]
    fn skips_the_notes_about_a_pulled_chart() {
        let pulled = "Pulled: example.com/q:1.0.0\nDigest: sha256:0a\n";
        let explained = format!(
            "{pulled}example.com/q:1.0.0_1 contains an underscore.\n\nOCI …\n… from a registry.\n"
        );
        for notes in ["", pulled, &explained] {
            let output = reply(0, &format!("{notes}---\nPulled: twice\n"), "");
            assert_eq!(read_template(&output).unwrap(), "---\nPulled: twice\n");
        }
    }

    #[test]
    fn recognizes_a_foreign_object_by_its_code_and_not_by_its_words() {
        let words = "Error: it exists and cannot be imported: invalid ownership metadata";
        let failed = reply(1, "", words);
        assert!(is_about_ownership(&read_rendered(&failed).unwrap_err()));
        assert!(is_about_ownership(&failure_without_chart_text(&failed).unwrap().into()));
        assert!(!is_about_ownership(&anyhow::anyhow!(words)));
    }

    #[test]
    fn detects_helm_2() {
        let error = read_list(&reply(1, "", "Error: unknown flag: --filter")).unwrap_err();
        assert!(error.to_string().contains("Helm 2"), "{error}");
    }
}
