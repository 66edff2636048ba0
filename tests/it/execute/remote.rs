//! A cluster that is far away, and a user who isn't its administrator.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::releases::wanting_more_memory;
use crate::harness::objects;
use crate::harness::world::World;

const STATUS: [&str; 2] = ["status", "prodmq"];
const RESTART: [&str; 3] = ["restart", "prodmq", "--yes"];

fn use_kubeconfig(world: &World, server: &str, user: &serde_json::Value) {
    let kubeconfig = json!({
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": server}}],
        "users": [{"name": "u", "user": user}],
    });
    world.write("home/kubeconfig", &kubeconfig.to_string());
}

/// The plugin logs what it's told in `logins`, and then runs `script`.
fn use_plugin(world: &World, script: &str) {
    let exec = json!({
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": "/bin/sh",
        "args": ["-c", format!("echo \"$KUBERNETES_EXEC_INFO\" >>\"$LOG\"; {script}")],
        "env": [{"name": "LOG", "value": world.path("logins")}],
        "provideClusterInfo": true,
    });
    use_kubeconfig(world, "https://cluster.test", &json!({"exec": exec}));
}

fn logins(world: &World) -> Vec<String> {
    fs::read_to_string(world.path("logins"))
        .unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect()
}

const PRINT_TOKEN: &str = r#"echo '{"apiVersion":"v1","status":{"token":"canary"}}'"#;

#[test]
fn logs_in_once_and_again_when_the_token_is_revoked() {
    let world = World::installed();
    use_plugin(&world, PRINT_TOKEN);
    world.run(&["plan", "prodmq", "--offline"]).assert_exit(0);
    assert_eq!(logins(&world).len(), 0);

    let run = world.run(&["restart", "prodmq", "--yes", "-vv"]).assert_exit(0);
    assert!(!run.to_string().contains("canary"), "{run}");
    assert!(matches!(&logins(&world)[..], [only] if only.contains("https://cluster.test")));

    world.remove("logins");
    world.fail_times(
        "* delete * pod/*",
        1,
        "error: You must be logged in to the server (Unauthorized)",
    );
    world.run(&RESTART).assert_exit(0);
    assert_eq!(logins(&world).len(), 2);
}

#[test]
fn a_failing_plugin_runs_once_and_is_heard() {
    let world = World::installed();
    use_plugin(&world, "echo 'Session expired' >&2; exit 1");

    let run = world.run(&RESTART).assert_exit(77);
    assert!(run.stderr.starts_with("Session expired\nerror: "), "{run}");
    assert_eq!(logins(&world).len(), 1);
}

/// The request that makes kubectl refresh an `auth-provider` token.
const REFRESH: &str = "* get --raw /version";

fn use_auth_provider(world: &World, server: &str) {
    let provider = json!({"name": "oidc", "config": {"id-token": "canary"}});
    use_kubeconfig(world, server, &json!({"auth-provider": provider}));
    world.respond(REFRESH, 0, "{}", "");
}

#[test]
fn an_auth_provider_refreshes_once_for_each_token() {
    let world = World::installed();
    use_auth_provider(&world, "https://cluster.test");
    world.fail_times("* delete * pod/*", 1, "error: Unauthorized");

    let run = world.run(&RESTART).assert_exit(0);
    assert_eq!(run.calls.iter().filter(|call| call.fits(REFRESH)).count(), 2, "{run}");
}

#[test]
fn says_when_the_login_method_is_missing() {
    let world = World::installed();
    use_kubeconfig(&world, "https://cluster.test", &json!({"exec": {"command": "missing"}}));
    let run = world.run(&RESTART).assert_exit(77);
    assert!(run.stderr.contains("hint: install it"), "{run}");

    world.respond(REFRESH, 1, "", "error: The gcp auth plugin has been removed.\nSee the website");
    use_auth_provider(&world, "https://cluster.test");
    let run = world.run(&RESTART).assert_exit(77);
    assert!(run.stderr.contains("has been removed"), "{run}");
}

