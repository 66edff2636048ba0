//! Tells the values that someone chose from those that came along with a copy of the chart's
//! values.yaml.

use serde_json::{Map, Value};

use crate::chart::{self, ChartRef, POLICY};
use crate::helm::value_flags::GivenValues;
use crate::system::yaml;

/// Nobody repeats this many defaults by hand.
const COPIED_DEFAULTS: usize = 20;

/// The values that were set on purpose. Outside of a copy, that includes a repeated default.
pub(crate) fn chosen(given: &GivenValues, chart: &ChartRef) -> Map<String, Value> {
    let mut changed = given.values.clone();
    chart.contents().remove_defaults(&mut changed);

    let edits = yaml::leaves("", &changed).len();
    let repetitions = yaml::leaves("", &given.values).len() - edits;
    if repetitions < COPIED_DEFAULTS || repetitions < edits {
        return given.values.clone();
    }

    for assigned in &given.assigned {
        let path: Vec<&str> = assigned.path.iter().map(String::as_str).collect();
        copy(&given.values, &path, &mut changed);
    }
    changed
}

/// The values without the chart's defaults, except for those that still make a difference.
pub(super) fn shrink(given: &GivenValues, chart: &ChartRef) -> Map<String, Value> {
    let mut values = given.values.clone();
    chart.contents().remove_defaults(&mut values);
    let Some(family) = chart.family() else { return values };

    // A feature that is configured but not enabled would otherwise look like an oversight.
    for (path, value) in yaml::walk(&given.values) {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        if let Some(section) = path.strip_suffix(&["enabled"])
            && *value == false
            && chart::find_in(&values, section).is_some()
        {
            copy(&given.values, &path, &mut values);
        }
    }

    // mqctl overrides these defaults unless the profile insists on them.
    let chosen = chosen(given, chart);
    let overrides = family.table().overrides.iter();
    for path in overrides.flat_map(|row| row.unless.into_iter().chain([row.path])) {
        copy(&chosen, path, &mut values);
    }
    copy(&chosen, &[POLICY], &mut values);
    values
}

fn copy(from: &Map<String, Value>, path: &[&str], to: &mut Map<String, Value>) {
    if let Some(value) = chart::find_in(from, path).filter(|value| !chart::is_empty(value)) {
        chart::set_in(to, path, value.clone());
    }
}
