//! Queues that do not run although all pods are ready. `doctor` names them with their cause, and `recover` repairs them
//! without losing a message, even if it is killed after each step.

use std::time::Duration;

use lapin::options::QueueDeclareOptions;
use lapin::types::{AMQPValue, FieldTable};
use serde_json::{Value, json};

use crate::amqp::{Broker, Kind, messages};
use crate::doctor::{DOCTOR, eval};
use crate::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::runner::{Test, figure};
use crate::running::polled;
use crate::world::{NAME, World};

const RECOVER: [&str; 4] = ["recover", NAME, "--yes", "-v"];
const MESSAGES: usize = 20;
const LIMIT: Duration = Duration::from_secs(240);
/// The queues with messages. The classic queue is on `mq-0`.
const QUEUES: [(&str, Kind); 3] = [("mail", Kind::Classic), ("orders", Kind::Quorum), ("bills", Kind::Quorum)];

/// Erlang functions: the broker in a pod, the process of a queue, and the member of a quorum queue in a pod.
const FUNCTIONS: &str = r#"B = fun(N) -> list_to_atom(re:replace(atom_to_list(node()), "mq-[0-9]", "mq-" ++ [$0 + N], [{return, list}])) end,
    Pid = fun(Name) -> {ok, Q} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, list_to_binary(Name))), amqqueue:get_pid(Q) end,
    Member = fun(Name, N) -> {element(1, Pid(Name)), B(N)} end,
    Crash = fun(Find) -> Again = fun Again(Old, Misses) -> timer:sleep(20), case catch Find() of
      P when is_pid(P), P =/= Old -> exit(P, kill), Again(P, 0); _ when Misses < 100 -> Again(Old, Misses + 1); _ -> ok end end, Again(none, 0) end,"#;

pub(crate) fn tests() -> Vec<Test> {
    let test = |tag: &'static str| {
        let name = format!("queues that do not run, {tag}");
        Test::new(name.clone(), move || damage_and_repair(World::new(&name, Helm::Four, tag, 3))).long()
    };
    [OLD, MNESIA, KHEPRI].map(test).into()
}

fn damage_and_repair(mut world: World) {
    let password = filled(&world);
    stopped_processes(&world);
    stopped_vhost_and_raft_system(&world);
    lost_broker(&mut world);
    let broker = Broker::of(&world.namespace, "mq-0", &password);
    for (queue, kind) in QUEUES {
        assert_eq!(broker.empty(queue), messages(kind, MESSAGES), "{queue}");
    }
    lost_majority(&world);
}

fn filled(world: &World) -> String {
    world.install();
    let password = world.credentials().password().to_owned();
    let broker = Broker::of(&world.namespace, "mq-0", &password);
    let here = (world.profile["image"]["tag"] != OLD).then_some("client-local");
    for (queue, kind) in QUEUES {
        broker.fill(queue, kind, MESSAGES, here);
    }
    let mut stream = FieldTable::default();
    stream.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
    broker
        .session(async |channel| channel.queue_declare("events".into(), QueueDeclareOptions::durable(), stream).await);
    password
}

fn damage(world: &World, pod: &str, code: &str) {
    eval(world, pod, &format!("{FUNCTIONS} {code}, ok.").replace('\n', " "));
}

/// Returns the findings about queues as lines of code and evidence.
fn findings(world: &World) -> Vec<String> {
    let found = world.mqctl(&DOCTOR).json();
    let causes = found["findings"].as_array().expect("findings").iter();
    let all = causes.flat_map(|cause| [cause].into_iter().chain(cause["consequences"].as_array().expect("a list")));
    let lines = |finding: &Value| -> Vec<String> {
        let line = |line: &Value| format!("{} {}", finding["code"], line).replace('"', "");
        finding["proof"].as_array().expect("evidence").iter().map(line).collect()
    };
    all.flat_map(lines).filter(|line| line.starts_with("QQ-") || line.starts_with("STOPPED-Q")).collect()
}

#[track_caller]
fn until_doctor_finds(world: &World, expected: &[&str]) {
    let mut found = Vec::new();
    polled(LIMIT, Duration::from_secs(1), &mut || {
        found = findings(world);
        found == expected
    });
    assert_eq!(found, expected);
}

/// Kills `recover` after each of these steps, and lets the last run complete. No pod may restart.
#[track_caller]
fn recover_killed(world: &World, steps: &[&str]) {
    let pods = world.namespace.pods();
    for step in steps {
        let mut run = world.start(&RECOVER);
        // The time stands before a step that has ended.
        run.wait_for_stderr(&format!("s {step}"), LIMIT);
        run.signal("KILL");
        run.wait(LIMIT);
    }
    world.mqctl(&RECOVER).expect(0);
    figure(format!("killed after: {}", steps.join(", ")));
    until_doctor_finds(world, &[]);
    assert_eq!(world.namespace.pods(), pods);
}

