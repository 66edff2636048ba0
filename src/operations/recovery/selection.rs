//! Decides whether a strategy may run, and whether an interrupted recovery continues instead.

use anyhow::Result;

use super::outage::Outage;
use super::start_first::ForceBootMethod;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::evidence::{BrokerEvidence, Conclusion};
use crate::diagnosis::strategy::table::{last_resort, rebuild_hint};
use crate::diagnosis::strategy::{
    Strategy, StrategyDetails, StrategyOption, evaluate_all, recommended,
};
use crate::error::{ErrorKind, Failure};
use crate::live::journal::recovery::RecoveryInProgress;
use crate::rabbitmq::BootPhase;
use crate::text::{Text, mqctl};

pub(crate) struct SelectedStrategy {
    pub(crate) strategy: Strategy,
    pub(crate) details: StrategyDetails,
    pub(crate) force_boot_method: ForceBootMethod,
    /// The strategy is abandoned instead of carried out.
    pub(crate) abandons: bool,
}

impl SelectedStrategy {
    pub(crate) fn new(strategy: Strategy, details: StrategyDetails) -> Self {
        Self { strategy, details, force_boot_method: ForceBootMethod::Live, abandons: false }
    }
}

impl From<RecoveryInProgress> for SelectedStrategy {
    fn from(note: RecoveryInProgress) -> Self {
        Self::new(note.strategy, note.details)
    }
}

/// Selects the strategy and first broker that the user asked for. They replace a recovery in
/// progress if the evidence allows it. Otherwise, that recovery continues.
pub(crate) fn select_requested(
    outage: &Outage,
    strategy: Strategy,
    requested_pod: Option<&str>,
    force_boot_method: ForceBootMethod,
) -> Result<SelectedStrategy> {
    let evidence = &outage.readings.evidence;
    let requested = outage.evaluate(strategy, requested_pod);
    let is_refused = requested.details.is_err();

    if let Some(interrupted) = resumable(outage) {
        let is_same_strategy = interrupted.strategy == strategy;
        let has_requested_pod = requested_pod
            .is_none_or(|pod| interrupted.details.first.iter().any(|first| first == pod));

        let continues = if interrupted.strategy == Strategy::Repair {
            // Nothing replaces a repair.
            true
        } else if evidence.nodes.iter().any(|node| node.runs) {
            is_same_strategy || is_refused
        } else {
            // Once a broker has loaded its own copy, it's the newest, even while it's still
            // booting. The evidence may then rule out the strategy that got it there, but that
            // strategy can still be finished.
            is_refused && is_same_strategy && has_requested_pod
        };
        if continues {
            return Ok(interrupted);
        }
    }

    Ok(SelectedStrategy { force_boot_method, ..select_if_allowed(outage, &requested)? })
}

/// Returns the recovery in progress. A necessary repair replaces every other strategy.
pub(crate) fn resumable(outage: &Outage) -> Option<SelectedStrategy> {
    let note = outage.recovery_in_progress()?;
    let needs_repair = outage.readings.evidence.damaged().next().is_some();
    if needs_repair && note.strategy != Strategy::Repair {
        return None;
    }
    Some(note.into())
}

/// If the strategy is refused, the error says why, and what can be done instead.
pub(crate) fn select_if_allowed(
    outage: &Outage,
    option: &StrategyOption,
) -> Result<SelectedStrategy> {
    let why = match &option.details {
        Ok(details) => return Ok(SelectedStrategy::new(option.strategy, details.clone())),
        Err(why) => why,
    };

    let name = &outage.release.profile.name;
    let message = format!("cannot use the `{}` strategy: {why}", option.strategy.word());
    let mut failure = Failure::before_changes(ErrorKind::Mismatch, message);
    if let Some(best) = recommended(&outage.strategies(None)) {
        let recover = mqctl!["recover", name, "--strategy", best.strategy.word()];
        failure = failure.hint(recover.comment(format!("{}: {}", best.title(), best.risk)));
    }
    failure.hints.extend(last_resort(name, &outage.readings.evidence));
    Err(failure.into())
}

