//! The preview of a change for the planner: the next revision as Helm renders it, and the brokers' answers.

use std::path::Path;

use anyhow::{Error, Result};
use serde_json::Value;

use super::network_policies;
use crate::chart;
use crate::cluster::preview::{UpgradePreview, preview};
use crate::cluster::render::render_chart;
use crate::cluster::secret_readers;
use crate::context::Context;
use crate::credentials;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::execute::backup;
use crate::plan::release_change::{NextRevision, ReleaseChange};
use crate::plan::{drift, install, recreate_statefulset, replaced_secrets, version_check};
use crate::profile::definitions::Definitions;
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart};
use crate::tools::secret::SecretKind;
use crate::tools::{helm, rabbitmq, yaml};

/// The result of the preview.
pub(super) struct ChangePreview {
    pub(super) next: Option<NextRevision>,
    /// All objects of the next revision. Empty if Helm did not render it.
    pub(super) objects: Vec<Value>,
}

impl ChangePreview {
    /// Previews the change. `is_plan` is true if the command only shows the plan.
    ///
    /// # Errors
    /// The chart does not render with these values, or the API server or Helm would refuse its objects.
    pub(super) fn fetch(
        context: &Context,
        change: &ReleaseChange<'_>,
        is_plan: bool,
        definitions: Option<&Definitions>,
    ) -> Result<Self> {
        let next = next_revision(context, change, definitions)
            .map_err(|error| with_adopt_hint(error, &change.release.profile.name))?;
        let objects = match next.as_ref().and_then(|next| next.preview.as_ref()) {
            Some(preview) => preview.rendered.clone(),
            None => first_objects(context, change, is_plan)?,
        };
        Ok(Self { next, objects })
    }
}

/// Returns the objects of the first revision. An installation of the built-in chart without values does not wait for
/// them: they are always valid. If its StatefulSet and Services do not exist, there is also no manual installation.
fn first_objects(context: &Context, change: &ReleaseChange<'_>, is_plan: bool) -> Result<Vec<Value>> {
    let (profile, state) = (&change.release.profile, change.state);
    let anything = state.stateful_set.is_some() || !state.services.is_empty();
    let is_default = profile.uses_embedded_chart() && !profile.uses_operator() && profile.values.is_empty();
    let plain = is_default && !anything && !is_plan;
    if plain || state.release.is_some() || change.opt_ins.without_chart {
        return Ok(Vec::new());
    }
    extract_chart(change)?;
    let call = helm::dry_run(&change.release.target, &change.chart, without_secrets(change));
    // Charts detect OpenShift by its APIs. For a first installation, Helm 4 reads them only in a server-side dry run.
    if state.assigns_users {
        let reply = context.tools.run(&helm::with_server_lookup(call.clone()), &change.credentials.secrets)?;
        if !helm::lacks_server_lookup(&reply) {
            return Ok(yaml::parse_documents(&helm::read_rendered(&reply)?));
        }
    }
    let reply = context.tools.run(&call, &change.credentials.secrets)?;
    // Helm renders an upgrade of the release that a rebuild has yet to delete, and refuses that if it is pending.
    if change.opt_ins.replaces_release && !reply.success() {
        let objects = render_offline(context, change)?;
        if !objects.is_empty() {
            return Ok(objects);
        }
    }
    Ok(yaml::parse_documents(&helm::read_rendered(&reply)?))
}

/// Renders all objects of the chart without the cluster, if Helm refuses to compare them with the existing ones.
///
/// # Errors
/// Helm cannot be started. If the chart does not render, the result is empty, and Helm reports the reason later.
pub(super) fn render_offline(context: &Context, change: &ReleaseChange<'_>) -> Result<Vec<Value>> {
    let reply = render_chart(&context.tools, &context.cache()?, change.release, change.state)?;
    Ok(if reply.success() { yaml::parse_documents(&reply.stdout) } else { Vec::new() })
}

/// Returns the values with the placeholder `(password)`, because the password may not exist yet.
fn without_secrets(change: &ReleaseChange<'_>) -> Vec<StdinPart> {
    vec![StdinPart::Text(change.values().to_string())]
}

