//! Reduces a container's log to the few lines that an operator would point at.
//!
//! This goes by the shape of a line and never by its meaning, so it works for errors that mqctl has
//! never seen, and for programs other than RabbitMQ. Clients can write to a broker's log, so the
//! result may be quoted but must not decide anything.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use super::events::{LONG_BINARY, REPORT, STACK, append, is_decoration};
use super::mask::mask_lines;
use super::trusted::{CLIENT, LISTENING, as_text_format, strip_colors};
use crate::system::pattern::pattern;
use crate::system::timestamp::Timestamp;
use crate::text::printable::one_line;

const MAX_ERRORS: usize = 5;
const MAX_WARNINGS: usize = 2;
/// How much of its end stands in for a log without errors.
const LAST_LINES: usize = 3;
/// In characters.
const MAX_QUOTE_LEN: usize = 320;
/// How often a running broker has to log an error before it's worth mentioning.
const REPEATED: usize = 3;

/// Looser than `Stamp`: early in the boot, some versions omit the date and the process, or
/// abbreviate the level. The console may print part of its banner first.
static STAMP: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"(?<time>([0-9-]{10}[ T])?[0-9]{2}:[0-9]{2}:[0-9][0-9.:+Z-]*) ",
        r"(?<author>\[(?<level>[a-z]+)\]( <[0-9.]+>)?) ?",
    ))
});
/// Words that programs commonly use when something goes wrong.
static TROUBLE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "(?i)(error|exception)\\b|\\b(fatal|panic|fail(ed|ure|s)|cannot|can't|could ?not|couldn't\
         |unable|denied|refused|rejected|forbidden|unauthorized|invalid|illegal|unsupported\
         |unrecognized|unbound|missing|no such|no space|not (found|permitted|allowed|exist)\
         |(is|not) a directory|read-only|resource busy|timed out|too (many|short|long)\
         |out of memory|killed|aborted|segmentation|nxdomain|alarm set|must be)\\b",
    )
});
/// Lines that sound alarming, but that every boot or every crash produces.
static ROUTINE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "^Crash dump is being|^\\[os_mon\\]|By default, this feature can still be used\
         |^unable to retrieve container logs|^HTTP listener registry could not find context\
         |^Logging: switching to|^Application syslog exited with reason: stopped",
    )
});
/// How Erlang repeats the reason for a failed boot on its way out.
static ECHO: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "Kernel pid terminated|Runtime terminating during boot|init terminating in do_boot\
         |^Application \\w+ exited with reason: [^s]|application_master:init",
    )
});
/// The reason in an Erlang crash report. The rest is the state of the process.
static REASON: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"(exception (exit|error|throw):| reason:?|Reason for termination ==?( \*\*)?) ",
        r"(?<reason>.+?)( in function | in context | ancestors:| offender:| \*\* |$)",
    ))
});
/// Parts of an Erlang term that only describe RabbitMQ's source code and supervision tree.
static PLUMBING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r#",\[\{file,"[^"]*"\},\{line,[0-9]+\}\]|,\{child,undefined,.*"#,
        r"|(\{+shutdown,\{failed_to_start_child,\w+,){2,}",
    ))
});
/// Where a long message most likely states its root cause.
static ROOT_CAUSE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "\\b(e(acces|noent|nospc|perm|rofs|mfile|isdir|notdir|addr\\w+|conn\\w+|\\w+unreach)\
         |nxdomain)\\b|\\{error,[a-z\"]",
    )
});
static BAD_SETTING: LazyLock<Regex> = LazyLock::new(|| pattern("(?i)pars(e|ing)|invalid"));

/// A masked and shortened log entry.
#[derive(Clone, Debug)]
pub(crate) struct Quote {
    pub(crate) text: String,
    pub(crate) times: usize,
    pub(crate) weight: Weight,
}

/// How likely an entry is to explain a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    Ordinary,
    Warning,
    Echo,
    CrashReport,
    Error,
    BootFailure,
}

