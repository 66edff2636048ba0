//! Waits for the external Service to get an address and connects to it, or explains why it has
//! none.

use std::time::Duration;

use anyhow::{Result, anyhow};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::diagnosis::forecast::drift::exposure::missing_address;
use crate::engine::execution::Execution;
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::engine::{Task, wait};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::pod::Pod;
use crate::kube::objects::{self, Service};
use crate::live::observe::events;
use crate::live::state::external_service::{ExternalAddress, ServiceSummary};
use crate::profile::exposure::host_port;
use crate::system::network;
use crate::system::units::format_duration;
use crate::text::mqctl;
use crate::ui::output;
use crate::ui::page::Page;

/// How long to wait for the first successful connection. After a Service gets its address, the
/// nodes still have to set up their network rules, and the load balancer has to health-check its
/// targets.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(15);

/// Waits for a Service's external address, then tests it from this machine.
///
/// Fails if the Service gets no address in time (exit code 75) or not the requested one (78), if
/// the user presses Ctrl-C, or if the API server stays unreachable.
#[derive(Debug)]
pub(super) struct AddressCheck {
    pub(super) service: String,
    /// The profile name, for hints.
    pub(super) profile: String,
    pub(super) username: String,
    pub(super) timeout: Duration,
}

impl Task for AddressCheck {
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let address = self.wait_for_address(run)?;
        let reachable = self.try_connect(run, &address)?;

        run.report.set(ReachableAddress { address, username: self.username.clone(), reachable });
        Ok(())
    }

    fn is_wait(&self) -> bool {
        true
    }
}

impl AddressCheck {
    fn wait_for_address(&self, run: &Execution<'_>) -> Result<ExternalAddress> {
        let mut last = None;
        let mut obstacles = wait::Obstacles::new(self.timeout);
        wait::poll(run, self.timeout, || {
            let Some((service, address)) = self.fetch_service(run)? else { return Ok(None) };
            // When the requested address changes, the Service keeps its old one for a while.
            let is_done = address.is_some() && service.unassigned_ip().is_none();
            if !is_done {
                obstacles.show(run, "the Service doesn't have its address yet");
            }
            last = Some((service, address));
            Ok(Some(is_done))
        })?;

        let (service, address) = last.ok_or_else(|| anyhow!("could not read the Service"))?;
        let Some(address) = address else {
            return Err(self.explain_no_address(run, &service).into());
        };
        if let Some(difference) = missing_address(&service, &run.plan.target) {
            // The Service isn't rolled back, because clients may already depend on its address.
            let message = format!(
                "{}, and remains open to clients at {}",
                difference.message,
                service.load_balancer_addresses().join(" and ")
            );
            let remove = mqctl!["expose", self.profile, "--remove"].comment("deletes the Service");
            let accept = mqctl!["expose", self.profile, "--ip", "any"].comment("drops the request");
            let failure = Failure::new(ErrorKind::Mismatch, message).hint(difference.remedy.text());
            return Err(failure.hint(accept).hint(remove).into());
        }
        Ok(address)
    }

    /// Reads the Service once, and its address if it has one. Also reads the pods, because clients
    /// reach a NodePort Service at the nodes that the brokers run on.
    fn fetch_service(
        &self,
        run: &Execution<'_>,
    ) -> Result<Option<(Service, Option<ExternalAddress>)>> {
        let mut wanted = vec![format!("service/{}", self.service)];
        wanted.extend(run.plan.names.pods.iter().map(|pod| format!("pod/{pod}")));
        let get = kubectl::get(&run.plan.target, &wanted);
        let Some(items) = wait::fetch_objects(run, &get)? else { return Ok(None) };
        let (services, pods): (Vec<Value>, Vec<Value>) =
            items.into_iter().partition(|object| objects::kind(object) == "Service");

        let mut nodes = Vec::new();
        for pod in &pods {
            nodes.extend(objects::read::<Pod>(pod)?.status.host_ip);
        }
        nodes.dedup();

        let service = match services.first() {
            Some(service) => objects::read(service)?,
            None => Service::default(),
        };
        let address = ExternalAddress::from_service(&service, &nodes);
        Ok(Some((service, address)))
    }

    /// The Service's latest event gives the reason. If a LoadBalancer Service has no events, the
    /// cluster has no controller for it.
    fn explain_no_address(&self, run: &Execution<'_>, service: &Service) -> Failure {
        let listed = run.context.tools.api(&run.plan.target).list().require();
        let has_events = listed.is_ok();
        let listed = listed.unwrap_or_default();
        let event = events::newest_message(&listed, &service.metadata.uid);

        let is_node_port = service.service_type() == "NodePort";
        let reason = match event.as_deref() {
            Some(message) => message,
            None if is_node_port => "no broker is running on any node",
            None if !has_events => "its events, which would say why, couldn't be read",
            None => {
                "the cluster has no load balancer (on kind, k3d and bare metal, you have to \
                 install one)"
            }
        };
        let hint = if is_node_port {
            mqctl!["doctor", self.profile].into()
        } else {
            mqctl!["expose", self.profile, "--type", "NodePort"]
                .comment("works without a load balancer")
        };

        let waited = format_duration(self.timeout);
        let message = format!("`{}` has no address after {waited}: {reason}", self.service);
        Failure::new(ErrorKind::TimedOut, message)
            .hint(hint)
            .hint("run the same command again to wait longer")
    }

    /// Returns whether a broker responds at the address. No response is only a warning, because a
    /// firewall may block this machine but not the clients.
    fn try_connect(&self, run: &Execution<'_>, address: &ExternalAddress) -> Result<bool> {
        let (host, port, speaks_amqp) = address.test_address();
        let mut last_error = None;
        let reachable = wait::poll(run, self.timeout.min(FIRST_CONNECTION_TIMEOUT), || {
            last_error = network::check_listener(host, port, speaks_amqp).err();
            Ok(Some(last_error.is_none()))
        })?;

        if !reachable {
            let from = match network::local_address(host, port) {
                Some(local) => local.to_string(),
                None => "here".to_owned(),
            };
            output::print_warning(format!(
                "cannot connect to {to} from {from}: {reason}; test it from a client's network",
                to = host_port(host, port),
                reason = last_error.unwrap_or_default(),
            ));
        }
        Ok(reachable)
    }
}

/// A release's external address, and whether mqctl could connect to it.
struct ReachableAddress {
    address: ExternalAddress,
    username: String,
    reachable: bool,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct TestedService {
    #[serde(flatten)]
    service: ServiceSummary,
    /// Whether mqctl could connect to the address.
    reachable: bool,
}

impl ReportSection for TestedService {
    const KEY: &'static str = "exposed";
}

impl TaskOutput for ReachableAddress {
    fn section(&self) -> Option<Section> {
        let service = self.address.summary(&self.username);
        Some(Section::new(&TestedService { service, reachable: self.reachable }))
    }

    fn result(&self) -> Option<Page> {
        Some(format!("External address: {}", self.address.urls(&self.username).join("   ")).into())
    }
}
