//! Plans an install or upgrade. It reads nothing. See `install` for the order of the steps.

use std::sync::Arc;

use anyhow::Result;

use super::facts::DeployFacts;
use super::phases::{DeployPlan, Phases};
use super::release_change::{ReleaseChange, Transition};
use super::request::{ChangeRequest, DeployCommand};
use super::settings_first::SettingsFirst;
use super::steps::definitions::PendingDefinitions;
use super::steps::read_back::Omissions;
use super::steps::scale::{self, ScaleInput};
use super::steps::{
    default_queue_type, definitions, distribution, export, headless_service, protection, read_back,
    reconfigure, record_profile, recreate_statefulset, replaced_secrets, secret_values,
    store_credentials, trial, upgrade, users,
};
use super::way_back::{self, WayBack};
use super::{
    notes, object_changes, onto_hold, preconditions, profile_changes, rollout, upgrade_path,
};
use crate::chart::ChartRef;
use crate::diagnosis::forecast::compatibility::Compatibility;
use crate::diagnosis::forecast::drift::Difference;
use crate::engine::report::ready_line;
use crate::engine::{Condition, Danger, ExpectedHealth, Impact, Plan, Step, Verb, kept_secrets};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::helm::manifest_diff::{ChangeKind, ManifestDiff};
use crate::live::journal::{DeployOptions, SavedData, history};
use crate::live::preview::render;
use crate::live::state::BrokerSet;
use crate::operations::backup::schedule;
use crate::operations::brokers::login::log_in_and_prefetch;
use crate::operations::brokers::rollout::Rollout;
use crate::operations::brokers::{guards, ordered_start, start, stuck_pods};
use crate::operations::credentials::{certificate, store};
use crate::operations::definitions::conflicts;
use crate::operations::definitions::kept_passwords;
use crate::operations::profile_file::about;
use crate::operations::{expose, pending_release};
use crate::profile::helm::overrides;
use crate::profile::{Profile, Release};
use crate::rabbitmq::BrokerStatus;
use crate::system::timestamp::Timestamp;
use crate::text::plurals;
use crate::text::{Style, Text, mqctl, text};

#[cfg(test)]
mod tests;

/// Plans an install or upgrade. After an interruption, the next run plans what's left.
///
/// # Errors
/// A precondition fails. For example, the StorageClass doesn't exist, the release uses a different
/// chart, or someone else owns the external Service.
pub fn plan(request: &ChangeRequest<'_>, facts: &DeployFacts<'_>) -> Result<DeployPlan> {
    let change = &facts.change(request);
    preconditions::check_all(change)?;

    let mut plan =
        if change.awaits_chart() { before_chart(change, facts)? } else { install(change, facts)? };
    onto_hold::adapt(request, &facts.preview.objects, &mut plan)?;
    let DeployPlan { mut outline, mut phases } = plan;

    phases.add_caveats(facts.caveats.clone());
    if phases.impact().is_destructive() && phases.backup.is_none() {
        phases.backup = Some(export::step(request, phases.resume.is_some()));
    }

    outline.warnings.extend(facts.fallout.warning.clone());
    outline.warnings.extend(missing_dry_run(change));
    outline.warnings.extend(facts.warnings.iter().cloned());
    for permission in &facts.denied {
        if !outline.denied.contains(permission) {
            outline.denied.push(permission.clone());
        }
    }
    Ok(DeployPlan { outline, phases })
}

