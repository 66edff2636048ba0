//! `doctor`'s fixes have to work under the tool that they name.

use serde_json::{Value, json};

use super::release::{Release, application, test};
use crate::drill::advice::shell;
use crate::harness::gitops::{Controller, Tool};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

const VALUES: &str = "/spec/source/helm/valuesObject";

pub(super) fn tests() -> Vec<Test> {
    vec![
        test("the fix for ordered pods", Tool::ArgoCd2, 2, parallel_pods),
        test("the fix for a generated password", Tool::ArgoCd3, 1, generated_password),
    ]
}

/// The policy is immutable, and Argo CD 2 would prune the claims of a missing StatefulSet.
fn parallel_pods(world: &World, tool: Tool) {
    let argo = Controller::start(world, tool);
    let mut application = application(world, &argo);
    let release = Release::deploy(world, &argo, &[application.clone()]);
    let traffic = release.ledger.start_traffic();

    for step in fix(&release, "BOOT-MNESIA") {
        match step["command"].as_str() {
            Some(command) => drop(World::run(&mut shell(world, command)).expect(0)),
            None if step.to_string().contains("podManagementPolicy: Parallel") => {
                values(&mut application)["podManagementPolicy"] = json!("Parallel");
                argo.namespace.apply(&[application.clone()]);
                argo.namespace.until("the sync fails", BOOT, |_| {
                    argo.application()["status"]["operationState"].to_string().contains("Forbidden")
                });
            }
            None => sync(&argo),
        }
    }
    drop(traffic);

    assert_eq!(release.stateful_set()["spec"]["podManagementPolicy"], "Parallel");
    release.assert_intact();
}

fn generated_password(world: &World, tool: Tool) {
    let argo = Controller::start(world, tool);
    let mut application = application(world, &argo);
    values(&mut application)["auth"] = json!({});
    let release = Release::deploy(world, &argo, &[application.clone()]);
    drop(release.ledger.start_traffic());

    let password = |secret: &str| world.namespace.object("secret", secret)["data"].take();
    let render_again = || {
        let refresh = json!({"metadata": {"annotations": {"argocd.argoproj.io/refresh": "hard"}}});
        argo.namespace.patch(&format!("applications.argoproj.io/{NAME}"), &refresh);
    };
    let first = password(NAME);
    render_again();
    world.namespace.until("Argo CD replaces the password", BOOT, |_| password(NAME) != first);

    for step in fix(&release, "CRED-PVC") {
        match step["command"].as_str() {
            Some(command) if command.contains("change_password") => {
                let read = format!(
                    "kubectl -n {} get secret mq-credentials -o 'jsonpath={{.data.rabbitmq-password}}' | base64 -d",
                    world.namespace.0
                );
                let script = format!("{{ {read}; echo; }} | MQCTL_CONFIRM=mq {command}");
                World::run(&mut shell(world, &script)).expect(0);
            }
            Some(command) => drop(World::run(&mut shell(world, command)).expect(0)),
            None => {
                for key in ["existingPasswordSecret", "existingErlangSecret"] {
                    let setting = format!("`auth.{key}: mq-credentials`");
                    assert!(step.to_string().contains(&setting), "{step}");
                    values(&mut application)["auth"][key] = json!("mq-credentials");
                }
                argo.namespace.apply(&[application.clone()]);
                argo.until_synced();
            }
        }
    }

    // The next render changes nothing.
    release.assert_intact();
    let pods = world.namespace.pods();
    render_again();
    argo.until_synced();
    assert_eq!(world.namespace.pods(), pods);
    let doctor = release.mqctl("doctor mq -v").expect(0);
    assert!(!doctor.stdout.contains("CRED-PVC"), "{}", doctor.summary());
}

fn values(application: &mut Value) -> &mut Value {
    application.pointer_mut(VALUES).expect("the values")
}

/// Waits until `doctor` reports this code, and returns the steps of its fix.
fn fix(release: &Release<'_>, code: &str) -> Vec<Value> {
    let mut steps = None;
    release.world.namespace.until(&format!("doctor reports {code}"), BOOT, |_| {
        let report = release.mqctl("doctor mq -o json").json();
        let mut findings = report["findings"].as_array().into_iter().flatten();
        steps =
            findings.find(|it| it["code"] == code).and_then(|it| it["steps"].as_array().cloned());
        steps.is_some()
    });
    steps.expect("the steps")
}

/// Argo CD may still be retrying the sync that failed. It doesn't start another one by itself.
fn sync(argo: &Controller) {
    argo.namespace
        .until("the last sync has ended", BOOT, |_| argo.application()["operation"].is_null());
    let operation = json!({"operation": {"sync": {"prune": true}}});
    argo.namespace.patch(&format!("applications.argoproj.io/{NAME}"), &operation);
    argo.until_synced();
}
