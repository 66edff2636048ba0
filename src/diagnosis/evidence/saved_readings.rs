//! The first readings of an outage, saved in a ConfigMap. Each start rewrites a broker's files, so
//! the first reading counts.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::ReadingSource;
use super::broker_reading::{BrokerReading, MetadataStore};
use crate::kube::objects::ConfigMap;
use crate::kube::target::INSTANCE;
use crate::system::timestamp::Timestamp;

/// The key in the ConfigMap with the evidence.
const KEY: &str = "evidence.json";

/// The saved readings, by pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedReadings {
    readings: BTreeMap<String, BrokerReading>,
    /// The `resourceVersion` of the ConfigMap that was read. With it, the API server rejects a
    /// write if another process has changed the ConfigMap in the meantime.
    #[serde(skip)]
    version: Option<String>,
}

/// What saving new readings does to the saved ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaveEffect {
    Nothing,
    /// Readings are added, and none is lost.
    Adds,
    /// Readings of an earlier outage are replaced, because their brokers have run since.
    Replaces,
}

impl SavedReadings {
    /// Reads the saved readings from the ConfigMap. Returns no readings if they are damaged or
    /// contain an invalid name.
    pub fn read(config_map: &ConfigMap) -> Self {
        let json = config_map.data.get(KEY).map_or("", String::as_str);
        let mut saved: Self = serde_json::from_str(json).unwrap_or_default();

        let is_valid = saved
            .readings
            .iter()
            .all(|(pod, reading)| *pod == reading.pod && reading.has_valid_names());
        if !is_valid {
            saved.readings.clear();
        }

        let version = &config_map.metadata.resource_version;
        if !version.is_empty() {
            saved.version = Some(version.clone());
        }
        saved
    }

    /// Returns whether the saved readings belong to the current outage: at least one broker has not
    /// booted since. Otherwise a broker that cannot be read now may have served clients in between,
    /// and its saved reading would be old.
    pub fn is_same_outage<'a>(&self, mut fresh: impl Iterator<Item = &'a BrokerReading>) -> bool {
        fresh.any(|reading| {
            self.readings.get(&reading.pod).is_some_and(|saved| is_same_boot(saved, reading))
        })
    }

    /// Returns whether a broker that started at this time has waited for its peers since its saved
    /// reading was taken.
    pub fn has_waited_since(&self, started: Timestamp, reading: &BrokerReading) -> bool {
        let Some(saved) = self.readings.get(&reading.pod) else { return false };
        !reading.runs() && is_same_boot(saved, reading) && started <= saved.taken
    }

    /// Returns the saved reading of a volume that exists since `created`, if it is complete: the
    /// feature flags, which a repair needs, are not saved.
    pub fn for_volume(&self, pod: &str, created: Option<Timestamp>) -> Option<&BrokerReading> {
        let saved = self.readings.get(pod)?;
        let needs_repair = saved.tables == Some(0);
        let is_same_volume = created.is_none_or(|created| created <= saved.taken);
        (is_same_volume && !needs_repair).then_some(saved)
    }

    /// Returns the reading that counts for this pod, and where it comes from. The first reading
    /// since the last boot takes precedence. A saved reading also replaces one that failed, so
    /// callers must check `is_same_outage` first.
    pub fn select(
        &self,
        pod: &str,
        fresh: Option<BrokerReading>,
    ) -> (Option<BrokerReading>, ReadingSource) {
        let Some(saved) = self.readings.get(pod) else { return (fresh, ReadingSource::Now) };
        let Some(fresh) = fresh else { return (Some(saved.clone()), ReadingSource::Kept) };
        if !is_same_boot(saved, &fresh) {
            return (Some(fresh), ReadingSource::Now);
        }

        let origin = if is_unchanged(saved, &fresh) {
            ReadingSource::Kept
        } else {
            ReadingSource::Rewritten
        };

        // The answer of the VM and the files that control the next start are taken from the new
        // reading.
        let reading = BrokerReading {
            vm: fresh.vm.or_else(|| saved.vm.clone()),
            flags: fresh.flags,
            tables: fresh.tables,
            force_load: fresh.force_load,
            upgrade_lock: fresh.upgrade_lock,
            ..saved.clone()
        };
        (Some(reading), origin)
    }

    /// Adds the new readings. The first reading of the same outage stays unchanged.
    #[must_use]
    pub fn merge(&self, fresh: &[BrokerReading]) -> (Self, SaveEffect) {
        let mut merged = self.clone();
        let mut effect = SaveEffect::Nothing;

        for reading in fresh {
            if reading.store == MetadataStore::Blank || reading.runs() {
                continue;
            }
            match self.readings.get(&reading.pod) {
                Some(saved) if is_same_boot(saved, reading) => continue,
                Some(_) => effect = SaveEffect::Replaces,
                None if effect == SaveEffect::Nothing => effect = SaveEffect::Adds,
                None => {}
            }
            merged.readings.insert(reading.pod.clone(), reading.clone());
        }
        (merged, effect)
    }

    /// Returns the ConfigMap, without any secret.
    pub fn object(&self, name: &str, release: &str) -> Value {
        // More users may read ConfigMaps than Secrets, and a fingerprint confirms a guessed cookie.
        let mut saved = self.clone();
        for reading in saved.readings.values_mut() {
            reading.cookie = None;
        }

        let labels = json!({INSTANCE: release, "app.kubernetes.io/managed-by": "mqctl"});
        let mut object = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": name, "labels": labels},
            "data": {KEY: serde_json::to_string(&saved).unwrap_or_default()},
        });
        if let Some(version) = &self.version {
            object["metadata"]["resourceVersion"] = json!(version);
        }
        object
    }
}

