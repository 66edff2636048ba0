//! Turns a plain Helm installation into a profile, and proves that both render the same objects.
//! The installation is either a live release or a command that has yet to run.

use serde_json::{Map, Value};

use crate::chart::{self, ChartFamily};
use crate::helm::value_flags::GivenValues;
use crate::kube::objects::stateful_set::{ClaimTemplate, StatefulSet};
use crate::profile::Image;
use crate::system::yaml;

pub(super) mod comparison;
pub(super) mod credentials;
pub(super) mod defaults;
pub(super) mod differences;
pub(super) mod to_profile;

pub(crate) struct Installation {
    pub(super) release: String,
    /// The chart's name and version, such as `rabbitmq-16.0.14`.
    pub(super) chart: String,
    pub(super) given: GivenValues,
    /// The given values merged with the chart's defaults.
    pub(super) all_values: Value,
    pub(super) manifest: String,
    /// The objects in `manifest`.
    pub(super) objects: Vec<Value>,
    /// The StatefulSet in `manifest`.
    pub(super) rendered: StatefulSet,
    /// The StatefulSet in the cluster. `None` for a command.
    pub(super) live: Option<StatefulSet>,
}

impl Installation {
    pub(super) fn values(&self) -> &Map<String, Value> {
        &self.given.values
    }

    /// The StatefulSet that the profile has to describe.
    pub(super) fn stateful_set(&self) -> &StatefulSet {
        self.live.as_ref().unwrap_or(&self.rendered)
    }

    /// Whether the StatefulSet was recreated with another pod management policy than the values give.
    fn has_other_policy(&self) -> bool {
        self.stateful_set().spec.is_parallel() != self.rendered.spec.is_parallel()
    }

    fn image(&self) -> Option<&str> {
        chart::broker(self.stateful_set(), Image::REPOSITORY)?.image.as_deref()
    }

    /// The claim template for the broker's data volume, or `None` if it can't be identified.
    pub(super) fn data_claim(&self) -> Option<&ClaimTemplate> {
        let set = self.stateful_set();
        chart::data_claim(set, chart::broker(set, Image::REPOSITORY)?)
    }

    /// The value that the chart sees at this path, unless it's empty. `--set` turns digits into a
    /// number, so numbers count too.
    fn text_at(&self, path: &[&str]) -> Option<String> {
        match chart::find(&self.all_values, path)? {
            Value::String(text) if !text.is_empty() => Some(text.clone()),
            Value::Number(number) => Some(number.to_string()),
            _ => None,
        }
    }

    /// Names the input behind a path in the profile, as in ``values.yaml:3: `replicaCount` ``.
    pub(super) fn input_for(&self, field: &str) -> Option<String> {
        if let Some(input) = self.given.describe(field.strip_prefix("values.").unwrap_or(field)) {
            return Some(input);
        }

        let (path, _) = yaml::walk(self.values()).into_iter().rfind(|(path, _)| {
            let path: Vec<&str> = path.iter().map(String::as_str).collect();
            ChartFamily::field_for_value(&path) == Some(field)
        })?;
        self.given.describe(&yaml::dotted(&path))
    }
}
