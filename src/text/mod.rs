//! Human-readable text, with the structure a terminal needs to display it: which parts are commands
//! to paste, and which are verdicts.

use std::fmt;

use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

pub use command::Command;
pub(crate) use subcommand::Subcommand;

mod command;
pub(crate) mod command_name;
pub(crate) mod flags;
pub(crate) mod numbers;
pub(crate) mod plurals;
pub(crate) mod printable;
pub(crate) mod shell;
mod subcommand;

/// One line of text, made up of spans. `Display` and `Serialize` produce plain text. Build it with
/// `into()` or `text!`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String", inline, description = "")]
pub struct Text(Vec<Span>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Span {
    Words(String),
    Styled(Style, String),
    /// Something to paste into a profile, such as `image: {tag: 4.2.1}`.
    Setting(String),
    Command(Command),
    /// A number that fluctuates with traffic, such as `12 messages`.
    Volatile(Text),
    /// A statement that all is well, such as `mq is ready.`
    AllClear(Text),
}

/// The meaning of a span. Terminals show it as a color, which only reinforces what the words
/// already say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Style {
    Good,
    Warning,
    Bad,
    /// A label such as `hint:`.
    Label,
    Added,
    Changed,
    Removed,
}

impl Style {
    pub fn text(self, words: impl Into<String>) -> Text {
        Text(vec![Span::Styled(self, words.into())])
    }
}

impl Text {
    /// Something to paste into a profile. It's never wrapped, even in a narrow terminal.
    pub fn setting(yaml: impl Into<String>) -> Self {
        Self(vec![Span::Setting(yaml.into())])
    }

    /// Marks a message or client count. A plan stays valid if nothing but these counts changes.
    pub(crate) fn volatile(count: impl Into<Self>) -> Self {
        Self(vec![Span::Volatile(count.into())])
    }

    #[must_use]
    pub(crate) fn without_volatile(mut self) -> Self {
        self.0.retain(|span| !matches!(span, Span::Volatile(_)));
        self
    }

    /// Marks a line that mustn't be printed if something turns out to be wrong.
    pub(crate) fn all_clear(line: Self) -> Self {
        Self(vec![Span::AllClear(line)])
    }

    pub(crate) fn is_all_clear(&self) -> bool {
        matches!(self.0[..], [Span::AllClear(_)])
    }

    pub fn push(&mut self, more: impl Into<Self>) {
        self.0.extend(more.into().0);
    }

    /// Appends `   # comment`, which both shells and YAML ignore.
    #[must_use]
    pub fn comment(mut self, comment: impl fmt::Display) -> Self {
        self.push(format!("   # {comment}"));
        self
    }

    /// Pads the text with trailing spaces to `width` characters.
    #[must_use]
    pub fn padded(mut self, width: usize) -> Self {
        let missing = width.saturating_sub(self.to_string().chars().count());
        self.push(" ".repeat(missing));
        self
    }

    pub fn join(parts: impl IntoIterator<Item = impl Into<Self>>, separator: &str) -> Self {
        let mut joined = Self::default();
        for (position, part) in parts.into_iter().enumerate() {
            if position > 0 {
                joined.push(separator);
            }
            joined.push(part);
        }
        joined
    }

    /// Numbers the things that a user has to do, if there are several.
    pub(crate) fn steps(steps: Vec<Self>) -> Self {
        if steps.len() == 1 {
            return Self::join(steps, "");
        }
        let numbered = steps.into_iter().zip(1..).map(|(step, n)| text![format!("({n}) "), step]);
        Self::join(numbered, "; ")
    }

    pub fn is_empty(&self) -> bool {
        self.to_string().is_empty()
    }

    pub fn has_mqctl_command(&self) -> bool {
        self.0.iter().any(|span| matches!(span, Span::Command(command) if command.is_mqctl()))
    }

    /// Splits the text so that each command has a line to itself. Anything else on that line would
    /// get pasted with it, and an interactive zsh doesn't even ignore comments.
    ///
    /// Prose and commands alternate, starting and ending with prose, which may be empty.
    pub(crate) fn command_lines(&self) -> Vec<Self> {
        let mut lines = Vec::new();
        let mut prose = Self::default();
        for span in &self.0 {
            let before = prose.to_string();
            match (span, lines.last_mut().map(|Self(spans)| &mut spans[..])) {
                (Span::Command(next), Some([Span::Command(last)]))
                    if matches!(before.trim(), "&&" | "|") =>
                {
                    *last = last.clone().unquoted(before.trim()).unquoted(next);
                    prose = Self::default();
                }
                // In backticks or parentheses, a sentence merely mentions the command.
                (Span::Command(command), _) if !before.ends_with(['`', '(']) => {
                    lines.extend([std::mem::take(&mut prose), command.clone().into()]);
                }
                _ => prose.0.push(span.clone()),
            }
        }
        lines.push(prose);

        for line in &mut lines[1..] {
            line.trim_separator();
        }
        lines
    }

    /// Removes the punctuation and padding that set this text off from a command.
    fn trim_separator(&mut self) {
        for span in &mut self.0 {
            let Span::Words(words) = span else { break };
            *words = words.trim_start_matches([' ', ',', ';', '.']).to_owned();
            if !words.is_empty() {
                break;
            }
        }
    }

    #[must_use]
    pub(crate) fn trim_end(mut self) -> Self {
        for span in self.0.iter_mut().rev() {
            let Span::Words(words) = span else { break };
            words.truncate(words.trim_end().len());
            if !words.is_empty() {
                break;
            }
        }
        self
    }

    pub(crate) fn spans(&self) -> &[Span] {
        &self.0
    }
}

/// Parses a setting. Returns `None` if it's only a description of the change, which happens when
/// mqctl doesn't know the chart's key for it.
pub(crate) fn profile_fields(setting: &str) -> Option<Map<String, Value>> {
    let fields: Map<String, Value> = serde_yaml::from_str(setting).ok()?;
    fields.keys().all(|key| !key.contains(' ')).then_some(fields)
}

impl From<String> for Text {
    fn from(words: String) -> Self {
        Self(vec![Span::Words(words)])
    }
}

impl From<&str> for Text {
    fn from(words: &str) -> Self {
        words.to_owned().into()
    }
}

impl From<&String> for Text {
    fn from(words: &String) -> Self {
        words.clone().into()
    }
}

impl From<&Self> for Text {
    fn from(text: &Self) -> Self {
        text.clone()
    }
}

impl From<Command> for Text {
    fn from(command: Command) -> Self {
        Self(vec![Span::Command(command)])
    }
}

impl fmt::Display for Text {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for span in &self.0 {
            match span {
                Span::Words(words) | Span::Styled(_, words) | Span::Setting(words) => {
                    formatter.write_str(words)?;
                }
                Span::Command(command) => write!(formatter, "{command}")?,
                Span::Volatile(text) | Span::AllClear(text) => write!(formatter, "{text}")?,
            }
        }
        Ok(())
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Concatenates strings, commands and [`Text`]s: `text!["finish it with: ", mqctl!["recover",
/// name]]`.
macro_rules! text {
    ($($part:expr),+ $(,)?) => {
        $crate::text::Text::join([$($crate::text::Text::from($part)),+], "")
    };
}

/// An mqctl [`Command`] for this run's cluster: `mqctl!["recover", name, "--yes"]`. Each argument
/// becomes one word, and can be anything that implements `Display`.
macro_rules! mqctl {
    ($($word:expr),+ $(,)?) => {
        $crate::text::Command::mqctl([$($word.to_string()),+])
    };
}

pub(crate) use {mqctl, text};
