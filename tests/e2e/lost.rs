//! Lost volumes, and brokers that started as new clusters. A recovery loses exactly what it announces.

use serde_json::{Value, json};

use crate::amqp::{Broker, Kind, messages};
use crate::classic_queues::{Homes, Stated, stated};
use crate::endpoints::Served;
use crate::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::evidence::{cut, hold};
use crate::killed::{MESSAGES, with_messages};
use crate::objects;
use crate::operator;
use crate::recover::{AUTO, BOOT, CONFIRMED, assert_settled, drain, migrated, test, users};
use crate::runner::Test;
use crate::world::{NAME, World};

/// How the brokers stop, which volumes are lost, and the result.
struct Loss {
    /// The groups of brokers that stop together, in order. A user is created between the first and the second group.
    cuts: &'static [&'static [u32]],
    volumes: &'static [u32],
    rung: &'static str,
    /// Whether all volumes that contain this user are lost.
    late_is_lost: bool,
}

/// This broker had no data of its own.
const ONE: Loss = Loss { cuts: &[&[2, 0, 1]], volumes: &[2], rung: "forget", late_is_lost: false };
const ONE_OF_KHEPRI: Loss = Loss { rung: "together", ..ONE };
/// Two queues are lost with `mq-0`. `mq-1` also has the user, because a single broker of three serves no clients.
const NEWEST: Loss = Loss { cuts: &[&[2], &[1], &[0]], volumes: &[0], rung: "forget", late_is_lost: false };
const NEWEST_OF_KHEPRI: Loss = Loss { rung: "together", ..NEWEST };
/// `mq-0` keeps its classic queues and one of three copies of the quorum queue.
const TWO: Loss = Loss { cuts: &[&[0], &[1, 2]], volumes: &[1, 2], rung: "forget", late_is_lost: true };
const TWO_OF_KHEPRI: Loss = Loss { rung: "khepri-standalone", ..TWO };

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test("lost: one volume", MNESIA, |world| lose(world, &ONE)),
        test("lost: one volume, 3.10", OLD, |world| lose(world, &ONE)).long(),
        test("lost: one volume of Khepri", KHEPRI, |world| lose(world, &ONE_OF_KHEPRI)).long(),
        test("lost: the newest volume", MNESIA, |world| lose(world, &NEWEST)).long(),
        migrated("lost: the newest volume, 4.0 on Khepri", |world| lose(world, &NEWEST_OF_KHEPRI)).long(),
        test("lost: two volumes, 3.10", OLD, |world| lose(world, &TWO)).long(),
        test("lost: two volumes, 4.0", MNESIA, |world| lose(world, &TWO)).long(),
        test("lost: a majority of Khepri's volumes", KHEPRI, |world| lose(world, &TWO_OF_KHEPRI)).long(),
        test("lost: one volume while other brokers run", MNESIA, beside_running_nodes).long(),
        operator::test("lost: one volume, operator", Helm::Four, MNESIA, 3, |world| lose(world, &ONE)).long(),
        operator::test("lost: a majority of Khepri's volumes, operator", Helm::Four, KHEPRI, 3, |world| {
            lose(world, &TWO_OF_KHEPRI);
        })
        .long(),
    ]
}

/// Recreates the pod with a new volume. The pod waits at the start gate.
pub(crate) fn lose_volume(world: &World, n: u32) {
    let (claim, pod) = (world.claim(n), world.pod(n));
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", &claim, "--wait=false"]);
    world.namespace.kubectl(&["delete", "pod", pod, "--force", "--grace-period", "0"]);
    world.namespace.until("its pod is held with a new volume", BOOT, |namespace| {
        let held = |pod: &Value| pod.pointer("/status/initContainerStatuses/0/state/running").is_some();
        let claim = namespace.object("persistentvolumeclaim", &claim);
        held(&namespace.object("pod", pod)) && claim.pointer("/metadata/deletionTimestamp").is_none()
    });
}

fn lose(world: &World, loss: &Loss) {
    let (password, homes) = filled(world);
    // RabbitMQ 3.10 cannot start streams that have lost their majority.
    let has_stream = loss.volumes.len() > 1 && world.profile["image"]["tag"] != OLD;
    if has_stream {
        Broker::of(&world.namespace, world.pod(1), &password).fill_stream("events", MESSAGES);
    }
    hold(world);
    stopped(world, loss);
    let stated = shown_beforehand(world, loss);
    recovered(world, loss);
    world.assert_healthy();
    homes.assert_lost(world, &password, &stated.homes);
    assert_members_of_the_quorum_queue(world);
    drain(world, &password, &[Kind::Quorum]);
    if has_stream {
        assert_streams_run(world, &password);
    }
    if loss.cuts.len() > 1 {
        assert_eq!(users(world).contains("late"), !loss.late_is_lost, "nobody else knew the user: {stated:?}");
    }
    assert_settled(world);
}

