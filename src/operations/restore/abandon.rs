//! Abandons a restore and brings back the release it was replacing.

use anyhow::Result;

use super::old_release::{OldVolumes, delete_command, has_unused_volumes};
use super::start_gate;
use crate::context::Context;
use crate::engine::{Condition, Plan, Step, Verb};
use crate::error::exit_code::ExitCode;
use crate::kube::annotations::BOOTED_TAG;
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::journal::{self, Operation, ReplacedRelease, RestoreStage};
use crate::live::state::IMAGE_TAG;
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::removal::{self, Kept};
use crate::operations::brokers::start;
use crate::operations::brokers::volumes::{BringBack, BrokerVolume};
use crate::operations::reinstall;
use crate::profile::Release;
use crate::text::plurals::count;
use crate::text::{Text, mqctl, text};

/// Returns `None` if there's nothing to undo, meaning that no restore is in progress and the
/// volumes from before the last one are gone.
pub(crate) fn run(context: &Context, release: &Release) -> Result<Option<ExitCode>> {
    let mut live = reinstall::fetch_release(context, release)?;

    let plan = match plan_return(context, &live)? {
        Some(plan) => plan,
        None if live.journal.restore().is_some() => end_restore(context, &live)?,
        None => return Ok(None),
    };
    let mut secrets = live.secret.take().unwrap_or_default();
    context.run_plan(plan.abandoning().with_secrets(&mut secrets)).map(Some)
}

/// Returns `None` unless all old volumes still exist.
fn plan_return(context: &Context, live: &Live) -> Result<Option<Plan>> {
    let Some(old) = &live.journal.replaced else { return Ok(None) };
    if is_untouched(live, old) {
        return Ok(Some(keep_running(live, old)));
    }

    let volumes = OldVolumes::fetch(context, live)?;
    let found: Option<Vec<_>> = old.volumes.iter().map(|it| volumes.find(it).cloned()).collect();
    Ok(found.map(|old_volumes| bring_back(live, old, &old_volumes, volumes.in_place)))
}

/// Whether the restore was interrupted before it stopped a broker.
fn is_untouched(live: &Live, old: &ReplacedRelease) -> bool {
    let deployed = live.release.get().filter(|release| release.deployed());
    let revision = deployed.and_then(|release| release.revision.parse().ok());
    let is_complete = live.stateful_set.as_ref().is_some_and(|set| set.replicas == live.size());
    let is_in_place = |volume: &String| {
        let mut claims = live.claims.iter().filter(|it| it.metadata.deletion_timestamp.is_none());
        claims.any(|claim| claim.spec.volume_name == *volume)
    };

    revision.is_some()
        && revision == old.revision
        && is_complete
        && old.volumes.iter().all(is_in_place)
}

fn keep_running(live: &Live, old: &ReplacedRelease) -> Plan {
    let mut steps = Vec::from_iter(start::withdraw_announcement(live));
    steps.push(forget_restore(live, old));
    steps.extend(wait_for_brokers(live, old));

    Plan {
        summary: "Abandon the restore, which hasn't stopped any brokers".to_owned(),
        next_steps: vec![
            "Abandoned the restore.".into(),
            text!["Next: ", mqctl!["status", live.release().profile.name]],
        ],
        ..Plan::new("abandon", live.release(), live, steps)
    }
}

/// `in_place` are the brokers' current volumes. They're set aside rather than deleted, because
/// clients may have published to them.
fn bring_back(
    live: &Live,
    old: &ReplacedRelease,
    old_volumes: &[BrokerVolume],
    in_place: Vec<BrokerVolume>,
) -> Plan {
    let Release { profile, target, .. } = live.release();
    let mut restored = in_place.clone();
    restored.retain(|volume| !old_volumes.contains(volume));

    let mut steps = Vec::from_iter(block_other_commands(live, old));
    let kept = Kept { volumes: in_place, helm_history: old.revision.is_some() };
    steps.extend(removal::replace(live, &kept));

    let volumes = count(old_volumes.len(), "old volume");
    let mut step = Step::changes(Verb::RESTORE, volumes, "under their original names");
    step.needs_release_name = Some("this reverts to the data from before the restore");
    for volume in old_volumes {
        step = step.action(BringBack(volume.clone()));
    }
    steps.push(step);

    let was_impaired = old.revision.is_some() && old.ready_brokers.is_none();
    let hold = hold_back_empty_brokers(live.release(), old_volumes).filter(|_| was_impaired);
    let needs_recovery = hold.is_some();
    steps.extend(hold);

    if let Some(revision) = old.revision {
        let step = Step::changes(Verb::ROLL_BACK, "the release", format!("to revision {revision}"));
        steps.push(removal::reinstate(live, step, revision));
    }

    // End the restore before waiting, so that `mqctl recover` can help if the brokers don't start.
    steps.push(forget_restore(live, old));

    let next = if old.revision.is_none() {
        mqctl!["install", profile.name]
    } else if needs_recovery {
        mqctl!["recover", profile.name]
    } else {
        steps.extend(wait_for_brokers(live, old));
        mqctl!["status", profile.name]
    };

    let mut next_steps = vec![Text::from("The data from before the restore is back.")];
    next_steps.push(text![
        "If you changed the profile for the restore, change it back and run: ",
        mqctl!["upgrade", profile.name]
    ]);
    if !restored.is_empty() {
        let kept = "The restored volumes were kept in case clients used them. To delete them: ";
        next_steps.push(text![kept, delete_command(target, &restored)]);
    }
    next_steps.push(text!["Next: ", next]);

    Plan {
        summary: format!("Undo the restore of backup {}", old.backup.id),
        next_steps,
        ..Plan::new("abandon", live.release(), live, steps)
    }
}

