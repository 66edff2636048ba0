//! Rounds and formats numbers for messages.

use std::fmt;

/// Formats an integer with thousands separators: `200,412`.
pub(crate) fn format_number(number: impl fmt::Display) -> String {
    let mut text = number.to_string();
    let mut end = text.len();
    while end > 3 + usize::from(text.starts_with('-')) {
        end -= 3;
        text.insert(end, ',');
    }
    text
}

/// Formats a rate as a whole number, or with one decimal place if it's below 1.
pub(crate) fn format_rate(rate: f64) -> String {
    if (0.05..0.95).contains(&rate) { format!("{rate:.1}") } else { format_number(whole(rate)) }
}

#[expect(clippy::cast_precision_loss, reason = "for estimates")]
pub(crate) fn approximate(number: u64) -> f64 {
    number as f64
}

/// Rounds an estimate, clamping negative values to zero.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
pub(crate) fn whole(estimate: f64) -> u64 {
    estimate.round() as u64
}
