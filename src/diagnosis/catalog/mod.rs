//! A catalog of known RabbitMQ, Kubernetes and Helm messages, each with its cause and fix. It's
//! shared by `doctor`, `explain` and the wait steps. The entries are in the YAML files in this
//! directory.

use std::sync::{LazyLock, OnceLock};

use clap::ValueEnum as _;
use regex::Regex;
use serde::{Deserialize, Deserializer};

use crate::diagnosis::finding::ClientEffect;
use crate::diagnosis::finding::{Fix, Risk};
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::rabbitmq::log::events;
use crate::system::pattern::pattern;
use crate::text::Command;
use crate::text::mqctl;

pub(crate) mod discarded;
pub(crate) mod search;

const FILES: [&str; 4] = [
    include_str!("kubernetes.yaml"),
    include_str!("start.yaml"),
    include_str!("running.yaml"),
    include_str!("pasted.yaml"),
];

/// All messages. Causes come before their consequences, and specific patterns before general ones.
#[expect(clippy::expect_used, reason = "a test loads every message")]
pub static MESSAGES: LazyLock<Vec<KnownMessage>> = LazyLock::new(|| {
    let parse = |file| {
        serde_yaml::from_str::<Vec<KnownMessage>>(file).expect("the embedded catalog is valid")
    };
    FILES.into_iter().flat_map(parse).collect()
});

/// A catalog entry. Its strings may refer to named groups in its patterns, such as `{key}`, and to
/// the fields of `Subject`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownMessage {
    /// Only what the message proves.
    cause: String,
    /// What may be behind it, most common first. A fix for only one of them has to say so.
    #[serde(default)]
    pub(crate) possible_causes: Vec<String>,
    #[serde(deserialize_with = "code")]
    pub code: ErrorCode,
    #[serde(default)]
    pub origin: Origin,
    pub(crate) name: Option<Name>,
    /// Regular expressions, any of which may match a line.
    patterns: Vec<String>,
    /// What the user must do before `run`.
    fix: Option<String>,
    /// An mqctl or kubectl command, which is split on spaces.
    run: Option<Run>,
    remark: Option<String>,
    /// How `doctor` works out the exact fix. `explain` doesn't know the cluster, so it prints `fix`
    /// and points to `doctor`.
    pub(crate) computed: Option<ComputedFix>,
    /// The kind of damaged file, if mqctl can repair it.
    pub(crate) file: Option<FileKind>,
    /// What following the fix can lose, if anything. `none; TEXT` only adds a caution.
    #[serde(default = "Risk::none", deserialize_with = "risk")]
    pub risk: Risk,
    /// The next boot may succeed on its own, for example because a peer is up by then.
    #[serde(default)]
    pub(crate) transient: bool,
    /// The message can be harmless: healthy applications, unrelated traffic or a successful boot
    /// also cause it.
    #[serde(default)]
    pub(crate) minor: bool,
    /// Many causes lead to this message, so `explain` reports it only if it finds nothing better.
    #[serde(default)]
    pub(crate) symptom: bool,
    /// What happens to the client that the message is about.
    #[serde(default)]
    effect: Option<Effect>,
    /// The codes of other findings that describe the same event, and know more about it.
    #[serde(default, deserialize_with = "codes")]
    pub(crate) explained_by: Vec<ErrorCode>,
    /// Where the message appears, or the version that was seen to print it.
    pub source: Option<String>,
    /// Background on the problem, which may not contain the message.
    pub further_reading: Option<String>,
    pub example: String,
    #[serde(skip)]
    compiled: OnceLock<Regex>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Effect {
    Refused,
    Disconnected,
    /// Healthy applications, health checks or a restart keep causing the message.
    Harmless,
}

