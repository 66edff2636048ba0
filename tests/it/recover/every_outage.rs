//! Visits every combination of up to five brokers, both stores and each broker's state. The
//! expectations are stated in terms of those states, not of mqctl's evidence.

use mqctl::diagnosis::outage::evidence::absence::Absence;
use mqctl::diagnosis::outage::evidence::broker_reading::{BrokerReading, MetadataStore};
use mqctl::diagnosis::outage::evidence::damage::Damage;
use mqctl::diagnosis::outage::evidence::last_run::PeerEvent;
use mqctl::diagnosis::outage::evidence::{BrokerEvidence, Evidence};
use mqctl::diagnosis::outage::strategy::next_step::NextStep;
use mqctl::diagnosis::outage::strategy::{
    Keep, Request, Strategy, StrategyOption, evaluate, evaluate_all, to_serve_now,
};
use mqctl::rabbitmq::BootPhase;
use mqctl::system::timestamp::Timestamp;

use self::State::{Blank, Damaged, GivenUp, Running, Stopped, Unreachable, Waiting};
use crate::recover::stop_order::node;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Running,
    Waiting,
    Stopped,
    Blank,
    Damaged,
    Unreachable,
    GivenUp,
}

const STATES: [State; 7] = [Running, Waiting, Stopped, Blank, Damaged, Unreachable, GivenUp];
/// The brokers whose data is at hand.
const INTACT: [State; 3] = [Running, Waiting, Stopped];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum History {
    Khepri,
    MnesiaAllAtOnce,
    /// The brokers stopped in the order of their ordinals.
    MnesiaOneByOne,
}

#[test]
fn on_khepri() {
    visit_all(History::Khepri);
}

#[test]
fn on_mnesia_after_a_simultaneous_crash() {
    visit_all(History::MnesiaAllAtOnce);
}

#[test]
fn on_mnesia_after_successive_stops() {
    visit_all(History::MnesiaOneByOne);
}

fn visit_all(history: History) {
    let mut combinations = vec![Vec::new()];
    for _ in 1..=5 {
        let extend = |states: Vec<State>| STATES.map(|next| [&states[..], &[next]].concat());
        combinations = combinations.into_iter().flat_map(extend).collect();

        for states in combinations.iter().filter(|it| it.iter().any(|state| *state != Running)) {
            let outage = Outage::new(history, states);
            outage.check_next_step();
            outage.check_kept_brokers();
        }
    }
}

struct Outage<'a> {
    history: History,
    states: &'a [State],
    evidence: Evidence,
}

impl<'a> Outage<'a> {
    fn new(history: History, states: &'a [State]) -> Self {
        let nodes = (0..states.len()).map(|ordinal| broker(history, states, ordinal)).collect();
        Self { history, states, evidence: Evidence::assess(Timestamp::default(), nodes) }
    }

    fn check_next_step(&self) {
        let states = self.states;
        let options = evaluate_all(&self.evidence, Request::Any);
        let step = NextStep::of(&self.evidence, &options, true, |_| true);

        // Only if no data is at hand does it come down to a backup or a rebuild.
        let (NextStep::Recover(option) | NextStep::Decide(option)) = &step else {
            assert_eq!(step, NextStep::FixCause, "{states:?}");
            return assert_eq!(self.pods(&INTACT), [""; 0], "{states:?}");
        };
        self.check_safety(option);

        // The printed command leads to the same plan.
        let request = option.request();
        let typed = match request {
            Request::Keep(_) => {
                to_serve_now(&self.evidence, &evaluate_all(&self.evidence, request)).cloned()
            }
            _ => Some(evaluate(option.strategy, &self.evidence, request)),
        };
        assert_eq!(typed.as_ref(), Some(option), "{states:?}");

        if self.has_lossless_way() {
            assert!(!option.strategy.destroys(), "{states:?}: {option:?}");
        }
        if matches!(step, NextStep::Recover(_)) {
            let lost = &option.details.as_ref().unwrap().lost;
            let gives_up = self.pods(&[Unreachable]).iter().any(|pod| lost.contains(pod));
            assert!(!gives_up && option.strategy != Strategy::ForceBoot, "{states:?}: {option:?}");
        }
    }

