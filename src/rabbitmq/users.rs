//! Reads, creates, changes and deletes the users of applications.
//!
//! A tag marks each user that mqctl has created. The broker stores user and tag in one write, so no
//! interruption can separate them, and the mark stays on the volumes when the release is deleted.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

use super::broker::{Call, Function};
use super::connections::Connections;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::system::process::{StdinPart, StdinSource};
use crate::system::secret::Secret;
use crate::system::units::{is_dns_label, is_dns_name};
use crate::text::{Text, printable, text};

/// Each new virtual host starts its message stores on every broker.
const CHANGE_LIMIT: Duration = Duration::from_secs(300);

/// Returns the tag of the users of this release. It names the release, because an import of
/// definitions copies tags to other releases, whose profiles do not list these users.
pub(crate) fn owner_tag(target: &Target) -> String {
    format!("mqctl:{}/{}", target.namespace, target.release)
}

/// An entry of `users` in a profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ApplicationUser {
    pub name: String,
    #[serde(skip)]
    pub password: PasswordSource,
    #[serde(skip)]
    pub binding: Option<Binding>,
    pub tags: Vec<String>,
    pub permissions: Vec<VhostPermission>,
}

impl ApplicationUser {
    pub(crate) fn is_generated(&self) -> bool {
        self.password == PasswordSource::Generated
    }

    /// The name of the Secret from which the profile takes the password.
    pub(crate) fn secret(&self) -> Option<&str> {
        match &self.password {
            PasswordSource::Secret { name, .. } => Some(name),
            PasswordSource::Generated => None,
        }
    }

    /// The virtual host in the URLs of this user.
    pub(crate) fn vhost(&self) -> &str {
        self.permissions.first().map_or("/", |permission| &permission.vhost)
    }
}

/// Finds the user that a command line names.
pub(crate) fn find<'a>(
    users: &'a [ApplicationUser],
    name: &str,
) -> Result<&'a ApplicationUser, Failure> {
    users.iter().find(|user| user.name == name).ok_or_else(|| {
        let names: Vec<&str> = users.iter().map(|user| user.name.as_str()).collect();
        let listed = if names.is_empty() { "no user".to_owned() } else { names.join(", ") };
        let name = printable::one_line(name);
        let message = format!("`{name}` is not in `users` of the profile, which lists {listed}");
        Failure::new(ErrorKind::Usage, message)
    })
}

#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
pub enum PasswordSource {
    #[strum(to_string = "generated password")]
    Generated,
    /// A key of a Secret in the namespace of the release.
    #[strum(to_string = "password from Secret {name}")]
    Secret { name: String, key: String },
}

/// The Secret from which an application reads its connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Binding {
    pub namespace: String,
    pub name: String,
}

impl Binding {
    /// Reads `NAMESPACE/NAME`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (namespace, name) = text.split_once('/')?;
        (is_dns_label(namespace) && is_dns_name(name))
            .then(|| Self { namespace: namespace.to_owned(), name: name.to_owned() })
    }
}

impl fmt::Display for Binding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The regular expressions for the queues and exchanges that a user may use. An empty one matches
/// no name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct VhostPermission {
    pub vhost: String,
    pub configure: String,
    pub write: String,
    pub read: String,
}

/// What a broker reports about the users that mqctl has sent.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct UserReport {
    pub(crate) existing: Vec<ExistingUser>,
    pub(crate) vhosts: Vec<String>,
    pub(crate) connections: Connections,
    pub(crate) problem: Option<UserProblem>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ExistingUser {
    pub(crate) name: String,
    pub(crate) tags: Vec<String>,
    pub(crate) permissions: Vec<VhostPermission>,
    /// Whether the broker accepts the password from the Secret.
    pub(crate) login: bool,
}

/// Why a broker cannot have a user as the profile describes it.
#[derive(Debug, Deserialize)]
pub(crate) struct UserProblem {
    user: String,
    kind: String,
    detail: String,
}

impl UserProblem {
    pub(crate) fn message(&self) -> String {
        let user = printable::one_line(&self.user);
        let detail = printable::one_line(&self.detail);

        match self.kind.as_str() {
            "foreign" => {
                format!("`users`: the brokers have a user `{user}` that mqctl did not create")
            }
            "pattern" => format!(
                "`users`: the permission `{detail}` of `{user}` is not a regular expression"
            ),
            "password" => {
                format!(
                    "`users`: the `credential_validator` of the brokers rejects the password \
                     of `{user}`"
                )
            }
            _ => format!("`users`: the broker could not write user `{user}`: {detail}"),
        }
    }

    pub(crate) fn hint(&self, target: &Target) -> Text {
        let pod = target.first_pod();
        match self.kind.as_str() {
            "foreign" => {
                // `set_user_tags` replaces all tags, so the command repeats the present ones.
                let adopt = target
                    .exec(&pod, &["rabbitmqctl", "set_user_tags", &self.user, &owner_tag(target)])
                    .args(self.detail.lines());
                text!["choose another name, or let mqctl change and delete this user: ", adopt]
            }
            "pattern" => "correct it in the profile; `.*` matches all names".into(),
            "password" => "store another password in its Secret".into(),
            _ => target.kubectl(&["logs", &pod, "--container", &target.container]).into(),
        }
    }
}

/// The passwords by user name. Plans and traces print only the name of this source.
#[derive(Debug)]
pub(crate) struct Passwords {
    pub(crate) target: Target,
    pub(crate) by_user: BTreeMap<String, Secret>,
}

impl fmt::Display for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("passwords of the users")
    }
}

impl StdinSource for Passwords {
    fn read(&self) -> anyhow::Result<Zeroizing<String>> {
        let revealed: BTreeMap<&String, &str> =
            self.by_user.iter().map(|(name, password)| (name, password.reveal())).collect();
        Ok(Zeroizing::new(serde_json::to_string(&revealed)?))
    }
}

/// Asks about these users, and changes nothing.
pub(crate) fn query(users: &[ApplicationUser], passwords: &Arc<Passwords>) -> Call<UserReport> {
    with_passwords(Function::ReadUsers.with(json!({"users": users})), passwords)
}

/// Creates or changes these users, and creates their virtual hosts with full access for
/// `administrator`. That worked unless the report has a problem.
pub(crate) fn write(
    users: &[ApplicationUser],
    passwords: &Arc<Passwords>,
    administrator: &str,
) -> Call<UserReport> {
    let owner = owner_tag(&passwords.target);
    let input = json!({"users": users, "owner": owner, "administrator": administrator});
    with_passwords(Function::WriteUsers.with(input), passwords).within(CHANGE_LIMIT)
}

fn with_passwords(call: Call<UserReport>, passwords: &Arc<Passwords>) -> Call<UserReport> {
    call.hiding("passwords", StdinPart::Source(passwords.clone()))
}

/// Deletes those of these users that still have the tag of the release.
pub(crate) fn delete(target: &Target, names: &[&str]) -> Call {
    let call = Function::DeleteUsers.with(json!({"names": names, "owner": owner_tag(target)}));
    call.within(CHANGE_LIMIT)
}
