//! Clusters with more pods than fit in one response.

use serde_json::{Value, json};

use crate::fixtures::clients::{ALL_PODS, APPLICATION_PODS, client_pod, with_misbehaving_clients};
use crate::harness::world::World;

/// The applications' pods come last.
fn crowded() -> World {
    let mut pods = vec![client_pod(250, "StatefulSet", "database"); 600];
    let applications: Value = serde_json::from_str(APPLICATION_PODS).unwrap();
    pods.extend_from_slice(applications["items"].as_array().unwrap());

    let world = with_misbehaving_clients();
    world.forget_responses(ALL_PODS);
    world.respond(ALL_PODS, 0, &json!({"items": pods}).to_string(), "");
    world
}

#[test]
fn reads_the_pods_in_pages_and_still_names_the_applications() {
    for command in [&["doctor", "prodmq"][..], &["clients", "list", "prodmq"]] {
        let run = crowded().run(command);
        assert_eq!(run.stdout, with_misbehaving_clients().run(command).stdout);
        assert!(run.stdout.contains("Deployment shop/"), "{run}");

        let pages = run.calls.iter().filter(|call| call.fits(ALL_PODS)).count();
        assert!(pages >= 3, "{run}");
    }
}