/// Each broker serves the old stream from its own copy, and a new stream can be declared.
fn assert_streams_run(world: &World, password: &str) {
    for pod in world.pods() {
        let broker = Broker::of(&world.namespace, pod, password);
        assert_eq!(broker.read_stream("events", MESSAGES), messages(Kind::Quorum, MESSAGES), "{pod}");
    }

    let broker = Broker::of(&world.namespace, world.pod(2), password);
    broker.fill_stream("new-events", 1);
    assert_eq!(broker.read_stream("new-events", 1), messages(Kind::Quorum, 1));
}

/// Declares a queue on each broker, and all other kinds of objects.
fn filled(world: &World) -> (String, Homes) {
    let password = with_messages(world);
    let homes = Homes::filled(world, &password);
    objects::make(world, world.pod(0), &password);
    (password, homes)
}

fn stopped(world: &World, loss: &Loss) {
    for (n, nodes) in loss.cuts.iter().enumerate() {
        if n == 1 {
            world.namespace.shell(world.pod(nodes[0]), "rabbitmqctl add_user late late-password");
        }
        cut(world, nodes);
    }
    for &n in loss.volumes {
        lose_volume(world, n);
    }
}

fn pods(world: &World, ordinals: &[u32]) -> Vec<String> {
    ordinals.iter().map(|n| world.pod(*n).to_owned()).collect()
}

/// Returns the announced loss. A permanent loss needs the release name as confirmation.
#[track_caller]
fn shown_beforehand(world: &World, loss: &Loss) -> Stated {
    let refused = if loss.rung == "together" {
        world.mqctl(&["recover", NAME]).expect(64)
    } else {
        world.mqctl(&AUTO).expect(64).assert_stderr(&["this deletes data"])
    };
    let stated = stated(&refused.stderr);
    assert_eq!(stated.homes, pods(world, loss.volumes).into_iter().collect(), "{}", refused.summary());
    assert!(stated.more || !loss.late_is_lost, "that there is more is said: {}", refused.summary());
    stated
}

/// Clients must reach an old member first. New members join after the cluster has forgotten the lost ones or serves
/// clients again, and never alone.
#[track_caller]
fn recovered(world: &World, loss: &Loss) {
    let (served, blank) = (Served::watch(world), pods(world, loss.volumes));
    let mut run = world.start(if loss.rung == "together" { &AUTO } else { &CONFIRMED });
    let until_then_alone = match loss.rung {
        "forget" => blank.iter().map(|pod| format!("{pod} forgotten")).collect(),
        "khepri-standalone" => vec!["streams shrunk".to_owned()],
        _ => vec!["clients are served by".to_owned()],
    };
    for words in &until_then_alone {
        run.wait_for_stderr(words, BOOT);
        served.assert_never(&blank);
    }
    let first = served.until_first(BOOT);
    let known = world.namespace.shell(&first, "rabbitmqctl -q list_users");
    assert!(known.contains("clerk"), "{first} is a broker of its own behind the same Service: {known}");
    run.wait(BOOT).expect(0).assert_stderr(&[&format!("recover ({})", loss.rung), "a leader"]);
    served.until_all(&world.pods());
    served.assert_others_first(&blank);
}

#[track_caller]
pub(crate) fn assert_members_of_the_quorum_queue(world: &World) {
    let status = world.namespace.shell(world.pod(0), "rabbitmq-queues quorum_status e2e.quorum --formatter json");
    assert!(world.pods().iter().all(|pod| status.contains(&format!("rabbit@{pod}."))), "{status}");
}

/// Deletes the volume of `mq-2`. The broker tries to join for minutes on a busy machine, and then starts as a new cluster.
pub(crate) fn replace_with_empty_broker(world: &World) {
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", "data-mq-2", "--wait=false"]);
    world.namespace.kubectl(&["delete", "pod", world.pod(2), "--force", "--grace-period", "0"]);
    world.namespace.until("the doctor finds an empty broker", 2 * BOOT, |_| {
        let found = world.mqctl(&["doctor", NAME, "-o", "json"]).json();
        found["findings"].as_array().is_some_and(|all| all.iter().any(|finding| finding["code"] == "EMPTY-BROKER"))
    });
}

/// The empty broker started as a new cluster behind the same Service.
fn beside_running_nodes(world: &World) {
    let (password, homes) = filled(world);
    replace_with_empty_broker(world);
    let stated = stated(&world.mqctl(&AUTO).expect(64).assert_stderr(&["this deletes data"]).stderr);
    assert_eq!(stated.homes, pods(world, &[2]).into_iter().collect());
    let ran = world.mqctl(&[&CONFIRMED[..], &["-o", "json"]].concat()).expect(0).assert_stderr(&["recover (forget)"]);
    let left = homes.messages_without("mq-2") + MESSAGES;
    assert_eq!(ran.json()["counted"]["before"]["messages"], json!(left), "{}", ran.summary());
    homes.assert_lost(world, &password, &stated.homes);
    assert_members_of_the_quorum_queue(world);
    drain(world, &password, &[Kind::Quorum]);
    assert_settled(world);
}
