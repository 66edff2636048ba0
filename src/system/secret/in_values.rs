//! Finds and masks secrets in a value tree: a release's values, a profile's `values:`, or a
//! rendered object.

use serde_json::{Map, Value};

use super::detector::{contains_secret, is_harmless, is_secret_name, refers};
use super::placeholder::{TEMPLATE_ACTION, without_expressions};
use super::references::is_reference;
use super::{Secret, SecretKind, SecretStore};
use crate::system::conf;

/// The text that replaces a secret in all output.
pub(crate) const MASK: &str = "(masked)";

/// The location of a secret in a value tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spot {
    /// The keys and list indices that lead to the value.
    pub(crate) path: Vec<String>,
    /// The zero-based line in a block of settings such as `rabbitmq.conf`. `None` if the whole
    /// value is secret.
    pub(crate) line: Option<usize>,
}

impl Spot {
    /// Returns the path for a message, such as `extraEnvVars[API_TOKEN]` or
    /// `extraConfiguration[ldap.password]`.
    pub(crate) fn shown(&self, tree: &Value) -> String {
        let mut shown = String::new();
        let mut value = tree;
        for (depth, step) in self.path.iter().enumerate() {
            // List items are shown by name, falling back to their one-based index.
            if let Value::Array(list) = value {
                let index = step.parse::<usize>().ok();
                value = index.and_then(|index| list.get(index)).unwrap_or(&Value::Null);
                let label = match (value["name"].as_str(), index) {
                    (Some(name), _) => name.to_owned(),
                    (None, Some(index)) => (index + 1).to_string(),
                    (None, None) => step.clone(),
                };
                shown.push_str(&format!("[{label}]"));
                continue;
            }

            // A variable's name is enough, so leave off `.value`.
            let is_last = depth + 1 == self.path.len();
            if is_last && step == "value" && value["name"].is_string() {
                break;
            }

            if !shown.is_empty() {
                shown.push('.');
            }
            shown.push_str(step);
            value = &value[step];
        }

        if let Some(line) = self.line.and_then(|index| value.as_str()?.lines().nth(index)) {
            let setting = line.split('=').next().unwrap_or_default();
            shown.push_str(&format!("[{}]", setting.trim()));
        }
        shown
    }
}

/// Locates all secrets, in tree order.
pub(crate) fn spots(value: &Value) -> Vec<Spot> {
    spots_with_known(value, &[])
}

/// Like `spots`, but also finds values that contain a `known` secret.
pub(super) fn spots_with_known(value: &Value, known: &[&SecretStore]) -> Vec<Spot> {
    let mut search = Search { known, path: Vec::new(), spots: Vec::new() };
    search.search(value, false);
    search.spots
}

/// Returns the tree with all secrets masked. In a block of settings, only the secret values are
/// masked.
pub(crate) fn masked(value: &Value) -> Value {
    let mut masked = value.clone();
    for spot in spots(value) {
        let Some(secret) = at_mut(&mut masked, &spot.path) else { continue };
        *secret = match (spot.line, &*secret) {
            (Some(line), Value::String(text)) => with_line_masked(text, line).into(),
            _ => MASK.into(),
        };
    }
    masked
}

fn with_line_masked(text: &str, index: usize) -> String {
    let mut lines: Vec<String> = text.split('\n').map(str::to_owned).collect();
    if let Some(line) = lines.get_mut(index) {
        *line = format!("{}= {MASK}", line.split('=').next().unwrap_or_default());
    }
    lines.join("\n")
}

/// Returns the value at a spot's path.
pub(crate) fn at<'v>(value: &'v Value, path: &[String]) -> Option<&'v Value> {
    path.iter().try_fold(value, |value, step| match value {
        Value::Array(list) => list.get(step.parse::<usize>().ok()?),
        value => value.get(step),
    })
}

pub(crate) fn at_mut<'v>(value: &'v mut Value, path: &[String]) -> Option<&'v mut Value> {
    path.iter().try_fold(value, |value, step| match value {
        Value::Array(list) => list.get_mut(step.parse::<usize>().ok()?),
        value => value.get_mut(step),
    })
}

struct Search<'a> {
    known: &'a [&'a SecretStore],
    path: Vec<String>,
    spots: Vec<Spot>,
}

