//! Fits a page to the terminal width without dropping any words. Anything meant to be copied stays
//! usable: a long command is continued with backslashes, and a URL or setting stays on one line.

use std::fmt;

use clap::builder::styling::{self, AnsiColor};
use textwrap::core::display_width;

use super::page::{Block, Page, Table};
use crate::text::printable::one_line;
use crate::text::{Span, Style, Text, shell};

/// A non-breaking space. It's one column wide, and `printable` strips it from all input.
const GLUE: char = '\u{f8ff}';
/// Like [`GLUE`], but between the words of a command, where a line may break after a backslash.
const SHELL_SPACE: char = '\u{f8fe}';
const CONTINUATION: &str = " \\";
/// The gap between columns in a table that had to shrink.
const NARROW_GAP: usize = 2;
/// A table with fewer columns reads better if each row is wrapped on its own.
const MIN_COLUMNS_TO_SHRINK: usize = 4;
const NARROWEST_COLUMN: usize = 14;
/// Anything longer in backticks is probably a log excerpt rather than a name, and may be wrapped.
const MAX_NAME_LEN: usize = 40;
/// Text isn't aligned with the end of a label that's wider than this.
const MAX_LABEL_WIDTH: usize = 30;

#[derive(Clone, Copy)]
pub(super) struct Layout {
    /// In terminal columns.
    pub(super) width: usize,
    pub(super) has_color: bool,
}

impl Layout {
    pub(super) const PLAIN: Self = Self { width: usize::MAX, has_color: false };

    pub(super) fn render(self, page: &Page) -> String {
        let stacks_steps = page.blocks.iter().any(|block| self.is_cramped_step(block));

        let mut lines = Vec::new();
        for block in &page.blocks {
            match block {
                Block::Line { head, body } => {
                    lines.extend(self.fact(head, body));
                }
                Block::Table(table) if table.is_step && stacks_steps => {
                    lines.extend(self.table(&stacked(table)));
                }
                Block::Table(table) => lines.extend(self.table(table)),
            }
        }
        lines.join("\n").replace([GLUE, SHELL_SPACE], " ")
    }

    /// Whether this is a step whose detail has no room beside its title, even if it wraps.
    fn is_cramped_step(self, block: &Block) -> bool {
        let Block::Table(Table { rows, indent, gap, is_step: true }) = block else { return false };
        let [sign, title, detail] = [0, 1, 2].map(|at| display_width(&self.paint(&rows[0][at])));

        let start = indent + sign + title + 2 * gap;
        detail > 0 && start > self.width / 2 && start + detail > self.width
    }

    /// Applies colors, and joins words that must stay together with [`GLUE`].
    fn paint(self, text: &Text) -> String {
        let mut painted = String::new();
        for span in text.spans() {
            // An earlier span may have opened a backtick, for example around a command.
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
                Span::Command(command) => glue_command(&one_line(&command.to_string())),
                Span::Volatile(text) | Span::AllClear(text) => self.paint(text),
            };
        }
        painted
    }

    /// Lays out a line, moving the words around a command to lines of their own.
    fn fact(self, head: &Text, body: &Text) -> Vec<String> {
        let mut head = self.paint(head);
        let mut parts = body.command_lines();

        // A command inside a comment has to stay commented out.
        let is_comment = format!("{head}{body}").trim_start().starts_with('#');
        if parts.len() == 1 || is_comment {
            return self.line(&head, &self.paint(body));
        }

        // Without a head, the text before the first command serves as its label.
        if head.trim().is_empty() {
            head += &self.paint(&parts.remove(0));
        }
        let width = display_width(&head);
        let margin = if width <= MAX_LABEL_WIDTH { width } else { indent_of(&head) + 2 };

        let mut lines = Vec::new();
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            lines.extend(self.line(&head, &self.paint(&part.trim_end())));
            head = " ".repeat(margin);
        }
        lines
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
        for row in table.rows.iter().flat_map(|row| break_after_commands(row)) {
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

    /// Pads a row's cells, and splits it before the last cell that starts in the left half of the
    /// terminal.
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

impl fmt::Display for Page {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&Layout::PLAIN.render(self))
    }
}

/// Moves a step's detail below its title.
fn stacked(step: &Table) -> Table {
    let [sign, title, detail] = [0, 1, 2].map(|at| step.rows[0][at].clone());

    let mut rows = vec![vec![sign, title.trim_end()]];
    if !detail.is_empty() {
        rows.push(vec![Text::default(), detail]);
    }
    Table { rows, ..*step }
}

