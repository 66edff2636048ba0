//! Separates what a broker says in its log from what clients can inject there.
//!
//! RabbitMQ logs user, connection and queue names exactly as clients send them, and it doesn't take
//! an account to get a failed login logged. Such a name can imitate any broker message. If it
//! contains line breaks, each line gets the event's stamp and looks like a separate message. Any
//! code that makes decisions based on a log must therefore read it through [`trusted`].

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value};

use super::stamp;
use crate::system::pattern::pattern;
use crate::system::timestamp::Timestamp;
use crate::text::printable::after_color;

/// The number of lines to read from each pod. This is enough to see which peers went up and down
/// before a long wait.
pub(crate) const LOG_LINES: u32 = 400;

/// Prefixes of events that contain no client-supplied text. Rules never see an event below `error`
/// level unless it's listed here.
static OWN_EVENT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "^(Logging: (switching to configured handler|configured log handlers are now ACTIVE)|\
        Starting RabbitMQ [0-9]|\
        (ra: )?starting Ra system: |\
        RabbitMQ metadata store: (candidate -> leader|detected a new leader)|\
        Memory high watermark set to [0-9]|\
        Peer discovery: |\
        Node \\S+ selected for auto-clustering|\
        Could not auto-cluster with |\
        (Deprecated features|Feature flags): |\
        Waiting for Mnesia tables for [0-9]|\
        Error while waiting for (Mnesia|Khepri) |\
        Khepri cluster could be in minority|\
        (Mnesia: s|S)uccessfully synced tables from a peer|\
        Recovering [0-9]+ queues of type |\
        Message store \"\\w+/\\w+\": rebuilding indices from scratch|\
        Ready to start client connection listeners|\
        Server startup complete|\
        rabbit on node '[\\w@.-]+' (down|up)$|\
        \\*\\* Connection attempt from (disallowed )?node '?[\\w@.-]+'? \
        (rejected\\. [\\w ]+\\. )?\\*\\*|\
        segment_writer: failed to open segment file |\
        SIGTERM received - shutting down|\
        Successfully stopped RabbitMQ|\
        BOOT FAILED|\
        operation basic.consume caused a connection exception not_implemented: \
        a queue does not support global qos$|\
        Application rabbit\\w* exited with reason)",
    )
});

/// After these events no client is connected.
static NO_CLIENTS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "^(Logging: configured log handlers are now ACTIVE|\
        Starting RabbitMQ [0-9]|\
        Successfully stopped RabbitMQ|\
        BOOT FAILED)",
    )
});

/// After these events clients can connect.
pub(super) static LISTENING: LazyLock<Regex> = LazyLock::new(|| {
    pattern("^(Ready to start client connection listeners|Server startup complete)")
});

/// Phrases in events about a client. The management plugin starts serving clients before the boot
/// finishes.
pub(super) static CLIENT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"connection <[0-9]|(?i:accepting|closing) [\w .]*connection|",
        r"login refused|access denied|\b(MQTT|STOMP)\b",
    ))
});

/// How RabbitMQ refers to an object that a client may have declared, in prose and in Erlang terms.
static NAMED_OBJECT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)\b(queue|exchange|stream|user) '|\{resource,"));

/// What the Erlang VM prints, unstamped, when it exits.
pub(crate) static VM_EXIT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "^(\\w+_alloc: Cannot |\
        Crash dump is being written|\
        Kernel pid terminated|\
        Killed$)",
    )
});

/// The first line of an error from a logged-in client.
static ERROR_ON_CHANNEL: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^Error on AMQP connection <.*, state: running\), channel [0-9]+:$"));

/// The first line of an error that closes a connection or channel.
static REFUSAL: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^(Channel error on|Error on AMQP|closing AMQP) connection [^(]*\((\[?(?<address>[0-9a-fA-F.:]+)\]?:[0-9]+ -> )?(.*, user: '(?<user>[^']*)')?.*:$",
    )
});
/// The text that precedes the reason in such an error.
static OPERATION: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"^operation (?<method>[\w.]+) caused a \w+ exception \w+: "?"#));

