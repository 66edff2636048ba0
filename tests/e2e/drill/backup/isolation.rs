//! A copy must not join the live cluster or consume from it. The test cluster doesn't enforce
//! network policies.

use serde_json::json;

use super::{CREATE, RESTORE, VERIFY, mqctl};
use crate::drill::release::Release;
use crate::harness::amqp::{Broker, Kind};
use crate::harness::kills::STEP;
use crate::harness::outage::{cut, eval, hold};
use crate::harness::world::NAME;

pub(super) fn traps(release: &mut Release) {
    let world = &mut release.world;
    world.set_field("/plugins", json!(["rabbitmq_shovel"]));
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    let client = || Broker::of(&world.namespace, "mq-0", world.credentials().password());
    for queue in ["bait", "loot"] {
        client().fill(queue, Kind::Quorum, 1, None);
    }

    // With an IP address, the shovel doesn't need DNS.
    let service = world.namespace.object("service", NAME);
    let live =
        format!("amqp://clerk:clerk-password@{}", service["spec"]["clusterIP"].as_str().unwrap());
    let shovel =
        json!({"src-uri": live, "src-queue": "bait", "dest-uri": "amqp://", "dest-queue": "loot"});
    world.namespace.shell("mq-0", &format!("rabbitmqctl set_parameter shovel thief '{shovel}'"));
    mqctl(world, &CREATE, &["--cold"]).expect(0);
    world.mqctl(&RESTORE).expect(64).assert_stderr(&["shovel `thief`", "--start-links"]);

    world.namespace.shell("mq-0", "rabbitmqctl clear_parameter shovel thief");
    assert_eq!(client().empty("loot").len(), 2, "the shovel works");
    client().send("bait", Kind::Quorum, 200);

    // Leave this broker's place open for its copy to take.
    hold(world);
    cut(world, &[2]);
    let mut verify = world.start(&VERIFY);
    verify.wait_for_stderr("Started the copies", STEP);
    verify.signal("STOP");
    let peers = eval(world, "mq-0", "timer:sleep(10000), nodes().");
    verify.signal("CONT");
    verify.wait(STEP).expect(0);

    assert!(peers.contains("mq-1") && !peers.contains("mq-2"), "{peers}");
    assert_eq!(client().empty("bait").len(), 200);
    let list = world.mqctl(&["backup", "list", NAME, "-o", "json"]).json();
    assert!(list["backups"][0]["verified"].is_string(), "{list}");
}
