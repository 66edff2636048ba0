//! Finds an installation's initial user, password and Erlang cookie.

use serde_json::Value;

use super::Installation;
use crate::chart::{self, ChartRef};
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::{self, SecretObject};
use crate::profile::Profile;
use crate::profile::draft::{InitField, SecretLink};
use crate::system::secret::{Secret, SecretStore};
use crate::text::printable::one_line;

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

    let rendered = &installation.objects;
    let mut links = Vec::new();

    // A takeover can do without a link, because it also gets the credentials from the pods.
    for link in named_secrets(installation, &bare.chart, rendered).into_iter().flatten() {
        // A Secret from the chart doesn't exist before an install, so it can't be a source.
        if let Some(object) = find_secret(rendered, &link.name) {
            if let Some(secret) = read_key(object, &link.key) {
                secrets.insert(link.kind, secret);
            }
        } else if link.name != bare.names().secret {
            links.push(link);
        }
    }
    FoundCredentials { secrets, links }
}

/// Refuses a command that keeps a credential in a Secret that the install couldn't read.
pub(crate) fn require_readable(
    installation: &Installation,
    chart: &ChartRef,
) -> Result<(), Failure> {
    let rendered = &installation.objects;
    for link in named_secrets(installation, chart, rendered) {
        let SecretLink { kind, name, .. } = link?;
        let Some(creator) = rendered.iter().find(|it| creates_secret(it, &name)) else { continue };

        let creator = one_line(objects::kind(creator));
        let message = format!(
            "mqctl needs the {kind} before it runs Helm, but Secret `{}` comes from the \
             release's own {creator}",
            one_line(&name)
        );
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message)
            .hint(format!("move the {creator} out of the values, and apply it with kubectl first"))
            .hint("or run your Helm command once, and take over the release with --from-release"));
    }
    Ok(())
}

/// The Secrets that the values name for the credentials, with an error for each unclear template.
fn named_secrets(
    installation: &Installation,
    chart: &ChartRef,
    rendered: &[Value],
) -> Vec<Result<SecretLink, Failure>> {
    let mut links = Vec::new();
    for row in chart.existing_secrets() {
        let Some(name) = installation.text_at(row.name) else { continue };
        let key = installation.text_at(row.key).or_else(|| row.default_key.map(str::to_owned));
        let Some(key) = key else { continue };
        if around_template(&key).is_some() {
            links.push(Err(unclear_template(installation, row.key)));
            continue;
        }

        links.push(match expand_name(installation, rendered, &name, &key) {
            Some(name) => Ok(SecretLink { kind: row.kind, name, key }),
            None => Err(unclear_template(installation, row.name)),
        });
    }
    links
}

/// Bitnami's chart accepts a name such as `{{ .Release.Name }}-auth`. The result must be one of the
/// pods' Secrets, so it's known if only one of them fits.
fn expand_name(
    installation: &Installation,
    rendered: &[Value],
    name: &str,
    key: &str,
) -> Option<String> {
    let Some((prefix, suffix)) = around_template(name) else { return Some(name.to_owned()) };

    let mut candidates = installation.rendered.spec.template.spec.secret_names();
    candidates.retain(|name| name.starts_with(prefix) && name.ends_with(suffix));
    candidates
        .retain(|name| find_secret(rendered, name).is_none_or(|it| read_key(it, key).is_some()));

    // Other charts pass the template on as it is.
    match Vec::from_iter(candidates)[..] {
        [only] if only != name => Some(only.to_owned()),
        _ => None,
    }
}

/// The text before the first template action and after the last one, if there are any.
fn around_template(text: &str) -> Option<(&str, &str)> {
    let (prefix, rest) = text.trim().split_once("{{")?;
    let (_, suffix) = rest.rsplit_once("}}")?;
    Some((prefix, suffix))
}

fn unclear_template(installation: &Installation, path: &[&str]) -> Failure {
    let key = path.join(".");
    let input = installation.given.describe(&key).unwrap_or_else(|| format!("`{key}`"));
    let message = format!("{input} is a template, and mqctl can't tell what it expands to");
    Failure::before_changes(ErrorKind::InvalidProfile, message)
        .hint(format!("add --set-string {key}=NAME with the actual name"))
}

/// Whether an operator turns this object into the named Secret. Merely mentioning the name isn't
/// enough, since Jobs and monitors often read the password.
fn creates_secret(object: &Value, name: &str) -> bool {
    let target: &[&str] = match objects::kind(object) {
        "ExternalSecret" => &["spec", "target", "name"],
        "VaultStaticSecret" => &["spec", "destination", "name"],
        "SealedSecret" | "OnePasswordItem" => &["metadata", "name"],
        _ => return false,
    };
    chart::find(object, target).and_then(Value::as_str).unwrap_or(objects::name(object)) == name
}

fn find_secret<'a>(rendered: &'a [Value], name: &str) -> Option<&'a Value> {
    rendered.iter().find(|it| objects::kind(it) == "Secret" && objects::name(it) == name)
}

fn read_key(secret: &Value, key: &str) -> Option<Secret> {
    let secret: SecretObject = objects::read(secret).ok()?;
    match secret.string_data.get(key).and_then(Value::as_str) {
        Some(text) => Secret::new(text),
        None => secret.decode(key),
    }
}

/// The initial user according to the values, falling back to the chart's default user. `None` if
/// the name is in a Secret.
pub(crate) fn first_user(installation: &Installation, chart: &ChartRef) -> Option<String> {
    let own = chart.own_values();
    if let Some((path, _)) = own.iter().find(|(_, field)| *field == InitField::Username.path()) {
        return installation.text_at(path);
    }

    let (path, default_user) = chart.other_user()?;
    if let Some(user) = installation.text_at(path) {
        return Some(user);
    }

    let is_in_secret = own.iter().any(|(path, _)| {
        path.ends_with(&["user", "secretKey"]) && installation.text_at(path).is_some()
    });
    if is_in_secret { None } else { Some(default_user.to_owned()) }
}
