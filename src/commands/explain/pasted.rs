//! Explains a pasted log or error message.

use std::fs::File;
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileTypeExt as _;
use std::sync::LazyLock;

use anyhow::Result;
use regex::Regex;
use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::diagnosis::catalog::search;
use crate::diagnosis::catalog::{Match, Origin, Subject};
use crate::diagnosis::finding::{Fix, Risk, list_possible_causes};
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::rabbitmq::log::events;
use crate::system::character_codes;
use crate::system::input_file::{self, Kind};
use crate::system::pattern::pattern;
use crate::system::secret::detector::contains_secret;
use crate::text::{Style, mqctl};
use crate::ui::page::Page;

/// The maximum number of decoded lines.
const MAX_DECODED: usize = 20;
/// The maximum number of characters in a quoted line.
const MAX_LINE_LEN: usize = 1000;

/// Passwords in client error messages. `contains_secret` is designed for settings and misses these.
static CLIENT_PASSWORD: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        // A URL whose password looks like a variable or a port, or that was cut off before its `@`.
        r"://[^\s/]*:\S*[@…]|",
        // An address without a scheme.
        r":[^\s:]+@[\w.-]+:[0-9]+|",
        // Python quotes the start of a password when it mistakes it for the port.
        "Port could not be cast to integer",
    ))
});

/// Reads standard input if the query is `-`, or if there is no query and input is redirected from a
/// pipe or file.
pub(super) fn read_stdin(query: &str) -> Result<Option<String>> {
    let is_requested = query == "-";
    let is_offered = query.is_empty() && is_stdin_redirected();
    if !is_requested && !is_offered {
        return Ok(None);
    }

    let bytes = input_file::read_stream(std::io::stdin(), Kind::Log).map_err(|error| {
        Failure::new(ErrorKind::Usage, format!("cannot read standard input: {error}"))
            .hint("pass the end of the log, for example with `tail -c 100000000`")
    })?;
    if bytes.is_empty() && !is_requested {
        return Ok(None);
    }

    // Clients can write any bytes into a log.
    let (text, _is_malformed) = input_file::decode(&bytes);
    Ok(Some(text.into_owned()))
}

fn is_stdin_redirected() -> bool {
    let stdin =
        std::io::stdin().as_fd().try_clone_to_owned().and_then(|it| File::from(it).metadata());
    stdin.is_ok_and(|stdin| stdin.is_file() || stdin.file_type().is_fifo())
}

/// What mqctl recognized in the pasted text.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Diagnosis")]
pub(crate) struct Explanation {
    /// The lines that contained Erlang character lists, with those lists decoded.
    decoded: Vec<String>,
    failures: Vec<KnownFailure>,
    /// The most informative line, if the cause isn't in the catalog.
    unknown: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct KnownFailure {
    code: ErrorCode,
    title: &'static str,
    cause: String,
    evidence: String,
    /// What may be behind the message, if it has several causes.
    #[serde(rename = "possibleCauses", default, skip_serializing_if = "Vec::is_empty")]
    possible_causes: Vec<String>,
    #[serde(flatten)]
    fix: Fix,
    risk: &'static Risk,
    /// Where the message appears, or the version that was seen to print it.
    source: Option<&'static str>,
    /// Background on the problem, which may not contain the message.
    #[serde(rename = "furtherReading")]
    further_reading: Option<&'static str>,
}

impl KnownFailure {
    fn new(found: &Match) -> Self {
        // The cause and the fix may quote parts of the line.
        let message = found.message;
        let found =
            &if may_contain_secret(&found.line) { found.without_names() } else { found.clone() };

        let cause = match message.origin {
            Origin::Node => format!("the node {}", found.cause()),
            Origin::Start | Origin::Pod => format!("a broker cannot start: {}", found.cause()),
            _ => found.cause(),
        };
        Self {
            code: message.code,
            title: message.code.title(),
            cause,
            evidence: quote(&found.line),
            possible_causes: message.possible_causes.clone(),
            fix: found.fix(&Subject::UNKNOWN),
            risk: &message.risk,
            source: message.source.as_deref(),
            further_reading: message.further_reading.as_deref(),
        }
    }
}

impl Explanation {
    pub(super) fn new(input: &str) -> Self {
        let decoded: Vec<String> = match character_codes::decode(input) {
            Some(whole_input) => vec![whole_input],
            None => character_codes::decoded_lines(input).collect(),
        };

        let mut found = search::find(&decoded.join("\n"));
        for in_input in search::find(input) {
            if !found.iter().any(|known| std::ptr::eq(known.message, in_input.message)) {
                found.push(in_input);
            }
        }
        let found = search::most_specific(found);

        // If no cause is recognized, show the line that looks most like one.
        let has_cause = found.iter().any(|known| !known.message.symptom);
        let unknown = if has_cause { None } else { events::most_informative(input) };
        let unknown = unknown.filter(|line| found.iter().all(|known| !known.line.contains(line)));

        Self {
            unknown: unknown.map(|line| quote(&line)),
            failures: found.iter().map(KnownFailure::new).collect(),
            decoded: decoded.iter().take(MAX_DECODED).map(|line| quote(line)).collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.decoded.is_empty() && self.failures.is_empty()
    }

    /// Returns exit code 1 if nothing was recognized.
    pub(super) fn print(self, context: &Context) -> ExitCode {
        let exit_code = if self.is_empty() { ExitCode::Failed } else { ExitCode::Success };
        context.print_result(|| &self, || self.page());
        exit_code
    }

    fn page(&self) -> Page {
        let mut page = Page::new();
        let relevant_line =
            self.unknown.as_ref().map(|line| format!("  most relevant line: {line}"));

        if self.is_empty() {
            page.line("mqctl doesn't recognize a failure in this text.");
            page.lines(relevant_line);
            page.line("If it's part of a log, try the whole log: the cause often comes earlier.");

            let doctor = mqctl!["doctor", "NAME"].comment("looks for the cause in the cluster");
            page.labeled(Style::Label, "see:", doctor);
            return page;
        }

        for text in &self.decoded {
            // Decoded text may span several lines.
            page.append(format!("decoded: {text}"));
        }
        for KnownFailure { code, cause, evidence, possible_causes, fix, risk, .. } in &self.failures
        {
            page.fact(format!("{code}  "), cause);
            if !self.decoded.iter().any(|line| line.ends_with(evidence)) {
                page.line(format!("  {evidence}"));
            }
            page.lines(relevant_line.clone());
            page.append(list_possible_causes(possible_causes).indent(2));
            page.append(fix.page(risk).indent(2));
        }

        if let Some(first) = self.failures.first() {
            page.labeled(Style::Label, "see:", mqctl!["explain", first.code].offline());
        }
        page
    }
}

fn may_contain_secret(line: &str) -> bool {
    contains_secret(line) || CLIENT_PASSWORD.is_match(line)
}

fn quote(line: &str) -> String {
    if may_contain_secret(line) {
        return "(line hidden because it may contain a secret)".to_owned();
    }

    match line.char_indices().nth(MAX_LINE_LEN) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}
