//! `mqctl install` after an interrupted run or lost files.

use insta::assert_snapshot;

use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

const AGAIN: [&str; 3] = ["install", "prodmq", "--yes"];

fn put_secret(world: &World) {
    world.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(COOKIE, PASSWORD));
}

#[test]
fn recreates_the_secret_from_the_secrets_file() {
    let run = World::with_secrets().run(&AGAIN).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["create", "upgrade", "annotate"]);
    assert!(!run.wrote.iter().any(|file| file.contains("secrets.yaml")), "{run}");
}

#[test]
fn continues_with_helm_if_the_secret_exists() {
    let world = World::with_secrets();
    put_secret(&world);
    assert_eq!(world.run(&AGAIN).assert_exit(0).changing_verbs(), ["upgrade"]);
}

#[test]
fn clears_a_pending_release_first() {
    for (status, clears, says) in [
        ("pending-install", "uninstall", "Uninstalled the release"),
        ("uninstalling", "uninstall", "Uninstalled the release"),
        ("pending-upgrade", "rollback", "Rolled back the release"),
        ("pending-rollback", "rollback", "Rolled back the release"),
    ] {
        let world = World::installed();
        world.object("release", &objects::release(status, "1"));
        let run = world.run(&AGAIN).assert_exit(0);
        assert_eq!(run.changing_verbs(), [clears, "upgrade"], "{status}");
        assert!(run.stderr.contains(says), "{run}");
        world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
    }
}

#[test]
fn upgrades_a_failed_release() {
    let world = World::installed();
    world.object("release", &objects::release("failed", "1"));
    assert_eq!(world.run(&AGAIN).assert_exit(0).changing_verbs(), ["upgrade"]);
}

/// The StatefulSet controller waits for the first new pod, which waits for the second pod, which is
/// still an old one.
#[test]
fn replaces_pods_that_cannot_start_after_a_change() {
    let world = World::installed();
    world.object("statefulset.prodmq", &objects::stateful_set(1, "of other values"));
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::without_image()));
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::unscheduled()));
    let run = world.run(&AGAIN).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["upgrade", "delete"]);
    let delete = &run.plan_changes()[1].args;
    assert!(delete.ends_with(&["pod/prodmq-1".to_owned(), "pod/prodmq-2".to_owned()]), "{run}");
    // The controller may already have replaced one. The replacement has only just started and
    // ignores SIGTERM.
    assert!(delete.windows(2).any(|words| words == ["--grace-period", "10"]), "{run}");
}

#[test]
fn only_waits_if_pods_are_starting() {
    let world = World::installed();
    world.object("statefulset.prodmq", &objects::stateful_set(2, "not yet known"));
    let noted = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    world.write("cluster/statefulset.prodmq", &noted.replace("not yet known", &world.digest()));
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(false)));
    world.write(
        "cluster/log.prodmq-2",
        "[pod/prodmq-2/rabbitmq] Recovering 3 queues of type rabbit_classic_queue\n",
    );
    let run = world.run(&["install", "prodmq", "--timeout", "1s"]).assert_exit(75);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ·  Wait for 1 broker to start  prodmq-2; up to 1s
      ·  Test the login              as user; also checks membership, alarms and Erlang cookies
      ·  Verify the release          version, settings, plugins, volume size and address

       0.0s prodmq-2 starting
    error: failed while waiting for 1 broker to start: timed out after 1s with 2 of 3 brokers ready
      prodmq-0   ready
      prodmq-1   ready
      prodmq-2   recovering queues
        | log: Recovering 3 queues of type rabbit_classic_queue
    hint: run the same command again to continue
    hint: kubectl --context test --namespace rabbitmq get events --sort-by .lastTimestamp
          # shows the events for prodmq
    see: mqctl explain NOT-READY
    Steps not run: Test the login, Verify the release
    ");
}

#[test]
fn a_fresh_checkout_changes_nothing() {
    let world = World::installed();
    world.remove(SECRETS_FILE);
    world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(0);
    world.run(&AGAIN).assert_exit(0).assert_unchanged();
}

#[test]
fn a_reinstall_restores_a_lost_secrets_file_from_the_cluster() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.remove(SECRETS_FILE);
    let run = world.run(&AGAIN).assert_exit(0);
    assert_eq!(run.wrote.last().unwrap(), "work/profiles/prodmq.secrets.yaml (600)");
    let kept = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    assert!(
        kept.contains(&format!("erlangCookie: \"{COOKIE}\"\npassword: \"{PASSWORD}\"\n")),
        "{kept}"
    );
    assert_snapshot!(abbreviate(&run.stderr), @r"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Write prodmq.secrets.yaml  Erlang cookie and password: copied from the Secret in the cluster, mode 0600
      +  Install the Helm release   1 StatefulSet, 2 Services, 4 other objects
           Will reuse existing volumes: data-prodmq-0, data-prodmq-1, data-prodmq-2
           Will check that their queues and messages are back
      +  Add queue members          to quorum queues and streams that have too few

       0.0s Wrote prodmq.secrets.yaml
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s All queues have enough members
       0.0s The release matches the profile
    ");
}

