//! Finds out whether a change whose reply was lost has taken effect.

use serde_json::Value;

use super::Tools;
use crate::kube::kubectl;
use crate::kube::objects::{self, subject_of};
use crate::kube::target::Target;

impl Tools {
    /// Returns the objects as they're stored, if the cluster has all that were `sent`.
    pub(in crate::kube) fn find_stored(
        &self,
        target: &Target,
        sent: &[Value],
    ) -> Option<Vec<Value>> {
        let names: Vec<String> = sent.iter().map(subject_of).collect();
        let stored = self.read(&kubectl::get(target, &names)).visible();

        let has_all = stored.len() == sent.len()
            && stored.iter().zip(sent).all(|(stored, sent)| is_result_of(stored, sent));
        has_all.then_some(stored)
    }
}

/// Whether an object has the content that mqctl sent. The platform may have added to it, and often
/// rewrites a pod's spec.
fn is_result_of(stored: &Value, sent: &Value) -> bool {
    let mut parts = vec!["/metadata/labels", "/metadata/annotations", "/data", "/binaryData"];
    if !matches!(objects::kind(sent), "Pod" | "Job") {
        parts.push("/spec");
    }

    let has_part = |path: &str| {
        sent.pointer(path)
            .is_none_or(|sent| contains(stored.pointer(path).unwrap_or(&Value::Null), sent))
    };
    stored["metadata"]["deletionTimestamp"].is_null() && parts.into_iter().all(has_part)
}

fn contains(whole: &Value, part: &Value) -> bool {
    match part {
        Value::Object(fields) => fields.iter().all(|(key, value)| contains(&whole[key], value)),
        Value::Null => true,
        _ => whole == part,
    }
}
