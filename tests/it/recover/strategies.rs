//! The strategies for each recorded outage: recommended, possible, and rejected with a reason.

use std::fmt::Write as _;

use insta::assert_snapshot;
use mqctl::diagnosis::outage::evidence::broker_reading::{BrokerReading, MetadataStore, VmReport};
use mqctl::diagnosis::outage::evidence::{BrokerEvidence, Evidence};
use mqctl::diagnosis::outage::strategy::{
    Keep, Request, Strategy, StrategyOption, evaluate_all, recommended,
};
use mqctl::system::timestamp::Timestamp;

use crate::fixtures::recordings::recorded_scenario;
use crate::recover::stop_order::{nodes, scenarios};

fn weighed(nodes: Vec<BrokerEvidence>) -> Evidence {
    Evidence::assess(Timestamp::default(), nodes)
}

fn blank(nodes: &mut [BrokerEvidence], lost: &[usize]) {
    for &n in lost {
        nodes[n].reading = Some(BrokerReading::blank(&format!("rmq-{n}"), Timestamp::default()));
    }
}

/// Returns one line per strategy.
fn told(evidence: &Evidence, node: Option<&str>) -> String {
    let rungs = evaluate_all(evidence, node.map_or(Request::Any, |pod| Keep(pod).into()));
    let best = recommended(&rungs).map(|rung| rung.strategy);
    let mut text = String::new();
    for rung in &rungs {
        let mark = if Some(rung.strategy) == best { "->" } else { "" };
        let words = rung.details.as_ref().err().map_or_else(
            || format!("{}: {}", rung.title(), rung.risk),
            |why| format!("refused: {why}"),
        );
        writeln!(text, "{mark:<2} {:<17} {words}", rung.strategy.word()).unwrap();
    }
    text
}

fn rung(evidence: &Evidence, strategy: Strategy, node: Option<&str>) -> StrategyOption {
    evaluate_all(evidence, node.map_or(Request::Any, |pod| Keep(pod).into()))
        .into_iter()
        .find(|rung| rung.strategy == strategy)
        .unwrap()
}

