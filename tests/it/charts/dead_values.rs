//! Warnings about values that the chart doesn't read.

use serde_json::{Map, Value, json};

use crate::fixtures::charts::{external_release, use_external_chart};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const CHECK: [&str; 3] = ["plan", "--offline", "prodmq"];

/// `unread` lists the JSON pointers of the values that the chart ignores.
fn bitnami(values: &str, unread: &str) -> World {
    let world = World::with_secrets();
    use_external_chart(&world, "bitnami", &format!(", {values}"));
    world.write("unread-values", unread);
    world
}

fn profile(world: &World) -> String {
    std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap()
}

fn renderings(run: &Transcript) -> usize {
    run.calls.iter().filter(|call| call.is_value_trial()).count()
}

#[test]
fn every_command_warns_about_a_dead_value() {
    const WARNING: &str = "profiles/prodmq.yaml:5: `values.extraConfigurations` has no effect on \
                           this chart; did you mean `extraConfiguration`?";

    let world = bitnami("extraConfigurations: heartbeat = 30", "/extraConfigurations");
    world.chart("release", &external_release("16.0.16"));
    for command in [
        &CHECK[..],
        &["plan", "prodmq"],
        &["install", "prodmq", "--yes"],
        &["upgrade", "prodmq", "--yes"],
    ] {
        let run = world.run(command);
        assert_eq!(run.output().matches(WARNING).count(), 1, "{run}");
    }
}

#[test]
fn suggests_the_likely_key_or_profile_field() {
    for (values, unread, ending) in [
        ("service: {amqpPort: 1}", "/service/amqpPort", "did you mean `service.ports.amqp`?"),
        ("forceBoot: {enabled: false}", "/forceBoot", "did you mean `clustering.forceBoot`?"),
        ("rabbitmq: {ulimitNofiles: a}", "/rabbitmq", "did you mean `ulimitNofiles`?"),
        ("service.type: NodePort", "/service.type", "instead of joining them with dots"),
        ("replicas: 5", "/replicas", "use the profile's `replicas` field"),
        ("rabbitmq: {password: (mqctl-secret password)}", "/rabbitmq", "`credentials` field"),
        (
            "persistence: {storageClassName: fast}",
            "/persistence/storageClassName",
            "`storage.class` field",
        ),
        ("startupProbe: {periodSeconds: 5}", "/startupProbe", "without `enabled: true`"),
        ("startupProbe: {scheme: HTTP}", "/startupProbe", "its section isn't enabled"),
        ("team: {a: 1, b: 2}, working: 1", "/team", "`values.team` has no effect on this chart"),
    ] {
        let run = bitnami(values, unread).run(&CHECK).assert_exit(0);
        assert!(run.stderr.contains(&format!("{ending}\n")), "{run}");
        assert_eq!(run.stderr.matches("has no effect").count(), 1, "{run}");
    }
}

#[test]
fn known_values_need_no_rendering() {
    let values = "service: {type: ClusterIP}, resources: {limits: {memory: 1Gi}}, unset: null, \
                  startupProbe: {enabled: false, periodSeconds: 5}";
    let run = bitnami(values, "").run(&["plan", "prodmq"]).assert_exit(0);
    assert_eq!(renderings(&run), 0, "{run}");
}

#[test]
fn locates_a_hundred_inherited_values_with_four_renderings() {
    let old: Map<String, Value> = (0..100).map(|it| (format!("old{it}"), it.into())).collect();
    let unread: Vec<String> = old.keys().map(|key| format!("/{key}")).collect();
    let world = bitnami("extraEnvVars: []", &unread.join(" "));
    world.profile("_base", &format!("values: {}\n", json!(old)));
    world.profile("prodmq", &format!("{}extends: _base.yaml\n", profile(&world)));

    let run = world.run(&CHECK).assert_exit(0);
    assert_eq!(run.stderr.matches("profiles/_base.yaml:1: `values.old").count(), 100, "{run}");
    assert_eq!(renderings(&run), 4, "{run}");
}

#[test]
fn spares_a_value_that_a_secret_template_may_read() {
    let world = bitnami("tenant: shop, extraConfiguration: (mqctl-secret conf)", "/tenant");
    let run = world.run(&CHECK).assert_exit(0);
    assert!(!run.stderr.contains("has no effect"), "{run}");
}

#[test]
fn downloads_a_remote_chart_once_or_says_that_it_could_not() {
    let world = bitnami("replicas: 5", "/replicas");
    let remote = "bitnami/rabbitmq, version: 16.0.16";
    let text = profile(&world).replace("../charts/bitnami-like", remote);
    world.profile("prodmq", &text.replace("repository: rabbitmq", "repository: acme/broker"));

    let run = world.run(&CHECK).assert_exit(0);
    assert!(run.stderr.contains("`values` could not be checked for typos"), "{run}");

    world.write("shown.chart", "name: rabbitmq\nversion: 16.0.16\n");
    world.write("shown.values", "auth: {username: user}\nclustering: {forceBoot: false}\n");
    let run = world.run(&CHECK).assert_exit(0);
    assert!(run.stderr.contains("`values.replicas` has no effect"), "{run}");
    let mut trial_calls = run.calls.iter().filter(|call| call.is_value_trial());
    assert!(!trial_calls.any(|call| call.fits("helm template * bitnami/rabbitmq *")), "{run}");
}

#[test]
fn rejects_a_literal_secret_even_if_the_chart_ignores_it() {
    for key in ["password", "erlangCookie"] {
        let world = bitnami(&format!("rabbitmq: {{{key}: hunter2hunter2}}"), "/rabbitmq");
        let run = world.run(&CHECK).assert_exit(65);
        assert!(run.stderr.contains("must not contain secrets; use `credentials`"), "{run}");
        assert!(!run.output().contains("hunter2"), "{run}");
    }
}

#[test]
fn only_a_rejected_trial_proves_that_the_chart_reads_a_value() {
    for (exit_code, is_unknown) in [(1, false), (137, true)] {
        let world = bitnami("tenant: shop", "/tenant");
        world.respond("helm template * <*xshop*", exit_code, "", "Error: stopped");

        let run = world.run(&CHECK).assert_exit(0);
        assert_eq!(run.stderr.contains("could not be checked for typos"), is_unknown, "{run}");
        assert!(!run.stderr.contains("has no effect"), "{run}");
    }
}

#[test]
fn no_field_replaces_the_switch_that_permits_other_images() {
    let world = World::with_secrets();
    use_external_chart(&world, "stable", ", global: {security: {allowInsecureImages: true}}");
    world.write("unread-values", "/global/security");

    let run = world.run(&CHECK).assert_exit(0);
    assert!(run.stderr.contains("has no effect on this chart\n"), "{run}");
}
