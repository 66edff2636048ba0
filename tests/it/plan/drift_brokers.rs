//! Drift in the brokers: versions, users, feature flags and the profile's definitions.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::brokers::extend_broker_status;
use crate::fixtures::releases::{with_broker_status, without_drift};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::PROFILE;
use crate::plan::drift::told;

#[test]
fn reports_brokers_of_different_versions() {
    let world = with_broker_status(&json!({"flagsOff": ["of_the_newer"]}));
    let mut answer = objects::broker_status("prodmq-2");
    answer["version"] = json!("4.3.9");
    world.object("answer.prodmq-2", &answer);
    assert_snapshot!(told(&world), @r"
    status [exit 0]
      drift         the brokers are running different versions (prodmq-0 4.3.8, prodmq-1 4.3.8, prodmq-2 4.3.9): mqctl upgrade prodmq
    json: broker versions: 4.3.8-management / 4.3.8, 4.3.9
    plan [exit 0]
    drift from the profile
      broker   the brokers are running different versions (prodmq-0 4.3.8, prodmq-1 4.3.8, prodmq-2 4.3.9)
               fix: mqctl upgrade prodmq
    json: broker versions: 4.3.8-management / 4.3.8, 4.3.9
    ");
}

#[test]
fn reports_a_missing_user() {
    assert_snapshot!(told(&with_broker_status(&json!({"users": [{"name": "user", "tags": ["monitoring"]}]}))), @r"
    status [exit 0]
      drift         user `user` is not an administrator: mqctl ctl prodmq --broker prodmq-0 -- set_user_tags user administrator
    json: broker user: administrator / monitoring
    plan [exit 0]
    drift from the profile
      broker   user `user` is not an administrator
               fix: mqctl ctl prodmq --broker prodmq-0 -- set_user_tags user administrator
    json: broker user: administrator / monitoring
    ");
    assert_snapshot!(told(&with_broker_status(&json!({"users": []}))), @r"
    status [exit 0]
      drift         user `user` doesn't exist on the brokers: mqctl doctor prodmq
                    # prints the commands that create it
    json: broker user: administrator / no such user
    plan [exit 0]
    drift from the profile
      broker   user `user` doesn't exist on the brokers
               fix: mqctl doctor prodmq
                    # prints the commands that create it
    json: broker user: administrator / no such user
    ");
}

#[test]
fn reports_guest_unless_the_definitions_contain_it() {
    let users = json!([{"name": "user", "tags": ["administrator"]}, {"name": "guest", "tags": ["administrator"]}]);
    let world = with_broker_status(&json!({"users": users}));
    assert_snapshot!(told(&world), @r"
    status [exit 0]
      drift         the default user `guest` exists, and its password is well known: mqctl ctl prodmq --broker prodmq-0 -- delete_user guest
    json: broker guest: no such user / guest
    plan [exit 0]
    drift from the profile
      broker   the default user `guest` exists, and its password is well known
               fix: mqctl ctl prodmq --broker prodmq-0 -- delete_user guest
    json: broker guest: no such user / guest
    ");
    world.write("work/profiles/d.json", &json!({"users": [{"name": "guest"}]}).to_string());
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    assert!(!told(&world).contains("guest"));
}

#[test]
fn reports_disabled_feature_flags() {
    let world = with_broker_status(&json!({"flagsOff": ["khepri_db", "rabbitmq_4.2.0"]}));
    assert_snapshot!(told(&world), @r"
    status [exit 0]
      drift         stable feature flags are disabled (khepri_db, rabbitmq_4.2.0), but the next version requires them: mqctl upgrade prodmq --enable-feature-flags
    json: broker featureFlags: all stable flags / khepri_db, rabbitmq_4.2.0
    plan [exit 0]
    drift from the profile
      broker   stable feature flags are disabled (khepri_db, rabbitmq_4.2.0), but the next version requires them
               fix: mqctl upgrade prodmq --enable-feature-flags
    json: broker featureFlags: all stable flags / khepri_db, rabbitmq_4.2.0
    ");
    let plan = world
        .run(&["upgrade", "prodmq", "--enable-feature-flags", "--dry-run", "-o", "json"])
        .assert_exit(0)
        .json();
    assert_eq!(plan["drift"], json!([]), "the plan's own step ends it");
}

/// Importing only the policy would fail, because its virtual host is missing, too.
#[test]
fn reports_definitions_that_the_brokers_lack() {
    let policy = |vhost: &str, name: &str, limit: u32| {
        json!({"vhost": vhost, "name": name, "pattern": "^it's", "apply-to": "queues", "priority": 1,
            "definition": {"max-length": limit}})
    };
    let world = without_drift();
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    let wished = json!({
        "vhosts": [{"name": "/"}, {"name": "shop"}], "users": [{"name": "clerk", "tags": ["monitoring"]}],
        "policies": [policy("/", "same", 1), policy("/", "other", 2), policy("shop", "gone", 3)],
    });
    world.write("work/profiles/d.json", &wished.to_string());
    let there = [policy("/", "same", 1), policy("/", "other", 9), policy("/", "theirs", 4)];
    extend_broker_status(
        &world,
        &json!({"defined": {"vhosts": [{"name": "/"}], "users": [{"name": "user"}], "policies": there}}),
    );
    assert_snapshot!(told(&world), @"
    status [exit 0]
      drift         the brokers are missing virtual host `shop`, user `clerk`, policy `shop gone` from `definitions`: mqctl upgrade prodmq
                    the brokers differ from `definitions` in policy `/ other`: mqctl upgrade prodmq
    json: broker definitions: - / -; broker definitions: - / -
    plan [exit 0]
    json:
    ");
    let asked = |run: &Transcript| {
        run.calls.iter().filter(|call| call.stdin.contains("\"defined\"")).count()
    };
    let run = world.run(&["status", "prodmq"]);
    assert_eq!(asked(&run), PODS.len(), "{run}");
    assert_eq!(
        asked(&without_drift().run(&["status", "prodmq"])),
        0,
        "only where there are some to compare with"
    );
}

#[test]
fn prints_all_differences_as_json() {
    let world = with_broker_status(
        &json!({"users": [{"name": "user", "tags": []}, {"name": "guest", "tags": []}]}),
    );
    let page = world.run(&["status", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_snapshot!(serde_json::to_string_pretty(&page["drift"]).unwrap(), @r#"
    [
      {
        "actual": "",
        "comparedWith": "broker",
        "desired": "administrator",
        "fix": "mqctl ctl prodmq --broker prodmq-0 -- set_user_tags user administrator",
        "kind": "user",
        "message": "user `user` is not an administrator",
        "subject": "user/user"
      },
      {
        "actual": "guest",
        "comparedWith": "broker",
        "desired": "no such user",
        "fix": "mqctl ctl prodmq --broker prodmq-0 -- delete_user guest",
        "kind": "guest",
        "message": "the default user `guest` exists, and its password is well known",
        "subject": "user/guest"
      }
    ]
    "#);
    let plan = world.run(&["plan", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(plan["drift"], page["drift"]);
    assert!(page["nodes"][0]["broker"]["users"].is_null(), "{page:#}");
}
