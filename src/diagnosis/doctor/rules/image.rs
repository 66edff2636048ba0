//! Rules for images that can't be pulled, have been withdrawn or get no more updates.

use crate::chart::settings::Place;
use crate::diagnosis::catalog::{self, ComputedFix, Origin};
use crate::diagnosis::doctor::fixes::{self, Change, known_message};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::diagnosis::forecast::frozen_image::{FrozenImage, end_of_line};
use crate::diagnosis::forecast::lint::images::{archived, is_withdrawn, was_moved};
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::live::state::pod::image_parts;

const WITHDRAWN_IN: &str = "this image's versioned tags were withdrawn in 2025";

/// Symptom: pods are in `ErrImagePull` or `ImagePullBackOff`.
/// Cause: the image doesn't exist, the pod isn't allowed to pull it, or the registry is
/// unreachable.
/// Source: Kubernetes documentation, Images, "Pulling images".
pub(super) fn pull_failed(snapshot: &Snapshot) -> Vec<Finding> {
    let brokers =
        snapshot.brokers_where(|broker| matches!(broker.pod.state, PodState::ImagePullFailed(_)));

    // During an upgrade, the pods use two images, which may fail for different reasons.
    brokers
        .chunk_by(|broker, next| failed_image(broker) == failed_image(next))
        .map(|brokers| no_image(snapshot, brokers))
        .collect()
}

fn no_image(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Finding {
    let first = brokers[0];
    let image = failed_image(first);

    // The registry's response is in an event. Only newer kubelets repeat it after `Back-off pulling
    // image`.
    let state = first.pod.state.to_string();
    let prefix = format!("Failed to pull image \"{image}\": ");
    let messages = match &first.warning {
        Some(event) if !state.contains(event.trim_start_matches(&prefix)) => {
            vec![event.clone(), state]
        }
        _ => vec![state],
    };

    let pods = names(brokers);
    let title = format!("{} image {image}", pods_do(&pods, "cannot pull its", "cannot pull their"));
    let finding =
        Finding::error(ErrorCode::Img, title).subjects(pods).evidence_lines(messages.iter().rev());

    if let Some((container, _)) = other_image(first) {
        let finding = finding.evidence(format!("init container `{container}` uses this image"));
        let what = format!("give init container `{container}` an image that the nodes can pull");
        let replace = fixes::by_hand(snapshot, &what, None);
        if was_moved(image) {
            return finding.evidence(WITHDRAWN_IN).fix(replace);
        }

        // Only fixes for the node or the whole pod apply. The others change the broker's image.
        let known = catalog::find(&[Origin::Registry], &messages)
            .filter(|found| matches!(found.message.computed, None | Some(ComputedFix::PullSecret)));
        let causes = known.iter().flat_map(|found| &found.message.possible_causes);
        finding
            .possible_causes(causes)
            .fix(known.map_or(replace, |found| known_message::fix(&found, snapshot, first)))
    } else if was_moved(image) {
        finding.evidence(WITHDRAWN_IN).fix(replace_withdrawn_image(snapshot, image))
    } else if let Some(remedy) = known_message::find(Origin::Registry, &messages, snapshot, first) {
        finding.possible_causes(remedy.possible_causes).fix(remedy.fix)
    } else if is_rolling_out(snapshot, image) {
        finding.fix(fixes::previous_version(snapshot, first))
    } else {
        finding.fix(fixes::by_hand(snapshot, "correct the image name and tag", None))
    }
}

/// Symptom: none yet.
/// Cause: the image only exists in the nodes' caches, so a pod that moves to another node can't
/// start.
/// Source: bitnami/charts issues 35164, 35256.
pub(super) fn withdrawn(snapshot: &Snapshot) -> Option<Finding> {
    let brokers = snapshot
        .brokers_where(|broker| broker.pod.is_running() && withdrawn_image(broker).is_some());
    let withdrawn = withdrawn_image(brokers.first()?)?;

    let fix = if withdrawn == image(brokers[0]) {
        replace_withdrawn_image(snapshot, withdrawn)
    } else {
        fixes::by_hand(snapshot, &format!("replace it with {}", archived(withdrawn)), None)
    };

    let title = format!("image {withdrawn} is no longer available from any registry");
    let finding = Finding::warning(ErrorCode::Img, title)
        .subjects(names(&brokers))
        .evidence(format!("the nodes still have it cached; {WITHDRAWN_IN}"))
        .fix(fix);
    Some(finding)
}

/// Symptom: none.
/// Cause: the brokers run one of Bitnami's free images, which are no longer updated.
/// Source: bitnami/charts issue 35164.
pub(super) fn frozen(snapshot: &Snapshot) -> Option<Finding> {
    let Snapshot { profile, cluster, .. } = snapshot;

    // Switching charts is no way out of an outage, and the user may already be on the way.
    let is_leaving = cluster.migration().is_some() || cluster.foreign_chart(profile).is_some();
    if is_leaving || !snapshot.problems.is_empty() {
        return None;
    }

    // A withdrawn image has its own warning, with the same fix.
    let broker = snapshot.running().find(|broker| !is_withdrawn(image(broker)))?;
    let frozen = frozen_image(broker)?;

    let mut title = format!("image {} gets no more updates", image(broker));
    if frozen.may_have_newer_tags() {
        title += ", unless you have a Bitnami subscription";
    }
    let finding = Finding::info(ErrorCode::Img, title)
        .evidence(format!("{}; the built-in chart uses the official image", end_of_line()))
        .fix(frozen.way_out(profile, &snapshot.cluster, snapshot.records.chart.as_ref()));
    Some(finding)
}

fn frozen_image(broker: &BrokerSnapshot) -> Option<FrozenImage> {
    FrozenImage::detect(image(broker), broker.version()?)
}

/// Prefers the broker's own image to those of the other containers.
fn withdrawn_image(broker: &BrokerSnapshot) -> Option<&str> {
    let others = broker.pod.object.spec.all_containers().filter_map(|it| it.image.as_deref());
    [image(broker)].into_iter().chain(others).find(|image| is_withdrawn(image))
}

/// If all brokers are running, they can migrate to the built-in chart, which uses the official image.
/// Otherwise they need the archived copy first.
fn replace_withdrawn_image(snapshot: &Snapshot, image: &str) -> Fix {
    let (repository, _) = image_parts(image).unwrap_or((image, ""));
    let use_archive =
        fixes::apply(snapshot, &[Change::field(Place::Image, &[], archived(repository))])
            .note("this archive gets no updates, so migrate afterward");

    match snapshot.running().find_map(frozen_image) {
        Some(frozen) if snapshot.all_brokers_running() => {
            let chart = snapshot.records.chart.as_ref();
            frozen.way_out(&snapshot.profile, &snapshot.cluster, chart).or(use_archive)
        }
        _ => use_archive,
    }
}

/// Whether all running brokers are still on an earlier image, so that reverting won't downgrade
/// any.
fn is_rolling_out(snapshot: &Snapshot, new_image: &str) -> bool {
    let mut running = snapshot.running().peekable();
    running.peek().is_some() && running.all(|broker| image(broker) != new_image)
}

/// The init container that can't pull its image, and that image, unless the broker uses it too.
fn other_image(broker: &BrokerSnapshot) -> Option<(&str, &str)> {
    broker.pod.failed_init_image().filter(|(_, other)| *other != image(broker))
}

fn failed_image(broker: &BrokerSnapshot) -> &str {
    other_image(broker).map_or_else(|| image(broker), |(_, other)| other)
}

fn image(broker: &BrokerSnapshot) -> &str {
    broker.pod.image.as_deref().unwrap_or_default()
}