    /// Covers `force-boot --broker`, and the same flag for each strategy.
    fn check_kept_brokers(&self) {
        let states = self.states;
        for pod in self.pods(&STATES) {
            let options = evaluate_all(&self.evidence, Keep(&pod).into());
            for option in &options {
                let Ok(details) = &option.details else { continue };
                assert!(!details.lost.contains(&pod), "{states:?}: {pod}, {option:?}");
                self.check_safety(option);
            }

            let served = to_serve_now(&self.evidence, &options);
            if self.pods(&INTACT).contains(&pod) && states.contains(&Unreachable) {
                let option = served.unwrap_or_else(|| panic!("{states:?}: {pod}"));
                assert_ne!(option.strategy, Strategy::Replace, "{states:?}");
                let gives_up = option.strategy == Strategy::GiveUp;
                assert!(!(gives_up && self.has_lossless_way()), "{states:?}: {pod}");
            }
        }
    }

    fn check_safety(&self, option: &StrategyOption) {
        let (states, details) = (self.states, option.details.as_ref().unwrap());
        let is_lost = |pod: &String| details.lost.contains(pod);
        let cannot_start = self.pods(&[Blank, Damaged, Unreachable, GivenUp]);

        assert!(!self.pods(&INTACT).iter().any(is_lost), "{states:?}: {option:?}");
        assert!(self.pods(&[GivenUp]).iter().all(is_lost), "{states:?}: {option:?}");
        assert!(
            !details.first.iter().any(|pod| cannot_start.contains(pod)),
            "{states:?}: {option:?}"
        );

        // A separate broker loses its volume, and none of these states is one.
        assert!(details.separate_brokers.is_empty(), "{states:?}: {option:?}");

        // The brokers that stay members must be enough to serve clients.
        let members = states.len() - details.lost.len();
        assert!(2 * self.pods(&INTACT).len() > members, "{states:?}: {option:?}");
    }

    /// Whether starting more brokers is enough to get a majority with the newest data.
    fn has_lossless_way(&self) -> bool {
        let states = self.states;
        let has_newest = states.contains(&Running)
            || match self.history {
                History::Khepri => true,
                History::MnesiaAllAtOnce => !states.contains(&Unreachable),
                History::MnesiaOneByOne => states.last().is_some_and(|it| INTACT.contains(it)),
            };

        has_newest
            && 2 * self.pods(&INTACT).len() > states.len()
            && !self.pods(&[Waiting, Stopped]).is_empty()
            && self.pods(&[Blank, GivenUp]).is_empty()
    }

    fn pods(&self, wanted: &[State]) -> Vec<String> {
        (0..self.states.len()).filter(|it| wanted.contains(&self.states[*it])).map(pod).collect()
    }
}

fn pod(ordinal: usize) -> String {
    format!("q-{ordinal}")
}

fn broker(history: History, states: &[State], ordinal: usize) -> BrokerEvidence {
    let state = states[ordinal];
    let blank = BrokerReading::blank(&pod(ordinal), Timestamp::default());
    let mut reading = BrokerReading {
        store: MetadataStore::Khepri,
        written: [("rabbit_serial".to_owned(), Timestamp(1))].into(),
        has_replicas: true,
        ..blank.clone()
    };

    let mut phase = BootPhase::MetadataStore;
    if history != History::Khepri {
        // Only the brokers that were given up still count each other as members.
        let members = (0..states.len()).filter(|it| state == GivenUp || states[*it] != GivenUp);
        reading.members = members.map(pod).collect();
        reading.store = MetadataStore::Mnesia;
        phase = BootPhase::WaitingForTables { retries_left: 9 };
    }
    if history == History::MnesiaOneByOne {
        let stop = |peer| PeerEvent { peer: pod(peer), down: true, at: Timestamp(100) };
        reading.peer_events = (0..ordinal).map(stop).collect();
    }

    let stopped = node(reading);
    match state {
        Running => BrokerEvidence { runs: true, ..stopped },
        Waiting => BrokerEvidence { phase: Some(phase), started: Some(Timestamp(200)), ..stopped },
        Stopped => stopped,
        Blank => node(blank),
        Damaged => {
            let damage = Damage { cause: "a file is damaged".to_owned(), file: None };
            BrokerEvidence { crashes: true, damage: Some(damage), ..stopped }
        }
        Unreachable => {
            BrokerEvidence { absence: Some(Absence::StrandedVolume), reading: None, ..stopped }
        }
        GivenUp => BrokerEvidence { absence: Some(Absence::GivenUp), ..stopped },
    }
}