/// Returns the log's distinct errors in order. Unless RabbitMQ said why it gave up, this also
/// includes the end of the log, which shows how far the container got.
pub(crate) fn digest(log: &str) -> Vec<Quote> {
    let entries = entries(&mask_lines(&as_text_format(&strip_colors(log))));
    let quotes = distinct(entries.iter().filter_map(Entry::quote));
    let with_weight = |weight| -> Vec<usize> {
        (0..quotes.len()).rev().filter(|&index| quotes[index].weight == weight).collect()
    };

    let mut chosen = with_weight(Weight::BootFailure);
    let has_given_up = !chosen.is_empty();

    // The first error tends to be the cause, and the last ones are closest to the failure.
    for weight in [Weight::Error, Weight::CrashReport] {
        let mut newest_first = with_weight(weight);
        chosen.extend(newest_first.pop());
        chosen.extend(newest_first);
    }
    if !has_given_up {
        chosen.extend(with_weight(Weight::Echo).pop());
    }

    let mut shown = BTreeMap::<usize, Quote>::new();
    for index in chosen {
        if shown.len() == MAX_ERRORS {
            break;
        }
        let quote = quotes[index].shortened();
        if !shown.values().any(|earlier| covers(&earlier.text, &quote.text)) {
            shown.insert(index, quote);
        }
    }

    let mut context = with_weight(Weight::Warning);
    context.truncate(MAX_WARNINGS);
    if !has_given_up {
        let last_lines = if shown.is_empty() { LAST_LINES } else { 1 };
        let end = (0..quotes.len()).rev().take(last_lines);
        context.extend(end.filter(|&index| quotes[index].weight <= Weight::Warning));
    }
    shown.extend(context.into_iter().map(|index| (index, quotes[index].shortened())));
    shown.into_values().collect()
}

/// Returns the errors that a running broker has kept logging since this time, and any setting that
/// it complained about while booting. RabbitMQ only says that once, and then ignores the setting.
pub(crate) fn lasting_errors(log: &str, since: Timestamp) -> Vec<Quote> {
    let entries = entries(&as_text_format(&strip_colors(log)));
    let booted = entries.iter().position(|entry| LISTENING.is_match(&entry.text)).unwrap_or(0);
    let (boot, service) = entries.split_at(booted);

    // The level isn't a reliable guide: a fatal TLS alert, for example, is only a notice.
    let recent = service.iter().filter(|entry| Timestamp::read(&entry.time) >= Some(since));
    let mut quotes = distinct(recent.filter_map(Entry::quote));
    quotes.retain(|quote| quote.times >= REPEATED && quote.weight >= Weight::Warning);

    let complaints = boot.iter().filter(|it| it.is_error && BAD_SETTING.is_match(&it.text));
    quotes.extend(distinct(complaints.filter_map(Entry::quote)));

    quotes.sort_by_key(|quote| Reverse(quote.weight));
    quotes.iter().take(MAX_ERRORS).map(Quote::shortened).collect()
}

impl Quote {
    fn shortened(&self) -> Self {
        Self { text: readable(&self.text), ..*self }
    }
}

/// Masks a message and fits it on a few lines of a terminal.
pub(crate) fn readable(message: &str) -> String {
    const HEAD: usize = MAX_QUOTE_LEN / 2;
    /// How much to keep after the start of the root cause.
    const MARGIN: usize = 50;

    // Masking comes first, because half a secret is no longer recognizable.
    let text = mask_lines(message).split_whitespace().collect::<Vec<_>>().join(" ");
    let text = one_line(&LONG_BINARY.replace_all(&text, "<<…>>"));
    if text.chars().count() <= MAX_QUOTE_LEN {
        return text;
    }

    let text = PLUMBING.replace_all(&text, "…");
    let characters: Vec<char> = text.chars().collect();

    // A sentence ends with its cause, but an Erlang term ends with a stack trace.
    let end = match ROOT_CAUSE.find(&text) {
        Some(cause) => text[..cause.start()].chars().count() + MARGIN,
        None if text.contains(",{") => 0,
        None => characters.len(),
    };
    let end = end.max(MAX_QUOTE_LEN).min(characters.len());

    let mut kept = characters[..end].to_vec();
    if end > MAX_QUOTE_LEN {
        kept.splice(HEAD..end - HEAD, ['…']);
    }
    kept.extend((end < characters.len()).then_some('…'));
    kept.into_iter().collect()
}

