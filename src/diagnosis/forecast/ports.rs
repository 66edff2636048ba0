//! Explains why clients won't get to a listener, and which lines in the profile would change that.

use serde_json::{Value, json};

use crate::chart::version::from;
use crate::chart::{self, ChartFamily, ChartRef, find_in};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::client_path::{ClientPath, RenderedPath, Unreachable};
use crate::live::ownership;
use crate::live::rendered::RenderedRelease;
use crate::profile::exposure::ExposedPort;
use crate::profile::listeners::Listeners;
use crate::profile::{Profile, Release};
use crate::rabbitmq::plugins;
use crate::rabbitmq::protocols::{CORE, Protocol};
use crate::system::yaml;
use crate::text::printable::one_line;
use crate::text::{Text, text};

/// Warns about the listeners that clients couldn't reach in a new release, going by its own objects.
pub(crate) fn of_chart(release: &Release, revision: &RenderedRelease) -> Vec<Text> {
    let Some(path) = RenderedPath::new(&ClientPath::default(), release, revision) else {
        return Vec::new();
    };

    let exposed: Vec<u16> = release.profile.exposed_ports().map(ExposedPort::number).collect();
    let mut unreachable = path.access().unreachable(&path.listeners, &exposed);
    unreachable.retain(|it| !it.is_incidental);
    warnings(&release.profile, &unreachable, false)
}

/// `is_certain` is false unless all Services and policies in the namespace were read.
pub(crate) fn warnings(
    profile: &Profile,
    unreachable: &[Unreachable<'_>],
    is_certain: bool,
) -> Vec<Text> {
    let verb = if is_certain { "won't" } else { "may not" };
    let describe = |it: &Unreachable<'_>| {
        let clients = if it.is_exposed { "external clients" } else { "clients" };
        let (port, protocol, cause) = (it.port, it.protocol.name, cause(it));
        text![format!("{clients} {verb} be able to reach port {port} ({protocol}): {cause}")]
    };

    let mut warnings: Vec<Text> = unreachable.iter().map(describe).collect();
    if let Some(last) = warnings.last_mut() {
        last.push(text!["; to fix that, ", remedy(profile, unreachable)]);
    }
    warnings
}

pub(crate) fn cause(unreachable: &Unreachable<'_>) -> String {
    let service = unreachable.lacks_service.then(|| "no Service leads to it".to_owned());
    let policy = unreachable.policies.first().map(|policy| {
        format!("NetworkPolicy `{}` keeps them out", one_line(&policy.metadata.name))
    });
    service.into_iter().chain(policy).collect::<Vec<_>>().join(", and ")
}

/// A list replaces the one in the profile, so there's a single line for all ports, and it repeats the
/// existing entries.
pub(crate) fn remedy(profile: &Profile, unreachable: &[Unreachable<'_>]) -> Text {
    let (mut values, mut steps) = (json!({}), Vec::new());
    let current = profile.chart_values();
    for it in unreachable {
        let service = it.lacks_service.then(|| ("Service", service_entry(profile, it)));
        let policy = it.policies.first().map(|_| ("NetworkPolicy", policy_entry(profile, it)));

        for (kind, entry) in service.into_iter().chain(policy) {
            // Without a profile, the existing entries are unknown.
            let Some((path, entry)) = entry.filter(|_| profile.discovered.is_none()) else {
                steps.push(text![format!("add a {kind} for port {}", it.port)]);
                continue;
            };

            let pointer = format!("/{}", path.join("/"));
            let list = values.pointer(&pointer).or(current.pointer(&pointer));
            let mut list = list.and_then(Value::as_array).cloned().unwrap_or_default();
            list.retain(|old| old["name"].is_null() || old["name"] != entry["name"]);
            list.push(entry);
            chart::set(&mut values, path, list.into());
        }
    }

    if values != json!({}) {
        steps.push(in_profile(&format!("values: {}", yaml::flow(&values))));
    }
    Text::join(steps, ", and ")
}

/// The path of a list in the chart's values, and an entry for it.
type Entry = (&'static [&'static str], Value);

