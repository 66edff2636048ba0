//! Queue types in the new release.

use std::fs;

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{moved, warnings};
use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::{MIGRATED_QUEUES, inventory, ready_to_migrate};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

fn with_classic_queues() -> World {
    let world = ready_to_migrate();
    let queue = |name, arguments| json!({"name": name, "vhost": "/", "type": "classic", "arguments": arguments});
    let policy =
        |name, to, keys| json!({"name": name, "vhost": "/", "apply-to": to, "definition": keys});
    let definitions = json!({
        "vhosts": [{"name": "/"}],
        "queues": [
            queue("bills", json!({"x-max-priority": 5, "x-queue-mode": "lazy", "x-message-ttl": 9})),
            queue("full", json!({"x-overflow": "reject-publish-dlx"})),
            {"name": "replies", "vhost": "/", "type": "classic", "auto_delete": true},
            {"name": "audit", "vhost": "/", "type": "stream", "arguments": {"x-queue-type": "stream"}},
        ],
        "policies": [
            policy("mirror", "all", json!({"ha-mode": "all"})),
            policy("short", "classic_queues", json!({"queue-version": 2, "max-length": 9})),
        ],
        "parameters": [
            {"name": "cap", "vhost": "/", "component": "operator_policy", "value": {"definition": {"ha-mode": "all"}}},
        ],
    });
    world.object("definitions.json", &definitions);
    world
}

fn migrate(world: &World, flags: &[&str]) -> Transcript {
    world.run(&[&MIGRATE[..], flags].concat())
}

fn imported(run: &Transcript) -> Value {
    serde_json::from_str(&imported_definitions(run)[0]).unwrap()
}

#[test]
fn keeps_classic_queues_and_their_default() {
    let definitions = imported(&migrate(&with_classic_queues(), &[]).assert_exit(0));
    assert_eq!(definitions["vhosts"][0]["metadata"]["default_queue_type"], "classic");
    assert_eq!(definitions["queues"][0]["arguments"]["x-queue-type"], "classic");
    assert_eq!(definitions["queues"][0]["arguments"]["x-max-priority"], 5);
}

