//! Human-readable text, with the structure a terminal needs to display it: which parts are commands
//! to paste, and which are verdicts.

use std::fmt;

use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

pub use command::Command;

mod command;
pub(crate) mod command_name;
pub(crate) mod flags;
pub(crate) mod printable;
pub(crate) mod shell;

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
    /// A side note on a fix. Commands inside it don't count as steps of the fix.
    Remark(Text),
    /// A number that fluctuates with traffic, such as `12 messages`.
    Volatile(Text),
}

/// A step of a fix that can be automated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FixStep {
    Command(Command),
    /// Fields to merge into the profile.
    Profile(Map<String, Value>),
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

    pub fn remark(words: impl Into<Self>) -> Self {
        Self(vec![Span::Remark(words.into())])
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

    /// Returns the commands and profile changes, in order.
    pub fn steps(&self) -> Vec<FixStep> {
        let step = |span: &Span| match span {
            Span::Command(command) => Some(FixStep::Command(command.clone())),
            Span::Setting(yaml) => profile_fields(yaml).map(FixStep::Profile),
            Span::Words(_) | Span::Styled(..) | Span::Remark(_) | Span::Volatile(_) => None,
        };
        self.0.iter().filter_map(step).collect()
    }

    /// Returns the commands to run, excluding any in remarks.
    pub(crate) fn commands(&self) -> Vec<&Command> {
        let commands = self.0.iter().filter_map(|span| match span {
            Span::Command(command) => Some(command),
            _ => None,
        });
        commands.collect()
    }

    /// Substitutes `replacement` for each command to run.
    #[must_use]
    pub(crate) fn with_commands(&self, replacement: &Self) -> Self {
        let spans = self.0.iter().flat_map(|span| match span {
            Span::Command(_) => replacement.0.clone(),
            other => vec![other.clone()],
        });
        Self(spans.collect())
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

    pub fn is_empty(&self) -> bool {
        self.to_string().is_empty()
    }

    pub fn has_mqctl_command(&self) -> bool {
        self.0.iter().any(|span| match span {
            Span::Command(command) => command.is_mqctl(),
            Span::Remark(remark) => remark.has_mqctl_command(),
            Span::Words(_) | Span::Styled(..) | Span::Setting(_) | Span::Volatile(_) => false,
        })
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
                Span::Remark(text) | Span::Volatile(text) => write!(formatter, "{text}")?,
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

/// A fix with a remark in a second column: `mqctl plan rmq     shows the remaining changes`.
pub(crate) fn with_remark(fix: impl Into<Text>, remark: impl Into<Text>) -> Text {
    Text::join([fix.into(), Text::remark(remark)], "     ")
}
