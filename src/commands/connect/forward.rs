//! Forwards one local port to a ready broker: client → mqctl → `kubectl port-forward` → pod.
//!
//! mqctl owns the local port, so it stays open when kubectl exits. kubectl doesn't notice that its
//! pod is gone until a connection fails, so mqctl checks the pods before forwarding new clients.
//! Each port gets its own kubectl process, because one refused connection makes kubectl drop all
//! the others.

use std::net::TcpStream;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::Scope;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use super::endpoint::Endpoint;
use crate::context::Context;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::profile::Release;
use crate::system::clock::interruptible_sleep;
use crate::system::network;
use crate::system::process::CommandSpec;
use crate::ui::output;

/// How long a client waits for a ready broker, unless `--timeout` is set.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);
const ACCEPT_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Forwarder<'a> {
    pub(super) context: &'a Context,
    pub(super) release: &'a Release,
    pub(super) endpoint: &'a Endpoint,
    /// Set when the command is about to exit, to stop the forwarder.
    pub(super) shutdown: &'a AtomicBool,
}

/// One `kubectl port-forward`. It runs as long as the forwarder or a client has a reference to it.
struct Tunnel {
    pod: BrokerPod,
    /// The port kubectl is listening on, once it has started.
    port: OnceLock<u16>,
    /// Why kubectl exited.
    error: OnceLock<String>,
}

impl Tunnel {
    fn leads_to(&self, pod: &BrokerPod) -> bool {
        let is_same_pod = self.pod.name == pod.name && self.pod.uid == pod.uid;
        is_same_pod && self.pod.restarts == pod.restarts && self.error.get().is_none()
    }
}

impl Forwarder<'_> {
    pub(super) fn serve(&self) {
        std::thread::scope(|scope| {
            let mut tunnel = None;
            while !self.is_stopping() {
                self.forward_clients(scope, self.endpoint.local.accept_waiting(), &mut tunnel);
                interruptible_sleep(ACCEPT_INTERVAL, &|| self.is_stopping());
            }
        });
    }

    fn is_stopping(&self) -> bool {
        self.shutdown.load(Ordering::SeqCst)
    }

    fn report(&self, message: &str) {
        if !self.is_stopping() && !self.context.interrupted() {
            output::print_status(format!("{}: {message}", self.endpoint.protocol.name()));
        }
    }

    /// Connects the clients to a broker as soon as one is ready. Disconnects them after the
    /// timeout.
    fn forward_clients<'s>(
        &'s self,
        scope: &'s Scope<'s, '_>,
        mut clients: Vec<TcpStream>,
        current: &mut Option<Arc<Tunnel>>,
    ) {
        let deadline = self.context.now() + self.context.timeout_or(CLIENT_TIMEOUT);
        let mut last_message = String::new();
        while !clients.is_empty() && !self.is_stopping() {
            let relayed = self.choose_tunnel(scope, current.take()).and_then(|tunnel| {
                relay_all(&mut clients, &tunnel)?;
                Ok(tunnel)
            });

            match relayed {
                Ok(tunnel) => *current = Some(tunnel),
                Err(error) if self.context.now() >= deadline => {
                    self.report(&format!("{error:#}; the client was disconnected"));
                    return;
                }
                Err(error) => {
                    let message = format!("{error:#}; the client is waiting");
                    if message != last_message {
                        self.report(&message);
                    }
                    last_message = message;
                    interruptible_sleep(RETRY_INTERVAL, &|| self.is_stopping());
                }
            }
        }
    }

    /// Reuses the current tunnel if its broker is still ready, and otherwise opens a new one.
    fn choose_tunnel<'s>(
        &'s self,
        scope: &'s Scope<'s, '_>,
        current: Option<Arc<Tunnel>>,
    ) -> Result<Arc<Tunnel>> {
        let ready = self.fetch_ready_pods()?;
        if let Some(tunnel) = current
            && ready.iter().any(|pod| tunnel.leads_to(pod))
        {
            return Ok(tunnel);
        }

        let pod = ready.into_iter().next().context("no broker is ready")?;
        let call = kubectl::port_forward(&self.release.target, &pod.name, self.endpoint.pod_port);
        let tunnel = Arc::new(Tunnel { pod, port: OnceLock::new(), error: OnceLock::new() });

        let limit = call.limit;
        let weak = Arc::downgrade(&tunnel);
        scope.spawn(move || self.run_kubectl(&call, &weak));
        interruptible_sleep(limit, &|| tunnel.port.get().is_some() || tunnel.error.get().is_some());

        if let Some(error) = tunnel.error.get() {
            bail!("{error}");
        }
        self.report(&format!("forwarding to {}", tunnel.pod.name));
        Ok(tunnel)
    }

    fn fetch_ready_pods(&self) -> Result<Vec<BrokerPod>> {
        let Release { target, names, .. } = self.release;
        let pods: Vec<String> =
            names.pods.iter().map(|name| Kind::Pod.named(name).to_string()).collect();
        let found = self.context.tools.read(&kubectl::get(target, &pods)).require()?;

        let mut pods = ClusterState::from_objects(&found, names)?.pods;
        pods.retain(|pod| pod.state == PodState::Ready);
        Ok(pods)
    }

    fn run_kubectl(&self, call: &CommandSpec, tunnel: &Weak<Tunnel>) {
        let is_unused = || self.is_stopping() || tunnel.strong_count() == 0;
        let mut find_port = |line: &str| {
            if let (Some(port), Some(tunnel)) = (kubectl::forwarded_port(line), tunnel.upgrade()) {
                tunnel.port.set(port).ok();
            }
            ControlFlow::Continue(())
        };
        let runner = self.context.tools.streaming(&self.release.target);
        let reply = runner.and_then(|runner| runner.stream(call, &is_unused, &mut find_port));

        let Some(tunnel) = tunnel.upgrade() else { return };
        let error = tunnel.error.get_or_init(|| match reply {
            Ok(reply) => kubectl::from_output("kubectl port-forward", &reply).message,
            Err(error) => format!("{error:#}"),
        });

        // If the tunnel never opened, `choose_tunnel` reports the error instead.
        if tunnel.port.get().is_some() {
            self.report(error);
        }
    }
}

/// Connects each client to the tunnel. On error, `clients` holds the ones that are still waiting.
fn relay_all(clients: &mut Vec<TcpStream>, tunnel: &Arc<Tunnel>) -> Result<()> {
    let port = *tunnel.port.get().context("`kubectl port-forward` did not respond in time")?;
    while !clients.is_empty() {
        let broker = network::connect_local(port).context("`kubectl port-forward`")?;
        let client = clients.remove(0);

        // This reference keeps kubectl running as long as the client is connected.
        let tunnel = Arc::clone(tunnel);
        std::thread::spawn(move || {
            network::relay(&client, &broker);
            drop(tunnel);
        });
    }
    Ok(())
}