/// Moves whatever follows a command in the last cell to a row of its own.
fn break_after_commands(row: &[Text]) -> Vec<Vec<Text>> {
    let Some((last, leading)) = row.split_last() else { return vec![Vec::new()] };
    let parts = last.command_lines();
    let mut cells = parts.chunks(2).map(|pair| Text::join(pair, ""));

    let mut rows = vec![leading.iter().cloned().chain(cells.next()).collect()];
    for cell in cells.filter(|cell| !cell.is_empty()) {
        rows.push(leading.iter().map(|_| Text::default()).chain([cell]).collect());
    }
    rows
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

fn glue_command(command: &str) -> String {
    let words: Vec<String> = shell::split(command).into_iter().map(glue).collect();
    words.join(&SHELL_SPACE.to_string())
}

/// Keeps a name in backticks on one line.
fn glue_names(words: &str, mut is_in_name: bool) -> String {
    let mut parts = Vec::new();
    for part in words.split('`') {
        let is_name = is_in_name && part.len() <= MAX_NAME_LEN;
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

/// Rewraps static text that was written for a wider terminal.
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
            // This is an example, whose first column is meant to be pasted.
            let (indent, example) = first.split_at(indent_of(first));
            let (code, rest) = example.split_at(example.find("  ").unwrap_or(example.len()));
            let is_command = matches!(code.split(' ').next(), Some("mqctl" | "kubectl" | "helm"));
            let code = if is_command { glue_command(code) } else { glue(code) };
            let line = format!("{indent}{code}{rest}");
            wrapped.extend(wrap(&line, indent.len() + 2, width));
        }
    }
    wrapped.join("\n").replace([GLUE, SHELL_SPACE], " ")
}

fn is_prose(line: &str) -> bool {
    !line.is_empty() && indent_of(line) <= 2 && !line.trim_start().contains("  ")
}

/// A piece of a line that wraps as a unit. A whole command counts as one word.
struct Word<'a> {
    /// The number of spaces before it. Two or more start a new column.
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

        // A field path may break after an index: `spec.template.spec.containers[rabbitmq].`
        // Inside a command or setting, though, a break would change what gets pasted.
        let is_field_path = word.contains("spec.") && !word.contains([GLUE, SHELL_SPACE]);
        let index_end = if is_field_path { word.find("].") } else { None };
        let (text, after) = start.split_at(index_end.map_or(word.len(), |at| at + 2));
        words.push(Word { gap, text });
        rest = after;
    }
    words
}

/// Breaks a line between words. A column that doesn't fit starts a new line, and a wrapped comment
/// gets a new `#`.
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
        // Outdent a long word if that makes it fit.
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

        // A backslash doesn't continue a comment, so the shell would run the next line.
        if length > width && comment.is_empty() {
            lines.extend(continue_command(&mut current, word.text, margin + 2, width));
        } else {
            current.push_str(word.text);
        }
        if word.text == "#" {
            comment = "# ";
        }
    }

    lines.push(current);
    lines
}

/// Appends a command to `current`, breaking it with a backslash at a [`SHELL_SPACE`] as needed.
/// Returns the completed lines, and leaves the last one in `current`.
fn continue_command(
    current: &mut String,
    command: &str,
    margin: usize,
    width: usize,
) -> Vec<String> {
    let limit = width.saturating_sub(CONTINUATION.len());
    let stay_together = |word: &&str, next: &&str| {
        let is_flag_and_value = word.starts_with('-') && !next.starts_with('-');
        let both_fit = margin + display_width(word) + display_width(next) < limit;
        // `without_workflow_commands` would split a `::` at the start of a line into two arguments.
        (is_flag_and_value && both_fit) || next.starts_with("::")
    };

    let words: Vec<&str> = command.split(SHELL_SPACE).collect();
    let mut lines = Vec::new();
    for (index, group) in words.chunk_by(stay_together).enumerate() {
        let group = group.join(" ");
        let length = display_width(&group);
        if index > 0 && display_width(current) + 1 + length > limit {
            lines.push(format!("{current}{CONTINUATION}"));
            *current = " ".repeat(limit.checked_sub(length).unwrap_or(margin).min(margin));
        } else if index > 0 {
            current.push(' ');
        }
        current.push_str(&group);
    }
    lines
}

