//! `mqctl explain [WORD]`: prints the page for an error code, searches the pages, or identifies
//! known failures in pasted text.

use std::cmp::Reverse;
use std::ffi::OsStr;

use anyhow::Result;
use clap::builder::{NonEmptyStringValueParser, PossibleValue, TypedValueParser};
use clap::{Arg, Args, ValueEnum};
use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::text::{Command, Style, command_name, mqctl};
use crate::ui::output;
use crate::ui::page::{Page, Table};
use crate::ui::screen::Stream;
use pasted::Explanation;

pub(crate) mod pasted;
pub(crate) mod synonyms;

/// The output of `mqctl help profile`.
pub(crate) const PROFILE_TOPIC: &str = include_str!("profile.txt");

/// Explain an error code or a pasted log, or search for a word
///
/// Many errors end with a line like `see: mqctl explain CRED-MISMATCH`. Run it to read about the
/// cause, the evidence, any risk of data loss, and the fix. This command works offline.
///
/// You can also pass a log or an error message, as an argument or on standard input. mqctl
/// identifies known failures in it, and decodes Erlang character lists such as `[67,97,110]`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl explain                   list all codes
  mqctl explain CRED-MISMATCH     explain one code
  mqctl explain memory            list the pages that contain a word
  mqctl explain < broker.log      find known failures in a log")]
pub struct ExplainArgs {
    /// Code, search terms, error text, or `-` for stdin (default: list all codes)
    #[arg(value_name = "WORD", value_parser = CodeOrWord, hide_possible_values = true)]
    pub words: Vec<String>,
}

/// Accepts any word, and offers the error codes to shell completion.
#[derive(Clone)]
struct CodeOrWord;

impl TypedValueParser for CodeOrWord {
    type Value = String;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&Arg>,
        value: &OsStr,
    ) -> Result<String, clap::Error> {
        NonEmptyStringValueParser::new().parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(ErrorCode::all().iter().filter_map(ValueEnum::to_possible_value)))
    }
}

pub(crate) fn run(args: &ExplainArgs, context: &Context) -> Result<ExitCode> {
    let query = args.words.join(" ");
    if let Some(input) = pasted::read_stdin(&query)? {
        return Ok(Explanation::new(&input).print(context));
    }

    if let Ok(code) = ErrorCode::from_str(&query, true) {
        print_page(code, context);
        return Ok(ExitCode::Success);
    }

    // The arguments may be a pasted error, too.
    let explanation = Explanation::new(&query);
    if !explanation.is_empty() {
        return Ok(explanation.print(context));
    }

    if let Some(result) = search(&query) {
        result.print(context);
        return Ok(ExitCode::Success);
    }

    // Anything but a misspelled code is most likely an error that mqctl doesn't know.
    match similar_code(&query) {
        Some(code) => Err(misspelled(&query, code).into()),
        None => Ok(explanation.print(context)),
    }
}

fn print_page(code: ErrorCode, context: &Context) {
    if context.json() {
        output::print_json(CodePage::new(code));
    } else {
        output::print_prose(&command_name::adapt_page(code.page()), Stream::Stdout);
    }
}

/// The result of `explain CODE`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Explanation")]
pub(crate) struct CodePage {
    code: ErrorCode,
    title: &'static str,
    sections: PageSections,
}

#[derive(Serialize, JsonSchema)]
struct PageSections {
    meaning: String,
    evidence: String,
    risk: String,
    remedy: String,
    source: String,
}

impl CodePage {
    fn new(code: ErrorCode) -> Self {
        let sections = PageSections {
            meaning: code.section("What it means"),
            evidence: code.section("How mqctl knows"),
            risk: code.section("Why it matters"),
            remedy: code.section("What to do"),
            source: code.section("Source"),
        };
        Self { code, title: code.title(), sections }
    }
}

/// The result of `explain` with search terms or no arguments.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Codes<'a> {
    codes: Vec<CodeTitle>,
    /// Suggested commands related to the search terms.
    next: &'a [Command],
}

#[derive(Serialize, JsonSchema)]
struct CodeTitle {
    code: ErrorCode,
    title: &'static str,
}

struct SearchResult {
    codes: Vec<ErrorCode>,
    /// Suggested commands related to the query.
    next: Vec<Command>,
}

impl SearchResult {
    fn print(&self, context: &Context) {
        if context.json() {
            let codes = self.codes.iter().map(|&code| CodeTitle { code, title: code.title() });
            output::print_json(Codes { codes: codes.collect(), next: &self.next });
        } else {
            output::print_result(self.page());
        }
    }

    fn page(&self) -> Page {
        let rows = self.codes.iter().map(|code| [code.as_str(), code.title()]);
        let mut page = Page::from(Table::new(rows));
        for command in &self.next {
            page.labeled(Style::Label, "see:", command.clone());
        }
        page
    }
}

/// Lists the pages that contain all words, with matching titles first. An empty query lists all
/// codes.
fn search(query: &str) -> Option<SearchResult> {
    let mut codes = ErrorCode::all().to_vec();
    if query.is_empty() {
        return Some(SearchResult { codes, next: Vec::new() });
    }

    codes.retain(|code| count_matches(code.page(), query) > 0);
    codes.sort_by_key(|code| {
        Reverse((count_matches(code.title(), query), count_matches(code.page(), query)))
    });

    let mut next = Vec::new();
    if let Some(best) = codes.first() {
        next.push(mqctl!["explain", best].offline());
    }
    if count_matches(PROFILE_TOPIC, query) > 0 {
        next.push(mqctl!["help", "profile"].offline());
    }
    for command in synonyms::commands(&query.to_ascii_lowercase()) {
        if !next.contains(&command) {
            next.push(command);
        }
    }

    if next.is_empty() {
        return None;
    }

    // A longer query may be an unknown error whose words happen to be on one page.
    if query.split_whitespace().count() > 2 {
        next.push(mqctl!["doctor", "NAME"]);
    }
    Some(SearchResult { codes, next })
}

/// Counts the matches for the query's rarest word. Matches must start at a word boundary: `port`
/// finds `ports`, but not `reports`.
fn count_matches(text: &str, query: &str) -> usize {
    let text = text.to_ascii_lowercase();
    let query = query.to_ascii_lowercase();

    let counts = query.split_whitespace().map(|word| {
        text.match_indices(word)
            .filter(|(start, _)| !text[..*start].ends_with(|c: char| c.is_ascii_alphanumeric()))
            .count()
    });
    counts.min().unwrap_or(0)
}

fn similar_code(query: &str) -> Option<ErrorCode> {
    let typed = query.to_ascii_uppercase();
    let mut codes = ErrorCode::all().iter().copied();
    codes.find(|code| strsim::osa_distance(code.as_str(), &typed) <= typed.len() / 4)
}

fn misspelled(query: &str, similar: ErrorCode) -> Failure {
    Failure::new(ErrorKind::Usage, format!("no results for `{query}`"))
        .hint(mqctl!["explain", similar].offline().comment("the closest match"))
        .hint(mqctl!["explain"].offline().comment("lists all codes"))
}
