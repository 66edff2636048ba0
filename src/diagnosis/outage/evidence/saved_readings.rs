//! Saves the first readings of an outage in a ConfigMap. Every start rewrites a broker's files, so
//! the first reading is the one to trust.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::ReadingSource;
use super::broker_reading::{BrokerReading, MetadataStore};
use crate::kube::objects::ConfigMap;
use crate::kube::target::Target;
use crate::system::timestamp::Timestamp;

/// The ConfigMap key that holds the evidence.
const KEY: &str = "evidence.json";

/// The saved readings, by pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedReadings {
    readings: BTreeMap<String, BrokerReading>,
    /// The ConfigMap's `resourceVersion`, so that the API server rejects our write if another
    /// process changed it in the meantime.
    #[serde(skip)]
    version: Option<String>,
}

/// What saving new readings does to the saved ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaveEffect {
    Nothing,
    /// Readings are only added.
    Adds,
    /// Readings from an earlier outage are replaced, because those brokers have run since.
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

    /// Returns whether the saved readings belong to the current outage, meaning at least one broker
    /// hasn't booted since. Otherwise a broker that's unreadable now may have served clients in
    /// between, making its saved reading stale.
    pub fn is_same_outage<'a>(&self, mut fresh: impl Iterator<Item = &'a BrokerReading>) -> bool {
        fresh.any(|reading| {
            self.readings.get(&reading.pod).is_some_and(|saved| is_same_boot(saved, reading))
        })
    }

    /// Returns whether a broker that started at `started` has been waiting for its peers ever since
    /// its reading was saved.
    pub fn has_waited_since(&self, started: Timestamp, reading: &BrokerReading) -> bool {
        let Some(saved) = self.readings.get(&reading.pod) else { return false };
        !reading.runs() && is_same_boot(saved, reading) && started <= saved.taken
    }

    /// Returns the saved reading for a volume created at `created`, unless the broker needs a
    /// repair. A repair requires the feature flags, which aren't saved.
    pub fn for_volume(&self, pod: &str, created: Option<Timestamp>) -> Option<&BrokerReading> {
        let saved = self.readings.get(pod)?;
        let needs_repair = saved.tables == Some(0);
        let is_same_volume = created.is_none_or(|created| created <= saved.taken);
        (is_same_volume && !needs_repair).then_some(saved)
    }

    /// Returns the reading to use for this pod, and its source. The first reading since the last
    /// boot takes precedence. A saved reading also stands in for a failed one, so callers must
    /// check `is_same_outage` first.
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

        // The VM's response and the files that control the next start come from the new reading.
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

    /// Adds the new readings without overwriting any from the same outage.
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

    /// Returns the ConfigMap, with nothing secret in it.
    pub fn object(&self, name: &str, target: &Target) -> Value {
        // ConfigMaps are more widely readable than Secrets, and a fingerprint could confirm a
        // guessed cookie.
        let mut saved = self.clone();
        for reading in saved.readings.values_mut() {
            reading.cookie = None;
        }

        let mut object = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": name, "labels": target.own_labels()},
            "data": {KEY: serde_json::to_string(&saved).unwrap_or_default()},
        });
        if let Some(version) = &self.version {
            object["metadata"]["resourceVersion"] = json!(version);
        }
        object
    }
}

/// Returns whether the broker hasn't booted between the two readings, so they belong to the same
/// outage. A volume that had data and is now blank counts as a new volume.
fn is_same_boot(saved: &BrokerReading, fresh: &BrokerReading) -> bool {
    saved.store == fresh.store && saved.last_boot() == fresh.last_boot()
}

/// Returns whether the list of running members and Mnesia's log are untouched since the saved
/// reading.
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
            SavedReadings::read(
                &objects::read(&saved(good.clone()).object("e", &Target::default())).unwrap()
            ),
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
                SavedReadings::read(
                    &objects::read(&saved(bad.clone()).object("e", &Target::default())).unwrap()
                ),
                SavedReadings::default(),
                "{bad:?}"
            );
        }

        let probe = "@@ id\npod=q-0 node=rabbit@q-0;id now=1\n@@ times\n1 schema.DAT\n";
        assert!(BrokerReading::parse(probe).unwrap_err().contains("is not a valid broker name"));
    }

    #[test]
    fn does_not_save_the_cookie_fingerprint() {
        let reading = BrokerReading {
            pod: "q-0".into(),
            cookie: Some("sha256:ca00fccfb408".into()),
            ..BrokerReading::default()
        };
        assert!(
            !saved(reading).object("e", &Target::default()).to_string().contains("ca00fccfb408")
        );
    }
}
