//! Compares a new manifest with the deployed one, object by object and field by field.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use similar::{ChangeTag, TextDiff};

use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::objects::{self, kind};
use crate::system::secret::in_values::{MASK, masked};

pub(super) mod masked_removal;
#[cfg(test)]
mod tests;

/// The mutable fields of a StatefulSet's `spec`. The API server rejects changes to any other field.
const MUTABLE: [&str; 7] = [
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
];

const IMMUTABLE: [&str; 4] =
    ["spec.selector", "spec.serviceName", "spec.volumeClaimTemplates", POLICY];

/// The immutable field that controls the order in which pods are created.
const POLICY: &str = "spec.podManagementPolicy";

/// Setting this annotation to `keep`, in the manifest or on the live object, stops Helm from
/// deleting the object.
pub const RESOURCE_POLICY: &str = "helm.sh/resource-policy";

/// Fields that are not compared, because they only change together with other fields.
const DERIVED: [&str; 2] = ["mqctl/values", "helm.sh/chart"];

/// The path prefix of checksum annotations, which aren't compared either.
const CHECKSUM: &str = ".annotations.checksum/";

/// The built-in chart's pods prefer a frozen copy of their configuration, if there is one. Its name
/// is the release name, this string and a checksum.
pub(crate) const FROZEN_CONFIG: &str = "-mqctl-config-";

/// An object that differs between two manifests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectChange {
    /// Kind and name, such as `StatefulSet/prodmq`.
    pub object: String,
    /// The two parts of `object`. Both are empty if it is masked.
    #[serde(skip)]
    pub kind: String,
    #[serde(skip)]
    pub name: String,
    #[serde(rename = "change")]
    pub what: ChangeKind,
    /// The changed fields; empty if the object is created or removed.
    pub fields: Vec<FieldChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ChangeKind {
    Created,
    Changed,
    Removed,
}

/// A changed field. Secrets are masked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FieldChange {
    pub path: String,
    pub from: Option<String>,
    pub to: Option<String>,
}

/// All differences between two manifests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManifestDiff {
    pub objects: Vec<ObjectChange>,
    /// Whether the pod template changed, which recreates every pod.
    pub restarts_pods: bool,
    /// Changed fields that are immutable in a StatefulSet, such as `spec.volumeClaimTemplates`.
    pub immutable: Vec<String>,
    /// The object and path of each field where masking hides a removal.
    pub masked_removals: Vec<String>,
}

impl ManifestDiff {
    /// Compares two YAML manifests as Helm stores them.
    ///
    /// # Errors
    /// One of them is unreadable.
    pub fn between(old: &str, new: &str) -> Result<Self, Unreadable> {
        let [old, new] = [old, new].map(|text| Manifest::parse(text).map(Manifest::into_objects));
        Ok(Self::between_objects(old?, new?))
    }

    /// Compares two manifests, ignoring anything that also differs between two renders of the new
    /// one: generated certificates, passwords and timestamps, and their checksums.
    pub(crate) fn without_generated(old: &str, new: &str, again: &str) -> Result<Self, Unreadable> {
        let old = Manifest::parse(old)?.into_objects();
        let mut new = Manifest::parse(new)?.into_objects();
        let again = Manifest::parse(again)?.into_objects();

        for object in &mut new {
            if let Some(deployed) = counterpart(&old, object)
                && let Some(rendered_again) = counterpart(&again, object)
            {
                keep_generated(deployed, object, rendered_again);
            }
        }
        Ok(Self::between_objects(old, new))
    }

    pub(crate) fn between_objects(old: Vec<Value>, new: Vec<Value>) -> Self {
        let old = normalize(old);
        let new = normalize(new);

        let mut diff = Self::default();
        for object in &new {
            match counterpart(&old, object) {
                Some(before) => diff.compare(before, object),
                None => diff.push(object, ChangeKind::Created, Vec::new()),
            }
        }
        diff.compare_operator_stateful_sets(&old, &new);

        for object in &old {
            if counterpart(&new, object).is_none() && !is_kept(object) {
                diff.push(object, ChangeKind::Removed, Vec::new());
                diff.masked_removals.extend(masked_removal::in_removed_object(object));
            }
        }
        diff
    }

