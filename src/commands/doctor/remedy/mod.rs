//! Finds the cause and the fix for a known message of RabbitMQ, Kubernetes or a registry.

use regex::Regex;

use regex::Captures;
use serde_json::Value;

use super::snapshot::{BrokerSnapshot, Snapshot};
use crate::chart::settings::{self, Place, Setting};
use crate::text::{Command, Text, shell};

pub(super) use rows::{ADMISSION, CLAIM, IMAGE, SCHEDULER, START};

mod rows;

/// A row of the tables in `rows`.
pub(crate) struct KnownMessage {
    pattern: Regex,
    /// A template for [`Case::fill`]. It is empty if the rule names the cause itself.
    cause: &'static str,
    fix: fn(&Case<'_>) -> Text,
}

/// The cause and the fix for the messages about one pod.
pub(super) struct Remedy {
    pub(super) cause: String,
    /// The complete line that names the cause.
    pub(super) line: String,
    pub(super) fix: Text,
}

/// Returns the remedy of the first row that matches one of the lines.
pub(super) fn find(
    table: &[KnownMessage],
    lines: &[String],
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
) -> Option<Remedy> {
    for message in table {
        for line in lines {
            let Some(groups) = message.pattern.captures(line) else { continue };

            let case = Case { snapshot, broker, pattern: &message.pattern, groups };
            return Some(Remedy {
                cause: case.fill(message.cause),
                line: line.clone(),
                fix: (message.fix)(&case),
            });
        }
    }
    None
}

/// Returns the fix that doubles a broker's memory limit.
pub(super) fn more_memory(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Text {
    const MI: u64 = 1 << 20;

    let doubled = broker.memory_limit().unwrap_or(512 * MI) / (MI / 2);
    let limit = Setting::new(Place::Resources, &["limits", "memory"], format!("{doubled}Mi"));
    snapshot.upgrade_with_setting(limit)
}

/// A pod, and the match of a pattern in its messages.
struct Case<'a> {
    snapshot: &'a Snapshot,
    broker: &'a BrokerSnapshot,
    pattern: &'a Regex,
    groups: Captures<'a>,
}

impl Case<'_> {
    /// Replaces `{conf}` with the profile's key for the configuration, and `{NAME}` with the group
    /// of that name. This is for sentences only: `Command` quotes the words of a command.
    fn fill(&self, template: &str) -> String {
        let configuration = settings::name(self.snapshot.profile.keys(), Place::Configuration);
        let mut sentence = template.replace("{conf}", &configuration);
        for name in self.pattern.capture_names().flatten() {
            sentence = sentence.replace(&format!("{{{name}}}"), self.group(name));
        }
        sentence
    }

    fn group(&self, name: &str) -> &str {
        self.groups.name(name).map_or("", |group| group.as_str())
    }

    fn profile_name(&self) -> &str {
        &self.snapshot.profile.name
    }

    fn pod(&self) -> &str {
        self.broker.name()
    }

    /// The name of the pod's volume; `None` if the pod has no claim, or if its claim is not bound.
    fn volume(&self) -> Option<&String> {
        let name = &self.broker.claim.as_ref()?.spec.volume_name;
        (!name.is_empty()).then_some(name)
    }

    /// Describes the pod if its volume is unknown, because the pod names its claims.
    fn describe_volume(&self) -> Command {
        match self.volume() {
            Some(volume) => self.kubectl(&["describe", "persistentvolume", volume]),
            None => self.kubectl(&["describe", "pod", self.pod()]),
        }
    }

    /// For the remark after a command, which the user may paste together with it.
    fn quoted_volume(&self) -> String {
        shell::join(self.volume())
    }

    fn kubectl(&self, words: &[&str]) -> Command {
        self.snapshot.kubectl(words)
    }

    fn then_upgrade(&self, template: &str) -> Text {
        self.snapshot.then_upgrade(self.fill(template))
    }

    fn upgrade_with(&self, line: &str) -> Text {
        self.snapshot.upgrade_with(Text::setting(line))
    }

    fn upgrade_with_value(&self, place: Place, below: &[&str], value: impl Into<Value>) -> Text {
        self.snapshot.upgrade_with_setting(Setting::new(place, below, value))
    }

    /// Returns the user that the broker runs as. The default is 1001 in Bitnami's images and 999 in
    /// the official one.
    fn user_id(&self) -> u64 {
        let user = self.broker.pod.object.spec.security_context.run_as_user;
        let image = self.broker.pod.image.as_deref().unwrap_or_default();
        user.unwrap_or(if image.contains("bitnami") { 1001 } else { 999 })
    }
}
