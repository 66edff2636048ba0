//! Passes the password and the Erlang cookie to templates in the profile's values.
//!
//! The pods read both from mqctl's Secret, so the chart's values for them are normally unset. A
//! template such as `"password": "{{ .Values.auth.password }}"` would render an empty password.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value};

use crate::chart::{self, ChartRef};
use crate::system::pattern::pattern;
use crate::system::secret::references::reference;
use crate::system::yaml;

/// Adds a reference for each credential that one of the values reads.
pub(crate) fn supply_credentials(values: &mut Map<String, Value>, chart: &ChartRef) {
    for (path, kind) in chart.credential_values() {
        let mut texts = yaml::walk(values).into_iter().filter_map(|(_, value)| value.as_str());
        if texts.any(|text| reads_value(text, path)) {
            chart::set_in(values, path, reference(kind.key()).into());
        }
    }
}

/// Whether the text is a template that needs the value at this path.
pub(crate) fn reads_value(text: &str, path: &[&str]) -> bool {
    static ACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?s)\{\{.*?\}\}"));
    // Many values files copy this from Bitnami's default configuration. It's written to work without
    // the value, so it's no reason to put the password in Helm's records.
    static OPTIONAL_DEFAULT_PASS: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r"\{\{-? *if [^}]*\.password *-?\}\}\s*default_pass *= *\{\{[^}]*\}\}")
    });

    if !text.contains("{{") {
        return false;
    }
    let text = OPTIONAL_DEFAULT_PASS.replace_all(text, "");
    let actions: Vec<_> = ACTION.find_iter(&text).map(|action| names_in(action.as_str())).collect();
    let mentions = |names: &[&str]| {
        actions.iter().any(|action| action.windows(names.len()).any(|window| window == names))
    };

    // The path may be split across two actions, as in `{{ with .Values.auth }}{{ .password }}`.
    let path = [&["Values"], path].concat();
    let is_split = (1..path.len()).any(|depth| {
        let (parent, rest) = path.split_at(depth);
        actions.iter().any(|action| action.ends_with(parent)) && mentions(rest)
    });
    mentions(&path) || is_split
}

/// Drops the punctuation, so that `.Values.auth` and `index .Values "auth"` look alike.
fn names_in(action: &str) -> Vec<&str> {
    let names = action.split(|c: char| !c.is_alphanumeric() && c != '_');
    names.filter(|name| !name.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWORD: &[&str] = &["auth", "password"];

    #[test]
    fn finds_the_ways_to_read_a_value() {
        for text in [
            "default_pass = {{ .Values.auth.password }}",
            "{{- $.Values.auth.password\n | quote -}}",
            r#"{{ index .Values "auth" "password" }}"#,
            "{{ with .Values.auth }}{{ .password }}{{ end }}",
            "{{ $auth := .Values.auth }}{{ $auth.password }}",
            "{{ if .Values.a }}\ndefault_pass = {{ .Values.auth.password }}\n{{ end }}",
        ] {
            assert!(reads_value(text, PASSWORD), "{text}");
        }
    }

    #[test]
    fn ignores_text_that_works_without_the_value() {
        for text in [
            "see .Values.auth.password",
            "{{ .Values.auth.passwordFile }} {{ .Values.shop.auth.password }}",
            "{{ .Values.auth.username }} {{ .Values.ldap.password }}",
            "{{ if .Values.auth.password }}\ndefault_pass = {{ .Values.auth.password }}\n{{ end }}",
        ] {
            assert!(!reads_value(text, PASSWORD), "{text}");
        }
    }
}
