//! Calls each of mqctl's Erlang functions on each RabbitMQ version. Functions that need a cluster
//! have their own multi-broker tests, and only have to reach their checks here.

use std::cell::RefCell;
use std::io::Write as _;
use std::process::{Command, Stdio};

use mqctl::kube::target::Target;
use mqctl::rabbitmq::broker::Function;
use mqctl::system::secret::SecretStore;
use serde_json::{Value, json};
use strum::IntoEnumIterator as _;

use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{BUSYBOX, Helm, KHEPRI, MNESIA, OLD, UUTILS, version};
use crate::harness::kills::STEP;
use crate::harness::outage::eval;
use crate::harness::runner::Test;
use crate::harness::running::becomes;
use crate::harness::setup::Setup;
use crate::harness::world::World;

mod ctl;
mod moved_on;

/// Contains characters that a shell, Erlang or JSON could mangle.
const PASSWORD: &str = "it's \"$x\" \\ é 😀 ~s.";

pub(crate) fn tests() -> Vec<Test> {
    let test = |tag: &'static str| {
        Setup::builtin(Helm::Four, tag, 1)
            .test(&format!("each function, {}", version(tag)), each_function)
    };
    let mut tests = vec![
        test(KHEPRI),
        Setup::builtin(Helm::Four, BUSYBOX, 1).test("ctl, 4.3", ctl::tools).long(),
        Setup::builtin(Helm::Four, UUTILS, 1).test("ctl, uutils", ctl::tools).long(),
        Setup::builtin(Helm::Three, OLD, 1).test("ctl, 3.10", ctl::tools).long(),
        test(OLD).long(),
        test("3.13.7-management").long().needs_version("4.2.5"),
        test(MNESIA).long(),
        test("4.2.5-management").long().needs_version("4.2.5"),
    ];
    tests.extend(moved_on::tests());
    tests
}

fn each_function(world: &mut World) {
    if world.has_version("3.13.7") {
        crate::harness::environment::add_images(&["3.13.7"]);
    }
    world.set_field("/plugins", json!(["rabbitmq_shovel"]));
    world.set_field("/tls", json!({"generate": true}));
    world.install();

    let caller = Caller::new(world);
    let modules_before = modules_of_mqctl(world);
    credentials(&caller);
    service_level(&caller);
    effective_setup(&caller);
    users(&caller);
    if world.has_version(version(KHEPRI)) {
        amqp_sessions(&caller);
    }
    queues(&caller);
    messages(&caller);
    backup(&caller);
    watchdog(&caller);
    definitions(&caller);
    each_kind_of_deletion(&caller);
    recreation(&caller);
    migration(&caller);
    members(&caller);
    stopped_broker(&caller);

    let tested = caller.called.borrow();
    let untested: Vec<_> = Function::iter().filter(|function| !tested.contains(function)).collect();
    assert_eq!(untested, []);
    assert_eq!(modules_of_mqctl(world), modules_before, "mqctl left code in the broker");
}

/// The fence's own code needs a second broker, so this file is only a stand-in for it.
fn fence(caller: &Caller<'_>) {
    let split =
        json!({"survivors": [caller.node()], "lost": ["rabbit@gone"], "fence": "/tmp/fence"});
    let write =
        |code: &str| caller.world.namespace.shell("mq-0", &format!("echo '{code}' >/tmp/fence"));

    write("ok.");
    caller.assert_fails(Function::CloseFence, split.clone(), "can still connect");
    write("erlang:set_cookie(rabbit@gone, other).");
    caller.call_twice(Function::CloseFence, split.clone());

    caller.call_twice(Function::LiftFence, split);
    let is_open =
        eval(caller.world, "mq-0", "auth:get_cookie(rabbit@gone) =:= erlang:get_cookie().");
    assert_eq!(is_open.trim(), "true");

    let own = caller.world.namespace.object("pod", "mq-0")["status"]["podIP"].take();
    assert_eq!(caller.call(Function::FindAnswering, json!({"addresses": [own]})), json!([own]));
}

