//! Previews the next revision of a release: what it would change, and whether the API server would accept it. Nothing
//! is changed.

use anyhow::Result;
use serde::Serialize;
use serde_json::{Value, json};

use super::ownership;
use super::{Existence, StatefulSet, Target};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::tools::helm::manifest_diff::ManifestDiff;
use crate::tools::kubectl::objects::rabbitmq_cluster::with_stateful_sets;
use crate::tools::process::{CommandOutput, CommandRunner, CommandSpec, StdinPart};
use crate::tools::secret::SecretStore;
use crate::tools::{helm, kubectl, yaml};

/// The next revision of a release, before Helm creates it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpgradePreview {
    pub changes: ManifestDiff,
    /// Fields that were changed outside Helm.
    pub foreign: Vec<FieldConflict>,
    /// Helm has to remove a field of the StatefulSet, and cannot, because another program manages that field too.
    pub keeps_old_field: bool,
    /// All objects as Helm renders them, and the StatefulSet that the operator would create.
    pub rendered: Vec<Value>,
    /// The objects whose fields an upgrade sets again if they were changed outside Helm, as a JSON List.
    pub objects: String,
}

/// A field that Helm sets and that another field manager has changed since. Helm 4 refuses to upgrade over it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FieldConflict {
    pub field: String,
    /// The field manager, such as `kubectl-patch`.
    pub manager: String,
}

/// Fetches both manifests from Helm and the status of the brokers in parallel. Then the API server checks the new
/// objects in a dry run.
///
/// # Errors
/// A chart that does not render with these values, objects that the API server would refuse.
pub(crate) fn preview(
    tools: &CommandRunner,
    target: &Target,
    live: Option<&StatefulSet>,
    render: (CommandSpec, bool),
    brokers: Vec<CommandSpec>,
    secrets: &SecretStore,
) -> Result<(UpgradePreview, Vec<CommandOutput>)> {
    let has_secrets = render.0.stdin.0.iter().any(|part| matches!(part, StdinPart::JsonSecret(_)));
    let has_references = render.0.stdin.0.iter().any(|part| matches!(part, StdinPart::JsonWithReferences(_)));
    let (mut changes, next_manifest, broker_replies) = compare(tools, target, render, brokers, secrets)?;
    let rendered = yaml::parse_documents(&next_manifest);
    let is_live =
        |object: &&Value| object["kind"] == "StatefulSet" && object["metadata"]["name"] == target.stateful_set;
    match (live, rendered.iter().find(is_live)) {
        (Some(live), Some(set)) => changes.compare_pod_management_policy(&live.manifest, set),
        (Some(_), None) => {}
        // The StatefulSet was deleted so that its immutable fields can change, and Helm creates it again.
        (None, _) => changes.immutable.clear(),
    }
    // A manifest with secrets is returned only in a redacted form, and the API server does not check it.
    if has_secrets {
        changes.redact(&|text| secrets.redact(text) != text);
        let rendered = yaml::parse_documents(&secrets.redact(&next_manifest));
        return Ok((UpgradePreview { changes, rendered, ..UpgradePreview::default() }, broker_replies));
    }
    if has_references || !secrets.values.is_empty() {
        changes.redact(&|text| secrets.redact(text) != text);
    }
    let (objects, checked) = lists_for_dry_run(target, rendered.clone(), live, &changes.immutable);
    let foreign = field_conflicts(tools, target, &objects, &checked)?;
    let keeps_old_field = foreign.is_none() && uses_server_side_apply(tools, target)?;
    let mut foreign = foreign.unwrap_or_default();
    foreign.retain(|conflict| !(target.has_operator && conflict.manager == kubectl::operator::FIELD_MANAGER));
    let rendered = with_stateful_sets(&rendered);
    Ok((UpgradePreview { changes, foreign, keeps_old_field, rendered, objects }, broker_replies))
}

