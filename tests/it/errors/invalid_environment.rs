//! Invalid environments: flags and variables, kubeconfigs, outdated tools, and leftovers from
//! killed runs.

use insta::assert_snapshot;

use crate::fixtures::assertions::{assert_refusal, assert_refusal_without_calls};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];

#[test]
fn rejects_invalid_timeouts() {
    for time in ["soon", "10", "0s", "25h", "-1m", "1m30"] {
        let flag = World::new().run(&["install", "prodmq", "--yes", &format!("--timeout={time}")]);
        let variable = World::new().run_with(("MQCTL_TIMEOUT", time), &INSTALL);
        for run in [flag, variable] {
            let said = assert_refusal_without_calls(&run, 64);
            assert!(
                said.contains(&format!("invalid value '{time}' for '--timeout <TIME>': expected ")),
                "{said}"
            );
        }
    }
}

#[test]
fn rejects_invalid_values_in_environment_variables() {
    for (name, value, words) in [
        ("MQCTL_OUTPUT", "xml", "invalid value 'xml' for '--output <OUTPUT>'"),
        ("MQCTL_COLOR", "red", "invalid value 'red' for '--color <COLOR>'"),
        ("MQCTL_VERBOSE", "lots", "invalid value 'lots' for '--verbose...'"),
        (
            "MQCTL_NAMESPACE",
            "Rabbit MQ",
            "`--namespace`: expected 1 to 63 characters (a-z, 0-9, `-`)",
        ),
    ] {
        let said =
            assert_refusal_without_calls(&World::new().run_with((name, value), &INSTALL), 64);
        assert!(said.contains(words), "{said}");
    }
    for (name, value, code, words) in [
        ("MQCTL_PROFILE", "none.yaml", 65, "no profile named `prodmq`; looked for none.yaml"),
        ("MQCTL_KUBECONFIG", "none", 69, "no kubeconfig found (tried none)"),
        ("MQCTL_CONFIRM", "other", 64, "`--confirm other` does not match the release name"),
    ] {
        let run = World::installed().run_with((name, value), &["delete", "prodmq", "--purge"]);
        let said = assert_refusal(&run, code);
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn ignores_empty_environment_variables() {
    for name in [
        "MQCTL_TIMEOUT",
        "MQCTL_NAMESPACE",
        "MQCTL_PROFILE",
        "MQCTL_KUBECONFIG",
        "MQCTL_CONTEXT",
        "MQCTL_YES",
    ] {
        let run = World::with_secrets().run_with((name, ""), &["plan", "prodmq"]).assert_exit(0);
        assert_eq!(run.stdout, World::with_secrets().run(&["plan", "prodmq"]).stdout, "{name}");
    }
}

/// Checks all commands that need a cluster.
fn each_verb(world: &World, code: i32) -> String {
    let run = |args: &[&str]| assert_refusal_without_calls(&world.run(args), code);
    ["plan", "status", "upgrade"].iter().for_each(|verb| drop(run(&[verb, "prodmq"])));
    run(&INSTALL)
}

#[test]
fn reports_a_missing_kubeconfig() {
    let world = World::with_secrets();
    world.remove("home/kubeconfig");
    assert_snapshot!(each_verb(&world, 69), @"
    $ mqctl install prodmq --yes   [exit 69]
    error: no kubeconfig found (tried ~/home/kubeconfig)
    hint: pass --kubeconfig PATH, or set KUBECONFIG
    ");
    let in_a_pod =
        world.run_with(("KUBERNETES_SERVICE_HOST", "10.0.0.1"), &["plan", "prodmq"]).assert_exit(0);
    assert!(in_a_pod.stdout.starts_with("in-cluster / rabbitmq / prodmq"), "{in_a_pod}");
    world.run(&["export", "prodmq", "profile"]).assert_exit(0);
}

#[test]
fn reports_an_unreadable_kubeconfig() {
    let world = World::with_secrets();
    world.write("home/kubeconfig", "apiVersion: v1\nusers: [{name: a, user: {token: CANARY}\n");
    let said = each_verb(&world, 69);
    assert!(!said.contains("CANARY"), "{said}");
    assert_snapshot!(said, @"
    $ mqctl install prodmq --yes   [exit 69]
    error: kubectl cannot read the kubeconfig `~/home/kubeconfig`: yaml: line 2: did not find expected key
    hint: kubectl --kubeconfig ~/home/kubeconfig config view
          # prints the full error, which may quote credentials
    ");
    world.remove("home/kubeconfig");
    std::fs::create_dir(world.path("home/kubeconfig")).unwrap();
    assert!(each_verb(&world, 69).contains("kubeconfig `~/home/kubeconfig`: is a directory"));
}

#[test]
fn reports_a_kubeconfig_without_a_context() {
    let world = World::with_secrets();
    world.write("home/kubeconfig", "apiVersion: v1\nkind: Config\ncurrent-context: ''\n");
    let words = "The connection to the server localhost:8080 was refused - did you specify the right host or port?";
    world.respond("kubectl *", 1, "", words);
    assert_snapshot!(assert_refusal(&world.run(&INSTALL), 69), @"
    $ mqctl install prodmq --yes   [exit 69]
    error: `kubectl get`: unable to connect to the server: The connection to the server localhost:8080 was refused - did you specify the right host or port?
    hint: kubectl config use-context NAME
          # without a context, kubectl connects to localhost
    see: mqctl explain UNREACHABLE
    ");
}

#[test]
fn rejects_old_versions_of_helm_and_kubectl() {
    let world = World::with_secrets();
    world.respond("helm list *", 1, "", "Error: unknown flag: --superseded");
    assert_snapshot!(assert_refusal(&world.run(&INSTALL), 69), @"
    $ mqctl install prodmq --yes   [exit 69]
    error: `helm list`: unknown flag: --superseded
    hint: mqctl requires at least Helm 3.13 and kubectl 1.22; check with:
          mqctl version
    ");
    let world = World::with_secrets();
    world.respond(
        "kubectl * create * <*Lease*",
        1,
        "",
        "Error: unknown flag: --validate\nSee 'kubectl create --help' for usage.",
    );
    let run = world.run(&INSTALL).assert_exit(69);
    assert_eq!(
        (run.changing_verbs(), run.wrote.len()),
        (vec!["create"], 0),
        "nothing came of it: {run}"
    );
    assert!(
        run.stderr.contains("hint: mqctl requires at least Helm 3.13 and kubectl 1.22"),
        "{run}"
    );
}

#[test]
fn removes_leftovers_of_a_killed_chart_export() {
    let world = World::new();
    std::fs::create_dir_all(world.path("work/.mq.mqctl-new-4194305/templates")).unwrap();
    let run: Transcript = world.run(&["export", "chart", "mq"]).assert_exit(0);
    assert!(
        !world.path("work/.mq.mqctl-new-4194305").exists()
            && world.path("work/mq/Chart.yaml").exists(),
        "{run}"
    );
}

fn run_in_read_only_checkout(world: &World, args: &[&str]) -> Transcript {
    // Root can write anywhere unless it drops this capability.
    let script = r#"/bin/chmod a-w profiles
        if [ -w profiles ]; then /usr/bin/setpriv --bounding-set -dac_override "$0" "$@"; else "$0" "$@"; fi
        code=$?
        /bin/chmod u+w profiles
        exit $code"#;
    world.transcribe(args, &mut world.shell(script, args))
}

/// For example, a read-only checkout in a pipeline.
#[test]
fn installs_without_a_writable_secrets_file() {
    let world = World::new();
    let run = run_in_read_only_checkout(&world, &INSTALL).assert_exit(0);
    assert!(
        run.stderr.contains("The credentials are stored only in the cluster's Secret: "),
        "{run}"
    );
    assert_eq!(run.stderr.matches("cannot write `profiles/").count(), 1, "{run}");
    run_in_read_only_checkout(&world, &INSTALL).assert_exit(0);
}

/// All brokers are stopped before a new cookie is written. If the write failed, they would stay
/// down.
#[test]
fn refuses_a_rotation_without_a_writable_secrets_file() {
    let world = World::installed();
    world.remove(crate::harness::world::SECRETS_FILE);
    for what in [&["--cookie"][..], &[]] {
        let run = run_in_read_only_checkout(
            &world,
            &[&["credentials", "rotate", "prodmq", "--yes"], what].concat(),
        )
        .assert_exit(1);
        run.assert_unchanged();
        assert_eq!(run.stderr.matches("cannot write").count(), 1, "{run}");
        assert!(run.stderr.contains("nothing was changed"), "{run}");
    }
}
