//! Restores the profile that mqctl has recorded on its Secret. This changes nothing in the cluster.
//!
//! The record is text from outside. It cannot name another target, and its sources of secrets are
//! neither read nor run here.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::refusals::refusal;
use super::{local_inputs, locate_chart};
use crate::chart::lookup::{ChartLookup, LookupPolicy};
use crate::chart::{ChartLocation, ChartRequest};
use crate::commands::deploy::planner::about;
use crate::commands::deploy::steps::store_credentials::write_secrets_file;
use crate::commands::init::planner::{write_profile, write_rule, written_line};
use crate::commands::init::{InitArgs, may_replace, read_files};
use crate::context::Context;
use crate::engine::{Plan, Step};
use crate::error::exit_code::ExitCode;
use crate::kube::annotations::PROFILE;
use crate::kube::kubectl;
use crate::kube::target::Target;
use crate::profile::draft::ProfileDraft;
use crate::profile::{self, edit, record};
use crate::release::credentials;
use crate::release::live::Live;
use crate::release::observe::StateQuery;
use crate::system::secret::SecretStore;
use crate::system::yaml;
use crate::ui::prompt::Interactivity;

pub(super) fn fetch_record(context: &Context, target: &Target) -> Result<Option<String>> {
    let secret = format!("secret/{}-mqctl-credentials", target.release);
    let reply = context.tools.run(&kubectl::get(target, &[secret]), &SecretStore::default())?;
    if !reply.success() {
        return Err(kubectl::from_output("kubectl get", &reply).into());
    }

    Ok(kubectl::items(&reply)
        .iter()
        .find_map(|secret| record::decode(secret["metadata"]["annotations"][PROFILE].as_str()?)))
}

pub(super) fn run(
    args: &InitArgs,
    recorded: String,
    target: &Target,
    path: &Path,
    context: &Context,
) -> Result<ExitCode> {
    let Some(text) = with_target(recorded, args, target, path, context.globals.context.is_some())
    else {
        let message = format!("the recorded profile of `{}` is damaged", target.release);
        let secret = format!("{}-mqctl-credentials", target.release);
        let remove = target.kubectl(&["annotate", "secret", &secret, &format!("{PROFILE}-")]);
        return Err(refusal(message).hint(remove.comment("then the same command again")).into());
    };
    let destination = format!("{}/{}", target.namespace, target.release);
    let own_fields = args.chart.as_ref().map(|_| "chart.ref");
    local_inputs::require_approval(context, &text, &destination, own_fields.as_slice())?;

    let draft = parse(context, text, path, LookupPolicy::IfNeeded)?;
    let profile = &draft.profile;
    let release = context.release(profile.clone())?;
    let mut state = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;

    let files = read_files(&draft, may_replace(args, context))?;
    let detail = "restored from its record in the cluster".to_owned();
    let mut steps = Vec::from_iter(write_profile(&files)?.map(|step| Step { detail, ..step }));
    steps.extend(write_rule(&files));

    let mut secrets = SecretStore::default();
    if profile.credentials.password.is_none() && profile.credentials.erlang_cookie.is_none() {
        let local = credentials::local(context, profile)?;
        let found = credentials::check_against_cluster(local, profile, &mut state)?;
        steps.extend(write_secrets_file(&found, found.to_generate()));
        secrets = found.secrets;
    }

    let next_command = if state.release.is_present() { "status" } else { "install" };
    let plan = Plan {
        summary: about(profile),
        warnings: local_inputs::command_warnings(profile),
        no_change_message: format!("nothing to write: {} is up to date", path.display()).into(),
        next_steps: vec![written_line(profile, next_command)],
        lease: None,
        ..Plan::new("init", &release, &state, steps)
    };
    context.run_plan(&plan, &mut secrets)
}

/// Makes the profile name the release on which it was found. The file and the kube context may have
/// had other names, and `--namespace` may have replaced its namespace.
fn with_target(
    mut text: String,
    args: &InitArgs,
    target: &Target,
    path: &Path,
    is_pinned: bool,
) -> Option<String> {
    let fields = yaml::parse_lenient(&text).ok()?;
    let name = profile::name_of(path);
    let context = target.context_name();
    let default_context = if is_pinned { "" } else { context };

    for (key, default, value) in [
        ("release", name.as_str(), target.release.as_str()),
        ("namespace", "", target.namespace.as_str()),
        ("context", default_context, context),
    ] {
        if fields[key].as_str().unwrap_or(default) != value {
            text = edit::with_field(&text, &[key], value.into())?;
        }
    }

    let Some(chart) = &args.chart else { return Some(text) };
    let key: &[&str] = if fields["chart"].is_string() { &["chart"] } else { &["chart", "ref"] };
    edit::with_field(&text, key, locate_chart(chart.clone(), path).reference.into())
}

/// Parses a profile whose file isn't written yet.
pub(crate) fn parse(
    context: &Context,
    text: String,
    path: &Path,
    policy: LookupPolicy,
) -> Result<ProfileDraft> {
    let helm =
        ChartLookup { tools: &context.tools, interactivity: Interactivity::NonInteractive, policy };

    let lookup = |request: &ChartRequest| {
        let mut request = request.clone();
        if let ChartLocation::Local(chart) = &mut request.location {
            *chart = bypass_profiles_folder(chart);
        }
        helm.metadata(&request)
    };

    let profile = profile::read_with(&text, path, &lookup).map_err(|error| {
        refusal(format!("the recorded profile cannot be used here: {error}"))
            .hint("if its chart is in another place, name that with --chart")
    })?;
    Ok(ProfileDraft { profile, text })
}

/// The folder `profiles` may not exist yet, in which case a path through it can't be resolved.
pub(crate) fn bypass_profiles_folder(chart: &Path) -> PathBuf {
    chart.strip_prefix("profiles/..").map_or(chart.to_owned(), |rest| Path::new(".").join(rest))
}