fn install(change: &ReleaseChange<'_>, facts: &DeployFacts<'_>) -> Result<DeployPlan> {
    let ChangeRequest { release, state, .. } = *change.request;
    let scaling = &facts.scaling;
    let certificate = issue_certificate(change)?;
    let PendingDefinitions { pruning, late_import, kept_passwords, .. } = &facts.definitions;

    // The Secrets and the Helm release.
    let runs_helm = runs_helm(change);
    let settings_first = SettingsFirst::of(change, certificate.is_some());
    let transition = Transition { follows_settings: settings_first.is_some(), ..change.transition };
    let change = &ReleaseChange { transition, ..*change };
    let rollout = rollout::plan(change, runs_helm);
    let mut phases = change_release(change, runs_helm, rollout.as_ref())?;
    phases.helm = phases.helm.map(|step| facts.fallout.declare(step, state));
    phases.prepare.extend(facts.chart_secret.clone());
    if !change.transition.is_full_stop {
        phases.boot.extend(start::withdraw_announcement(state));
    }
    let must_boot = !phases.is_empty() || !has_booted(change);
    phases.boot.extend(protection::record(release, state));
    phases.boot.extend(accept_hotfix(change, runs_helm));

    let mut way_back = WayBack::of(change, runs_helm);
    if runs_helm {
        phases.prepare.extend(way_back::record(change, way_back.as_ref()));
    }

    // The Service is created before the wait, so that the load balancer gets its address while the
    // brokers boot.
    let expose_input = change.expose_input().filter(|_| facts.postponed_exposure.is_none());
    phases.boot.extend(expose_input.as_ref().and_then(expose::planner::apply));
    if must_boot {
        phases.boot.extend(start_ordered_peers(change));
        if change.has_pending_password() {
            let secret = store_credentials::secret_of(change, None);
            phases.boot.extend(store::apply_password(&secret, state));
        }
        phases.boot.push(boot(change, rollout.as_ref()));
        phases.log_in = Some(log_in_and_prefetch(release, Some(read_back::query(release))));
    }

    // Definitions and users. An application gets its password as soon as the brokers accept it.
    let prunes = pruning.deletion.is_some();
    phases.import = change
        .import
        .map(|import| definitions::import_step(change, import, prunes))
        .or_else(|| late_import.clone());
    phases.configure.extend(scale::add_members(change, scaling.as_ref()));
    phases.configure.extend(users::write(change)?);
    phases.configure.extend(facts.bindings.steps(release, state));
    phases.configure.extend(users::delete(change));

    // Steps that have to wait until all brokers are running the new revision.
    phases.configure.extend(upgrade_path::later_steps(change));
    phases.configure.extend(upgrade::enable_feature_flags(change, !phases.is_empty()));
    phases.configure.extend(recreate_statefulset::enlarge_older_claims(change));
    phases.configure.extend(expose_input.as_ref().and_then(expose::planner::reach));
    phases.configure.extend(pruning.deletion.clone());
    phases.configure.extend(schedule::apply(release, state, &facts.preview.objects));
    phases.configure.extend(record_profile::switch(release, state));

    // Steps that go before all of the above. The profile is recorded early, because the run after
    // an interruption may have nothing left to change.
    let removal = scaling.as_ref().map_or(Ok(Vec::new()), ScaleInput::remove_brokers)?;
    let mut record = Vec::new();
    if phases.impact() > Impact::ReadOnly || certificate.is_some() {
        record.extend(record_profile::update(release, state));
    }
    if runs_helm {
        phases.trial.extend(trial::step(change, certificate.is_some()));
    }
    let issue = Vec::from_iter(certificate);
    phases.prepare = match settings_first {
        // The settings may need the certificate.
        Some(settings) => {
            phases.trial.extend(settings.trial);
            way_back = Some(settings.way_back);
            [issue, settings.steps, removal, record, phases.prepare].concat()
        }
        None => [removal, record, issue, phases.prepare].concat(),
    };

    phases.resume = scale::finish_carrying(change, scaling.as_ref());

    // One backup is enough. The scale-down backup wins, because the final output refers to its
    // file. The one before a restart comes last, because it may be skipped.
    let scaling_backup = scaling.as_ref().and_then(ScaleInput::backup_step);
    phases.backup = scaling_backup.or_else(|| pruning.backup.clone()).or(phases.backup);

    // The final checks. A plan with nothing else to do gets one only if it would fail now, so that
    // a second run doesn't hide the failure of the first.
    if phases.is_empty() && change.statuses().any(BrokerStatus::has_alarm) {
        phases.log_in = Some(log_in_and_prefetch(release, Some(read_back::query(release))));
    }
    if let Some(secret) = release.profile.tls_secret()
        && (!phases.is_empty() || facts.fails_tls_login)
    {
        let pods = release.names.pods.clone();
        phases.configure.push(certificate::planner::log_in(&release.profile, secret, pods));
    }
    if !phases.is_empty() || change.drift.iter().any(Difference::fails_upgrade) {
        let mut conflicts = conflicts::names(&facts.definitions.conflicts);
        conflicts.extend(kept_passwords::describe(kept_passwords));
        let skipped = Vec::from_iter(facts.binding_problem.clone());
        phases.compare = Some(read_back::step(change, Omissions { skipped, conflicts }));
    }
    if !change.finishes_step_first {
        phases.configure.extend(kept_passwords::step(kept_passwords.clone()));
        let differing = facts.definitions.conflicts.clone();
        phases.configure.extend(conflicts::step(
            differing,
            &release.profile.name,
            &release.target.release,
        ));
    }

    let mut outline = Plan { notes: notes::notes(change, runs_helm), ..outline(change, facts) };
    if runs_helm && headless_service::publish(change).is_some() {
        outline.notes.forecast.retain(|risk| risk.code != ErrorCode::Dns);
    }
    outline.notes.compatibility = change.compatibility.cloned();
    if let Some(scaling) = scaling {
        scaling.describe(&mut outline);
    }
    if must_boot && let Some(way_back) = way_back {
        outline.notes.explanations.push(way_back.explanation());
        outline.fallback = Some(Arc::new(way_back));
    }
    Ok(DeployPlan { outline, phases })
}

