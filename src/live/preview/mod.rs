//! Previews the next revision of a release: what it would change, and whether the API server would
//! accept it. Nothing is changed.

use anyhow::Result;
use serde::Serialize;
use serde_json::{Value, json};

use super::deployed::Deployed;
use super::ownership;
use super::state::{BrokerSet, ClusterState};
use crate::error::{ErrorKind, kind_of};
use crate::helm;
use crate::helm::manifest_diff::ManifestDiff;
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{annotations, kubectl, objects, operator};
use crate::live::install_options::require_supported_helm;
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::secret::SecretStore;
use crate::system::yaml;
use public::PublicRendering;
use refusal::{first_refusal, parse_conflicts, rejected};

pub(crate) use install::require_accepted;
pub(crate) use refusal::refused;

pub(crate) mod admission;
pub(crate) mod chart_match;
mod edits;
mod install;
pub(crate) mod profile_objects;
mod public;
pub(crate) mod quota;
mod refusal;
pub(crate) mod render;

/// The next revision of a release, before Helm creates it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpgradePreview {
    pub changes: ManifestDiff,
    /// Fields that were changed outside Helm.
    pub foreign: Vec<FieldConflict>,
    /// Helm needs to remove a StatefulSet field but can't, because another program also manages it.
    pub keeps_old_field: bool,
    /// All objects as Helm renders them without secrets, plus the StatefulSet that the operator
    /// would create.
    pub rendered: Vec<Value>,
    /// The objects that are deployed. They can contain secrets, so never print them.
    pub deployed: Vec<Value>,
    /// A JSON List of the objects whose fields an upgrade resets if they were changed outside Helm.
    pub objects: String,
}

/// A field that Helm sets and that another field manager has changed since. Helm 4 refuses to
/// upgrade over it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FieldConflict {
    pub field: String,
    /// The field manager, such as `kubectl-patch`.
    pub manager: String,
    /// False if the field is as Helm deployed it, or as it's about to.
    #[serde(skip)]
    pub is_edited: bool,
}

/// Fetches both Helm manifests and the brokers' status in parallel, then validates the new objects
/// with a server-side dry run.
///
/// # Errors
/// The chart doesn't render with these values, or the API server rejects an object.
pub(crate) fn preview(
    tools: &Tools,
    target: &Target,
    state: &ClusterState,
    render: (CommandSpec, bool),
    brokers: Vec<CommandSpec>,
    secrets: &SecretStore,
) -> Result<(UpgradePreview, Vec<CommandOutput>)> {
    let live = state.stateful_set.as_ref();
    let values = &render.0.stdin.0;
    let has_references = values.iter().any(|part| matches!(part, StdinPart::JsonWithReferences(_)));

    let (mut changes, next, broker_replies) =
        compare(tools, target, state, render, brokers, secrets)?;
    let rendered = yaml::parse_documents(&next.manifest);
    let public = next.public.as_deref().map(yaml::parse_documents);

    let next_set = public
        .as_ref()
        .unwrap_or(&rendered)
        .iter()
        .find(|object| is_stateful_set(object) && objects::name(object) == target.stateful_set);
    match (live, next_set) {
        (Some(live), Some(next)) => changes.compare_pod_management_policy(&live.manifest, next),
        (Some(_), None) => {}
        // The StatefulSet was deleted so that its immutable fields can change. Helm will recreate
        // it.
        (None, _) => changes.immutable.clear(),
    }

    if has_references || !secrets.values.is_empty() {
        changes.redact(&|text| secrets.redact(text) != text);
    }

    let (objects, checked) = lists_for_dry_run(target, rendered.clone(), live, &changes.immutable);
    let conflicts = match (field_conflicts(tools, target, &objects, &checked), &public) {
        // The rejection quotes the invalid value, which could be a secret.
        (Err(error), Some(public)) if kind_of(&error) == ErrorKind::InvalidProfile => {
            let (objects, checked) =
                lists_for_dry_run(target, public.clone(), live, &changes.immutable);
            field_conflicts(tools, target, &objects, &checked)?;
            return Err(public::withheld("the API server rejected the chart").into());
        }
        (conflicts, _) => conflicts?,
    };
    let keeps_old_field = conflicts.is_none() && uses_server_side_apply(tools, target)?;

    let mut foreign = conflicts.unwrap_or_default();
    foreign.retain(|conflict| conflict.manager != annotations::PACER);
    if target.has_operator {
        foreign.retain(|conflict| conflict.manager != operator::FIELD_MANAGER);
    }

    let rendered = with_stateful_sets(&public.unwrap_or(rendered));
    let deployed = with_stateful_sets(&yaml::parse_documents(&next.previous));
    if let Some(live) = live {
        let [before, after] = [&deployed, &rendered].map(|objects| {
            let is_ours =
                |it: &&Value| is_stateful_set(it) && objects::name(it) == target.stateful_set;
            objects.iter().find(is_ours).unwrap_or(&Value::Null)
        });
        for conflict in &mut foreign {
            conflict.is_edited = edits::undoes_edit(&conflict.field, &live.manifest, before, after);
            changes.restarts_pods |=
                conflict.is_edited && conflict.field.starts_with(".spec.template.");
        }
    }

    let preview = UpgradePreview { changes, foreign, keeps_old_field, rendered, deployed, objects };
    Ok((preview, broker_replies))
}

