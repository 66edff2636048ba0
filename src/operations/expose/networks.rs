//! Decides when a load balancer has to be told which networks may use it, and asks for them.

use anyhow::Result;

use crate::diagnosis::forecast::drift::exposure::{ExposeInput, manifest};
use crate::kube::objects::{self, Service};
use crate::profile::exposure::SourceRange;
use crate::ui::prompt;

/// Whether the external Service would become open to every network, without anyone saying so.
pub(crate) fn are_needed(input: &ExposeInput<'_>) -> bool {
    let next = objects::parse::<Service>(&manifest(input));
    next.is_ok_and(|next| next.lacks_source_ranges())
        && !input.state.external.as_ref().is_some_and(Service::lacks_source_ranges)
}

pub(crate) fn problem(service: &str) -> String {
    format!(
        "Service `{service}` needs source ranges, or its load balancer may be open to the internet"
    )
}

/// The answers that mqctl offers, each with what it means.
pub(crate) fn offers() -> [(Vec<SourceRange>, &'static str); 2] {
    [(SourceRange::private(), "private networks only"), (SourceRange::everyone(), "everyone")]
}

/// # Errors
/// The user presses Ctrl-C.
pub(crate) fn ask(service: &str) -> Result<Vec<SourceRange>> {
    let offers = offers();
    let mut items: Vec<String> =
        offers.iter().map(|(ranges, who)| format!("{who} ({})", join(ranges, ", "))).collect();
    items.push("other networks".to_owned());

    let choice = prompt::select(&format!("Who may connect to {service}?"), &items)?;
    if let Some((ranges, _)) = offers.get(choice) {
        return Ok(ranges.clone());
    }

    let parse = |text: &str| -> Result<Vec<SourceRange>, _> {
        text.split(',').map(|range| range.trim().parse()).collect()
    };
    let refusal = |text: &str| parse(text).err().map(|expected| format!("{expected}"));
    Ok(parse(&prompt::input("Networks, separated by commas", "", refusal)?)?)
}

pub(crate) fn join(ranges: &[SourceRange], separator: &str) -> String {
    ranges.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
}