/// Plans what must exist before another tool deploys the chart.
fn before_chart(change: &ReleaseChange<'_>, facts: &DeployFacts<'_>) -> Result<DeployPlan> {
    let certificate = issue_certificate(change)?;
    let phases = Phases {
        create_secret: store_credentials::create_secret(change),
        prepare: certificate.into_iter().chain(store_credentials::store(change)).collect(),
        ..Phases::default()
    };

    let install = mqctl!["install", change.release.profile.name, "--without-chart"];
    let export = mqctl!["export", change.release.profile.name, "values"];
    let outline = Plan {
        no_change_message: text![
            "The Secrets already exist. Deploy the chart, then run ",
            install.clone()
        ],
        next_steps: vec![
            text!["Stored the Secrets. Now deploy the chart with the output of: ", export],
            text!["Then run this again: ", install],
        ],
        ..outline(change, facts)
    };
    Ok(DeployPlan { outline, phases })
}

/// `None` unless a certificate is due.
pub(super) fn issue_certificate(request: &ChangeRequest<'_>) -> Result<Option<Step>> {
    let now = Timestamp(request.now.as_second());
    Ok(certificate::planner::issue_if_due(request.release, request.state, now)?)
}

fn outline(change: &ReleaseChange<'_>, facts: &DeployFacts<'_>) -> Plan {
    let ChangeRequest { release, state, .. } = *change.request;
    let brokers = plurals::count(release.members(), "broker");
    let revision = match state.release.get() {
        Some(deployed) => format!("revision {}, ", deployed.revision),
        None => String::new(),
    };

    // Whoever upgrades a release already knows how to connect to it, unless TLS changes that.
    let has_new_address =
        change.operation == DeployCommand::Install || !profile_changes::ports(change).is_empty();
    let action = if state.release.is_present() { "Upgrade" } else { "Install" };

    // The rows for an edit say more than a description of the whole release.
    let is_edit = state.release.is_present() && !profile_changes::of(change).is_empty();
    let mut summary = if is_edit {
        action.to_owned()
    } else {
        format!("{action}: {}", about(change.final_profile()))
    };
    for user in users::with_new_password(change) {
        summary += &format!("; change {}", history::password_for(user));
    }

    Plan {
        summary,
        changes: change.preview().map_or_else(Vec::new, |preview| preview.changes.objects.clone()),
        warnings: [warnings(change), feature_warnings(change, facts)].concat(),
        no_change_message: format!("nothing to change ({revision}{brokers} ready)").into(),
        next_steps: if has_new_address {
            how_to_connect(change)
        } else {
            vec![ready_line(&release.target)]
        },
        deploy_options: Some(options(change)),
        ..Plan::new(change.operation.command_name(), release, state, Vec::new())
    }
}

/// Includes what a prompt allowed, because a script may be the one to finish.
fn options(change: &ReleaseChange<'_>) -> DeployOptions {
    let opt_ins = change.opt_ins;
    let needs_to = change.changes_series() && opt_ins.feature_flags && !opt_ins.all_feature_flags;

    DeployOptions {
        to: needs_to.then(|| change.final_profile().image.tag.clone()),
        via: opt_ins.intermediate_tags.to_vec(),
        enable_feature_flags: opt_ins.all_feature_flags,
        prune: opt_ins.prune,
        timeout_seconds: None,
    }
}

