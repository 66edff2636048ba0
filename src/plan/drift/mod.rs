//! Differences between a release and its profile (drift): in the revision, the objects and the brokers. Each difference
//! is reported once, with its remedy. Pure.

use serde_json::{Value, json};

use crate::cluster::ClusterState;
use crate::profile::definitions::Definitions;
use crate::profile::{Profile, Release};
use crate::tools::rabbitmq;

pub(crate) use crate::plan::drift::difference::DriftInput;
pub use crate::plan::drift::difference::{Difference, DriftKind, Remedy};
pub(crate) use crate::plan::drift::objects::{policy, replicas, requests_size, storage, storage_class, username};
pub(crate) use crate::plan::drift::settings::{awaiting_restart, is_lacking};

mod broker;
pub mod difference;
pub mod exposure;
mod objects;
mod settings;

fn upgrade(profile: &Profile) -> Remedy {
    Remedy::Upgrade(format!("mqctl upgrade {}", profile.name))
}

/// Asks the brokers what is needed to compare them with the profile and its definitions.
pub(crate) fn status_query(profile: &Profile, definitions: Option<&Definitions>) -> rabbitmq::StatusQuery {
    let defined = definitions.map(|_| rabbitmq::Detail::Defined);
    rabbitmq::StatusQuery::default().comparing(profile.broker_settings()).with(defined)
}

/// Returns whether an upgrade would remove a difference that the comparison of the values does not show.
pub(crate) fn upgrade_fixes_drift(release: &Release, state: &ClusterState) -> bool {
    let input = DriftInput { release, state, answers: Vec::new(), definitions: None };
    let all = input.differences();
    all.iter().any(|one| one.is_fixed_by_upgrade() && !matches!(one.kind, DriftKind::Values | DriftKind::Secret))
}

pub(crate) fn to_json<'a>(differences: impl IntoIterator<Item = &'a Difference>) -> Value {
    let to_json = |one: &Difference| {
        json!({
            "kind": one.kind, "with": one.kind.side(), "subject": one.subject, "wished": one.desired,
            "found": one.found, "message": one.message, "fix": one.remedy.as_str(),
        })
    };
    differences.into_iter().map(to_json).collect()
}

/// Returns the drift section of the output. It is empty if there are no differences.
pub(crate) fn lines(differences: &[Difference]) -> Vec<String> {
    if differences.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["drift: differences from the profile, and how to fix them".to_owned()];
    for one in differences {
        lines.push(format!("  {:<7}  {}", one.kind.side(), one.message));
        lines.push(format!("  {:<7}  fix: {}", "", one.remedy));
    }
    lines
}
