//! The text of a new profile: the user's answers, and a comment on each field.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};
use similar::TextDiff;
use strum::VariantArray;

use crate::chart::EmbeddedChart;
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::{
    ChartLookupFn, Credentials, Image, InvalidProfile, Profile, Storage, name_of, read, read_with,
};
use crate::system::yaml;

/// The column of comments begins after this many characters.
const CODE_WIDTH: usize = 36;

/// The lines of a new profile, each with a comment. NAME stands for the name of the profile.
const LINES: [(&str, &str); 42] = [
    ("format: 1", "version of the file format"),
    ("# release: NAME", "Helm release; StatefulSet, Services and pods are named after it"),
    ("namespace: rabbitmq", "mqctl creates it if it does not exist"),
    ("# context: prod-eu1", "the only kube context that mqctl may use; default: any"),
    (
        "# protected: false",
        "true: before mqctl deletes data, you type the release name at a terminal",
    ),
    ("# chart:", "the chart that mqctl installs"),
    ("#   ref: builtin", "builtin is the chart inside mqctl; operator uses the Cluster Operator"),
    ("#   version: 1.0.0", "exact version"),
    ("#   dialect: bitnami", "family of the chart"),
    ("# image:", "container image of the brokers"),
    (
        "#   repository: rabbitmq",
        "without the tag; the built-in chart needs the layout of the official image",
    ),
    ("#   tag: 4.0.5", "RabbitMQ 3.10 to 4.3; takes the place of `version`"),
    (
        "# version: 4.3.6",
        "RabbitMQ version, 3.10 to 4.3; for other image tags, set image.tag instead",
    ),
    ("# replicas: 3", "number of brokers, 1 to 9; use an odd number"),
    ("# resources:", "CPU and memory of each broker"),
    ("#   requests: {cpu: 100m}", "reserved on the node"),
    ("#   limits:", "the most that a broker may use"),
    ("#     memory: 1Gi", "a broker blocks publishers at about half of this"),
    (
        "# plugins: [rabbitmq_mqtt]",
        "in addition to management and Prometheus; the Service gets their ports",
    ),
    (
        "# configuration: heartbeat = 30",
        "lines of rabbitmq.conf; write several lines below `configuration: |`",
    ),
    (
        "# defaultQueueType: classic",
        "for durable queues that clients declare without a type\n\
         classic: stored on one broker, and unavailable while that broker is down\n\
         quorum: replicated, but drops a message after 20 redeliveries, and refuses\n\
         x-max-priority, a global prefetch, and MQTT QoS 1 with a clean session",
    ),
    ("# tls:", "TLS listeners beside the plain ones; default: none"),
    ("#   secret: rabbitmq-tls", "Secret of type kubernetes.io/tls; or instead generate: true"),
    ("#   generate: true", "mqctl creates the certificate; for your own, set secret instead"),
    ("# storage:", "volume of each broker"),
    ("#   class: standard", "StorageClass; default: the default class of the cluster"),
    ("#   size: 8Gi", "at least 64Mi"),
    ("# credentials:", "sources of the secrets, never the secrets themselves"),
    ("#   username: user", "first user of the brokers"),
    ("#   password: {env: PASSWORD}", "or file, command, secret; default: NAME.secrets.yaml"),
    ("#   erlangCookie: {env: COOKIE}", "the same for the Erlang cookie"),
    ("# expose:", "separate Service for clients outside the cluster; default: none"),
    ("#   type: LoadBalancer", "or NodePort; more: mqctl expose --help"),
    ("#   sourceRanges: [10.0.0.0/8]", "networks that may connect"),
    ("# users: []", "logins and Secrets for applications; see: mqctl help profile"),
    ("# definitions: definitions.json", "users, queues and policies to import"),
    ("# values: {}", "other values of the chart"),
    ("# backup: {repository: ../backups}", "a folder or a restic repository for backups"),
    ("# doctor: {ignoreQueues: []}", "queues that may fill up without a warning"),
    ("# timeouts:", "how long mqctl waits"),
    ("#   install: 10m", "for Helm"),
    ("#   boot: 10m", "until the started brokers form one cluster"),
];

/// A field that `mqctl init` asks for or has a flag for.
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

    /// `None` if only a question sets the field.
    pub fn flag(self) -> Option<&'static str> {
        match self {
            Self::Namespace => Some("--namespace"),
            Self::Context => Some("--context"),
            Self::Chart | Self::ChartVersion => Some("--chart"),
            Self::Repository => Some("--image-repository"),
            Self::Tag => Some("--image-tag"),
            Self::Replicas => Some("--replicas"),
            Self::Class => Some("--storage-class"),
            Self::Size => Some("--size"),
            Self::Username => Some("--username"),
            Self::Protected | Self::Memory | Self::QueueType | Self::GeneratedTls => None,
        }
    }

    /// The value that applies without an answer, if there is one to show.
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

    /// The answer as YAML. With quotes, a number or a boolean would be a string.
    fn to_yaml(self, answer: &str) -> String {
        match self {
            Self::Replicas if answer.parse::<i64>().is_ok() => answer.to_owned(),
            Self::Protected | Self::GeneratedTls if answer == "true" => answer.to_owned(),
            _ => yaml::scalar(answer),
        }
    }
}

