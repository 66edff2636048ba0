//! Every attempt to get past Bitnami's last free image leads to `migrate`.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::versions::on_mnesia;
use super::{brokers_say, refused};
use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::clients::old_release_with_legacy_client;
use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::plain_helm::{IMPORT_STABLE, installed_by_helm, stable};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::world::{PROFILE, World};

const ARCHIVE: &str = "bitnamilegacy/rabbitmq";
const MIGRATE: &str = "mqctl migrate prodmq --chart builtin";

/// A Bitnami release on the `running` version, whose profile has this image.
fn on_bitnami(running: &str, repository: &str, tag: &str) -> World {
    let world = on_mnesia(running, tag);
    use_external_chart(&world, "bitnami", "");
    let fields = format!(
        "chart: {{ref: ../charts/bitnami-like}}\nimage: {{repository: {repository}, tag: {tag}}}\n\
         values: {{fullnameOverride: prodmq}}\n"
    );
    world.profile("prodmq", &format!("{PROFILE}{fields}"));
    world.object("release", &external_release("16.0.16"));
    world
}

fn refusal(world: &World, command: &str, to: &str) -> String {
    refused(&world.run(&[command, "prodmq", "--to", to]), 78)
}

#[test]
fn a_version_past_the_last_free_image_leads_to_migrate() {
    let world = on_bitnami("4.0.5", ARCHIVE, "4.0.5");
    assert_snapshot!(refusal(&world, "upgrade", "4.3"), @"
    $ mqctl upgrade prodmq --to 4.3   [exit 78]
    error: `bitnamilegacy/rabbitmq` has no 4.3, because Bitnami's free images ended at RabbitMQ 4.1.3; nothing was changed
    hint: switch to the official image, then upgrade:
          mqctl migrate prodmq --chart builtin && mqctl upgrade prodmq --to 4.3
    see: mqctl explain VERSION-STEP
    ");

    for to in ["4.3", "4.3.6", "4.1.4-debian-12-r0"] {
        let output = refusal(&world, "plan", to);
        assert!(output.contains(MIGRATE) && !output.contains("TAG"), "{output}");
    }
}

#[test]
fn an_edited_tag_has_to_be_restored_first() {
    let output = refused(&on_bitnami("4.0.5", ARCHIVE, "4.2.1").run(&UPGRADE), 78);
    assert!(output.contains("image: {tag: 4.0.5}") && output.contains(MIGRATE), "{output}");
}

#[test]
fn old_brokers_are_upgraded_before_the_switch() {
    let world = on_bitnami("3.8.34", ARCHIVE, "3.8.34-debian-11-r0");
    let output = refusal(&world, "upgrade", "4.3");
    assert!(output.contains("upgrade prodmq --to 3.10.25 --via 3.9.29 &&"), "{output}");

    let run = world.run(&["plan", "prodmq", "--to", "3.10.25", "--via", "3.9.29"]);
    assert!(!run.stderr.contains("VERSION-STEP"), "{run}");
}

#[test]
fn a_private_registry_may_have_newer_tags() {
    let mirror = on_bitnami("4.0.5", "hub.example/bitnami/rabbitmq", "4.0.5");
    let output = refusal(&mirror, "upgrade", "4.3");
    assert!(output.contains(MIGRATE) && output.contains("--to TAG"), "{output}");

    let run = mirror.run(&["plan", "prodmq", "--to", "4.2.1-debian-12-r0"]);
    assert!(!run.stderr.contains("VERSION-STEP"), "{run}");

    let custom = on_bitnami("4.0.5", "hub.example/ours/rabbitmq", "4.0.5");
    assert!(!refusal(&custom, "upgrade", "4.3").contains("migrate"));
}

#[test]
fn plan_leads_there_without_a_profile() {
    let world = old_release_with_legacy_client();
    let file = "cluster/statefulset.prodmq";
    world.write(
        file,
        &read_file(&world, file).replace("rabbitmq:4.3.8", &format!("{ARCHIVE}:3.13.7")),
    );

    let run = world.run(&["plan", "prodmq", "--to", "4.3"]).assert_exit(0);
    assert!(run.stdout.contains("migrate prodmq --chart builtin"), "{run}");
    assert!(!run.stdout.contains("the tool that deploys"), "{run}");
}

#[test]
fn an_edited_chart_has_to_be_restored_first() {
    let world = installed_by_helm(&stable());
    world.run(&IMPORT_STABLE).assert_exit(0);
    let original = read_file(&world, PROFILE_FILE);
    world.profile("prodmq", PROFILE);

    let output = refused(&world.run(&UPGRADE), 78);
    let init = "init prodmq --from-release prodmq --replace --namespace rabbitmq";
    assert!(output.contains(init) && output.contains(MIGRATE), "{output}");

    let with_chart = format!("{init} --chart ./charts/stable-like --yes");
    world.run(&with_chart.split(' ').collect::<Vec<_>>()).assert_exit(0);
    assert_eq!(read_file(&world, PROFILE_FILE), original);
}

#[test]
fn ending_the_mirroring_changes_nothing_else() {
    let hints = |definition: Value, is_alone: bool| {
        let rule = json!({
            "pattern": "^a", "applyTo": "queues", "priority": 2, "definition": definition,
            "isOperator": false, "isAlone": is_alone,
        });
        let uses = json!([{"habit": "mirroring", "policy": ["/", "ha"], "rule": rule}]);
        let status = json!({"version": "3.13.7", "khepri": false, "flagsOff": [], "uses": uses});
        let world = on_mnesia("3.13.7", "3.13.7");
        brokers_say(&world, &status);
        refusal(&world, "upgrade", "4.3")
    };

    let alone = hints(json!({"ha-mode": "all"}), true);
    assert!(alone.contains("mqctl ctl prodmq -- clear_policy --vhost / ha"), "{alone}");
    assert!(alone.contains("--queues quorum --image-tag 4.3.8"), "{alone}");

    let beside_others = hints(json!({"ha-mode": "all"}), false);
    let replacement = r#"--priority=2 ha '^a' '{"queue-mode":"default"}'"#;
    assert!(beside_others.contains(replacement), "{beside_others}");

    let with_limit = hints(json!({"ha-mode": "all", "max-length": 5}), true);
    assert!(with_limit.contains(r#"{"max-length":5,"queue-mode":"default"}"#), "{with_limit}");
}
