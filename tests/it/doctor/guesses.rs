//! A symptom with several possible causes lists them, unless the release's state confirms one.

use mqctl::diagnosis::doctor::rules;
use serde_json::{Value, json};

use super::causes::crashed;
use super::known_messages::with_error;
use super::symptoms::{ended, killed_by_probe};
use crate::fixtures::recordings::Scenario;
use crate::harness::world::World;

fn first_finding(scenario: &Scenario) -> Value {
    json!(rules::findings(&scenario.picture())[0].1)
}

fn has(finding: &Value, field: &str, words: &str) -> bool {
    finding[field].to_string().contains(words)
}

#[test]
fn lists_the_possible_causes_of_a_message() {
    let line = "exec /start.sh: exec format error";
    let finding = first_finding(&crashed(line));
    assert!(!has(&finding, "message", "architecture"), "{finding}");
    assert!(has(&finding, "possibleCauses", "architecture"), "{finding}");

    for page in [crashed(line).page(), World::new().run(&["explain", line]).stdout] {
        assert!(page.contains("possible causes:") && page.contains("- a startup script"), "{page}");
    }
}

#[test]
fn does_not_blame_the_image_for_a_404() {
    let output = "HTTP probe failed with statuscode: 404";
    let finding = first_finding(&killed_by_probe(" Server startup complete", output));
    assert!(!has(&finding, "message", "image"), "{finding}");
    assert!(has(&finding, "possibleCauses", "path_prefix"), "{finding}");
}

#[test]
fn blames_the_volume_only_for_a_path_on_it() {
    let page = crashed("sh: /etc/rabbitmq/enabled_plugins: Permission denied").page();
    assert!(page.contains("enabled_plugins") && !page.contains("fsGroup"), "{page}");
}

#[test]
fn an_epmd_timeout_is_not_blamed_on_dns_alone() {
    for is_published in [true, false] {
        let mut scenario = crashed("ERROR: epmd error for host rmq-2: timeout (timed out)");
        scenario.object("Service", "rmq-headless")["spec"]["publishNotReadyAddresses"] =
            json!(is_published);

        let finding = first_finding(&scenario);
        assert!(has(&finding, "possibleCauses", "port 4369"), "{finding}");
        assert_eq!(has(&finding, "steps", "publishNotReadyAddresses"), !is_published, "{finding}");
    }
}

#[test]
fn the_status_of_a_healthy_broker_is_not_maintenance_mode() {
    let run = World::new().run(&["explain", "-o", "json", "Is under maintenance?: false"]);
    assert!(!run.stdout.contains("entered maintenance mode"), "{run}");
}

#[test]
fn blames_a_read_only_root_only_if_the_path_is_on_it() {
    for (is_read_only, mount, is_confirmed) in
        [(true, "/data", true), (true, "/etc/rabbitmq", false), (false, "/data", false)]
    {
        let mut scenario = crashed("touch: cannot touch '/etc/rabbitmq/a': Read-only file system");
        let container = &mut scenario.pod(2)["spec"]["containers"][0];
        container["securityContext"] = json!({"readOnlyRootFilesystem": is_read_only});
        container["volumeMounts"] = json!([{"name": "files", "mountPath": mount}]);

        let finding = first_finding(&scenario);
        assert_eq!(has(&finding, "steps", "readOnlyRootFilesystem"), is_confirmed, "{finding}");
        assert_eq!(finding["possibleCauses"].is_null(), is_confirmed, "{finding}");
    }
}

#[test]
fn a_kill_before_the_first_log_line_is_not_blamed_on_load() {
    let with_variables = |variables: Value| {
        let mut scenario = ended("OOMKilled", "");
        let pod = scenario.pod(2);
        pod["spec"]["containers"][0]["env"] = variables;
        pod["spec"]["containers"][0]["resources"] = json!({"limits": {"memory": "2Gi"}});
        let end = &mut pod["status"]["containerStatuses"][0]["lastState"]["terminated"];
        end["startedAt"] = end["finishedAt"].clone();
        first_finding(&scenario)
    };

    let guess = with_variables(json!([]));
    assert!(has(&guess, "possibleCauses", "open file limit"), "{guess}");
    assert!(has(&guess, "steps", "ERL_MAX_PORTS") && !has(&guess, "steps", "memory"), "{guess}");

    let confirmed = with_variables(json!([{"name": "ERL_MAX_PORTS", "value": "134217727"}]));
    assert!(confirmed["possibleCauses"].is_null(), "{confirmed}");

    let ruled_out = with_variables(json!([{"name": "ERL_MAX_PORTS", "value": "65536"}]));
    assert!(!has(&ruled_out, "steps", "ERL_MAX_PORTS"), "{ruled_out}");
}

#[test]
fn raises_the_open_file_limit_no_further_than_the_hard_limit() {
    for (limits, step) in [("1024 20000", "20000"), ("20000 20000", "mqctl clients list rmq")] {
        let mut scenario =
            with_error("Ranch acceptor reducing accept rate: out of file descriptors");
        let section = format!("@@ open-files\n{limits} 1\n\n@@ end");
        scenario.probes[0] = scenario.probes[0].replace("@@ end", &section);

        let finding = first_finding(&scenario);
        assert!(has(&finding, "steps", step), "{finding}");
    }
}

#[test]
fn a_failed_chown_calls_for_another_user_rather_than_a_group() {
    let line = "chown: changing ownership of '/var/lib/rabbitmq': Operation not permitted";
    let page = crashed(line).page();
    assert!(page.contains("runAsUser") && page.contains("capabilities"), "{page}");
}
