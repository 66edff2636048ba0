//! `mqctl check [NAME]`: runs the `init` and `install` preflight checks without stopping at the
//! first failure.

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::diagnosis::forecast::ports::{self, ClosedPort};
use crate::error;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::kube::{kubectl, permissions};
use crate::live::Live;
use crate::live::credentials::binding_secret::BindingSecret;
use crate::live::install_options::{self, InstallOptions};
use crate::live::observe::permissions::{
    EXPOSE_PERMISSIONS, INSTALL_PERMISSIONS, LEASE_PERMISSIONS, install_permissions,
};
use crate::live::observe::{self, StateQuery};
use crate::live::preview;
use crate::live::preview::profile_objects::{self, ObjectSource};
use crate::live::references::{self, Planned};
use crate::live::rendered::RenderedRelease;
use crate::live::state::{ClusterState, Existence};
use crate::operations::deploy::preconditions;
use crate::profile::{self, Release, draft};
use crate::text::{Text, mqctl, text};
use crate::ui::output;
use page::Status::{Failed, Forbidden, Passed, Skipped, Unknown};
use page::{CheckOutcome, CheckReport, Checks};

pub(crate) mod files;
pub(crate) mod page;
mod production;

/// Check the profile, tools, permissions and storage
///
/// Finds problems before you install, without changing anything. Validates the profile, its
/// definitions and its secrets, tries the chart in a server-side dry run, and looks for missing
/// Secrets, ConfigMaps and namespaces. Secret commands run only if you've approved them. Free
/// capacity and image pulls aren't checked. Without a profile, the default settings are used.
///
/// Exits with 1 if a check fails, 65 if the profile is invalid, or 69 if something couldn't be
/// checked. Production recommendations don't affect the exit code.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl check -n shop              check the namespace `shop`
  mqctl check prodmq               check a profile and its cluster
  mqctl check --offline prodmq     check only the files")]
pub struct CheckArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Check only the profile and its files, without contacting the cluster
    #[arg(long)]
    pub offline: bool,
    /// Don't read secret sources (variables, files and commands)
    #[arg(long)]
    pub no_sources: bool,
}

pub(crate) fn run(args: &CheckArgs, context: &Context) -> Result<ExitCode> {
    if args.offline {
        return files::run(args, context);
    }

    let is_named = args.name.is_some() || context.globals.profile.is_some();
    let profile_count = profile::list(&context.search_path()).len();
    let has_profile = is_named || profile_count == 1;

    let mut release = if has_profile {
        context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?
    } else {
        if profile_count > 1 {
            output::print_status(text![
                "Found several profiles. To check one, run: ",
                mqctl!["check", "NAME"]
            ]);
        }
        context.set_target_flags(context.globals.namespace.as_deref());
        context.release(draft::default_profile()?)?
    };

    if has_profile {
        files::require_valid(&release.profile, args, context)?;
    }

    let (checks, objects) = run_checks(context, &mut release)?;
    let revision = RenderedRelease::new(objects.clone());
    if let Some(refusal) =
        ClosedPort::refusal(&ClosedPort::predict(&release, &revision), &release.profile)
    {
        return Err(refusal.into());
    }
    ports::of_chart(&release, &revision).into_iter().for_each(output::print_warning);

    let report = CheckReport {
        target: &release.target,
        profile: has_profile.then_some(release.profile.name.as_str()),
        checks,
        production_gaps: if has_profile {
            production::gaps(&release, &objects)
        } else {
            Vec::new()
        },
    };
    context.stop_if_interrupted()?;

    if context.json() {
        output::print_json(report.document());
    } else {
        output::print_result(report.page());
    }
    Ok(report.exit_code())
}

/// Returns the outcomes, plus the rendered objects if the checks got that far.
/// Updates `release` to the installed version if its profile doesn't set one.
fn run_checks(context: &Context, release: &mut Release) -> Result<(Checks, Vec<Value>)> {
    if let Err(error) = context.require_tools() {
        return Ok((without_cluster(CheckOutcome::from_error(Failed, &error)), Vec::new()));
    }

    let options = install_options::fetch(&context.tools, &release.target);
    if !options.complete {
        return Ok((without_cluster(check_tools(&options)), Vec::new()));
    }

    let query = StateQuery::new(release, &[]);
    let (namespace, state) = match Live::observe(&context.tools, &query) {
        Ok(state) => (check_namespace(context, release, &state), state.into_state()),
        Err(error) if error::error_code_of(&error) == Some(ErrorCode::Operator) => {
            let checks = vec![
                ("tools", check_tools(&options)),
                ("operator", CheckOutcome::from_error(Failed, &error)),
                ("storage", check_storage(release, &options)),
            ];
            return Ok((checks, Vec::new()));
        }
        Err(error) => (CheckOutcome::from_error(Unknown, &error), ClusterState::default()),
    };
    context.stop_if_interrupted()?;

    *release = state.with_installed_version(release);
    let rendered = profile_objects::render_objects(context, release, &state)?;
    let checks = vec![
        ("tools", check_tools(&options)),
        ("namespace", namespace),
        ("permissions", check_permissions(context, release, state.namespace)),
        ("storage", check_storage(release, &options)),
        ("admission", check_admission(context, release, &state, &rendered)?),
        ("references", check_references(context, release, &rendered)),
    ];

    match rendered {
        ObjectSource::ByHelm(objects) => Ok((checks, objects)),
        _ => Ok((checks, Vec::new())),
    }
}

fn without_cluster(tools: CheckOutcome) -> Checks {
    let mut checks = vec![("tools", tools)];
    for name in ["namespace", "permissions", "storage", "admission", "references"] {
        checks.push((
            name,
            CheckOutcome::new(Unknown, "needs helm, kubectl and a reachable cluster"),
        ));
    }
    checks
}