/// Compares the deployed manifest with the next one. Also returns the next manifest and the replies of the brokers.
/// `may_generate`: the chart may generate certificates, passwords or times when it renders.
///
/// # Errors
/// A chart that does not render with these values.
pub(crate) fn compare(
    tools: &CommandRunner,
    target: &Target,
    (render, may_generate): (CommandSpec, bool),
    brokers: Vec<CommandSpec>,
    secrets: &SecretStore,
) -> Result<(ManifestDiff, String, Vec<CommandOutput>)> {
    let mut calls: Vec<CommandSpec> = [helm::manifest(target), render].into_iter().chain(brokers).collect();
    let mut replies = tools.run_all(&calls, secrets).into_iter().collect::<Result<Vec<_>>>()?;
    let broker_replies = replies.split_off(2);
    if helm::needs_server_lookup(&replies[1]) {
        calls[1] = helm::with_server_lookup(calls[1].clone());
        replies[1] = tools.run(&calls[1], secrets)?;
    }
    let next_manifest = helm::read_rendered(&replies[1])?;
    // A release without a manifest counts as empty. Any other error ends the preview, because the unread manifest could
    // differ in fields that restart every pod.
    let none = !replies[0].success() && replies[0].stderr.contains("not found");
    let deployed = &if none { String::new() } else { helm::read_manifest(&replies[0])? };
    let mut changes = ManifestDiff::between(deployed, &next_manifest);
    if !changes.objects.is_empty() && may_generate {
        // Values that differ in a second rendering are generated. They alone are no reason to upgrade.
        let again = helm::read_rendered(&tools.run(&calls[1], secrets)?)?;
        let others = ManifestDiff::without_generated(deployed, &next_manifest, &again);
        if others.objects.is_empty() {
            changes = others;
        }
    }
    Ok((changes, next_manifest, broker_replies))
}

/// Returns two lists: the objects whose fields an upgrade may set again, and the objects that the API server checks. If
/// the StatefulSet has to be recreated, the first list does not contain it, and the second one contains it with its
/// present immutable fields.
fn lists_for_dry_run(
    target: &Target,
    mut objects: Vec<Value>,
    live: Option<&StatefulSet>,
    immutable: &[String],
) -> (String, String) {
    let Some(live) = live.filter(|_| !immutable.is_empty()) else {
        let all = with_helm_metadata(target, objects);
        return (all.clone(), all);
    };
    let sets = objects.iter_mut().filter(|object| object["kind"] == "StatefulSet");
    for spec in sets.filter_map(|set| set["spec"].as_object_mut()) {
        for field in immutable.iter().filter_map(|field| field.strip_prefix("spec.")) {
            spec.remove(field);
            spec.extend(live.manifest["spec"].get(field).map(|value| (field.to_owned(), value.clone())));
        }
    }
    let others = objects.iter().filter(|object| object["kind"] != "StatefulSet").cloned().collect();
    (with_helm_metadata(target, others), with_helm_metadata(target, objects))
}

/// Returns the objects as a JSON List, with Helm's ownership metadata. Without these, applying the objects would remove
/// the metadata from the cluster.
pub(crate) fn with_helm_metadata(target: &Target, mut objects: Vec<Value>) -> String {
    for object in &mut objects {
        ownership::add_helm_metadata(object, target);
    }
    json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()
}

/// Returns the fields that were changed outside Helm. Fails if the API server refuses one of the objects. Returns
/// `None` if the objects are valid, but server-side apply cannot change the existing StatefulSet to the new one.
fn field_conflicts(
    tools: &CommandRunner,
    target: &Target,
    objects: &str,
    checked: &str,
) -> Result<Option<Vec<FieldConflict>>> {
    let calls = [dry_run(target, objects, false), dry_run(target, checked, true)];
    let replies = tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<_>>>()?;
    let Some(reason) = replies.iter().find_map(refused) else { return Ok(Some(parse_conflicts(&replies[0].stderr))) };
    if !is_caused_by_old_field(tools, target, checked, &reason)? {
        return Err(rejected(&reason).into());
    }
    match first_refusal(replies[1].stderr.lines().filter(|line| !line.contains("StatefulSet"))) {
        Some(other) => Err(rejected(&other).into()),
        None => Ok(None),
    }
}

/// Returns whether the new StatefulSet is invalid only together with a field of the old one, such as a `value` that a
/// `valueFrom` replaces. Server-side apply keeps such a field if Helm 3 or another program has written it.
fn is_caused_by_old_field(tools: &CommandRunner, target: &Target, objects: &str, reason: &str) -> Result<bool> {
    let are_exclusive =
        ["may not be specified when", "may not specify more than"].iter().any(|text| reason.contains(text));
    if !are_exclusive || !reason.contains("StatefulSet") {
        return Ok(false);
    }
    let reply = tools.run(&kubectl::dry_run_replace(target, objects), &SecretStore::default())?;
    Ok(reply.stdout.lines().any(|line| line.strip_prefix("statefulset.apps/") == Some(&target.stateful_set)))
}

/// Returns whether Helm uses server-side apply. Helm 4 does, unless Helm 3 has installed the release.
fn uses_server_side_apply(tools: &CommandRunner, target: &Target) -> Result<bool> {
    let reply = tools.run(&helm::metadata(target), &SecretStore::default())?;
    // Helm before 3.13 does not know this command, and complains about its `--output`.
    if reply.stderr.contains("unknown flag") {
        return Ok(false);
    }
    Ok(helm::parse_json::<Value>("helm get metadata", &reply)?["applyMethod"] == "ssa")
}

