//! Runs `docs/throughput.md` with the real load generator.

use std::process::Command;

use crate::harness::environment::{Helm, KHEPRI, has_program};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::program::REPOSITORY;
use crate::shown::Page;

pub(super) fn tests() -> Vec<Test> {
    let test = Setup::builtin(Helm::Three, KHEPRI, 1).test("throughput", |world| measure(world));
    vec![test.long().needs("Maven", has_program("mvn"))]
}

fn measure(world: &World) {
    let page = Page::read("docs/throughput.md");
    let blocks: Vec<String> = page.blocks("sh").map(|text| text.replace("prodmq", NAME)).collect();
    let [download, load, clean_up] = &blocks[..] else { panic!("three blocks: {blocks:?}") };

    // Maven keeps the user's environment, which configures it.
    let project = format!("{REPOSITORY}/examples/perf-test/pom.xml");
    std::fs::copy(project, world.work().join("pom.xml")).expect("a copy");
    World::run(Command::new("sh").args(["-c", download]).current_dir(world.work())).expect(0);

    world.install();
    world.link_mqctl();
    let run = |script: &str| World::run(world.command("sh").args(["-c", script])).expect(0);
    let output = run(load).everything();
    assert!(!output.contains(world.credentials().password()));
    for label in ["sending rate avg: ", "receiving rate avg: "] {
        let (_, rest) = output.split_once(label).expect(&output);
        let rate: f64 = rest.split(' ').next().unwrap().parse().expect(&output);
        println!("{label}{rate} messages/s");
        assert!(rate > 0.0, "{output}");
    }

    let queues = || world.namespace.shell("mq-0", "rabbitmqctl --silent list_queues name type");
    assert_eq!(queues().trim(), "perf-test\tquorum");
    run(clean_up);
    assert_eq!(queues().trim(), "");
}