fn check_tools(options: &InstallOptions) -> CheckOutcome {
    if !options.missing.is_empty() {
        let status = if options.is_reachable { Failed } else { Unknown };
        return CheckOutcome::new(status, options.missing.join("; "));
    }

    match &options.versions {
        Some(versions) => CheckOutcome::new(Passed, versions),
        None => CheckOutcome::new(
            Unknown,
            "`kubectl version` did not report the client and server versions",
        ),
    }
}

fn check_namespace(context: &Context, release: &Release, state: &ClusterState) -> CheckOutcome {
    if let Err(error) = observe::require_can_change(state, &release.target) {
        return CheckOutcome::from_error(Failed, &error);
    }

    // `install` creates only the release's namespace, so those for bindings must already exist.
    for binding in release.profile.users.iter().filter_map(|user| user.binding.as_ref()) {
        let secret = match BindingSecret::fetch(&context.tools, &release.target, binding) {
            Ok(secret) => secret,
            Err(error) => return CheckOutcome::from_error(Unknown, &error),
        };
        if let Err(error) = secret.require_namespace(&context.tools) {
            return CheckOutcome::from_error(Failed, &error);
        }
    }

    let name = &release.target.namespace;
    match state.namespace {
        Existence::Present(()) => CheckOutcome::new(Passed, format!("`{name}` exists")),
        Existence::Missing => CheckOutcome::new(Passed, format!("`{name}` will be created")),
        Existence::Unknown => {
            CheckOutcome::new(Forbidden, format!("no permission to read namespace `{name}`"))
        }
    }
}

fn check_permissions(context: &Context, release: &Release, namespace: Existence) -> CheckOutcome {
    let mut needed = [&install_permissions(&release.profile)[..], &LEASE_PERMISSIONS].concat();
    if release.profile.expose.is_some() {
        let additional = EXPOSE_PERMISSIONS
            .iter()
            .filter(|permission| !INSTALL_PERMISSIONS.contains(permission));
        needed.extend(additional);
    }
    if namespace == Existence::Missing {
        needed.push(("create", "", "namespaces"));
    }

    let review = permissions::review(&context.tools, &release.target, &needed);
    let state = ClusterState { denied: review.denied, ..ClusterState::default() };
    if let Err(error) = observe::require_permissions_in(&needed, &state, &release.target) {
        return CheckOutcome::from_error(Failed, &error);
    }

    if let Some(reason) = review.problem {
        return CheckOutcome::new(Unknown, format!("the access review failed: {reason}"));
    }
    let message = format!("you have all {} permissions needed to install", needed.len());
    CheckOutcome::new(Passed, message)
}

fn check_storage(release: &Release, options: &InstallOptions) -> CheckOutcome {
    let class = release.profile.storage.class.as_deref();
    if let Some(problem) = options.missing_class(class) {
        let hint = Text::setting("storage: {class: NAME}").comment("in the profile");
        return CheckOutcome::new(Failed, problem).hint(hint);
    }

    match class.or(options.default_class()) {
        Some(class) if options.classes.is_some() => {
            CheckOutcome::new(Passed, format!("StorageClass `{class}` exists"))
        }
        _ => CheckOutcome::new(Forbidden, "no permission to list StorageClasses"),
    }
}

fn check_admission(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    rendered: &ObjectSource,
) -> Result<CheckOutcome> {
    if let Some(failure) = preconditions::other_chart(release, state) {
        return Ok(CheckOutcome::from_error(Failed, &failure.into()));
    }

    // The dry run would collide with the existing pods.
    if state.release.is_present() || state.stateful_set.is_some() {
        return Ok(CheckOutcome::new(
            Skipped,
            format!("`{}` is already installed", release.name()),
        ));
    }

    let objects = match rendered {
        ObjectSource::ByHelm(objects) if !objects.is_empty() => objects,
        ObjectSource::Refused(reason) => return Ok(CheckOutcome::new(Failed, reason)),
        ObjectSource::Unreached(reason) => return Ok(CheckOutcome::new(Unknown, reason)),
        _ => return Ok(CheckOutcome::new(Unknown, "Helm rendered no objects")),
    };

    let dry_run = preview::dry_run_install(&release.target, state.namespace, objects);
    let reply = context.tools.run(&dry_run)?;
    if let Some(failure) = preview::install_rejection(&reply, state.namespace) {
        return Ok(CheckOutcome::from_error(Failed, &context.advise(failure.into())));
    }

    let place = if state.namespace == Existence::Missing { " in namespace `default`" } else { "" };
    if !reply.success() {
        let reason = kubectl::last_error_line(&reply);
        return Ok(CheckOutcome::new(Unknown, format!("the dry run{place} failed: {reason}")));
    }
    Ok(CheckOutcome::new(Passed, format!("all objects passed a dry run{place}")))
}

fn check_references(context: &Context, release: &Release, rendered: &ObjectSource) -> CheckOutcome {
    let ObjectSource::ByHelm(objects) = rendered else {
        return CheckOutcome::new(Unknown, "Helm could not render the chart");
    };
    let Some(set) = references::rendered_set(release, objects) else {
        return CheckOutcome::new(Unknown, "Helm rendered no StatefulSet for the brokers");
    };

    let planned = Planned::by_deploy(release, objects, &[]);
    let report = match references::check(&context.tools, &release.target, &set, &planned) {
        Ok(report) => report,
        Err(error) => return CheckOutcome::from_error(Unknown, &error),
    };

    if let Some(failure) = report.refusal(release) {
        return CheckOutcome::from_error(Failed, &failure.into());
    }
    match report.warning() {
        Some(warning) => CheckOutcome::new(Forbidden, warning),
        None => CheckOutcome::new(Passed, "everything the pods refer to is available"),
    }
}