/// Checks that the API server accepts the objects of a first installation, and a pod of their StatefulSet: quotas and
/// Pod Security apply only to pods.
///
/// # Errors
/// The API server refuses one of them.
pub(crate) fn require_accepted(
    tools: &CommandRunner,
    target: &Target,
    namespace: Existence,
    objects: &[Value],
) -> Result<()> {
    if objects.is_empty() {
        return Ok(());
    }
    let reply = tools.run(&dry_run_install(target, namespace, objects), &SecretStore::default())?;
    install_rejection(&reply, namespace).map_or(Ok(()), |failure| Err(failure.into()))
}

/// Returns the dry run for the objects of a first installation and their first pod.
pub(crate) fn dry_run_install(target: &Target, namespace: Existence, objects: &[Value]) -> CommandSpec {
    // A dry run needs a namespace that exists. An object that is invalid in one namespace is invalid in all of them.
    let lacks_namespace = namespace == Existence::Missing;
    let place =
        if lacks_namespace { Target { namespace: "default".to_owned(), ..target.clone() } } else { target.clone() };
    let mut checked: Vec<Value> = objects
        .iter()
        .filter(|object| object["metadata"]["annotations"][helm::hooks::ANNOTATION].is_null())
        .cloned()
        .collect();
    checked.extend(with_stateful_sets(objects).iter().filter(|object| object["kind"] == "StatefulSet").map(first_pod));
    if lacks_namespace {
        for metadata in checked.iter_mut().filter_map(|object| object["metadata"].as_object_mut()) {
            metadata.remove("namespace");
        }
    }
    dry_run(&place, &with_helm_metadata(&place, checked), true)
}

/// Returns the error if the reply to `dry_run_install` proves that the installation would fail.
pub(crate) fn install_rejection(reply: &CommandOutput, namespace: Existence) -> Option<Failure> {
    let reason = if namespace == Existence::Missing {
        refused(reply).filter(|reason| is_about_the_object(reason))
    } else {
        refused(reply).or_else(|| forbidden(reply))
    };
    Some(rejected(&reason?))
}

fn dry_run(target: &Target, objects: &str, forced: bool) -> CommandSpec {
    kubectl::dry_run_apply(target, vec![StdinPart::Text(objects.to_owned())], forced)
}

fn rejected(reason: &str) -> Failure {
    let text = format!("the API server rejects an object: {reason}");
    let failure = Failure::before_changes(ExitCode::InvalidProfile, text);
    // A policy or a quota. Other objects are invalid in every cluster.
    if reason.contains("denied") || reason.contains("is forbidden") {
        failure.code(ErrorCode::Admission)
    } else {
        failure
    }
}

/// Returns the first pod of a StatefulSet, as its controller creates it. The service account is left out, because it
/// may be one of the objects that do not exist yet.
fn first_pod(set: &Value) -> Value {
    let (name, template) = (set["metadata"]["name"].as_str().unwrap_or_default(), &set["spec"]["template"]);
    let mut pod =
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": template["metadata"], "spec": template["spec"]});
    pod["metadata"]["name"] = format!("{name}-0").into();
    let claims = set["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten();
    let volume = |claim: &Value| {
        let volume = &claim["metadata"]["name"];
        let claim = format!("{}-{name}-0", volume.as_str().unwrap_or_default());
        json!({"name": volume, "persistentVolumeClaim": {"claimName": claim}})
    };
    let volumes: Vec<Value> = claims.map(volume).collect();
    if let Some(spec) = pod["spec"].as_object_mut() {
        spec.remove("serviceAccountName");
        spec.remove("serviceAccount");
        match spec.get_mut("volumes").and_then(Value::as_array_mut) {
            Some(existing) => existing.extend(volumes),
            None => drop(spec.insert("volumes".to_owned(), volumes.into())),
        }
    }
    pod
}

/// Returns whether the refusal is about the object itself. Policies of the other namespace, and an object with the same
/// name there, do not matter.
fn is_about_the_object(words: &str) -> bool {
    !["denied", "Forbidden", "immutable"].iter().any(|word| words.contains(word))
}

/// Returns a refusal such as `pods "rmq-0" is forbidden: failed quota: …`. A permission that the user lacks and a
/// missing service account do not count.
fn forbidden(reply: &CommandOutput) -> Option<String> {
    let others = [" cannot ", "service account"];
    let is_refusal = |line: &&str| line.contains(" is forbidden: ") && !others.iter().any(|words| line.contains(words));
    let line = reply.stderr.lines().find(is_refusal)?;
    Some(line.trim_end().to_owned())
}

/// Returns a refusal such as
/// `The StatefulSet "prodmq" is invalid: spec.template…: must be less than or equal to memory limit`. If there are
/// several reasons, kubectl lists them below, and only the first one is returned.
pub(crate) fn refused(reply: &CommandOutput) -> Option<String> {
    first_refusal(reply.stderr.lines()).or_else(|| invalid_rabbitmq_cluster(&reply.stderr))
}

/// Returns a refusal such as `RabbitmqCluster.spec: unknown field "replica"`. Helm would drop the field silently. In other
/// objects, such a field may come from an external chart, where the user cannot remove it.
fn invalid_rabbitmq_cluster(stderr: &str) -> Option<String> {
    let (path, reason) = stderr.split_once("ValidationError(RabbitmqCluster")?.1.split_once("): ")?;
    let reason = reason.split([';', '\n']).next()?;
    Some(format!("RabbitmqCluster{path}: {}", reason.split(" in com.rabbitmq").next()?))
}

fn first_refusal<'a>(mut lines: impl Iterator<Item = &'a str>) -> Option<String> {
    let line = lines
        .find(|line| {
            line.contains(" is invalid: ")
                || line.contains("denied the request")
                || line.contains("no matches for kind")
        })?
        .trim_end();
    let first = lines.next().and_then(|next| next.strip_prefix("* ")).filter(|_| line.ends_with(':'));
    Some(first.map_or_else(|| line.to_owned(), |reason| format!("{line} {reason}")))
}