/// Validates a revision whose StatefulSet will be created from scratch, and returns the fields of
/// its other objects that Helm would refuse to overwrite.
///
/// # Errors
/// The API server rejects an object.
pub(crate) fn with_new_stateful_set(
    tools: &Tools,
    target: &Target,
    objects: &[Value],
) -> Result<Vec<FieldConflict>> {
    // Under its own name, it would be merged with the existing one.
    let mut objects = objects.to_vec();
    for set in objects.iter_mut().filter(|object| is_stateful_set(object)) {
        set["metadata"]["name"] = "mqctl-dry-run".into();
    }

    let list = with_helm_metadata(target, objects);
    let mut conflicts = field_conflicts(tools, target, &list, &list)?.unwrap_or_default();
    if !conflicts.is_empty() && !uses_server_side_apply(tools, target)? {
        conflicts.clear();
    }
    Ok(conflicts)
}

pub(crate) struct NextManifest {
    manifest: String,
    /// The deployed manifest, which this one replaces.
    previous: String,
    /// A version that is safe to show, if `manifest` was rendered with secrets.
    public: Option<String>,
}

/// Diffs the deployed manifest against the next one. Also returns the next manifest and the
/// brokers' replies. `may_generate` means the chart may generate certificates, passwords or
/// timestamps when it renders.
///
/// # Errors
/// The chart doesn't render with these values.
pub(crate) fn compare(
    tools: &Tools,
    target: &Target,
    state: &ClusterState,
    (mut render, may_generate): (CommandSpec, bool),
    brokers: Vec<CommandSpec>,
    secrets: &SecretStore,
) -> Result<(ManifestDiff, NextManifest, Vec<CommandOutput>)> {
    let calls = [vec![render.clone()], brokers].concat();
    let (deployed, replies) = parallel::both(
        || Deployed::fetch(tools, target, state.release.get()),
        || tools.run_all_with_secrets(&calls, secrets),
    );
    let mut broker_replies = replies.into_iter().collect::<Result<Vec<_>>>()?;
    let mut next_reply = broker_replies.remove(0);

    let looks_up = helm::needs_server_lookup(&next_reply);
    if looks_up {
        // Otherwise an old Helm would fail here, and its error would be hidden with the secrets.
        require_supported_helm(tools)?;
        render = helm::with_server_lookup(render);
        next_reply = tools.run_with_secrets(&render, secrets)?;
    }
    let public = match PublicRendering::fetch(tools, &render, looks_up)? {
        Some(public) if !next_reply.success() => return Err(public.explain(&next_reply)),
        public => public.map(PublicRendering::into_manifest),
    };
    let next = helm::read_rendered(&next_reply)?;

    let deployed = deployed?.manifest;
    let mut changes = ManifestDiff::between(&deployed, &next);

    // Values that change between two renders are generated, and don't justify an upgrade on their
    // own.
    if may_generate && !changes.objects.is_empty() {
        let reply = tools.run_with_secrets(&render, secrets)?;
        if !reply.success() && public.is_some() {
            return Err(public::withheld("Helm could not re-render the chart").into());
        }

        let again = helm::read_rendered(&reply)?;
        let without_generated = ManifestDiff::without_generated(&deployed, &next, &again);
        if without_generated.objects.is_empty() {
            changes = without_generated;
        }
    }

    if let Some(public) = &public {
        changes.mask_unless_in(&ManifestDiff::between(&deployed, public));
    }
    Ok((changes, NextManifest { manifest: next, previous: deployed, public }, broker_replies))
}

