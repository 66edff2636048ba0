//! Queues that are declared and deleted between the copies of one backup.

use lapin::options::{QueueDeclareOptions, QueueDeleteOptions};
use lapin::types::FieldTable;

use super::{CREATE, mqctl};
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::kills::STEP;
use crate::harness::world::World;

const TYPES: [&str; 3] = ["classic", "quorum", "stream"];

/// Changes queues just before the last copy is taken, so that it disagrees with all the others.
/// Returns false for a cold backup, which has no such window.
pub(super) fn back_up_meanwhile(world: &World) -> bool {
    if mqctl(world, &CREATE, &["--dry-run"]).expect(0).stdout.contains("stopping all brokers") {
        world.mqctl(&CREATE).expect(0);
        return false;
    }

    let client = client(world);
    fill(&client, "deleted", 5);
    fill(&client, "again", 20);

    let mut run = world.start(&CREATE);
    run.wait_for_stderr(&format!("Started {}", world.pod(1)), STEP);
    run.signal("STOP");
    delete(&client, "deleted");
    delete(&client, "again");
    fill(&client, "again", 3);
    fill(&client, "young", 3);
    run.signal("CONT");

    // mqctl can't tell these deletions from a loss, so it reports them. The backup is complete.
    run.wait(STEP).expect(3).assert_stderr(&["Wrote backup", "`deleted.quorum` is gone"]);
    true
}

/// A backup doesn't have to include messages published after it started. But every queue must work,
/// and must not contain its predecessor's messages.
pub(super) fn assert_restored(world: &World) {
    let client = client(world);
    for kind in TYPES {
        let options = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        let found = client.try_session(async |channel| {
            channel
                .queue_declare(format!("deleted.{kind}").into(), options, FieldTable::default())
                .await
        });
        assert!(found.is_err_and(|error| error.contains("NOT_FOUND")), "deleted.{kind} is back");
    }

    for role in ["again", "young"] {
        for kind in Kind::BOTH {
            let found = client.empty(&format!("{role}.{}", kind.word()));
            assert!(messages(kind, 3).starts_with(&found), "{role}: {found:?}");
        }
        fill(&client, role, 1);
        delete(&client, role);
    }
}

fn client(world: &World) -> Broker {
    Broker::of(&world.namespace, world.pod(0), world.credentials().password())
}

fn fill(client: &Broker, role: &str, count: usize) {
    for kind in Kind::BOTH {
        client.fill(&format!("{role}.{}", kind.word()), kind, count, None);
    }
    client.fill_stream(&format!("{role}.stream"), count);
}

fn delete(client: &Broker, role: &str) {
    for kind in TYPES {
        client.session(async |channel| {
            channel
                .queue_delete(format!("{role}.{kind}").into(), QueueDeleteOptions::default())
                .await
        });
    }
}
