//! `mqctl credentials show` and `rotate`.

use insta::assert_snapshot;

use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::all_brokers_waiting;
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const SHOW: [&str; 3] = ["credentials", "show", "prodmq"];
const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];
const ROTATE_COOKIE: [&str; 5] = ["credentials", "rotate", "prodmq", "--cookie", "--yes"];

#[test]
fn show_asks_all_brokers() {
    let run = World::installed().run(&SHOW).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl credentials show prodmq   [exit 0]
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      Secret in the cluster         e79a…46     same
      broker prodmq-0               e79a…46     accepted
      broker prodmq-1               e79a…46     accepted
      broker prodmq-2               e79a…46     accepted
    ");
    let json = World::installed().run(&[&SHOW[..], &["-o", "json"]].concat()).assert_exit(0).json();
    assert_eq!(
        (json["agree"].as_bool(), json["sources"].as_array().map(Vec::len)),
        (Some(true), Some(2 + PODS.len()))
    );
}

#[test]
fn show_marks_differences() {
    let world = World::installed();
    world.secrets_file("ANOTHERCOOKIE", "another-password");
    assert_snapshot!(world.run(&SHOW).assert_exit(78).output(), @"
    $ mqctl credentials show prodmq   [exit 78]
                                    cookie      password
      prodmq.secrets.yaml           deb8…55     set
      Secret in the cluster         e79a…46     another     <- differs
      broker prodmq-0               e79a…46     refused     <- differs
      broker prodmq-1               e79a…46     refused     <- differs
      broker prodmq-2               e79a…46     refused     <- differs
    hint: check that you're using the right kube context:
          kubectl config get-contexts
    ");
    assert_snapshot!(World::with_secrets().run(&SHOW).assert_exit(0).output(), @"
    $ mqctl credentials show prodmq   [exit 0]
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
    There is no Secret or broker to compare with.
    Next: mqctl install prodmq
    ");
}

/// Its row stays in the table so that the user doesn't assume it was verified.
#[test]
fn names_a_broker_that_does_not_answer() {
    let world = World::installed();
    world.remove("cluster/answer.prodmq-1");
    assert_snapshot!(world.run(&SHOW).assert_exit(69).output(), @"
    $ mqctl credentials show prodmq   [exit 69]
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      Secret in the cluster         e79a…46     same
      broker prodmq-0               e79a…46     accepted
      broker prodmq-1               -           -
      broker prodmq-2               e79a…46     accepted
    warning: prodmq-1 is running but could not be queried: unable to perform an operation on node 'rabbit@prodmq-1'. Please see diagnostics information
    ");
}

/// The broker won't read the file until it restarts.
#[test]
fn shows_a_cookie_file_that_differs() {
    let world = World::installed();
    let mut answer = objects::broker_status("prodmq-2");
    answer["cookieFile"] = "ab".repeat(32).into();
    world.object("answer.prodmq-2", &answer);
    let run = world.run(&SHOW).assert_exit(78);
    assert_snapshot!(run.output(), @"
    $ mqctl credentials show prodmq   [exit 78]
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      Secret in the cluster         e79a…46     same
      broker prodmq-0               e79a…46     accepted
      broker prodmq-1               e79a…46     accepted
      broker prodmq-2               e79a…46     accepted
      cookie file on prodmq-2       abab…ab     -           <- the cookie differs
    ");
    world.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("cookie file on prodmq-2"), "{run}");
}

/// The password was changed in the broker, but not in the Secret or the profile.
#[test]
fn rejects_a_rotation_if_a_broker_has_another_password() {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));
    let mut answer = objects::broker_status("prodmq-1");
    answer["login"] = false.into();
    world.object("answer.prodmq-1", &answer);
    for verb in ["install", "upgrade"] {
        let run = world.run(&[verb, "prodmq", "--yes"]).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains("broker prodmq-1") && run.stderr.contains("refused"), "{run}");
    }
    assert_snapshot!(world.run(&["upgrade", "prodmq", "--yes"]).output(), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: the password for `prodmq` differs from what the brokers use; nothing was changed
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      broker prodmq-0               e79a…46     accepted
      broker prodmq-1               e79a…46     refused     <- differs
      broker prodmq-2               e79a…46     accepted
    hint: set a new password:
          mqctl credentials rotate prodmq
    hint: or write the brokers' password to prodmq.secrets.yaml (key password), then:
          mqctl credentials adopt prodmq
    see: mqctl explain CRED-MISMATCH
    ");
}

fn secret_in_cluster(world: &World) -> String {
    std::fs::read_to_string(world.path("cluster/secret.prodmq-mqctl-credentials")).unwrap()
}

fn secrets(world: &World) -> Vec<String> {
    let text = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    let value =
        |key: &str| text.lines().find_map(|line| line.strip_prefix(&format!("{key}: \""))).unwrap();
    ["erlangCookie", "password"].map(|key| value(key).trim_end_matches('"').to_owned()).to_vec()
}

fn assert_everywhere(world: &World, run: &Transcript) -> Vec<String> {
    let secrets = secrets(world);
    let object = secret_in_cluster(world);
    for secret in &secrets {
        assert!(object.contains(&objects::base64(secret)), "{run}");
        assert!(
            !run.stdout.contains(secret.as_str()) && !run.stderr.contains(secret.as_str()),
            "{run}"
        );
        assert!(
            !run.calls.iter().any(|call| call.args.iter().any(|arg| arg.contains(secret.as_str()))),
            "{run}"
        );
    }
    assert!(!object.contains("next-"), "{object}");
    world.run(&SHOW).assert_exit(0);
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
    secrets
}

#[test]
fn changes_the_password_everywhere_in_order() {
    let world = World::installed();
    assert_snapshot!(world.run(&["credentials", "rotate", "prodmq", "--dry-run"]).assert_exit(0).output(), @r"
    $ mqctl credentials rotate prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Rotate the password

      ~  Mark the old password as retired       in Secret prodmq-mqctl-retired
      ~  Write Secret prodmq-mqctl-credentials  adds the new password (generated, 32 characters)
      ~  Change the password for `user`         via prodmq-0; existing connections stay open
      ~  Update prodmq.secrets.yaml             replaces the old password
      ~  Write Secret prodmq-mqctl-credentials  removes the old password
    ");
    let run = world.run(&ROTATE).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply", "apply", "exec", "apply"], "{run}");
    let now = assert_everywhere(&world, &run);
    assert!(now[0] == COOKIE && now[1] != PASSWORD && now[1].len() == 32);
}

#[test]
fn stops_all_brokers_for_a_new_cookie() {
    let world = World::installed();
    let run = world.run(&ROTATE_COOKIE).assert_exit(0);
    assert_eq!(
        run.changing_verbs(),
        ["apply", "apply", "annotate", "scale", "scale", "scale", "apply", "scale"],
        "{run}"
    );
    assert_snapshot!(abbreviate(&run.stderr), @r"
    test / rabbitmq / prodmq     Rotate the Erlang cookie (requires a full shutdown)

      ~  Mark the old Erlang cookie as retired  in Secret prodmq-mqctl-retired
      ~  Write Secret prodmq-mqctl-credentials  adds the new Erlang cookie (generated, 32 characters)
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0                          last, so that it has the newest metadata
      ~  Update prodmq.secrets.yaml             replaces the old Erlang cookie
      ~  Write Secret prodmq-mqctl-credentials  removes the old Erlang cookie
      ~  Start 3 brokers                        with the new cookie, up to 10m

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Messages   No message loss is expected

       0.0s Marked the old Erlang cookie as retired
       0.0s Stored the new Erlang cookie in the Secret
       0.0s Stopped prodmq-2
       0.0s Stopped prodmq-1
       0.0s Stopped prodmq-0
       0.0s Updated prodmq.secrets.yaml
       0.0s Wrote Secret prodmq-mqctl-credentials
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
    ");
    let now = assert_everywhere(&world, &run);
    assert!(now[0] != COOKIE && now[1] == PASSWORD);
}

#[test]
fn uses_the_new_secret_of_the_secrets_file() {
    let world = World::installed();
    world.secrets_file(COOKIE, "chosen-by-hand-0123456789");
    let run = world.run(&ROTATE).assert_exit(0);
    assert_eq!(assert_everywhere(&world, &run)[1], "chosen-by-hand-0123456789");
}

#[test]
fn resumes_with_the_same_secret_after_a_kill() {
    for args in [&ROTATE[..], &ROTATE_COOKIE] {
        World::after_each_kill(World::installed, args, |world| {
            if secret_in_cluster(world).contains("next-") {
                let refused = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
                assert!(
                    refused.stderr.contains("was interrupted; nothing was changed"),
                    "{refused}"
                );
            }

            assert_everywhere(world, &world.run(args).assert_exit(0));
        });
    }
}

/// `install` and `rotate` must not refer to each other.
#[test]
fn next_start_completes_a_rotation_interrupted_by_a_stop() {
    for moment in ["kill/before", "kill/after"] {
        let world = World::installed();
        world.write(moment, "kubectl * exec *change_password*\n");
        world.run_with_children(&ROTATE);
        world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
        let refused = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
        assert!(refused.stderr.contains("rotate prodmq\n      # finishes it"), "{refused}");
        let run = world.run(&ROTATE).assert_exit(0);
        assert!(
            run.stdout.contains("new password when they start.\nNext: mqctl install prodmq"),
            "{run}"
        );
        assert_eq!(run.changing_verbs(), ["apply"], "{run}");
        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
        let now = assert_everywhere(&world, &run);
        assert!(now[0] == COOKIE && now[1] != PASSWORD, "{run}");
        world.run(&SHOW).assert_exit(0);
    }
}

#[test]
fn start_sets_the_password_of_an_interrupted_rotation() {
    let world = World::installed();
    world.write("kill/before", "kubectl * exec *change_password*\n");
    world.run_with_children(&ROTATE);
    PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    world.run(&ROTATE).assert_exit(0);
    let run = world.run(&["start", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("the password for `user`"), "{run}");
}

/// `recover` and `rotate` must not wait for each other.
#[test]
fn recovers_during_an_interrupted_rotation() {
    let rotating = World::installed();
    rotating.write("kill/after", "kubectl * exec *change_password*\n");
    rotating.run_with_children(&ROTATE);
    let world = all_brokers_waiting();
    world.write("cluster/secret.prodmq-mqctl-credentials", &secret_in_cluster(&rotating));
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(
        run.stdout.contains("To finish the password rotation: mqctl credentials rotate prodmq"),
        "{run}"
    );
    assert!(!run.stderr.contains("can log in"), "{run}");
    assert_eq!(secret_in_cluster(&world), secret_in_cluster(&rotating), "both passwords stay");
}

#[test]
fn rejects_secrets_that_cannot_be_rotated() {
    let refused = |world: &World, args: &[&str]| {
        let run = world.run(args).assert_exit(78);
        run.assert_unchanged();
        run.output()
    };
    assert_snapshot!(refused(&World::with_secrets(), &ROTATE), @"
    $ mqctl credentials rotate prodmq --yes   [exit 78]
    error: cannot change the password: `prodmq` has no ready broker; nothing was changed
    hint: mqctl install prodmq
    ");
    let source = World::installed();
    source.profile(
        "prodmq",
        &format!("{PROFILE}credentials: {{password: {{file: password.txt}}}}\n"),
    );
    source.write("work/profiles/password.txt", PASSWORD);
    assert_snapshot!(refused(&source, &ROTATE), @"
    $ mqctl credentials rotate prodmq --yes   [exit 78]
    error: the password comes from profiles/password.txt, which still contains the current one; nothing was changed
    hint: change it there, then run the same command again
    ");
}