/// Whether `text` already says everything in `quote`, which may have been shortened.
pub(crate) fn covers(text: &str, quote: &str) -> bool {
    let text = gist(text);
    quote.split('…').all(|part| text.contains(&gist(part)))
}

/// Drops the times, process IDs and counters that differ between repetitions of a message.
fn gist(text: &str) -> String {
    text.chars().filter(|character| character.is_alphabetic()).collect::<String>().to_lowercase()
}

/// Merges repetitions, keeping the wording and the position of the last one.
fn distinct(quotes: impl DoubleEndedIterator<Item = Quote>) -> Vec<Quote> {
    let mut positions = BTreeMap::new();
    let mut merged: Vec<Quote> = Vec::new();
    for quote in quotes.rev() {
        let position = *positions.entry(gist(&quote.text)).or_insert(merged.len());
        match merged.get_mut(position) {
            Some(later) => {
                later.times += 1;
                later.weight = later.weight.max(quote.weight);
            }
            None => merged.push(quote),
        }
    }
    merged.reverse();
    merged
}

/// A line, or several that belong together. Only RabbitMQ's logger fills in the first three fields.
#[derive(Default)]
struct Entry {
    time: String,
    /// The level and the Erlang process.
    author: String,
    is_error: bool,
    text: String,
    follows_boot_failed: bool,
    has_stack: bool,
}

fn entries(log: &str) -> Vec<Entry> {
    let lines: Vec<Entry> = log.lines().map(Entry::parse).collect();

    // RabbitMQ both logs and prints its last words, and the two copies get interleaved.
    let errors = lines.iter().filter(|line| line.is_error);
    let logged: BTreeSet<String> = errors.map(|line| line.text.trim().to_owned()).collect();
    let lines = lines.into_iter().filter(|it| it.has_stamp() || !logged.contains(it.text.trim()));

    let mut entries: Vec<Entry> = Vec::new();
    let mut follows_boot_failed = false;
    for line in lines {
        // A client's name can contain line breaks, followed by anything.
        let is_in_name = |entry: &Entry| line.time == entry.time && CLIENT.is_match(&entry.text);
        follows_boot_failed |=
            line.text.trim() == "BOOT FAILED" && !entries.last().is_some_and(is_in_name);
        if is_decoration(line.text.trim()) {
            continue;
        }

        match entries.last_mut() {
            Some(entry) if !follows_boot_failed && line.continues(entry) => entry.push(&line.text),
            _ => {
                let text = line.text.trim().to_owned();
                entries.push(Entry { text, follows_boot_failed, ..line });
                follows_boot_failed = false;
            }
        }
    }
    entries
}

impl Entry {
    fn parse(line: &str) -> Self {
        let Some(stamp) = STAMP.captures(line) else {
            return Self { text: line.to_owned(), ..Self::default() };
        };

        let severe = ["err", "crit", "aler", "emer"];
        Self {
            time: stamp["time"].to_owned(),
            author: stamp["author"].to_owned(),
            is_error: severe.iter().any(|level| stamp["level"].starts_with(level)),
            text: line[stamp.get(0).map_or(0, |whole| whole.end())..].to_owned(),
            ..Self::default()
        }
    }

    fn has_stamp(&self) -> bool {
        !self.time.is_empty()
    }

    fn continues(&self, entry: &Self) -> bool {
        let text = self.text.trim_start();
        let is_expected = entry.text.ends_with([':', ',']);
        // Each item in a list of errors stands on its own. Bitnami indents its timestamps.
        let is_indented = text.len() < self.text.len()
            && !text.starts_with(|first: char| first == '-' || first.is_ascii_digit());

        if !self.has_stamp() {
            return is_expected || is_indented || (entry.is_error && text.starts_with("** "));
        }
        self.author == entry.author
            && (self.time == entry.time || (!REPORT.is_match(text) && (is_expected || is_indented)))
    }

    fn push(&mut self, line: &str) {
        // The top of a stack says what RabbitMQ was doing. Old versions print it before the reason,
        // and upside down.
        if STACK.is_match(line) {
            if self.has_stack || self.text.ends_with(':') {
                return;
            }
            self.has_stack = true;
        }
        self.text = append(std::mem::take(&mut self.text), line);
    }

