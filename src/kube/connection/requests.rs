//! Sends a request under the retry policy, and gives its response a type.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Connection, REQUEST_LIMIT};
use crate::error::{ErrorKind, Failure};
use crate::kube::api::error::ApiError;
use crate::kube::api::status::Status;
use crate::kube::cause::{self, Outcome};
use crate::kube::read::Read;
use crate::system::clock::Stopwatch;
use crate::system::http::{Request, Response};
use crate::text::printable::one_line;
use crate::ui::spinner::Spinner;

/// A hung write must not outlast the Lease.
const WRITE_LIMIT: Duration = Duration::from_secs(20);

/// After Ctrl-C, how long a write or a cleanup may stall before it's canceled too.
const GRACE: Duration = Duration::from_secs(5);

/// A webhook that takes this long to fail is timing out, so another attempt would only add to the
/// wait.
const SLOW_WEBHOOK: Duration = Duration::from_secs(3);

pub(in crate::kube) struct Answer<T> {
    pub(in crate::kube) result: Result<T, ApiError>,
    /// The texts of the `Warning` headers.
    pub(in crate::kube) warnings: Vec<String>,
}

impl<T> From<ApiError> for Answer<T> {
    fn from(error: ApiError) -> Self {
        Self { result: Err(error), warnings: Vec::new() }
    }
}

impl Connection {
    /// Sends a request that changes nothing, and parses the JSON in its response.
    pub(in crate::kube) fn request<T: DeserializeOwned>(&self, request: &Request) -> Read<T> {
        self.request_with(request, |body| serde_json::from_slice(body).ok())
    }

    /// Like [`Self::request`], for any format.
    pub(in crate::kube) fn request_with<T>(
        &self,
        request: &Request,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> Read<T> {
        match self.ask(request, parse).result {
            Ok(value) => Read::Found(value),
            Err(ApiError::NotFound(_)) => Read::Absent,
            Err(error) => Read::Unknown(error),
        }
    }

    /// Sends a request that changes nothing, as often as the retry policy allows.
    pub(in crate::kube) fn ask<T>(
        &self,
        request: &Request,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> Answer<T> {
        // The proxy starts up while another call may already be logging in.
        if let Err(failure) = self.proxy() {
            return ApiError::Unavailable(failure).into();
        }

        // Calls that clean up after Ctrl-C must be allowed to finish.
        let grace = if self.runner.is_interrupted() { GRACE } else { Duration::ZERO };
        let is_stalled = |silence| self.is_cut_off(silence) || silence > REQUEST_LIMIT;
        let attempt = || self.attempt(request, &parse, grace, &is_stalled);

        // Until kubectl has a connection, it opens one for every request that comes along.
        let mut answer = None;
        self.first_request.call_once(|| answer = Some(self.persist(attempt)));
        let answer = answer.unwrap_or_else(|| self.persist(attempt));
        answer.unwrap_or_else(|failure| ApiError::Unavailable(failure).into())
    }

    /// Repeats `attempt` as often as the retry policy allows.
    pub(in crate::kube) fn persist_request<T>(
        &self,
        attempt: impl FnMut() -> (Result<T, ApiError>, Outcome),
    ) -> Result<T, ApiError> {
        self.persist(attempt).map_err(ApiError::Unavailable)?
    }

    /// Makes a single attempt at a change. Unlike a read, it's left running during an outage, since
    /// its connection may yet recover.
    pub(in crate::kube) fn attempt_write(
        &self,
        request: &Request,
    ) -> (Result<Value, ApiError>, Outcome) {
        let is_stalled = |silence| {
            // This tells the user about an outage.
            self.is_cut_off(silence);
            silence > WRITE_LIMIT
        };

        let parse = |body: &[u8]| serde_json::from_slice(body).ok();
        match self.attempt(request, parse, GRACE, &is_stalled) {
            (answer, Outcome::Unexplained) => (answer.result, Outcome::Transient),
            (answer, outcome) => (answer.result, outcome),
        }
    }

    /// `grace` is how long the response may stall after Ctrl-C.
    fn attempt<T>(
        &self,
        request: &Request,
        parse: impl Fn(&[u8]) -> Option<T>,
        grace: Duration,
        is_stalled: &dyn Fn(Duration) -> bool,
    ) -> (Answer<T>, Outcome) {
        let spinner = Spinner::new("the API server");
        let gives_up = |silence| {
            spinner.tick(silence);
            (self.runner.is_interrupted() && silence >= grace) || is_stalled(silence)
        };

        let sent = Stopwatch::start();
        let (failure, outcome) = match self.send(request, &gives_up) {
            Ok(response) => return interpret(request, &response, parse, sent.elapsed()),
            Err(_) if self.runner.is_interrupted() => {
                (Failure::new(ErrorKind::Interrupted, "interrupted"), Outcome::Final)
            }
            Err(failure) if failure.kind == ErrorKind::TimedOut => {
                (cause::unreachable(&failure.message), Outcome::Unexplained)
            }
            Err(failure) => (failure, Outcome::Transient),
        };
        (ApiError::Unavailable(failure).into(), outcome)
    }
}

fn interpret<T>(
    request: &Request,
    response: &Response,
    parse: impl Fn(&[u8]) -> Option<T>,
    took: Duration,
) -> (Answer<T>, Outcome) {
    let warnings = response.warnings.iter().map(|warning| one_line(warning)).collect();

    if (200..300).contains(&response.status) {
        let Some(value) = parse(&response.body) else {
            let failure = cause::unreachable("the response was incomplete or malformed");
            return (ApiError::Unavailable(failure).into(), Outcome::Transient);
        };
        return (Answer { result: Ok(value), warnings }, Outcome::Final);
    }

    let status = Status::of(response);
    let error = match (request.method, ApiError::of_read(&status)) {
        ("GET", ApiError::Other(_)) if response.status == 404 => {
            ApiError::no_such_kind(&request.path)
        }
        ("GET", error) => error,
        _ => ApiError::of_change(&status),
    };

    let outcome = match (&error, response.retry_after) {
        (ApiError::Unavailable(_), Some(wait)) if response.status != 401 => {
            Outcome::Throttled(wait)
        }
        (ApiError::Unavailable(_), _) => status.outcome(),
        (ApiError::WebhookDown(_), _) if took < SLOW_WEBHOOK => Outcome::Transient,
        _ => Outcome::Final,
    };
    (Answer { result: Err(error), warnings }, outcome)
}