#[test]
fn recommends_a_strategy_for_each_recorded_outage() {
    let mut table = String::new();
    for name in scenarios() {
        let evidence = weighed(nodes(&name));
        let rungs = evaluate_all(&evidence, Request::Any);
        let best = recommended(&rungs).unwrap();
        assert!(!best.strategy.destroys(), "nothing is lost after a stop of whole volumes: {name}");
        writeln!(table, "{name:<34} {}", best.title()).unwrap();
    }
    assert_snapshot!(table, @"
    3.10-clean-ordered-012             start all brokers together
    3.10-kill9-all                     start all brokers together
    3.10-kill9-staggered-012           start all brokers together
    3.10-loss-all9                     start all brokers together
    3.10-loss-ord                      start all brokers together
    3.10-loss-stale9                   start rmq-1 and rmq-2 first, then the others
    3.10-loss-stale9w                  start rmq-1 and rmq-2 first, then the others
    3.10-parallel-term                 start all brokers together
    3.10-while-running                 start all brokers together
    4.0-clean-ordered-012              start all brokers together
    4.0-khepri-clean-ordered-012       start all brokers together
    4.0-khepri-kill9-all               start all brokers together
    4.0-khepri-kill9-staggered-012     start all brokers together
    4.0-khepri-loss-ord                start all brokers together
    4.0-khepri-parallel-term           start all brokers together
    4.0-khepri-while-running           start all brokers together
    4.0-kill9-all                      start rmq-1 and rmq-2 first, then the others
    4.0-kill9-staggered-012            start all brokers together
    4.0-kubernetes-drained-then-cut    start rmq-1 and rmq-2 first, then the others
    4.0-loss-ord                       start all brokers together
    4.0-loss-stale9                    start rmq-1 and rmq-2 first, then the others
    4.0-parallel-term                  start all brokers together
    4.0-while-running                  start all brokers together
    4.3-clean-ordered-012              start all brokers together
    4.3-kill9-all                      start all brokers together
    4.3-kill9-staggered-012            start all brokers together
    4.3-kubernetes-waiting             start all brokers together
    4.3-loss-ord                       start all brokers together
    4.3-parallel-term                  start all brokers together
    4.3-while-running                  start all brokers together
    decay-0                            start rmq-1 and rmq-2 first, then the others
    decay-1                            start rmq-1 and rmq-2 first, then the others
    decay-2                            start rmq-2 and rmq-1 first, then the others
    decay-3                            start rmq-1 and rmq-2 first, then the others
    decay-4                            start all brokers together
    decay-5                            start all brokers together
    decay-6                            start all brokers together
    ");
}

#[test]
fn recommends_a_strategy_for_a_tie() {
    assert_snapshot!(told(&weighed(nodes("4.0-kubernetes-drained-then-cut")), None), @"
       together          refused: it would load rmq-0's copy and lose queues and users created after it stopped
    -> newest-first      start rmq-1 and rmq-2 first, then the others: loses nothing stored on rmq-1
       forget            refused: no volume was lost
       replace           refused: use --broker to choose whose data to discard
       force-boot        refused: rmq-1 and rmq-2 are tied; use `newest-first`, or pick one with --broker
       khepri-standalone refused: the metadata is in Mnesia
       repair            refused: no broker is running without its metadata
       give-up           refused: every broker can start
    ");
}

#[test]
fn accepts_a_named_broker() {
    let trap = weighed(nodes("4.0-kubernetes-drained-then-cut"));
    assert_snapshot!(told(&trap, Some("rmq-2")), @"
       together          refused: it would load rmq-0's copy and lose queues and users created after it stopped
    -> newest-first      start rmq-2 and rmq-1 first, then the others: loses nothing stored on rmq-2
       forget            refused: no volume was lost
       replace           refused: use --broker to choose whose data to discard
       force-boot        force-boot rmq-2, then start the others: loses anything stored only on other brokers
       khepri-standalone refused: the metadata is in Mnesia
       repair            refused: no broker is running without its metadata
       give-up           refused: every broker can start
    ");
    assert_snapshot!(told(&trap, Some("rmq-0")), @"
    together          refused: it would load rmq-0's copy and lose queues and users created after it stopped
    newest-first      refused: rmq-0 stopped before rmq-1, rmq-2
    forget            refused: no volume was lost
    replace           refused: use --broker to choose whose data to discard
    force-boot        force-boot rmq-0, then start the others: loses queues and users created after rmq-0 stopped, and their messages
    khepri-standalone refused: the metadata is in Mnesia
    repair            refused: no broker is running without its metadata
    give-up           refused: every broker can start
    ");
    assert!(
        rung(&trap, Strategy::Together, Some("rmq-7"))
            .details
            .unwrap_err()
            .contains("no pod `rmq-7`")
    );
}

#[test]
fn handles_the_loss_of_the_newest_volume() {
    let mut mnesia = nodes("4.0-clean-ordered-012");
    blank(&mut mnesia, &[2]);
    assert_snapshot!(told(&weighed(mnesia), None), @"
       together          refused: rmq-2 has a blank volume and would start empty, outside the cluster
       newest-first      refused: rmq-2 has a blank volume and would start empty, outside the cluster
    -> forget            keep rmq-1, forget rmq-2, then let it rejoin: loses the classic queues on rmq-2 and their messages, plus anything stored only there
       replace           refused: use --broker to choose whose data to discard
       force-boot        refused: the lost member must be forgotten first; use `forget`
       khepri-standalone refused: the metadata is in Mnesia
       repair            refused: no broker is running without its metadata
       give-up           continue without rmq-2: classic queues on rmq-2 come back empty; anything stored only there is lost
    ");
}

#[test]
fn handles_an_unread_broker_that_may_be_the_newest() {
    let mut unread = nodes("4.0-clean-ordered-012");
    unread[2].reading = None;
    assert_snapshot!(told(&weighed(unread), None), @"
    together          refused: rmq-2 may be newer but hasn't been read
    newest-first      refused: rmq-2 may be newer but hasn't been read
    forget            refused: no volume was lost
    replace           refused: use --broker to choose whose data to discard
    force-boot        refused: rmq-2 may be newer but hasn't been read
    khepri-standalone refused: the metadata is in Mnesia
    repair            refused: no broker is running without its metadata
    give-up           refused: every broker can start
    ");
}

/// The broker is serving clients and knows about these members.
fn serves(node: &mut BrokerEvidence, members: &[&str]) {
    node.runs = true;
    let members: Vec<String> = members.iter().map(|&pod| pod.to_owned()).collect();
    let vm = VmReport { running: Some(true), ..VmReport::default() };
    node.reading = Some(BrokerReading {
        pod: node.pod.clone(),
        store: MetadataStore::Mnesia,
        members,
        vm: Some(vm),
        ..BrokerReading::default()
    });
}

#[test]
fn handles_an_empty_broker_that_started_alone() {
    let mut split = nodes("4.0-clean-ordered-012");
    for n in [0, 2] {
        serves(&mut split[n], &["rmq-0", "rmq-1", "rmq-2"]);
    }
    serves(&mut split[1], &["rmq-1"]);
    let evidence = weighed(split);
    assert!(!evidence.healthy(), "three nodes run, and they are two brokers");
    assert_eq!(evidence.nodes[1].state, "running as a separate broker");
    assert_snapshot!(told(&evidence, None), @"
       together          refused: rmq-1 has a blank volume and would start empty, outside the cluster
       newest-first      refused: not needed, since the stopped brokers will copy their data from rmq-0, rmq-2
    -> forget            keep rmq-0 and rmq-2, forget rmq-1, then let it rejoin: loses the classic queues on rmq-1 and their messages
       replace           refused: use --broker to choose whose data to discard
       force-boot        refused: not needed, since the stopped brokers will copy their data from rmq-0, rmq-2
       khepri-standalone refused: not needed, since the stopped brokers will copy their data from rmq-0, rmq-2
       repair            refused: no broker is running without its metadata
       give-up           continue without rmq-1: classic queues on rmq-1 come back empty; anything stored only there is lost
    ");
    let details = rung(&evidence, Strategy::Forget, None).details.unwrap();
    assert_eq!(
        details.separate_brokers,
        ["rmq-1"],
        "what is on its volume now is none of the cluster"
    );
}

#[test]
fn recommends_nothing_for_mixed_stores() {
    let mut mixed = nodes("4.0-kill9-all");
    mixed[2] = nodes("4.3-kill9-all").remove(2);
    assert_eq!(
        recommended(&evaluate_all(&weighed(mixed), Request::Any)),
        None,
        "a migration was cut short"
    );
}

#[test]
fn waits_with_an_empty_broker_that_khepri_does_not_know() {
    let mut scaled = nodes("4.3-kill9-all");
    let vm = VmReport {
        members: Some((0..3).map(|n| format!("rmq-{n}")).collect()),
        ..VmReport::default()
    };
    scaled[0].reading.as_mut().unwrap().vm = Some(vm);
    let mut new = scaled[2].clone();
    new.pod = "rmq-3".to_owned();
    new.reading = Some(BrokerReading::blank("rmq-3", Timestamp::default()));
    scaled.push(new);
    let together = rung(&weighed(scaled), Strategy::Together, None);
    assert_eq!(together.title(), "start rmq-0 and rmq-1 and rmq-2 together, then the others");
    assert_eq!(together.risk, "loses nothing");
}

/// All brokers stopped after a failed upgrade to 4.3. The volumes of the old brokers have this many
/// tables left.
fn stopped_after_a_refused_step(tables: Option<u64>) -> Evidence {
    let mut mixed = nodes("4.0-kill9-all");
    mixed[2] = nodes("4.3-kill9-all").remove(2);
    for node in &mut mixed[..2] {
        node.reading.as_mut().unwrap().tables = tables;
    }
    weighed(mixed)
}

#[test]
fn repairs_a_failed_upgrade_after_a_full_shutdown() {
    let evidence = stopped_after_a_refused_step(Some(0));
    let told = told(&evidence, None);
    assert!(told.contains("-> repair            boot all brokers on Khepri"), "{told}");
    assert_eq!(
        told.matches("belong to different metadata stores; use `repair`").count(),
        6,
        "{told}"
    );
    let repair = rung(&evidence, Strategy::Repair, None).details.unwrap().repair.unwrap();
    assert!(
        repair.flags.contains(&"khepri_db".to_owned())
            && !repair.flags.iter().any(|flag| flag.contains("4.3"))
    );
    assert_eq!((repair.damaged.len(), repair.refused.len()), (2, 1));
}

#[test]
fn keeps_tables_that_exist_or_were_not_read() {
    let why = |evidence: &Evidence| rung(evidence, Strategy::Repair, None).details.unwrap_err();
    let mut half = stopped_after_a_refused_step(Some(0)).nodes;
    half[1].reading.as_mut().unwrap().tables = Some(8);
    let whys = [
        why(&stopped_after_a_refused_step(Some(8))),
        why(&stopped_after_a_refused_step(None)),
        why(&weighed(half)),
    ];
    assert_snapshot!(whys.join("\n"), @"
    no broker has lost its Mnesia tables
    no broker has lost its Mnesia tables
    rmq-1 has no Khepri files and may still start
    ");
}

/// Two 4.0 brokers are running without their tables. The third one's volume contains these files.
fn refused_step(flags: &str, file: &str) -> Evidence {
    let mut scenario = recorded_scenario("metadata-taken-away-by-a-refused-step");
    let probe = scenario.probes[2]
        .replace("[quorum_queue,", flags)
        .replace("1795358244 schema.DAT\n", file);
    scenario.probes[2] = probe;
    scenario.picture().evidence
}

#[test]
fn recommends_only_the_repair_after_a_failed_upgrade_to_4_3() {
    let evidence = refused_step("[khepri_db,'rabbitmq_4.1.0',", "");
    assert!(!evidence.healthy());
    assert_snapshot!(told(&evidence, None), @"
       together          refused: a normal recovery would make the damage worse; use `repair`
       newest-first      refused: a normal recovery would make the damage worse; use `repair`
       forget            refused: a normal recovery would make the damage worse; use `repair`
       replace           refused: a normal recovery would make the damage worse; use `repair`
       force-boot        refused: a normal recovery would make the damage worse; use `repair`
       khepri-standalone refused: a normal recovery would make the damage worse; use `repair`
    -> repair            boot all brokers on Khepri, which now holds the metadata: loses nothing
       give-up           refused: a normal recovery would make the damage worse; use `repair`
    ");
    let repair = rung(&evidence, Strategy::Repair, None).details.unwrap().repair.unwrap();
    assert_snapshot!(repair.file(), @"
    [khepri_db,
     quorum_queue,
     stream_queue].
    ");
    let nodes: Vec<&str> = repair.nodes().map(|node| node.split('.').next().unwrap()).collect();
    assert_eq!(nodes, ["rabbit@rmq-0", "rabbit@rmq-1", "rabbit@rmq-2"]);
}

#[test]
fn recognizes_brokers_without_a_failed_upgrade() {
    let why = |evidence: &Evidence| rung(evidence, Strategy::Repair, None).details.unwrap_err();
    let mut whys = vec![
        why(&refused_step("[quorum_queue,", "1795358244 schema.DAT\n")),
        why(&refused_step("[quorum_queue,", "")),
        why(&weighed(nodes("4.0-kill9-all"))),
        why(&weighed(nodes("4.3-kill9-all"))),
    ];
    let changed = |change: fn(&mut Vec<BrokerEvidence>)| {
        let mut nodes = refused_step("[khepri_db,", "").nodes;
        change(&mut nodes);
        why(&weighed(nodes))
    };
    whys.push(changed(|nodes| nodes[2].reading = None));
    whys.push(changed(|nodes| nodes[2].runs = true));
    whys.push(changed(|nodes| drop(nodes.pop())));
    whys.push(changed(|nodes| nodes[1].reading.as_mut().unwrap().flags.clear()));
    whys.push(changed(|nodes| nodes[0].reading.as_mut().unwrap().flags.clear()));
    assert_snapshot!(whys.join("\n"), @"
    rmq-2 has no Khepri files and may still start
    rmq-2 has a blank volume, so the metadata isn't there
    no broker is running without its metadata
    no broker is running without its metadata
    rmq-2 could not be read
    rmq-2 is serving clients and still has its metadata
    no broker refused to start on 4.3, so mqctl cannot locate the metadata
    rmq-0, rmq-1 have different feature flags
    could not read the feature flags on rmq-0
    ");
    let mut crashes = refused_step("[quorum_queue,", "1795358244 schema.DAT\n").nodes;
    crashes[2].crashes = true;
    assert!(
        rung(&weighed(crashes), Strategy::Repair, None).details.is_ok(),
        "it has failed already"
    );
}
