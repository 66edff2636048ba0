//! Finds RabbitMQ in the cluster, for commands that work without a profile.
//!
//! [`Workloads`] lists the workloads that run RabbitMQ, `describe` derives names and paths from a
//! workload's objects, and `login` finds the credentials through its pod template.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::rabbitmq_cluster::RabbitmqCluster;
use crate::kube::target::Target;
use crate::kube::{kubectl, operator};
use crate::live::state::operator::show_pods;
use crate::profile::discovered::NodeName;
use crate::profile::errors::nearest;
use crate::profile::{self, OmittedName, ProfileNotFound, Release, draft};
use crate::system::dns_names::DnsLabel;
use crate::text::printable::one_line;
use crate::text::{Command, Subcommand, Text, mqctl};
use crate::ui::{output, prompt};

pub(crate) use describe::describe;
pub use workloads::{Workload, Workloads};

mod describe;
pub(crate) mod login;
mod workloads;

/// Loads the profile with this name, falling back to a release in the cluster. `NAMESPACE/RELEASE`
/// never refers to a profile.
///
/// # Errors
/// Neither exists, the name is ambiguous, or the cluster cannot be read.
pub(crate) fn load(context: &Context, name: Option<&str>) -> Result<Release> {
    if means_profile(context, name) {
        return context.load(name);
    }

    let missing = name.and_then(|name| profile::find(name, None, &context.search_path()).err());
    let (namespace, release) = name.and_then(split_qualified).unzip();
    let workloads = list_in(context, namespace.or(context.globals.namespace.as_deref()))?;
    let candidates = workloads.named(release.or(name));
    if let Some(missing) = missing.as_ref().filter(|it| it.misnamed.is_some()) {
        if candidates.is_empty() {
            return context.load(name);
        }
        // A repair doesn't need the profile.
        output::print_warning(missing.to_string());
    }
    if candidates.is_empty() {
        let failure = unapplied_cluster(context, &workloads, release.or(name))
            .unwrap_or_else(|| not_found(context, &workloads, missing.as_ref()));
        return Err(failure.into());
    }

    let workload = choose(context, name, &candidates)?;
    context.set_target_flags(Some(&workload.namespace));
    describe(context, workload)
}

/// Whether [`load`] would read a profile instead of searching the cluster.
pub(crate) fn means_profile(context: &Context, name: Option<&str>) -> bool {
    if context.globals.profile.is_some() {
        return true;
    }

    let search_path = context.search_path();
    let Some(name) = name else { return !profile::list(&search_path).is_empty() };
    match profile::find(name, None, &search_path) {
        Ok(_) => true,
        // The name is a path.
        Err(missing) => missing.searched.is_empty() && split_qualified(name).is_none(),
    }
}

/// Splits `NAMESPACE/RELEASE`.
fn split_qualified(name: &str) -> Option<(&str, &str)> {
    name.split_once('/').filter(|(namespace, release)| {
        namespace.parse::<DnsLabel>().is_ok() && release.parse::<DnsLabel>().is_ok()
    })
}

/// Reloads the release for commands that poll, because a Deployment's pod gets a new name when it's
/// replaced.
pub(crate) fn renew(context: &Context, release: &Release) -> Result<Release> {
    if !release.profile.is_deployment() {
        return Ok(release.clone());
    }
    load(context, Some(&format!("{}/{}", release.target.namespace, release.target.release)))
}

/// Lists the workloads in `--namespace`, or all that the user can see.
pub(crate) fn list(context: &Context) -> Result<Workloads> {
    list_in(context, context.globals.namespace.as_deref())
}

/// Lists the workloads in `namespace`, or all that the user can see.
pub(crate) fn list_in(context: &Context, namespace: Option<&str>) -> Result<Workloads> {
    context.require_kubectl()?;
    context.set_target_flags(None);
    let target = context.target(&draft::default_profile()?)?;
    Workloads::fetch(context, &target, namespace)
}

