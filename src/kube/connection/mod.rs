//! A run's connection to one cluster: its login, its retry policy, and a `kubectl proxy` on a
//! private socket. Requests through the proxy share one TLS session, run in parallel, and each get
//! their own HTTP status.

use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Once, OnceLock};
use std::time::Duration;

use anyhow::Result;
use jiff::SignedDuration;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::kubeconfig::Kubeconfig;
use super::read::{Read, Reason};
use super::target::Target;
use super::{errors, kubectl};
use crate::error::{ErrorKind, Failure};
use crate::system::clock::{self, Stopwatch};
use crate::system::http::{self, Request, Response};
use crate::system::parallel::lock;
use crate::system::process::{CommandRunner, PrivateFile, Program, Server};
use crate::text::printable::one_line;
use crate::ui::spinner::Spinner;
use login::{Login, Source};
use resources::Resource;
use retry::Link;

pub(crate) use login::become_plugin;
pub(crate) use resources::{segment, subject_of};
pub(super) use retry::Outcome;

mod login;
mod resources;
mod retry;
mod submit;

/// How long the proxy may take to start, and how long a response may stall.
const REQUEST_LIMIT: Duration = Duration::from_secs(30);

/// Enough to read a release in one round trip, and well below the API server's limits.
pub(super) const MAX_REQUESTS: usize = 32;

/// The parts of the command line and environment that apply to every connection.
#[derive(Clone, Default)]
pub(crate) struct Settings {
    /// `--kubeconfig`.
    pub(crate) kubeconfig_flag: Option<PathBuf>,
    /// Where kubectl looks for its kubeconfig, unless a wrapper script says otherwise.
    pub(crate) kubeconfig_files: Vec<PathBuf>,
    /// `--timeout`.
    pub(crate) timeout: Option<Duration>,
    pub(crate) is_interactive: bool,
}

pub(super) struct Connection {
    /// Runs Helm and kubectl with this connection's kubeconfig.
    pub(super) runner: CommandRunner,
    /// Only names the cluster.
    target: Target,
    /// The path in the server's URL. Behind a gateway such as Rancher, it selects the cluster.
    path_prefix: String,
    proxy: Mutex<Proxy>,
    first_request: Once,
    login: Option<Arc<Login>>,
    link: Link,
    /// The kinds that had to be looked up, by the name that a query used.
    discovered: Mutex<Vec<(String, Resource)>>,
    /// How far the API server's clock is ahead of this machine's.
    pub(super) clock_offset: OnceLock<SignedDuration>,
}

#[derive(Default)]
enum Proxy {
    #[default]
    Stopped,
    Running(Arc<Server>),
    Failed(Failure, Stopwatch),
}

/// The body of an error response.
#[derive(Deserialize)]
struct Status {
    message: String,
    details: Option<StatusDetails>,
}

#[derive(Deserialize)]
struct StatusDetails {
    name: Option<String>,
}

impl Connection {
    /// Doesn't contact the cluster yet.
    pub(super) fn new(
        runner: &CommandRunner,
        settings: &Settings,
        kubeconfig: &Kubeconfig,
        context: Option<&str>,
    ) -> Result<Self> {
        let target = Target {
            kubeconfig: settings.kubeconfig_flag.clone(),
            context: context.map(str::to_owned),
            ..Target::default()
        };
        let context = target.context_name();

        let source = Source::of(kubeconfig, &target);
        let login = source.map(|source| Login::start(source, runner, settings)).transpose()?;
        let own_plugin = login.as_deref().map(Login::plugin_for_children).transpose()?;
        let runner = match kubeconfig.to_copy(context, own_plugin) {
            Some(text) => runner.with_kubeconfig(PrivateFile::new("mqctl-kubeconfig", &text)?),
            None => runner.clone(),
        };

        Ok(Self {
            runner,
            path_prefix: kubeconfig.server_path(context).to_owned(),
            target,
            proxy: Mutex::default(),
            first_request: Once::new(),
            login,
            link: Link::new(settings.timeout),
            discovered: Mutex::default(),
            clock_offset: OnceLock::new(),
        })
    }

    /// Call this before starting a timer, since a person may take minutes to log in.
    pub(super) fn log_in(&self) -> Result<(), Failure> {
        self.login.as_ref().map_or(Ok(()), |login| login.credential().map(drop))
    }

    /// Sends a request that is safe to repeat, and parses the JSON in its response.
    pub(super) fn request<T: DeserializeOwned>(&self, request: &Request) -> Read<T> {
        self.request_with(request, |body| serde_json::from_slice(body).ok())
    }

