//! The stop order for each recorded outage, using real brokers' files in the probe's format.

use std::fmt::Write as _;
use std::path::Path;

use insta::assert_snapshot;
use mqctl::diagnosis::outage::evidence::broker_reading::{
    BrokerReading, MetadataStore, RaftPosition, VmReport,
};
use mqctl::diagnosis::outage::evidence::saved_readings::{SaveEffect, SavedReadings};
use mqctl::diagnosis::outage::evidence::shutdown_order::{Confidence, ShutdownOrder};
use mqctl::diagnosis::outage::evidence::{
    BrokerEvidence, Conclusion, Evidence, Quorum, ReadingSource,
};
use mqctl::kube::objects;
use mqctl::kube::target::Target;
use mqctl::system::timestamp::Timestamp;

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/evidence");

/// Returns the brokers of a recorded outage, each read through a helper pod.
pub fn nodes(scenario: &str) -> Vec<BrokerEvidence> {
    let text = std::fs::read_to_string(Path::new(DIR).join(format!("{scenario}.txt"))).unwrap();
    text.split("\n## ").skip(1).map(|text| node(BrokerReading::parse(text).unwrap())).collect()
}

pub fn node(reading: BrokerReading) -> BrokerEvidence {
    BrokerEvidence {
        pod: reading.pod.clone(),
        state: "not created yet".to_owned(),
        runs: false,
        is_separate_broker: false,
        crashes: false,
        boot_errors: Vec::new(),
        absence: None,
        damage: None,
        phase: None,
        started: None,
        reading: Some(reading),
        origin: ReadingSource::Now,
        unread: None,
    }
}

fn order(nodes: Vec<BrokerEvidence>) -> ShutdownOrder {
    match Evidence::assess(Timestamp::default(), nodes).conclusion {
        Conclusion::Mnesia(order) => order,
        other => panic!("{other:?}"),
    }
}

fn quorum(nodes: Vec<BrokerEvidence>) -> Quorum {
    match Evidence::assess(Timestamp::default(), nodes).conclusion {
        Conclusion::Khepri(quorum) => quorum,
        other => panic!("{other:?}"),
    }
}

/// Formats the order as `certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe`.
fn in_words(order: &ShutdownOrder) -> String {
    let short = |pod: &str| pod.trim_start_matches("rmq-").to_owned();
    let pairs: Vec<String> =
        order.before.iter().map(|(a, b)| format!("{}<{}", short(a), short(b))).collect();
    format!(
        "{} {}, then {}; newest {}; {}; together {}",
        order.confidence.word(),
        order.newest.first().unwrap(),
        order.runner_up().unwrap(),
        order.newest.join(" "),
        pairs.join(" "),
        if order.together_is_safe() { "safe" } else { "LOSES" },
    )
}

fn told(scenario: &str) -> String {
    match Evidence::assess(Timestamp::default(), nodes(scenario)).conclusion {
        Conclusion::Mnesia(order) => in_words(&order),
        Conclusion::Khepri(quorum) => {
            format!(
                "Khepri, {} of {}: {}",
                quorum.with_data.len(),
                quorum.members.len(),
                quorum.with_data.join(" ")
            )
        }
        other => format!("{other:?}"),
    }
}

