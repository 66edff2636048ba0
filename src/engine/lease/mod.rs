//! Uses a Lease so that only one mqctl process changes a release at a time.
//!
//! mqctl acquires the Lease before the first change, renews it while the plan runs, and releases it
//! at the end, even after a failure. Expiry is measured on the local clock alone, because other
//! machines' clocks may be skewed. If a plan needs a second release to stay unchanged, mqctl
//! acquires that release's Lease first and holds it just as long.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::Plan;
use super::backup_job::UnprovenJob;
use crate::chart::ChartRef;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::health::checkup::answered;
use crate::error::Failure;
use crate::kube::lease::{self, Lease};
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::{Journal, StoredJournal};
use crate::live::observe::StateQuery;
use crate::live::state::{Baseline, ClusterState, ProfileMismatch, Unfinished};
use crate::profile::Release;
use crate::rabbitmq::{Detail, StatusQuery};
use crate::system::clock::interruptible_sleep;
use crate::system::machine;
use crate::system::secret::SecretStore;
use crate::ui::output;

pub(crate) use release_lease::{ReleaseLease, WaitForHolderToStop};

mod release_lease;

/// How often to poll a Lease that another process holds.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// A request for the Lease that lets only one mqctl process at a time change a release.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaseRequest {
    /// The profile name, for hints.
    pub profile: String,
    /// The profile to record if the journal has none yet.
    pub owning_profile: Option<String>,
    /// The existing Lease to take over, as it was last read. `None` if mqctl has to create it.
    pub from: Option<Lease>,
    /// The state that the plan is based on. It must still be the same once the Lease is acquired.
    pub baseline: Baseline,
    /// The operation that an earlier process left unfinished.
    pub unfinished: Option<Unfinished>,
    /// The operation in the journal.
    pub record: Option<OperationKind>,
    /// Whether the journal needs a write even if the plan changes nothing.
    pub has_spent_record: bool,
    /// Whether the plan abandons that operation.
    pub abandons: bool,
    pub journal_name: String,
    pub journal: StoredJournal,
    /// The scheduled backup, if it may not be able to read what the plan writes to the journal.
    pub(crate) unproven_job: Option<UnprovenJob>,
    /// The Lease of a second release that must not change while the plan runs.
    pub additional: Option<Box<AdditionalLease>>,
}

/// The Lease of a release other than the plan's target.
#[derive(Clone, Debug, PartialEq)]
pub struct AdditionalLease {
    pub target: Target,
    /// The Lease's name.
    pub lease: String,
    pub claim: LeaseRequest,
    pub profile_mismatch: Option<ProfileMismatch>,
}

impl LeaseRequest {
    /// Only an expired Lease can be taken over.
    pub(crate) fn on(release: &Release, state: &ClusterState) -> Self {
        let Release { profile, names, .. } = release;
        Self {
            profile: profile.name.clone(),
            owning_profile: state.owning_profile(profile),
            from: state.lease.clone().filter(|lease| lease.is_expired),
            baseline: state.baseline.clone(),
            unfinished: state.unfinished(profile),
            record: state.stored_journal.content().and_then(Journal::operation_kind),
            has_spent_record: state.has_spent_record,
            abandons: false,
            journal_name: names.journal.clone(),
            journal: state.stored_journal.clone(),
            unproven_job: UnprovenJob::find(release, state),
            additional: None,
        }
    }

    /// Whether a successful plan for `operation` completes the operation in the journal. A recovery
    /// only starts brokers, so it never does.
    pub(super) fn ends_operation(&self, operation: Option<&OperationKind>) -> bool {
        self.abandons || !matches!(operation, None | Some(OperationKind::Recover))
    }
}

/// Observes a release before changing it. If another mqctl process holds the Lease, waits for that
/// process to exit or for the Lease to expire, then observes again. A renewal proves that the
/// holder is alive, so this fails instead of waiting any longer. Never waits with `--dry-run`.
///
/// # Errors
/// The other process is alive (exit 75), or left an unfinished operation that blocks this one (exit
/// 78). Nothing was changed. Also propagates errors from [`Live::observe`].
pub(crate) fn observe_when_free(context: &Context, query: &StateQuery<'_>) -> Result<Live> {
    let mut live = observe_after_holder(context, query)?;
    require_allowed(context, &mut live)?;
    Ok(live)
}

/// Reads the Lease again after one plan has taken it over, so that the next one can acquire it.
pub(crate) fn refresh(context: &Context, live: &mut Live) -> Result<()> {
    let Some(before) = &live.lease else { return Ok(()) };

    let mut now = lease::fetch(&context.tools, live.target(), &live.names().lease)?;
    if let Some(lease) = &mut now {
        let is_unchanged = lease.resource_version == before.resource_version;
        lease.is_expired = (is_unchanged && before.is_expired) || lease.has_no_holder();
    }
    live.lease = now;
    Ok(())
}