#[test]
fn converts_classic_queues_and_names_the_differences() {
    let run = migrate(&with_classic_queues(), &["--queues", "quorum"]).assert_exit(0);
    assert_snapshot!(warnings(&run), @"
    warning: auto-delete queues will stay classic: / replies
    warning: quorum queues don't support `reject-publish-dlx`, so clients must declare these queues with `reject-publish`: / full
    warning: quorum queues don't support `x-max-priority`, so these queues will lose it: / bills
    warning: quorum queues don't support `x-queue-mode`, so these queues will lose it: / bills
    warning: these classic queue policies will apply to all matching queues: / short
    warning: these policies will lose `ha-mode` and apply to all matching quorum queues: / mirror, / cap
    warning: these policies will lose `queue-version` and apply to all matching quorum queues: / short
    warning: quorum queues reject consumers that use global prefetch
    warning: so that quorum queues keep requeued messages, `delivery-limit: 1000000000` goes into the new policy mqctl-delivery-limit
    ");
    assert_snapshot!(serde_yaml::to_string(&imported(&run)).unwrap(), @"
    parameters: []
    policies:
    - apply-to: all
      definition:
        queue-leader-locator: balanced
      name: mirror
      vhost: /
    - apply-to: queues
      definition:
        max-length: 9
      name: short
      vhost: /
    - apply-to: quorum_queues
      definition:
        delivery-limit: 1000000000
      name: mqctl-delivery-limit
      pattern: .*
      priority: -1000000
      vhost: /
    queues:
    - arguments:
        x-message-ttl: 9
        x-queue-type: quorum
      name: bills
      type: quorum
      vhost: /
    - arguments:
        x-overflow: reject-publish
        x-queue-type: quorum
      name: full
      type: quorum
      vhost: /
    - auto_delete: true
      name: replies
      type: classic
      vhost: /
    - arguments:
        x-queue-type: stream
      name: audit
      type: stream
      vhost: /
    vhosts:
    - metadata:
        default_queue_type: quorum
      name: /
    ");
    assert!(
        run.calls.iter().any(|call| call.stdin.contains("relaxed_checks_on_redeclaration = true")),
        "{run}"
    );
}

/// The classic queue `jobs` has a policy with these keys, which also matches a stream.
fn with_policy(keys: &Value) -> World {
    let world = ready_to_migrate();
    let definitions = json!({
        "vhosts": [{"name": "/"}],
        "queues": [
            {"name": "jobs", "vhost": "/", "type": "classic"},
            {"name": "journal", "vhost": "/", "type": "stream"},
        ],
        "policies": [{"name": "cap", "vhost": "/", "pattern": "^jo", "apply-to": "all", "definition": keys}],
    });
    world.object("definitions.json", &definitions);
    world
}

#[test]
fn the_large_limit_joins_the_policy_that_applies_and_others_keep_theirs() {
    let keys = json!({"max-length-bytes": 9});
    let run = migrate(&with_policy(&keys), &["--queues", "quorum"]).assert_exit(0);

    let policies = imported(&run)["policies"].take();
    let lifted = json!({"max-length-bytes": 9, "delivery-limit": 1_000_000_000});
    let found = [0, 1, 2].map(|it| (&policies[it]["apply-to"], &policies[it]["definition"]));
    assert_eq!(json!(found), json!([["all", lifted], ["classic_queues", keys], ["streams", keys]]));
}

#[test]
fn sets_no_limit_before_rabbitmq_4() {
    let world = with_policy(&json!({"max-length": 9}));
    let mut inventory = inventory(&MIGRATED_QUEUES, &[1, 1]);
    inventory["version"] = "3.13.7".into();
    world.object("inventory.prodmq", &inventory);

    let run = migrate(&world, &["--queues", "quorum", "--image-tag", "3.13.7-management"]);
    assert!(!imported(&run).to_string().contains("delivery-limit"), "{run}");
}

#[test]
fn a_limit_that_classic_queues_ignored_needs_the_release_name() {
    let run = migrate(&with_policy(&json!({"delivery-limit": 5})), &["--queues", "quorum"]);
    assert!(run.assert_exit(64).stderr.contains("larger `delivery-limit`: / jobs"));
}

#[test]
fn a_file_that_owns_the_policy_needs_the_edit_or_the_release_name() {
    let world = with_policy(&json!({"max-length": 9}));
    let profile = fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
    world.profile("prodmq", &format!("{profile}definitions: shop.json\n"));
    let write_file = |keys| {
        let policy = json!({"name": "cap", "vhost": "/", "pattern": "^jo", "definition": keys});
        world.write("work/profiles/shop.json", &json!({"policies": [policy]}).to_string());
    };

    // The file doesn't exist yet.
    migrate(&world, &["--queues", "quorum"]).assert_exit(64);

    write_file(json!({"max-length": 9}));
    let refused = migrate(&world, &["--queues", "quorum"]).assert_exit(64);
    assert!(refused.stderr.contains(r#"add `"delivery-limit": 1000000000`"#), "{refused}");

    write_file(json!({"max-length": 9, "delivery-limit": 1_000_000_000}));
    migrate(&world, &["--queues", "quorum"]).assert_exit(0);
}

#[test]
fn resumes_a_conversion_without_the_flag() {
    let world = with_classic_queues();
    migrate(&world, &["--queues", "quorum"]).assert_exit(0);
    world.respond_once("*prodmq-next-0*definitions:export*", "mqctl {}");
    world.object("inventory.prodmq-next", &inventory(&[], &[]));
    let run = world.run(&["migrate", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(imported(&run)["queues"][0]["arguments"]["x-queue-type"], "quorum");
}

#[test]
fn rejects_queue_types_that_the_new_release_cannot_have() {
    let (old, moved) = (with_classic_queues(), moved());
    let mut inventory = inventory(&MIGRATED_QUEUES, &[1, 1]);
    inventory["version"] = "3.10.8".into();
    old.object("inventory.prodmq", &inventory);
    let runs = [
        migrate(&old, &[]),
        migrate(&old, &["--queues", "quorum", "--image-tag", "3.10.8-management"]),
        migrate(&moved, &["--queues", "quorum"]),
        migrate(&moved, &["--image-tag", "4.0.5-management"]),
    ];
    runs.iter().for_each(Transcript::assert_unchanged);
    assert_snapshot!(runs.map(|run| run.output()).join("\n"), @"
    $ mqctl migrate prodmq --chart builtin --as prodmq-next --yes   [exit 78]
    error: RabbitMQ 4 does not support mirrored queues, but these policies enable mirroring: / mirror; nothing was changed
    hint: add --queues quorum to convert the mirrored queues

    $ mqctl migrate prodmq --chart builtin --as prodmq-next --yes --queues quorum --image-tag 3.10.8-management   [exit 78]
    error: --queues quorum requires RabbitMQ 3.12 or later, but `prodmq-next` uses 3.10.8-management; nothing was changed
    hint: choose a newer version with --image-tag 4.3.8-management

    $ mqctl migrate prodmq --chart builtin --as prodmq-next --yes --queues quorum   [exit 78]
    error: these queues already exist in `prodmq-next` as classic queues: / bills; nothing was changed
    hint: omit --queues; afterward, `mqctl definitions sync` can convert them

    $ mqctl migrate prodmq --chart builtin --as prodmq-next --yes --image-tag 4.0.5-management   [exit 64]
    error: `profiles/prodmq-next.yaml` uses image tag 4.3.8-management, not 4.0.5-management; nothing was changed
    hint: change the profile, or omit --image-tag
    ");
}