/// A profile that is not written to a file yet.
#[derive(Clone, Debug, PartialEq)]
pub struct ProfileDraft {
    pub profile: Profile,
    /// The complete text of the file.
    pub text: String,
}

/// The answers for one profile. A field without an answer keeps its default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitAnswers {
    fields: BTreeMap<InitField, String>,
    imported: Option<ImportedRelease>,
    last_lines: String,
}

/// The part of a profile that does not come from answers. It describes an existing Helm release, or
/// the new release of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportedRelease {
    pub release: String,
    /// The value of `chart.ref`.
    pub chart: String,
    /// The value of `chart.version`. The built-in chart needs none.
    pub version: Option<String>,
    /// The value of `chart.dialect`, which is set only if the chart itself does not show its
    /// family.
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

    /// Adds the part of the profile that describes a release.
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

    /// Adds lines to the end of the profile.
    #[must_use]
    pub fn with_lines(mut self, lines: &str) -> Self {
        self.last_lines.push_str(lines);
        self
    }

    /// Creates the profile from the answers, and checks it like any other profile.
    ///
    /// # Errors
    /// Some answers are not valid. The error lists all of them.
    pub fn draft(
        &self,
        path: &Path,
        lookup: ChartLookupFn<'_>,
    ) -> Result<ProfileDraft, InvalidProfile> {
        let text = self.text(&name_of(path));
        let profile = read_with(&text, path, lookup).map_err(|error| error.into_invalid(path))?;
        Ok(ProfileDraft { profile, text })
    }

    /// Returns why the field cannot have this answer, or `None` if it can.
    pub fn refusal(field: InitField, text: &str) -> Option<String> {
        let text = Self::default().with(field, text).text("draft");
        let error = read(&text, Path::new("draft.yaml")).err()?;
        error
            .mistakes
            .into_iter()
            .find(|mistake| mistake.path == field.path())
            .map(|mistake| mistake.message)
    }

    /// Returns the beginnings of the commented lines that would be mistakes in this profile.
    fn hidden_examples(&self) -> Vec<&'static str> {
        let mut hidden = vec!["#   version", "#   dialect"];
        hidden.push(if self.get(InitField::Tag).is_some() { "# version" } else { "#   tag" });
        let generates_tls = self.get(InitField::GeneratedTls).is_some();
        hidden.push(if generates_tls { "#   secret" } else { "#   generate" });
        if self.get(InitField::QueueType).is_none() {
            hidden.push("# defaultQueueType");
        }

        // The values of an imported release may contain the same settings.
        if self.imported.is_some() {
            hidden.extend([
                "# resources",
                "#   requests",
                "#   limits",
                "#     memory",
                "# plugins",
                "# configuration",
                "# tls",
                "#   secret",
            ]);
        }
        hidden
    }

    /// Returns the text of the file. To set a field that is commented out, the user removes `# `
    /// from the beginning of its line.
    pub(super) fn text(&self, name: &str) -> String {
        let mut template = Template::new(name);
        self.fill_in(&mut template, name);

        let mut text = format!(
            "# The RabbitMQ cluster `{name}`. This file contains no secrets, so you can commit \
             it.\n\
             # Lines that are commented out show defaults and examples.\n\n"
        );
        let hidden = self.hidden_examples();
        for Line { code, comment } in template.lines {
            if hidden.iter().any(|start| code.starts_with(start)) {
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

/// The lines of `LINES`, while the answers are filled in.
struct Template {
    lines: Vec<Line>,
}

struct Line {
    /// Begins with `# ` if the field is commented out.
    code: String,
    comment: String,
}

impl Template {
    fn new(name: &str) -> Self {
        let lines = LINES.iter().map(|(code, comment)| Line {
            code: code.replace("NAME", name),
            comment: comment.replace("NAME", name),
        });
        Self { lines: lines.collect() }
    }

    /// Sets the value of a field. Its line and the line of its section are no longer commented out.
    fn set(&mut self, path: &str, value: &str) {
        for index in self.positions(path) {
            let code = &mut self.lines[index].code;
            if code.starts_with("# ") {
                code.drain(..2);
            }
        }
        self.replace_value(path, value);
    }

    /// A line that is commented out stays so.
    fn replace_value(&mut self, path: &str, value: &str) {
        let Some(index) = self.positions(path).pop() else { return };

        let code = &mut self.lines[index].code;
        code.truncate(code.find(':').unwrap_or_default() + 1);
        if !value.is_empty() {
            code.push(' ');
            code.push_str(value);
        }
    }

    /// The index of the line of each key in a path such as `storage.size`.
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

/// Returns the profile that `init` writes without any answer, for commands that need no profile of
/// the user.
pub(crate) fn default_profile() -> Result<Profile, InvalidProfile> {
    read(&InitAnswers::default().text("mqctl-default"), Path::new("mqctl-default.yaml"))
}

/// Returns the difference between two files as a unified diff. It ignores comments and the order of
/// keys.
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
