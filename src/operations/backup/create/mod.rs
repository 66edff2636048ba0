//! Creates a backup.

use std::collections::BTreeMap;

use anyhow::Result;

use super::attachments::collect::Collected;
use super::manifest::{FORMAT, Manifest, WHOLE_FORMAT};
use super::mount::Mount;
use super::offer;
use super::repository::{Backup, Entry, Repository};
use super::retention::{self, Retention};
use super::volumes::Volumes;
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::diagnosis::health::fetch::HealthReport;
use crate::engine::helper_pod;
use crate::engine::{Plan, lease};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::container::SecretSource;
use crate::kube::objects::pod::PodSpec;
use crate::live::Live;
use crate::live::observe::permissions::{MOVE_PERMISSIONS, RECOVER_PERMISSIONS};
use crate::live::observe::{StateQuery, require_readable_journal};
use crate::live::queues::fetch_queues;
use crate::live::refusals::{refusal, require_running_set, unreadable_queues};
use crate::live::state::ClusterState;
use crate::live::state::backup::{BackupId, BrokerData, Lineage};
use crate::live::state::lineage::{self, CurrentData, RECOMMENDED_FOR};
use crate::operations::brokers::offline::Offline;
use crate::operations::raw_objects::typed_pod_spec;
use crate::profile::{Release, record};
use crate::rabbitmq::backup::{self, BrokerCopy};
use crate::rabbitmq::message_counts::{self, CountedQueue, MessageCounts};
use crate::rabbitmq::pod_of;
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::timestamp::Timestamp;
use crate::text::printable::one_line;
use crate::text::{Text, mqctl, text};
use planner::CreateInput;

pub(crate) mod health;
pub(crate) mod planner;
pub(crate) mod tasks;
mod watchdog;

/// Command-line options, on top of the profile's `backup` section.
pub(crate) struct BackupRequest<'a> {
    pub(crate) is_cold: bool,
    pub(crate) keep: Option<u32>,
    /// `--repository LOCATION` if the user passed it, so that hints can repeat it.
    pub(crate) repository_flag: Vec<&'a str>,
}

/// Plans to start any brokers that an interrupted backup left stopped.
pub(crate) fn abandon(context: &Context, release: &Release) -> Result<Plan> {
    Ok(planner::start_again(&observe(context, release)?))
}

/// Skips Helm, so that a scheduled backup doesn't need access to Helm's Secrets.
pub(crate) fn observe(context: &Context, release: &Release) -> Result<Live> {
    let permissions = [&RECOVER_PERMISSIONS[..], &MOVE_PERMISSIONS].concat();
    let query = StateQuery { asks_helm: false, ..StateQuery::new(release, &permissions) };
    let mut live = lease::observe_when_free(context, &query)?;
    require_readable_journal(&live)?;
    if live.awaits_replacements() {
        live.leave_out_given_up();
    }
    Ok(live)
}