/// The supervisor gives up a classic queue, members stop, one loses its data, and a stream loses its coordinator.
fn stopped_processes(world: &World) {
    damage(
        world,
        "mq-0",
        r#"Crash(fun() -> Pid("mail") end), [ra:stop_server(quorum_queues, Member("orders", N)) || N <- [1, 2]],
        ra:force_delete_server(quorum_queues, Member("bills", 1)),
        [ra:stop_server(coordination, {rabbit_stream_coordinator, B(N)}) || N <- [0, 1, 2]], exit(Pid("events"), kill)"#,
    );
    until_doctor_finds(
        world,
        &[
            "QQ-LEADERLESS `events`: 0 of 3 members online; crashed or failed to recover on mq-0, mq-1, mq-2",
            "QQ-LEADERLESS `orders`: 1 of 3 members online; crashed or failed to recover on mq-1, mq-2",
            "STOPPED-Q `mail`: crashed or failed to recover on mq-0",
            "QQ-MEMBERS `bills`: 2 of 3 members online; crashed or failed to recover on mq-1",
        ],
    );
    recover_killed(world, &["start queues on mq-0", "start queues on mq-1", "replace dead members on mq-1"]);
}

/// A message store crashes until its virtual host stops. RabbitMQ 4 would start it again in its first minutes.
fn stopped_vhost_and_raft_system(world: &World) {
    // RabbitMQ deadlocks if the store crashes while the virtual host starts. Its supervisor answers after the start.
    let store = r#"Store = rabbit_vhost_msg_store:vhost_store_pid(<<"/">>, msg_store_persistent),
        [supervisor:which_children(Host) || {_, Host, _, _} <- supervisor:which_children(rabbit_vhost_sup_sup)], Store"#;
    let always = "[rpc:call(B(N), rabbit_vhosts, disable_reconciliation, []) || N <- [0, 1, 2]]";
    damage(world, "mq-0", &format!("{always}, Crash(fun() -> {store} end)"));
    damage(world, "mq-1", "supervisor:terminate_child(ra_systems_sup, quorum_queues)");
    until_doctor_finds(
        world,
        &[
            "STOPPED-Q virtual host `/` is stopped on mq-0",
            "STOPPED-Q `mail`: the virtual host is stopped on mq-0",
            "QQ-MEMBERS `bills`, `orders`: 2 of 3 members online; the Raft system has stopped on mq-1",
        ],
    );
    recover_killed(world, &["start virtual hosts on mq-0", "restart the broker in mq-1"]);
}

/// A user removes a pod with kubectl, and brings it back later.
fn lost_broker(world: &mut World) {
    let scale = |world: &mut World, replicas: usize| {
        world.set_field("/replicas", json!(replicas));
        world.namespace.kubectl(&["scale", "statefulset", NAME, &format!("--replicas={replicas}")]);
        world.namespace.until("the pods are ready", LIMIT, |namespace| {
            let pods = namespace.list("pods");
            pods.len() == replicas && pods.iter().all(crate::recover::ready)
        });
    };
    scale(world, 2);
    until_doctor_finds(world, &["QQ-MEMBERS `bills`, `events`, `orders`: 2 of 3 members online; broker lost: mq-2"]);
    recover_killed(world, &["delete members on mq-2"]);
    scale(world, 3);
    until_doctor_finds(world, &["QQ-MEMBERS `bills`, `events`, `orders`: 2 of 2 members online, declared with 3"]);
    world.mqctl(&RECOVER).expect(0).assert_stderr(&["add members on mq-2", "4 queues, each with a leader"]);
    until_doctor_finds(world, &[]);
}

/// Two of three members lose their data. `recover` must not change the members of such a queue. On `mq-2`,
/// RabbitMQ 3.10 would not stop the member, because an earlier member has left its files there.
fn lost_majority(world: &World) {
    damage(world, "mq-0", r#"[ra:force_delete_server(quorum_queues, Member("orders", N)) || N <- [0, 1]]"#);
    let state = "`orders`: 1 of 3 members online; crashed or failed to recover on mq-0, mq-1";
    let refusal = "failed for `orders`: the queue has no leader with a majority";
    world.mqctl(&RECOVER).expect(3).assert_stderr(&[refusal, state, "mqctl rebuild mq"]);
    until_doctor_finds(world, &[&format!("QQ-LEADERLESS {state}")]);
}
