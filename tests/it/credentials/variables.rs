//! Secrets in variables: passing them to `init`, and using a pipeline's profile without them.

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::ordered_deadlock;
use crate::fixtures::releases::{PROFILE_FILE, before_init};
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

const INIT: [&str; 4] = ["init", "prodmq", "--yes", "-vv"];
const NOTICE: &str = "using the cluster's Secret";

/// Adds sources that this machine doesn't have, and a secrets file that predates them.
fn on_laptop(world: World) -> World {
    let sources = "credentials: {erlangCookie: {env: COOKIE}, password: {file: none.txt}}";
    world.write(PROFILE_FILE, &format!("{}{sources}\n", read_file(&world, PROFILE_FILE)));
    world.secrets_file("OUTDATEDCOOKIE", "outdated-password");
    world
}

#[test]
fn reads_and_deploys_with_the_secret_in_the_cluster() {
    let world = on_laptop(with_doctor_probes(World::installed()));
    for command in [&["status"][..], &["doctor"], &["plan"], &["install", "--yes"]] {
        let run = world.run(&[command, &["prodmq", "-vv"]].concat()).assert_exit(0);
        assert_eq!(run.stderr.matches(NOTICE).count(), 1, "{run}");
        assert!(!run.output().contains(PASSWORD), "{run}");
    }

    let shown = world.run(&["credentials", "show", "prodmq", "-o", "json"]).assert_exit(0);
    assert!(shown.json()["profile"]["password"].is_null(), "{shown}");
    assert!(!read_file(&world, SECRETS_FILE).contains(PASSWORD));
}

#[test]
fn recovers_with_the_secret_in_the_cluster() {
    let run = on_laptop(ordered_deadlock()).run(&RECOVER_AUTO).assert_exit(0);
    assert!(run.stderr.contains(NOTICE), "{run}");
}

#[test]
fn never_replaces_a_missing_variable_with_a_new_secret() {
    for (world, command) in [
        (World::new(), &["install"][..]),
        (World::installed(), &["credentials", "rotate"]),
        (World::installed(), &["credentials", "adopt"]),
    ] {
        let world = on_laptop(world);
        let run = world.run(&[command, &["prodmq", "--yes"]].concat()).assert_exit(65);
        run.assert_unchanged();
        assert!(run.stderr.contains("`$COOKIE` is not set"), "{run}");
    }
}

#[test]
fn init_stores_a_given_secret_and_never_replaces_it() {
    for (name, secret) in [("RABBITMQ_COOKIE", COOKIE), ("RABBITMQ_PASSWORD", PASSWORD)] {
        let world = before_init();
        let run = world.run_with((name, secret), &INIT).assert_exit(0);
        assert!(run.stderr.contains(&format!("from ${name}")), "{run}");
        assert!(
            !run.to_string().contains(secret) && !read_file(&world, PROFILE_FILE).contains(secret)
        );

        world.run_with((name, secret), &INIT).assert_exit(0);
        world.run_with((name, "another-secret"), &INIT).assert_exit(78).assert_unchanged();
        assert!(read_file(&world, SECRETS_FILE).contains(secret));
    }
}

#[test]
fn a_first_install_takes_a_missing_secret_from_its_variable() {
    let world = World::new();
    let sources = "credentials: {erlangCookie: {file: cookie.txt}}";
    world.profile("prodmq", &format!("format: 1\nnamespace: rabbitmq\n{sources}\n"));
    world.write("work/profiles/cookie.txt", COOKIE);

    let install = ["install", "prodmq", "--yes", "-vv"];
    let run = world.run_with(("RABBITMQ_PASSWORD", PASSWORD), &install).assert_exit(0);
    assert!(run.stderr.contains("$RABBITMQ_PASSWORD"), "{run}");
    assert!(!run.output().contains(PASSWORD), "{run}");
    assert!(!world.path(SECRETS_FILE).exists());
}

#[test]
fn a_first_install_refuses_only_one_of_the_variables() {
    let world = World::new();
    let install = ["install", "prodmq", "--yes"];
    let run = world.run_with(("RABBITMQ_COOKIE", COOKIE), &install).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains("but `$RABBITMQ_PASSWORD` is not"), "{run}");
}

/// Unsetting the empty variable would only lead to another refusal.
#[test]
fn a_first_install_asks_for_both_variables_if_one_is_empty() {
    let world = World::new();
    let install = ["install", "prodmq", "--yes"];
    let variables = [("RABBITMQ_COOKIE", COOKIE), ("RABBITMQ_PASSWORD", "")];

    let run = world.transcribe(&install, world.command(&install).envs(variables)).assert_exit(64);
    run.assert_unchanged();
    assert!(run.stderr.contains("set both RABBITMQ_COOKIE and RABBITMQ_PASSWORD"), "{run}");
}

#[test]
fn an_empty_variable_never_generates_a_secret() {
    let install = ["install", "prodmq", "--yes"];
    for (world, command) in [(before_init(), INIT.as_slice()), (World::new(), &install)] {
        let run = world.run_with(("RABBITMQ_COOKIE", ""), command).assert_exit(64);
        run.assert_unchanged();
        assert!(run.stderr.contains("`$RABBITMQ_COOKIE` is empty"), "{run}");
    }
}

#[test]
fn both_variables_replace_a_lost_secret() {
    const SECRET: &str = "cluster/secret.prodmq-mqctl-credentials";
    let install = ["install", "prodmq", "--without-chart", "--yes"];

    let world = World::installed();
    world.remove(SECRETS_FILE);
    world.remove(SECRET);
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), PASSWORD, PASSWORD));
    let run_with_password = |password| {
        let variables = [("RABBITMQ_COOKIE", COOKIE), ("RABBITMQ_PASSWORD", password)];
        world.transcribe(&install, world.command(&install).envs(variables))
    };

    world.run_with(("RABBITMQ_PASSWORD", PASSWORD), &install).assert_exit(78).assert_unchanged();
    run_with_password("another-password").assert_exit(78).assert_unchanged();

    let run = run_with_password(PASSWORD).assert_exit(0);
    assert!(world.path(SECRET).exists() && !world.path(SECRETS_FILE).exists(), "{run}");
}

#[test]
fn a_reinstall_compares_a_variable_with_the_secret() {
    for (given, matches) in [(PASSWORD, true), ("another-password", false)] {
        let world = World::installed();
        world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
        world.remove(SECRETS_FILE);

        let run = world
            .run_with(("RABBITMQ_PASSWORD", given), &["install", "prodmq", "--yes"])
            .assert_exit(0);
        assert_eq!(
            run.stderr.matches("ignoring `$RABBITMQ_PASSWORD`").count(),
            usize::from(!matches),
            "{run}"
        );
        assert!(!read_file(&world, SECRETS_FILE).contains(given));
    }
}

#[test]
fn existing_volumes_take_the_variables_once_the_profile_names_them() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    world.write(SECRETS_FILE, &format!("erlangCookie: {COOKIE}\n"));
    let install =
        || world.run_with(("RABBITMQ_PASSWORD", PASSWORD), &["install", "prodmq", "--yes"]);

    install().assert_exit(78).assert_unchanged();

    let setting = "credentials: {password: {env: RABBITMQ_PASSWORD}}";
    world.write(PROFILE_FILE, &format!("{}{setting}\n", read_file(&world, PROFILE_FILE)));
    install().assert_exit(0);
}