impl Search<'_> {
    /// `under_secret_key` is true if the value's key indicates a secret.
    fn search(&mut self, value: &Value, under_secret_key: bool) {
        match value {
            Value::Object(map) => self.search_map(map, under_secret_key),
            Value::Array(list) => self.search_list(list, under_secret_key),
            Value::String(text) if under_secret_key && !is_json_template(text) => {
                // Don't fall through, because the arms below could mistake a secret store reference
                // for a secret.
                let is_secret = !is_blank_or_harmless(text);
                if is_secret {
                    self.record(None);
                }
            }
            Value::String(text) if self.has_separable_lines(text) => self.search_lines(text),
            Value::String(text) if self.is_secret(text) => self.record(None),
            Value::Number(number) if self.is_secret(&number.to_string()) => self.record(None),
            _ => {}
        }
    }

    fn record(&mut self, line: Option<usize>) {
        self.spots.push(Spot { path: self.path.clone(), line });
    }

    /// Whatever goes into a Secret is secret, no matter what it's called or what it looks like.
    fn record_all(&mut self, value: &Value) {
        let children: Vec<(String, &Value)> = match value {
            Value::Object(map) => map.iter().map(|(key, it)| (key.clone(), it)).collect(),
            Value::Array(list) => (0..).map(|index: usize| index.to_string()).zip(list).collect(),
            Value::String(text) if text.is_empty() || is_reference(text) => return,
            Value::Null => return,
            _ => return self.record(None),
        };

        for (key, child) in children {
            self.path.push(key);
            self.record_all(child);
            self.path.pop();
        }
    }

    /// Searches a mapping. Variables and headers have separate keys for the name and the value:
    /// `{name: MY_PASSWORD, value: …}`.
    fn search_map(&mut self, map: &Map<String, Value>, under_secret_key: bool) {
        let has_secret_name = ["name", "key", "variable"]
            .iter()
            .filter_map(|key| map.get(*key)?.as_str())
            .any(is_secret_name);

        let is_secret_object = map.get("kind").is_some_and(|kind| kind == "Secret");

        for (key, value) in map {
            // One chart's `extraSecrets` is a list of references instead.
            let is_in_secret = (is_secret_object && matches!(key.as_str(), "data" | "stringData"))
                || (key == "extraSecrets" && value.is_object());
            let is_secret_key = is_secret_name(key) || (has_secret_name && key == "value");
            self.path.push(key.clone());
            match value {
                _ if is_in_secret => self.record_all(value),
                Value::Number(_) if is_secret_key => self.record(None),
                _ => self.search(value, is_secret_key || (under_secret_key && !refers(key))),
            }
            self.path.pop();
        }
    }

    /// Searches a list. Some secrets only show up when a command's words are read together, as in
    /// `["--pass", "…"]`.
    fn search_list(&mut self, list: &[Value], under_secret_key: bool) {
        let mut harmless = Vec::new();
        for (index, item) in list.iter().enumerate() {
            let spots_before = self.spots.len();
            self.path.push(index.to_string());
            self.search(item, under_secret_key);
            self.path.pop();

            if self.spots.len() == spots_before {
                harmless.extend(item.as_str());
            }
        }

        if harmless.len() > 1 && contains_secret(&harmless.join(" ")) {
            self.record(None);
        }
    }

    /// Marks only the secret lines in a block of settings. The rest remain valid without them.
    fn search_lines(&mut self, text: &str) {
        for (line, setting) in text.lines().enumerate() {
            if self.is_secret(setting) {
                self.record(Some(line));
            }
        }
    }

    /// Whether the text contains only settings and secret-free template actions.
    fn has_separable_lines(&self, text: &str) -> bool {
        is_conf(&TEMPLATE_ACTION.replace_all(text, ""))
            && !TEMPLATE_ACTION.find_iter(text).any(|action| self.is_secret(action.as_str()))
    }

    fn is_secret(&self, text: &str) -> bool {
        let mut known = SecretKind::ALL
            .into_iter()
            .flat_map(|kind| self.known.iter().filter_map(move |secrets| secrets.get(kind)));
        known.any(|secret| contains_known(text, secret)) || contains_secret(text)
    }
}

fn is_blank_or_harmless(text: &str) -> bool {
    text.trim().is_empty()
        || (is_harmless(&without_expressions(text)) && !text.trim().contains('\n'))
}

/// Whether the text is JSON with template expressions, such as a definitions file. Its keys show
/// which values are secret, even if the whole file ends up in a Secret.
fn is_json_template(text: &str) -> bool {
    let plain = without_expressions(text);
    text.contains("{{")
        && plain != text
        && serde_json::from_str::<Map<String, Value>>(&plain).is_ok()
}