/// Reads the fields that other field managers own, from `conflict with "kubectl-patch" using v1: .data.x` or from a
/// list of fields below such a line.
fn parse_conflicts(stderr: &str) -> Vec<FieldConflict> {
    let mut found = Vec::new();
    let mut manager = None;
    for line in stderr.lines() {
        if let Some((_, rest)) = line.split_once("conflict with \"").or_else(|| line.split_once("conflicts with \"")) {
            let (name, rest) = rest.split_once('"').unwrap_or((rest, ""));
            manager = (name != "helm").then(|| name.to_owned());
            if let (Some(manager), Some((_, field))) = (&manager, rest.split_once(": ")) {
                found.push(FieldConflict { field: field.trim().to_owned(), manager: manager.clone() });
            }
        } else if let (Some(manager), Some(field)) = (&manager, line.strip_prefix("- ")) {
            found.push(FieldConflict { field: field.trim().to_owned(), manager: manager.clone() });
        } else {
            manager = None;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    /// As kubectl 1.34 printed it.
    const CONFLICTS: &str = r#"error: Apply failed with 1 conflict: conflict with "kubectl-patch" using v1: .data.enabled_plugins
Please review the fields above--they currently have other managers. Here
are the ways you can resolve this warning:
* If you intend to manage all of these fields, please re-run the apply
Apply failed with 9 conflicts: conflicts with "helm" using apps/v1:
- .metadata.labels.app.kubernetes.io/version
conflicts with "kubectl" with subresource "scale" using apps/v1:
- .spec.replicas
conflicts with "kubectl-patch" using apps/v1:
- .spec.template.spec.containers[name="rabbitmq"].resources.limits.memory
Please review the fields above--they currently have other managers. Here
"#;

    #[test]
    fn quotes_the_first_reason_of_a_rejection() {
        let several =
            "The StatefulSet \"mq\" is invalid: \n* spec.a: Invalid value: \"900Mi\"\n* spec.b: Invalid value\n";
        let words = |stderr| refused(&reply(1, "", stderr));
        assert_eq!(words(several).unwrap(), "The StatefulSet \"mq\" is invalid: spec.a: Invalid value: \"900Mi\"");
        assert_eq!(
            words("The Service \"mq\" is invalid: spec.c: Required\n").unwrap(),
            "The Service \"mq\" is invalid: spec.c: Required"
        );
        assert_eq!(words(CONFLICTS), None);
    }

    #[test]
    fn names_fields_and_their_managers() {
        let found: Vec<String> =
            parse_conflicts(CONFLICTS).into_iter().map(|f| format!("{} {}", f.manager, f.field)).collect();
        assert_eq!(
            found,
            [
                "kubectl-patch .data.enabled_plugins",
                "kubectl .spec.replicas",
                "kubectl-patch .spec.template.spec.containers[name=\"rabbitmq\"].resources.limits.memory",
            ]
        );
        assert_eq!(parse_conflicts(""), []);
    }
}
