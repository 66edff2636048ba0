//! Queries for objects, and their results. Each object is found, absent or unknown, and the caller
//! has to choose what an unknown one means.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::api::error::ApiError;
use super::kubectl::command::call;
use super::objects;
use super::target::Target;
use crate::error::Failure;
use crate::system::process::{CommandOutput, CommandSpec};

/// The label for a read in an error message.
const GET: &str = "kubectl get";

#[derive(Clone, Debug)]
pub enum Read<T> {
    Found(T),
    /// The API server said that it doesn't exist.
    Absent,
    Unknown(ApiError),
}

impl<T> Read<T> {
    /// # Errors
    /// It's unknown whether the object exists.
    pub(crate) fn require(self) -> Result<Option<T>, Failure> {
        match self {
            Self::Found(object) => Ok(Some(object)),
            Self::Absent => Ok(None),
            Self::Unknown(error) => Err(error.failure(GET)),
        }
    }

    /// Like [`Self::require`], but accepts that the user isn't allowed to read it.
    pub(crate) fn permitted(self) -> Result<Option<T>, Failure> {
        match self {
            Self::Unknown(error) if error.is_out_of_reach() => Ok(None),
            read => read.require(),
        }
    }

    /// `None` proves nothing.
    pub(crate) fn visible(self) -> Option<T> {
        self.require().ok().flatten()
    }
}

/// The equivalent of a `kubectl get`. The functions in `kubectl` build these.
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
        call(&self.target, &args)
    }
}

/// The result for each subject of a [`Query`], in order. A list is never absent, but may be empty.
/// It doesn't implement `Debug`, because it may contain Secrets.
#[derive(Clone)]
pub struct Objects<T = Value>(pub Vec<(String, Read<Vec<T>>)>);

impl<T> Objects<T> {
    /// Returns all objects that exist.
    ///
    /// # Errors
    /// Any of the subjects is unknown.
    pub(crate) fn require(self) -> Result<Vec<T>, Failure> {
        self.require_readable_except(|_| false)?;
        Ok(self.visible())
    }

    /// Like [`Self::require`], but skips whatever the user isn't allowed to read, and kinds that
    /// the cluster doesn't have.
    pub(crate) fn permitted(self) -> Result<Vec<T>, Failure> {
        let failed = self.unknown().find(|(_, error)| !error.is_out_of_reach());
        if let Some((_, error)) = failed {
            return Err(error.failure(GET));
        }
        Ok(self.visible())
    }

    /// Returns whatever was found. An object's absence from the result proves nothing.
    pub(crate) fn visible(self) -> Vec<T> {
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
        for (subject, error) in self.unknown() {
            let kind = subject.split_once('/').map_or(subject, |(kind, _)| kind);
            if !(matches!(error, ApiError::Forbidden(_)) && is_optional(kind)) {
                return Err(error.failure(GET));
            }
        }
        Ok(())
    }

    pub(crate) fn unknown(&self) -> impl Iterator<Item = (&str, &ApiError)> {
        self.0.iter().filter_map(|(subject, read)| match read {
            Read::Unknown(error) => Some((subject.as_str(), error)),
            Read::Found(_) | Read::Absent => None,
        })
    }

    pub(crate) fn is_absent(&self, subject: &str) -> bool {
        self.0.iter().any(|(name, read)| name == subject && matches!(read, Read::Absent))
    }

    pub(crate) fn is_forbidden(&self, subject: &str) -> bool {
        self.unknown()
            .any(|(name, error)| name == subject && matches!(error, ApiError::Forbidden(_)))
    }
}

impl Objects {
    /// Parses each object. One with a field of the wrong type makes its subject unknown.
    pub(crate) fn typed<T: DeserializeOwned>(self) -> Objects<T> {
        let typed = |read: Read<Vec<Value>>| match read {
            Read::Found(found) => match objects::read_all(&found) {
                Ok(found) => Read::Found(found),
                Err(failure) => Read::Unknown(ApiError::Local(failure)),
            },
            Read::Absent => Read::Absent,
            Read::Unknown(error) => Read::Unknown(error),
        };
        Objects(self.0.into_iter().map(|(subject, read)| (subject, typed(read))).collect())
    }

    /// Like [`Self::require`], and parses each object.
    pub(crate) fn parse<T: DeserializeOwned>(self) -> Result<Vec<T>, Failure> {
        self.typed().require()
    }

    /// What [`Query::command`] would print, for bundles.
    pub(crate) fn output(&self) -> CommandOutput {
        let errors: Vec<&str> = self.unknown().map(|(_, error)| error.message()).collect();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": self.clone().visible()});
        CommandOutput {
            code: Some(i32::from(!errors.is_empty())),
            stderr: errors.join("\n"),
            ..CommandOutput::printed(list.to_string())
        }
    }
}
