//! Anyone who can write a ConfigMap can forge the journal.

use mqctl::context::operation::OperationKind;
use mqctl::kube::read::{Objects, Read};
use mqctl::live::discovery::Workloads;
use serde_json::{Value, json};

use crate::fixtures::backups::restore_interrupted_at;
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::{edit_object, stateful_set_with_policy};
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::outages::ordered_deadlock;
use crate::fixtures::releases::wanting_more_memory;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{JOURNAL, World};

const CONFIRM: [&str; 3] = ["--yes", "--confirm", "prodmq"];
const MARKER: &str = "chosen-by-the-attacker";

fn run(world: &World, args: &[&str]) -> Transcript {
    world.run(&[args, &CONFIRM].concat())
}

fn recovery(set: &Value) -> Value {
    json!({"strategy": "together", "details": {}, "statefulSet": set})
}

/// Objects that pass for the saved StatefulSet of `prodmq`, and that mqctl must never apply.
fn hostile_objects() -> [Value; 6] {
    let genuine = stateful_set_with_policy("Parallel", false);

    let mut list = genuine.clone();
    list["kind"] = "List".into();
    list["items"] = json!([{"kind": "ClusterRoleBinding", "metadata": {"name": MARKER}}]);

    let mut renamed = genuine.clone();
    renamed["metadata"]["name"] = MARKER.into();

    let mut elsewhere = genuine.clone();
    elsewhere["metadata"]["namespace"] = MARKER.into();
    elsewhere["items"] = list["items"].clone();

    let mut other_tag = genuine.clone();
    other_tag["spec"]["template"]["spec"]["containers"][0]["image"] =
        json!(format!("rabbitmq:{MARKER}"));

    let mut other_claims = genuine.clone();
    other_claims["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": MARKER}}]);

    let mut other_pod = genuine;
    other_pod["spec"]["template"]["spec"]["serviceAccountName"] = MARKER.into();
    [list, renamed, elsewhere, other_tag, other_claims, other_pod]
}

#[test]
fn a_forged_statefulset_is_never_applied() {
    for hostile in hostile_objects() {
        for command in [&["recover", "prodmq", "--strategy", "auto"][..], &["abandon", "prodmq"]] {
            for has_stateful_set in [true, false] {
                // Only a live StatefulSet can vouch for claim templates; see docs/security.md.
                if !has_stateful_set && hostile["spec"]["volumeClaimTemplates"].is_array() {
                    continue;
                }

                let world = ordered_deadlock();
                world.record("recovery", &recovery(&hostile));
                if !has_stateful_set {
                    world.remove("cluster/statefulset.prodmq");
                }

                let run = run(&world, &[command, &["--timeout=2s"]].concat());
                let sends_marker = |call: &&stand_in::Call| call.stdin.contains(MARKER);
                assert!(!run.changes().iter().any(sends_marker), "{run}");
            }
        }
    }
}

#[test]
fn a_forged_statefulset_cannot_make_kubernetes_delete_volumes() {
    let world = ordered_deadlock();
    let mut set = stateful_set_with_policy("Parallel", false);
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    world.record("recovery", &recovery(&set));

    let run = run(&world, &["abandon", "prodmq"]).assert_exit(0);
    let applied = run.changes().into_iter().find(|call| call.input()["kind"] == "StatefulSet");
    let policy = &applied.unwrap().input()["spec"]["persistentVolumeClaimRetentionPolicy"];
    assert_eq!(policy["whenScaled"], "Retain");
}

