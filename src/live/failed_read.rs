//! Reads that failed. Anything that couldn't be read is treated as unknown, never as absent.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use strum::Display;

use crate::error::Failure;
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::read::Objects;
use crate::rabbitmq::unavailable::{self, Unavailable};
use crate::system::process::CommandOutput;
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

/// What mqctl tried to read. `Display` prints the command.
#[derive(Clone, Debug, PartialEq, Eq, Display)]
pub enum Read {
    #[strum(to_string = "helm list")]
    HelmList,
    #[strum(to_string = "kubectl get secrets")]
    HelmRecords,
    /// The release's objects.
    #[strum(to_string = "kubectl get")]
    Objects,
    /// Only the ConfigMaps among those objects.
    #[strum(to_string = "kubectl get")]
    ConfigMaps,
    #[strum(to_string = "kubectl get events")]
    Events,
    #[strum(to_string = "kubectl logs")]
    Logs,
    /// The broker in this pod.
    #[strum(to_string = "kubectl exec {0}")]
    Broker(String),
    /// One fact from a broker that reported the others.
    #[strum(to_string = "{name} on {pod}")]
    Fact { name: String, pod: String },
    /// A free-form description of a read that no rule depends on.
    #[strum(to_string = "{0}")]
    Other(String),
}

impl Serialize for Read {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A read that was denied, timed out, or returned an empty, incomplete or invalid response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct FailedRead {
    /// The command that failed, such as `kubectl exec prodmq-0`.
    #[schemars(with = "String")]
    pub read: Read,
    pub reason: String,
    /// Suggestions for fixing the failure.
    pub hints: Vec<Text>,
}

impl FailedRead {
    pub fn new(read: Read, reason: impl Into<String>) -> Self {
        Self { read, reason: reason.into(), hints: Vec::new() }
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<Text>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Explains why a command's output was unusable. If the command succeeded, its output must have
    /// been empty or malformed.
    pub fn from_reply(read: Read, reply: &CommandOutput) -> Self {
        if !reply.success() {
            let failure = kubectl::from_output(&read.to_string(), reply);
            Self::from_failure(read, failure)
        } else if reply.stdout.trim().is_empty() {
            Self::new(read, "the response was empty")
        } else {
            Self::new(read, "the response was incomplete or malformed")
        }
    }

    /// One failed read for each fact that the broker in this pod couldn't report.
    pub(crate) fn of_facts(pod: &str, facts: &Unavailable) -> Vec<Self> {
        let read = |name: &str| Read::Fact { name: name.to_owned(), pod: pod.to_owned() };
        facts.iter().map(|(name, reason)| Self::new(read(name), reason)).collect()
    }

    /// Whether a change may depend on what couldn't be read.
    pub(crate) fn is_essential(&self) -> bool {
        !matches!(&self.read, Read::Fact { name, .. } if unavailable::is_informational(name))
    }

    /// Whether this is a check that mqctl can't make on this version of RabbitMQ, rather than a read
    /// that went wrong.
    pub(crate) fn is_unknown_layout(&self) -> bool {
        matches!(self.read, Read::Fact { .. }) && unavailable::is_unknown_layout(&self.reason)
    }

    /// The permission that would have allowed the read, such as `create pods/exec`.
    pub(crate) fn missing_permission(&self) -> Option<String> {
        kubectl::missing_permission(&self.reason)
    }

    pub(crate) fn from_reason(read: Read, reason: &ApiError) -> Self {
        let failure = reason.failure(&read.to_string());
        Self::from_failure(read, failure)
    }

    pub(crate) fn of_list(kind: &str, reason: &ApiError) -> Self {
        Self::from_reason(Read::Other(format!("kubectl get {kind}")), reason)
    }

    /// For objects that many users aren't allowed to read. Neither a denial nor a kind that the
    /// cluster lacks counts as a failure.
    pub(crate) fn of_optional(subject: &str, reason: &ApiError) -> Option<Self> {
        (!reason.is_out_of_reach()).then(|| Self::of_list(subject, reason))
    }

    /// Applies [`Self::of_optional`] to each subject of a query.
    pub(crate) fn among_optional(objects: &Objects) -> Vec<Self> {
        objects
            .unknown()
            .filter_map(|(subject, reason)| Self::of_optional(subject, reason))
            .collect()
    }

    /// Takes the reason and hints from an error, stripping the command name from the start of its
    /// message.
    pub fn from_failure(read: Read, failure: Failure) -> Self {
        let reason = match failure.message.strip_prefix(&format!("`{read}`")) {
            Some(rest) => rest.trim_start_matches([':', ' ']),
            None => &failure.message,
        };
        Self { read, reason: reason.to_owned(), hints: failure.hints }
    }

    /// Takes the reason from any error, and the hints too if it's a [`Failure`].
    pub fn from_error(read: Read, error: anyhow::Error) -> Self {
        match error.downcast::<Failure>() {
            Ok(failure) => Self::from_failure(read, failure),
            Err(error) => Self::new(read, format!("{error:#}")),
        }
    }
}

/// Lists failed reads and their hints. They're grouped by reason, since one cause often breaks
/// several reads. All missing permissions share one line.
pub fn page(failed: &[FailedRead]) -> Page {
    let mut groups: Vec<(&FailedRead, Vec<String>)> = Vec::new();
    let mut permissions = BTreeSet::new();
    for read in failed {
        if let Some(permission) = read.missing_permission() {
            permissions.insert(permission);
            continue;
        }
        match groups.iter_mut().find(|(first, _)| first.reason == read.reason) {
            Some((_, reads)) => reads.push(read.read.to_string()),
            None => groups.push((read, vec![read.read.to_string()])),
        }
    }

    let mut page = Page::new();
    if !permissions.is_empty() {
        let list = Vec::from_iter(permissions).join(", ");
        page.labeled(Style::Warning, "not visible:", format!("you aren't allowed to {list}"));
    }
    for (first, reads) in groups {
        let label = if first.is_unknown_layout() { "not checked:" } else { "read failed:" };
        page.labeled(Style::Warning, label, format!("{}: {}", reads.join(", "), first.reason));
        for hint in &first.hints {
            page.fact(text!["  ", Style::Label.text("hint:"), " "], hint);
        }
    }
    page
}
