//! Compares two measurements of a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::error::code::ErrorCode;
use crate::rabbitmq::service_level::{
    Intended, LoginStage, RefusedClient, Resource, Restriction, ServiceLevel,
};
use crate::rabbitmq::versions::Series;
use crate::text::numbers::format_number;
use crate::ui::output::format_bytes;

/// One way in which a broker serves worse than before.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Harm {
    pub(super) kind: HarmKind,
    /// May quote a broker or the journal.
    pub(super) detail: String,
    pub(super) restriction: Option<Restriction>,
    pub(super) is_explained_by_load: bool,
}

/// Causes come before their effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HarmKind {
    DiskAlarm,
    MemoryAlarm,
    Isolation,
    StoppedVhost,
    Listener,
    Limit,
    Login,
}

impl HarmKind {
    /// The text follows "restarted, but".
    pub(super) fn describe(self) -> (&'static str, ErrorCode) {
        match self {
            Self::DiskAlarm => ("now blocks all publishers", ErrorCode::DiskAlarm),
            Self::MemoryAlarm => ("now blocks all publishers", ErrorCode::Mem),
            Self::Isolation => ("hasn't rejoined the cluster", ErrorCode::Partition),
            Self::StoppedVhost => ("doesn't serve every virtual host", ErrorCode::StoppedQ),
            Self::Listener => ("now refuses connections", ErrorCode::Listener),
            Self::Limit => ("no longer allows what clients were doing", ErrorCode::ClientRefused),
            Self::Login => ("now turns clients away", ErrorCode::LoginRefused),
        }
    }
}

impl Harm {
    fn new(kind: HarmKind, detail: String) -> Self {
        Self { kind, detail, restriction: None, is_explained_by_load: false }
    }

    /// How long it must last to count, if at all. Clients are affected in the meantime.
    pub(super) fn patience(&self) -> Option<Duration> {
        let seconds = match self.kind {
            // Catching up with the other brokers takes memory and disk space for a while.
            _ if self.is_explained_by_load => 60,
            // The old limit wouldn't have raised it, so it will be back.
            HarmKind::DiskAlarm | HarmKind::MemoryAlarm => return None,
            HarmKind::Isolation | HarmKind::StoppedVhost => 30,
            // Unlike a refusal, a timeout may only mean that the broker is busy.
            HarmKind::Listener | HarmKind::Login if self.restriction.is_none() => 10,
            _ => 2,
        };
        Some(Duration::from_secs(seconds))
    }
}

/// What a restarted broker has to live up to.
pub(super) struct Baseline<'a> {
    /// The broker's own measurements. If there are none, a peer's show what the old settings did.
    pub(super) broker: &'a ServiceLevel,
    is_own: bool,
    cluster: &'a BTreeMap<String, ServiceLevel>,
    intended: &'a Intended,
    pub(super) username: &'a str,
}

impl<'a> Baseline<'a> {
    /// Returns `None` if no broker was measured.
    pub(super) fn of(
        pod: &str,
        cluster: &'a BTreeMap<String, ServiceLevel>,
        intended: &'a Intended,
        username: &'a str,
    ) -> Option<Self> {
        let own = cluster.get(pod);
        let broker = own.or_else(|| cluster.values().next())?;
        Some(Self { broker, is_own: own.is_some(), cluster, intended, username })
    }

    /// Everything that got worse without being intended.
    pub(super) fn harms(&self, now: &ServiceLevel) -> Vec<Harm> {
        let mut harms = BTreeSet::new();
        harms.extend(self.disk_alarm(now));
        harms.extend(self.memory_alarm(now));
        harms.extend(self.lost_listeners(now));
        harms.extend(self.lost_login(now));
        harms.extend(now.refused.iter().map(refused_client));
        harms.extend(self.exceeded_limits(now));

        // A peer says nothing about the state of this broker's data.
        if self.is_own {
            harms.extend(self.isolation(now));
            harms.extend(self.stopped_vhosts(now));
        }

        // Publishers that were blocked all along haven't lost anything to the load.
        if self.cluster.values().any(ServiceLevel::has_alarm) || !self.is_own {
            harms.retain(|harm| !harm.is_explained_by_load);
        }

        harms.retain(|harm| {
            harm.restriction.is_none_or(|it| !self.intended.confirmed.contains(&it))
        });
        harms.into_iter().collect()
    }

    /// Whether the change has brought an alarm closer. The disk limit often grows along with the
    /// memory, which doesn't matter while there's plenty of room.
    pub(super) fn has_tighter_limit(&self, now: &ServiceLevel) -> bool {
        let has_less_memory =
            now.memory.limit.zip(self.broker.memory.limit).is_some_and(|(new, old)| new < old);
        let needs_more_disk =
            now.disk.limit.zip(self.broker.disk.limit).is_some_and(|(new, old)| {
                new > old && now.disk.bytes.is_none_or(|free| free / 2 < new)
            });
        has_less_memory || needs_more_disk
    }

