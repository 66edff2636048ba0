//! Finds a broker's default user and Erlang cookie from its pod template.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde_json::Value;

use crate::context::Context;
use crate::kube::objects::Kind;
use crate::kube::objects::container::{Container, SecretSource};
use crate::kube::objects::pod::{PodSpec, Volume};
use crate::kube::read::Query;
use crate::kube::target::Target;
use crate::kube::{kubectl, objects};
use crate::profile::Profile;
use crate::profile::discovered::ConfText;
use crate::rabbitmq::users::GUEST;
use crate::system::conf::{self, ConfSetting};
use crate::system::dns_names::is_dns_name;
use crate::system::secret::{self, Secret, SecretKind, SecretStore};

// In order: the official image's variable, Bitnami's variable, and the rabbitmq.conf key.
const USERNAME: [&str; 3] = ["RABBITMQ_DEFAULT_USER", "RABBITMQ_USERNAME", "default_user"];
const PASSWORD: [&str; 3] = ["RABBITMQ_DEFAULT_PASS", "RABBITMQ_PASSWORD", "default_pass"];
const COOKIE: [&str; 3] = ["RABBITMQ_ERLANG_COOKIE", "RABBITMQ_ERL_COOKIE", "ERLANG_COOKIE"];

/// The credentials a broker gets on first boot. The password on its volume may have changed since.
pub(crate) struct Login {
    /// `None` if the pods may get it from somewhere that mqctl can't see.
    pub(crate) username: Option<String>,
    /// Omits anything the user isn't allowed to read.
    pub(crate) secrets: SecretStore,
}

/// Reads mqctl's Secret, and the Secrets and ConfigMaps that the pod uses.
pub(crate) fn query(target: &Target, pod: &PodSpec, own_secret: &str) -> Query {
    let mut names = BTreeSet::from([Kind::Secret.named(own_secret).to_string()]);
    for (kind, source) in references(pod) {
        names.insert(format!("{}/{}", kind.to_lowercase(), source.name()));
    }
    kubectl::get(target, &Vec::from_iter(names))
}

/// Fetches the secrets of a release that mqctl doesn't manage.
pub(crate) fn fetch_secrets(context: &Context, profile: &Profile) -> Result<SecretStore> {
    let Some(discovered) = profile.unmanaged() else { return Ok(SecretStore::default()) };

    let get = query(&context.target(profile)?, &discovered.pod, &profile.names().secret);
    let sources = context.tools.read(&get).visible();
    Ok(read(&discovered.pod, &discovered.names.container, &sources).secrets)
}

/// `objects` is the response to [`query`]. Sidecars are ignored, because they have their own users.
pub(crate) fn read(pod: &PodSpec, container: &str, objects: &[Value]) -> Login {
    let mut settings = settings_in_files(pod, objects);
    for container in pod.init_containers.iter().chain(pod.container(container)) {
        settings.extend(variables(pod, container, objects));
    }

    // A chart script may read the credentials from a mounted Secret.
    let mut keys = BTreeMap::new();
    for (kind, source) in references(pod).into_iter().filter(|(kind, _)| *kind == "Secret") {
        keys.extend(content(objects, kind, source));
    }

    let username = USERNAME.iter().find_map(|name| settings.remove(*name));
    let mut username = username.or_else(|| keys.remove("username"));
    let mut secrets = SecretStore::default();
    for (kind, names) in [(SecretKind::Password, PASSWORD), (SecretKind::ErlangCookie, COOKIE)] {
        let mut usual_keys = secret::KEYS.iter().filter(|(_, other)| *other == kind);
        let setting = names.iter().find_map(|name| settings.remove(*name));
        if let Some(secret) = setting.or_else(|| usual_keys.find_map(|(key, _)| keys.remove(*key)))
        {
            secrets.insert(kind, secret);
        }
    }

    let has_read_all =
        references(pod).iter().all(|(kind, source)| find(objects, kind, source).is_some());
    if has_read_all
        && secrets.get(SecretKind::Password).is_none()
        && username.is_none()
        && let Some(password) = Secret::new(GUEST)
    {
        secrets.insert(SecretKind::Password, password);
        username = Secret::new(GUEST);
    }
    Login { username: username.map(|name| name.reveal().to_owned()), secrets }
}

/// Resolves a container's environment. `NAME_FILE` sets `NAME` to the contents of that file.
pub(crate) fn variables(
    pod: &PodSpec,
    container: &Container,
    objects: &[Value],
) -> BTreeMap<String, Secret> {
    let mut variables = BTreeMap::new();
    for from in &container.env_from {
        for (kind, source) in either(from.secret_ref.as_ref(), from.config_map_ref.as_ref()) {
            let entries = content(objects, kind, source).into_iter();
            variables.extend(entries.map(|(key, value)| (format!("{}{key}", from.prefix), value)));
        }
    }

    for variable in &container.env {
        let from = &variable.value_from;
        let (name, value) = match (variable.name.strip_suffix("_FILE"), variable.value()) {
            (Some(name), Some(path)) => (name, mounted_file(pod, container, path, objects)),
            (None, Some(text)) => {
                let other = text.strip_prefix("$(").and_then(|rest| rest.strip_suffix(')'));
                let expanded = other.and_then(|other| variables.get(other)).map(Secret::reveal);
                (variable.name.as_str(), Secret::new(expanded.unwrap_or(text)))
            }
            (_, None) => {
                let value = either(from.secret_key_ref.as_ref(), from.config_map_key_ref.as_ref())
                    .find_map(|(kind, source)| content(objects, kind, source).remove(&source.key));
                (variable.name.as_str(), value)
            }
        };
        variables.extend(value.map(|value| (name.to_owned(), value)));
    }
    variables
}