pub(crate) fn plan(
    request: &BackupRequest<'_>,
    context: &Context,
    state: &Live,
    health: &HealthReport,
    repository: Repository,
    secrets: &SecretStore,
) -> Result<Plan> {
    let release = state.release();
    let Release { profile, target, names } = release;
    let set = &require_running_set(release, state)?.manifest;
    let volumes = Volumes { release, state, set };
    let offline = Offline::new(state, volumes.pod_handling(), "a backup")?;

    let copies = describe_brokers(context, release, state)?;
    let cluster = fetch_queues(context, release, Some(&names.pods[0]))?
        .map_err(|reason| unreadable_queues(profile, &reason))?;
    let counts = message_counts::count_messages()
        .ask(&context.tools, target, &names.pods[0])?
        .map_err(|reason| unreadable_queues(profile, &reason))?;

    let unchecked = unchecked(health, &copies, &counts);

    let now = context.now();
    let mut manifest = Manifest {
        began: Timestamp(now.as_second()),
        copies,
        queues: counts.queues,
        routes: counts.routes,
        password_fingerprint: secrets.get(SecretKind::Password).map(|it| it.fingerprint().long()),
        ..describe_release(&volumes)
    };
    manifest.is_cold = request.is_cold
        || profile.backup.cold
        || planner::reason_for_cold(&volumes, &manifest).is_some();
    if volumes.probes_check_vhosts() {
        manifest.copies.iter_mut().for_each(|copy| copy.vhost_dirs.clear());
    }
    repository.require_room(manifest.bytes())?;
    require_restorable(&manifest)?;

    let attachments = Collected::fetch(context, &volumes, &manifest.profile, &repository)?;
    manifest.attachments_sha256 = Some(attachments.checksum()?);

    // Compare the release with its earlier backups to find the ones that must be kept.
    let entry = Entry::new(target, now);
    let mut earlier = repository.entries(&target.release)?;
    earlier.retain(|other| other.id < entry.id);

    let current = CurrentData { state, data_ids: data_ids(names, health), now: manifest.began };
    let previous = retention::previous_backup(&repository, &earlier, target, &current);
    manifest.lineage = Lineage {
        brokers: identify_data(&manifest, &current, &entry.id),
        losses: retention::find_losses(previous.as_ref(), &manifest, &current),
    };

    let losses = &manifest.lineage.losses;
    let keep = request.keep.or(profile.backup.keep);
    earlier.retain(|other| other.is_from(target, state));
    let retention = Retention::new(&repository, earlier, keep, &manifest);
    let recent_loss = lineage::best_to_restore(losses, RECOMMENDED_FOR, current.now);
    let restore_offer = recent_loss.map(|loss| offer::undo_loss(profile, loss));

    let backup = Backup { repository, entry, manifest };
    let verify = mqctl!["backup", "verify", profile.name].args(&request.repository_flag);
    let gap = backup.manifest.describe_gap().map(|gap| format!(", but {gap}")).unwrap_or_default();
    let result = format!("Backup {} is complete{gap}.", backup.entry.id);
    let next_steps = vec![result.into(), text!["Next: ", verify]];

    // Copying from the broker pods only needs `exec`, which just worked.
    let needs_permissions = volumes.needs_helper_pods();
    let input = CreateInput { offline, volumes, backup, attachments, cluster: &cluster, retention };
    let mut plan = planner::create(input)?;
    plan.warnings.extend(restore_offer);
    plan.warnings.extend(unchecked);
    if !needs_permissions {
        plan = plan.without_permission_check();
    }
    Ok(Plan { next_steps, ..plan })
}

/// What an unknown layout kept the brokers from checking. None of it stops the backup.
fn unchecked(health: &HealthReport, copies: &[BrokerCopy], counts: &MessageCounts) -> Vec<Text> {
    let subjects = [
        ("damagedFiles", "the message files for damage"),
        ("vhostDirs", "whether delay queues can be started after their targets"),
        ("memberDirs", "for quorum queues that are deleted during the backup"),
        (
            "expiry",
            "when messages expire, and treats classic queues with messages, a dead-letter exchange and no consumers as delay queues",
        ),
    ];

    let of_health = health.answers.iter().map(|answer| &answer.unavailable);
    let of_copies = copies.iter().map(|copy| &copy.unavailable);
    let all: Vec<_> = of_health.chain(of_copies).chain([&counts.unavailable]).collect();

    let warning = |(fact, subject): (&str, &str)| {
        let reason = all.iter().find_map(|facts| facts.get(fact))?;
        Some(format!("mqctl could not check {subject}: {}", one_line(reason)).into())
    };
    subjects.into_iter().filter_map(warning).collect()
}

/// Every broker responded, so the responses line up with the pods.
fn data_ids<'a>(names: &'a ResourceNames, health: &'a HealthReport) -> BTreeMap<&'a str, &'a str> {
    let answers = names.pods.iter().zip(&health.answers);
    answers.filter_map(|(pod, answer)| Some((pod.as_str(), answer.data_id.as_deref()?))).collect()
}

/// Data that doesn't have an ID yet gets the new backup's ID.
fn identify_data(
    manifest: &Manifest,
    current: &CurrentData<'_>,
    new: &BackupId,
) -> Vec<BrokerData> {
    let mut brokers = Vec::new();
    for pod in manifest.pods() {
        let existing = current.data_ids.get(pod.as_str()).copied().unwrap_or_default();
        let data_id = BackupId::try_from(existing.to_owned()).unwrap_or_else(|_| new.clone());

        let is_only_here =
            |queue: &&CountedQueue| matches!(&queue.members[..], [only] if pod_of(only) == pod);
        let has_sole_copies =
            manifest.queues.iter().filter(is_only_here).any(|it| it.persistent() > 0);
        brokers.push(BrokerData { pod, data_id, has_sole_copies });
    }
    brokers
}