fn service_entry(profile: &Profile, unreachable: &Unreachable<'_>) -> Option<Entry> {
    let port = unreachable.port;
    let usual = ExposedPort::ALL.into_iter().find(|usual| usual.number() == port);
    let name = usual.map_or_else(|| format!("tcp-{port}"), |usual| usual.name().to_owned());

    let (path, target_key) = profile.chart.hints()?.extra_ports;
    let mut entry = json!({"name": name, "port": port});
    if let Some(key) = target_key {
        entry[key] = port.into();
    }
    Some((path, entry))
}

fn policy_entry(profile: &Profile, unreachable: &Unreachable<'_>) -> Option<Entry> {
    let Unreachable { port, is_exposed, policies, amqp_clients, .. } = unreachable;
    let mut owners = policies.iter().filter_map(|it| it.metadata.annotation(ownership::RELEASE));
    owners.find(|owner| *owner == profile.release.as_str())?;

    match &profile.chart {
        ChartRef::Builtin if *is_exposed => Some((&["networkPolicy", "publicPorts"], json!(port))),
        ChartRef::Builtin => Some((&["networkPolicy", "extraPorts"], json!(port))),
        ChartRef::External(chart)
            if chart.family == ChartFamily::Bitnami
                && from(12, 9, 0).contains(chart.parsed_version()) =>
        {
            // The new port must not be open to more pods than AMQP is.
            let mut rule = json!({"ports": [{"port": port}]});
            if !is_exposed && amqp_clients.is_some() {
                rule["from"] = json!(amqp_clients);
            }
            Some((&["networkPolicy", "extraIngress"], rule))
        }
        _ => None,
    }
}

/// A port to expose that nothing listens on.
pub(crate) struct ClosedPort {
    pub(crate) port: ExposedPort,
    protocol: Protocol,
    lacks_plugin: bool,
}

impl ClosedPort {
    /// `may_run` says whether a plugin may be enabled.
    pub(crate) fn new(port: ExposedPort, may_run: impl Fn(&str) -> bool) -> Option<Self> {
        let protocol = Protocol::usually_on(&port.number().to_string())?;
        let lacks_plugin = protocol.plugin != CORE && !may_run(protocol.plugin);
        Some(Self { port, protocol, lacks_plugin })
    }

    /// The ports under `expose` that will certainly be closed.
    pub(crate) fn predict(release: &Release, revision: &RenderedRelease) -> Vec<Self> {
        let Release { profile, names, .. } = release;
        let pod = revision.stateful_set(release).map(|set| &set.spec.template.spec);
        let values = yaml::walk(&profile.values);
        let texts = || values.iter().filter_map(|(_, value)| value.as_str());

        // A mounted file or a variable may set what the rendered files don't.
        let has_other_plugins = texts().any(|text| text.ends_with("enabled_plugins"))
            || (profile.chart != ChartRef::Builtin && revision.plugins().is_empty());
        let has_other_settings = values.iter().any(|(path, value)| {
            let key = path.last().map(|key| key.to_lowercase()).unwrap_or_default();
            let text = value.as_str().unwrap_or_default();
            (key == "mountpath" && text.contains("conf"))
                || (key.contains("config") && key.contains("secret") && !text.is_empty())
        });

        let may_run = |plugin: &str| {
            has_other_plugins
                || profile.requested_plugins().iter().any(|it| plugins::starts(it, plugin))
                || revision.may_start(plugin)
        };
        let is_closed = |it: &Self| {
            let number = it.port.number().to_string();
            let may_listen = has_other_settings
                || texts().flat_map(plugins::words).any(|word| word == number)
                || revision.ports(it.protocol).is_none_or(|all| all.contains(&it.port.number()));
            let is_proxied = pod.is_some_and(|pod| pod.has_sidecar_on(&number, &names.container));
            !is_proxied && (it.lacks_plugin || !may_listen)
        };
        profile.exposed_ports().filter_map(|it| Self::new(it, may_run)).filter(is_closed).collect()
    }