fn choose<'a>(
    context: &Context,
    name: Option<&str>,
    candidates: &[&'a Workload],
) -> Result<&'a Workload> {
    let command = &context.globals.command;
    let has_consent = context.globals.yes || context.globals.confirm.is_some();
    let titles: Vec<String> = candidates.iter().map(|workload| workload.title()).collect();

    match candidates {
        [only] if name.is_some() => Ok(only),
        [only] if !has_consent || context.globals.omitted_name != OmittedName::Refused => {
            output::print_status(format!("Using the only release, {}", only.title()));
            Ok(only)
        }
        [_] => {
            let message = format!("`{command}` requires a release name with --yes or --confirm");
            let hint = format!("run the same command with `{}` as the release name", titles[0]);
            Err(Failure::new(ErrorKind::Usage, message).hint(hint).into())
        }
        _ if context.can_prompt() => Ok(candidates[prompt::select("Release", &titles)?]),
        _ => Err(ambiguous(command, name, candidates).into()),
    }
}

/// The hint says what to add instead of offering a command to paste, which would have to pick a
/// release and would drop the user's other flags, such as `--dry-run`.
fn ambiguous(command: &str, name: Option<&str>, candidates: &[&Workload]) -> Failure {
    let titles: Vec<String> = candidates.iter().map(|workload| workload.title()).collect();
    let problem = match name {
        Some(name) => format!("`{name}` matches more than one release"),
        None => "found more than one release".to_owned(),
    };

    let flags: BTreeSet<String> =
        candidates.iter().map(|workload| format!("`-n {}`", workload.namespace)).collect();
    let hint = if name.is_some() && flags.len() == candidates.len() {
        format!("run the same command with {}", Vec::from_iter(flags).join(" or "))
    } else {
        "run the same command with one of these as the release name".to_owned()
    };

    let message = format!("{problem}:\n  {}", titles.join("\n  "));
    let failure = Failure::new(ErrorKind::Usage, message).hint(hint);
    if Subcommand::of(command) == Some(Subcommand::Doctor) {
        return failure.hint(mqctl!["doctor", "-A"].comment("checks all of them"));
    }
    failure
}

/// The error for a RabbitmqCluster whose StatefulSet the operator hasn't created.
fn unapplied_cluster(
    context: &Context,
    searched: &Workloads,
    name: Option<&str>,
) -> Option<Failure> {
    let target = searched.target.clone();
    let list =
        kubectl::list_all(&target, operator::RESOURCE).in_namespace(searched.namespace.as_deref());

    let cluster = context
        .tools
        .read(&list)
        .parse::<RabbitmqCluster>()
        .ok()?
        .into_iter()
        .find(|cluster| name.is_none_or(|name| cluster.metadata.name == name))?;
    let target = Target {
        namespace: cluster.metadata.namespace.clone(),
        release: cluster.metadata.name.clone(),
        ..target
    };

    let (reason, hint) = match cluster.failure() {
        Some(message) => {
            let edit = target.kubectl(&["edit", &operator::object(&target)]);
            (one_line(message), edit.comment("fix the problem above"))
        }
        None => ("the operator has not reconciled it".to_owned(), show_pods(&target).into()),
    };
    let message =
        format!("RabbitmqCluster `{}` has no brokers: {reason}", one_line(&target.release));
    Some(Failure::new(ErrorKind::Mismatch, message).code(ErrorCode::Operator).hint(hint))
}

/// The error lists the releases that do exist, including those outside `--namespace`.
fn not_found(
    context: &Context,
    searched: &Workloads,
    missing: Option<&ProfileNotFound>,
) -> Failure {
    let scope = searched.scope();
    let (kind, mut message) = match missing {
        Some(missing) => {
            (ErrorKind::InvalidProfile, format!("{missing}\nno release with that name in {scope}"))
        }
        None => {
            (ErrorKind::Usage, format!("found no profiles, and no RabbitMQ releases in {scope}"))
        }
    };

    let everywhere = context.globals.namespace.as_ref().and_then(|_| {
        Workloads::fetch(context, &searched.target, None).ok().filter(|it| !it.is_restricted)
    });
    let existing = everywhere.as_ref().unwrap_or(searched);
    if !existing.all.is_empty() {
        let titles: Vec<String> = existing.all.iter().map(Workload::title).collect();
        message += &format!("\nexisting releases: {}", titles.join(", "));
    }

    let names: Vec<&str> = existing.all.iter().map(|workload| workload.release.as_str()).collect();
    let similar = missing.and_then(|missing| nearest(&missing.name, &names));
    let hint =
        if let Some(missing) = missing.filter(|it| !it.existing.is_empty() && similar.is_none()) {
            missing.hint()
        } else if let Some(workload) = existing.named(similar).first() {
            // Never suggest a mutating command for a release that is only a guess.
            let typed = context.globals.command.as_str();
            let only_reads = context.operation.is_none()
                && context.globals.omitted_name == OmittedName::MeansOnlyProfileOrRelease;
            let command = if only_reads { typed } else { "status" };
            Some(workload.command(context, command).into())
        } else if searched.is_restricted {
            Some("pass --namespace, since you cannot list StatefulSets in all namespaces".into())
        } else if let Some(missing) = missing {
            missing.hint()
        } else {
            Some(mqctl!["init", "prodmq"].comment("creates profiles/prodmq.yaml"))
        };
    Failure { hints: Vec::from_iter(hint), ..Failure::new(kind, message) }
}

