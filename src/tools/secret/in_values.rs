//! Finds and masks secrets in a tree of values: the values of a release, `values:` in a profile, or a rendered
//! object.

use serde_json::{Map, Value};

use super::detector::{contains_secret, is_harmless, names_secret, refers};
use super::placeholder::{TEMPLATE_ACTION, without_expressions};
use super::{Secret, SecretKind, SecretStore};

/// The text that replaces a secret in all output.
pub(crate) const MASK: &str = "(masked)";

/// The place of a secret in a tree of values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spot {
    /// The keys and the list indices that lead to the value.
    pub(crate) path: Vec<String>,
    /// The line, from 0, in a text of settings such as `rabbitmq.conf`. `None` if the whole value is secret.
    pub(crate) line: Option<usize>,
}

/// Returns the places of all secrets, in the order of the tree.
pub(crate) fn spots(value: &Value) -> Vec<Spot> {
    spots_with_known(value, &[])
}

/// Returns the places of all secrets. A value that contains a `known` secret is one of them.
pub(super) fn spots_with_known(value: &Value, known: &[&SecretStore]) -> Vec<Spot> {
    let mut search = Search { known, path: Vec::new(), spots: Vec::new() };
    search.search(value, false);
    search.spots
}

/// Returns the tree with all secrets masked. In a text of settings, only the values of the secret lines are masked.
pub(crate) fn masked(value: &Value) -> Value {
    let mut masked = value.clone();
    for spot in spots(value) {
        let Some(found) = find(&mut masked, &spot.path) else { continue };
        *found = match (spot.line, &*found) {
            (Some(line), Value::String(text)) => with_line_masked(text, line).into(),
            _ => MASK.into(),
        };
    }
    masked
}

fn with_line_masked(text: &str, masked: usize) -> String {
    let hide = |line: &str| format!("{}= {MASK}", line.split('=').next().unwrap_or_default());
    let lines = text.split('\n').enumerate();
    lines.map(|(at, line)| if at == masked { hide(line) } else { line.to_owned() }).collect::<Vec<_>>().join("\n")
}

/// Returns the value at the path of a spot.
pub(crate) fn at<'v>(value: &'v Value, path: &[String]) -> Option<&'v Value> {
    path.iter().try_fold(value, |value, step| match value {
        Value::Array(list) => list.get(step.parse::<usize>().ok()?),
        value => value.get(step),
    })
}

pub(super) fn find<'v>(value: &'v mut Value, path: &[String]) -> Option<&'v mut Value> {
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
    /// Searches a value. `secret` is true if the value belongs to a key that names a secret.
    fn search(&mut self, value: &Value, secret: bool) {
        match value {
            Value::Object(map) => self.map(map, secret),
            Value::Array(list) => self.list(list, secret),
            Value::String(text) if secret && is_blank_or_harmless(text) && !is_json_template(text) => {}
            Value::String(text) if secret && !is_json_template(text) => self.record(None),
            Value::String(text) if self.has_separable_lines(text) => self.lines(text),
            Value::String(text) if self.is_secret(text) => self.record(None),
            Value::Number(number) if self.is_secret(&number.to_string()) => self.record(None),
            _ => {}
        }
    }

    fn record(&mut self, line: Option<usize>) {
        self.spots.push(Spot { path: self.path.clone(), line });
    }

    /// Searches a mapping. Variables and headers have separate keys for the name and the value:
    /// `{name: MY_PASSWORD, value: …}`.
    fn map(&mut self, map: &Map<String, Value>, secret: bool) {
        let named = ["name", "key", "variable"].iter().filter_map(|key| map.get(*key)?.as_str()).any(names_secret);
        for (key, value) in map {
            let own = names_secret(key) || (named && key == "value");
            self.path.push(key.clone());
            match value {
                Value::Number(_) if own => self.record(None),
                _ => self.search(value, own || (secret && !refers(key))),
            }
            self.path.pop();
        }
    }

    /// Searches a list. A secret may be recognizable only from several words of a command together: `["--pass", "…"]`.
    fn list(&mut self, list: &[Value], secret: bool) {
        let mut harmless = Vec::new();
        for (index, item) in list.iter().enumerate() {
            let before = self.spots.len();
            self.path.push(index.to_string());
            self.search(item, secret);
            self.path.pop();
            harmless.extend(item.as_str().filter(|_| self.spots.len() == before));
        }
        if harmless.len() > 1 && contains_secret(&harmless.join(" ")) {
            self.record(None);
        }
    }

    /// Marks only the secret lines of a text of settings. The other lines are valid without them.
    fn lines(&mut self, text: &str) {
        for (line, setting) in text.lines().enumerate() {
            if self.is_secret(setting) {
                self.record(Some(line));
            }
        }
    }

    /// Returns whether the text consists of settings, and of template actions without a secret.
    fn has_separable_lines(&self, text: &str) -> bool {
        is_conf(&TEMPLATE_ACTION.replace_all(text, ""))
            && !TEMPLATE_ACTION.find_iter(text).any(|action| self.is_secret(action.as_str()))
    }

    fn is_secret(&self, text: &str) -> bool {
        let mut known =
            SecretKind::ALL.into_iter().flat_map(|name| self.known.iter().filter_map(move |secrets| secrets.get(name)));
        known.any(|secret| contains_known(text, secret)) || contains_secret(text)
    }
}