/// Where a message appears, which determines when it applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Origin {
    /// The API server's reason for rejecting a pod.
    Admission,
    Scheduler,
    /// A PVC event.
    Claim,
    /// An event on a pod's node. The cause is worded to follow "the node".
    Node,
    /// An image pull error.
    Registry,
    /// A pod event or status. The cause is worded to follow "a broker cannot start:".
    Pod,
    /// A probe failure event, including the probe's output.
    Probe,
    /// The log of a broker that isn't serving clients. The cause is worded as for `Pod`.
    Start,
    /// Like `Start`, but a `doctor` rule needs more evidence than the message alone.
    Rule,
    /// A running broker's log. Only recent messages count.
    Broker,
    /// Like `Broker`, but the problem may be over, so the message only adds detail to an existing
    /// finding with the same code.
    State,
    /// A running broker's log, showing that it discarded unreadable data at startup.
    Loss,
    /// Like `Loss`, but for replicated data. The named groups in its patterns identify that data.
    LossOfCopy,
    /// A running broker's reason for closing a connection or channel.
    Client,
    /// Text pasted into `explain`. `doctor` detects these problems directly.
    #[default]
    Pasted,
}

/// A message that a `doctor` rule looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Name {
    BlankMember,
    CookieRejected,
    CookieUnusable,
    DeniedAtStart,
    FailedBoot,
    FlagRequired,
    FlagUnsupported,
    ForcedBoot,
    GlobalPrefetch,
    Inconsistent,
    InvalidConfiguration,
    KilledByProbe,
    NoLeader,
    NoTables,
    OtherDatabase,
    ProbeRefused,
    UnresolvedHost,
    ReadOnlyTables,
    UpgradeLock,
    VolumeFull,
    WrongPassword,
}

impl Name {
    #[expect(clippy::expect_used, reason = "the rule tests cover every name")]
    pub(crate) fn message(self) -> &'static KnownMessage {
        MESSAGES.iter().find(|message| message.name == Some(self)).expect("a known name")
    }

    pub(crate) fn pattern(self) -> &'static Regex {
        self.message().regex()
    }
}

/// A fix that depends on the chart or the release's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ComputedFix {
    AllowDiscovery,
    AnyNode,
    AnyZone,
    DescribeVolume,
    DetachVolume,
    /// The user applies `fix` by hand, wherever the release is defined.
    Edit,
    /// Like `Edit`, but for rabbitmq.conf.
    EditConfiguration,
    ExportAuthority,
    LabelNode,
    LongerTimeout,
    MoreMemory,
    MoreOpenFiles,
    NodeOfVolume,
    NumericUser,
    OpenFiles,
    OtherRegistry,
    OwnFiles,
    OwnHostname,
    OwnUser,
    PreviousVersion,
    PullPolicy,
    PullSecret,
    Reapply,
    RecoverDamaged,
    RemoveSetting,
    RemoveVariable,
    RestoreSecret,
    SimplerProbe,
    SmallerRequest,
    Toleration,
    WritableRoot,
    WritableVolume,
}

/// A kind of file that `repair_file.erl` can repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum FileKind {
    FeatureFlags,
    /// `meta.dets` and `recovery.dets`, which only speed up startup.
    Hints,
    MemberList,
    MetadataConfig,
    MetadataLog,
    /// A classic queue index in the RabbitMQ 3 format.
    QueueIndex,
    QueueLog,
    Segment,
}

fn code<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ErrorCode, D::Error> {
    ErrorCode::from_str(&String::deserialize(deserializer)?, false)
        .map_err(serde::de::Error::custom)
}

fn codes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<ErrorCode>, D::Error> {
    let names = Vec::<String>::deserialize(deserializer)?;
    let parse = |name: &String| ErrorCode::from_str(name, false).map_err(serde::de::Error::custom);
    names.iter().map(parse).collect()
}

/// An entry's risk is `none`, `none; CAUTION` or a loss.
fn risk<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Risk, D::Error> {
    let risk = String::deserialize(deserializer)?;
    Ok(match risk.split_once("; ") {
        Some(("none", caution)) => Risk::none().caution(caution),
        _ => Risk::loss(risk),
    })
}

/// The command of a catalog entry, by what it does.
#[derive(Deserialize)]
#[serde(try_from = "String")]
enum Run {
    Inspect(String),
    Operation(String),
    InPlace(String),
    DeletePod(String),
}

impl TryFrom<String> for Run {
    type Error = String;

