//! Generates a new profile from the user's answers, with a comment on each field.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use serde_json::{Map, Value, json};
use similar::TextDiff;
use strum::VariantArray;

use crate::chart::EmbeddedChart;
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::{
    ChartLookupFn, Credentials, Image, InvalidProfile, Profile, Storage, name_of, read, read_with,
};
use crate::system::secret::SecretKind;
use crate::system::yaml;

/// Fields are padded to this width, which leaves 41 of 80 columns for the comment.
const CODE_WIDTH: usize = 36;

/// The lines that a new profile can have, each with its comment. A line that's still commented out
/// is only written if it's one of `InitAnswers::examples`.
const LINES: &[(&str, &str)] = &[
    ("format: 1", "file format version"),
    ("# release:", "Helm release name, used in object names"),
    ("namespace:", "created if it doesn't exist"),
    ("# context:", "refuse to use any other kube context"),
    ("# protected:", "deleting data requires a terminal"),
    ("# chart:", "Helm chart to install"),
    ("#   ref:", "builtin, operator, a path or REPO/CHART"),
    ("#   version:", "exact version"),
    ("#   dialect:", "chart family"),
    ("# image:", "broker container image"),
    ("#   repository:", "without the tag"),
    ("#   tag:", "RabbitMQ version"),
    ("# version: 4.3.8", "RabbitMQ version"),
    ("# replicas:", "1 to 9 brokers; use an odd number"),
    ("# resources:", "CPU and memory per broker"),
    ("#   limits:", "the most a broker can use"),
    ("#     memory:", "a broker is killed above this"),
    (
        "# defaultQueueType:",
        "classic isn't replicated; quorum is, but\ndrops a message after 20 redeliveries\n\
         and rejects some client features",
    ),
    ("# tls:", "adds TLS listeners"),
    ("#   generate:", "or use `secret` for your own certificate"),
    ("# storage:", "each broker's volume"),
    ("#   class:", "omit to use the default StorageClass"),
    ("#   size:", "at least 64Mi"),
    ("# credentials:", "secret sources, never the actual secrets"),
    ("#   username:", "the initial administrator"),
    ("#   password:", "env, file, command or secret"),
    ("#   erlangCookie:", "env, file, command or secret"),
    ("# values:", "additional chart values"),
];

/// A field that `mqctl init` sets from a prompt or a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, VariantArray)]
pub enum InitField {
    Namespace,
    Context,
    Protected,
    Chart,
    ChartVersion,
    Repository,
    Tag,
    Replicas,
    Memory,
    QueueType,
    GeneratedTls,
    Class,
    Size,
    Username,
}

impl InitField {
    /// The path in the profile.
    pub fn path(self) -> &'static str {
        match self {
            Self::Namespace => "namespace",
            Self::Context => "context",
            Self::Protected => "protected",
            Self::Chart => "chart.ref",
            Self::ChartVersion => "chart.version",
            Self::Repository => "image.repository",
            Self::Tag => "image.tag",
            Self::Replicas => "replicas",
            Self::Memory => "resources.limits.memory",
            Self::QueueType => default_queue_type::KEY,
            Self::GeneratedTls => "tls.generate",
            Self::Class => "storage.class",
            Self::Size => "storage.size",
            Self::Username => "credentials.username",
        }
    }

    /// `None` if the field can only be set interactively.
    pub fn flag(self) -> Option<&'static str> {
        match self {
            Self::Namespace => Some("--namespace"),
            Self::Context => Some("--context"),
            Self::Chart => Some("--chart"),
            Self::ChartVersion => Some("--chart-version"),
            Self::Repository => Some("--image-repository"),
            Self::Tag => Some("--image-tag"),
            Self::Replicas => Some("--replicas"),
            Self::Class => Some("--storage-class"),
            Self::Size => Some("--size"),
            Self::Username => Some("--username"),
            Self::Protected | Self::Memory | Self::QueueType | Self::GeneratedTls => None,
        }
    }

    /// The default value, if there is one to show.
    pub fn default(self) -> Option<&'static str> {
        match self {
            Self::Namespace => Some("rabbitmq"),
            Self::Chart => Some("builtin"),
            Self::Repository => Some(Image::REPOSITORY),
            Self::Tag => Some(Image::TAG),
            Self::Replicas => Some("3"),
            Self::Size => Some(Storage::SIZE),
            Self::Username => Some(Credentials::USERNAME),
            Self::Memory => Some("1Gi"),
            Self::Context
            | Self::Protected
            | Self::ChartVersion
            | Self::QueueType
            | Self::GeneratedTls
            | Self::Class => None,
        }
    }

    /// Formats the answer as YAML. Numbers and booleans stay unquoted so they keep their type.
    fn to_yaml(self, answer: &str) -> String {
        match self {
            Self::Replicas if answer.parse::<i64>().is_ok() => answer.to_owned(),
            Self::Protected | Self::GeneratedTls if answer == "true" => answer.to_owned(),
            _ => yaml::scalar(answer),
        }
    }
}

