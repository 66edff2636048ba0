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
use crate::operations::expose::held_address::HeldAddress;
use crate::operations::expose::{networks, open_users, planner, ports};
use crate::profile::exposure::{self, ExposedPort, Exposure, ServiceType, SourceRange};
use crate::profile::{Profile, Release};
use crate::system::{parallel, parse_error};
use crate::text::{Command, mqctl};

/// Make a cluster reachable from outside Kubernetes
///
/// Creates a Service named RELEASE-external, waits for its address, tests a connection and prints
/// the URL. Exits with 75 if no address is assigned in time. The Service isn't part of the Helm
/// release, so it keeps its address when you delete and reinstall, unless you use --purge.
///
/// If the Service exists, each flag changes one setting and keeps the rest. If the profile has an
/// `expose` section, this applies it when you give no flags, and so does the next `mqctl install`
/// or `mqctl upgrade`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl expose prodmq --source-range 10.0.0.0/8       allow one network only
  mqctl expose prodmq --type NodePort --port amqp     use a node port
  mqctl expose prodmq --ip 192.168.1.39               request a fixed address
  mqctl expose prodmq --annotation owner-             remove an annotation
  mqctl expose prodmq --remove                        delete the Service")]
pub struct ExposeArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Service type (default: LoadBalancer)
    #[arg(long = "type", value_name = "TYPE", value_parser = service_type())]
    pub kind: Option<ServiceType>,
    /// Request this address from the load balancer, or `any` (default: any)
    #[arg(long, value_name = "IP", value_parser = ip)]
    pub ip: Option<AddressRequest>,
    /// Open this port (repeatable or comma-separated; default: amqp, or amqps with TLS)
    ///
    /// List every port that should be open, including those that already are.
    #[arg(long = "port", value_name = "PORT", value_delimiter = ',', value_parser = port())]
    pub ports: Vec<ExposedPort>,
    /// Allow only clients from this network (repeatable; default: ask)
    ///
    /// A new load balancer needs this, unless --ip is a private address. Use 0.0.0.0/0 for all.
    #[arg(
        long = "source-range",
        value_name = "NETWORK",
        value_delimiter = ',',
        value_parser = source_range
    )]
    pub source_ranges: Vec<SourceRange>,
    /// Set an annotation, or remove it with KEY- (repeatable; default: none)
    #[arg(long = "annotation", value_name = "KEY=VALUE", value_parser = annotation)]
    pub annotations: Vec<(String, Option<String>)>,
    /// Delete the Service, cutting off external clients
    #[arg(long, conflicts_with_all = ["kind", "ip", "ports", "source_ranges", "annotations"])]
    pub remove: bool,
}

/// The value of `--ip`. `None` stands for `any`, which withdraws an earlier request.
#[derive(Clone, Copy, Debug)]
pub struct AddressRequest(Option<IpAddr>);

const ANY_ADDRESS: &str = "any";

pub(crate) fn run(args: &ExposeArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    // Reject conflicting flags before contacting the cluster.
    args.applied_to(Exposure::default())?;
    context.require_tools()?;

    let permissions = if args.remove { &UNEXPOSE_PERMISSIONS[..] } else { &EXPOSE_PERMISSIONS };
    let query = StateQuery::new(&release, permissions);
    let state = lease::observe_when_free(context, &query)?;
    let release = state.release().clone();
    // A rehearsal must not claim the real release's address.
    let profile = if release.profile.rehearsal_of.is_some() { &release.profile } else { profile };
    let live = state.external.as_ref();
    let exposure = desired_exposure(args, profile, live)?;

    let has_annotation =
        |key: &String| live.is_some_and(|it| it.metadata.annotation(key).is_some());
    let mut removed: Vec<String> = args.annotations.iter().map(|(key, _)| key.clone()).collect();
    removed.retain(|key| has_annotation(key) && !exposure.annotations.contains_key(key));
    let input = ExposeInput {
        timeout: context.timeout_or(drift::exposure::LIMIT),
        keeps_other_ports: args.ports.is_empty() && !args.applies_profile(profile),
        removed_annotations: &removed,
        ..ExposeInput::new(&release, &state, &exposure)
    };

    if args.remove {
        require_permissions(&state, target)?;
        return context.run_plan(&planner::remove(&input));
    }

    require_can_change(&state, target)?;
    let mut plan = planner::expose(&input)?;
    if live.is_none() && args.ports.is_empty() && profile.has_ambiguous_ports() {
        return Err(missing_ports(args, profile).into());
    }

    let mut warnings = Vec::from_iter(open_users::refuse(context, &release, &state, &[])?);
    let (held, port_warnings) = parallel::both(
        || HeldAddress::fetch(&context.tools, &input),
        || ports::check(context, &release, &state, &exposure.ports),
    );
    warnings.extend(port_warnings?);
    let caveat = held.map(|held| held.check(&input)).transpose()?.flatten();

    // The question comes last, so that no refusal wastes the answer.
    if networks::are_needed(&input) {
        let source_ranges = choose_networks(context, args, &release)?;
        let exposure = &Exposure { source_ranges, ..exposure.clone() };
        plan = planner::expose(&ExposeInput { exposure, ..input })?;
    }

    plan.warnings.extend(warnings);
    if let Some((step, caveat)) = plan.steps.first_mut().zip(caveat) {
        step.add_caveat(caveat);
    }
    context.run_plan(&plan)
}

