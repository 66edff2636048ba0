//! Saves the initial evidence of an outage in the cluster, because a broker overwrites the
//! underlying files every time it starts.

use crate::diagnosis::outage::evidence::saved_readings::{SaveEffect, SavedReadings};
use crate::engine::{Impact, Plan, Step, Verb};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::process::StdinPart;

/// Plans to save these readings. Replacing readings from an earlier outage requires confirmation.
pub(crate) fn plan(
    release: &Release,
    state: &ClusterState,
    readings: &SavedReadings,
    effect: SaveEffect,
) -> Plan {
    let steps = match effect {
        SaveEffect::Nothing => Vec::new(),
        SaveEffect::Adds => {
            vec![save(release, readings, Impact::Additive, "the first readings from this outage")]
        }
        SaveEffect::Replaces => {
            let detail = "replaces the readings from an earlier outage";
            vec![save(release, readings, Impact::Modifying, detail)]
        }
    };

    Plan {
        summary: "Save what the brokers' volumes show".to_owned(),
        no_change_message: "nothing to save".into(),
        // The API server checks the ConfigMap's resource version, so two mqctl processes can't
        // overwrite each other's readings.
        lease: None,
        ..Plan::new("recover", release, state, steps)
    }
}

fn save(release: &Release, readings: &SavedReadings, impact: Impact, detail: &str) -> Step {
    let name = &release.names.evidence;
    let manifest = readings.object(name, &release.target).to_string();
    Step::new(impact, Verb::WRITE, format!("ConfigMap {name}"), detail)
        .run(kubectl::apply(
            &release.target,
            &[Kind::ConfigMap.named(name)],
            vec![StdinPart::Text(manifest)],
        ))
        .done(format!("Saved the evidence in ConfigMap {name}: what each volume shows"))
}
