//! The release that a restore replaces. Its volumes are kept, because they hold everything that was
//! published since the backup. Until the message counts match, `mqctl abandon` can bring it back.

use anyhow::Result;

use crate::chart::ResourceNames;
use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput as _;
use crate::engine::{Danger, Step, Task, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::api::{ApiError, Checked};
use crate::kube::objects::Kind;
use crate::kube::objects::persistent_volume::PersistentVolume;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::{ReplacedRelease, RestoreStage};
use crate::live::observe::StateQuery;
use crate::live::preview::quota;
use crate::live::state::{ClusterState, VolumeClaim};
use crate::operations::backup::counts::CountComparison;
use crate::operations::backup::repository::Backup;
use crate::operations::brokers::removal::Kept;
use crate::operations::brokers::volumes::{self, BrokerVolume};
use crate::profile::Release;
use crate::system::timestamp::Timestamp;
use crate::text::plurals::count;
use crate::text::{Command, Text, mqctl, text};
use crate::ui::output;

/// In seconds. After running this long on restored data, a release has data of its own to go back
/// to.
const SAME_INCIDENT: i64 = 24 * 3600;

/// The volumes that exist before a restore, or before it's abandoned.
pub(super) struct OldVolumes {
    /// The current brokers' volumes that may hold data.
    pub(super) in_place: Vec<BrokerVolume>,
    /// Volumes set aside by an earlier restore or move.
    set_aside: Vec<BrokerVolume>,
}

impl OldVolumes {
    /// # Errors
    /// The user isn't allowed to set the volumes aside.
    pub(super) fn fetch(context: &Context, live: &Live) -> Result<Self> {
        let old_claims = volumes::fetch_old_claims(context, live.target())?;
        let set_aside =
            old_claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());

        let mut in_place: Vec<BrokerVolume> = live.claims.iter().map(BrokerVolume::new).collect();
        in_place.retain(|it| !it.volume.is_empty());
        if has_unused_volumes(live) {
            let replaced = live.journal.replaced.as_ref();
            in_place.retain(|it| replaced.is_some_and(|old| old.volumes.contains(&it.volume)));
        }

        Ok(Self {
            in_place: retain_existing(context, live, in_place)?,
            set_aside: set_aside.map(BrokerVolume::new).collect(),
        })
    }

    /// Finds the `PersistentVolume` with this name, whether it's in place or set aside.
    pub(super) fn find(&self, volume: &str) -> Option<&BrokerVolume> {
        self.in_place.iter().chain(&self.set_aside).find(|it| it.volume == volume)
    }
}

/// Whether the volumes were created by an interrupted restore, and no broker has started on them.
pub(super) fn has_unused_volumes(state: &ClusterState) -> bool {
    let Some(restore) = state.journal.restore() else { return false };
    let is_waiting = state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0);
    let is_early = match restore.stage {
        RestoreStage::Filling => true,
        RestoreStage::Filled => is_waiting,
        RestoreStage::Clearing | RestoreStage::Counted => false,
    };

    // The journal may be forged, so the cluster has to confirm that the volumes are new. A real
    // restore creates mqctl's Secret first, and that records the first boot.
    let secret = &state.secret_annotations;
    is_early && secret.exists && secret.booted.is_none() && state.ready().next().is_none()
}

/// Drops claims whose volume was deleted, which may be the reason for the restore.
fn retain_existing(
    context: &Context,
    live: &Live,
    mut wanted: Vec<BrokerVolume>,
) -> Result<Vec<BrokerVolume>> {
    if wanted.is_empty() {
        return Ok(wanted);
    }

    let target = live.target();
    let names: Vec<&str> = wanted.iter().map(|it| it.volume.as_str()).collect();
    let objects: Vec<String> =
        names.iter().map(|name| Kind::PersistentVolume.named(name).to_string()).collect();

    let read = context.tools.api(target).get_all::<PersistentVolume>(&names);
    if objects.iter().any(|name| read.is_forbidden(name)) {
        return Err(missing_permission(live.release()).into());
    }

    // Without the right to keep a volume, the restore would fail after stopping the brokers.
    for name in objects.iter().filter(|name| !read.is_absent(name)) {
        match context.tools.api(target).dry_run_patch(name, &serde_json::json!({})) {
            Checked::Accepted(_) => {}
            Checked::Unchecked(ApiError::Forbidden(_)) => {
                return Err(missing_permission(live.release()).into());
            }
            Checked::Rejected(error) | Checked::Unchecked(error) => {
                let failure = error.failure("kubectl patch --dry-run=server");
                return Err(Failure { unchanged: true, ..failure }
                    .hint(give_up_hint(live.release()))
                    .into());
            }
        }
    }

    let mut existing = read.require()?;
    existing.retain(|volume| volume.metadata.deletion_timestamp.is_none());
    wanted.retain(|it| existing.iter().any(|volume| volume.metadata.name == it.volume));
    Ok(wanted)
}