    fn disk_alarm(&self, now: &ServiceLevel) -> Option<Harm> {
        let (free, limit, old_limit) = (now.disk.bytes?, now.disk.limit?, self.broker.disk.limit?);
        let alarm = new_alarm(&self.broker.disk, &now.disk, limit > old_limit)?;

        let detail = format!(
            "disk {alarm}: {} is free, and {}",
            format_bytes(free),
            threshold(limit, old_limit)
        );
        let is_explained_by_load = limit <= old_limit || free < old_limit;
        Some(Harm { is_explained_by_load, ..Harm::new(HarmKind::DiskAlarm, detail) })
    }

    fn memory_alarm(&self, now: &ServiceLevel) -> Option<Harm> {
        let (used, limit, old_limit) =
            (now.memory.bytes?, now.memory.limit?, self.broker.memory.limit?);
        let alarm = new_alarm(&self.broker.memory, &now.memory, limit < old_limit)?;

        let detail = format!(
            "memory {alarm}: {} is in use, and {}",
            format_bytes(used),
            threshold(limit, old_limit)
        );
        let is_explained_by_load = limit >= old_limit || now.needs_more_memory_than(self.broker);
        Some(Harm { is_explained_by_load, ..Harm::new(HarmKind::MemoryAlarm, detail) })
    }

    fn isolation(&self, now: &ServiceLevel) -> Option<Harm> {
        let is_cut_off = now.peers? == 0 && self.broker.peers? > 0;
        is_cut_off
            .then(|| Harm::new(HarmKind::Isolation, "it sees none of the other brokers".to_owned()))
    }

    fn stopped_vhosts(&self, now: &ServiceLevel) -> Vec<Harm> {
        let stopped =
            now.stopped_vhosts.iter().filter(|it| !self.broker.stopped_vhosts.contains(it));
        stopped
            .map(|vhost| {
                Harm::new(HarmKind::StoppedVhost, format!("virtual host `{vhost}` is down"))
            })
            .collect()
    }

    fn lost_listeners(&self, now: &ServiceLevel) -> Vec<Harm> {
        let mut harms = Vec::new();
        for old in self.broker.listeners.iter().filter(|old| !self.intended.removes(old)) {
            let new = now.listeners.iter().find(|new| new.port == old.port);
            let (restriction, reason) = match new.map(|new| &new.refusal) {
                None => (Some(Restriction::Listeners), "it can't be reached from outside the pod"),
                Some(Some(new)) if old.refusal.is_none() => (new.restriction, new.reason.as_str()),
                Some(_) => continue,
            };

            let detail = format!("port {} ({}): {reason}", old.port, old.protocol);
            harms.push(Harm { restriction, ..Harm::new(HarmKind::Listener, detail) });
        }
        harms
    }

    fn lost_login(&self, now: &ServiceLevel) -> Option<Harm> {
        let refusal = now.login.as_ref()?.refusal.as_ref()?;

        // Other clients can fill up a limit that has been there all along.
        let is_full =
            refusal.restriction == Some(Restriction::Limits) && self.lowered_limits(now).is_empty();
        if is_full || now.login_stage() >= self.broker.login_stage() {
            return None;
        }

        let action = match now.login_stage() {
            LoginStage::Nothing => "log in",
            LoginStage::Connection => "open a channel",
            LoginStage::Channel | LoginStage::Confirm => "publish",
        };
        let detail = format!("`{}` can't {action}: {}", self.username, refusal.reason);
        Some(Harm { restriction: refusal.restriction, ..Harm::new(HarmKind::Login, detail) })
    }

    fn exceeded_limits(&self, now: &ServiceLevel) -> Vec<Harm> {
        // A new series has new defaults, which the plan has already checked against the clients.
        let is_version_step = Series::parse(&now.version) != Series::parse(&self.broker.version);
        if is_version_step && !self.intended.planned.contains(&Restriction::Limits) {
            return Vec::new();
        }

        let mut harms = Vec::new();
        for (key, limit) in self.lowered_limits(now) {
            let demand = self.cluster.values().filter_map(|it| it.demand.get(key)).max();
            let Some(demand) = demand.filter(|demand| **demand > limit) else { continue };

            let detail = if limit == 0 {
                format!("`{key}` is now denied, but clients rely on it")
            } else {
                let (limit, demand) = (format_number(limit), format_number(demand));
                format!("`{key}` is now {limit}, but clients need at least {demand}")
            };
            let restriction = Some(Restriction::Limits);
            harms.push(Harm { restriction, ..Harm::new(HarmKind::Limit, detail) });
        }
        harms
    }

    fn lowered_limits<'n>(&self, now: &'n ServiceLevel) -> Vec<(&'n str, u64)> {
        let limits = now.limits.iter().map(|(key, limit)| (key.as_str(), *limit));
        limits
            .filter(|(key, limit)| self.broker.limits.get(*key).is_none_or(|old| limit < old))
            .collect()
    }
}

fn refused_client(RefusedClient { client, refusal }: &RefusedClient) -> Harm {
    let detail =
        format!("`{}` was connected to port {}, but {}", client.user, client.port, refusal.reason);
    Harm { restriction: refusal.restriction, ..Harm::new(HarmKind::Login, detail) }
}

