//! A rendering of the chart that is safe to quote in a plan.
//!
//! To find out what will change, Helm must render the chart with the real secrets, and some charts
//! also look up their Secret. But a template or value can encode a secret in ways that defeat
//! masking, and put it in a field, a name or an error. So mqctl renders the chart again without
//! secrets, and prints only what appears in both renderings.

use anyhow::Result;

use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::kube::objects::manifest::Manifest;
use crate::kube::tools::Tools;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::system::yaml;

/// The manifest rendered without secrets, or Helm's error.
pub(super) struct PublicRendering(Result<String>);

impl PublicRendering {
    /// Repeats a dry run without secrets. Returns `None` if it had none. `has_looked_up` says whether
    /// the chart could read the cluster.
    pub(super) fn fetch(
        tools: &Tools,
        dry_run: &CommandSpec,
        has_looked_up: bool,
    ) -> Result<Option<Self>> {
        let public = helm::with_placeholders(dry_run);
        let manifest = if has_looked_up {
            let reply = tools.run(&helm::as_template(public))?;
            helm::read_template(&reply).map(str::to_owned).map_err(Into::into)
        } else if public != *dry_run {
            helm::read_rendered(&tools.run(&public)?)
        } else {
            return Ok(None);
        };
        Ok(Some(Self(manifest)))
    }

    /// Empty if the chart doesn't render without secrets.
    pub(super) fn into_manifest(self) -> String {
        self.0.unwrap_or_default()
    }

    /// The error to report when the dry run with secrets fails.
    pub(super) fn explain(self, failed: &CommandOutput) -> anyhow::Error {
        if let Some(failure) = helm::failure_without_chart_text(failed) {
            return failure.into();
        }
        self.0.err().unwrap_or_else(|| withheld("Helm could not render the chart").into())
    }
}

/// Refuses an object that's only malformed with the real secrets, because the reason would quote
/// its name. The reason for invalid YAML is just a line number.
pub(super) fn require_same_shape(real: &str, public: &str) -> Result<(), Failure> {
    let is_malformed = Manifest::parse(real).is_err() && yaml::stream::parse(real).is_ok();
    if is_malformed && Manifest::parse(public).is_ok() {
        return Err(withheld("the chart renders a malformed object"));
    }
    Ok(())
}

/// The error for a problem that only appears with the real secrets.
pub(super) fn withheld(problem: &str) -> Failure {
    let message =
        format!("{problem} with the real secrets; details are hidden to avoid revealing them");
    Failure::before_changes(ErrorKind::InvalidProfile, message)
        .hint("check the secret values for characters that the chart doesn't quote")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn never_names_an_object_that_is_only_malformed_with_secrets() {
        let real = "kind: Service\nmetadata: {name: canary, labels: [a]}";
        let refusal = require_same_shape(real, "kind: Service").unwrap_err();
        assert!(!refusal.to_string().contains("canary"), "{refusal}");

        assert!(require_same_shape(real, real).is_ok());
        assert!(require_same_shape("a: b: c", "kind: Service").is_ok());
    }
}
