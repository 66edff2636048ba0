//! Previews a change for the planner: has Helm render the next revision, and queries the brokers.

use std::path::Path;

use anyhow::{Error, Result};
use serde_json::Value;

use super::next_revision::NextRevision;
use super::request::ChangeRequest;
use super::steps::{recreate_statefulset, replaced_secrets};
use crate::context::Context;
use crate::definitions::Definitions;
use crate::diagnosis::forecast::drift;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::live::credentials;
use crate::live::preview::render::render_chart;
use crate::live::preview::{UpgradePreview, preview};
use crate::operations::definitions::backup;
use crate::profile::Profile;
use crate::profile::Release;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::secret::SecretKind;
use crate::text::mqctl;
use crate::{chart, helm, rabbitmq};

#[derive(Default)]
pub(crate) struct ChangePreview {
    pub(crate) next: NextRevision,
    /// All objects in the next revision. Empty if Helm didn't render it, or if it's unreadable.
    pub(crate) objects: Vec<Value>,
}

impl ChangePreview {
    /// Previews the change. `is_plan` is true if the command only shows the plan.
    ///
    /// # Errors
    /// The chart does not render with these values, or the API server or Helm would refuse its
    /// objects.
    pub(super) fn fetch(
        context: &Context,
        request: &ChangeRequest<'_>,
        is_plan: bool,
        definitions: Option<&Definitions>,
    ) -> Result<Self> {
        let mut next = fetch_next_revision(context, request, definitions)
            .map_err(|error| with_adopt_hint(error, &request.release.profile.name))?;

        let objects = match &next.preview {
            Some(preview) => preview.rendered.clone(),
            None => render_first_revision(context, request, is_plan)?.unwrap_or_else(|reason| {
                next.unreadable = Some(reason);
                Vec::new()
            }),
        };
        Ok(Self { next, objects })
    }
}

/// Also queries an existing release's brokers, because only they can prove that the secrets work.
fn fetch_next_revision(
    context: &Context,
    request: &ChangeRequest<'_>,
    definitions: Option<&Definitions>,
) -> Result<NextRevision> {
    let ChangeRequest { release, state, .. } = *request;
    let Release { profile, target, .. } = release;
    if request.awaits_chart() || (state.release.is_missing() && !request.opt_ins.without_chart) {
        return Ok(NextRevision::default());
    }

    // Query the brokers while Helm is rendering.
    let secrets = &request.credentials.secrets;
    let queries = drift::status_query(profile, definitions)
        .with(rabbitmq::queue_report::DETAILS)
        .commands(target, state.running(), &profile.credentials.username, secrets);
    let (comparison, replies) = compare_revisions(context, request, queries)?;
    let unreadable = comparison.as_ref().err().cloned();
    let preview = comparison.ok().flatten();

    let cannot_grow = preview.as_ref().and_then(|preview| {
        recreate_statefulset::fetch_resize_error(&context.tools, request, &preview.changes)
    });

    let answers: Vec<_> = state
        .running()
        .zip(&replies)
        .map(|(pod, reply)| (pod.to_owned(), rabbitmq::read(reply)))
        .collect();
    // The brokers won't know a pending password until the plan sets it.
    let known: &[SecretKind] = if request.has_pending_password() {
        &[SecretKind::ErlangCookie]
    } else {
        &SecretKind::BOTH
    };
    credentials::check_against_brokers(request.credentials, release, &answers, known)?;

    let backup = Some(backup::file(context, target)?);
    let secrets_to_keep = replaced_secrets::fetch(&context.tools, request, preview.as_ref())?;

    Ok(NextRevision { preview, unreadable, answers, cannot_grow, secrets_to_keep, backup })
}

/// The next revision, if Helm can compare it with the last one.
type Comparison = Result<Option<UpgradePreview>, Unreadable>;

