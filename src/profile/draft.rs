//! The text of a new profile: the user's answers, and a comment on each field. Pure.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};
use similar::TextDiff;

use super::default_queue_type::{self, DefaultQueueType};
use super::{ChartLookupFn, Credentials, Image, InvalidProfile, Profile, Storage, read_with};
use crate::chart::EmbeddedChart;
use crate::tools::yaml;

/// A field that `mqctl init` asks for or has a flag for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InitField {
    Namespace,
    Context,
    Chart,
    Repository,
    Tag,
    Replicas,
    Class,
    Size,
    Username,
}

impl InitField {
    pub const ALL: [Self; 9] = [
        Self::Namespace,
        Self::Context,
        Self::Chart,
        Self::Repository,
        Self::Tag,
        Self::Replicas,
        Self::Class,
        Self::Size,
        Self::Username,
    ];

    /// Returns the path in the profile, the flag, and the value that applies without an answer. The context and the
    /// storage class have no default in mqctl.
    fn facts(self) -> (&'static str, &'static str, Option<&'static str>) {
        match self {
            Self::Namespace => ("namespace", "--namespace", Some("rabbitmq")),
            Self::Context => ("context", "--kube-context", None),
            Self::Chart => ("chart.ref", "--chart", Some("builtin")),
            Self::Repository => ("image.repository", "--image-repository", Some(Image::REPOSITORY)),
            Self::Tag => ("image.tag", "--image-tag", Some(Image::TAG)),
            Self::Replicas => ("replicas", "--replicas", Some("3")),
            Self::Class => ("storage.class", "--storage-class", None),
            Self::Size => ("storage.size", "--size", Some(Storage::SIZE)),
            Self::Username => ("credentials.username", "--username", Some(Credentials::USERNAME)),
        }
    }

    pub fn path(self) -> &'static str {
        self.facts().0
    }

    pub fn flag(self) -> &'static str {
        self.facts().1
    }

    pub fn default(self) -> Option<&'static str> {
        self.facts().2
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
    queue_type: Option<DefaultQueueType>,
    last_lines: String,
}

/// The part of a profile that does not come from answers. It describes an existing Helm release, or the new release of
/// a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportedRelease {
    pub release: String,
    /// The value of `chart.ref`.
    pub chart: String,
    /// The value of `chart.version`. The built-in chart needs none.
    pub version: Option<String>,
    /// The value of `chart.dialect`, which is set only if the chart itself does not show its family.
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
        if EmbeddedChart::from_reference(&imported.chart).is_some() {
            let value = imported.values.remove(default_queue_type::KEY);
            self.queue_type = value.and_then(|value| value.as_str()?.parse().ok());
        }
        self.imported = Some(imported);
        self
    }

    #[must_use]
    pub(crate) fn with_queue_type(mut self, queue_type: DefaultQueueType) -> Self {
        self.queue_type = Some(queue_type);
        self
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
    pub fn draft(&self, path: &Path, lookup: ChartLookupFn<'_>) -> Result<ProfileDraft, InvalidProfile> {
        let text = self.text(&super::name_of(path));
        let profile = read_with(&text, path, lookup).map_err(|error| error.into_invalid(path))?;
        Ok(ProfileDraft { profile, text })
    }

    /// Returns why the field cannot have this answer, or `None` if it can.
    pub fn refusal(&self, field: InitField, text: &str) -> Option<String> {
        let text = self.clone().with(field, text).text("draft");
        let error = super::read(&text, Path::new("draft.yaml")).err()?;
        error.mistakes.into_iter().find(|mistake| mistake.path == field.path()).map(|mistake| mistake.message)
    }

    /// Returns the beginnings of the commented lines that would be mistakes in this profile.
    fn hidden_examples(&self) -> Vec<&'static str> {
        let mut hidden = vec!["#   version", "#   dialect"];
        hidden.push(if self.get(InitField::Tag).is_some() { "# version" } else { "#   tag" });
        if self.queue_type.is_none() {
            hidden.push("# defaultQueueType");
        }
        // The values of an imported release may contain the same settings.
        if self.imported.is_some() {
            hidden.extend([
                "# resources",
                "#   requests",
                "#   limits",
                "# plugins",
                "# configuration",
                "# tls",
                "#   secret",
            ]);
        }
        hidden
    }

    /// Returns the text of the file. To set a field that is commented out, the user removes `# ` from the beginning of
    /// its line.
    fn text(&self, name: &str) -> String {
        let mut lines: Vec<(String, &str)> =
            LINES.iter().map(|(line, comment)| (line.replace("NAME", name), *comment)).collect();
        for field in InitField::ALL {
            match (self.get(field), field.default()) {
                // With quotes, the number would be a text.
                (Some(text), _) if field == InitField::Replicas && text.parse::<i64>().is_ok() => {
                    set(&mut lines, field.path(), text, true);
                }
                (Some(text), _) => set(&mut lines, field.path(), &yaml::scalar(text), true),
                (None, Some(default)) => set(&mut lines, field.path(), default, false),
                (None, None) => {}
            }
        }
        if let Some(queue_type) = self.queue_type {
            set(&mut lines, default_queue_type::KEY, queue_type.as_str(), true);
        }
        let mut values = String::new();
        if let Some(imported) = &self.imported {
            if imported.release != name {
                set(&mut lines, "release", &yaml::scalar(&imported.release), true);
            }
            set(&mut lines, "chart.ref", &yaml::scalar(&imported.chart), true);
            if let Some(version) = &imported.version {
                set(&mut lines, "chart.version", &yaml::scalar(version), true);
            }
            if let Some(dialect) = imported.dialect {
                set(&mut lines, "chart.dialect", dialect, true);
            }
            if !imported.values.is_empty() {
                set(&mut lines, "values", "", true);
                values = yaml::block(&imported.values, 2);
            }
        }
        let hidden = self.hidden_examples();
        lines.retain(|(line, _)| !hidden.iter().any(|start| line.starts_with(start)));
        let lines = lines.iter().map(|(line, comment)| {
            let below = if line == "values:" { values.as_str() } else { "" };
            let comment = comment.replace("NAME", name).replace('\n', &format!("\n{:36} # ", "#"));
            format!("{line:<36} # {comment}\n{below}")
        });
        let head = format!(
            "# The RabbitMQ cluster `{name}`. This file contains no secrets, so you can commit it.\n\
             # Lines that are commented out show defaults and examples.\n\n"
        );
        head + &lines.collect::<String>() + &self.last_lines
    }
}