/// A profile that hasn't been written to disk yet.
#[derive(Clone, Debug, PartialEq)]
pub struct ProfileDraft {
    pub profile: Profile,
    /// The complete file contents.
    pub text: String,
    /// Whether it has imported values, in which mqctl may have overlooked a secret.
    pub needs_review: bool,
}

/// The answers for one profile. Unanswered fields keep their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitAnswers {
    fields: BTreeMap<InitField, String>,
    imported: Option<ImportedRelease>,
    links: Vec<SecretLink>,
    last_lines: String,
}

/// A credential that stays in the user's own Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SecretLink {
    pub(crate) kind: SecretKind,
    pub(crate) name: String,
    pub(crate) key: String,
}

/// The part of a profile that doesn't come from answers. It describes an existing Helm release or
/// the target of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportedRelease {
    pub release: String,
    /// The value of `chart.ref`.
    pub chart: String,
    /// The value of `chart.version`. The built-in chart doesn't need one.
    pub version: Option<String>,
    /// The value of `chart.dialect`, set only if the chart family can't be detected.
    pub dialect: Option<&'static str>,
    pub values: Map<String, Value>,
}

impl InitAnswers {
    pub fn get(&self, field: InitField) -> Option<&str> {
        self.fields.get(&field).map(String::as_str)
    }

    #[must_use]
    pub fn with(mut self, field: InitField, text: impl Into<String>) -> Self {
        self.fields.insert(field, text.into());
        self
    }

    /// Sets the field unless it has been answered.
    #[must_use]
    pub(crate) fn with_default(mut self, field: InitField, text: impl Into<String>) -> Self {
        self.fields.entry(field).or_insert_with(|| text.into());
        self
    }

    #[must_use]
    pub(crate) fn with_links(self, links: Vec<SecretLink>) -> Self {
        Self { links, ..self }
    }

    #[must_use]
    pub fn with_release(mut self, mut imported: ImportedRelease) -> Self {
        if EmbeddedChart::from_reference(&imported.chart).is_some()
            && let Some(value) = imported.values.remove(default_queue_type::KEY)
            && let Some(queue_type) = value.as_str().and_then(|text| text.parse().ok())
        {
            self = self.with_queue_type(queue_type);
        }
        self.imported = Some(imported);
        self
    }

    #[must_use]
    pub(crate) fn with_queue_type(self, queue_type: DefaultQueueType) -> Self {
        self.with(InitField::QueueType, queue_type.as_str())
    }

    /// Appends lines to the profile.
    #[must_use]
    pub fn with_lines(mut self, lines: &str) -> Self {
        self.last_lines.push_str(lines);
        self
    }

    /// Builds the profile from the answers and validates it like any other.
    ///
    /// # Errors
    /// Fails with a list of all invalid answers.
    pub fn draft(
        &self,
        path: &Path,
        lookup: ChartLookupFn<'_>,
    ) -> Result<ProfileDraft, InvalidProfile> {
        let text = self.text(&name_of(path));
        let profile = read_with(&text, path, lookup).map_err(|error| error.into_invalid(path))?;
        Ok(ProfileDraft { profile, text, needs_review: self.needs_review() })
    }

    fn needs_review(&self) -> bool {
        self.imported.as_ref().is_some_and(|imported| !imported.values.is_empty())
    }

    /// Returns why this answer is invalid for the field, or `None` if it's valid.
    pub fn refusal(field: InitField, text: &str) -> Option<String> {
        let text = Self::default().with(field, text).text("draft");
        let error = read(&text, Path::new("draft.yaml")).err()?;
        error
            .errors
            .into_iter()
            .find(|diagnostic| diagnostic.path == field.path())
            .map(|diagnostic| diagnostic.message)
    }

    /// Returns the prefixes of the commented-out defaults to show. Each must be safe to uncomment.
    fn examples(&self) -> Vec<&'static str> {
        let mut examples = vec!["# replicas", "# storage", "#   size"];