/// Asking an AMQP 1.0 connection for its sessions in the wrong way crashes it.
fn amqp_sessions(caller: &Caller<'_>) {
    let connect = r#"
        {ok, _} = application:ensure_all_started(amqp10_client),
        ok = rabbit_auth_backend_internal:add_user(<<"ten">>, <<"ten">>, <<"test">>),
        ok = rabbit_auth_backend_internal:set_permissions(<<"ten">>, <<"/">>, <<>>, <<>>, <<>>, <<"test">>),
        {ok, Connection} = amqp10_client:open_connection(#{address => "localhost", port => 5672, sasl => {plain, <<"ten">>, <<"ten">>}}),
        {ok, _} = amqp10_client:begin_session_sync(Connection),
        ok."#;
    eval(caller.world, "mq-0", connect);

    let input = json!({"milliseconds": 0, "queues": "none", "parts": ["connections"]});
    let sample = caller.call(Function::SampleTraffic, input);
    assert_eq!(sample["connections"]["sessions"].as_object().unwrap().len(), 1, "{sample}");

    // Deleting the user closes its connection.
    eval(
        caller.world,
        "mq-0",
        r#"rabbit_auth_backend_internal:delete_user(<<"ten">>, <<"test">>)."#,
    );
}

fn modules_of_mqctl(world: &World) -> String {
    eval(
        world,
        "mq-0",
        r#"[Module || {Module, _} <- code:all_loaded(), lists:prefix("mqctl", atom_to_list(Module))]."#,
    )
}

struct Caller<'a> {
    world: &'a World,
    called: RefCell<Vec<Function>>,
}

impl<'a> Caller<'a> {
    fn new(world: &'a World) -> Self {
        Self { world, called: RefCell::default() }
    }

