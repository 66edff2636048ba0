//! Taking a release away from Argo CD for good.

use serde_json::json;

use super::release::{self, Release, application};
use super::suspension::{refused, run_as_admin};
use crate::families::adoption::{paste, printed};
use crate::harness::family::Family;
use crate::harness::gitops::{Controller, Tool};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![release::test("adoption", Tool::ArgoCd2, 1, adoption)]
}

fn adoption(world: &World, tool: Tool) {
    let argo = Controller::start(world, tool);
    let mut application = application(world, &argo);
    application["metadata"]["finalizers"] = json!(["resources-finalizer.argocd.argoproj.io"]);
    std::fs::write(world.work().join("app.json"), application.to_string()).expect("a file");
    let release = Release::deploy(world, &argo, &[application]);
    drop(release.ledger.start_traffic());

    world.become_cluster_admin();
    let chart = Family::Bitnami.chart(world);
    let init = format!("mqctl init mq -n {} --chart {chart} -f app.json", world.namespace.0);
    let wrapped = paste(world, &init).expect(65);
    paste(world, &printed(&wrapped, " init ")).expect(0);

    let adopt = ["install", NAME, "--adopt-objects", "--yes"];
    let refusal = refused(world.mqctl(&adopt));
    let steps = printed(&refusal, "kubectl ");
    run_as_admin(world, steps.split(" && mqctl").next().expect("a command"));

    world.mqctl(&adopt).expect(78);
    paste(world, "mqctl install mq --adopt-objects --gitops-paused --yes").expect(0);
    release.assert_intact();
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}
