//! The arguments of `mqctl explain`.

use std::ffi::OsStr;

use clap::builder::{NonEmptyStringValueParser, PossibleValue, TypedValueParser};
use clap::{Arg, Args, Command, ValueEnum};

use crate::error::code::ErrorCode;

/// Explain an error code or a pasted log, or search for a word
///
/// Many errors end with a line such as `see: mqctl explain CRED-MISMATCH`. The page for the code describes the cause,
/// the evidence, possible data loss and the solution. The command needs neither a cluster nor a network.
///
/// For a log or an error, as an argument or on standard input, mqctl names the known failures in it. It also shows
/// Erlang's lists of character codes, such as `[67,97,110]`, as text.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl explain                   list all codes\n  mqctl explain CRED-MISMATCH     explain one code\n  mqctl explain memory            list the pages that contain a word\n  mqctl explain < broker.log      name the known failures in a log"
)]
pub struct Explain {
    /// Code, words, pasted error, or `-` for stdin (default: list all codes)
    #[arg(value_name = "WORD", value_parser = CodeOrWord, hide_possible_values = true)]
    pub words: Vec<String>,
}

/// Accepts any word, and offers the error codes to shell completion.
#[derive(Clone)]
struct CodeOrWord;

impl TypedValueParser for CodeOrWord {
    type Value = String;

    fn parse_ref(&self, command: &Command, argument: Option<&Arg>, value: &OsStr) -> Result<String, clap::Error> {
        NonEmptyStringValueParser::new().parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(ErrorCode::all().iter().filter_map(ValueEnum::to_possible_value)))
    }
}
