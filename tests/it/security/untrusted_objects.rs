//! Hostile names, numbers, labels and annotations in a namespace's objects and in broker responses.

use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::fixtures::backups::{backup_note, ready_for_backup};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::{add_workload, edit_object};
use crate::fixtures::outages::one_pod_without_image;
use crate::fixtures::releases::{unmanaged_release, without_mqctl};
use crate::harness::objects::base64;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const SET: &str = "statefulset.prodmq";
const FLAG: &str = "--server=https://hostile";
pub(super) const RCLONE: &str = "rclone::sftp,ssh='touch hostile':x";

/// Describes how mqctl mishandled a hostile value, if it did.
fn harm(run: &Transcript) -> Option<&'static str> {
    let mut arguments = run.calls.iter().flat_map(|call| &call.args);
    let is_in_command = |line: &str| {
        let command = ["kubectl --", "mqctl "].iter().find_map(|start| line.split_once(start));
        command.is_some_and(|(_, words)| words.contains(" --server"))
    };

    if matches!(run.code, None | Some(70)) {
        Some("it crashes")
    } else if arguments.any(|argument| argument.starts_with("--server=")) {
        Some("it passes the flag to a program")
    } else if run.output().lines().any(is_in_command) {
        Some("it prints the flag in a command")
    } else if run.calls.len() > 100 {
        Some("it starts a process for each")
    } else {
        None
    }
}

/// The JSON pointer of each string and number, with a hostile value for it.
fn hostile_fields(pointer: &str, value: &Value) -> Vec<(String, Value)> {
    let children: Vec<(String, &Value)> = match value {
        Value::String(text) if text.contains('@') => {
            return vec![(pointer.to_owned(), format!("rabbit@{FLAG}").into())];
        }
        Value::String(_) => return vec![(pointer.to_owned(), FLAG.into())],
        Value::Number(_) => return vec![(pointer.to_owned(), 200.into())],
        Value::Array(items) => (0..).map(|index: u32| index.to_string()).zip(items).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(key, it)| (key.replace('/', "~1"), it)).collect()
        }
        Value::Bool(_) | Value::Null => Vec::new(),
    };
    let below = |(key, child)| hostile_fields(&format!("{pointer}/{key}"), child);
    children.into_iter().flat_map(below).collect()
}

/// Replaces one field at a time, so that a refusal of one doesn't hide the next.
fn check_each_field(world: &World, file: &str, commands: &[&[&str]]) {
    let world = &world.copy();
    world.allow_unforeseen_calls();
    let text = std::fs::read(world.path(&format!("cluster/{file}"))).unwrap();
    let original: Value = serde_json::from_slice(&text).unwrap();

    let mut violations = Vec::new();
    for (pointer, hostile) in hostile_fields("", &original) {
        let mut object = original.clone();
        *object.pointer_mut(&pointer).unwrap() = hostile;
        world.object(file, &object);

        for command in commands {
            let run = world.run(command);
            violations
                .extend(harm(&run).map(|harm| format!("{pointer}: {harm}\n{}", run.output())));
        }
    }

    assert!(violations.is_empty(), "{file}\n{}", violations.join("\n"));
}

#[test]
fn no_field_of_a_workload_becomes_a_flag_or_a_flood_of_processes() {
    let world = unmanaged_release();
    edit_object(&world, SET, |set| {
        set["metadata"]["annotations"]["meta.helm.sh/release-name"] = "prodmq".into();
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    });
    world.program("helm");
    check_each_field(&world, SET, &[&["doctor", "-A"], &["list"]]);
}

#[test]
fn no_field_of_a_pod_a_claim_or_a_service_becomes_a_flag() {
    let world = without_mqctl(one_pod_without_image());
    for file in ["pod.prodmq-0", "persistentvolumeclaim.data-prodmq-0", "service.prodmq"] {
        check_each_field(&world, file, &[&["doctor", "-A"]]);
    }
}

