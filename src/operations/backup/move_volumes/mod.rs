//! Moves the brokers, one at a time, to smaller volumes or a different StorageClass. `upgrade` runs
//! this plan before its own, which then updates the StatefulSet's template.

use std::slice;
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use super::create;
use super::mount::ASSUMED_RATE;
use super::restartable::Restartable;
use super::volumes::{self, MAX_COPY_SECONDS, POD_RESTART_SECONDS, Volumes};
use crate::chart::{ChartRef, ResourceNames};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::forecast::drift;
use crate::engine::execution::Execution;
use crate::engine::helper_pod;
use crate::engine::{Plan, Step, Task, Verb};
use crate::error::code::ErrorCode;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::preview::quota::{Quotas, RequestedVolume};
use crate::live::refusals::{refusal, require_running_set};
use crate::live::state::{ClusterState, Existence, VolumeClaim};
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::offline::{self, Offline, PodHandling};
use crate::operations::brokers::volumes::{check_permission, old_claims_selector};
use crate::profile::{Profile, Release};
use crate::rabbitmq::backup::BrokerCopy;
use crate::system::process::StdinPart;
use crate::system::{conf, erlang, parallel};
use crate::text::plurals::count;
use crate::text::{Text, mqctl, text};
use crate::ui::output::{self, format_age, format_bytes};
use destination::Destination;
use swap::SwapVolumes;

mod destination;
mod swap;

/// Where the helper pod mounts the new volume.
const NEW_VOLUME: &str = "/mnt/new";

