//! `mqctl credentials adopt --new-password`, for when the password is lost.

use std::fs;

use insta::assert_snapshot;

use crate::credentials::adopt::{DRY, assert_adopted, refused};
use crate::fixtures::commands::ADOPT;
use crate::fixtures::credentials::with_lost_credentials;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const ANEW: [&str; 5] = ["credentials", "adopt", "prodmq", "--new-password", "--yes"];
const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
/// The password that the pods were started with. It was changed later.
const FORMER: &str = "former-password";

/// Returns both secrets from the secrets file.
#[track_caller]
fn assert_done(world: &World, run: &Transcript) -> [String; 2] {
    let file = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    let value =
        |key: &str| file.lines().find_map(|line| line.strip_prefix(&format!("{key}: \""))).unwrap();
    let secrets =
        ["erlangCookie", "password"].map(|key| value(key).trim_end_matches('"').to_owned());
    assert!(secrets[1] != PASSWORD && secrets[1].len() == 32, "generated");
    assert_adopted(world, run, &secrets[0], &secrets[1]);
    secrets
}

#[test]
fn sets_a_new_password_in_running_brokers() {
    let world = with_lost_credentials(FORMER);
    assert_snapshot!(refused(&world, &ADOPT), @"
    $ mqctl credentials adopt prodmq --yes   [exit 78]
    error: the brokers of `prodmq` rejected every known password for `user`; nothing was changed
    hint: set a new password and keep the data:
          mqctl credentials adopt prodmq --new-password
    hint: or write the old password to prodmq.secrets.yaml (key `password`, mode 0600)
    see: mqctl explain CRED-UNKNOWN
    ");
    assert_snapshot!(world.run(&[&DRY[..], &["--new-password"]].concat()).assert_exit(0).output(), @r"
    $ mqctl credentials adopt prodmq --dry-run --new-password   [exit 0]
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      +  Write prodmq.secrets.yaml              Erlang cookie from prodmq-0
      ~  Write Secret prodmq-mqctl-credentials  adds the new password (generated, 32 characters)
      ~  Change the password for `user`         via prodmq-0; existing connections stay open
      ~  Update prodmq.secrets.yaml             replaces the old password
      ~  Write Secret prodmq-mqctl-credentials  removes the old password
    ");
    let run = world.run(&ANEW).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply", "exec", "apply", "annotate"], "{run}");
    assert_eq!(assert_done(&world, &run)[0], COOKIE);
}

/// `--new-password` does not replace a password that works.
#[test]
fn keeps_a_known_password() {
    let world = with_lost_credentials(PASSWORD);
    let run = world.run(&ANEW).assert_exit(0);
    assert_adopted(&world, &run, COOKIE, PASSWORD);
}

/// The secrets file and the Secret have the same password, which the brokers reject.
#[test]
fn backs_up_a_file_with_a_wrong_password() {
    let world = World::installed();
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), PASSWORD, FORMER));
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(COOKIE, FORMER));
    world.secrets_file(COOKIE, FORMER);
    let run = world.run(&ANEW).assert_exit(0);
    assert_snapshot!(run.wrote.join("\n"), @"
    work/profiles/old-99f3841895c3.prodmq.secrets.yaml (600)
    work/profiles/prodmq.secrets.yaml (600)
    ");
    assert_eq!(assert_done(&world, &run)[0], COOKIE);
}

/// Only the volumes are left. Their brokers have the only copy of the password.
fn volumes_only() -> World {
    let world = with_lost_credentials(FORMER);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.object("runs-with", &objects::broker_credentials(None, PASSWORD, FORMER));
    world
}