/// Returns whether both readings belong to the same outage: the broker has not booted in between. A
/// blank volume in place of one with data is a new volume.
fn is_same_boot(saved: &BrokerReading, fresh: &BrokerReading) -> bool {
    saved.store == fresh.store && saved.last_boot() == fresh.last_boot()
}

/// Returns whether no start has rewritten the list of running members or Mnesia's log since the
/// saved reading.
fn is_unchanged(saved: &BrokerReading, fresh: &BrokerReading) -> bool {
    saved.running_at_shutdown == fresh.running_at_shutdown
        && saved.member_list_time() == fresh.member_list_time()
        && saved.changed() == fresh.changed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::objects;

    fn saved(reading: BrokerReading) -> SavedReadings {
        SavedReadings { readings: BTreeMap::from([(reading.pod.clone(), reading)]), version: None }
    }

    #[test]
    fn rejects_names_that_contain_commands() {
        let good = BrokerReading {
            pod: "q-0".into(),
            node: "rabbit@q-0.q-headless".into(),
            ..BrokerReading::default()
        };
        assert_eq!(
            SavedReadings::read(&objects::read(&saved(good.clone()).object("e", "q")).unwrap()),
            saved(good.clone())
        );

        let evil = "rabbit@q-0\nEND\nid >PWNED\n: <<'END'";
        for bad in [
            BrokerReading { node: evil.into(), ..good.clone() },
            BrokerReading { node: "rabbit@q-0', halt(), '".into(), ..good.clone() },
            BrokerReading { members: vec!["q-0;id".into()], ..good.clone() },
            BrokerReading { pod: "$(id)".into(), ..good.clone() },
        ] {
            assert_eq!(
                SavedReadings::read(&objects::read(&saved(bad.clone()).object("e", "q")).unwrap()),
                SavedReadings::default(),
                "{bad:?}"
            );
        }

        let probe = "@@ id\npod=q-0 node=rabbit@q-0;id now=1\n@@ times\n1 schema.DAT\n";
        assert!(BrokerReading::parse(probe).unwrap_err().contains("is not a broker name"));
    }

    #[test]
    fn does_not_save_the_cookie_fingerprint() {
        let reading = BrokerReading {
            pod: "q-0".into(),
            cookie: Some("sha256:ca00fccfb408".into()),
            ..BrokerReading::default()
        };
        assert!(!saved(reading).object("e", "q").to_string().contains("ca00fccfb408"));
    }
}