/// Starts from the live Service, or else from the profile, and changes what the flags name.
fn desired_exposure(
    args: &ExposeArgs,
    profile: &Profile,
    live: Option<&Service>,
) -> Result<Exposure> {
    let start = match (live, &profile.expose) {
        (Some(live), declared) if !args.applies_profile(profile) => {
            let name = declared.as_ref().and_then(|it| it.name.clone());
            Exposure { name, ..Exposure::of_service(live) }
        }
        (_, Some(declared)) => declared.clone(),
        _ if profile.tls_secret().is_some() => Exposure::with_tls(),
        _ => Exposure::default(),
    };
    args.applied_to(start)
}

impl ExposeArgs {
    fn applies_profile(&self, profile: &Profile) -> bool {
        profile.expose.is_some() && self.flags().is_empty()
    }

    fn applied_to(&self, mut exposure: Exposure) -> Result<Exposure> {
        exposure.kind = self.kind.unwrap_or(exposure.kind);
        if exposure.kind == ServiceType::NodePort {
            exposure.ip = None;
            exposure.source_ranges.clear();
        }

        exposure.ip = self.ip.map_or(exposure.ip, |AddressRequest(ip)| ip);
        if !self.ports.is_empty() {
            exposure.ports.clone_from(&self.ports);
        }
        if !self.source_ranges.is_empty() {
            exposure.source_ranges.clone_from(&self.source_ranges);
        }
        for (key, value) in &self.annotations {
            match value {
                Some(value) => exposure.annotations.insert(key.clone(), value.clone()),
                None => exposure.annotations.remove(key),
            };
        }

        if let Some(key) = exposure.load_balancer_only_field() {
            let message = format!("`{key}` requires type LoadBalancer, not NodePort");
            let hint = "remove that flag, or pass --type LoadBalancer";
            return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into());
        }
        Ok(exposure)
    }

    /// The flags that describe the Service, as they'd be typed.
    fn flags(&self) -> Vec<(&'static str, String)> {
        let mut flags = Vec::new();
        flags.extend(self.kind.map(|kind| ("--type", kind.name().to_owned())));
        if let Some(AddressRequest(ip)) = self.ip {
            flags.push(("--ip", ip.map_or(ANY_ADDRESS.to_owned(), |ip| ip.to_string())));
        }
        flags.extend(self.ports.iter().map(|port| ("--port", port.name().to_owned())));
        flags.extend(self.source_ranges.iter().map(|range| ("--source-range", range.to_string())));
        for (key, value) in &self.annotations {
            let word = value.as_ref().map_or(format!("{key}-"), |value| format!("{key}={value}"));
            flags.push(("--annotation", word));
        }
        flags
    }

    /// The same command with one more flag.
    fn again_with(&self, profile: &Profile, flag: &'static str, value: String) -> Command {
        let flags = self.flags().into_iter().chain([(flag, value)]);
        mqctl!["expose", profile.name]
            .args(flags.flat_map(|(flag, value)| [flag.to_owned(), value]))
    }
}

fn missing_ports(args: &ExposeArgs, profile: &Profile) -> Failure {
    let with_port = |port: ExposedPort| args.again_with(profile, "--port", port.name().to_owned());
    Failure::before_changes(ErrorKind::Usage, ports::AMBIGUOUS)
        .hint(with_port(ExposedPort::AMQPS).comment("TLS only"))
        .hint(with_port(ExposedPort::AMQP).comment("unencrypted"))
}

fn choose_networks(
    context: &Context,
    args: &ExposeArgs,
    release: &Release,
) -> Result<Vec<SourceRange>> {
    let service = &release.names.external_service;
    if context.can_prompt() && !context.globals.dry_run {
        return networks::ask(service);
    }

    let mut failure = Failure::before_changes(ErrorKind::Usage, networks::problem(service));
    for (ranges, who) in networks::offers() {
        let ranges = networks::join(&ranges, ",");
        failure =
            failure.hint(args.again_with(&release.profile, "--source-range", ranges).comment(who));
    }
    Err(failure.into())
}

fn service_type() -> impl TypedValueParser<Value = ServiceType> {
    PossibleValuesParser::new(ServiceType::ALL.map(ServiceType::name))
        .try_map(|name| name.parse::<ServiceType>())
}

fn port() -> impl TypedValueParser<Value = ExposedPort> {
    PossibleValuesParser::new(ExposedPort::ALL.map(ExposedPort::name))
        .try_map(|name| name.parse::<ExposedPort>())
}

fn ip(text: &str) -> Result<AddressRequest, String> {
    let ip = (text != ANY_ADDRESS).then(|| exposure::ip(text)).transpose();
    ip.map(AddressRequest).map_err(|expected| expected.to_string())
}

fn source_range(text: &str) -> Result<SourceRange, String> {
    text.parse().map_err(|expected: parse_error::ParseError| expected.to_string())
}

fn annotation(text: &str) -> Result<(String, Option<String>), String> {
    let (key, value) = match text.split_once('=') {
        Some((key, value)) => (key, Some(value.to_owned())),
        None => (text.strip_suffix('-').ok_or("expected KEY=VALUE, or KEY- to remove one")?, None),
    };
    exposure::annotation_key(key).map_err(|expected| expected.to_string())?;
    Ok((key.to_owned(), value))
}
