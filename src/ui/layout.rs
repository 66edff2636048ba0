//! Fits a page to the width of a terminal without losing a word. A command or a URL that is wider
//! than the terminal stays one line, so that it can be copied.

use clap::builder::styling::{self, AnsiColor};
use textwrap::core::display_width;

use super::page::{Block, Page, Table};
use crate::text::printable::one_line;
use crate::text::{Span, Style, Text};

/// Stands for a space at which no line may break. It is one column wide, and `printable` removes it
/// from every text.
const GLUE: char = '\u{f8ff}';
/// The spaces between the columns of a table that had to shrink.
const NARROW_GAP: usize = 2;
/// With fewer columns, a table reads better if each line is wrapped by itself.
const MIN_COLUMNS_TO_SHRINK: usize = 4;
/// A column does not shrink below this width.
const NARROWEST_COLUMN: usize = 14;
/// A longer text in backticks is a quotation from a log, not a name, and may be wrapped.
const LONGEST_NAME: usize = 40;

#[derive(Clone, Copy)]
pub(super) struct Layout {
    /// In columns of the terminal.
    pub(super) width: usize,
    pub(super) has_color: bool,
}

impl Layout {
    pub(super) const PLAIN: Self = Self { width: usize::MAX, has_color: false };

    pub(super) fn render(self, page: &Page) -> String {
        let mut lines = Vec::new();
        for block in &page.blocks {
            match block {
                Block::Line { head, body } => {
                    lines.extend(self.line(&self.paint(head), &self.paint(body)));
                }
                Block::Table(table) => lines.extend(self.table(table)),
            }
        }
        lines.join("\n").replace(GLUE, " ")
    }

    /// The words with their colours, and with [`GLUE`] within all that must stay together.
    fn paint(self, text: &Text) -> String {
        let mut painted = String::new();
        for span in text.spans() {
            // A backtick of an earlier span may still be open, as around a command.
            let is_in_name = painted.matches('`').count() % 2 == 1;
            painted += &match span {
                Span::Styled(style, words) if self.has_color => {
                    let color = color_of(*style);
                    format!("{color}{}{color:#}", glue_names(&one_line(words), is_in_name))
                }
                Span::Words(words) | Span::Styled(_, words) => {
                    glue_names(&one_line(words), is_in_name)
                }
                Span::Setting(yaml) => glue(&one_line(yaml)),
                Span::Command(command) => glue(&one_line(&command.to_string())),
                Span::Remark(text) | Span::Volatile(text) => self.paint(text),
            };
        }
        painted
    }

    fn line(self, head: &str, body: &str) -> Vec<String> {
        let line = format!("{head}{body}");
        let margin = match display_width(head) {
            below_body if below_body > 0 && below_body <= self.width / 2 => below_body,
            _ => (indent_of(&line) + 2).min(self.width / 2),
        };
        wrap(&line, margin, self.width)
    }

    fn table(self, table: &Table) -> Vec<String> {
        let count = table.rows.iter().map(Vec::len).max().unwrap_or(0);
        let mut rows = Vec::new();
        for row in &table.rows {
            let mut cells: Vec<String> = row.iter().map(|cell| self.paint(cell)).collect();
            cells.resize(count, String::new());
            rows.push(cells);
        }

        let widths = column_widths(&rows, count, usize::MAX);
        let aligned: Vec<_> = rows.iter().map(|row| self.align(row, &widths, table)).collect();
        let is_too_wide = aligned
            .iter()
            .any(|(head, body)| display_width(head) + display_width(body) > self.width);
        if is_too_wide && count >= MIN_COLUMNS_TO_SHRINK && rows.len() > 1 {
            return shrink_table(&rows, table.indent, self.width);
        }

        aligned.iter().flat_map(|(head, body)| self.line(head, body)).collect()
    }

    /// Splits a row before its last cell that begins in the left half of the terminal.
    fn align(self, row: &[String], widths: &[usize], table: &Table) -> (String, String) {
        let used = row.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1);
        let mut line = String::new();
        let mut body_start = 0;

