//! Refuses to expose a port that nothing listens on. `expose` asks a broker. A deploy may be about
//! to open the port, so it goes by the next revision instead.

use anyhow::Result;
use serde_json::Value;

use crate::chart::{ChartRef, find_in};
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::pod::PodSpec;
use crate::live::rendered::RenderedRelease;
use crate::live::state::ClusterState;
use crate::profile::exposure::ExposedPort;
use crate::profile::listeners::Listeners;
use crate::profile::{Profile, Release};
use crate::rabbitmq::{Detail, StatusQuery, plugins};
use crate::system::secret::{Secret, SecretStore};
use crate::system::{conf, yaml};
use crate::text::{Text, mqctl, text};

pub(crate) struct ClosedPort {
    pub(crate) port: ExposedPort,
    missing_plugin: Option<String>,
}

/// Returns a warning if no broker reports its listeners.
///
/// # Errors
/// One of the ports is closed (exit code 78).
pub(crate) fn refuse(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    ports: &[ExposedPort],
) -> Result<Option<Text>> {
    let Release { profile, target, .. } = release;
    let call = StatusQuery::default()
        .with([Detail::Applications, Detail::Listeners])
        .call(&profile.credentials.username, &SecretStore::default());
    let status = match state.ready().next() {
        Some(pod) => call.ask(&context.tools, target, pod)?.ok(),
        None => None,
    };

    let Some((listeners, running)) = status.and_then(|it| Some((it.listeners?, it.applications)))
    else {
        return Ok(Some("mqctl could not check that the brokers listen on these ports".into()));
    };
    let is_open = |port: ExposedPort| {
        listeners.open.iter().any(|listener| listener.port == port.number())
            || state.pod_spec().is_some_and(|pod| is_served_by_sidecar(release, pod, port))
    };
    let Some(&port) = ports.iter().find(|port| !is_open(**port)) else { return Ok(None) };

    let is_missing = |plugin: &String| running.as_ref().is_some_and(|it| !it.contains(plugin));
    let closed = ClosedPort { port, missing_plugin: port.plugin().filter(is_missing) };
    Err(Failure::before_changes(ErrorKind::Mismatch, closed.message())
        .code(ErrorCode::PortMismatch)
        .hint(closed.fix(profile))
        .hint(text!["then apply it, and try again: ", mqctl!["upgrade", profile.name]])
        .into())
}

/// The ports under `expose` that will certainly be closed. The built-in chart needs no `objects`.
pub(crate) fn predict(release: &Release, objects: &[Value]) -> Vec<ClosedPort> {
    let Some(exposure) = &release.profile.expose else { return Vec::new() };
    let rendered = RenderedRelease::new(objects.to_vec());
    let pod = rendered.stateful_set(release).map(|set| &set.spec.template.spec);

    let mut closed = Vec::new();
    for &port in &exposure.ports {
        if pod.is_some_and(|pod| is_served_by_sidecar(release, pod, port)) {
            continue;
        }

        let profile = &release.profile;
        let missing_plugin = port.plugin().filter(|plugin| !may_run(profile, &rendered, plugin));
        if missing_plugin.is_some() || !may_have_listener(profile, &rendered, port) {
            closed.push(ClosedPort { port, missing_plugin });
        }
    }
    closed
}

fn is_served_by_sidecar(release: &Release, pod: &PodSpec, port: ExposedPort) -> bool {
    let mut sidecars =
        pod.long_running_containers().filter(|it| it.name != release.names.container);
    sidecars.any(|sidecar| sidecar.has_port(&port.number().to_string()))
}

fn may_run(profile: &Profile, rendered: &RenderedRelease, plugin: &str) -> bool {
    let is_unknown = (profile.chart != ChartRef::Builtin && rendered.plugins().is_empty())
        || texts(profile).any(|text| text.ends_with("enabled_plugins"));
    let is_requested = profile.requested_plugins().iter().any(|it| plugins::starts(it, plugin));
    is_unknown || is_requested || rendered.may_start(plugin)
}

