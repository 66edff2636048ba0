//! What a broker was told to set up, and what it has: listeners, users and plugins.

use serde::Deserialize;

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Listeners {
    pub open: Vec<Listener>,
    /// The value of `management.path_prefix`, or an empty string.
    pub path_prefix: String,
    /// The value of `ssl_options.cacertfile`.
    pub authority_file: Option<String>,
    /// The AMQP listeners expect every connection to begin with a PROXY protocol header.
    pub requires_proxy_protocol: bool,
    /// Where the broker sends stream clients after their first connection, if the plugin has a port
    /// without TLS.
    pub stream_redirect: Option<StreamRedirect>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct StreamRedirect {
    pub host: String,
    pub port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Listener {
    pub port: u16,
    /// RabbitMQ's name for it, such as `amqp/ssl` or `http/prometheus`.
    pub protocol: Option<String>,
}

/// The users of a broker that has no other authentication backend.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Accounts {
    pub count: usize,
    pub declared: DeclaredUser,
    pub nobody_has_permissions: bool,
    /// The default virtual host if it exists, and otherwise the first one.
    pub vhost: Option<String>,
    /// The broker imports definitions when it boots.
    pub imports_definitions: bool,
}

/// Everything of each kind that a broker has. A list is `None` unless it's known to be complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Names {
    pub users: Option<Vec<String>>,
    pub vhosts: Option<Vec<String>>,
    pub exchange_types: Option<Vec<String>>,
    /// Includes those that aren't enabled.
    pub plugins: Option<Vec<String>>,
}

/// The user that the profile, the pod's environment or `default_user` names.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeclaredUser {
    pub name: String,
    pub exists: bool,
    pub has_permissions: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeclaredPlugins {
    /// The content of `enabled_plugins`.
    pub in_file: Vec<String>,
    pub in_environment: Vec<String>,
}
