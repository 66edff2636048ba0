//! `mqctl connect NAME`

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;
use zeroize::Zeroizing;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::credentials::{self, for_clients, require_terminal};
use crate::live::observe::permissions::CONNECT_PERMISSIONS;
use crate::live::observe::{StateQuery, require_permissions_in};
use crate::live::refusals::require_ready_pod;
use crate::live::state::ClusterState;
use crate::live::{Live, discovery};
use crate::profile::exposure::ExposedPort;
use crate::profile::{Profile, Release};
use crate::rabbitmq::users::ApplicationUser;
use crate::system::clock::interruptible_sleep;
use crate::system::process;
use crate::system::secret::{Secret, SecretKind};
use crate::text::mqctl;
use crate::ui::{output, spinner};
use endpoint::{ClientLogin, Endpoint, url_variable};
use forward::Forwarder;

mod authority;
mod browser;
mod endpoint;
mod forward;

/// Connect local clients, or open the management UI
///
/// Forwards a port on 127.0.0.1 for each protocol, prints the URLs, and runs until you press
/// Ctrl-C. The ports survive pod restarts. If a protocol's usual port is taken, mqctl picks
/// another.
///
/// To run a client, put its command after `--`. It gets the URLs, including the password, in
/// `AMQP_URL`, `MQTT_URL`, `MANAGEMENT_URL` and so on, and mqctl passes on its exit code. With TLS,
/// `RABBITMQ_CA_FILE` points to the CA certificate.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl connect prodmq --reveal               print URLs with the password
  mqctl connect prodmq --ui                   open the management UI
  mqctl connect prodmq -- ./client            run a client")]
pub struct ConnectArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Log in as this user from `users` instead of the administrator
    #[arg(long, value_name = "USER")]
    pub user: Option<String>,
    /// Include the password in the URLs, if stdout is a terminal
    #[arg(long)]
    pub reveal: bool,
    /// Print the password even if stdout is not a terminal
    #[arg(long, requires = "reveal", conflicts_with = "command")]
    pub force: bool,
    /// Open the management UI and copy the password to the clipboard
    #[arg(long)]
    pub ui: bool,
    /// Run this command with the URLs in its environment
    #[arg(
        last = true,
        value_name = "COMMAND",
        conflicts_with_all = ["reveal", "ui"]
    )]
    pub command: Vec<String>,
}

pub(crate) fn run(args: &ConnectArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    if args.reveal && !args.force {
        require_terminal()?;
    }

    context.require_tools_for(&release.target)?;
    let state = Live::observe(&context.tools, &StateQuery::new(&release, &CONNECT_PERMISSIONS))?;
    let release = state.release().clone();
    require_permissions_in(&CONNECT_PERMISSIONS, &state, &release.target)?;
    let pod = require_ready_pod(&release.profile, &state)?;
    let endpoints = endpoint::open_all(&release, state.client_ports(), pod)?;

    let administrator = &release.profile.credentials.username;
    let user = match &args.user {
        Some(name) if name != administrator => {
            Some(for_clients::find_user(&release, &state, name)?)
        }
        _ => None,
    };
    let has_tls = endpoints.iter().any(|endpoint| endpoint.protocol.is_encrypted());
    let ca_file = if has_tls { authority::save(context, &release, pod)? } else { None };
    let ca_file = ca_file.as_deref();

    let needs_password = args.reveal || args.ui || !args.command.is_empty();
    let password = match &user {
        _ if !needs_password => None,
        Some(user) => Some(for_clients::fetch_password(context, &release, user)?),
        None => Some(find_password(context, &release.profile, state.into_state())?),
    };
    let login = ClientLogin {
        username: args.user.as_ref().unwrap_or(administrator),
        password: password.as_ref(),
        vhost: user.as_ref().map(ApplicationUser::vhost),
    };
    let management = if args.ui { Some(browser::management_endpoint(&endpoints)?) } else { None };

    if args.command.is_empty() || context.globals.dry_run {
        let shown = if args.reveal { login } else { login.without_password() };
        if context.json() {
            output::print_json(document(&release, &endpoints, shown, ca_file));
        } else {
            output::print_verbatim(&list_urls(&release, &endpoints, shown, ca_file));
        }
    }
    if context.globals.dry_run {
        return Ok(ExitCode::Success);
    }

    while_forwarding(context, &release, &endpoints, || {
        if let Some((program, arguments)) = args.command.split_first() {
            // An inherited URL would point the client at another cluster.
            process::remove_from_env(ExposedPort::ALL.map(url_variable).to_vec());
            return context.tools.local.run_attached(
                program,
                arguments,
                &variables(&endpoints, login, ca_file),
            );
        }

        if let Some(management) = management {
            browser::open(context, &release.profile, management, login);
        } else if !args.reveal {
            output::print_hint(
                "add --reveal to include the password, or --ui to open the management UI",
            );
        }

        output::print_status("Forwarding until you press Ctrl-C");
        while !context.interrupted() {
            interruptible_sleep(Duration::from_secs(1), &|| context.interrupted());
        }
        Ok(ExitCode::Success)
    })
}

