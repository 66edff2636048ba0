//! Colours verdicts, dangers and diffs. Colour only stresses what the words say already. Pure.

use clap::builder::styling::{AnsiColor, Style};

const RED: Style = AnsiColor::Red.on_default();
const YELLOW: Style = AnsiColor::Yellow.on_default();
const GREEN: Style = AnsiColor::Green.on_default();
const CYAN: Style = AnsiColor::Cyan.on_default();

/// Marks and labels that are coloured at the beginning of a column.
const LABELS: [(Style, &[&str]); 4] = [
    (RED.bold(), &["error:", "×"]),
    (YELLOW, &["warning:", "!", "not read:", "refused:"]),
    (GREEN, &["✓", "√"]),
    (CYAN, &["hint:", "fix:", "see:", "next:", "summary:"]),
];

/// Words that are coloured if they fill a column, or if their details follow.
const VERDICTS: [(Style, &[&str]); 3] = [
    (RED.bold(), &["unhealthy", "failed", "down", "DESTROYS", "alarm"]),
    (YELLOW, &["unknown", "degraded", "changes"]),
    (GREEN, &["healthy", "passed", "recommended"]),
];

/// Adds colours to a page that contains no control characters.
pub(super) fn highlight(page: &str) -> String {
    let mut lines = Vec::new();
    let mut is_file_diff = false;
    // The indentation and the style with which a wrapped line of a diff continues.
    let mut continuation = None;
    for line in page.split('\n') {
        is_file_diff = line.starts_with("--- ") || line.starts_with("@@") || (is_file_diff && !line.is_empty());
        let indent = line.len() - line.trim_start().len();
        if is_file_diff || continuation.is_none_or(|(margin, _)| margin != indent) {
            continuation = diff_style(line, is_file_diff).map(|style| (indent + 2, style));
        }
        lines.push(match continuation {
            Some((_, style)) if !line.contains("://") => format!("{style}{line}{style:#}"),
            _ => line.split("  ").map(highlight_column).collect::<Vec<_>>().join("  "),
        });
    }
    lines.join("\n")
}

/// Recognizes the lines of a unified diff, objects such as `+ Service/prodmq`, and fields such as `data.a: - x`.
fn diff_style(line: &str, is_file_diff: bool) -> Option<Style> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let sign = match words[..] {
        _ if is_file_diff => line.get(..1)?,
        [sign, object] if sign.len() == 1 && object.contains('/') => sign,
        [field, _, "->", ..] if field.ends_with(':') => "~",
        [field, sign @ ("+" | "-"), ..] if field.ends_with(':') => sign,
        [first, ..] if first == "~" || first.starts_with("spec.") => "~",
        _ => return None,
    };
    match sign {
        "+" => Some(GREEN),
        "-" => Some(RED),
        "~" => Some(YELLOW),
        _ => None,
    }
}

fn highlight_column(column: &str) -> String {
    let text = column.trim_start();
    let label = LABELS.iter().map(|(style, words)| (style, *words, &[" "][..]));
    let verdict = VERDICTS.iter().map(|(style, words)| (style, *words, &[":", " ·"][..]));
    for (style, words, separators) in label.chain(verdict) {
        for word in words {
            let Some(rest) = text.strip_prefix(word) else { continue };
            if rest.is_empty() || separators.iter().any(|separator| rest.starts_with(separator)) {
                return column.replacen(word, &format!("{style}{word}{style:#}"), 1);
            }
        }
    }
    column.to_owned()
}
