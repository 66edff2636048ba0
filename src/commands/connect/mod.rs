//! `mqctl connect NAME`

mod browser;
mod endpoint;
mod forward;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use serde_json::json;
use zeroize::Zeroizing;

use super::credentials::show::require_terminal;
use crate::cli::Connect;
use crate::cluster::ClusterState;
use crate::cluster::observe::{StateQuery, fetch_state, require_permissions_in};
use crate::cluster::permissions::CONNECT_PERMISSIONS;
use crate::context::Context;
use crate::credentials;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::preconditions::require_ready_pod;
use crate::profile::exposure::ExposedPort;
use crate::profile::{Profile, Release};
use crate::terminal::{output, spinner};
use crate::tools::pause::interruptible_sleep;
use crate::tools::secret::{Secret, SecretKind};
use endpoint::{Endpoint, Login, url_variable};
use forward::Forwarder;

pub(crate) fn run(args: &Connect, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    if args.reveal && !args.force {
        require_terminal()?;
    }
    context.require_tools()?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &CONNECT_PERMISSIONS))?;
    require_permissions_in(&CONNECT_PERMISSIONS, &state, &release.target)?;
    let pod = require_ready_pod(&release.profile, &state)?;
    let endpoints = endpoint::open_all(&release, &state.client_ports, pod)?;
    let needs_password = args.reveal || args.ui || args.exec;
    let password = needs_password.then(|| find_password(context, &release.profile, state)).transpose()?;
    let login = Login { username: &release.profile.credentials.username, password: password.as_ref() };
    let page = args.ui.then(|| browser::management_endpoint(&endpoints)).transpose()?;

    if !args.exec || context.globals.dry_run {
        let shown = if args.reveal { login } else { login.without_password() };
        let format = if context.json() { to_json } else { to_text };
        output::print_verbatim(&format(&release, &endpoints, shown));
    }
    if context.globals.dry_run {
        return Ok(ExitCode::Success);
    }
    while_forwarding(context, &release, &endpoints, || {
        if let Some((program, arguments)) = args.command.split_first() {
            // An inherited URL would lead the client to another cluster.
            context.tools.remove_from_env(ExposedPort::ALL.map(url_variable).to_vec());
            return context.tools.run_attached(program, arguments, &variables(&endpoints, login));
        }
        if let Some(page) = page {
            browser::open(context, &release.profile, page, login);
        } else if !args.reveal {
            output::print_status("hint: add --reveal for URLs with the password, or --ui for the management page");
        }
        output::print_status("forwarding until you press Ctrl-C");
        while !context.interrupted() {
            interruptible_sleep(Duration::from_secs(1), &|| context.interrupted());
        }
        Ok(ExitCode::Success)
    })
}

/// Forwards all endpoints while `work` runs. Every kubectl process has ended when this function returns.
fn while_forwarding<T>(context: &Context, release: &Release, endpoints: &[Endpoint], work: impl FnOnce() -> T) -> T {
    // The spinner would overwrite the output of the user's command.
    spinner::set_enabled(false);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for endpoint in endpoints {
            let forwarder = Forwarder { context, release, endpoint, is_over: &is_over };
            scope.spawn(move || forwarder.serve());
        }
        let result = work();
        is_over.store(true, Ordering::SeqCst);
        result
    })
}

/// Prefers the Secret in the cluster, because the profile may have a new password that the brokers do not know yet.
fn find_password(context: &Context, profile: &Profile, state: ClusterState) -> Result<Secret> {
    if let Some(password) = state.secret.unwrap_or_default().remove(SecretKind::Password) {
        return Ok(password);
    }
    credentials::local(context, profile)?.secrets.remove(SecretKind::Password).ok_or_else(|| {
        Failure::new(ExitCode::Mismatch, "neither the profile nor mqctl's Secret has the password")
            .hint(format!("mqctl credentials adopt {}", profile.name))
            .into()
    })
}

/// Returns the environment variables for `--exec`.
fn variables(endpoints: &[Endpoint], login: Login<'_>) -> Vec<(String, Zeroizing<String>)> {
    let mut variables: Vec<_> =
        endpoints.iter().map(|endpoint| (url_variable(endpoint.protocol), endpoint.url(login))).collect();
    let find = |protocol| endpoints.iter().find(|endpoint| endpoint.protocol == protocol);
    if let (None, Some(amqps)) = (find(ExposedPort::AMQP), find(ExposedPort::AMQPS)) {
        variables.push(("AMQP_URL".to_owned(), amqps.url(login)));
    }
    let password = login.password.map_or("", Secret::reveal);
    for (name, value) in [("RABBITMQ_USERNAME", login.username), ("RABBITMQ_PASSWORD", password)] {
        variables.push((name.to_owned(), Zeroizing::new(value.to_owned())));
    }
    variables
}

fn to_text(release: &Release, endpoints: &[Endpoint], login: Login<'_>) -> String {
    let mut lines = vec![release.target.headline(), String::new()];
    for endpoint in endpoints {
        lines.push(format!("{:<14} {}", endpoint.protocol.name(), *endpoint.url(login)));
    }
    lines.push(String::new());
    lines.join("\n")
}

fn to_json(release: &Release, endpoints: &[Endpoint], login: Login<'_>) -> String {
    let mut page = json!({
        "apiVersion": "mqctl/v1", "kind": "Connection", "target": release.target, "username": login.username,
    });
    for endpoint in endpoints {
        page["endpoints"][endpoint.protocol.name()] = json!({
            "port": endpoint.local.number, "url": *endpoint.url(login), "variable": url_variable(endpoint.protocol),
        });
    }
    if let Some(password) = login.password {
        page["password"] = password.reveal().into();
    }
    output::to_json_text(&page)
}
