//! `mqctl install` after interrupted runs and after the loss of files.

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
        ("pending-install", "uninstall", "release uninstalled"),
        ("uninstalling", "uninstall", "release uninstalled"),
        ("pending-upgrade", "rollback", "release rolled back"),
        ("pending-rollback", "rollback", "release rolled back"),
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
    // The controller may have replaced one already: its successor has just started, and does not
    // react to SIGTERM.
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
    test/rabbitmq/prodmq: install: 0 to change, 0 to destroy
       0.0s prodmq-0 ready
       0.0s prodmq-1 ready
       0.0s prodmq-2 recovering queues
    error: install: 1 broker booted: not finished after 1s: 2 of 3 brokers are ready
      prodmq-0   ready
      prodmq-1   ready
      prodmq-2   recovering queues
        | Recovering 3 queues of type rabbit_classic_queue
    hint: run the same command again to continue
    hint: kubectl --context test --namespace rabbitmq get events --sort-by .lastTimestamp   # events of prodmq
    see: mqctl explain NOT-READY
    steps not run: login as user, compare with profile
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
    assert_snapshot!(abbreviate(&run.stderr), @"
    test/rabbitmq/prodmq: install: 3 to change, 0 to destroy
       0.0s prodmq.secrets.yaml written
       0.0s helm release installed
       0.0s (3 brokers become ready)
       0.0s one cluster, no alarm, logged in as user
       0.0s no queue has too few members
       0.0s the release matches the profile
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
    error: the Erlang cookie and the password for the existing volumes of `prodmq` (data-prodmq-0, data-prodmq-1, data-prodmq-2) were not found; nothing was changed
    hint: read them from the brokers: mqctl credentials adopt prodmq
    hint: or restore profiles/prodmq.secrets.yaml (keys erlangCookie, password; chmod 600)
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
      prodmq.secrets.yaml           deb8…55     0cbf…e2
      Secret in the cluster         e79a…46     0cbf…e2     <- differs
    hint: use the credentials of the cluster: mqctl credentials adopt prodmq
    hint: change the cluster instead: mqctl credentials rotate prodmq --cookie
    see: mqctl explain CRED-MISMATCH
    ");
    world.secrets_file("ANOTHERCOOKIE", "another-password");
    assert_snapshot!(world.run(&AGAIN).output(), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: the Erlang cookie and the password are not what `prodmq` was installed with; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           deb8…55     5b6c…9c
      Secret in the cluster         e79a…46     0cbf…e2     <- differs
    hint: use the credentials of the cluster: mqctl credentials adopt prodmq
    hint: change the cluster instead: mqctl credentials rotate prodmq --cookie
    see: mqctl explain CRED-MISMATCH
    ");
}

#[test]
fn reports_a_password_that_differs_from_the_volumes() {
    let world = World::installed();
    world.object("release", &objects::release("failed", "1"));
    let mut refusing = objects::broker_status("prodmq-0");
    refusing["login"] = false.into();
    world.chart("answer.prodmq-0", &refusing);
    assert_snapshot!(abbreviate(&world.run(&AGAIN).assert_exit(78).stderr), @"
    test/rabbitmq/prodmq: install: 1 to change, 0 to destroy
       0.0s helm release upgraded
       0.0s (3 brokers become ready)
    error: install: login as user: `prodmq-0` refuses the login of `user`: its volume was created with another password
    hint: write the password that the volumes were created with into the secrets file
    see: mqctl explain CRED-MISMATCH
    steps not run: compare with profile
    ");
}
