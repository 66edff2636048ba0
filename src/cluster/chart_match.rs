//! Checks that a StatefulSet has the names that the profile's chart gives it. Pure.
//!
//! With a wrong name mqctl would not find an object that exists. It would, for example, report a volume as lost.

use serde_json::Value;

use crate::chart::ResourceNames;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::{Profile, Release};

/// A name in the StatefulSet that differs from the expected one.
#[derive(Debug, PartialEq, Eq)]
struct Mismatch {
    field: &'static str,
    /// All names that the StatefulSet has for this field.
    there: String,
    said: String,
}

/// Refuses a StatefulSet that differs from what the profile says.
///
/// `live` is the StatefulSet in the cluster, and `rendered` the one of the next revision. Either may be `Null`. Fields
/// that the next revision can change are compared with `rendered`, all others with `live`.
///
/// # Errors
/// The first name that differs, with its field.
pub(crate) fn require_match(release: &Release, live: &Value, rendered: &Value) -> Result<(), Failure> {
    let Release { profile, names, .. } = release;
    let (set, next) = (or(live, rendered), or(rendered, live));
    let misfit = container(names, next)
        .or_else(|| named(names, set))
        .or_else(|| released(&profile.release_label(), profile.release.as_str(), set));
    misfit.map_or(Ok(()), |misfit| Err(misfit.failure(profile, names)))
}

fn or<'a>(one: &'a Value, other: &'a Value) -> &'a Value {
    if one.is_null() { other } else { one }
}

impl Mismatch {
    fn failure(self, profile: &Profile, names: &ResourceNames) -> Failure {
        let Self { field, there, said } = self;
        let (name, path) = (&names.stateful_set, profile.path.display());
        let text = format!("{path}: this chart has `{said}` as {field}, but StatefulSet `{name}` has {there}");
        Failure::before_changes(ExitCode::InvalidProfile, text)
            .hint("name the chart and the version that created it: `chart.ref` and `chart.version`")
    }
}

/// Returns the text under this key in each item of a list. A missing list counts as empty.
fn all<'a>(set: &'a Value, list: &str, key: &str) -> Vec<&'a str> {
    let list = set.pointer(list).and_then(Value::as_array).into_iter().flatten();
    list.filter_map(|one| one.pointer(key)?.as_str()).collect()
}

const CONTAINERS: &str = "/spec/template/spec/containers";

fn differs(field: &'static str, there: &[&str], said: &str) -> Option<Mismatch> {
    let differs = !there.is_empty() && !there.contains(&said);
    differs.then(|| Mismatch { field, there: there.join(" or "), said: said.to_owned() })
}

fn container(names: &ResourceNames, set: &Value) -> Option<Mismatch> {
    differs("container", &all(set, CONTAINERS, "/name"), &names.container)
}

fn named(names: &ResourceNames, set: &Value) -> Option<Mismatch> {
    let service: Vec<&str> = set.pointer("/spec/serviceName").and_then(Value::as_str).into_iter().collect();
    let claims = all(set, "/spec/volumeClaimTemplates", "/metadata/name");
    differs("headlessService", &service, names.headless_service())
        .or_else(|| differs("claimTemplate", &claims, names.claim_template()))
}

/// Compares the label by which mqctl finds all objects of the release. Pods get it from the pod template, volume claims
/// from the selector or from the volume claim template.
fn released(label: &str, release: &str, set: &Value) -> Option<Mismatch> {
    let of = |pointer: &str| -> Vec<&str> {
        let labels = set.pointer(pointer).and_then(Value::as_object).into_iter().flatten();
        labels.filter(|(_, value)| *value == release).map(|(key, _)| key.as_str()).collect()
    };
    let pods = of("/spec/template/metadata/labels");
    let claims = [of("/spec/selector/matchLabels"), of("/spec/volumeClaimTemplates/0/metadata/labels")].concat();
    differs("releaseLabel", &pods, label).or_else(|| differs("releaseLabel", &claims, label))
}
