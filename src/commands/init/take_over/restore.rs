//! Restores the profile that mqctl recorded on its Secret, without changing the cluster.
//!
//! The record is untrusted input. It can't redirect mqctl to another target, and its secret sources
//! aren't read or run here.

use std::path::Path;

use anyhow::Result;

use super::refusals::refusal;
use crate::chart::lookup::LookupPolicy;
use crate::commands::init::chart::NamedChart;
use crate::commands::init::{InitArgs, may_replace};
use crate::context::Context;
use crate::engine::{Plan, Step};
use crate::error::exit_code::ExitCode;
use crate::kube::annotations::PROFILE;
use crate::kube::objects::SecretObject;
use crate::kube::target::Target;
use crate::live::observe::StateQuery;
use crate::live::{Live, credentials};
use crate::operations::credentials::store::write_secrets_file;
use crate::operations::profile_file::create::{
    read_files, write_profile, write_rule, written_line,
};
use crate::operations::profile_file::recorded::parse;
use crate::operations::profile_file::{about, local_inputs};
use crate::profile::{self, edit, record};
use crate::system::secret::SecretStore;
use crate::system::yaml;

pub(super) fn fetch_record(context: &Context, target: &Target) -> Result<Option<String>> {
    let name = format!("{}-mqctl-credentials", target.release);
    let secret = context.tools.api(target).get::<SecretObject>(&name).require()?;
    Ok(secret.and_then(|secret| record::decode(secret.metadata.annotation(PROFILE)?)))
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
        let message = format!("the recorded profile for `{}` is corrupt", target.release);
        let secret = format!("{}-mqctl-credentials", target.release);
        let remove = target.kubectl(&["annotate", "secret", &secret, &format!("{PROFILE}-")]);
        return Err(refusal(message).hint(remove.comment("then try again")).into());
    };
    let destination = format!("{}/{}", target.namespace, target.release);
    let own_fields = args.chart.as_ref().map(|_| "chart.ref");
    local_inputs::require_approval(context, &text, &destination, own_fields.as_slice())?;

    let draft = parse(context, text, path, LookupPolicy::IfNeeded)?;
    let profile = &draft.profile;
    let release = context.release(profile.clone())?;
    let mut state = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;

    let files = read_files(&draft, may_replace(args, context))?;
    let detail = "restored from the copy in the cluster".to_owned();
    let mut steps = Vec::from_iter(write_profile(&files)?.map(|step| Step { detail, ..step }));
    steps.extend(write_rule(&files));

    let mut secrets = SecretStore::default();
    if profile.credentials.password.is_none() && profile.credentials.erlang_cookie.is_none() {
        let local = credentials::local(context, profile)?;
        let credentials = credentials::check_against_cluster(local, profile, &mut state)?;
        steps.extend(write_secrets_file(
            &credentials,
            credentials.to_generate(),
            !credentials.in_cluster,
        ));
        secrets = credentials.secrets;
    }

    let next_command = if state.release.is_present() { "status" } else { "install" };
    let plan = Plan {
        summary: format!("Restore the profile: {}", about(profile)),
        warnings: local_inputs::command_warnings(profile),
        no_change_message: format!("nothing to write: {} is up to date", path.display()).into(),
        next_steps: vec![written_line(profile, next_command)],
        lease: None,
        ..Plan::new("init", &release, &state, steps)
    };
    context.run_plan(plan.with_secrets(&mut secrets))
}

/// Points the profile at the release it was found on. The original file and kube context may have
/// had different names, and `--namespace` may have overridden the namespace.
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
    edit::with_field(&text, key, NamedChart::new(chart, path).reference.into())
}
