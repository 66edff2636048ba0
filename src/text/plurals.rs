//! How a message refers to several things: by count or by name.

use std::fmt;

use super::numbers::format_number;
use super::printable::one_line;

/// The number of names that [`named`] lists.
const MAX_NAMES: usize = 5;

/// Lists the first few names, followed by `…` if there are more.
pub(crate) fn named(names: &[String]) -> String {
    let first: Vec<String> = names.iter().take(MAX_NAMES).map(|name| one_line(name)).collect();
    let more = if names.len() > MAX_NAMES { ", …" } else { "" };
    first.join(", ") + more
}

/// Formats a count and pluralizes its noun: `1 volume`, `3 volumes`.
pub(crate) fn count<N>(number: N, noun: &str) -> String
where
    N: Copy + fmt::Display + PartialEq + From<u8>,
{
    let ending = if number == N::from(1) { "" } else { "s" };
    format!("{} {noun}{ending}", format_number(number))
}
