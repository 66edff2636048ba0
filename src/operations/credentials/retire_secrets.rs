//! Records secrets as retired, before a later step replaces them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::credentials_secret::manifest_up_to_data;
use crate::engine::{Step, Verb};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::credentials::retired::FINGERPRINTS_KEY;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::{Fingerprint, SecretKind};

/// Returns the step that adds these secrets to the retired ones, or `None` if there are none.
pub(crate) fn retire(
    release: &Release,
    state: &ClusterState,
    old: &[(SecretKind, Fingerprint)],
) -> Option<Step> {
    if old.is_empty() {
        return None;
    }
    let Release { target, names, .. } = release;
    let (kinds, fingerprints): (Vec<String>, Vec<Fingerprint>) =
        old.iter().map(|(kind, fingerprint)| (kind.to_string(), fingerprint.clone())).unzip();

    let start = manifest_up_to_data(&json!({
        "name": names.retired,
        "namespace": target.namespace,
        "labels": target.own_labels(),
    }));
    let manifest = vec![
        StdinPart::Text(format!(r#"{start}"{FINGERPRINTS_KEY}":""#)),
        // Fingerprints could be used to guess a short secret.
        StdinPart::hidden("fingerprints", STANDARD.encode(state.retired.lines_with(&fingerprints))),
        StdinPart::Text(r#""}}"#.to_owned()),
    ];

    let kinds = kinds.join(" and ");
    let detail = format!("in Secret {}", names.retired);
    let step = Step::changes(Verb::MARK, format!("the old {kinds} as retired"), detail)
        .run(kubectl::apply(target, &[Kind::Secret.named(&names.retired)], manifest));
    Some(step)
}
