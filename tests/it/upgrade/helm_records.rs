//! Helm records with an API that the cluster does not serve. mqctl finds them before it runs Helm,
//! and repairs them.

use std::io::{Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::charts::external::{release, speak};
use crate::cli::prompts::{at_terminal, to_the_end};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const REPAIR: [&str; 4] = ["upgrade", "prodmq", "--repair-record", "--yes"];
const RECORD: &str = "cluster/secret.sh.helm.release.v1.prodmq.v4";
/// A password in the values of the record.
const CANARY: &str = "canary-of-the-values";

const SET: &str = "---\n# Source: rabbitmq/templates/statefulset.yaml\napiVersion: apps/v1\nkind: StatefulSet\nmetadata:\n  name: prodmq\nspec:\n  replicas: 3\n";
pub const BUDGET: &str = "---\n# Source: rabbitmq/templates/pdb.yaml\napiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  name: prodmq\nspec:\n  maxUnavailable: 1\n";
const RULE: &str =
    "---\napiVersion: monitoring.coreos.com/v1\nkind: PrometheusRule\nmetadata:\n  name: prodmq\n";

/// Returns a revision in the format of Helm.
fn revision(manifest: &str, status: &str) -> String {
    let manifest = Value::from(manifest);
    format!(
        r#"{{"name":"prodmq","info":{{"status":"{status}","notes":"\u003c"}},"chart":{{"metadata":{{"name":"rabbitmq","version":"16.0.16"}}}},"config":{{"password":"{CANARY}"}},"manifest":{manifest},"version":4,"namespace":"rabbitmq"}}"#
    )
}

pub fn packed(text: &str) -> String {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    gzip.write_all(text.as_bytes()).unwrap();
    STANDARD.encode(STANDARD.encode(gzip.finish().unwrap()))
}

/// The revision in a Secret of the world.
fn unpacked(world: &World, file: &str) -> Value {
    let object: Value =
        serde_json::from_str(&std::fs::read_to_string(world.path(file)).unwrap()).unwrap();
    let bytes = STANDARD
        .decode(STANDARD.decode(object["data"]["release"].as_str().unwrap()).unwrap())
        .unwrap();
    let mut text = String::new();
    flate2::read::GzDecoder::new(&*bytes).read_to_string(&mut text).unwrap();
    serde_json::from_str(&text).unwrap()
}

fn parsed(manifest: &str, status: &str) -> Value {
    serde_json::from_str(&revision(manifest, status)).unwrap()
}

fn record(number: u32, manifest: &str, status: &str) -> Value {
    let labels =
        json!({"name": "prodmq", "owner": "helm", "status": status, "version": number.to_string()});
    let name = format!("sh.helm.release.v1.prodmq.v{number}");
    json!({
        "apiVersion": "v1", "kind": "Secret", "type": "helm.sh/release.v1",
        "metadata": {"labels": labels, "name": name, "resourceVersion": "17"},
        "data": {"release": packed(&revision(manifest, status))},
    })
}

/// A release of an external chart. Its fourth and last revision has this status and these objects.
pub fn with_record(manifest: &str, status: &str) -> World {
    let world = World::installed();
    speak(&world, "bitnami", "");
    let mut listed = release("16.0.16");
    (listed["revision"], listed["status"]) = ("4".into(), status.into());
    world.object("release", &listed);
    world.object("secret.sh.helm.release.v1.prodmq.v4", &record(4, manifest, status));
    for api in ["policy/v1beta1", "monitoring.coreos.com/v1"] {
        let gone = "Error from server (NotFound): the server could not find the requested resource";
        world.respond(&format!("kubectl * get --raw /apis/{api}"), 1, "", gone);
    }
    world
}

pub fn broken(status: &str) -> World {
    with_record(&format!("{SET}{BUDGET}"), status)
}

/// A release without removed APIs.
pub fn whole() -> World {
    with_record(SET, "deployed")
}

/// Sets the error that Helm prints for such a record.
fn helm_refuses(world: &World) {
    let words = "Error: UPGRADE FAILED: current release manifest contains removed kubernetes api(s) for this kubernetes version";
    world.respond("helm upgrade *", 1, "", words);
    world.respond("helm uninstall *", 1, "", words);
}

/// Removes the digest of the content from the name of a copy.
fn without_digest(text: &str) -> String {
    let parts: Vec<&str> = text.split("-mqctl-record-v4-").collect();
    let rest = parts[1..].iter().map(|part| format!("-mqctl-record-v4-DIGEST{}", &part[12..]));
    rest.fold(parts[0].to_owned(), |all, part| all + &part)
}

fn copy_of(world: &World) -> String {
    let files = world.files_below("cluster");
    files.keys().find(|file| file.contains("-mqctl-record-v4-")).expect("a copy").clone()
}

#[test]
fn rejects_a_record_with_a_removed_api() {
    for status in ["deployed", "uninstalling", "failed"] {
        let world = broken(status);
        helm_refuses(&world);
        for verb in ["plan", "upgrade", "install", "delete"] {
            let run = world.run(&[verb, "prodmq", "--no-input"]).assert_exit(78);
            run.assert_unchanged();
            assert!(run.stderr.contains("see: mqctl explain RECORD-API"), "{verb}: {run}");
            assert!(
                !run.calls.iter().any(|call| call.program == "helm" && call.verb() != "list"),
                "{verb}: {run}"
            );
        }
        assert!(
            !world.run(&["delete", "prodmq"]).output().contains("mqctl upgrade"),
            "the hint is of this command"
        );
    }
    assert_snapshot!(broken("deployed").run(&["upgrade", "prodmq", "--yes"]).output(), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: Helm cannot change release `prodmq`: its record (revision 4) contains PodDisruptionBudget/prodmq of policy/v1beta1, which this cluster does not serve; nothing was changed
    hint: mqctl upgrade prodmq --repair-record   # changes only the record and keeps a copy
    see: mqctl explain RECORD-API
    ");
    let unlock = broken("uninstalling").run(&["abandon", "prodmq", "--yes"]).assert_exit(78);
    unlock.assert_unchanged();
}

#[test]
fn plans_a_repair_of_the_record() {
    let world = with_record(&format!("{SET}{RULE}{BUDGET}"), "uninstalling");
    let run = world.run(&["upgrade", "prodmq", "--repair-record", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(without_digest(&run.stdout), @"
    test / rabbitmq / prodmq     repair Helm's release record; then mqctl plans the upgrade

      1  changes   repair Helm's record of revision 4  keeps a copy in Secret prodmq-mqctl-record-v4-DIGEST
                   PrometheusRule/prodmq: removed from the record, because monitoring.coreos.com/v1 has no successor; the object itself stays
                   PodDisruptionBudget/prodmq: policy/v1beta1 -> policy/v1
                   status: uninstalling -> deployed
    ");
}

/// Checks that the record is repaired and otherwise unchanged.
#[track_caller]
fn assert_repaired(world: &World, run: &Transcript) {
    let budget = BUDGET.replace("policy/v1beta1", "policy/v1");
    assert_eq!(unpacked(world, RECORD), parsed(&format!("{SET}{budget}"), "deployed"), "{run}");
    let object: Value =
        serde_json::from_str(&std::fs::read_to_string(world.path(RECORD)).unwrap()).unwrap();
    let metadata = &object["metadata"];
    assert_eq!(
        (&metadata["labels"]["status"], &metadata["labels"]["owner"]),
        (&"deployed".into(), &"helm".into())
    );
    assert_eq!(
        (&metadata["resourceVersion"], &object["type"]),
        (&"17".into(), &"helm.sh/release.v1".into())
    );
}

#[test]
fn repairs_the_record_and_keeps_a_copy() {
    for status in ["deployed", "uninstalling"] {
        let world = broken(status);
        let run = world.run(&[&REPAIR[..], &["-vv"]].concat()).assert_exit(0);
        assert_repaired(&world, &run);
        let copy = copy_of(&world);
        assert_eq!(unpacked(&world, &copy), parsed(&format!("{SET}{BUDGET}"), status));
        let kept = std::fs::read_to_string(world.path(&copy)).unwrap();
        assert!(
            !kept.contains("\"owner\":\"helm\"")
                && kept.contains("\"app.kubernetes.io/managed-by\":\"mqctl\"")
        );
        assert_eq!(run.changing_verbs(), ["apply", "replace"], "{run}");
        assert!(run.stdout.contains("nothing to change (revision 4"), "the upgrade goes on: {run}");
        assert_secret(&run);
    }
    let run = broken("uninstalling").run(&REPAIR).assert_exit(0);
    assert_snapshot!(without_digest(&run.stderr), @"
    test/rabbitmq/prodmq: upgrade: 1 to change, 0 to destroy
       0.0s repair Helm's record of revision 4; copy in Secret prodmq-mqctl-record-v4-DIGEST
    ");
}

/// Checks that output and arguments contain neither the values nor their encoded form.
#[track_caller]
fn assert_secret(run: &Transcript) {
    let said = format!("{}{}", run.stdout, run.stderr);
    let args = run.calls.iter().flat_map(|call| &call.args).fold(said, |all, arg| all + arg);
    let packed = packed(&revision(&format!("{SET}{BUDGET}"), "deployed"));
    for canary in [CANARY, &STANDARD.encode(CANARY), &packed[..60], "H4sI"] {
        assert!(!args.contains(canary), "{canary}: {args}");
    }
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    World::after_each_kill(
        || broken("uninstalling"),
        &REPAIR,
        |world| {
            let run = world.run(&REPAIR).assert_exit(0);
            assert_repaired(world, &run);
            let copies = world
                .files_below("cluster")
                .into_keys()
                .filter(|file| file.contains("-mqctl-record-v"));
            assert_eq!(copies.count(), 1, "{run}");
        },
    );
}

#[test]
fn delete_repairs_the_record_and_purge_removes_the_copy() {
    let world = broken("uninstalling");
    let run = world.run(&["delete", "prodmq", "--repair-record", "--yes"]).assert_exit(0);
    let verbs = run.changing_verbs();
    assert_eq!(
        (&verbs[..2], verbs.last()),
        (&["apply", "replace"][..], Some(&"uninstall")),
        "{run}"
    );
    assert!(!copy_of(&world).is_empty());
    world.remove(RECORD);
    let purge = world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(purge.stderr.contains("old Helm release records deleted"), "{purge}");
    let left =
        world.files_below("cluster").into_keys().any(|file| file.contains("-mqctl-record-v"));
    assert!(!left, "{purge}");
}

#[test]
fn checks_the_deployed_and_the_last_revision() {
    let world = with_record(SET, "failed");
    world.object(
        "secret.sh.helm.release.v1.prodmq.v3",
        &record(3, &format!("{SET}{BUDGET}"), "deployed"),
    );
    world.object(
        "secret.sh.helm.release.v1.prodmq.v2",
        &record(2, &format!("{SET}{BUDGET}"), "superseded"),
    );
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("(revision 3)"), "{run}");
    let run = world.run(&REPAIR).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply", "replace", "upgrade"], "{run}");
    // Where another one is deployed, an uninstall has failed on one that was not.
    let world = broken("uninstalling");
    world.object("secret.sh.helm.release.v1.prodmq.v3", &record(3, SET, "deployed"));
    let plan =
        world.run(&["upgrade", "prodmq", "--repair-record", "--dry-run"]).assert_exit(0).stdout;
    assert!(plan.contains("status: uninstalling -> failed"), "{plan}");
}

#[test]
fn ignores_apis_that_still_exist() {
    let world = World::installed();
    speak(&world, "bitnami", "");
    world.object("release", &release("16.0.16"));
    let monitor = "---\napiVersion: monitoring.coreos.com/v1\nkind: ServiceMonitor\nmetadata:\n  name: prodmq\n";
    world.object(
        "secret.sh.helm.release.v1.prodmq.v1",
        &record(1, &format!("{SET}{monitor}"), "deployed"),
    );
    let there = json!({"resources": [{"kind": "ServiceMonitor"}]}).to_string();
    world.respond("kubectl * get --raw /apis/monitoring.coreos.com/v1", 0, &there, "");
    world.run(&["upgrade", "prodmq", "--repair-record", "--yes"]).assert_exit(0).assert_unchanged();
    assert!(!world.run(&["status", "prodmq"]).assert_exit(0).stdout.contains("record"));
}

#[test]
fn status_names_the_removed_api_of_a_healthy_release() {
    let run = broken("deployed").run(&["status", "prodmq"]).assert_exit(0);
    let line = run.stdout.lines().find(|line| line.contains("record")).unwrap_or_default();
    assert_snapshot!(line.trim(), @"record        Helm cannot use it, because this cluster does not serve PodDisruptionBudget/prodmq of policy/v1beta1: mqctl upgrade prodmq --repair-record");
    let page = broken("deployed").run(&["status", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(page["outdatedRecord"], json!(["PodDisruptionBudget/prodmq of policy/v1beta1"]));
}

#[test]
fn offers_the_repair_at_a_terminal() {
    let world = broken("uninstalling");
    let mut session = at_terminal(&world, &["upgrade", "prodmq"]);
    let page = session.exp_string("Continue?").unwrap();
    assert!(page.contains("policy/v1beta1 -> policy/v1"), "{page}");
    session.send_line("y").unwrap();
    let (words, code) = to_the_end(session);
    assert_eq!(code, 0, "{words}");
    assert!(words.contains("nothing to change (revision 4"), "{words}");
    let world = broken("uninstalling");
    let mut session = at_terminal(&world, &["upgrade", "prodmq"]);
    session.exp_string("Continue?").unwrap();
    session.send_line("n").unwrap();
    assert_eq!(to_the_end(session).1, 1);
    assert_eq!(world.calls().iter().filter(|call| !call.is_read()).count(), 0);
}

/// The fake API server accepts the repaired record and keeps the old one, as it would look if
/// another program wrote it back.
#[test]
fn fails_if_the_repair_keeps_coming_back() {
    let world = broken("deployed");
    world.respond("kubectl * replace * <*sh.helm.release*", 0, "", "");

    let run = world.run(&REPAIR).assert_exit(1);
    assert!(run.stderr.contains("was not applied"), "{run}");
}

#[test]
fn keeps_a_record_that_changes_during_the_repair() {
    let world = broken("deployed");
    let words = "Error from server (Conflict): error when replacing \"STDIN\": Operation cannot be fulfilled on secrets";
    world.respond("kubectl * replace * <*sh.helm.release*", 1, "", words);
    let run = world.run(&REPAIR).assert_exit(1);
    assert!(run.stderr.contains("Operation cannot be fulfilled"), "{run}");
    assert_eq!(unpacked(&world, RECORD), parsed(&format!("{SET}{BUDGET}"), "deployed"));
}
