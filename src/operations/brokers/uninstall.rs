//! Runs `helm uninstall`, and reads back what it removed.
//!
//! From version 4.3, Helm skips an object that lacks its ownership label or annotations, and still
//! exits with 0. Source: <https://github.com/helm/helm/pull/31584>.

use anyhow::Result;
use serde_json::Value;

use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput;
use crate::engine::{Action, Step};
use crate::error::{ErrorKind, Failure};
use crate::helm::manifest_diff::{RESOURCE_POLICY, is_kept};
use crate::helm::record::ReleaseRecord;
use crate::helm::record_secrets;
use crate::kube::kubectl;
use crate::kube::objects::kind::subject_of;
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Kind, Metadata};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::ownership;
use crate::system::dns_names::is_dns_name;
use crate::text::plurals::named;

/// Puts this `helm uninstall` at the start of the step.
pub(super) fn prepend(mut step: Step, target: &Target, uninstall: Op) -> Step {
    let (before, after) = (target.clone(), target.clone());
    let actions = [
        Action::call(move |run| note_objects(run, &before)),
        Action::Do(uninstall),
        Action::call(move |run| require_removed(run, &after)),
    ];
    step.actions.splice(0..0, actions);
    step
}

/// The objects in the release's record, which the uninstall deletes along with them.
#[derive(Default)]
struct ReleaseObjects(Manifest);

impl TaskOutput for ReleaseObjects {}

/// Reads the record at the last moment, because earlier steps mark objects to keep in it. Without
/// a readable one, as with Helm's other storage drivers, only the StatefulSet is checked.
fn note_objects(run: &mut Execution<'_>, target: &Target) -> Result<()> {
    let records = run.read(&record_secrets::current(target)).permitted()?;
    let latest = records.iter().filter_map(ReleaseRecord::read).max_by_key(ReleaseRecord::revision);
    let Some(record) = latest else { return Ok(()) };

    match Manifest::parse(record.manifest()) {
        Ok(manifest) => run.report.set(ReleaseObjects(manifest)),
        Err(unreadable) => run
            .progress
            .message(&format!("Only checking that the StatefulSet is removed: {unreadable}")),
    }
    Ok(())
}

fn require_removed(run: &mut Execution<'_>, target: &Target) -> Result<()> {
    let ReleaseObjects(manifest) = std::mem::take(run.report.output());
    let set = Kind::StatefulSet.named(&target.stateful_set).to_string();
    let (kept, mut others) = subjects(manifest.objects(), target);
    others.retain(|subject| *subject != set);

    let mut leftovers = Vec::new();
    let found = run.context.tools.api(target).get::<StatefulSet>(&target.stateful_set).require()?;

    // The operator's StatefulSet goes away a moment after the RabbitmqCluster that owns it.
    let stays = |it: &Metadata| it.deletion_timestamp.is_none() && it.owner_references.is_empty();
    if !kept.contains(&set) && found.is_some_and(|it| stays(&it.metadata)) {
        leftovers.push(set);
    }

    if !others.is_empty() {
        // Helm can't have deleted what the user isn't allowed to read.
        for object in run.read(&kubectl::get(target, &others)).permitted()? {
            if is_left_behind(&objects::parse(&object["metadata"])?, target) {
                leftovers.push(subject_of(&object));
            }
        }
    }
    if leftovers.is_empty() { Ok(()) } else { Err(left_behind(target, &leftovers).into()) }
}

/// The objects that Helm is told to keep, and those that it should remove from the namespace.
fn subjects(manifest: &[Value], target: &Target) -> (Vec<String>, Vec<String>) {
    let (mut kept, mut removed) = (Vec::new(), Vec::new());
    for object in manifest {
        if is_kept(object) {
            kept.push(subject_of(object));
        } else if is_dns_name(objects::name(object))
            && objects::is_in_namespace(object, &target.namespace)
        {
            removed.push(subject_of(object));
        }
    }
    (kept, removed)
}

/// An object that another release or a controller has taken over is no longer ours to delete.
fn is_left_behind(object: &Metadata, target: &Target) -> bool {
    object.deletion_timestamp.is_none()
        && object.annotation(RESOURCE_POLICY) != Some("keep")
        && object.annotation(ownership::RELEASE).is_none_or(|release| release == target.release)
        && object.owner_references.is_empty()
}

fn left_behind(target: &Target, leftovers: &[String]) -> Failure {
    let quoted: Vec<String> = leftovers.iter().map(|subject| format!("`{subject}`")).collect();
    let message = format!(
        "Helm reported success, but did not delete {}. Helm skips objects that have lost its \
         ownership label or annotations",
        named(&quoted)
    );
    let delete = target.kubectl(&["delete"]).args(leftovers.iter().map(String::as_str));
    Failure::new(ErrorKind::Mismatch, message)
        .hint(delete.comment("unless something else manages them now"))
        .hint("then run the same command again")
}