fn warnings(change: &ReleaseChange<'_>) -> Vec<Text> {
    let ChangeRequest { release, state, .. } = *change.request;

    let mut warnings = notes::warnings(change);
    warnings.extend(rollout::stream_warning(change));
    warnings.extend(rollout::quorum_warning(change));
    warnings.extend(preconditions::password_warning(change));
    warnings.extend(masked_removal(change));
    warnings.extend(users::warning(change));
    warnings.extend(protection::warning(release, state));
    if let Some(import) = change.import {
        warnings.extend(import.warnings.iter().map(Text::from));
    }

    // Only `mqctl plan` and `--dry-run` get here while another process holds the Lease. Other
    // commands wait for it.
    if let Some(lease) = &state.lease
        && !lease.is_expired
    {
        warnings.push(format!("another mqctl process is changing this release: {lease}").into());
    }

    // Another tool may be keeping the cluster stopped on purpose.
    if state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0) {
        let name = &release.target.release;
        warnings.push(
            format!("`{name}` is scaled to zero, and this plan will start its brokers").into(),
        );
    }
    warnings
}

/// Warnings about the certificate, the bindings, the definitions and the external Service.
fn feature_warnings(request: &ChangeRequest<'_>, facts: &DeployFacts<'_>) -> Vec<Text> {
    let mut warnings = Vec::new();
    if matches!(issue_certificate(request), Ok(None)) {
        let now = Timestamp(request.now.as_second());
        warnings = certificate::planner::warnings(&request.release.profile, request.state, now);
    }
    if let Some(problem) = &facts.binding_problem {
        warnings.push(format!("{problem}; all bindings will be left unchanged").into());
    }

    let definitions = &facts.definitions;
    warnings.extend(definitions.warnings.iter().map(Text::from));
    warnings.extend(definitions.pruning.warnings.iter().map(Text::from));
    warnings.extend(facts.postponed_exposure.clone());
    warnings
}

/// A warning if Helm will apply objects that the API server hasn't seen.
fn missing_dry_run(change: &ReleaseChange<'_>) -> Option<Text> {
    if !runs_helm(change) || change.preview().is_some() {
        return None;
    }

    let reason = match change.next.unreadable {
        Some(_) => "mqctl can't read the manifest",
        None if change.state.release.is_present() => "Helm can't preview a pending release",
        None => return None,
    };
    Some(format!("the API server didn't check the chart's objects: {reason}").into())
}

fn how_to_connect(change: &ReleaseChange<'_>) -> Vec<Text> {
    let ChangeRequest { release, state, .. } = *change.request;
    let profile = &release.profile;
    let name = &profile.name;

    let (protocol, host, port) = release.client_address();
    let inside = protocol.url(&profile.credentials.username, &host, port);

    // The chart's Service may not exist yet. All known charts use the same value for its type.
    let service_type = profile.values.get("service").and_then(|it| it.get("type")?.as_str());
    let is_exposed_by_chart = matches!(service_type, Some("NodePort" | "LoadBalancer"));
    let is_requested = profile.expose.is_some() && state.external_owner.is_none();
    let is_exposed = is_requested || state.external.is_some() || is_exposed_by_chart;
    let outside: Text = if is_exposed {
        "already exposed; `status` shows the address".into()
    } else {
        mqctl!["expose", name].into()
    };

    let mut lines = vec![
        ready_line(&release.target),
        text!["  Inside the cluster   ", inside],
        text!["  From this machine    ", mqctl!["connect", name]],
        text!["  From outside         ", outside],
        text!["  Password             ", mqctl!["credentials", "show", name, "--reveal"]],
    ];
    for user in &profile.users {
        if let Some(binding) = &user.binding {
            lines.push(format!("  User {:<15} Secret {binding}", user.name).into());
        }
    }
    lines.push(text!["Next: ", mqctl!["status", name]]);
    lines
}

