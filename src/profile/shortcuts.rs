//! The shortcut fields `resources`, `plugins`, `configuration`, `defaultQueueType` and `tls`, each
//! of which maps to a chart value.

use serde_json::Value;

use super::helm::chart_change::BUILTIN_PLUGINS;
use super::{Profile, Warning};
use crate::chart::ChartRef;
use crate::chart::default_values::Path;
use crate::chart::families::table::ShortcutValues;
use crate::chart::settings::ProfileKeys;

/// A shortcut that a profile uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortcut {
    /// The path in the profile.
    pub(crate) field: Path,
    /// The path in the chart's values.
    pub(crate) value: Path,
}

/// Returns the profile path that sets this chart value: either a shortcut or a key under `values:`.
pub(crate) fn path_in_profile<'a>(shortcuts: &[Shortcut], value: &'a [String]) -> Vec<&'a str> {
    let value: Vec<&str> = value.iter().map(String::as_str).collect();
    match shortcuts.iter().find(|shortcut| value.starts_with(shortcut.value)) {
        Some(shortcut) => [shortcut.field, &value[shortcut.value.len()..]].concat(),
        None => [&["values"], &value[..]].concat(),
    }
}

/// Whether this is a valid `version`: three numbers of up to three digits each.
pub(super) fn is_version(text: &str) -> bool {
    let parts: Vec<&str> = text.split('.').collect();
    parts.len() == 3
        && parts
            .iter()
            .all(|part| (1..=3).contains(&part.len()) && part.chars().all(|c| c.is_ascii_digit()))
}

impl Profile {
    /// Whether the profile uses this shortcut, such as `configuration`.
    pub(crate) fn has_shortcut(&self, key: &str) -> bool {
        self.shortcuts.iter().any(|shortcut| shortcut.field[0] == key)
    }

    /// Whether the profile chooses a RabbitMQ version, instead of leaving that to mqctl.
    pub(crate) fn pins_version(&self) -> bool {
        self.has_version
            || self.discovered.is_some()
            || !self.text.fields()["image"]["tag"].is_null()
    }

    /// Returns the profile line that sets this image tag. A profile can't have both `version` and
    /// `image.tag`.
    pub(crate) fn line_for_tag(&self, tag: &str) -> String {
        if !self.has_version {
            return format!("image: {{tag: {tag}}}");
        }
        match tag.strip_suffix("-management") {
            Some(version) if is_version(version) => format!("version: {version}"),
            _ => format!("replace `version` with image: {{tag: {tag}}}"),
        }
    }

    /// Moves a `values.resources` line to the top level if the profile sets `resources` there.
    pub(crate) fn adapt_line<'a>(&self, line: &'a str) -> &'a str {
        match line.strip_prefix("values: {").and_then(|rest| rest.strip_suffix('}')) {
            Some(inner) if inner.starts_with("resources:") && self.has_shortcut("resources") => {
                inner
            }
            _ => line,
        }
    }

    pub(crate) fn keys(&self) -> ProfileKeys {
        ProfileKeys {
            family: self.chart_family(),
            has_resources: self.has_shortcut("resources"),
            has_configuration: self.has_shortcut("configuration"),
            allows_resources: ShortcutValues::of_family(self.chart_family()).is_some()
                && !self.values.contains_key("resources"),
        }
    }

    /// Returns all plugins that the built-in chart enables for this profile.
    pub(crate) fn builtin_plugins(&self) -> Vec<&str> {
        let mut plugins = self.plugins_at("plugins").unwrap_or_else(|| BUILTIN_PLUGINS.to_vec());
        plugins.extend(self.plugins_at("extraPlugins").unwrap_or_default());
        plugins
    }

    /// A plugin list from the values, falling back to an exported chart's defaults.
    fn plugins_at(&self, key: &str) -> Option<Vec<&str>> {
        let list =
            self.values.get(key).or_else(|| self.exported.as_ref()?.contents.defaults.get(key))?;
        Some(list.as_array().into_iter().flatten().filter_map(Value::as_str).collect())
    }
}

/// Warns if `values.plugins` disables any of the built-in chart's default plugins.
pub(super) fn dropped_plugins(profile: &Profile) -> Option<Warning> {
    if profile.chart != ChartRef::Builtin || !profile.values.contains_key("plugins") {
        return None;
    }

    let enabled = profile.builtin_plugins();
    let dropped: Vec<&str> =
        BUILTIN_PLUGINS.into_iter().filter(|plugin| !enabled.contains(plugin)).collect();
    if dropped.is_empty() {
        return None;
    }

    let text = format!(
        "this list replaces the default plugins and omits {}; use the top-level `plugins` to \
         add to the defaults",
        dropped.join(" and ")
    );
    Some(Warning::new("values.plugins", text))
}
