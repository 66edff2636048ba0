//! RabbitMQ logs to a file by default. The official image turns on console logging in its
//! configuration, so a chart that replaces the configuration turns it off again.

use std::collections::HashSet;
use std::sync::LazyLock;

use regex::Regex;

use crate::kube::kubectl;
use crate::kube::target::Target;
use crate::live::state::BrokerPod;
use crate::rabbitmq::log::Logs;
use crate::rabbitmq::log::stamp::{self, Stamp};
use crate::rabbitmq::log::trusted::{self, VM_EXIT, strip_colors};
use crate::system::pattern::pattern;
use crate::system::process::{CommandSpec, Retry, StdinPart};
use crate::system::timestamp::Timestamp;

/// The last line before RabbitMQ applies its log settings.
const SWITCHING: &str = "Logging: switching to configured handler";
/// A console that has one of these also has the rest of the log.
const AFTER_SWITCHING: [&str; 2] = ["log handlers are now ACTIVE", "Server startup complete"];

/// The banner's first log destination. Files are listed before the console.
static DESTINATION: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?m)^ *Logs: ((?<path>/[\w@./-]+\.log)$|(?<other>/))?"));

pub(super) struct LogFile {
    /// Khepri waits for its peers before the banner that names the file.
    path: Option<String>,
}

impl LogFile {
    /// Returns `None` if the console has the whole log.
    pub(super) fn behind(console: &str) -> Option<Self> {
        let is_complete = |log: &str| AFTER_SWITCHING.iter().any(|words| log.contains(words));
        if !console.contains("Logs: /") {
            let is_silent = console.contains(SWITCHING) && !console.contains("Logs: ");
            return (is_silent && !is_complete(console)).then_some(Self { path: None });
        }

        // A console that only gets the errors has client-supplied text too.
        let own = trusted::trusted(console);
        let banner = DESTINATION.captures(&own).filter(|_| !is_complete(&own))?;
        let path = banner.name("path").map(|path| path.as_str().to_owned());
        (path.is_some() || banner.name("other").is_some()).then_some(Self { path })
    }

    /// Prints the last lines, or all of them.
    pub(super) fn print(&self, target: &Target, pod: &str, lines: Option<u32>) -> CommandSpec {
        let lines = lines.map_or_else(|| "+1".to_owned(), |lines| lines.to_string());
        let named = shell_words::quote(self.path.as_deref().unwrap_or_default());
        let script = format!("named={named} lines={lines}\n{}", include_str!("file.sh"));
        kubectl::exec_script(target, pod, &target.container, vec![StdinPart::Text(script)])
            .with_retry(Retry::Freely)
    }
}

/// Whether this line of the console may mean that the log continues in a file.
pub(crate) fn is_announced_by(line: &str) -> bool {
    line.contains(SWITCHING) || line.contains("Logs: /")
}

/// A file on a volume outlasts its container, so it may have lines from any number of them.
pub(super) fn by_container(file: &str, pod: &BrokerPod) -> Logs {
    let current_start = pod.started.as_deref().and_then(Timestamp::read);
    let previous_start =
        pod.last_exit.as_ref().and_then(|exit| Timestamp::read(exit.started_at.as_deref()?));

    // The time never goes back, so that no event is torn apart.
    let mut logs = Logs::default();
    let mut time = None;
    for line in file.lines() {
        time = time.max(stamp::time(line));
        if time.is_none() || time >= current_start {
            logs.current.extend([line, "\n"]);
        } else if previous_start.is_some() && time >= previous_start {
            logs.previous.extend([line, "\n"]);
        }
    }
    logs
}

/// Inserts a container's part of the file into its console output, ahead of its last words.
pub(super) fn merge(console: &mut String, file: &str) {
    if file.is_empty() {
        return;
    }

    let plain = strip_colors(console);
    let in_file: HashSet<&str> = file.lines().filter_map(stamp_of).collect();
    let mut lines: Vec<&str> = plain
        .lines()
        .filter(|line| stamp_of(line).is_none_or(|it| !in_file.contains(it)))
        .collect();

    let exit = lines.iter().position(|line| *line == "BOOT FAILED" || VM_EXIT.is_match(line));
    let exit = exit.unwrap_or(lines.len());
    lines.splice(exit..exit, file.lines());
    *console = lines.join("\n") + "\n";
}

fn stamp_of(line: &str) -> Option<&str> {
    line.get(..Stamp::find(line.as_bytes())?.process.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logged(level: &str, text: &str) -> String {
        format!("2026-03-02 08:00:01.{}+00:00 [{level}] <0.1.0> {text}\n", text.len())
    }

    #[test]
    fn knows_when_the_console_is_not_the_whole_log() {
        let (switching, active) = (
            logged("notice", SWITCHING),
            logged("notice", "Logging: configured log handlers are now ACTIVE"),
        );
        let refused = logged("error", "PLAIN login refused: user '");

        for (console, expected) in [
            (switching.clone(), Some(None)),
            (
                format!("{switching}  Logs: /logs/a@b.log\n        <stdout>"),
                Some(Some("/logs/a@b.log")),
            ),
            (format!("{switching}  Logs: /data/.erlang.cookie\n"), Some(None)),
            (format!("{switching}  Logs: <stdout>\n"), None),
            (format!("{switching}{active}"), None),
            (format!("{switching}{active}  Logs: /logs/a@b_upgrade.log\n"), None),
            (format!("{refused}  Logs: /logs/audit.log\n"), None),
        ] {
            let file = LogFile::behind(&console);
            assert_eq!(file.as_ref().map(|it| it.path.as_deref()), expected, "{console}");
        }
    }

    #[test]
    fn keeps_each_event_once_and_the_exit_last() {
        let (step, error) = (logged("info", "a step"), logged("error", "an error"));
        let mut console = format!("the banner\n{error}BOOT FAILED\nthe reason");
        merge(&mut console, &format!("{step}{error}"));
        assert_eq!(console, format!("the banner\n{step}{error}BOOT FAILED\nthe reason\n"));
    }
}
