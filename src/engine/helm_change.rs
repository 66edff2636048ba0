//! Sees a Helm upgrade, rollback or uninstall through an outage.
//!
//! Helm makes many requests and retries none of them. If it's cut off, it can't even record the
//! failure, and its revision stays pending, which blocks the next attempt.

use std::ops::RangeInclusive;

use anyhow::Result;
use jiff::Timestamp;

use super::chart_review;
use super::execution::Execution;
use crate::error::{ErrorKind, Failure};
use crate::helm::record::ReleaseRecord;
use crate::helm::{self, HelmRelease};
use crate::kube::kubectl;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::live::state::helm_records;
use crate::system::clock;

/// `is_own` says whether the journal should count the new revision as mqctl's.
pub(super) fn run(run: &mut Execution<'_>, op: &Op, release: &str, is_own: bool) -> Result<()> {
    let tools = &run.context.tools;
    let target = Target { release: release.to_owned(), ..run.plan.target.clone() };

    // Helm stamps a revision with this machine's time, which tells ours from anyone else's.
    let mut attempts = Vec::new();
    let mut latest = None;
    tools.retrying(&target, &mut || {
        if attempts.is_empty() || settle(run, op, &target, &attempts)? == Progress::Incomplete {
            chart_review::require_unchanged(run, op)?;

            let began = clock::now();
            let result = run.require(op.command());
            attempts.push(began..=clock::now());
            result?;
        }

        // Helm exits with 0 even if it fails to record that it has finished.
        latest = helm_records::fetch_latest(run.context, &target)?;
        if latest.as_ref().is_some_and(HelmRelease::pending) {
            settle(run, op, &target, &attempts)?;
            let message = "Helm could not record the result in the cluster";
            return Err(Failure::new(ErrorKind::Unreachable, message).into());
        }
        Ok(())
    })?;

    // Going back to a hotfix doesn't make it mqctl's.
    let is_own = match op.effect() {
        Effect::RollsBack { revision, .. } => {
            let previous = || latest.as_ref()?.revision.parse::<u64>().ok()?.checked_sub(2);
            revision.or_else(previous) <= run.journal().own_revision
        }
        _ => is_own,
    };
    match latest.filter(|it| is_own && it.deployed()).and_then(|it| it.revision.parse().ok()) {
        Some(revision) => run.record(release, &|journal| journal.own_revision = Some(revision)),
        None => Ok(()),
    }
}

#[derive(PartialEq)]
enum Progress {
    Complete,
    /// The same command has to run again.
    Incomplete,
}

/// Finds out how far the earlier attempts got, and clears a revision that they left unfinished.
fn settle(
    run: &Execution<'_>,
    op: &Op,
    target: &Target,
    attempts: &[RangeInclusive<Timestamp>],
) -> Result<Progress> {
    let latest = helm::read_list(&run.run(&helm::list(target))?)?;
    if matches!(op.effect(), Effect::Uninstalls { .. }) {
        let is_gone = latest.is_none_or(|latest| latest.status == "uninstalled");
        return Ok(if is_gone { Progress::Complete } else { Progress::Incomplete });
    }

    let is_own = |time: Timestamp| attempts.iter().any(|attempt| attempt.contains(&time));
    let Some(own) = latest.filter(|latest| latest.started_at().is_some_and(is_own)) else {
        return Ok(Progress::Incomplete);
    };
    if own.deployed() {
        return Ok(Progress::Complete);
    }

    let record = helm::record_name(target, &own.revision);
    if own.status == "pending-upgrade" {
        // Some objects may have changed, so Helm's history has to show it if no attempt succeeds.
        let secrets = run.read(&kubectl::get(target, &[record.to_string()])).require()?;
        if let Some(content) = secrets.first().and_then(ReleaseRecord::read) {
            let patch =
                content.status_patch("failed", Some("The connection to the cluster was lost"));
            run.require(kubectl::patch_secret(target, &record.name, patch).command())?;
        }
    } else if own.pending() || matches!(op.effect(), Effect::RollsBack { .. }) {
        // With this record, an install would turn into an upgrade, and a rollback would pick
        // another revision. The next attempt adopts any objects that already exist.
        run.require(kubectl::delete(target, &[record]).command())?;
    }
    Ok(Progress::Incomplete)
}