/// Returns the objects whose fields an upgrade may reset, and the objects for the API server to
/// validate. If the StatefulSet has to be recreated, it's left out of the first list and keeps its
/// current immutable fields in the second.
fn lists_for_dry_run(
    target: &Target,
    mut objects: Vec<Value>,
    live: Option<&BrokerSet>,
    immutable: &[String],
) -> (String, String) {
    let live = match live {
        Some(live) if !immutable.is_empty() => live,
        _ => {
            let all = with_helm_metadata(target, objects);
            return (all.clone(), all);
        }
    };

    // Without its first claim template, the new StatefulSet would mount a volume that doesn't exist.
    // The planner refuses that change anyway, and can say why.
    let changes_claims = immutable.iter().any(|field| field == "spec.volumeClaimTemplates");
    if changes_claims && live.spec.volume_claim_templates.is_empty() {
        objects.retain(|object| !is_stateful_set(object));
    }

    let sets = objects.iter_mut().filter(|object| is_stateful_set(object));
    for spec in sets.filter_map(|set| set["spec"].as_object_mut()) {
        for field in immutable.iter().filter_map(|field| field.strip_prefix("spec.")) {
            spec.remove(field);
            if let Some(value) = live.manifest["spec"].get(field) {
                spec.insert(field.to_owned(), value.clone());
            }
        }
    }

    let others = objects.iter().filter(|object| !is_stateful_set(object)).cloned().collect();
    (with_helm_metadata(target, others), with_helm_metadata(target, objects))
}

/// The objects as a JSON List, with Helm's ownership metadata. Applying them without it would strip
/// it from the live objects.
pub(crate) fn with_helm_metadata(target: &Target, mut objects: Vec<Value>) -> String {
    for object in &mut objects {
        ownership::add_helm_metadata(object, target);
    }
    json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()
}

/// The fields that were changed outside Helm. Fails if the API server rejects an object. Returns
/// `None` if the objects are valid but server-side apply can't turn the existing StatefulSet into
/// the new one.
fn field_conflicts(
    tools: &Tools,
    target: &Target,
    objects: &str,
    checked: &str,
) -> Result<Option<Vec<FieldConflict>>> {
    let calls = [dry_run(target, objects, false), dry_run(target, checked, true)];
    let replies = tools.run_all(&calls).into_iter().collect::<Result<Vec<_>>>()?;

    let Some(reason) = replies.iter().find_map(refused) else {
        return Ok(Some(parse_conflicts(&replies[0].stderr)));
    };
    if !is_caused_by_old_field(tools, target, checked, &reason)? {
        return Err(rejected(&reason).into());
    }

    let about_other_objects =
        replies[1].stderr.lines().filter(|line| !line.contains("StatefulSet"));
    match first_refusal(about_other_objects) {
        Some(reason) => Err(rejected(&reason).into()),
        None => Ok(None),
    }
}

/// Whether the new StatefulSet is invalid only when merged with an old field, such as a `value`
/// replaced by a `valueFrom`. Server-side apply keeps such a field if Helm 3 or another program
/// wrote it.
fn is_caused_by_old_field(
    tools: &Tools,
    target: &Target,
    objects: &str,
    reason: &str,
) -> Result<bool> {
    let has_exclusive_fields = reason.contains("may not be specified when")
        || reason.contains("may not specify more than");
    if !has_exclusive_fields || !reason.contains("StatefulSet") {
        return Ok(false);
    }

    let reply = tools.run(&kubectl::dry_run_replace(target, objects, "name"))?;
    let accepted = format!("statefulset.apps/{}", target.stateful_set);
    Ok(reply.stdout.lines().any(|line| line == accepted))
}

/// Whether Helm uses server-side apply. Helm 4 does, unless Helm 3 installed the release.
fn uses_server_side_apply(tools: &Tools, target: &Target) -> Result<bool> {
    let reply = tools.run(&helm::metadata(target))?;
    Ok(helm::parse_json::<Value>("helm get metadata", &reply)?["applyMethod"] == "ssa")
}

fn dry_run(target: &Target, objects: &str, forced: bool) -> CommandSpec {
    kubectl::dry_run_apply(target, vec![StdinPart::Text(objects.to_owned())], forced)
}

fn is_stateful_set(object: &Value) -> bool {
    objects::kind(object) == "StatefulSet"
}