/// The phases up to Helm, plus the steps that immediately follow it. They're empty if Helm has
/// already deployed exactly this, and every broker has it.
fn change_release(
    change: &ReleaseChange<'_>,
    runs_helm: bool,
    rollout: Option<&Rollout>,
) -> Result<Phases, Failure> {
    let create_secret = store_credentials::create_secret(change);
    if change.opt_ins.without_chart {
        let prepare = store_credentials::store(change);
        return Ok(Phases { create_secret, prepare, ..Phases::default() });
    }
    let mut begin = Vec::from_iter(rollout::unpause(change));
    begin.extend(rollout.map(|rollout| rollout::begin(change, rollout, runs_helm)));
    begin.extend(reconfigure::record_outdated_pods(change, runs_helm));
    if !runs_helm {
        return Ok(Phases { prepare: begin, ..Phases::default() });
    }

    // Secrets come first, because clearing an interrupted revision can already delete them.
    let mut prepare = Vec::new();
    prepare.extend(kept_secrets::keep(&change.next.secrets_to_keep, &change.release.target));
    prepare.extend(pending_release::clear(change.state, change.removes_brokers())?);
    prepare.extend(store_credentials::store(change));
    prepare.extend(upgrade_path::prepare_first_step(change));
    prepare.extend(distribution::shut_down(change)?);
    prepare.extend(begin);
    prepare.extend(upgrade::reset_fields(change, is_profile_deployed(change)));
    prepare.extend(recreate_statefulset::before_helm(change));

    let helm = recreate_statefulset::after_helm(change, run_helm(change)?);

    // Write the Secret after Helm. As long as it differs from the secrets file, the next run knows
    // that Helm still needs the new values.
    let mut boot = Vec::from_iter(store_secret_values(change));
    boot.extend(recreate_stuck_pods(change, rollout));

    let backup = upgrade::back_up_before_restart(change);
    Ok(Phases { create_secret, backup, prepare, helm: Some(helm), boot, ..Phases::default() })
}

fn store_secret_values(request: &ChangeRequest<'_>) -> Option<Step> {
    secret_values::write_secret(request.release, request.state, &request.credentials.secrets.values)
}

/// Once the profile has a hotfix too, changing that setting no longer undoes somebody else's work.
fn accept_hotfix(change: &ReleaseChange<'_>, runs_helm: bool) -> Option<Step> {
    let latest: u64 = change.state.release.get()?.revision.parse().ok()?;
    if runs_helm || change.opt_ins.without_chart || change.state.journal.own_revision? == latest {
        return None;
    }

    let object = format!("that Helm revision {latest} matches the profile");
    let step = Step::new(Impact::Additive, Verb::RECORD, object, "");
    Some(step.record(&change.release.target, move |journal| journal.own_revision = Some(latest)))
}

/// Whether Helm has anything to change, and it's up to mqctl to run it.
pub(super) fn runs_helm(change: &ReleaseChange<'_>) -> bool {
    let is_unchanged =
        is_profile_deployed(change) && change.preview().is_some_and(|it| it.foreign.is_empty());
    !change.opt_ins.without_chart && !is_unchanged
}

/// Whether Helm has deployed what the profile renders, an upgrade wouldn't fix any drift, and
/// mqctl's Secret contains the credentials.
fn is_profile_deployed(change: &ReleaseChange<'_>) -> bool {
    change.state.release.get().is_some_and(HelmRelease::deployed)
        && change.preview().is_some_and(|it| it.changes.objects.is_empty())
        && change.state.stateful_set.is_some()
        && !change.changes_replicas()
        && change.credentials.to_generate().is_empty()
        && change.has_complete_secret()
        && store_secret_values(change).is_none()
        && !change.drift.iter().any(Difference::is_fixed_by_upgrade)
}

/// Whether the brokers are running the way a completed run would have left them.
fn has_booted(change: &ReleaseChange<'_>) -> bool {
    change.state.stateful_set.as_ref().is_some_and(BrokerSet::all_ready)
        && is_proven_healthy(change)
        && change.is_boot_recorded()
        && change.state.journal.size_before_shutdown.is_none()
        && !change.has_pending_password()
}

/// Whether the responses gathered for the plan already prove that the release is healthy. A broker
/// that didn't respond proves nothing.
fn is_proven_healthy(change: &ReleaseChange<'_>) -> bool {
    let expected = ExpectedHealth::of(change.release);

    expected.pods.iter().all(|pod| {
        let Some(status) = change.status_of(pod) else { return false };
        // An alarm must not hold up the definitions, since a policy may be the fix for it.
        let status = BrokerStatus { alarms: None, ..status.clone() };
        expected.problem(pod, &status, &change.credentials.secrets).is_none()
    })
}

