//! Follows the client path to the ports that `mqctl expose` is about to open.

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::forecast::ports::{self, ClosedPort};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::live::Live;
use crate::live::client_path::{Access, ClientPath};
use crate::live::refusals::refusal;
use crate::live::state::ClusterState;
use crate::profile::exposure::ExposedPort;
use crate::profile::{Profile, Release};
use crate::rabbitmq::{Detail, StatusQuery};
use crate::system::secret::SecretStore;
use crate::text::{Text, mqctl, text};

pub(crate) const AMBIGUOUS: &str =
    "the profile sets `tls`, so `expose` has to say which ports a new Service opens";

/// What keeps external clients from some of the ports.
#[derive(Default)]
struct Obstacles {
    closed: Vec<ClosedPort>,
    /// The ports that a network policy blocks.
    blocked: Vec<u16>,
    /// How to open those.
    remedy: Text,
    /// About the blocked ports, and whatever couldn't be checked.
    warnings: Vec<Text>,
}

impl Obstacles {
    fn affect(&self, port: ExposedPort) -> bool {
        self.closed.iter().any(|it| it.port == port) || self.blocked.contains(&port.number())
    }
}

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
    let Obstacles { closed, warnings, .. } = find_obstacles(context, release, state, ports)?;
    match ClosedPort::explain(&closed, &release.profile) {
        Some((problem, steps)) => Err(refuse(&release.profile, &problem, steps).into()),
        None => Ok(warnings),
    }
}

/// Checks that the `new` brokers can take over the `old` ones' external clients.
///
/// # Errors
/// One of the ports works now, but wouldn't afterward (exit code 78).
pub(crate) fn check_successor(
    context: &Context,
    old: &Live,
    new: &Live,
    ports: &[ExposedPort],
) -> Result<Vec<Text>> {
    let before = find_obstacles(context, old.release(), old, ports)?;
    let working: Vec<_> = ports.iter().copied().filter(|port| !before.affect(*port)).collect();
    let after = find_obstacles(context, new.release(), new, &working)?;

    let profile = &new.release().profile;
    let (problem, mut steps) = match ClosedPort::explain(&after.closed, profile) {
        Some(explanation) => explanation,
        None if after.blocked.is_empty() => return Ok(after.warnings),
        None => {
            let ports = Text::join(after.blocked.iter().map(u16::to_string), " and ");
            (format!("a NetworkPolicy keeps them from port {ports}"), vec![after.remedy])
        }
    };

    steps.insert(0, format!("open {}", profile.path.display()).into());
    let service = &old.names().external_service;
    let problem =
        format!("the clients of Service `{service}` couldn't use `{}`: {problem}", profile.name);
    Err(refuse(profile, &problem, steps).into())
}

fn refuse(profile: &Profile, problem: &str, mut steps: Vec<Text>) -> Failure {
    steps.push(text!["apply the profile: ", mqctl!["upgrade", profile.name]]);
    steps.push("run the same command again".into());
    refusal(ErrorCode::PortMismatch, problem).hint(Text::steps(steps))
}

fn find_obstacles(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    ports: &[ExposedPort],
) -> Result<Obstacles> {
    let Release { profile, target, names } = release;
    let warning = "mqctl could not check that the brokers listen on these ports";
    let unchecked = Obstacles { warnings: vec![warning.into()], ..Obstacles::default() };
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
    let closed = closed.filter_map(|port| ClosedPort::new(port, may_run)).collect();

    let path = ClientPath::fetch_nearby(context, target);
    let access = Access { path: &path, pod: &pod.object.metadata, container };
    let exposed: Vec<u16> = ports.iter().map(|port| port.number()).collect();
    let mut unreachable = access.unreachable(&listeners.for_clients(), &exposed);
    unreachable.retain(|it| it.is_exposed);

    let mut warnings = ports::warnings(profile, &unreachable, true);
    if !path.failed.is_empty() {
        warnings.push("mqctl could not check whether a NetworkPolicy blocks these ports".into());
    }
    let blocked = unreachable.iter().map(|it| it.port).collect();
    Ok(Obstacles { closed, blocked, remedy: ports::remedy(profile, &unreachable), warnings })
}
