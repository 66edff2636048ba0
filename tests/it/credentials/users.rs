//! `users` in the profile. The end-to-end tests run the Erlang code.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::{assert_refusal, assert_refusal_without_calls};
use crate::fixtures::brokers::extend_broker_status;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::migrations::ready_to_migrate;
use crate::harness::objects::{self, PODS, base64};
use crate::harness::world::{PROFILE, World};

const PASSWORD: &str = "canary-of-orders";
const OWNER: &str = "mqctl:rabbitmq/prodmq";
const USERS: &str = "users:
- name: orders
  password: {secret: {name: apps, key: orders}}
  tags: [administrator]
  permissions: [{vhost: shop, read: '^((a|b))'}]
";
const QUESTION: &str = "*users:read";
const WRITE: &str = "*users:write";

fn with_users(world: World) -> World {
    world.profile("prodmq", &format!("{PROFILE}{USERS}"));
    store(&world, "orders", PASSWORD);
    world
}

fn store(world: &World, key: &str, password: &str) {
    let secret =
        json!({"kind": "Secret", "metadata": {"name": "apps"}, "data": {key: base64(password)}});
    world.object("secret.apps", &secret);
}

fn answer(report: &Value) -> String {
    format!("mqctl {report}")
}

fn set_broker_users(world: &World, users: &Value) {
    for pod in PODS {
        let mut status = objects::broker_status(pod);
        status["users"] = users.clone();
        world.object(&format!("answer.{pod}"), &status);
    }
}

fn has_password(text: &str) -> bool {
    text.contains(PASSWORD) || text.contains(base64(PASSWORD).trim_end_matches('='))
}

#[test]
fn install_sends_passwords_only_to_a_broker() {
    let world = with_users(World::with_secrets());
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        plan.stdout.contains("+ virtual host `shop`") && plan.stdout.contains("+ user `orders`"),
        "{plan}"
    );
    let json = world.run(&["plan", "prodmq", "-o", "json"]).assert_exit(0);
    let run = world.run(&["install", "prodmq", "--yes", "-vv"]).assert_exit(0);
    assert!(![&plan, &json, &run].iter().any(|run| has_password(&run.output())));
    assert!(!run.calls.iter().any(|call| has_password(&call.args.join(" "))));
    assert!(!world.files().values().any(|bytes| has_password(&String::from_utf8_lossy(bytes))));
    let receivers: Vec<_> = run.calls.iter().filter(|call| has_password(&call.stdin)).collect();
    assert!(receivers.len() == 1 && receivers[0].verb() == "exec", "{run}");
}

