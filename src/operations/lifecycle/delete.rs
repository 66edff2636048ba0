//! Plans a deletion: stop the brokers in order, uninstall the release, and keep the volumes and the
//! Secret. With `--purge` these are deleted too.

use anyhow::Result;

use crate::chart::profile_hint;
use crate::context::Context;
use crate::engine::{Condition, Danger, Plan, Step, Verb, lease};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::kubectl;
use crate::kube::objects::{Kind, ObjectName};
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::credentials::chart_secrets;
use crate::live::gitops::SyncState;
use crate::live::observe::permissions::{DELETE_PERMISSIONS, PURGE_PERMISSIONS};
use crate::live::observe::{StateQuery, require_permissions};
use crate::live::refusals::refusal;
use crate::live::state::{ClusterState, helm_records};
use crate::operations::backup::schedule;
use crate::operations::brokers::shutdown::{Shutdown, shut_down};
use crate::operations::brokers::{old_mounts, removal};
use crate::operations::{expose, pending_release};
use crate::profile::{Profile, Release, tls};
use crate::text::plurals;
use crate::text::{Text, mqctl, text};

/// Plans a deletion. `live` must include the release's leftovers.
///
/// # Errors
/// Kubernetes would delete volumes that must be kept.
pub fn delete(live: &Live, purge: bool) -> Result<Plan, Failure> {
    let release = live.release();
    let names = &release.names;

    // A Service that belongs to someone else is left alone, and so is one that the user has pointed
    // to the release that this one is moving to.
    let has_service = live.external.as_ref().is_some_and(|service| {
        let has_moved = live.migration().is_some() && !release.profile.is_selected_by(service);
        service.is_managed_by_mqctl() && !has_moved
    });

    let mut steps = shut_down(live, if purge { &Shutdown::Purge } else { &Shutdown::Uninstall })?;
    if purge {
        steps.extend(removal::purge(live, uninstall(live)));
        steps.extend(expose::planner::delete_service(release, live).filter(|_| has_service));
        steps.extend(delete_secret(release, live));
        steps.extend(delete_certificate(release, live));
    } else if live.release.is_present() {
        steps.push(removal::uninstall(live, uninstall(live))?);
    }

    let and_service =
        if has_service { format!(", Service {}", names.external_service) } else { String::new() };
    let no_change = match live.claims.len() {
        0 => "nothing to delete".to_owned(),
        kept => {
            format!("nothing to delete without --purge ({} kept)", plurals::count(kept, "volume"))
        }
    };

    let mut plan =
        Plan { no_change_message: no_change.into(), ..Plan::new("delete", release, live, steps) };
    if purge {
        plan.summary = format!("Delete the release, Secret{and_service} and volumes");
    } else {
        plan.summary =
            format!("Delete the release, but keep its volumes, Secret{and_service} and profile");
        plan.next_steps = after_delete(release, live, &and_service);
    }
    Ok(plan)
}

/// Refuses to delete a release installed from a different chart, because mqctl couldn't stop its
/// brokers in order or protect its volumes. Also refuses to stop the brokers of a RabbitmqCluster
/// that Helm couldn't delete afterward.
pub(crate) fn require_own_release(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    if let Some(chart) = state.foreign_chart(profile) {
        let message = format!(
            "release `{}` uses chart `{chart}`, which does not match the profile",
            profile.release
        );
        return Err(refusal(ErrorCode::ReleaseTaken, &message).hint(profile_hint(chart)));
    }

    let has_brokers = state.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
    if has_brokers && state.needs_adoption() {
        return Err(not_adopted(profile, state));
    }
    Ok(())
}

pub(crate) fn not_adopted(profile: &Profile, state: &ClusterState) -> Failure {
    let Profile { name, release, .. } = profile;
    let message = format!(
        "the StatefulSet for `{release}` is not part of a Helm release, so Helm cannot delete it"
    );
    let hint: Text = match state.sync_objects().pop() {
        Some(sync) => format!("remove it from the Git source of {sync} instead").into(),
        None => mqctl!["install", name, "--adopt-objects"].into(),
    };
    refusal(ErrorCode::NotInstalled, &message).hint(hint)
}

/// The uninstall step and its wait. [`removal`] adds the Helm call.
fn uninstall(live: &Live) -> Step {
    let operator = if live.target().has_operator { "RabbitmqCluster, " } else { "" };
    let detail = format!("deletes the {operator}StatefulSet, Services and ConfigMap");

    let pods = live.pods.iter().map(|pod| pod.name.clone()).collect();
    Step::changes(Verb::UNINSTALL, "the Helm release", detail).wait(Condition::Deleted(pods))
}

fn delete_secret(release: &Release, state: &ClusterState) -> Option<Step> {
    state.secret.as_ref()?;

    let object = format!("Secret {}", release.names.secret);
    let objects = [Kind::Secret.named(&release.names.secret)];
    Some(destroy(&release.target, &object, "contains the Erlang cookie and password", &objects))
}

