//! Checks the journal against objects that are harder to forge than a ConfigMap. These checks only
//! make API calls while an operation is unfinished.

use serde_json::{Value, json};

use super::{Journal, Problem, SavedStatefulSet, StoredJournal};
use crate::kube::tools::Tools;
use crate::kube::{kubectl, objects};
use crate::live::state::ClusterState;
use crate::live::state::pod::image_parts;
use crate::profile::Release;

/// Discards any claim in the journal that can't be verified. If it concerns a StatefulSet or a
/// pod, the whole journal becomes unusable, except for the list of given-up brokers.
pub(crate) fn verify(tools: &Tools, release: &Release, state: &mut ClusterState) {
    let checked = check_names(release, &state.journal);
    if let Err(problem) = checked.and_then(|()| check_templates(tools, release, state)) {
        let version = state.stored_journal.version().unwrap_or_default().to_owned();
        state.stored_journal = StoredJournal::Unusable { version, problem };

        let mut given_up = std::mem::take(&mut state.journal.given_up);
        given_up.retain(|pod| release.names.is_broker_pod(pod));
        state.journal = Journal { given_up, ..Journal::default() };
        return;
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
}

fn damaged(reason: &str) -> Problem {
    Problem::Damaged(reason.to_owned())
}

fn check_names(Release { names, .. }: &Release, journal: &Journal) -> Result<(), Problem> {
    let mut pods = journal
        .recovery
        .iter()
        .flat_map(|recovery| recovery.details.pods())
        .chain(&journal.given_up);
    if !pods.all(|pod| names.is_broker_pod(pod))
        || journal.stateful_sets().any(|saved| saved.name() != names.stateful_set)
    {
        return Err(damaged("it refers to objects that don't belong to the release"));
    }
    Ok(())
}

/// A forged pod template would let its author run any pod, so it must match one of the
/// StatefulSet's current or past templates.
fn check_templates(
    tools: &Tools,
    release: &Release,
    state: &mut ClusterState,
) -> Result<(), Problem> {
    let journal = &mut state.journal;
    let is_repair = journal.recovery.as_ref().is_some_and(|it| it.details.repair.is_some());
    let template_of = |holder: &Value| privileged_parts(&holder["spec"]["template"], is_repair);
    let is_unknown =
        |saved: &SavedStatefulSet, known: &[Value]| !known.contains(&template_of(saved.manifest()));
    let has_unknown = |journal: &Journal, known: &[Value]| {
        // A recovery never applies a copy whose template was dropped.
        let from_recovery = journal.recovery.iter().map(|recovery| &recovery.stateful_set);
        let copies = from_recovery.filter(|saved| saved.has_template());
        copies.chain(&journal.saved_stateful_set).any(|saved| is_unknown(saved, known))
    };

    let mut known = Vec::from_iter(state.stateful_set.as_ref().map(|it| template_of(&it.manifest)));
    if has_unknown(journal, &known) {
        known.extend(fetch_past_templates(tools, release)?.iter().map(template_of));
    }

    // A hold can last for days, and an uninstall meanwhile takes the past templates along. The rest
    // of the record says where the old brokers may still be running, so only the copy goes.
    if !journal.given_up.is_empty() {
        journal.saved_stateful_set.take_if(|saved| is_unknown(saved, &known));
        if let Some(recovery) = &mut journal.recovery
            && is_unknown(&recovery.stateful_set, &known)
        {
            recovery.stateful_set.drop_template();
        }
    }

    if has_unknown(journal, &known) {
        return Err(damaged("it contains a pod template that the StatefulSet never used"));
    }
    Ok(())
}

/// Kubernetes keeps each template in a `ControllerRevision`, even after an orphaning delete of the
/// StatefulSet. Not even the `admin` role can create one.
fn fetch_past_templates(tools: &Tools, release: &Release) -> Result<Vec<Value>, Problem> {
    let Release { target, names, .. } = release;
    let revisions = tools.read(&kubectl::list_all(target, "controllerrevisions")).require();
    let mut revisions = revisions.map_err(|failure| Problem::Unverified(failure.message))?;

    revisions.retain(|revision| {
        let owner = objects::name(revision).rsplit_once('-').map(|(owner, _hash)| owner);
        owner == Some(&names.stateful_set)
    });
    Ok(revisions.into_iter().map(|mut revision| revision["data"].take()).collect())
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