/// Always returns the replies to `broker_queries`.
fn compare_revisions(
    context: &Context,
    request: &ChangeRequest<'_>,
    broker_queries: Vec<CommandSpec>,
) -> Result<(Comparison, Vec<CommandOutput>)> {
    let Release { profile, target, .. } = request.release;
    let secrets = &request.credentials.secrets;
    // Helm can't compare the revisions if its last operation was interrupted.
    let can_compare = request.state.release.get().is_some_and(|release| !release.pending());
    if !can_compare || request.opt_ins.without_chart {
        let replies = context.tools.run_all_with_secrets(&broker_queries, secrets);
        return Ok((Ok(None), replies.into_iter().collect::<Result<_>>()?));
    }

    extract_chart(request)?;
    let dry_run =
        helm::dry_run(target, &request.chart, Profile::values_for_stdin(&request.values()));
    // Unlike external charts, the built-in chart generates no passwords or certificates.
    let may_generate = !profile.uses_embedded_chart();
    let (preview, replies) = preview(
        &context.tools,
        target,
        request.state,
        (dry_run, may_generate),
        broker_queries,
        secrets,
    )?;
    Ok((preview.map(Some), replies))
}

/// Adds a hint if the chart couldn't find mqctl's Secret, since the brokers still have its
/// contents.
fn with_adopt_hint(mut error: Error, profile: &str) -> Error {
    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.code == Some(ErrorCode::HelmPasswords)
    {
        let adopt = mqctl!["credentials", "adopt", profile];
        failure.hints.push(adopt.comment("restores the Secret from the brokers"));
    }
    error
}

/// The objects of a new release. Empty if there is no need to render them.
fn render_first_revision(
    context: &Context,
    request: &ChangeRequest<'_>,
    is_plan: bool,
) -> Result<Result<Vec<Value>, Unreadable>> {
    let ChangeRequest { release, state, .. } = *request;
    let Release { profile, target, .. } = release;
    if state.release.is_present() || request.opt_ins.without_chart {
        return Ok(Ok(Vec::new()));
    }

    // The built-in chart is always valid without values, so an install can skip rendering it. If
    // its StatefulSet and Services don't exist, there is no manual installation to conflict with
    // either.
    let is_default =
        profile.uses_embedded_chart() && !profile.uses_operator() && profile.values.is_empty();
    let has_objects = state.stateful_set.is_some() || !state.services.is_empty();
    if is_default && !has_objects && !is_plan {
        return Ok(Ok(Vec::new()));
    }

    // The values keep the placeholder `(password)`, because the password may not exist yet.
    extract_chart(request)?;
    let values = vec![StdinPart::Text(request.values().to_string())];
    let dry_run = helm::dry_run(target, &request.chart, values);
    let secrets = &request.credentials.secrets;

    // Charts detect OpenShift by its APIs. On a first install, Helm 4 only discovers them in a
    // server-side dry run.
    if state.assigns_users {
        let reply = context.tools.run_with_secrets(&helm::with_server_lookup(dry_run), secrets)?;
        return Ok(read_objects(&helm::read_rendered(&reply)?));
    }

    let reply = context.tools.run_with_secrets(&dry_run, secrets)?;
    // A rebuild hasn't deleted the release yet, so Helm treats this as an upgrade, and refuses if
    // the release is pending.
    if request.opt_ins.replaces_release && !reply.success() {
        let objects = render_offline(context, request)?;
        if !objects.as_ref().is_ok_and(Vec::is_empty) {
            return Ok(objects);
        }
    }
    Ok(read_objects(&helm::read_rendered(&reply)?))
}

/// Renders all of the chart's objects without the cluster, for when Helm refuses to compare them
/// with the existing ones.
///
/// # Errors
/// Helm can't be started. If the chart fails to render, the result is empty, and Helm reports the
/// reason later.
pub(crate) fn render_offline(
    context: &Context,
    request: &ChangeRequest<'_>,
) -> Result<Result<Vec<Value>, Unreadable>> {
    let reply = render_chart(&context.tools, &context.cache()?, request.release, request.state)?;
    Ok(if reply.success() { read_objects(helm::printed(&reply)) } else { Ok(Vec::new()) })
}

fn read_objects(manifest: &str) -> Result<Vec<Value>, Unreadable> {
    Manifest::parse(manifest).map(Manifest::into_objects)
}

fn extract_chart(request: &ChangeRequest<'_>) -> Result<()> {
    let profile = &request.release.profile;
    if profile.uses_embedded_chart() {
        chart::extract(profile.embedded, Path::new(&request.chart.reference))?;
    }
    Ok(())
}
