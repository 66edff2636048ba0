//! The brokers' record of a recreation outlasts the mqctl that wrote it.

use serde_json::json;

use super::queues::{
    SYNC, assert_nothing_left, client, declare, entry, install, list, persistent, publish,
    take_numbers, write_file,
};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::outage::{call_of_run, eval};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;

const HOLDING: &str = "mqctl.holding.1.orders";

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("a record in format 1", format_1).long()]
}

fn format_1(world: &mut World) {
    let password = install(world);
    declare(world, &[(HOLDING, 0, "")]);
    publish(&client(world, &password), "amq.direct", HOLDING, &persistent(3));
    eval(world, "mq-0", &call_of_run(include_str!("format_1.erl"), "3"));

    write_file(world, &[entry("orders", "quorum", json!({}))]);
    world.mqctl(&SYNC).expect(0);
    assert_nothing_left(world);
    assert_eq!(list(world, "type"), ["orders\tquorum"]);

    // The last message needs the binding.
    let broker = client(world, &password);
    publish(&broker, "amq.direct", "orders", &persistent(1));
    assert_eq!(take_numbers(&broker, "orders"), [0, 1, 2, 0]);
}
