//! Finds, masks and removes secrets in a tree of values: the values of a release, `values:` in a profile, or a rendered
//! object.

use serde_json::{Map, Value};

use super::detector::{contains_secret, is_harmless, names_secret, refers};
use super::{Secret, SecretKind, SecretStore};

/// A path in a chart's values.
pub(crate) type Path<'a> = [&'a str];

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
fn spots_with_known(value: &Value, known: &[&SecretStore]) -> Vec<Spot> {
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

fn find<'v>(value: &'v mut Value, path: &[String]) -> Option<&'v mut Value> {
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
            Value::String(text) if secret && !is_blank_or_harmless(text) => self.record(None),
            Value::String(text) if !secret && is_conf(text) => self.lines(text),
            Value::String(text) if !secret && self.is_secret(text) => self.record(None),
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

    fn is_secret(&self, text: &str) -> bool {
        let mut known =
            SecretKind::ALL.into_iter().flat_map(|name| self.known.iter().filter_map(move |secrets| secrets.get(name)));
        known.any(|secret| contains_known(text, secret)) || contains_secret(text)
    }
}

fn is_blank_or_harmless(text: &str) -> bool {
    text.trim().is_empty() || (is_harmless(text) && !text.trim().contains('\n'))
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

/// The secrets that were removed from the values of a release.
#[derive(Default)]
pub(crate) struct ExtractedSecrets {
    /// The Erlang cookie and the password that the chart received.
    pub(crate) secrets: SecretStore,
    /// The paths of the other values that look like secrets.
    pub(crate) others: Vec<String>,
}

/// Removes all secrets from the values. First, takes the Erlang cookie and the password out of the mappings at
/// `holders`, together with the keys that refer to a Secret. Then removes all other values that look like a secret or
/// contain a `known` one.
pub(crate) fn extract_secrets(
    values: &mut Map<String, Value>,
    holders: &[&Path<'_>],
    known: &[&SecretStore],
) -> ExtractedSecrets {
    let mut extracted = ExtractedSecrets::default();
    for holder in holders {
        if let Some(map) = mapping_at(values, holder) {
            credentials(map, &mut extracted.secrets);
        }
    }
    let known: Vec<&SecretStore> = known.iter().copied().chain([&extracted.secrets]).collect();
    let mut tree = Value::Object(std::mem::take(values));
    let spots = spots_with_known(&tree, &known);
    extracted.others = spots.iter().map(|spot| spot.shown(&tree)).collect();
    // The last one is removed first, so that the list indices of the others stay valid.
    spots.iter().rev().for_each(|spot| spot.remove(&mut tree));
    if let Value::Object(map) = tree {
        *values = map;
    }
    extracted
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

    /// Deletes the secret. A variable is deleted with its name, and a text of settings if no line remains.
    fn remove(&self, tree: &mut Value) {
        let Some((key, parents)) = self.path.split_last() else { return };
        if let (Some(line), Some(Value::String(text))) = (self.line, find(tree, &self.path)) {
            *text = text.lines().enumerate().filter(|(at, _)| *at != line).flat_map(|(_, rest)| [rest, "\n"]).collect();
            if !text.trim().is_empty() {
                return;
            }
        }
        match find(tree, parents) {
            Some(Value::Object(map)) if key == "value" && map.contains_key("name") && !parents.is_empty() => {
                Self { path: parents.to_vec(), line: None }.remove(tree);
            }
            Some(Value::Object(map)) => drop(map.remove(key)),
            Some(Value::Array(list)) => {
                key.parse().ok().filter(|index| *index < list.len()).map(|index: usize| list.remove(index));
            }
            _ => {}
        }
    }
}

fn mapping_at<'a>(map: &'a mut Map<String, Value>, path: &Path<'_>) -> Option<&'a mut Map<String, Value>> {
    path.iter().try_fold(map, |map, key| map.get_mut(*key)?.as_object_mut())
}

/// Moves the password and the Erlang cookie to `secrets`, and removes the keys that refer to a Secret. Boolean options
/// stay.
fn credentials(map: &mut Map<String, Value>, secrets: &mut SecretStore) {
    map.retain(|key, value| {
        let key = key.to_lowercase();
        let existing = key.starts_with("existing");
        let what = match key.as_str() {
            key if key.contains("password") => SecretKind::Password,
            key if key.contains("cookie") || (existing && key.contains("erlang")) => SecretKind::ErlangCookie,
            _ => return true,
        };
        let secret = text_of(value).filter(|_| !existing).as_deref().and_then(Secret::new);
        if let Some(secret) = secret.filter(|_| secrets.get(what).is_none()) {
            secrets.insert(what, secret);
        }
        value.is_boolean()
    });
}

/// Returns the text of a value or of a mapping `{value: …}`. Accepts numbers, because `helm --set` converts digits to a
/// number.
fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Object(map) => text_of(map.get("value").filter(|value| !value.is_object())?),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn extracted(values: Value, holders: &[&Path<'_>]) -> (Value, [Option<String>; 2], Vec<String>) {
        let Value::Object(mut map) = values else { panic!("a mapping") };
        let extracted = extract_secrets(&mut map, holders, &[]);
        let secret = |name| extracted.secrets.get(name).map(|secret| secret.reveal().to_owned());
        (map.into(), [secret(SecretKind::ErlangCookie), secret(SecretKind::Password)], extracted.others)
    }

    #[test]
    fn extracts_cookie_and_password() {
        let some = |text: &str| Some(text.to_owned());
        let stable = json!({"rabbitmq": {"password": "p", "erlangCookie": "c", "plugins": "x"}});
        let (rest, secrets, others) = extracted(stable, &[&["rabbitmq"]]);
        assert_eq!((rest, secrets, others), (json!({"rabbitmq": {"plugins": "x"}}), [some("c"), some("p")], vec![]));
        let bitnami = json!({"auth": {
            "password": 12345, "existingSecretPasswordKey": "k", "existingSecretErlangKey": "k", "updatePassword": true,
            "tls": {"existingSecret": "mq-tls"},
        }});
        let (rest, secrets, others) = extracted(bitnami, &[&["auth"]]);
        assert_eq!(rest, json!({"auth": {"updatePassword": true, "tls": {"existingSecret": "mq-tls"}}}));
        assert_eq!((secrets, others), ([None, some("12345")], vec![]));
        let third = json!({"authentication": {"password": {"value": "p"}, "erlangCookie": {"value": "c"}, "user": {"value": "u"}}});
        let (rest, secrets, _) = extracted(third, &[&["authentication"]]);
        assert_eq!((rest, secrets), (json!({"authentication": {"user": {"value": "u"}}}), [some("c"), some("p")]));
    }

    #[test]
    fn removes_and_names_other_secrets() {
        let (rest, _, others) = extracted(
            json!({
                "ldap": {"bindPassword": "canary", "servers": ["ldap.example"]},
                "extraEnvVars": [{"name": "API_TOKEN", "value": "canary"}, {"name": "LANG", "value": "C"},
                    {"name": "OTHER_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
                "extraConfiguration": "a = 1\nldap.password = canary\n",
                "advanced": "[{rabbit, [{default_pass, <<\"canary\">>}]}].",
                "definitions": "{\"users\": [{\"password_hash\": \"canary\"}]}",
                "shovel": "amqp://user:canary@other", "tls": {"serverKey": "-----BEGIN PRIVATE KEY-----"},
                "extraSecrets": {"load": {"file.json": "canary"}},
            }),
            &[],
        );
        let names = [
            "ldap.bindPassword",
            "extraEnvVars[API_TOKEN]",
            "extraConfiguration[ldap.password]",
            "advanced",
            "definitions",
            "shovel",
            "tls.serverKey",
            "extraSecrets.load.file.json",
        ];
        let sorted = |mut names: Vec<String>| {
            names.sort();
            names
        };
        assert_eq!(sorted(others), sorted(names.map(str::to_owned).to_vec()));
        assert_eq!(rest["extraConfiguration"], "a = 1\n");
        assert!(!rest.to_string().contains("canary") && rest["extraEnvVars"].as_array().unwrap().len() == 2, "{rest}");
    }

    #[test]
    fn removes_only_secret_lines_of_settings() {
        let text = "a = 1\n# why\nssl_options.password = canary\n\nproxy = http://me:canary@host\nb = 2";
        let (rest, _, others) = extracted(json!({"conf": text}), &[]);
        assert_eq!(rest["conf"], "a = 1\n# why\n\nb = 2\n");
        assert_eq!(others, ["conf[ssl_options.password]", "conf[proxy]"]);
        let (rest, _, others) = extracted(json!({"conf": "ssl_options.password = canary\n"}), &[]);
        assert_eq!((rest, others.len()), (json!({}), 1), "nothing is left of it");
        let whole = [
            "[{rabbit, [\n{default_pass, <<\"canary\">>}]}].",
            "a = 1\npassword: canary\n",
            "a = 1\n# password = canary\n",
            "a = 1\n-----BEGIN PRIVATE KEY-----\n",
        ];
        for text in whole {
            let (rest, _, others) = extracted(json!({"conf": text}), &[]);
            assert_eq!((rest, others), (json!({}), vec!["conf".to_owned()]), "{text}");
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
        let (rest, _, others) = extracted(values.clone(), &[]);
        assert_eq!((rest, others), (values, vec![]));
    }

    #[test]
    fn finds_known_secrets_in_all_values() {
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new("canary-password").unwrap());
        secrets.insert(SecretKind::ErlangCookie, Secret::new("abc").unwrap());
        let Value::Object(mut map) = json!({"note": "it is canary-password now", "word": "abc", "alphabet": "abcdef"})
        else {
            panic!("a mapping")
        };
        let extracted = extract_secrets(&mut map, &[], &[&secrets]);
        assert_eq!((Value::from(map), extracted.others.len()), (json!({"alphabet": "abcdef"}), 2));
    }
}