/// How the protocol plugins and the HTTP API word a refusal, which they only log as a warning.
static TURNED_AWAY: LazyLock<Regex> = LazyLock::new(|| {
    pattern("(?i)refused|denied|rejected|(login|authentication|connection) failed")
});
/// A client's address, as in `10.0.0.9:4000 -> 10.0.0.1:1883`.
static PEER: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\[?(?<address>[0-9a-fA-F]*[.:][0-9a-fA-F.:]+?)\]?:[0-9]+ -> "));

const CONSUMER_REFUSED: &str =
    "operation basic.consume caused a connection exception not_implemented:";
const NO_GLOBAL_PREFETCH: &str = "does not support global qos";

/// Returns a container's log without any text that a client could have supplied. Those events are
/// reduced to their stamp, which still shows that the broker was running at the time.
pub fn trusted(log: &str) -> String {
    let log = as_text_format(&strip_colors(log));
    let lines: Vec<Line<'_>> = log.lines().map(Line::parse).collect();
    let events = Event::all(&lines);

    let mut kept = Vec::new();
    let mut has_clients = begins_with_clients(&events);
    let mut follows_a_client = false;
    for event in &events {
        if event.is_trusted(has_clients, follows_a_client) {
            kept.extend(event.lines.iter().map(|line| Cow::Borrowed(line.whole)));
            let heading = event.heading();
            has_clients =
                LISTENING.is_match(heading) || (has_clients && !NO_CLIENTS.is_match(heading));
            follows_a_client = false;
        } else if event.first().has_stamp() {
            kept.push(event.without_names().map_or(Cow::Borrowed(event.first().stamp), Cow::Owned));
            follows_a_client = has_clients && event.is_about_a_client();
        }
    }
    kept.join("\n")
}

/// Recognizes the broker's own words in a log that arrives one line at a time.
#[derive(Default)]
pub(crate) struct OwnLines {
    /// The stamp of the latest event, and whether that event is free of client text.
    event: (String, bool),
}

impl OwnLines {
    pub(crate) fn includes(&mut self, line: &str) -> bool {
        let text = as_text_format(&strip_colors(line));
        let Some(line) = text.lines().map(Line::parse).find(|it| !it.message.is_empty()) else {
            return false;
        };

        if line.has_stamp() && !self.event.0.ends_with(line.stamp) {
            self.event = (line.stamp.to_owned(), OWN_EVENT.is_match(line.message));
        }
        !line.has_stamp() || self.event.1
    }
}

/// A warning or error from a running broker.
pub(crate) struct LoggedProblem {
    pub(crate) stamp: String,
    /// Whether `text` is the broker's reason for closing a connection or channel.
    pub(crate) is_refusal: bool,
    /// Whether the broker turned a client away, in any protocol.
    pub(crate) is_about_client: bool,
    /// The AMQP method that the broker refused, such as `queue.declare`.
    pub(crate) operation: Option<String>,
    /// That connection's user, for display only.
    pub(crate) user: Option<String>,
    /// That connection's address, which precedes any client-supplied text.
    pub(crate) address: Option<String>,
    /// Starts with the broker's own words. The rest may come from a client.
    pub(crate) text: String,
    /// All of its lines, to be quoted but never trusted.
    pub(crate) message: String,
}

/// Returns the warnings and errors in a container's log.
pub(crate) fn logged_problems(log: &str) -> Vec<LoggedProblem> {
    let log = as_text_format(&strip_colors(log));
    let lines: Vec<Line<'_>> = log.lines().map(Line::parse).collect();
    Event::all(&lines).iter().filter_map(Event::logged_problem).collect()
}

/// Returns the address and time of each connection that the broker accepted. It logs those before
/// the client has sent any text.
pub(crate) fn accepted_connections(log: &str) -> Vec<(String, Option<Timestamp>)> {
    static ACCEPTED: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^(accepting|Accepted) [\w .-]+ connection "));

    let log = as_text_format(&strip_colors(log));
    let lines: Vec<Line<'_>> = log.lines().map(Line::parse).collect();
    let mut events = Event::all(&lines);
    events.retain(|event| event.first().has_stamp() && ACCEPTED.is_match(event.heading()));

    let connection = |event: &Event<'_>| {
        let peer = PEER.captures(event.heading())?;
        Some((peer["address"].to_owned(), stamp::time(event.first().stamp)))
    };
    events.iter().filter_map(connection).collect()
}