    /// Returns the result, or the error output.
    fn try_call(&self, function: Function, input: Value) -> Result<Value, String> {
        self.called.borrow_mut().push(function);
        let namespace = self.world.namespace.0.clone();
        let target = Target { namespace, container: "rabbitmq".to_owned(), ..Target::default() };
        let call = function.with_test_input(input).on(&target, "mq-0");

        let mut kubectl = Command::new("kubectl");
        kubectl
            .args(&call.args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = kubectl.spawn().expect("kubectl starts");
        // The broker aborts a call when its stdin closes.
        let mut input = child.stdin.take().unwrap();
        input.write_all(&call.stdin.fill(&SecretStore::default()).unwrap()).unwrap();
        let output = child.wait_with_output().unwrap();

        match output.stdout.strip_prefix(b"mqctl ") {
            Some(json) if output.status.success() => {
                Ok(serde_json::from_slice(json).expect("JSON"))
            }
            _ => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    }

    #[track_caller]
    fn call(&self, function: Function, input: Value) -> Value {
        let result = self.try_call(function, input);
        let result = result.unwrap_or_else(|error| panic!("{function:?}: {error}"));
        assert!(result.get("unavailable").is_none(), "{function:?}: {result}");
        result
    }

    /// Repeats a change, as mqctl does after a lost reply.
    #[track_caller]
    fn call_twice(&self, function: Function, input: Value) -> Value {
        assert!(function.is_repeatable(), "{function:?}");
        let first = self.call(function, input.clone());
        assert_eq!(self.call(function, input), first, "{function:?}");
        first
    }

    #[track_caller]
    fn assert_fails(&self, function: Function, input: Value, reason: &str) {
        let error = self.try_call(function, input).expect_err(reason);
        assert!(error.contains(reason) && error.contains("exit code 70"), "{function:?}: {error}");
    }

    fn client(&self) -> Broker {
        let escaped: Vec<String> = PASSWORD.bytes().map(|byte| format!("%{byte:02X}")).collect();
        Broker::of(&self.world.namespace, "mq-0", &escaped.concat())
    }

    fn node(&self) -> Value {
        self.call(Function::ReadStatus, json!({"username": "user", "details": []}))["node"].take()
    }
}

fn credentials(caller: &Caller<'_>) {
    let disclosed = caller.call(Function::DiscloseCredentials, json!({}));
    let secret = caller.world.namespace.object("secret", "mq-mqctl-credentials")["data"].take();
    assert_eq!(
        disclosed,
        json!({"cookie": secret["erlang-cookie"], "password": secret["password"]})
    );

    let login = json!({"username": "user", "password": PASSWORD, "details": []});
    assert_eq!(caller.call(Function::ReadStatus, login.clone())["login"], false);
    caller.call_twice(Function::ChangePassword, login.clone());
    assert_eq!(caller.call(Function::ReadStatus, login.clone())["login"], true);
    assert!(caller.call(Function::LogInOverTls, login)["accepted"].is_string());
    assert_eq!(
        caller.call(Function::ListOpenUsers, json!({"guesses": [PASSWORD]})),
        json!(["user"])
    );

    let error = caller
        .try_call(Function::ChangePassword, json!({"username": "nobody", "password": "canary"}));
    assert!(
        error.as_ref().is_err_and(|text| text.contains("no_such_user") && !text.contains("canary")),
        "{error:?}"
    );
}

fn service_level(caller: &Caller<'_>) {
    let mut input = json!({"username": "user", "password": PASSWORD});
    let before = caller.call(Function::MeasureService, input.clone());
    assert_eq!(before["login"], json!({"reached": "confirm"}), "{before}");
    assert_eq!(before["demand"]["global_qos"], 0, "{before}");

    let tls = json!({"port": 5671, "protocol": "amqp/ssl", "refusal": null});
    assert!(before["listeners"].as_array().unwrap().contains(&tls), "{before}");

    input["clients"] = json!([{
        "user": "alice", "vhost": "/", "port": 5672, "isMqtt": false,
        "mechanism": "PLAIN", "tlsVersion": null, "backends": ["ldap"],
    }]);
    let after = caller.call(Function::MeasureService, input);
    assert_eq!(after["refused"][0]["refusal"]["restriction"], "backends", "{after}");
}

fn effective_setup(caller: &Caller<'_>) {
    let setup = caller.call(Function::ReadEffectiveSetup, json!({"salt": "a"}));
    assert_eq!(setup["plugins"]["rabbitmq_shovel"], "unknown", "{setup}");
    assert!(setup["enabledFlags"].as_array().unwrap().contains(&json!("quorum_queue")), "{setup}");

    let settings = &setup["settings"]["rabbit"];
    assert_eq!(settings["ssl_options.verify"], json!({"plain": "verify_none"}), "{setup}");
    assert!(settings["default_pass"]["digest"].is_string(), "{setup}");
}

fn users(caller: &Caller<'_>) {
    let permissions = json!([{"vhost": "bücher", "configure": "", "write": "^é", "read": ".*"}]);
    let user = json!({"name": "app", "tags": [], "permissions": permissions});
    let input = json!({"owner": "mqctl:test", "administrator": "user", "users": [user], "passwords": {"app": PASSWORD}});

    assert_eq!(caller.call_twice(Function::WriteUsers, input.clone()), json!({"problem": null}));
    let existing =
        json!([{"name": "app", "tags": ["mqctl:test"], "permissions": permissions, "login": true}]);
    assert_eq!(caller.call(Function::ReadUsers, input.clone())["existing"], existing);

    let administrator =
        json!({"users": [{"name": "user", "permissions": []}], "passwords": {"user": ""}});
    let rows = &caller.call(Function::ReadUsers, administrator)["existing"][0]["permissions"];
    let full = json!({"vhost": "bücher", "configure": ".*", "write": ".*", "read": ".*"});
    assert!(rows.as_array().expect("permissions").contains(&full), "{rows}");

    caller.call_twice(
        Function::DeleteUsers,
        json!({"owner": "mqctl:test", "names": ["app", "user"]}),
    );
    assert_eq!(caller.call(Function::ReadUsers, input)["existing"], json!([]));
}

fn queues(caller: &Caller<'_>) {
    let client = caller.client();
    client.fill("Grüße 中", Kind::Classic, 2, None);
    client.fill("quorum", Kind::Quorum, 5, None);
    client.fill_stream("stream", 3);
    let backlog = caller.call(Function::ReadBacklog, json!({"seconds": 0}));
    assert_eq!([&backlog["transient"], &backlog["timed"]], [&json!([]); 2], "{backlog}");
    assert!(backlog["unreplicated"]["names"].to_string().contains("Grüße 中"), "{backlog}");
    caller.call_twice(Function::KeepRetainedMessages, json!({}));

    let clients = client.held_while(|| caller.call(Function::ListClients, json!({})));
    assert_eq!(clients, json!([{"user": "user", "vhost": "/"}]));

    let parts = ["connections", "consumers", "pending", "links", "usage", "presence", "habits"];
    let query = json!({"milliseconds": 10, "queues": {"named": "quorum"}, "parts": parts});
    let sample = client.held_while(|| caller.call(Function::SampleTraffic, query.clone()));
    assert_eq!(sample["queues"][0]["counts"]["ready"], 5, "{sample}");
    assert_eq!(sample["connections"]["clients"][0]["client"]["user"], "user", "{sample}");
    assert_eq!(sample["habits"]["settings"]["log.console"], "", "only the key: {sample}");
    assert!(sample["habits"]["plugins"].to_string().contains("rabbitmq_shovel"), "{sample}");
    let impaired =
        caller.call(Function::ReadStatus, json!({"username": "user", "details": ["impaired"]}));
    assert_eq!(impaired["impaired"]["dependents"].as_array().map(Vec::len), Some(2), "{impaired}");
    let stranger = json!({"clients": [{"address": "", "user": "other"}], "reason": "test"});
    assert_eq!(client.held_while(|| caller.call(Function::CloseConnections, stranger.clone())), 0);

    let cluster = caller.call(Function::ListQueues, json!({"withCounts": true}));
    let summary = |queue: &Value| {
        json!([queue["name"], queue["type"], queue["leader"], queue["counts"].is_object()])
    };
    let listed: Vec<Value> = cluster["queues"].as_array().unwrap().iter().map(summary).collect();
    let node = caller.node();
    let expected = [("Grüße 中", "classic"), ("quorum", "quorum"), ("stream", "stream")];
    assert_eq!(listed, expected.map(|(name, kind)| json!([name, kind, node, true])));
    assert_eq!(
        cluster["queues"][1]["counts"],
        json!({"ready": 5, "unacked": 0, "delayed": 0, "consumers": 0})
    );

    let contents = caller.call(Function::ReadContents, json!({}));
    let groups = contents["groups"].as_array().unwrap().iter();
    let counts: Vec<Value> = groups.map(|group| json!([group["names"], group["counts"]])).collect();
    let expected =
        [("Grüße 中", json!([2, 0])), ("quorum", json!([5, 0, 0])), ("stream", json!([3, 0]))];
    assert_eq!(counts, expected.map(|(name, counts)| json!([[name], [counts]])));
    let activity = caller.call(Function::SampleActivity, json!({}));
    assert!(activity[0]["openedConnections"].as_u64() >= Some(3), "{activity}");

    let details =
        ["defined", "applications", "differingSettings", "largest", "queueReport", "impaired"];
    let settings = json!({
        "username": "user", "details": details, "largest": 1, "conf": "heartbeat = 7\n", "advanced": "[{rabbit, []}].",
    });
    let status = caller.call(Function::ReadStatus, settings);
    let unknown: Vec<&String> =
        status.as_object().unwrap().keys().filter(|key| status[key].is_null()).collect();
    assert!(unknown.iter().all(|key| ["login", "khepri"].contains(&key.as_str())), "{status:#}");
    assert_eq!(status["differingSettings"], json!([{"key": "heartbeat", "found": "60"}]));
    assert_eq!((&status["queues"], &status["impaired"]["queues"]), (&json!(3), &json!([])));
}

/// Leaves the queues' message counts unchanged.
fn messages(caller: &Caller<'_>) {
    caller.client().send("quorum", Kind::Quorum, 1);
    let found = caller.call(Function::FindQueues, json!({"names": ["quorum"]}));
    assert_eq!(found["queues"][0]["depth"]["ready"], 6);

    let [quorum, classic] = ["quorum", "Grüße 中"].map(|name| json!({"vhost": "/", "name": name}));
    for (queue, other) in [(&quorum, &classic), (&classic, &quorum), (&quorum, &classic)] {
        let input = json!({"queue": queue, "to": other["name"], "limit": 1, "bodyBytes": 0, "headerBytes": 0});
        assert_eq!(
            caller.call(Function::PeekMessages, input.clone())[0]["routingKey"],
            queue["name"]
        );
        assert_eq!(caller.call(Function::MoveMessages, input)["moved"], 1);
    }

    let origins = caller.call(Function::ListOrigins, json!({"queue": quorum, "limit": 1}));
    assert_eq!(origins, json!({"possible": [], "next": [null]}));

    assert_eq!(caller.call(Function::PurgeQueue, json!({"queue": classic}))["purged"], 3);
    caller.client().send("Grüße 中", Kind::Classic, 2);
}

fn backup(caller: &Caller<'_>) {
    let data = caller.call(Function::DescribeData, json!({"mount": "/var/lib/rabbitmq"}));
    assert_eq!(data["dir"], "/var/lib/rabbitmq/mnesia/rabbit@mq-0.mq-headless");
    assert_eq!(data["otherDirs"], json!([]));

    let query = json!({"username": "user", "details": []});
    let data_id = || caller.call(Function::ReadStatus, query.clone())["dataId"].take();
    assert_eq!(data_id(), "");
    caller.call_twice(Function::WriteDataId, json!({"id": "2026-01-01T02-00-00Z"}));
    assert_eq!(data_id(), "2026-01-01T02-00-00Z");

    caller.call_twice(Function::ArmWatchdog, json!({"id": "a", "seconds": 600, "holds": null}));
    caller.assert_fails(Function::StopBroker, json!({"watchdog": "b"}), "gave up waiting");
    caller.call_twice(Function::DisconnectClients, json!({}));
    let counts = caller.call(Function::CountMessages, json!({}));
    assert_eq!([0, 1, 2].map(|index| counts["queues"][index]["messages"].clone()), [2, 5, 3]);

    let stage = json!({"queues": ["quorum"], "brokers": [data["node"]]});
    let holds = json!({"vhosts": [{"name": "/", "stages": [stage]}], "brokers": [data["node"]]});
    assert!(data["vhostDirs"]["/"].is_string(), "{data:#}");
    caller.call_twice(Function::HoldVhosts, holds.clone());

    caller.call_twice(Function::StopBroker, json!({"watchdog": "a"}));
    caller.assert_fails(Function::AwaitLeaders, json!({"size": 1}), "not running");
    let has_started = |_| {
        caller.try_call(Function::StartBroker, json!({"seconds": 20})).is_ok()
            && caller.try_call(Function::AwaitLeaders, json!({"size": 1})).is_ok()
    };
    assert!((0..30).any(has_started));
    assert_eq!(caller.call(Function::RenewWatchdog, json!({"id": "a"})), false);

    caller.assert_fails(Function::CountMessages, json!({}), "is not responding");
    caller.call_twice(Function::ReleaseVhosts, holds);
    let counts = caller.call(Function::CountMessages, json!({}));
    assert_eq!([0, 1, 2].map(|index| counts["queues"][index]["messages"].clone()), [2, 5, 3]);
}

/// mqctl disappears after it has shut out the clients, but before it stops the broker.
fn watchdog(caller: &Caller<'_>) {
    let stage = json!({"queues": ["quorum"], "brokers": [caller.node()]});
    let holds = json!({"vhosts": [{"name": "/", "stages": [stage]}], "brokers": []});
    caller.call(Function::DisconnectClients, json!({}));
    caller.call(Function::HoldVhosts, holds.clone());
    caller.call(Function::ArmWatchdog, json!({"id": "a", "seconds": 0, "holds": holds}));

    let is_done = || eval(caller.world, "mq-0", "whereis(mqctl_watchdog).").contains("undefined");
    assert!(becomes(STEP, is_done));
    assert_eq!(caller.client().empty("Grüße 中").len(), 2);
    caller.client().send("Grüße 中", Kind::Classic, 2);
}

fn definitions(caller: &Caller<'_>) {
    let policy = |name, pattern| json!({"vhost": "/", "name": name, "pattern": pattern, "definition": {"max-length": 9}});
    let parameter =
        json!({"name": "exact", "value": {"numbers": [104, 105], "none": null, "text": "é 😀"}});
    let good = json!({"administrator": null, "keepsPasswords": false, "definitions": {"global_parameters": [parameter], "policies": [policy("good", "^a")]}});
    let imported = caller.call_twice(Function::ImportDefinitions, good);
    assert_eq!(imported, json!({"expectedBrokers": null}));
    let export = caller.call(Function::ExportDefinitions, json!({}));
    assert!(export["global_parameters"].as_array().unwrap().contains(&parameter), "{export:#}");

    let bad = json!({"administrator": null, "keepsPasswords": false, "definitions": {"policies": [policy("good", "^a"), policy("bad", "(")]}});
    caller.assert_fails(Function::ImportDefinitions, bad.clone(), "regular expression");
    assert_eq!(caller.call_twice(Function::FindRefusedDefinition, bad)["position"], 1);

    let entry = |kind, name| json!({"entries": [{"kind": kind, "names": ["/", name], "inUse": false, "description": name}]});
    caller.assert_fails(
        Function::DeleteDefinitions,
        entry("queues", "quorum"),
        "quorum is now in use",
    );
    caller.call_twice(Function::DeleteDefinitions, entry("policies", "good"));
    assert_eq!(caller.call(Function::ExportDefinitions, json!({}))["policies"], json!([]));
}

/// Deletes the contents of a virtual host, first without and then with the virtual host itself.
fn each_kind_of_deletion(caller: &Caller<'_>) {
    let definitions = json!({
        "vhosts": [{"name": "old"}],
        "users": [{"name": "old", "password_hash": "", "tags": ""}],
        "exchanges": [{"vhost": "old", "name": "x", "type": "topic", "durable": true, "auto_delete": false, "arguments": {}}],
    });
    caller.call_twice(
        Function::ImportDefinitions,
        json!({"administrator": null, "keepsPasswords": false, "definitions": definitions}),
    );

    let entries = [
        ("vhosts", json!(["old"])),
        ("users", json!(["old"])),
        ("permissions", json!(["old", "old"])),
        ("topic_permissions", json!(["old", "old", "x"])),
        ("global_parameters", json!(["exact"])),
        ("parameters", json!(["old", "shovel", "gone"])),
        ("policies", json!(["old", "gone"])),
        ("exchanges", json!(["old", "x"])),
        ("queues", json!(["old", "gone"])),
        ("bindings", json!(["old", "x", "queue", "gone", ""])),
    ]
    .map(|(kind, names)| json!({"kind": kind, "names": names, "inUse": false, "arguments": {}}));
    caller.call_twice(Function::DeleteDefinitions, json!({"entries": entries[2..]}));
    caller.call_twice(Function::DeleteDefinitions, json!({"entries": entries}));

    let export = caller.call(Function::ExportDefinitions, json!({}));
    assert!(!export.to_string().contains("\"old\""), "{export:#}");
}

/// Converts a queue of its own, and deletes it afterward.
fn recreation(caller: &Caller<'_>) {
    caller.client().fill("converted", Kind::Classic, 3, None);
    let change = json!({"type": "quorum", "durable": null, "autoDelete": null, "arguments": {}});
    let queues = json!([{"queue": {"vhost": "/", "name": "converted"}, "change": change}]);
    let inspect = || caller.call(Function::InspectRecreation, json!({"queues": queues}));

    let before = inspect();
    assert_eq!(before["queues"][0]["messages"], 3, "{before}");
    assert_eq!(before["obstacles"], json!([]), "{before}");

    let input = json!({"command": "sync", "goal": "new", "deliveryLimit": 1000, "queues": queues});
    let advance = || caller.call(Function::RecreateQueues, input.clone());
    let result = (0..10).map(|_| advance()).find(|it| it["outcome"] != "working").expect("an end");
    assert_eq!((&result["outcome"], &result["messages"]), (&json!("done"), &json!(3)), "{result}");

    // A repeated call finds nothing to do.
    assert_eq!(advance(), json!({"outcome": "done"}));
    assert_eq!(inspect(), json!({"unfinished": null}));
    assert_eq!(caller.client().empty("converted").len(), 3);
    caller.world.namespace.shell("mq-0", "rabbitmqctl -q delete_queue converted");
}

/// The queue name isn't valid UTF-8. No broker is listening on the host, so the shovel moves
/// nothing.
fn migration(caller: &Caller<'_>) {
    let declare = r#"rabbit_amqqueue:declare(rabbit_misc:r(<<"/">>, queue, <<"z", 233>>), true, false, [], none, <<"e2e">>), ok."#;
    eval(caller.world, "mq-0", declare);
    let mut input = json!({"user": "mover", "prefix": "move-", "password": PASSWORD, "vhosts": ["/"], "host": "localhost:1"});
    let inventory = caller.call(Function::ReadInventory, input.clone());
    assert_eq!(inventory["queues"][3]["name"], "z\u{10FEE9}", "{inventory:#}");

    input["queues"] = json!([["/", "Grüße 中"]]);
    caller.call_twice(Function::CreateMigrationUser, input.clone());
    caller.call_twice(Function::CreateShovels, input.clone());
    let during = caller.call(Function::ReadInventory, input.clone());
    assert_eq!(during["shovels"], json!([{"vhost": "/", "name": "move-Grüße 中"}]));
    assert_eq!(during["hasMigrationUser"], true);

    caller.call_twice(Function::DeleteShovels, json!({"prefix": "move-", "queues": [["/", "z"]]}));
    assert_eq!(caller.call(Function::ReadInventory, input.clone())["shovels"], during["shovels"]);

    caller.call_twice(Function::DeleteShovels, input.clone());
    caller.call_twice(Function::DeleteMigrationUser, input.clone());
    let after = caller.call(Function::ReadInventory, input);
    assert_eq!((&after["shovels"], &after["hasMigrationUser"]), (&json!([]), &json!(false)));
}

fn members(caller: &Caller<'_>) {
    let node = caller.node();
    let place = |size| json!({"size": size, "onlyTooSmall": false, "seconds": 10});
    caller.call_twice(Function::PlaceMembers, place(1));
    caller.assert_fails(Function::PlaceMembers, place(3), "the cluster has 1 of 3 brokers");
    caller.assert_fails(
        Function::LeaveCluster,
        json!({"peer": node, "lost": []}),
        "queues still need this broker (4 in total)",
    );

    caller.assert_fails(Function::ForgetBroker, json!({"broker": node}), "is still running");
    caller.call_twice(Function::JoinCluster, json!({"peer": node}));

    caller.call(Function::AwaitSafeToStop, json!({"size": 1}));
    caller.call(Function::ForgetLostBroker, json!({"broker": "rabbit@gone"}));
    if caller.call(Function::ReadEvidence, json!({}))["khepri"] == true {
        caller.call_twice(Function::RegisterProjections, json!({}));

        let last_index =
            || caller.call(Function::ReadEvidence, json!({}))["raft"]["last_index"].as_u64();
        let before = last_index();
        caller.call_twice(Function::WriteToKhepri, json!({}));
        assert!(last_index() > before, "the log has a new entry");
    } else {
        caller.assert_fails(Function::WriteToKhepri, json!({}), "does not use Khepri");
        caller.assert_fails(Function::RegisterProjections, json!({}), "does not use Khepri");
    }
    if caller.call(Function::ReadEvidence, json!({}))["khepri"].is_null() {
        caller.assert_fails(Function::SettleKhepriMigration, json!({}), "lacks the internal");
    } else {
        caller.call_twice(Function::SettleKhepriMigration, json!({}));
    }
    for function in [Function::BootSurvivors, Function::TakeOverQueues] {
        caller.call_twice(function, json!({"survivors": [node], "lost": ["rabbit@gone"]}));
    }
    assert_eq!(caller.call(Function::VerifyStreams, json!({})), true);
    let located = caller.call(Function::LocateQueues, json!({}));
    assert_eq!(located[0]["brokers"], json!([node]), "{located}");
    fence(caller);
    // A repeated call still succeeds, although the first one has deleted the record.
    caller.call_twice(Function::VerifyStreams, json!({}));
    assert_eq!(caller.call_twice(Function::SizesToRestore, json!({})), json!([]));

    eval(caller.world, "mq-0", "ra:stop_server(quorum_queues, {'%2F_quorum', node()}).");
    let start = json!({"repair": "start", "broker": node, "names": [["/", "quorum"]]});
    assert_eq!(caller.call_twice(Function::RepairQueues, start), json!([]));
    assert_eq!(caller.client().empty("quorum").len(), 5);

    caller.call_twice(Function::ForceLoad, json!({}));
    caller.call_twice(Function::LoadMnesia, json!({}));
}

/// A broker that's waiting for its peers is in this state too: the VM is running, but RabbitMQ
/// isn't.
fn stopped_broker(caller: &Caller<'_>) {
    assert_eq!(caller.call(Function::ReadEvidence, json!({}))["running"], true);
    caller.world.namespace.shell("mq-0", "rabbitmqctl -q stop_app");

    assert_eq!(caller.call(Function::ReadEvidence, json!({}))["running"], false);
    assert_eq!(
        caller.call(Function::ReadStatus, json!({"username": "user", "details": ["impaired"]}))["running"],
        false
    );
    caller.assert_fails(Function::ExportDefinitions, json!({}), "the broker is not running");
}
