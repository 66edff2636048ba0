//! A run's connection to one cluster: its login, its retry policy, and a `kubectl proxy` on a
//! private socket. Requests through the proxy share one TLS session, run in parallel, and each get
//! their own HTTP status.

use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Once, OnceLock};
use std::time::Duration;

use anyhow::Result;
use jiff::SignedDuration;

use super::cause;
use super::kubeconfig::Kubeconfig;
use super::kubectl::{command, stderr};
use super::target::Target;
use crate::error::{ErrorKind, Failure};
use crate::kube::api::status::Status;
use crate::system::clock::{self, Stopwatch};
use crate::system::http::{self, Request, Response};
use crate::system::parallel::lock;
use crate::system::process::{CommandRunner, PrivateFile, Program, Server};
use endpoints::Endpoint;
use login::{Login, Source};
use retry::Link;

pub(super) use endpoints::segment;
pub(crate) use login::become_plugin;

mod endpoints;
mod login;
mod requests;
mod retry;

/// How long the proxy may take to start, and how long a response may stall.
const REQUEST_LIMIT: Duration = Duration::from_secs(30);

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
    discovered: Mutex<Vec<(String, Endpoint)>>,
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
                    return Err(Failure::new(ErrorKind::TimedOut, cause::NOT_RESPONDING));
                }
                Err(error) => {
                    return Err(cause::unreachable(&format!("connection lost: {error}")));
                }
            };

        // The API server's errors are JSON, except for the `[+]ping ok` lines of its health check.
        // Anything else comes from kubectl or from a load balancer, which may say when to come back.
        let is_from_server = matches!(response.body.first(), Some(b'{' | b'['));
        if response.status >= 500 && !is_from_server && response.retry_after.is_none() {
            let reason = Status::of(&response).message;
            return Err(cause::unreachable(&format!("unable to connect to the server: {reason}")));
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
        let proxy = Server::start(&self.runner, |socket| command::proxy(&self.target, socket))
            .map_err(Failure::from_error)?;

        let started = Stopwatch::start();
        while UnixStream::connect(proxy.socket()).is_err() {
            if let Some(output) = proxy.exit_within(Duration::from_millis(2)) {
                return Err(stderr::explain(&output));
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
