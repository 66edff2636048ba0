//! Detects that a new profile's release already exists, in which case the defaults wouldn't
//! describe it.

use std::path::Path;

use anyhow::Result;

use super::InitArgs;
use super::take_over::{self, refusals};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::discovery::Workloads;
use crate::profile::draft::{InitAnswers, InitField};
use crate::text::mqctl;
use crate::ui::output;

/// Looks for brokers with the target's release name. Without `--namespace`, it searches all
/// namespaces, unless the flags describe a new release.
pub(super) fn find(args: &InitArgs, target: &Target, context: &Context) -> Result<Option<Target>> {
    let has_namespace = context.globals.namespace.is_some() || args.describes_new_release();
    let namespace = has_namespace.then_some(target.namespace.as_str());

    // `init` must still work for a user who isn't allowed to read the cluster.
    let Ok(workloads) = Workloads::fetch(context, target, namespace) else { return Ok(None) };
    let found = workloads.named(Some(&target.release));
    let Some(first) = found.first() else { return Ok(None) };

    if found.iter().any(|other| other.namespace != first.namespace) {
        let titles: Vec<String> = found.iter().map(|workload| workload.title()).collect();
        let message = format!("more than one release has this name: {}", titles.join(", "));
        let hint = mqctl!["init", target.release, "-n", first.namespace];
        return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into());
    }

    let target = Target {
        release: first.release.clone(),
        namespace: first.namespace.clone(),
        ..target.clone()
    };
    if first.is_deployment {
        context.set_target_flags(None);
        return Err(refusals::unmanageable(&target, "is a Deployment").into());
    }
    Ok(Some(target))
}

pub(super) fn take_over(
    args: &InitArgs,
    target: &Target,
    answers: InitAnswers,
    path: &Path,
    context: &Context,
) -> Result<ExitCode> {
    let Target { release, namespace, .. } = target;
    let exists = format!("`{}` already exists in namespace `{namespace}`", release.escape_debug());
    if args.describes_new_release() {
        context.set_target_flags(None);
        let message = format!("{exists}, but the flags describe a new release");
        let chart = args.chart.iter().flat_map(|chart| ["--chart", chart]);
        return Err(Failure::before_changes(ErrorKind::Usage, message)
            .hint(mqctl!["init", release, "-n", namespace].args(chart).comment("to take it over"))
            .hint("for a new release, choose a different name or --namespace")
            .into());
    }

    output::print_status(format!("{exists}; reading its settings"));
    take_over::run(args, release, answers.with(InitField::Namespace, namespace), path, context)
}
