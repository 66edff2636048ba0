//! Previews the next revision of a release: what it would change, and whether the API server would
//! accept it. Nothing is changed.

use anyhow::Result;
use serde_json::Value;

use super::deployed::Deployed;
use super::ownership::{as_list, with_helm_metadata};
use super::state::{BrokerSet, ClusterState};
use crate::helm;
use crate::helm::manifest_diff::ManifestDiff;
use crate::kube::api::FieldConflict;
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{annotations, objects, operator};
use crate::live::install_options::require_supported_helm;
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::secret::SecretStore;
use public::PublicRendering;
use validation::{Setting, Validator};

pub(crate) use install::require_accepted;
pub use validation::Validation;

pub(crate) mod admission;
pub(crate) mod chart_match;
mod edits;
mod field_path;
pub(crate) mod hooks;
mod install;
pub(crate) mod profile_objects;
mod public;
pub(crate) mod quota;
pub(crate) mod render;
pub(crate) mod validation;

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
    pub validation: Validation,
}

/// Fetches both Helm manifests and the brokers' status in parallel, then validates the new objects
/// with a server-side dry run. There's no preview if either manifest is unreadable.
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
) -> Result<(Result<UpgradePreview, Unreadable>, Vec<CommandOutput>)> {
    let live = state.stateful_set.as_ref();
    let values = &render.0.stdin.0;
    let has_references = values.iter().any(|part| matches!(part, StdinPart::JsonWithReferences(_)));

    let (comparison, broker_replies) =
        render_and_compare(tools, target, state, render, brokers, secrets)?;
    let Comparison { mut changes, rendered, previous, public } = match comparison {
        Ok(comparison) => comparison,
        Err(unreadable) => return Ok((Err(unreadable), broker_replies)),
    };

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

    let validator = Validator {
        tools,
        target,
        setting: Setting::InPlace,
        deployed: &previous,
        is_upgrade: true,
    };

    // An upgrade resets no field of a StatefulSet that it recreates.
    let recreates = live.is_some() && !changes.immutable.is_empty();
    let may_conflict = |object: &Value| !(recreates && is_stateful_set(object));
    let mut tried = for_dry_run(target, rendered.clone(), live, &changes.immutable);
    let mut validation = validator.validate(&mut tried, may_conflict)?;
    tried.retain(may_conflict);

    // The API server may quote a value, which could be a secret.
    if let Some(public) = public.as_ref().filter(|_| validation.has_text()) {
        let is_rejected = validation.rejection.is_some();
        let mut public = for_dry_run(target, public.clone(), live, &changes.immutable);
        validation = validation.in_words_of(validator.validate(&mut public, |_| false)?);

        if is_rejected && validation.rejection.is_none() {
            return Err(public::withheld("the API server rejected the chart").into());
        }
    }
    let validation = validation.require_accepted()?;
    let keeps_old_field = validation.has_old_field && validator.uses_server_side_apply()?;

    // Resetting the fields would fail on the old one, too.
    let mut foreign =
        if validation.has_old_field { Vec::new() } else { validation.conflicts.clone() };
    foreign.retain(|conflict| conflict.manager != annotations::PACER);
    if target.has_operator {
        foreign.retain(|conflict| conflict.manager != operator::FIELD_MANAGER);
    }

    let rendered = with_stateful_sets(&public.unwrap_or(rendered));
    let deployed = with_stateful_sets(&previous);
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

    let objects = as_list(&tried);
    let preview = UpgradePreview {
        changes,
        foreign,
        keeps_old_field,
        rendered,
        deployed,
        objects,
        validation,
    };
    Ok((Ok(preview), broker_replies))
}

