//! Differences between a release and its profile, as `status` and `plan` report them. This file
//! covers the revision and its objects.

use std::fmt::Write as _;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::network::with_expose;
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, stateful_set_without_drift, with_broker_status, without_drift,
};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

/// The StatefulSet was changed manually.
pub fn with_set(change: impl Fn(&mut Value)) -> World {
    let world = without_drift();
    let mut set = stateful_set_without_drift(&world);
    change(&mut set);
    world.object("statefulset.prodmq", &set);
    world
}

/// Returns the lines that report differences.
fn rows(run: &Transcript) -> Vec<String> {
    let lines = run.stdout.lines().skip_while(|line| !line.trim_start().starts_with("drift"));
    lines
        .map(|line| line.trim_end().to_owned())
        .take_while(|line| !line.starts_with("forecast"))
        .collect()
}

fn in_json(list: &Value) -> String {
    let line = |one: &Value| {
        let text = |key: &str| one[key].as_str().unwrap_or("-").to_owned();
        format!(
            "{} {}: {} / {}",
            text("comparedWith"),
            text("kind"),
            text("desired"),
            text("actual")
        )
    };
    list.as_array().unwrap().iter().map(line).collect::<Vec<_>>().join("; ")
}

/// Returns the differences that both commands report, in both formats.
pub fn told(world: &World) -> String {
    let mut told = String::new();
    for verb in ["status", "plan"] {
        let run = world.run(&[verb, "prodmq"]);
        run.assert_unchanged();
        writeln!(told, "{verb} [exit {}]", run.code.unwrap()).unwrap();
        rows(&run).iter().chain(&refusal(&run)).for_each(|line| writeln!(told, "{line}").unwrap());
        let json = world.run(&[verb, "prodmq", "-o", "json"]);
        if json.json()["kind"] != "Error" {
            writeln!(told, "json: {}", in_json(&json.json()["drift"])).unwrap();
        }
    }
    told
}

/// Returns the error of a failed plan.
fn refusal(run: &Transcript) -> Vec<String> {
    run.stderr.lines().filter(|line| line.starts_with("error")).map(str::to_owned).collect()
}

#[test]
fn reports_no_difference_for_a_matching_release() {
    assert_snapshot!(told(&without_drift()), @"
    status [exit 0]
    json: 
    plan [exit 0]
    json:
    ");
    let users = json!([{"name": "user", "tags": ["administrator"]}]);
    assert_snapshot!(told(&with_broker_status(&json!({"users": users, "flagsOff": []}))), @"
    status [exit 0]
    json: 
    plan [exit 0]
    json:
    ");
}

#[test]
fn plan_asks_the_brokers_even_without_changes() {
    for verb in ["plan", "install", "upgrade"] {
        let run = without_drift().run(&[verb, "prodmq"]).assert_exit(0);
        assert_eq!(run.asked_pods(), PODS, "{run}");
    }
}

#[test]
fn reports_changed_values_of_the_last_revision() {
    let world = without_drift();
    world.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));
    let told = told(&world).replace(&world.digest(), "WISHED");
    world.profile("prodmq", PROFILE);
    assert_snapshot!(told.replace(&world.digest(), "FOUND"), @"
    status [exit 0]
      drift         the last revision used different values or a different mqctl version: mqctl upgrade prodmq
    json: release values: WISHED / FOUND
    plan [exit 0]
    json:
    ");
}

#[test]
fn reports_a_profile_field_instead_of_its_chart_value() {
    let world = without_drift();
    world.profile("prodmq", &format!("{PROFILE}image: {{tag: 4.3.9-management}}\n"));
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         the StatefulSet uses rabbitmq:4.3.8-management, but the profile specifies rabbitmq:4.3.9-management: mqctl upgrade prodmq
    json: objects image: rabbitmq:4.3.9-management / rabbitmq:4.3.8-management
    plan [exit 0]
    json: objects image: rabbitmq:4.3.9-management / rabbitmq:4.3.8-management
    ");
}

#[test]
fn reverts_an_image_changed_outside_helm() {
    let world = with_set(|set| {
        set["spec"]["template"]["spec"]["containers"][0]["image"] = json!("rabbitmq:4.3.5");
    });
    let said = "Apply failed with 1 conflict: conflict with \"kubectl-set\" using apps/v1: .spec.template.spec.containers[name=\"rabbitmq\"].image\n";
    let manifest =
        DEPLOYED_MANIFEST.replace("  replicas:", "  podManagementPolicy: Parallel\n  replicas:");
    world.write("cluster/manifest", &manifest);
    world.object("next", &json!({"manifest": manifest}));
    world.write("cluster/dry-run.StatefulSet", said);
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         the StatefulSet uses rabbitmq:4.3.5, but the profile specifies rabbitmq:4.3.8-management: mqctl upgrade prodmq
    json: objects image: rabbitmq:4.3.8-management / rabbitmq:4.3.5
    plan [exit 0]
    json: objects field: - / -
    ");
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        plan.stdout.contains("image  (changed by kubectl-set)"),
        "named once, below its step: {plan}"
    );
}