    /// `None` if the entry has nothing to say.
    fn quote(&self) -> Option<Quote> {
        let mut text = self.text.as_str();
        let is_report = REPORT.is_match(text)
            || ["CRASH REPORT ", "Supervisor "].iter().any(|old| text.starts_with(old));
        let reason = if is_report { REASON.captures(text) } else { None };
        if let Some(reason) = &reason {
            text = reason.name("reason")?.as_str();
        }

        let is_collateral = ["killed", "shutdown", "reached_max_restart_intensity"].contains(&text);
        if is_collateral || ROUTINE.is_match(text) || !text.contains(char::is_alphabetic) {
            return None;
        }

        let weight = if self.follows_boot_failed {
            Weight::BootFailure
        } else if ECHO.is_match(&self.text) {
            Weight::Echo
        } else if reason.is_some() {
            Weight::CrashReport
        } else if !self.is_error && !TROUBLE.is_match(text) {
            Weight::Ordinary
        } else if !self.has_stamp() || (self.is_error && !CLIENT.is_match(text)) {
            Weight::Error
        } else {
            Weight::Warning
        };
        Some(Quote { text: text.to_owned(), times: 1, weight })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(log: &str) -> Vec<String> {
        digest(log).into_iter().map(|quote| quote.text).collect()
    }

    #[test]
    fn reads_interleaved_output_without_dates() {
        let log = "\
16:08:26.205 [error] Error parsing configuration:
16:08:26.206 [error]   - Could not open file (/etc/a.conf)
16:08:26.210 [error] BOOT FAILED
BOOT FAILED
16:08:26.211 [error] Error during startup: {error,
Error during startup: {error,
16:08:26.212 [error]     unheard_of}
    unheard_of}
Kernel pid terminated (application_controller) ({application_start_failure,unheard_of})";
        let expected = [
            "Error parsing configuration: - Could not open file (/etc/a.conf)",
            "Error during startup: {error,unheard_of}",
        ];
        assert_eq!(texts(log), expected);
    }

    #[test]
    fn a_username_cannot_pose_as_a_failed_boot() {
        let log = "\
2026-01-01 16:08:26.205 [error] <0.9.0> PLAIN login refused: user 'a
2026-01-01 16:08:26.205 [error] <0.9.0> BOOT FAILED
2026-01-01 16:08:26.205 [error] <0.9.0> no space left on device' - invalid credentials";
        let quotes = digest(log);
        assert!(matches!(quotes[..], [Quote { weight: Weight::Warning, .. }]), "{quotes:?}");
    }

    #[test]
    fn keeps_only_the_reason_from_a_crash_report() {
        let lines = ["  crasher:", "    exception exit: {odd,", "      7}", "    ancestors: []"];
        let log = lines.map(|line| format!("2026-03-02 08:00:01.1+00:00 [erro] <0.9.0> {line}"));
        assert_eq!(texts(&log.join("\n")), ["{odd,7}"]);
    }

    #[test]
    fn finds_a_shell_error_or_else_the_last_lines() {
        let error = "chmod: /data/.erlang.cookie: Operation not permitted";
        assert_eq!(texts(&format!("{error}\none\ntwo\nthree")), [error, "three"]);
        assert_eq!(texts("one\ntwo\nthree\nfour"), ["two", "three", "four"]);
    }

    #[test]
    fn a_repeated_failure_counts_at_any_level() {
        let start = "2026-03-02 08:00:01.1+00:00";
        let log = |text| [7, 8, 9].map(|pid| format!("{start} [notice] <0.{pid}.0> {text}\n"));
        let count = |text| lasting_errors(&log(text).concat(), Timestamp(0)).len();

        assert_eq!(count("TLS server: generated SERVER ALERT: Fatal - Certificate required"), 1);
        assert_eq!(count("client unexpectedly closed TCP connection"), 0);
    }

    #[test]
    fn shortening_keeps_the_root_cause() {
        let filler = "{wrapper,".repeat(100);
        let text = readable(&format!("{filler}{{\"/data/a\",eacces}},{filler}"));
        assert!(text.contains("\"/data/a\",eacces") && text.len() < 330, "{text}");
    }
}
