//! Looks for another Service that has the requested address. A load balancer would hand out some
//! other address instead, or none.

use std::net::IpAddr;

use crate::diagnosis::forecast::drift::exposure::ExposeInput;
use crate::engine::Caveat;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::Service;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::text::printable::one_line;

pub(crate) struct HeldAddress {
    address: IpAddr,
    pub(crate) holders: Vec<Service>,
}

impl HeldAddress {
    /// Searches the namespaces that the user may see. `None` unless the request is a new one.
    pub(crate) fn fetch(tools: &Tools, input: &ExposeInput<'_>) -> Option<Self> {
        let address = input.exposure.ip?;
        let live = input.state.external.as_ref();
        if live.is_some_and(|it| it.requested_ip() == Some(address) || it.has_address(address)) {
            return None;
        }

        // If the list fails, the wait for the address still notices.
        let listing = tools.begin_list_everywhere(&input.release.target, "services").0?;
        let holders = tools.finish_list(listing, |it: &Service| it.has_address(address)).ok()?;
        Some(Self { address, holders })
    }

    /// Some load balancers let Services with different ports share an address.
    ///
    /// # Errors
    /// One of the ports is taken at that address (exit code 78).
    pub(crate) fn check(&self, input: &ExposeInput<'_>) -> Result<Option<Caveat>, Failure> {
        let ExposeInput { release, state, exposure, .. } = *input;
        let is_wanted = |number: u16| exposure.ports.iter().any(|port| port.number() == number);
        let has_same_port = |it: &&Service| it.spec.ports.iter().any(|port| is_wanted(port.port));

        if let Some(holder) = self.holders.iter().find(has_same_port) {
            let (namespace, name) = (holder.metadata.namespace.clone(), &holder.metadata.name);
            let delete = Target { namespace, ..release.target.clone() }
                .kubectl(&["delete", &format!("service/{name}")])
                .comment("to take its address; this disconnects its clients");
            return Err(Failure::before_changes(ErrorKind::Mismatch, self.describe(holder))
                .hint("keep using that Service, or request another address")
                .hint(delete));
        }

        // MetalLB and Cilium share on request, and k3s gives every Service the nodes' addresses.
        let is_sharing_key =
            |key: &String| key.contains("shared-ip") || key.contains("sharing-key");
        let is_shared = exposure.annotations.keys().any(is_sharing_key)
            || state.nodes.iter().any(|node| node.parse() == Ok(self.address));
        Ok(self.holders.first().filter(|_| !is_shared).map(|holder| Caveat {
            reason: "this asks for another Service's address",
            lines: vec![
                format!("{}, and few load balancers share one", self.describe(holder)).into(),
            ],
        }))
    }

    fn describe(&self, holder: &Service) -> String {
        let name = one_line(&format!("{}/{}", holder.metadata.namespace, holder.metadata.name));
        format!("Service `{name}` already has the address {}", self.address)
    }
}
