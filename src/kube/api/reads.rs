//! Reads objects, lists and logs, and asks the API server about itself and the user.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::MAX_REQUESTS;
use super::error::ApiError;
use crate::kube::connection::{Connection, segment};
use crate::kube::read::{Objects, Query, Read};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{cause, kubectl};
use crate::system::clock::Stopwatch;
use crate::system::http::Request;
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::text::printable::one_line;

/// A pod can take 25 kB, so this keeps a response to a few megabytes.
const PAGE_SIZE: usize = 250;

/// The kinds that keep their `managedFields`, which tell an edit from an admission policy's
/// rewrite.
const WITH_MANAGERS: [&str; 3] = ["RabbitmqCluster", "Service", "StatefulSet"];

#[derive(Deserialize)]
struct List<T> {
    items: Vec<T>,
    #[serde(default)]
    metadata: ListMetadata,
}

#[derive(Default, Deserialize)]
struct ListMetadata {
    /// The token for the next page, or empty after the last one.
    #[serde(default, rename = "continue")]
    next: String,
}

/// A list whose first page has been read.
pub(crate) struct Listing<T> {
    query: Query,
    page: List<T>,
}

impl Tools {
    /// Reads all of a query's subjects in parallel.
    pub(crate) fn read(&self, query: &Query) -> Objects {
        let objects = self.read_unrecorded(query);
        if !query.subjects.is_empty() {
            self.local.add_to_recording(&query.command(), || objects.output());
        }
        objects
    }

    /// Like [`Self::read`], but keeps the objects out of a bundle.
    pub(crate) fn read_unrecorded(&self, query: &Query) -> Objects {
        let started = Stopwatch::start();
        let objects = Objects(parallel::map(&query.subjects, MAX_REQUESTS, |subject| {
            let read = self.connected(&query.target, |it| read_subject(it, query, subject));
            (subject.clone(), read.unwrap_or_else(Read::Unknown))
        }));

        if !query.subjects.is_empty() {
            self.trace(&query.command(), objects.unknown().next().is_none(), started);
        }
        objects
    }

    /// Reads a list that may have thousands of objects, keeping only the fields of `T`. The query
    /// must be for a single kind.
    pub(crate) fn read_large<T: DeserializeOwned>(
        &self,
        query: &Query,
    ) -> Result<Vec<T>, ApiError> {
        self.finish_list(self.begin_list(query.clone())?, |_| true)
    }

    /// Begins to list a kind in all namespaces, falling back to the target's. Also returns why the
    /// list doesn't cover the whole cluster, if it doesn't.
    pub(crate) fn begin_list_everywhere<T: DeserializeOwned>(
        &self,
        target: &Target,
        kind: &str,
    ) -> (Option<Listing<T>>, Option<ApiError>) {
        let query = kubectl::list_all(target, kind);
        match self.begin_list(query.clone().in_namespace(None)) {
            Ok(listing) => (Some(listing), None),
            Err(error) => match self.begin_list(query) {
                Ok(listing) => (Some(listing), Some(error)),
                Err(error) => (None, Some(error)),
            },
        }
    }

    fn begin_list<T: DeserializeOwned>(&self, query: Query) -> Result<Listing<T>, ApiError> {
        Ok(Listing { page: self.read_page(&query, "")?, query })
    }

    /// Reads the remaining pages one at a time, and drops the unwanted objects as it goes.
    pub(crate) fn finish_list<T: DeserializeOwned>(
        &self,
        Listing { query, mut page }: Listing<T>,
        is_wanted: impl Fn(&T) -> bool,
    ) -> Result<Vec<T>, ApiError> {
        let mut wanted = Vec::new();
        loop {
            wanted.extend(page.items.into_iter().filter(&is_wanted));
            if page.metadata.next.is_empty() {
                return Ok(wanted);
            }
            page = self.read_page(&query, &page.metadata.next)?;
        }
    }

    fn read_page<T: DeserializeOwned>(
        &self,
        query: &Query,
        token: &str,
    ) -> Result<List<T>, ApiError> {
        let started = Stopwatch::start();
        let page = self.connected(&query.target, |connection| {
            let path = connection.endpoint(&query.subjects[0])?.path(query, None)?;
            let separator = if path.contains('?') { '&' } else { '?' };
            let token = utf8_percent_encode(token, NON_ALPHANUMERIC);
            list(connection, format!("{path}{separator}limit={PAGE_SIZE}&continue={token}"))
        });
        self.trace(&query.command(), page.is_ok(), started);
        page
    }