/// Adds a hint if the chart did not find mqctl's Secret: the brokers still have its content.
fn with_adopt_hint(mut error: Error, profile: &str) -> Error {
    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.code == Some(ErrorCode::HelmPasswords)
    {
        failure.hints.push(format!("mqctl credentials adopt {profile}   # restores the Secret from the brokers"));
    }
    error
}

fn render(change: &ReleaseChange<'_>) -> Result<CommandSpec> {
    extract_chart(change)?;
    Ok(helm::dry_run(&change.release.target, &change.chart, change.release.profile.values_for_stdin(&change.values())))
}

fn extract_chart(change: &ReleaseChange<'_>) -> Result<()> {
    if change.release.profile.uses_embedded_chart() {
        chart::extract(change.release.profile.embedded, Path::new(&change.chart.reference))
    } else {
        Ok(())
    }
}

/// Asks the brokers of an existing release, even if nothing would change: only they can prove that the secrets work.
/// Helm renders the next revision if something might change.
fn next_revision(
    context: &Context,
    change: &ReleaseChange<'_>,
    definitions: Option<&Definitions>,
) -> Result<Option<NextRevision>> {
    if change.awaits_chart() || (change.state.release.is_none() && !change.opt_ins.without_chart) {
        return Ok(None);
    }
    let changes = install::might_change(change);
    let (secrets, user) = (&change.credentials.secrets, &change.release.profile.credentials.username);
    let asked: Vec<&str> = change.state.running().collect();
    let calls = drift::status_query(&change.release.profile, definitions)
        .with(version_check::needed_details(change))
        .with(rabbitmq::queue_report::DETAILS)
        .commands(&change.release.target, asked.iter().copied(), user, secrets);
    let (preview, replies) = compare_revisions(context, change, changes && install::comparable(change), calls)?;
    if let Some(preview) = &preview {
        network_policies::require_no_other(context, change, preview)?;
    }
    let cannot_grow = preview.as_ref().map(|preview| growth(context, change, preview)).transpose()?.flatten();
    let named = |(&pod, reply): (&&str, &CommandOutput)| (pod.to_owned(), rabbitmq::read(reply));
    let answers: Vec<_> = asked.iter().zip(&replies).map(named).collect();
    // The plan sets a new password, which the brokers do not have yet.
    let known = if secrets.get(SecretKind::NextPassword).is_some() {
        &[SecretKind::ErlangCookie][..]
    } else {
        &SecretKind::BOTH
    };
    credentials::check_against_brokers(change.credentials, change.release, &answers, known)?;
    let backup = backup::file(context, &change.release.target)?;
    let outgoing = replaced_secrets::outgoing(preview.as_ref(), change.state);
    let read_by_others = secret_readers::fetch(&context.tools, change.release, &outgoing)?;
    Ok(Some(NextRevision { preview, answers, cannot_grow, read_by_others, backup }))
}

/// Returns the API server's error if the volumes have to grow but cannot.
fn growth(context: &Context, change: &ReleaseChange<'_>, preview: &UpgradePreview) -> Result<Option<String>> {
    let Some(call) = recreate_statefulset::dry_run_resize(change, &preview.changes) else { return Ok(None) };
    let reply = context.tools.run(&call, &change.credentials.secrets)?;
    Ok((!reply.success()).then_some(reply.stderr))
}

/// Returns the next revision if Helm can compare it with the last one, and the brokers' replies in any case.
fn compare_revisions(
    context: &Context,
    change: &ReleaseChange<'_>,
    comparable: bool,
    brokers: Vec<CommandSpec>,
) -> Result<(Option<UpgradePreview>, Vec<CommandOutput>)> {
    let secrets = &change.credentials.secrets;
    // A chart that takes a secret as a value renders the same objects as before only with that secret.
    let renders = change.release.profile.chart.plain_secrets().iter().all(|name| secrets.get(*name).is_some());
    if !(comparable && renders) {
        let replies = context.tools.run_all(&brokers, secrets);
        return Ok((None, replies.into_iter().collect::<Result<_>>()?));
    }
    // Unlike external charts, the built-in chart generates no passwords or certificates.
    let render = (render(change)?, !change.release.profile.uses_embedded_chart());
    let (preview, replies) =
        preview(&context.tools, &change.release.target, change.state.stateful_set.as_ref(), render, brokers, secrets)?;
    Ok((Some(preview), replies))
}