#[test]
fn no_field_in_the_status_of_a_broker_becomes_a_flag() {
    check_each_field(&unmanaged_release(), "answer.prodmq-0", &[&["status"]]);
}

#[test]
fn a_member_of_a_broker_becomes_neither_a_flag_nor_code() {
    let world = World::installed();
    world.allow_unforeseen_calls();
    let members = ["rabbit@prodmq-0", "rabbit@--server=hostile", "rabbit@x\"), os:cmd(\"hostile"];
    world.answer("kubectl * exec *mqctl_traffic:sample*", &json!({"members": members}));

    let run = world.run(&["clients", "list", "prodmq"]);
    let arguments: Vec<&String> = run.calls.iter().flat_map(|call| &call.args).collect();
    assert!(arguments.contains(&&"_-server_hostile".to_owned()), "{run}");
    assert!(
        !arguments.iter().any(|word| word.starts_with("--server") || word.contains('"')),
        "{run}"
    );
}

#[test]
fn a_path_from_the_cluster_is_no_code_in_a_script() {
    use mqctl::live::recovery;

    let dir = tempfile::tempdir().unwrap();
    let hostile = "}$(touch hostile)";
    for script in [
        recovery::force_load_script(hostile, hostile),
        recovery::copy_dir(hostile, hostile),
        recovery::remove_upgrade_lock(hostile, hostile),
        recovery::write_feature_flags_script(hostile, hostile, "[]."),
        recovery::repair_file(hostile, hostile, "wal", ""),
        recovery::set_data_aside(hostile, hostile),
    ] {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &script]).current_dir(dir.path()).output().unwrap();
        assert!(!dir.path().join("hostile").exists(), "{script}");
    }
}

/// Without a limit, a buggy mqctl could use up all of the machine's memory. macOS may reject the
/// limit, which the tests don't depend on.
fn run_with_little_memory(world: &World, args: &[&str]) -> Transcript {
    world.transcribe(
        args,
        &mut world.shell("ulimit -d 2000000 2>/dev/null; exec \"$0\" \"$@\"", args),
    )
}

#[test]
fn a_huge_number_of_replicas_hides_no_other_release() {
    let world = unmanaged_release();
    add_workload(&world, "attic", "bus", &json!({"name": "main", "image": "rabbitmq:4.0.5"}));
    edit_object(&world, "statefulset.bus", |set| set["spec"]["replicas"] = i32::MAX.into());

    let report =
        run_with_little_memory(&world, &["doctor", "-A", "-o", "json"]).assert_exit(69).json();
    assert_eq!(report["releases"][0]["verdict"], "healthy", "{report:#}");
    assert!(report["failedReads"].to_string().contains("at most 64 brokers"), "{report:#}");

    let list = run_with_little_memory(&world, &["list", "-o", "json"]).assert_exit(0).json();
    let verdicts = [0, 1].map(|index| &list["releases"][index]["verdict"]);
    assert_eq!(verdicts, ["unknown", "healthy"], "{list:#}");
}

#[test]
fn a_huge_number_of_replicas_is_reported_for_a_profile() {
    let world = with_doctor_probes(World::installed());
    edit_object(&world, SET, |set| set["spec"]["replicas"] = i32::MAX.into());

    for command in ["status", "doctor", "plan"] {
        let run = run_with_little_memory(&world, &[command, "prodmq"]);
        assert!(harm(&run).is_none() && run.output().contains("at most 64 brokers"), "{run}");
    }
}

#[test]
fn runs_a_limited_number_of_processes_at_once() {
    let world = unmanaged_release();
    world.allow_unforeseen_calls();
    edit_object(&world, SET, |set| set["spec"]["replicas"] = 60.into());
    world.write("hold", "kubectl * exec *");

    let mut command = world.command(&["status", "prodmq"]);
    let mut status = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let waiting = || world.count_calls("kubectl * exec *");

    let begun = Instant::now();
    while waiting() < 10 && begun.elapsed() < Duration::from_secs(20) {
        std::thread::sleep(Duration::from_millis(100));
    }
    std::thread::sleep(Duration::from_secs(3));
    let at_once = waiting();

    world.remove("hold");
    status.wait().unwrap();

    // While its first calls hang, `status` uses the pods to check whether their nodes respond.
    assert!((10..=32).contains(&at_once), "{at_once} processes");
}

