//! Changes that a controller would undo or turn into a loss, so it has to be paused first.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use serde_json::json;

use super::release::{Release, application, test, values};
use crate::drill::advice::shell;
use crate::drill::ledger::Loss;
use crate::harness::family::Family;
use crate::harness::gitops::{Controller, Tool};
use crate::harness::nodes::StrandedVolumes;
use crate::harness::outage::{BOOT, halt, is_held};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};
use crate::hints;

/// Both have to recreate the StatefulSet, because they start another broker before `mq-0`.
const FORCE_BOOT: &str = "force-boot mq --broker 2 --method statefulset --confirm mq";
const NEWEST_FIRST: &str = "recover mq --strategy newest-first --yes";

/// Several times as long as an active controller takes to undo a change.
const SELF_HEALING: Duration = Duration::from_secs(15);

pub(super) fn tests() -> Vec<Test> {
    let mut tests = vec![
        test("not really paused", Tool::ArgoCd2, 2, wrong_answer),
        test("stop and start", Tool::Flux, 1, stop_and_start_helm_release),
    ];
    for tool in [Tool::ArgoCd2, Tool::ArgoCd3] {
        tests.extend([
            test("stop and start", tool, 1, stop_and_start),
            test("force boot", tool, 3, force_boot),
            test("giving up on a broker", tool, 2, give_up),
        ]);
    }
    tests
}

fn stop_and_start(world: &World, tool: Tool) {
    world.become_cluster_admin();
    let argo = Controller::start(world, tool);
    let release = Release::deploy(world, &argo, &[application(world, &argo)]);
    argo.generate_application();
    let traffic = release.ledger.start_traffic();

    // The ApplicationSet removes the suspension until it's told to preserve it.
    let pods = world.namespace.pods();
    let refusal = refused(release.mqctl("stop mq --yes")).assert_stderr(&["preservedFields"]);
    assert_eq!(world.namespace.pods(), pods, "{}", refusal.summary());
    run_as_admin(world, first_hint(&refusal));

    release.mqctl("stop mq --yes").expect(0);
    argo.request_refresh();
    std::thread::sleep(SELF_HEALING);
    assert_eq!(world.namespace.names("pods"), [""; 0], "Argo CD restarted the broker");

    release.mqctl("start mq --yes").expect(0);
    drop(traffic);
    argo.until_synced();
    release.assert_intact();
}

fn stop_and_start_helm_release(world: &World, tool: Tool) {
    world.become_cluster_admin();
    let flux = Controller::start(world, tool);
    let repository = json!({
        "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "HelmRepository", "metadata": {"name": "charts"},
        "spec": {"url": flux.publish(&Family::Bitnami.chart(world)), "interval": "1h"},
    });
    let helm_release = json!({
        "apiVersion": "helm.toolkit.fluxcd.io/v2", "kind": "HelmRelease", "metadata": {"name": NAME},
        "spec": {
            "chart": {"spec": {"chart": "rabbitmq", "sourceRef": {"kind": "HelmRepository", "name": "charts"}}},
            "releaseName": NAME, "targetNamespace": world.namespace.0, "storageNamespace": world.namespace.0,
            "interval": "5s", "driftDetection": {"mode": "enabled"}, "values": values(world),
        },
    });
    let release = Release::deploy(world, &flux, &[repository, helm_release]);
    let until_ready = || {
        flux.namespace.kubectl(&[
            "wait",
            "helmrelease/mq",
            "--for=condition=Ready",
            "--timeout=5m",
        ]);
    };
    until_ready();
    let traffic = release.ledger.start_traffic();

    release.mqctl("stop mq --yes").expect(0);
    std::thread::sleep(SELF_HEALING);
    assert_eq!(world.namespace.names("pods"), [""; 0], "Flux restarted the broker");

    release.mqctl("start mq --yes").expect(0);
    drop(traffic);
    release.assert_intact();

    // Only a resumed HelmRelease corrects drift.
    world.namespace.kubectl(&["delete", "service", NAME]);
    world
        .namespace
        .until("Flux restores the Service", BOOT, |it| it.object("service", NAME).is_object());
    until_ready();
}

/// The user can't see the Application, so somebody else pauses and resumes it.
fn force_boot(world: &World, tool: Tool) {
    const OBSOLETE: &str = "OBSOLETE_SETTING";
    const VARIABLES: &str = "/spec/source/helm/valuesObject/extraEnvVars";

    // Argo CD detects a removed field by an annotation, or with server-side apply by its manager.
    // Each version tests one of the two.
    let argo = Controller::start_in_usual_namespace(world, tool);
    let mut next = application(world, &argo);
    if tool == Tool::ArgoCd3 {
        next["spec"]["syncPolicy"]["syncOptions"] = json!(["ServerSideApply=true"]);
    }
    let mut first = next.clone();
    let variables = first.pointer_mut(VARIABLES).and_then(|it| it.as_array_mut());
    variables.expect("a list").push(json!({"name": OBSOLETE, "value": "1"}));

    let release = Release::deploy(world, &argo, &[first]);
    let original = release.stateful_set()["metadata"]["uid"].take();
    let traffic = release.ledger.start_traffic();
    release.deadlock();

    let refusal = refused(release.mqctl(FORCE_BOOT)).assert_stderr(&["--gitops-paused"]);
    run_as_admin(world, first_hint(&refusal));
    let forced = release.mqctl(&format!("{FORCE_BOOT} --gitops-paused")).expect(0);
    assert!(!forced.stderr.contains("safer strategy"), "{}", forced.summary());
    assert_ne!(release.stateful_set()["metadata"]["uid"], original, "{}", forced.summary());
    drop(traffic);

    resume(world, &forced);
    argo.until_synced();
    let has_variable = || release.stateful_set()["spec"].to_string().contains(OBSOLETE);
    assert!(has_variable());

    argo.namespace.apply(&[next]);
    argo.until_synced();
    assert!(!has_variable(), "Argo CD didn't notice that a value was removed");
    release.assert_intact();
}

