//! `mqctl explain [WORD]`

mod pasted;

use std::cmp::Reverse;

use anyhow::Result;
use clap::ValueEnum as _;
use serde_json::{Value, json};

use crate::cli::help::PROFILE_TOPIC;
use crate::cli::{Explain, synonyms};
use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::terminal::screen::Stream;
use crate::terminal::{command_name, output};

pub(crate) fn run(args: &Explain, context: &Context) -> Result<ExitCode> {
    let query = args.words.join(" ");
    if let Some(input) = pasted::read_stdin(&query)? {
        return Ok(pasted::Diagnosis::new(&input).print(context));
    }
    let diagnosis = pasted::Diagnosis::new(&query);
    if !diagnosis.is_empty() {
        return Ok(diagnosis.print(context));
    }
    let page = match ErrorCode::from_str(&query, true) {
        Ok(code) if context.json() => output::to_json_text(&code.to_json()),
        Ok(code) => output::reflow(&command_name::localize(code.page()), Stream::Stdout),
        Err(_) => search(&query, context)?,
    };
    output::print_result(&page);
    Ok(ExitCode::Success)
}

/// Lists the pages that contain all words, with matching titles first. An empty query lists all codes.
fn search(query: &str, context: &Context) -> Result<String> {
    let mut codes = ErrorCode::all().to_vec();
    let mut next = Vec::new();
    if !query.is_empty() {
        codes.retain(|code| count_matches(code.page(), query) > 0);
        codes.sort_by_key(|code| Reverse([code.title(), code.page()].map(|text| count_matches(text, query))));
        next.extend(codes.first().map(|code| format!("mqctl explain {code}")));
        if count_matches(PROFILE_TOPIC, query) > 0 {
            next.push("mqctl help profile".to_owned());
        }
        for hint in synonyms::hints(&query.to_ascii_lowercase()) {
            let command = hint.split_once("   #").map_or(hint, |(command, _)| command).to_owned();
            if !next.contains(&command) {
                next.push(command);
            }
        }
        if next.is_empty() {
            return Err(not_found(query).into());
        }
    }
    if context.json() {
        let codes: Value = codes.iter().map(|code| json!({"code": code, "title": code.title()})).collect();
        let list = json!({"apiVersion": "mqctl/v1", "kind": "Codes", "codes": codes, "next": next});
        return Ok(output::to_json_text(&list));
    }
    let rows: Vec<_> = codes.iter().map(|code| vec![code.to_string(), code.title().to_owned()]).collect();
    let mut lines = output::table(&rows);
    lines.extend(next.iter().map(|command| format!("see: {}", command_name::localize(command))));
    Ok(lines.join("\n"))
}

/// Returns how often the rarest word of the query begins a word of the text: `port` finds `ports`, but not `reports`.
fn count_matches(text: &str, query: &str) -> usize {
    let text = text.to_ascii_lowercase();
    let begins_word = |at: usize| !text[..at].ends_with(|letter: char| letter.is_ascii_alphanumeric());
    let count = |word: &str| text.match_indices(word).filter(|(at, _)| begins_word(*at)).count();
    query.to_ascii_lowercase().split_whitespace().map(count).min().unwrap_or(0)
}

fn not_found(query: &str) -> Failure {
    let mut failure = Failure::new(ExitCode::Usage, format!("no page contains `{query}`"));
    let typed = query.to_ascii_uppercase();
    let is_similar = |code: &&ErrorCode| strsim::osa_distance(code.as_str(), &typed) <= typed.len() / 4;
    if let Some(code) = ErrorCode::all().iter().find(is_similar) {
        failure = failure.hint(format!("mqctl explain {code}   # a similar code"));
    }
    failure.hint("mqctl explain   # lists all codes")
}