fn mounted_file(
    pod: &PodSpec,
    container: &Container,
    path: &str,
    objects: &[Value],
) -> Option<Secret> {
    let mount = container.mount_of(path)?;
    let file = mount.sub_path.as_deref().or(path.get(mount.path().len() + 1..))?;

    volume_references(pod.volume(mount)?).find_map(|(kind, source)| {
        let renamed = source.items.iter().find(|item| item.path == file);
        content(objects, kind, source).remove(renamed.map_or(file, |item| &item.key))
    })
}

/// The `KEY = VALUE` settings in all `.conf` files.
pub(crate) fn settings_in_files(pod: &PodSpec, objects: &[Value]) -> BTreeMap<String, Secret> {
    let files = pod
        .volumes
        .iter()
        .flat_map(volume_references)
        .flat_map(|(kind, source)| content(objects, kind, source))
        .filter(|(name, _)| name.rsplit('.').next() == Some("conf"));

    let mut settings = BTreeMap::new();
    for (_, text) in files {
        for ConfSetting { key, value, .. } in conf::settings(text.reveal()) {
            if !value.contains("$(")
                && let Some(value) = Secret::new(value.trim_matches('\''))
            {
                settings.insert(key.to_owned(), value);
            }
        }
    }
    settings
}

/// Finds RabbitMQ's configuration files, rabbitmq.conf first. An init container may copy that one
/// into place, but any other must be mounted in the broker's `conf.d`.
pub(crate) fn configuration(pod: &PodSpec, broker: &Container, objects: &[Value]) -> Vec<ConfText> {
    let mut texts = Vec::new();
    for volume in &pod.volumes {
        let is_in_conf_d = |file: &str| {
            broker.volume_mounts.iter().any(|mount| {
                let has_file = mount.sub_path.as_deref().is_none_or(|path| path == file);
                mount.name == volume.name && mount.path().contains("/conf.d") && has_file
            })
        };

        for (kind, source) in volume_references(volume) {
            for (key, text) in content(objects, kind, source) {
                let renamed = source.items.iter().find(|item| item.key == key);
                let file = renamed.map_or(&key, |item| &item.path);
                let is_conf = file.rsplit('.').next() == Some("conf");
                if file == "rabbitmq.conf" || (is_conf && is_in_conf_d(file)) {
                    let object = format!("{}/{}", kind.to_lowercase(), source.name());
                    texts.push(ConfText::new(&object, &["data", &key], text.reveal()));
                }
            }
        }
    }
    texts.sort_by_key(|text| text.path[1] != "rabbitmq.conf");
    texts
}

/// An object's kind and the pod's reference to it.
type Reference<'a> = (&'static str, &'a SecretSource);

fn references(pod: &PodSpec) -> Vec<Reference<'_>> {
    let mut references: Vec<_> = pod.volumes.iter().flat_map(volume_references).collect();
    for container in pod.all_containers() {
        for from in &container.env_from {
            references.extend(either(from.secret_ref.as_ref(), from.config_map_ref.as_ref()));
        }
        for from in container.env.iter().map(|variable| &variable.value_from) {
            references
                .extend(either(from.secret_key_ref.as_ref(), from.config_map_key_ref.as_ref()));
        }
    }
    references.retain(|(_, source)| is_dns_name(source.name()));
    references
}

fn volume_references(volume: &Volume) -> impl Iterator<Item = Reference<'_>> {
    volume.sources().flat_map(|source| either(source.secret.as_ref(), source.config_map.as_ref()))
}

fn either<'a>(
    secret: Option<&'a SecretSource>,
    config_map: Option<&'a SecretSource>,
) -> impl Iterator<Item = Reference<'a>> {
    let sources = [("Secret", secret), ("ConfigMap", config_map)];
    sources.into_iter().filter_map(|(kind, source)| Some((kind, source?)))
}

fn find<'a>(objects: &'a [Value], kind: &str, source: &SecretSource) -> Option<&'a Value> {
    objects.iter().find(|it| objects::kind(it) == kind && objects::name(it) == source.name())
}

/// The text entries of a Secret or ConfigMap.
fn content(objects: &[Value], kind: &str, source: &SecretSource) -> BTreeMap<String, Secret> {
    let decode = if kind == "Secret" { Secret::from_base64 } else { Secret::new };
    let data = find(objects, kind, source).and_then(|object| object["data"].as_object());
    let entries = data.into_iter().flatten();
    entries.filter_map(|(key, value)| Some((key.clone(), decode(value.as_str()?)?))).collect()
}
