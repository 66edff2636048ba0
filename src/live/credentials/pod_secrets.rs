//! Finds the cookie and the password in the Secrets that a pod template uses.

use anyhow::Result;
use serde_json::Value;

use crate::kube::objects::SecretObject;
use crate::kube::objects::container::Container;
use crate::kube::objects::pod::PodSpec;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{kubectl, objects};
use crate::live::credentials::broker_check::{Candidate, Holder};
use crate::live::discovery::login;
use crate::system::secret::{self, Secret, SecretKind, SecretStore};

/// Finds the cookie and password that the broker container gets from these Secrets. If a chart
/// script passes them along, guesses from the variable and key names. Also returns the name of the
/// first Secret that holds either.
fn find_credentials(
    template: &PodSpec,
    container: &str,
    secrets: &[Value],
) -> Result<Option<(String, SecretStore)>> {
    let mut first_name = None;
    let mut credentials = SecretStore::default();

    let mut broker_secrets = login::read(template, container, secrets).secrets;
    let secrets: Vec<SecretObject> = objects::read_all(secrets)?;
    for kind in SecretKind::BOTH {
        if let Some(secret) = broker_secrets.remove(kind)
            && let Some(object) = secrets.iter().find(|object| contains(object, &secret))
        {
            credentials.insert(kind, secret);
            first_name.get_or_insert(&object.metadata.name);
        }
    }

    for object in &secrets {
        let name = &object.metadata.name;
        for kind in SecretKind::BOTH {
            if credentials.get(kind).is_none()
                && let Some(secret) = secret_in(object, kind, key_of_variable(template, name, kind))
            {
                credentials.insert(kind, secret);
                first_name.get_or_insert(name);
            }
        }
    }

    Ok(first_name.map(|name| (name.clone(), credentials)))
}

fn contains(object: &SecretObject, secret: &Secret) -> bool {
    object
        .data
        .keys()
        .filter_map(|key| object.decode(key))
        .any(|value| value.reveal().contains(secret.reveal()))
}

fn secret_in(
    object: &SecretObject,
    kind: SecretKind,
    preferred_key: Option<&str>,
) -> Option<Secret> {
    let usual_keys = secret::KEYS.iter().filter(|(_, other)| *other == kind).map(|(key, _)| *key);
    let mut keys = preferred_key.into_iter().chain(usual_keys);
    keys.find_map(|key| object.decode(key))
}

/// The key in this Secret that feeds a variable with `PASS` or `COOKIE` in its name.
fn key_of_variable<'a>(template: &'a PodSpec, secret: &str, kind: SecretKind) -> Option<&'a str> {
    let word = if kind == SecretKind::Password { "PASS" } else { "COOKIE" };

    let variables = template.containers.iter().flat_map(Container::secret_variables);
    variables
        .filter(|variable| variable.secret == secret && variable.name.contains(word))
        .find_map(|variable| variable.key)
}

/// Fetches the Erlang cookie and password from the chart's Secret, or from whichever Secrets the
/// pods use instead. Skips `own_secret`, which is mqctl's.
///
/// # Errors
/// The cluster is unreachable, or the user isn't allowed to read the Secrets.
pub(crate) fn find_chart_secret(
    tools: &Tools,
    target: &Target,
    own_secret: &str,
    template: &PodSpec,
) -> Result<Option<Candidate>> {
    let mut names = vec![target.stateful_set.as_str()];
    names.extend(template.secret_names().into_iter().filter(|name| *name != target.stateful_set));
    names.retain(|name| *name != own_secret);

    let found = tools.read(&kubectl::get_secrets(target, names)).require()?;

    let credentials = find_credentials(template, &target.container, &found)?;
    Ok(credentials.map(|(name, secrets)| Candidate { holder: Holder::Chart(name), secrets }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kube::objects::parse;

    fn variable(name: &str, key: &str) -> Value {
        json!({"name": name, "valueFrom": {"secretKeyRef": {"name": "mq", "key": key}}})
    }

    fn template() -> PodSpec {
        let template = json!({
            "containers": [{
                "name": "rabbitmq",
                "env": [
                    variable("RABBITMQ_PASSWORD", "word"),
                    variable("RABBITMQ_ERL_COOKIE", "rabbitmq-erlang-cookie"),
                ],
            }],
            "initContainers": [{"envFrom": [{"secretRef": {"name": "more"}}]}],
            "volumes": [
                {"name": "a", "secret": {"secretName": "mq-config"}},
                {"name": "b", "projected": {"sources": [{"secret": {"name": "mq-tls"}}]}},
                {"name": "d", "rbd": {"secretRef": {"name": "ceph"}}},
                {"name": "c", "configMap": {"name": "no-secret"}},
            ],
        });
        parse(&template).unwrap()
    }

    /// The name, password and cookie found in a Secret `mq` with this data.
    fn find_in(template: &PodSpec, data: &Value) -> Option<[String; 3]> {
        let secret = json!({"metadata": {"name": "mq"}, "data": data});
        let (name, credentials) = find_credentials(template, "rabbitmq", &[secret]).unwrap()?;

        let password = credentials.get(SecretKind::Password).unwrap().reveal().to_owned();
        let cookie = credentials.get(SecretKind::ErlangCookie).unwrap().reveal().to_owned();
        Some([name, password, cookie])
    }

    #[test]
    fn finds_all_references_to_a_secret() {
        assert_eq!(
            Vec::from_iter(template().secret_names()),
            ["ceph", "more", "mq", "mq-config", "mq-tls"]
        );
    }

    #[test]
    fn lists_required_secret_keys() {
        assert_eq!(template().required_keys("mq").unwrap(), ["word", "rabbitmq-erlang-cookie"]);
        assert_eq!(template().required_keys("more").unwrap(), [""; 0], "the whole Secret");

        let volume = json!({"secret": {"secretName": "a", "items": [{"key": "k", "path": "p"}]}});
        let pod: PodSpec = parse(&json!({"volumes": [volume]})).unwrap();
        assert_eq!(pod.required_keys("a").unwrap(), ["k"]);

        let optional = json!({"secretKeyRef": {"name": "a", "key": "k", "optional": true}});
        let container = json!({"env": [{"valueFrom": optional}]});
        let pod: PodSpec = parse(&json!({"containers": [container]})).unwrap();
        assert_eq!(pod.required_keys("a"), None);
    }

    #[test]
    fn finds_cookie_and_password_by_variable_or_usual_key() {
        let by_variable = json!({
            "word": "cA==",
            "rabbitmq-password": "b3RoZXI=",
            "rabbitmq-erlang-cookie": "Yw==",
        });
        assert_eq!(find_in(&template(), &by_variable).unwrap(), ["mq", "p", "c"]);

        let by_usual_key = json!({"password": "cA==", "erlang-cookie": "Yw=="});
        assert_eq!(find_in(&PodSpec::default(), &by_usual_key).unwrap(), ["mq", "p", "c"]);

        assert_eq!(find_in(&template(), &json!({"tls.key": "Yw=="})), None);
    }
}