/// What to call the alarm, if there's a new one. One that has cleared only counts under a tighter
/// limit, because any broker may raise one briefly while it catches up.
fn new_alarm(before: &Resource, now: &Resource, is_tighter: bool) -> Option<&'static str> {
    if before.has_alarm {
        None
    } else if now.has_alarm {
        Some("alarm")
    } else {
        (now.had_alarm && is_tighter).then_some("alarm since the boot, though not right now")
    }
}

fn threshold(limit: u64, old_limit: u64) -> String {
    if limit == old_limit {
        return format!("the limit is still {}", format_bytes(limit));
    }
    format!("the new limit is {} (was {})", format_bytes(limit), format_bytes(old_limit))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A healthy broker, with these fields replaced.
    fn level(fields: &Value) -> ServiceLevel {
        let mut level = json!({
            "version": "4.2.5",
            "peers": 2,
            "memory": {"bytes": 100, "limit": 500},
            "disk": {"bytes": 900, "limit": 50},
            "listeners": [{"port": 1883, "protocol": "mqtt"}],
            "login": {"reached": "confirm"},
            "limits": {"channel_max": 2047},
            "demand": {"channel_max": 20},
        });
        level.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        serde_json::from_value(level).unwrap()
    }

    fn harms(pod: &str, before: &Value, now: &Value, intended: &Value) -> Vec<Harm> {
        let cluster = BTreeMap::from([("mq-0".to_owned(), level(before))]);
        let intended = serde_json::from_value(intended.clone()).unwrap();
        Baseline::of(pod, &cluster, &intended, "user").unwrap().harms(&level(now))
    }

    fn alarm(resource: &str, bytes: u64, limit: u64) -> Value {
        json!({resource: {"bytes": bytes, "limit": limit, "hasAlarm": true}})
    }

    fn refused_login(restriction: &str) -> Value {
        json!({"login": {"reached": "nothing", "refusal": {"restriction": restriction, "reason": "no"}}})
    }

    #[test]
    fn a_problem_only_counts_if_it_is_new() {
        let broken = json!([{"port": 1883, "protocol": "mqtt", "refusal": {"reason": "no"}}]);
        for (now, kind) in [
            (alarm("disk", 900, 1000), HarmKind::DiskAlarm),
            (alarm("memory", 100, 90), HarmKind::MemoryAlarm),
            (json!({"peers": 0}), HarmKind::Isolation),
            (json!({"stoppedVhosts": ["/"]}), HarmKind::StoppedVhost),
            (json!({"listeners": []}), HarmKind::Listener),
            (json!({"listeners": broken}), HarmKind::Listener),
            (json!({"limits": {"channel_max": 10}}), HarmKind::Limit),
            (refused_login("backends"), HarmKind::Login),
        ] {
            let found = harms("mq-0", &json!({}), &now, &json!({}));
            assert_eq!(found.iter().map(|harm| harm.kind).collect::<Vec<_>>(), [kind]);
            assert!(!found[0].is_explained_by_load, "{now}");
            assert_eq!(harms("mq-0", &now, &now, &json!({})), []);
        }
    }

    #[test]
    fn ignores_what_is_unknown_or_harmless() {
        for now in [
            json!({"login": null, "peers": null}),
            json!({"login": {"reached": "channel"}}),
            json!({"peers": 1}),
            json!({"limits": {"channel_max": 20}}),
            json!({"version": "4.3.6", "limits": {"channel_max": 10}}),
            refused_login("limits"),
        ] {
            assert_eq!(harms("mq-0", &json!({}), &now, &json!({})), [], "{now}");
        }
    }

    #[test]
    fn blames_the_load_if_the_old_threshold_is_exceeded_too() {
        for now in [alarm("memory", 600, 400), alarm("memory", 499, 500), alarm("disk", 40, 60)] {
            assert!(harms("mq-0", &json!({}), &now, &json!({}))[0].is_explained_by_load, "{now}");
        }
    }

    #[test]
    fn an_unmeasured_broker_only_answers_for_its_settings() {
        let count = |now| harms("mq-1", &json!({}), &now, &json!({})).len();
        assert_eq!(count(alarm("disk", 900, 1000)), 1);
        assert_eq!(count(alarm("disk", 40, 50)), 0);
        assert_eq!(count(json!({"peers": 0, "stoppedVhosts": ["/"]})), 0);
    }

    #[test]
    fn accepts_only_what_is_intended() {
        let no_listener = json!({"listeners": []});
        for (now, intended, count) in [
            (&no_listener, json!({"ports": [1883]}), 0),
            (&no_listener, json!({"plugins": ["rabbitmq_web_mqtt"]}), 0),
            (&no_listener, json!({"plugins": ["rabbitmq_stomp"]}), 1),
            (&refused_login("backends"), json!({"confirmed": ["backends"]}), 0),
            (&refused_login("backends"), json!({"planned": ["backends"]}), 1),
            (&refused_login("mechanisms"), json!({"confirmed": ["backends"]}), 1),
            (&alarm("disk", 900, 1000), json!({"confirmed": ["limits"]}), 1),
        ] {
            assert_eq!(harms("mq-0", &json!({}), now, &intended).len(), count, "{intended}");
        }
    }
}
