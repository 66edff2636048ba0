//! A remote cluster: logins that need the user, tokens that expire, and a link that drops.

mod everyday;
mod journey;
mod kubeconfigs;
mod oidc;
mod outages;
mod tokens;

use serde_json::json;

use crate::harness::remote::{Cut, Outage};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 4] = ["upgrade", NAME, "--yes", "-v"];

const WAITING: &str = "The API server isn't responding";
const RESUMED: &str = "The API server is responding again";

/// Only the real upgrade has this flag, and not the dry runs before it.
const BEFORE_HELM: Cut =
    Cut { call: "^helm .*--history-max", nth: 1, outage: Outage::Refuse, seconds: 5 };

pub(crate) fn tests() -> Vec<Test> {
    [
        journey::tests(),
        everyday::tests(),
        outages::tests(),
        tokens::tests(),
        kubeconfigs::tests(),
        oidc::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Makes a change to the profile that restarts nothing.
fn annotate_service(world: &mut World, value: &str) {
    world.set_field("/values/service", json!({"annotations": {"changed": value}}));
}

#[track_caller]
fn assert_annotated(world: &World, value: &str) {
    let service = world.namespace.object("service", NAME);
    assert_eq!(service["metadata"]["annotations"]["changed"], value);
    assert_finished(world);
}

/// Checks that the last command released its lock and closed its journal entry. Otherwise the
/// release wouldn't count as healthy.
#[track_caller]
fn assert_finished(world: &World) {
    let lease = world.namespace.object("lease", "mq-mqctl");
    assert!(lease.is_null(), "the Lease was not released: {lease:#}");
    world.assert_healthy();
}
