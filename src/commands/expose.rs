//! `mqctl expose NAME [--remove]`

use std::net::IpAddr;

use anyhow::Result;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::context::Context;
use crate::diagnosis::forecast::drift;
use crate::diagnosis::forecast::drift::exposure::ExposeInput;
use crate::engine::lease;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::Service;
use crate::live::observe::permissions::{EXPOSE_PERMISSIONS, UNEXPOSE_PERMISSIONS};
use crate::live::observe::{StateQuery, require_can_change, require_permissions};
use crate::operations::expose::{open_users, planner, ports};
use crate::profile::exposure::{self, ExposedPort, Exposure, ServiceType, SourceRange};
use crate::profile::{Profile, Release};
use crate::system::parse_error;

/// Make a cluster reachable from outside Kubernetes
///
/// Creates a Service named RELEASE-external, waits for its address, tests a connection and prints
/// the URL. Exits with 75 if no address is assigned in time. The Service isn't part of the Helm
/// release, so it keeps its address when you delete and reinstall, unless you use --purge.
///
/// If the profile has an `expose` section, flags override it only until the next `mqctl install` or
/// `mqctl upgrade`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl expose prodmq --source-range 10.0.0.0/8       allow one network only
  mqctl expose prodmq --type NodePort --port amqp     use a node port
  mqctl expose prodmq --ip 192.168.1.39               request a fixed address
  mqctl expose prodmq --remove                        delete the Service")]
pub struct ExposeArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Service type (default: LoadBalancer)
    #[arg(long = "type", value_name = "TYPE", value_parser = service_type())]
    pub kind: Option<ServiceType>,
    /// Request this address from the load balancer (default: any)
    #[arg(long, value_name = "IP", value_parser = ip)]
    pub ip: Option<IpAddr>,
    /// Open this port (repeatable or comma-separated; default: amqp, or amqps with TLS)
    ///
    /// Without this flag or `expose` in the profile, an existing Service keeps its ports.
    #[arg(long = "port", value_name = "PORT", value_delimiter = ',', value_parser = port())]
    pub ports: Vec<ExposedPort>,
    /// Allow only clients from this network (repeatable; default: all)
    ///
    /// Requires a load balancer.
    #[arg(
        long = "source-range",
        value_name = "NETWORK",
        value_delimiter = ',',
        value_parser = source_range
    )]
    pub source_ranges: Vec<SourceRange>,
    /// Add this annotation to the Service (repeatable; default: none)
    #[arg(long = "annotation", value_name = "KEY=VALUE", value_parser = annotation)]
    pub annotations: Vec<(String, String)>,
    /// Delete the Service, cutting off external clients
    #[arg(long, conflicts_with_all = ["kind", "ip", "ports", "source_ranges", "annotations"])]
    pub remove: bool,
}

pub(crate) fn run(args: &ExposeArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    // Reject conflicting flags before contacting the cluster.
    desired_exposure(args, profile, None)?;
    context.require_tools()?;

    let permissions = if args.remove { &UNEXPOSE_PERMISSIONS[..] } else { &EXPOSE_PERMISSIONS };
    let query = StateQuery::new(&release, permissions);
    let state = lease::observe_when_free(context, &query)?;
    let release = state.release().clone();
    // A rehearsal must not claim the real release's address.
    let profile = if release.profile.rehearsal_of.is_some() { &release.profile } else { profile };
    let exposure = desired_exposure(args, profile, state.external.as_ref())?;
    let timeout = context.timeout_or(drift::exposure::LIMIT);
    let input = ExposeInput { release: &release, state: &state, exposure: &exposure, timeout };

    if args.remove {
        require_permissions(&state, target)?;
        return context.run_plan(&planner::remove(&input));
    }

    require_can_change(&state, target)?;
    let mut plan = planner::expose(&input)?;
    plan.warnings.extend(open_users::refuse(context, &release, &state, &[])?);
    plan.warnings.extend(ports::check(context, &release, &state, &exposure.ports)?);
    context.run_plan(&plan)
}

/// Merges the flags into the profile's `expose` settings. Flags take precedence.
fn desired_exposure(
    args: &ExposeArgs,
    profile: &Profile,
    existing: Option<&Service>,
) -> Result<Exposure> {
    // Clients may be using the ports that are already open.
    let open = existing.iter().flat_map(|service| &service.spec.ports);
    let ports: Vec<ExposedPort> = open.filter_map(|port| port.name.parse().ok()).collect();

    let mut exposure = match &profile.expose {
        Some(exposure) => exposure.clone(),
        None if !ports.is_empty() => Exposure { ports, ..Exposure::default() },
        None if profile.tls_secret().is_some() => Exposure::with_tls(),
        None => Exposure::default(),
    };

    exposure.kind = args.kind.unwrap_or(exposure.kind);
    exposure.ip = args.ip.or(exposure.ip);
    if !args.ports.is_empty() {
        exposure.ports.clone_from(&args.ports);
    }
    if !args.source_ranges.is_empty() {
        exposure.source_ranges.clone_from(&args.source_ranges);
    }
    exposure.annotations.extend(args.annotations.iter().cloned());

    if let Some(key) = exposure.load_balancer_only_field() {
        let message = format!("`{key}` requires type LoadBalancer, not NodePort");
        let hint = format!("remove `{key}` from the flags and from `expose` in the profile");
        return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into());
    }
    Ok(exposure)
}

fn service_type() -> impl TypedValueParser<Value = ServiceType> {
    PossibleValuesParser::new(ServiceType::ALL.map(ServiceType::name))
        .try_map(|name| name.parse::<ServiceType>())
}

fn port() -> impl TypedValueParser<Value = ExposedPort> {
    PossibleValuesParser::new(ExposedPort::ALL.map(ExposedPort::name))
        .try_map(|name| name.parse::<ExposedPort>())
}

fn ip(text: &str) -> Result<IpAddr, String> {
    exposure::ip(text).map_err(|expected| expected.to_string())
}

fn source_range(text: &str) -> Result<SourceRange, String> {
    text.parse().map_err(|expected: parse_error::ParseError| expected.to_string())
}

fn annotation(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    exposure::annotation_key(key).map_err(|expected| expected.to_string())?;
    Ok((key.to_owned(), value.to_owned()))
}
