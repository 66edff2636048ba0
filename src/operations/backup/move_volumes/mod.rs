//! Moves the brokers to volumes of another StorageClass or a smaller size, one at a time. `upgrade`
//! runs this plan before its own, which then changes the StatefulSet's template.

use std::slice;
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use super::archive::ASSUMED_RATE;
use super::create;
use super::volumes::{self, LONGEST_COPY, RESTART_OF_POD, Volumes};
use crate::chart::ChartRef;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::drift;
use crate::engine::{Plan, Step};
use crate::error::code::ErrorCode;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::{helper_pod, kubectl};
use crate::live::observe::require_permissions_for;
use crate::live::preview::quota::{Quotas, RequestedVolume};
use crate::live::refusals::{refusal, require_running_set};
use crate::live::state::{ClusterState, Existence, VolumeClaim};
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::offline::{self, Offline, PodFate};
use crate::operations::brokers::volumes::{check_permission, old_claims_selector};
use crate::profile::{Profile, Release};
use crate::rabbitmq::backup::BrokerCopy;
use crate::system::process::StdinPart;
use crate::system::units::count;
use crate::text::{Text, mqctl, text};
use crate::ui::output::{self, format_age, format_bytes};
use swap::SwapVolumes;

mod swap;

/// Where the helper pod mounts the new volume.
const NEW_VOLUME: &str = "/mnt/new";

/// Returns the plan if the profile wants other volumes.
///
/// # Errors
/// The StorageClass does not exist, the data would not fit, or a broker does not run.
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
            "`storage` needs new volumes, so `replicas` cannot change in the same upgrade";
        let setting = Text::setting(format!("replicas: {replicas}"));
        let hint = setting.comment("in the profile, until the volumes have moved");
        return Err(refusal(ErrorCode::Volumes, message).hint(hint).into());
    }

    require_quota(context, release, &claims)?;

    let state = &create::observe(context, release)?;
    let release = state.release();
    let Release { target, names, .. } = release;
    let volumes = Volumes { release, state, set: &require_running_set(release, state)?.manifest };
    let offline = Offline::new(state, PodFate::Deleted, "a move to other volumes")?;
    let copies = create::describe_brokers(context, release, state)?;

    let mut steps = vec![require_permission(release, &claims)];
    for (ordinal, name) in names.claims.iter().enumerate().rev() {
        if let Some(claim) = claims.iter().find(|claim| claim.metadata.name == *name) {
            require_room(release, &copies[ordinal], claim)?;
            steps.extend(move_one(&offline, &volumes, ordinal, claim, copies[ordinal].bytes));
        }
    }
    steps.push(log_in(release));

    let selector = format!("--selector={}", old_claims_selector(target));
    let delete_old = target.kubectl(&["delete", "pvc", &selector]);
    let away = if names.pods.len() < 3 { "all queues are" } else { "its classic queues are" };
    let largest = copies.iter().map(|copy| copy.bytes).max().unwrap_or_default();
    let time = format_age(RESTART_OF_POD + largest / ASSUMED_RATE);
    let warnings = vec![
        format!("for each broker, {away} away for about {time}; transient messages are lost")
            .into(),
        text!["the old volumes stay until you delete them: ", delete_old],
    ];

    let class = storage.class.as_deref().unwrap_or("the same class");
    let volumes = count(claims.len(), "volume");
    let plan = Plan {
        summary: format!(
            "move {volumes} to {} of {class}; a second plan then updates the release",
            storage.size
        ),
        warnings,
        ..new_plan(context, release, state, steps)
    };
    require_permissions_for(plan.ops(), state, target)?;
    Ok(Some(plan))
}

/// Changes the state to what a move would leave.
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

