//! Each of a chart's objects is accepted, rejected or unchecked.

use serde_json::{Value, json};
use stand_in::status::{from_printed, recorded};

use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::world::World;

const PLAN: [&str; 2] = ["plan", "prodmq"];

/// The API server gives this answer for the StatefulSet.
fn answering(status: &Value) -> World {
    let world = wanting_more_memory();
    world.write("cluster/dry-run.StatefulSet", &status.to_string());
    world
}

fn with_pod_fields(fields: &str) -> String {
    DEPLOYED_MANIFEST.replace("      containers:", &format!("      {fields}\n      containers:"))
}

/// Like the API server, only complains while the object has the field.
fn reject_misspelled_field(world: &World) {
    let error = recorded("unknown field").to_string();
    world.respond("kubectl * apply * --dry-run=server * < *nodeSelecter*", 1, "", &error);
}

#[test]
fn the_stand_in_restores_a_status_from_what_kubectl_prints() {
    let all: Value = include_str!("../../statuses/recorded.json").parse().unwrap();
    for (name, case) in all.as_object().unwrap() {
        let restored = from_printed(case["kubectl"].as_str().unwrap().trim());
        assert_eq!(restored["code"], case["status"]["code"], "{name}");
    }
}

#[test]
fn a_rejection_refuses_the_plan_and_names_the_object_and_the_field() {
    for (case, said) in [
        ("unknown field", "spec.template.spec.nodeSelecter: field not declared in schema"),
        ("wrong type", "is invalid: spec.template.spec.tolerations[0].tolerationSeconds: expected"),
        ("invalid", "containers[0].resources.requests: Invalid value"),
        ("quota", "exceeded quota: small"),
        ("policy", "label `team` is required"),
    ] {
        let world = answering(&recorded(case));
        world.run(&PLAN).assert_exit(65);

        let run = world.run(&UPGRADE).assert_exit(65);
        run.assert_unchanged();
        assert!(run.stderr.contains(said) && run.stderr.contains("prodmq"), "{run}");
    }
}

#[test]
fn finds_the_bad_quantity_that_the_api_server_does_not_locate() {
    let world = with_next_manifest(&DEPLOYED_MANIFEST.replace("512Mi", "1 GB"));
    world.write("cluster/dry-run.StatefulSet", &recorded("bad quantity").to_string());

    let run = world.run(&PLAN).assert_exit(65);
    let field = "StatefulSet/prodmq: `spec.template.spec.containers.0.resources.limits.memory`";
    assert!(run.stderr.contains(field), "{run}");
}

#[test]
fn an_unchecked_object_is_in_the_plan_with_its_reason() {
    for (status, reason) in [
        (recorded("no permission"), "you aren't allowed to do a dry run in namespace `rabbitmq`"),
        (
            json!({"code": 500, "message": "the flux capacitor is full"}),
            "the flux capacitor is full",
        ),
    ] {
        let run = answering(&status).run(&["plan", "prodmq", "-o", "json"]).assert_exit(0);
        let row = format!("the API server didn't check StatefulSet/prodmq: {reason}");
        assert!(run.json()["warnings"].as_array().unwrap().contains(&json!(row)), "{run}");
    }
}

#[test]
fn a_webhook_that_is_down_refuses_a_deploy_but_not_a_repair() {
    let world = answering(&recorded("webhook is down"));
    let run = world.run(&UPGRADE).assert_exit(75);
    run.assert_unchanged();
    assert!(run.stderr.contains("failed calling webhook \"down.example.com\""), "{run}");

    edit_object(&world, "pod.prodmq-2", |pod| {
        pod["status"] = crate::harness::objects::unscheduled();
    });
    let run = world.run(&PLAN).assert_exit(0);
    assert!(run.output().contains("didn't check StatefulSet/prodmq"), "{run}");
}

#[test]
fn a_field_that_helm_has_been_dropping_is_only_a_warning() {
    let deployed = with_pod_fields("nodeSelecter: {disk: ssd}");
    let world = with_next_manifest(&deployed.replace("512Mi", "1Gi"));
    reject_misspelled_field(&world);
    world.run(&PLAN).assert_exit(65);

    world.write("cluster/manifest", &deployed);
    let run = world.run(&PLAN).assert_exit(0);
    assert!(run.output().contains("`spec.template.spec.nodeSelecter` has no effect"), "{run}");

    // It doesn't hide whatever else is wrong with the object.
    world.write("cluster/dry-run.StatefulSet", &recorded("invalid").to_string());
    world.run(&PLAN).assert_exit(65);
}

#[test]
fn a_repeated_variable_only_counts_if_helm_applies_on_the_server() {
    for (metadata, code) in [("{}", 0), (r#"{"applyMethod":"ssa"}"#, 65)] {
        let world = answering(&recorded("duplicate key"));
        world.respond("helm get metadata *", 0, metadata, "");
        let run = world.run(&PLAN).assert_exit(code);
        assert!(
            run.output().contains(if code == 0 { "same entry twice" } else { "duplicate" }),
            "{run}"
        );
    }
}

#[test]
fn a_repeated_variable_hides_no_other_error() {
    let variables = "{name: rabbitmq, env: [{name: A, value: first}, {name: A, value: last}],";
    let world = with_next_manifest(&DEPLOYED_MANIFEST.replace("{name: rabbitmq,", variables));
    let error = recorded("duplicate key").to_string();
    world.respond(r#"kubectl * apply * --dry-run=server * < *"first"*"#, 1, "", &error);
    world.respond("helm get metadata *", 0, "{}", "");

    let run = world.run(&PLAN).assert_exit(0);
    assert!(run.stdout.contains("sets a variable twice"), "{run}");

    world.write("cluster/dry-run.StatefulSet", &recorded("invalid").to_string());
    world.run(&PLAN).assert_exit(65);
}

#[test]
fn a_namespace_that_the_chart_creates_is_no_rejection() {
    let elsewhere = "---\nkind: Role\nmetadata: {name: reader, namespace: shop}\n";
    for (namespace, code) in [("---\nkind: Namespace\nmetadata: {name: shop}\n", 0), ("", 65)] {
        let world = with_next_manifest(&format!("{DEPLOYED_MANIFEST}{elsewhere}{namespace}"));
        world.write("cluster/dry-run.Role", &recorded("no namespace").to_string());
        world.run(&PLAN).assert_exit(code);
    }
}

#[test]
fn shows_the_api_servers_warnings() {
    let world = wanting_more_memory();
    let warning = "would violate PodSecurity \"restricted:latest\"";
    let pattern = r#"kubectl * apply * --dry-run=server * < *"kind":"StatefulSet"*"#;
    world.respond(pattern, 0, "", &format!("Warning: {warning}"));

    let run = world.run(&PLAN).assert_exit(0);
    assert_eq!(run.output().matches(&format!("StatefulSet/prodmq: {warning}")).count(), 1, "{run}");
}