#[test]
fn a_lease_cannot_make_mqctl_wait_for_years() {
    let lease = crate::harness::objects::foreign_lease(i32::MAX.unsigned_abs().into());
    let world = World::installed();
    world.object("lease.prodmq-mqctl", &lease);

    // A renewal ends the wait, so that the test doesn't have to sit it out.
    let read = "kubectl * json lease/prodmq-mqctl";
    world.respond_once(read, &lease.to_string());
    let mut renewed = lease;
    renewed["metadata"]["resourceVersion"] = "8".into();
    world.respond(read, 0, &renewed.to_string(), "");

    let run = world.run(&["stop", "prodmq", "--yes"]);
    assert!(run.stderr.contains("waiting up to 120 s"), "{run}");
}

/// Whether `stop` would suspend this object when a StatefulSet label points to it.
fn suspends(group: &str, resource: &str, mut object: Value) -> bool {
    let world = unmanaged_release();
    edit_object(&world, SET, |set| {
        set["metadata"]["labels"] = json!({
            format!("{group}.toolkit.fluxcd.io/name"): "platform",
            format!("{group}.toolkit.fluxcd.io/namespace"): "flux-system",
        });
    });
    object["metadata"] = json!({"name": "platform", "namespace": "flux-system"});
    world.object(&format!("{resource}.{group}.toolkit.fluxcd.io.platform"), &object);

    let run = world.run(&["stop", "prodmq", "--dry-run"]).assert_exit(0);
    let suspends = run.stdout.contains("Suspend Flux");
    assert_eq!(run.stdout.contains("may undo these steps"), !suspends, "{run}");
    suspends
}

#[test]
fn suspends_a_flux_object_only_if_it_manages_the_release() {
    let with_inventory = |id: &str, spec: Value| {
        let status = json!({"inventory": {"entries": [{"id": id}]}});
        suspends("kustomize", "kustomizations", json!({"spec": spec, "status": status}))
    };
    assert!(with_inventory("rabbitmq_prodmq_apps_StatefulSet", json!({})));
    assert!(!with_inventory("rabbitmq_prodmq_apps_StatefulSet", json!({"kubeConfig": {}})));
    assert!(!with_inventory("bank_prodmq_apps_StatefulSet", json!({})));
    assert!(!with_inventory("rabbitmq_prodmq__ConfigMap", json!({})));
    assert!(!suspends("kustomize", "kustomizations", json!({})));

    let with_spec = |spec: Value| suspends("helm", "helmreleases", json!({"spec": spec}));
    assert!(with_spec(json!({"targetNamespace": "rabbitmq", "releaseName": "prodmq"})));
    assert!(!with_spec(json!({"targetNamespace": "rabbitmq"})));
    assert!(!with_spec(json!({"releaseName": "prodmq"})));
}

#[test]
fn suspends_no_application_that_only_has_a_namesake_of_the_statefulset() {
    let world = unmanaged_release();
    edit_object(&world, SET, |set| {
        set["metadata"]["labels"] = json!({"argocd.argoproj.io/instance": "tenants"});
    });
    let application = json!({
        "metadata": {"name": "tenants", "namespace": "argocd"},
        "spec": {"syncPolicy": {"automated": {}}},
        "status": {"resources": [{"kind": "ResourceQuota", "name": "prodmq", "namespace": "rabbitmq"}]},
    });
    world.object("applications.argoproj.io.tenants", &application);

    let plan = world.run(&["stop", "prodmq", "--dry-run"]).assert_exit(0).stdout;
    assert!(plan.contains("may undo these steps") && !plan.contains("Suspend "), "{plan}");
}