    /// Like [`Self::request`], for any format.
    pub(super) fn request_with<T>(
        &self,
        request: &Request,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> Read<T> {
        // The proxy starts up while another call may already be logging in.
        if let Err(failure) = self.proxy() {
            return Read::Unknown(Reason::Failed(failure));
        }

        // Calls that clean up after Ctrl-C must be allowed to finish.
        let was_interrupted = self.runner.is_interrupted();
        let is_interrupted = || !was_interrupted && self.runner.is_interrupted();

        let spinner = Spinner::new("the API server");
        let gives_up = |silence| {
            spinner.tick(silence);
            is_interrupted() || self.is_cut_off(silence) || silence > REQUEST_LIMIT
        };

        let attempt = || match self.send(request, &gives_up) {
            Ok(response) => interpret(request, &response, &parse),
            Err(_) if is_interrupted() => {
                (failed(Failure::new(ErrorKind::Interrupted, "interrupted")), Outcome::Final)
            }
            Err(failure) if failure.kind == ErrorKind::TimedOut => {
                (failed(errors::unreachable(&failure.message)), Outcome::Unexplained)
            }
            Err(failure) => (failed(failure), Outcome::Transient),
        };

        // Until kubectl has a connection, it opens one for every request that comes along.
        let mut read = None;
        self.first_request.call_once(|| read = Some(self.persist(attempt)));
        read.unwrap_or_else(|| self.persist(attempt)).unwrap_or_else(failed)
    }

    /// Makes a single attempt. Fails unless the response came from the API server.
    fn send(
        &self,
        request: &Request,
        gives_up: &dyn Fn(Duration) -> bool,
    ) -> Result<Response, Failure> {
        let proxy = self.proxy()?;
        let path = format!("{}{}", self.path_prefix, request.path);
        let sent = Stopwatch::start();

        let response =
            match http::send(&proxy.socket(), &Request { path, ..request.clone() }, gives_up) {
                Ok(response) => response,
                Err(error) if error.kind() == std::io::ErrorKind::TimedOut => {
                    return Err(Failure::new(ErrorKind::TimedOut, errors::NOT_RESPONDING));
                }
                Err(error) => {
                    return Err(errors::unreachable(&format!("connection lost: {error}")));
                }
            };

        // The API server's errors are JSON, except for the `[+]ping ok` lines of its health check.
        // Anything else comes from kubectl or from a load balancer.
        if response.status >= 500 && !matches!(response.body.first(), Some(b'{' | b'[')) {
            let reason = message_of(&response);
            return Err(errors::unreachable(&format!("unable to connect to the server: {reason}")));
        }

        self.note_response(response.status != 401);
        self.note_time(&response, sent);
        Ok(response)
    }

    fn note_time(&self, response: &Response, sent: Stopwatch) {
        let Some(date) = response.date else { return };

        // The header is rounded down to the second, and was written at some point since `sent`.
        let offset = date.duration_since(clock::now());
        let is_skewed = offset.unsigned_abs() > sent.elapsed() + Duration::from_secs(2);
        self.clock_offset.get_or_init(|| if is_skewed { offset } else { SignedDuration::ZERO });
    }

    /// Returns the proxy, starting it if it isn't running. Concurrent callers share one attempt.
    fn proxy(&self) -> Result<Arc<Server>, Failure> {
        let asked = Stopwatch::start();
        let mut slot = lock(&self.proxy);
        match &*slot {
            Proxy::Running(proxy) if proxy.exit_within(Duration::ZERO).is_none() => {
                return Ok(Arc::clone(proxy));
            }
            Proxy::Failed(failure, time) if *time > asked => return Err(failure.clone()),
            _ => {}
        }

        let started = self.start_proxy().map(Arc::new);
        *slot = match started.clone() {
            Ok(proxy) => Proxy::Running(proxy),
            Err(failure) => Proxy::Failed(failure, Stopwatch::start()),
        };
        started
    }

    fn start_proxy(&self) -> Result<Server, Failure> {
        self.runner.require_installed(&Program::Kubectl).map_err(Failure::from_error)?;
        let proxy = Server::start(&self.runner, |socket| kubectl::proxy(&self.target, socket))
            .map_err(Failure::from_error)?;

        let started = Stopwatch::start();
        while UnixStream::connect(proxy.socket()).is_err() {
            if let Some(output) = proxy.exit_within(Duration::from_millis(2)) {
                return Err(errors::explain(&output));
            }

            // After Ctrl-C, cleanup may still need the proxy, but not at any price.
            if started.elapsed() > Duration::from_secs(2) {
                self.runner.stop_if_interrupted().map_err(Failure::from_error)?;
            }
            if started.elapsed() > REQUEST_LIMIT {
                return Err(Failure::new(ErrorKind::TimedOut, "`kubectl proxy` did not start"));
            }
        }
        Ok(proxy)
    }

    /// Makes the next request use a new proxy, with a new TCP connection and no cached credential.
    fn reconnect(&self) {
        *lock(&self.proxy) = Proxy::Stopped;
    }
}

fn failed<T>(failure: Failure) -> Read<T> {
    Read::Unknown(Reason::Failed(failure))
}

fn interpret<T>(
    request: &Request,
    response: &Response,
    parse: impl Fn(&[u8]) -> Option<T>,
) -> (Read<T>, Outcome) {
    if (200..300).contains(&response.status) {
        let Some(value) = parse(&response.body) else {
            let failure = errors::unreachable("the response was incomplete or malformed");
            return (failed(failure), Outcome::Transient);
        };
        return (Read::Found(value), Outcome::Final);
    }

    let message = one_line(&message_of(response));
    let status = serde_json::from_slice::<Status>(&response.body).ok();
    // A gateway or an unknown path also yields a 404, but one that names no object.
    let names_object = status.and_then(|status| status.details?.name).is_some();

    match response.status {
        403 => (Read::Unknown(Reason::Forbidden(message)), Outcome::Final),
        404 if names_object => (Read::Absent, Outcome::Final),
        404 => (Read::Unknown(Reason::NoSuchKind(request.path.clone())), Outcome::Final),
        code => {
            let (failure, outcome) = errors::from_status(code, &message);
            (failed(failure), outcome)
        }
    }
}

/// What an error response says. Only the API server's own message can have several lines.
fn message_of(response: &Response) -> String {
    if let Ok(Status { message, .. }) = serde_json::from_slice(&response.body) {
        return message;
    }

    let body = String::from_utf8_lossy(&response.body);
    match body.lines().next() {
        Some(line) if !line.is_empty() && !line.starts_with('<') => {
            format!("{:.300}", one_line(line))
        }
        _ => format!("HTTP status {}", response.status),
    }
}