/// Forwards all endpoints while `work` runs, and waits for every kubectl process to exit before
/// returning.
fn while_forwarding<T>(
    context: &Context,
    release: &Release,
    endpoints: &[Endpoint],
    work: impl FnOnce() -> T,
) -> T {
    // The spinner would overwrite the output of the user's command.
    spinner::set_enabled(false);

    let shutdown = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for endpoint in endpoints {
            let forwarder = Forwarder { context, release, endpoint, shutdown: &shutdown };
            scope.spawn(move || forwarder.serve());
        }
        let result = work();
        shutdown.store(true, Ordering::SeqCst);
        result
    })
}

/// Prefers the Secret in the cluster, because the profile may have a new password that the brokers
/// do not know yet.
fn find_password(context: &Context, profile: &Profile, state: ClusterState) -> Result<Secret> {
    if let Some(password) = state.secret.unwrap_or_default().remove(SecretKind::Password) {
        return Ok(password);
    }

    credentials::local(context, profile)?.secrets.remove(SecretKind::Password).ok_or_else(|| {
        if profile.unmanaged().is_some() {
            let message = "could not find a password in the pods' environment or in any of their \
                 Secrets you can read";
            let hint =
                mqctl!["connect", profile.name].comment("forwards the ports without a login");
            return Failure::new(ErrorKind::Mismatch, message).hint(hint).into();
        }
        Failure::new(
            ErrorKind::Mismatch,
            "could not find the password in the profile or in mqctl's Secret",
        )
        .hint(mqctl!["credentials", "adopt", profile.name])
        .into()
    })
}

/// Returns the environment variables for the command.
fn variables(
    endpoints: &[Endpoint],
    login: ClientLogin<'_>,
    ca_file: Option<&Path>,
) -> Vec<(String, Zeroizing<String>)> {
    let mut variables: Vec<_> = endpoints
        .iter()
        .map(|endpoint| (url_variable(endpoint.protocol), endpoint.url(login)))
        .collect();

    // Most clients read only `AMQP_URL`.
    let find = |protocol| endpoints.iter().find(|endpoint| endpoint.protocol == protocol);
    if let (None, Some(amqps)) = (find(ExposedPort::AMQP), find(ExposedPort::AMQPS)) {
        variables.push(("AMQP_URL".to_owned(), amqps.url(login)));
    }

    let password = login.password.map_or("", Secret::reveal);
    for (name, value) in [("RABBITMQ_USERNAME", login.username), ("RABBITMQ_PASSWORD", password)] {
        variables.push((name.to_owned(), Zeroizing::new(value.to_owned())));
    }
    if let Some(vhost) = login.vhost {
        variables.push(("RABBITMQ_VHOST".to_owned(), vhost.to_owned().into()));
    }
    if let Some(file) = ca_file {
        variables.push(("RABBITMQ_CA_FILE".to_owned(), file.display().to_string().into()));
    }
    variables
}

/// Doesn't use a `Page`, because a URL with a password must be printed verbatim.
fn list_urls(
    release: &Release,
    endpoints: &[Endpoint],
    login: ClientLogin<'_>,
    ca_file: Option<&Path>,
) -> String {
    let mut lines = vec![release.target.headline(), String::new()];
    for endpoint in endpoints {
        lines.push(format!("{:<14} {}", endpoint.protocol.name(), *endpoint.url(login)));
    }
    if let Some(file) = ca_file {
        lines.push(format!("{:<14} {}", "ca.crt", file.display()));
    }
    lines.push(String::new());
    lines.join("\n")
}

/// The result of `connect`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Connection", rename_all = "camelCase")]
pub(crate) struct ConnectionDocument<'a> {
    target: &'a Target,
    username: &'a str,
    /// The forwarded ports, by protocol.
    endpoints: BTreeMap<&'static str, ForwardedPort>,
    /// Only with `--reveal`.
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<&'a str>,
    /// Only with `--user`.
    #[serde(skip_serializing_if = "Option::is_none")]
    vhost: Option<&'a str>,
    /// The path to the CA certificate, if the brokers use TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    ca_file: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct ForwardedPort {
    port: u16,
    url: String,
    /// The environment variable in which `connect -- COMMAND` passes the URL.
    variable: String,
}

fn document<'a>(
    release: &'a Release,
    endpoints: &[Endpoint],
    login: ClientLogin<'a>,
    ca_file: Option<&Path>,
) -> ConnectionDocument<'a> {
    let endpoints = endpoints.iter().map(|endpoint| {
        let port = ForwardedPort {
            port: endpoint.local.number,
            url: endpoint.url(login).to_string(),
            variable: url_variable(endpoint.protocol),
        };
        (endpoint.protocol.name(), port)
    });

    ConnectionDocument {
        target: &release.target,
        username: login.username,
        endpoints: endpoints.collect(),
        password: login.password.map(Secret::reveal),
        vhost: login.vhost,
        ca_file: ca_file.map(|file| file.display().to_string()),
    }
}
