//! A human-readable page of lines, tables and diffs. It keeps its structure, so it can be wrapped
//! for a narrow terminal, and a name from the cluster can never inject a line.

use std::ops::Range;

use crate::text::printable::printable;
use crate::text::{Style, Text, text};

/// `Display` prints the page as it appears when piped: no color, no wrapping and no trailing
/// newline.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    pub(super) blocks: Vec<Block>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Block {
    Line { head: Text, body: Text },
    Table(Table),
}

/// Columns are left-aligned by default.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    pub(super) rows: Vec<Vec<Text>>,
    pub(super) indent: usize,
    /// The number of spaces between columns.
    pub(super) gap: usize,
    /// Whether it was added with [`Page::step`].
    pub(super) is_step: bool,
}

impl Table {
    pub fn new(rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<Text>>>) -> Self {
        let rows = rows.into_iter().map(|row| row.into_iter().map(Into::into).collect());
        Self { rows: rows.collect(), indent: 0, gap: 3, is_step: false }
    }

    #[must_use]
    pub fn indent(self, indent: usize) -> Self {
        Self { indent, ..self }
    }

    #[must_use]
    pub fn gap(self, gap: usize) -> Self {
        Self { gap, ..self }
    }

    /// For numeric columns.
    #[must_use]
    pub fn align_right(mut self, columns: Range<usize>) -> Self {
        for column in columns {
            let cells: Vec<_> =
                self.rows.iter_mut().filter_map(|row| row.get_mut(column)).collect();
            let width = cells.iter().map(|cell| cell.to_string().len()).max().unwrap_or_default();
            for cell in cells {
                *cell = format!("{:>width$}", cell.to_string()).into();
            }
        }
        self
    }
}

impl Page {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn from_diff(diff: &str) -> Self {
        let mut page = Self::new();
        page.diff(diff);
        page
    }

    /// Adds a line. If it wraps, continuation lines are indented by two more columns.
    pub fn line(&mut self, text: impl Into<Text>) {
        self.fact("", text);
    }

    pub fn lines(&mut self, texts: impl IntoIterator<Item = impl Into<Text>>) {
        for text in texts {
            self.line(text);
        }
    }

    pub fn blank(&mut self) {
        self.line("");
    }

    /// Adds a line whose `body` wraps with a hanging indent. `head` is a label or the leading
    /// columns, including trailing spaces.
    pub fn fact(&mut self, head: impl Into<Text>, body: impl Into<Text>) {
        self.blocks.push(Block::Line { head: head.into(), body: body.into() });
    }

    /// A line such as `hint: …`. `label` includes its colon.
    pub fn labeled(&mut self, style: Style, label: &str, body: impl Into<Text>) {
        self.fact(text![style.text(label), " "], body);
    }

    pub fn warning(&mut self, warning: impl Into<Text>) {
        self.labeled(Style::Warning, "warning:", warning);
    }

    pub fn hint(&mut self, hint: impl Into<Text>) {
        self.labeled(Style::Label, "hint:", hint);
    }

    pub fn table(&mut self, table: Table) {
        self.blocks.push(Block::Table(table));
    }

    /// Adds a step of a plan. If one detail has no room beside its title, all of the page's details
    /// go below their titles.
    pub(crate) fn step(&mut self, sign: Text, title: Text, detail: Text) {
        self.table(Table {
            rows: vec![vec![sign, title, detail]],
            indent: 2,
            gap: 2,
            is_step: true,
        });
    }

    /// Adds a unified diff.
    pub fn diff(&mut self, diff: &str) {
        for line in printable(diff).split('\n') {
            self.line(match line.chars().next() {
                Some('+') => Style::Added.text(line),
                Some('-') => Style::Removed.text(line),
                Some('~') => Style::Changed.text(line),
                _ => line.into(),
            });
        }
    }

    /// Every line and every row, without the layout.
    pub(crate) fn texts(&self) -> Vec<Text> {
        let mut texts = Vec::new();
        for block in &self.blocks {
            match block {
                Block::Line { head, body } => texts.push(text![head, body]),
                Block::Table(table) => {
                    texts.extend(table.rows.iter().map(|row| Text::join(row, " ")));
                }
            }
        }
        texts
    }

    pub fn append(&mut self, other: impl Into<Self>) {
        self.blocks.extend(other.into().blocks);
    }

    /// Indents everything except empty lines.
    #[must_use]
    pub fn indent(mut self, columns: usize) -> Self {
        let spaces = " ".repeat(columns);
        for block in &mut self.blocks {
            match block {
                Block::Line { head, .. } if !head.is_empty() => *head = text![&spaces, &*head],
                Block::Line { body, .. } if !body.is_empty() => *body = text![&spaces, &*body],
                Block::Line { .. } => {}
                Block::Table(table) => table.indent += columns,
            }
        }
        self
    }

    /// Drops the blank line that would have set off a further section.
    pub(crate) fn trim_end(mut self) -> Self {
        self.blocks.pop_if(
            |last| matches!(last, Block::Line { head, body } if head.is_empty() && body.is_empty()),
        );
        self
    }

    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }
}

/// Each line of the string becomes a line of the page, so pass untrusted names through
/// `printable::one_line` first.
impl From<&str> for Page {
    fn from(lines: &str) -> Self {
        let mut page = Self::new();
        // Sanitize before splitting, or the `\r` in `\r\n` would look like a stray control
        // character.
        page.lines(printable(lines).split('\n'));
        page
    }
}

impl From<String> for Page {
    fn from(lines: String) -> Self {
        lines.as_str().into()
    }
}

impl From<Text> for Page {
    fn from(line: Text) -> Self {
        let mut page = Self::new();
        page.line(line);
        page
    }
}

impl From<Table> for Page {
    fn from(table: Table) -> Self {
        Self { blocks: vec![Block::Table(table)] }
    }
}