/// The names and paths come from the brokers. Fail now rather than create a backup that a restore
/// would reject.
fn require_restorable(manifest: &Manifest) -> Result<(), Failure> {
    for copy in &manifest.copies {
        if let Some(field) = copy.invalid_field(&manifest.mount) {
            let message = format!(
                "`{}` reported an invalid `{field}`; mqctl only copies data under {}",
                copy.pod, manifest.mount
            );
            return Err(Failure::before_changes(ErrorKind::Mismatch, message));
        }
    }
    Ok(())
}

/// Asks each broker to describe its data.
///
/// # Errors
/// Fails if a broker is missing, the versions differ, a broker stores data in several places, or
/// the image lacks the tools to copy it.
pub(super) fn describe_brokers(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Vec<BrokerCopy>> {
    let Release { profile, target, names } = release;
    let not_whole = |problem: String| {
        refusal(
            ErrorCode::NotWhole,
            &format!("all brokers must be up to copy the volumes, but {problem}"),
        )
        .hint(mqctl!["doctor", profile.name])
    };

    // If a recovery has added a start gate, the survivors keep their older template on purpose.
    let is_held = state.pod_spec().is_some_and(PodSpec::has_added_gate);
    if !state.stateful_set.as_ref().is_some_and(|set| set.settled || is_held) {
        return Err(not_whole("the StatefulSet is still replacing pods".to_owned()).into());
    }

    let answers = backup::describe_data(&names.volume).ask_each(
        &context.tools,
        target,
        &names.pods,
        &SecretStore::default(),
    )?;

    let mut copies: Vec<BrokerCopy> = Vec::new();
    for (pod, answer) in answers {
        let copy =
            answer.map_err(|reason| not_whole(format!("`{pod}` is not responding: {reason}")))?;
        if copies.first().is_some_and(|first| first.version != copy.version) {
            return Err(not_whole("they are running different versions".to_owned()).into());
        }
        if let Some(dir) = copy.other_dirs.first() {
            let message = format!(
                "`{pod}` also stores data in `{}`, but mqctl can only copy one directory",
                one_line(dir)
            );
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).into());
        }
        copies.push(BrokerCopy { pod, ..copy });
    }

    require_tools(context, release)?;
    Ok(copies)
}

/// One pod is enough, because all brokers and helper pods use the same image.
fn require_tools(context: &Context, release: &Release) -> Result<()> {
    let Release { target, names, .. } = release;
    let mount = Mount { pod: names.pods[0].clone(), container: names.container.clone() };

    let reply = context.tools.run(&mount.try_tools(target))?;
    context.stop_if_interrupted()?;
    if reply.success() {
        return Ok(());
    }

    let Some(reason) = kubectl::container_error(&reply.stderr).filter(|it| !it.is_empty()) else {
        return Err(kubectl::from_output("kubectl exec", &reply).into());
    };
    let message = format!("cannot copy the data on `{}`: {}", mount.pod, one_line(reason));
    Err(Failure::before_changes(ErrorKind::Mismatch, message)
        .hint("use an image with GNU, uutils or BusyBox tools, such as the official one")
        .into())
}

/// The part of the manifest that comes from Kubernetes.
fn describe_release(volumes: &Volumes<'_>) -> Manifest {
    let Volumes { release: Release { profile, target, names }, state, set } = volumes;
    let pull_secrets = typed_pod_spec(set).image_pull_secrets;

    // Prefer the applied profile, which matches the volumes. The file may have changed since.
    let recorded = state.secret_annotations.profile.as_deref().and_then(record::decode);
    let username = state.secret_annotations.username.as_ref();

    Manifest {
        format: if target.has_given_up() { FORMAT } else { WHOLE_FORMAT },
        given_up: target.given_up.clone(),
        image: volumes.broker().image.unwrap_or_default(),
        pull_secrets: pull_secrets
            .iter()
            .map(SecretSource::name)
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect(),
        user: (!state.assigns_users).then_some(names.user),
        resources: helper_pod::container(set, &names.container)["resources"].clone(),
        mount: names.volume.clone(),
        claim_annotations: state.volume_annotations().unwrap_or_default(),
        profile: recorded.unwrap_or_else(|| record::text(profile)),
        rehearsal_of: profile.rehearsal_of.clone(),
        username: username.unwrap_or(&profile.credentials.username).clone(),
        ..Manifest::default()
    }
}