fn missing_permission(release: &Release) -> Failure {
    let message = "a restore keeps the old volumes, but you are not allowed to \
         get and patch PersistentVolumes";
    Failure::before_changes(ErrorKind::PermissionDenied, message)
        .code(ErrorCode::Rights)
        .hint("ask an administrator for these cluster-wide permissions")
        .hint(give_up_hint(release))
}

fn require_quota(
    context: &Context,
    release: &Release,
    live: &Live,
    kept: &Kept,
    spare: &[BrokerVolume],
) -> Result<()> {
    let is_kept = |claim: &VolumeClaim| kept.volumes.contains(&BrokerVolume::new(claim));
    let (set_aside, deleted): (Vec<_>, Vec<_>) = live.claims.iter().cloned().partition(is_kept);

    let outcome = quota::require_room_to_replace(&context.tools, release, &deleted, &set_aside);
    outcome.map_err(|error| match error.downcast::<Failure>() {
        Ok(mut failure) if !set_aside.is_empty() => {
            failure.message += ", because the old ones are kept";

            // Drop the code, or the hints would be replaced with advice to use smaller volumes.
            failure.code = None;
            if spare.is_empty() {
                return failure.hint(give_up_hint(release)).into();
            }
            let delete = delete_command(&release.target, spare);
            failure
                .hint(delete.comment("or delete the volumes from an earlier restore or move"))
                .into()
        }
        Ok(failure) => failure.into(),
        Err(error) => error,
    })
}

/// The way out if the old volumes can't be kept.
fn give_up_hint(release: &Release) -> Text {
    mqctl!["delete", release.profile.name, "--purge"]
        .comment("or discard the current data, then restore")
}

/// What a restore does with the existing release.
pub(crate) struct OldRelease {
    /// What `mqctl abandon` needs. `None` if there is no data to go back to.
    pub(super) record: Option<ReplacedRelease>,
    pub(super) kept: Kept,
    /// How many of the old volumes are kept.
    old_volumes: usize,
    /// Old volumes that an earlier run already set aside.
    pub(super) already_aside: Vec<BrokerVolume>,
}

impl OldRelease {
    /// For a fresh restore that installs `release`.
    ///
    /// # Errors
    /// Fails if permissions or quota don't allow keeping the old volumes.
    pub(crate) fn fetch(
        context: &Context,
        release: &Release,
        live: &Live,
        backup: &Backup,
    ) -> Result<Self> {
        let volumes = OldVolumes::fetch(context, live)?;

        // If the user is still trying backups, the release to go back to is the one from before the
        // first attempt.
        let now = Timestamp(context.now().as_second());
        let is_another_attempt = |earlier: &ReplacedRelease| {
            let is_intact = earlier.volumes.iter().all(|name| volumes.find(name).is_some());
            live.journal.restore().is_some()
                || (is_intact && now < earlier.since.plus(SAME_INCIDENT))
        };
        let earlier = live.journal.replaced.clone().filter(is_another_attempt);
        let record = earlier.or_else(|| describe(live, &volumes.in_place, backup, now));

        let recorded = record.iter().flat_map(|record| &record.volumes);
        let mut already_aside: Vec<_> =
            recorded.filter_map(|name| volumes.find(name)).cloned().collect();
        already_aside.retain(|volume| !volumes.in_place.contains(volume));

        let old_volumes = already_aside.len() + volumes.in_place.len();
        let helm_history = record.as_ref().is_some_and(|record| record.revision.is_some());
        let kept = Kept { volumes: volumes.in_place, helm_history };

        // The volumes that `abandon` would return to can't make room.
        let mut spare = volumes.set_aside;
        spare.retain(|volume| !already_aside.contains(volume));
        require_quota(context, release, live, &kept, &spare)?;
        Ok(Self { record, kept, old_volumes, already_aside })
    }

