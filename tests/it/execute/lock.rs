//! The Lease that permits only one mqctl process per release, and `mqctl abandon`.

use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

use insta::assert_snapshot;

use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
const LEASE: &str = "cluster/lease.prodmq-mqctl";
/// A Helm timestamp that's always in the future.
const JUST_NOW: &str = "2999-01-01 12:03:00.1 +0000 UTC";

#[track_caller]
fn is_given_back(world: &World) {
    assert!(!world.path(LEASE).exists(), "{}", fs::read_to_string(world.path(LEASE)).unwrap());
}

/// Changes the cluster while mqctl runs, as soon as `is_due` returns true.
fn once(
    is_due: impl Fn() -> bool + Send,
    happens: impl FnOnce() + Send,
    run: impl FnOnce() -> Transcript,
) -> Transcript {
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let begun = Instant::now();
            while !is_due() {
                assert!(begun.elapsed() < Duration::from_secs(60), "the moment never came");
                std::thread::sleep(Duration::from_millis(20));
            }
            happens();
        });
        run()
    })
}

fn has_reread_lease(world: &World) -> bool {
    world.count_calls("* json lease/*") > 1
}

/// mqctl and Helm were both killed while running as user `ci` on this machine.
fn killed() -> World {
    let world = World::with_secrets();
    world.write("kill/after", "helm upgrade *\n");
    let mut shell = world.shell("\"$0\" \"$@\" 9>&1 >/dev/null; exit $?", &INSTALL);
    world.transcribe(&INSTALL, shell.env("USER", "ci")).assert_exit(128 + 9);
    world
}

#[test]
fn a_command_that_finishes_during_a_report_was_not_interrupted() {
    for command in ["status", "doctor"] {
        let world = killed();
        let report = || world.run(&[command, "prodmq"]);
        assert!(report().stdout.contains("was interrupted"), "{}", report());

        // The report's first read sees the Lease, which the process then releases as it exits.
        let lease = fs::read_to_string(world.path(LEASE)).unwrap();
        fs::remove_file(world.path(LEASE)).unwrap();
        world.respond_once("* json lease/*", &lease);

        let run = report();
        assert!(!run.stdout.contains("interrupted"), "{run}");
    }
}

#[test]
fn replaces_the_lease_of_a_dead_process_at_once() {
    let world = killed();
    let left: serde_json::Value =
        serde_json::from_str(&fs::read_to_string(world.path(LEASE)).unwrap()).unwrap();
    let holder = left["spec"]["holderIdentity"].as_str().unwrap();
    let pid = left["metadata"]["annotations"]["mqctl/pid"].as_str().unwrap();
    assert!(
        holder.starts_with("ci@") && holder.ends_with(&format!(" (pid {pid}, install)")),
        "{left}"
    );
    let words = world.run(&["status", "prodmq"]).stdout;
    assert!(
        words.contains(", install), since ") && words.contains("the lock has expired"),
        "{words}"
    );
    assert_eq!(world.run(&["status", "prodmq", "-o", "json"]).json()["lockedBy"]["expired"], true);
    // Helm was interrupted only a moment ago, but it's known to be dead.
    let mut release = objects::release("pending-install", "1");
    release["updated"] = JUST_NOW.into();
    world.object("release", &release);
    let run = world.run(&INSTALL).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["uninstall", "upgrade", "annotate"], "{run}");
    assert!(
        run.stderr.contains("Took over the lock held by ci@")
            && !run.stderr.contains("is locked by"),
        "{run}"
    );
    is_given_back(&world);
}

/// The killed process had completed all steps, so the next run doesn't acquire the Lease.
#[test]
fn removes_the_lease_of_a_dead_process_if_nothing_changes() {
    let world = World::installed();
    let dead = fs::read_to_string(killed().path(LEASE)).unwrap();
    for args in [&INSTALL[..], &["upgrade", "prodmq", "--yes"]] {
        world.write(LEASE, &dead);
        for looks in [&["plan", "prodmq"][..], &["install", "prodmq", "--dry-run"]] {
            world.run(looks).assert_exit(0).assert_unchanged();
        }
        let run = world.run(args).assert_exit(0);
        assert!(
            run.stdout.contains("nothing to change")
                && run.stderr.contains("Removed a stale lock held by ci@"),
            "{run}"
        );
        is_given_back(&world);
    }
}