/// Validates a revision whose StatefulSet will be created from scratch. Its conflicts are the fields
/// of the other objects that Helm would refuse to overwrite.
///
/// # Errors
/// The API server rejects an object.
pub(crate) fn with_new_stateful_set(
    tools: &Tools,
    target: &Target,
    objects: &[Value],
) -> Result<Validation> {
    // Under its own name, it would be merged with the existing one.
    let mut objects = objects.to_vec();
    for set in objects.iter_mut().filter(|object| is_stateful_set(object)) {
        set["metadata"]["name"] = "mqctl-dry-run".into();
    }

    let validator =
        Validator { tools, target, setting: Setting::Replacing, deployed: &[], is_upgrade: true };
    let mut objects = with_helm_metadata(target, objects);
    let mut validation = validator.validate(&mut objects, |_| true)?.require_accepted()?;

    if !validation.conflicts.is_empty() && !validator.uses_server_side_apply()? {
        validation.conflicts.clear();
    }
    Ok(validation)
}

/// The next manifest and the deployed one. Both can contain secrets.
struct Comparison {
    changes: ManifestDiff,
    rendered: Vec<Value>,
    previous: Vec<Value>,
    /// A version that is safe to show, if the chart was rendered with secrets.
    public: Option<Vec<Value>>,
}

impl Comparison {
    fn new(deployed: &str, next: &str, public: Option<&str>) -> Result<Self, Unreadable> {
        let parse = |text: &str| Manifest::parse(text).map(Manifest::into_objects);
        let public = public.map(parse).transpose()?;
        let (rendered, previous) = (parse(next)?, parse(deployed)?);

        let changes = ManifestDiff::between_objects(previous.clone(), rendered.clone());
        Ok(Self { changes, rendered, previous, public })
    }
}

/// Diffs the deployed manifest against the next one. Also returns the brokers' replies.
/// `may_generate` means the chart may generate certificates, passwords or timestamps when it
/// renders.
///
/// # Errors
/// The chart doesn't render with these values, or a manifest is [`Unreadable`].
pub(crate) fn compare(
    tools: &Tools,
    target: &Target,
    state: &ClusterState,
    render: (CommandSpec, bool),
    brokers: Vec<CommandSpec>,
    secrets: &SecretStore,
) -> Result<(ManifestDiff, Vec<CommandOutput>)> {
    let (comparison, replies) = render_and_compare(tools, target, state, render, brokers, secrets)?;
    Ok((comparison?.changes, replies))
}

fn render_and_compare(
    tools: &Tools,
    target: &Target,
    state: &ClusterState,
    (mut render, may_generate): (CommandSpec, bool),
    brokers: Vec<CommandSpec>,
    secrets: &SecretStore,
) -> Result<(Result<Comparison, Unreadable>, Vec<CommandOutput>)> {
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

    if let Some(public) = &public {
        public::require_same_shape(&next, public)?;
    }

    let deployed = deployed?.manifest;
    let mut comparison = match Comparison::new(&deployed, &next, public.as_deref()) {
        Ok(comparison) => comparison,
        unreadable => return Ok((unreadable, broker_replies)),
    };

    // Values that change between two renders are generated, and don't justify an upgrade on their
    // own.
    if may_generate && !comparison.changes.objects.is_empty() {
        let reply = tools.run_with_secrets(&render, secrets)?;
        if !reply.success() && public.is_some() {
            return Err(public::withheld("Helm could not re-render the chart").into());
        }

        let again = helm::read_rendered(&reply)?;
        if let Ok(changes) = ManifestDiff::without_generated(&deployed, &next, &again)
            && changes.objects.is_empty()
        {
            comparison.changes = changes;
        }
    }

    if let Some(public) = comparison.public.clone() {
        let shown = ManifestDiff::between_objects(comparison.previous.clone(), public);
        comparison.changes.mask_unless_in(&shown);
    }
    Ok((Ok(comparison), broker_replies))
}

/// The objects for the API server to validate. If the StatefulSet has to be recreated, it keeps its
/// current immutable fields.
fn for_dry_run(
    target: &Target,
    mut objects: Vec<Value>,
    live: Option<&BrokerSet>,
    immutable: &[String],
) -> Vec<Value> {
    let Some(live) = live else { return with_helm_metadata(target, objects) };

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

    with_helm_metadata(target, objects)
}

fn is_stateful_set(object: &Value) -> bool {
    objects::kind(object) == "StatefulSet"
}
