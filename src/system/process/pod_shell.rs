//! Shell code that makes scripts behave the same with GNU's tools, the Rust ones or BusyBox.

/// Takes the arguments of `timeout -k`, and ends the shell that runs it.
pub(crate) const TIME_LIMIT: &str = include_str!("time_limit.sh");

/// Starts a line on stderr that's only meant for `-v`.
const TRACE_PREFIX: &str = "mqctl-trace: ";

/// Joins a script that has one command per line.
pub(crate) fn one_line(script: &str) -> String {
    let is_command = |line: &&str| !line.is_empty() && !line.starts_with('#');
    script.lines().filter(is_command).collect::<Vec<_>>().join("; ")
}

/// Defines a function that takes the place of the image's `timeout`.
pub(crate) fn define_timeout() -> String {
    format!("timeout() ({}); ", one_line(TIME_LIMIT))
}

/// A line that ends the script unless it can find these space-separated tools. In a pipeline or a
/// condition, a missing tool would look like one that found nothing, even with `set -e`.
pub(crate) fn require_tools(tools: &str) -> String {
    format!(
        "for tool in {tools}; do command -v $tool >/dev/null || \
         {{ echo \"Error: $tool is missing from the image\" >&2; exit 127; }}; done\n"
    )
}

/// Removes the lines for `-v` from a script's stderr, and returns them.
pub(super) fn take_trace(stderr: &mut String) -> Vec<String> {
    let mut trace = Vec::new();
    for line in std::mem::take(stderr).split_inclusive('\n') {
        match line.strip_prefix(TRACE_PREFIX) {
            Some(text) => trace.push(text.trim_end().to_owned()),
            None => stderr.push_str(line),
        }
    }
    trace
}
