//! Moves secrets out of a release's values, leaving references in their place.

use serde_json::{Map, Value};

use super::in_values::{Spot, at, at_mut, spots_with_known};
use super::references::{SecretValues, is_reference, reference};
use super::{Secret, SecretKind, SecretStore};
use crate::system::conf::{self, ConfSetting};

/// The settings and variables that set the initial user's password.
const FIRST_PASSWORD: [&str; 3] = ["default_pass", "RABBITMQ_DEFAULT_PASS", "RABBITMQ_PASSWORD"];

/// The values that mqctl has to read to find the release's objects and data.
const OBJECT_NAMES: [&str; 5] =
    ["fullnameOverride", "mountPath", "nameOverride", "namespaceOverride", "subPath"];

/// The credential that a secret value would override in the broker, going by its name.
pub(crate) fn credential_set_by(name: &str) -> Option<SecretKind> {
    const FOR_OTHERS: [&str; 6] = [
        "extraContainers",
        "extraDeploy",
        "extraObjects",
        "extraSecrets",
        "initContainers",
        "sidecars",
    ];

    if FOR_OTHERS.iter().any(|key| name.starts_with(key)) {
        return None;
    }
    match name.rsplit('.').next()? {
        "RABBITMQ_ERLANG_COOKIE" | "RABBITMQ_ERL_COOKIE" => Some(SecretKind::ErlangCookie),
        setting => FIRST_PASSWORD.contains(&setting).then_some(SecretKind::Password),
    }
}

/// Replaces every value that looks like a secret, or contains a `known` one, with a reference. In a
/// block of settings, only the secret values are replaced. `user` is the release's initial user.
pub(crate) fn move_secrets(
    values: &mut Map<String, Value>,
    known: &[&SecretStore],
    user: &str,
) -> SecretValues {
    let original = Value::Object(std::mem::take(values));
    let mut extraction =
        Extraction { original: &original, known, user, moved: SecretValues::default() };

    let mut tree = original.clone();
    for spot in spots_with_known(&original, known) {
        // With a password such as `rabbitmq`, a name can match by coincidence. It's public anyway.
        if spot.path.last().is_some_and(|key| OBJECT_NAMES.contains(&key.as_str())) {
            continue;
        }
        if let Some(value) = at_mut(&mut tree, &spot.path) {
            extraction.replace(value, &spot);
        }
    }

    if let Value::Object(map) = tree {
        *values = map;
    }
    extraction.moved
}

struct Extraction<'a> {
    original: &'a Value,
    known: &'a [&'a SecretStore],
    user: &'a str,
    moved: SecretValues,
}

