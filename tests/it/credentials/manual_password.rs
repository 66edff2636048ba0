//! The password was changed manually in the brokers. No command reports success, and each suggested
//! command fixes it.

use insta::assert_snapshot;

use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const BY_HAND: &str = "set-by-hand";

/// The profile, Secret and release agree, but the brokers have a different password.
fn changed_by_hand() -> World {
    let world = World::installed();
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), BY_HAND, PASSWORD));
    world
}

fn succeeds(world: &World, line: &str) {
    let args = shell_words::split(line).unwrap();
    let args: Vec<&str> = args.iter().map(String::as_str).skip(1).chain(["--yes"]).collect();
    world.run(&args).assert_exit(0);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.stdout.contains("nothing to change"), "{run}");
}

#[test]
fn rejects_a_password_that_the_brokers_do_not_accept() {
    let world = changed_by_hand();
    let runs =
        [&["install", "prodmq", "--yes"][..], &["upgrade", "prodmq", "--yes"], &["plan", "prodmq"]];
    let said = runs.map(|args| {
        let run = world.run(args).assert_exit(78);
        run.assert_unchanged();
        run.stderr
    });
    assert!(said.iter().all(|one| *one == said[0]), "{said:?}");
    assert_snapshot!(said[0], @"
    error: the password for `prodmq` differs from what the brokers use; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      broker prodmq-0               e79a…46     refused     <- differs
      broker prodmq-1               e79a…46     refused     <- differs
      broker prodmq-2               e79a…46     refused     <- differs
    hint: set a new password:
          mqctl credentials rotate prodmq
    hint: or write the brokers' password to prodmq.secrets.yaml (key password), then:
          mqctl credentials adopt prodmq
    see: mqctl explain CRED-MISMATCH
    ");
}

#[test]
fn each_suggested_command_fixes_the_password() {
    succeeds(&changed_by_hand(), "mqctl credentials rotate prodmq");
    let world = changed_by_hand();
    world.secrets_file(COOKIE, BY_HAND);
    succeeds(&world, "mqctl credentials adopt prodmq");
}

/// mqctl does not write to an environment variable, so the user changes it first.
#[test]
fn names_a_source_that_mqctl_cannot_write() {
    let source = format!("{PROFILE}credentials: {{password: {{env: MQ_PASSWORD}}}}\n");
    let world = changed_by_hand();
    world.profile("prodmq", &source);
    let run =
        world.run_with(("MQ_PASSWORD", PASSWORD), &["install", "prodmq", "--yes"]).assert_exit(78);
    assert_snapshot!(run.stderr, @"
    error: the password for `prodmq` differs from what the brokers use; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      broker prodmq-0               e79a…46     refused     <- differs
      broker prodmq-1               e79a…46     refused     <- differs
      broker prodmq-2               e79a…46     refused     <- differs
    hint: write a new password to $MQ_PASSWORD, then:
          mqctl credentials rotate prodmq
    hint: or write the brokers' password to $MQ_PASSWORD, then:
          mqctl credentials adopt prodmq
    see: mqctl explain CRED-MISMATCH
    ");
    let run = world
        .run_with(("MQ_PASSWORD", PASSWORD), &["credentials", "adopt", "prodmq", "--yes"])
        .assert_exit(78);
    assert!(
        run.stderr.contains("hint: or remove `credentials.password` from the profile, then run:\n"),
        "{run}"
    );
    assert_eq!(run.hint_with("mqctl "), "mqctl credentials adopt prodmq --new-password");
    for (password, verb) in [("new-password", "rotate"), (BY_HAND, "adopt")] {
        let world = changed_by_hand();
        world.profile("prodmq", &source);
        let variable = ("MQ_PASSWORD", password);
        world.run_with(variable, &["credentials", verb, "prodmq", "--yes"]).assert_exit(0);
        world.run_with(variable, &["install", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
    }
    world.profile("prodmq", PROFILE);
    succeeds(&world, "mqctl credentials adopt prodmq --new-password");
}

#[test]
fn restarts_a_broker_with_another_cookie() {
    let world = World::installed();
    let mut answer = objects::broker_status("prodmq-1");
    answer["cookie"] = "ab".repeat(32).into();
    world.object("answer.prodmq-1", &answer);
    assert_snapshot!(world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78).stderr, @"
    error: the Erlang cookie for `prodmq` differs from what the brokers use; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      broker prodmq-0               e79a…46     accepted
      broker prodmq-1               abab…ab     accepted    <- the cookie differs
      broker prodmq-2               e79a…46     accepted
    hint: restart the mismatched broker:
          kubectl --context test --namespace rabbitmq delete pod prodmq-1
    hint: change the cookie on all brokers:
          mqctl credentials rotate prodmq --cookie
    see: mqctl explain CRED-MISMATCH
    ");
}

#[test]
fn changes_cookie_and_password_with_one_command() {
    let world = World::installed();
    world.object(
        "runs-with",
        &objects::broker_credentials(Some("ANOTHERCOOKIE"), BY_HAND, PASSWORD),
    );
    assert_snapshot!(world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78).stderr, @"
    error: the Erlang cookie and password for `prodmq` differ from what the brokers use; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      broker prodmq-0               deb8…55     refused     <- differs
      broker prodmq-1               deb8…55     refused     <- differs
      broker prodmq-2               deb8…55     refused     <- differs
    hint: adopt the cookie and set a new password:
          mqctl credentials adopt prodmq --new-password
    see: mqctl explain CRED-MISMATCH
    ");
    succeeds(&world, "mqctl credentials adopt prodmq --new-password");
}

/// mqctl polls the brokers until they respond or the timeout expires.
#[test]
fn does_not_report_silent_brokers_as_healthy() {
    let world = World::installed();
    PODS.iter().for_each(|pod| world.remove(&format!("cluster/answer.{pod}")));
    let run = world.run(&["upgrade", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(75);
    run.assert_unchanged();
    assert!(run.stderr.contains("cluster health is unknown: `kubectl exec prodmq-0`"), "{run}");
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(plan.contains("Test the login") && !plan.contains("nothing to change"), "{plan}");
}

#[test]
fn reports_a_split_cluster() {
    let world = World::installed();
    let mut answer = objects::broker_status("prodmq-2");
    answer["up"] = serde_json::json!([answer["node"]]);
    world.object("answer.prodmq-2", &answer);
    let run = world.run(&["install", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(1);
    assert!(run.stderr.contains("`prodmq-2` sees 1 of 3 members"), "{run}");
}

/// The password was changed while the brokers were down, so they reject it until `install` sets it.
#[test]
fn accepts_a_new_password_that_the_brokers_do_not_have_yet() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.remove(SECRETS_FILE);
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    world.object("runs-with", &objects::broker_credentials(None, BY_HAND, PASSWORD));
    world.run(&["credentials", "adopt", "prodmq", "--new-password", "--yes"]).assert_exit(0);
    world.write("kill/before", "kubectl * exec *change_password*\n");
    world.run_with_children(&["install", "prodmq", "--yes"]);
    succeeds(&world, "mqctl install prodmq");
}
