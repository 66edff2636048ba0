//! A fix changes a setting where it's declared, and includes its hard step.

use serde_json::json;

use super::failed_reads::BROKEN;
use super::unknown_failures::failing;
use crate::fixtures::brokers::doctor_probe;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::releases::unmanaged_release;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

fn with_password_in_definitions() -> World {
    let world = unmanaged_release();
    let accounts = json!({
        "count": 1, "nobodyHasPermissions": false, "importsDefinitions": true,
        "declared": {"name": "user", "exists": true, "hasPermissions": true},
    });
    let facts = format!(r#""login":false,"accounts":{accounts},"serving":{{"vhosts":1}}"#);
    for pod in PODS {
        let probe = doctor_probe(pod, true).replace(r#""login":true"#, &facts);
        world.write(&format!("cluster/probe.{pod}"), &probe);
        edit_object(&world, &format!("pod.{pod}"), |it| {
            it["spec"]["volumes"] = json!([{"name": "defs", "configMap": {"name": "defs"}}]);
        });
    }
    let mut file = objects::named("ConfigMap", "defs");
    file["data"] = json!({"defs.json": r#"{"users": [{"name": "user", "password": ""}]}"#});
    world.object("configmap.defs", &file);
    world
}

#[test]
fn reports_a_mounted_file_that_could_not_be_read() {
    let world = with_password_in_definitions();
    world.fail_times("kubectl * get * configmap/defs*", usize::MAX, BROKEN);

    let run = world.run(&["doctor"]);
    assert!(run.stdout.contains("read failed: kubectl get configmap/defs"), "{run}");
}

#[test]
fn a_password_from_the_definitions_is_changed_there() {
    let world = with_password_in_definitions();

    let report = world.run(&["doctor", "-o", "json"]).json();
    let (message, fix) =
        (report["findings"][0]["message"].to_string(), report["findings"][0]["fix"].to_string());
    assert!(message.contains("an empty password on every boot"), "{report:#}");
    assert!(fix.contains("edit configmap/defs") && fix.contains(" restart prodmq"), "{fix}");
    assert!(!fix.contains("change_password"), "{fix}");
}

#[test]
fn a_log_directory_gets_a_volume_and_a_writable_root_states_its_risk() {
    for (line, first_fix) in [
        (
            "failed to open log file at '/var/log/rabbitmq/a.log', reason: read-only file system",
            "emptyDir",
        ),
        (
            "touch: cannot touch '/etc/rabbitmq/a.conf': Read-only file system",
            "readOnlyRootFilesystem",
        ),
    ] {
        let world = failing(line);
        edit_object(&world, "pod.prodmq-2", |pod| {
            pod["spec"]["containers"][0]["securityContext"] =
                json!({"readOnlyRootFilesystem": true});
        });

        let page = world.run(&["doctor"]).assert_exit(4).stdout;
        let fix = page.lines().find(|line| line.contains("fix:")).unwrap();
        assert!(fix.contains(first_fix), "{page}");
        assert!(page.contains("the container can then change its own programs"), "{page}");
    }
}

#[test]
fn an_empty_cookie_file_is_deleted_from_a_helper_pod() {
    let world = failing("Too short cookie string");
    edit_object(&world, "pod.prodmq-2", |pod| {
        pod["spec"]["volumes"] =
            json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data-prodmq-2"}}]);
        pod["spec"]["containers"][0]["volumeMounts"] =
            json!([{"name": "data", "mountPath": "/var/lib/rabbitmq"}]);
    });

    let page = world.run(&["doctor"]).assert_exit(4).stdout;
    for words in
        ["the running brokers use", "run prodmq-2-delete-cookie", r#""-size","-2c","-delete""#]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
}
