//! Finds an installation's initial user, password and Erlang cookie.

use serde_json::Value;

use super::Installation;
use crate::kube::objects::{self, SecretObject};
use crate::profile::Profile;
use crate::profile::draft::{InitField, SecretLink};
use crate::system::secret::{Secret, SecretStore};
use crate::system::yaml;

pub(super) struct FoundCredentials {
    /// The ones that the values spell out.
    pub(super) secrets: SecretStore,
    /// The ones in the user's own Secrets, which take precedence in every chart.
    pub(super) links: Vec<SecretLink>,
}

/// `bare` is the profile without values.
pub(super) fn find(installation: &Installation, bare: &Profile) -> FoundCredentials {
    let mut secrets = SecretStore::default();
    for (path, kind) in bare.chart.credential_values() {
        if let Some(secret) = installation.text_at(path).as_deref().and_then(Secret::new) {
            secrets.insert(kind, secret);
        }
    }

    let rendered = yaml::parse_documents(&installation.manifest);
    let mut links = Vec::new();
    for row in bare.chart.existing_secrets() {
        let kind = row.kind;
        let Some(name) = installation.text_at(row.name) else { continue };
        let key = installation.text_at(row.key).or_else(|| row.default_key.map(str::to_owned));
        let Some(key) = key else { continue };

        // A Secret from the chart doesn't exist before an install, so it can't be a source.
        let is_named = |it: &&Value| objects::kind(it) == "Secret" && objects::name(it) == name;
        if let Some(object) = rendered.iter().find(is_named) {
            if let Some(secret) = read_key(object, &key) {
                secrets.insert(kind, secret);
            }
        } else if name != bare.names().secret {
            links.push(SecretLink { kind, name, key });
        }
    }
    FoundCredentials { secrets, links }
}

fn read_key(secret: &Value, key: &str) -> Option<Secret> {
    match secret["stringData"][key].as_str() {
        Some(text) => Secret::new(text),
        None => objects::read::<SecretObject>(secret).ok()?.decode(key),
    }
}

/// The initial user according to the values, falling back to the chart's default user. `None` if
/// the name is in a Secret.
pub(super) fn first_user(installation: &Installation, bare: &Profile) -> Option<String> {
    let own = bare.chart.own_values();
    if let Some((path, _)) = own.iter().find(|(_, field)| *field == InitField::Username.path()) {
        return installation.text_at(path);
    }

    let (path, default_user) = bare.chart.other_user()?;
    if let Some(user) = installation.text_at(path) {
        return Some(user);
    }

    let is_in_secret = own.iter().any(|(path, _)| {
        path.ends_with(&["user", "secretKey"]) && installation.text_at(path).is_some()
    });
    if is_in_secret { None } else { Some(default_user.to_owned()) }
}