    /// Determines whether the operator would restart the pods, and which immutable fields of its
    /// StatefulSet would change.
    fn compare_operator_stateful_sets(&mut self, old: &[Value], new: &[Value]) {
        let sets = |objects: &[Value]| with_stateful_sets(objects).split_off(objects.len());
        for (before, after) in sets(old).iter().zip(&sets(new)) {
            let mut set = Self::default();
            set.compare(before, after);

            // The `RabbitmqCluster` diff already shows the other fields.
            for change in &mut set.objects {
                change
                    .fields
                    .retain(|field| set.immutable.iter().any(|key| field.path.starts_with(key)));
            }

            self.objects.extend(set.objects.into_iter().filter(|change| !change.fields.is_empty()));
            self.immutable.extend(set.immutable);
            self.restarts_pods |= set.restarts_pods;
        }
    }

    /// Compares the pod management policy against the live StatefulSet rather than the deployed
    /// manifest. A recovery recreates the StatefulSet as `Parallel`, after which the API server
    /// rejects a chart with any other policy.
    pub(crate) fn compare_pod_management_policy(&mut self, live: &Value, rendered: &Value) {
        let policy = |set: &Value| {
            set["spec"]["podManagementPolicy"].as_str().unwrap_or("OrderedReady").to_owned()
        };
        let from = policy(live);
        let to = policy(rendered);

        self.immutable.retain(|field| field != POLICY);
        if from == to {
            return;
        }

        self.immutable.push(POLICY.to_owned());
        let field = FieldChange::new(POLICY, Some(from), Some(to));
        match self.objects.iter_mut().find(|change| change.object == object_name(rendered)) {
            Some(change) => change.set_field(field),
            None => self.push(rendered, ChangeKind::Changed, vec![field]),
        }
    }

    /// Masks all values of an object if one of them contains a secret, because the previous value
    /// may be a secret, too.
    pub(crate) fn redact(&mut self, is_secret: &dyn Fn(&str) -> bool) {
        let has_secret = |field: &FieldChange| {
            [&field.from, &field.to].into_iter().flatten().any(|text| is_secret(text))
        };

        for change in &mut self.objects {
            if !change.fields.iter().any(has_secret) {
                continue;
            }

            for path in change.shrinking_paths() {
                let place = format!("{} {path}", change.object);
                if !self.masked_removals.contains(&place) {
                    self.masked_removals.push(place);
                }
            }
            change.fields.iter_mut().for_each(FieldChange::mask);
        }
    }

    /// Masks every name and value that the chart may have derived from a secret. `public` is the
    /// same diff, rendered without secrets.
    pub(crate) fn mask_unless_in(&mut self, public: &Self) {
        for change in &mut self.objects {
            let shown = public.objects.iter().find(|shown| shown.object == change.object);
            if shown.is_none() && change.what == ChangeKind::Created {
                MASK.clone_into(&mut change.object);
                change.kind.clear();
                change.name.clear();
            }

            let shown_fields = shown.map_or(&[][..], |shown| &shown.fields);
            for field in change.fields.iter_mut().filter(|field| !shown_fields.contains(field)) {
                // A path with an old value comes from the deployed manifest.
                let is_new_path = shown_fields.iter().all(|shown| shown.path != field.path);
                if is_new_path && field.from.is_none() {
                    MASK.clone_into(&mut field.path);
                }
                field.mask();
            }
        }

        // Kubernetes has only a few such fields, but a chart can render any key.
        let is_known = |field: &str| IMMUTABLE.contains(&field);
        self.immutable.retain(|field| is_known(field) || public.immutable.contains(field));
    }

    fn push(&mut self, object: &Value, what: ChangeKind, fields: Vec<FieldChange>) {
        self.objects.push(ObjectChange {
            object: object_name(object),
            kind: kind(object).to_owned(),
            name: objects::name(object).to_owned(),
            what,
            fields,
        });
    }

    fn compare(&mut self, before: &Value, after: &Value) {
        let mut fields = Vec::new();
        if before != after {
            fields = changed_fields(before, after);
            self.masked_removals.extend(masked_removal::in_changed_object(before, after));
        }
        if kind(after) == "Secret" {
            fields.iter_mut().for_each(FieldChange::mask);
        }
        if !fields.is_empty() {
            self.push(after, ChangeKind::Changed, fields);
        }

        if kind(after) == "StatefulSet" {
            self.restarts_pods |= before["spec"]["template"] != after["spec"]["template"];
            self.immutable.extend(changed_immutable_fields(&before["spec"], &after["spec"]));
        }
    }
}