#[test]
fn reports_another_number_of_brokers() {
    assert_snapshot!(told(&with_set(|set| set["spec"]["replicas"] = json!(5))), @"
    status [exit 4]
      drift         the StatefulSet has 5 brokers, but the profile specifies 3: mqctl upgrade prodmq
      problem       `prodmq-0` sees 3 of 5 members, so the brokers don't form one cluster
      problem       `prodmq-1` sees 3 of 5 members, so the brokers don't form one cluster
      problem       `prodmq-2` sees 3 of 5 members, so the brokers don't form one cluster
      Next: mqctl doctor prodmq
    json: objects replicas: 3 / 5
    plan [exit 0]
    json: objects replicas: 3 / 5
    ");
    assert_snapshot!(told(&with_set(|set| set["spec"]["replicas"] = json!(2))), @"
    status [exit 0]
      drift         the StatefulSet has 2 brokers, but the profile specifies 3: mqctl upgrade prodmq
    json: objects replicas: 3 / 2
    plan [exit 0]
    json: objects replicas: 3 / 2
    ");
    let plan =
        with_set(|set| set["spec"]["replicas"] = json!(2)).run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        plan.stdout.contains("~ the StatefulSet has 2 brokers, but the profile specifies 3\n"),
        "below its step: {plan}"
    );
    let recovered = with_set(|set| set["spec"]["replicas"] = json!(2));
    recovered.record_recovery("newest-first");
    assert!(
        !recovered.run(&["status", "prodmq"]).stdout.contains("drift"),
        "a recovery holds one back"
    );
}

#[test]
fn reports_another_volume_size_or_class() {
    let world = without_drift();
    let mut claim = objects::claim("data-prodmq-1");
    claim["spec"]["resources"]["requests"]["storage"] = json!("16Gi");
    world.object("persistentvolumeclaim.data-prodmq-1", &claim);
    assert_snapshot!(told(&world), @r"
    status [exit 0]
      drift         volume data-prodmq-1 is 16Gi, but the profile specifies 8Gi and volumes cannot shrink: storage: {size: 16Gi}   # in the profile
    json: objects storage: 8Gi / 16Gi
    plan [exit 0]
    drift from the profile
      objects  volume data-prodmq-1 is 16Gi, but the profile specifies 8Gi and volumes cannot shrink
               fix: storage: {size: 16Gi}   # in the profile
    json: objects storage: 8Gi / 16Gi
    ");
    let world = without_drift();
    let wish =
        |class: &str| world.profile("prodmq", &format!("{PROFILE}storage: {{class: {class}}}\n"));
    wish("standard");
    let mut live = stateful_set_without_drift(&world);
    live["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("standard");
    world.object("statefulset.prodmq", &live);
    wish("fast");
    let status = world.run(&["status", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(in_json(&status["drift"]), "objects storageClass: fast / standard");
    world.profile("prodmq", PROFILE);
    let status = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(
        rows(&status)[0]
            .contains("use class standard, but the profile specifies the cluster's default"),
        "{status}"
    );
}

#[test]
fn recommends_parallel_pod_management() {
    let world = with_set(|set| set["spec"]["podManagementPolicy"] = json!("OrderedReady"));
    assert_snapshot!(told(&world), @r"
    status [exit 0]
      drift         the StatefulSet is OrderedReady, but the profile requires Parallel: mqctl upgrade prodmq --recreate-statefulset
                    # its pods keep running
    json: objects podManagementPolicy: Parallel / OrderedReady
    plan [exit 0]
    drift from the profile
      objects  the StatefulSet is OrderedReady, but the profile requires Parallel
               fix: mqctl upgrade prodmq --recreate-statefulset
                    # its pods keep running
    json: objects podManagementPolicy: Parallel / OrderedReady
    ");
}

#[test]
fn reports_names_published_only_for_ready_pods() {
    let world = without_drift();
    let hidden = json!({"clusterIP": "None", "publishNotReadyAddresses": false});
    let headless =
        json!({"kind": "Service", "metadata": {"name": "prodmq-headless"}, "spec": hidden});
    world.object("service.prodmq-headless", &headless);
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         Service prodmq-headless only publishes ready pods, so booting brokers can't find each other: mqctl upgrade prodmq
    json: objects publishedAddresses: all pods / ready pods
    plan [exit 0]
    json: objects publishedAddresses: all pods / ready pods
    ");
}

#[test]
fn recreates_a_missing_service() {
    let world = without_drift();
    world.remove("cluster/service.prodmq");
    assert_snapshot!(told(&world), @"
    status [exit 4]
      drift         Service prodmq is missing: mqctl upgrade prodmq
      problem       Service prodmq doesn't route to any broker
      Next: mqctl doctor prodmq
    json: objects service: - / -
    plan [exit 0]
    json: objects service: - / -
    ");
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        plan.stdout.contains("~ Service prodmq is missing\n"),
        "named once, below its step: {plan}"
    );
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    assert!(!world.run(&["status", "prodmq"]).assert_exit(0).stdout.contains("drift"));
}

#[test]
fn reports_a_changed_credentials_secret() {
    let world = without_drift();
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    world.object(
        "runs-with",
        &objects::broker_credentials(Some(objects::COOKIE), objects::PASSWORD, objects::PASSWORD),
    );
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         Secret prodmq-mqctl-credentials is missing: mqctl upgrade prodmq
    json: objects secret: - / -
    plan [exit 0]
    json:
    ");
}

#[test]
fn reports_a_changed_external_service() {
    let world = with_expose(without_drift(), "{type: NodePort}");
    assert_snapshot!(told(&world), @"
    status [exit 0]
    json: objects expose: - / -
    plan [exit 0]
    json:
    ");
    let status = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(
        status.stdout.contains("exposed       not yet; run mqctl expose prodmq"),
        "named once: {status}"
    );
    world.run(&[
        "expose",
        "prodmq",
        "--type",
        "LoadBalancer",
        "--source-range",
        "10.0.0.0/8",
        "--yes",
        "--timeout",
        "1s",
    ]);
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         the profile specifies Service prodmq-external with type NodePort instead of LoadBalancer; source ranges none instead of 10.0.0.0/8: mqctl expose prodmq
    json: objects expose: - / -
    plan [exit 0]
    json:
    ");
}

#[test]
fn reports_another_default_user() {
    let world = without_drift();
    world.profile("prodmq", &format!("{PROFILE}credentials: {{username: shop}}\n"));
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         the release was installed with user `user`, but the profile specifies `shop`: credentials: {username: user}   # in the profile
    json: release username: shop / user
    plan [exit 78]
    error: the release was installed with user `user`, but the profile specifies `shop`; nothing was changed
    ");
}

#[test]
fn compares_external_charts_by_profile_fields() {
    let world = without_drift();
    use_external_chart(&world, "bitnami", ", podManagementPolicy: Parallel");
    world.object("release", &external_release("16.0.16"));
    let mut set = stateful_set_without_drift(&World::installed());
    set["spec"]["template"]["spec"]["containers"][0]["image"] =
        json!("mirror.example:5000/mq/rabbitmq:4.3.5");
    world.object("statefulset.prodmq", &set);
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         the StatefulSet uses mirror.example:5000/mq/rabbitmq:4.3.5, but the profile specifies rabbitmq:4.3.8-management: mqctl upgrade prodmq
    json: objects image: rabbitmq:4.3.8-management / mirror.example:5000/mq/rabbitmq:4.3.5
    plan [exit 0]
    json: objects image: rabbitmq:4.3.8-management / mirror.example:5000/mq/rabbitmq:4.3.5
    ");
    set["spec"]["template"]["spec"]["containers"][0]["image"] =
        json!("mirror.example:5000/mq/rabbitmq:4.3.8-management");
    world.object("statefulset.prodmq", &set);
    assert!(!told(&world).contains("image"), "the registry is the chart's");
}

/// The last broker keeps crashing, and the live ConfigMap has this list of plugins.
fn crashing_with_plugins(plugins: &str) -> World {
    let world = with_set(|set| {
        set["spec"]["template"]["spec"]["volumes"] =
            json!([{"name": "config", "configMap": {"name": "prodmq-config"}}]);
    });
    let status = json!({"containerStatuses": [{
        "name": "rabbitmq", "restartCount": 3, "state": {"terminated": {"exitCode": 1}},
    }]});
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &status));
    world.write("cluster/probe.prodmq-2", "");

    let mut config = objects::named("ConfigMap", "prodmq-config");
    config["data"] = json!({"enabled_plugins": "[rabbitmq_shovel].\n"});
    let manifest = format!("---\n{config}\n");
    world.write("cluster/manifest", &manifest);
    world.object("next", &json!({"manifest": manifest}));

    config["metadata"]["annotations"] = json!({"meta.helm.sh/release-name": "prodmq"});
    config["data"] = json!({"enabled_plugins": plugins, "added": "by hand"});
    world.object("configmap.prodmq-config", &config);
    world
}

#[test]
fn doctor_shows_an_edited_config_map() {
    let run = crashing_with_plugins("[oops\ndefault_pass = Canary1\n").run(&["doctor", "prodmq"]);
    for words in ["ConfigMap/prodmq-config data.enabled_plugins", "mqctl upgrade"] {
        assert!(run.stdout.contains(words), "{words}: {run}");
    }
    assert!(!run.stdout.contains("Canary"), "{run}");
}

#[test]
fn an_edited_config_map_is_drift() {
    for (plugins, is_edited) in [("[oops", true), ("[rabbitmq_shovel].", false)] {
        let run = crashing_with_plugins(plugins).run(&["plan", "prodmq"]);
        assert_eq!(run.output().contains("prodmq-config was changed"), is_edited, "{run}");
    }
}
