//! Fits a page to the width of a terminal without losing a word. Pages are plain text, in which several spaces separate
//! columns. A command or URL that is wider than the terminal stays one line, so that it can be copied. Pure.

use super::words::{self, Word};

/// The spaces between the columns of a table that had to shrink.
const GAP: usize = 2;
/// With fewer columns, a table reads better if each line is wrapped by itself.
const TABLE_COLUMNS: usize = 4;
/// A column does not shrink below this width.
const NARROWEST_COLUMN: usize = 14;

pub(super) fn fit(page: &str, width: usize) -> String {
    let lines: Vec<&str> = page.split('\n').collect();
    let mut fitted = Vec::new();
    let mut rest = &lines[..];
    while let Some(line) = rest.first() {
        // One row of a list of facts may have more cells than the others, but it begins no table.
        let above = lines[..lines.len() - rest.len()].last();
        let is_in_list = above.is_some_and(|above| second_column(above) == second_column(line));
        let rows = if is_in_list { Vec::new() } else { table_at(rest) };
        if rows.len() > 1 && rest[..rows.len()].iter().any(|row| length(row) > width) {
            fitted.extend(fit_table(&rows, indent(line), width));
            rest = &rest[rows.len()..];
        } else {
            fitted.extend(wrap(line, hanging_indent(line, width), width));
            rest = &rest[1..];
        }
    }
    fitted.join("\n")
}

/// Wraps the paragraphs of a text again that was written for a wider terminal.
pub(super) fn reflow(text: &str, width: usize) -> String {
    /// A shorter line ends its paragraph.
    const FULL_LINE: usize = 80;
    let is_prose = |line: &str| !line.is_empty() && indent(line) <= 2 && !line.trim_start().contains("  ");
    let continues = |line: &&str, next: &&str| {
        let begins_anew = next.trim_start().starts_with("- ") || words::is_pasteable(next.trim_start());
        is_prose(line) && is_prose(next) && indent(line) == indent(next) && length(line) >= FULL_LINE && !begins_anew
    };
    let mut wrapped = Vec::new();
    for paragraph in text.split('\n').collect::<Vec<_>>().chunk_by(continues) {
        if is_prose(paragraph[0]) && paragraph.iter().any(|line| length(line) > width) {
            let margin = indent(paragraph[0]);
            let lines: Vec<&str> = paragraph.iter().map(|line| line.trim_start()).collect();
            wrapped.extend(wrap(&format!("{:margin$}{}", "", lines.join(" ")), margin, width));
        } else {
            wrapped.push(paragraph.join("\n"));
        }
    }
    wrapped.join("\n")
}

