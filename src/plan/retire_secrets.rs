//! Records secrets as retired, before a later step replaces them. Pure.

use std::fmt;
use std::sync::Arc;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use zeroize::Zeroizing;

use super::Step;
use crate::cluster::ClusterState;
use crate::cluster::retired::FINGERPRINTS_KEY;
use crate::profile::Release;
use crate::tools::kubectl;
use crate::tools::process::{StdinPart, StdinSource};
use crate::tools::secret::{Fingerprint, SecretKind};

/// Returns the step that adds these secrets to the retired ones, or `None` if there are none.
pub(super) fn retire(release: &Release, state: &ClusterState, old: &[(SecretKind, Fingerprint)]) -> Option<Step> {
    if old.is_empty() {
        return None;
    }
    let Release { target, names, .. } = release;
    let (kinds, fingerprints): (Vec<String>, Vec<Fingerprint>) =
        old.iter().map(|(kind, fingerprint)| (kind.to_string(), fingerprint.clone())).unzip();

    let metadata = json!({"name": names.retired, "namespace": target.namespace, "labels": target.own_labels()});
    let manifest = vec![
        StdinPart::Text(format!(
            r#"{{"apiVersion":"v1","kind":"Secret","type":"Opaque","metadata":{metadata},"data":{{"{FINGERPRINTS_KEY}":""#
        )),
        StdinPart::Source(Arc::new(HiddenFingerprints(state.retired.lines_with(&fingerprints)))),
        StdinPart::Text(r#""}}"#.to_owned()),
    ];

    let what = kinds.join(" and ");
    let step = Step::changes(format!("Secret {}", names.retired), format!("records the old {what} as retired"));
    Some(step.run(kubectl::apply(target, manifest)).done(format!("old {what} recorded as retired")))
}

/// Keeps the fingerprints out of `-vv`, because that of a short secret confirms a guess.
#[derive(Debug)]
struct HiddenFingerprints(String);

impl fmt::Display for HiddenFingerprints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("fingerprints")
    }
}

impl StdinSource for HiddenFingerprints {
    fn read(&self) -> Result<Zeroizing<String>> {
        Ok(Zeroizing::new(STANDARD.encode(&self.0)))
    }
}