/// The width of the column that starts at the first word.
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

/// The widths of the first `count` columns. The widest ones shrink, but never below their longest
/// word. That also keeps a command on one line, where other cells can't end up inside it.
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
    use crate::text::printable::without_workflow_commands;
    use crate::text::{Command, text};

    fn at_width(width: usize, page: impl Into<Page>) -> String {
        without_workflow_commands(&Layout { width, has_color: false }.render(&page.into()))
    }

    fn long_command() -> Command {
        Command::new(["kubectl", "delete", "pod", "mq-0", "--namespace", "rabbitmq"])
    }

    #[test]
    fn continues_a_long_command_unless_output_is_piped() {
        let mut page = Page::new();
        page.hint(long_command().comment("why"));
        assert_eq!(
            page.to_string(),
            "hint: kubectl delete pod mq-0 --namespace rabbitmq\n      # why"
        );
        assert_eq!(
            at_width(43, page),
            "hint: kubectl delete pod mq-0 \\\n        --namespace rabbitmq\n      # why"
        );
    }

    #[test]
    fn a_hint_keeps_words_off_the_line_of_a_command() {
        let command = || Command::new(["echo", "a"]);
        let mut page = Page::new();
        page.hint(text!["first: ", command(), " && ", command(), ", then see `", command(), "`"]);
        assert_eq!(
            page.to_string(),
            "hint: first:\n      echo a && echo a\n      then see `echo a`"
        );
    }

    #[test]
    fn continues_example_commands_but_not_settings() {
        assert_eq!(
            reflow("    mqctl install prodmq --dry-run", 26),
            "    mqctl install prodmq \\\n        --dry-run"
        );
        let setting = "    resources: {limits: {memory: 2Gi}}";
        assert_eq!(reflow(setting, 26), setting);
    }

    #[test]
    fn never_continues_a_command_in_a_comment_or_between_table_cells() {
        let whole = long_command().to_string();
        assert!(at_width(30, text!["# or ", long_command()]).ends_with(&format!("# {whole}")));

        let row = [text!["a"], text![long_command()], text!["b"], text!["c"]];
        assert!(at_width(30, Table::new([&row, &row])).contains(&whole));
    }

    #[test]
    fn hostile_names_cannot_change_a_continued_command() {
        for name in [
            "a b ' c d",
            "a b \\",
            "a # b \" c",
            "a\n; reboot",
            "a\u{f8fe}b\u{f8ff}c",
            "spec.a[0].b c",
            "::a::b",
            "##[a] b",
        ] {
            let command = Command::new(["echo", name, "and", name, "--dry-run"]);
            for width in 1..80 {
                let shown = at_width(width, text![command.clone()]);
                assert_eq!(shown.matches(&*shell::quote(name)).count(), 2, "{shown}");

                let lines: Vec<&str> = shown.split(" \\\n").map(str::trim_start).collect();
                assert_eq!(lines.join(" "), command.to_string());
            }
        }
    }

    #[test]
    fn aligns_columns_without_trailing_spaces() {
        let page = Page::from(Table::new([["node", "state"], ["prodmq-0", ""]]));
        assert_eq!(page.to_string(), "node       state\nprodmq-0");
    }

    #[test]
    fn details_are_all_beside_their_steps_or_all_below() {
        let mut page = Page::new();
        page.step("+".into(), "Create a Secret".into(), "new".into());
        page.step("~".into(), "Stop mq-0      ".into(), "after the others".into());

        let beside = "  +  Create a Secret  new\n  ~  Stop mq-0        after the others";
        let below = "  +  Create a Secret\n     new\n  ~  Stop mq-0\n     after the others";
        assert_eq!(at_width(38, page.clone()), beside);
        assert_eq!(at_width(37, page), below);
    }

    #[test]
    fn only_a_page_has_line_breaks() {
        assert_eq!(Page::from("one\r\ntwo").to_string(), "one\ntwo");
        assert_eq!(Page::from(Text::from("one\ntwo")).to_string(), "one\\ntwo");
    }

    #[test]
    fn keeps_a_command_that_fits_on_one_line() {
        let command = Command::new(["kubectl", "get", "pods"]);
        let page = Page::from(text!["run `", command, "` and then read all events"]);

        let narrow = Layout { width: 20, has_color: false };
        assert_eq!(
            narrow.render(&page),
            "run\n  `kubectl get pods`\n  and then read all\n  events"
        );
    }
}
