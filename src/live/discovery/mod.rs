//! Finds RabbitMQ in the cluster, for the commands that need no profile.
//!
//! [`Workloads`] lists what runs RabbitMQ, `describe` reads names and paths from the objects of one
//! of them, and `login` follows its pod template to the credentials.

use anyhow::Result;

use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::rabbitmq_cluster::RabbitmqCluster;
use crate::kube::target::Target;
use crate::kube::{kubectl, objects, operator};
use crate::live::state::operator::show_pods;
use crate::profile::discovered::NodeName;
use crate::profile::errors::nearest;
use crate::profile::{self, OmittedName, ProfileNotFound, Release, draft};
use crate::system::units::DnsLabel;
use crate::text::printable::one_line;
use crate::text::{Command, Text, mqctl, text};
use crate::ui::{output, prompt};

pub(crate) use describe::describe;
pub use workloads::{Workload, Workloads};

mod describe;
pub(crate) mod login;
mod workloads;

/// Returns the release of the profile with this name, or else the release in the cluster.
/// `NAMESPACE/RELEASE` never means a profile.
///
/// # Errors
/// Neither exists, several releases are possible, or the cluster cannot be read.
pub(crate) fn load(context: &Context, name: Option<&str>) -> Result<Release> {
    if means_profile(context, name) {
        return context.load(name);
    }

    let missing = name.and_then(|name| profile::find(name, None, &context.search_path()).err());
    let (namespace, release) = name.and_then(split_qualified).unzip();
    let workloads = list_in(context, namespace.or(context.globals.namespace.as_deref()))?;
    let candidates = workloads.named(release.or(name));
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

/// For a command that reads again and again: the pod of a Deployment gets a new name when it is
/// replaced.
pub(crate) fn renew(context: &Context, release: &Release) -> Result<Release> {
    if !release.profile.is_deployment() {
        return Ok(release.clone());
    }
    load(context, Some(&format!("{}/{}", release.target.namespace, release.target.release)))
}

/// Lists the namespace of `--namespace`, or else all that the user may read.
pub(crate) fn list(context: &Context) -> Result<Workloads> {
    list_in(context, context.globals.namespace.as_deref())
}

/// Without a namespace, it lists all that the user may read.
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

    let problem = match candidates {
        [only] if name.is_some() => return Ok(only),
        [only] if !has_consent || context.globals.omitted_name != OmittedName::Refused => {
            output::print_status(format!("using the only release, {}", only.title()));
            return Ok(only);
        }
        [_] => format!("`{command}` needs the name of the release if it does not ask"),
        _ if context.may_ask() => return Ok(candidates[prompt::select("Release", &titles)?]),
        _ => format!("several releases are possible:\n  {}", titles.join("\n  ")),
    };

    let mut failure =
        Failure::new(ErrorKind::Usage, problem).hint(candidates[0].command(context, command));
    if command == "doctor" {
        failure = failure.hint(mqctl!["doctor", "-A"].comment("checks all of them"));
    }
    Err(failure.into())
}

/// Explains a RabbitmqCluster for which the operator hasn't created a StatefulSet.
fn unapplied_cluster(
    context: &Context,
    searched: &Workloads,
    name: Option<&str>,
) -> Option<Failure> {
    let mut call = vec![operator::RESOURCE];
    call.extend(searched.namespace.is_none().then_some("--all-namespaces"));
    let namespace = searched.namespace.clone().unwrap_or_else(|| searched.target.namespace.clone());
    let target = Target { namespace, ..searched.target.clone() };
    let reply = context.tools.run(&kubectl::list_at_once(&target, &call)).ok()?;

    let cluster = objects::read_all::<RabbitmqCluster>(&reply)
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
            (one_line(message), edit.comment("correct what the message names"))
        }
        None => ("the operator hasn't applied it".to_owned(), show_pods(&target).into()),
    };
    let message =
        format!("RabbitmqCluster `{}` has no brokers: {reason}", one_line(&target.release));
    Some(Failure::new(ErrorKind::Mismatch, message).code(ErrorCode::Operator).hint(hint))
}

/// Names what exists instead, also in other namespaces than that of `--namespace`.
fn not_found(
    context: &Context,
    searched: &Workloads,
    missing: Option<&ProfileNotFound>,
) -> Failure {
    let scope = searched.scope();
    let (kind, mut message) = match missing {
        Some(missing) => {
            (ErrorKind::InvalidProfile, format!("{missing}\nno release of this name in {scope}"))
        }
        None => (ErrorKind::Usage, format!("no profile exists, and no RabbitMQ runs in {scope}")),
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
            // A guess must not lead to a change of another release.
            let typed = context.globals.command.as_str();
            let only_reads = context.operation.is_none()
                && context.globals.omitted_name == OmittedName::MeansOnlyProfileOrRelease;
            let command = if only_reads { typed } else { "status" };
            Some(workload.command(context, command).into())
        } else if searched.is_restricted {
            Some("pass --namespace: you may not list statefulsets in all namespaces".into())
        } else if let Some(missing) = missing {
            missing.hint()
        } else {
            Some(mqctl!["init", "prodmq"].comment("creates profiles/prodmq.yaml"))
        };
    Failure { hints: Vec::from_iter(hint), ..Failure::new(kind, message) }
}

/// Refuses a Deployment, and names the commands of kubectl that do the work there.
pub(crate) fn require_stateful_set(release: &Release) -> Result<(), Failure> {
    let Release { profile, target, names } = release;
    let Some(live) = profile.discovered.as_ref().filter(|_| profile.is_deployment()) else {
        return Ok(());
    };

    let message = format!(
        "`{}` is a Deployment, and mqctl stops and starts only the brokers of a StatefulSet",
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
        .hint(restart.comment("restarts the broker; data that is on no volume is lost"))
        .hint(live.scale(target, 0).comment("stops it, with the same loss")))
}

/// For a release that is not installed: returns the correction of its profile, if a release with
/// the same name runs in another namespace, or one with a similar name in the same.
pub(crate) fn correction(context: &Context, target: &Target) -> Option<Text> {
    let workloads = Workloads::fetch(context, target, None).ok()?;
    let (field, workload) = workloads.all.iter().find_map(|workload| {
        let Workload { namespace, release, .. } = workload;
        match (*namespace == target.namespace, *release == target.release) {
            (false, true) if context.globals.namespace.is_none() => {
                nearest(&target.namespace, &[namespace])?;
                Some((Text::setting(format!("namespace: {namespace}")), workload))
            }
            (false, true) => Some((format!("--namespace {namespace}").into(), workload)),
            (true, false) => {
                nearest(&target.release, &[release])?;
                Some((Text::setting(format!("release: {release}")), workload))
            }
            _ => None,
        }
    })?;
    Some(text![field, "     ", Text::remark(format!("if you mean {}", workload.title()))])
}

/// Puts the [`correction`] before the hint to install a release.
pub(crate) fn advise(context: &Context, mut error: anyhow::Error) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.code == Some(ErrorCode::NotInstalled)
        && let Some(hint) = context.loaded.get().and_then(|target| correction(context, target))
    {
        failure.hints.insert(0, hint);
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

    /// The NAME for commands. If a profile has the name of the release, it is `NAMESPACE/RELEASE`.
    fn argument(&self, context: &Context) -> String {
        match profile::find(&self.release, None, &context.search_path()) {
            Ok(_) => self.title(),
            Err(_) => self.release.clone(),
        }
    }
}
