//! One profile with `--namespace`. The stand-in has a single namespace, so rules play the other.

use std::fs;

use serde_json::{Value, json};

use crate::fixtures::assertions::assert_refusal;
use crate::fixtures::cluster::read_file;
use crate::fixtures::credentials::{CREDENTIALS_SECRET, secret_data};
use crate::fixtures::git::{committable, in_git_repository};
use crate::harness::objects::{self, COOKIE, PASSWORD, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const OWN_FILE: &str = "work/profiles/prodmq.copy.secrets.yaml";
const IN_PRODUCTION: &str = "kubectl * --namespace rabbitmq get *";
const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];

fn in_copy(world: &World, args: &[&str]) -> Transcript {
    world.run(&[args, &["--namespace", "copy"]].concat())
}

fn beside_production(world: World, cookie: &str, password: &str) -> World {
    for (name, object) in [
        ("secret/prodmq-mqctl-credentials", objects::secret(cookie, password)),
        ("statefulset/prodmq", objects::stateful_set(3, "")),
    ] {
        world.respond(
            &format!("{IN_PRODUCTION}{name}*"),
            0,
            &json!({"items": [object]}).to_string(),
            "",
        );
    }
    world
}

/// The cookie and the password in the cluster.
fn installed(world: &World) -> [Value; 2] {
    let mut data = secret_data(world, "prodmq-mqctl-credentials");
    [data["erlang-cookie"].take(), data["password"].take()]
}

/// Installs with the same files on an empty cluster, as after a deleted namespace.
fn reinstalled(old: &World, args: &[&str]) -> [Value; 2] {
    let new = World::new();
    for file in old.files_below("work/profiles").keys() {
        fs::copy(old.path(file), new.path(file)).unwrap();
    }
    new.run(&[&INSTALL, args].concat()).assert_exit(0);
    installed(&new)
}

#[test]
fn sharing_a_credential_needs_the_release_name() {
    let other = "a-secret-of-another-release";
    for (cookie, password, shared) in [
        (COOKIE, PASSWORD, Some("the Erlang cookie")),
        (other, PASSWORD, Some("`rabbitmq`: the password")),
        (other, other, None),
    ] {
        let world = beside_production(World::with_secrets(), cookie, password);
        if let Some(shared) = shared {
            let refused = in_copy(&world, &INSTALL);
            assert!(assert_refusal(&refused, 64).contains(shared), "{refused}");
            in_copy(&world, &["install", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
        }
        in_copy(&world, &INSTALL).assert_exit(0);
        assert_eq!(installed(&world), [base64(COOKIE), base64(PASSWORD)]);
    }
}

#[test]
fn notices_credentials_from_variables_and_sources() {
    for profile in [
        PROFILE.to_owned(),
        format!("{PROFILE}credentials: {{password: {{env: RABBITMQ_PASSWORD}}}}\n"),
    ] {
        let world = beside_production(World::new(), COOKIE, PASSWORD);
        world.profile("prodmq", &profile);

        let args = ["install", "prodmq", "--yes", "--namespace", "copy"];
        let mut command = world.command(&args);
        command.envs([("RABBITMQ_PASSWORD", PASSWORD), ("RABBITMQ_COOKIE", COOKIE)]);
        let refused = world.transcribe(&args, &mut command);
        assert!(assert_refusal(&refused, 64).contains("the password"), "{refused}");
    }
}

#[test]
fn a_namespace_that_it_cannot_read_may_be_production() {
    let forbidden = "Error from server (Forbidden): secrets is forbidden";
    for (world, code) in [(World::with_secrets(), 64), (World::new(), 0)] {
        world.respond(IN_PRODUCTION, 1, "", forbidden);
        in_copy(&world, &INSTALL).assert_exit(code);
    }
}

#[test]
fn generated_credentials_never_become_productions() {
    let world = in_git_repository(World::new());
    in_copy(&world, &INSTALL).assert_exit(0);

    assert!(!world.path(SECRETS_FILE).exists() && world.path(OWN_FILE).exists());
    assert!(committable(&world).iter().all(|file| !file.contains("secrets")));
    assert_eq!(reinstalled(&world, &["--namespace", "copy"]), installed(&world));
}

#[test]
fn a_reinstall_gets_what_the_copy_inherited_even_if_production_moves_on() {
    let world = World::with_secrets();
    let user = "users: [{name: orders, password: {generate: true}, permissions: [{vhost: /, read: .*}]}]\n";
    world.profile("prodmq", &format!("{PROFILE}{user}"));
    let users = "users:\n  orders: the-password-of-the-orders-user\n";
    world.write(SECRETS_FILE, &(read_file(&world, SECRETS_FILE) + users));
    in_copy(&world, &INSTALL).assert_exit(0);
    assert!(read_file(&world, OWN_FILE).contains("the-password-of-the-orders-user"));

    world.profile("prodmq", PROFILE);
    world.secrets_file("the-next-cookie-of-production", "the-next-password-of-production");
    assert_eq!(reinstalled(&world, &["--namespace", "copy"]), [base64(COOKIE), base64(PASSWORD)]);
}

#[test]
fn a_reinstall_gets_what_a_rotation_left_even_if_production_moves_on() {
    for flags in [&[][..], &["--cookie"]] {
        let world = World::installed();
        let production = read_file(&world, SECRETS_FILE);
        let before = installed(&world);

        let rotate = [&["credentials", "rotate", "prodmq", "--confirm", "prodmq"], flags].concat();
        in_copy(&world, &rotate).assert_exit(0);
        assert_ne!(installed(&world), before);
        assert_eq!(read_file(&world, SECRETS_FILE), production);
        assert_eq!(reinstalled(&world, &[]), before);

        world.secrets_file("the-next-cookie-of-production", "the-next-password-of-production");
        assert_eq!(reinstalled(&world, &["--namespace", "copy"]), installed(&world));

        // The copy has been promoted.
        world.profile("prodmq", &PROFILE.replace("rabbitmq", "copy"));
        assert_eq!(reinstalled(&world, &[]), installed(&world));
    }
}

#[test]
fn adopt_leaves_productions_file_alone() {
    let world = World::installed();
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), PASSWORD, PASSWORD));
    world.secrets_file(COOKIE, "the-next-password-of-production");
    let production = read_file(&world, SECRETS_FILE);

    in_copy(&world, &["credentials", "adopt", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(read_file(&world, SECRETS_FILE), production);
    let own = read_file(&world, OWN_FILE);
    assert!(own.contains(COOKIE) && own.contains(PASSWORD), "{own}");

    world.remove(CREDENTIALS_SECRET);
    assert_eq!(reinstalled(&world, &["--namespace", "copy"]), [base64(COOKIE), base64(PASSWORD)]);
}

#[test]
fn takes_no_file_that_belongs_to_something_else() {
    for (namespace, sibling) in [("ca", "other"), ("copy", "prodmq.copy")] {
        let world = World::new();
        world.profile(sibling, PROFILE);
        let run =
            world.run(&["install", "prodmq", "--yes", "--namespace", namespace]).assert_exit(0);
        let file = format!("work/profiles/prodmq._{namespace}.secrets.yaml (600)");
        assert!(run.wrote.contains(&file), "{run}");
    }
}
