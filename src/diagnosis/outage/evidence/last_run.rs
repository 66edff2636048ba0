//! What a broker's log says about its last run before the outage: which peers it saw stop, and when
//! the run ended.

use std::sync::LazyLock;

use regex::Regex;
use schemars::JsonSchema;

use serde::{Deserialize, Serialize};

use crate::rabbitmq::log::events::START;
use crate::rabbitmq::log::stamp::time;
use crate::rabbitmq::log::trusted::strip_colors;
use crate::rabbitmq::pod_of;
use crate::system::pattern::pattern;
use crate::system::timestamp::Timestamp;

static PEER: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"^[^<]*<[0-9.]+> rabbit on node '(?<node>[^']+)' (?<what>down|up)\s*$")
});

/// The end of a run in which the broker served clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LastRun {
    pub ended: Timestamp,
    /// The broker received SIGTERM rather than being killed outright.
    pub asked_to_stop: bool,
    pub peer_events: Vec<PeerEvent>,
}

/// A broker saw a peer go down or come up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerEvent {
    pub peer: String,
    pub down: bool,
    pub at: Timestamp,
}

impl LastRun {
    /// Reads the last run from a log filtered by `rabbitmq::log::trusted`. Returns `None` if the
    /// broker never served clients in that run.
    pub fn from_log(log: &str) -> Option<Self> {
        let log = strip_colors(log);
        let lines: Vec<&str> = log.lines().collect();
        let start = lines.iter().rposition(|line| START.is_match(line));
        let run = &lines[start.unwrap_or(0)..];
        let has_logged = |words: &str| run.iter().any(|line| line.contains(words));

        // If the start predates the lines we read, the broker has logged so much since that it must
        // have been serving clients.
        let has_served = start.is_none() || has_logged("Server startup complete");
        if !has_served || has_logged("BOOT FAILED") {
            return None;
        }

        Some(Self {
            ended: run.iter().rev().find_map(|line| time(line))?,
            asked_to_stop: has_logged("SIGTERM received - shutting down"),
            peer_events: run.iter().filter_map(|line| peer_event(line)).collect(),
        })
    }
}

fn peer_event(line: &str) -> Option<PeerEvent> {
    let captures = PEER.captures(line)?;
    Some(PeerEvent {
        peer: pod_of(&captures["node"]),
        down: &captures["what"] == "down",
        at: time(line)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const STOPPED: &str = "\
        2026-11-22 08:54:50.100000+00:00 [info] <0.578.0> Starting RabbitMQ 4.0.5 on Erlang 27.3.4\n\
        \x1b[0;32m2026-11-22 08:54:52.203784+00:00 [info] <0.465.0> rabbit on node 'rabbit@rmq-1' up\x1b[0m\n\
        2026-11-22 08:54:53.000000+00:00 [info] <0.578.0> Server startup complete; 3 plugins started.\n\
        2026-11-22 08:55:23.015002+00:00 [info] <0.1062.0> rabbit on node 'rabbit@rmq-1' down\n\
        2026-11-22 08:55:28.069380+00:00 [notice] <0.64.0> SIGTERM received - shutting down\n\
        2026-11-22 08:55:28.083185+00:00 [info] <0.1106.0> Message store for directory '/x' is stopped\n";

    #[test]
    fn reads_which_peers_stopped_from_the_log() {
        let run = LastRun::from_log(STOPPED).unwrap();
        assert_eq!((run.ended, run.asked_to_stop), (Timestamp(1_795_337_728), true));

        let peer_events: Vec<(&str, bool, i64)> = run
            .peer_events
            .iter()
            .map(|event| (event.peer.as_str(), event.down, event.at.0))
            .collect();
        assert_eq!(peer_events, [("rmq-1", false, 1_795_337_692), ("rmq-1", true, 1_795_337_723)]);

        let tail: Vec<&str> = STOPPED.lines().skip(3).collect();
        assert_eq!(
            LastRun::from_log(&tail.join("\n")).unwrap().peer_events.len(),
            1,
            "its start is further back"
        );
    }

    #[test]
    fn reads_the_times_that_3_8_logs() {
        assert_eq!(LastRun::from_log(&STOPPED.replace("+00:00", "")), LastRun::from_log(STOPPED));
    }

    #[test]
    fn ignores_the_log_of_a_broker_that_only_waited() {
        let waiting = "\
            2026-11-22 09:11:46.942903+00:00 [info] <0.1.0> Starting RabbitMQ 4.0.5 on Erlang 27.3.4\n\
            2026-11-22 09:11:47.000000+00:00 [info] <0.223.0> Waiting for Mnesia tables for 30000 ms, 9 retries left\n";
        assert_eq!(LastRun::from_log(waiting), None);
        assert_eq!(
            LastRun::from_log(&format!("{STOPPED}{waiting}")),
            None,
            "only the last start counts"
        );
        assert_eq!(
            LastRun::from_log("2026-11-22 09:16:46.942903+00:00 [error] <0.1.0> BOOT FAILED\n"),
            None
        );
        assert_eq!(LastRun::from_log(""), None);
    }
}
