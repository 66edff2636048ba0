//! Reads, creates, updates and deletes application users.
//!
//! mqctl tags each user that it creates. The broker stores the user and tag in one write, so an
//! interruption can't separate them, and the tag stays on the volumes when the release is deleted.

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
use crate::system::dns_names::{is_dns_label, is_dns_name};
use crate::system::process::{StdinPart, StdinSource};
use crate::system::secret::Secret;
use crate::text::{Text, printable, text};

/// The user that RabbitMQ creates if none is configured. Its password is the same.
pub(crate) const GUEST: &str = "guest";

/// Each new virtual host starts its message stores on every broker.
const CHANGE_LIMIT: Duration = Duration::from_secs(300);

/// Returns the tag for this release's users. It includes the release name, because importing
/// definitions copies tags to other releases whose profiles don't list these users.
pub(crate) fn owner_tag(target: &Target) -> String {
    format!("mqctl:{}/{}", target.namespace, target.release)
}

/// An entry in a profile's `users`.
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

    /// The name of the Secret that holds the password.
    pub(crate) fn secret(&self) -> Option<&str> {
        match &self.password {
            PasswordSource::Secret { name, .. } => Some(name),
            PasswordSource::Generated => None,
        }
    }

    /// The virtual host in this user's URLs.
    pub(crate) fn vhost(&self) -> &str {
        self.permissions.first().map_or("/", |permission| &permission.vhost)
    }
}

/// Finds a user specified on the command line.
pub(crate) fn find<'a>(
    users: &'a [ApplicationUser],
    name: &str,
) -> Result<&'a ApplicationUser, Failure> {
    users.iter().find(|user| user.name == name).ok_or_else(|| {
        let names: Vec<&str> = users.iter().map(|user| user.name.as_str()).collect();
        let listed = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        let name = printable::one_line(name);
        let message = format!("`{name}` is not in the profile's `users` (available: {listed})");
        Failure::new(ErrorKind::Usage, message)
    })
}

#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
pub enum PasswordSource {
    #[strum(to_string = "generated password")]
    Generated,
    /// A key in a Secret in the release namespace.
    #[strum(to_string = "password from Secret {name}")]
    Secret { name: String, key: String },
}

/// The Secret that an application reads its connection details from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Binding {
    pub namespace: String,
    pub name: String,
}

impl Binding {
    /// Parses `NAMESPACE/NAME`.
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

/// Regular expressions for the queues and exchanges that a user may access. An empty one matches
/// nothing.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct VhostPermission {
    pub vhost: String,
    pub configure: String,
    pub write: String,
    pub read: String,
}

/// What a broker reports about the users that mqctl sent.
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

/// Why a broker can't set up a user the way the profile describes it.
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
                format!("`users`: user `{user}` already exists, and mqctl did not create it")
            }
            "pattern" => format!(
                "`users`: permission `{detail}` for `{user}` is not a valid regular expression"
            ),
            "password" => {
                format!(
                    "`users`: the brokers' `credential_validator` rejected the password for \
                     `{user}`"
                )
            }
            _ => format!("`users`: the broker could not save user `{user}`: {detail}"),
        }
    }

    pub(crate) fn hint(&self, target: &Target) -> Text {
        let pod = target.first_pod();
        match self.kind.as_str() {
            "foreign" => {
                // `set_user_tags` replaces all tags, so the command repeats the current ones.
                let adopt = target
                    .exec(&pod, &["rabbitmqctl", "set_user_tags", &self.user, &owner_tag(target)])
                    .args(self.detail.lines());
                text![
                    "choose a different name, or allow mqctl to change and delete this user: ",
                    adopt
                ]
            }
            "pattern" => "fix it in the profile; use `.*` to match all names".into(),
            "password" => "store a different password in the user's Secret".into(),
            _ => target.kubectl(&["logs", &pod, "--container", &target.container]).into(),
        }
    }
}

/// Passwords by username. Plans and traces print only a placeholder.
#[derive(Debug)]
pub(crate) struct Passwords {
    pub(crate) target: Target,
    pub(crate) by_user: BTreeMap<String, Secret>,
}

impl fmt::Display for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("user passwords")
    }
}

impl StdinSource for Passwords {
    fn read(&self) -> anyhow::Result<Zeroizing<String>> {
        let revealed: BTreeMap<&String, &str> =
            self.by_user.iter().map(|(name, password)| (name, password.reveal())).collect();
        Ok(Zeroizing::new(serde_json::to_string(&revealed)?))
    }
}

/// Looks up these users without changing anything.
pub(crate) fn query(users: &[ApplicationUser], passwords: &Arc<Passwords>) -> Call<UserReport> {
    with_passwords(Function::ReadUsers.with(json!({"users": users})), passwords)
}

/// Creates or updates these users, and creates their virtual hosts with full access for
/// `administrator`. Failures are returned in the report's `problem`.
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

/// Deletes these users if they still have the release's tag.
pub(crate) fn delete(target: &Target, names: &[&str]) -> Call {
    let call = Function::DeleteUsers.with(json!({"names": names, "owner": owner_tag(target)}));
    call.within(CHANGE_LIMIT)
}