impl Extraction<'_> {
    fn replace(&mut self, value: &mut Value, spot: &Spot) {
        match (&mut *value, spot.line) {
            (Value::String(text), Some(number)) => {
                let mut lines: Vec<String> = text.split('\n').map(str::to_owned).collect();
                if let Some(line) = lines.get_mut(number) {
                    *line = self.replace_setting(line, spot);
                }
                *text = lines.join("\n");
            }
            (Value::String(text), None) if !is_reference(text) => {
                *text = self.store(text, spot, None);
            }
            (Value::Number(_) | Value::Bool(_), _) => {
                *value = self.store(&value.to_string(), spot, None).into();
            }
            // The secret was only detected in the command as a whole, so it could be any of the
            // words.
            (Value::Array(words), _) => {
                for word in words {
                    self.replace(word, spot);
                }
            }
            _ => {}
        }
    }

    /// Preserves the key and whitespace, so the chart renders the same text.
    fn replace_setting(&mut self, line: &str, spot: &Spot) -> String {
        match conf::setting(line) {
            Some(ConfSetting { key, value, .. }) if !value.is_empty() => {
                let stored = self.store(value, spot, Some(key));
                let end = line.trim_end().len();
                [&line[..end - value.len()], stored.as_str(), &line[end..]].concat()
            }
            _ => self.store(line, spot, None),
        }
    }

    /// Returns the reference that replaces `text`.
    fn store(&mut self, text: &str, spot: &Spot, setting: Option<&str>) -> String {
        let mut text = text.to_owned();
        for kind in SecretKind::BOTH {
            for secret in self.known.iter().filter_map(|secrets| secrets.get(kind)) {
                if self.follows_rotation(&text, kind, secret, spot, setting) {
                    text = text.replace(secret.reveal(), &reference(kind.key()));
                }
            }
        }

        if is_reference(&text) { text } else { self.moved.add(&spot.shown(self.original), &text) }
    }

    /// Returns whether the text contains the release's own secret. Another user or an LDAP server
    /// may have the same password, and a rotation must not change theirs.
    fn follows_rotation(
        &self,
        text: &str,
        kind: SecretKind,
        secret: &Secret,
        spot: &Spot,
        setting: Option<&str>,
    ) -> bool {
        let is_whole = text == secret.reveal();
        let is_inside_once = !secret.is_short() && text.matches(secret.reveal()).count() == 1;

        if kind == SecretKind::ErlangCookie {
            return is_inside_once;
        }
        if !is_whole {
            let user = self.user;
            let names_user =
                text.contains(&format!("\"{user}\"")) || text.contains(&format!("//{user}:"));
            return is_inside_once && names_user;
        }

        let Some((key, parents)) = spot.path.split_last() else { return false };
        let siblings = at(self.original, parents).unwrap_or(&Value::Null);
        let mut labels = setting.into_iter().chain([key.as_str()]).chain(siblings["name"].as_str());
        labels.any(|label| FIRST_PASSWORD.contains(&label))
            || ["name", "user", "username"].iter().any(|key| siblings[key] == self.user)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::system::secret::in_values::spots;

    fn credentials(password: &str) -> SecretStore {
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new(password).unwrap());
        secrets
    }

    /// Returns the profile's values, and the values that Helm gets if the password is `now`.
    fn moved(values: &Value, now: &str) -> (Value, Value) {
        let mut map = values.as_object().unwrap().clone();
        let mut secrets = credentials(now);
        secrets.values = move_secrets(&mut map, &[&credentials("canary-first")], "admin");
        let profile = Value::Object(map);
        let filled =
            serde_json::from_str(&secrets.fill_json(&profile.to_string()).unwrap()).unwrap();
        (profile, filled)
    }

    #[test]
    fn keeps_an_object_name_that_equals_the_password() {
        let values = json!({"fullnameOverride": "canary-first"});
        assert_eq!(moved(&values, "canary-first").0, values);
    }

    #[test]
    fn helm_gets_the_original_values() {
        let values = json!({
            "ldap": {"bindPassword": "canary \"x\"", "servers": ["ldap.example"]},
            "extraEnvVars": [
                {"name": "API_TOKEN", "value": "canary"},
                {"name": "LANG", "value": "C"},
            ],
            "conf": "a = 1\n# why\nssl_options.password  =canary \n\n\
                     proxy = http://me:canary@host\nb = 2",
            "advanced": "[{rabbit, [\n{default_pass, <<\"canary\">>}]}].\n",
            "args": ["run", "--pass", "canary"],
            "note": "it is canary-first now",
            "extraSecrets": {"load": {"file.json": "canary\n\n", "file/json": "canary-2"}},
        });
        let (profile, filled) = moved(&values, "canary-first");
        assert_eq!(filled, values);
        assert!(!profile.to_string().contains("canary"), "{profile}");
        assert_eq!(spots(&profile), [], "{profile}");
        assert!(
            profile["conf"]
                .as_str()
                .unwrap()
                .starts_with("a = 1\n# why\nssl_options.password  =(mqctl-secret ")
        );
    }

    #[test]
    fn only_the_first_user_follows_a_rotation() {
        let values = |first: &str| {
            json!({
                "users": [
                    {"name": "admin", "password": first},
                    {"name": "billing", "password": "canary-first"},
                ],
                "file": format!(r#"{{"users": [{{"name": "admin", "password": "{first}"}}]}}"#),
                "conf": format!(
                    "default_pass = {first}\nauth_ldap.dn_lookup_bind.password = canary-first\n"
                ),
            })
        };
        assert_eq!(moved(&values("canary-first"), "rotated").1, values("rotated"));
    }
}