/// The user claims that Argo CD is paused while it's still pruning.
fn wrong_answer(world: &World, tool: Tool) {
    let argo = Controller::start_in_usual_namespace(world, tool);
    let release = Release::deploy(world, &argo, &[application(world, &argo)]);
    let original = release.stateful_set()["metadata"]["uid"].take();
    let traffic = release.ledger.start_traffic();
    release.deadlock();

    let refusal = refused(release.mqctl(NEWEST_FIRST));
    let command = format!("mqctl {NEWEST_FIRST} --gitops-paused -n {}", world.namespace.0);
    let failed = outrun(world, &command);
    assert_ne!(release.stateful_set()["metadata"]["uid"], original, "{}", failed.summary());

    // Let Argo CD finish whatever it decided to prune.
    argo.until_synced();
    release.assert_claims_kept(&failed);
    assert_ne!(failed.code, Some(77), "it blames missing rights: {}", failed.summary());
    failed.assert_stderr(&["pause it"]);

    run_as_admin(world, first_hint(&refusal));
    let recovered = World::run(&mut shell(world, &command)).expect(0);
    drop(traffic);

    resume(world, &recovered);
    argo.until_synced();
    release.assert_intact();
}

/// Runs a command so that Argo CD always gets to act while the StatefulSet is missing.
fn outrun(world: &World, command: &str) -> RunResult {
    let dir = world.work().join("slow");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("kubectl"), include_str!("outrun-kubectl.sh")).unwrap();
    fs::set_permissions(dir.join("kubectl"), fs::Permissions::from_mode(0o755)).unwrap();

    let command = format!("PATH={}:$PATH {command}", dir.display());
    World::run(shell(world, &command).env("NAMESPACE", &world.namespace.0))
}

/// Argo CD stays suspended for as long as the lost broker has to be held back.
fn give_up(world: &World, tool: Tool) {
    world.become_cluster_admin();
    let argo = Controller::start(world, tool);
    let release = Release::deploy(world, &argo, &[application(world, &argo)]);
    drop(release.ledger.start_traffic());

    let volumes = StrandedVolumes::of(world, &[1]);
    halt(world, &["mq-1"]);
    world.namespace.until("mq-1 can't be scheduled", BOOT, |namespace| {
        namespace.object("pod", "mq-1")["status"].to_string().contains("Unschedulable")
    });

    let refusal = release.mqctl("recover mq --strategy auto --confirm mq").expect(78);
    let command = hints::pasteable(&refusal.stderr).find(|hint| hint.contains(" force-boot "));
    let command = command.unwrap_or_else(|| panic!("{}", refusal.summary()));
    let forced = World::run(&mut shell(world, command)).expect(3);
    release.assert_claims_kept(&forced);

    let loss = Loss { classic_queues_of: ["mq-1".to_owned()].into(), ..Loss::default() };
    assert_eq!(release.ledger.avoiding(&["mq-1"]).audit(&loss), [""; 0]);

    // Argo CD would remove the start gate, and the old member would start with its stale data.
    volumes.bring_back(world);
    argo.request_refresh();
    std::thread::sleep(SELF_HEALING);
    world.namespace.until("mq-1 is held back", BOOT, |it| is_held(&it.object("pod", "mq-1")));

    release.mqctl("recover mq --strategy replace --powered-off --confirm mq").expect(0);
    argo.until_synced();
    release.assert_intact();
}

#[track_caller]
pub(super) fn refused(ran: RunResult) -> RunResult {
    ran.expect(78).assert_stderr(&["GITOPS"])
}

#[track_caller]
pub(super) fn first_hint(failed: &RunResult) -> &str {
    hints::pasteable(&failed.stderr).next().unwrap_or_else(|| panic!("{}", failed.summary()))
}

/// Runs the command that mqctl prints at the end if it can't resume the sync itself.
#[track_caller]
fn resume(world: &World, ran: &RunResult) {
    let output = ran.everything();
    let line = output.lines().rfind(|line| line.contains("skip-reconcile"));
    let command = line.and_then(|line| Some(&line[line.find("kubectl ")?..]));
    run_as_admin(world, command.unwrap_or_else(|| panic!("no way to resume: {}", ran.summary())));
}

#[track_caller]
pub(super) fn run_as_admin(world: &World, command: &str) {
    World::run(world.admin_command("sh").args(["-c", command])).expect(0);
}