/// Returns whether the beginning of the log is missing, and the broker served clients in the part
/// that is left.
fn begins_with_clients(events: &[Event<'_>]) -> bool {
    let is_boot = |event: &Event<'_>| {
        NO_CLIENTS.is_match(event.heading()) || LISTENING.is_match(event.heading())
    };
    events.iter().take_while(|event| !is_boot(event)).any(Event::is_about_a_client)
}

/// A client can send a name with so many line breaks that a log's tail starts in the middle of it.
pub(crate) fn without_first_event(log: &str) -> String {
    let plain = strip_colors(log);
    let lines: Vec<Line<'_>> = plain.lines().map(Line::parse).collect();
    let cut = Event::all(&lines).first().map_or(0, |event| event.lines.len());
    log.split_inclusive('\n').skip(cut).collect()
}

/// Removes events about refused logins. Their username is arbitrary text that anyone can send, even
/// without an account.
pub(crate) fn without_refused_logins(text: &str) -> String {
    let is_refusal = |line: &Line<'_>| {
        ["login refused: ", "access denied: "].iter().any(|words| line.message.contains(words))
    };

    let text = strip_colors(text);
    let lines: Vec<Line<'_>> = text.lines().map(Line::parse).collect();
    let others = Event::all(&lines).into_iter().filter(|event| !event.lines.iter().any(is_refusal));
    others.flat_map(|event| event.lines).map(|line| line.whole).collect::<Vec<_>>().join("\n")
}

struct Line<'a> {
    whole: &'a str,
    /// Everything up to and including the Erlang pid. Empty for output from the Erlang VM or a
    /// shell.
    stamp: &'a str,
    message: &'a str,
}

impl<'a> Line<'a> {
    /// The stamp ends at the first Erlang pid, because client-supplied text can only come after
    /// that. The time format is configurable, and the console may print part of its banner first.
    fn parse(whole: &'a str) -> Self {
        let end_of_stamp = whole.match_indices("] <").find_map(|(at, opening)| {
            let (process, _) = whole[at + opening.len()..].split_once('>')?;
            let is_process =
                process.contains('.') && process.bytes().all(|c| c.is_ascii_digit() || c == b'.');
            is_process.then_some(at + opening.len() + process.len() + 1)
        });
        let (stamp, message) = whole.split_at(end_of_stamp.unwrap_or(0));
        Self { whole, stamp, message: message.trim() }
    }

    fn has_stamp(&self) -> bool {
        !self.stamp.is_empty()
    }

    fn continues(&self, first: &Self) -> bool {
        self.has_stamp() && first.stamp.ends_with(self.stamp)
    }

    fn is_error(&self) -> bool {
        let level = self.stamp.rsplit('[').next().unwrap_or_default().to_ascii_lowercase();
        ["erro", "crit", "aler", "emer"].iter().any(|severe| level.starts_with(severe))
    }
}

/// Lines that the broker logged together, possibly interleaved with Erlang VM output.
struct Event<'a> {
    lines: &'a [Line<'a>],
}

