//! Finds manual edits to the chart's ConfigMaps, which leave no trace in any revision.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::deployed::Deployed;
use super::state::ClusterState;
use crate::helm::manifest_diff::{FieldChange, changed_fields};
use crate::kube::objects::ConfigMap;
use crate::kube::objects::manifest::Manifest;
use crate::kube::target::Target;
use crate::kube::tools::Tools;

pub(crate) struct ConfigEdits {
    /// The edited ConfigMaps.
    pub(crate) names: Vec<String>,
    pub(crate) fields: Vec<FieldChange>,
    /// The objects of the current revision. They can contain secrets, so never print them.
    pub(crate) deployed: Vec<Value>,
}

/// Compares the ConfigMaps that the pods use with Helm's manifest. Returns `None` if there are no
/// edits or they can't be read, since nothing is concluded from their absence.
pub(crate) fn fetch(tools: &Tools, target: &Target, state: &ClusterState) -> Option<ConfigEdits> {
    let mounts = state.pod_spec()?.config_map_uses();
    let used: BTreeSet<_> = mounts.iter().map(|it| it.secret).collect();
    let latest = state.release.get()?;

    let mut maps = tools.api(target).get_all::<ConfigMap>(used).visible();
    maps.retain(|map| map.metadata.annotation("meta.helm.sh/release-name").is_some());
    if maps.is_empty() {
        return None;
    }

    let manifest = Deployed::fetch(tools, target, Some(latest)).ok()?.manifest;
    let deployed = Manifest::parse(&manifest).ok()?;

    let (mut names, mut fields) = (Vec::new(), Vec::new());
    for original in deployed.all::<ConfigMap>().ok()? {
        if let Some(live) = maps.iter().find(|it| it.metadata.name == original.metadata.name) {
            let edited = edited_fields(original, live);
            if !edited.is_empty() {
                names.push(live.metadata.name.clone());
                fields.extend(edited);
            }
        }
    }
    (!names.is_empty()).then(|| ConfigEdits { names, fields, deployed: deployed.into_objects() })
}

/// Ignores added keys, which Helm wouldn't remove, and what mqctl or an admission policy wrote.
fn edited_fields(mut original: ConfigMap, live: &ConfigMap) -> Vec<FieldChange> {
    original.data.retain(|key, text| {
        // Helm trims each document, which may cost the last file its line break.
        live.data.get(key).map_or("", |it| it.trim_end()) != text.trim_end()
            && !live.metadata.managed_fields.is_as_deployed(&format!("/f:data/f:{key}"))
    });
    let mut current = live.data.clone();
    current.retain(|key, _| original.data.contains_key(key));

    let mut fields = changed_fields(&json!({"data": original.data}), &json!({"data": current}));
    for field in &mut fields {
        field.path = format!("ConfigMap/{} {}", live.metadata.name, field.path);
    }
    fields
}