fn run_helm(change: &ReleaseChange<'_>) -> Result<Step, Failure> {
    let profile = &change.release.profile;
    let existing = change.state.release.get();
    let is_upgrade = existing.is_some_and(|release| !release.status.starts_with("pending-install"));
    let verb = if is_upgrade { Verb::UPGRADE } else { Verb::INSTALL };
    let detail = match shown_diff(change) {
        Some(diff) => object_changes::count(&diff),
        None => count_objects(profile),
    };

    let mut step = Step::changes(verb, "the Helm release", detail);
    if masked_removal(change).is_some() {
        step.add_danger(Danger::RemovesMaskedContent);
    }
    add_helm_notes(&mut step, change);
    if let Some(preview) = change.preview() {
        default_queue_type::declare_effects(&mut step, &preview.changes);
    }

    if let Some(breakage) = change.compatibility.and_then(Compatibility::breakage) {
        step.effects.push(breakage);
        step.needs_release_name = Some("this can break applications");
    }

    if let Some(loss) = change.compatibility.and_then(Compatibility::message_loss) {
        step.effects.push(loss);
        step.needs_release_name = Some("this can lose messages");
    }

    if change.state.are_former_claims_hidden {
        let effect = "The brokers will start empty. Their earlier data may be on other volumes, but \
                      you aren't allowed to list PVCs";
        step.effects.push(effect.into());
        step.needs_release_name = Some("this may leave data behind");
    }

    if let Some(publish) = headless_service::publish(change) {
        step = step.run(publish);
    }

    // Helm 4 uses server-side apply, and won't take over a replica count that kubectl set unless
    // the two values match.
    let keeps_set = !change.transition.is_full_stop && !change.transition.recreates_set;
    if change.changes_replicas() && keeps_set {
        step = start::resize(change.state, step, profile.replicas)?;
    }

    // Without a preview, mqctl can't rule out that the pod template changes.
    let is_paced = rollout::is_paced(change) && rollout::stops_brokers(change);
    if !is_paced && (change.restarts() || (change.preview().is_none() && is_upgrade)) {
        step = guards::announce_lost_data(change.state, step);
    }

    let upgrade = change.deploy(change.release);
    if change.transition.is_full_stop {
        // The steps before this one stop all brokers, so there is nothing left to roll.
        return Ok(step.deploy(upgrade));
    }
    Ok(step.deploy(upgrade.restarting(&rollout::left_to_kubernetes(change))))
}

/// `1 StatefulSet, 2 Services, 4 other objects`
fn count_objects(profile: &Profile) -> String {
    if profile.chart != ChartRef::Builtin {
        return "1 StatefulSet, 2 Services, and the chart's other objects".to_owned();
    }

    let objects = profile.chart_objects();
    if profile.uses_operator() {
        return format!("1 RabbitmqCluster, {}", plurals::count(objects.len() - 1, "other object"));
    }

    let services = objects.iter().filter(|(kind, _)| kind == "Service").count();
    let others = objects.len() - services - 1;
    format!("1 StatefulSet, {services} Services, {others} other objects")
}

/// What Helm changes, without the Secrets that an earlier step keeps it from removing.
fn shown_diff(change: &ReleaseChange<'_>) -> Option<ManifestDiff> {
    let mut diff = change.preview()?.changes.clone();
    diff.objects.retain(|object| {
        object.kind != "Secret"
            || object.what != ChangeKind::Removed
            || !change.next.secrets_to_keep.contains(&object.name)
    });
    Some(diff)
}

/// Lists what Helm changes. If an edit of the profile explains that, only the objects that come or
/// go are named, and the rest appear with `--diff`.
fn add_helm_notes(step: &mut Step, change: &ReleaseChange<'_>) {
    let diff = shown_diff(change);
    let profile = &change.release.profile;
    let overrides = profile.overrides(render::starts_in_parallel(profile, change.state));

    let mut detailed = diff.as_ref().map_or_else(Vec::new, object_changes::notes);
    detailed.extend(overrides::in_lines(&overrides).into_iter().map(Text::from));

    let brief = match diff {
        Some(diff) if !profile_changes::of(change).is_empty() => {
            object_changes::created_or_removed(&diff)
        }
        _ => detailed.clone(),
    };

    let consequences = helm_consequences(change);
    step.notes = [brief, consequences.clone()].concat();
    step.detailed_notes = Some([detailed, consequences].concat());
}

