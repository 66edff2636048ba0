//! Saves the first evidence of an outage in the cluster, because every start of a broker rewrites the files that it is
//! read from. Pure.

use super::{Impact, Plan, Step};
use crate::cluster::ClusterState;
use crate::profile::Release;
use crate::recovery::saved_readings::{SaveEffect, SavedReadings};
use crate::tools::kubectl;
use crate::tools::process::StdinPart;

/// Plans to save these readings. They replace the readings of an earlier outage only if the user agrees.
pub(crate) fn keep(release: &Release, state: &ClusterState, kept: &SavedReadings, keeping: SaveEffect) -> Plan {
    let name = &release.names.evidence;
    let (impact, detail) = match keeping {
        SaveEffect::Replaces => (Impact::Modifying, "replaces the evidence of an earlier outage"),
        SaveEffect::Nothing | SaveEffect::Adds => (Impact::Additive, "first evidence of this outage"),
    };
    let mut steps = Vec::new();
    if keeping != SaveEffect::Nothing {
        let manifest = kept.object(name, release.name()).to_string();
        let step = Step::new(impact, format!("ConfigMap {name}"), detail)
            .run(kubectl::apply(&release.target, vec![StdinPart::Text(manifest)]))
            .done(format!("evidence saved in ConfigMap {name}"));
        steps.push(step);
    }
    Plan {
        summary: "save the evidence".to_owned(),
        no_change_message: "nothing to save".to_owned(),
        // The API server checks the version of the ConfigMap, so two mqctl processes cannot overwrite each other's
        // readings.
        lease: None,
        ..Plan::new("recover", release, state, steps)
    }
}