        // Other charts have their own defaults, and imported values may already set these.
        let chart = self.get(InitField::Chart);
        let is_own_chart = chart.is_none_or(|chart| EmbeddedChart::from_reference(chart).is_some());
        if is_own_chart && self.imported.is_none() {
            examples.extend(["# resources", "#   limits", "#     memory"]);
            if self.get(InitField::Tag).is_none() {
                examples.push("# version");
            }
        }
        examples
    }

    /// Renders the file. Removing the leading `# ` is all it takes to enable a commented-out field.
    pub(super) fn text(&self, name: &str) -> String {
        let mut template = Template::new();
        self.fill_in(&mut template, name);

        let advice = if self.needs_review() {
            "\n# Before you commit it, check `values` for any secret that mqctl overlooked."
        } else {
            " It's safe to commit."
        };
        let mut text = format!(
            "# Profile for the RabbitMQ cluster `{name}`.{advice}\n\
             # See `mqctl help profile` for more settings, or `mqctl export schema` for all.\n\n"
        );
        let examples = self.examples();
        for Line { code, comment } in template.lines {
            if code.starts_with('#') && !examples.iter().any(|start| code.starts_with(start)) {
                continue;
            }

            let comment = comment.replace('\n', &format!("\n{:CODE_WIDTH$} # ", "#"));
            text.push_str(&format!("{code:<CODE_WIDTH$} # {comment}\n"));
            if code == "values:"
                && let Some(imported) = &self.imported
            {
                text.push_str(&yaml::block(&imported.values, 2));
            }
        }
        text + &self.last_lines
    }

    fn fill_in(&self, template: &mut Template, name: &str) {
        for &field in InitField::VARIANTS {
            match (self.get(field), field.default()) {
                (Some(text), _) => template.set(field.path(), &field.to_yaml(text)),
                (None, Some(default)) => template.replace_value(field.path(), default),
                (None, None) => {}
            }
        }

        for SecretLink { kind, name, key } in &self.links {
            let source = json!({"secret": {"name": name, "key": key}});
            template.set(&format!("credentials.{}", kind.key()), &yaml::flow(&source));
        }

        let Some(imported) = &self.imported else { return };
        if imported.release != name {
            template.set("release", &yaml::scalar(&imported.release));
        }
        template.set("chart.ref", &yaml::scalar(&imported.chart));
        if let Some(version) = &imported.version {
            template.set("chart.version", &yaml::scalar(version));
        }
        if let Some(dialect) = imported.dialect {
            template.set("chart.dialect", dialect);
        }
        if !imported.values.is_empty() {
            template.set("values", "");
        }
    }
}

/// A working copy of `LINES` to fill the answers into.
struct Template {
    lines: Vec<Line>,
}

struct Line {
    /// Begins with `# ` if the field is commented out.
    code: String,
    comment: &'static str,
}

impl Template {
    fn new() -> Self {
        let lines = LINES.iter().map(|&(code, comment)| Line { code: code.to_owned(), comment });
        Self { lines: lines.collect() }
    }

    /// Sets a field, uncommenting it and its enclosing sections.
    fn set(&mut self, path: &str, value: &str) {
        for index in self.positions(path) {
            let code = &mut self.lines[index].code;
            if code.starts_with("# ") {
                code.drain(..2);
            }
        }
        self.replace_value(path, value);
    }

    /// Doesn't uncomment the line.
    fn replace_value(&mut self, path: &str, value: &str) {
        let Some(index) = self.positions(path).pop() else { return };

        let code = &mut self.lines[index].code;
        code.truncate(code.find(':').unwrap_or_default() + 1);
        if !value.is_empty() {
            code.push(' ');
            code.push_str(value);
        }
    }

    /// The line index of each key in a path such as `storage.size`.
    fn positions(&self, path: &str) -> Vec<usize> {
        let mut positions = Vec::new();
        let mut index = 0;
        for (depth, key) in path.split('.').enumerate() {
            let start = format!("{}{key}:", "  ".repeat(depth));
            index += self.lines[index..]
                .iter()
                .position(|line| line.code.trim_start_matches("# ").starts_with(&start))
                .unwrap_or_default();
            positions.push(index);
        }
        positions
    }
}

/// Returns the profile that `init` writes by default, for commands that can run without one of the
/// user's.
pub(crate) fn default_profile() -> Result<Profile, InvalidProfile> {
    read(&InitAnswers::default().text("mqctl-default"), Path::new("mqctl-default.yaml"))
}

/// Returns a unified diff of two profiles, ignoring comments and key order.
pub fn difference(path: &Path, existing: &str, desired: &str) -> String {
    let [existing, desired] =
        [existing, desired].map(|text| yaml::canonical(text).unwrap_or_default());
    let diff = TextDiff::from_lines(&existing, &desired);
    let text = diff
        .unified_diff()
        .context_radius(1)
        .header(&path.display().to_string(), "these answers")
        .to_string();
    text.trim_end().to_owned()
}
