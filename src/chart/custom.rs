//! A chart of no known family. The profile names the values that mqctl sets; all names and paths
//! are read from what the chart renders.

use super::families::ProfileField;
use super::rendered_names::RenderedNames;
use crate::system::secret::SecretKind;

/// The path of a value, one key for each level.
pub type ValuePath = Vec<String>;

/// A chart of no known family.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomChart {
    /// The values that mqctl sets from the profile, each with its content.
    pub values: Vec<(ValuePath, ProfileField)>,
    /// The value that sets the pod management policy: all pods at once, or in order.
    pub policy: Option<ValuePath>,
    /// The value that forces the boot of the brokers.
    pub force_boot: Option<ValuePath>,
    /// Secrets for which the profile names no value, because the chart leaves them to the broker.
    pub kept_by_broker: Vec<SecretKind>,
    /// Empty until Helm has rendered the chart. A check of the profile does not render it.
    pub names: RenderedNames,
}

impl CustomChart {
    /// The path of the value that forces a boot.
    ///
    /// A recovery recreates the StatefulSet so that it creates all pods at once. The chart must be
    /// able to render it in the same way, because Kubernetes refuses to change the pod management
    /// policy back.
    pub(super) fn force_boot(&self) -> Result<Vec<&str>, &'static str> {
        let key = self.force_boot.as_ref().ok_or("`chart.custom.keys` has no `forceBoot`")?;
        if self.policy.is_none() && !self.names.parallel {
            return Err("the chart creates the pods in order, \
                        and `chart.custom.keys` has no `podManagementPolicy`");
        }
        Ok(steps(key))
    }

    /// The line for the profile that sets this pod management policy.
    pub(crate) fn line(&self, policy: &str) -> String {
        let Some(key) = &self.policy else {
            return format!("this chart's value for podManagementPolicy: {policy}");
        };

        let mut value = policy.to_owned();
        for step in key.iter().rev() {
            value = format!("{{{step}: {value}}}");
        }
        format!("values: {value}")
    }
}

pub(super) fn steps(key: &ValuePath) -> Vec<&str> {
    key.iter().map(String::as_str).collect()
}