/// Compares two objects or two sets of values, masking their secrets.
pub(crate) fn changed_fields(before: &Value, after: &Value) -> Vec<FieldChange> {
    let old = Side { value: before, shown: &masked(before) };
    let new = Side { value: after, shown: &masked(after) };

    let mut fields = Vec::new();
    diff_values(&mut fields, "", old, new);
    fields
}

/// Finds the object with the same kind and name in another manifest.
fn counterpart<'a>(manifest: &'a [Value], object: &Value) -> Option<&'a Value> {
    let name = object_name(object);
    manifest.iter().find(|candidate| object_name(candidate) == name)
}

/// Replaces each value that differs between two renderings with the deployed value.
fn keep_generated(deployed: &Value, new: &mut Value, again: &Value) {
    if new == again {
        return;
    }

    match (&mut *new, again) {
        (Value::Object(map), Value::Object(other)) if map.len() == other.len() => {
            for (key, value) in map.iter_mut() {
                keep_generated(&deployed[key.as_str()], value, &other[key.as_str()]);
            }
        }
        (Value::Array(items), Value::Array(other)) if items.len() == other.len() => {
            for (index, item) in items.iter_mut().enumerate() {
                keep_generated(&deployed[index], item, &other[index]);
            }
        }
        // A value that hasn't been deployed yet still counts as a change.
        _ if deployed.is_null() => {}
        _ => *new = deployed.clone(),
    }
}

/// Returns whether Helm keeps the object after it's removed from the release.
pub(crate) fn is_kept(object: &Value) -> bool {
    objects::annotation(object, RESOURCE_POLICY) == Some("keep")
}

/// Removes the fields that the API server fills in on volume claim templates, since they aren't
/// real differences.
fn normalize(mut objects: Vec<Value>) -> Vec<Value> {
    for object in objects.iter_mut().filter(|object| kind(object) == "StatefulSet") {
        let templates =
            object.pointer_mut("/spec/volumeClaimTemplates").and_then(Value::as_array_mut);
        for template in templates.into_iter().flatten().filter_map(Value::as_object_mut) {
            template.remove("apiVersion");
            template.remove("kind");
        }
    }
    objects
}

/// The immutable fields that differ between two versions of a StatefulSet's `spec`.
fn changed_immutable_fields(before: &Value, after: &Value) -> Vec<String> {
    keys_of_both(before, after)
        .into_iter()
        .filter(|key| !MUTABLE.contains(key) && before[*key] != after[*key])
        .map(|key| format!("spec.{key}"))
        .collect()
}

fn keys_of_both<'a>(before: &'a Value, after: &'a Value) -> BTreeSet<&'a str> {
    let maps = [before, after].into_iter().filter_map(Value::as_object);
    maps.flatten().map(|(key, _)| key.as_str()).collect()
}

fn child_path(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

/// Returns the kind and name, such as `Service/prodmq`.
pub(crate) fn object_name(object: &Value) -> String {
    format!("{}/{}", kind(object), objects::name(object))
}

impl ObjectChange {
    /// Returns the fields whose content is removed, or that lose more lines than they gain.
    fn shrinking_paths(&self) -> Vec<&str> {
        let shrinks = |path: &&str| {
            let fields = self.fields.iter().filter(|field| field.path == *path);
            let removed = fields.clone().filter(|field| field.from.is_some()).count();
            let added = fields.filter(|field| field.to.is_some()).count();

            // A variable that now comes from a Secret still has a value.
            let is_moved = self.fields.iter().any(|it| it.path.strip_suffix("From") == Some(*path));
            removed > added && !is_moved && masked_removal::holds_content(&self.kind, path)
        };
        self.fields.iter().map(|field| field.path.as_str()).filter(shrinks).collect()
    }

    fn set_field(&mut self, field: FieldChange) {
        match self.fields.iter_mut().find(|listed| listed.path == field.path) {
            Some(listed) => *listed = field,
            None => self.fields.push(field),
        }
    }
}

impl FieldChange {
    fn new(path: &str, from: Option<String>, to: Option<String>) -> Self {
        Self { path: path.to_owned(), from, to }
    }

    fn mask(&mut self) {
        for text in [&mut self.from, &mut self.to].into_iter().flatten() {
            MASK.clone_into(text);
        }
    }
}

/// One side of a comparison.
#[derive(Clone, Copy)]
struct Side<'a> {
    value: &'a Value,
    /// The same value with its secrets masked.
    shown: &'a Value,
}

