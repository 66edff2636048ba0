//! Follows the client path to the ports that `mqctl expose` is about to open.

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::forecast::ports::{self, ClosedPort};
use crate::error::code::ErrorCode;
use crate::live::client_path::{Access, ClientPath};
use crate::live::refusals::refusal;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::profile::exposure::ExposedPort;
use crate::rabbitmq::{Detail, StatusQuery};
use crate::system::secret::SecretStore;
use crate::text::{Text, mqctl, text};

pub(crate) const AMBIGUOUS: &str =
    "the profile sets `tls`, so `expose` has to say which ports a new Service opens";

/// A network policy only gets a warning, because the network plugin may not enforce it.
///
/// # Errors
/// Nothing listens on one of the ports (exit code 78).
pub(crate) fn check(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    ports: &[ExposedPort],
) -> Result<Vec<Text>> {
    let Release { profile, target, names } = release;
    let unchecked = vec!["mqctl could not check that the brokers listen on these ports".into()];
    let pod = state.pods.iter().find(|pod| state.ready().any(|ready| ready == pod.name));
    let Some(pod) = pod else { return Ok(unchecked) };

    let status = StatusQuery::default()
        .with([Detail::Applications, Detail::Listeners])
        .call(&profile.credentials.username, &SecretStore::default())
        .ask(&context.tools, target, &pod.name)?;
    let (Some((listeners, running)), Some(container)) = (
        status.ok().and_then(|it| Some((it.listeners?, it.applications))),
        pod.object.spec.container(&names.container),
    ) else {
        return Ok(unchecked);
    };

    let is_closed = |port: &ExposedPort| {
        listeners.open.iter().all(|listener| listener.port != port.number())
            && !pod.object.spec.has_sidecar_on(&port.number().to_string(), &names.container)
    };
    let may_run =
        |plugin: &str| running.as_ref().is_none_or(|all| all.iter().any(|it| it == plugin));
    let closed = ports.iter().copied().filter(is_closed);
    let closed: Vec<_> = closed.filter_map(|port| ClosedPort::new(port, may_run)).collect();
    if let Some((problem, mut steps)) = ClosedPort::explain(&closed, profile) {
        steps.push(text!["apply the profile: ", mqctl!["upgrade", profile.name]]);
        steps.push("run the same command again".into());
        return Err(refusal(ErrorCode::PortMismatch, &problem).hint(Text::steps(steps)).into());
    }

    let path = ClientPath::fetch_nearby(context, target);
    let access = Access { path: &path, pod: &pod.object.metadata, container };
    let exposed: Vec<u16> = ports.iter().map(|port| port.number()).collect();
    let mut unreachable = access.unreachable(&listeners.for_clients(), &exposed);
    unreachable.retain(|it| it.is_exposed);

    let mut warnings = ports::warnings(profile, &unreachable, true);
    if !path.failed.is_empty() {
        warnings.push("mqctl could not check whether a NetworkPolicy blocks these ports".into());
    }
    Ok(warnings)
}
