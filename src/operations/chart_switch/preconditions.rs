//! Refuses a switch that could separate the brokers from their data, or that Helm couldn't undo.

use std::collections::BTreeMap;

use anyhow::Result;
use serde_json::{Value, json};

use super::{Switch, kept_objects};
use crate::context::Context;
use crate::diagnosis::forecast::data_in_pods::DataInPods;
use crate::diagnosis::forecast::frozen_image::FrozenImage;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::helm::manifest_diff::object_name;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::live::data_location::Separation;
use crate::live::gitops::SyncState;
use crate::live::refusals::{refusal, require_installed, require_started};
use crate::live::rendered::RenderedRelease;
use crate::live::state::helm_records;
use crate::live::{Live, preview};
use crate::operations::brokers::shutdown::{self, Shutdown};
use crate::operations::deploy::omission::Omission;
use crate::operations::raw_objects::{pod_spec, typed_pod_spec};
use crate::profile::Profile;
use crate::rabbitmq::versions::{OLDEST_TESTED, Series};
use crate::system::units::parse_bytes;
use crate::text::printable::one_line;
use crate::text::{Text, mqctl, text};

pub(crate) fn side_by_side(profile: &Profile) -> Text {
    profile.side_by_side().comment("moves the messages to a second release instead")
}

fn impossible(live: &Live, code: ErrorCode, reason: &str) -> Failure {
    let message = format!("`{}` can't switch charts in place: {reason}", live.target().release);
    refusal(code, &message)
}

/// Checks the release before a new switch, and returns the revision to go back to.
pub(crate) fn require_ready(context: &Context, live: &Live) -> Result<u64, Failure> {
    let profile = &live.release().profile;
    let name = &profile.name;
    require_started(profile, live)?;
    let set = require_installed(live.release(), live)?;

    let without_hint = |code, reason: &str| impossible(live, code, reason);
    let refuse = |code, reason: &str| Err(without_hint(code, reason).hint(side_by_side(profile)));
    if let Some(DataInPods { code, reason, .. }) = DataInPods::find(live, live.release()) {
        return refuse(code, &format!("it {reason}"));
    }
    shutdown::shut_down(live, &Shutdown::Redeploy).map_err(|it| it.hint(side_by_side(profile)))?;

    // Such a claim may outlive its policy, or come from a chart's own template.
    if let Some(claim) = live.claims.iter().find(|it| !it.metadata.owner_references.is_empty()) {
        let reason = format!("PVC `{}` may be deleted along with its owner", claim.metadata.name);
        return refuse(ErrorCode::Retention, &reason);
    }
    if live.git_syncs.iter().any(|sync| sync.state != SyncState::Paused) {
        return refuse(ErrorCode::Ownership, "Argo CD or Flux would bring the old chart back");
    }
    if !helm_records::are_in_secrets(context) {
        return refuse(ErrorCode::Ownership, "mqctl couldn't undo it with this HELM_DRIVER");
    }

    if !set.all_ready() || set.replicas != live.size() {
        let failure = without_hint(ErrorCode::NotWhole, "not all of its brokers are ready");
        return Err(failure.hint(mqctl!["doctor", name]).hint(side_by_side(profile)));
    }

    let deployed = live.release.get().filter(|release| HelmRelease::deployed(release));
    deployed.and_then(|release| release.revision.parse().ok()).ok_or_else(|| {
        without_hint(ErrorCode::HelmPending, "Helm has no working revision to go back to")
            .hint(mqctl!["install", name].comment("creates one"))
            .hint(side_by_side(profile))
    })
}

pub(crate) fn require_recent(live: &Live, version: &str) -> Result<(), Failure> {
    if Series::parse(version) >= Some(OLDEST_TESTED) {
        return Ok(());
    }

    let profile = &live.release().profile;
    let way_forward = match FrozenImage::of_profile(profile, version) {
        Some(frozen) => Text::from(&frozen.way_out(profile, live, None)),
        None => mqctl!["upgrade", profile.name, "--to", OLDEST_TESTED].comment("then try again"),
    };

    let reason =
        format!("it runs RabbitMQ {version}, and the built-in chart needs {OLDEST_TESTED}");
    Err(impossible(live, ErrorCode::ReleaseTaken, &reason).hint(way_forward))
}

/// The new profile is drafted from Helm's record, and a rollback returns to it. So the record has to
/// describe what's running.
pub(crate) fn require_true_record(live: &Live, deployed: &RenderedRelease) -> Result<(), Failure> {
    let image = |spec: &StatefulSetSpec| {
        spec.template.spec.container(&live.target().container)?.image.clone()
    };
    let recorded = deployed.stateful_set(live.release()).map(|set| &set.spec);
    let running = live.stateful_set.as_ref().filter(|set| set.values_digest.is_none());
    let Some(running) = running.map(|set| &set.spec) else { return Ok(()) };

    if recorded.and_then(image) != image(running) {
        return Err(changed_outside_helm(live, "the image"));
    }
    if live.journal.chart_switch().is_none()
        && recorded.map(|spec| spec.replicas) != Some(running.replicas)
    {
        return Err(changed_outside_helm(live, "the number of brokers"));
    }
    Ok(())
}

