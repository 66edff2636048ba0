//! Follows `docs/gitops.md`, with the files in `examples/`.

use std::fs;

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::release::Release;
use super::suspension::{first_hint, refused, run_as_admin};
use crate::harness::environment::{Helm, MNESIA};
use crate::harness::gitops::{Controller, Tool};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::shown::Page;

const WITHOUT_CHART: [&str; 4] = ["install", NAME, "--without-chart", "--yes"];

pub(super) fn tests() -> Vec<Test> {
    let test = |tool: Tool, body: fn(&World)| {
        let name = format!("the guide, {}", tool.word());
        tool.needed_by(Setup::builtin(Helm::Four, MNESIA, 1).test(&name, move |world| body(world)))
    };
    vec![test(Tool::ArgoCd2, with_argo_cd), test(Tool::Flux, with_flux)]
}

fn with_argo_cd(world: &World) {
    let argo = Controller::start(world, Tool::ArgoCd2);
    let example = prepare(world, &argo, "argo-cd.yaml");

    let commit = "git init -q -b main ops && cd ops && cp ../values.yaml . && git add . && \
                  git -c user.name=test -c user.email=test@example.com commit -qm values";
    World::run(world.admin_command("sh").args(["-c", commit])).expect(0);

    let repository = format!("file://{}", world.work().join("ops").display());
    let mut application = objects(&example.replace("https://git.example/ops.git", &repository));
    application[0]["metadata"]["namespace"] = json!(argo.namespace.0);
    application[0]["spec"]["syncPolicy"] = json!({"automated": {"prune": true, "selfHeal": true}});

    let secret = || world.namespace.object("secret", "mq-mqctl-credentials")["metadata"].take();
    let original = secret()["uid"].take();
    let release = Release::deploy(world, &argo, &application);
    world.mqctl(&WITHOUT_CHART).expect(0);
    argo.until_synced();

    // A profile doesn't hide Argo CD, and nothing suggests taking the release away from it.
    let doctor = world.mqctl(&["doctor", NAME, "-v"]).expect(0);
    assert!(!doctor.stdout.contains("--adopt-objects"), "{}", doctor.summary());

    world.become_cluster_admin();
    drop(release.ledger.start_traffic());
    world.mqctl(&["stop", NAME, "--yes"]).expect(0).assert_stderr(&["Suspended Argo CD"]);
    world.mqctl(&["start", NAME, "--yes"]).expect(0);
    argo.until_synced();

    let tracked = argo.application()["status"]["resources"].to_string();
    assert!(!tracked.contains("mq-mqctl"), "Argo CD claims mqctl's objects: {tracked}");
    assert_eq!(secret()["uid"], original);
    assert!(world.journal()["history"].is_array());
    release.assert_intact();
}

fn with_flux(world: &World) {
    let flux = Controller::start(world, Tool::Flux);
    let mut example = objects(&prepare(world, &flux, "flux.yaml"));

    // This Flux only watches its own namespace.
    for object in &mut example {
        object["metadata"]["namespace"] = json!(flux.namespace.0);
    }
    for field in ["targetNamespace", "storageNamespace"] {
        example[1]["spec"][field] = json!(world.namespace.0);
    }
    let file = world.work().join("values.yaml").display().to_string();
    flux.namespace.kubectl(&["create", "configmap", "mq-values", "--from-file", &file]);

    let release = Release::deploy(world, &flux, &example);
    flux.namespace.kubectl(&["wait", "helmrelease/mq", "--for=condition=Ready", "--timeout=5m"]);
    drop(release.ledger.start_traffic());
    world.mqctl(&WITHOUT_CHART).expect(0);
    release.assert_intact();

    // Flux would remove the new broker again, and the cluster would lose its majority.
    world.become_cluster_admin();
    let mut profile = world.profile.clone();
    profile["replicas"] = 2.into();
    fs::write(world.work().join("profiles/mq.yaml"), profile.to_string()).expect("the profile");
    let scale = ["upgrade", NAME, "--yes"];
    run_as_admin(world, first_hint(&refused(world.mqctl(&scale))));
    let scaled = world.mqctl(&scale).expect(0);
    assert!(scaled.stdout.contains("Make the same change in Git"), "{}", scaled.summary());
    assert_eq!(flux.namespace.object("helmrelease", NAME)["spec"]["suspend"], true);
}

/// Creates the Secrets, exports the values and publishes the chart. Returns the example file with
/// its placeholders filled in.
fn prepare(world: &World, controller: &Controller, example: &str) -> String {
    world.mqctl(&WITHOUT_CHART).expect(0);
    world.mqctl(&["export", "chart", "charts/rabbitmq"]).expect(0);
    let values = world.mqctl(&["export", NAME, "values"]).expect(0).stdout;
    fs::write(world.work().join("values.yaml"), values).unwrap();

    let chart = world.work().join("charts/rabbitmq");
    let about = &objects(&fs::read_to_string(chart.join("Chart.yaml")).unwrap())[0];
    Page::read(&format!("examples/{example}"))
        .0
        .replace("prodmq", NAME)
        .replace("namespace: rabbitmq", &format!("namespace: {}", world.namespace.0))
        .replace("https://charts.example", &controller.publish(&chart.display().to_string()))
        .replace("CHART_VERSION", about["version"].as_str().expect("a version"))
}

fn objects(yaml: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(yaml);
    documents.map(|document| Value::deserialize(document).expect("valid YAML")).collect()
}