/// Plans the end of a move that has failed or was interrupted: each broker runs again, on its old
/// volume or on its new one. The plan has no steps if no move is recorded.
pub(crate) fn settle(context: &Context, release: &Release) -> Result<Plan> {
    let state = &create::observe(context, release)?;
    let release = state.release();

    let mut steps = Vec::new();
    if state.journal.operation_kind() == Some(OperationKind::MoveVolumes)
        && state.manifest().is_some()
    {
        let mut step = Step::changes("start the brokers", "each on the volume that has its data")
            .run(helper_pod::delete(&release.target, &release.names.volume_readers));
        for claim in &release.names.claims {
            step = step.action(SwapVolumes { claim: claim.clone(), is_copied: false });
        }
        step = offline::bring_all_back(state, step, PodFate::Deleted);
        for pod in &release.names.pods {
            step = with_disk_limit(step, release, pod);
        }
        steps.push(step.done("all brokers run"));
    }

    let summary = "end the interrupted move of the volumes".to_owned();
    Ok(Plan { summary, ..new_plan(context, release, state, steps).abandoning() })
}

pub(crate) fn clean_up(context: &Context, release: &Release) {
    if !context.clean_up(|| settle(context, release)) {
        let upgrade = mqctl!["upgrade", release.profile.name];
        output::print_warning(text!["a broker may still be stopped; start it: ", upgrade]);
    }
}

fn new_plan(context: &Context, release: &Release, state: &ClusterState, steps: Vec<Step>) -> Plan {
    Plan {
        operation: Some(OperationKind::MoveVolumes),
        timeout: context.timeout_or(release.profile.timeouts.boot),
        ..Plan::new("upgrade", release, state, steps)
    }
}

/// The old volumes stay, and each volume has two claims while it gets another name.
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
        "`storage.size`: {size} is too small, `{}` needs {needed} with its disk limit",
        copy.pod
    );
    let setting = Text::setting(format!("storage: {{size: {}}}", claim.size()));
    Err(refusal(ErrorCode::Volumes, &message).hint(setting.comment("in the profile")).into())
}

/// The `disk_free_limit` that mqctl's own charts derive from the size, unless the profile sets one.
fn derived_disk_limit(release: &Release) -> Option<u64> {
    let profile = &release.profile;
    let values = json!(profile.values).to_string();
    let is_set = values.contains("diskFreeLimit") || values.contains("disk_free_limit");
    (profile.chart == ChartRef::Builtin && !is_set)
        .then(|| (profile.storage.size.bytes() / 8).min(4 << 30))
}

/// The broker has booted with the limit for its old volume, which may exceed the new one.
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
    Step::reads("check the permission", "to patch PersistentVolumes")
        .run(check_permission(&release.target, &volumes))
        .done("permission checked")
}

fn move_one(
    offline: &Offline<'_>,
    volumes: &Volumes<'_>,
    ordinal: usize,
    claim: &VolumeClaim,
    bytes: u64,
) -> [Step; 3] {
    let release = volumes.release;
    let Release { target, names, .. } = release;
    let pod = &names.pods[ordinal];
    let name = &claim.metadata.name;

    let stop = Step::changes(format!("stop {pod}"), "the StatefulSet is absent meanwhile")
        .action(SwapVolumes { claim: name.clone(), is_copied: false });
    let new_claim = vec![StdinPart::Text(swap::new_claim(release, claim).to_string())];
    let stop = stop.run(kubectl::create(target, Kind::PersistentVolumeClaim, new_claim));
    let stop = offline.take_one(stop, pod, None);

    let script = ["sh", "-c", include_str!("copy.sh"), "copy.sh", &names.volume, NEW_VOLUME];
    let copy_files = volumes::helper_mount(release, ordinal).exec(target, &[], &script);
    let copy =
        Step::changes(format!("copy {name}"), format!("{}, to a new volume", format_bytes(bytes)));
    let copy = volumes
        .start_helper_pod(copy, ordinal, &helper_with_both(volumes, ordinal))
        .run(Op::in_pod(copy_files).with_timeout(Duration::from_secs(LONGEST_COPY.into())))
        .run(helper_pod::delete(&release.target, &release.names.volume_readers));

    let start = Step::changes(format!("start {pod}"), "on the new volume")
        .action(SwapVolumes { claim: name.clone(), is_copied: true });
    let start = offline.bring_back(start, slice::from_ref(pod));

    [
        stop.done(format!("{pod} stopped")),
        copy.done(format!("{name} copied and compared")),
        with_disk_limit(start, release, pod)
            .done(format!("{pod} runs on the new volume; {name}-old-* stays")),
    ]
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