impl Side<'_> {
    fn get(self, key: &str) -> Self {
        Self { value: &self.value[key], shown: &self.shown[key] }
    }

    fn item(self, name: &str) -> Self {
        let list = self.value.as_array().map_or(&[][..], Vec::as_slice);
        let index =
            list.iter().position(|item| item_name(item) == Some(name)).unwrap_or(list.len());
        Self { value: &self.value[index], shown: &self.shown[index] }
    }

    fn line(self, index: Option<usize>) -> Option<String> {
        self.shown.as_str()?.lines().nth(index?).map(str::to_owned)
    }

    /// Formats the value. It's masked if the other side contains a secret, because whatever
    /// replaces a secret, or is replaced by one, may be secret too.
    fn text(self, other: Self) -> Option<String> {
        match self.shown {
            Value::Null => None,
            _ if other.value != other.shown && self.value == self.shown => Some(MASK.to_owned()),
            Value::String(text) => Some(text.clone()),
            shown => Some(shown.to_string()),
        }
    }
}

/// Whether two lists of volume sources only differ in the checksum that names the frozen copy.
fn only_renames_frozen_config(before: &Value, after: &Value) -> bool {
    let without_checksum = |sources: &Value| {
        let mut sources = sources.as_array()?.clone();
        let name = sources.last_mut()?.pointer_mut("/configMap/name")?;
        *name = name.as_str()?.rsplit_once(FROZEN_CONFIG)?.0.into();
        Some(sources)
    };
    without_checksum(before).is_some_and(|sources| Some(sources) == without_checksum(after))
}

fn diff_values(fields: &mut Vec<FieldChange>, path: &str, before: Side<'_>, after: Side<'_>) {
    let is_derived = DERIVED.iter().any(|derived| path.ends_with(derived))
        || path.contains(CHECKSUM)
        || (path.ends_with(".projected.sources")
            && only_renames_frozen_config(before.value, after.value));
    if before.value == after.value || is_derived {
        return;
    }

    match (before.value, after.value) {
        (Value::Object(_), Value::Object(_)) => {
            for key in keys_of_both(before.value, after.value) {
                diff_values(fields, &child_path(path, key), before.get(key), after.get(key));
            }
        }
        (Value::Array(old), Value::Array(new)) if has_named_items(old) && has_named_items(new) => {
            diff_by_name(fields, path, before, after);
        }
        (Value::String(old), Value::String(new)) if old.contains('\n') || new.contains('\n') => {
            diff_by_line(fields, path, before, after);
        }
        _ => fields.push(FieldChange::new(path, before.text(after), after.text(before))),
    }
}

/// Returns a list item's name. Volume claim templates keep theirs under `metadata`.
pub(crate) fn item_name(item: &Value) -> Option<&str> {
    item["name"].as_str().or_else(|| item["metadata"]["name"].as_str())
}

fn has_named_items(list: &[Value]) -> bool {
    list.iter().all(|item| item_name(item).is_some())
}

/// Compares lists of containers, variables or volumes. Items are matched by name, because their
/// order may change.
fn diff_by_name(fields: &mut Vec<FieldChange>, path: &str, before: Side<'_>, after: Side<'_>) {
    let lists = [before.value, after.value].into_iter().filter_map(Value::as_array);
    let mut names = Vec::new();
    for name in lists.flatten().filter_map(item_name) {
        if !names.contains(&name) {
            names.push(name);
        }
    }

    for name in names {
        diff_values(fields, &format!("{path}[{name}]"), before.item(name), after.item(name));
    }
}

/// Diffs multi-line strings, such as a file in a ConfigMap, line by line. If the secrets can't be
/// isolated, the whole string is masked.
fn diff_by_line(fields: &mut Vec<FieldChange>, path: &str, before: Side<'_>, after: Side<'_>) {
    if before.shown == MASK || after.shown == MASK {
        fields.push(FieldChange::new(path, Some(MASK.to_owned()), Some(MASK.to_owned())));
        return;
    }

    // Compare the real lines, but report the masked ones.
    let old = before.value.as_str().unwrap_or_default();
    let new = after.value.as_str().unwrap_or_default();
    for change in TextDiff::from_lines(old, new).iter_all_changes() {
        let (from, to) = match change.tag() {
            ChangeTag::Equal => continue,
            ChangeTag::Delete => (before.line(change.old_index()), None),
            ChangeTag::Insert => (None, after.line(change.new_index())),
        };
        fields.push(FieldChange::new(path, from, to));
    }
}
