//! Saves the first evidence of an outage in the cluster, because every start of a broker rewrites
//! the files that it is read from.

use crate::diagnosis::evidence::saved_readings::{SaveEffect, SavedReadings};
use crate::engine::{Impact, Plan, Step};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::process::StdinPart;

/// Plans to save these readings. They replace the readings of an earlier outage only if the user
/// agrees.
pub(crate) fn plan(
    release: &Release,
    state: &ClusterState,
    readings: &SavedReadings,
    effect: SaveEffect,
) -> Plan {
    let steps = match effect {
        SaveEffect::Nothing => Vec::new(),
        SaveEffect::Adds => {
            vec![save(release, readings, Impact::Additive, "first evidence of this outage")]
        }
        SaveEffect::Replaces => {
            let detail = "replaces the evidence of an earlier outage";
            vec![save(release, readings, Impact::Modifying, detail)]
        }
    };

    Plan {
        summary: "save the evidence".to_owned(),
        no_change_message: "nothing to save".into(),
        // The API server checks the version of the ConfigMap, so two mqctl processes cannot
        // overwrite each other's readings.
        lease: None,
        ..Plan::new("recover", release, state, steps)
    }
}

fn save(release: &Release, readings: &SavedReadings, impact: Impact, detail: &str) -> Step {
    let name = &release.names.evidence;
    let manifest = readings.object(name, release.name()).to_string();
    Step::new(impact, format!("ConfigMap {name}"), detail)
        .run(kubectl::apply(
            &release.target,
            &[Kind::ConfigMap.named(name)],
            vec![StdinPart::Text(manifest)],
        ))
        .done(format!("evidence saved in ConfigMap {name}"))
}
