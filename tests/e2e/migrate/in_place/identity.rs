//! What a switch must leave as it is.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::harness::outage::eval;
use crate::harness::world::{NAME, World};

const BROKER: &str = "{node(), rabbit_misc:version(), rabbit_queue_type:default(), \
                      lists:sort(maps:keys(rabbit_feature_flags:list(enabled)))}.";

/// Each fact, by its description.
pub(super) struct Identity(BTreeMap<String, Value>);

impl Identity {
    pub(super) fn of(world: &World) -> Self {
        let mut facts = BTreeMap::new();

        for object in world.namespace.list("services,persistentvolumeclaims") {
            let metadata = &object["metadata"];
            facts.insert(format!("the UID of {}", metadata["name"]), metadata["uid"].clone());
        }

        let service = world.namespace.object("service", NAME);
        for field in ["/metadata/annotations", "/spec/type", "/spec/clusterIP", "/status"] {
            facts.insert(format!("the Service's {field}"), json!(service.pointer(field)));
        }

        // Clients can't tell the order of the ports, or what the container calls them.
        let ports = service["spec"]["ports"].as_array().expect("ports").iter();
        let ports: Value = ports
            .map(|port| (port["port"].to_string(), json!([port["name"], port["nodePort"]])))
            .collect();
        facts.insert("the Service's ports".to_owned(), ports);

        let secret = world.namespace.object("secret", NAME);
        facts.insert("the Secret".to_owned(), json!([secret["metadata"]["uid"], secret["data"]]));
        facts.insert("the broker".to_owned(), eval(world, "mq-0", BROKER).into());

        Self(facts)
    }

    #[track_caller]
    pub(super) fn assert_kept(&self, world: &World) {
        let Self(now) = Self::of(world);
        for (fact, before) in &self.0 {
            assert_eq!(now.get(fact), Some(before), "{fact} changed");
        }
    }
}
