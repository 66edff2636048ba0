//! What would change if a running broker were replaced with one like the trial broker.

use std::path::Path;

use super::settings;
use crate::error::{ErrorKind, Failure};
use crate::operations::deploy::omission::Omission;
use crate::rabbitmq::effective::{EffectiveSetup, PluginUse};
use crate::rabbitmq::service_level::{Listener, Resource};
use crate::text::printable::one_line;
use crate::ui::output::format_bytes;

/// # Errors
/// The new broker couldn't use all of the old one's data, or might convert it with no way back.
pub(super) fn require_compatible(
    old: &EffectiveSetup,
    new: &EffectiveSetup,
    profile: &Path,
) -> Result<(), Failure> {
    let (running, next) = (&old.service.version, &new.service.version);
    if running != next {
        return refuse(
            profile,
            &format!("the new image has RabbitMQ {next}, but the brokers are running {running}"),
            &format!("choose an image with RabbitMQ {running}"),
        );
    }

    require_plugins(old, |plugin| new.plugins.contains_key(plugin), profile)?;

    if let Some(flag) = old.enabled_flags.difference(&new.supported_flags).next() {
        return refuse(
            profile,
            &format!("feature flag `{flag}` is enabled, but the new brokers wouldn't support it"),
            "add the plugin that provides it to `plugins` and choose an image that has it",
        );
    }
    Ok(())
}

/// # Errors
/// The new broker would lack a plugin that the old one's stored objects need.
pub(super) fn require_plugins(
    old: &EffectiveSetup,
    is_enabled: impl Fn(&str) -> bool,
    profile: &Path,
) -> Result<(), Failure> {
    // Each attempt takes a trial broker, so name all of them at once.
    let needed = old.plugins.iter().filter(|(_, usage)| **usage == PluginUse::Objects);
    let missing = needed.map(|(plugin, _)| plugin.as_str()).filter(|plugin| !is_enabled(plugin));
    let (noun, names, them) = match &missing.collect::<Vec<_>>()[..] {
        [] => return Ok(()),
        [one] => ("plugin", (*one).to_owned(), "it"),
        several => ("plugins", several.join("`, `"), "them"),
    };

    let problem = format!(
        "the new brokers would lack {noun} `{names}`, which existing exchanges or parameters need"
    );
    refuse(
        profile,
        &problem,
        &format!("add {them} to `plugins` and choose an image that has {them}"),
    )
}

fn refuse(profile: &Path, problem: &str, remedy: &str) -> Result<(), Failure> {
    let hint = format!("in `{}`, {remedy}, then try again", profile.display());
    Err(Failure::before_changes(ErrorKind::Mismatch, one_line(problem)).hint(one_line(&hint)))
}

/// No line names a broker or its current load, so the same difference on several brokers can be
/// listed once.
pub(super) fn between(old: &EffectiveSetup, new: &EffectiveSetup) -> Vec<Omission> {
    let mut omissions = Vec::new();
    omissions.extend(erlang(old.erlang, new.erlang));
    omissions.extend(missing_plugins(old, new).map(|(name, usage)| missing_plugin(name, usage)));
    omissions.extend(lost_listeners(&old.service.listeners, &new.service.listeners));
    omissions.extend(memory_threshold(&old.service.memory, &new.service.memory));
    omissions.extend(disk_threshold(&old.service.disk, &new.service.disk));
    omissions.extend(settings::changes(old, new));
    omissions
}

fn erlang(old: u32, new: u32) -> Option<Omission> {
    if new < old {
        return Some(Omission::breaking(format!(
            "the new image has Erlang {new}, which may not read all data written by Erlang {old}"
        )));
    }
    (new > old)
        .then(|| Omission::harmless(format!("the Erlang version changes from {old} to {new}")))
}

/// The built-in chart lists the peers, so it needs no plugin to discover them.
fn missing_plugins<'a>(
    old: &'a EffectiveSetup,
    new: &EffectiveSetup,
) -> impl Iterator<Item = (&'a str, PluginUse)> {
    let plugins = old.plugins.iter().map(|(name, usage)| (name.as_str(), *usage));
    plugins.filter(|(name, _)| {
        !new.plugins.contains_key(*name) && !name.starts_with("rabbitmq_peer_discovery_")
    })
}

fn missing_plugin(name: &str, usage: PluginUse) -> Omission {
    if usage == PluginUse::Unused {
        return Omission::harmless(format!("plugin `{name}` is disabled; nothing uses it"));
    }
    Omission::breaking(format!("plugin `{name}` is disabled"))
}

fn lost_listeners(old: &[Listener], new: &[Listener]) -> Vec<Omission> {
    let mut omissions = Vec::new();
    for Listener { port, protocol, refusal } in old {
        // RabbitMQ can forget a listener's protocol during a partition.
        let successor = new
            .iter()
            .find(|it| it.port == *port && (it.protocol == *protocol || protocol == "unknown"));

        let change = match successor.map(|it| &it.refusal) {
            None => "is closed".to_owned(),
            Some(Some(new)) if refusal.is_none() => format!("turns clients away: {}", new.reason),
            Some(_) => continue,
        };
        let mut omission =
            Omission::breaking(format!("the {protocol} listener on port {port} {change}"));
        omission.intended.ports.insert(*port);
        omissions.push(omission);
    }
    omissions
}

fn memory_threshold(old: &Resource, new: &Resource) -> Option<Omission> {
    threshold("vm_memory_high_watermark", old, new, |used, limit| used > limit)
}

fn disk_threshold(old: &Resource, new: &Resource) -> Option<Omission> {
    threshold("disk_free_limit", old, new, |free, limit| free < limit)
}

/// The trial broker is empty, so its limit is applied to the running broker's usage.
fn threshold(
    key: &str,
    old: &Resource,
    new: &Resource,
    raises_alarm: fn(u64, u64) -> bool,
) -> Option<Omission> {
    if old.limit == new.limit {
        return None;
    }
    let (Some(bytes), Some(before), Some(after)) = (old.bytes, old.limit, new.limit) else {
        return Some(Omission::risky(format!(
            "not checked: whether the new `{key}` would block publishers"
        )));
    };

    let change =
        format!("`{key}` changes from {} to {}", format_bytes(before), format_bytes(after));
    if raises_alarm(bytes, after) && !raises_alarm(bytes, before) {
        return Some(Omission::breaking(format!(
            "{change}, which would block publishers at the current usage"
        )));
    }
    Some(Omission::harmless(change))
}
