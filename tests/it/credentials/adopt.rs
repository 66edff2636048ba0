//! `mqctl credentials adopt` restores lost credentials from the cluster, and running brokers
//! confirm them.

use std::fs;

use insta::assert_snapshot;

use crate::fixtures::assertions::assert_not_leaked;
use crate::fixtures::commands::ADOPT;
use crate::fixtures::credentials::{CREDENTIALS_SECRET, with_lost_credentials};
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

pub const DRY: [&str; 4] = ["credentials", "adopt", "prodmq", "--dry-run"];
const ASIDE: &str = "work/profiles/old-";

/// Checks that both places have these secrets, that nothing is left to do, and that no output
/// contains them.
#[track_caller]
pub fn assert_adopted(world: &World, run: &Transcript, cookie: &str, password: &str) {
    let file = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    let secret = fs::read_to_string(world.path(CREDENTIALS_SECRET)).unwrap();
    for text in [cookie, password] {
        assert_not_leaked(text, run);
        assert!(
            file.contains(&format!(": \"{text}\"\n")) && secret.contains(&objects::base64(text)),
            "{run}"
        );
    }
    assert!(!secret.contains("next-"), "{secret}");
    world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
    for again in [&["install", "prodmq"][..], &ADOPT] {
        let again = world.run(again).assert_exit(0);
        again.assert_unchanged();
        assert!(again.stdout.contains("nothing to "), "{again}");
    }
}

/// Returns the backups of replaced secrets files.
fn set_aside(world: &World) -> Vec<String> {
    let files = world.files();
    let copies = files.iter().filter(|(file, _)| file.starts_with(ASIDE));
    copies.map(|(_, bytes)| String::from_utf8(bytes.clone()).unwrap()).collect()
}

#[track_caller]
pub fn refused(world: &World, args: &[&str]) -> String {
    let run = world.run(args).assert_exit(78);
    run.assert_unchanged();
    run.output()
}

