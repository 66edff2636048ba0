//! Extracts the commands from the docs, and compares the documented output with what a user sees in
//! a terminal. Used by both the fast tests and the end-to-end tests.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rexpect::process::WaitStatus;

use crate::program;

/// The context and home directory shown in the docs. The namespace and release are the defaults.
pub(crate) const CONTEXT: &str = "dev";
pub(crate) const HOME: &str = "/home/you";

/// Stands in for omitted lines.
const LEFT_OUT: &str = "...";

/// The terminal's rows and columns. It's tall enough that nothing scrolls off, and has the default
/// width for progress bars.
const SCREEN: (u16, u16) = (2000, 80);

/// A command and its documented output.
pub(crate) struct Stop {
    pub(crate) command: String,
    pub(crate) shown: Vec<String>,
}

/// The stops of the tour.
pub(crate) fn stops() -> Vec<Stop> {
    let stops = Page::read("docs/tour.md").stops();
    assert!(stops.len() > 10, "the tour has only {} stops", stops.len());
    stops
}

/// A documentation page that contains commands.
pub(crate) struct Page(pub(crate) String);

impl Page {
    /// `file` is relative to the repository root.
    pub(crate) fn read(file: &str) -> Self {
        let path = Path::new(program::REPOSITORY).join(file);
        Self(std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display())))
    }

    /// Returns both pages of the guide that replaces a Makefile and its runbook.
    pub(crate) fn makefile_guide() -> Self {
        Self(Self::read("docs/from-a-makefile.md").0 + &Self::read("docs/from-a-runbook.md").0)
    }

    /// The contents of each fenced block in this language.
    pub(crate) fn blocks<'a>(&'a self, language: &'a str) -> impl Iterator<Item = &'a str> {
        let inside =
            self.0.split("\n```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
        inside.filter(move |(word, _)| *word == language).map(|(_, text)| text)
    }

    /// Every line that starts with `$`, in order, along with the output below it.
    pub(crate) fn stops(&self) -> Vec<Stop> {
        let mut stops: Vec<Stop> = Vec::new();
        for line in self.blocks("console").flat_map(str::lines) {
            match (line.strip_prefix("$ "), stops.last_mut()) {
                (Some(command), _) => {
                    stops.push(Stop { command: command.to_owned(), shown: Vec::new() });
                }
                (None, Some(stop)) => stop.shown.push(line.to_owned()),
                (None, None) => panic!("output without a command: {line}"),
            }
        }
        stops
    }
}

impl Stop {
    /// Whether the page shows the command being refused.
    pub(crate) fn is_refused(&self) -> bool {
        self.shown.iter().any(|line| line.starts_with("error: "))
    }

    /// Runs the command to completion in a terminal. Returns the final screen contents and the exit
    /// code.
    pub(crate) fn at_terminal(&self, shell: Command, max_wait: Duration) -> (String, i32) {
        let limit = u64::try_from(max_wait.as_millis()).ok();
        let mut session = rexpect::session::spawn_command(shell, limit).unwrap();
        let read = session.exp_eof().unwrap_or_else(|error| panic!("`{}`: {error}", self.command));
        let mut terminal = vt100::Parser::new(SCREEN.0, SCREEN.1, 0);
        // rexpect reads each byte as a character.
        let bytes: Vec<u8> = read.chars().filter_map(|c| u8::try_from(c).ok()).collect();
        terminal.process(&bytes);
        match session.process().wait().unwrap() {
            WaitStatus::Exited(_, code) => (terminal.screen().contents(), code),
            other => panic!("`{}` ended with {other:?}", self.command),
        }
    }

    /// Checks that the documented lines appear consecutively and in order. Other lines are only
    /// allowed where the page has `...`.
    #[track_caller]
    pub(crate) fn assert_shown(&self, seen: &str) {
        let steady = |lines: &mut dyn Iterator<Item = &str>| -> Vec<String> {
            lines.map(steady).filter(|line| !line.is_empty()).collect()
        };
        let seen = steady(&mut seen.lines());
        let shown = steady(&mut self.shown.iter().map(String::as_str));
        let mut rest = &seen[..];
        for (n, part) in shown.split(|line| line == LEFT_OUT).enumerate() {
            let at = (0..=rest.len()).find(|&at| rest[at..].starts_with(part));
            let at = at.filter(|&at| n > 0 || at == 0);
            let at = at.unwrap_or_else(|| {
                panic!("`{}` does not say {part:#?} in {seen:#?}", self.command)
            });
            rest = &rest[at + part.len()..];
        }
        let whole = rest.is_empty() || shown.last().is_some_and(|line| line == LEFT_OUT);
        assert!(whole, "`{}` says more than is shown: {rest:#?}", self.command);
    }
}

/// Collapses column padding, and substitutes placeholders for anything that varies between runs.
fn steady(line: &str) -> String {
    let mut words: Vec<&str> = Vec::new();
    for word in line.split_whitespace() {
        let word = if words.last() == Some(&"(revision") { "NUMBER" } else { steady_word(word) };
        let is_time = word == "TIME"
            || word == "s" && words.last().is_some_and(|last| last.parse::<f64>().is_ok());
        if is_time && words.last().is_some_and(|last| *last == "TIME" || word == "s") {
            words.pop();
        }
        words.push(if is_time { "TIME" } else { word });
    }
    // A step shows its duration only if it took at least a second.
    if matches!(words[..], ["✓", .., "TIME"]) {
        words.pop();
    }
    words.join(" ")
}

fn steady_word(word: &str) -> &str {
    let hexadecimal = |text: &str| text.chars().all(|c| c.is_ascii_hexdigit());
    let number = |unit: &[&str]| {
        unit.iter().any(|u| word.strip_suffix(u).is_some_and(|n| n.parse::<f64>().is_ok()))
    };
    let time = word.starts_with(|c: char| c.is_ascii_digit())
        && word.ends_with(['s', 'm', 'h', 'd'])
        && word.chars().all(|c| c.is_ascii_digit() || ".smhd".contains(c));
    let fingerprint =
        |(head, tail): (&str, &str)| head.len() == 4 && hexadecimal(head) && hexadecimal(tail);
    if word.split_once('…').is_some_and(fingerprint) || word.starts_with("sha256:") {
        "FINGERPRINT"
    } else if time {
        "TIME"
    } else if number(&["Mi"]) || word.contains('.') && number(&["Gi"]) {
        "SIZE"
    } else if word.starts_with("amqp://user@")
        && word.contains(|c: char| c.is_ascii_digit())
        && !word.contains(".svc")
    {
        "ADDRESS"
    } else if word.starts_with(HOME) && word.contains("Z.json") {
        "BACKUP"
    } else {
        word
    }
}