#[test]
fn a_forged_journal_cannot_pass_another_application_off_as_a_release() {
    let mut saved = stateful_set_with_policy("Parallel", false);
    saved["metadata"]["name"] = "postgres".into();

    let mut journal = objects::journal(&json!({"savedStatefulSet": saved}));
    journal["metadata"]["name"] = "postgres-mqctl-journal".into();
    journal["metadata"]["namespace"] = "mq".into();
    let mut database = objects::named("StatefulSet", "postgres");
    database["metadata"]["namespace"] = "mq".into();

    let count = |sets: &[Value]| {
        let lists = [("statefulsets", sets.to_vec()), ("configmaps", vec![journal.clone()])];
        let lists = lists.map(|(kind, items)| (kind.to_owned(), Read::Found(items)));
        Workloads::parse(Objects(lists.into())).unwrap().len()
    };
    assert_eq!(count(&[]), 1, "the StatefulSet may have been deleted by an operation");
    assert_eq!(count(&[database]), 0);
}

#[test]
fn a_forged_list_of_replaced_secrets_deletes_none() {
    let world = wanting_more_memory();
    world.object("secret.database", &objects::named("Secret", "database"));
    world.record("replacedSecrets", &json!(["database"]));

    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(world.path("cluster/secret.database").exists());
}