    /// For a resumed restore whose new volumes already hold the data.
    pub(crate) fn recorded(live: &Live) -> Self {
        let record = live.journal.replaced.clone();
        let old_volumes = record.as_ref().map_or(0, |record| record.volumes.len());
        Self { record, kept: Kept::default(), old_volumes, already_aside: Vec::new() }
    }

    /// This step must run after the messages are counted.
    pub(super) fn leave(&self) -> Option<Step> {
        if self.old_volumes == 0 {
            return None;
        }

        let detail = format!("keeps {}", count(self.old_volumes, "old volume"));
        let step =
            Step::destroys(Danger::SwitchesData, Verb::SWITCH, "to the restored data", detail);
        Some(step.action(EndWayBack))
    }
}

fn describe(
    live: &Live,
    volumes: &[BrokerVolume],
    backup: &Backup,
    now: Timestamp,
) -> Option<ReplacedRelease> {
    // If the restore is abandoned, the volumes of brokers that were given up must stay aside.
    let names = live.names();
    let is_given_up = |volume: &BrokerVolume| {
        let mut claims = names.pods.iter().zip(&names.claims);
        claims.any(|(pod, claim)| *claim == volume.claim && live.journal.given_up.contains(pod))
    };
    let volumes: Vec<_> = volumes.iter().filter(|volume| !is_given_up(volume)).collect();
    if volumes.is_empty() {
        return None;
    }

    // A failed or half-applied revision may not be what the brokers were running.
    let deployed = live.release.get().filter(|release| release.deployed());
    let ready = live.stateful_set.as_ref().filter(|set| set.replicas > 0 && set.all_ready());
    Some(ReplacedRelease {
        backup: backup.note().without_lineage(),
        since: now,
        volumes: volumes.iter().map(|it| it.volume.clone()).collect(),
        revision: deployed.and_then(|release| release.revision.parse().ok()),
        ready_brokers: ready.map(|set| set.replicas),
        image_tag: live.secret_annotations.tag.clone(),
        booted_tag: live.secret_annotations.booted.clone(),
    })
}

/// From here on, `mqctl abandon` no longer returns to the old volumes.
#[derive(Debug)]
struct EndWayBack;

impl Task for EndWayBack {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        if run.report.output::<CountComparison>().has_losses() {
            run.done_message = Some("Kept the way back, because messages are missing".to_owned());
            return Ok(());
        }

        let target = &run.plan.target;
        run.record(&target.release, &|journal| journal.replaced = None)
    }
}

/// The command that deletes these volumes after they have been set aside.
pub(super) fn delete_command(target: &Target, volumes: &[BrokerVolume]) -> Command {
    let claims: Vec<String> = volumes.iter().map(BrokerVolume::old_claim).collect();
    target.kubectl(&["delete", "pvc"]).args(&claims)
}

/// Reports any volumes that are still set aside after a restore, whether or not it succeeded.
pub(crate) fn report_kept_volumes(context: &Context, release: &Release) {
    // If this fails, the restore failed too, and its error matters more.
    if !context.globals.dry_run {
        try_to_report(context, release).ok();
    }
}

fn try_to_report(context: &Context, release: &Release) -> Result<()> {
    let target = &release.target;
    let claims = volumes::fetch_old_claims(context, target)?;
    if claims.is_empty() {
        return Ok(());
    }
    let mut kept: Vec<BrokerVolume> = claims.iter().map(BrokerVolume::new).collect();

    let query = StateQuery { asks_helm: false, ..StateQuery::new(release, &[]) };
    let live = Live::observe(&context.tools, &query)?;
    let Some(replaced) = &live.journal.replaced else {
        let warning = "the volumes that a restore or a move replaced are kept. To delete them: ";
        output::print_warning(text![warning, delete_command(target, &kept)]);
        return Ok(());
    };

    let abandon = mqctl!["abandon", release.profile.name];
    output::print_warning("the volumes from before the restore were kept");
    output::print_hint(abandon.comment("to bring the old cluster back"));
    if live.journal.restore().is_none() {
        kept.retain(|it| replaced.volumes.contains(&it.volume));
        output::print_hint(delete_command(target, &kept).comment("or accept the restore"));
    }
    Ok(())
}