fn may_have_listener(profile: &Profile, rendered: &RenderedRelease, port: ExposedPort) -> bool {
    let is_builtin = profile.chart == ChartRef::Builtin;
    let rendered_files = rendered.files(".conf");
    if has_other_configuration(profile, port) || (!is_builtin && rendered_files.is_empty()) {
        return true;
    }

    // The built-in chart opens every TLS port, and keeps the management port open for a route.
    let is_open_by_default = if port.is_encrypted() {
        is_builtin && profile.tls_secret().is_some()
    } else {
        !profile.has_only_tls_listeners() || port.scheme() == "http"
    };
    let files: Vec<&str> = if is_builtin {
        texts(profile).collect()
    } else {
        rendered_files.iter().map(Secret::reveal).collect()
    };

    let (prefix, _) = port.setting();
    conf::listener_ports(&files, &prefix, is_open_by_default.then_some(port.number()))
        .is_none_or(|ports| ports.contains(&port.number()))
}

/// Whether a mounted file, a variable or an Erlang term may open the port.
fn has_other_configuration(profile: &Profile, port: ExposedPort) -> bool {
    let number = port.number().to_string();
    let has_number = texts(profile).flat_map(plugins::words).any(|word| word == number);

    let has_own_file = yaml::walk(&profile.values).iter().any(|(path, value)| {
        let text = value.as_str().unwrap_or_default();
        match path.last().map(|key| key.to_lowercase()) {
            Some(key) if key == "mountpath" => text.contains("conf"),
            Some(key) => key.contains("config") && key.contains("secret") && !text.is_empty(),
            None => false,
        }
    });
    has_number || has_own_file
}

fn texts(profile: &Profile) -> impl Iterator<Item = &str> {
    yaml::walk(&profile.values).into_iter().filter_map(|(_, value)| value.as_str())
}

impl ClosedPort {
    pub(crate) fn refusal(&self, profile: &Profile) -> Failure {
        let message = format!("`expose.ports`: {}", self.message());
        Failure::before_changes(ErrorKind::InvalidProfile, message)
            .code(ErrorCode::PortMismatch)
            .hint(self.fix(profile))
            .hint(format!("or leave `{}` out of `expose.ports`", self.port.name()))
    }

    fn message(&self) -> String {
        let port = self.port;
        let problem = format!("nothing listens on port `{}` ({})", port.name(), port.number());
        match &self.missing_plugin {
            Some(plugin) => format!("{problem}, because the plugin `{plugin}` isn't enabled"),
            None => problem,
        }
    }

    fn fix(&self, profile: &Profile) -> Text {
        let port = self.port;
        let listeners = Listeners::from_profile(profile);
        let is_builtin = profile.chart == ChartRef::Builtin;

        // Bitnami's chart moves this listener to port 9419.
        if port.name() == "prometheus" && profile.chart_family() == "bitnami" {
            return in_profile(
                "values: {metrics: {enabled: true}, containerPorts: {metrics: 15692}}",
            );
        }
        if let Some(plugin) = &self.missing_plugin {
            return enable_plugin(profile, plugin);
        }

        if port.is_encrypted() && !listeners.have_tls() {
            return if is_builtin {
                in_profile("tls: {generate: true}")
            } else {
                "enable TLS in the chart's `values`".into()
            };
        }
        let is_plain_off = profile.has_only_tls_listeners()
            || (port == ExposedPort::AMQP && listeners.plain_is_off());
        if let Some(encrypted) = port.encrypted()
            && encrypted != port
            && is_plain_off
        {
            return format!("expose `{}` instead", encrypted.name()).into();
        }

        let (prefix, name) = port.setting();
        let needs_certificate = port.is_encrypted() && name == "port" && !is_builtin;
        let more = if needs_certificate {
            ", along with its `certfile` and `keyfile`"
        } else if port.name() == "prometheus" && listeners.has_fixed_service_ports() {
            ", and make that the metrics port's `targetPort` in `values.service.ports`"
        } else {
            ""
        };
        format!("set `{prefix}.{name} = {}` in `configuration`{more}", port.number()).into()
    }
}

/// A line to paste would replace an existing list, and thereby disable its plugins.
fn enable_plugin(profile: &Profile, plugin: &str) -> Text {
    let path = profile.chart.shortcuts().map_or(&[][..], |table| table.plugins);
    if profile.has_shortcut("plugins") {
        format!("make sure that `plugins` in the profile includes `{plugin}`").into()
    } else if find_in(&profile.values, path).is_some() {
        format!("make sure that `values.{}` includes `{plugin}`", path.join(".")).into()
    } else {
        in_profile(&format!("plugins: [{plugin}]"))
    }
}

fn in_profile(line: &str) -> Text {
    Text::setting(line).comment("in the profile")
}
