//! Asks the API server whether it would accept an object, without changing anything.

use serde_json::Value;

use super::error::{ApiError, Denier};
use super::{Api, MAX_REQUESTS};
use crate::kube::connection::Connection;
use crate::kube::kubectl::command::call;
use crate::kube::objects;
use crate::system::clock::Stopwatch;
use crate::system::http::{JSON, MERGE_PATCH, Request};
use crate::system::parallel;

/// What to try with each object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DryRun {
    /// A server-side apply in Helm's name. Unless it's forced, the API server stops at the fields
    /// that others manage, before it validates the rest.
    Apply {
        is_forced: bool,
    },
    Create,
    Replace,
}

/// It doesn't implement `Debug`, because the object may be a Secret.
pub(crate) enum Checked {
    /// Holds the object as the API server would store it.
    Accepted(Value),
    /// The real request would fail in the same way.
    Rejected(ApiError),
    /// The answer says nothing about the object.
    Unchecked(ApiError),
}

pub(crate) struct Tried {
    pub(crate) checked: Checked,
    /// What the API server and its policies warn about.
    pub(crate) warnings: Vec<String>,
}

impl Checked {
    /// Only a success is accepted, and only a recognized error is a rejection.
    fn of(result: Result<Value, ApiError>) -> Self {
        match result {
            Ok(object) => Self::Accepted(object),
            Err(error @ ApiError::Denied { by: Denier::Undecided, .. }) => Self::Unchecked(error),
            Err(
                error @ (ApiError::AlreadyExists(_)
                | ApiError::Conflict { .. }
                | ApiError::Denied { .. }
                | ApiError::Invalid { .. }
                | ApiError::NoNamespace(_)
                | ApiError::NoSuchKind(_)),
            ) => Self::Rejected(error),
            Err(error) => Self::Unchecked(error),
        }
    }
}

impl Api<'_> {
    /// Tries the objects in parallel, and returns the results in the same order.
    pub(crate) fn dry_run(self, how: DryRun, objects: &[Value]) -> Vec<Tried> {
        let started = Stopwatch::start();
        let results = parallel::map(objects, MAX_REQUESTS, |object| {
            self.try_request(|connection| self.request_for(connection, how, object))
        });

        let mut args = match how {
            DryRun::Apply { is_forced: false } => vec!["apply", "--server-side"],
            DryRun::Apply { is_forced: true } => {
                vec!["apply", "--server-side", "--force-conflicts"]
            }
            DryRun::Create => vec!["create"],
            DryRun::Replace => vec!["replace"],
        };
        args.extend(["--dry-run=server", "--filename", "-"]);

        let are_accepted = results.iter().all(|it| matches!(it.checked, Checked::Accepted(_)));
        self.tools.trace(&call(self.target, &args), are_accepted, started);
        results
    }

    /// Tries a merge patch on an object such as `persistentvolumeclaim/data-q-0`.
    pub(crate) fn dry_run_patch(self, subject: &str, patch: &Value) -> Checked {
        let started = Stopwatch::start();
        let body = patch.to_string();
        let Tried { checked, .. } = self.try_request(|connection| {
            let (kind, name) = subject.split_once('/').unwrap_or((subject, ""));
            let object =
                connection.endpoint(kind)?.path_in(Some(&self.target.namespace), Some(name))?;
            let url = format!("{object}?fieldManager=mqctl&dryRun=All");
            Ok(Request {
                method: "PATCH",
                path: url,
                content_type: MERGE_PATCH,
                body: body.clone(),
            })
        });

        let args = ["patch", subject, "--type", "merge", "--patch", &body, "--dry-run=server"];
        self.tools.trace(
            &call(self.target, &args),
            matches!(checked, Checked::Accepted(_)),
            started,
        );
        checked
    }

    fn request_for(
        self,
        connection: &Connection,
        how: DryRun,
        object: &Value,
    ) -> Result<Request, ApiError> {
        if objects::name(object).is_empty() {
            return Err(ApiError::Other("it has no name".to_owned()));
        }

        let path = self.path_of(connection, object, how == DryRun::Create)?;
        let mut path = format!("{path}?fieldManager=helm&dryRun=All");
        let (method, content_type) = match how {
            DryRun::Apply { is_forced } => {
                path += &format!("&force={is_forced}");
                ("PATCH", "application/apply-patch+yaml")
            }
            DryRun::Create => ("POST", JSON),
            DryRun::Replace => ("PUT", JSON),
        };
        Ok(Request { method, path, content_type, body: object.to_string() })
    }

    fn try_request(self, request: impl FnOnce(&Connection) -> Result<Request, ApiError>) -> Tried {
        let mut warnings = Vec::new();
        let result = self.tools.connected(self.target, |connection| {
            let answer = connection.ask(&request(connection)?, parse_object);
            warnings = answer.warnings;
            answer.result
        });
        Tried { checked: Checked::of(result), warnings }
    }
}

/// A gateway may answer with some other JSON.
fn parse_object(body: &[u8]) -> Option<Value> {
    serde_json::from_slice(body).ok().filter(|object| !objects::name(object).is_empty())
}