/// Keeps the certificate authority: clients trust it, and would need a new one after the next
/// installation.
fn delete_certificate(release: &Release, state: &ClusterState) -> Option<Step> {
    let target = &release.target;
    let name = &state.tls_secret(&tls::generated_secret(&target.release))?.name;

    Some(destroy(
        target,
        &format!("Secret {name}"),
        "contains the certificate; the CA is kept",
        &[Kind::Secret.named(name)],
    ))
}

fn destroy(target: &Target, object: &str, detail: &str, objects: &[ObjectName]) -> Step {
    Step::destroys(Danger::DeletesSecret, Verb::DELETE, object, detail)
        .run(kubectl::delete(target, objects))
}

fn after_delete(release: &Release, state: &ClusterState, and_service: &str) -> Vec<Text> {
    let name = &release.profile.name;
    let claims: Vec<&str> = state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let volumes = match claims.as_slice() {
        [] => String::new(),
        [claim] => format!("volume {claim}, "),
        _ => format!("volumes {}, ", claims.join(", ")),
    };

    // A retirement hands the Service over.
    let and_service = if state.migration().is_some() { "" } else { and_service };
    let mut lines = vec![
        format!("Kept {volumes}Secret {}{and_service} and the profile.", release.names.secret)
            .into(),
        text!["To reinstall with the existing data: ", mqctl!["install", name]],
    ];

    // A migration leaves streams behind, so the volumes may hold their only copy.
    if state.migration().is_none() {
        lines.push(text!["To delete all data: ", mqctl!["delete", name, "--purge"]]);
    }
    lines
}

/// Reads the release and plans its deletion.
pub(crate) fn plan(context: &Context, release: &Release, purge: bool) -> Result<(Plan, Live)> {
    let Release { profile, target, .. } = release;
    let mut permissions = DELETE_PERMISSIONS.to_vec();
    if purge {
        permissions.extend(PURGE_PERMISSIONS);
    }
    let query = StateQuery { lists_leftovers: true, ..StateQuery::new(release, &permissions) };
    let state = lease::observe_when_free(context, &query.counting_members())?;
    require_permissions(&state, target)?;
    require_own_release(profile, &state)?;
    require_no_leftover_brokers(release, &state)?;

    // Helm must be able to uninstall the release.
    if state.release.is_present() {
        helm_records::require_usable(&context.tools, release)?;
    }
    pending_release::require_no_running_helm(release, &state, context.now())?;

    let mut plan = delete(&state, purge)?;
    plan.begin_with(schedule::delete(release, &state));
    plan.steps.extend(old_mounts::delete(&context.tools, target)?);
    if purge {
        plan.steps.extend(delete_kept_secrets(context, &state)?);
    }
    Ok((plan, state))
}

/// An earlier uninstall may have skipped the StatefulSet, and without a release, Helm can't delete
/// it. The operator's StatefulSet goes away with the RabbitmqCluster.
fn require_no_leftover_brokers(release: &Release, state: &ClusterState) -> Result<(), Failure> {
    let Release { profile, target, .. } = release;
    if target.has_operator || !state.release.is_missing() || state.stateful_set.is_none() {
        return Ok(());
    }

    let set = Kind::StatefulSet.named(&target.stateful_set).to_string();
    let delete =
        target.kubectl(&["delete", &set]).comment("or this, if an uninstall left it behind");
    Err(not_adopted(profile, state).hint(delete))
}

fn delete_kept_secrets(context: &Context, live: &Live) -> Result<Vec<Step>> {
    let target = live.target();

    let mut secrets = chart_secrets::fetch(&context.tools, target, &live.journal.replaced_secrets)?;
    secrets.retain(|secret| {
        chart_secrets::is_kept(&secret.metadata, target, &live.journal)
            && !chart_secrets::has_other_controller(&secret.metadata)
    });

    // After a chart switch, the profile depends on Secrets that no install would recreate.
    let profile = &live.release().profile;
    if profile.uses_embedded_chart() {
        secrets.retain(|secret| !profile.refers_to(&secret.metadata.name));
    }

    let steps = chart_secrets::names(&secrets).into_iter().map(|name| {
        let detail = "created by the chart; applications may still read it";
        Step::destroys(Danger::DeletesSecret, Verb::DELETE, format!("Secret {name}"), detail)
            .run(kubectl::delete(target, &[Kind::Secret.named(&name)]).or_of_chart())
    });
    Ok(steps.collect())
}

/// Starting the brokers is what resumes Argo CD or Flux, and that never happens after a deletion.
pub(crate) fn suspension_notice(live: &Live) -> Option<Text> {
    let sync = &live.git_syncs.iter().find(|sync| sync.state != SyncState::Paused)?.object;
    let name = &live.release().profile.name;
    let notice = format!("{sync} has to stay paused. Remove {name} from Git, then run: ");
    Some(text![notice, sync.command(false, None)])
}