/// Refuses this command's operation if an unfinished one blocks it, or if the journal is unusable.
///
/// # Errors
/// Describes the unfinished operation and how to finish or abandon it (exit 78). Nothing was
/// changed.
pub(crate) fn require_allowed(context: &Context, live: &mut Live) -> Result<()> {
    let Release { profile, target, names } = live.release();
    if let Some(mismatch) = live.profile_mismatch(profile) {
        context.wrong_context_evidence.set(mismatch.to_string()).ok();
    }

    if let Some(problem) = live.stored_journal.problem() {
        return Err(problem.refusal(target, &names.journal, &profile.name).into());
    }
    live.require_hold_kept(profile, context.operation.as_ref())?;

    let works_on_survivors =
        context.operation.as_ref().is_none_or(OperationKind::works_on_survivors);
    let gets_gate_back = live.is_uninstalled_during_hold() && profile.chart == ChartRef::Builtin;
    if works_on_survivors && (live.can_operate_survivors() || gets_gate_back) {
        live.leave_out_given_up();
    }

    if blocker(context, live).is_some() && live.may_have_spent_record() {
        drop_record_if_spent(context, live)?;
    }
    if let Some(unfinished) = blocker(context, live) {
        return Err(unfinished.refusal().into());
    }
    Ok(live.require_own_chart(&live.release().profile, context.operation.as_ref())?)
}

fn blocker(context: &Context, live: &Live) -> Option<Unfinished> {
    let next = context.operation.as_ref()?;
    let unfinished = live.unfinished(&live.release().profile)?;

    // A reinstall would have to start all volumes with the same version.
    if *next == OperationKind::Delete && live.paused_version_step(live.target()).is_some() {
        return Some(unfinished);
    }

    // A recovery that gave up on brokers can't be abandoned, so it has its own rule.
    let has_own_rule =
        unfinished.kind == OperationKind::Recover && !live.journal.given_up.is_empty();
    (!has_own_rule && !unfinished.kind.allows(next)).then_some(unfinished)
}

fn drop_record_if_spent(context: &Context, live: &mut Live) -> Result<()> {
    let no_secrets = SecretStore::default();
    let username = &live.release().profile.credentials.username;
    let status = StatusQuery::default().with([Detail::QueueReport]).call(username, &no_secrets);

    let replies = status.ask_each(&context.tools, live.target(), live.ready(), &no_secrets)?;
    let (pods, answers): (Vec<_>, Vec<_>) = replies.into_iter().unzip();
    live.drop_spent_record(&answered(&pods, &answers));
    Ok(())
}

fn observe_after_holder(context: &Context, query: &StateQuery<'_>) -> Result<Live> {
    let mut expired_version = None;
    loop {
        let mut state = Live::observe(&context.tools, query)?;
        let Some(lease) = &mut state.lease else { return Ok(state) };

        lease.is_expired |= expired_version.as_ref() == Some(&lease.resource_version);
        if lease.is_expired || context.globals.dry_run {
            return Ok(state);
        }
        expired_version = wait_for_holder(context, query.release, lease)?;
    }
}

/// Waits until the Lease is deleted, its holder dies, or it goes a full duration without being
/// renewed. In the last case, returns the expired Lease's resource version.
#[expect(
    clippy::disallowed_methods,
    reason = "I/O boundary: expiry is measured on the local clock"
)]
fn wait_for_holder(context: &Context, release: &Release, seen: &Lease) -> Result<Option<String>> {
    let Release { profile, target, names } = release;
    let limit = context.timeout_or(seen.duration).min(seen.duration);
    let seconds = limit.as_secs();
    output::print_status(format!(
        "`{}` is locked by {seen}; waiting up to {seconds} s",
        target.release
    ));

    let end = Instant::now() + limit;
    while Instant::now() < end {
        interruptible_sleep(READ_INTERVAL, &|| context.interrupted());
        context.stop_if_interrupted()?;

        let Some(current) = lease::fetch(&context.tools, target, &names.lease)? else {
            return Ok(None);
        };
        if machine::has_exited(&current.process) {
            return Ok(None);
        }
        if current.resource_version != seen.resource_version {
            let failure = current.held_error(&target.release, &profile.name);
            return Err(Failure { unchanged: true, ..failure }.into());
        }
    }

    // Only a full duration without a renewal shows that the holder is gone.
    if limit < seen.duration {
        let failure = seen.held_error(&target.release, &profile.name);
        return Err(Failure { unchanged: true, ..failure }.into());
    }
    Ok(Some(seen.resource_version.clone()))
}

/// Removes a dead process's Leases if the plan changes nothing. Any other plan takes them over.
pub(crate) fn remove_abandoned(context: &Context, plan: &Plan) {
    if plan.changes() {
        return;
    }

    let Some(own) = &plan.lease else { return };
    let additional = own.additional.iter().map(|other| (&other.target, &other.lease, &other.claim));

    for (target, name, request) in additional.chain([(&plan.target, &plan.names.lease, own)]) {
        let Some(previous) = request.from.as_ref().filter(|it| it.is_expired && !it.is_foreign())
        else {
            continue;
        };

        if lease::remove(&context.tools, target, name, previous) {
            output::print_status(format!("Removed a stale lock held by {previous}"));
        }
    }
}

/// Warns about an unfinished operation that this command's plan won't finish.
pub(crate) fn warn_of_unfinished(context: &Context, plan: &Plan) {
    let operation = context.operation.as_ref();
    if let Some(request) = &plan.lease
        && let Some(unfinished) = &request.unfinished
        && (operation.is_none() || (request.record.is_some() && !request.ends_operation(operation)))
    {
        output::print_warning(unfinished.text());
    }
}