    /// Reads the last lines that the target's container, or its predecessor, printed in this pod.
    /// A broker may log elsewhere, so use `live::logs` instead.
    pub(crate) fn read_log(
        &self,
        target: &Target,
        pod: &str,
        lines: u32,
        is_previous: bool,
    ) -> Read<String> {
        let started = Stopwatch::start();
        let (container, lines) = (&target.container, lines.to_string());
        let log = self.connected(target, |connection| {
            let pod = connection.endpoint("pod")?.path_in(Some(&target.namespace), Some(pod))?;
            let container = segment(container)?;
            let previous = if is_previous { "&previous=true" } else { "" };
            let request = Request::get(format!(
                "{pod}/log?container={container}&tailLines={lines}{previous}"
            ));
            Ok(connection.request_with(&request, |body| Some(String::from_utf8_lossy(body).into())))
        });

        let mut command =
            kubectl::call(target, &["logs", pod, "--container", container, "--tail", &lines]);
        command.args.extend(is_previous.then(|| "--previous".to_owned()));
        self.trace(&command, matches!(log, Ok(Read::Found(_))), started);
        if let Ok(Read::Found(log)) = &log {
            self.local.add_to_recording(&command, || CommandOutput::printed(String::clone(log)));
        }
        log.unwrap_or_else(Read::Unknown)
    }

    /// The kinds in an API version such as `policy/v1beta1`. Empty if the cluster doesn't serve it.
    pub(crate) fn served_kinds(&self, target: &Target, api: &str) -> Result<Vec<String>, ApiError> {
        let resources = self.connected(target, |connection| connection.endpoints_in(api))?;
        Ok(resources.into_iter().map(|resource| resource.kind).collect())
    }

    /// The user's name according to the API server. Kubernetes only tells since version 1.28.
    pub(crate) fn identity(&self, target: &Target) -> Option<&str> {
        let ask = || {
            let review =
                json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
            let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
            let request = Request::with_json("POST", path, &review);

            let command = kubectl::call(target, &["auth", "whoami"]);
            match self.send::<Value>(target, &[request], &command).pop()? {
                Read::Found(review) => {
                    review["status"]["userInfo"]["username"].as_str().map(one_line)
                }
                Read::Absent | Read::Unknown(_) => None,
            }
        };
        self.identity.get_or_init(ask).as_deref()
    }

    /// Sends requests in parallel. They must be safe to repeat. `-v` shows `command` in their
    /// place.
    pub(in crate::kube) fn send<T: DeserializeOwned + Send + Sync>(
        &self,
        target: &Target,
        requests: &[Request],
        command: &CommandSpec,
    ) -> Vec<Read<T>> {
        let started = Stopwatch::start();
        let reads = parallel::map(requests, MAX_REQUESTS, |request| {
            let read = self.connected(target, |connection| Ok(connection.request(request)));
            read.unwrap_or_else(Read::Unknown)
        });
        self.trace(command, reads.iter().all(|read| matches!(read, Read::Found(_))), started);
        reads
    }
}

fn read_subject(
    connection: &Connection,
    query: &Query,
    subject: &str,
) -> Result<Read<Vec<Value>>, ApiError> {
    let (kind, name) =
        subject.split_once('/').map_or((subject, None), |(kind, name)| (kind, Some(name)));
    let endpoint = connection.endpoint(kind)?;
    let path = endpoint.path(query, name)?;

    let mut objects: Vec<serde_json::Map<String, Value>> = match name {
        None => list(connection, path)?.items,
        Some(_) => match connection.request(&Request::get(path)) {
            Read::Found(object) => vec![object],
            Read::Absent => return Ok(Read::Absent),
            Read::Unknown(error) => return Err(error),
        },
    };

    for object in &mut objects {
        // The items of a list don't say what they are.
        if !object.contains_key("kind") {
            object.insert("kind".to_owned(), endpoint.kind.as_str().into());
            object.insert("apiVersion".to_owned(), endpoint.api_version.as_str().into());
        }
        if !WITH_MANAGERS.contains(&endpoint.kind.as_str())
            && let Some(Value::Object(metadata)) = object.get_mut("metadata")
        {
            metadata.remove("managedFields");
        }
    }
    Ok(Read::Found(objects.into_iter().map(Value::Object).collect()))
}

fn list<T: DeserializeOwned>(connection: &Connection, path: String) -> Result<List<T>, ApiError> {
    match connection.request::<List<T>>(&Request::get(path)) {
        Read::Found(list) => Ok(list),
        // Even in a namespace that doesn't exist, the API server returns an empty list.
        Read::Absent => {
            Err(ApiError::Unavailable(cause::unreachable("the response wasn't a list")))
        }
        Read::Unknown(error) => Err(error),
    }
}
