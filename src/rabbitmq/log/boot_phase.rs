//! Determines a broker's boot progress from its log.

/// Log fragments and the phases that they indicate.
const MARKS: [(&str, BootPhase); 12] = [
    ("start-gate: waiting for a peer", BootPhase::AtGate),
    ("start-gate: starting, because", BootPhase::Starting),
    ("configured log handlers are now ACTIVE", BootPhase::Starting),
    ("starting Ra system: coordination", BootPhase::MetadataStore),
    ("RabbitMQ metadata store: candidate -> leader", BootPhase::Starting),
    ("RabbitMQ metadata store: detected a new leader", BootPhase::Starting),
    ("Peer discovery: configured backend", BootPhase::Discovery),
    ("uccessfully synced tables from a peer", BootPhase::Starting),
    ("Recovering ", BootPhase::RecoveringQueues),
    ("rebuilding indices from scratch", BootPhase::RecoveringQueues),
    ("Server startup complete", BootPhase::StartupComplete),
    ("BOOT FAILED", BootPhase::BootFailed),
];

/// How far along a broker's boot is, according to its log.
#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
pub enum BootPhase {
    /// The built-in chart won't start RabbitMQ until a peer is serving clients, because Mnesia might
    /// load stale metadata.
    #[strum(to_string = "waiting at the start gate for a peer")]
    AtGate,
    #[strum(to_string = "starting")]
    Starting,
    /// Khepri logs nothing while it waits; the last line is the start of its Ra system.
    #[strum(to_string = "starting the metadata store")]
    MetadataStore,
    #[strum(to_string = "peer discovery")]
    Discovery,
    /// The broker is joining a cluster through the peer in this pod.
    #[strum(to_string = "joining {0}'s cluster")]
    Joining(String),
    /// Mnesia is waiting for its tables, that is, for the brokers that stopped later.
    #[strum(to_string = "waiting for tables from peers (retries left: {retries_left})")]
    WaitingForTables { retries_left: u32 },
    #[strum(to_string = "recovering queues")]
    RecoveringQueues,
    #[strum(to_string = "startup complete")]
    StartupComplete,
    #[strum(to_string = "boot failed")]
    BootFailed,
}

impl BootPhase {
    /// Whether a Mnesia broker needs a peer before it can go on.
    pub fn waits_for_tables(&self) -> bool {
        matches!(self, Self::AtGate | Self::WaitingForTables { .. })
    }

    pub fn progress_tenths(&self) -> u64 {
        match self {
            Self::AtGate => 3,
            Self::Starting | Self::BootFailed => 4,
            Self::MetadataStore => 5,
            Self::Discovery => 6,
            Self::WaitingForTables { .. } | Self::Joining(_) => 7,
            Self::RecoveringQueues => 8,
            Self::StartupComplete => 9,
        }
    }
}

/// Returns the phase indicated by the last matching line. `log` must come from `trusted::trusted`.
/// A match can be anywhere in a line, because the console interleaves the banner with the log.
///
/// The broker that all the others join logs that it selected itself. That doesn't count as joining.
pub fn phase(log: &str, pod: &str) -> BootPhase {
    log.lines().rev().find_map(|line| phase_at(line, pod)).unwrap_or(BootPhase::Starting)
}

/// Returns the phase that a log line indicates, if any.
pub fn phase_at(line: &str, pod: &str) -> Option<BootPhase> {
    match phase_of_line(line)? {
        BootPhase::Joining(peer) if peer == pod => Some(BootPhase::Discovery),
        phase => Some(phase),
    }
}

fn phase_of_line(line: &str) -> Option<BootPhase> {
    if let Some((_, rest)) = line.split_once("Waiting for Mnesia tables for ") {
        return Some(BootPhase::WaitingForTables { retries_left: retries_left(rest).unwrap_or(0) });
    }
    if line.contains("selected for auto-clustering") {
        return Some(BootPhase::Joining(quoted_pod(line).unwrap_or("a peer").to_owned()));
    }
    MARKS.iter().find(|(mark, _)| line.contains(mark)).map(|(_, phase)| phase.clone())
}

/// Parses the retry count from a string such as `30000 ms, 7 retries left`.
fn retries_left(text: &str) -> Option<u32> {
    let (_, rest) = text.split_once("ms, ")?;
    rest.split(' ').next()?.parse().ok()
}

/// Returns the pod of the quoted broker in a line, such as `q-0` for `'rabbit@q-0.q-headless…'`.
fn quoted_pod(line: &str) -> Option<&str> {
    let broker = line.split('\'').nth(1)?;
    broker.split('@').nth(1)?.split('.').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_matching_line_decides() {
        let cases = [
            ("", "starting"),
            ("… starting Ra system: coordination in directory: /x", "starting the metadata store"),
            (
                "x\nPeer discovery: configured backend: rabbit_peer_discovery_classic_config\ny",
                "peer discovery",
            ),
            (
                "Node 'rabbit@q-0.q-headless.n.svc.cluster.local' selected for auto-clustering",
                "joining q-0's cluster",
            ),
            (
                "Waiting for Mnesia tables for 30000 ms, 7 retries left",
                "waiting for tables from peers (retries left: 7)",
            ),
            (
                "Waiting for Mnesia tables for 30000 ms, 9 retries left\n\
                 Successfully synced tables from a peer",
                "starting",
            ),
            ("Recovering 3 queues of type rabbit_classic_queue took 12ms", "recovering queues"),
            ("Server startup complete; 5 plugins started.", "startup complete"),
            ("BOOT FAILED", "boot failed"),
        ];
        for (log, words) in cases {
            assert_eq!(phase(log, "q-1").to_string(), words, "{log}");
        }
        assert_eq!(
            phase("Node 'rabbit@q-0.q' selected for auto-clustering", "q-0"),
            BootPhase::Discovery
        );
    }
}
