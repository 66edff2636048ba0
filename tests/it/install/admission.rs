//! API server errors that mqctl catches before creating anything: invalid values, policies and
//! quotas.

use crate::fixtures::charts::{rendered_manifest, rendered_revision, use_external_chart};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

/// Sets the API server's response to a dry run of the first install.
fn refused(world: &World, words: &str) -> Transcript {
    world.respond("kubectl * apply --server-side --dry-run=server *", 1, "", words);
    let run = world.run(&["plan", "prodmq"]).assert_exit(65);
    run.assert_unchanged();
    run
}

#[test]
fn suggests_a_value_for_a_policy_that_rejects_pods() {
    let policy = "The statefulsets \"prodmq\" is invalid: : ValidatingAdmissionPolicy 'probes' with binding 'probes' denied \
                  request: every container needs a liveness probe and a readiness probe\n";
    let world = World::with_secrets();
    world.object("namespace.rabbitmq", &crate::harness::objects::named("Namespace", "rabbitmq"));
    world.object("next", &rendered_revision("builtin"));
    let run = refused(&world, policy);
    assert!(
        run.stderr.contains(
            "every container needs a liveness probe and a readiness probe; nothing was changed"
        ),
        "{run}"
    );
    assert!(run.stderr.contains("hint: change `values.livenessProbe` in the profile"), "{run}");
    let quota = "Error from server (Forbidden): pods \"prodmq-0\" is forbidden: failed quota: team: must specify limits.cpu\n";
    let world = World::with_secrets();
    world.object("namespace.rabbitmq", &crate::harness::objects::named("Namespace", "rabbitmq"));
    world.object("next", &rendered_revision("builtin"));
    let run = refused(&world, quota);
    assert!(run.stderr.contains("hint: change `resources` in"), "{run}");
    let values = "values: {resources: {limits: {memory: 2Gi}}}";
    world.profile("prodmq", &format!("{PROFILE}{values}\n"));
    let run = refused(&world, quota);
    assert!(run.stderr.contains("hint: change `values.resources` in"), "{run}");
    world.profile("prodmq", &format!("{PROFILE}resources: {{limits: {{memory: 2Gi}}}}\n"));
    let run = refused(&world, quota);
    assert!(run.stderr.contains("hint: change `resources` in"), "{run}");
}

#[test]
fn rejects_invalid_objects_before_any_change() {
    let world = World::with_secrets();
    use_external_chart(&world, "bitnami", "");
    world.object("next", &rendered_revision("bitnami"));
    let invalid =
        "The Service \"prodmq\" is invalid: spec.ports[1].name: Duplicate value: \"amqp\"\n";
    let run = refused(&world, invalid);
    assert!(
        run.stderr.contains("spec.ports[1].name: Duplicate value: \"amqp\"; nothing was changed"),
        "{run}"
    );
    world.run(&["install", "prodmq", "--yes"]).assert_exit(65).assert_unchanged();
}

/// The API server only checks the node port range when it creates the Service.
#[test]
fn rejects_node_ports_outside_the_allowed_range() {
    let world = World::with_secrets();
    use_external_chart(
        &world,
        "bitnami",
        ", service: {type: NodePort, nodePorts: {amqp: '35600'}}",
    );
    for command in [&["plan", "--offline", "prodmq"][..], &["plan", "prodmq"]] {
        let run = world.run(command).assert_exit(0);
        assert!(
            run.to_string().contains("`values.service.nodePorts.amqp`: node port 35600 is outside"),
            "{run}"
        );
    }
}

/// If the namespace doesn't exist, mqctl validates objects in another one, whose policies don't
/// apply.
#[test]
fn ignores_policies_of_another_namespace() {
    let world = World::with_secrets();
    world.object("next", &rendered_revision("builtin"));
    let policy = "The statefulsets \"prodmq\" is invalid: : ValidatingAdmissionPolicy 'a' with binding 'a' denied request: no\n";
    world.respond(
        "kubectl * --namespace default apply --server-side --dry-run=server *",
        1,
        "",
        policy,
    );
    world.run(&["plan", "prodmq"]).assert_exit(0);
}

#[test]
fn checks_the_values_schema_without_helm() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}image: {{tag: 3.13.7-management-alpine}}\nvalues: {{users: [{{secret: orders, passwordKey: AMQP_PASSWORD}}]}}\n"));
    let run = world.run(&["plan", "--offline", "prodmq"]).assert_exit(65);
    assert!(run.calls.iter().all(|call| call.program == "git"), "{run}");
    assert!(
        run.stderr.contains("`values.users`   unknown key; ")
            && run.stderr.contains("`users:` at the top level"),
        "{run}"
    );
}

/// Sets up the profile and listeners for a TLS-only release.
fn with_tls() -> World {
    let settings = "listeners.tcp = none\\nweb_mqtt.ssl.port = 15676";
    with_values(&format!(
        "auth: {{tls: {{enabled: true, existingSecret: c}}}}, extraConfiguration: \"{settings}\""
    ))
}

fn with_values(values: &str) -> World {
    let world = World::installed();
    use_external_chart(&world, "bitnami", &format!(", {values}"));
    world
}

#[test]
fn warns_about_a_listener_without_a_service_port() {
    let files = "{enabled_plugins: '[rabbitmq_web_mqtt].', own.conf: web_mqtt.ssl.port = 15676}";
    let manifest = rendered_manifest("bitnami") + "---\nkind: ConfigMap\ndata: " + files;
    let world = with_tls();
    world.respond("helm template *", 0, &manifest, "");

    let run = world.run(&["plan", "--offline", "prodmq"]).assert_exit(0);
    assert!(
        run.stderr.contains("reach port 15676 (https/web-mqtt): no Service leads to it"),
        "{run}"
    );
    assert!(run.stderr.contains("{name: web-mqtt-tls, port: 15676, targetPort: 15676}]"), "{run}");
}

#[test]
fn prints_the_address_of_the_enabled_listener() {
    for (world, address) in [
        (with_tls(), "amqps://user@prodmq.rabbitmq.svc:5671"),
        (with_values("service: {ports: {amqp: 5673}}"), "amqp://user@prodmq.rabbitmq.svc:5673"),
    ] {
        for object in ["release", "statefulset.prodmq", "service.prodmq", "service.prodmq-headless"]
        {
            world.remove(&format!("cluster/{object}"));
        }
        let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
        assert!(run.stdout.contains(address), "{run}");
    }
}

#[test]
fn the_dry_run_does_not_collide_with_a_terminating_pod() {
    let world = World::with_secrets();
    world.object("next", &rendered_revision("builtin"));

    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.calls.iter().any(|call| call.stdin.contains("-0-dry-run")), "{run}");
}

#[test]
fn rejects_a_release_name_that_is_a_yaml_keyword() {
    let world = World::new();
    let init = world.run(&["init", "off", "--yes"]).assert_exit(64);
    assert!(init.stderr.contains("YAML keyword"), "{init}");

    world.profile("off", PROFILE);
    let run = world.run(&["install", "off", "--yes"]).assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: release: mq-off"), "{run}");
}