#[test]
fn reinstalls_on_existing_volumes_with_new_secrets() {
    let world = volumes_only();
    assert_snapshot!(refused(&world, &INSTALL), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: could not find the Erlang cookie and password for the existing volumes of `prodmq` (data-prodmq-0, data-prodmq-1, data-prodmq-2); nothing was changed
    hint: keep the data and set a new Erlang cookie and password:
          mqctl credentials adopt prodmq --new-password
          then
          mqctl install prodmq
    hint: or restore profiles/prodmq.secrets.yaml (keys erlangCookie, password; chmod 600), or supply the originals through `credentials` in the profile
    see: mqctl explain CRED-UNKNOWN
    ");
    assert_snapshot!(refused(&world, &ADOPT), @"
    $ mqctl credentials adopt prodmq --yes   [exit 78]
    error: could not find the password for `user` on `prodmq`; nothing was changed
    hint: set a new password and keep the data:
          mqctl credentials adopt prodmq --new-password
          then
          mqctl install prodmq
    hint: or write the old password to prodmq.secrets.yaml (key `password`, mode 0600)
    see: mqctl explain CRED-UNKNOWN
    ");
    assert_snapshot!(world.run(&[&DRY[..], &["--new-password"]].concat()).assert_exit(0).output(), @"
    $ mqctl credentials adopt prodmq --dry-run --new-password   [exit 0]
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      +  Write prodmq.secrets.yaml              Erlang cookie generated
      ~  Write Secret prodmq-mqctl-credentials  adds the new password (generated, 32 characters)
      ~  Update prodmq.secrets.yaml             replaces the old password

    warning: no broker has booted yet, so mqctl could not test the adopted credentials
    warning: mqctl can't tell which RabbitMQ version wrote the volumes; make sure it matches `image.tag` (4.3.8-management)
    ");
    let run = world.run(&ANEW).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply"], "{run}");
    assert_snapshot!(run.output(), @"
    $ mqctl credentials adopt prodmq --new-password --yes   [exit 0]
    Adopted the credentials.
    Next: mqctl install prodmq
          # starts the brokers and sets the new password
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      +  Write prodmq.secrets.yaml              Erlang cookie generated
      ~  Write Secret prodmq-mqctl-credentials  adds the new password (generated, 32 characters)
      ~  Update prodmq.secrets.yaml             replaces the old password

    warning: no broker has booted yet, so mqctl could not test the adopted credentials
    warning: mqctl can't tell which RabbitMQ version wrote the volumes; make sure it matches `image.tag` (4.3.8-management)

       0.0s Wrote prodmq.secrets.yaml
       0.0s Stored the new password in the Secret
       0.0s Updated prodmq.secrets.yaml
    ");
    assert_snapshot!(world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0).output(), @r"
    $ mqctl install prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Install the Helm release               1 StatefulSet, 2 Services, 4 other objects
           Will reuse existing volumes: data-prodmq-0, data-prodmq-1, data-prodmq-2
           Will check that their queues and messages are back
      ~  Change the password for `user`         via prodmq-0; existing connections stay open
      ~  Write Secret prodmq-mqctl-credentials  records that the brokers have the new password
      +  Add queue members                      to quorum queues and streams that have too few
    ");
    let run = world.run(&INSTALL).assert_exit(0);
    assert_eq!(
        run.changing_verbs(),
        ["patch", "upgrade", "exec", "apply", "annotate", "exec"],
        "{run}"
    );
    assert_ne!(assert_done(&world, &run)[0], COOKIE);
}

#[test]
fn resumes_after_a_kill_with_running_brokers() {
    World::after_each_kill(
        || with_lost_credentials(FORMER),
        &ANEW,
        |world| {
            let run = world.run(&ANEW).assert_exit(0);
            // What has booted is recorded along with the Secret, or by the next install.
            world.run(&INSTALL).assert_exit(0);
            assert_done(world, &run);
        },
    );
}

/// Repeats both commands from the beginning.
#[test]
fn resumes_after_a_kill_without_running_brokers() {
    World::after_each_kill(volumes_only, &ANEW, |world| {
        world.run(&ANEW).assert_exit(0);
        assert_done(world, &world.run(&INSTALL).assert_exit(0));
    });

    let adopted = || {
        let world = volumes_only();
        world.run(&ANEW).assert_exit(0);
        world
    };
    World::after_each_kill(adopted, &INSTALL, |world| {
        assert_done(world, &world.run(&INSTALL).assert_exit(0));
    });
}

#[test]
fn rejects_a_new_password_if_a_broker_has_the_cookie() {
    let crashed = volumes_only();
    let status = serde_json::json!({"containerStatuses": [{"name": "rabbitmq", "restartCount": 4,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]});
    crashed.object("pod.prodmq-1", &objects::pod("prodmq-1", &status));
    assert_snapshot!(refused(&crashed, &ANEW), @"
    $ mqctl credentials adopt prodmq --new-password --yes   [exit 78]
    error: could not find the Erlang cookie: `prodmq-1` has it but is not running; nothing was changed
    hint: stop all brokers and keep the volumes:
          mqctl delete prodmq
    hint: then run the same command again, followed by
          mqctl install prodmq
    see: mqctl explain CRED-UNKNOWN
    ");

    let sourced = with_lost_credentials(FORMER);
    sourced.profile(
        "prodmq",
        &format!("{PROFILE}credentials: {{password: {{file: password.txt}}}}\n"),
    );
    sourced.write("work/profiles/password.txt", FORMER);
    assert_snapshot!(refused(&sourced, &ANEW), @"
    $ mqctl credentials adopt prodmq --new-password --yes   [exit 78]
    error: the brokers rejected the password from profiles/password.txt, and mqctl cannot write a new one there; nothing was changed
    hint: remove `credentials.password` from the profile, then run the same command again
    see: mqctl explain CRED-MISMATCH
    ");
}
