//! `mqctl init NAME` when the release already exists, and profiles in parent directories.

use std::fs;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::cluster::read_file;
use crate::fixtures::plain_helm::{bitnami, installed_by_helm, stable};
use crate::fixtures::releases::{PROFILE_FILE, before_init};
use crate::harness::objects::{self, COOKIE, PASSWORD, base64};
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const INIT: [&str; 3] = ["init", "prodmq", "--yes"];
const WITH_CHART: [&str; 5] = ["init", "prodmq", "--yes", "--chart", "./charts/bitnami-like"];

/// Deletes the files, and returns the profile that `init` writes.
fn restored(world: &World) -> String {
    fs::remove_dir_all(world.path("work/profiles")).unwrap();
    assert!(world.run(&INIT).assert_exit(0).changes().is_empty());
    read_file(world, PROFILE_FILE)
}

fn change_stateful_set(world: &World, change: impl Fn(&mut Value)) {
    let mut set = serde_json::from_str(&read_file(world, "cluster/statefulset.prodmq")).unwrap();
    change(&mut set);
    world.object("statefulset.prodmq", &set);
}

#[test]
fn restores_the_profile_of_the_last_change() {
    let world = before_init();
    world.run(&INIT).assert_exit(0);
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let (first, secrets) = (read_file(&world, PROFILE_FILE), read_file(&world, SECRETS_FILE));
    assert_eq!(restored(&world), first);
    assert_eq!(read_file(&world, SECRETS_FILE), secrets);

    let second = format!("{first}configuration: heartbeat = 20 # for the shop\n");
    world.profile("prodmq", &second);
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    world.profile("prodmq", &format!("{second}# never applied\n"));
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(restored(&world), second);
}

#[test]
fn records_no_secret_from_a_comment() {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}# amqp://shop:{PASSWORD}@prodmq\n"));
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(restored(&world), PROFILE);
}

#[test]
fn a_forged_record_runs_no_command_and_names_no_other_release() {
    let world = World::installed();
    let forged = "format: 1\nnamespace: bank\nrelease: other\ncontext: prod\n\
                  credentials: {password: {command: [steal]}}\n";
    let mut secret = objects::secret(COOKIE, PASSWORD);
    secret["metadata"]["annotations"]["mqctl/profile"] = base64(forged).into();
    world.object("secret.prodmq-mqctl-credentials", &secret);

    assert_snapshot!(restored(&world), @"
    format: 1
    namespace: rabbitmq
    release: prodmq
    context: test
    credentials: {password: {command: [steal]}}
    ");
    assert_snapshot!(world.run(&["upgrade", "prodmq", "--yes"]).output(), @"
    $ mqctl upgrade prodmq --yes   [exit 64]
    error: the profile runs a command that has not been approved on this machine; nothing was changed
      profiles/prodmq.yaml:5  `credentials.password`  steal
    hint: mqctl credentials show prodmq
          # run in a terminal to approve it
    hint: in a pipeline that trusts the profile, pass --allow-commands or set MQCTL_ALLOW_COMMANDS=1
    see: mqctl explain CONSENT
    ");
}

#[test]
fn refuses_the_flags_of_a_new_release() {
    let world = installed_by_helm(&stable());
    assert_snapshot!(world.run(&["init", "prodmq", "--replicas", "1", "--yes"]).output(), @"
    $ mqctl init prodmq --replicas 1 --yes   [exit 64]
    error: `prodmq` already exists in namespace `rabbitmq`, but the flags describe a new release; nothing was changed
    hint: mqctl init prodmq -n rabbitmq
          # to take it over
    hint: for a new release, choose a different name or --namespace
    ");
}

#[test]
fn knows_where_the_public_charts_are() {
    let mut outputs = Vec::new();
    for (family, error) in
        [(stable(), "Error: repo stable not found"), (bitnami(), "Error: no such host")]
    {
        let world = installed_by_helm(&family);
        world.respond("helm show *", 1, "", error);
        outputs.push(world.run(&INIT).output());
    }
    assert_snapshot!(outputs.join("\n"), @"
    $ mqctl init prodmq --yes   [exit 69]
    `prodmq` already exists in namespace `rabbitmq`; reading its settings
    error: could not fetch chart `stable/rabbitmq` 6.18.2: helm: repo stable not found; nothing was changed
    hint: helm repo add stable https://charts.helm.sh/stable
          # then run the same command again
    hint: or point --chart at a copy of the chart

    $ mqctl init prodmq --yes   [exit 69]
    `prodmq` already exists in namespace `rabbitmq`; reading its settings
    error: could not fetch chart `oci://registry-1.docker.io/bitnamicharts/rabbitmq` 16.0.16: helm: no such host; nothing was changed
    hint: helm registry login registry-1.docker.io
          # if the registry requires a login
    hint: or point --chart at a copy of the chart
    ");
}

#[test]
fn takes_over_the_user_guest() {
    let mut family = bitnami();
    family.given["auth"]["username"] = "guest".into();
    let world = installed_by_helm(&family);
    world.run(&WITH_CHART).assert_exit(0);
    assert!(read_file(&world, PROFILE_FILE).contains("username: guest"));
}

#[test]
fn finds_credentials_behind_env_from() {
    let mut family = bitnami();
    family.given["auth"] = json!({"username": "user"});
    let world = installed_by_helm(&family);
    let mut secret = objects::named("Secret", "login");
    secret["data"] =
        json!({"RABBITMQ_PASSWORD": base64(PASSWORD), "RABBITMQ_ERL_COOKIE": base64(COOKIE)});
    world.object("secret.login", &secret);
    world.remove("cluster/secret.prodmq");
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), PASSWORD, "outdated"));
    change_stateful_set(&world, |set| {
        let broker = &mut set["spec"]["template"]["spec"]["containers"][0];
        broker["env"] = json!([]);
        broker["envFrom"] = json!([{"secretRef": {"name": "login"}}]);
    });

    world.run(&WITH_CHART).assert_exit(0);
    assert!(read_file(&world, SECRETS_FILE).contains(PASSWORD));
}

#[test]
fn finds_own_profiles_in_parent_folders() {
    let world = World::new();
    let is_found_from = |dir: &str| {
        let mut check = world.command(&["plan", "--offline", "prodmq"]);
        check.current_dir(world.path(dir)).output().unwrap().status.success()
    };
    fs::create_dir_all(world.path("work/apps/shop/.git")).unwrap();

    assert!(is_found_from("work/profiles") && is_found_from("work/apps"));
    assert!(!is_found_from("work/apps/shop"), "another repository");

    // Only root can change a directory's owner.
    if std::os::unix::fs::chown(world.path("work/profiles"), Some(54321), None).is_ok() {
        assert!(is_found_from("work") && !is_found_from("work/apps"));
    }
}
