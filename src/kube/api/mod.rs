//! Questions and bookkeeping, as requests through the connection's proxy: reads, dry runs, the Lease
//! and the journal. No caller sees an HTTP status. `-v` prints the equivalent kubectl commands.

use serde_json::Value;

use super::connection::Connection;
use super::objects::Resource;
use super::read::{Objects, Query, Read};
use super::target::Target;
use super::tools::Tools;
use crate::error::Failure;
use crate::system::clock::Stopwatch;
use crate::system::process::CommandSpec;

pub(crate) use dry_runs::{Checked, DryRun, Tried};
pub(crate) use error::{ApiError, Denier, FieldConflict, Problem};
pub(crate) use reads::Listing;

mod dry_runs;
pub(super) mod error;
mod reads;
pub(super) mod status;
mod writes;

/// Enough to read a release in one round trip, and well below the API server's limits.
const MAX_REQUESTS: usize = 32;

/// The API server, for one namespace.
#[derive(Clone, Copy)]
pub(crate) struct Api<'a> {
    tools: &'a Tools,
    target: &'a Target,
}

impl Api<'_> {
    pub(crate) fn get<T: Resource>(self, name: &str) -> Read<T> {
        match self.get_all([name]).0.pop() {
            Some((_, Read::Found(mut found))) => found.pop().map_or(Read::Absent, Read::Found),
            Some((_, Read::Unknown(error))) => Read::Unknown(error),
            Some((_, Read::Absent)) | None => Read::Absent,
        }
    }

    /// Reads these objects in parallel.
    pub(crate) fn get_all<T: Resource>(
        self,
        names: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Objects<T> {
        let subjects = names.into_iter().map(|name| T::KIND.named(name.as_ref()).to_string());
        self.tools.read(&Query::new(self.target, subjects.collect())).typed()
    }

    pub(crate) fn list<T: Resource>(self) -> Objects<T> {
        self.tools.read(&self.all::<T>()).typed()
    }

    /// Lists the objects that match a label selector.
    pub(crate) fn select<T: Resource>(self, labels: &str) -> Objects<T> {
        self.tools.read(&self.all::<T>().with_labels(labels)).typed()
    }

    fn all<T: Resource>(self) -> Query {
        Query::new(self.target, vec![T::KIND.plural()])
    }

    /// The path of an object, or with `is_new` that of the list to add it to.
    fn path_of(
        self,
        connection: &Connection,
        object: &Value,
        is_new: bool,
    ) -> Result<String, ApiError> {
        let endpoint = connection.endpoint_of(object)?;
        let own_namespace = object["metadata"]["namespace"].as_str().filter(|it| !it.is_empty());
        let name = (!is_new).then(|| super::objects::name(object));

        endpoint.path_in(own_namespace.or(Some(&self.target.namespace)), name).map_err(|error| {
            let message = format!("{} is invalid: {}", endpoint.kind, error.message());
            ApiError::Invalid { fields: Vec::new(), message }
        })
    }
}

impl Tools {
    pub(crate) fn api<'a>(&'a self, target: &'a Target) -> Api<'a> {
        Api { tools: self, target }
    }

    fn connected<T>(
        &self,
        target: &Target,
        send: impl FnOnce(&Connection) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let connection = self.connection(target.context.as_deref());
        send(&*connection.map_err(|error| ApiError::Unavailable(Failure::from_error(error)))?)
    }

    fn trace(&self, command: &CommandSpec, has_succeeded: bool, started: Stopwatch) {
        self.local.trace(command, Some(i32::from(!has_succeeded)), started.elapsed());
    }
}