impl<'a> Event<'a> {
    /// Splits a log into events. An unstamped line is its own event, unless it interrupts another
    /// one.
    fn all(mut lines: &'a [Line<'a>]) -> Vec<Self> {
        let mut events = Vec::new();
        while let Some(first) = lines.first() {
            let last = if first.has_stamp() {
                lines
                    .iter()
                    .enumerate()
                    .filter(|(_, line)| line.has_stamp())
                    .take_while(|(_, line)| line.continues(first))
                    .last()
                    .map_or(0, |(index, _)| index)
            } else {
                0
            };

            let (event, rest) = lines.split_at(last + 1);
            events.push(Self { lines: event });
            lines = rest;
        }
        events
    }

    fn first(&self) -> &Line<'a> {
        &self.lines[0]
    }

    /// Returns the first nonblank line. Unlike the others, it always starts with the broker's own
    /// words.
    fn heading(&self) -> &str {
        let logged = self.lines.iter().filter(|line| line.has_stamp() == self.first().has_stamp());
        logged.map(|line| line.message).find(|message| !message.is_empty()).unwrap_or_default()
    }

    fn logged_problem(&self) -> Option<LoggedProblem> {
        let (first, heading) = (self.first(), self.heading());

        // Mnesia bypasses the logger, and a failed TLS handshake is only a notice.
        let is_from_mnesia = !first.has_stamp() && first.message.starts_with("Mnesia(");
        let is_tls_alert = first.has_stamp() && heading.starts_with("TLS server: ");
        if !(first.is_error() || first.stamp.contains("[warn") || is_from_mnesia || is_tls_alert) {
            return None;
        }

        let lines: Vec<&str> = self.lines.iter().map(|line| line.message).collect();
        let is_turned_away =
            self.is_about_a_client() && (first.is_error() || TURNED_AWAY.is_match(heading));
        let mut problem = LoggedProblem {
            stamp: first.stamp.to_owned(),
            is_refusal: is_tls_alert,
            is_about_client: is_tls_alert || is_turned_away,
            operation: None,
            user: None,
            address: PEER.captures(heading).map(|peer| peer["address"].to_owned()),
            text: if is_tls_alert { lines.join(" ") } else { heading.to_owned() },
            message: lines.join(" "),
        };

        // More than two lines means that a name contains line breaks, and the second line may be
        // part of that name.
        if let [_, reason] = self.lines
            && first.is_error()
            && let Some(heading) = REFUSAL.captures(first.message)
        {
            problem.is_refusal = true;
            problem.operation =
                OPERATION.captures(reason.message).map(|it| it["method"].to_owned());
            problem.user = heading.name("user").map(|user| user.as_str().to_owned());
            problem.address = heading.name("address").map(|address| address.as_str().to_owned());
            problem.text = OPERATION.replace(reason.message, "").into_owned();
        }
        Some(problem)
    }

    fn is_about_a_client(&self) -> bool {
        self.first().has_stamp()
            && !OWN_EVENT.is_match(self.heading())
            && CLIENT.is_match(self.heading())
    }

    /// For the one client error that `doctor` reports, returns the message without the queue name.
    fn without_names(&self) -> Option<String> {
        let [_, reason, ..] = self.lines else { return None };
        let is_refused = ERROR_ON_CHANNEL.is_match(self.heading())
            && reason.message.starts_with(CONSUMER_REFUSED)
            && reason.message.trim_end_matches('"').ends_with(NO_GLOBAL_PREFETCH);
        is_refused.then(|| {
            format!("{} {CONSUMER_REFUSED} a queue {NO_GLOBAL_PREFETCH}", self.first().stamp)
        })
    }

    /// An unrecognized error may be the only explanation for a failed boot. It's trusted if it
    /// mentions no client-chosen name and no client could connect at the time.
    fn is_trusted(&self, has_clients: bool, follows_a_client: bool) -> bool {
        if !self.first().has_stamp() {
            // Older log formats stamp only the first line of an event.
            return !follows_a_client || VM_EXIT.is_match(self.heading());
        }

        if OWN_EVENT.is_match(self.heading()) {
            return true;
        }

        self.first().is_error()
            && !has_clients
            && !self.is_about_a_client()
            && !self.lines.iter().any(|line| NAMED_OBJECT.is_match(line.message))
    }
}

/// Converts lines from `log.console.formatter = json` to the default format.
pub(super) fn as_text_format(log: &str) -> String {
    let lines: Vec<String> =
        log.lines().map(|line| json_as_text(line).unwrap_or_else(|| line.to_owned())).collect();
    lines.join("\n")
}

/// `None` if the line isn't JSON.
fn json_as_text(line: &str) -> Option<String> {
    let (before, json) = line.split_at(line.find("{\"")?);
    // In the default format, JSON after the stamp may come from a client.
    if Line::parse(before).has_stamp() {
        return None;
    }

    let object: Map<String, Value> = serde_json::from_str(json).ok()?;
    let field = |name: &str| object.get(name).and_then(Value::as_str).unwrap_or_default();
    let process = match field("pid") {
        "" => "<0.0.0>",
        process => process,
    };
    let stamp = format!("{} [{}] {process}", field("time"), field("level"));

    let lines: Vec<String> =
        field("msg").split('\n').map(|text| format!("{stamp} {text}")).collect();
    Some(lines.join("\n"))
}

pub(crate) fn strip_colors(log: &str) -> Cow<'_, str> {
    if memchr::memchr(0x1b, log.as_bytes()).is_none() {
        return Cow::Borrowed(log);
    }

    let mut parts = log.split('\x1b');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match after_color(part) {
            Some(rest) => plain.push_str(rest),
            None => plain.extend(["\x1b", part]),
        }
    }
    Cow::Owned(plain)
}