    fn try_from(template: String) -> Result<Self, String> {
        let kind = match template.split(' ').collect::<Vec<_>>()[..] {
            ["mqctl", "doctor" | "explain" | "logs" | "plan" | "status", ..]
            | ["mqctl", "clients", "list", ..]
            | ["kubectl", "describe" | "get" | "logs", ..]
            | ["kubectl", "config", "get-contexts"] => Self::Inspect,
            ["mqctl", _, ..] => Self::Operation,
            ["kubectl", "uncordon", _] => Self::InPlace,
            ["kubectl", "delete", "pod", "{pod}"] => Self::DeletePod,
            _ => return Err(format!("the risk of `{template}` is unknown")),
        };
        Ok(kind(template))
    }
}

impl KnownMessage {
    /// A message about a client means that it was refused, unless the entry says otherwise.
    pub(crate) fn client_effect(&self, is_about_client: bool) -> Option<ClientEffect> {
        match self.effect {
            Some(Effect::Refused) => Some(ClientEffect::Refused),
            Some(Effect::Disconnected) => Some(ClientEffect::Disconnected),
            Some(Effect::Harmless) => None,
            None => is_about_client.then_some(ClientEffect::Refused),
        }
    }

    pub(crate) fn regex(&self) -> &Regex {
        self.compiled.get_or_init(|| pattern(&format!("(?m){}", self.patterns.join("|"))))
    }

    pub(crate) fn find_in(&'static self, line: &str) -> Option<Match> {
        let regex = self.regex();
        let captures = regex.captures(line)?;
        let groups = regex
            .capture_names()
            .flatten()
            .filter_map(|name| Some((name, captures.name(name)?.as_str().to_owned())));
        Some(Match { message: self, line: line.to_owned(), groups: groups.collect() })
    }
}

fn with_origins(origins: &[Origin]) -> impl Iterator<Item = &'static KnownMessage> {
    MESSAGES.iter().filter(|message| origins.contains(&message.origin))
}

/// Returns the first message from these origins that matches any of the lines.
pub(crate) fn find(origins: &[Origin], lines: &[String]) -> Option<Match> {
    with_origins(origins).find_map(|message| lines.iter().find_map(|line| message.find_in(line)))
}

/// Only matches at the start of the line, because the rest may be client-controlled.
pub(crate) fn find_at_start(origins: &[Origin], line: &str) -> Option<Match> {
    with_origins(origins)
        .find(|message| message.regex().find(line).is_some_and(|found| found.start() == 0))?
        .find_in(line)
}

/// Returns the message that explains a failed boot. The log must have been filtered by `trusted`.
///
/// Identifying a damaged file can take all of the log's events. For other causes, the stated
/// failure reasons take precedence.
pub(crate) fn explain_start(origins: &[Origin], log: &str) -> Option<Match> {
    let reasons = events::reasons(log);
    let anywhere = find(origins, &events::all(log));
    match anywhere {
        Some(found) if found.message.code == ErrorCode::DamagedData && !reasons.is_empty() => {
            Some(found)
        }
        Some(found) if found.message.code == ErrorCode::DamagedData => None,
        _ => find(origins, &reasons).or(anywhere),
    }
}

/// What a message is about.
pub(crate) struct Subject<'a> {
    /// `{name}`: the profile.
    pub(crate) name: &'a str,
    pub(crate) pod: &'a str,
    pub(crate) node: &'a str,
    /// `{conf}`: where the RabbitMQ configuration is in the profile.
    pub(crate) conf: &'a str,
    pub(crate) target: Option<&'a Target>,
}

impl Subject<'_> {
    /// Placeholders for the user to fill in.
    pub(crate) const UNKNOWN: Self =
        Self { name: "NAME", pod: "POD", node: "NODE", conf: "the configuration", target: None };
}

/// A known message in a line.
#[derive(Clone)]
pub(crate) struct Match {
    pub(crate) message: &'static KnownMessage,
    pub(crate) line: String,
    groups: Vec<(&'static str, String)>,
}

impl Match {
    pub(crate) fn group(&self, name: &str) -> &str {
        self.groups.iter().find(|(group, _)| *group == name).map_or("", |(_, text)| text)
    }