    /// The refusal for the profile's `expose` section.
    pub(crate) fn refusal(closed: &[Self], profile: &Profile) -> Option<Failure> {
        let (problem, steps) = Self::explain(closed, profile)?;
        let names = Text::join(closed.iter().map(|it| format!("`{}`", it.port.name())), " and ");

        let failure = Failure::before_changes(
            ErrorKind::InvalidProfile,
            format!("`expose.ports`: {problem}"),
        )
        .code(ErrorCode::PortMismatch)
        .hint(Text::steps(steps))
        .hint(text!["or leave ", names, " out of `expose.ports`"]);
        Some(failure)
    }

    /// The problem with all of these ports, and the changes that open them.
    pub(crate) fn explain(closed: &[Self], profile: &Profile) -> Option<(String, Vec<Text>)> {
        let (mut problems, mut plugins, mut steps) = (Vec::new(), Vec::new(), Vec::new());
        for it in closed {
            let plugin = it.protocol.plugin;
            let mut problem = format!("port `{}` ({})", it.port.name(), it.port.number());
            if it.lacks_plugin {
                problem += &format!(", because the plugin `{plugin}` isn't enabled");
            }
            problems.push(problem);

            if it.port.name() == "prometheus" && profile.chart_family() == "bitnami" {
                // That chart moves this listener to port 9419.
                let line = "values: {metrics: {enabled: true}, containerPorts: {metrics: 15692}}";
                steps.push(in_profile(line));
                continue;
            }
            if it.lacks_plugin && !plugins.contains(&plugin) {
                plugins.push(plugin);
            }
            steps.extend(it.open_listener(profile).filter(|step| !steps.contains(step)));
        }

        if !plugins.is_empty() {
            steps.insert(0, enable_plugins(profile, &plugins.join(", ")));
        }
        let problem = format!("nothing listens on {}", problems.join(", or on "));
        (!closed.is_empty()).then_some((problem, steps))
    }

    /// `None` if enabling the plugin is enough.
    fn open_listener(&self, profile: &Profile) -> Option<Text> {
        let Self { port, protocol, lacks_plugin } = *self;
        let listeners = Listeners::from_profile(profile);
        let is_builtin = profile.chart == ChartRef::Builtin;

        if protocol.uses_tls() && !listeners.have_tls() {
            return Some(if is_builtin {
                in_profile("tls: {generate: true}")
            } else {
                "enable TLS in the chart's `values`".into()
            });
        }
        let is_plain_off = profile.has_only_tls_listeners()
            || (port == ExposedPort::AMQP && listeners.plain_is_off());
        if let Some(encrypted) = port.encrypted().filter(|it| *it != port && is_plain_off) {
            return Some(format!("expose `{}` instead", encrypted.name()).into());
        }

        // Only the built-in chart opens a plugin's TLS port.
        if lacks_plugin && (is_builtin || !protocol.uses_tls()) {
            return None;
        }
        let more = if protocol.uses_tls() && protocol.is_http() && !is_builtin {
            ", along with its `certfile` and `keyfile`"
        } else if port.name() == "prometheus" && listeners.has_fixed_service_ports() {
            ", and make that the metrics port's `targetPort` in `values.service.ports`"
        } else {
            ""
        };
        Some(format!("set `{}` in `configuration`{more}", protocol.usual_setting()).into())
    }
}

/// A line to paste would replace an existing list, and thereby disable its plugins.
fn enable_plugins(profile: &Profile, plugins: &str) -> Text {
    let path = profile.chart.shortcuts().map_or(&[][..], |table| table.plugins);
    if profile.has_shortcut("plugins") {
        format!("make sure that `plugins` in the profile includes `{plugins}`").into()
    } else if find_in(&profile.values, path).is_some() {
        format!("make sure that `values.{}` includes `{plugins}`", path.join(".")).into()
    } else {
        in_profile(&format!("plugins: [{plugins}]"))
    }
}

fn in_profile(line: &str) -> Text {
    text!["add this to the profile: ", Text::setting(line)]
}