        let mut column = table.indent;
        for (cell, width) in row[..used].iter().zip(widths) {
            pad(&mut line, column);
            if column > table.indent && column <= self.width / 2 {
                body_start = line.len();
            }
            line += cell;
            column += width + table.gap;
        }

        let body = line.split_off(body_start);
        (line, body)
    }
}

fn color_of(style: Style) -> styling::Style {
    match style {
        Style::Good | Style::Added => AnsiColor::Green.on_default(),
        Style::Warning | Style::Changed => AnsiColor::Yellow.on_default(),
        Style::Bad => AnsiColor::Red.on_default().bold(),
        Style::Removed => AnsiColor::Red.on_default(),
        Style::Label => AnsiColor::Cyan.on_default(),
    }
}

fn glue(words: &str) -> String {
    words.replace(' ', &GLUE.to_string())
}

/// Keeps a name in backticks on one line.
fn glue_names(words: &str, mut is_in_name: bool) -> String {
    let mut parts = Vec::new();
    for part in words.split('`') {
        let is_name = is_in_name && part.len() <= LONGEST_NAME;
        parts.push(if is_name { glue(part) } else { part.to_owned() });
        is_in_name = !is_in_name;
    }
    parts.join("`")
}

fn pad(line: &mut String, width: usize) {
    line.push_str(&" ".repeat(width.saturating_sub(display_width(line))));
}

fn indent_of(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// Wraps the paragraphs of a fixed text again that was written for a wider terminal.
pub(super) fn reflow(text: &str, width: usize) -> String {
    /// A shorter line ends its paragraph.
    const FULL_LINE: usize = 80;

    let continues = |line: &&str, next: &&str| {
        let is_same_prose = is_prose(line) && is_prose(next) && indent_of(line) == indent_of(next);
        is_same_prose && display_width(line) >= FULL_LINE && !next.trim_start().starts_with("- ")
    };

    let mut wrapped = Vec::new();
    for paragraph in text.split('\n').collect::<Vec<_>>().chunk_by(continues) {
        let first = paragraph[0];
        if paragraph.iter().all(|line| display_width(line) <= width) {
            wrapped.push(paragraph.join("\n"));
        } else if is_prose(first) {
            let margin = indent_of(first);
            let lines: Vec<&str> = paragraph.iter().map(|line| line.trim_start()).collect();
            let joined = format!("{:margin$}{}", "", lines.join(" "));
            wrapped.extend(wrap(&glue_names(&joined, false), margin, width));
        } else {
            // An example: its first column is something to paste.
            let (indent, example) = first.split_at(indent_of(first));
            let (command, rest) = example.split_at(example.find("  ").unwrap_or(example.len()));
            let line = format!("{indent}{}{rest}", glue(command));
            wrapped.extend(wrap(&line, indent.len() + 2, width));
        }
    }
    wrapped.join("\n").replace(GLUE, " ")
}

fn is_prose(line: &str) -> bool {
    !line.is_empty() && indent_of(line) <= 2 && !line.trim_start().contains("  ")
}

/// A piece of a line that is never broken.
struct Word<'a> {
    /// The number of spaces before it. Two or more begin a column.
    gap: usize,
    text: &'a str,
}

fn words(line: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    let mut rest = line.trim_end_matches(' ');
    while !rest.is_empty() {
        let gap = indent_of(rest);
        let start = &rest[gap..];
        let word = start.split(' ').next().unwrap_or(start);

        // The path of a field may break after an index: `spec.template.spec.containers[rabbitmq].`
        let index_end = word.find("].").filter(|_| word.contains("spec."));
        let (text, after) = start.split_at(index_end.map_or(word.len(), |at| at + 2));
        words.push(Word { gap, text });
        rest = after;
    }
    words
}

