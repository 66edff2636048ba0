//! Checks that a StatefulSet uses the names expected from the profile's chart.
//!
//! With a wrong name, mqctl would miss existing objects and might, for example, report a volume as
//! lost.

use crate::error::{ErrorKind, Failure};
use crate::kube::objects::labels_with_value;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::profile::Release;

/// Rejects a StatefulSet that doesn't match the profile.
///
/// `live` is the StatefulSet in the cluster and `rendered` is the next revision's. Either may be
/// missing. Mutable fields are checked against `rendered`, and the rest against `live`.
///
/// # Errors
/// Reports the first mismatched name and its field.
pub(crate) fn require_match(
    release: &Release,
    live: Option<&StatefulSetSpec>,
    rendered: Option<&StatefulSetSpec>,
) -> Result<(), Failure> {
    let Release { profile, names, .. } = release;
    if profile.discovered.is_some() {
        return Ok(());
    }
    let (Some(set), Some(next)) = (live.or(rendered), rendered.or(live)) else { return Ok(()) };

    // mqctl finds all of the release's objects by this label. Pods get it from the pod template,
    // and volume claims from the selector or the volume claim template.
    let label = profile.release_label();
    let release = profile.release.as_str();
    let mut claim_labels = labels_with_value(&set.selector.match_labels, release);
    if let Some(claim) = set.volume_claim_templates.first() {
        claim_labels.extend(labels_with_value(&claim.metadata.labels, release));
    }

    let containers = next.template.spec.containers.iter().map(|container| container.name.as_str());
    let fields = [
        ("container", names.container.as_str(), containers.collect()),
        ("headlessService", names.headless_service(), Vec::from_iter(set.service_name.as_deref())),
        ("claimTemplate", names.claim_template(), set.claim_names()),
        ("releaseLabel", &label, labels_with_value(&set.template.metadata.labels, release)),
        ("releaseLabel", &label, claim_labels),
    ];

    for (field, expected, actual) in fields {
        if actual.is_empty() || actual.contains(&expected) {
            continue;
        }

        let text = format!(
            "{}: this chart's {field} is `{expected}`, but StatefulSet `{}` uses {}",
            profile.path.display(),
            names.stateful_set,
            actual.join(" or ")
        );
        let hint = "set `chart.ref` and `chart.version` to the chart that created it";
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, text).hint(hint));
    }
    Ok(())
}
