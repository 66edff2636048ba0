//! What a refused upgrade to RabbitMQ 4.3 leaves behind, and whether the brokers can continue with
//! it.
//!
//! A pod of 4.3 moves the metadata of a Mnesia cluster into the Khepri stores of all members, and
//! only then refuses to start. The brokers that still run have lost their metadata. To use it in
//! Khepri, they need the feature flag `khepri_db` in their files.
//! Source: RabbitMQ documentation, Metadata Store; seen and repaired with 4.0.5 and 4.3.6.

use super::broker_reading::MetadataStore;
use super::{BrokerEvidence, Evidence};

pub use crate::live::journal::recovery::MetadataRepair;

const KHEPRI_FLAG: &str = "khepri_db";

impl MetadataRepair {
    /// Finds the brokers that ran or still run without their metadata, and those that 4.3 refused
    /// to start.
    ///
    /// # Errors
    /// Why the evidence does not match a refused upgrade to 4.3.
    pub fn from_evidence(evidence: &Evidence) -> Result<Self, String> {
        let (damaged, refused): (Vec<&BrokerEvidence>, Vec<&BrokerEvidence>) =
            evidence.nodes.iter().partition(|node| node.has_lost_metadata());

        if damaged.is_empty() {
            return Err("no broker has lost its Mnesia tables".to_owned());
        }
        for node in &refused {
            require_refused(node)?;
        }
        if refused.is_empty() {
            return Err(
                "4.3 has refused no broker, so mqctl cannot tell where the metadata is".to_owned()
            );
        }

        Ok(Self {
            flags: flags_of(&damaged)?,
            damaged: damaged.iter().map(|node| evidence.name_of(&node.pod)).collect(),
            refused: refused.iter().map(|node| evidence.name_of(&node.pod)).collect(),
        })
    }

    /// Returns the names (`rabbit@…`) of all brokers, damaged and refused.
    pub fn nodes(&self) -> impl Iterator<Item = &String> {
        self.damaged.iter().chain(&self.refused)
    }

    /// Returns the content of the feature flags file in RabbitMQ's format.
    pub fn file(&self) -> String {
        format!("[{}].", self.flags.join(",\n "))
    }

    /// Returns whether the broker needs no repair: it runs with its metadata, or its files have the
    /// right flags.
    pub fn is_repaired(&self, node: &BrokerEvidence) -> bool {
        if node.runs {
            return !node.runs_without_metadata();
        }
        node.reading.as_ref().is_some_and(|reading| reading.flags == self.flags)
    }
}

/// Checks that 4.3 refused to start the broker: its volume has Khepri's files, or its container
/// crashes.
fn require_refused(node: &BrokerEvidence) -> Result<(), String> {
    let pod = &node.pod;
    match node.store() {
        _ if node.runs => Err(format!("{pod} serves clients and has its metadata")),
        Some(MetadataStore::Blank) => {
            Err(format!("the volume of {pod} is blank: the metadata is not on it"))
        }
        Some(MetadataStore::Khepri | MetadataStore::Both) => Ok(()),
        _ if node.crashes => Ok(()),
        Some(MetadataStore::Mnesia) => {
            Err(format!("{pod} has no Khepri files and may still start"))
        }
        None => Err(format!("{pod} could not be read")),
    }
}

/// Returns the feature flags of the damaged brokers, with `khepri_db` added. They must all have the
/// same.
fn flags_of(damaged: &[&BrokerEvidence]) -> Result<Vec<String>, String> {
    let pods: Vec<&str> = damaged.iter().map(|node| node.pod.as_str()).collect();
    let mut lists = damaged.iter().map(|node| match &node.reading {
        Some(reading) => with_khepri(&reading.flags),
        None => Vec::new(),
    });

    let first = lists.next().unwrap_or_default();
    if first.is_empty() {
        return Err(format!("the feature flags of {} could not be read", pods[0]));
    }
    if lists.any(|list| list != first) {
        return Err(format!("the feature flags of {} differ", pods.join(", ")));
    }
    Ok(first)
}

/// Adds `khepri_db` and sorts the flags in Erlang's order, as RabbitMQ does. An empty list stays
/// empty.
fn with_khepri(flags: &[String]) -> Vec<String> {
    let mut flags = flags.to_vec();
    if !flags.is_empty() && !flags.iter().any(|flag| flag == KHEPRI_FLAG) {
        flags.push(KHEPRI_FLAG.to_owned());
    }
    flags.sort_by(|a, b| a.trim_matches('\'').cmp(b.trim_matches('\'')));
    flags
}
