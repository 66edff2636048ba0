//! The format and validation of the journal's ConfigMap.

use std::fmt;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Journal, older_formats};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::{self, Metadata};
use crate::kube::target::{MANAGED_BY, Target};
use crate::text::printable::one_line;
use crate::text::{Command, Text, mqctl};

/// The format version. mqctl rejects newer versions, because its next write would drop anything it
/// doesn't understand.
pub const FORMAT: u64 = 4;
const FORMAT_KEY: &str = "format";
const CONTENT_KEY: &str = "journal.json";

/// Half of the ConfigMap size limit. A padded journal would leave no room for the next operation,
/// so it's treated as damaged and `abandon` replaces it.
const MAX_BYTES: usize = 512 << 10;

/// The journal as found in the cluster. `version` is the `resourceVersion` that a write must
/// specify.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum StoredJournal {
    /// It wasn't read, for example because the user doesn't have permission.
    #[default]
    Unknown,
    Missing,
    /// There's no ConfigMap yet, but an earlier mqctl recorded this in annotations.
    Unsaved(Box<Journal>),
    Present {
        version: String,
        format: u64,
        content: Box<Journal>,
    },
    Unusable {
        version: String,
        problem: Problem,
    },
}

/// Why a journal is unusable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// It's invalid, or contradicts other objects.
    Damaged(String),
    /// A newer mqctl wrote it in this format.
    Newer(u64),
    /// Another program owns a ConfigMap with that name.
    Foreign,
    /// The objects needed to verify it couldn't be read, for this reason.
    Unverified(String),
}

/// The ConfigMap around the journal.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Envelope {
    metadata: Metadata,
    immutable: bool,
    data: Map<String, Value>,
}

impl Envelope {
    /// An unreadable ConfigMap comes back without mqctl's label, so it's never overwritten.
    fn read(config_map: &Value) -> Self {
        objects::parse(config_map).unwrap_or_default()
    }

    fn text(&self, key: &str) -> &str {
        self.data.get(key).and_then(Value::as_str).unwrap_or_default()
    }
}

impl StoredJournal {
    /// Reads the ConfigMap. This never fails, so that `status` and `doctor` work with any content.
    pub fn read(config_map: &Value) -> Self {
        let envelope = Envelope::read(config_map);
        let version = envelope.metadata.resource_version.clone();
        match parse(&envelope) {
            Ok(_) if envelope.text(CONTENT_KEY).len() > MAX_BYTES => {
                Self::Unusable { version, problem: Problem::Damaged("it is too large".to_owned()) }
            }
            Ok((format, journal)) => Self::Present { version, format, content: Box::new(journal) },
            Err(problem) => Self::Unusable { version, problem },
        }
    }

    /// The journal of a release that has no ConfigMap, given mqctl's Secret and the StatefulSet.
    pub(crate) fn without_config_map(secret: &Value, stateful_set: &Value) -> Self {
        older_formats::from_annotations(secret, stateful_set)
            .and_then(|content| parse_content(&content.to_string()).ok())
            .map_or(Self::Missing, |journal| Self::Unsaved(Box::new(journal)))
    }

    /// Whether the next write is the first in today's format.
    pub(crate) fn predates_format(&self) -> bool {
        match self {
            Self::Missing | Self::Unsaved(_) => true,
            Self::Present { format, .. } => *format < FORMAT,
            Self::Unknown | Self::Unusable { .. } => false,
        }
    }

    /// Whether the next run would understand this ConfigMap, whatever its size.
    pub(crate) fn validate(config_map: &Value) -> Result<(), Problem> {
        parse(&Envelope::read(config_map)).map(drop)
    }

    pub fn content(&self) -> Option<&Journal> {
        match self {
            Self::Present { content, .. } | Self::Unsaved(content) => Some(content),
            Self::Unknown | Self::Missing | Self::Unusable { .. } => None,
        }
    }

    pub(crate) fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Unusable { problem, .. } => Some(problem),
            Self::Unknown | Self::Missing | Self::Unsaved(_) | Self::Present { .. } => None,
        }
    }

    /// `None` if the ConfigMap isn't known to exist.
    pub(crate) fn version(&self) -> Option<&str> {
        match self {
            Self::Present { version, .. } | Self::Unusable { version, .. } => Some(version),
            Self::Unknown | Self::Missing | Self::Unsaved(_) => None,
        }
    }

    /// The same ConfigMap with new contents, as the basis for the next write.
    pub(crate) fn with_content(&self, journal: Journal) -> Self {
        let content = Box::new(journal);
        match self.clone() {
            Self::Present { version, format, .. } => Self::Present { version, format, content },
            Self::Unusable { version, .. } => Self::Present { version, format: FORMAT, content },
            Self::Unsaved(_) => Self::Unsaved(content),
            absent @ (Self::Unknown | Self::Missing) => absent,
        }
    }
}