/// Sets the value of a field. If `is_active`, its line and the line of its section are no longer commented out.
fn set(lines: &mut [(String, &str)], path: &str, value: &str, is_active: bool) {
    let mut at = 0;
    for (depth, key) in path.split('.').enumerate() {
        let start = format!("{:indent$}{key}:", "", indent = 2 * depth);
        let is_line = |(line, _): &(String, &str)| line.strip_prefix("# ").unwrap_or(line).starts_with(&start);
        at += lines[at..].iter().position(is_line).unwrap_or_default();
        if is_active && lines[at].0.starts_with("# ") {
            lines[at].0.drain(..2);
        }
    }
    let line = &mut lines[at].0;
    line.truncate(line.find(':').unwrap_or_default() + 1);
    if !value.is_empty() {
        line.push(' ');
        line.push_str(value);
    }
}

/// The lines of a new profile, each with a comment. NAME stands for the name of the profile.
const LINES: [(&str, &str); 37] = [
    ("format: 1", "version of the file format"),
    ("# release: NAME", "Helm release; StatefulSet, Services and pods are named after it"),
    ("namespace: rabbitmq", "mqctl creates it if it does not exist"),
    ("# context: prod-eu1", "the only kube context that mqctl may use; default: any"),
    ("# protected: false", "true: before mqctl deletes data, you type the release name at a terminal"),
    ("# chart:", "the chart that mqctl installs"),
    ("#   ref: builtin", "builtin is the chart inside mqctl; operator uses the Cluster Operator"),
    ("#   version: 1.0.0", "exact version"),
    ("#   dialect: bitnami", "family of the chart"),
    ("# image:", "container image of the brokers"),
    ("#   repository: rabbitmq", "without the tag; the built-in chart needs the layout of the official image"),
    ("#   tag: 4.0.5", "RabbitMQ 3.10 to 4.3; takes the place of `version`"),
    ("# version: 4.3.6", "RabbitMQ version, 3.10 to 4.3; for other image tags, set image.tag instead"),
    ("# replicas: 3", "number of brokers, 1 to 9; use an odd number"),
    ("# resources:", "CPU and memory of each broker"),
    ("#   requests: {memory: 512Mi}", "reserved on the node; also cpu: 100m"),
    ("#   limits: {memory: 1Gi}", "a broker blocks publishers at about half of this"),
    ("# plugins: [rabbitmq_mqtt]", "in addition to management and Prometheus; the Service gets their ports"),
    ("# configuration: heartbeat = 30", "lines of rabbitmq.conf; write several lines below `configuration: |`"),
    (
        "# defaultQueueType: classic",
        "for durable queues that clients declare without a type\n\
         classic: stored on one broker, and unavailable while that broker is down\n\
         quorum: replicated, but drops a message after 20 redeliveries, and refuses\n\
         x-max-priority, a global prefetch, and MQTT QoS 1 with a clean session",
    ),
    ("# tls:", "TLS listeners beside the plain ones; default: none"),
    ("#   secret: rabbitmq-tls", "Secret of type kubernetes.io/tls; or instead generate: true"),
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
    ("# definitions: definitions.json", "users, queues and policies to import"),
    ("# values: {}", "other values of the chart"),
    ("# timeouts:", "how long mqctl waits"),
    ("#   install: 10m", "for Helm"),
    ("#   boot: 10m", "until the started brokers form one cluster"),
];

/// Returns the profile that `init` writes without any answer, for commands that need no profile of the user.
pub(crate) fn default_profile() -> Result<Profile, InvalidProfile> {
    super::read(&InitAnswers::default().text("mqctl-default"), Path::new("mqctl-default.yaml"))
}

/// Returns the difference between two files as a unified diff. It ignores comments and the order of keys.
pub fn difference(path: &Path, existing: &str, desired: &str) -> String {
    let [existing, desired] = [existing, desired].map(|text| yaml::canonical(text).unwrap_or_default());
    let diff = TextDiff::from_lines(&existing, &desired);
    let text = diff.unified_diff().context_radius(1).header(&path.display().to_string(), "these answers").to_string();
    text.trim_end().to_owned()
}