    /// Replaces everything captured from the line with `…`.
    pub(crate) fn without_names(&self) -> Self {
        let groups = self.groups.iter().map(|(group, _)| (*group, "…".to_owned())).collect();
        Self { groups, ..self.clone() }
    }

    pub(crate) fn cause(&self) -> String {
        self.fill(&self.message.cause, &Subject::UNKNOWN)
    }

    /// A line of evidence for a match that nothing confirms.
    pub(crate) fn as_guess(&self) -> String {
        let page = mqctl!["explain", self.message.code].offline();
        format!("a guess, from the wording alone: {} (see `{page}`)", self.cause())
    }

    /// The manual part of the fix, without the command.
    pub(crate) fn instruction(&self, subject: &Subject<'_>) -> String {
        self.fill(self.message.fix.as_deref().unwrap_or_default(), subject)
    }

    pub(crate) fn fix(&self, subject: &Subject<'_>) -> Fix {
        let KnownMessage { fix, run, remark, computed, .. } = self.message;
        let instruction: Fix = fix.iter().map(|_| Fix::manual(self.instruction(subject))).collect();

        if computed.is_some() && run.is_none() {
            let doctor = self.step(&Run::Inspect("mqctl doctor {name}".to_owned()), subject);
            return instruction.then(doctor).note("prints the exact fix");
        }

        let fix = instruction.then(run.as_ref().map(|run| self.step(run, subject)));
        match remark {
            Some(remark) => fix.note(self.fill(remark, subject)),
            None => fix,
        }
    }

    fn step(&self, run: &Run, subject: &Subject<'_>) -> Fix {
        const PLACEHOLDERS: [(&str, &str); 4] = [
            ("NAME", "the profile or release name"),
            ("POD", "the pod's name"),
            ("NODE", "the node's name"),
            ("BACKUP", "a definitions file"),
        ];

        let (Run::Inspect(template)
        | Run::Operation(template)
        | Run::InPlace(template)
        | Run::DeletePod(template)) = run;
        let command = self.command(template, subject);
        let mut fix = match run {
            Run::Inspect(_) => Fix::inspect(command),
            Run::Operation(_) => Fix::operation(command),
            Run::InPlace(_) => Fix::in_place(command),
            Run::DeletePod(_) => Fix::deleting(command, &[subject.pod]),
        };

        for (name, description) in PLACEHOLDERS {
            if template.split([' ', '=']).any(|word| self.fill(word, subject) == name) {
                fix = fix.placeholder(name, description);
            }
        }
        fix
    }

    /// Splits the template before filling it in, so that each name stays a single quoted argument.
    fn command(&self, template: &str, subject: &Subject<'_>) -> Command {
        let words: Vec<String> = template.split(' ').map(|word| self.fill(word, subject)).collect();
        let arguments = &words[1..];

        match (words[0].as_str(), subject.target) {
            ("mqctl", _) if arguments[0] == "explain" => Command::mqctl(arguments).offline(),
            ("mqctl", _) => Command::mqctl(arguments),
            (_, Some(target)) => target.kubectl(&[]).args(arguments),
            (_, None) => Command::new(&words),
        }
    }

    fn fill(&self, template: &str, subject: &Subject<'_>) -> String {
        let Subject { name, pod, node, conf, .. } = *subject;
        let fields = [("name", name), ("pod", pod), ("node", node), ("conf", conf)];
        let groups = self.groups.iter().map(|(group, text)| (*group, text.as_str()));

        let mut filled = template.to_owned();
        for (key, value) in fields.into_iter().chain(groups) {
            filled = filled.replace(&format!("{{{key}}}"), value);
        }
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knows_an_immutable_field_by_its_name() {
        for (kind, field, is_known) in [
            ("StatefulSet.apps", "volumeClaimTemplates", true),
            ("The StatefulSet", "selector", true),
            ("Deployment.apps", "selector", false),
        ] {
            let line = format!(
                "{kind} \"q\" is invalid: spec.{field}: Invalid value: null: field is immutable"
            );
            let code = find(&[Origin::Pasted], &[line]).map(|found| found.message.code);
            assert_eq!(code == Some(ErrorCode::Immutable), is_known, "{kind} {field}");
        }
    }
}
