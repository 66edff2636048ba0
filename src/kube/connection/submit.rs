//! Sends a kubectl call's objects through the proxy. A new process would spend three round trips on
//! connecting, and then send the objects one at a time.

use std::time::Duration;

use serde_json::Value;

use super::{Connection, MAX_REQUESTS, message_of};
use crate::kube::{kubectl, objects};
use crate::system::http::{JSON, Request};
use crate::system::parallel;
use crate::system::process::{CommandOutput, Submission};
use crate::ui::spinner::Spinner;

impl Connection {
    /// Makes one attempt for each object in `input`, in parallel. Like kubectl, it prints the
    /// objects that were accepted, and an error for each of the others.
    pub(crate) fn submit(
        &self,
        submission: Submission,
        namespace: &str,
        input: Value,
        gives_up: &(dyn Fn(Duration) -> bool + Sync),
    ) -> CommandOutput {
        // A chart may render a List of its own, or use `generateName`, which can't be applied.
        let listed = kubectl::objects_in(input).into_iter().flat_map(kubectl::objects_in);
        let objects: Vec<Value> = listed.filter(|it| !objects::name(it).is_empty()).collect();
        let results = parallel::map(&objects, MAX_REQUESTS, |object| {
            self.exchange(&self.request_for(submission, namespace, object)?, gives_up)
        });

        let mut reply = CommandOutput::printed("");
        for result in results {
            match result {
                Ok(object) => *reply.stdout += &format!("{object}\n"),
                Err(message) => {
                    reply.code = Some(1);
                    reply.stderr += &format!("error: {message}\n");
                }
            }
        }
        reply
    }

    fn request_for(
        &self,
        submission: Submission,
        namespace: &str,
        object: &Value,
    ) -> Result<Request, String> {
        let resource = self.resource_of(object).map_err(|reason| reason.message())?;
        let own_namespace = object["metadata"]["namespace"].as_str().filter(|it| !it.is_empty());
        let name = (submission != Submission::Create).then(|| objects::name(object));
        let path = resource
            .path_in(own_namespace.or(Some(namespace)), name)
            .map_err(|reason| format!("{} is invalid: {}", resource.kind, reason.message()))?;

        // Each has the same field manager as the command that it stands for.
        let (method, content_type, manager) = match submission {
            Submission::Create => ("POST", JSON, "kubectl-create"),
            Submission::Replace => ("PUT", JSON, "kubectl-replace"),
            Submission::Merge => ("PATCH", "application/merge-patch+json", "kubectl-patch"),
            Submission::DryRunApply { .. } => ("PATCH", "application/apply-patch+yaml", "helm"),
        };
        let mut path = format!("{path}?fieldManager={manager}");
        if let Submission::DryRunApply { is_forced } = submission {
            path += &format!("&dryRun=All&force={is_forced}");
        }

        Ok(Request { method, path, content_type, body: object.to_string() })
    }

    /// Returns the object as the API server has stored it, or else the reason why it hasn't.
    fn exchange(
        &self,
        request: &Request,
        gives_up: &dyn Fn(Duration) -> bool,
    ) -> Result<Value, String> {
        let spinner = Spinner::new("the API server");
        let tick = |silence| {
            spinner.tick(silence);
            gives_up(silence)
        };
        let response = self.send(request, &tick).map_err(|failure| failure.message)?;

        match response.status {
            200..300 => serde_json::from_slice(&response.body)
                .map_err(|_| "connection lost in the middle of the response".to_owned()),
            401 => Err(format!("you must be logged in to the server: {}", message_of(&response))),
            _ => Err(message_of(&response)),
        }
    }
}