fn helm_consequences(change: &ReleaseChange<'_>) -> Vec<Text> {
    let ChangeRequest { release, state, .. } = *change.request;
    let mut lines = profile_changes::ports(change);

    // Volumes without a StatefulSet are left from an earlier installation. Only a broker can tell
    // what is still on them.
    if state.stateful_set.is_none() && !state.claims.is_empty() {
        let claims = Text::join(state.claims.iter().map(|claim| &claim.metadata.name), ", ");
        lines.push(text!["Will reuse existing volumes: ", claims]);
        lines.push(if state.journal.data_at_shutdown().is_some_and(SavedData::has_counts) {
            "Will check that their queues and messages are back".into()
        } else {
            "Can't check their data, because there's no record of what they held".into()
        });
        lines.extend(state.without_volume(&release.names).map(Text::from));
    }

    for difference in notes::drift_outside_preview(change) {
        lines.push(Style::Changed.text(format!("~ {}", difference.message)));
    }
    if headless_service::publish(change).is_some() {
        let service = release.names.headless_service();
        lines.push(format!("Service {service} will publish unready pods").into());
    }
    lines.extend(replaced_secrets::restart_reason(change));
    lines
}

/// A warning if the next revision removes something that the plan cannot show.
fn masked_removal(change: &ReleaseChange<'_>) -> Option<Text> {
    let places = change.preview()?.changes.masked_removals.join(", ");
    if places.is_empty() {
        return None;
    }
    Some(text!["this upgrade will remove content that is masked in the plan: ", places])
}

/// Deletes pods that can't run. Otherwise the StatefulSet controller would replace only the highest
/// ordinal and wait for it to become ready, while that broker waits for peers that still have the
/// old template. If the controller gets to one of the pods first, this deletes a replacement that
/// has only just started.
fn recreate_stuck_pods(change: &ReleaseChange<'_>, rollout: Option<&Rollout>) -> Option<Step> {
    let stuck = change.state.pods.iter().filter(|pod| {
        pod.needs_recreation()
            || (change.restarts() && pod.fails_to_start())
            || (change.repairs_first_install() && pod.is_running())
    });
    let pods: Vec<String> = stuck.map(|pod| pod.name.clone()).collect();
    if pods.is_empty() || change.transition.is_full_stop || change.transition.follows_settings {
        return None;
    }

    let step =
        Step::changes(Verb::RECREATE, plurals::count(pods.len(), "stuck pod"), pods.join(", "));
    Some(match rollout {
        Some(rollout) => rollout.recreate_stuck_pods(change.state, step, &pods),
        None => stuck_pods::delete(change.state, step, &pods),
    })
}

/// Keeps ordered pods from deadlocking when all of them start on existing volumes.
fn start_ordered_peers(change: &ReleaseChange<'_>) -> Option<Step> {
    let ChangeRequest { release, state, .. } = *change.request;
    let was_shut_down = state.pods.is_empty() || state.journal.size_before_shutdown.is_some();
    let restarts_all =
        change.transition.is_full_stop || (was_shut_down && !state.claims.is_empty());
    if !restarts_all || render::starts_in_parallel(&release.profile, state) {
        return None;
    }

    let detail = format!("together if {} can't boot alone", release.target.first_pod());
    let step = Step::changes(Verb::START, "the brokers", detail).internal();
    Some(step.action(ordered_start::avoid_deadlock(state)?))
}

/// Gets all brokers ready, then records the image they booted with, because the volumes are tied to
/// that version from now on.
fn boot(change: &ReleaseChange<'_>, rollout: Option<&Rollout>) -> Step {
    let Release { profile, target, names } = change.release;
    let booting = if change.transition.is_full_stop {
        Vec::new()
    } else {
        start::unready(change.state, names)
    };
    let (object, detail) = start::describe_boot(&booting, names, profile.timeouts.boot);
    let mut step = match rollout {
        Some(rollout) => rollout::replace_pods(change, rollout),
        None => Step::reads(Verb::WAIT_FOR, object, detail),
    };
    step = step.wait(Condition::AllReady).done(start::brokers_ready(change.release.members()));

    if change.state.journal.size_before_shutdown.is_some() {
        step = step.record(target, |journal| {
            journal.size_before_shutdown = None;
            journal.orderly_shutdown = None;
        });
    }

    // The first definitions import records the boot itself, so that an interrupted import is
    // retried.
    let has_first_import = change.import.is_some_and(|import| import.diff.is_none());
    if !change.is_boot_recorded() && !has_first_import {
        step = step.action(record_profile::record_boot(change));
    }
    step
}