fn is_blank_or_harmless(text: &str) -> bool {
    text.trim().is_empty() || (is_harmless(&without_expressions(text)) && !text.trim().contains('\n'))
}

/// Returns whether a text is JSON with template expressions, such as a file of definitions. Its keys show which values
/// are secret, even if the file as a whole goes into a Secret.
fn is_json_template(text: &str) -> bool {
    let plain = without_expressions(text);
    text.contains("{{") && plain != text && serde_json::from_str::<Map<String, Value>>(&plain).is_ok()
}

/// The length from which a secret is also searched for inside a text. A shorter secret may be a common word.
const LONG: usize = 8;

fn contains_known(text: &str, secret: &Secret) -> bool {
    text == secret.reveal() || (secret.reveal().len() >= LONG && text.contains(secret.reveal()))
}

/// Returns whether the text has only lines such as `heartbeat = 60`, empty lines, and comments without a secret.
pub(crate) fn is_conf(text: &str) -> bool {
    let is_key = |key: &str| !key.is_empty() && key.chars().all(|c| c.is_alphanumeric() || "._-$:/[]".contains(c));
    let setting = |line: &str| line.split_once('=').is_some_and(|(key, _)| is_key(key.trim()));
    let fits = |line: &str| line.is_empty() || (line.starts_with('#') && !contains_secret(line)) || setting(line);
    text.lines().map(str::trim).all(fits)
}

impl Spot {
    /// Returns the path for a message, such as `extraEnvVars[API_TOKEN]` or `extraConfiguration[ldap.password]`.
    pub(crate) fn shown(&self, tree: &Value) -> String {
        let (mut at, mut shown) = (tree, String::new());
        for (depth, step) in self.path.iter().enumerate() {
            let is_value = step == "value" && depth + 1 == self.path.len() && at["name"].is_string();
            if let Value::Array(list) = at {
                at = step.parse::<usize>().ok().and_then(|index| list.get(index)).unwrap_or(&Value::Null);
                let number = || step.parse::<usize>().map_or_else(|_| step.clone(), |index| (index + 1).to_string());
                shown = format!("{shown}[{}]", at["name"].as_str().map_or_else(number, str::to_owned));
            } else if !is_value {
                shown.extend([if shown.is_empty() { "" } else { "." }, step]);
                at = &at[step];
            }
        }
        let line = self.line.and_then(|line| at.as_str()?.lines().nth(line)?.split('=').next());
        line.map_or_else(|| shown.clone(), |setting| format!("{shown}[{}]", setting.trim()))
    }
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
        let text = "a = 1\n# why\nssl_options.password = canary\n\nproxy = http://me:canary@host\nb = 2";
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
    fn a_template_expression_is_no_secret() {
        let template = "{{- if .Values.auth.password }}\ndefault_pass = {{ .Values.auth.password | quote }}\n{{- end }}\n\
            a.password = {{ required \"set 'a'\" .Values.a }}\nb.password = {{ include \"b\" (dict \"key\" .Values.b) }}\n";
        let file = r#"{"users": [{"name": "a", "password": "{{ .Values.auth.password }}"}]}"#;
        assert_eq!(names(&json!({"conf": template, "extraSecrets": {"load": {"file": file}}})), [""; 0]);

        for literal in ["canary", "{{ .Values.c | default \"canary\" }}", "{{ \"canary\" | quote }}"] {
            assert_eq!(names(&json!({"conf": format!("{template}c.password = {literal}")})), ["conf[c.password]"]);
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
            "image": {"pullSecrets": ["hub"]}, "global": {"imagePullSecrets": [{"name": "hub"}]},
            "extraVolumes": [{"name": "a", "secret": {"secretName": "a", "defaultMode": 288}}],
            "loadDefinition": {"enabled": true, "existingSecret": "load"}, "rabbitmq": {"loadDefinition": {"secretName": "s"}},
            "serviceAccount": {"automountServiceAccountToken": true}, "usePasswordFiles": false, "ldap": {"password": ""},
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
        let values = json!({"note": "it is canary-password now", "word": "abc", "alphabet": "abcdef"});
        let paths: Vec<_> = spots_with_known(&values, &[&secrets]).into_iter().flat_map(|spot| spot.path).collect();
        assert_eq!(paths, ["note", "word"]);
    }
}
