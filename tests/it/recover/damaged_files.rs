//! A damaged file crashes `prodmq-1` on every start. The logs come from real brokers.

use serde_json::json;

use crate::fixtures::brokers::{recorded_log, with_pod_prefix};
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{erase_volume, mnesia_probe, with_damaged_file};
use crate::harness::objects::PODS;
use crate::harness::world::World;

const DRY_RUN: [&str; 5] = ["recover", "prodmq", "--strategy", "auto", "--dry-run"];

fn recommended(world: &World) -> String {
    let run = world.run(&DRY_RUN).assert_exit(0);
    let line = run.stderr.lines().find(|line| line.ends_with("recommended"));
    line.unwrap_or_else(|| panic!("{run}")).to_owned()
}

#[test]
fn repairs_the_file_before_it_starts_the_broker() {
    let run = with_damaged_file("quorum-wal").run(&RECOVER_AUTO).assert_exit(0);
    assert!(
        run.stderr.contains("problem: prodmq-1 cannot start: its quorum queue write-ahead log"),
        "{run}"
    );

    let calls: Vec<String> = run.plan_changes().iter().map(ToString::to_string).collect();
    let repaired = calls.iter().position(|call| call.contains("mqctl-repair queue-log"));
    let restarted = calls.iter().rposition(|call| call.ends_with("pod/prodmq-1"));
    assert!(repaired.is_some() && repaired < restarted, "{run}");
}

#[test]
fn recommends_what_loses_less() {
    for recording in
        ["quorum-wal", "coordination-wal", "feature-flags", "cluster-nodes", "meta-dets"]
    {
        let line = recommended(&with_damaged_file(recording));
        assert!(line.contains("repair the file on prodmq-1"), "{recording}: {line}");
        assert!(line.contains("loses nothing"), "{recording}: {line}");
    }
    for recording in ["schema", "segment"] {
        let line = recommended(&with_damaged_file(recording));
        assert!(line.contains("discard the data on prodmq-1"), "{recording}: {line}");
    }
}

#[test]
fn a_cut_log_needs_the_name_of_the_release_without_an_intact_majority() {
    let world = with_damaged_file("quorum-wal");
    let crashed = std::fs::read_to_string(world.path("cluster/pod.prodmq-1")).unwrap();
    world.write("cluster/pod.prodmq-2", &crashed.replace("prodmq-1", "prodmq-2"));
    world.write("cluster/probe.prodmq-2", &mnesia_probe("prodmq-2", &PODS, &[], ""));
    world.write("cluster/log.prodmq-2", &with_pod_prefix("prodmq-2", &recorded_log("quorum-wal")));

    assert!(recommended(&world).contains("quorum queue messages written after the damaged record"));
    let run = world.run(&RECOVER_AUTO).assert_exit(64);
    assert!(run.stderr.contains("--confirm prodmq"), "{run}");
}

#[test]
fn a_refused_repair_says_why() {
    let world = with_damaged_file("quorum-wal");
    let exit = json!({"terminated": {"exitCode": 1, "message": "unknown format\n"}});
    let container = json!({"name": "reader", "state": exit});
    world.object("helper-status.1", &json!({"phase": "Failed", "containerStatuses": [container]}));

    let run = world.run(&RECOVER_AUTO).assert_exit(1);
    assert!(run.stderr.contains("`prodmq-mqctl-reader-1` failed: unknown format\n"), "{run}");
}

#[test]
fn tells_a_garbled_log_from_one_in_a_newer_format() {
    for (header, is_damage) in [(r#"<<"G\"E!">>,7"#, true), (r#"<<"RAWA">>,2"#, false)] {
        let world = with_damaged_file("coordination-wal");
        let log = recorded_log("coordination-wal").replace("<<0,0,0,0>>,0", header);
        world.write("cluster/log.prodmq-1", &with_pod_prefix("prodmq-1", &log));

        let run = world.run(&DRY_RUN).to_string();
        assert_eq!(run.contains("repair the file on prodmq-1"), is_damage, "{run}");
    }
}

#[test]
fn a_blank_volume_is_no_copy() {
    let world = with_damaged_file("quorum-wal");
    let crashed = std::fs::read_to_string(world.path("cluster/pod.prodmq-1")).unwrap();
    world.write("cluster/pod.prodmq-2", &crashed.replace("prodmq-1", "prodmq-2"));
    erase_volume(&world, "prodmq-2");

    let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "1s"]].concat()).assert_exit(64);
    assert!(run.stderr.contains("after the damaged record"), "{run}");
}
