//! Finds what a user would paste from the hints in mqctl's output.

/// Returns each hint's command or setting as printed, without the lead-in on the line above it.
pub(crate) fn pasteable(output: &str) -> impl Iterator<Item = &str> {
    let mut lines = output.lines();
    std::iter::from_fn(move || {
        let hint = lines.find_map(|line| line.strip_prefix("hint: "))?;
        Some(if hint.ends_with(':') { lines.next()?.trim_start() } else { hint })
    })
}