/// Returns the names of all recorded outages.
pub fn scenarios() -> Vec<String> {
    let entries = std::fs::read_dir(DIR).unwrap().map(|entry| entry.unwrap().path());
    let mut names: Vec<String> =
        entries.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

#[test]
fn finds_the_stop_order_of_each_recorded_outage() {
    let mut table = String::new();
    for name in scenarios() {
        writeln!(table, "{name:<34} {}", told(&name)).unwrap();
    }
    assert_snapshot!(table, @"
    3.10-clean-ordered-012             certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    3.10-kill9-all                     tie rmq-0, then rmq-1; newest rmq-0 rmq-1 rmq-2; ; together safe
    3.10-kill9-staggered-012           certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    3.10-loss-all9                     tie rmq-0, then rmq-1; newest rmq-0 rmq-1 rmq-2; ; together safe
    3.10-loss-ord                      certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    3.10-loss-stale9                   tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1 0<2; together LOSES
    3.10-loss-stale9w                  tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1 0<2; together LOSES
    3.10-parallel-term                 tie rmq-0, then rmq-1; newest rmq-0 rmq-1; 2<0 2<1; together safe
    3.10-while-running                 tie rmq-0, then rmq-1; newest rmq-0 rmq-1 rmq-2; ; together safe
    4.0-clean-ordered-012              certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    4.0-khepri-clean-ordered-012       Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.0-khepri-kill9-all               Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.0-khepri-kill9-staggered-012     Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.0-khepri-loss-ord                Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.0-khepri-parallel-term           Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.0-khepri-while-running           Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.0-kill9-all                      tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<2; together LOSES
    4.0-kill9-staggered-012            certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    4.0-kubernetes-drained-then-cut    tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1 0<2; together LOSES
    4.0-loss-ord                       certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    4.0-loss-stale9                    tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1 0<2; together LOSES
    4.0-parallel-term                  certain rmq-1, then rmq-0; newest rmq-1; 0<1 2<0 2<1; together safe
    4.0-while-running                  tie rmq-0, then rmq-1; newest rmq-0 rmq-1 rmq-2; ; together safe
    4.3-clean-ordered-012              Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.3-kill9-all                      Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.3-kill9-staggered-012            Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.3-kubernetes-waiting             Khepri, 3 of 3: rmq-2 rmq-1 rmq-0
    4.3-loss-ord                       Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.3-parallel-term                  Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    4.3-while-running                  Khepri, 3 of 3: rmq-0 rmq-1 rmq-2
    decay-0                            tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1 0<2; together LOSES
    decay-1                            tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1 0<2; together LOSES
    decay-2                            tie rmq-2, then rmq-1; newest rmq-2 rmq-1; 0<1 0<2; together LOSES
    decay-3                            tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<2; together LOSES
    decay-4                            certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    decay-5                            certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    decay-6                            certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe
    ");
}

/// Returns the stop order as text after these changes to the recorded evidence.
fn changed(scenario: &str, change: impl Fn(&mut [BrokerEvidence])) -> String {
    let mut nodes = nodes(scenario);
    change(&mut nodes);
    in_words(&order(nodes))
}

#[test]
fn missing_evidence_never_gives_a_certain_order() {
    let unread = |n: usize| {
        move |nodes: &mut [BrokerEvidence]| {
            nodes[n].reading = None;
            nodes[n].unread = Some("forbidden".to_owned());
        }
    };
    let blank = |n: usize| {
        move |nodes: &mut [BrokerEvidence]| {
            nodes[n].reading =
                Some(BrokerReading::blank(&format!("rmq-{n}"), Timestamp::default()));
        }
    };
    let ordered = "4.0-clean-ordered-012";
    // The others saw it go down, so nothing is missing.
    assert_eq!(
        changed(ordered, unread(0)),
        "certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe"
    );
    assert_eq!(
        changed(ordered, blank(0)),
        "certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe"
    );
    assert_eq!(
        changed(ordered, unread(2)),
        "tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1; together LOSES"
    );
    assert_eq!(
        changed(ordered, blank(2)),
        "likely rmq-1, then rmq-2; newest rmq-1; 0<1; together LOSES"
    );
}

#[test]
fn ignores_a_pod_that_never_joined() {
    let mut nodes = nodes("4.0-clean-ordered-012");
    nodes.push(node(BrokerReading::blank("rmq-3", Timestamp::default())));
    assert_eq!(in_words(&order(nodes)), told("4.0-clean-ordered-012"));
}

#[test]
fn reports_contradicting_brokers() {
    let order = order({
        let mut nodes = nodes("3.10-kill9-all");
        for (n, list) in [(1, ["rmq-1"]), (2, ["rmq-2"])] {
            nodes[n].reading.as_mut().unwrap().running_at_shutdown =
                Some(list.map(str::to_owned).to_vec());
        }
        nodes
    });
    let pair = |a: &str, b: &str| (a.to_owned(), b.to_owned());
    assert_eq!(
        order.contradictions.into_iter().collect::<Vec<_>>(),
        [pair("rmq-1", "rmq-2"), pair("rmq-2", "rmq-1")]
    );
    assert_eq!(
        (order.confidence, order.newest),
        (Confidence::Tie, vec!["rmq-1".to_owned(), "rmq-2".to_owned()])
    );
}

#[test]
fn ignores_member_lists_rewritten_while_waiting() {
    // As if rmq-1 and rmq-2 had waited together. rmq-1 forgets rmq-2, whose data is just as recent.
    let waiting = |nodes: &mut [BrokerEvidence]| {
        let began =
            nodes[2].reading.as_ref().and_then(BrokerReading::member_list_time).unwrap().plus(3600);
        for node in &mut nodes[1..] {
            node.started = Some(began);
            node.reading
                .as_mut()
                .unwrap()
                .written
                .insert("nodes_running_at_shutdown".to_owned(), began.plus(2));
        }
        nodes[1].reading.as_mut().unwrap().running_at_shutdown =
            Some(vec!["rmq-0".to_owned(), "rmq-1".to_owned()]);
    };
    let words = "tie rmq-1, then rmq-2; newest rmq-1 rmq-2; 0<1 0<2; together LOSES";
    assert_eq!(
        changed("decay-0", waiting),
        words,
        "Mnesia's own log of before still says who went first"
    );
}

#[test]
fn trusts_a_single_waiting_broker() {
    let alone = |nodes: &mut [BrokerEvidence]| {
        let reading = nodes[2].reading.as_mut().unwrap();
        reading.peer_events.clear();
        let began = reading.member_list_time().unwrap().plus(3600);
        reading.written.insert("nodes_running_at_shutdown".to_owned(), began.plus(2));
        nodes[2].started = Some(began);
    };
    assert_eq!(
        changed("decay-4", alone),
        "certain rmq-2, then rmq-1; newest rmq-2; 0<1 0<2 1<2; together safe",
        "its list is written anew as it was"
    );
}

#[test]
fn trusts_the_memory_of_mnesia_only_in_a_lone_broker_without_a_log() {
    for (has_log, waiting, is_trusted) in [(false, 1, true), (true, 1, false), (false, 2, false)] {
        let mut nodes = nodes("3.10-parallel-term");
        let reading = nodes[0].reading.as_mut().unwrap();
        reading.vm =
            Some(VmReport { downs: Some(vec!["rmq-1".to_owned()]), ..VmReport::default() });
        if !has_log {
            reading.peer_events.clear();
        }

        let began = reading.written.values().max().unwrap().plus(3600);
        nodes[..waiting].iter_mut().for_each(|node| node.started = Some(began));
        assert_eq!(order(nodes).is_before("rmq-1", "rmq-0"), is_trusted, "{has_log} {waiting}");
    }
}

#[test]
fn the_newest_broker_boots_alone_only_if_its_own_log_has_every_stop() {
    let mut nodes = nodes("4.0-clean-ordered-012");
    assert!(order(nodes.clone()).newest_boots_alone);

    nodes[2].reading.as_mut().unwrap().peer_events.retain(|event| event.peer != "rmq-0");
    let order = order(nodes);
    assert_eq!(order.confidence, Confidence::Certain);
    assert!(!order.together_is_safe());
}

#[test]
fn ignores_shutdowns_before_the_last_start() {
    let booted = |nodes: &mut [BrokerEvidence]| {
        let reading = nodes[0].reading.as_mut().unwrap();
        let later = reading.last_boot().unwrap().plus(7200);
        reading.written.insert("rabbit_serial".to_owned(), later);
    };
    let order = order({
        let mut nodes = nodes("decay-4");
        booted(&mut nodes);
        nodes
    });
    assert!(!order.is_before("rmq-0", "rmq-2") && order.is_before("rmq-1", "rmq-2"), "{order:?}");
    assert_eq!(order.confidence, Confidence::Tie);
}

fn with_raft(node: &mut BrokerEvidence, term: u64, last_index: u64) {
    let raft = Some(RaftPosition { term, last_index, commit_index: last_index });
    let members =
        Some(["rmq-0", "rmq-1", "rmq-2", "rmq-3", "rmq-4", "rmq-5"].map(str::to_owned).to_vec());
    node.reading.as_mut().unwrap().vm =
        Some(VmReport { raft, members, running: Some(false), ..VmReport::default() });
}

#[test]
fn khepri_needs_a_majority_of_volumes() {
    let lose = |pods: &[usize]| {
        let mut nodes = nodes("4.3-kill9-all");
        for &n in pods {
            nodes[n].reading =
                Some(BrokerReading::blank(&format!("rmq-{n}"), Timestamp::default()));
        }
        quorum(nodes)
    };
    assert!(lose(&[]).majority() && lose(&[1]).majority() && !lose(&[0, 1]).majority());
    let only = lose(&[0, 1]);
    assert_eq!(
        (only.confidence(), only.with_data.as_slice()),
        (Confidence::Likely, &["rmq-2".to_owned()][..])
    );
}

#[test]
fn handles_two_lost_khepri_volumes() {
    let mut nodes = nodes("4.3-kubernetes-waiting");
    nodes[0].reading = Some(BrokerReading::blank("rmq-0", Timestamp::default()));
    assert!(quorum(nodes.clone()).majority(), "two of three are enough, whichever they are");
    nodes[2].reading = Some(BrokerReading::blank("rmq-2", Timestamp::default()));
    let left = quorum(nodes);
    assert_eq!(
        (left.majority(), left.with_data, left.members.len()),
        (false, vec!["rmq-1".to_owned()], 3)
    );
}

#[test]
fn ranks_khepri_members_by_term_and_index() {
    let mut five = nodes("4.3-loss-ord");
    for n in 3..6 {
        five.push(BrokerEvidence {
            pod: format!("rmq-{n}"),
            ..node(BrokerReading::blank(&format!("rmq-{n}"), Timestamp::default()))
        });
    }
    assert_eq!(
        quorum(five.clone()).confidence(),
        Confidence::Tie,
        "stopped nodes do not say how far they came"
    );
    // What they reported while waiting.
    for (n, index) in [109, 114, 119].into_iter().enumerate() {
        with_raft(&mut five[n], 1, index);
    }
    with_raft(&mut five[0], 2, 90);
    let ranked = quorum(five);
    assert_eq!(
        ranked.with_data,
        ["rmq-0", "rmq-2", "rmq-1"],
        "a later term goes before a higher index"
    );
    assert_eq!((ranked.majority(), ranked.confidence()), (false, Confidence::Likely));
}

#[test]
fn does_not_compare_different_metadata_stores() {
    let mut mixed = nodes("4.0-kill9-all");
    mixed[2] = nodes("4.3-kill9-all").remove(2);
    assert_eq!(Evidence::assess(Timestamp::default(), mixed).conclusion, Conclusion::Mixed);
    let mut both = nodes("4.0-kill9-all");
    both[0].reading.as_mut().unwrap().store = MetadataStore::Both;
    assert_eq!(Evidence::assess(Timestamp::default(), both).conclusion, Conclusion::Mixed);
    let blank = ["rmq-0", "rmq-1"]
        .map(|pod| node(BrokerReading::blank(pod, Timestamp::default())))
        .to_vec();
    assert_eq!(Evidence::assess(Timestamp::default(), blank).conclusion, Conclusion::Blank);
}

mod kept {
    use super::*;
    use serde_json::json;

    fn readings(scenario: &str) -> Vec<BrokerReading> {
        nodes(scenario).into_iter().filter_map(|node| node.reading).collect()
    }

    /// Writes the evidence to the cluster and reads it back.
    fn through_the_cluster(kept: &SavedReadings) -> SavedReadings {
        let mut object = kept.object("q-mqctl-evidence", &Target::default());
        object["metadata"]["resourceVersion"] = json!("7");
        let read = SavedReadings::read(&objects::read(&object).unwrap());
        assert_eq!(
            read.object("q-mqctl-evidence", &Target::default()),
            object,
            "who writes in between is noticed by the version"
        );
        read
    }

    #[test]
    fn prefers_the_first_evidence_of_an_outage() {
        let (first, keeping) = SavedReadings::default().merge(&readings("decay-0"));
        assert_eq!(keeping, SaveEffect::Adds);
        let first = through_the_cluster(&first);
        // After three rounds of waiting together, nothing shows anymore that rmq-0 stopped before
        // rmq-1.
        let late = readings("decay-3");
        assert_eq!(first.merge(&late), (first.clone(), SaveEffect::Nothing));
        let chosen: Vec<_> = late.iter().map(|r| first.select(&r.pod, Some(r.clone()))).collect();
        assert!(chosen.iter().all(|(_, origin)| *origin == ReadingSource::Rewritten), "{chosen:?}");
        let nodes = chosen.into_iter().map(|(reading, _)| node(reading.unwrap())).collect();
        assert_eq!(in_words(&order(nodes)), told("decay-0"));
        assert_eq!(
            first.select("rmq-1", None).1,
            ReadingSource::Kept,
            "also where it cannot be read any longer"
        );
    }

    /// Every readable broker has started since, so the rest of the saved evidence may be stale too.
    #[test]
    fn recognizes_saved_evidence_of_an_earlier_outage() {
        let (first, _) = SavedReadings::default().merge(&readings("decay-4"));
        let now = readings("decay-4");
        assert!(first.is_same_outage(now[..1].iter()), "one that has not booted since proves it");
        let mut later = now[..1].to_vec();
        let booted = later[0].last_boot().unwrap().plus(600);
        later[0].written.insert("rabbit_serial".to_owned(), booted);
        assert!(!first.is_same_outage(later.iter()));
        assert!(!first.is_same_outage([].iter()), "where nobody can be read nothing is proven");
    }

    #[test]
    fn equal_evidence_is_not_reported_as_rewritten() {
        let (first, _) = SavedReadings::default().merge(&readings("decay-4"));
        let again = readings("decay-4").remove(2);
        assert_eq!(first.select("rmq-2", Some(again)).1, ReadingSource::Kept);
    }

    #[test]
    fn replaces_evidence_of_a_broker_that_started_again() {
        let (first, _) = SavedReadings::default().merge(&readings("decay-4"));
        let mut next = readings("decay-4");
        for reading in &mut next {
            let later = reading.last_boot().unwrap().plus(600);
            reading.written.insert("rabbit_serial".to_owned(), later);
        }
        let (replaced, keeping) = first.merge(&next);
        assert_eq!(keeping, SaveEffect::Replaces);
        assert_eq!(replaced.select("rmq-0", None).0.unwrap(), next[0]);
        assert_eq!(first.select("rmq-0", Some(next[0].clone())).1, ReadingSource::Now);
    }

    #[test]
    fn does_not_save_empty_volumes_and_running_brokers() {
        let running = VmReport { running: Some(true), ..VmReport::default() };
        let running = BrokerReading { vm: Some(running), ..readings("decay-4").remove(0) };
        let blank = BrokerReading::blank("rmq-1", Timestamp::default());
        assert_eq!(
            SavedReadings::default().merge(&[running, blank]),
            (SavedReadings::default(), SaveEffect::Nothing)
        );
        assert_eq!(
            SavedReadings::read(
                &objects::read(&json!({"data": {"evidence.json": "not ours"}})).unwrap()
            ),
            SavedReadings::default()
        );
    }
}