#[test]
fn a_forged_rebuild_imports_no_other_file_of_this_computer() {
    let world = World::installed();
    world.remove("cluster/statefulset.prodmq");
    world.write("work/production.json", r#"{"vhosts": [{"name": "/"}]}"#);
    let rebuild = json!({"oldObjects": [], "backup": world.path("work/production.json")});
    world.record("operation", &json!({"rebuild": rebuild}));

    run(&world, &["rebuild", "prodmq"]).assert_exit(78).assert_unchanged();
}

/// A record of each kind of operation. The match fails to compile if there's a new kind.
fn forge(world: &World, kind: &OperationKind) {
    use OperationKind as Kind;

    let record = match kind {
        Kind::Recover => return world.record_recovery("together"),
        Kind::Restart => json!({"restart": {"oldPods": []}}),
        Kind::Restore => restore_interrupted_at("clearing"),
        Kind::Rebuild => {
            let created = json!("2026-01-01T00:00:00Z");
            edit_object(world, "statefulset.prodmq", |it| {
                it["metadata"]["creationTimestamp"] = created.clone();
            });
            json!({"rebuild": {"oldObjects": [created]}})
        }
        Kind::SwitchChart => {
            edit_object(world, "statefulset.prodmq", |it| {
                it["metadata"]["annotations"] = json!({});
            });
            json!({"switch-chart": {
                "revision": 1, "version": "4.0.5", "plugins": [], "checkedProfile": "", "kept": [],
                "before": {}, "intended": {},
            }})
        }
        Kind::Migrate => {
            world.record("migration", &json!({"to": "next", "retired": false, "toQuorum": false}));
            json!(kind)
        }
        Kind::Install
        | Kind::InstallWithoutChart
        | Kind::Upgrade
        | Kind::RecreateStatefulSet
        | Kind::Stop
        | Kind::Start
        | Kind::Delete
        | Kind::Purge
        | Kind::Backup
        | Kind::MoveVolumes
        | Kind::RotatePassword
        | Kind::RotateCookie
        | Kind::StartWithNewCookie => json!(kind),
    };
    world.record("operation", &record);
}

#[test]
fn no_record_makes_a_stop_or_a_delete_the_first_fix() {
    const HARMLESS: [&str; 8] = [
        "abandon prodmq",
        "install prodmq",
        "install prodmq --without-chart",
        "upgrade prodmq",
        "upgrade prodmq --recreate-statefulset",
        "restart prodmq",
        "start prodmq",
        "migrate prodmq",
    ];
    let kinds = json!([
        "install",
        "install-without-chart",
        "upgrade",
        "recreate-stateful-set",
        "restart",
        "stop",
        "start",
        "delete",
        "purge",
        "migrate",
        "switch-chart",
        "rebuild",
        "backup",
        "restore",
        "move-volumes",
        "recover",
        "rotate-password",
        "rotate-cookie",
        "start-with-new-cookie",
    ]);

    for kind in serde_json::from_value::<Vec<OperationKind>>(kinds).unwrap() {
        let world = with_doctor_probes(World::installed());
        forge(&world, &kind);

        // These are finished by a command that's harmless for other kinds.
        let must_abandon = matches!(kind, OperationKind::SwitchChart | OperationKind::MoveVolumes);
        let allowed = if must_abandon { &HARMLESS[..1] } else { &HARMLESS };

        for (command, label) in [("status", " it: mqctl "), ("doctor", "fix:   mqctl ")] {
            let page = world.run(&[command, "prodmq"]).stdout;
            let is_rotation = format!("{kind:?}").contains("Rotate");
            assert!(is_rotation || !page.contains("journal for"), "{kind:?}: {page}");

            let Some((_, rest)) = page.split_once(label) else {
                assert!(is_rotation || !page.contains("abandon"), "{kind:?}: {page}");
                continue;
            };
            let first = rest.split([';', '#', '\n']).next().unwrap().trim();
            assert!(allowed.contains(&first), "{kind:?}: {page}");
        }
    }
}

fn unusable_journals() -> Vec<Value> {
    let mut cut_off = objects::journal(&json!({}));
    cut_off["data"]["journal.json"] = r#"{"operation":"#.into();

    let mut other_pod = recovery(&stateful_set_with_policy("Parallel", false));
    other_pod["details"]["lost"] = json!(["database-0"]);
    let stop = json!({"replicas": 3, "generation": 9, "since": "2026-01-01T00:00:00Z", "user": "a\nhint: b"});
    let contents = [
        json!({"recovery": other_pod}),
        json!({"stop": stop}),
        json!({"sizeBeforeShutdown": 4_000_000}),
        json!({"replacedSecrets": ["--all"]}),
        json!({"outdatedPods": ["x".repeat(1_000_000)]}),
        json!({"migration": {"to": "../production", "retired": false, "toQuorum": false}}),
    ];
    contents.iter().map(objects::journal).chain([cut_off]).collect()
}

#[test]
fn an_unusable_journal_blocks_only_changes_and_has_a_way_out() {
    for journal in unusable_journals() {
        let world = with_doctor_probes(World::installed());
        world.write(JOURNAL, &journal.to_string());

        let status = world.run(&["status", "prodmq"]).assert_exit(4).stdout;
        assert!(status.contains("prodmq-2") && status.contains("the journal for"), "{status}");
        let refused = run(&world, &["stop", "prodmq"]).assert_exit(78);
        refused.assert_unchanged();
        assert!(refused.stderr.contains("hint: mqctl abandon prodmq"), "{refused}");

        let report = world.run(&["doctor", "prodmq", "-o", "json"]).assert_exit(4).json();
        let finding = &report["findings"][0];
        assert_eq!(finding["code"], "JOURNAL", "{report:#}");

        let fix: Vec<&str> = finding["steps"][0]["command"].as_str().unwrap().split(' ').collect();
        world.run(&[&fix[1..], &["--yes"]].concat()).assert_exit(64).assert_unchanged();
        run(&world, &fix[1..]).assert_exit(0);
        world.run(&DOCTOR).assert_exit(0);
        run(&world, &["stop", "prodmq"]).assert_exit(0);
    }
}

#[test]
fn another_lease_with_the_name_of_the_lock_is_left_alone() {
    let world = World::installed();
    let mut lease = objects::foreign_lease(0);
    lease["metadata"]["annotations"] = json!({});
    world.object("lease.prodmq-mqctl", &lease);

    for command in ["stop", "abandon"] {
        run(&world, &[command, "prodmq"]).assert_exit(78).assert_unchanged();
    }
}

#[test]
fn another_configmap_with_the_name_of_the_journal_is_left_alone() {
    let world = World::installed();
    world.write(JOURNAL, &objects::named("ConfigMap", "prodmq-mqctl-journal").to_string());

    for command in ["stop", "abandon"] {
        run(&world, &[command, "prodmq"]).assert_exit(78).assert_unchanged();
    }
}
