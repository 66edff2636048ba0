//! Finds the cookie and the password in the Secrets that a pod template uses. Pure.

use serde_json::Value;

use crate::tools::kubectl::objects::container::Container;
use crate::tools::kubectl::objects::pod::PodSpec;
use crate::tools::secret::{self, Secret, SecretKind, SecretStore};

/// Returns cookie and password from these Secrets. They are under the key that a variable of the pod template uses, or
/// else under one of the usual keys of charts. The name is that of the first Secret that contains one of them.
pub(crate) fn find_credentials(template: &PodSpec, secrets: &[Value]) -> Option<(String, SecretStore)> {
    let mut found = None;
    let mut credentials = SecretStore::default();
    for object in secrets {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        for what in SecretKind::BOTH {
            let secret = secret_in(object, what, key_of_variable(template, name, what));
            if let Some(secret) = secret.filter(|_| credentials.get(what).is_none()) {
                credentials.insert(what, secret);
                found.get_or_insert_with(|| name.to_owned());
            }
        }
    }
    Some((found?, credentials))
}

fn secret_in(object: &Value, what: SecretKind, key: Option<&str>) -> Option<Secret> {
    let usual = secret::KEYS.iter().filter(|(_, name)| *name == what).map(|(key, _)| *key);
    key.into_iter().chain(usual).find_map(|key| Secret::from_base64(object["data"][key].as_str()?))
}

/// Returns the key of this Secret that a variable uses whose name contains `PASS` or `COOKIE`.
fn key_of_variable<'a>(template: &'a PodSpec, secret: &str, what: SecretKind) -> Option<&'a str> {
    let word = if what == SecretKind::Password { "PASS" } else { "COOKIE" };
    let variables = template.containers.iter().flat_map(Container::secret_variables);
    variables.filter(|used| used.secret == secret && used.name.contains(word)).find_map(|used| used.key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::objects::parse;
    use serde_json::json;

    fn template() -> PodSpec {
        let variable =
            |name: &str, key: &str| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": "mq", "key": key}}});
        parse(&json!({
            "containers": [{"name": "rabbitmq", "env": [variable("RABBITMQ_PASSWORD", "word"), variable("RABBITMQ_ERL_COOKIE", "rabbitmq-erlang-cookie")]}],
            "initContainers": [{"envFrom": [{"secretRef": {"name": "more"}}]}],
            "volumes": [
                {"name": "a", "secret": {"secretName": "mq-config"}},
                {"name": "b", "projected": {"sources": [{"secret": {"name": "mq-tls"}}]}},
                {"name": "d", "rbd": {"secretRef": {"name": "ceph"}}},
                {"name": "c", "configMap": {"name": "no-secret"}},
            ],
        })).unwrap()
    }

    #[test]
    fn finds_all_references_to_a_secret() {
        assert_eq!(Vec::from_iter(template().secret_names()), ["ceph", "more", "mq", "mq-config", "mq-tls"]);
    }

    #[test]
    fn lists_required_secret_keys() {
        assert_eq!(template().required_keys("mq").unwrap(), ["word", "rabbitmq-erlang-cookie"]);
        assert_eq!(template().required_keys("more").unwrap(), [""; 0], "the whole Secret");
        let volume = json!({"volumes": [{"secret": {"secretName": "a", "items": [{"key": "k", "path": "p"}]}}]});
        assert_eq!(parse::<PodSpec>(&volume).unwrap().required_keys("a").unwrap(), ["k"]);
        let optional = json!({"env": [{"valueFrom": {"secretKeyRef": {"name": "a", "key": "k", "optional": true}}}]});
        assert_eq!(parse::<PodSpec>(&json!({"containers": [optional]})).unwrap().required_keys("a"), None);
    }

    #[test]
    fn finds_cookie_and_password_by_variable_or_usual_key() {
        let secret = |data: Value| json!({"metadata": {"name": "mq"}, "data": data});
        let text = |credentials: &SecretStore, name| credentials.get(name).map(|secret| secret.reveal().to_owned());
        let by_variable = json!({"word": "cA==", "rabbitmq-password": "b3RoZXI=", "rabbitmq-erlang-cookie": "Yw=="});
        let (name, credentials) = find_credentials(&template(), &[secret(by_variable)]).unwrap();
        assert_eq!(
            (name.as_str(), text(&credentials, SecretKind::Password), text(&credentials, SecretKind::ErlangCookie)),
            ("mq", Some("p".into()), Some("c".into()))
        );
        let usual = json!({"password": "cA==", "erlang-cookie": "Yw=="});
        let (_, credentials) = find_credentials(&PodSpec::default(), &[secret(usual)]).unwrap();
        assert_eq!(
            (text(&credentials, SecretKind::Password), text(&credentials, SecretKind::ErlangCookie)),
            (Some("p".into()), Some("c".into()))
        );
        assert!(find_credentials(&template(), &[secret(json!({"tls.key": "Yw=="}))]).is_none());
    }
}
