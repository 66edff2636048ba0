//! Finds the edits that may be meant to turn clients away. This only determines what `--confirm`
//! can accept. Whether clients are harmed is measured during the rollout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use crate::live::rendered::RenderedRelease;
use crate::rabbitmq::service_level::Restriction;
use crate::system::conf;
use crate::system::pattern::pattern;
use crate::system::secret::Secret;
use crate::text::printable::one_line;

/// The keys behind each restriction, in rabbitmq.conf or advanced.config.
static KEYS: LazyLock<[(Restriction, Regex); 7]> = LazyLock::new(|| {
    let limits = "connection_max|max_connections|channel_max|max_channels|consumer_max_per_channel|\
                  max_consumers|consumer_timeout|max_message_size|cluster_queue_limit|deprecated_features";
    [
        (Restriction::Backends, pattern("auth_backends|cached_backend|_access_query")),
        (Restriction::Mechanisms, pattern("auth_mechanisms|allow_anonymous|anonymous_login_user")),
        (Restriction::LoopbackUsers, pattern("loopback_users")),
        (Restriction::Tls, pattern(r"fail_if_no_peer_cert|\b(verify|versions)\b")),
        (Restriction::ProxyProtocol, pattern("proxy_protocol")),
        (Restriction::Listeners, pattern(r"listener|(tcp|ssl)(\.ip|\.port|_config)")),
        (Restriction::Limits, pattern(limits)),
    ]
});

/// Each entry describes the edit for the plan.
pub(crate) struct Restrictions {
    /// Kinds of login that the next revision no longer has.
    pub(crate) ended_logins: BTreeMap<Restriction, String>,
    /// Changed settings, which may just as well be harmless.
    pub(crate) edits: BTreeMap<Restriction, String>,
}

impl Restrictions {
    pub(crate) fn between(deployed: &RenderedRelease, next: &RenderedRelease) -> Self {
        let mut found = Self { ended_logins: BTreeMap::new(), edits: BTreeMap::new() };
        if deployed.broker().is_none() || next.broker().is_none() {
            return found;
        }

        let (old_files, new_files) = (deployed.files(".conf"), next.files(".conf"));
        let (old, new) = (settings(&old_files), settings(&new_files));

        for (restriction, noun, ended) in [
            (Restriction::Backends, "backend", &backends(&old) - &backends(&new)),
            (Restriction::Mechanisms, "mechanism", &mechanisms(&old) - &mechanisms(&new)),
        ] {
            if !ended.is_empty() {
                let names = one_line(&Vec::from_iter(ended).join("` or `"));
                found.ended_logins.insert(restriction, format!("the `{names}` {noun}"));
            }
        }

        let changed = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
        for key in changed {
            found.add_edits(key, &format!("`{}`", one_line(key)));
        }

        // Erlang terms aren't parsed, so every key in a changed file counts.
        let (old, new) = (deployed.files("advanced.config"), next.files("advanced.config"));
        if !old.iter().map(Secret::reveal).eq(new.iter().map(Secret::reveal)) {
            for file in old.iter().chain(&new) {
                found.add_edits(file.reveal(), "advanced.config");
            }
        }
        found
    }

    fn add_edits(&mut self, text: &str, description: &str) {
        for restriction in possible_with(text) {
            if !self.ended_logins.contains_key(&restriction) {
                self.edits.insert(restriction, description.to_owned());
            }
        }
    }
}

/// The restrictions that the keys in this text can make.
pub(crate) fn possible_with(text: &str) -> impl Iterator<Item = Restriction> {
    KEYS.iter().filter(|(_, keys)| keys.is_match(text)).map(|(restriction, _)| *restriction)
}

/// The first word of each value, by key.
fn settings(files: &[Secret]) -> BTreeMap<&str, &str> {
    let lines = files.iter().map(Secret::reveal).flat_map(conf::settings);
    lines.filter_map(|it| Some((it.key, it.value.split([' ', '#']).next()?))).collect()
}

/// The backends that check passwords.
fn backends<'a>(settings: &BTreeMap<&str, &'a str>) -> BTreeSet<&'a str> {
    let short = |name: &'a str| name.trim_start_matches("rabbit_auth_backend_");
    let resolve = |name| match short(name) {
        "cache" => values(settings, "auth_cache.cached_backend", &["internal"]),
        other => [other].into(),
    };

    let names = values(settings, "auth_backends", &["internal"]).into_iter().flat_map(resolve);
    names.map(short).map(|name| if name == "oauth" { "oauth2" } else { name }).collect()
}

fn mechanisms<'a>(settings: &BTreeMap<&str, &'a str>) -> BTreeSet<&'a str> {
    values(settings, "auth_mechanisms", &["PLAIN", "AMQPLAIN"])
}

/// The entries of a list, apart from those that only handle authorization.
fn values<'a>(
    settings: &BTreeMap<&str, &'a str>,
    list: &str,
    default: &[&'a str],
) -> BTreeSet<&'a str> {
    let entries =
        settings.iter().filter(|(key, _)| key.starts_with(list) && !key.ends_with("authz"));
    let values: BTreeSet<&str> = entries.map(|(_, value)| *value).collect();
    if values.is_empty() { default.iter().copied().collect() } else { values }
}