/// Refuses to recommend anything if the brokers that are down would only crash again. This rules
/// out all strategies at once, so that a lossy one can't become the next best choice.
pub(crate) fn require_recoverable(outage: &Outage) -> Result<(), Failure> {
    let evidence = &outage.readings.evidence;
    let has_other_work = resumable(outage).is_some()
        || outage.state.pods_held_back
        || evidence.conclusion == Conclusion::Mixed
        || evidence.without_metadata().next().is_some();
    if has_other_work {
        return Ok(());
    }

    let has_pod = |name: &str| outage.state.pods.iter().any(|pod| pod.name == name);
    let down = evidence.nodes.iter().filter(|node| !node.runs && has_pod(&node.pod));
    let causes: Option<Vec<String>> =
        down.map(|node| unrecoverable_crash(node, evidence.nodes.len())).collect();
    let Some(cause) = causes.into_iter().flatten().next() else { return Ok(()) };

    let message = format!("no recovery strategy applies: {cause}");
    let doctor = mqctl!["doctor", outage.release.profile.name];
    Err(Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(doctor.comment("explains why it won't start")))
}

/// Describes a crash that neither the start order nor a repair can fix.
fn unrecoverable_crash(node: &BrokerEvidence, brokers: usize) -> Option<String> {
    let crashes = node.crashes || node.phase == Some(BootPhase::BootFailed);
    if !crashes || node.damage.is_some() || node.has_upgrade_lock() {
        return None;
    }

    let pod = &node.pod;
    let failed_with =
        |name: Name| node.boot_errors.iter().any(|error| name.pattern().is_match(error));
    if failed_with(Name::InvalidConfiguration) {
        return Some(format!("{pod} has an invalid configuration"));
    }

    // After a scale-down, the only broker may still be waiting for its former peers.
    let has_no_peers = brokers == 1
        && node.reading.is_some()
        && node.listed_members().len() <= 1
        && !failed_with(Name::NoTables)
        && !failed_with(Name::NoLeader);
    has_no_peers.then(|| format!("{pod} keeps crashing, and it has no peers to wait for"))
}

/// Ends a dry run that can't recommend anything because it skipped a volume. The real run reads
/// that volume first, so any plan or refusal shown now could be wrong.
pub(crate) fn require_evidence_for_dry_run(
    outage: &Outage,
    options: &[StrategyOption],
) -> Result<(), Failure> {
    let readings = &outage.readings;
    let unread = readings
        .evidence
        .pods_where(|node| node.reading.is_none() && readings.skipped.contains(&node.pod));
    if unread.is_empty() || recommended(options).is_some() || resumable(outage).is_some() {
        return Ok(());
    }

    let message = format!(
        "the safest recovery depends on the data on {}, which a dry run doesn't read",
        unread.join(", ")
    );
    let recover = mqctl!["recover", outage.release.profile.name];
    Err(Failure::before_changes(ErrorKind::Unreachable, message)
        .hint(recover.comment("reads it, shows the plan, and asks first")))
}

pub(crate) fn require_recommended<'a>(
    outage: &Outage,
    options: &'a [StrategyOption],
) -> Result<&'a StrategyOption, Failure> {
    if let Some(best) = recommended(options) {
        return Ok(best);
    }

    // The planner's error has hints that the strategy table doesn't show.
    let by_evidence = evaluate_all(&outage.readings.evidence, None);
    if let Some(failure) = recommended(&by_evidence).and_then(|best| outage.planning_failure(best))
    {
        return Err(failure);
    }

    let name = &outage.release.profile.name;
    let first_refusal = options.iter().find_map(|option| option.details.clone().err());
    let message =
        format!("no recovery strategy is possible: {}", first_refusal.unwrap_or_default());
    let failure = Failure::before_changes(ErrorKind::Mismatch, message);

    // A last resort is only justified if a plan has failed and no volume is left to read.
    let has_failed = by_evidence.iter().any(|option| {
        option.details.as_ref().is_ok_and(|details| outage.has_tried(option.strategy, details))
    });
    if has_failed && outage.readings.evidence.unknown().next().is_none() {
        return Err(failure
            .hint(mqctl!["doctor", name].comment("explains why the brokers won't start"))
            .hint(replace_hint(outage).unwrap_or_else(|| rebuild_hint(name))));
    }
    let mut failure =
        failure.hint(mqctl!["recover", name, "--evidence-only"].comment("shows the evidence"));
    failure.hints.extend(last_resort(name, &outage.readings.evidence));
    Err(failure)
}

/// Returns the command that discards the data of the one broker that is down, which loses less than
/// a rebuild. It's never recommended, because the data may not be the cause.
fn replace_hint(outage: &Outage) -> Option<Text> {
    let pod = &outage.readings.evidence.nodes.iter().find(|node| !node.runs)?.pod;
    let option = outage.evaluate(Strategy::Replace, Some(pod));

    let name = &outage.release.profile.name;
    let replace = mqctl!["recover", name, "--strategy", "replace", "--broker", pod];
    option.details.is_ok().then(|| replace.comment(format!("last resort: {}", option.risk)))
}