/// Returns the stored format, and the contents in today's.
fn parse(envelope: &Envelope) -> Result<(u64, Journal), Problem> {
    if envelope.metadata.label(MANAGED_BY) != Some("mqctl") || envelope.immutable {
        return Err(Problem::Foreign);
    }

    let format = match envelope.text(FORMAT_KEY).parse() {
        Ok(format @ 1..=FORMAT) => format,
        Ok(newer) if newer > FORMAT => return Err(Problem::Newer(newer)),
        _ => return Err(Problem::Damaged(format!("`{FORMAT_KEY}` is not a format number"))),
    };

    let mut text = envelope.text(CONTENT_KEY).to_owned();
    if format < FORMAT
        && let Ok(mut content) = serde_json::from_str(&text)
    {
        older_formats::migrate(&mut content);
        text = content.to_string();
    }
    Ok((format, parse_content(&text)?))
}

fn parse_content(text: &str) -> Result<Journal, Problem> {
    // serde's message would quote the content, which anyone may have written.
    let journal: Journal = serde_json::from_str(text).map_err(|error| {
        let (line, column) = (error.line(), error.column());
        Problem::Damaged(format!("`{CONTENT_KEY}` is invalid at line {line}, column {column}"))
    })?;
    if let Some(field) = journal.invalid_field() {
        return Err(Problem::Damaged(format!("`{field}` has an invalid value")));
    }
    if !is_printable(&json!(journal)) {
        return Err(Problem::Damaged("it contains control characters".to_owned()));
    }
    Ok(journal)
}

/// Whether each string can be printed as part of a line. A pod template may contain whole scripts,
/// but is never printed.
pub(super) fn is_printable(value: &Value) -> bool {
    match value {
        Value::String(text) => one_line(text) == *text,
        Value::Array(elements) => elements.iter().all(is_printable),
        Value::Object(_) if objects::kind(value) == "StatefulSet" => true,
        Value::Object(fields) => fields.values().all(is_printable),
        Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}

impl Journal {
    /// Builds the ConfigMap. `version` is the `resourceVersion` of the object to replace.
    pub fn manifest(&self, target: &Target, name: &str, version: Option<&str>) -> Value {
        let mut content = json!(self);
        if let Some(fields) = content.as_object_mut() {
            fields.retain(|_, value| !value.is_null() && *value != json!([]));
        }

        let mut metadata =
            json!({"name": name, "namespace": target.namespace, "labels": target.own_labels()});
        if let Some(version) = version {
            metadata["resourceVersion"] = version.into();
        }
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata,
            "data": {FORMAT_KEY: FORMAT.to_string(), CONTENT_KEY: content.to_string()},
        })
    }
}

impl Problem {
    /// The error for a command that would change the release. `name` is the ConfigMap name.
    pub(crate) fn refusal(&self, target: &Target, name: &str, profile: &str) -> Failure {
        let kind = match self {
            Self::Unverified(_) => ErrorKind::Unreachable,
            Self::Damaged(_) | Self::Newer(_) | Self::Foreign => ErrorKind::Mismatch,
        };
        let show = target.kubectl(&["get", "configmap", name, "--output", "yaml"]);

        Failure::before_changes(kind, self.describe(target))
            .hint(show.comment("shows the journal"))
            .hint(self.recovery_hint(target, name, profile))
            .code(ErrorCode::Journal)
    }

    pub(crate) fn describe(&self, target: &Target) -> String {
        format!("the journal for `{}` {self}", target.release)
    }

    /// The command that resolves the problem, and a remark about it.
    pub(crate) fn recovery(
        &self,
        target: &Target,
        name: &str,
        profile: &str,
    ) -> (Command, &'static str) {
        match self {
            Self::Damaged(_) => (mqctl!["abandon", profile], "starts a new journal"),
            Self::Newer(_) => (mqctl!["version"], "shows this version; install a newer one"),
            Self::Foreign => {
                (target.kubectl(&["delete", "configmap", name]), "if nothing else needs it")
            }
            Self::Unverified(_) => (
                target.kubectl(&["auth", "can-i", "list", "controllerrevisions"]),
                "checks the permission that mqctl needs",
            ),
        }
    }

    pub(crate) fn recovery_hint(&self, target: &Target, name: &str, profile: &str) -> Text {
        let (command, remark) = self.recovery(target, name, profile);
        command.comment(remark)
    }
}

/// Continues the sentence "the journal …".
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged(reason) => write!(f, "is damaged: {reason}"),
            Self::Newer(format) => {
                write!(f, "was written by a newer mqctl (format {format}; this one reads {FORMAT})")
            }
            Self::Foreign => {
                f.write_str("cannot be stored: another ConfigMap already has its name")
            }
            Self::Unverified(reason) => write!(f, "cannot be verified: {reason}"),
        }
    }
}