/// Rejects a Deployment and suggests the equivalent kubectl commands.
pub(crate) fn require_stateful_set(release: &Release) -> Result<(), Failure> {
    let Release { profile, target, names } = release;
    if !profile.is_deployment() {
        return Ok(());
    }
    let Some(live) = &profile.discovered else { return Ok(()) };

    let message = format!(
        "`{}` is a Deployment; mqctl can only stop and start brokers in a StatefulSet",
        release.name()
    );
    let failure = Failure::before_changes(ErrorKind::Mismatch, message);
    if live.is_scaled_to_zero {
        return Err(failure.hint(live.scale(target, 1).comment("starts the broker")));
    }

    if live.node_name != NodeName::Fixed {
        let doctor = mqctl!["doctor", profile.name];
        let hint = doctor.comment("a new pod would start empty; this shows how to prevent that");
        return Err(failure.code(ErrorCode::NodeName).hint(hint));
    }

    let restart = target.kubectl(&["delete", "pod", &names.pods[0]]);
    Err(failure
        .hint(restart.comment("restarts the broker; any data not on a volume is lost"))
        .hint(live.scale(target, 0).comment("stops it, with the same data loss")))
}

/// Suggests a fix for the profile of a release that isn't installed, if there is a release with the
/// same name in another namespace or a similar name in this one.
pub(crate) fn correction(context: &Context, target: &Target) -> Option<Correction> {
    let workloads = Workloads::fetch(context, target, None).ok()?;
    let (setting, workload) = workloads.all.iter().find_map(|workload| {
        let Workload { namespace, release, .. } = workload;
        match (*namespace == target.namespace, *release == target.release) {
            (false, true) if context.globals.namespace.is_none() => {
                nearest(&target.namespace, &[namespace])?;
                Some((Some(format!("namespace: {namespace}")), workload))
            }
            (false, true) => Some((None, workload)),
            (true, false) => {
                nearest(&target.release, &[release])?;
                Some((Some(format!("release: {release}")), workload))
            }
            _ => None,
        }
    })?;
    let flag = format!("--namespace {}", workload.namespace);
    Some(Correction { setting, flag, remark: format!("if you meant {}", workload.title()) })
}

/// How to reach the release that the user probably meant.
pub struct Correction {
    /// A line for the profile, unless the mistake is in `flag`.
    pub(crate) setting: Option<String>,
    pub(crate) flag: String,
    pub(crate) remark: String,
}

impl From<Correction> for Text {
    fn from(Correction { setting, flag, remark }: Correction) -> Self {
        setting.map_or_else(|| flag.into(), Self::setting).comment(remark)
    }
}

/// Inserts the [`correction`] ahead of the hint to install the release.
pub(crate) fn advise(context: &Context, mut error: anyhow::Error) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.code == Some(ErrorCode::NotInstalled)
        && let Some(hint) = context.loaded.get().and_then(|target| correction(context, target))
    {
        failure.hints.insert(0, hint.into());
    }
    error
}

impl Workload {
    /// `command` may have several words, such as `definitions export`.
    pub(crate) fn command(&self, context: &Context, command: &str) -> Command {
        let name = self.argument(context);
        let command = Command::mqctl(command.split(' ')).args([&name]);
        if name == self.release { command.args(["-n", &self.namespace]) } else { command }
    }

    /// The NAME argument for this workload: `NAMESPACE/RELEASE` if a profile shadows the release
    /// name.
    fn argument(&self, context: &Context) -> String {
        match profile::find(&self.release, None, &context.search_path()) {
            Ok(_) => self.title(),
            Err(_) => self.release.clone(),
        }
    }
}