#[test]
fn names_a_running_holder_without_waiting() {
    let said = [&INSTALL[..], &["delete", "prodmq", "--yes"], &["expose", "prodmq", "--yes"]].map(
        |args| {
            let world = World::installed();
            world.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
            let renew = || {
                let renewed = objects::foreign_lease(45).to_string().replace("\"7\"", "\"8\"");
                fs::write(world.path("new"), renewed).unwrap();
                fs::rename(world.path("new"), world.path(LEASE)).unwrap();
            };
            let run = once(|| has_reread_lease(&world), renew, || world.run(args)).assert_exit(75);
            run.assert_unchanged();
            assert!(world.path(LEASE).exists());
            run.stderr
        },
    );
    assert!(said.iter().all(|words| *words == said[0]), "{said:?}");
    assert_snapshot!(said[0], @"
    `prodmq` is locked by ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC; waiting up to 45 s
    error: another mqctl process is changing `prodmq`: ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC; nothing was changed
    hint: wait for it to finish, then run the same command again
    hint: mqctl abandon prodmq
          # if that process died or needs to be stopped
    see: mqctl explain LOCKED
    ");
}

#[test]
fn reads_the_release_again_after_waiting_for_the_lease() {
    let world = World::installed();
    world.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
    let leaves = || fs::remove_file(world.path(LEASE)).unwrap();
    let run = once(|| has_reread_lease(&world), leaves, || world.run(&INSTALL)).assert_exit(0);
    run.assert_unchanged();
    assert!(
        run.stdout.contains("nothing to change") && run.stderr.contains("is locked by ci@runner-1"),
        "{run}"
    );
}

#[test]
fn replaces_an_expired_lease() {
    let world = World::with_secrets();
    world.object("lease.prodmq-mqctl", &objects::foreign_lease(1));
    let run = world.run(&INSTALL).assert_exit(0);
    assert_snapshot!(abbreviate(&run.stderr), @r"
    `prodmq` is locked by ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC; waiting up to 1 s
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

    Took over the lock held by ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC
       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
    ");
    is_given_back(&world);
}

#[test]
fn read_only_commands_do_not_wait_for_the_lease() {
    let world = World::installed();
    world.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
    let dry = world.run(&["delete", "prodmq", "--dry-run"]).assert_exit(0);
    dry.assert_unchanged();
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    plan.assert_unchanged();
    let words = "another mqctl process is changing this release: ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC";
    assert!(plan.stdout.contains(words), "{plan}");
    let status = world.run(&["status", "prodmq"]).assert_exit(0).stdout;
    assert!(
        status.contains(
            "locked        by ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC\n"
        ),
        "{status}"
    );
}

/// mqctl sees an empty cluster, then tries to create objects that have appeared since.
fn nothing_is_seen(world: &World) {
    // Each is read once for the plan, and once more before the first change.
    for object in ["lease/prodmq-mqctl", "secret/prodmq-mqctl-credentials"].repeat(2) {
        world.respond_once(&format!("* json {object}"), r#"{"items":[]}"#);
    }
}

#[test]
fn second_install_names_the_first_and_keeps_nothing() {
    let world = World::new();
    nothing_is_seen(&world);
    world.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(COOKIE, PASSWORD));
    let run = world.run(&INSTALL).assert_exit(75);
    assert_snapshot!(run.stderr, @r"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

    error: could not create Secret prodmq-mqctl-credentials: another mqctl process is changing `prodmq`: ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC
    hint: wait for it to finish, then run the same command again
    hint: mqctl abandon prodmq
          # if that process died or needs to be stopped
    see: mqctl explain LOCKED
    Steps not run: Write prodmq.secrets.yaml, Install the Helm release, Wait for 3 brokers to start, Test the login, Verify the release
    ");
    assert_eq!(run.changing_verbs(), ["create"], "{run}");
    assert!(!world.path(SECRETS_FILE).exists(), "what it generated is nobody's");
    assert!(world.path(LEASE).exists());
}

/// One process created the Lease first, and the other the Secret.
#[test]
fn uses_a_secret_that_another_install_created() {
    let world = World::new();
    nothing_is_seen(&world);
    let secret = objects::secret(COOKIE, PASSWORD).to_string();
    world.write("cluster/secret.prodmq-mqctl-credentials", &secret);
    let run = world.run(&INSTALL).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["create", "upgrade", "annotate"], "{run}");
    let kept = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    assert!(kept.contains(COOKIE) && kept.contains(PASSWORD), "{kept}");
    is_given_back(&world);

    // A secret that someone chose is never overwritten, so both sides keep their values.
    let world = World::new();
    nothing_is_seen(&world);
    world.write("cluster/secret.prodmq-mqctl-credentials", &secret);
    world.secrets_file(COOKIE, "another-password");
    let run = world.run(&INSTALL).assert_exit(78);
    assert_snapshot!(run.stderr, @r"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

    error: could not create Secret prodmq-mqctl-credentials: another mqctl process just created the Secret `prodmq-mqctl-credentials` with a different password
    hint: run the same command again to compare them
    see: mqctl explain CRED-MISMATCH
    Steps not run: Install the Helm release, Wait for 3 brokers to start, Test the login, Verify the release
    ");
    assert_eq!(
        fs::read_to_string(world.path("cluster/secret.prodmq-mqctl-credentials")).unwrap(),
        secret
    );
    is_given_back(&world);
}

/// Two real processes start at the same time in separate directories.
#[test]
fn parallel_first_installs_use_the_same_secrets() {
    let world = World::new();
    fs::create_dir_all(world.path("home/elsewhere/profiles")).unwrap();
    fs::copy(
        world.path("work/profiles/prodmq.yaml"),
        world.path("home/elsewhere/profiles/prodmq.yaml"),
    )
    .unwrap();
    let elsewhere = |args: &[&str]| {
        let mut command = world.command(args);
        command.current_dir(world.path("home/elsewhere"));
        command
    };
    let mut commands = [world.command(&INSTALL), elsewhere(&INSTALL)];
    let running = commands
        .each_mut()
        .map(|command| command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap());
    let ended = running.map(|child| child.wait_with_output().unwrap());
    let said = ended.each_ref().map(|output| String::from_utf8_lossy(&output.stderr));
    let codes = ended.each_ref().map(|output| output.status.code().unwrap());
    assert!(
        codes.contains(&0) && codes.iter().all(|code| [0, 75].contains(code)),
        "{codes:?} {said:?}"
    );
    world.run(&INSTALL).assert_exit(0);
    world.transcribe(&INSTALL, &mut elsewhere(&INSTALL)).assert_exit(0);
    let [one, other] = [SECRETS_FILE, "home/elsewhere/profiles/prodmq.secrets.yaml"]
        .map(|file| fs::read(world.path(file)).ok());
    assert!(one.or(other).is_some(), "{said:?}");
    is_given_back(&world);
}

#[test]
fn releases_the_lease_after_a_failed_step() {
    let world = World::with_secrets();
    world.respond("helm upgrade *", 1, "", "Error: something else");
    world.run(&INSTALL).assert_exit(1);
    is_given_back(&world);
}

#[test]
fn stops_after_losing_the_lease() {
    let world = World::with_secrets();
    world.chart("statefulset.prodmq", &objects::stateful_set(2, "DIGEST"));
    world.chart("pod.prodmq-2", &objects::pod("prodmq-2", &objects::unscheduled()));
    let taken_away = || {
        fs::remove_file(world.path(LEASE)).unwrap();
        // Nobody notices until the next renewal.
        std::thread::sleep(Duration::from_secs(16));
        world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(true)));
        world.object("statefulset.prodmq", &objects::stateful_set(3, &world.digest()));
    };
    let run = once(
        || world.path("cluster/statefulset.prodmq").exists(),
        taken_away,
        || world.run(&INSTALL),
    )
    .assert_exit(75);
    assert_eq!(run.changing_verbs(), ["create", "upgrade"], "{run}");
    let lines: Vec<&str> =
        run.stderr.lines().skip_while(|line| !line.starts_with("error: ")).collect();
    assert_snapshot!(lines.join("\n"), @"
    error: failed while waiting for 3 brokers to start: lost the lock on `prodmq`: another process removed or acquired it; remaining steps were skipped
    hint: mqctl status prodmq
    hint: run the same command again to continue
    see: mqctl explain LOCKED
    Steps not run: Test the login, Verify the release
    ");
}

#[test]
fn names_missing_permissions_for_leases() {
    let world = World::with_secrets();
    let denied = r#"{"spec":{"resourceAttributes":{"verb":"create","resource":"leases"}},"status":{"allowed":false}}"#;
    world.respond("kubectl * create *", 0, denied, "");
    for args in [&INSTALL[..], &["delete", "prodmq", "--yes"], &["abandon", "prodmq", "--yes"]] {
        let run = world.run(args).assert_exit(77);
        run.assert_unchanged();
        assert!(
            run.stderr.contains("missing permissions in namespace `rabbitmq`: create leases"),
            "{run}"
        );
    }
}

#[test]
fn waits_for_a_recent_operation_of_another_helm() {
    let said = [&INSTALL[..], &["delete", "prodmq", "--yes"], &["plan", "prodmq"]].map(|args| {
        let world = World::installed();
        world.object("release", &pending());
        let run = world.run(args).assert_exit(75);
        run.assert_unchanged();
        run.stderr
    });
    assert!(said.iter().all(|words| *words == said[0]), "{said:?}");
    assert_snapshot!(said[0], @"
    error: `prodmq` has been pending-upgrade since 2999-01-01 12:03 (revision 4); another Helm process may still be running; nothing was changed
    hint: run the same command again once Helm finishes
    hint: mqctl abandon prodmq
          # if Helm is no longer running
    see: mqctl explain HELM-PENDING
    ");
}

fn pending() -> serde_json::Value {
    let mut release = objects::release("pending-upgrade", "4");
    release["updated"] = JUST_NOW.into();
    release
}

#[test]
fn abandon_removes_the_lease_and_the_pending_release() {
    let world = World::installed();
    let run = world.run(&["abandon", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    assert_eq!(
        run.stdout,
        "test / rabbitmq / prodmq     nothing to abandon: no command was interrupted\n"
    );

    world.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
    world.object("release", &pending());
    let run = world.run(&["abandon", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout, @"
    test / rabbitmq / prodmq     Remove the lock

      -  Remove Lease prodmq-mqctl  held by ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC
      ~  Roll back the release      Helm was interrupted at revision 4 (`pending-upgrade`); restarts pods that differ from the previous revision, and keeps the volumes

      Clients    None are connected
      Messages   No queue holds transient messages right now

    warning: the release is `pending-upgrade`, so make sure Helm isn't still running
    warning: the process holding the lock may still be running; it will stop after its current step
    ");
    world.run(&["abandon", "prodmq"]).assert_exit(64).assert_unchanged();
    // Its holder is alive and has renewed it since mqctl last checked.
    let renewed = objects::foreign_lease(45).to_string().replace("\"7\"", "\"8\"");
    world.respond_once("* json lease/*", &objects::foreign_lease(45).to_string());
    world.write(LEASE, &renewed);
    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["rollback"], "{run}");
    assert_snapshot!(run.stderr, @r"
    test / rabbitmq / prodmq     Remove the lock

      -  Remove Lease prodmq-mqctl  held by ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC
      ~  Roll back the release      Helm was interrupted at revision 4 (`pending-upgrade`); restarts pods that differ from the previous revision, and keeps the volumes

      Clients    None are connected
      Messages   No queue holds transient messages right now

    warning: the release is `pending-upgrade`, so make sure Helm isn't still running
    warning: the process holding the lock may still be running; it will stop after its current step

    Took over the lock held by ci@runner-1 (pid 77, upgrade), since 2026-11-22 12:03 UTC
       0.0s Removed Lease prodmq-mqctl
       0.0s Rolled back the release
    ");
    is_given_back(&world);
    world.run(&["abandon", "prodmq"]).assert_exit(0).assert_unchanged();
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
}

#[test]
fn next_run_completes_a_killed_abandon() {
    let abandon = ["abandon", "prodmq", "--yes"];
    let interrupted = || {
        let world = World::installed();
        world.object("release", &pending());
        world
    };

    World::after_each_kill(interrupted, &abandon, |world| {
        world.assert_completes(&abandon);
        is_given_back(world);
    });
}

#[test]
fn suggests_abandon_in_the_same_context_if_the_lease_stays() {
    let world = World::with_secrets();
    world.respond("kubectl * delete --raw *", 1, "", "Error from server (Forbidden): denied");
    let run = world.run(&[&INSTALL[..], &["--context", "test"]].concat()).assert_exit(0);
    let warning = "could not delete the Lease `prodmq-mqctl`; run:\n         \
         mqctl --context test abandon prodmq\n";
    assert!(run.stderr.contains(warning), "{run}");
}
