//! Definitions that change after the install.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::imported_definitions;
use crate::harness::world::{PROFILE, World};

const HASH: &str = "AQIDBENfDlUEy57NkRJitccUlRrNqUkZilROOL3xpJdEUTcO";

fn with_definitions(definitions: &Value) -> World {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    world.write("work/profiles/d.json", &definitions.to_string());
    world
}

#[test]
fn upgrade_imports_definitions_that_the_brokers_lack() {
    let queue = json!({"vhost": "/", "name": "letters", "durable": true});
    let wished = json!({
        "vhosts": [{"name": "/"}, {"name": "reports"}],
        "users": [{"name": "reports", "tags": "", "password_hash": HASH}, {"name": "clerk", "tags": "", "password_hash": ""}],
        "permissions": [{"vhost": "reports", "user": "reports", "configure": "", "write": ".*", "read": ".*"}],
        "policies": [{"vhost": "/", "name": "limit", "pattern": ".*", "definition": {"max-length": 1000}}],
        "queues": [queue],
    });
    let world = with_definitions(&wished);
    let clerk = json!({"name": "clerk", "tags": [], "password_hash": HASH});
    let there = json!({
        "vhosts": [{"name": "/"}], "users": [{"name": "user"}, clerk], "permissions": [], "queues": [queue, {"vhost": "/", "name": "own"}],
        "policies": [{"vhost": "/", "name": "limit", "pattern": ".*", "definition": {"max-length": 5}}],
    });
    world.object("definitions.json", &there);
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    plan.assert_unchanged();
    assert_snapshot!(plan.stdout, @r#"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Import definitions  d.json: 1 virtual host, 1 user, 1 permission, 1 policy; nothing will be deleted
           + virtual host `reports`
           ~ policy `/ limit`: definition {"max-length":5} -> {"max-length":1000}
           + user `reports`: tags []
           + permission `reports reports`: configure "", write ".*", read ".*"
           + full access for `user` to virtual host `reports`

    warning: `profiles/d.json:1`: `users[1].password_hash`: user `clerk` cannot log in without a password hash; after the import, run: rabbitmqctl change_password clerk
    "#);
    let mut after = wished.clone();
    after["users"][1] = clerk;
    world.object("definitions.json", &after);
    assert!(
        world
            .run(&["upgrade", "prodmq", "--yes"])
            .assert_exit(0)
            .stdout
            .contains("nothing to change")
    );
    // The broker has none of it before the import, and all of it after.
    world.object("definitions.json", &there);
    let run = world.run(&["upgrade", "prodmq", "--yes"]);
    let imported = imported_definitions(&run).remove(0);
    assert!(imported.contains("reports") && imported.contains("limit"), "{imported}");
    assert!(
        !imported.contains("clerk") && !imported.contains("letters"),
        "what is there stays as it is: {imported}"
    );
}