#[test]
fn generates_no_new_secrets_for_existing_volumes() {
    let world = World::installed();
    world.remove(SECRETS_FILE);
    ["secret.prodmq-mqctl-credentials", "release", "statefulset.prodmq"]
        .iter()
        .for_each(|file| world.remove(&format!("cluster/{file}")));
    let run = world.run(&AGAIN).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: could not find the Erlang cookie and password for the existing volumes of `prodmq` (data-prodmq-0, data-prodmq-1, data-prodmq-2); nothing was changed
    hint: read them from the brokers:
          mqctl credentials adopt prodmq
    hint: or restore profiles/prodmq.secrets.yaml (keys erlangCookie, password; chmod 600), or supply the originals through `credentials` in the profile
    see: mqctl explain CRED-UNKNOWN
    ");
}

#[test]
fn restores_a_lost_secret_from_the_secrets_file() {
    let world = World::installed();
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), PASSWORD, PASSWORD));
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    assert_eq!(
        world.run(&AGAIN).assert_exit(0).changing_verbs(),
        ["create", "upgrade", "annotate"]
    );
}

#[test]
fn rejects_contradicting_secrets() {
    let world = World::installed();
    world.secrets_file("ANOTHERCOOKIE", PASSWORD);
    for args in [&["install", "prodmq", "--yes"][..], &["plan", "prodmq"]] {
        world.run(args).assert_exit(78).assert_unchanged();
    }
    assert_snapshot!(world.run(&AGAIN).output(), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: the Erlang cookie is not what `prodmq` was installed with; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           deb8…55     set
      Secret in the cluster         e79a…46     same        <- the cookie differs
      first, check that you're using the right kube context: kubectl config get-contexts
    hint: use the cluster's credentials:
          mqctl credentials adopt prodmq
    hint: or change the cluster to match:
          mqctl credentials rotate prodmq --cookie
    see: mqctl explain CRED-MISMATCH
    ");
    world.secrets_file("ANOTHERCOOKIE", "another-password");
    assert_snapshot!(world.run(&AGAIN).output(), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: the Erlang cookie and password are not what `prodmq` was installed with; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           deb8…55     set
      Secret in the cluster         e79a…46     another     <- differs
    hint: check that you're using the right kube context:
          kubectl config get-contexts
    hint: use the cluster's credentials:
          mqctl credentials adopt prodmq
    see: mqctl explain CRED-MISMATCH
    ");
}

fn without_the_user(pod: &str) -> serde_json::Value {
    let mut refusing = objects::broker_status(pod);
    refusing["login"] = false.into();
    refusing["names"] = serde_json::json!({"users": ["shop"]});
    refusing["accounts"] = serde_json::json!({
        "count": 1,
        "declared": {"name": "user", "exists": false, "hasPermissions": false},
        "nobodyHasPermissions": false,
        "vhost": "/",
        "importsDefinitions": true,
    });
    refusing
}

#[test]
fn the_login_test_tells_a_missing_user_from_a_wrong_password() {
    let world = World::installed();
    world.object("release", &objects::release("failed", "1"));
    world.chart("answer.prodmq-0", &without_the_user("prodmq-0"));

    let stderr = world.run(&AGAIN).assert_exit(78).stderr;
    assert_snapshot!(stderr[stderr.find("error:").unwrap()..], @r"
    error: failed while testing the login: the configured user `user` doesn't exist
      RabbitMQ has no user `user`; it has `shop`
      RabbitMQ doesn't set up the default user when it imports definitions at boot, so they have to include the user and its permissions
    hint: mqctl ctl prodmq --broker prodmq-0 -- add_user -- user && mqctl ctl prodmq --broker prodmq-0 -- set_user_tags -- user administrator && mqctl ctl prodmq --broker prodmq-0 -- set_permissions --vhost=/ -- user '.*' '.*' '.*'
          # prompts for the profile's password, which `mqctl credentials show prodmq --reveal` prints
    see: mqctl explain MISSING-USER
    Steps not run: Verify the release
    ");
}

#[test]
fn does_not_suggest_a_new_password_for_a_missing_user() {
    let world = World::installed();
    for pod in ["prodmq-0", "prodmq-1", "prodmq-2"] {
        world.object(&format!("answer.{pod}"), &without_the_user(pod));
    }

    let run = world.run(&AGAIN).assert_exit(78);
    assert!(run.stderr.contains("`user` doesn't exist") && !run.stderr.contains("rotate"), "{run}");
}

#[test]
fn reports_a_password_that_differs_from_the_volumes() {
    let world = World::installed();
    world.object("release", &objects::release("failed", "1"));
    let mut refusing = objects::broker_status("prodmq-0");
    refusing["login"] = false.into();
    world.chart("answer.prodmq-0", &refusing);
    assert_snapshot!(abbreviate(&world.run(&AGAIN).assert_exit(78).stderr), @r"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Upgrade the Helm release  no object changes

       0.0s Upgraded the Helm release
       0.0s 3 brokers are ready
    error: failed while testing the login: `prodmq-0` rejected the password for `user`
    hint: mqctl doctor prodmq
    see: mqctl explain CRED-MISMATCH
    Steps not run: Verify the release
    ");
}