/// A short secret has to match the whole string, because it may be a common word.
fn contains_known(text: &str, secret: &Secret) -> bool {
    text == secret.reveal() || (!secret.is_short() && text.contains(secret.reveal()))
}

/// Whether the text contains only settings such as `heartbeat = 60`, blank lines and secret-free
/// comments.
pub(crate) fn is_conf(text: &str) -> bool {
    text.lines().map(str::trim).all(|line| {
        line.is_empty() || (line.starts_with('#') && !contains_secret(line)) || is_setting(line)
    })
}

fn is_setting(line: &str) -> bool {
    let key = conf::setting(line).map_or("", |setting| setting.key);
    !key.is_empty() && key.chars().all(|c| c.is_alphanumeric() || "._-$:/[]".contains(c))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn names(values: &Value) -> Vec<String> {
        spots(values).iter().map(|spot| spot.shown(values)).collect()
    }

    #[test]
    fn finds_only_the_secret_lines_of_settings() {
        let text =
            "a = 1\n# why\nssl_options.password = canary\n\nproxy = http://me:canary@host\nb = 2";
        assert_eq!(names(&json!({"conf": text})), ["conf[ssl_options.password]", "conf[proxy]"]);
        let whole = [
            "[{rabbit, [\n{default_pass, <<\"canary\">>}]}].",
            "a = 1\npassword: canary\n",
            "a = 1\n# password = canary\n",
            "a = 1\n-----BEGIN PRIVATE KEY-----\n",
        ];
        for text in whole {
            assert_eq!(names(&json!({"conf": text})), ["conf"], "{text}");
        }
    }

    #[test]
    fn a_reference_to_a_store_is_not_a_secret() {
        let reference = "ref+awssecrets://arn:aws:secretsmanager:eu-west-1:1:secret:rabbit";
        assert_eq!(names(&json!({"password": reference})), [""; 0]);
    }

    #[test]
    fn a_template_expression_is_not_a_secret() {
        let template = r#"{{- if .Values.auth.password }}
default_pass = {{ .Values.auth.password | quote }}
{{- end }}
a.password = {{ required "set 'a'" .Values.a }}
b.password = {{ include "b" (dict "key" .Values.b) }}
"#;
        let file = r#"{"users": [{"name": "a", "password": "{{ .Values.auth.password }}"}]}"#;
        assert_eq!(names(&json!({"conf": template, "definitions": file})), [""; 0]);

        for literal in
            ["canary", "{{ .Values.c | default \"canary\" }}", "{{ \"canary\" | quote }}"]
        {
            assert_eq!(
                names(&json!({"conf": format!("{template}c.password = {literal}")})),
                ["conf[c.password]"]
            );
        }
    }

    #[test]
    fn masks_urls_with_secret_parameters() {
        let values = json!({
            "annotations": {"example.com/hook": "https://host/hook?version=1&code=canary"},
            "configuration": "auth_http.user_path = https://host/user?sig=canary\nheartbeat = 60",
            "runbook": "https://host/page?version=1",
        });
        let expected = json!({
            "annotations": {"example.com/hook": MASK},
            "configuration": "auth_http.user_path = (masked)\nheartbeat = 60",
            "runbook": "https://host/page?version=1",
        });
        assert_eq!(masked(&values), expected);
    }

    #[test]
    fn keeps_references_to_secrets() {
        let values = json!({
            "image": {"pullSecrets": ["hub"]},
            "global": {"imagePullSecrets": [{"name": "hub"}]},
            "extraVolumes": [{"name": "a", "secret": {"secretName": "a", "defaultMode": 288}}],
            "loadDefinition": {"enabled": true, "existingSecret": "load"},
            "rabbitmq": {"loadDefinition": {"secretName": "s"}},
            "serviceAccount": {"automountServiceAccountToken": true},
            "usePasswordFiles": false,
            "ldap": {"password": ""},
            "extraConfiguration": "cluster_formation.k8s.token_path = /run/token\nheartbeat = 60\n",
            "service": {"annotations": {"example.com/note": "amqp://host:5672"}},
        });
        assert_eq!(spots(&values), []);
    }

    #[test]
    fn finds_known_secrets_in_all_values() {
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new("canary-password").unwrap());
        secrets.insert(SecretKind::ErlangCookie, Secret::new("abc").unwrap());
        let values =
            json!({"note": "it is canary-password now", "word": "abc", "alphabet": "abcdef"});
        let paths: Vec<_> =
            spots_with_known(&values, &[&secrets]).into_iter().flat_map(|spot| spot.path).collect();
        assert_eq!(paths, ["note", "word"]);
    }
}
