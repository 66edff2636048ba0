//! `mqctl check [NAME]`: runs the checks of `init` and `install`, and continues after a failed one

mod page;

use anyhow::Result;

use super::inspect::{self, page::ObjectSource};
use crate::chart::lookup::LookupPolicy;
use crate::cli::CheckArgs;
use crate::cluster::install_options::{self, InstallOptions};
use crate::cluster::observe::{self, StateQuery};
use crate::cluster::permissions::{EXPOSE_PERMISSIONS, INSTALL_PERMISSIONS, LEASE_PERMISSIONS, install_permissions};
use crate::cluster::{ClusterState, Existence, preview};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{self, code::ErrorCode};
use crate::plan::preconditions;
use crate::profile::{self, Release, draft};
use crate::terminal::{command_name, output};
use crate::tools::kubectl::{self, permissions};
use crate::tools::secret::SecretStore;
use page::Status::{Failed, Passed, Skipped, Unknown};
use page::{Outcome, Page};

pub(crate) fn run(args: &CheckArgs, context: &Context) -> Result<ExitCode> {
    let is_named = args.name.is_some() || context.globals.profile.is_some();
    let profiles = profile::list(&context.search_path()).len();
    let has_profile = is_named || profiles == 1;
    let release = if has_profile {
        context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?
    } else {
        if profiles > 1 {
            output::print_status(&command_name::localize("several profiles exist; to check one: mqctl check NAME"));
        }
        context.set_target_flags(context.globals.namespace.as_deref());
        context.release(draft::default_profile()?)?
    };
    let checks = run_checks(context, &release)?;
    context.stop_if_interrupted()?;
    let page = Page { target: &release.target, profile: has_profile.then_some(release.profile.name.as_str()), checks };
    output::print_result(&if context.json() {
        output::to_json_text(&page.to_json())
    } else {
        command_name::localize(&page.to_text()).into_owned()
    });
    Ok(page.exit_code())
}

fn run_checks(context: &Context, release: &Release) -> Result<Vec<(&'static str, Outcome)>> {
    if let Err(error) = context.require_tools() {
        return Ok(without_cluster(Outcome::from_error(Failed, &error)));
    }
    let options = install_options::fetch(&context.tools, &release.target);
    if !options.complete {
        return Ok(without_cluster(check_tools(&options)));
    }
    let (namespace, state) = match observe::fetch_state(&context.tools, &StateQuery::new(release, &[])) {
        Ok(state) => (check_namespace(release, &state), state),
        Err(error) if error::error_code_of(&error) == Some(ErrorCode::Operator) => {
            let (tools, operator) = (check_tools(&options), Outcome::from_error(Failed, &error));
            return Ok(vec![("tools", tools), ("operator", operator), ("storage", check_storage(release, &options))]);
        }
        Err(error) => (Outcome::from_error(Unknown, &error), ClusterState::default()),
    };
    context.stop_if_interrupted()?;
    Ok(vec![
        ("tools", check_tools(&options)),
        ("namespace", namespace),
        ("permissions", check_permissions(context, release, state.namespace)?),
        ("storage", check_storage(release, &options)),
        ("admission", check_admission(context, release, &state)?),
    ])
}

fn without_cluster(tools: Outcome) -> Vec<(&'static str, Outcome)> {
    let mut checks = vec![("tools", tools)];
    for name in ["namespace", "permissions", "storage", "admission"] {
        checks.push((name, Outcome::new(Unknown, "needs helm, kubectl and a reachable cluster")));
    }
    checks
}

fn check_tools(options: &InstallOptions) -> Outcome {
    if !options.missing.is_empty() {
        return Outcome::new(if options.is_reachable { Failed } else { Unknown }, options.missing.join("; "));
    }
    match &options.versions {
        Some(versions) => Outcome::new(Passed, versions),
        None => Outcome::new(Unknown, "`kubectl version` did not report the versions of kubectl and Kubernetes"),
    }
}