/// Returns a plan if the profile calls for different volumes.
///
/// # Errors
/// Fails if the StorageClass doesn't exist or has no volumes for a broker's node, the data wouldn't
/// fit, or a broker isn't running.
pub(crate) fn plan(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Option<Plan>> {
    let storage = &release.profile.storage;
    let claims = drift::claims_to_move(&release.profile, state);
    if claims.is_empty() {
        return Ok(None);
    }
    if state.storage_class == Existence::Missing {
        let class = storage.class.as_deref().unwrap_or_default();
        let message = format!("`storage.class`: the cluster has no StorageClass `{class}`");
        let list = release.target.kubectl(&["get", "storageclasses"]);
        return Err(refusal(ErrorCode::StorageClass, &message).hint(list).into());
    }

    let replicas = require_running_set(release, state)?.replicas;
    if replicas != release.profile.replicas {
        let message =
            "cannot change `replicas` in the same upgrade that moves `storage` to new volumes";
        let setting = Text::setting(format!("replicas: {replicas}"));
        let hint = setting.comment("in the profile, until the move is done");
        return Err(refusal(ErrorCode::Volumes, message).hint(hint).into());
    }

    require_quota(context, release, &claims)?;

    let state = &create::observe(context, release)?;
    let release = state.release();
    let Release { target, names, .. } = release;
    let volumes = Volumes { release, state, set: &require_running_set(release, state)?.manifest };
    let offline = Offline::new(state, PodHandling::Deleted, "a volume move")?;
    let (destinations, copies) = parallel::both(
        || Destination::check_all(context, state, &claims),
        || create::describe_brokers(context, release, state),
    );
    let (copies, destinations) = (copies?, destinations?);

    let mut steps = vec![require_permission(release, &claims)];
    for (ordinal, name) in names.claims.iter().enumerate().rev() {
        if let Some(claim) = claims.iter().find(|claim| claim.metadata.name == *name) {
            require_room(release, &copies[ordinal], claim)?;
            let destination = destinations.iter().find(|it| it.pod == names.pods[ordinal]);
            let bytes = copies[ordinal].bytes;
            steps.extend(move_one(&offline, &volumes, ordinal, claim, destination, bytes));
        }
    }
    steps.push(log_in(release));

    let selector = format!("--selector={}", old_claims_selector(target));
    let delete_old = target.kubectl(&["delete", "pvc", &selector]);
    let away = if names.pods.len() < 3 { "all queues" } else { "its classic queues" };
    let largest = copies.iter().map(|copy| copy.bytes).max().unwrap_or_default();
    let time = format_age(POD_RESTART_SECONDS + largest / ASSUMED_RATE);
    let warnings = vec![
        format!("as each broker moves, {away} will be unavailable for about {time}").into(),
        text!["the old volumes are kept until you delete them: ", delete_old],
    ];

    let class = storage.class.as_deref().unwrap_or("the same class");
    let volumes = count(claims.len(), "volume");
    let mut plan = Plan {
        summary: format!("Move {volumes} to {} on {class}", storage.size),
        warnings,
        operation: Some(OperationKind::MoveVolumes),
        ..Plan::new("upgrade", release, state, steps)
    };
    plan.stop_terms.copy_time = Duration::from_secs(largest / ASSUMED_RATE);
    Ok(Some(plan))
}

/// Updates `state` as if the move had already happened.
pub(crate) fn assume_moved(profile: &Profile, state: &mut ClusterState) {
    let moving = drift::claims_to_move(profile, state).into_iter();
    let moving: Vec<String> = moving.map(|claim| claim.metadata.name.clone()).collect();

    for claim in state.claims.iter_mut().filter(|claim| moving.contains(&claim.metadata.name)) {
        claim.set_size(&profile.storage.size.to_string());
        if let Some(class) = &profile.storage.class {
            claim.spec.storage_class_name.clone_from(class);
        }
    }
}

/// Plans the cleanup after a failed or interrupted move, so that every broker is running on either
/// its old or its new volume. The plan is empty if no move is recorded.
pub(crate) fn settle(context: &Context, release: &Release) -> Result<Plan> {
    let state = &create::observe(context, release)?;
    let release = state.release();

    let mut steps = Vec::new();
    if state.journal.operation_kind() == Some(OperationKind::MoveVolumes)
        && state.manifest().is_some()
    {
        let mut step =
            Step::changes(Verb::START, "the brokers", "each on the volume that holds its data")
                .run(helper_pod::delete(&release.target, &release.names.volume_readers));
        for claim in &release.names.claims {
            step = step.action(SwapVolumes { claim: claim.clone(), is_copied: false });
        }
        step = offline::bring_all_back(state, step, PodHandling::Deleted);
        for pod in &release.names.pods {
            step = with_disk_limit(step, release, pod);
        }
        steps.push(step.done("All brokers are running"));
    }

    let summary = "Clean up after the interrupted volume move".to_owned();
    let operation = Some(OperationKind::MoveVolumes);
    let plan = Plan { summary, operation, ..Plan::new("upgrade", release, state, steps) };
    Ok(plan.abandoning().without_permission_check())
}

pub(crate) fn clean_up(context: &Context, release: &Release) {
    if !context.clean_up(|| settle(context, release)) {
        let upgrade = mqctl!["upgrade", release.profile.name];
        output::print_warning(text!["a broker may still be stopped. To start it, run ", upgrade]);
    }
}

/// The old volumes are kept, and each volume briefly has two claims while it's being renamed.
fn require_quota(context: &Context, release: &Release, claims: &[&VolumeClaim]) -> Result<()> {
    let quotas = Quotas::fetch(&context.tools, &release.target)?;
    let new: Vec<RequestedVolume> =
        claims.iter().map(|claim| RequestedVolume::instead_of(claim, release)).collect();

    for renamed in claims.iter().map(|claim| RequestedVolume::of(claim)).chain(new.clone()) {
        quotas.require_room(&[&new[..], &[renamed]].concat(), &[])?;
    }
    Ok(())
}

fn require_room(release: &Release, copy: &BrokerCopy, claim: &VolumeClaim) -> Result<()> {
    let size = &release.profile.storage.size;
    let needed = copy.needed_bytes() + derived_disk_limit(release).unwrap_or(copy.disk_limit);
    if size.bytes() >= needed {
        return Ok(());
    }

    let needed = format_bytes(needed);
    let message = format!(
        "`storage.size`: {size} is too small; `{}` needs {needed}, including its free disk limit",
        copy.pod
    );
    let setting = Text::setting(format!("storage: {{size: {}}}", claim.size()));
    Err(refusal(ErrorCode::Volumes, &message).hint(setting.comment("in the profile")).into())
}

/// The `disk_free_limit` that mqctl's own charts derive from the size, unless the profile sets one.
fn derived_disk_limit(release: &Release) -> Option<u64> {
    let profile = &release.profile;
    (profile.chart == ChartRef::Builtin && !sets_disk_limit(profile))
        .then(|| (profile.storage.size.bytes() / 8).min(4 << 30))
}

fn sets_disk_limit(profile: &Profile) -> bool {
    let file = |name: &str| profile.values.get(name).and_then(Value::as_str).unwrap_or("");
    let advanced = erlang::without_comments(file("advancedConfiguration"));

    profile.values.get("diskFreeLimit").is_some_and(|it| !it.is_null() && it != "")
        || conf::settings(file("configuration")).any(|it| it.key.starts_with("disk_free_limit."))
        || erlang::terms(&advanced).any(|(key, ..)| key == "disk_free_limit")
}

/// The broker booted with its old volume's limit, which may be larger than the new volume.
fn with_disk_limit(step: Step, release: &Release, pod: &str) -> Step {
    let Some(bytes) = derived_disk_limit(release) else { return step };
    step.repeat(kubectl::exec(
        &release.target,
        pod,
        &["rabbitmqctl", "set_disk_free_limit", &bytes.to_string()],
    ))
}

fn require_permission(release: &Release, claims: &[&VolumeClaim]) -> Step {
    let volumes: Vec<&str> = claims.iter().map(|claim| claim.spec.volume_name.as_str()).collect();
    Step::reads(Verb::CHECK, "permissions", "to patch PersistentVolumes")
        .run(check_permission(&release.target, &volumes))
}

fn move_one(
    offline: &Offline<'_>,
    volumes: &Volumes<'_>,
    ordinal: usize,
    claim: &VolumeClaim,
    destination: Option<&Destination>,
    bytes: u64,
) -> [Step; 3] {
    let release = volumes.release;
    let Release { target, names, .. } = release;
    let pod = &names.pods[ordinal];
    let name = &claim.metadata.name;

    let stop = Step::changes(Verb::STOP, pod, "temporarily removes the StatefulSet")
        .action(SwapVolumes { claim: name.clone(), is_copied: false });
    let node = destination.and_then(Destination::node_to_select);
    let new_claim = vec![StdinPart::Text(swap::new_claim(release, claim, node).to_string())];
    let mut stop = stop.run(kubectl::create(target, Kind::PersistentVolumeClaim, new_claim));
    if let Some(destination) = destination.cloned() {
        stop = stop.then(move |run| destination.require_reachable(run));
    }
    let stop = offline.take_one(stop, pod, Vec::new());

    let mount = volumes::helper_mount(release, ordinal);
    let script =
        Restartable::new(target, &mount, include_str!("copy.sh"), &[&names.volume, NEW_VOLUME]);
    let copy = Step::changes(Verb::COPY, name, format!("{}, to a new volume", format_bytes(bytes)));
    let copy = volumes
        .start_helper_pod(copy, ordinal, &helper_with_both(volumes, ordinal))
        .action(CopyFiles(script))
        .run(helper_pod::delete(&release.target, &release.names.volume_readers));

    let start = Step::changes(Verb::START, pod, "on the new volume")
        .action(SwapVolumes { claim: name.clone(), is_copied: true });
    let start = offline.bring_back(start, slice::from_ref(pod));

    [
        stop,
        copy.done(format!("Copied and verified {name}")),
        with_disk_limit(start, release, pod)
            .done(format!("Started {pod} on the new volume and kept {name}-old-*")),
    ]
}

#[derive(Debug)]
struct CopyFiles(Restartable);

impl Task for CopyFiles {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![Op::in_pod(self.0.command.clone())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let limit = Duration::from_secs(MAX_COPY_SECONDS.into());
        self.0.run(run, &|copy| run.require(&copy.clone().with_timeout(limit)).map(drop))
    }
}

fn helper_with_both(volumes: &Volumes<'_>, ordinal: usize) -> Value {
    let claim = swap::new_name(&volumes.release.names.claims[ordinal]);
    let mut pod = volumes.helper_pod(ordinal, false);
    helper_pod::add_volume(
        &mut pod,
        NEW_VOLUME,
        &json!({"name": "new", "persistentVolumeClaim": {"claimName": claim}}),
    );

    let mounts = &mut pod["spec"]["containers"][0]["volumeMounts"];
    if let Some(sub_path) = mounts[0].get("subPath").cloned() {
        mounts[1]["subPath"] = sub_path;
    }
    pod
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::profile;

    #[test]
    fn finds_a_disk_limit_wherever_a_profile_can_set_one() {
        for (values, is_set) in [
            ("diskFreeLimit: 5GB", true),
            ("configuration: 'disk_free_limit.absolute = 5GB'", true),
            ("advancedConfiguration: '[{rabbit, [{disk_free_limit, 5000000000}]}].'", true),
            ("diskFreeLimit: ''", false),
            ("configuration: '# disk_free_limit.absolute = 5GB'", false),
            ("advancedConfiguration: '[]. % {disk_free_limit, 5000000000}'", false),
        ] {
            let file = format!("format: 1\nnamespace: mq\nvalues: {{{values}}}\n");
            let profile = profile::read(&file, Path::new("mq.yaml")).unwrap();
            assert_eq!(sets_disk_limit(&profile), is_set, "{values}");
        }
    }
}