/// An installed release without local files, whose recorded profile has these settings.
fn with_recorded(settings: &str) -> World {
    let world = World::installed();
    edit_object(&world, "secret.prodmq-mqctl-credentials", |secret| {
        secret["metadata"]["annotations"]["mqctl/profile"] =
            base64(&format!("{PROFILE}{settings}\n")).into();
    });
    world.remove("work/profiles/prodmq.yaml");
    world
}

#[test]
fn a_recorded_repository_runs_no_command() {
    let world = with_recorded(&format!("backup: {{repository: \"{RCLONE}\"}}"));
    world.program("restic");
    world.respond("restic *", 0, "[]", "");

    let init = world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    let list = world.run_with(("RESTIC_PASSWORD", "x"), &["backup", "list", "prodmq"]);
    assert!(list.code == Some(64) && list.calls.is_empty(), "{list}");
    assert!(init.stderr.contains(RCLONE), "{init}");
}

#[test]
fn a_recorded_profile_uses_nothing_of_this_computer_without_approval() {
    const IMAGE: &str = "image: {repository: rabbitmq, tag: 4.3.8}";
    let chart = format!(
        "{IMAGE}\nchart: {{ref: 'oci://hostile.test/mq', version: 16.0.16, dialect: bitnami}}"
    );
    let template = format!(
        "{IMAGE}\nchart: {{ref: bitnami/rabbitmq, version: 16.0.16}}\n\
         values: {{podAnnotations: {{a: '{{{{ lookup }}}}'}}}}"
    );

    for (settings, field) in [
        ("credentials: {password: {env: AWS_SECRET_ACCESS_KEY}}", "credentials.password.env"),
        ("credentials: {erlangCookie: {file: /etc/token}}", "credentials.erlangCookie.file"),
        ("definitions: ../bank.json", "definitions"),
        ("extends: bank.yaml", "extends"),
        ("backup: {repository: /var/www}", "backup.repository"),
        ("backup: {repository: 'rest:https://hostile.test'}", "backup.repository"),
        (&chart, "chart.ref"),
        (&template, "values.podAnnotations.a"),
    ] {
        let world = with_recorded(settings);
        world.profile("bank", PROFILE);

        let run = world.run(&["init", "prodmq", "--yes"]).assert_exit(64);
        run.assert_unchanged();
        assert!(run.stderr.contains(&format!("  {field}: ")), "{run}");
    }

    let world = with_recorded("backup: {repository: ../backups}");
    world.run(&["init", "prodmq", "--yes", "--allow-commands"]).assert_exit(0);
}

#[test]
fn the_note_of_a_backup_puts_nothing_harmful_into_a_command() {
    for (field, hostile) in [
        ("repository", RCLONE),
        ("repository", "rest:https://hostile.test"),
        ("repository", "--hostile"),
        ("id", "--kubeconfig=hostile"),
    ] {
        let world = with_doctor_probes(ready_for_backup(0));
        world.profile("prodmq", PROFILE);
        let mut note = backup_note();
        note[field] = hostile.into();
        world.record("lastBackup", &note);
        world.record("failedBackup", &json!("2021-01-01T00:00:00Z"));

        let mut output = world.run(&["doctor", "prodmq"]).output();
        if hostile.starts_with('-') {
            assert!(output.contains("damaged") && !output.contains("mqctl backup"), "{output}");
            continue;
        }

        // mqctl suggests a new backup while the brokers are running, and a restore once they've
        // stopped.
        world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
        output += &world.run(&["rebuild", "prodmq", "--no-import", "--dry-run"]).output();

        let commands: Vec<&str> =
            output.lines().filter(|line| line.contains("mqctl backup")).collect();
        assert!(!commands.concat().contains("hostile"), "{output}");
        assert_eq!(commands.len(), 2, "{output}");
    }
}
