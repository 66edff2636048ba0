//! Queries for objects, and their results. Each object is found, absent or unknown, and the caller
//! has to choose what an unknown one means.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::target::Target;
use super::{kubectl, objects};
use crate::error::Failure;
use crate::system::process::{CommandOutput, CommandSpec};

#[derive(Clone, Debug)]
pub enum Read<T> {
    Found(T),
    /// The API server said that it doesn't exist.
    Absent,
    Unknown(Reason),
}

/// Why a read has no result.
#[derive(Clone, Debug)]
pub enum Reason {
    /// Holds the API server's message.
    Forbidden(String),
    /// The cluster doesn't serve this kind, usually because a CRD isn't installed.
    NoSuchKind(String),
    Failed(Failure),
}

impl Reason {
    /// `command` is a label such as `kubectl get`.
    pub(crate) fn failure(&self, command: &str) -> Failure {
        match self {
            Self::Forbidden(message) => kubectl::forbidden(command, message),
            Self::NoSuchKind(_) => kubectl::from_error_line(command, &self.message()),
            Self::Failed(failure) => {
                Failure { message: format!("`{command}`: {}", failure.message), ..failure.clone() }
            }
        }
    }

    pub(crate) fn message(&self) -> String {
        match self {
            Self::Forbidden(message) => message.clone(),
            Self::NoSuchKind(kind) => format!("the server doesn't have a resource type {kind:?}"),
            Self::Failed(failure) => failure.message.clone(),
        }
    }
}

/// The equivalent of a `kubectl get`. The functions in [`kubectl`] build these.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Query {
    pub(super) target: Target,
    /// Objects such as `pod/q-0`, or kinds such as `pods`. Each takes one request.
    pub(super) subjects: Vec<String>,
    pub(super) labels: Option<String>,
    pub(super) fields: Option<String>,
    pub(super) spans_namespaces: bool,
}

impl Query {
    pub(super) fn new(target: &Target, subjects: Vec<String>) -> Self {
        Self {
            target: target.clone(),
            subjects,
            labels: None,
            fields: None,
            spans_namespaces: false,
        }
    }

    /// `None` stands for all namespaces.
    pub(crate) fn in_namespace(mut self, namespace: Option<&str>) -> Self {
        match namespace {
            Some(namespace) => namespace.clone_into(&mut self.target.namespace),
            None => self.spans_namespaces = true,
        }
        self
    }

    pub(crate) fn with_labels(self, selector: &str) -> Self {
        Self { labels: Some(selector.to_owned()), ..self }
    }

    pub(crate) fn with_fields(self, selector: &str) -> Self {
        Self { fields: Some(selector.to_owned()), ..self }
    }

    /// The command that reads the same objects, for `-v` and bundles.
    pub(crate) fn command(&self) -> CommandSpec {
        let kinds = self.subjects.join(",");
        let mut args = vec!["get"];
        if kinds.contains('/') {
            args.extend(self.subjects.iter().map(String::as_str));
            args.push("--ignore-not-found");
        } else {
            args.push(&kinds);
        }

        args.extend(self.labels.iter().flat_map(|labels| ["--selector", labels]));
        args.extend(self.fields.iter().flat_map(|fields| ["--field-selector", fields]));
        args.extend(self.spans_namespaces.then_some("--all-namespaces"));
        args.extend(["--output", "json"]);
        kubectl::call(&self.target, &args)
    }
}

/// The result for each subject of a [`Query`], in order. A list is never absent, but may be empty.
/// It doesn't implement `Debug`, because it may contain Secrets.
#[derive(Clone)]
pub struct Objects(pub Vec<(String, Read<Vec<Value>>)>);

impl Objects {
    /// Returns all objects that exist.
    ///
    /// # Errors
    /// Any of the subjects is unknown.
    pub(crate) fn require(self) -> Result<Vec<Value>, Failure> {
        self.require_readable_except(|_| false)?;
        Ok(self.visible())
    }

    /// Like [`Self::require`], and parses each object.
    pub(crate) fn parse<T: DeserializeOwned>(self) -> Result<Vec<T>, Failure> {
        objects::read_all(&self.require()?)
    }

    /// Like [`Self::require`], but skips whatever the user isn't allowed to read, and kinds that
    /// the cluster doesn't have.
    pub(crate) fn permitted(self) -> Result<Vec<Value>, Failure> {
        let failed = self.unknown().find(|(_, reason)| matches!(reason, Reason::Failed(_)));
        if let Some((_, reason)) = failed {
            return Err(reason.failure("kubectl get"));
        }
        Ok(self.visible())
    }

    /// Returns whatever was found. An object's absence from the result proves nothing.
    pub(crate) fn visible(self) -> Vec<Value> {
        let lists = self.0.into_iter().filter_map(|(_, read)| match read {
            Read::Found(objects) => Some(objects),
            Read::Absent | Read::Unknown(_) => None,
        });
        lists.flatten().collect()
    }

    /// # Errors
    /// A subject is unknown, unless it's forbidden and `is_optional` accepts its kind.
    pub(crate) fn require_readable_except(
        &self,
        is_optional: impl Fn(&str) -> bool,
    ) -> Result<(), Failure> {
        for (subject, reason) in self.unknown() {
            let kind = subject.split_once('/').map_or(subject, |(kind, _)| kind);
            if !(matches!(reason, Reason::Forbidden(_)) && is_optional(kind)) {
                return Err(reason.failure("kubectl get"));
            }
        }
        Ok(())
    }

    pub(crate) fn unknown(&self) -> impl Iterator<Item = (&str, &Reason)> {
        self.0.iter().filter_map(|(subject, read)| match read {
            Read::Unknown(reason) => Some((subject.as_str(), reason)),
            Read::Found(_) | Read::Absent => None,
        })
    }

    pub(crate) fn is_absent(&self, subject: &str) -> bool {
        self.0.iter().any(|(name, read)| name == subject && matches!(read, Read::Absent))
    }

    pub(crate) fn is_forbidden(&self, subject: &str) -> bool {
        self.unknown()
            .any(|(name, reason)| name == subject && matches!(reason, Reason::Forbidden(_)))
    }

    /// What [`Query::command`] would print, for bundles.
    pub(crate) fn output(&self) -> CommandOutput {
        let errors: Vec<String> = self.unknown().map(|(_, reason)| reason.message()).collect();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": self.clone().visible()});
        CommandOutput {
            code: Some(i32::from(!errors.is_empty())),
            stderr: errors.join("\n"),
            ..CommandOutput::printed(list.to_string())
        }
    }
}