#[test]
fn upgrade_writes_only_users_that_differ() {
    let world = with_users(World::installed());
    let row = |vhost, read| json!({"vhost": vhost, "configure": "", "write": "", "read": read});
    let respond = |user: &Value| {
        world.respond_once(QUESTION, &answer(&json!({"vhosts": ["shop"], "existing": [user]})));
    };
    let mut user = json!({
        "name": "orders", "login": true, "tags": [OWNER, "administrator"], "permissions": [row("shop", "^((a|b))")],
    });
    respond(&user);
    let same = world.run(&UPGRADE).assert_exit(0);
    same.assert_unchanged();

    user["login"] = json!(false);
    respond(&user);
    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(
        run.plan_changes().len() == 1 && run.stderr.contains("Configured 1 user: orders"),
        "{run}"
    );

    user["tags"] = json!(["mqctl:rabbitmq/old"]);
    user["permissions"] = json!([row("shop", ".*"), row("/", ".*")]);
    respond(&user);
    let plan = world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
    assert_snapshot!(plan.stdout.split_once("\n\n").unwrap().1, @r"
      ·  Save the definitions  to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      !  Configure 1 user      DESTRUCTIVE: may lock clients out

    ~ user `orders`: password from Secret apps; the old one will stop working
    ~ user `orders`: tags [mqctl:rabbitmq/old] -> [administrator]
    ~ user `orders` in `shop`: configure '', write '', read '.*' -> configure '', write '', read '^((a|b))'
    - user `orders` in `/`: configure '', write '', read '.*'
    ! user `orders` may lose access in `shop`, and clients may be connected
    ! user `orders` may lose access in `/`, and clients may be connected
    ");
}

#[test]
fn only_removing_a_permission_disconnects_a_user() {
    let world = with_users(World::installed());
    extend_broker_status(&world, &json!({"version": "4.3.9"}));
    let plan_from = |permissions: Value| {
        let user = json!({"name": "orders", "login": true, "tags": [OWNER, "administrator"], "permissions": permissions});
        let connections = ["/", "shop"].map(|vhost| json!({"user": "orders", "vhost": vhost}));
        let report = json!({"vhosts": ["shop"], "existing": [user], "connections": connections});
        world.respond_once(QUESTION, &answer(&report));
        world.run(&["plan", "prodmq"]).assert_exit(0).stdout
    };
    let row = |vhost| json!({"vhost": vhost, "configure": "", "write": "", "read": ""});

    let plan = plan_from(json!([row("shop")]));
    assert!(plan.contains("Configure 1 user") && !plan.contains("DESTRUCTIVE"), "{plan}");

    let plan = plan_from(json!([row("shop"), row("/")]));
    let line = "in `/`, and clients are connected; RabbitMQ will disconnect them";
    assert!(plan.contains(line) && plan.contains("DESTRUCTIVE"), "{plan}");
}

#[test]
fn deletes_only_its_own_users_and_only_with_consent() {
    let world = World::installed();
    let users = json!([
        {"name": "user", "tags": ["administrator", OWNER]}, {"name": "orders", "tags": [OWNER]},
        {"name": "imported", "tags": ["mqctl:rabbitmq/old"]},
    ]);
    set_broker_users(&world, &users);
    assert!(
        world.run(&["status", "prodmq"]).stdout.contains("user `orders` is no longer in `users`")
    );
    assert!(assert_refusal(&world.run(&UPGRADE), 64).contains("--confirm prodmq"));
    let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert!(run.plan_changes()[0].stdin.contains(r#"["orders"]"#), "{run}");

    let definitions = json!({"users": [{"name": "orders", "tags": [OWNER], "password_hash": ""}]});
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    world.write("work/profiles/d.json", &definitions.to_string());
    assert!(!world.run(&["plan", "prodmq"]).assert_exit(0).stdout.contains("DESTRUCTIVE"));
}

#[test]
fn migrate_reports_that_the_new_profile_lacks_the_users() {
    let world = ready_to_migrate();
    let profile = std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
    world.profile("prodmq", &format!("{profile}\n{USERS}"));
    let plan = world
        .run(&["migrate", "prodmq", "--chart", "builtin", "--as", "prodmq-next", "--dry-run"])
        .assert_exit(0);
    assert!(plan.stdout.contains("copy `users` to profiles/prodmq-next.yaml"), "{plan}");
}

#[test]
fn status_reports_a_missing_user() {
    let world = with_users(World::installed());
    set_broker_users(&world, &json!([{"name": "user", "tags": ["administrator"]}]));
    assert!(
        world
            .run(&["status", "prodmq"])
            .stdout
            .contains("user `orders` is listed in `users`, but hasn't been created")
    );
}

#[test]
fn reports_a_failing_broker() {
    let world = with_users(World::installed());
    world.refuse("*mqctl_users:*", "bad input");
    let output = world.run(&UPGRADE).assert_exit(1).output();
    assert!(output.contains("could not compare `users` with the brokers: bad input"), "{output}");
    assert!(output.contains("configure 1 user: bad input") && !has_password(&output), "{output}");
}

#[test]
fn rejects_a_user_of_another_owner() {
    let problem =
        answer(&json!({"problem": {"user": "orders", "kind": "foreign", "detail": "monitoring"}}));
    let world = with_users(World::installed());
    world.respond(QUESTION, 0, &problem, "");
    assert_snapshot!(assert_refusal(&world.run(&UPGRADE), 78), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: `users`: user `orders` already exists, and mqctl did not create it; nothing was changed
    hint: choose a different name, or allow mqctl to change and delete this user:
          kubectl --context test --namespace rabbitmq exec prodmq-0 --container rabbitmq -- rabbitmqctl set_user_tags orders mqctl:rabbitmq/prodmq monitoring
    ");

    let world = with_users(World::with_secrets());
    world.respond(WRITE, 0, &problem, "");
    assert!(
        world
            .run(&["install", "prodmq", "--yes"])
            .assert_exit(78)
            .stderr
            .contains("mqctl did not create")
    );
}

#[test]
fn rejects_unusable_passwords() {
    let world = with_users(World::with_secrets());
    // A password that works but is doubtful needs the release name.
    for (key, password, code, reason) in [
        ("other", PASSWORD, 78, "has no key `orders`"),
        ("orders", "", 78, "it is empty"),
        ("orders", "long-enough\n", 78, "ends with a newline"),
        ("orders", "long\tenough", 78, "control character"),
        ("orders", "${ORDERS_PASSWORD}", 64, "an unresolved reference"),
        ("orders", "Orders", 64, "the username"),
        ("orders", "changeme", 64, "well-known default"),
        ("orders", "x7Gq2Lp", 64, "it is an administrator's, and has fewer than 8 characters"),
    ] {
        store(&world, key, password);
        let output = assert_refusal(&world.run(&["install", "prodmq", "--yes"]), code);
        assert!(output.contains(reason), "{output}");
    }
    world.remove("cluster/secret.apps");
    assert_snapshot!(assert_refusal(&world.run(&["install", "prodmq", "--yes"]), 78), @r"
    $ mqctl install prodmq --yes   [exit 78]
    error: `users`: Secret `apps` for user `orders` does not exist in namespace `rabbitmq`; nothing was changed
    hint: kubectl --context test --namespace rabbitmq create namespace rabbitmq
    hint: openssl rand -hex 16 | tr -d '\n' | kubectl --context test --namespace rabbitmq create secret generic apps --from-file=orders=/dev/stdin
    ");
}

#[test]
fn unusable_secret_does_not_block_the_repair_of_an_outage() {
    let world = with_users(World::installed());
    world.remove("cluster/secret.apps");
    world.profile("prodmq", &format!("{PROFILE}{USERS}resources: {{limits: {{memory: 2Gi}}}}\n"));
    world.run(&["plan", "prodmq"]).assert_exit(78);
    PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0).to_string();
    assert!(
        plan.contains("Secret `apps` for user `orders` does not exist")
            && !plan.contains("Configure 1 user"),
        "{plan}"
    );

    let run = world.run(&UPGRADE).assert_exit(78);
    assert!(
        run.stderr.contains("the brokers are up, but the profile isn't fully applied"),
        "{run}"
    );
}

#[test]
fn reports_a_user_that_was_removed_while_the_brokers_were_down() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    for pod in PODS {
        let mut status = objects::broker_status(pod);
        status["users"] = json!([{"name": "orders", "tags": [OWNER]}]);
        world.chart(&format!("answer.{pod}"), &status);
    }

    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("user `orders` is no longer in `users`"), "{run}");
}

#[test]
fn rejects_users_of_the_definitions_file() {
    let world = with_users(World::installed());
    let definitions = json!({
        "users": [{"name": "orders", "tags": [], "password_hash": ""}],
        "permissions": [{"user": "orders", "vhost": "/", "configure": "", "write": "", "read": ""}],
    });
    world.write("work/profiles/d.json", &definitions.to_string());
    world
        .run(&["definitions", "import", "prodmq", "--file", "profiles/d.json", "--dry-run"])
        .assert_exit(0);
    world.profile("prodmq", &format!("{PROFILE}{USERS}definitions: d.json\n"));
    world.run(&["plan", "--offline", "prodmq"]).assert_exit(65);
    assert_snapshot!(assert_refusal(&world.run(&UPGRADE), 65), @"
    $ mqctl upgrade prodmq --yes   [exit 65]
    error: profiles/d.json has 2 errors
      1:50  `permissions[0].user`   `orders` is also in the profile's `users`; define it in only one place
      1:101 `users[0].name`         `orders` is also in the profile's `users`; define it in only one place
    ");
}

#[test]
fn reports_all_mistakes_of_users() {
    let world = World::new();
    let more =
        "- {name: orders, password: canary, permissions: [{read: '*'}, {vhost: /}, {vhost: ''}]}
- {name: user, password: {canary}, tags: [admin, 'mqctl:a/b']}
- {name: guest, password: {secret: {name: a, canary}}, permissions: all}
- orders:canary
";
    world.profile("prodmq", &format!("{PROFILE}{USERS}{more}"));
    let output = assert_refusal_without_calls(&world.run(&UPGRADE), 65);
    assert!(!output.contains("canary"), "{output}");
    assert_snapshot!(output, @r"
    $ mqctl upgrade prodmq --yes   [exit 65]
    error: profiles/prodmq.yaml has 15 errors
      8:10  `users.1.name`                 an earlier entry has the same name
      8:28  `users.1.password`             expected either `{generate: true}` or `{secret: {name: NAME, key: KEY}}`; a profile must not contain the password itself
      8:57  `users.1.permissions.0.read`   expected a single-line regular expression; use '.*' to match everything
      8:71  `users.1.permissions.1.vhost`   an earlier entry has the same virtual host
      8:83  `users.1.permissions.2.vhost`   expected a virtual host name of 1 to 255 bytes
      9:3   `users.2.permissions`          missing; for example `permissions: [{vhost: /, configure: '.*', write: '.*', read: '.*'}]`
      9:10  `users.2.name`                 this is the administrator in `credentials`; choose another name
      9:26  `users.2.password`             expected either `{generate: true}` or `{secret: {name: NAME, key: KEY}}`; a profile must not contain the password itself
      9:42  `users.2.tags`                 RabbitMQ ignores `admin`; did you mean `administrator`?
      9:42  `users.2.tags`                 expected tags of 1 to 64 letters, digits, `.`, `_` or `-`
     10:10  `users.3.name`                 attackers try this name first; choose another one
     10:36  `users.3.password.secret.key`   missing; expected a key in the Secret
     10:46  `users.3.password.secret`      unknown key; valid keys: name, key
     10:69  `users.3.permissions`          expected a list, found a string
     11:3   `users.4`                      expected a mapping with name, password, binding, permissions, tags
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn shows_a_users_password_only_on_request() {
    let world = with_users(World::installed());
    let show = |flags: &[&str]| {
        world.run(&[&["credentials", "show", "prodmq", "--user", "orders"], flags].concat())
    };
    assert!(!has_password(&show(&[]).assert_exit(64).output()));
    assert!(!has_password(&show(&["--reveal"]).assert_exit(64).output()));

    let run = show(&["--reveal", "--force", "-vv"]).assert_exit(0);
    assert_eq!(run.stdout, format!("{PASSWORD}\n"));
    assert!(!has_password(&run.stderr), "{run}");
    assert_eq!(show(&["--reveal", "--force", "-o", "json"]).json()["credential"], PASSWORD);
}