fn length(text: &str) -> usize {
    text.chars().count()
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// Returns the position and the text of each cell. At least `gap` spaces separate two cells.
fn cells(line: &str, gap: usize) -> Vec<(usize, String)> {
    let mut cells: Vec<(usize, String)> = Vec::new();
    let mut position = 0;
    for word in words::split(line) {
        match cells.last_mut() {
            Some((_, text)) if word.gap < gap => text.extend([" ".repeat(word.gap).as_str(), word.text]),
            _ => cells.push((position + word.gap, word.text.to_owned())),
        }
        position += word.gap + length(word.text);
    }
    cells
}

fn second_column(line: &str) -> Option<usize> {
    cells(line, 3).get(1).map(|(position, _)| *position)
}

/// Returns where a wrapped line continues: below its last column in the left half, or after a label such as `hint:`.
fn hanging_indent(line: &str, width: usize) -> usize {
    const LONGEST_LABEL: usize = 8;
    let is_headline = line.split(' ').nth(1) == Some("/");
    if is_headline {
        return 2;
    }
    if let Some((position, _)) = cells(line, 2).iter().skip(1).rfind(|(position, _)| *position <= width / 2) {
        return *position;
    }
    let label = line.trim_start().find(": ").filter(|end| *end <= LONGEST_LABEL);
    (indent(line) + label.unwrap_or(0) + 2).min(width / 2)
}

/// Breaks a line between words. A column that does not fit begins a new line, and a comment stays a comment.
fn wrap(line: &str, margin: usize, width: usize) -> Vec<String> {
    if length(line) <= width {
        return vec![line.to_owned()];
    }
    let words = words::split(line);
    let mut lines = Vec::new();
    let mut current = String::new();
    let mut comment = "";
    for (n, word) in words.iter().enumerate() {
        let position = length(&current) + word.gap;
        let needed = if word.gap > 1 && position > margin { column_length(&words[n..]) } else { length(word.text) };
        // A long word moves to the left if it fits there.
        let next_margin = width.checked_sub(comment.len() + length(word.text)).map_or(margin, |room| room.min(margin));
        if n > 0 && position + needed > width && position > next_margin {
            lines.push(current);
            current = format!("{:next_margin$}{comment}", "");
        } else if n == 0 && length(word.text) <= width {
            current = " ".repeat(word.gap.min(width - length(word.text)));
        } else {
            current.push_str(&" ".repeat(word.gap));
        }
        current.push_str(word.text);
        if word.text == "#" {
            comment = "# ";
        }
    }
    lines.push(current);
    lines
}

/// Returns the length of the column that begins with the first word.
fn column_length(words: &[Word<'_>]) -> usize {
    let others = words[1..].iter().take_while(|word| word.gap <= 1);
    length(words[0].text) + others.map(|word| word.gap + length(word.text)).sum::<usize>()
}

/// Returns the rows of the table that begins with the first line: all lines whose cells stand below its cells.
fn table_at(lines: &[&str]) -> Vec<Vec<String>> {
    let columns: Vec<usize> = cells(lines[0], 3).into_iter().map(|(position, _)| position).collect();
    if columns.len() < TABLE_COLUMNS {
        return Vec::new();
    }
    let row = |line: &&str| {
        let mut row = vec![String::new(); columns.len()];
        for (position, text) in cells(line, 3) {
            row[columns.binary_search(&position).ok()?] = text;
        }
        row[1..].iter().any(|cell| !cell.is_empty()).then_some(row)
    };
    lines.iter().map_while(row).collect()
}

/// Narrows a table. Columns that still do not fit move to a second table below, which repeats the first column.
fn fit_table(rows: &[Vec<String>], margin: usize, width: usize) -> Vec<String> {
    let room = width.saturating_sub(margin);
    let mut widths = column_widths(rows, rows[0].len(), room);
    while table_width(&widths) > room && widths.len() > 2 {
        widths = column_widths(rows, widths.len() - 1, room);
    }
    let mut lines: Vec<String> = rows.iter().flat_map(|row| wrap_row(row, &widths, margin)).collect();
    if widths.len() < rows[0].len() {
        let rest: Vec<_> = rows.iter().map(|row| [&row[..1], &row[widths.len()..]].concat()).collect();
        lines.push(String::new());
        lines.extend(fit_table(&rest, margin, width));
    }
    lines
}

fn table_width(widths: &[usize]) -> usize {
    widths.iter().sum::<usize>() + GAP * (widths.len() - 1)
}

/// Returns the widths of the first `count` columns. The widest ones shrink, at most to their longest word.
fn column_widths(rows: &[Vec<String>], count: usize, room: usize) -> Vec<usize> {
    let mut widths = vec![0; count];
    let mut least = vec![NARROWEST_COLUMN; count];
    for (column, cell) in rows.iter().flat_map(|row| row[..count].iter().enumerate()) {
        widths[column] = widths[column].max(length(cell));
        least[column] = words::split(cell).iter().map(|word| length(word.text)).fold(least[column], usize::max);
    }
    while table_width(&widths) > room {
        let can_shrink = (0..count).filter(|&column| widths[column] > least[column]);
        let Some(widest) = can_shrink.max_by_key(|&column| widths[column]) else { break };
        widths[widest] -= 1;
    }
    widths
}

fn wrap_row(row: &[String], widths: &[usize], margin: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut position = margin;
    for (cell, &width) in row.iter().zip(widths) {
        let parts = wrap(cell, 0, width);
        lines.resize(lines.len().max(parts.len()), String::new());
        for (line, part) in lines.iter_mut().zip(parts).filter(|(_, part)| !part.is_empty()) {
            *line = format!("{line:position$}{part}");
        }
        position += width + GAP;
    }
    lines
}
