//! Suggests which profile values to change to satisfy a quota or policy. The server's own message
//! says what to set them to.

use super::settings::{self, Place, ProfileKeys};
use crate::error::Failure;
use crate::error::code::ErrorCode;

/// Kubernetes field names, lowercased and without separators so that both `livenessProbe` and `a
/// liveness probe` match.
const FIELDS: [(&[&str], Place); 14] = [
    (&["cpu", "memory", "ephemeralstorage"], Place::Resources),
    (&["requestsstorage"], Place::VolumeSize),
    (&["runas", "seccomp"], Place::User),
    (&["fsgroup", "supplementalgroups"], Place::Pod),
    (&["privilege", "capabilit", "rootfilesystem", "selinux"], Place::Container),
    (&["registr", "repos"], Place::Image),
    (&["digest", "imagetag", "latesttag"], Place::Tag),
    (&["imagepullpolicy"], Place::PullPolicy),
    (&["liveness"], Place::LivenessProbe),
    (&["label"], Place::Labels),
    (&["annotation"], Place::Annotations),
    (&["priorityclass"], Place::Priority),
    (&["nodeselector"], Place::NodeSelector),
    (&["toleration"], Place::Tolerations),
];

/// Returns advice such as ``change `resources` in the profile`` if the message mentions a
/// field that a value controls.
pub(crate) fn values_to_change(message: &str, keys: ProfileKeys) -> Option<String> {
    let keys = ProfileKeys { has_resources: keys.has_resources || keys.allows_resources, ..keys };
    let mut values: Vec<String> =
        places(message).map(|place| format!("`{}`", settings::name(keys, place))).collect();
    values.dedup();

    (!values.is_empty()).then(|| format!("change {} in the profile", values.join(" and ")))
}

pub(crate) fn names_pod_field(message: &str) -> bool {
    places(message).next().is_some()
}

fn places(message: &str) -> impl Iterator<Item = Place> {
    let letters: String =
        message.to_lowercase().chars().filter(char::is_ascii_alphabetic).collect();
    let is_named = move |spellings: &[&str]| spellings.iter().any(|it| letters.contains(it));
    FIELDS.into_iter().filter_map(move |(spellings, place)| is_named(spellings).then_some(place))
}

/// Replaces the generic hints for a rejected object if the message mentions a field.
pub(crate) fn advise(failure: &mut Failure, keys: ProfileKeys) {
    // Such a refusal already has this advice, and says what to run next.
    let has_own_advice = failure.unchanged && failure.hints.len() > 1;
    if failure.code == Some(ErrorCode::Admission)
        && !has_own_advice
        && let Some(advice) = values_to_change(&failure.message, keys)
    {
        let hint = format!("{advice}, or ask an administrator; then run the same command again");
        failure.hints = vec![hint.into()];
    }
}