/// An admission webhook can cause such a difference too, so it's no reason to refuse.
pub(crate) fn hand_edit(live: &Live, deployed: &RenderedRelease) -> Option<Omission> {
    let recorded = deployed.stateful_set_manifest(live.release());
    let running = live.manifest()?;

    // Kubernetes adds defaults and rewrites quantities, so the templates are never equal.
    let outline = |set: &Value| {
        let (pod, spec) = (pod_spec(set), typed_pod_spec(set));
        let broker = spec.container(&live.target().container).cloned().unwrap_or_default();
        let variables: BTreeMap<_, _> =
            broker.env.iter().map(|it| (&it.name, it.value().unwrap_or_default())).collect();
        [
            ("memory limit", json!(broker.resources.limit("memory").and_then(parse_bytes))),
            ("variables", json!(variables)),
            ("volumes", json!(spec.volumes.len())),
            ("containers", json!(spec.all_containers().count())),
            ("tolerations", json!(pod["tolerations"].as_array().map_or(0, Vec::len))),
            ("node selector", json!(pod["nodeSelector"].as_object().cloned().unwrap_or_default())),
        ]
    };

    let pairs = outline(recorded).into_iter().zip(outline(&running));
    let changed: Vec<&str> =
        pairs.filter(|(old, new)| old != new).map(|((name, _), _)| name).collect();
    (!changed.is_empty()).then(|| {
        let parts = changed.join(", ");
        Omission::breaking(format!(
            "edits made outside Helm will be lost, even by a rollback: {parts}"
        ))
    })
}

/// The journal can be forged, and another RabbitMQ series could convert the data for good.
pub(crate) fn require_same_series(live: &Live, version: &str) -> Result<(), Failure> {
    let on_volumes = live.volume_image().and_then(Series::parse);
    if on_volumes.is_none() || on_volumes == Series::parse(version) {
        return Ok(());
    }

    let reason = format!("the interrupted switch was for RabbitMQ {version}, but the data isn't");
    let abandon = mqctl!["abandon", live.release().profile.name].comment("then start over");
    Err(impossible(live, ErrorCode::Unfinished, &reason).hint(abandon))
}

fn changed_outside_helm(live: &Live, subject: &str) -> Failure {
    let profile = &live.release().profile;
    let reason = format!("{subject} was changed outside Helm, so a rollback wouldn't restore it");

    impossible(live, ErrorCode::Ownership, &reason)
        .hint(text![
            "make sure the profile has that change, then run ",
            mqctl!["upgrade", profile.name]
        ])
        .hint(side_by_side(profile))
}

/// The field of an edited draft that a switch has to leave alone, if it doesn't.
pub(crate) fn changed_field(live: &Live, new: &Profile, version: &str) -> Option<&'static str> {
    let old = &live.release().profile;
    let fields = [
        ("chart", new.uses_embedded_chart() && !new.uses_operator()),
        ("release", new.release == old.release),
        ("namespace", new.namespace == old.namespace),
        ("context", new.context == old.context),
        ("replicas", new.replicas == old.replicas),
        ("version", new.image.tag.split(['-', '@']).next() == Some(version)),
        ("credentials.username", new.credentials.username == old.credentials.username),
        ("values.fullnameOverride", new.names().stateful_set == live.names().stateful_set),
        ("values.storage.mountPath", new.names().data_dir == live.names().data_dir),
        ("values.selectorLabels", new.pod_labels() == old.pod_labels()),
    ];
    fields.into_iter().find(|(_, is_same)| !is_same).map(|(field, _)| field)
}

/// Checks that the new brokers will find their data, and that the API server accepts their objects.
/// Returns the plan's warnings about those.
pub(crate) fn require_fit(context: &Context, switch: &Switch<'_>) -> Result<Vec<Text>> {
    let Switch { live, new, deployed, next } = *switch;
    let alternative = side_by_side(&new.profile);

    if let Some((old_set, new_set)) = deployed.stateful_set(new).zip(next.stateful_set(new))
        && let Some(separation) = Separation::between(old_set, new_set, new)
    {
        let reason = format!("the brokers would start empty, because {separation}");
        return Err(impossible(live, ErrorCode::Volumes, &reason).hint(alternative).into());
    }
    require_volumes(live)?;

    // Helm only objects to a clash with something that isn't part of the release.
    let mut replaced = next.of_kind("ConfigMap").filter_map(|it| deployed.find(&object_name(it)));
    if let Some(object) = replaced.find(|it| !kept_objects::is_plumbing(it, live.target())) {
        let reason = format!("the built-in chart would overwrite `{}`", object_name(object));
        let rename = text![
            "give it another name in the profile's `values`, then run ",
            mqctl!["upgrade", new.profile.name]
        ];
        return Err(impossible(live, ErrorCode::Ownership, &reason)
            .hint(rename)
            .hint(alternative)
            .into());
    }

    let validation = preview::with_new_stateful_set(&context.tools, &new.target, next.objects())?;
    if !live.is_outage() {
        validation.require_webhooks()?;
    }
    match validation.conflicts.first() {
        Some(conflict) if live.journal.chart_switch().is_none() => {
            Err(changed_outside_helm(live, &format!("`{}`", one_line(&conflict.field))).into())
        }
        _ => Ok(validation.warnings()),
    }
}

/// Kubernetes would quietly replace a missing claim with an empty one.
pub(super) fn require_volumes(live: &Live) -> Result<(), Failure> {
    let exists = |name: &String| {
        let claim = live.claims.iter().find(|claim| claim.metadata.name == *name);
        claim.is_some_and(|claim| claim.metadata.deletion_timestamp.is_none())
    };
    let Some(missing) = live.names().claims.iter().find(|name| !exists(name)) else {
        return Ok(());
    };

    let message = format!("PVC `{missing}` is gone, so its broker would start empty");
    Err(refusal(ErrorCode::Volumes, &message).hint(mqctl!["doctor", live.release().profile.name]))
}
