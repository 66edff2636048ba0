//! Explains a log or an error that the user has pasted.

use std::io::Read as _;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Serialize;
use serde_json::json;

use crate::context::Context;
use crate::doctor::known_failures;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::terminal::{command_name, output};
use crate::tools::rabbitmq::character_codes;
use crate::tools::secret::detector::contains_secret;

/// The number of bytes that mqctl reads from standard input.
const LARGEST_INPUT: u64 = 256 << 20;
/// The maximum number of decoded lines, and of characters in a quoted line.
const MAX_DECODED: usize = 20;
const LONGEST_LINE: usize = 1000;

/// Reads standard input for the query `-`, and without a query if a pipe or a file provides text.
pub(super) fn read_stdin(query: &str) -> Result<Option<String>> {
    let is_redirected =
        || Path::new("/dev/stdin").metadata().is_ok_and(|stdin| stdin.is_file() || stdin.file_type().is_fifo());
    if query != "-" && !(query.is_empty() && is_redirected()) {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    std::io::stdin().take(LARGEST_INPUT).read_to_end(&mut bytes).context("cannot read standard input")?;
    Ok((query == "-" || !bytes.is_empty()).then(|| String::from_utf8_lossy(&bytes).into_owned()))
}

pub(super) struct Diagnosis {
    /// The lines that contained lists of character codes, with texts in their place.
    decoded: Vec<String>,
    failures: Vec<Finding>,
}

#[derive(Serialize)]
struct Finding {
    code: ErrorCode,
    title: &'static str,
    evidence: String,
}

impl Diagnosis {
    pub(super) fn new(input: &str) -> Self {
        let mut decoded = Vec::from_iter(character_codes::decode(input));
        if decoded.is_empty() {
            decoded = character_codes::decoded_lines(input).collect();
        }
        let text = format!("{}\n{input}", decoded.join("\n"));
        let failures = known_failures::find(&text).into_iter();
        let failures =
            failures.map(|found| Finding { code: found.code, title: found.code.title(), evidence: quote(&found.line) });
        Self {
            failures: failures.collect(),
            decoded: decoded.iter().take(MAX_DECODED).map(|line| quote(line)).collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.decoded.is_empty() && self.failures.is_empty()
    }

    /// Returns exit code 1 if mqctl can say nothing about the text.
    pub(super) fn print(&self, context: &Context) -> ExitCode {
        output::print_result(&if context.json() {
            let Self { decoded, failures } = self;
            output::to_json_text(
                &json!({"apiVersion": "mqctl/v1", "kind": "Diagnosis", "decoded": decoded, "failures": failures}),
            )
        } else {
            self.to_text()
        });
        if self.is_empty() { ExitCode::Failed } else { ExitCode::Success }
    }

    fn to_text(&self) -> String {
        let see = |command: &str| format!("see: {}", command_name::localize(command));
        if self.is_empty() {
            return format!("the text shows no known failure\n{}", see("mqctl doctor NAME"));
        }
        let mut lines: Vec<String> = self.decoded.iter().map(|line| format!("as text: {line}")).collect();
        for Finding { code, title, evidence } in &self.failures {
            lines.push(format!("{code}  {title}"));
            lines.extend((!self.decoded.contains(evidence)).then(|| format!("  {evidence}")));
        }
        lines.extend(self.failures.first().map(|first| see(&format!("mqctl explain {}", first.code))));
        lines.join("\n")
    }
}

fn quote(line: &str) -> String {
    if contains_secret(line) {
        return "(a line that contains a secret)".to_owned();
    }
    line.char_indices().nth(LONGEST_LINE).map_or_else(|| line.to_owned(), |(end, _)| format!("{}…", &line[..end]))
}