/// A broker that was given up gets no volume back, and the survivors' fence would make it form a
/// cluster of its own.
fn hold_back_empty_brokers(release: &Release, old_volumes: &[BrokerVolume]) -> Option<Step> {
    let names = release.profile.names();
    let has_volume = |claim: &String| old_volumes.iter().any(|volume| volume.claim == *claim);
    let brokers = names.pods.iter().zip(&names.claims);
    let empty: Vec<String> =
        brokers.filter(|(_, claim)| !has_volume(claim)).map(|(pod, _)| pod.clone()).collect();
    if empty.is_empty() || !start_gate::exists(release) {
        return None;
    }

    let step = Step::changes(Verb::HOLD_BACK, empty.join(", "), "no volume to go back to");
    Some(step.run(start_gate::close(release, &empty)))
}

/// Brokers that weren't ready before the restore may never be.
fn wait_for_brokers(live: &Live, old: &ReplacedRelease) -> Vec<Step> {
    let Some(brokers) = old.ready_brokers else { return Vec::new() };

    let wait = Step::reads(Verb::WAIT_FOR, "the old brokers", "")
        .wait(Condition::AllReady)
        .done(start::brokers_ready(brokers));
    vec![wait, log_in(&live.release().with_size(brokers))]
}

/// If mqctl is killed while swapping volumes, other commands must not start brokers on a
/// half-swapped set.
fn block_other_commands(live: &Live, old: &ReplacedRelease) -> Option<Step> {
    let stage = live.journal.restore().map(|restore| restore.stage);
    if matches!(stage, Some(RestoreStage::Clearing | RestoreStage::Filling)) {
        return None;
    }

    let restore = Operation::Restore(journal::Restore {
        backup: old.backup.clone(),
        stage: RestoreStage::Clearing,
        starts_links: false,
    });
    let step = Step::changes(Verb::RECORD, "the rollback", "so that it can be resumed")
        .record(live.target(), move |journal| journal.operation = Some(restore.clone()));
    Some(step.internal())
}

/// Also restores the old volumes' recorded version, which protects them from a downgrade.
fn forget_restore(live: &Live, old: &ReplacedRelease) -> Step {
    let Release { target, names, .. } = live.release();

    let mut step = Step::changes(Verb::END, "the restore", "in the journal");
    for (key, tag) in [(IMAGE_TAG, &old.image_tag), (BOOTED_TAG, &old.booted_tag)] {
        if let Some(tag) = tag {
            step = step.run(kubectl::annotate_secret(target, &names.secret, key, tag));
        }
    }

    let forget = |journal: &mut journal::Journal| {
        journal.operation = None;
        journal.replaced = None;
        journal.size_before_shutdown = None;
    };
    step.record(target, forget)
}

/// For a restore with nothing to go back to. Its volumes are kept if a broker has started on them.
/// Otherwise they're deleted even if they already hold the data, because any other command would
/// start all the brokers together.
fn end_restore(context: &Context, live: &Live) -> Result<Plan> {
    let release = live.release();

    let mut steps = Vec::new();
    if has_unused_volumes(live) {
        let kept =
            Kept { volumes: OldVolumes::fetch(context, live)?.in_place, helm_history: false };
        steps.extend(removal::replace(live, &kept));
    }
    let end = Step::changes(Verb::END, "the restore", "in the journal")
        .record(&release.target, |journal| journal.replaced = None);
    steps.push(end);

    Ok(Plan {
        summary: "Abandon the restore".to_owned(),
        next_steps: vec![
            "Abandoned the restore.".into(),
            text!["Next: ", mqctl!["install", release.profile.name]],
        ],
        ..Plan::new("abandon", release, live, steps)
    })
}
