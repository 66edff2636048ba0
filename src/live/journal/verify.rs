//! Checks the journal against objects that are harder to forge than a ConfigMap. These checks only
//! make API calls while an operation is unfinished.

use anyhow::Result;
use serde_json::{Value, json};

use super::{Journal, Problem, StoredJournal};
use crate::kube::tools::Tools;
use crate::kube::{kubectl, objects};
use crate::live::state::ClusterState;
use crate::live::state::pod::image_parts;
use crate::profile::Release;

/// Discards any claim in the journal that can't be verified. If it concerns a StatefulSet or a
/// pod, the whole journal becomes unusable.
///
/// # Errors
/// kubectl can't be started.
pub(crate) fn verify(tools: &Tools, release: &Release, state: &mut ClusterState) -> Result<()> {
    if let Some(problem) = find_problem(tools, release, state)? {
        let version = state.stored_journal.version().unwrap_or_default().to_owned();
        state.stored_journal = StoredJournal::Unusable { version, problem };
        state.journal = Journal::default();
        return Ok(());
    }

    if let Some(current) = &state.stateful_set {
        let Journal { recovery, saved_stateful_set, .. } = &mut state.journal;
        let from_recovery = recovery.iter_mut().map(|recovery| &mut recovery.stateful_set);
        for saved in from_recovery.chain(saved_stateful_set) {
            saved.take_fixed_fields(&current.manifest);
        }
    }

    if state.stored_journal.content().is_some() {
        state.stored_journal = state.stored_journal.with_content(state.journal.clone());
    }
    Ok(())
}

fn find_problem(tools: &Tools, release: &Release, state: &ClusterState) -> Result<Option<Problem>> {
    let Release { target, names, .. } = release;
    let journal = &state.journal;
    let damaged = |reason: &str| Ok(Some(Problem::Damaged(reason.to_owned())));

    let mut pods = journal
        .recovery
        .iter()
        .flat_map(|recovery| recovery.details.pods())
        .chain(&journal.given_up);
    if !pods.all(|pod| names.is_broker_pod(pod))
        || journal.stateful_sets().any(|saved| saved.name() != names.stateful_set)
    {
        return damaged("it refers to objects that don't belong to the release");
    }

    // A forged pod template would let its author run any pod, so it must match one of the
    // StatefulSet's current or past templates.
    let is_repair = journal.recovery.as_ref().is_some_and(|it| it.details.repair.is_some());
    let template_of = |holder: &Value| privileged_parts(&holder["spec"]["template"], is_repair);

    let current = state.stateful_set.as_ref().map(|set| template_of(&set.manifest));
    let mut unverified: Vec<Value> =
        journal.stateful_sets().map(|saved| template_of(saved.manifest())).collect();
    unverified.retain(|template| Some(template) != current.as_ref());
    if unverified.is_empty() {
        return Ok(None);
    }

    // Kubernetes keeps each template in a ControllerRevision, even after an orphaning delete of the
    // StatefulSet. Not even the `admin` role can create one.
    let revisions = match tools.read(&kubectl::list_all(target, "controllerrevisions")).require() {
        Ok(revisions) => revisions,
        Err(failure) => return Ok(Some(Problem::Unverified(failure.message))),
    };

    for revision in revisions {
        let owner = objects::name(&revision).rsplit_once('-').map(|(owner, _hash)| owner);
        if owner == Some(&names.stateful_set) {
            let known = template_of(&revision["data"]);
            unverified.retain(|template| *template != known);
        }
    }
    if unverified.is_empty() {
        return Ok(None);
    }
    damaged("it contains a pod template that the StatefulSet never used")
}

/// The parts of a template that determine a pod's privileges. Image tags are ignored for a repair,
/// which returns to an earlier version and shows the image in its plan.
fn privileged_parts(template: &Value, is_repair: bool) -> Value {
    let mut spec = template["spec"].clone();
    if is_repair {
        remove_image_tags(&mut spec);
    }

    let metadata = &template["metadata"];
    json!([metadata["labels"], metadata["annotations"], spec])
}

fn remove_image_tags(pod_spec: &mut Value) {
    for list in ["/initContainers", "/containers"] {
        let containers = pod_spec.pointer_mut(list).and_then(Value::as_array_mut);
        for image in containers.into_iter().flatten().filter_map(|it| it.get_mut("image")) {
            if let Some((repository, _tag)) = image.as_str().and_then(image_parts) {
                *image = repository.to_owned().into();
            }
        }
    }
}