#[test]
fn never_uses_the_token_for_another_cluster() {
    let world = World::installed();
    use_auth_provider(&world, "https://staging.test");
    world.write("hold", REFRESH);
    let mqctl =
        world.command(&RESTART).stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();

    world.wait_for_call(REFRESH);
    use_auth_provider(&world, "https://production.test");
    world.remove("hold");

    let said = String::from_utf8(mqctl.wait_with_output().unwrap().stderr).unwrap();
    assert!(said.contains("the kube context now points to another cluster"), "{said}");
}

#[test]
fn keeps_the_path_of_a_gateway() {
    let world = World::installed();
    use_kubeconfig(&world, "https://rancher.test/k8s/clusters/c-1/", &json!({}));
    world.write("cluster/path-prefix", "/k8s/clusters/c-1");
    world.run(&RESTART).assert_exit(0);
    assert!(!world.path("cluster/lease.prodmq-mqctl").exists());

    // The gateway's own 404 says nothing about the release.
    world.write("cluster/path-prefix", "/k8s/clusters/c-2");
    world.run(&STATUS).assert_exit(69);
}

#[test]
fn does_not_wait_for_a_cluster_that_never_responded() {
    let world = World::installed();
    world.write("outage", "");
    let run = world.run(&RESTART).assert_exit(69);
    assert!(!run.stderr.contains("waiting"), "{run}");
}

/// Cuts the link just before the first pod is deleted, and calls `meanwhile` once mqctl says that
/// it's waiting. Returns the exit code and the rest of stderr.
fn restart_through_outage(
    world: &World,
    flags: &[&str],
    meanwhile: impl Fn(),
) -> (Option<i32>, String) {
    world.write("hold", "* delete * pod/*");
    let mut command = world.command(&[&RESTART, flags].concat());
    let mut mqctl = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();

    world.wait_for_call("* delete * pod/*");
    world.write("outage", "");
    world.remove("hold");

    let mut lines = BufReader::new(mqctl.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("The API server isn't responding; waiting")));
    meanwhile();

    let rest = lines.collect::<Vec<_>>().join("\n");
    (mqctl.wait().unwrap().code(), rest)
}

#[test]
fn continues_after_an_outage() {
    let world = World::installed();
    let (code, said) = restart_through_outage(&world, &[], || {
        world.write("starting", "");
        world.remove("outage");
        std::thread::sleep(std::time::Duration::from_secs(3));
        world.remove("starting");
    });
    assert!(code == Some(0) && said.contains("is responding again"), "{said}");
}

#[test]
fn an_unrelated_readiness_check_does_not_prolong_an_outage() {
    let world = World::installed();
    world.write("failed-check", "[-]kms-providers failed");
    let (code, said) =
        restart_through_outage(&world, &["--timeout", "20s"], || world.remove("outage"));
    assert!(code == Some(0) && said.contains("is responding again"), "{said}");
}

#[test]
fn waits_for_the_tunnel_to_the_nodes() {
    let world = World::installed();
    world.fail_times("* exec *", 2, "Error from server: error dialing backend: No agent available");
    world.run(&STATUS).assert_exit(0);
}