/// Breaks a line between words. A column that does not fit begins a new line, and a comment stays a
/// comment.
fn wrap(line: &str, margin: usize, width: usize) -> Vec<String> {
    if display_width(line) <= width {
        return vec![line.to_owned()];
    }

    let words = words(line);
    let mut lines = Vec::new();
    let mut current = String::new();
    let mut comment = "";
    for (index, word) in words.iter().enumerate() {
        let length = display_width(word.text);
        let position = display_width(&current) + word.gap;
        let needed =
            if word.gap > 1 && position > margin { column_length(&words[index..]) } else { length };
        // A long word moves to the left if it fits there.
        let next_margin =
            width.checked_sub(comment.len() + length).map_or(margin, |room| room.min(margin));

        if index > 0 && position + needed > width && position > next_margin {
            lines.push(current);
            current = format!("{:next_margin$}{comment}", "");
        } else if index == 0 && length <= width {
            current = " ".repeat(word.gap.min(width - length));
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

/// The length of the column that begins with the first word.
fn column_length(words: &[Word<'_>]) -> usize {
    let others = words[1..].iter().take_while(|word| word.gap <= 1);
    display_width(words[0].text)
        + others.map(|word| word.gap + display_width(word.text)).sum::<usize>()
}

/// Columns that still do not fit move to a second table below, which repeats the first column.
fn shrink_table(rows: &[Vec<String>], indent: usize, width: usize) -> Vec<String> {
    let room = width.saturating_sub(indent);
    let mut widths = column_widths(rows, rows[0].len(), room);
    while table_width(&widths) > room && widths.len() > 2 {
        widths = column_widths(rows, widths.len() - 1, room);
    }

    let mut lines: Vec<String> =
        rows.iter().flat_map(|row| wrap_row(row, &widths, indent)).collect();
    if widths.len() < rows[0].len() {
        let rest: Vec<_> =
            rows.iter().map(|row| [&row[..1], &row[widths.len()..]].concat()).collect();
        lines.push(String::new());
        lines.extend(shrink_table(&rest, indent, width));
    }
    lines
}

fn table_width(widths: &[usize]) -> usize {
    widths.iter().sum::<usize>() + NARROW_GAP * widths.len().saturating_sub(1)
}

/// The widths of the first `count` columns. The widest ones shrink, at most to their longest word.
fn column_widths(rows: &[Vec<String>], count: usize, room: usize) -> Vec<usize> {
    let mut widths = vec![0; count];
    let mut least = vec![NARROWEST_COLUMN; count];
    for (column, cell) in rows.iter().flat_map(|row| row[..count].iter().enumerate()) {
        widths[column] = widths[column].max(display_width(cell));
        least[column] =
            words(cell).iter().map(|word| display_width(word.text)).fold(least[column], usize::max);
    }

    while table_width(&widths) > room {
        let can_shrink = (0..count).filter(|&column| widths[column] > least[column]);
        let Some(widest) = can_shrink.max_by_key(|&column| widths[column]) else { break };
        widths[widest] -= 1;
    }
    widths
}

fn wrap_row(row: &[String], widths: &[usize], indent: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut column = indent;
    for (cell, &width) in row.iter().zip(widths) {
        let parts = wrap(cell, 0, width);
        lines.resize(lines.len().max(parts.len()), String::new());

        for (line, part) in lines.iter_mut().zip(parts).filter(|(_, part)| !part.is_empty()) {
            pad(line, column);
            line.push_str(&part);
        }
        column += width + NARROW_GAP;
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::{Command, text};

    #[test]
    fn aligns_columns_without_trailing_spaces() {
        let page = Page::from(Table::new([["node", "state"], ["prodmq-0", ""]]));
        assert_eq!(page.to_string(), "node       state\nprodmq-0");
    }

    #[test]
    fn only_a_page_has_line_breaks() {
        assert_eq!(Page::from("one\r\ntwo").to_string(), "one\ntwo");
        assert_eq!(Page::from(Text::from("one\ntwo")).to_string(), "one\\ntwo");
    }

    #[test]
    fn wraps_words_but_no_command() {
        let command = Command::new(["kubectl", "get", "pods"]);
        let page = Page::from(text!["run `", command, "` and then read all events"]);

        let narrow = Layout { width: 20, has_color: false };
        assert_eq!(
            narrow.render(&page),
            "run\n  `kubectl get pods`\n  and then read all\n  events"
        );
    }
}
