//! Writes mqctl's own records: the Lease, the journal and the copy of the profile. A new kubectl
//! process would spend three round trips on connecting.

use serde_json::{Value, json};

use super::Api;
use super::error::ApiError;
use crate::error::Failure;
use crate::kube::cause::Outcome;
use crate::kube::connection::Connection;
use crate::kube::kubectl::command::call;
use crate::kube::objects::{Metadata, ObjectName};
use crate::system::clock::Stopwatch;
use crate::system::http::{JSON, MERGE_PATCH, Request};

impl Api<'_> {
    /// Returns the object as it's stored.
    pub(crate) fn create(self, object: &Value) -> Result<Value, ApiError> {
        self.store("create", "POST", object)
    }

    /// Returns the object as it's stored. Fails unless it still had the same `resourceVersion`.
    pub(crate) fn replace(self, object: &Value) -> Result<Value, ApiError> {
        self.store("replace", "PUT", object)
    }

    /// Applies a merge patch, which is safe to repeat.
    pub(crate) fn merge(self, object: &ObjectName, patch: &Value) -> Result<Value, ApiError> {
        let subject = object.to_string();
        let args = ["patch", &subject, "--type", "merge", "--patch-file", "/dev/stdin"];

        self.traced(&args, |connection| {
            let request = self.patch_request(connection, object, MERGE_PATCH, patch)?;
            connection.persist_request(|| self.attempt_change(connection, &request))
        })
    }

    /// Applies a JSON patch that tests for the state that it's meant for. That makes it safe
    /// without a lock.
    pub(in crate::kube) fn patch_if(
        self,
        object: &ObjectName,
        patch: &Value,
    ) -> Result<Value, ApiError> {
        let args = ["patch", &object.to_string(), "--type", "json", "--patch", &patch.to_string()];

        self.traced(&args, |connection| {
            let request =
                self.patch_request(connection, object, "application/json-patch+json", patch)?;
            connection.persist_request(|| connection.attempt_write(&request))
        })
    }

    /// Deletes an object unless it has changed since it was `seen`. kubectl has no way to ask for
    /// that.
    pub(in crate::kube) fn delete_if(
        self,
        object: &ObjectName,
        seen: &Metadata,
    ) -> Result<(), ApiError> {
        let options = json!({
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "preconditions": {"uid": seen.uid, "resourceVersion": seen.resource_version},
        });

        let deleted = self.traced(&["delete", &object.to_string()], |connection| {
            let request = Request::with_json("DELETE", &self.path(connection, object)?, &options);
            connection.persist_request(|| connection.attempt_write(&request))
        });
        match deleted {
            Ok(_) | Err(ApiError::NotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// A lost reply doesn't mean that nothing was stored, and then a repeat would fail.
    fn store(self, verb: &str, method: &'static str, object: &Value) -> Result<Value, ApiError> {
        let find_stored =
            || self.tools.find_stored(self.target, std::slice::from_ref(object))?.pop();

        self.traced(&[verb, "--filename", "-"], |connection| {
            let path = self.path_of(connection, object, method == "POST")?;
            let path = format!("{path}?fieldManager=kubectl-{verb}");
            let request = Request { method, path, content_type: JSON, body: object.to_string() };

            let mut attempts = 0;
            connection.persist_request(|| {
                attempts += 1;
                let (result, outcome) = self.attempt_change(connection, &request);
                let is_refused =
                    matches!(result, Err(ApiError::AlreadyExists(_) | ApiError::Outdated(_)));

                match (attempts > 1 && is_refused).then(find_stored).flatten() {
                    Some(stored) => (Ok(stored), Outcome::Final),
                    None => (result, outcome),
                }
            })
        })
    }

    /// Another process may have taken over while this one waited to try again.
    fn attempt_change(
        self,
        connection: &Connection,
        request: &Request,
    ) -> (Result<Value, ApiError>, Outcome) {
        match self.tools.require_leases() {
            Ok(()) => connection.attempt_write(request),
            Err(error) => (Err(ApiError::Local(Failure::from_error(error))), Outcome::Final),
        }
    }

    fn patch_request(
        self,
        connection: &Connection,
        object: &ObjectName,
        content_type: &'static str,
        patch: &Value,
    ) -> Result<Request, ApiError> {
        let url = format!("{}?fieldManager=kubectl-patch", self.path(connection, object)?);
        Ok(Request { method: "PATCH", path: url, content_type, body: patch.to_string() })
    }

    fn path(self, connection: &Connection, object: &ObjectName) -> Result<String, ApiError> {
        let endpoint = connection.endpoint(&object.kind.plural())?;
        endpoint.path_in(Some(&self.target.namespace), Some(&object.name))
    }

    /// `args` are those of the equivalent kubectl command.
    fn traced(
        self,
        args: &[&str],
        send: impl FnOnce(&Connection) -> Result<Value, ApiError>,
    ) -> Result<Value, ApiError> {
        let started = Stopwatch::start();
        let result = self.tools.connected(self.target, send);
        self.tools.trace(&call(self.target, args), result.is_ok(), started);
        result
    }
}