#[test]
fn a_failed_renewal_is_announced_and_not_repeated_for_each_call() {
    let world = World::installed();
    use_plugin(&world, &format!(r#"[ -e "$LOG.done" ] && exit 1; : >"$LOG.done"; {PRINT_TOKEN}"#));
    world.fail_times(
        "* delete * pod/*",
        1,
        "error: You must be logged in to the server (Unauthorized)",
    );

    let run = world.run(&["restart", "prodmq", "--yes", "--timeout", "2s"]).assert_exit(77);
    assert!(run.stderr.contains("Your login couldn't be renewed"), "{run}");
    assert_eq!(logins(&world).len(), 2);
}

#[test]
fn the_timeout_limits_an_outage() {
    let (code, said) = restart_through_outage(&World::installed(), &["--timeout", "2s"], || {});
    assert_eq!(code, Some(69), "{said}");
}

#[test]
fn changes_nothing_if_the_lock_was_taken_during_an_outage() {
    let world = World::installed();
    let (code, said) = restart_through_outage(&world, &[], || {
        world.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
        world.remove("outage");
    });
    assert!(code == Some(75) && said.contains("lost the lock"), "{said}");
    assert!(!world.path("deleted").exists());
}

#[test]
fn leaves_the_pending_revision_of_another_helm_alone() {
    let world = wanting_more_memory();
    for status in ["deployed", "deployed", "pending-upgrade"] {
        world.respond_once("helm list *", &json!([objects::release(status, "1")]).to_string());
    }
    world.fail_times("helm upgrade * --history-max *", 1, "Error: Kubernetes cluster unreachable");

    let run = world.run(&["upgrade", "prodmq", "--yes"]);
    let verbs = run.changing_verbs();
    assert!(verbs.windows(2).any(|pair| pair == ["upgrade", "upgrade"]), "{run}");
}

#[test]
fn a_deletion_is_done_only_when_the_object_is_gone() {
    let world = World::installed();
    world.respond("* delete * pod/*", 0, "deletion is cancelled", "");
    let run = world.run(&RESTART).assert_exit(1);
    assert!(run.stderr.contains("`pod/prodmq-2` is still there"), "{run}");

    let world = World::installed();
    let mut pod = objects::pod("prodmq-2", &objects::running(true));
    pod["metadata"]["deletionTimestamp"] = "2026-11-22T09:00:00Z".into();
    pod["metadata"]["finalizers"] = json!(["example.com/audit"]);
    world.respond("* delete * pod/*", 0, "", "");
    world.write("hold", "* delete * pod/*");

    let run = std::thread::scope(|scope| {
        scope.spawn(|| {
            world.wait_for_call("* delete * pod/*");
            world.object("pod.prodmq-2", &pod);
            world.remove("hold");
        });
        world.run(&["restart", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(75)
    });
    assert!(run.stderr.contains("its finalizers are example.com/audit"), "{run}");
}

#[test]
fn a_viewer_gets_one_line_about_what_is_hidden() {
    let world = with_doctor_probes(World::installed());
    for (pattern, verb, kind) in [
        ("* json secret/*", "get", "secrets"),
        ("* json lease/*", "get", "leases"),
        ("helm list *", "list", "secrets"),
        ("* exec *", "create", "pods/exec"),
    ] {
        let refusal =
            format!("Error: it is forbidden: User \"ci\" cannot {verb} resource {kind:?}");
        world.respond(
            pattern,
            1,
            "",
            &format!("Warning: connection refused\n{refusal}\nWarning: old"),
        );
    }

    for command in ["status", "doctor"] {
        let run = world.run(&[command, "prodmq"]).assert_exit(69);
        let line = "not visible: you aren't allowed to create pods/exec, get secrets, list secrets";
        assert!(run.stdout.contains(line), "{run}");
        for words in ["missing", "no release", "failed", "respond", "Warning", "forbidden"] {
            assert!(!run.stdout.contains(words), "{words}: {run}");
        }
    }
}

#[test]
fn identity_and_time_come_from_the_api_server() {
    let world = World::installed();
    let yesterday = Timestamp::now() - SignedDuration::from_hours(24);
    world.write("cluster/date", &yesterday.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string());
    world.write("cluster/username", "alice@example.com");
    world.run_killed("kill/before", "* delete * pod/*", &RESTART);

    // Make it look as if that command were still running on another machine.
    let mut lease = objects::foreign_lease(45);
    lease["spec"]["renewTime"] = yesterday.to_string().into();
    world.object("lease.prodmq-mqctl", &lease);

    let entry = &world.run(&["status", "prodmq", "-o", "json"]).json()["history"][0];
    assert_eq!([&entry["user"], &entry["result"]], ["alice@example.com", "running"]);
}
