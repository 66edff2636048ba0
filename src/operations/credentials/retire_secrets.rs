//! Records secrets as retired, before a later step replaces them.

use std::fmt;
use std::sync::Arc;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use zeroize::Zeroizing;

use super::credentials_secret::manifest_up_to_data;
use crate::engine::{Step, Verb};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::credentials::retired::FINGERPRINTS_KEY;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::process::{StdinPart, StdinSource};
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
        StdinPart::Source(Arc::new(HiddenFingerprints(state.retired.lines_with(&fingerprints)))),
        StdinPart::Text(r#""}}"#.to_owned()),
    ];

    let kinds = kinds.join(" and ");
    let detail = format!("in Secret {}", names.retired);
    let step = Step::changes(Verb::MARK, format!("the old {kinds} as retired"), detail)
        .run(kubectl::apply(target, &[Kind::Secret.named(&names.retired)], manifest));
    Some(step)
}

/// Keeps the fingerprints out of `-vv`, because they could be used to guess a short secret.
#[derive(Debug)]
struct HiddenFingerprints(String);

impl fmt::Display for HiddenFingerprints {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("fingerprints")
    }
}

impl StdinSource for HiddenFingerprints {
    fn read(&self) -> Result<Zeroizing<String>> {
        Ok(Zeroizing::new(STANDARD.encode(&self.0)))
    }
}
