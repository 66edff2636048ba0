//! Adjusts the resources and labels of the new pods.

use serde_json::{Value, json};

use super::{Translator, text};
use crate::chart::builtin_contents;
use crate::kube::target::INSTANCE;
use crate::system::units::parse_thousandths;

const NAME: &str = "app.kubernetes.io/name";

impl Translator<'_> {
    /// Fills in missing requests and limits. Otherwise Helm would merge in the built-in chart's
    /// defaults, and a request could exceed its limit.
    pub(super) fn memory_limit(&mut self) {
        let resources = self.values["resources"].clone();
        let defaults = &builtin_contents().defaults;
        for name in ["cpu", "memory"] {
            let request = &resources["requests"][name];
            let limit = &resources["limits"][name];
            if request.is_null() && !limit.is_null() {
                self.add(&format!("resources.requests.{name}"), limit.clone());
            } else if limit.is_null() && exceeds(request, &defaults["resources"]["limits"][name]) {
                self.add(&format!("resources.limits.{name}"), request.clone());
            }
        }
    }

    pub(super) fn pod_labels(&mut self) {
        // The old Service must not select the new pods.
        let old = self.old.pod_labels();
        if let Some(Value::Object(labels)) = self.values.get_mut("podLabels") {
            labels.retain(|key, _| old[key].is_null() && key != NAME && key != INSTANCE);
        }

        // The new brokers run the shovels, so the old NetworkPolicy must let them in.
        if self.old_value("networkPolicy.allowExternal") == false {
            let label = format!("{}-client", self.old.names().stateful_set);
            self.add("podLabels", json!({label: "true"}));
        }
        if self.old.restricts_clients() {
            self.add("podLabels", json!({"mqctl/client-of": self.old.release}));
        }
    }
}

fn exceeds(request: &Value, limit: &Value) -> bool {
    let amounts = parse_thousandths(&text(request)).zip(parse_thousandths(&text(limit)));
    amounts.is_some_and(|(request, limit)| request > limit)
}