#[test]
fn adopts_credentials_from_the_secret() {
    let world = World::installed();
    world.secrets_file("ANOTHERCOOKIE", "another-password");
    let before = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    assert_snapshot!(world.run(&DRY).assert_exit(0).output(), @"
    $ mqctl credentials adopt prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      ~  Write prodmq.secrets.yaml  Erlang cookie and password from the Secret; backup: old-eb8c8e7a7aea.prodmq.secrets.yaml
    ");
    let run = world.run(&[&ADOPT[..], &["-vv"]].concat()).assert_exit(0);
    assert!(run.plan_changes().is_empty(), "the cluster is right: {run}");
    assert_snapshot!(run.wrote.join("\n"), @"
    work/profiles/old-eb8c8e7a7aea.prodmq.secrets.yaml (600)
    work/profiles/prodmq.secrets.yaml (600)
    ");
    assert_eq!(set_aside(&world), [before], "no secret is lost");
    assert_adopted(&world, &run, COOKIE, PASSWORD);
}

#[test]
fn restores_a_lost_secrets_file_without_running_brokers() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.remove(SECRETS_FILE);
    let run = world.run(&ADOPT).assert_exit(0);
    assert_snapshot!(run.output(), @"
    $ mqctl credentials adopt prodmq --yes   [exit 0]
    Adopted the credentials.
    Next: mqctl install prodmq
          # starts the brokers
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      +  Write prodmq.secrets.yaml  Erlang cookie and password from the Secret

    warning: no broker has booted yet, so mqctl could not test the adopted credentials

       0.0s Wrote prodmq.secrets.yaml
    ");
    assert_eq!((run.plan_changes().len(), set_aside(&world).len()), (0, 0), "{run}");
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert_adopted(&world, &run, COOKIE, PASSWORD);
}

#[test]
fn install_suggests_adopt_for_missing_credentials() {
    assert_snapshot!(refused(&with_lost_credentials(PASSWORD), &["install", "prodmq", "--yes"]), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: could not find the Erlang cookie and password for the existing volumes of `prodmq` (data-prodmq-0, data-prodmq-1, data-prodmq-2); nothing was changed
    hint: read them from the brokers:
          mqctl credentials adopt prodmq
    hint: or restore profiles/prodmq.secrets.yaml (keys erlangCookie, password; chmod 600), or supply the originals through `credentials` in the profile
    see: mqctl explain CRED-UNKNOWN
    ");
    let one_is_lost = World::installed();
    one_is_lost.remove(CREDENTIALS_SECRET);
    one_is_lost.write(SECRETS_FILE, &format!("password: \"{PASSWORD}\"\n"));
    ["prodmq-0", "prodmq-1", "prodmq-2"]
        .iter()
        .for_each(|pod| one_is_lost.remove(&format!("cluster/pod.{pod}")));
    assert_snapshot!(refused(&one_is_lost, &["install", "prodmq", "--yes"]), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: could not find the Erlang cookie for the existing volumes of `prodmq` (data-prodmq-0, data-prodmq-1, data-prodmq-2); nothing was changed
    hint: keep the data and set a new Erlang cookie:
          mqctl credentials adopt prodmq
          then
          mqctl install prodmq
    hint: or restore profiles/prodmq.secrets.yaml (keys erlangCookie, password; chmod 600), or supply the originals through `credentials` in the profile
    see: mqctl explain CRED-UNKNOWN
    ");
}

/// Neither the secrets file nor the Secret has them.
#[test]
fn adopts_credentials_from_running_brokers() {
    let world = with_lost_credentials(PASSWORD);
    assert_snapshot!(world.run(&DRY).assert_exit(0).output(), @"
    $ mqctl credentials adopt prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      +  Write prodmq.secrets.yaml              Erlang cookie and password from prodmq-0
      ~  Write Secret prodmq-mqctl-credentials  Erlang cookie and password from prodmq-0
    ");
    let run = world.run(&[&ADOPT[..], &["-vv"]].concat()).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply", "annotate"], "{run}");
    assert_snapshot!(run.wrote.join("\n"), @"work/profiles/prodmq.secrets.yaml (600)");
    assert_adopted(&world, &run, COOKIE, PASSWORD);
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    World::after_each_kill(
        || with_lost_credentials(PASSWORD),
        &ADOPT,
        |world| {
            let run = world.run(&ADOPT).assert_exit(0);
            // What has booted is recorded along with the Secret, or by the next install.
            world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
            assert_adopted(world, &run, COOKIE, PASSWORD);
        },
    );
}

/// The brokers and the secrets file agree.
#[test]
fn replaces_a_secret_that_differs_from_the_brokers() {
    let world = World::installed();
    world.object(
        "runs-with",
        &objects::broker_credentials(Some(COOKIE), PASSWORD, "another-password"),
    );
    world.object(
        "secret.prodmq-mqctl-credentials",
        &objects::secret("ANOTHERCOOKIE", "another-password"),
    );
    assert_snapshot!(refused(&world, &["install", "prodmq", "--yes"]), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: the Erlang cookie and password are not what `prodmq` was installed with; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      Secret in the cluster         deb8…55     another     <- differs
    hint: check that you're using the right kube context:
          kubectl config get-contexts
    hint: use the cluster's credentials:
          mqctl credentials adopt prodmq
    see: mqctl explain CRED-MISMATCH
    ");
    assert_snapshot!(world.run(&DRY).assert_exit(0).output(), @"
    $ mqctl credentials adopt prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      ~  Mark the old Erlang cookie and password as retired  in Secret prodmq-mqctl-retired
      ~  Write Secret prodmq-mqctl-credentials  Erlang cookie and password from the profile

    warning: this replaces the Erlang cookie in the Secret
    warning: this replaces the password in the Secret
    ");
    // A value that's already in the Secret isn't reported as a change.
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(COOKIE, "another-password"));
    let plan = world.run(&DRY).assert_exit(0);
    assert!(
        plan.stdout.contains("Secret prodmq-mqctl-credentials  password from the profile\n"),
        "{plan}"
    );
    let run = world.run(&ADOPT).assert_exit(0);
    assert_adopted(&world, &run, COOKIE, PASSWORD);
}

#[test]
fn names_the_value_for_a_source_that_mqctl_cannot_write() {
    let world = with_lost_credentials(PASSWORD);
    world.profile("prodmq", &format!("{PROFILE}credentials: {{password: {{env: MQ_PASSWORD}}}}\n"));
    let adopt = |args: &[&str]| world.run_with(("MQ_PASSWORD", "another-password"), args);
    assert_snapshot!(adopt(&ADOPT).assert_exit(0).output(), @"
    $ mqctl credentials adopt prodmq --yes   [exit 0]
    Adopted the credentials.
    Next: mqctl credentials show prodmq
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      +  Write prodmq.secrets.yaml              Erlang cookie from prodmq-0
      ~  Write Secret prodmq-mqctl-credentials  Erlang cookie and password from prodmq-0

    warning: mqctl cannot write to $MQ_PASSWORD, so store the password there yourself (mqctl credentials show prodmq --reveal)

       0.0s Wrote prodmq.secrets.yaml
       0.0s Wrote Secret prodmq-mqctl-credentials
    ");
    let run = adopt(&ADOPT).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl credentials adopt prodmq --yes   [exit 78]
    error: the password from $MQ_PASSWORD is wrong, and mqctl cannot change it there; nothing was changed
    hint: mqctl credentials show prodmq --reveal
          # prints the correct one from the Secret
    see: mqctl explain CRED-MISMATCH
    ");
    let file = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    assert!(file.contains("erlangCookie") && !file.contains("\npassword:"), "{file}");
    world.run_with(("MQ_PASSWORD", PASSWORD), &ADOPT).assert_exit(0).assert_unchanged();
}

#[test]
fn prints_plan_and_report_as_json() {
    let world = with_lost_credentials(PASSWORD);
    let plan = world.run(&[&DRY[..], &["-o", "json"]].concat()).assert_exit(0).json();
    assert_eq!((&plan["kind"], &plan["command"]), (&"Plan".into(), &"credentials adopt".into()));
    assert_eq!(plan["steps"].as_array().unwrap().len(), 2, "{plan:#}");
    let report = world.run(&[&ADOPT[..], &["-o", "json"]].concat()).assert_exit(0).json();
    assert_eq!((&report["kind"], &report["exitCode"]), (&"Report".into(), &0.into()), "{report:#}");
}

#[test]
fn rejects_adoption_without_evidence() {
    assert_snapshot!(refused(&World::new(), &ADOPT), @"
    $ mqctl credentials adopt prodmq --yes   [exit 78]
    error: `prodmq` has no volumes and no Secret, so there is nothing to adopt; nothing was changed
    hint: mqctl install prodmq
    ");

    let divided = with_lost_credentials(PASSWORD);
    let mut answer = objects::broker_status("prodmq-1");
    answer["cookie"] = "ab".repeat(32).into();
    divided.object("answer.prodmq-1", &answer);
    assert_snapshot!(refused(&divided, &ADOPT), @"
    $ mqctl credentials adopt prodmq --yes   [exit 78]
    error: the brokers use different Erlang cookies: `prodmq-0` has e79a…46, `prodmq-1` has abab…ab; nothing was changed
    hint: restart the broker that has the wrong cookie:
          kubectl --context test --namespace rabbitmq delete pod prodmq-1
    see: mqctl explain CRED-MISMATCH
    ");

    let booting = with_lost_credentials(PASSWORD);
    for pod in objects::PODS {
        let mut answer = objects::broker_status(pod);
        answer["running"] = false.into();
        booting.object(&format!("answer.{pod}"), &answer);
    }
    assert_snapshot!(refused(&booting, &[&ADOPT[..], &["--new-password"]].concat()), @"
    $ mqctl credentials adopt prodmq --yes --new-password   [exit 78]
    error: could not find the password, and no broker is ready to check or change it; nothing was changed
    hint: mqctl status prodmq
          # run the same command again when a broker is ready
    see: mqctl explain CRED-UNKNOWN
    ");

    let cut_short = World::installed();
    let secret = objects::secret(COOKIE, PASSWORD).to_string();
    let secret = secret.replace("\"password\"", "\"next-erlang-cookie\":\"bmV3\",\"password\"");
    cut_short.write(CREDENTIALS_SECRET, &secret);
    assert_snapshot!(refused(&cut_short, &ADOPT), @r"
    $ mqctl credentials adopt prodmq --yes   [exit 78]
    error: the Erlang cookie rotation for `prodmq` was interrupted; nothing was changed
    hint: mqctl abandon prodmq
          # abandons it
    hint: mqctl credentials rotate prodmq --cookie
          # finishes it
    see: mqctl explain UNFINISHED
    ");
}

/// A running broker has a cookie, so mqctl must not choose another one.
#[test]
fn rejects_adoption_if_a_running_broker_does_not_answer() {
    let world = with_lost_credentials(PASSWORD);
    objects::PODS.iter().for_each(|pod| world.remove(&format!("cluster/answer.{pod}")));
    let run = world.run(&[&ADOPT[..], &["--new-password"]].concat()).assert_exit(69);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl credentials adopt prodmq --yes --new-password   [exit 69]
    error: `prodmq-0` is running but could not be queried: unable to perform an operation on node 'rabbit@prodmq-0'. Please see diagnostics information; nothing was changed
    hint: kubectl --context test --namespace rabbitmq logs prodmq-0 --container rabbitmq --tail 20
    ");
}