fn check_namespace(release: &Release, state: &ClusterState) -> Outcome {
    if let Err(error) = observe::require_can_change(state, &release.target) {
        return Outcome::from_error(Failed, &error);
    }
    let name = &release.target.namespace;
    match state.namespace {
        Existence::Present => Outcome::new(Passed, format!("`{name}` exists")),
        Existence::Missing => Outcome::new(Passed, format!("the installation creates `{name}`")),
        Existence::Unknown => Outcome::new(Unknown, format!("no permission to read namespace `{name}`")),
    }
}

fn check_permissions(context: &Context, release: &Release, namespace: Existence) -> Result<Outcome> {
    let mut needed = [&install_permissions(&release.profile)[..], &LEASE_PERMISSIONS].concat();
    if release.profile.expose.is_some() {
        needed.extend(EXPOSE_PERMISSIONS.iter().filter(|permission| !INSTALL_PERMISSIONS.contains(permission)));
    }
    if namespace == Existence::Missing {
        needed.push(("create", "", "namespaces"));
    }
    let reply = context.tools.run(&permissions::access_reviews(&release.target, &needed), &SecretStore::default())?;
    let state = ClusterState { denied: permissions::denied(&reply), ..ClusterState::default() };
    if let Err(error) = observe::require_permissions_in(&needed, &state, &release.target) {
        return Ok(Outcome::from_error(Failed, &error));
    }
    Ok(if permissions::count_allowed(&reply) == needed.len() {
        Outcome::new(Passed, format!("you have all {} permissions for an installation", needed.len()))
    } else if reply.success() {
        Outcome::new(Unknown, "the answer of the API server is incomplete")
    } else {
        Outcome::new(Unknown, format!("the access review failed: {}", kubectl::last_error_line(&reply)))
    })
}

fn check_storage(release: &Release, options: &InstallOptions) -> Outcome {
    let class = release.profile.storage.class.as_deref();
    if let Some(problem) = options.missing_class(class) {
        return Outcome::new(Failed, problem).hint("storage: {class: NAME}   # in the profile");
    }
    match class.or(options.default_class()) {
        Some(class) if options.classes.is_some() => Outcome::new(Passed, format!("StorageClass `{class}` exists")),
        _ => Outcome::new(Unknown, "no permission to list StorageClasses"),
    }
}

fn check_admission(context: &Context, release: &Release, state: &ClusterState) -> Result<Outcome> {
    if let Some(failure) = preconditions::other_chart(release, state) {
        return Ok(Outcome::from_error(Failed, &failure.into()));
    }
    // The dry run would collide with the existing pods.
    if state.release.is_some() || state.stateful_set.is_some() {
        return Ok(Outcome::new(Skipped, format!("`{}` is installed already", release.name())));
    }
    let objects = match inspect::rendered(context, release, state)? {
        ObjectSource::ByHelm(objects) if !objects.is_empty() => objects,
        ObjectSource::Refused(reason) => return Ok(Outcome::new(Failed, reason)),
        ObjectSource::Unreached(reason) => return Ok(Outcome::new(Unknown, reason)),
        _ => return Ok(Outcome::new(Unknown, "Helm rendered no objects")),
    };
    let call = preview::dry_run_install(&release.target, state.namespace, &objects);
    let reply = context.tools.run(&call, &SecretStore::default())?;
    if let Some(failure) = preview::install_rejection(&reply, state.namespace) {
        return Ok(Outcome::from_error(Failed, &context.advise(failure.into())));
    }
    let place = if state.namespace == Existence::Missing { " in namespace `default`" } else { "" };
    Ok(if reply.success() {
        Outcome::new(Passed, format!("a dry run{place} accepts all objects"))
    } else {
        Outcome::new(Unknown, format!("the dry run{place} failed: {}", kubectl::last_error_line(&reply)))
    })
}
