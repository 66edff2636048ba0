//! Declared objects from `rabbitmqctl export_definitions`, compared before and after a rebuild.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::harness::amqp::{Broker, Kind};
use crate::harness::world::World;

/// The export sections to compare.
const KINDS: [&str; 9] = [
    "users",
    "vhosts",
    "permissions",
    "topic_permissions",
    "parameters",
    "policies",
    "exchanges",
    "queues",
    "bindings",
];

/// A snapshot of a broker's objects, each with its kind.
pub(super) struct Objects(BTreeSet<String>);

impl Objects {
    /// Declares one object of each kind, and saves all objects.
    #[track_caller]
    pub(super) fn declare(world: &World, password: &str) -> Self {
        // An import on 3.10 may silently skip a binding.
        Broker::of(&world.namespace, world.pod(0), password).bind("sales", Kind::Quorum, "eu.#");

        // The CLI never sees EOF on stdin here, so it reads from a file.
        let import = "rabbitmqctl -q import_definitions \"$file\" >/dev/null || exit 1";
        let import = format!("file=$(mktemp)\ncat >\"$file\" <<'END'\n{}\nEND\n{import}\n", some());
        let all = exported(world, world.pod(0), &import);

        for kind in
            ["users", "vhosts", "permissions", "policies", "exchanges", "queues", "bindings"]
        {
            assert!(all.iter().any(|object| object.starts_with(kind)), "none of {kind}: {all:#?}");
        }
        Self(all)
    }

    /// Returns the saved objects that no longer exist.
    #[track_caller]
    pub(super) fn gone(&self, world: &World) -> Vec<String> {
        self.0.difference(&exported(world, world.pod(0), "")).cloned().collect()
    }
}

fn some() -> Value {
    let hash = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";
    json!({
        "vhosts": [{"name": "shop"}],
        "users": [{"name": "clerk", "password_hash": hash, "hashing_algorithm": "rabbit_password_hashing_sha256", "tags": ""}],
        "permissions": [{"user": "clerk", "vhost": "shop", "configure": "", "write": ".*", "read": "^orders"}],
        "policies": [{"vhost": "shop", "name": "short", "pattern": "^tmp", "apply-to": "queues", "priority": 1,
            "definition": {"max-length": 10}}],
    })
}

/// Returns each object with its kind.
#[track_caller]
fn exported(world: &World, pod: &str, before: &str) -> BTreeSet<String> {
    let said = world.namespace.shell(pod, &format!("{before}rabbitmqctl -q export_definitions -"));
    let text = said.find('{').map_or("", |begin| &said[begin..]);
    let all: Value =
        serde_json::from_str(text).unwrap_or_else(|e| panic!("no definitions ({e}): {said}"));
    let of = |kind: &str| {
        let list = all[kind].as_array().into_iter().flatten();
        list.map(|object| format!("{kind} {object}")).collect::<Vec<_>>()
    };
    KINDS.into_iter().flat_map(of).collect()
}
